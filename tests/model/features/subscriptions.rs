//! The position of a subscription: a broker that loses it, and operators who move it.

use serde_json::{Value, json};
use stead_common::account::DropReason;
use stead_tests::nats::STREAM;

use crate::expected::{Call, Duty, Sender};
use crate::nodes::{Request, text, words};
use crate::operation::Argument::OneOf;
use crate::operation::{Feature, Invariant, Operation};
use crate::world::World;

const GROUP: &str = "topic:tokens/everything.v1.Sinks";

pub const FEATURE: Feature = Feature {
    operations: &[
        Operation {
            name: "message",
            weight: 3,
            arguments: &[],
            then: "",
            run: |world, _| publish(world, Duty::Must),
        },
        Operation {
            name: "position",
            weight: 3,
            arguments: &[OneOf("lose lose skip return")],
            then: "message",
            run: |world, arguments| match arguments[0] {
                _ if world.is_broker_away => {}
                "lose" => lose_consumer(world),
                "skip" => skip(world),
                _ => skip_and_return(world),
            },
        },
    ],
    pairs: &[],
    calm: |_| {},
    invariants: &[Invariant { name: "only an operator skips a message", check: all_applied }],
};

fn publish(world: &mut World, duty: Duty) {
    if !world.is_broker_away {
        let token = world.expect_call("message", Call { duty, ..Call::default() });
        let data = json!({"id": "tokens", "token": token}).to_string();
        world.broker.client().publish("tokens", &[], [data.as_bytes()]);
    }
}

/// They include those that were published after a backup which has been restored since.
fn published(world: &World) -> Vec<String> {
    let all = world.broker.client().read("tokens");
    let all = all.iter().map(|it| serde_json::from_slice::<Value>(&it.data).expect("JSON"));
    all.map(|it| text(&it["token"]).to_owned()).collect()
}

/// The nodes stop first, because one could be replacing the consumer.
fn lose_consumer(world: &mut World) {
    world.nodes.stop_all("term");
    let mut client = world.broker.client();
    if let Some(name) = client.consumer("tokens")["name"].as_str() {
        client.api(&format!("CONSUMER.DELETE.{STREAM}.{name}"), &Value::Null);
    }
    world.nodes.start();
}

/// None before the first reading.
pub fn position(world: &World) -> Option<Value> {
    let groups = world.nodes.list("/v1/consumers", "consumers");
    let position = &groups.iter().find(|it| it["group"] == GROUP)?["position"];
    position.get("0").map(|_| position.clone())
}

fn move_to(world: &mut World, field: &str, value: &Value) {
    let response = world.nodes.post("/v1/consumers:move", json!({"group": GROUP, field: value}));
    if !response.is_ok() {
        world.violate("a position can be moved", &format!("{value} gets {}", response.body));
    }
}

fn skip(world: &mut World) {
    let duty = if world.expected.is_paused { Duty::MustNot } else { Duty::May };
    publish(world, duty);
    move_to(world, "to", &json!("END"));
    for token in published(world) {
        let call = world.expected.calls.entry(token).or_default();
        call.sender = Sender::Broker;
        call.is_accountable = true;
        call.drop_for(DropReason::Operator);
    }
}

/// An operator undoes a move, after which nothing is missing and nothing has applied twice.
fn skip_and_return(world: &mut World) {
    if let Some(position) = position(world) {
        publish(world, Duty::Must);
        move_to(world, "to", &json!("END"));
        move_to(world, "offsets", &position);
    }
}

fn all_applied(world: &mut World) -> Vec<String> {
    let sink = world.nodes.send(&Request::call("Sinks/Get", json!({"id": "tokens"})));
    let (applied, mut owed) = (words(&sink.body["marks"]), published(world));
    let is_owed =
        |token: &String| world.expected.calls.get(token).is_none_or(|it| it.duty == Duty::Must);
    owed.retain(|token| is_owed(token) && !applied.contains(token));
    owed.iter().map(|token| format!("{token} has not reached the sink")).collect()
}
