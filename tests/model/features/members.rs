//! Erasures that meet repeated work. The invariants of `endings` demand that no erased mark returns, and those of `calls`
//! that everybody else's work is done.

use std::time::Duration;

use serde_json::json;

use crate::expected::{Call, Duty};
use crate::nodes::text;
use crate::operation::{Feature, Operation};
use crate::witness::Gate;
use crate::world::World;

const GROUP: &str = "topic:members/everything.v1.Members";
/// How long an operation waits for a reader, so that the next step usually finds its work begun.
const READ_WITHIN: Duration = Duration::from_secs(2);

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation { name: "enrol", weight: 2, arguments: &[], then: "erase-members", run: enrol },
        Operation { name: "invite", weight: 2, arguments: &[], then: "erase-members", run: invite },
        Operation {
            name: "erase-members",
            weight: 2,
            arguments: &[],
            then: "enrol-again restore-backup",
            run: erase_all,
        },
        Operation { name: "enrol-again", weight: 1, arguments: &[], then: "", run: enrol_again },
        Operation { name: "farewell", weight: 1, arguments: &[], then: "kill", run: farewell },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[],
};

fn await_member(world: &World, id: &str) {
    let name = format!("member/{id}");
    world.nodes.wait_until(READ_WITHIN, || !world.stored_events(&name).is_empty());
}

/// A member arrives by a topic.
fn enrol(world: &mut World, _: &[&str]) {
    if !world.is_broker_away {
        let id = format!("enrolled{}", world.step);
        let data = json!({"id": id, "token": world.mark(0)}).to_string();
        world.broker.client().publish("members", &[], [data.as_bytes()]);
        await_member(world, &id);
    }
}

/// A consumer enrols a friend with a keyed call, and then fails.
fn invite(world: &mut World, _: &[&str]) {
    world.witness.testimony().consumers = Gate::Refusing;
    let token = world.expect_call("invitation", Call::default());
    world.call_once("Members/Enrol", json!({"id": token, "token": token}));
    await_member(world, &format!("friend-of-{token}"));
}

/// Erases the members that the topic or the consumer has brought.
fn erase_all(world: &mut World, _: &[&str]) {
    for member in world.nodes.list("/v1/entities?entityType=member&pageSize=1000", "entities") {
        let id = text(&member["id"]);
        let mark = id.strip_prefix("enrolled").map(|step| format!("mk{step}x0z"));
        // Another erasure would hide that the member has come back.
        if let Some(mark) = &mark
            && world.erased.contains_key(mark)
        {
            let events = world.stored_events(&format!("member/{id}"));
            if events.iter().any(|event| text(&event["json"]["marks"]) == mark.as_str()) {
                world.violate("an erasure is final", &format!("member/{id} has {mark} again"));
            }
        }
        if mark.is_some() || id.starts_with("friend") {
            let response = world.nodes.post(&format!("/v1/entities/member/{id}:erase"), json!({}));
            assert!(response.is_ok(), "member/{id} is not erased: {}", response.body);
            world.erased.extend(mark.map(|mark| (mark, format!("member/{id}"))));
        }
    }
}

/// An operator has the topic read again.
fn enrol_again(world: &mut World, _: &[&str]) {
    if !world.is_broker_away {
        world.nodes.post("/v1/consumers:move", json!({"group": GROUP, "to": "BEGINNING"}));
    }
}

/// A consumer erases the member whose event it has, and then adds an effect, which fails.
fn farewell(world: &mut World, _: &[&str]) {
    world.witness.testimony().target = Gate::Refusing;
    // A kill between the erasure and the effect leaves no event to repeat, so only an effect that has begun is owed.
    let token = world.expect_call("farewell", Call { duty: Duty::May, ..Call::default() });
    world.call_once("Members/Enrol", json!({"id": token, "token": token}));
    if world.nodes.wait_until(READ_WITHIN, || world.witness.attempts(&token) > 0) {
        world.call(&token).duty = Duty::Must;
        // It is stored before its second attempt.
        world.nodes.wait_until(READ_WITHIN, || world.witness.attempts(&token) > 1);
    }
}
