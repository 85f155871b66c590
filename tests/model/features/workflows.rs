//! The acts of operators on workflows, and the list of workflows. The id of a saga is the token that it puts into the sink.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use stead_common::account::DropReason;

use crate::expected::{Call, Duty, Sender};
use crate::nodes::{Request, number, text};
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Invariant, Operation};
use crate::witness::Gate;
use crate::world::World;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "start-saga",
            weight: 3,
            arguments: &[OneOf("undo undo pause anew")],
            then: "act outage",
            run: start_saga,
        },
        Operation {
            name: "act",
            weight: 3,
            arguments: &[OneOf("retry retry skip skip resume resume cancel terminate")],
            then: "",
            run: act,
        },
    ],
    pairs: &[],
    calm: |_| (),
    invariants: &[
        Invariant { name: "an operator can bring each workflow to its end", check: all_end },
        Invariant { name: "the list of workflows agrees with their journals", check: list_agrees },
    ],
};

fn start_saga(world: &mut World, arguments: &[&str]) {
    world.witness.testimony().target = Gate::Refusing;
    let id = world.expect_call(
        "saga",
        Call { is_witnessed: true, sender: Sender::Workflow, ..Call::default() },
    );
    let start = Request::call("Sagas/Start", json!({"id": id, "way": arguments[0]}));
    world.nodes.send(&Request { key: Some(id), ..start });
}

fn open_sagas(world: &World) -> Vec<Value> {
    let path = "/v1/workflows?entityType=saga&states=RUNNING&states=COMPENSATING&states=PAUSED";
    world.nodes.list(path, "workflows")
}

fn act(world: &mut World, arguments: &[&str]) {
    let (verb, reason) = (arguments[0], format!("step {}", world.step));
    let of = if ["cancel", "terminate"].contains(&verb) { "entities" } else { "workflows" };
    for saga in open_sagas(world) {
        let id = text(&saga["id"]);
        let response =
            world.nodes.post(&format!("/v1/{of}/saga/{id}:{verb}"), json!({"reason": reason}));
        let events = world.stored_events(&format!("saga/{id}"));
        let is_stored = events
            .iter()
            .any(|it| it["json"]["reason"] == reason || it["json"]["message"] == reason);
        if is_stored && has_ended_between_runs(&events) {
            // Only the next run would have made the call, so there is nothing to drop.
            let call = world.call(id);
            call.duty = Duty::MustNot;
            call.is_accountable = false;
        } else if !["retry", "resume"].contains(&verb) && (is_stored || response.is_transient()) {
            let reason =
                if verb == "cancel" { DropReason::Cancellation } else { DropReason::Operator };
            world.call(id).drop_for(reason);
        }
        // One that is being undone accepts a cancellation, and ignores it.
        if response.is_ok() && !is_stored && verb != "cancel" {
            world.violate("each act is in the history", &format!("saga/{id} lacks its {verb}"));
        }
    }
}

/// A timer begins the next run, and a pause holds timers back.
fn has_ended_between_runs(events: &[Value]) -> bool {
    let has = |name: &str| {
        events.iter().any(|event| event["type"] == format!("stead.workflow.v1.{name}"))
    };
    let has_ended = matches!(state_of(events), Some("CANCELLED" | "TERMINATED"));
    has_ended && has("Continuing") && !has("Continued") && !has("StepScheduled")
}

fn all_end(world: &mut World) -> Vec<String> {
    let help = |saga: &Value| {
        let verb = if saga["state"] == "PAUSED" { "resume" } else { "retry" };
        world.nodes.post(&format!("/v1/workflows/saga/{}:{verb}", text(&saga["id"])), json!({}));
        format!("this has not ended: {saga}")
    };
    open_sagas(world).iter().map(help).collect()
}

/// Once the faults have ended, no step keeps failing.
fn state_of(events: &[Value]) -> Option<&'static str> {
    events.iter().fold(None, |state, event| {
        match text(&event["type"]).strip_prefix("stead.workflow.v1.")? {
            "Started" => Some("RUNNING"),
            "Cancelled" => Some("being cancelled"),
            "Terminated" => Some("TERMINATED"),
            "Completed" if number(&event["json"]["code"]) == 0 => Some("COMPLETED"),
            "Completed" if state == Some("being cancelled") => Some("CANCELLED"),
            "Completed" => Some("FAILED"),
            _ => state,
        }
    })
}

fn list_agrees(world: &mut World) -> Vec<String> {
    let name = |it: &Value| format!("{}/{}", text(&it["journal"]), text(&it["id"]));
    let rows = world.nodes.list("/v1/workflows?pageSize=1000", "workflows");
    let listed: BTreeMap<_, _> = rows.iter().map(|it| (name(it), text(&it["state"]))).collect();
    let entities = ["job", "saga", "talk", "listener", "child"].map(|of| {
        world.nodes.list(&format!("/v1/entities?entityType={of}&pageSize=1000"), "entities")
    });
    let folded = |it: &Value| Some((name(it), state_of(&world.stored_events(&name(it)))?));
    let stored: BTreeMap<_, _> = entities.iter().flatten().filter_map(folded).collect();
    match listed == stored {
        true => Vec::new(),
        false => vec![format!("the list has {listed:?}, and the journals {stored:?}")],
    }
}
