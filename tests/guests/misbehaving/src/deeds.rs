//! The misdeeds of `Do`, by `what` in its request.

use std::hint::black_box;

use prost::{Message as _, Name};

use crate::State;
use crate::bindings::stead::function::types::{
    Answer, Call, Due, Effect, Message, Outcome, Rejection, StateChange, Timer, TimerChange,
};
use crate::description::SERVICE;
use crate::proto::{Happened, Request, Response};

pub fn run(state: &mut State, request: &Request) -> Result<Outcome, Rejection> {
    let amount = usize::try_from(request.amount).unwrap_or(usize::MAX);
    match request.what.as_str() {
        "count" => Ok(reply(state)),
        "ok" | "poison" | "snapshot-trap" | "large-snapshot" | "huge-snapshot" => {
            Ok(emit(state, &[&request.what]))
        }
        // These take so many MiB: for good, during each snapshot, and during the command if they can be had.
        "hoard" | "snapshot-borrows" => Ok(emit(state, &[&format!("{} {amount}", request.what)])),
        "borrow" => match black_box(&mut Vec::<u8>::new()).try_reserve_exact(amount << 20) {
            Ok(()) => Ok(emit(state, &["ok"])),
            Err(_) => Err(rejection(8, "out of memory".into())),
        },
        "padded" => {
            let mut padded = Response { count: state.count }.encode_to_vec();
            // A field that readers do not know, and skip.
            prost::encoding::bytes::encode(15, &vec![0_u8; amount], &mut padded);
            Ok(Outcome { answer: Answer::Reply(padded), ..reply(state) })
        }
        "reject" => Err(rejection(9, "as asked".into())),

        // These keep the host busy.
        "slow-event" => Ok(emit(state, &[&format!("slow {amount}")])),
        "effects" => Ok(fan_out(state, request, "ok")),
        "effects-of-effects" => Ok(fan_out(state, request, "effects")),
        "repeating-timers" => {
            let timers = (0..amount).map(repeating_timer).collect();
            Ok(Outcome { timers, ..reply(state) })
        }

        // These never return normally.
        "trap" => panic!("as asked"),
        "loop" => loop {
            black_box(());
        },
        "spin" => {
            spin(request.amount);
            Ok(reply(state))
        }
        "grow" => loop {
            black_box(vec![1_u8; 1024 * 1024].leak());
        },
        "recurse" => Ok(Outcome { answer: Answer::Reply(vec![recurse(0)]), ..reply(state) }),

        // These return nonsense.
        "huge-reply" => Ok(Outcome { answer: Answer::Reply(vec![0; amount]), ..reply(state) }),
        "garbage-reply" => Ok(Outcome { answer: Answer::Reply(vec![0xff; 16]), ..reply(state) }),
        "no-reply" => Ok(Outcome { answer: Answer::None, ..reply(state) }),
        "forward" => Ok(Outcome { answer: Answer::Forward(call()), ..reply(state) }),
        "effect" => {
            let effect = Effect { call: call(), synchronous: false };
            Ok(Outcome { effects: vec![effect], ..reply(state) })
        }
        "state-change" => {
            let new = Message { type_name: Happened::full_name(), data: Vec::new() };
            Ok(Outcome { state_change: StateChange::Update(new), ..reply(state) })
        }
        // If there is an amount, the command of the timer is for another entity.
        "timer" => Ok(Outcome { timers: vec![timer(amount)], ..reply(state) }),
        "many-events" => Ok(emit(state, &vec!["many"; amount])),
        "big-event" => Ok(emit(state, &[&"x".repeat(amount)])),
        "garbage-event" => Ok(event_of(state, Happened::full_name(), vec![0xff; 16])),
        // Without an amount: a type that is not in the descriptors. Otherwise: a name of that length.
        "bad-event-name" if amount == 0 => {
            Ok(event_of(state, "misbehaving.v1.Unheard".into(), Vec::new()))
        }
        "bad-event-name" => Ok(event_of(state, "x".repeat(amount), Vec::new())),
        "bad-rejection-code" => Err(rejection(amount as u32, "as asked".into())),
        "long-rejection" => Err(rejection(9, "x".repeat(amount))),
        "many-details" => {
            let detail = Message { type_name: Happened::full_name(), data: Vec::new() };
            Err(Rejection { details: vec![detail; amount], ..rejection(9, "as asked".into()) })
        }
        other => Err(rejection(3, format!("there is no misbehaviour {other}"))),
    }
}

pub fn spin(turns: u64) {
    for turn in 0..turns {
        black_box(turn);
    }
}

/// Sends `what` to the entities `ID.0`, `ID.1` and so on.
fn fan_out(state: &mut State, request: &Request, what: &str) -> Outcome {
    let effect = |number| {
        let id = format!("{}.{number}", request.id);
        let payload = Request { id, what: what.into(), amount: request.amount }.encode_to_vec();
        Effect { call: Call { payload, ..call() }, synchronous: false }
    };
    Outcome { effects: (0..request.amount).map(effect).collect(), ..emit(state, &["ok"]) }
}

fn reply(state: &State) -> Outcome {
    Outcome {
        answer: Answer::Reply(Response { count: state.count }.encode_to_vec()),
        effects: Vec::new(),
        events: Vec::new(),
        state_change: StateChange::None,
        timers: Vec::new(),
    }
}

fn emit(state: &mut State, what: &[&str]) -> Outcome {
    let event = |what: &&str| Message {
        type_name: Happened::full_name(),
        data: Happened { what: (*what).into() }.encode_to_vec(),
    };
    let events = what.iter().map(event).collect();
    what.iter().for_each(|what| state.happened(what));
    Outcome { events, ..reply(state) }
}

fn event_of(state: &mut State, type_name: String, data: Vec<u8>) -> Outcome {
    state.happened("");
    Outcome { events: vec![Message { type_name, data }], ..reply(state) }
}

fn rejection(code: u32, message: String) -> Rejection {
    Rejection { code, message, details: Vec::new() }
}

fn call() -> Call {
    Call { service: SERVICE.into(), method: "Do".into(), payload: Vec::new(), metadata: Vec::new() }
}

fn timer(of_another: usize) -> TimerChange {
    let id = if of_another > 0 { "another" } else { "" };
    let request = Request { id: id.into(), what: "ok".into(), amount: 0 };
    let (due, method) = (Due::AfterMs(1), "Do".into());
    let timer = Timer { due, every_ms: None, method, payload: request.encode_to_vec() };
    TimerChange { name: "alarm".into(), timer: Some(timer) }
}

fn repeating_timer(number: usize) -> TimerChange {
    let timer = timer(0).timer.map(|once| Timer { every_ms: Some(100), ..once });
    TimerChange { name: number.to_string(), timer }
}

/// Without end, and not a loop in disguise.
#[allow(unconditional_recursion)]
fn recurse(depth: u64) -> u8 {
    let frame = black_box([depth; 16]);
    recurse(depth + 1).wrapping_add(black_box(frame)[0] as u8)
}
