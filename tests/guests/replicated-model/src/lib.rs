//! A replicated entity with data of every type, which does what its requests say.

mod api {
    stead_sdk::include_proto!("replicated.model");
}

use std::fmt::Debug;
use std::str::FromStr;

use api::{Counters, CountersClient, Key, Model, ModelClient, Request, Response};
use stead_sdk::replicated::{
    Clock, Counter, Flag, GrowCounter, GrowSet, Map, Register, Set, StreamTurn, Votes,
};
use stead_sdk::{Context, Outcome, Replicated, reject};

#[derive(Replicated)]
pub struct Everything {
    grow_counter: GrowCounter,
    counter: Counter,
    grow_set: GrowSet<String>,
    set: Set<String>,
    register: Register<String>,
    flag: Flag,
    maps: Map<String, Map<String, Counter>>,
    counters: Map<String, Counter>,
    registers: Map<String, Register<String>>,
    sets: Map<String, Set<String>>,
    votes: Votes,
}

impl Everything {
    fn change(&self, kind: &str, step: &[&str]) {
        match (kind, step) {
            ("GCounter", ["add", n]) => _ = self.grow_counter.add(parsed(n)),
            ("PNCounter", ["add", n]) => _ = self.counter.add(parsed(n)),
            ("GSet", ["add", element]) => _ = self.grow_set.insert(*element),
            ("ORSet", ["add", element]) => _ = self.set.insert(*element),
            ("ORSet", ["remove", element]) => _ = self.set.remove(*element),
            ("ORSet", ["clear"]) => self.set.clear(),
            ("LWWRegister", ["set", value]) => self.register.set(*value),
            ("LWWRegister", ["reverse", value]) => {
                _ = self.register.set_with(Clock::ReverseTime, *value)
            }
            ("LWWRegister", ["custom", n, value]) => {
                _ = self.register.set_with(Clock::Custom(parsed(n)), *value)
            }
            ("LWWRegister", ["next", n, value]) => {
                _ = self.register.set_with(Clock::CustomOrNext(parsed(n)), *value)
            }
            ("Flag", ["enable"]) => self.flag.enable(),
            ("ORMap", ["add", key, inner, n]) => _ = self.maps.at(*key).at(*inner).add(parsed(n)),
            ("ORMap", ["remove", key]) => _ = self.maps.remove(*key),
            ("ORMap", ["clear"]) => self.maps.clear(),
            ("PNCounterMap", ["add", key, n]) => _ = self.counters.at(*key).add(parsed(n)),
            ("PNCounterMap", ["remove", key]) => _ = self.counters.remove(*key),
            ("LWWRegisterMap", ["set", key, value]) => self.registers.at(*key).set(*value),
            ("LWWRegisterMap", ["remove", key]) => _ = self.registers.remove(*key),
            ("ORMultiMap", ["add", key, element]) => _ = self.sets.at(*key).insert(*element),
            ("ORMultiMap", ["remove", key, element]) => _ = self.sets.at(*key).remove(*element),
            ("Vote", ["vote", vote]) => self.votes.vote(parsed(vote)),
            _ => panic!("{kind} has no step {step:?}"),
        }
    }

    fn state(&self, kind: &str) -> String {
        let count = |counter: Counter| counter.value().to_string();
        match kind {
            "GCounter" => self.grow_counter.value().to_string(),
            "PNCounter" => self.counter.value().to_string(),
            "GSet" => list(self.grow_set.iter()),
            "ORSet" => list(self.set.iter()),
            "LWWRegister" => self.register.get().unwrap_or_default(),
            "Flag" => self.flag.is_enabled().to_string(),
            "ORMap" => entries(&self.maps, |inner| entries(&inner, count)),
            "PNCounterMap" => entries(&self.counters, count),
            "LWWRegisterMap" => entries(&self.registers, |value| value.get().unwrap_or_default()),
            "ORMultiMap" => entries(&self.sets, |set| list(set.iter())),
            "Vote" => self.votes.tally().votes_for.to_string(),
            "Voters" => self.votes.tally().voters.to_string(),
            _ => panic!("there is no kind {kind}"),
        }
    }

    fn run(
        &self,
        ctx: &mut Context<Self>,
        request: &Request,
        steps: &str,
    ) -> Outcome<Self, Response> {
        let increment = |id: &str| CountersClient::increment(Key { id: id.into() });
        for step in steps.split_terminator(',') {
            match step.split(':').collect::<Vec<_>>()[..] {
                ["delete"] => ctx.delete_forever(),
                ["fail"] => reject!(FailedPrecondition, "it was told to fail"),
                ["trap"] => panic!("it was told to trap"),
                ["forward", id] => return ctx.forward(increment(id)),
                ["effect", id] => ctx.effect(increment(id)),
                ["sync", id] => ctx.effect_sync(increment(id)),
                ["then", ref step @ ..] => {
                    ctx.effect_sync(ModelClient::process(Request {
                        steps: step.join(":"),
                        ..request.clone()
                    }));
                }
                ["end-at", state] if state == self.state(&request.kind) => ctx.end_stream(),
                ["end-at", _] => {}
                ["silent"] => return ctx.send_nothing(),
                ref step => self.change(&request.kind, step),
            }
        }
        ctx.reply(Response { state: self.state(&request.kind) })
    }
}

impl Model for Everything {
    fn process(&self, ctx: &mut Context<Self>, request: Request) -> Outcome<Self, Response> {
        self.run(ctx, &request, &request.steps)
    }

    fn follow(&self, ctx: &mut Context<Self>, request: Request) -> Outcome<Self, Response> {
        let steps = match ctx.stream_turn() {
            StreamTurn::Opened => &request.steps,
            StreamTurn::Changed => &request.changed,
            StreamTurn::Cancelled => &request.cancelled,
        };
        self.run(ctx, &request, steps)
    }
}

#[derive(Replicated)]
pub struct Count {
    count: Counter,
}

impl Counters for Count {
    fn increment(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Response> {
        ctx.reply(Response { state: self.count.add(1).to_string() })
    }

    fn get(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Response> {
        ctx.reply(Response { state: self.count.value().to_string() })
    }
}

fn parsed<T: FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("the step has a valid argument")
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(" "))
}

fn entries<R: Replicated>(map: &Map<String, R>, text: impl Fn(R) -> String) -> String {
    list(map.iter().map(|(key, value)| format!("{key}={}", text(value))))
}

stead_sdk::export! {
    replicated Everything: Model, journal = "model";
    replicated Count: Counters, journal = "counter";
}
