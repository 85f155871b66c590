//! Effects, forwards, timers, workflows and schedules. Each puts a token into the sink.

use std::collections::BTreeSet;

use serde_json::json;
use stead_common::account::DropReason;

use crate::clock::{HOUR_MS, milliseconds};
use crate::expected::{Call, Duty, NEVER_MS, Sender};
use crate::nodes::{Request, text, words};
use crate::operation::Argument::{Entity, OneOf};
use crate::operation::{Feature, Invariant, Operation};
use crate::witness::Gate;
use crate::world::World;

const ONCE: &str = "no call applies twice";
const CROWD: usize = 40;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation { name: "effect", weight: 4, arguments: &[Entity], then: "", run: effect },
        Operation { name: "forward", weight: 2, arguments: &[Entity], then: "retry", run: forward },
        Operation {
            name: "timer",
            weight: 6,
            arguments: &[Entity, OneOf("300ms 1500ms 1h 30d"), OneOf("effect effect forward")],
            then: "",
            run: timer,
        },
        Operation {
            name: "cancel-timers",
            weight: 1,
            arguments: &[Entity],
            then: "",
            run: cancel_timers,
        },
        Operation { name: "crowd", weight: 1, arguments: &[], then: "outage", run: crowd },
        Operation {
            name: "start-job",
            weight: 3,
            arguments: &[OneOf("a b"), OneOf("1ms 1s 1h 30d")],
            then: "",
            run: start_job,
        },
        Operation {
            name: "end-job",
            weight: 1,
            arguments: &[OneOf("a b"), OneOf("cancel terminate erase")],
            then: "start-job",
            run: end_job,
        },
        Operation {
            name: "hold-target",
            weight: 4,
            arguments: &[OneOf("refuse refuse stall")],
            then: "effect effect erase start-job",
            run: hold_target,
        },
        Operation {
            name: "free-target",
            weight: 1,
            arguments: &[],
            then: "",
            run: |world, _| free_target(world),
        },
    ],
    pairs: &[("hold-target", "free-target"), ("start-job", "end-job")],
    calm: |world| {
        free_target(world);
        world.ticks = sink(world, "ticks").len();
    },
    invariants: &[
        Invariant { name: "each due call is delivered", check: delivered },
        Invariant { name: "no effect is stuck", check: no_effects },
        Invariant { name: "the schedule runs", check: schedule_runs },
    ],
};

pub fn witnessed(owner: &str) -> Call {
    Call { owner: owner.into(), is_witnessed: true, ..Call::default() }
}

fn effect(world: &mut World, arguments: &[&str]) {
    let token = world.expect_call("effect", witnessed(arguments[0]));
    world.command(arguments[0], &[format!("effect {token}")]);
}

fn forward(world: &mut World, arguments: &[&str]) {
    let name = arguments[0];
    // The sink's response tells neither whether the entity had expired, nor which code it has.
    let may_expire = world.expected.entity(name).expiry_ms(name, false) != NEVER_MS;
    if may_expire || name.starts_with("log/") {
        return;
    }
    let token = world.expect_call("forward", Call::default());
    let command = world.prepare(name, vec![world.mark(0)], &[format!("forward {token}")]);
    let response = world.nodes.send(&command.request);
    world.record(command, response.body);
}

fn timer(world: &mut World, arguments: &[&str]) {
    let (name, delay_ms, how) = (arguments[0], milliseconds(arguments[1]) as u64, arguments[2]);
    let call = Call { delay_ms, is_witnessed: how == "effect", ..witnessed(name) };
    let token = world.expect_call(&format!("timer-{how}"), call);
    world.command(name, &[format!("timer {delay_ms} {how} {token}")]);
}

fn cancel_timers(world: &mut World, arguments: &[&str]) {
    let name = arguments[0];
    let own = world.expected.calls.iter().filter(|(_, call)| call.owner == name);
    let orders: Vec<_> = own.map(|(token, _)| format!("cancel {token}")).collect();
    world.command(name, &orders);
    world.expected.cancel_timers(name, &world.nodes.clock);
}

/// More entities than the host serves at once get a timer, and expire after it.
fn crowd(world: &mut World, _: &[&str]) {
    for index in 0..CROWD {
        let name = format!("trace/crowd{index}");
        let call = Call { delay_ms: HOUR_MS, ..witnessed(&name) };
        let token = world.expect_call(&format!("crowd{index}-timer"), call);
        let orders = [format!("timer {HOUR_MS} effect {token}"), format!("expire {}", 2 * HOUR_MS)];
        world.command(&name, &orders);
        world.expected.entity(&name).life.expiry_ms = Some(2 * HOUR_MS);
    }
}

/// The workflow makes a call, sleeps, and makes another. Its id is free a second after that.
fn start_job(world: &mut World, arguments: &[&str]) {
    let (id, delay_ms) = (arguments[0], milliseconds(arguments[1]) as u64);
    let is_free = world.nodes.send(&Request::call("Jobs/Get", json!({"id": id}))).status == 404;
    let duty = if is_free { Duty::Must } else { Duty::May };
    let call = Call { duty, sender: Sender::Workflow, ..witnessed(&format!("job/{id}")) };
    let first = world.expect_call("job-first", call.clone());
    let second = world.expect_call("job-second", Call { delay_ms, ..call });
    if delay_ms >= HOUR_MS {
        // The sleep may begin only after the last outage.
        world.allow_call(&second);
    }
    let plan = json!({"id": id, "firstToken": first, "sleepMs": delay_ms, "secondToken": second});
    world.nodes.send(&Request { key: Some(first), ..Request::call("Jobs/Start", plan) });
}

fn end_job(world: &mut World, arguments: &[&str]) {
    let (name, verb) = (format!("job/{}", arguments[0]), arguments[1]);
    world.nodes.post(&format!("/v1/entities/{name}:{verb}"), json!({}));
    let reason = match verb {
        "cancel" => DropReason::Cancellation,
        "terminate" => DropReason::Operator,
        _ => DropReason::Erasure,
    };
    for call in world.expected.calls_of(&name) {
        // The step after the sleep is not owed before the code has reached it.
        if call.delay_ms > 0 {
            call.excuse();
        }
        call.drop_for(reason);
    }
    if let Some(backup) = world.backup.as_mut().filter(|_| verb == "erase") {
        backup.expected.calls_of(&name).for_each(Call::excuse);
    }
}

fn hold_target(world: &mut World, arguments: &[&str]) {
    let gate = if arguments[0] == "stall" { Gate::Stalling } else { Gate::Refusing };
    world.witness.testimony().target = gate;
}

fn free_target(world: &mut World) {
    world.witness.testimony().target = Gate::Open;
    retry_dead_letters(world);
}

fn retry_dead_letters(world: &mut World) {
    for letter in world.nodes.list("/v1/deadLetters", "deadLetters") {
        // The guest has no cycle of calls, and a retry could hide the failure.
        if text(&letter["error"]).contains("in a circle") {
            world.violate("no chain of calls is too long", &letter.to_string());
        }
        world.nodes.post(&format!("/v1/deadLetters/{}:retry", text(&letter["id"])), json!({}));
    }
}

/// Reads a sink, in which nothing may be twice.
pub fn sink(world: &mut World, id: &str) -> BTreeSet<String> {
    let found = world.nodes.send(&Request::call("Sinks/Get", json!({"id": id})));
    let mut tokens = BTreeSet::new();
    for token in words(&found.body["marks"]) {
        if let Some(token) = tokens.replace(token) {
            world.violate(ONCE, &format!("the sink of {id} has {token} twice"));
        }
    }
    tokens
}

fn delivered(world: &mut World) -> Vec<String> {
    retry_dead_letters(world);
    let applied = sink(world, "tokens");
    let told = world.witness.words("target");
    let mut faults = Vec::new();
    for (token, call) in world.expected.calls.clone() {
        let (Call { owner, made_at, delay_ms, duty, .. }, clock) = (&call, &world.nodes.clock);
        if world.expected.entities.get(owner).is_some_and(|it| it.is_doubtful) {
            continue;
        }
        let is_allowed = *duty != Duty::MustNot && clock.may_have_passed(*made_at, *delay_ms);
        let is_owed = *duty == Duty::Must && clock.is_due(*made_at, *delay_ms);
        if applied.contains(&token) && !is_allowed {
            world.violate(
                "no call is made early, or once cancelled or skipped",
                &format!("{token} was made"),
            );
        } else if is_owed && !applied.contains(&token) {
            faults.push(format!("{token} has not reached the sink"));
        } else if is_owed && call.is_witnessed && !told.contains(&token) {
            faults.push(format!("{token} has reached the sink, but not the witness"));
        }
    }
    faults
}

fn no_effects(world: &mut World) -> Vec<String> {
    retry_dead_letters(world);
    let owners: BTreeSet<_> = world.expected.calls.values().map(|call| &call.owner).collect();
    let pending = |name| {
        let effect = world.nodes.list(&format!("/v1/entities/{name}"), "effects").pop()?;
        Some(format!("{name} still has {effect}"))
    };
    owners.into_iter().filter(|name| !name.is_empty()).find_map(pending).into_iter().collect()
}

fn schedule_runs(world: &mut World) -> Vec<String> {
    let (ticks, now_ms) = (sink(world, "ticks"), world.nodes.unix_ms());
    // After a start with a clock that was a little fast, it waits rather than repeat a planned time.
    let is_ahead = |tick: &String| {
        tick.parse().is_ok_and(|ms: u64| (now_ms..now_ms + 3 * HOUR_MS).contains(&ms))
    };
    let was_fast = world.nodes.is_time_unconfirmed && ticks.iter().any(is_ahead);
    // A slow clock has not reached the time that was planned before it.
    let may_wait = was_fast || world.nodes.is_time_behind;
    match ticks.len() > world.ticks || may_wait {
        true => Vec::new(),
        false => vec![format!("it has not run again: {}", world.nodes.get("/v1/schedules").body)],
    }
}
