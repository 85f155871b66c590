//! Forwards, effects, failures and the consistency of commands.

use serde_json::json;

use super::model::{Nodes, process};

pub async fn a_forward_answers(nodes: &Nodes<'_>) {
    assert_eq!(nodes.run(0, "ORSet/forward", "forward:forward").await, "1");
}

pub async fn a_forward_keeps_the_changes(nodes: &Nodes<'_>) {
    assert_eq!(nodes.run(0, "ORSet/kept", "add:a,forward:kept").await, "1");
    nodes.all_have("ORSet/kept", "[a]").await;
}

pub async fn an_effect_reaches_a_second_service(nodes: &Nodes<'_>) {
    assert_eq!(nodes.run(1, "ORSet/effect", "effect:effect").await, "[]");
    nodes.is_called("effect", 1).await;
}

pub async fn a_synchronous_effect_precedes_the_reply(nodes: &Nodes<'_>) {
    nodes.run(0, "ORSet/sync", "sync:sync").await;
    assert_eq!(nodes.calls_of("sync").await, 1);
}

pub async fn an_effect_precedes_the_forward(nodes: &Nodes<'_>) {
    assert_eq!(nodes.run(0, "ORSet/both", "sync:both,forward:both").await, "2");
}

pub async fn several_effects_follow_the_changes_in_order(nodes: &Nodes<'_>) {
    let steps = "then:remove:a,then:add:b,then:remove:b,then:add:c,add:a";
    assert_eq!(nodes.run(0, "ORSet/several", steps).await, "[a]");
    nodes.all_have("ORSet/several", "[c]").await;
}

pub async fn a_failure_keeps_no_change_and_no_effect_and_the_entity_lives_on(nodes: &Nodes<'_>) {
    for (end, status, code) in [("fail", 400, "failed_precondition"), ("trap", 500, "internal")] {
        let steps = format!("add:5,sync:failure,delete,{end}");
        process(nodes.at(0), "PNCounter/failure", &steps).await.refused(status, code);
    }
    assert_eq!(nodes.run(0, "PNCounter/failure", "add:1").await, "1");
    assert_eq!(nodes.calls_of("failure").await, 0);
}

pub async fn a_write_is_at_as_many_nodes_as_its_consistency_says(nodes: &Nodes<'_>) {
    for (level, least) in [("local", 1), ("majority", 2), ("all", 3)] {
        let (entity, mut having) = (format!("GCounter/{level}"), 0);
        // From now on no node reads the journal, and changes wait for their batch.
        nodes.run(0, &entity, "add:1").await;
        nodes.all_have(&entity, "1").await;
        nodes.run(0, &entity, "add:1").await;
        process(&nodes.at(0).with_header("stead-consistency", level), &entity, "add:1").await.ok();
        for node in [2, 1, 0] {
            having += usize::from(nodes.run(node, &entity, "").await == "3");
        }
        assert!(having >= least, "{level}: {having}");
    }
}

pub async fn the_changes_of_a_command_are_one_delta_and_no_change_is_none(nodes: &Nodes<'_>) {
    let stored = nodes.at(0).with_header("stead-consistency", "stored");
    for steps in ["add:1,add:-2,add:3", "add:0", ""] {
        assert_eq!(process(&stored, "PNCounter/coalesced", steps).await.ok()["state"], "2");
    }
    let listed = nodes.0[0]
        .stead(&["entity", "events", "model", "PNCounter/coalesced", "--format", "json"])
        .await;
    let events = listed.ok().stdout;
    assert_eq!(events.matches("stead.replicated.v1.Change").count(), 1, "{events}");
}

pub async fn http_routes_and_the_path_of_the_method_reach_the_same_entity(nodes: &Nodes<'_>) {
    let request = json!({"kind": "GSet", "id": "http", "steps": "add:a"});
    nodes.at(0).post("/replicated.model.Model/Process", &request).await.ok();
    assert_eq!(
        nodes.at(0).get("/model/GSet/http?steps=add:b").await.ok(),
        json!({"state": "[a b]"})
    );
}

pub async fn an_entity_is_never_passivated(nodes: &Nodes<'_>) {
    nodes.run(0, "Flag/resident", "sync:resident").await;
    let refused = nodes.0[0].stead(&["entity", "passivate", "counter", "resident"]).await;
    assert!(refused.stderr.contains("every node keeps it in memory"), "{}", refused.stderr);
    assert_eq!(nodes.calls_of("resident").await, 1);
}
