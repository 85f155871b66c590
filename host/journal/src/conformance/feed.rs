//! The feed of all events, and the positions of consumer groups.

use super::*;
use crate::error::StoreError;
use crate::store::{Checkpoint, FeedEntry, FeedRead, GroupPosition, Laggard};

const SHARD: Shard = Shard(0);

async fn feed(store: &dyn Store, from: u64) -> Vec<FeedEntry> {
    let mut entries = Vec::new();
    let mut next = from;
    loop {
        let page = store.feed(SHARD, next, 7, 200).await.unwrap();
        if page.entries.is_empty() && page.next_offset == next {
            assert_eq!(store.feed_ends().await.unwrap(), [position(next)]);
            return entries;
        }
        assert!(page.entries.iter().all(|entry| (next..page.next_offset).contains(&entry.offset)));
        next = page.next_offset;
        entries.extend(page.entries);
    }
}

fn told(entries: &[FeedEntry]) -> String {
    let tell = |entry: &FeedEntry| format!("{}:{}@{}", entry.offset, entry.address, entry.seq);
    entries.iter().map(tell).collect::<Vec<_>>().join(" ")
}

fn position(offset: u64) -> GroupPosition {
    GroupPosition { shard: SHARD, offset }
}

fn step(expected_offset: u64, offset: u64) -> Checkpoint {
    Checkpoint { group: "g".into(), expected_offset, offset, ..Checkpoint::default() }
}

pub async fn feeds_events_of_every_journal_in_the_order_of_their_commits(
    mut fixture: impl Fixture,
) {
    assert_eq!(fixture.store().feed_ends().await.unwrap(), [position(1)]);
    let game = EntityWrite { address: Address::new("games", "x"), ..write("x", 0, 1) };
    fixture.commit(&[write("b", 0, 2), game, write("b", 2, 1)]).await;
    fixture.commit(&[write("a", 0, 1), write("none", 0, 0)]).await;
    fixture.commit(&[write("b", 3, 1)]).await;
    let store = fixture.store();
    let entries = feed(store, 1).await;
    let all = "1:carts/b@1 2:carts/b@2 3:games/x@1 4:carts/b@3 5:carts/a@1 6:carts/b@4";
    assert_eq!(told(&entries), all);
    for entry in &entries {
        let events = all_events(store, &entry.address).await;
        let stored = &events[entry.seq.0 as usize - 1];
        assert_eq!((entry.at_ms, &entry.event), (stored.at_ms, &stored.event));
    }
    assert_eq!(told(&feed(store, 5).await), "5:carts/a@1 6:carts/b@4");
    assert_eq!(told(&feed(store, 0).await), all);
    // The offsets stay, whatever happened to earlier events.
    fixture.commit(&[write("a", 1, 1)]).await;
    assert_eq!(told(&feed(fixture.store(), 1).await), format!("{all} 7:carts/a@2"));
}

pub async fn names_the_entities_that_wrote_last(mut fixture: impl Fixture) {
    fixture.commit(&[write("a", 0, 1), write("b", 0, 2), write("a", 1, 1), write("c", 0, 1)]).await;
    let store = fixture.store();
    let writers = async |from, below, limit| {
        let page = store.writers(SHARD, from, below, limit).await.unwrap();
        let ids = page.writers.iter().map(|address| address.id.as_str());
        (ids.collect::<Vec<_>>().join(" "), page.below)
    };
    assert_eq!(writers(1, 6, 9).await, ("c a b".into(), 1));
    assert_eq!(writers(1, 6, 2).await, ("c a".into(), 4));
    assert_eq!(writers(1, 4, 9).await, ("b a".into(), 1));
    assert_eq!(writers(3, 5, 9).await, ("a b".into(), 3));
    assert_eq!(writers(6, 6, 9).await, (String::new(), 6));
}

pub async fn pages_the_feed_by_count_and_by_bytes(mut fixture: impl Fixture) {
    for after in [0, 10, 20] {
        fixture
            .commit(&[write("a", after, 5), write("b", after / 2, 5), write("a", after + 5, 5)])
            .await;
    }
    let store = fixture.store();
    let page = async |from, limit, bytes| {
        let page = store.feed(SHARD, from, limit, bytes).await.unwrap();
        let offs: Vec<u64> = page.entries.iter().map(|entry| entry.offset).collect();
        (offs, page.next_offset)
    };
    assert_eq!(page(1, 4, usize::MAX).await, (vec![1, 2, 3, 4], 5));
    assert_eq!(page(44, 4, usize::MAX).await, (vec![44, 45], 46));
    assert_eq!(page(46, 4, usize::MAX).await, (vec![], 46));
    assert_eq!(page(9, 4, 0).await, (vec![9], 10));
    assert_eq!(page(9, 0, 0).await, (vec![9], 10));
    // An event counts for 13 or 14 bytes: its type and its data.
    assert_eq!(page(11, 100, 50).await, (vec![11, 12, 13, 14], 15));
    assert_eq!(page(1, 1_000, usize::MAX).await, ((1..=45).collect(), 46));
}

pub async fn reads_several_pages_within_one_number_of_bytes(mut fixture: impl Fixture) {
    fixture.commit(&[write("a", 0, 5)]).await;
    let store = fixture.store();
    let reads = [(1, 2), (4, 9), (6, 9)];
    let reads = reads.map(|(from_offset, limit)| FeedRead { shard: SHARD, from_offset, limit });
    let pages = store.feed_pages(&reads, 10_000).await.unwrap();
    let found: Vec<_> = pages.iter().map(|(it, _)| (told(&it.entries), it.next_offset)).collect();
    let wanted = [("1:carts/a@1 2:carts/a@2", 3), ("4:carts/a@4 5:carts/a@5", 6), ("", 6)];
    assert_eq!(found, wanted.map(|(entries, next)| (entries.to_owned(), next)));
    // A store need not know that the second page reaches the end.
    assert_eq!((pages[0].1, pages[2].1), (false, true));

    let cut = store.feed_pages(&reads, 1).await.unwrap();
    let [(page, false)] = &cut[..] else { panic!("{cut:?}") };
    assert_eq!((told(&page.entries).as_str(), page.next_offset), ("1:carts/a@1", 2));
    assert_eq!(store.feed_pages(&[], 1).await.unwrap(), []);
}

pub async fn leaves_forgotten_events_out_of_the_feed(mut fixture: impl Fixture) {
    fixture.commit(&[write("a", 0, 20), write("b", 0, 1)]).await;
    let forget = EntityWrite { forget_before: Some(Seq(21)), ..write("a", 20, 1) };
    fixture.commit(&[forget, write("b", 1, 1)]).await;
    fixture.commit(&[write("a", 21, 1)]).await;
    let store = fixture.store();
    // Forgotten events that the store has not dropped yet may be there.
    let entries = feed(store, 1).await;
    let kept: Vec<FeedEntry> = entries.into_iter().filter(|entry| entry.offset > 20).collect();
    assert_eq!(told(&kept), "21:carts/b@1 22:carts/a@21 23:carts/b@2 24:carts/a@22");
}

pub async fn moves_a_group_from_the_place_where_it_is(mut fixture: impl Fixture) {
    assert_eq!(fixture.store().group_positions("g").await.unwrap(), []);
    fixture.shard_writes([ShardChange::Checkpoint(step(0, 1))]).await;
    assert_eq!(fixture.store().group_positions("g").await.unwrap(), [position(1)]);
    // Steps of one batch follow one another.
    let other = Checkpoint { group: "h\0ä".into(), ..step(0, 9) };
    let tasks = [step(1, 5), other, step(5, 5), step(5, 8)];
    fixture.shard_writes(tasks.map(ShardChange::Checkpoint)).await;
    let store = fixture.store();
    assert_eq!(store.group_positions("g").await.unwrap(), [position(8)]);
    assert_eq!(store.group_positions("h\0ä").await.unwrap(), [position(9)]);
    assert_eq!(store.groups(None, 10).await.unwrap(), ["g", "h\0ä"]);
    assert_eq!(store.groups(None, 1).await.unwrap(), ["g"]);
    assert_eq!(store.groups(Some("g"), 10).await.unwrap(), ["h\0ä"]);
    // A step may go back.
    fixture.shard_writes([ShardChange::Checkpoint(step(8, 2))]).await;
    assert_eq!(fixture.store().group_positions("g").await.unwrap(), [position(2)]);
}

pub async fn refuses_a_batch_with_a_step_from_elsewhere_as_a_whole(mut fixture: impl Fixture) {
    fixture.shard_writes([ShardChange::Checkpoint(step(0, 5))]).await;
    for steps in [
        vec![step(0, 6)],
        vec![step(4, 6)],
        vec![step(5, 6), step(5, 7)],
        vec![step(6, 7)],
        vec![Checkpoint { group: "h".into(), ..step(1, 6) }],
    ] {
        let wrong = steps.last().unwrap().clone();
        let shard_writes: Vec<ShardWrite> =
            steps.into_iter().map(ShardChange::Checkpoint).map(shard_write).collect();
        let error = fixture.store().commit(&[write("a", 0, 1)], &shard_writes).await.unwrap_err();
        let StoreError::Moved { group, shard, expected } = error else { panic!("{error}") };
        assert_eq!((&*group, shard, expected), (&*wrong.group, SHARD, wrong.expected_offset));
    }
    fixture.settle().await;
    let store = fixture.store();
    assert_eq!(store.load(&Address::new("carts", "a"), None).await.unwrap().seq, Seq(0));
    assert_eq!(store.group_positions("g").await.unwrap(), [position(5)]);
    assert_eq!(store.groups(None, 10).await.unwrap(), ["g"]);
    fixture
        .commit_with(&[write("a", 0, 1)], &[shard_write(ShardChange::Checkpoint(step(5, 6)))])
        .await;
}

fn laggard(id: &str, due_ms: u64) -> Laggard {
    Laggard {
        shard: SHARD,
        address: Address::new("carts", id),
        next: Seq(due_ms + 1),
        tries: 3,
        due_ms,
        error: format!("no\0 {id}"),
    }
}

pub async fn keeps_laggards_until_they_have_caught_up(mut fixture: impl Fixture) {
    let laggards = vec![laggard("a", 9), laggard("b", 5), laggard("ä", 1)];
    fixture.shard_writes([ShardChange::Checkpoint(Checkpoint { laggards, ..step(0, 1) })]).await;
    let other = Checkpoint { group: "h".into(), laggards: vec![laggard("a", 2)], ..step(0, 1) };
    fixture.shard_writes([ShardChange::Checkpoint(other)]).await;
    let store = fixture.store();
    let all = [laggard("ä", 1), laggard("b", 5), laggard("a", 9)];
    assert_eq!(store.laggards("g", &[SHARD], 10).await.unwrap(), all);
    assert_eq!(store.laggards("g", &[SHARD], 2).await.unwrap(), all[..2]);
    assert_eq!(store.laggards("g", &[Shard(1)], 10).await.unwrap(), []);
    let (a, c) = (laggard("a", 4), laggard("c", 3));
    let address = |id: &str| Address::new("carts", id);
    // The last change of a batch counts.
    let first = Checkpoint {
        laggards: vec![a.clone(), c],
        caught_up: vec![address("b"), address("nobody")],
        ..step(1, 2)
    };
    let second = Checkpoint { caught_up: vec![address("c")], ..step(2, 3) };
    fixture.shard_writes([first, second].map(ShardChange::Checkpoint)).await;
    let store = fixture.store();
    let rest = [laggard("ä", 1), a];
    assert_eq!(store.laggards("g", &[SHARD], 10).await.unwrap(), rest);
    assert_eq!(store.laggards("h", &[SHARD], 10).await.unwrap(), [laggard("a", 2)]);
}

pub async fn forgets_a_group(mut fixture: impl Fixture) {
    let laggards = vec![laggard("a", 9)];
    let first = Checkpoint { laggards: laggards.clone(), ..step(0, 7) };
    let other = Checkpoint { group: "h".into(), laggards, ..step(0, 7) };
    fixture.shard_writes([first, other].map(ShardChange::Checkpoint)).await;
    fixture.store().delete_group("g").await.unwrap();
    fixture.store().delete_group("nothing").await.unwrap();
    fixture.settle().await;
    let store = fixture.store();
    assert_eq!(store.groups(None, 10).await.unwrap(), ["h"]);
    assert_eq!(store.laggards("g", &[SHARD], 10).await.unwrap(), []);
    assert_eq!(store.laggards("h", &[SHARD], 10).await.unwrap().len(), 1);
    fixture.shard_writes([ShardChange::Checkpoint(step(0, 1))]).await;
    assert_eq!(fixture.store().group_positions("g").await.unwrap(), [position(1)]);
    // Only a group that is forgotten can begin elsewhere.
    fixture.store().delete_group("g").await.unwrap();
    for (group, offset) in [("g", 3), ("h", 7)] {
        fixture.store().begin_group(group, &[position(3)]).await.unwrap();
        assert_eq!(fixture.store().group_positions(group).await.unwrap(), [position(offset)]);
    }
    fixture.shard_writes([ShardChange::Checkpoint(step(3, 4))]).await;
}

pub async fn feeds_the_events_of_one_journal_in_pages_of_any_size(mut fixture: impl Fixture) {
    let game = |id, after, count| EntityWrite {
        address: Address::new("games", id),
        ..write(id, after, count)
    };
    fixture.commit(&[write("a", 0, 70), game("y", 0, 2), write("b", 0, 3), game("x", 0, 1)]).await;
    fixture.commit(&[write("a", 70, 9), game("y", 2, 2), write("b", 3, 12)]).await;
    let store = fixture.store();
    let all = feed(store, 1).await;
    for journal in ["games", "carts", "none"] {
        for (limit, bytes_max) in [(1, 1_000), (2, 1_000), (7, 1), (500, 60), (500, 100_000)] {
            let mut read = FeedRead { shard: SHARD, from_offset: 1, limit };
            let mut entries = Vec::new();
            loop {
                let found = store
                    .journal_pages(&journal.into(), &[read], bytes_max)
                    .await
                    .unwrap()
                    .remove(0);
                assert!(found.page.entries.len() <= limit);
                if found.page.next_offset > read.from_offset {
                    let last = found.other.as_ref().or(found.page.entries.last()).unwrap();
                    let stored = &all[found.page.next_offset as usize - 2];
                    assert_eq!(FeedEntry { event: stored.event.clone(), ..last.clone() }, *stored);
                } else {
                    assert!(found.is_last);
                }
                read.from_offset = found.page.next_offset;
                entries.extend(found.page.entries);
                if found.is_last {
                    break;
                }
            }
            let own = all.iter().filter(|entry| entry.address.journal.as_str() == journal);
            assert!(own.eq(&entries), "{journal}, {limit}, {bytes_max}: {}", told(&entries));
            assert_eq!(read.from_offset, 100);
        }
    }
    store.commit(&[write("c", 0, 2)], &[]).await.unwrap();
    assert_eq!(store.commit_end(SHARD), Some(102));
}
