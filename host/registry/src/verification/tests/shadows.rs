//! Shadows, with commands whose live outcome is made up.

use std::time::Duration;

use crate::limits::{MIB, SHADOW_QUEUED_BYTES_MAX};
use bytes::Bytes;
use stead_wasm::fixtures::command;
use stead_wasm::{Answer, Call, Due, Outcome, StateChange, Timer, TimerChange};

use super::*;
use crate::verification::shadow::{ShadowOptions, ShadowReport, ShownPart};

fn outcome(answer: Answer, timers: Vec<TimerChange>) -> Outcome {
    Outcome {
        answer,
        timers,
        together: None,
        connection_calls: None,
        effects: Vec::new(),
        events: Vec::new(),
        state_change: StateChange::None,
    }
}

/// Ends when one of the commands was compared.
async fn shadowed(outcomes: Vec<Outcome>) -> ShadowReport {
    let host = Host::start(1).await;
    let modules = vec![host.upload(Guest::new().with("apply", QUICK)).await];
    let lasts = Duration::from_secs(60);
    let options = ShadowOptions {
        modules,
        lasts,
        commands_max: 1,
        ignored: Vec::new(),
        settings: Default::default(),
    };
    let (live, outcomes) = (host.registry.live(), Mutex::new(outcomes));
    let (service, method) = live.method("t.A", "Do").unwrap();
    let send = |_| {
        let (shadow, address) = (host.verifier.0.shadow.get().unwrap(), Address::new("a", "e0"));
        for outcome in outcomes.lock().drain(..) {
            shadow.take(service, &address, Seq(3), method, &command(b""), &Ok(Ok(outcome)));
        }
    };
    host.verifier.shadow(options, send).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_requests_of_forwards_and_timers_are_compared() {
    let (method, payload) = ("Do".to_owned(), Bytes::from_static(b"\x0a\x03ada"));
    let timer = Timer {
        due: Due::AfterMs(1),
        every_ms: None,
        method: method.clone(),
        payload: payload.clone(),
    };
    let timers = vec![TimerChange { name: "bell".into(), timer: Some(timer) }];
    let call =
        Call { service: "t.A".into(), method, payload: payload.clone(), metadata: Vec::new() };
    let report = shadowed(vec![outcome(Answer::Forward(call), timers)]).await;
    let differences = report.methods.values().flat_map(|tally| &tally.differences);
    let with_request = differences
        .filter(|it| matches!(&it.old, Some(ShownPart::Message(_, it)) if it.data == payload));
    let parts: Vec<_> = with_request.map(|it| &it.part).collect();
    assert_eq!(parts, ["reply, forwarded to t.A/Do", "timer bell, its command"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_without_room_is_left_out_and_the_next_one_is_compared() {
    let reply = |bytes| outcome(Answer::Reply(vec![0; bytes].into()), Vec::new());
    let report = shadowed(vec![reply(SHADOW_QUEUED_BYTES_MAX + MIB), reply(0)]).await;
    assert_eq!((report.left_out, report.compared), (1, 1));
}
