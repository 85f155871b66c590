//! An entity's connections while commits are held or fail, instances go, and shards move.

mod rig;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{join_all, poll_immediate};
use serde_json::json;
use stead_cluster::ShardContents as _;
use stead_common::{Address, Code, Epoch};
use stead_journal::StoreError;
use stead_runtime::limits;

use crate::node::{eventually, pass};
use rig::{Member, RoomNode, SHARD, text_of};

fn room() -> Address {
    Address::new("room", "a")
}

fn claims(sub: &str) -> Vec<(String, String)> {
    vec![("stead-claim-sub".into(), sub.into())]
}

#[tokio::test]
async fn messages_leave_in_order_when_all_that_they_saw_is_durable_and_never_if_it_fails() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    for fails in [false, true] {
        let hold = rooms.node.store.hold().await;
        let orders =
            ["say", "shout"].map(|order| rooms.order(json!({"order": order, "text": order})));
        let mut orders = pin!(join_all(orders));
        assert!(poll_immediate(&mut orders).await.is_none());
        eventually("the commit", || rooms.node.store.waiting() == 1).await;
        pass(Duration::from_secs(1)).await;
        assert!(ada.next().now_or_never().is_none());
        if fails {
            rooms.node.store.fail_next(StoreError::Full { reason: "full".into() });
        }
        drop(hold);
        assert!(orders.await.iter().all(|result| result.is_err() == fails));
        if !fails {
            assert_eq!([ada.hear().await, ada.hear().await], ["say", "shout"]);
        }
    }
    rooms.shout("last").await;
    assert_eq!(ada.hear().await, "last");
}

#[tokio::test]
async fn an_opening_that_is_rejected_or_not_stored_has_no_close_but_an_abandoned_one_has() {
    let rooms = RoomNode::new().await;
    let _ada = rooms.join("ada").await;
    let refused =
        rooms.connect(rooms.request("Join", json!({"name": "bob", "order": "dance"}))).await;
    assert_eq!(refused.err().unwrap().code, Code::FailedPrecondition);

    let hold = rooms.node.store.hold().await;
    tokio::select! {
        _ = rooms.join("cy") => panic!("the opening is not durable"),
        () = eventually("the commit", || rooms.node.store.waiting() == 1) => {}
    }
    pass(Duration::from_secs(1)).await;
    drop(hold);
    rooms.until_names(&["ada"]).await;

    rooms.node.store.fail_next(StoreError::Full { reason: "full".into() });
    assert!(rooms.connect(rooms.request("Join", json!({"name": "di"}))).await.is_err());
    assert_eq!(
        rooms.status().await,
        json!({"names": ["ada"], "lines": ["opened ada", "opened cy", "closed cy"]})
    );
}

#[tokio::test]
async fn connections_outlive_passivation_a_crash_and_a_deploy_and_hear_timers() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    assert!(ada.send(json!({"order": "rename", "to": "ada", "text": "lady"})).await);
    pass(limits::LIVE_READ_MAX + Duration::from_secs(30)).await;
    assert_eq!(rooms.node.entities.hot_count(), 0);
    assert_eq!(rooms.order(json!({"order": "crash"})).await.unwrap_err().code, Code::Internal);
    rooms.node.deploy("rooms", b"next").await;
    assert!(ada.send(json!({"order": "who"})).await);
    assert!(ada.send(json!({"order": "later", "text": "ring"})).await);
    assert_eq!([ada.hear().await, ada.hear().await], ["lady", "ring"]);
}

#[tokio::test]
async fn a_failed_message_ends_only_its_connection_behind_the_earlier_messages() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    for (message, code) in [
        (json!({"order": "dance"}), Code::FailedPrecondition),
        (json!({"order": "crash"}), Code::Internal),
        (json!({"room": "b"}), Code::InvalidArgument),
        (
            json!({"order": "rename", "to": "ada", "text": "x".repeat(3_000)}),
            Code::ResourceExhausted,
        ),
    ] {
        let mut bob = rooms.join("bob").await;
        assert!(bob.send(json!({"order": "echo", "text": "before"})).await);
        assert!(!bob.send(message).await);
        assert!(!bob.send(json!({"order": "shout", "text": "after"})).await);
        assert_eq!(bob.hear().await, "before");
        assert_eq!(bob.failure().await.code, code);
        rooms.until_names(&["ada"]).await;
    }
    rooms.shout("first").await;
    assert_eq!(ada.hear().await, "first");
}

#[tokio::test]
async fn a_command_beyond_a_limit_leaves_nothing_in_the_instance() {
    let rooms = RoomNode::new().await;
    let refused = rooms.connect(rooms.request("Join", json!({"name": "x".repeat(3_000)}))).await;
    assert!(refused.err().unwrap().message.contains("the limit is 2048"));
    assert_eq!(rooms.status().await, json!({"names": [], "lines": []}));
}

#[tokio::test]
async fn a_later_message_has_the_claimed_field_of_the_opening_and_cannot_change_it() {
    let rooms = RoomNode::new().await;
    let mut opening =
        rooms.node.request("rooms.v1.GuardedRooms", "Join", json!({"room": "a", "name": "ada"}));
    opening.metadata = claims("ada");
    let mut ada = rooms.connect(opening).await.unwrap();
    assert!(ada.send(json!({"order": "fields"})).await);
    assert!(!ada.send(json!({"name": "bob"})).await);
    assert_eq!(ada.hear().await, "a ada");
    assert_eq!(ada.failure().await.code, Code::PermissionDenied);
}

#[tokio::test]
async fn a_repeated_command_sends_once_and_an_atomic_one_only_if_it_commits() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    let mut bob = rooms.connect(rooms.request("Join", json!({"room": "b"}))).await.unwrap();
    for _ in 0..2 {
        let mut keyed = rooms.request("Do", json!({"order": "shout", "text": "once"}));
        keyed.idempotency_key = Some("key".into());
        rooms.node.send(keyed).await.unwrap();
    }
    rooms.order(json!({"order": "together", "to": "b", "text": "dance"})).await.unwrap_err();
    for text in ["echo", "delete"] {
        rooms.order(json!({"order": "together", "to": "b", "text": text})).await.unwrap();
        assert_eq!(bob.hear().await, text);
    }
    assert_eq!(bob.failure().await.code, Code::NotFound);
    assert_eq!([ada.hear().await, ada.hear().await, ada.hear().await], ["once", "echo", "delete"]);
}

#[tokio::test]
async fn a_live_method_follows_the_list_of_connections_and_cannot_send() {
    let rooms = RoomNode::new().await;
    let ada = rooms.join("ada").await;
    let mut watch =
        rooms.live.call(&rooms.request("Watch", json!({"order": "who"})), None, 0).await.unwrap();
    assert!(ada.send(json!({"order": "rename", "to": "ada", "text": "lady"})).await);
    for name in ["ada", "lady"] {
        assert_eq!(text_of(&poll_fn(|cx| watch.poll_next(cx)).await.unwrap()), name);
    }
    let refused =
        rooms.live.call(&rooms.request("Watch", json!({"order": "shout"})), None, 0).await;
    assert_eq!(refused.err().unwrap().code, Code::FailedPrecondition);
}

#[tokio::test]
async fn a_slow_reader_is_disconnected_and_delays_nobody() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    let mut slow = rooms.join("slow").await;
    let text = "x".repeat(limits::CONNECTION_UNREAD_BYTES_MAX / 8);
    for _ in 0..10 {
        rooms.shout(&text).await;
        assert_eq!(ada.hear().await.len(), text.len());
    }
    pass(limits::CONNECTION_BURST_MAX).await;
    rooms.shout("last").await;
    assert_eq!(ada.hear().await, "last");
    rooms.until_names(&["ada"]).await;
    assert!(slow.failure().await.message.contains("too slowly"));
}

#[tokio::test]
async fn a_reader_may_catch_up_with_each_burst() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    let count = limits::CONNECTION_UNREAD_MAX / 2 + 1;
    for _ in 0..2 {
        for text in ["first", "second"] {
            rooms.order(json!({"order": "shout", "text": text, "count": count})).await.unwrap();
        }
        // An opening ends when the messages before it are in the inboxes.
        drop(rooms.join("bob").await);
        for text in ["first", "second"] {
            for _ in 0..count {
                assert_eq!(ada.hear().await, text);
            }
        }
        pass(limits::CONNECTION_BURST_MAX).await;
    }
}

#[tokio::test]
async fn a_client_that_floods_a_room_is_slowed_and_ends_only_the_connections_that_do_not_read() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    let mut slow = rooms.join("slow").await;
    let text = "x".repeat(64 << 10);
    let count = 60;
    let commands = 2 * limits::LISTENER_BEHIND_BYTES_MAX / (count * text.len());
    let sender = ada.sender.clone();
    let message =
        rooms.request("Join", json!({"order": "shout", "text": text, "count": count})).payload;
    let flood = tokio::spawn(async move {
        for _ in 0..commands {
            assert!(sender.send(message.clone()).await);
            tokio::task::yield_now().await;
        }
    });
    for _ in 0..commands * count {
        assert_eq!(ada.hear().await.len(), text.len());
    }
    flood.await.unwrap();
    assert!(slow.failure().await.message.contains("too slowly"));
}

#[tokio::test]
async fn more_connections_than_the_mailbox_holds_open_at_once_and_are_all_read_again() {
    let rooms = RoomNode::new().await;
    let names = vec!["n"; limits::MAILBOX_COMMANDS_MAX + 50];
    let clients = join_all(names.iter().map(|name| rooms.join(name))).await;
    assert!(rooms.node.entities.passivate(&room()).await);
    assert_eq!(rooms.status().await["names"], json!(names));
    drop(clients);
    eventually("all closes", || rooms.closes("done") == names.len() as f64).await;
    assert_eq!(rooms.node.stored_events(&room()).await, 2 * names.len());
}

#[tokio::test]
async fn a_deletion_ends_connections_and_no_close_brings_the_entity_back() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    assert!(ada.send(json!({"order": "delete"})).await);
    assert_eq!(ada.failure().await.code, Code::NotFound);
    let mut bob = rooms.join("bob").await;
    rooms.node.entities.delete(&room()).await.unwrap();
    assert_eq!(bob.failure().await.code, Code::NotFound);
    drop((ada, bob));
    pass(limits::LISTENER_ABSENT_MAX * 2).await;
    assert_eq!(rooms.status().await, json!({"names": [], "lines": []}));
    assert_eq!(rooms.closes("dropped"), 2.0);
}

#[tokio::test]
async fn a_close_that_deletes_its_entity_drops_only_the_other_closes() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    drop(rooms.join("deleter").await);
    assert_eq!(ada.failure().await.code, Code::NotFound);
    eventually("the counts", || rooms.closes("done") == 1.0 && rooms.closes("dropped") == 1.0)
        .await;
}

#[tokio::test]
async fn a_deletion_just_after_a_move_counts_the_closes_and_tells_the_clients() {
    let pair = Member::pair().await;
    let mut ada = pair[0].rooms.join("ada").await;
    let from = &pair[0].rooms.node;
    from.journal.owned_shards().close(SHARD, Epoch(1));
    from.entities.empty_shard(SHARD).await;
    from.journal.owned_shards().revoke(SHARD, Epoch(1));
    pair[1].take(2, &pair);
    pair[1].rooms.node.entities.delete(&room()).await.unwrap();
    assert_eq!(pair[1].rooms.closes("dropped"), 1.0);
    assert_eq!(ada.failure().await.code, Code::NotFound);
}

#[tokio::test]
async fn a_rejected_close_is_done_and_a_crashed_one_stays_owed_but_unlisted() {
    let rooms = RoomNode::new().await;
    let mut ada = rooms.join("ada").await;
    drop([rooms.join("crasher").await, rooms.join("refuser").await]);
    rooms.order(json!({"order": "close", "to": "ada"})).await.unwrap();
    assert!(ada.next().await.unwrap().is_none());
    rooms.until_names(&[]).await;
    pass(limits::HUBS_SWEPT_EVERY * 2).await;
    eventually("a retry", || rooms.closes("done") == 2.0 && rooms.closes("failed") >= 2.0).await;
    assert_eq!(rooms.node.journal.connections_of(&room(), "", 9).await.unwrap().len(), 1);
}

#[tokio::test]
async fn after_a_restart_the_entity_gets_its_closes_with_their_claims_unasked() {
    let before = RoomNode::new().await;
    let mut opening = before.request("Join", json!({"name": "claimant"}));
    opening.metadata = claims("ada");
    let _never_closed = before.connect(opening).await.unwrap();
    let rooms = RoomNode::over(&before.node.store).await;
    eventually("the close", || rooms.closes("done") == 1.0).await;
    assert_eq!(
        rooms.status().await["lines"],
        json!(["opened claimant", "claimed ada", "closed claimant"])
    );
}

#[tokio::test]
async fn no_message_is_lost_or_repeated_while_the_shard_moves_back_and_forth() {
    let pair = Member::pair().await;
    let mut ada = pair[0].rooms.join("ada").await;
    let mut bob = pair[1].rooms.join("bob").await;
    let mut cy = pair[1].rooms.join("cy").await;
    for epoch in 1..=4 {
        let from = &pair[(epoch as usize + 1) % 2].rooms.node;
        let talk = async {
            for (number, order) in ["say", "shout"].repeat(10).into_iter().enumerate() {
                assert!(bob.send(json!({"order": order, "text": number.to_string()})).await);
            }
        };
        let hand_over = async {
            for number in 0..20 {
                assert_eq!(ada.hear().await, number.to_string());
                if number == 3 {
                    from.journal.owned_shards().close(SHARD, Epoch(epoch));
                    from.entities.empty_shard(SHARD).await;
                    from.journal.owned_shards().revoke(SHARD, Epoch(epoch));
                    pair[epoch as usize % 2].take(epoch + 1, &pair);
                }
            }
        };
        tokio::join!(talk, hand_over);
        for number in 0..20 {
            let message = bob.next().await.unwrap().unwrap();
            assert_eq!(text_of(&message), number.to_string());
            assert!(
                Arc::ptr_eq(&message, &cy.next().await.unwrap().unwrap()),
                "a node shares a broadcast"
            );
        }
    }
    drop(bob);
    pair[0].rooms.until_names(&["ada", "cy"]).await;
}

#[tokio::test]
async fn a_shard_that_is_lost_ends_its_connections_with_a_reason() {
    let pair = Member::pair().await;
    let mut bob = pair[1].rooms.join("bob").await;
    let lost = &pair[0].rooms.node;
    lost.journal.owned_shards().lose(SHARD, Epoch(1));
    lost.entities.drop_shard(SHARD);
    pair[1].take(2, &pair);
    assert!(bob.failure().await.message.contains("a message may be missing"));
    pair[1].rooms.until_names(&[]).await;
}

#[tokio::test]
async fn the_next_owner_closes_the_connections_of_a_node_that_held_and_owned_them() {
    let pair = Member::pair().await;
    let _never_closed = pair[0].rooms.join("ada").await;
    pair[1].take(3, &pair[1..]);
    pass(limits::LISTENER_ABSENT_MAX * 2).await;
    eventually("the close", || pair[1].rooms.closes("done") == 1.0).await;
    assert_eq!(pair[1].rooms.status().await["lines"], json!(["opened ada", "closed ada"]));
}
