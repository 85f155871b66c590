//! The behaviours that each type of data has.

use stead_tests::eventually::becomes;

use super::model::{Nodes, process};

/// A type, its empty state, and three commands with the state after each.
type Kind = (&'static str, &'static str, [(&'static str, &'static str); 3]);

const KINDS: [Kind; 11] = [
    ("GCounter", "0", [("add:1,add:2", "3"), ("add:4", "7"), ("add:5", "12")]),
    ("PNCounter", "0", [("add:1,add:-2,add:3", "2"), ("add:-5", "-3"), ("add:4", "1")]),
    ("GSet", "[]", [("add:a", "[a]"), ("add:b,add:a", "[a b]"), ("add:c", "[a b c]")]),
    ("ORSet", "[]", [("add:a,add:b", "[a b]"), ("remove:a", "[b]"), ("clear,add:a", "[a]")]),
    ("LWWRegister", "", [("set:b", "b"), ("set:c,set:a", "a"), ("set:d", "d")]),
    ("Flag", "false", [("enable", "true"), ("", "true"), ("enable", "true")]),
    (
        "ORMap",
        "[]",
        [
            ("add:a:x:1,add:b:y:2", "[a=[x=1] b=[y=2]]"),
            ("remove:a,add:b:y:3", "[b=[y=5]]"),
            ("clear,add:a:x:7", "[a=[x=7]]"),
        ],
    ),
    (
        "PNCounterMap",
        "[]",
        [("add:a:1", "[a=1]"), ("add:a:-3,add:b:1", "[a=-2 b=1]"), ("remove:a", "[b=1]")],
    ),
    (
        "LWWRegisterMap",
        "[]",
        [("set:a:y", "[a=y]"), ("set:a:x,set:b:z", "[a=x b=z]"), ("remove:a", "[b=z]")],
    ),
    (
        "ORMultiMap",
        "[]",
        [("add:a:x", "[a=[x]]"), ("add:a:y", "[a=[x y]]"), ("remove:a:x", "[a=[y]]")],
    ),
    ("Vote", "0", [("vote:true", "1"), ("", "1"), ("vote:false", "0")]),
];

pub async fn the_initial_state_is_empty(nodes: &Nodes<'_>) {
    for (kind, empty, _) in KINDS {
        assert_eq!(nodes.run(0, &format!("{kind}/empty"), "").await, empty, "{kind}");
    }
}

pub async fn commands_change_the_state(nodes: &Nodes<'_>) {
    for (kind, _, commands) in KINDS {
        let entity = format!("{kind}/changes");
        for (steps, state) in commands {
            assert_eq!(nodes.run(0, &entity, steps).await, state, "{kind}");
            assert_eq!(nodes.run(0, &entity, "").await, state, "{kind}");
        }
    }
}

pub async fn the_first_command_at_a_node_sees_the_initial_delta(nodes: &Nodes<'_>) {
    let all = nodes.at(0).with_header("stead-consistency", "all");
    for (kind, _, [(steps, state), ..]) in KINDS {
        let entity = format!("{kind}/initial");
        process(&all, &entity, steps).await.ok();
        assert_eq!(nodes.run(1, &entity, "").await, state, "{kind}");
    }
}

pub async fn a_delta_reaches_an_entity_that_was_read_empty(nodes: &Nodes<'_>) {
    for (kind, empty, [(steps, state), ..]) in KINDS {
        let entity = format!("{kind}/later");
        nodes.all_have(&entity, empty).await;
        nodes.run(1, &entity, steps).await;
        nodes.all_have(&entity, state).await;
    }
}

pub async fn local_and_replicated_changes_mix(nodes: &Nodes<'_>) {
    for (kind, _, commands) in KINDS {
        let entity = format!("{kind}/mixed");
        for (node, (steps, state)) in [0, 1, 0].into_iter().zip(commands) {
            assert_eq!(nodes.run(node, &entity, steps).await, state, "{kind}");
            nodes.all_have(&entity, state).await;
        }
    }
}

pub async fn a_deletion_is_sent(nodes: &Nodes<'_>) {
    for (kind, _, [(steps, _), ..]) in KINDS {
        let entity = format!("{kind}/deleted");
        nodes.run(0, &entity, steps).await;
        nodes.run(0, &entity, "delete").await;
        let refused = process(nodes.at(0), &entity, steps).await.refused(410, "not_found");
        assert!(refused.contains("deleted"), "{refused}");
    }
}

pub async fn a_deletion_is_received(nodes: &Nodes<'_>) {
    for (kind, _, [(steps, _), ..]) in KINDS {
        let entity = format!("{kind}/deleted-elsewhere");
        nodes.run(0, &entity, steps).await;
        nodes.run(1, &entity, "delete").await;
        let look = async || process(nodes.at(0), &entity, steps).await.status.as_u16();
        becomes(&entity, 410, look).await;
    }
}

pub async fn before_a_restart(nodes: &Nodes<'_>) {
    for (node, (kind, _, [first, second, _])) in KINDS.into_iter().enumerate() {
        nodes.run(node, &format!("{kind}/restart"), first.0).await;
        nodes.run(node, &format!("{kind}/restart"), second.0).await;
    }
    nodes.run(0, "Flag/gone", "delete").await;
}

/// Only a restart takes a replicated entity out of the memory.
pub async fn the_state_is_rehydrated_after_a_restart(nodes: &Nodes<'_>) {
    for (kind, empty, [_, (_, before), (steps, after)]) in KINDS {
        let entity = format!("{kind}/restart");
        // A vote ends with its process.
        let before = if kind == "Vote" { empty } else { before };
        assert_eq!(nodes.run(0, &entity, "").await, before, "{kind}");
        nodes.run(1, &entity, steps).await;
        nodes.all_have(&entity, after).await;
    }
    assert_eq!(process(nodes.at(0), "Flag/gone", "").await.status, 410);
}

pub async fn each_clock_of_a_register_chooses_its_value(nodes: &Nodes<'_>) {
    for (id, commands) in [
        ("time", [("set:c", "c"), ("set:a", "a"), ("set:b", "b")]),
        ("reverse", [("reverse:b", "b"), ("reverse:c", "b"), ("reverse:a", "b")]),
        ("custom", [("custom:5:a", "a"), ("custom:4:b", "a"), ("custom:6:c", "c")]),
        ("next", [("next:5:a", "a"), ("next:1:b", "b"), ("custom:5:c", "b")]),
    ] {
        let entity = format!("LWWRegister/{id}");
        for (node, (steps, state)) in commands.into_iter().enumerate() {
            assert_eq!(nodes.run(node, &entity, steps).await, state, "{id}");
            nodes.all_have(&entity, state).await;
        }
    }
}

pub async fn a_counter_refuses_to_overflow(nodes: &Nodes<'_>) {
    nodes.run(0, "GCounter/full", "add:1").await;
    for n in [i64::MAX as u64, u64::MAX] {
        process(nodes.at(0), "GCounter/full", &format!("add:{n}"))
            .await
            .refused(429, "resource_exhausted");
    }
    assert_eq!(nodes.run(0, "GCounter/full", "").await, "1");
}

pub async fn each_node_has_one_vote(nodes: &Nodes<'_>) {
    for node in 0..6 {
        nodes.run(node, "Vote/all", "vote:true").await;
    }
    nodes.all_have("Vote/all", &nodes.0.len().to_string()).await;
}
