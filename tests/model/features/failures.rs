//! Calls that fail without a final rejection while the witness holds its target back. The invariants of `calls`
//! demand that none is dropped, and that none applies twice.

use serde_json::json;

use crate::expected::Call;
use crate::nodes::{Request, text};
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Operation};
use crate::witness::Gate;
use crate::world::World;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "failing-call",
            weight: 3,
            arguments: &[Entity, OneOf("undeployed setting delay"), OneOf("effect effect timer")],
            then: "outage",
            run: failing_call,
        },
        Operation {
            name: "effect-of-action",
            weight: 3,
            arguments: &[Entity, OneOf("client entity"), OneOf("refuse stall")],
            then: "outage erase",
            run: effect_of_action,
        },
    ],
    pairs: &[],
    calm: |_| (),
    invariants: &[],
};

fn failing_call(world: &mut World, arguments: &[&str]) {
    let (name, failure, caller) = (arguments[0], arguments[1], arguments[2]);
    world.witness.testimony().target = Gate::Refusing;
    let (delay_ms, timer) = if caller == "timer" { (300, "timer 300 ") } else { (0, "") };
    let call = Call { owner: name.into(), delay_ms, is_witnessed: true, ..Call::default() };
    let token = world.expect_call(&format!("{failure}-{caller}"), call);
    world.command(name, &[format!("{timer}fail {token}")]);
}

/// The action is acknowledged while its effect is held back. For an entity, the effect has that entity's mark.
fn effect_of_action(world: &mut World, arguments: &[&str]) {
    let (name, caller, gate) = (arguments[0], arguments[1], arguments[2]);
    world.witness.testimony().target =
        if gate == "stall" { Gate::Stalling } else { Gate::Refusing };
    let call = Call { is_witnessed: true, ..Call::default() };
    if caller == "client" {
        super::web::leave_between_writes(world);
        let token = world.expect_call("of-action", call);
        world
            .nodes
            .send(&Request::call("Target/Cause", json!({"token": token, "isWitnessed": true})));
    } else {
        let token = world.expect_call("setting-of-action", Call { owner: name.into(), ..call });
        world.command(name, &[format!("cause {token}")]);
    }
}

/// Checks the dead letters after an erasure. At rest they would be delivered, so this cannot wait.
pub fn check_erased_effects(world: &mut World, invariant: &'static str) {
    for letter in world.nodes.list("/v1/deadLetters", "deadLetters") {
        let shown = world.nodes.get(&format!("/v1/deadLetters/{}", text(&letter["id"]))).body;
        let mark = text(&shown["request"]["json"]["id"]);
        if let Some(name) = world.erased.get(mark).cloned() {
            world.blame(&name, invariant, &format!("has {mark} in the dead letter {letter}"));
        }
    }
}
