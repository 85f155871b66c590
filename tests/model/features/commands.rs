//! Commands, their keys and their retries.

use std::time::Duration;

use serde_json::json;

use crate::clock::{DAY_MS, milliseconds};
use crate::expected::kind_and_id;
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Invariant, Operation};
use crate::world::{STATES, World};

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "write",
            weight: 14,
            arguments: &[Entity, OneOf("1 1 2 3 12 18")],
            then: "",
            run: write,
        },
        Operation {
            name: "burst",
            weight: 1,
            arguments: &[Entity, OneOf("40 40 270")],
            then: "retry",
            run: burst,
        },
        Operation { name: "retry", weight: 4, arguments: &[Entity], then: "", run: retry },
        Operation {
            name: "passivate",
            weight: 2,
            arguments: &[Entity],
            then: "retry write",
            run: passivate,
        },
        Operation {
            name: "wait",
            weight: 4,
            arguments: &[OneOf("200ms 1s 2s 5s")],
            then: "",
            run: wait,
        },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[Invariant { name: STATES, check: stored_states }],
};

/// Writes so many marks, in one command if the entity is event-sourced.
fn write(world: &mut World, arguments: &[&str]) {
    let is_value = kind_and_id(arguments[0]).0.is_value;
    super::views::follow_row(world, arguments[0]);
    write_in_commands_of(if is_value { 1 } else { usize::MAX }, world, arguments);
    // After most writes the views may fall behind.
    if arguments[1] == "3" {
        super::views::read_fresh(world, arguments[0], &world.mark(2));
    }
}

/// Each mark gets a command and a key of its own.
fn burst(world: &mut World, arguments: &[&str]) {
    write_in_commands_of(1, world, arguments);
}

fn write_in_commands_of(size: usize, world: &mut World, arguments: &[&str]) {
    let count = arguments[1].parse().expect("a number of marks");
    let marks: Vec<_> = (0..count).map(|index| world.mark(index)).collect();
    for some in marks.chunks(size) {
        let command = world.prepare(arguments[0], some.to_vec(), &[]);
        world.complete(command);
    }
}

/// Repeats the entity's oldest and newest command of the last day.
fn retry(world: &mut World, arguments: &[&str]) {
    let (name, clock) = (arguments[0], &world.nodes.clock);
    let own = world.expected.receipts.iter().filter(|it| it.entity == name);
    let mut valid = own.filter(|it| !clock.may_have_passed(it.sent_at, DAY_MS)).cloned();
    for receipt in [valid.next(), valid.next_back()].into_iter().flatten() {
        let body = world.nodes.send(&receipt.request).body;
        let is_void = receipt.may_be_refused && body["code"] == "failed_precondition";
        if body != receipt.response && !is_void {
            let text = format!("responds to a retry of {} with {body}", receipt.request.body);
            world.blame(name, "a retry gets the first response", &text);
        }
    }
    world.look(name);
}

fn passivate(world: &mut World, arguments: &[&str]) {
    world.nodes.post(&format!("/v1/entities/{}:passivate", arguments[0]), json!({}));
}

/// Gives background work time. No expectation depends on how far that gets.
pub fn wait(world: &mut World, arguments: &[&str]) {
    world.nodes.wait(Duration::from_millis(milliseconds(arguments[0]) as u64));
}

fn stored_states(world: &mut World) -> Vec<String> {
    for name in world.expected.known().map(|it| it.0.clone()).collect::<Vec<_>>() {
        passivate(world, &[&name]);
        world.look(&name);
    }
    Vec::new()
}
