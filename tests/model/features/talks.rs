//! Signals, child workflows, and compensations that wait for a rate. The invariants of `calls` demand each workflow's token.

use std::time::Duration;

use serde_json::json;
use stead_common::account::DropReason;

use super::calls::witnessed;
use crate::expected::{Call, Duty, Sender};
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Operation};
use crate::tokens::USUAL_CALLER;
use crate::witness::Gate;
use crate::world::World;

const ATTEMPT_ARRIVES_WITHIN: Duration = Duration::from_secs(1);

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "signal",
            weight: 2,
            arguments: &[Entity],
            then: "erase kill",
            run: signal,
        },
        Operation {
            name: "talk",
            weight: 3,
            arguments: &[OneOf("callbacks parent parent")],
            then: "kill outage deploy",
            run: talk,
        },
        Operation {
            name: "refund",
            weight: 2,
            arguments: &[],
            then: "skip-refund skip-refund kill",
            run: refund,
        },
        Operation {
            name: "skip-refund",
            weight: 2,
            arguments: &[OneOf("0s 1500ms")],
            then: "free-target",
            run: skip_refund,
        },
    ],
    pairs: &[("refund", "skip-refund")],
    calm: |_| {},
    invariants: &[],
};

/// Starts a workflow, and returns its id, which is also its token.
pub fn start(world: &mut World, way: &str) -> String {
    let call = Call { sender: Sender::Workflow, is_witnessed: way != "added", ..Call::default() };
    let id = world.expect_call(way, call);
    world.call_once("Talks/Start", json!({"id": id, "way": way, "customer": USUAL_CALLER}));
    id
}

/// An entity starts two workflows, and signals each at once. The second start waits for a rate.
fn signal(world: &mut World, arguments: &[&str]) {
    let name = arguments[0];
    let orders = ["signal-first", "signal-second"]
        .map(|what| format!("signal {}", world.expect_call(what, witnessed(name))));
    world.command(name, &orders);
}

fn talk(world: &mut World, arguments: &[&str]) {
    if arguments[0] == "parent" {
        world.expect_call("child-of-parent", Call::default());
    }
    start(world, arguments[0]);
}

/// The workflow has two compensations. The first fails, and its next attempt waits for a rate.
fn refund(world: &mut World, _: &[&str]) {
    world.witness.testimony().target = Gate::Refusing;
    world.expect_call("after-refund", Call::default());
    let id = start(world, "refund");
    world.nodes.wait_until(ATTEMPT_ARRIVES_WITHIN, || world.witness.attempts(&id) > 0);
}

/// The argument is how long the operator takes to decide.
fn skip_refund(world: &mut World, arguments: &[&str]) {
    super::commands::wait(world, arguments);
    let refunds = world.expected.calls.keys().filter(|token| token.starts_with("refund"));
    for id in refunds.cloned().collect::<Vec<_>>() {
        let body = json!({"step": "charge", "reason": "it was refunded otherwise"});
        let response = world.nodes.post(&format!("/v1/workflows/talk/{id}:skip"), body);
        if response.is_ok() || response.is_repeated {
            world.call(&id).drop_for(DropReason::Operator);
        }
        let is_held = world.witness.testimony().target != Gate::Open;
        if response.is_ok() && is_held && !world.witness.words("target").contains(&id) {
            // An attempt that had left before the skip must still find the target closed.
            world.nodes.wait(ATTEMPT_ARRIVES_WITHIN);
            world.call(&id).duty = Duty::MustNot;
        }
    }
}
