//! Work for an action and for a consumer's method that only the variant `newer` has. Later deploys, canaries and rollbacks
//! take these targets away. They are back after the last step, and the invariants of `calls` then demand the work.

use serde_json::json;

use super::calls::witnessed;
use super::{deploys, talks};
use crate::expected::{Call, Duty};
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Operation};
use crate::witness::Gate;
use crate::world::World;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "call-added",
            weight: 1,
            arguments: &[Entity, OneOf("deploy canary canary")],
            then: "rollback deploy wait",
            run: call_added,
        },
        Operation {
            name: "bonus",
            weight: 2,
            arguments: &[],
            then: "rollback rollback deploy",
            run: bonus,
        },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[],
};

/// A running canary may stand in the way.
fn bring_newer_code(world: &mut World, how: &str) {
    if world.expected.code == "newer" || world.expected.canary.is_some() {
        return;
    }
    if how == "canary" {
        deploys::canary(world, &["newer", "99"]);
    } else {
        deploys::deploy(world, &["newer"]);
    }
}

/// An effect and a step call the action.
fn call_added(world: &mut World, arguments: &[&str]) {
    let name = arguments[0];
    bring_newer_code(world, arguments[1]);
    if world.expected.code == "newer" || world.expected.canary.as_deref() == Some("newer") {
        world.expected.needs_newer_code = true;
        let token = world.expect_call("added-effect", witnessed(name));
        world.command(name, &[format!("added {token}")]);
        talks::start(world, "added");
    }
}

/// Writes an event for the consumer's method, which fails.
fn bonus(world: &mut World, _: &[&str]) {
    bring_newer_code(world, "deploy");
    if world.expected.code == "newer" {
        world.expected.needs_newer_code = true;
        world.witness.testimony().consumers = Gate::Refusing;
        // Other nodes get a revision a little later.
        let duty = if world.nodes.all.len() == 1 { Duty::Must } else { Duty::May };
        let token = world.expect_call("bonus", Call { duty, ..Call::default() });
        world.call_once("Members/Reward", json!({"id": token, "token": token}));
    }
}
