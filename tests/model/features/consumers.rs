//! Consumer groups, and the topics to which the host publishes.

use std::time::Duration;

use serde_json::{Value, json};
use stead_common::backoff;
use stead_runtime::limits::{LAGGARD_BACKOFF_MAX, LAGGARD_BACKOFF_MIN};

use crate::expected::{DELETED, kind_and_id, shortfall};
use crate::nodes::{items, number, text, words};
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Invariant, Operation};
use crate::witness::{Gate, Received};
use crate::world::World;

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "hold-consumers",
            weight: 4,
            arguments: &[OneOf("refuse refuse stall")],
            then: "write write erase delete",
            run: hold,
        },
        Operation {
            name: "free-consumers",
            weight: 1,
            arguments: &[],
            then: "",
            run: |world, _| free(world),
        },
        Operation { name: "skip", weight: 2, arguments: &[], then: "", run: skip },
        Operation {
            name: "stop-broker",
            weight: 2,
            arguments: &[],
            then: "write",
            run: stop_broker,
        },
        Operation {
            name: "start-broker",
            weight: 2,
            arguments: &[],
            then: "",
            run: |world, _| start_broker(world),
        },
    ],
    pairs: &[
        ("hold-consumers", "free-consumers"),
        ("hold-consumers", "skip"),
        ("stop-broker", "start-broker"),
    ],
    calm,
    invariants: &[
        Invariant { name: "consumers get each event in order", check: consumed },
        Invariant { name: "topics get each event in order", check: published },
        Invariant { name: "no group is stuck or has a gap", check: up_to_date },
    ],
};

pub fn calm(world: &mut World) {
    free(world);
    start_broker(world);
}

/// The longest backoff that a blocked entity can have, by the tries that the host reports.
pub fn longest_backoff(world: &World) -> Duration {
    let groups = world.nodes.list("/v1/consumers", "consumers");
    let laggards = groups.iter().flat_map(|group| items(&group["laggards"]));
    let tries = laggards.map(|laggard| number(&laggard["tries"])).max().unwrap_or(0);
    let longest = if world.has_small_limits() { LAGGARD_BACKOFF_MIN } else { LAGGARD_BACKOFF_MAX };
    backoff(u32::try_from(tries).unwrap_or(u32::MAX), LAGGARD_BACKOFF_MIN, longest)
}

fn hold(world: &mut World, arguments: &[&str]) {
    let gate = if arguments[0] == "stall" { Gate::Stalling } else { Gate::Refusing };
    world.witness.testimony().consumers = gate;
}

fn free(world: &mut World) {
    world.witness.testimony().consumers = Gate::Open;
}

/// An operator skips the events that the witness has refused. They count as received.
fn skip(world: &mut World, _: &[&str]) {
    // With an open gate, the next event could arrive before the skip is recorded.
    if world.witness.testimony().consumers != Gate::Refusing || world.expected.is_paused {
        return;
    }
    for consumer in world.nodes.list("/v1/consumers", "consumers") {
        let group = text(&consumer["group"]);
        for blocked in items(&consumer["laggards"]) {
            let (id, seq) = (text(&blocked["entityId"]), number(&blocked["seq"]));
            let Some(word) = world.witness.testimony().refused(group, id, seq) else { continue };
            let body = json!({"group": group, "entityId": id, "seq": seq});
            let response = world.nodes.post("/v1/consumers:skipEvent", body);
            world.skipped_events += u64::from(response.is_ok());
            if response.is_ok() || response.is_repeated {
                world.witness.testimony().receive(group, id, &word);
            }
        }
    }
}

fn stop_broker(world: &mut World, _: &[&str]) {
    world.nodes.runtime.block_on(world.broker.kill());
    world.is_broker_away = true;
}

fn start_broker(world: &mut World) {
    if std::mem::take(&mut world.is_broker_away) {
        world.nodes.runtime.block_on(world.broker.start_with(""));
    }
}

/// What a reader, named `JOURNAL/NAME`, lacks of the events after a step.
fn lacking(world: &World, reader: &str, after: u32, received: &Received) -> Vec<String> {
    let mut faults = Vec::new();
    for (name, entity) in world.expected.known() {
        let (kind, id) = kind_and_id(name);
        if kind.journal == kind_and_id(reader).0.journal {
            let owed = entity.owed.iter().filter(|(step, _)| *step > after);
            let owed: Vec<_> = owed.map(|(_, word)| word.clone()).collect();
            let fault = shortfall(&owed, received.get(id).map_or(&[], Vec::as_slice));
            faults.extend(fault.map(|fault| format!("of {name}, {reader} {fault}")));
        }
    }
    faults
}

fn consumed(world: &mut World) -> Vec<String> {
    let late = world.expected.late_since.map(|step| ("ledger/late", step));
    let groups = [("ledger/reader", 0), ("log/reader", 0), ("note/reader", 0)];
    let of = |(group, after)| lacking(world, group, after, &world.witness.received(group));
    groups.into_iter().chain(late).flat_map(of).collect()
}

fn published(world: &mut World) -> Vec<String> {
    let mut faults = Vec::new();
    for topic in ["ledger", "note"] {
        let mut received = Received::new();
        for message in world.broker.client().read(topic) {
            let event: Value = serde_json::from_slice(&message.data).expect("JSON");
            let end = || event["reason"].as_str().unwrap_or(DELETED).to_owned();
            let word = words(&event["marks"]).pop().unwrap_or_else(end);
            received.entry(message.headers["ce-subject"].clone()).or_default().push(word);
        }
        faults.extend(lacking(world, &format!("{topic}/topic"), 0, &received));
    }
    faults
}

pub fn up_to_date(world: &mut World) -> Vec<String> {
    super::views::skip_poison(world, &[]);
    let is_late = |group: &&Value| {
        let has_work = number(&group["behind"]) > 0 || !items(&group["laggards"]).is_empty();
        number(&group["gaps"]) > 0 || has_work && !text(&group["service"]).is_empty()
    };
    let groups = world.nodes.list("/v1/consumers", "consumers");
    groups.iter().filter(is_late).map(Value::to_string).collect()
}
