use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use stead_common::{Message, Seq};
use stead_journal::{StoredTimer, TimerUpdate};
use stead_proto::stream::v1::{Inherited, Stream};
use stead_wasm::{Call, Due, StateChange};

fn outcome() -> Outcome {
    Outcome {
        answer: Answer::None,
        effects: Vec::new(),
        events: Vec::new(),
        state_change: StateChange::None,
        timers: Vec::new(),
        together: None,
        connection_calls: None,
    }
}

fn events(count: usize) -> Outcome {
    Outcome { events: vec![Message::new("t.Happened", "x"); count], ..outcome() }
}

fn before(kind: Kind, seq: u64) -> Before<'static> {
    Before {
        kind,
        seq: Seq(seq),
        is_new: seq == 0,
        snapshot_every: 5,
        history: 3,
        now_ms: 1_000,
        has_method: &|method| method == "Ring",
    }
}

fn call(metadata: &[(&str, &str)]) -> Call {
    let entry = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    Call {
        service: "s".into(),
        method: "m".into(),
        payload: Bytes::new(),
        metadata: metadata.iter().map(entry).collect(),
    }
}

fn effect(metadata: &[(&str, &str)]) -> Outcome {
    let effect = stead_wasm::Effect { call: call(metadata), synchronous: false };
    Outcome { effects: vec![effect], ..outcome() }
}

fn timer(name: &str, due: Due, method: &str) -> stead_wasm::TimerChange {
    let timer =
        stead_wasm::Timer { due, every_ms: None, method: method.into(), payload: Bytes::new() };
    stead_wasm::TimerChange { name: name.into(), timer: Some(timer) }
}

fn decided(outcome: Outcome, kind: Kind, seq: u64) -> Decision {
    decide(outcome, &before(kind, seq)).expect("no violation")
}

fn violation(outcome: Outcome, kind: Kind) -> Violation {
    decide(outcome, &before(kind, 0)).expect_err("a violation")
}

#[test]
fn a_snapshot_is_due_when_a_multiple_is_reached_or_passed() {
    let due = |seq, count| decided(events(count), Kind::EventSourced, seq).snapshot_due;
    assert!(!due(0, 4));
    assert!(due(0, 5));
    assert!(due(4, 1));
    assert!(due(3, 14));
    assert!(!due(5, 4));
    assert!(!due(5, 0));
}

#[test]
fn events_advance_the_sequence_number() {
    assert_eq!(decided(events(3), Kind::Workflow, 7).seq, Seq(10));
}

#[test]
fn an_update_is_one_event_and_the_journal_forgets_now_and_then() {
    let update =
        || Outcome { state_change: StateChange::Update(Message::new("t.State", "x")), ..outcome() };
    let first = decided(update(), Kind::Value, 0);
    assert_eq!((first.seq, first.forget_before), (Seq(1), None));
    assert_eq!(first.events, [Message::new("t.State", "x")]);
    let sixteenth = decided(update(), Kind::Value, 15);
    assert_eq!((sixteenth.seq, sixteenth.forget_before), (Seq(16), Some(Seq(14))));
    let mut long = before(Kind::Value, 15);
    long.history = 1_000;
    assert_eq!(decide(update(), &long).expect("no violation").forget_before, None);
}

#[test]
fn a_deletion_is_an_event_unless_there_was_never_a_state() {
    let delete = || Outcome { state_change: StateChange::Delete, ..outcome() };
    assert_eq!(decided(delete(), Kind::Value, 0).events, []);
    let deleted = decided(delete(), Kind::Value, 4);
    assert_eq!(deleted.seq, Seq(5));
    assert_eq!(value::state(&deleted.events[0]), None);
}

#[test]
fn kinds_keep_to_what_is_theirs() {
    let delete = || Outcome { state_change: StateChange::Delete, ..outcome() };
    let update =
        Outcome { state_change: StateChange::Update(Message::new("t.State", "")), ..outcome() };
    assert_eq!(violation(update, Kind::EventSourced), Violation::StateChange);
    assert_eq!(violation(delete(), Kind::Workflow), Violation::StateChange);
    assert_eq!(violation(events(1), Kind::Value), Violation::Event);
    for name in [value::DELETED, "stead.history.v1.Forked"] {
        let reserved = StateChange::Update(Message::new(name, ""));
        let reserved = Outcome { state_change: reserved, ..outcome() };
        assert_eq!(violation(reserved, Kind::Value), Violation::ReservedType { name: name.into() });
    }
    let name = "stead.history.v1.Restored";
    let reserved = Outcome { events: vec![Message::new(name, "")], ..outcome() };
    let expected = Violation::ReservedType { name: name.into() };
    assert_eq!(violation(reserved, Kind::EventSourced), expected);
    let asks = || effect(&[("stead-result-to", "t")]);
    for kind in [Kind::EventSourced, Kind::Value] {
        assert!(matches!(violation(asks(), kind), Violation::OptionNotAllowed { .. }));
    }
    let asked = decided(asks(), Kind::Workflow, 0).effects.remove(0);
    assert_eq!((asked.call.result_to.as_deref(), asked.call.metadata.len()), (Some("t"), 0));
}

#[test]
fn options_of_calls_are_read_and_only_the_key_stays() {
    let options = [
        ("stead-timeout-ms", "250"),
        ("x", "y"),
        ("stead-result-to", "t"),
        ("stead-idempotency-key", "2"),
    ];
    let effect = decided(effect(&options), Kind::Workflow, 0).effects.remove(0);
    assert_eq!((effect.call.timeout_ms, effect.call.result_to.as_deref()), (250, Some("t")));
    let metadata = [("x", "y"), ("stead-idempotency-key", "2")];
    assert_eq!(effect.call.metadata, call(&metadata).metadata);
}

#[test]
fn any_effect_and_any_forward_may_have_a_key() {
    let key = [("stead-idempotency-key", "k")];
    let asked = decided(effect(&key), Kind::EventSourced, 0).effects.remove(0);
    assert_eq!(asked.call.metadata, call(&key).metadata);
    let forward = Outcome { answer: Answer::Forward(call(&key)), ..outcome() };
    let Answer::Forward(kept) = decided(forward, Kind::Value, 0).answer else {
        panic!("a forward");
    };
    assert_eq!(kept.metadata, [("stead-idempotency-key".to_owned(), "k".to_owned())]);
}

#[test]
fn malformed_options_are_violations() {
    let long = "t".repeat(257);
    for option in [
        ("stead-timeout-ms", "0"),
        ("stead-timeout-ms", "soon"),
        ("stead-timeout-ms", "99999999999999"),
        ("stead-result-to", ""),
        ("stead-result-to", &long),
    ] {
        let violation = violation(effect(&[option]), Kind::Workflow);
        assert!(matches!(violation, Violation::OptionMalformed { .. }), "{option:?}");
    }
    let forward = Answer::Forward(call(&[("stead-timeout-ms", "1")]));
    let forward = Outcome { answer: forward, ..outcome() };
    assert!(matches!(
        violation(forward, Kind::EventSourced),
        Violation::OptionNotAllowed { only_for: "effects", .. }
    ));
}

#[test]
fn of_a_timer_that_is_changed_twice_the_last_change_counts() {
    let cancel = stead_wasm::TimerChange { name: "b".into(), timer: None };
    let timers = vec![
        timer("a", Due::AfterMs(5), "Ring"),
        cancel,
        timer("b", Due::AtMs(7), "Ring"),
        stead_wasm::TimerChange { name: "a".into(), timer: None },
    ];
    let decision = decided(Outcome { timers, ..outcome() }, Kind::EventSourced, 0);
    let due = |change: &TimerUpdate| change.set.as_ref().map(|set| set.due_ms);
    let told: Vec<_> = decision.timers.iter().map(|c| (c.name.as_str(), due(c))).collect();
    assert_eq!(told, [("b", Some(7)), ("a", None)]);
    assert!(decision.changes_something());
}

#[test]
fn a_timer_needs_a_method_of_its_service() {
    let with = |timer| Outcome { timers: vec![timer], ..outcome() };
    let unknown = with(timer("a", Due::AfterMs(5), "Sing"));
    let method = "Sing".to_owned();
    assert_eq!(violation(unknown, Kind::Value), Violation::TimerMethod { method });
    let decision = decided(with(timer("a", Due::AfterMs(u64::MAX), "Ring")), Kind::Value, 0);
    let far = decision.timers[0].set.as_ref().expect("set").due_ms;
    assert_eq!(far, crate::limits::TIMER_DUE_MS_MAX);
}

#[test]
fn a_repeating_timer_returns_to_its_times_after_failures_and_after_the_clock_was_set_back() {
    let every = stead_wasm::Timer {
        due: Due::AfterMs(10_000),
        every_ms: Some(10_000),
        method: "Ring".into(),
        payload: Default::default(),
    };
    let timer = stead_wasm::TimerChange { name: "a".into(), timer: Some(every) };
    let decision = decided(Outcome { timers: vec![timer], ..outcome() }, Kind::Value, 0);
    let set = decision.timers[0].set.clone().expect("set");
    let (start, put_off) = (set.due_ms - 10_000, StoredTimer { due_ms: set.due_ms + 777, ..set });
    let next = |now_ms| timer::repeated(&put_off, 10_000, now_ms).due_ms;
    assert_eq!(next(put_off.due_ms), start + 20_000);
    assert_eq!(next(start.saturating_sub(500)), start.saturating_sub(500) + 10_000);
}

proptest! {
    #[test]
    fn a_repeating_timer_is_due_at_the_first_of_its_times_that_is_to_come(
        due in 0_u64..1_000_000, every in 1_u64..10_000, now in 0_u64..2_000_000,
    ) {
        let next = timer::again(due, every, now);
        prop_assert!(next > due && (next - due).is_multiple_of(every));
        prop_assert!(next > now);
        prop_assert!(next - every <= now.max(due));
    }
}

#[test]
fn only_a_write_to_a_durable_stream_can_forward() {
    let mut forward = Decision { answer: Answer::Forward(call(&[])), ..Decision::nothing(Seq(3)) };
    assert!(durable_stream::name_newest_event(&mut forward, true).is_err());
    assert!(durable_stream::name_newest_event(&mut forward, false).is_ok());
    assert!(matches!(forward.answer, Answer::Forward(_)));
    assert!(durable_stream::name_newest_event(&mut Decision::nothing(Seq(3)), true).is_ok());
}

#[test]
fn a_trim_moves_the_beginning_of_a_stream_but_not_the_events_of_a_fork() {
    for (inherited, first_event) in [(Vec::new(), 9), (vec![Inherited::default()], 4)] {
        let stream = Stream { inherited, ..Stream::default() };
        let mut answer = Answer::Reply(prost::Message::encode_to_vec(&stream).into());
        durable_stream::name_first_event(&mut answer, Seq(3), Seq(9));
        let Answer::Reply(reply) = answer else { panic!("the reply is gone") };
        let named: Stream = prost::Message::decode(reply).unwrap();
        assert_eq!(named.first_event, first_event);
    }
}

fn with_calendars(
    methods: &[&str],
    due: Due,
    every_ms: Option<u64>,
) -> Result<Decision, Violation> {
    let change = |method: &&str| stead_wasm::TimerChange {
        name: "t".into(),
        timer: Some(stead_wasm::Timer {
            due,
            every_ms,
            method: (*method).into(),
            payload: Bytes::new(),
        }),
    };
    let timers = methods.iter().map(change).collect();
    decide(Outcome { timers, ..outcome() }, &before(Kind::Value, 1))
}

#[test]
fn a_timer_with_a_calendar_is_due_at_its_first_time_after_the_start() {
    const HOUR_MS: u64 = 3_600_000;
    let far_ms = 1_000_000 * HOUR_MS;
    for (due, due_ms) in [
        (Due::AfterMs(0), HOUR_MS),
        (Due::AtMs(0), HOUR_MS),
        (Due::AfterMs(HOUR_MS), 2 * HOUR_MS),
        (Due::AtMs(far_ms), far_ms + HOUR_MS),
    ] {
        let mut decision = with_calendars(&["Ring|0  * * * *|"], due, None).unwrap();
        let set = decision.timers.remove(0).set.unwrap();
        assert_eq!((set.due_ms, set.method.as_str()), (due_ms, "Ring"));
        let calendar = set.calendar.as_ref().unwrap();
        assert_eq!([&calendar.expression, &calendar.zone], ["0 * * * *", "UTC"]);
        let put_off = StoredTimer { due_ms: due_ms + 200, ..set };
        assert_eq!(timer::scheduled_ms(&put_off), due_ms);
        // The next time has passed too.
        let next = timer::next_of_calendar(&put_off, due_ms, due_ms + HOUR_MS + 1).unwrap();
        assert_eq!(timer::scheduled_ms(&next), due_ms + HOUR_MS);
    }
}

#[test]
fn a_timer_with_a_bad_calendar_is_refused() {
    for (methods, every_ms, reason) in [
        (&["Ring|0 0 30 2 *|UTC"][..], None, "the timer \"t\", but the cron expression"),
        (&["Ring|@daily|Mars"], None, "the zone \"Mars\" is unknown"),
        (&["Ring|"], None, "must have 5 fields"),
        (&["Rung|@daily|UTC"], None, "the method \"Rung\""),
        (&["Ring|@daily|UTC"], Some(100), "both a calendar and a period"),
        (&["Ring|@daily|UTC"; 65], None, "more than 64 timers"),
    ] {
        let violation = with_calendars(methods, Due::AfterMs(0), every_ms).unwrap_err();
        assert!(violation.to_string().contains(reason), "{violation}");
    }
}
