//! Activation, passivation, eviction, looking back in time, draining.

use std::time::Duration;

use serde_json::json;
use stead_common::{Code, EntityId, Seq};
use stead_journal::EntityFilter;

use crate::node::{CART, MODEL, TestNode, cart, eventually, shared, spawn};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_entity_is_passivated_and_comes_back_with_its_state() {
    let node = TestNode::with(&["tck-model"]).await;
    let service = "stead.tck.v1.EventSourcedConfigured";
    node.call(service, "Call", json!({"id": "e"})).await.unwrap();
    assert_eq!(node.entities.hot_count(), 1);
    eventually("passivation after 100 ms", || node.entities.hot_count() == 0).await;
    eventually("it is counted", || node.metric("stead_passivations_total{") > 0.0).await;
    node.call(service, "Call", json!({"id": "e"})).await.unwrap();
    assert_eq!(node.metric("stead_passivations_total{"), 1.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_entities_than_the_budget_allows_evict_those_unused_for_longest() {
    let node = TestNode::sized(&["shopping-cart"], 10).await;
    for n in 0..40 {
        node.add(&format!("user-{n}"), "cup").await.unwrap();
        assert!(node.entities.hot_count() <= 10);
    }
    assert!(node.entities.hot_one(&cart("user-39")).is_some());
    assert!(node.entities.hot_one(&cart("user-0")).is_none());
    for n in 0..40 {
        assert_eq!(node.cart(&format!("user-{n}")).await.unwrap(), ["cup x 1"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entities_that_have_left_do_not_count_as_busy_ones() {
    use stead_common::limits::{EVICTION_SAMPLE, EVICTION_SAMPLES_MAX};
    let room = EVICTION_SAMPLE * EVICTION_SAMPLES_MAX + 1;
    let node = TestNode::sized(&["shopping-cart"], room).await;
    for n in 0..=2 * room {
        if (room..2 * room).contains(&n) {
            node.entities.passivate(&cart(&format!("user-{}", n - room))).await;
        }
        node.cart(&format!("user-{n}")).await.unwrap();
    }
    assert_eq!(node.entities.hot_count(), room);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn entities_among_which_another_activation_chooses_do_not_count_as_busy_ones() {
    let node = shared(TestNode::sized(&["shopping-cart"], 8).await);
    let readers = [0, 1, 2].map(|reader| {
        let node = node.clone();
        spawn(async move {
            for n in 0..1_000 {
                node.cart(&format!("user-{reader}-{n}")).await.unwrap();
            }
        })
    });
    for reader in readers {
        reader.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hot_entities_are_listed_in_order_page_by_page() {
    let node = TestNode::with(&["shopping-cart"]).await;
    for user in ["c", "a", "b", "x"] {
        node.add(user, "cup").await.unwrap();
    }
    let hot = |id_prefix: &str, after, limit| {
        let id_prefix = id_prefix.into();
        node.entities.hot(&EntityFilter { id_prefix, after, limit, ..Default::default() })
    };
    let first = hot("", None, 2);
    let ids: Vec<_> = first.iter().map(|hot| hot.address.id.as_str().to_owned()).collect();
    assert_eq!(ids, ["a", "b"]);
    let rest = hot("", Some(cart("b")), 9);
    let ids: Vec<_> = rest.iter().map(|hot| hot.address.id.as_str().to_owned()).collect();
    assert_eq!(ids, ["c", "x"]);
    assert_eq!(hot("x", None, 9).len(), 1);
}

/// Or a list would have the erased entities that a purge holds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entity_that_the_host_holds_is_not_listed_as_hot() {
    let node = TestNode::with(&["shopping-cart"]).await;
    node.add("a", "cup").await.unwrap();
    let (address, commits) = (cart("a"), node.store.hold().await);
    let look = async {
        eventually("the deletion waits for its commit", || node.store.waiting() == 1).await;
        let hot = node.entities.hot(&EntityFilter { limit: 9, ..Default::default() });
        drop(commits);
        hot.len()
    };
    let (deleted, listed) = tokio::join!(node.entities.delete(&address), look);
    assert_eq!((deleted.is_ok(), listed), (true, 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_state_of_the_past_is_folded_without_touching_the_entity() {
    let node = TestNode::with(&["tck-model"]).await;
    for n in 1..=12 {
        let action = json!({"emit": {"value": format!("{n}.")}});
        node.call(MODEL, "Process", json!({"id": "e", "actions": [action]})).await.unwrap();
    }
    let live = node.registry.live();
    let service = &live.services[MODEL];
    let id = EntityId::from("e");
    let at = |n| node.entities.state(service, &id, n);
    let text = |state: stead_runtime::entity::StateAt| {
        String::from_utf8_lossy(&state.state.unwrap().data).into_owned()
    };
    assert!(text(at(Some(Seq(3))).await.unwrap()).ends_with("1.2.3."));
    assert!(text(at(Some(Seq(7))).await.unwrap()).ends_with("1.2.3.4.5.6.7."));
    assert!(text(at(None).await.unwrap()).ends_with("11.12."));
    assert_eq!(at(Some(Seq(13))).await.unwrap_err().code, Code::OutOfRange);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replay_from_a_snapshot_gives_the_state_of_a_replay_from_the_start() {
    let node = TestNode::with(&["tck-model"]).await;
    let mut message = serde_json::Value::Null;
    for n in 1..=13 {
        let action = json!({"emit": {"value": format!("{n}.")}});
        let call = node.call(MODEL, "Process", json!({"id": "e", "actions": [action]}));
        message = call.await.unwrap()["message"].clone();
    }
    assert_eq!(node.metric("stead_snapshots_total{"), 2.0);
    let live = node.registry.live();
    let address =
        stead_common::Address { journal: live.services[MODEL].journal.clone(), id: "e".into() };
    assert!(node.entities.passivate(&address).await);
    let again = node.call(MODEL, "Process", json!({"id": "e"})).await.unwrap();
    assert_eq!(again["message"], message);
    // Snapshots every 5: the replay was of the events after the tenth.
    assert_eq!(node.metric("stead_replayed_events_total{"), 3.0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_the_guest_cannot_read_is_never_needed() {
    let node = TestNode::with(&["shopping-cart"]).await;
    node.add("ada", "cup").await.unwrap();
    let stored = node.journal.events(&cart("ada"), Seq(1), 1, 1 << 20).await.unwrap();
    let write = stead_journal::EntityWrite {
        events: vec![stored.events[0].event.clone()],
        snapshot: Some(stead_common::Message::new("an.older.Cart", &b"\xff\xff"[..])),
        ..stead_journal::EntityWrite::new(cart("ada"), stead_journal::Fence::default(), Seq(1), 0)
    };
    node.entities.passivate(&cart("ada")).await;
    stead_journal::Store::commit(&node.store, &[write], &[]).await.unwrap();
    assert_eq!(node.cart("ada").await.unwrap(), ["cup x 2"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn draining_ends_what_is_in_hand_and_refuses_what_comes() {
    let node = shared(TestNode::with(&["shopping-cart"]).await);
    node.add("ada", "kettle").await.unwrap();
    let hold = node.store.hold().await;
    let write = spawn({
        let node = node.clone();
        async move { node.add("ada", "cup").await }
    });
    eventually("the turn", || node.entities.hot_one(&cart("ada")).unwrap().seq.0 == 2).await;
    let drain = spawn({
        let node = node.clone();
        async move { node.entities.drain().await }
    });
    loop {
        match node.call(CART, "GetCart", json!({"userId": "bob"})).await {
            Ok(_) => tokio::task::yield_now().await,
            Err(status) => break assert_eq!(status.code, Code::Unavailable),
        }
    }
    assert!(!drain.is_finished());
    drop(hold);
    write.await.unwrap().unwrap();
    drain.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_command_whose_deadline_has_passed_is_not_run() {
    let node = TestNode::with(&["shopping-cart"]).await;
    node.add("ada", "kettle").await.unwrap();
    let mut request = node.adding("ada", "cup");
    request.deadline = stead_common::clock::now();
    assert_eq!(node.send(request).await.unwrap_err().code, Code::DeadlineExceeded);
    assert_eq!(node.cart("ada").await.unwrap(), ["kettle x 1"]);
}

#[tokio::test]
async fn a_load_waits_briefly_for_an_entity_that_cannot_leave_the_memory_yet() {
    for (held_ms, expected) in [(10, Ok(())), (1_000, Err(Code::ResourceExhausted))] {
        let node = shared(TestNode::sized(&["shopping-cart"], 1).await);
        node.add("ada", "kettle").await.unwrap();
        let hold = node.store.hold().await;
        let add = |user: &'static str| {
            let node = node.clone();
            spawn(async move { node.add(user, "cup").await.map(drop).map_err(|it| it.code) })
        };
        let first = add("ada");
        eventually("the turn", || node.entities.hot_one(&cart("ada")).unwrap().seq.0 == 2).await;
        tokio::time::pause();
        let second = add("alan");
        tokio::time::sleep(Duration::from_millis(held_ms)).await;
        drop(hold);
        assert_eq!((first.await.unwrap(), second.await.unwrap()), (Ok(()), expected));
        tokio::time::resume();
    }
}
