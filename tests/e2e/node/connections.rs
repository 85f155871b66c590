//! The connections of entities, on one node.

mod access;
pub mod member;
mod protocols;

use futures_util::SinkExt;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::eventually::becomes;
use tokio_tungstenite::tungstenite::Message;

use crate::node::sockets;
use member::{GUEST, Member, Room, deploy_changed};

async fn closes_dropped(host: &Host, reason: &str, count: u64) {
    let series =
        format!("stead_dropped_work_total{{work=\"close\",reason=\"{reason}\"}} {count}\n");
    becomes(&series, true, async || host.metrics().await.contains(&series)).await;
}

#[tokio::test]
async fn a_name_in_place_of_an_id_is_logged_but_the_id_of_a_closed_connection_is_not() {
    let host = Host::with_guest(GUEST).await;
    let room = Room::at(&host, "a");
    let mut ada = room.join("ada").await;
    let closed = "01a2b3c4d5e600000123456789abcdef";
    for (order, to) in [("tell-id", "ada"), ("tell-id", closed), ("except-id", "bob")] {
        room.run(json!({"order": order, "to": to, "text": order})).await;
    }
    ada.hears("except-id").await;
    let logs = host.stead(&["logs"]).await.ok().stdout;
    assert_eq!(logs.matches("is not the id of a connection").count(), 2, "{logs}");
    assert!(logs.contains(r#""ada" is not"#) && logs.contains(r#""bob" is not"#), "{logs}");
}

#[tokio::test]
async fn commands_send_to_one_connection_or_to_all_and_list_them() {
    let host = Host::with_guest(GUEST).await;
    for service in ["Rooms", "ValueRooms"] {
        let room = Room { service, ..Room::at(&host, "a") };
        let mut ada = room.join("ada").await;
        let mut bob = room.join("bob").await;
        let mut elsewhere = Room { id: "b", ..room }.join("eve").await;
        assert_eq!(ada.ask("who").await, "ada bob");
        ada.order("others", "from ada").await;
        bob.hears("from ada").await;
        room.run(json!({"order": "tell", "to": "ada", "text": "for ada"})).await;
        ada.hears("for ada").await;
        room.run(json!({"order": "later", "count": 1, "text": "of a timer"})).await;
        ada.hears("of a timer").await;
        bob.hears("of a timer").await;
        room.run(json!({"order": "rename", "to": "bob", "text": "rob"})).await;
        assert_eq!(bob.ask("who").await, "ada rob");
        assert_eq!(elsewhere.ask("who").await, "eve");

        // A client's last messages run before its close, also if it does not wait for them.
        ada.order("say", "good").await;
        ada.order("say", "bye").await;
        ada.0.close(None).await.expect("closes");
        room.notes(&["opened ada", "opened bob", "good", "bye", "closed ada"]).await;
        drop(bob);
        room.notes(&["opened ada", "opened bob", "good", "bye", "closed ada", "closed rob"]).await;
    }
    becomes("connections", 0.0, async || host.metric("stead_entity_connections").await).await;
    assert_eq!(host.metric("stead_connection_ends_total").await, 6.0);
}

#[tokio::test]
async fn all_hear_a_burst_once_and_in_one_order_and_nothing_of_it_is_stored() {
    let host = Host::with_guest(GUEST).await;
    let room = Room::at(&host, "a");
    let mut members = [room.join("ada").await, room.join("bob").await];
    let stored = member::talk_at_once(&mut members, 100).await;
    assert_eq!(host.events("room", "a").await.len(), 2 + stored);
    room.run(json!({"order": "shout", "text": "clap", "count": 3})).await;
    for _ in 0..3 {
        members[0].hears("clap").await;
    }
    assert_eq!(members[0].ask("who").await, "ada bob");
}

#[tokio::test]
async fn a_connection_ends_with_its_reason_and_a_failed_command_sends_nothing() {
    let host = Host::with_guest(GUEST).await;
    let room = Room::at(&host, "a");
    let mut witness = room.join("ada").await;
    let mut notes = vec!["opened ada"];
    for (message, code, reason) in [
        (json!({"order": "close", "to": "bob"}), 1000, ""),
        (json!({"order": "kick", "to": "bob", "text": "too loud"}), 4007, "too loud"),
        (json!({"order": "sing", "text": "unheard"}), 4009, "refuses to sing"),
        (json!({"order": "crash"}), 4013, ""),
        (json!({"order": "shout", "room": "b"}), 4003, ""),
        (json!({"order": "shout", "count": 10_001}), 4008, ""),
        (json!({"colour": "red"}), 4003, "colour"),
    ] {
        let mut bob = room.join("bob").await;
        bob.order("echo", "before").await;
        bob.send(message).await;
        bob.order("say", "after").await;
        bob.hears("before").await;
        bob.ends(code, reason).await;
        notes.extend(["opened bob", "closed bob"]);
        room.notes(&notes).await;
    }
    for (opening, code, reason) in [
        (Message::text(r#"{"room": "a", "order": "open"}"#), 4009, "refuses to open"),
        (Message::text("{}"), 4003, "room"),
        (Message::text(""), 4003, "begins with a message"),
        (Message::binary(vec![0xff]), 4003, ""),
    ] {
        let mut refused = Member::at(&host, "/rooms.v1.Rooms/Join", &[]).await;
        refused.0.send(opening).await.expect("sends");
        refused.ends(code, reason).await;
    }
    assert_eq!(witness.ask("who").await, "ada");
    room.notes(&notes).await;
}

#[tokio::test]
async fn a_slow_reader_delays_nobody_and_is_told_that_it_has_missed_messages() {
    let host = Host::with_guest(GUEST).await;
    let room = Room::at(&host, "a");
    let protocols = [("sec-websocket-protocol", "stead.proto, stead.heartbeat")];
    let mut slow = Member::at(&host, "/rooms/a?name=slow", &protocols).await.accepted().await;
    let mut quick = Member::at(&host, "/rooms/a?name=quick", &protocols).await.accepted().await;
    let text = "x".repeat(32 * 1024);
    // Each round has 1 MiB. Together they exceed a burst and the buffers of the socket.
    for _ in 0..80 {
        room.run(json!({"order": "shout", "text": text, "count": 32})).await;
        for _ in 0..32 {
            assert!(sockets::next(&mut quick.0).await.len() > text.len());
        }
    }
    let end = loop {
        if let Message::Close(end) = sockets::next(&mut slow.0).await {
            break end.expect("a reason");
        }
    };
    assert_eq!(u16::from(end.code), 4008, "{end}");
    room.notes(&["opened slow", "opened quick", "closed slow"]).await;
}

#[tokio::test]
async fn connections_keep_no_instance_and_survive_passivation_and_a_deploy() {
    let host = Host::with_guest(GUEST).await;
    let room = Room::at(&host, "a");
    let mut ada = room.join("ada").await;
    let mut bob = room.join("bob").await;
    host.passivate("room", "a").await;
    becomes("instances", 0.0, async || host.metric("stead_hot_entities").await).await;
    assert_eq!(ada.ask("who").await, "ada bob");
    deploy_changed(&host).await;
    ada.order("others", "still here").await;
    bob.hears("still here").await;
    bob.order("sing", "").await;
    bob.ends(4009, "REFUSES").await;
    room.notes(&["opened ada", "opened bob", "closed bob"]).await;
}

#[tokio::test]
async fn every_ending_of_an_entity_ends_its_connections() {
    let host = Host::with_guest(GUEST).await;
    for (service, journal) in [("Rooms", "room"), ("ValueRooms", "value-room")] {
        for ending in ["delete", "erase", "expire", "operator"] {
            let room = Room { service, ..Room::at(&host, ending) };
            let mut ada = room.join("ada").await;
            if ending == "operator" {
                host.passivate(journal, ending).await;
                host.stead(&["entity", "delete", journal, ending]).await.ok();
            } else {
                ada.send(json!({"order": ending, "count": 1})).await;
            }
            ada.ends(4005, "").await;
        }
    }
    closes_dropped(&host, "deletion", 6).await;
    closes_dropped(&host, "erasure", 2).await;
    let report = host.stead(&["entity", "erase", "room", "ada", "--yes"]).await.ok().stdout;
    assert!(report.contains("open connections to") && report.contains("ValueRooms"), "{report}");
    becomes("connections", 0.0, async || host.metric("stead_entity_connections").await).await;
}

#[tokio::test]
async fn erasures_warn_of_claims_in_other_connections_once_and_without_the_id() {
    const WARNING: &str = "keep their callers' claims";
    let host = Host::with_guest(GUEST).await;
    let _ada = Room::at(&host, "lobby").join("person-ada").await;
    for id in ["person-ada", "person-bob"] {
        let profile = Room::at(&host, id);
        profile.run(json!({"order": "say", "text": "hello"})).await;
        profile.run(json!({"order": "erase"})).await;
    }
    let series = "stead_purges_total{result=\"erased\"} 2\n";
    becomes(series, true, async || host.metrics().await.contains(series)).await;
    host.logs(WARNING).await;
    for log in [host.stead(&["logs"]).await.ok().stdout, host.log()] {
        let warnings: Vec<_> = log.lines().filter(|line| line.contains(WARNING)).collect();
        assert_eq!(warnings.len(), 1, "{log}");
        assert!(warnings[0].contains("ValueRooms") && !warnings[0].contains("person-"), "{log}");
    }
    let report = host.stead(&["entity", "erase", "room", "person-eve", "--yes"]).await.ok().stdout;
    assert_eq!(report.matches(WARNING).count(), 1, "{report}");
}

#[tokio::test]
async fn a_close_that_keeps_crashing_is_a_problem_until_it_is_dropped() {
    let host = Host::with_guest(GUEST).await;
    drop(Room::at(&host, "a").join("crasher").await);
    host.problems_become("failing_closes:1").await;
    host.stead(&["entity", "delete", "room", "a"]).await.ok();
    host.problems_become("").await;
    closes_dropped(&host, "deletion", 1).await;
}

#[tokio::test]
async fn what_was_heard_survives_a_kill_and_the_entity_gets_the_closes_of_a_node_that_ends() {
    let host = Host::with_guest(GUEST).await;
    let mut ada = Room::at(&host, "a").join("ada").await;
    ada.order("say", "durable").await;
    ada.hears("durable").await;
    let host = host.kill_and_restart().await;
    // No command prompts the close.
    becomes("events", 3, async || host.events("room", "a").await.len()).await;

    let mut bob = Room::at(&host, "a").join("bob").await;
    assert_eq!(bob.ask("who").await, "bob");
    host.signal(libc::SIGTERM);
    bob.ends(4014, "stopping").await;
    let host = host.stopped(PATIENCE).await.start().await;
    let notes = ["opened ada", "durable", "closed ada", "opened bob", "closed bob"];
    Room::at(&host, "a").notes(&notes).await;
}
