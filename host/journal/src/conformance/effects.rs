//! The outbox.

use super::*;
use crate::error::StoreError;
use crate::limits::ROWS_READ_BYTES_MAX;
use crate::store::{
    AttemptError, EffectId, FailureKind, NewEffect, OutboxRow, StoredCall, StoredTimer, TimerUpdate,
};

fn call(n: u64) -> StoredCall {
    StoredCall {
        service: "shop.Stock".into(),
        method: format!("Reserve{n}"),
        payload: Bytes::from(vec![0xff, n as u8, 0]),
        metadata: vec![("a".into(), "1".into()), ("a".into(), "\0é".into())],
        hops: n as u32,
        through: vec![format!("/shop.Cart/{n}"); n as usize % 3],
        timeout_ms: 30_000 + n,
        result_to: n.is_multiple_of(2).then(|| format!("token {n}")),
        request_id: format!("request {n}"),
        created_ms: u64::MAX - n,
        ..StoredCall::default()
    }
}

fn id(n: u64) -> EffectId {
    EffectId::new(n, u64::MAX / (n + 1))
}

fn effect(n: u64) -> NewEffect {
    NewEffect { id: id(n), call: call(n) }
}

fn row(source: &str, n: u64) -> OutboxRow {
    OutboxRow {
        shard: Shard(0),
        source: Address::new("carts", source),
        id: id(n),
        call: call(n),
        tries: 0,
        due_ms: 0,
        error: AttemptError::default(),
        is_dead_letter: false,
    }
}

async fn outbox(store: &dyn Store) -> Vec<OutboxRow> {
    store.outbox(&[Shard(0)], None, 100).await.unwrap()
}

pub async fn keeps_effects_in_order_with_their_calls(mut fixture: impl Fixture) {
    let first = EntityWrite { effects: vec![effect(1), effect(2)], ..write("a", 0, 2) };
    let second = EntityWrite { effects: vec![effect(3)], ..write("b", 0, 1) };
    fixture.commit(&[first, second]).await;
    fixture.commit(&[EntityWrite { effects: vec![effect(4)], ..write("a", 2, 1) }]).await;
    let store = fixture.store();
    let rows = [row("a", 1), row("a", 2), row("b", 3), row("a", 4)];
    assert_eq!(outbox(store).await, rows);
    assert_eq!(store.outbox(&[Shard(0)], None, 2).await.unwrap(), rows[..2]);
    assert_eq!(store.outbox(&[Shard(0)], Some(id(2)), 100).await.unwrap(), rows[2..]);
    assert_eq!(store.outbox(&[Shard(1)], None, 100).await.unwrap(), []);
    assert_eq!(store.outbox(&[], None, 100).await.unwrap(), []);
    assert_eq!(store.effect(id(3)).await.unwrap(), Some(row("b", 3)));
    assert_eq!(store.effect(id(9)).await.unwrap(), None);
    let of_a = [row("a", 1), row("a", 2), row("a", 4)];
    assert_eq!(store.outbox_of(&Address::new("carts", "a"), 100).await.unwrap(), of_a);
    assert_eq!(store.outbox_of(&Address::new("carts", "a"), 1).await.unwrap(), of_a[..1]);
    assert_eq!(store.outbox_of(&Address::new("games", "a"), 100).await.unwrap(), []);
    let events = all_events(store, &Address::new("carts", "a")).await;
    assert_eq!(numbers(&events), [1, 2, 3]);
}

pub async fn keeps_effects_of_commands_without_events(mut fixture: impl Fixture) {
    fixture.commit(&[EntityWrite { effects: vec![effect(1)], ..write("new", 0, 0) }]).await;
    let store = fixture.store();
    assert_eq!(outbox(store).await, [row("new", 1)]);
    let filter = EntityFilter { limit: 10, ..EntityFilter::default() };
    assert_eq!(store.entities(&filter).await.unwrap().entities, []);
    fixture.commit(&[write("new", 0, 1)]).await;
}

pub async fn stores_neither_effects_nor_timers_of_a_batch_with_a_conflict(
    mut fixture: impl Fixture,
) {
    let timer = StoredTimer { due_ms: 1, method: "M".into(), ..StoredTimer::default() };
    let timers = vec![TimerUpdate { name: "t".into(), set: Some(timer) }];
    let good = EntityWrite { effects: vec![effect(1)], timers, ..write("a", 0, 1) };
    let batch = [good, write("b", 7, 1)];
    let error = fixture.store().commit(&batch, &[]).await.unwrap_err();
    assert!(matches!(error, StoreError::Conflict { .. }), "{error}");
    fixture.settle().await;
    let store = fixture.store();
    assert_eq!(outbox(store).await, []);
    assert_eq!(store.timers(&[Shard(0)], u64::MAX, 10).await.unwrap(), []);
}

pub async fn forgets_effects_that_are_done(mut fixture: impl Fixture) {
    let effects: Vec<NewEffect> = (1..200).map(effect).collect();
    let receipt = Receipt {
        key: "k".into(),
        request_hash: [7; 32],
        reply: Bytes::from_static(b"reply"),
        expires_at_ms: FUTURE_MS,
        ..Receipt::default()
    };
    let receipts = Some(receipt.clone());
    fixture.commit(&[EntityWrite { effects, receipt: receipts, ..write("a", 0, 1) }]).await;
    // Removing an effect that does not exist does nothing.
    let done: Vec<EffectId> = (1..1_000).filter(|n| n % 100 != 7).map(id).collect();
    fixture.shard_writes([ShardChange::EffectDone(done)]).await;
    let store = fixture.store();
    assert_eq!(outbox(store).await, [row("a", 7), row("a", 107)]);
    let a = Address::new("carts", "a");
    assert_eq!(store.receipt(&a, ["k"; 2], 0).await.unwrap(), Some(receipt));
    fixture.shard_writes([ShardChange::EffectDone(vec![id(7), id(107)])]).await;
    assert_eq!(outbox(fixture.store()).await, []);
}

pub async fn forgets_an_effect_with_the_write_that_has_its_result(mut fixture: impl Fixture) {
    let effects: Vec<NewEffect> = (1..=2).map(effect).collect();
    fixture.commit(&[EntityWrite { effects, ..write("a", 0, 1) }]).await;
    fixture.commit(&[EntityWrite { result_of: Some(id(1)), ..write("a", 1, 1) }]).await;
    assert_eq!(outbox(fixture.store()).await, [row("a", 2)]);
}

pub async fn delays_effects_gives_them_up_and_retries_them(mut fixture: impl Fixture) {
    let effects: Vec<NewEffect> = (1..=3).map(effect).collect();
    fixture.commit(&[EntityWrite { effects, ..write("a", 0, 1) }]).await;
    let error = || AttemptError { kind: FailureKind::Crash, text: "UNAVAILABLE: \0 away".into() };
    let later = ShardChange::EffectLater { id: id(1), tries: 3, due_ms: 77, error: error() };
    let give_up = |n| ShardChange::EffectDeadLetter { id: id(n), tries: 20, error: error() };
    let gone = ShardChange::EffectDeadLetter { id: id(9), tries: 1, error: error() };
    fixture.shard_writes([later, give_up(2), give_up(3), gone]).await;
    let store = fixture.store();
    let put_off = OutboxRow { tries: 3, due_ms: 77, error: error(), ..row("a", 1) };
    let is_dead_letter =
        |n| OutboxRow { tries: 20, is_dead_letter: true, error: error(), ..row("a", n) };
    assert_eq!(outbox(store).await, std::slice::from_ref(&put_off));
    assert_eq!(store.dead_letters(None, 10).await.unwrap(), [is_dead_letter(2), is_dead_letter(3)]);
    assert_eq!(store.count_outbox(10).await.unwrap(), 3);
    assert_eq!(store.count_outbox(2).await.unwrap(), 2);
    assert_eq!(store.count_dead_letters(10).await.unwrap(), 2);
    assert_eq!(store.count_dead_letters(1).await.unwrap(), 1);
    assert_eq!(store.dead_letters(None, 1).await.unwrap(), [is_dead_letter(2)]);
    assert_eq!(store.dead_letters(Some(id(2)), 10).await.unwrap(), [is_dead_letter(3)]);
    assert_eq!(store.effect(id(2)).await.unwrap(), Some(is_dead_letter(2)));
    let a = Address::new("carts", "a");
    let of_a = store.outbox_of(&a, 10).await.unwrap();
    assert_eq!(of_a, [put_off.clone(), is_dead_letter(2), is_dead_letter(3)]);
    fixture
        .shard_writes([ShardChange::EffectRetry(id(2)), ShardChange::EffectDone(vec![id(3)])])
        .await;
    let store = fixture.store();
    assert_eq!(outbox(store).await, [put_off, row("a", 2)]);
    assert_eq!(store.dead_letters(None, 10).await.unwrap(), []);
}

pub async fn applies_the_shard_writes_of_a_batch_in_order(mut fixture: impl Fixture) {
    let effects: Vec<NewEffect> = (1..=3).map(effect).collect();
    fixture.commit(&[EntityWrite { effects, ..write("a", 0, 1) }]).await;
    let later =
        |n, tries| ShardChange::EffectLater { id: id(n), tries, due_ms: 5, error: "later".into() };
    let give_up = |n| ShardChange::EffectDeadLetter { id: id(n), tries: 2, error: "parked".into() };
    // In one batch with a write that adds an effect.
    let tasks =
        [later(1, 1), later(1, 2), give_up(2), ShardChange::EffectRetry(id(2)), later(3, 1)];
    let tasks = tasks.into_iter().chain([ShardChange::EffectDone(vec![id(3)]), later(3, 2)]);
    let shard_writes: Vec<ShardWrite> = tasks.map(shard_write).collect();
    let batch = [EntityWrite { effects: vec![effect(4)], ..write("a", 1, 1) }];
    fixture.commit_with(&batch, &shard_writes).await;
    let first = OutboxRow { tries: 2, due_ms: 5, error: "later".into(), ..row("a", 1) };
    assert_eq!(outbox(fixture.store()).await, [first, row("a", 2), row("a", 4)]);
}

pub async fn ends_a_page_of_effects_at_its_bytes(mut fixture: impl Fixture) {
    let large = |n: u64| NewEffect {
        id: id(n),
        call: StoredCall { payload: vec![n as u8; ROWS_READ_BYTES_MAX / 2].into(), ..call(n) },
    };
    for n in 1..=3 {
        fixture.commit(&[EntityWrite { effects: vec![large(n)], ..write("a", n - 1, 1) }]).await;
    }
    let store = fixture.store();
    let ids = |rows: Vec<OutboxRow>| rows.iter().map(|row| row.id).collect::<Vec<_>>();
    let page = store.outbox(&[Shard(0)], None, 100).await.unwrap();
    assert_eq!(page[1].call, large(2).call);
    assert_eq!(ids(page), [id(1), id(2)]);
    assert_eq!(ids(store.outbox(&[Shard(0)], Some(id(2)), 100).await.unwrap()), [id(3)]);
    assert_eq!(ids(store.outbox(&[Shard(0)], Some(id(3)), 100).await.unwrap()), []);
}

pub async fn finds_changes_and_erases_the_effects_about_an_entity(mut fixture: impl Fixture) {
    let (ada, adam) = (Address::new("people", "ada"), Address::new("people", "adam"));
    let mut effects: Vec<_> = (1..=4).map(effect).collect();
    effects[0].call.cause = Some(ada.clone().into());
    effects[1].call.cause = Some(adam.into());
    effects[2].call.target = Some(ada.clone().into());
    effects[3].call.called = vec![ada.clone()];
    let write = EntityWrite { effects, ..write("a", 0, 1) };
    let fence = write.fence;
    fixture.commit(&[write]).await;
    let store = fixture.store();
    for (journal, after, limit, found) in [
        ("carts", None, 9, vec![id(1), id(3), id(4)]),
        ("carts", None, 1, vec![id(1)]),
        ("carts", Some(id(1)), 9, vec![id(3), id(4)]),
        ("games", None, 9, vec![]),
    ] {
        let rows = store.effects_about(journal, &ada, after, limit).await.unwrap();
        assert_eq!(rows.iter().map(|row| row.id).collect::<Vec<_>>(), found);
    }
    store.erase_effect(fence.shard, id(1)).await.unwrap();
    let call = StoredCall { result: Some("paid".into()), ..call(4) };
    for (n, stored) in [(1, None), (4, Some(call.clone()))] {
        store.replace_call(fence, id(n), &call).await.unwrap();
        assert_eq!(store.effect(id(n)).await.unwrap().map(|row| row.call), stored);
    }
}
