//! Timers.

use super::*;
use crate::store::{
    AttemptError, DueTimer, FailureKind, StoredTimer, TimerCalendar, TimerOrigin, TimerRow,
    TimerUpdate,
};

fn timer(due_ms: u64, token: u8) -> StoredTimer {
    StoredTimer {
        due_ms,
        every_ms: token.is_multiple_of(2).then_some(u64::from(token) * 100),
        calendar: (token == 9)
            .then(|| TimerCalendar { expression: "0 6 * * *".into(), zone: "UTC".into() }),
        trace: (!token.is_multiple_of(3)).then_some([token; 25]),
        method: format!("Fire{token}"),
        // It ends as if an earlier release had appended a trace.
        payload: [&[8, token, 0xfa, 0xff, 0xff, 0xff, 0x0f, 25][..], &[token; 25]].concat().into(),
        token: [token; 16].into(),
    }
}

fn set(name: &str, due_ms: u64, token: u8) -> TimerUpdate {
    TimerUpdate { name: name.into(), set: Some(timer(due_ms, token)) }
}

fn crash() -> AttemptError {
    AttemptError { kind: FailureKind::Crash, text: "away".into() }
}

fn cancel(name: &str) -> TimerUpdate {
    TimerUpdate { name: name.into(), set: None }
}

fn timed(id: &str, after: u64, count: usize, timers: Vec<TimerUpdate>) -> EntityWrite {
    EntityWrite { timers, ..write(id, after, count) }
}

fn row(id: &str, name: &str, due_ms: u64, token: u8) -> TimerRow {
    TimerRow {
        shard: Shard(0),
        address: Address::new("carts", id),
        name: name.into(),
        timer: timer(due_ms, token),
        tries: 0,
        error: AttemptError::default(),
    }
}

fn due(id: &str, name: &str, due_ms: u64, token: u8) -> DueTimer {
    let address = Address::new("carts", id);
    DueTimer { shard: Shard(0), address, name: name.into(), due_ms, token: [token; 16].into() }
}

pub async fn finds_timers_that_are_due_earliest_first(mut fixture: impl Fixture) {
    let batch = [
        timed("a", 0, 1, vec![set("late", 300, 1), set("soon", 100, 2)]),
        timed("b", 0, 0, vec![set("soon", 200, 3)]),
    ];
    fixture.commit(&batch).await;
    let store = fixture.store();
    let timers =
        async |until, limit| store.timers(&[Shard(0), Shard(1)], until, limit).await.unwrap();
    let all = [due("a", "soon", 100, 2), due("b", "soon", 200, 3), due("a", "late", 300, 1)];
    assert_eq!(timers(u64::MAX, 10).await, all);
    assert_eq!(timers(200, 10).await, all[..2]);
    assert_eq!(timers(300, 1).await, all[..1]);
    assert_eq!(timers(99, 10).await, []);
    assert_eq!(store.timers(&[Shard(1)], u64::MAX, 10).await.unwrap(), []);
    let a = Address::new("carts", "a");
    assert_eq!(store.timer_due_by(&a, 100).await.unwrap().as_deref(), Some("soon"));
    for (id, until_ms) in [("a", 99), ("b", 199), ("c", u64::MAX)] {
        assert_eq!(store.timer_due_by(&Address::new("carts", id), until_ms).await.unwrap(), None);
    }
    let of_a = [row("a", "late", 300, 1), row("a", "soon", 100, 2)];
    assert_eq!(store.timers_of(&a, 10).await.unwrap(), of_a);
    assert_eq!(store.timers_of(&a, 1).await.unwrap(), of_a[..1]);
    assert_eq!(store.timers_of(&Address::new("carts", "c"), 1).await.unwrap(), []);
}

pub async fn sets_a_timer_again_and_cancels_it(mut fixture: impl Fixture) {
    let a = Address::new("carts", "a");
    fixture.commit(&[timed("a", 0, 1, vec![set("x", 100, 1), set("y", 200, 2)])]).await;
    fixture.commit(&[timed("a", 1, 0, vec![set("x", 150, 3), cancel("y"), cancel("z")])]).await;
    let store = fixture.store();
    assert_eq!(store.timers_of(&a, 10).await.unwrap(), [row("a", "x", 150, 3)]);
    assert_eq!(store.timers(&[Shard(0)], 1_000, 10).await.unwrap(), [due("a", "x", 150, 3)]);
    // The last update counts, within a write and within a batch.
    let batch = [
        timed("a", 1, 1, vec![set("x", 1, 4), cancel("x"), set("y", 1, 5)]),
        timed("a", 2, 1, vec![set("x", 2, 6), set("x", 3, 7)]),
        timed("a", 3, 1, vec![cancel("y")]),
    ];
    fixture.commit(&batch).await;
    assert_eq!(fixture.store().timers_of(&a, 10).await.unwrap(), [row("a", "x", 3, 7)]);
    fixture.commit(&[timed("a", 4, 0, vec![cancel("x")])]).await;
    assert_eq!(fixture.store().timers(&[Shard(0)], 1_000, 10).await.unwrap(), []);
}

pub async fn puts_a_timer_off_unless_it_was_set_again(mut fixture: impl Fixture) {
    let later = |name: &str, token, due_ms| ShardChange::TimerLater {
        address: Address::new("carts", "a"),
        name: name.into(),
        token: [token; 16].into(),
        due_ms,
        tries: 4,
        error: crash(),
    };
    let a = Address::new("carts", "a");
    fixture.commit(&[timed("a", 0, 1, vec![set("x", 100, 1), set("y", 100, 2)])]).await;
    fixture.shard_writes([later("x", 1, 500), later("y", 9, 500), later("z", 1, 500)]).await;
    let x = TimerRow { tries: 4, error: crash(), ..row("a", "x", 500, 1) };
    let of_a = fixture.store().timers_of(&a, 10).await.unwrap();
    assert_eq!(of_a, [x, row("a", "y", 100, 2)]);
    assert_eq!(fixture.store().timer_due_by(&a, 100).await.unwrap().as_deref(), Some("x"));
    // Setting a timer again resets its tries. A delay in the same batch does not apply to it.
    let batch = [timed("a", 1, 1, vec![set("x", 600, 3)])];
    fixture
        .commit_with(&batch, &[shard_write(later("x", 1, 900)), shard_write(later("y", 2, 700))])
        .await;
    let y = TimerRow { tries: 4, error: crash(), ..row("a", "y", 700, 2) };
    let of_a = fixture.store().timers_of(&a, 10).await.unwrap();
    assert_eq!(of_a, [row("a", "x", 600, 3), y]);
}

pub async fn finds_timers_that_are_put_off(mut fixture: impl Fixture) {
    let set = |name: &str, set_ms, is_relative| {
        let token = TimerOrigin { set_ms, wait_ms: 10, is_relative }.token(7);
        let timer = StoredTimer { token, ..timer(set_ms + 10, 1) };
        TimerUpdate { name: name.into(), set: Some(timer) }
    };
    let timers = vec![set("before", 99, true), set("later", 100, true), set("at noon", 100, false)];
    fixture.commit(&[timed("a", 0, 1, timers), timed("b", 0, 1, vec![self::set("x", 1, 1)])]).await;
    let names = async |fixture: &_, limit| {
        let found = Fixture::store(fixture).timers_put_off(&[Shard(0)], 100, limit).await.unwrap();
        found.into_iter().map(|timer| timer.name).collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(names(&fixture, 10).await, ["later".to_owned()].into());
    let later = ShardChange::TimerLater {
        address: Address::new("carts", "b"),
        name: "x".into(),
        token: [1; 16].into(),
        due_ms: 500,
        tries: 1,
        error: crash(),
    };
    fixture.shard_writes([later]).await;
    assert_eq!(names(&fixture, 10).await, ["later".to_owned(), "x".to_owned()].into());
    assert_eq!(names(&fixture, 1).await.len(), 1);
    assert!(fixture.store().timers_put_off(&[Shard(1)], 100, 10).await.unwrap().is_empty());
    // Of those for a time of day, only the ones that repeat.
    let repeating = [("before", 99, 9), ("calendar", 100, 9), ("period", 100, 2)].map(
        |(name, set_ms, like)| {
            let token = TimerOrigin::until(200, set_ms).token(0);
            TimerUpdate { name: name.into(), set: Some(StoredTimer { token, ..timer(200, like) }) }
        },
    );
    fixture.commit(&[timed("c", 0, 1, repeating.into())]).await;
    assert_eq!(Vec::from_iter(names(&fixture, 10).await), ["calendar", "later", "period", "x"]);
}

pub async fn keeps_everything_of_a_timer(mut fixture: impl Fixture) {
    let odd = "n\0ä/'";
    let timers = vec![set(odd, 1 << 50, 8), set("once", 5, 9)];
    fixture.commit(&[timed("a", 0, 1, timers)]).await;
    let store = fixture.store();
    let a = Address::new("carts", "a");
    assert_eq!(store.timer(&a, odd).await.unwrap(), Some(row("a", odd, 1 << 50, 8)));
    assert_eq!(store.timer(&a, "once").await.unwrap(), Some(row("a", "once", 5, 9)));
    assert_eq!(store.timer(&a, "n").await.unwrap(), None);
    assert_eq!(store.timer(&Address::new("carts", "b"), "once").await.unwrap(), None);
}

pub async fn reads_connections_apart_from_timers(mut fixture: impl Fixture) {
    let never = crate::CONNECTION_DUE_MS;
    let batch = [
        timed("a", 0, 0, vec![set("x", never, 1), set("y", 2, 2), set("z", never, 3)]),
        timed("b", 0, 1, vec![set("x", 1, 1)]),
    ];
    fixture.commit(&batch).await;
    let store = fixture.store();
    let a = Address::new("carts", "a");
    assert_eq!(store.timers_of(&a, 9).await.unwrap(), [row("a", "y", 2, 2)]);
    assert_eq!(store.count_timers(9).await.unwrap(), 2);
    assert_eq!(store.count_timers(1).await.unwrap(), 1);
    assert_eq!(store.connections_of(&a, "", 1).await.unwrap(), [row("a", "x", never, 1)]);
    assert_eq!(store.connections_of(&a, "x", 9).await.unwrap(), [row("a", "z", never, 3)]);
    let shards = batch.map(|write| write.fence.shard);
    assert_eq!(store.connected_entities(&shards).await.unwrap(), [a]);
    assert!(store.connected_entities(&[]).await.unwrap().is_empty());

    fixture.commit(&[timed("c", 0, 1, vec![set("x", never, 1)])]).await;
    let remains = fixture.store().remains(&[Address::new("carts", "c")]).await.unwrap();
    assert!(remains[0].has_timers, "an expiry and a purge must notice a connection");
}

pub async fn lists_timers_of_all_entities_in_order(mut fixture: impl Fixture) {
    let batch = [
        timed("b", 0, 1, vec![set("x", 1, 1)]),
        timed("a", 0, 0, vec![set("y", 2, 2), set("x", 3, 3)]),
    ];
    fixture.commit(&batch).await;
    let store = fixture.store();
    let all = [row("a", "x", 3, 3), row("a", "y", 2, 2), row("b", "x", 1, 1)];
    assert_eq!(store.list_timers(None, 10).await.unwrap(), all);
    let mut found: Vec<TimerRow> = Vec::new();
    loop {
        let after = found.last().map(|row| (row.address.clone(), row.name.clone()));
        let after = after.as_ref().map(|(address, name)| (address, name.as_str()));
        let page = store.list_timers(after, 1).await.unwrap();
        if page.is_empty() {
            break;
        }
        found.extend(page);
    }
    assert_eq!(found, all);

    let shards: Vec<_> = all.iter().map(|row| row.shard).collect();
    let count = async |shards, journal, limit| {
        store.timers_of_journal(shards, journal, limit).await.unwrap().len()
    };
    assert_eq!(count(&shards, "carts", 10).await, 3);
    assert_eq!(count(&shards, "carts", 2).await, 2);
    assert_eq!(count(&shards, "cart", 10).await, 0);
    assert_eq!(count(&[], "carts", 10).await, 0);
}
