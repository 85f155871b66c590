//! The behaviours of replicated entities that Cloudstate's TCK lists, on one node and on three. They share
//! their hosts, whose start takes longer than all of them.

use std::panic::AssertUnwindSafe;

use futures_util::FutureExt;
use futures_util::future::join_all;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cart::GUEST;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::eventually::eventually;

use crate::node::replicated::model::{MODEL, Nodes, next, process};
use crate::node::replicated::{commands, kinds, streams};

/// Runs all behaviours, and names those that failed.
async fn every_behaviour(nodes: &Nodes<'_>) {
    let mut failed = Vec::new();
    macro_rules! check {
        ($($behaviour:path,)+) => {$(
            if AssertUnwindSafe($behaviour(nodes).boxed_local()).catch_unwind().await.is_err() {
                failed.push(stringify!($behaviour));
            }
        )+};
    }
    check!(
        kinds::the_initial_state_is_empty,
        kinds::commands_change_the_state,
        kinds::the_first_command_at_a_node_sees_the_initial_delta,
        kinds::a_delta_reaches_an_entity_that_was_read_empty,
        kinds::local_and_replicated_changes_mix,
        kinds::a_deletion_is_sent,
        kinds::a_deletion_is_received,
        kinds::each_clock_of_a_register_chooses_its_value,
        kinds::a_counter_refuses_to_overflow,
        kinds::each_node_has_one_vote,
        commands::a_forward_answers,
        commands::a_forward_keeps_the_changes,
        commands::an_effect_reaches_a_second_service,
        commands::a_synchronous_effect_precedes_the_reply,
        commands::an_effect_precedes_the_forward,
        commands::several_effects_follow_the_changes_in_order,
        commands::a_failure_keeps_no_change_and_no_effect_and_the_entity_lives_on,
        commands::a_write_is_at_as_many_nodes_as_its_consistency_says,
        commands::the_changes_of_a_command_are_one_delta_and_no_change_is_none,
        commands::http_routes_and_the_path_of_the_method_reach_the_same_entity,
        commands::an_entity_is_never_passivated,
        streams::a_live_method_hears_of_local_and_remote_changes,
        streams::the_handler_ends_the_stream_and_has_no_last_turn,
        streams::a_caller_that_goes_away_gives_the_handler_a_last_turn,
        streams::an_empty_stream_is_cancelled_or_ends,
        streams::each_turn_of_a_stream_has_effects,
        streams::the_reply_of_a_streamed_command_precedes_the_messages_that_it_causes,
        streams::a_stream_that_is_rejected_at_once_has_no_last_turn,
        streams::a_later_turn_that_fails_or_writes_ends_the_stream_with_a_last_turn,
        streams::a_deletion_ends_the_stream,
    );
    assert!(failed.is_empty(), "{failed:#?}");
}

#[tokio::test]
async fn one_node_has_every_behaviour() {
    let host = Host::with_guest(MODEL).await;
    let nodes = Nodes(vec![&host]);
    every_behaviour(&nodes).await;
    streams::a_stream_survives_a_deployment(&nodes).await;
    let acknowledged = stop_under_load(&nodes).await;
    let host = host.stopped(PATIENCE).await.start().await;
    an_orderly_stop_has_lost_nothing(&Nodes(vec![&host]), acknowledged).await;
}

#[tokio::test]
async fn three_nodes_have_every_behaviour() {
    let mut cluster = Setup::nodes(3).relayed().start(GUEST).await;
    cluster.host(0).deploy(MODEL).await;
    every_behaviour(&ready(&cluster).await).await;
    concurrent_changes_merge_and_a_write_that_times_out_counts(&cluster).await;
    let acknowledged = stop_under_load(&ready(&cluster).await).await;
    for node in 0..3 {
        cluster.stopped(node, PATIENCE).await;
    }
    for node in 0..3 {
        cluster.restart(node).await;
    }
    an_orderly_stop_has_lost_nothing(&ready(&cluster).await, acknowledged).await;
    the_vote_of_a_process_that_was_killed_stops_counting(&mut cluster).await;
}

async fn ready(cluster: &Cluster) -> Nodes<'_> {
    let nodes = Nodes((0..3).map(|node| cluster.host(node)).collect());
    nodes.ready().await;
    nodes
}

const LOADED: u64 = 16;

/// Sends SIGTERM to all nodes at once, while a stream is open and clients count. Returns how many increments
/// were acknowledged.
async fn stop_under_load(nodes: &Nodes<'_>) -> u64 {
    let mut lines = nodes.stream("GCounter/stop", "steps=add:1&cancelled=add:10").await;
    assert_eq!(next(&mut lines).await, "1");
    let clients = nodes.0.iter().map(async |host| {
        let mut count = 0;
        loop {
            let key = json!({"id": format!("load-{}", count % LOADED)});
            match host.services.try_post("/replicated.model.Counters/Increment", &key).await {
                Ok(_) => count += 1,
                Err(_) => return count,
            }
        }
    });
    let stop = async {
        let look =
            async || (nodes.calls_of("load-0").await > 5).then_some(()).ok_or_else(String::new);
        eventually("the clients count", look).await;
        kinds::before_a_restart(nodes).await;
        nodes.0.iter().for_each(|host| host.signal(libc::SIGTERM));
        assert!(lines.next().await.expect("an error").contains("unavailable"));
    };
    tokio::join!(join_all(clients), stop).0.into_iter().sum()
}

async fn an_orderly_stop_has_lost_nothing(nodes: &Nodes<'_>, acknowledged: u64) {
    let mut count = 0;
    for number in 0..LOADED {
        count += nodes.calls_of(&format!("load-{number}")).await;
    }
    // The last call of each client may have counted.
    let possible = acknowledged..=acknowledged + nodes.0.len() as u64;
    assert!(possible.contains(&count), "{count} of {acknowledged}");
    assert_eq!(nodes.run(0, "GCounter/stop", "").await, "11", "the last turn of a stream");
    kinds::the_state_is_rehydrated_after_a_restart(nodes).await;
}

async fn concurrent_changes_merge_and_a_write_that_times_out_counts(cluster: &Cluster) {
    let nodes = ready(cluster).await;
    // The first command, those of two nodes that cannot reach each other, and the result.
    let cases = [
        ("ORSet/apart", "add:a,add:b", ["clear", "add:a"], "[a]"),
        ("PNCounter/apart", "add:1", ["add:10", "add:-3"], "8"),
        ("ORMap/apart", "add:a:x:1", ["remove:a", "add:a:y:2"], "[a=[y=2]]"),
        // Of equal clocks, that of the older process counts.
        ("LWWRegister/apart", "custom:1:a", ["custom:2:b", "custom:2:c"], "b"),
    ];
    for (entity, first, ..) in cases {
        nodes.all_have(entity, &nodes.run(0, entity, first).await).await;
    }
    nodes.all_have("GSet/apart", "[]").await;
    let relays = || (0..3).filter_map(|node| cluster.node(node).peer.as_ref());
    relays().for_each(|relay| relay.block());
    for (entity, _, [here, there], _) in cases {
        nodes.run(0, entity, here).await;
        nodes.run(1, entity, there).await;
    }
    let all = nodes.at(0).with_header("stead-consistency", "all");
    // The second command changes nothing.
    for _ in 0..2 {
        let hurried = all.with_header("connect-timeout-ms", "200");
        process(&hurried, "GSet/apart", "add:a").await.refused(504, "deadline_exceeded");
    }
    relays().for_each(|relay| relay.heal());
    for (entity, .., merged) in cases {
        nodes.all_have(entity, merged).await;
    }
    nodes.all_have("GSet/apart", "[a]").await;
}

async fn the_vote_of_a_process_that_was_killed_stops_counting(cluster: &mut Cluster) {
    let nodes = ready(cluster).await;
    let mut lines = nodes.stream("Vote/killed", "").await;
    assert_eq!(next(&mut lines).await, "0");
    nodes.run(2, "Vote/killed", "vote:true").await;
    assert_eq!(next(&mut lines).await, "1");
    cluster.kill(2);
    cluster.restart(2).await;
    assert_eq!(next(&mut lines).await, "0");
}
