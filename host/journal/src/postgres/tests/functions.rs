//! Effects, timers, groups and views under fences and after lost answers, and the deletion of rows.

use super::*;
use crate::postgres::batch::{Evidence, PgBatch};
use crate::postgres::reconcile::find;
use crate::store::{
    AttemptError, Checkpoint, EffectId, FailureKind, NewEffect, Receipt, ShardChange, ShardWrite,
    StoredCall, StoredTimer, TimerUpdate,
};
use stead_common::Shard;
use stead_common::testing::PATIENCE;

pub(super) fn effect(n: u64) -> NewEffect {
    NewEffect { id: EffectId::new(n, n), call: StoredCall::default() }
}

pub(super) fn timer(name: &str, token: u8) -> TimerUpdate {
    let set = StoredTimer {
        due_ms: 1,
        method: "M".into(),
        token: [token; 16].into(),
        ..StoredTimer::default()
    };
    TimerUpdate { name: name.into(), set: Some(set) }
}

pub(super) fn cancel(name: &str) -> TimerUpdate {
    TimerUpdate { name: name.into(), set: None }
}

pub(super) fn step(fence: Fence, expected_offset: u64, offset: u64) -> ShardWrite {
    let (group, shard) = (String::from("g"), fence.shard);
    let step = Checkpoint { group, shard, expected_offset, offset, ..Checkpoint::default() };
    ShardWrite { fence, change: ShardChange::Checkpoint(step) }
}

/// The evidence of the first shard.
fn evidence<'a>(writes: &'a [EntityWrite], shard_writes: &'a [ShardWrite]) -> Evidence<'a> {
    PgBatch::new(writes, shard_writes, false).unwrap().parts[0].evidence.clone()
}

#[tokio::test]
async fn a_fenced_shard_keeps_nothing_and_the_others_everything() {
    let opened = open(8).await;
    opened.sql("UPDATE shard SET epoch = 2 WHERE shard_id = 4").await;
    let all: Vec<Shard> = (0..8).map(Shard).collect();
    let writes = [0, 4].map(|shard| EntityWrite {
        effects: vec![effect(u64::from(shard) + 1)],
        timers: vec![timer("t", shard as u8)],
        ..write_to(&opened.owned_shards, shard, EPOCH, 0, 1)
    });
    let fence = |shard| Fence { shard: Shard(shard), epoch: EPOCH };
    let shard_writes = [0, 4, 6].map(|shard| step(fence(shard), 0, 7));
    assert_eq!(opened.store.commit(&writes, &shard_writes).await.unwrap(), [fence(4)]);
    let effects = opened.store.outbox(&all, None, 10).await.unwrap();
    assert_eq!(effects.iter().map(|row| row.shard).collect::<Vec<_>>(), [Shard(0)]);
    let timers = opened.store.timers(&all, 10, 10).await.unwrap();
    assert_eq!(timers.iter().map(|row| row.shard).collect::<Vec<_>>(), [Shard(0)]);
    let positions = opened.store.group_positions("g").await.unwrap();
    let places: Vec<_> = positions.iter().map(|at| (at.shard.0, at.offset)).collect();
    assert_eq!(places, [(0, 7), (6, 7)]);
    // A shard with shard writes only, and a fenced shard with a step from another position.
    let done = ShardChange::EffectDone(vec![effect(1).id]);
    let shard_writes = [ShardWrite { fence: fence(0), change: done }, step(fence(4), 99, 100)];
    assert_eq!(opened.store.commit(&[], &shard_writes).await.unwrap(), [fence(4)]);
    assert_eq!(opened.store.outbox(&all, None, 10).await.unwrap(), []);
    opened.assert_gapless().await;
}

#[tokio::test]
async fn a_row_of_another_epoch_does_not_hide_one_of_this() {
    let opened = open(1).await;
    opened.sql("UPDATE shard SET epoch = 2").await;
    let fence = |epoch| Fence { shard: Shard(0), epoch: Epoch(epoch) };
    let write = |id: &str, epoch, token| EntityWrite {
        fence: fence(epoch),
        timers: vec![timer("t", token)],
        ..conformance::write(id, 0, 0)
    };
    // The writes of the old owner come last.
    let batch = [write("a", 2, 2), write("a", 1, 1)];
    let shard_writes = [step(fence(2), 0, 5), step(fence(1), 0, 9)];
    assert_eq!(opened.store.commit(&batch, &shard_writes).await.unwrap(), [fence(1)]);
    let found = opened.store.timer(&batch[0].address, "t").await.unwrap().unwrap();
    assert_eq!(found.timer.token, [2; 16].into());
    assert_eq!(opened.store.group_positions("g").await.unwrap()[0].offset, 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_write_whose_answer_is_lost_cannot_come_later() {
    let opened = open(1).await;
    let fence = Fence { shard: Shard(0), epoch: EPOCH };
    let effects = vec![effect(1)];
    let first = EntityWrite { effects, ..conformance::write("a", 0, 1) };
    opened.store.commit(&[first], &[]).await.unwrap();
    let mut other = opened.store.connection().await.unwrap();
    other.execute("BEGIN").await.unwrap();
    other.execute("SELECT * FROM shard FOR UPDATE").await.unwrap();
    let store = opened.store.clone();
    let give_up = ShardChange::EffectDeadLetter { id: effect(1).id, tries: 9, error: "".into() };
    let commit =
        tokio::spawn(
            async move { store.commit(&[], &[ShardWrite { fence, change: give_up }]).await },
        );
    let blocked = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity \
        WHERE datname = current_database() AND wait_event_type = 'Lock'";
    while opened.number(blocked).await == 0 {
        tokio::task::yield_now().await;
    }
    other.execute("COMMIT").await.unwrap();
    let error = commit.await.unwrap().unwrap_err();
    let StoreError::InDoubt { fenced, unknown, .. } = error else { panic!("{error}") };
    assert_eq!((fenced, unknown), (vec![], vec![fence]));
    assert_eq!(opened.owned_shards.epoch(Shard(0)), None);
    assert_eq!(opened.number("SELECT epoch FROM shard WHERE owner = 'me'").await, 2);
    assert!(!opened.store.effect(effect(1).id).await.unwrap().unwrap().is_dead_letter);
}

#[tokio::test]
async fn the_evidence_of_a_batch_is_there_if_it_was_stored() {
    let opened = open(1).await;
    let receipt = |key: &str| Receipt {
        key: key.into(),
        request_hash: [1; 32],
        reply: Bytes::new(),
        expires_at_ms: u64::MAX >> 1,
        ..Receipt::default()
    };
    let plain = conformance::write("a", 0, 0);
    let before = EntityWrite { timers: vec![timer("old", 8)], ..conformance::write("a", 0, 0) };
    opened.store.commit(&[before], &[]).await.unwrap();
    for write in [
        conformance::write("b", 0, 2),
        EntityWrite { receipt: Some(receipt("k")), ..plain.clone() },
        EntityWrite { effects: vec![effect(7)], ..plain.clone() },
        EntityWrite { timers: vec![timer("new", 3)], ..plain.clone() },
        EntityWrite { timers: vec![timer("old", 4), cancel("none")], ..plain.clone() },
    ] {
        let batch = [write];
        let prepared = PgBatch::new(&batch, &[], false).unwrap();
        let mut connection = opened.store.connection().await.unwrap();
        let part = &prepared.parts[0];
        let found = find(&mut connection, part.fence, &part.evidence).await.unwrap();
        assert_eq!(found, Some(false), "{:?}", part.evidence);
        opened.store.commit(&batch, &[]).await.unwrap();
        let found = find(&mut connection, part.fence, &part.evidence).await.unwrap();
        assert_eq!(found, Some(true), "{:?}", part.evidence);
    }
    let fence = plain.fence;
    let shard_writes = [step(fence, 0, 1)];
    let batch = [plain.clone(), EntityWrite { effects: vec![effect(8)], ..plain }];
    assert_eq!(evidence(&batch[..1], &[]), Evidence::Nothing);
    assert_eq!(evidence(&batch[..1], &shard_writes), Evidence::ShardWrites);
    assert_eq!(evidence(&batch, &shard_writes), Evidence::Effect(effect(8).id));
}

#[test]
fn only_a_timer_that_is_still_set_after_the_batch_is_evidence() {
    let timed = |timers| EntityWrite { timers, ..conformance::write("a", 0, 0) };
    let set = timed(vec![timer("x", 1), timer("y", 2), cancel("z")]);
    let batch = [set, timed(vec![cancel("y")])];
    let x = Evidence::Timer(&batch[0].address, "x", &[1; 16]);
    assert_eq!(evidence(&batch, &[]), x);
    let shard_writes = [step(batch[1].fence, 0, 1)];
    assert_eq!(evidence(&batch[1..], &shard_writes), Evidence::Cancelled);
}

#[test]
fn a_plain_batch_takes_the_statement_without_any_section() {
    let batch = [conformance::write("a", 0, 3)];
    let plain = PgBatch::new(&batch, &[], false).unwrap().rows.statement(true);
    for table in ["outbox", "timer", "forgotten", "consumed", "laggard", "view_", "{"] {
        assert!(!plain.contains(table), "{table}");
    }
    let batch = [EntityWrite { effects: vec![effect(1)], ..conformance::write("a", 0, 3) }];
    let statement = PgBatch::new(&batch, &[], false).unwrap().rows.statement(true);
    assert!(statement.contains("outbox") && !statement.contains("timer"));
}

#[tokio::test]
async fn forgotten_events_are_deleted() {
    let opened = open(1).await;
    for after in 0..32 {
        let forget_before = (after % 16 == 15).then_some(Seq(after + 1));
        let write = EntityWrite { forget_before, ..conformance::write("a", after, 1) };
        opened.store.commit(&[write, conformance::write("b", after, 1)], &[]).await.unwrap();
    }
    let deadline = clock::now() + PATIENCE;
    while opened.number("SELECT count(*) FROM journal").await != 33 {
        assert!(clock::now() < deadline, "nobody deleted them");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(opened.number("SELECT min(seq) FROM journal WHERE id = 'a'").await, 32);
    // Forgotten events may be missing, other events may not.
    let a = Address::new("carts", "a");
    let page = opened.store.events(&a, Seq(1), 9, 999).await.unwrap();
    assert_eq!((page.events.len(), page.events[0].seq, page.more), (1, Seq(32), false));
    let feed = opened.store.feed(Shard(0), 1, 100, 99_999).await.unwrap();
    assert_eq!((feed.entries.len(), feed.next_offset), (33, 65));
    opened.sql("DELETE FROM journal WHERE id = 'b' AND seq < 3").await;
    let b = Address::new("carts", "b");
    let error = opened.store.events(&b, Seq(1), 9, 999).await.unwrap_err();
    assert!(matches!(error, StoreError::Corrupt { .. }), "{error}");
}

#[tokio::test]
async fn every_shard_is_a_part_of_the_feed() {
    let opened = open(8).await;
    assert_eq!(opened.store.feeds(), 8);
    let batch = [2, 6].map(|shard| write_to(&opened.owned_shards, shard, EPOCH, 0, shard as usize));
    opened.store.commit(&batch, &[]).await.unwrap();
    for write in &batch {
        let shard = write.fence.shard;
        let page = opened.store.feed(shard, 1, 100, 9_999).await.unwrap();
        assert!(page.entries.iter().all(|entry| entry.address == write.address));
        assert_eq!(
            (page.entries.len(), page.next_offset),
            (write.events.len(), write.head().0 + 1)
        );
    }
    let page = opened.store.feed(Shard(3), 1, 100, 9_999).await.unwrap();
    assert_eq!((page.entries.len(), page.next_offset), (0, 1));
    let ends = opened.store.feed_ends().await.unwrap();
    let ends: Vec<u64> = ends.iter().map(|end| end.offset).collect();
    assert_eq!(ends, [1, 1, 3, 1, 1, 1, 7, 1]);
}

#[tokio::test]
async fn what_a_node_of_an_earlier_release_writes_overrules_the_columns_that_it_leaves() {
    const PHRASE: &str = "internal: the entity crashed while it handled M";
    let opened = open(1).await;
    let (mut step, mut traced) = (effect(1), timer("t", 1));
    step.call.result_to = Some("step".into());
    traced.set.as_mut().unwrap().trace = Some([1; 25]);
    let write = EntityWrite {
        effects: vec![step, effect(2)],
        timers: vec![traced],
        ..write_to(&opened.owned_shards, 0, EPOCH, 0, 1)
    };
    let (address, fence) = (write.address.clone(), write.fence);
    opened.store.commit(&[write], &[]).await.unwrap();
    let row = async || opened.store.timer(&address, "t").await.unwrap().unwrap();
    let crashes = async || {
        let effects = opened.store.outbox_of(&address, 2).await.unwrap();
        [&row().await.error, &effects[0].error, &effects[1].error].map(AttemptError::is_crash)
    };
    for (kind, text) in [(FailureKind::Crash, "away"), (FailureKind::Other, PHRASE)] {
        let (error, tries, due_ms) = (AttemptError { kind, text: text.into() }, 1, 5);
        let is_crash = error.is_crash();
        let (address, name, token) = (address.clone(), "t".into(), [1; 16].into());
        let changes = [
            ShardChange::EffectLater { id: effect(1).id, tries, due_ms, error: error.clone() },
            ShardChange::TimerLater { address, name, token, due_ms, tries, error },
        ];
        opened
            .store
            .commit(&[], &changes.map(|change| ShardWrite { fence, change }))
            .await
            .unwrap();
        assert_eq!(crashes().await, [is_crash, is_crash, false]);
        opened.sql("UPDATE timer SET tries = 2").await;
        opened.sql("UPDATE outbox SET tries = 2, error = (SELECT error FROM timer)").await;
        assert_eq!(crashes().await, [!is_crash, !is_crash, false]);
    }
    opened
        .sql("UPDATE timer SET payload = decode('0801faffffff0f19' || repeat('02', 25), 'hex')")
        .await;
    let timer = row().await.timer;
    assert_eq!((&timer.payload[..], timer.trace), (&[8, 1][..], Some([2; 25])));
}
