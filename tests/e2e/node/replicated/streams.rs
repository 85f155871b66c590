//! Streamed commands and live methods.

use stead_tests::files::another_version;

use super::model::{MODEL, Nodes, next};

pub async fn a_live_method_hears_of_local_and_remote_changes(nodes: &Nodes<'_>) {
    let mut lines = nodes.at(0).lines("/model/GCounter/live/live", &[]).await;
    assert_eq!(next(&mut lines).await, "0");
    for (node, state) in [(0, "1"), (1, "2")] {
        nodes.run(node, "GCounter/live", "add:1").await;
        assert_eq!(next(&mut lines).await, state);
    }
}

pub async fn the_handler_ends_the_stream_and_has_no_last_turn(nodes: &Nodes<'_>) {
    let mut lines = nodes.stream("GCounter/ends", "changed=end-at:2&cancelled=add:100").await;
    assert_eq!(next(&mut lines).await, "0");
    for (node, state) in [(0, "1"), (1, "2")] {
        nodes.run(node, "GCounter/ends", "add:1").await;
        assert_eq!(next(&mut lines).await, state);
    }
    assert_eq!(lines.next().await, None);
    nodes.streams_ended().await;
    assert_eq!(nodes.run(0, "GCounter/ends", "").await, "2");
}

pub async fn a_caller_that_goes_away_gives_the_handler_a_last_turn(nodes: &Nodes<'_>) {
    let mut lines = nodes.stream("ORSet/room", "steps=add:ada&cancelled=remove:ada").await;
    assert_eq!(next(&mut lines).await, "[ada]");
    nodes.all_have("ORSet/room", "[ada]").await;
    drop(lines);
    nodes.all_have("ORSet/room", "[]").await;
}

pub async fn an_empty_stream_is_cancelled_or_ends(nodes: &Nodes<'_>) {
    let (cancelled, mut ends) = tokio::join!(
        nodes.stream("GCounter/silent", "steps=add:1,silent&changed=silent&cancelled=add:10"),
        nodes.stream("GCounter/silent", "steps=add:1,silent&changed=end-at:12,silent"),
    );
    nodes.all_have("GCounter/silent", "2").await;
    drop(cancelled);
    assert_eq!(ends.next().await, None);
    nodes.all_have("GCounter/silent", "12").await;
}

pub async fn each_turn_of_a_stream_has_effects(nodes: &Nodes<'_>) {
    nodes.run(0, "GCounter/turns", "").await;
    let query = "steps=sync:opened&changed=sync:changed&cancelled=effect:cancelled";
    let mut lines = nodes.stream("GCounter/turns", query).await;
    assert_eq!(next(&mut lines).await, "0");
    nodes.run(1, "GCounter/turns", "add:1").await;
    assert_eq!(next(&mut lines).await, "1");
    assert_eq!(nodes.calls_of("opened").await, 1);
    assert_ne!(nodes.calls_of("changed").await, 0);
    drop(lines);
    nodes.is_called("cancelled", 1).await;
}

pub async fn the_reply_of_a_streamed_command_precedes_the_messages_that_it_causes(
    nodes: &Nodes<'_>,
) {
    let mut lines = nodes.stream("GCounter/order", "steps=add:1,then:add:10").await;
    assert_eq!([next(&mut lines).await, next(&mut lines).await], ["1", "11"]);
}

pub async fn a_stream_that_is_rejected_at_once_has_no_last_turn(nodes: &Nodes<'_>) {
    let mut lines = nodes.stream("GCounter/rejected", "steps=add:1,fail&cancelled=add:10").await;
    while lines.next().await.is_some() {}
    nodes.streams_ended().await;
    assert_eq!(nodes.run(0, "GCounter/rejected", "").await, "0");
}

pub async fn a_later_turn_that_fails_or_writes_ends_the_stream_with_a_last_turn(nodes: &Nodes<'_>) {
    for (id, steps, error) in [
        ("fails", "fail", "told to fail"),
        ("traps", "trap", "internal"),
        ("writes", "add:5", "opened or cancelled"),
    ] {
        let entity = format!("GCounter/{id}");
        let mut lines = nodes.stream(&entity, &format!("changed={steps}&cancelled=add:10")).await;
        assert_eq!(next(&mut lines).await, "0");
        nodes.run(1, &entity, "add:1").await;
        let last = lines.next().await.expect("an error");
        assert!(last.contains(error), "{last}");
        nodes.all_have(&entity, "11").await;
    }
}

pub async fn a_deletion_ends_the_stream(nodes: &Nodes<'_>) {
    let mut lines = nodes.stream("Flag/watched", "").await;
    assert_eq!(next(&mut lines).await, "false");
    nodes.run(1, "Flag/watched", "delete").await;
    assert!(lines.next().await.expect("an error").contains("deleted"));
}

pub async fn a_stream_survives_a_deployment(nodes: &Nodes<'_>) {
    let mut lines = nodes.stream("Flag/deployed", "").await;
    assert_eq!(next(&mut lines).await, "false");
    let newer = nodes.0[0].upload_bytes(another_version(MODEL, 2)).await.ok();
    nodes.0[0].deploy_digest(newer["digest"].as_str().expect("a digest"), false).await.ok();
    nodes.run(0, "Flag/deployed", "enable").await;
    assert_eq!(next(&mut lines).await, "true");
}
