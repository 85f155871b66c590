//! Deletion, erasure and expiry: what the host is told, and what the test kit makes of it.

use prost::{Message, Name};

use super::*;
use crate::context::Invocation;
use crate::instance::{Command, replicated};
use crate::module::FunctionCode;
use crate::outcome::{Handled, StateChange};
use crate::replicated::{Counter, Place};
use crate::service::{Service, serve};
use crate::testing::{Scenario, ValueScenario};
use crate::{
    Action, Call, Context, Deleted, Deletion, DeletionReason, EncodedMessage, EntityType,
    EventSourced, Events, Outcome, Replicated, Value, reject,
};

const SECOND: Duration = Duration::from_secs(1);

/// A command whose words say what to do. Also event, state, reply, and a function of several kinds.
#[derive(Clone, PartialEq, Message)]
struct Text {
    #[prost(string, tag = "1")]
    text: String,
}

impl Name for Text {
    const NAME: &'static str = "Text";
    const PACKAGE: &'static str = "test";
}

fn text(text: &str) -> Text {
    Text { text: text.into() }
}

#[derive(crate::Events)]
enum Event {
    Written(Text),
}

impl EventSourced for Text {
    type Event = Event;
    type Snapshot = Self;

    fn apply(&mut self, Event::Written(written): Event) {
        self.text += &written.text;
    }
}

impl Value for Text {
    type State = Self;
}

impl Action for Text {}

/// A word without a meaning is written. `timer:WORD` does WORD in two seconds.
fn obey(
    ctx: &mut Context<Text>,
    command: &Text,
    write: fn(&mut Context<Text>, Text),
) -> Outcome<Text, Text> {
    for word in command.text.split_whitespace() {
        match word.split_once(':').unwrap_or((word, "")) {
            ("delete", _) => ctx.delete(),
            ("erase", _) => ctx.erase(),
            ("never", _) => ctx.never_expire(),
            ("expire", seconds) => ctx.expire_after(SECOND * seconds.parse().unwrap()),
            ("timer", then) => {
                let call = Call::<Text>::new("test.Texts", "Do", &text(then));
                ctx.timer(then).after(2 * SECOND).command(call);
            }
            ("cancel", name) => ctx.cancel_timer(name),
            ("reject", _) => reject!(Aborted, "as told"),
            _ => write(ctx, text(word)),
        }
    }
    ctx.reply_with(Text::clone)
}

fn emitting(_: &Text, ctx: &mut Context<Text>, command: Text) -> Outcome<Text, Text> {
    obey(ctx, &command, Context::emit)
}

fn updating(_: &Text, ctx: &mut Context<Text>, command: Text) -> Outcome<Text, Text> {
    obey(ctx, &command, Context::update)
}

fn events() -> Service<Text> {
    Service {
        name: "test.Texts",
        descriptors: &[],
        dispatch: |state, ctx, _, payload| serve(state, ctx, payload, "test.Text", emitting),
    }
}

fn values() -> Service<Text> {
    Service {
        dispatch: |state, ctx, _, payload| serve(state, ctx, payload, "test.Text", updating),
        ..events()
    }
}

fn event_sourced() -> EntityType {
    EntityType::event_sourced(events(), "texts")
}

fn value() -> EntityType {
    EntityType::value(values(), "texts")
}

fn command(words: &str) -> Command {
    let invocation = Invocation { entity_id: "one".into(), ..Invocation::default() };
    Command { method: "Do".into(), payload: text(words).encode_to_vec(), invocation }
}

fn handle(entity_type: EntityType, words: &str) -> Handled {
    let FunctionCode::Entity(create) = entity_type.code else { panic!("it has no entities") };
    create("one").handle(command(words)).unwrap()
}

fn order(method: &'static str, ms: u64) -> TimerChange {
    let timer =
        Timer { due: Due::AfterMs(ms), every_ms: None, method: method.into(), payload: Vec::new() };
    TimerChange { name: String::new(), timer: Some(timer) }
}

#[track_caller]
fn assert_panics<T>(part: &str, run: impl FnOnce() -> T + std::panic::UnwindSafe) {
    let panic = std::panic::catch_unwind(run).err().expect("it panics");
    let message = panic.downcast_ref::<String>().map(String::as_str);
    let message = message.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap();
    assert!(message.contains(part), "{message}");
}

#[test]
fn the_host_gets_a_deletion_and_at_most_one_order() {
    let never = TimerChange { name: String::new(), timer: None };
    for (words, state, expected) in [
        ("", StateChange::None, None),
        ("a delete", StateChange::Delete, None),
        ("expire:1 delete expire:2", StateChange::Delete, None),
        ("a expire:1 erase", StateChange::Delete, Some(order("stead.Erase", 0))),
        ("delete erase delete", StateChange::Delete, Some(order("stead.Erase", 0))),
        ("never expire:1 expire:3", StateChange::None, Some(order("stead.Expire", 3_000))),
        ("expire:1 never", StateChange::None, Some(never)),
    ] {
        for entity_type in [event_sourced(), value()] {
            let handled = handle(entity_type, words);
            assert_eq!((&handled.state, &handled.lifetime.order()), (&state, &expected), "{words}");
        }
    }
}

#[test]
fn events_before_a_deletion_are_stored_and_an_update_after_it_counts() {
    assert_eq!(handle(event_sourced(), "a delete").events, [EncodedMessage::of(&text("a"))]);
    let handled = handle(value(), "expire:1 a delete b");
    assert_eq!(handled.state, StateChange::Update(EncodedMessage::of(&text("b"))));
    assert_eq!(handled.lifetime.order(), Some(order("stead.Expire", 1_000)));
}

#[test]
fn a_command_that_contradicts_itself_or_could_be_misread_crashes() {
    assert_panics("emits an event after", || handle(event_sourced(), "delete a"));
    assert_panics("emits an event after", || handle(event_sourced(), "erase a"));
    assert_panics("after it has erased", || handle(value(), "erase delete a"));
    assert_panics("expire_after is 0 ms", || handle(value(), "expire:0"));
    assert_panics("to 100 years", || handle(value(), "expire:4000000000"));
    assert_panics("name is empty", || handle(value(), "timer:"));
    assert_panics("name is empty", || handle(value(), "cancel:"));
}

#[test]
fn actions_and_replicated_entities_cannot_end_in_these_ways() {
    assert_panics("an action has no entity", || {
        let FunctionCode::Action(create) = EntityType::action(events()).code else { return };
        create()(command("never"));
    });
    assert_panics("delete_forever", || {
        let delete = |_: &Counter, ctx: &mut Context<Counter>, _: &str, _: &[u8]| {
            ctx.delete();
            ctx.reply(Vec::new())
        };
        replicated::handle(&Counter::of(Place::default()), "test.Count", delete, command(""))
    });
}

#[test]
fn settings_have_the_names_and_units_of_the_host() {
    let declared = event_sourced().expire_after(SECOND).purge_after(Duration::ZERO).keep_events(5);
    let expected = [("expire-after-ms", "1000"), ("purge-after-ms", "0"), ("keep-events", "5")];
    assert_eq!(declared.settings, expected.map(|(name, value)| (name, value.to_owned())));
    assert_eq!(event_sourced().keep_for(SECOND).settings, [("keep-for-ms", "1000".to_owned())]);
}

#[test]
fn a_setting_that_the_host_would_refuse_or_misread_is_named() {
    assert_panics("retention is only for: workflow", || value().retention(SECOND));
    assert_panics("test.Texts is of the kind value", || value().keep_events(1));
    assert_panics("keep_for is only for", || value().keep_for(SECOND));
    assert_panics("purge_after is only for", || EntityType::action(events()).purge_after(SECOND));
    assert_panics("keep_events is 0", || event_sourced().keep_events(0));
    assert_panics("choose one", || event_sourced().keep_events(1).keep_for(SECOND));
    assert_panics("choose one", || event_sourced().keep_for(SECOND).keep_events(1));
    assert_panics("expire_after is 0 ms", || value().expire_after(Duration::from_micros(999)));
    assert_panics("to 100 years", || value().purge_after(Duration::MAX));
}

#[test]
fn a_deletion_is_read_with_its_reason_or_without() {
    let any = prost_types::Any {
        type_url: "type.googleapis.com/stead.Deleted".into(),
        value: vec![0x08, 2],
    };
    assert_eq!(any.to_msg::<Deletion>().unwrap().reason(), DeletionReason::Erased);
    assert_eq!(any.to_msg::<Deleted>().unwrap(), Deleted {});
    assert!(Event::from_any(&any).err().unwrap().message.contains("stead_sdk::Deletion"));
}

/// The same tests for the scenarios of both kinds.
macro_rules! scenario_tests {
    ($kind:ident, $scenario:ident, $handler:ident, $service:ident, $given:expr) => {
        mod $kind {
            use super::*;

            type Entity = $scenario<Text>;

            fn new() -> Entity {
                Entity::new("one")
            }

            fn after(entity: Entity, words: &str) -> Entity {
                entity.when($handler, text(words)).and()
            }

            fn pass(entity: Entity, seconds: u32) -> Entity {
                entity.advance($service(), SECOND * seconds)
            }

            #[test]
            fn a_deleted_entity_is_new_and_has_only_the_timers_of_that_command() {
                let entity = after(new(), "a timer:old expire:3");
                let entity = entity.when($handler, text("timer:new delete")).then_deleted().and();
                assert_eq!(entity.state(), &text(""));
                let entity = pass(entity, 60);
                assert_eq!(entity.fired(), ["new"]);
                assert_eq!((entity.state(), entity.expires_at_ms()), (&text("new"), None));
            }

            #[test]
            fn an_erased_entity_is_new_and_has_no_timers() {
                let entity = after(new(), "a timer:old");
                let entity = entity.when($handler, text("b timer:new erase")).then_erased().and();
                let entity = pass(entity, 60);
                assert_eq!((entity.state(), entity.fired()), (&text(""), &[][..]));
            }

            #[test]
            fn a_rejected_command_ends_nothing() {
                let entity = after(after(new(), "a timer:b"), "expire:1 erase reject");
                assert_eq!((entity.state(), entity.expires_at_ms()), (&text("a"), None));
                assert_eq!(pass(entity, 2).fired(), ["b"]);
            }

            #[test]
            fn checks_tell_the_outcomes_apart() {
                let when = |words| new().when($handler, text(words));
                when("expire:1").then_expires_after(SECOND).then_timers([]);
                when("never").then_never_expires();
                assert_panics("Erased", || when("erase").then_deleted());
                assert_panics("Deleted", || when("delete").then_erased());
                assert_panics("did not end", || when("a").then_deleted());
                assert_panics("another expiry", || when("expire:2").then_expires_after(SECOND));
                assert_panics("ended its entity", || when("never delete").then_never_expires());
            }

            #[test]
            fn a_write_renews_an_entity_and_a_read_does_not() {
                let entity = new().with_expire_after(10 * SECOND);
                assert!(!pass(new().with_expire_after(SECOND), 60).expired(), "there is nothing");
                let entity = after(pass(after(entity, "a"), 9), "b");
                let entity = after(pass(entity, 9), "");
                assert_eq!((entity.expired(), entity.expires_at_ms()), (false, Some(19_000)));
                let entity = pass(entity, 1);
                assert_eq!((entity.expired(), entity.state()), (true, &text("")));
                assert!(!pass(entity, 60).expired(), "it expires once");
            }

            #[test]
            fn a_command_replaces_the_time_of_the_type_until_the_entity_ends() {
                let entity = after(new().with_expire_after(SECOND), "a expire:10");
                let entity = after(pass(entity, 5), "b");
                assert_eq!(entity.expires_at_ms(), Some(15_000));
                let entity = after(pass(entity, 5), "expire:10");
                assert_eq!(entity.expires_at_ms(), Some(20_000), "the call alone renews");
                let entity = pass(after(entity, "never"), 90);
                assert_eq!((entity.expired(), entity.expires_at_ms()), (false, None));
                assert_eq!(after(after(entity, "delete"), "c").expires_at_ms(), Some(101_000));
            }

            #[test]
            fn timers_before_the_expiry_renew_the_entity_and_those_after_it_end() {
                let entity = pass(after(new(), "a expire:2 timer:b"), 3);
                assert_eq!(entity.fired(), ["b"]);
                assert_eq!((entity.expired(), entity.expires_at_ms()), (false, Some(4_000)));
                let entity = pass(after(entity, "expire:1 timer:c"), 60);
                assert_eq!((entity.expired(), entity.fired()), (true, &[][..]));
                assert_eq!(after(entity, "d expire:1").expires_at_ms(), Some(64_000));
            }

            #[test]
            fn what_is_given_was_written_when_the_clock_starts() {
                let entity = new().given($given).at_ms(50_000).with_expire_after(2 * SECOND);
                let entity = pass(entity, 1);
                assert!(!entity.expired());
                assert!(pass(entity, 1).expired());
            }
        }
    };
}

scenario_tests!(of_events, Scenario, emitting, events, [text("a")]);
scenario_tests!(of_values, ValueScenario, updating, values, text("a"));
