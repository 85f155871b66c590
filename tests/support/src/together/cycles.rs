//! Checks that appends to lists, and reads of them, are strictly serializable.
//!
//! Every word is unique, so a final list gives the order of its appends, and a read names the appends
//! before and after it. With the order in time these form a graph, which must have no cycle.

use std::collections::BTreeMap;

/// A call that has succeeded. It has read its first list, and then appended its word to all its lists.
#[derive(Clone, Debug)]
pub struct ListCall {
    /// Ticks of one counter for all clients.
    pub began: usize,
    pub ended: usize,
    pub lists: Vec<String>,
    pub seen: String,
    /// A read has none.
    pub word: Option<String>,
}

/// `finals` has the words of each list after all calls.
pub fn check(calls: &[ListCall], finals: &BTreeMap<String, String>) -> Result<(), String> {
    let writers = writers(calls, finals)?;
    // Each tick is a node too, so the order in time needs no edge for each pair of calls.
    let tick = |number: usize| calls.len() + number;
    let last = calls.iter().map(|call| call.ended).max().unwrap_or_default();
    let mut edges: Vec<_> = (0..last).map(|number| (tick(number), tick(number + 1))).collect();
    edges.extend(writers.values().flat_map(|all| all.windows(2)).map(|pair| (pair[0], pair[1])));
    for (index, call) in calls.iter().enumerate() {
        let list = call.lists[0].as_str();
        if !finals[list].starts_with(&call.seen) {
            return Err(format!("{list} does not begin with what was seen by {call:?}"));
        }
        let (seen, unseen) = writers[list].split_at(call.seen.split_whitespace().count());
        edges.extend(seen.last().map(|writer| (*writer, index)));
        edges.extend(unseen.first().filter(|it| **it != index).map(|writer| (index, *writer)));
        edges.extend([(tick(call.began), index), (index, tick(call.ended))]);
    }
    let Some(cycle) = cycle(tick(last) + 1, &edges) else { return Ok(()) };
    let cycle = cycle.iter().filter_map(|node| Some(format!("\n{:?}", calls.get(*node)?)));
    Err(format!("a cycle, in which each call precedes the next:{}", cycle.collect::<String>()))
}

/// The calls that have written each list, in its order.
fn writers<'a>(
    calls: &[ListCall],
    finals: &'a BTreeMap<String, String>,
) -> Result<BTreeMap<&'a str, Vec<usize>>, String> {
    let mut owed = BTreeMap::new();
    for (index, call) in calls.iter().enumerate() {
        if let Some(word) = &call.word {
            owed.extend(call.lists.iter().map(|list| ((list.as_str(), word.as_str()), index)));
        }
    }
    let mut writers = BTreeMap::new();
    for (list, words) in finals {
        let writer = |word| {
            let found = owed.remove(&(list.as_str(), word));
            found.ok_or_else(|| format!("{list} has {word} once too often"))
        };
        writers
            .insert(list.as_str(), words.split_whitespace().map(writer).collect::<Result<_, _>>()?);
    }
    match owed.keys().next() {
        Some((list, word)) => Err(format!("{list} lacks {word}")),
        None => Ok(writers),
    }
}

/// Searches depth first, without recursion, because a path may have all nodes.
fn cycle(nodes: usize, edges: &[(usize, usize)]) -> Option<Vec<usize>> {
    let mut untried = vec![Vec::new(); nodes];
    edges.iter().for_each(|(from, to)| untried[*from].push(*to));
    let mut depths = vec![None; nodes];
    for start in 0..nodes {
        let mut path = vec![start];
        while let Some(&node) = path.last() {
            depths[node] = Some(path.len() - 1);
            match untried[node].pop().map(|next| (next, depths[next])) {
                Some((_, Some(depth))) => return Some(path.split_off(depth)),
                Some((next, None)) => path.push(next),
                None => {
                    depths[node] = None;
                    path.pop();
                }
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Its ticks, its lists, what it has seen, and its word. Each letter is a list or a word.
    type Brief = (usize, usize, &'static str, &'static str, &'static str);

    /// The lists are `x` and `y`.
    fn verdict(calls: &[Brief], [x, y]: [&str; 2]) -> String {
        let words = |letters: &str| letters.chars().flat_map(|it| [it, ' ']).collect::<String>();
        let call = |&(began, ended, lists, seen, word): &Brief| ListCall {
            began,
            ended,
            lists: lists.chars().map(String::from).collect(),
            seen: words(seen),
            word: (!word.is_empty()).then(|| word.into()),
        };
        let finals = [("x".into(), words(x)), ("y".into(), words(y))].into();
        check(&calls.iter().map(call).collect::<Vec<_>>(), &finals).err().unwrap_or_default()
    }

    const A: Brief = (0, 9, "xy", "", "a");

    #[test]
    fn calls_that_overlap_may_have_any_order() {
        assert_eq!(verdict(&[], ["", ""]), "");
        assert_eq!(verdict(&[(0, 9, "xy", "b", "a"), (1, 2, "yx", "", "b")], ["ba", "ba"]), "");
        assert_eq!(verdict(&[A, (1, 3, "x", "a", ""), (2, 4, "y", "", "")], ["a", "a"]), "");
    }

    #[test]
    fn each_anomaly_is_a_cycle() {
        let anomalies: [(&str, &[Brief], _); 7] = [
            ("two orders", &[A, (1, 8, "yx", "", "b")], ["ab", "ba"]),
            ("a stale read", &[A, (10, 11, "y", "", "")], ["a", "a"]),
            ("one half first", &[A, (1, 2, "x", "a", ""), (3, 4, "y", "", "")], ["a", "a"]),
            ("a lost update", &[A, (1, 8, "x", "", "b")], ["ab", "a"]),
            ("a read of the future", &[(0, 1, "x", "a", ""), (2, 3, "x", "", "a")], ["a", ""]),
            ("a write into the past", &[A, (10, 11, "y", "", "b")], ["a", "ba"]),
            ("a read of an undone attempt", &[(0, 1, "x", "a", "a")], ["a", ""]),
        ];
        for (name, calls, finals) in anomalies {
            let verdict = verdict(calls, finals);
            assert!(verdict.starts_with("a cycle"), "{name}: {verdict}");
            assert_eq!(verdict.lines().count(), 1 + calls.len(), "{name}: {verdict}");
        }
    }

    #[test]
    fn words_that_are_lost_doubled_or_rejected_are_named() {
        assert_eq!(verdict(&[A], ["a", ""]), "y lacks a");
        assert_eq!(verdict(&[A], ["a", "aa"]), "y has a once too often");
        assert_eq!(verdict(&[A], ["ab", "a"]), "x has b once too often");
        assert!(verdict(&[A, (1, 2, "y", "b", "")], ["a", "a"]).starts_with("y does not begin"));
    }
}
