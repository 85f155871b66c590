use std::time::Duration;

use super::*;
use crate::service::{Service, serve};
use crate::testing::{Scenario, ValueScenario};
use crate::{Call, EventSourced, NoEvents, Outcome, Value, reject};

const JOIN: StreamedMethod<String, String> = StreamedMethod::new("test.Rooms", "Join");
const WATCH: StreamedMethod<String, String> = StreamedMethod::new("test.Rooms", "Watch");

#[derive(Default)]
struct Room;

impl From<()> for Room {
    fn from((): ()) -> Self {
        Self
    }
}

impl Value for Room {
    type State = ();
}

impl EventSourced for Room {
    type Event = NoEvents;
    type Snapshot = ();

    fn apply(&mut self, _: NoEvents) {}
}

fn join(
    state: &Room,
    ctx: &mut Context<Room>,
    turn: ConnectionTurn<String>,
) -> Outcome<Room, String> {
    let room = ctx.connections(JOIN);
    let id = ctx.connection_id();
    match turn {
        ConnectionTurn::Opened(name) => room.attach(&id, &name),
        ConnectionTurn::Message(order) => return obey(state, ctx, order),
        ConnectionTurn::Closed => {
            let name: String = room.attachment(&id)?;
            room.broadcast(&format!("{name} left {}", room.list().len()));
        }
    }
    ctx.send_nothing()
}

fn obey(_: &Room, ctx: &mut Context<Room>, order: String) -> Outcome<Room, String> {
    let room = ctx.connections(JOIN);
    room.broadcast(&order);
    match order.as_str() {
        "reject" => reject!(Aborted, "as ordered"),
        "kick" => room.close_with("a", Code::PermissionDenied, "as ordered"),
        "whisper" => room.send("c", &order),
        "delete" => ctx.delete(),
        "later" => {
            let kick = Call::<String>::new("test.Rooms", "Obey", &"kick".to_owned());
            ctx.timer("kick").after(Duration::from_secs(1)).command(kick);
        }
        _ => {}
    }
    ctx.reply(ctx.caller().unwrap_or_default().to_owned())
}

fn room() -> Scenario<Room> {
    Scenario::<Room>::new("lobby")
        .with_metadata([("stead-claim-sub", "ada")])
        .when_opened("a", JOIN, join, "Ada".into())
        .and()
        .with_metadata([])
        .when_opened("b", JOIN, join, "Bob".into())
        .and()
}

fn texts<const N: usize>(texts: [&str; N]) -> [String; N] {
    texts.map(String::from)
}

#[test]
fn a_reply_follows_the_messages_of_its_turn_which_has_the_claims_of_the_opening() {
    room()
        .when_sent("a", join, "hello".into())
        .then_received("a", texts(["hello", "ada"]))
        .and()
        .when_closed("a", join)
        .then_disconnected("a", None)
        .then_received("b", texts(["hello", "Ada left 1"]));
}

#[test]
fn a_rejected_message_sends_nothing_and_is_followed_by_the_close() {
    room()
        .when_sent("a", join, "reject".into())
        .then_disconnected("a", Some(Code::Aborted))
        .then_received("b", texts(["Ada left 1"]));
}

#[test]
fn a_rejected_opening_and_a_deletion_have_no_closing_turn() {
    ValueScenario::<Room>::new("lobby")
        .when_opened("a", JOIN, join, "Ada".into())
        .and()
        .when_opened("b", JOIN, join, "x".repeat(3_000))
        .then_disconnected("b", Some(Code::ResourceExhausted))
        .and()
        .when(obey, "delete".into())
        .then_received("a", texts(["delete"]))
        .then_disconnected("a", Some(Code::NotFound));
}

#[derive(Clone, PartialEq, Message)]
struct Input {
    #[prost(message, optional, tag = "1")]
    seat: Option<Seat>,
    #[prost(string, tag = "2")]
    user: String,
}

#[derive(Clone, PartialEq, Message)]
struct Seat {
    #[prost(uint32, tag = "1")]
    room: u32,
    #[prost(uint32, tag = "2")]
    row: u32,
}

fn input(room: u32, row: u32, user: &str) -> Input {
    Input { seat: Some(Seat { room, row }), user: user.into() }
}

fn echo(_: &Room, ctx: &mut Context<Room>, turn: ConnectionTurn<Input>) -> Outcome<Room, Input> {
    let ConnectionTurn::Message(message) = turn else { return ctx.send_nothing() };
    ctx.reply(message)
}

fn seated() -> Scenario<Room> {
    let method = StreamedMethod::new("test.Rooms", "Echo").with_lasting_fields(&[&[1, 1]], &[&[2]]);
    Scenario::<Room>::new("7").when_opened("a", method, echo, input(7, 1, "ada")).and()
}

#[test]
fn a_later_message_gets_the_nested_key_and_the_checked_fields_of_the_opening() {
    seated()
        .when_sent("a", echo, Input::default())
        .and()
        .when_sent("a", echo, input(0, 2, ""))
        .then_received("a", [input(7, 0, "ada"), input(7, 2, "ada")]);
}

#[test]
#[should_panic(expected = "names another entity")]
fn a_later_message_cannot_name_another_entity() {
    seated().when_sent("a", echo, input(8, 0, "")).then_disconnected("a", None);
}

#[test]
fn a_timer_reaches_the_connections() {
    let service = Service::<Room> {
        name: "test.Rooms",
        descriptors: &[],
        dispatch: |state, ctx, _, payload| serve(state, ctx, payload, "Text", obey),
    };
    let mut scenario =
        room().when(obey, "later".into()).and().advance(service, Duration::from_secs(1));
    assert_eq!(scenario.received::<String>("b"), ["later", "kick", "Ada left 1"]);
}

#[test]
fn a_connection_of_another_method_gets_nothing() {
    let scenario = room().when_opened("c", WATCH, join, String::new()).and();
    scenario.when(obey, "whisper".into()).then_received("c", texts([]));
}
