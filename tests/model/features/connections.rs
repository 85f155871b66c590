//! Connections of entities. A room sends everybody each word that it stores, so its transcript says what each visitor
//! must have heard. The visitor `v7` opens with `+v7`, says `v7.0` and so on, and closes with `-v7`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::expected::brief;
use crate::nodes::{Request, items, text};
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Invariant, Operation};
use crate::visitor::{Heard, Visitor, service_and_id};
use crate::world::World;

const MESSAGES: &str = "a connection gets each durable message once and in order";
const CLOSES: &str = "each opening gets its close";
const SURVIVAL: &str = "a connection ends only for a reason";
const ROOMS: &str = "hall/a hall/b booth/a booth/b";
const VISITORS_OF_ROOM: usize = 3;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "chat",
            weight: 0,
            arguments: &[OneOf(ROOMS), OneOf("1 3 12")],
            then: "",
            run: chat,
        },
        Operation {
            name: "hang-up",
            weight: 0,
            arguments: &[OneOf(ROOMS), OneOf("socket rejected closed")],
            then: "",
            run: hang_up,
        },
        // Rooms with timers are not deleted, so that `account` need not know them.
        Operation {
            name: "announce",
            weight: 0,
            arguments: &[OneOf("hall/a booth/a"), OneOf("command timer")],
            then: "",
            run: announce,
        },
        Operation {
            name: "delete-room",
            weight: 0,
            arguments: &[OneOf("hall/b booth/b")],
            then: "",
            run: delete_room,
        },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[
        Invariant { name: MESSAGES, check: unheard },
        Invariant { name: CLOSES, check: unclosed },
    ],
};

struct Transcript {
    words: Vec<String>,
    /// Of the connections that the room lists.
    names: Vec<String>,
}

/// Fills the room, and lets all talk at once. Their words are still on their way in the next step.
fn chat(world: &mut World, arguments: &[&str]) {
    let room = arguments[0];
    // This also waits until the room has an owner.
    check_room(world, room);
    for index in present(world, room).count()..VISITORS_OF_ROOM {
        let visitor = Visitor::enter(&world.nodes, room, format!("v{}x{index}", world.step));
        world.visitors.push(visitor);
    }
    let count: usize = arguments[1].parse().expect("a number of words");
    for visitor in present(world, room) {
        for _ in 0..count {
            visitor.say("~");
            visitor.say("");
        }
    }
}

fn hang_up(world: &mut World, arguments: &[&str]) {
    let Some(visitor) = present(world, arguments[0]).next() else { return };
    match arguments[1] {
        "rejected" => visitor.say("!"),
        "closed" => visitor.say("bye"),
        _ => visitor.hang_up(),
    }
    visitor.is_leaving = true;
    visitor.say("late");
}

/// The room is passivated first, and the command is repeated with its key.
fn announce(world: &mut World, arguments: &[&str]) {
    let room = arguments[0];
    let word = format!("{}{}", arguments[1], world.step);
    world.nodes.post(&format!("/v1/entities/{room}:passivate"), json!({}));
    run(world, room, &word);
    run(world, room, &word);
}

fn delete_room(world: &mut World, arguments: &[&str]) {
    let room = arguments[0];
    check_room(world, room);
    let last = run(world, room, "delete");
    let visitors: Vec<_> = world.visitors.extract_if(.., |visitor| visitor.room == room).collect();
    for visitor in &visitors {
        if !world.nodes.wait_until(world.patience, || visitor.heard().end.is_some()) {
            world.violate(CLOSES, &format!("{} outlasts the deletion of {room}", visitor.name));
        }
        if let Some(fault) = misheard(&visitor.name, &visitor.heard().words, &last.words) {
            world.violate(MESSAGES, &format!("{room}: {fault}"));
        }
    }
}

/// A restored backup lacks words that visitors have heard. Its openings must still get their closes.
pub fn forget_visitors(world: &mut World) {
    for room in ROOMS.split(' ') {
        check_room(world, room);
    }
    world.visitors.clear();
}

fn present<'a>(world: &'a mut World, room: &'a str) -> impl Iterator<Item = &'a mut Visitor> {
    world.visitors.iter_mut().filter(move |visitor| visitor.room == room && visitor.is_present())
}

/// Returns the state before the command. The empty word only reads.
fn run(world: &World, room: &str, word: &str) -> Transcript {
    let (service, id) = service_and_id(room);
    let mut request = Request::call(&format!("{service}/Run"), json!({"id": id, "text": word}));
    request.key = (!word.is_empty()).then(|| format!("step-{}", world.step));
    let response = world.nodes.send(&request);
    assert!(response.is_ok(), "{room} gets {}", response.body);
    let texts = |list: &Value| items(list).iter().map(|item| text(item).to_owned()).collect();
    Transcript { words: texts(&response.body["words"]), names: texts(&response.body["names"]) }
}

/// Reports what no waiting can cure.
fn check_room(world: &mut World, room: &str) -> Transcript {
    let visitors: Vec<_> = world.visitors.iter().filter(|visitor| visitor.room == room).collect();
    // All that was heard before the transcript is read must be in it.
    let heard: Vec<_> = visitors.iter().map(|visitor| visitor.heard()).collect();
    let transcript = run(world, room, "");
    let mut faults = Vec::from_iter(misplaced(&transcript.words).map(|fault| (CLOSES, fault)));
    for (visitor, Heard { words, end }) in visitors.iter().zip(heard) {
        let name = &visitor.name;
        faults.extend(misheard(name, &words, &transcript.words).map(|fault| (MESSAGES, fault)));
        let own = said_by(name, &transcript.words);
        if !stored(&visitor.sent).starts_with(&own) {
            faults.push((MESSAGES, format!("of the words of {name}, it has {}", brief(&own))));
        }
        for speaker in &visitors {
            let got = said_by(&speaker.name, &words);
            if !got.is_empty() && !speaker.sent.windows(got.len()).any(|part| part == got) {
                faults.push((MESSAGES, format!("{name} has heard {}", brief(&got))));
            }
        }
        // In a cluster, an opening may fail while shards move.
        let was_refused = words.is_empty() && world.nodes.postgres.is_some();
        let has_reason = was_refused || visitor.is_leaving || visitor.has_met_a_fault(&world.nodes);
        if let Some(end) = end
            && !has_reason
        {
            faults.push((SURVIVAL, format!("{name} was disconnected: {end}")));
        }
    }
    for (invariant, fault) in faults {
        world.violate(invariant, &format!("{room}: {fault}"));
    }
    transcript
}

fn stored(words: &[String]) -> Vec<String> {
    words.iter().filter(|word| !word.ends_with('~')).cloned().collect()
}

fn said_by(name: &str, words: &[String]) -> Vec<String> {
    let prefix = format!("{name}.");
    words.iter().filter(|word| word.starts_with(&prefix)).cloned().collect()
}

fn since_opening<'a>(name: &str, transcript: &'a [String]) -> &'a [String] {
    let opening = transcript.iter().position(|word| word.strip_prefix('+') == Some(name));
    &transcript[opening.unwrap_or(transcript.len())..]
}

/// A visitor hears the transcript from its own opening on, without a gap.
fn misheard(name: &str, heard: &[String], transcript: &[String]) -> Option<String> {
    let owed = since_opening(name, transcript);
    let heard = stored(heard);
    let at = (0..heard.len()).find(|at| heard.get(*at) != owed.get(*at))?;
    Some(format!("{name} has heard {} where the room has {:?}", heard[at], owed.get(at)))
}

/// Each word is stored once, and a visitor's words stand between its opening and its close.
fn misplaced(transcript: &[String]) -> Option<String> {
    let mut seen = BTreeSet::new();
    let mut open = BTreeSet::new();
    for word in transcript {
        let fits = if let Some(name) = word.strip_prefix('+') {
            open.insert(name)
        } else if let Some(name) = word.strip_prefix('-') {
            open.remove(name)
        } else {
            word.split_once('.').is_none_or(|(name, _)| open.contains(name))
        };
        if !fits || !seen.insert(word) || word.ends_with("late") {
            return Some(format!("{word} is repeated, or its connection is not open"));
        }
    }
    None
}

/// Whoever has missed a message, or whose message was lost, must have been disconnected.
fn unheard(world: &mut World) -> Vec<String> {
    let mut faults = Vec::new();
    for room in ROOMS.split(' ') {
        let Transcript { words, names } = check_room(world, room);
        for visitor in world.visitors.iter().filter(|visitor| visitor.room == room) {
            let name = &visitor.name;
            let heard = visitor.heard();
            let is_whole = names.contains(name)
                && stored(&heard.words) == since_opening(name, &words)
                && said_by(name, &heard.words) == visitor.sent;
            if heard.end.is_none() && !is_whole {
                faults.push(format!(
                    "{name} is connected to {room}, and has heard only {}",
                    brief(&heard.words)
                ));
            }
        }
    }
    faults
}

fn unclosed(world: &mut World) -> Vec<String> {
    world.visitors.iter_mut().for_each(Visitor::hang_up);
    let mut faults = Vec::new();
    for room in ROOMS.split(' ') {
        let Transcript { words, names } = check_room(world, room);
        faults.extend(names.iter().map(|name| format!("{room} still lists {name}")));
        for name in words.iter().filter_map(|word| word.strip_prefix('+')) {
            if !words.contains(&format!("-{name}")) {
                faults.push(format!("{room} lacks the close of {name}"));
            }
        }
    }
    faults
}

#[test]
fn gaps_repeats_lost_writes_and_stray_turns_are_found() {
    let words = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
    let transcript = words("+a +b a.1 a.3 -a");
    assert_eq!(misplaced(&transcript), None);
    assert_eq!(misheard("b", &words("+b a.0~ a.1"), &transcript), None);
    for heard in ["+b a.3", "+b a.1 a.1", "a.1", "+b a.1 a.3 -a b.1"] {
        assert!(misheard("b", &words(heard), &transcript).is_some(), "{heard}");
    }
    for wrong in ["+a -a -a", "-a", "+a -a a.1", "+a a.1 a.1"] {
        assert!(misplaced(&words(wrong)).is_some(), "{wrong}");
    }
}
