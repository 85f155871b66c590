use bytes::Bytes;

use super::*;
use crate::memory::MemoryStore;
use crate::postgres::tests::open;
use crate::sqlite::SqliteStore;
use crate::store::{
    Checkpoint, EffectId, FeedStore, Laggard, ModuleRecord, NewEffect, RevisionRecord, RowChange,
    SecretRecord, StoredCall, StoredTimer, TimerUpdate,
};
use crate::{conformance, postgres};
use stead_common::{Digest, Grants, Message, Revision, Shard};

async fn fill(store: &dyn Store) -> CopyCounts {
    let receipt = |key: &str, expires_at_ms| Receipt {
        key: key.into(),
        request_hash: [1; 32],
        reply: Bytes::from_static(b"reply"),
        expires_at_ms,
        owner: Some(crate::ReceiptOwner { scope: [1; 12], likely: [2; 12] }),
        repeater: Some(stead_common::Repeater::Effect { effect: 1 }),
        last_event: Some(stead_common::Seq(3)),
        origin: 4,
    };
    for id in 0..30 {
        let id = format!("cart {id}");
        let snapshot = Some(Message::new("test.State", id.clone()));
        let first = EntityWrite { snapshot, ..conformance::write(&id, 0, 3) };
        let receipt = Some(receipt(&id, u64::MAX >> 1));
        let second = EntityWrite {
            receipt,
            ..conformance::atomic::home(1, conformance::write(&id, 3, 4), &[])
        };
        store.commit(&[first, second], &[]).await.unwrap();
    }
    fill_aside(store).await;
    let alone =
        EntityWrite { receipt: Some(receipt("k", 1 << 60)), ..conformance::write("x", 0, 0) };
    let expired = EntityWrite { receipt: Some(receipt("k", 9)), ..conformance::write("y", 0, 0) };
    store.commit(&[alone, expired], &[]).await.unwrap();
    let secret = SecretRecord { name: "KEY".into(), sealed: b"\0\xff".into(), changed_at_ms: 3 };
    store.put_secret(&secret).await.unwrap();
    let bytes = Bytes::from_static(b"module");
    let digest = Digest::of(&bytes);
    let module = ModuleRecord { digest, name: "m.wasm".into(), bytes: 6, uploaded_at_ms: 1 };
    store.put_module(&module, &bytes).await.unwrap();
    let modules = vec![digest];
    let note = String::from("deploy");
    let grants = format!("{digest} http=https://api.example.com\n");
    let revision = RevisionRecord {
        revision: Revision(1),
        modules,
        created_at_ms: 2,
        note,
        grants: Grants::decode(&grants).unwrap(),
        rollout: None,
    };
    store.put_revision(&revision).await.unwrap();
    CopyCounts {
        entities: 31,
        events: 212,
        snapshots: 30,
        receipts: 32,
        effects: 4,
        timers: 3,
        groups: 1,
        view_rows: 2,
        secrets: 1,
        modules: 1,
        revisions: 1,
    }
}

/// Stores effects and timers in every state, an entity with forgotten events, a view, and a group
/// that has consumed all events except those of a laggard.
async fn fill_aside(store: &dyn Store) {
    let fence = conformance::write("", 0, 0).fence;
    let shard_write = |change| ShardWrite { fence, change };
    let id = |n| EffectId::new(n, n);
    let effect = |n| NewEffect { id: id(n), call: StoredCall::default() };
    let timer = |name: &str, token| {
        let (method, payload) = (String::from("Fire"), Bytes::from_static(b"payload"));
        let set = StoredTimer {
            due_ms: 7,
            every_ms: Some(100),
            calendar: None,
            method,
            payload,
            trace: Some([token; 25]),
            token: [token; 16].into(),
        };
        TimerUpdate { name: name.into(), set: Some(set) }
    };
    let value = EntityWrite { forget_before: Some(Seq(40)), ..conformance::write("value", 0, 41) };
    let first = EntityWrite {
        effects: (1..4).map(effect).collect(),
        timers: vec![timer("a", 1), timer("b", 2)],
        ..conformance::write("cart 0", 7, 0)
    };
    let second = EntityWrite {
        effects: vec![effect(4)],
        timers: vec![timer("a", 3)],
        ..conformance::write("without events", 0, 0)
    };
    store.commit(&[value, first, second], &[]).await.unwrap();
    let error = || crate::AttemptError { kind: crate::FailureKind::Crash, text: "away".into() };
    let address = Address::new("carts", "cart 0");
    let (name, token) = (String::from("b"), [2; 16].into());
    let row = |key: &str| RowChange {
        view: "v".into(),
        key: key.into(),
        row: Some(Message::new("test.Row", key.to_owned())),
    };
    let laggard = Laggard {
        shard: Shard(0),
        address: address.clone(),
        next: Seq(3),
        tries: 2,
        due_ms: 9,
        error: error().text,
    };
    let step = Checkpoint {
        group: "g".into(),
        offset: store.feed_ends().await.unwrap()[0].offset,
        laggards: vec![laggard],
        ..Checkpoint::default()
    };
    let shard_writes = [
        shard_write(ShardChange::EffectDeadLetter { id: id(2), tries: 20, error: error() }),
        shard_write(ShardChange::EffectLater { id: id(3), tries: 2, due_ms: 9, error: error() }),
        shard_write(ShardChange::TimerLater {
            address,
            name,
            token,
            due_ms: 99,
            tries: 1,
            error: error(),
        }),
        shard_write(ShardChange::Checkpoint(step)),
        shard_write(ShardChange::ViewRows(vec![row("a"), row("b")])),
    ];
    store.commit(&[], &shard_writes).await.unwrap();
}

#[tokio::test]
async fn a_group_that_has_more_to_consume_is_refused() {
    let source = MemoryStore::default();
    let fence = conformance::write("", 0, 0).fence;
    let step = Checkpoint { group: "g".into(), offset: 1, ..Checkpoint::default() };
    let shard_write = ShardWrite { fence, change: ShardChange::Checkpoint(step) };
    source.commit(&[conformance::write("a", 0, 3)], &[shard_write]).await.unwrap();
    let target = MemoryStore::default();
    let copied = copy(&source, &target, |_| fence, true, async { Ok(()) }, |_| {}).await;
    let error = copied.unwrap_err().to_string();
    assert!(
        error.starts_with("the consumer group g is at position 1 of 4 in shard 0; "),
        "{error}"
    );
    assert!(is_empty(&target).await.unwrap());
    let copied = copy(&source, &target, |_| fence, false, async { Ok(()) }, |_| {}).await.unwrap();
    assert_eq!((copied.events, copied.groups), (3, 0));
    assert_eq!(target.groups(None, 10).await.unwrap(), [""; 0]);
}

#[tokio::test]
async fn only_unread_events_of_its_own_journal_keep_a_group_from_being_copied() {
    let own = conformance::write("a", 0, 1);
    let mut other = conformance::write("b", 0, 1_500);
    other.address = Address::new("others", "b");
    let (fence, group) = (own.fence, format!("{}/g", own.address.journal));
    for (offset, groups) in [(1, None), (2, Some(1))] {
        let (source, target) = (MemoryStore::default(), MemoryStore::default());
        let step = Checkpoint { group: group.clone(), offset, ..Checkpoint::default() };
        let step = ShardWrite { fence, change: ShardChange::Checkpoint(step) };
        source.commit(&[own.clone(), other.clone()], &[step]).await.unwrap();
        let copied = copy(&source, &target, |_| fence, true, async { Ok(()) }, |_| {}).await;
        assert_eq!(copied.ok().map(|it| it.groups), groups);
    }
}

#[tokio::test]
async fn a_copy_is_complete_and_compared() {
    let dir = tempfile::tempdir().unwrap();
    let source = SqliteStore::open(dir.path()).await.unwrap();
    let expected = fill(&source).await;
    source.pack_now().await;
    let cluster = open(8).await;
    let fence = |shard| Fence { shard, epoch: cluster.owned_shards.epoch(shard).unwrap() };
    assert!(is_empty(&cluster.store).await.unwrap());
    let mut steps = Vec::new();
    let told = |step| steps.push(step);
    let counts = copy(&source, &cluster.store, fence, true, async { Ok(()) }, told).await.unwrap();
    assert_eq!(counts, expected);
    assert_eq!(steps.len(), 62);
    let lagging =
        cluster.store.laggards("g", &(0..8).map(Shard).collect::<Vec<_>>(), 10).await.unwrap();
    assert_eq!((lagging.len(), lagging[0].next), (1, Seq(3)));
    let shard = cluster.owned_shards.shard_of(&lagging[0].address);
    assert_eq!(lagging[0].shard, shard);
    assert!(!is_empty(&cluster.store).await.unwrap());
    // And back into another store.
    let back = MemoryStore::default();
    let counts = copy(
        &cluster.store,
        &back,
        |shard| Fence { shard, ..Fence::default() },
        true,
        async { Ok(()) },
        |_| {},
    )
    .await
    .unwrap();
    assert_eq!(counts, expected);
}

#[tokio::test]
async fn a_claim_is_refused_while_there_is_a_node_and_lets_go_of_every_shard() {
    let url = stead_common::config::Secret::new(stead_test_postgres::Server::shared().database());
    postgres::prepare(&url, 4).await.unwrap();
    let claim = postgres::Claim::take(&url).await.unwrap();
    let second = postgres::Claim::take(&url).await.err().unwrap().to_string();
    assert!(second.contains("is in use: a node is registered"), "{second}");
    assert!(claim.release().await.unwrap());
    postgres::Claim::take(&url).await.unwrap();
}

#[tokio::test]
async fn a_claim_is_refused_if_a_node_takes_a_shard_just_before_it() {
    let server = stead_test_postgres::Server::shared();
    let url = stead_common::config::Secret::new(server.database());
    postgres::prepare(&url, 4).await.unwrap();
    let mut node = postgres::Database::parse(&url).unwrap().connect().await.unwrap();
    let take = "BEGIN; UPDATE shard SET owner = 'a node', owner_inc = 1 WHERE shard_id = 0";
    sqlx::raw_sql(take).execute(&mut node).await.unwrap();
    let name = url.expose().rsplit('/').next().unwrap().to_owned();
    let claim = tokio::spawn(async move { postgres::Claim::take(&url).await.map(drop) });
    let waiting = "SELECT count(*) FROM pg_stat_activity \
        WHERE datname = current_database() AND wait_event_type = 'Lock'";
    while server.sql(&name, waiting) != "1" {
        assert!(!claim.is_finished());
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    sqlx::raw_sql("COMMIT").execute(&mut node).await.unwrap();
    let refused = claim.await.unwrap().unwrap_err().to_string();
    assert!(refused.contains("is in use: a node is registered"), "{refused}");
    assert_eq!(server.sql(&name, "SELECT count(*) FROM shard WHERE owner IS NOT NULL"), "1");
    assert_eq!(server.sql(&name, "SELECT count(*) FROM node"), "0");
}
