//! Rooms that do as they are told, and note each opening and close.

use std::time::Duration;

use stead_sdk::web::{Handler, Request, Responded};
use stead_sdk::{
    Action, Call, Claims, Code, ConnectionTurn, Connections, Context, EventSourced, Events,
    Outcome, Rejection, StreamedMethod, Value, reject,
};

use api::{InnerRoomsClient, Input, Notes, Output, Status};

mod api {
    stead_sdk::include_proto!("rooms.v1");
}

#[derive(Default)]
struct Room(Notes);

#[derive(Events)]
enum Event {
    Noted(Notes),
}

impl EventSourced for Room {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, Event::Noted(notes): Event) {
        self.0.lines.extend(notes.lines);
    }
}

impl Value for Notes {
    type State = Self;
}

/// The code of all services.
trait AnyRoom: Sized + 'static {
    fn lines(&self) -> Vec<String>;
    fn note(&self, ctx: &mut Context<Self>, line: String);

    fn turn(
        &self,
        ctx: &mut Context<Self>,
        service: &'static str,
        turn: ConnectionTurn<Input>,
    ) -> Outcome<Self, Output> {
        let room = connections(ctx, service);
        let id = ctx.connection_id();
        let input = match turn {
            ConnectionTurn::Opened(input) => {
                room.attach(&id, &input.name);
                self.note(ctx, format!("opened {}", input.name));
                input
            }
            ConnectionTurn::Message(input) => input,
            ConnectionTurn::Closed => {
                let name: String = room.attachment(&id)?;
                assert_ne!(name, "crasher", "as its name says");
                if name == "refuser" {
                    reject!(FailedPrecondition, "as its name says");
                }
                if name == "deleter" {
                    ctx.delete();
                    return ctx.send_nothing();
                }
                if name == "claimant" {
                    let caller = ctx.caller().unwrap_or_default().to_owned();
                    self.note(ctx, format!("claimed {caller}"));
                }
                self.note(ctx, format!("closed {name}"));
                return ctx.send_nothing();
            }
        };
        match self.obey(ctx, service, input)? {
            Some(text) => ctx.reply(Output { text }),
            None => ctx.send_nothing(),
        }
    }

    fn command(
        &self,
        ctx: &mut Context<Self>,
        service: &'static str,
        input: Input,
    ) -> Outcome<Self, Status> {
        self.obey(ctx, service, input)?;
        let names = names(&connections(ctx, service))?;
        ctx.reply_with(|state| Status { names, lines: state.lines() })
    }

    /// Returns the reply to a connection.
    fn obey(
        &self,
        ctx: &mut Context<Self>,
        service: &'static str,
        input: Input,
    ) -> Result<Option<String>, Rejection> {
        let room = connections(ctx, service);
        let output = Output { text: input.text.clone() };
        match input.order.as_str() {
            "" => {}
            "echo" => return Ok(Some(input.text)),
            "who" => return Ok(Some(names(&room)?.join(" "))),
            "caller" => return Ok(Some(ctx.caller().unwrap_or_default().into())),
            "fields" => return Ok(Some(format!("{} {}", input.room, input.name))),
            "shout" => (0..input.count.max(1)).for_each(|_| room.broadcast(&output)),
            "others" => room.broadcast_except(&[&ctx.connection_id()], &output),
            "say" => {
                room.broadcast(&output);
                self.note(ctx, input.text);
            }
            "tell" => room.send(&id_of(&room, &input.to)?, &output),
            "tell-id" => room.send(&input.to, &output),
            "except-id" => room.broadcast_except(&[&input.to], &output),
            "rename" => room.attach(&id_of(&room, &input.to)?, &input.text),
            "close" => room.close(&id_of(&room, &input.to)?),
            "kick" => {
                room.close_with(&id_of(&room, &input.to)?, Code::PermissionDenied, &input.text)
            }
            "later" => {
                let delay = Duration::from_millis(input.count.into());
                let shout = Input { order: "shout".into(), count: 1, ..input };
                ctx.timer("later").after(delay).command(Call::<Status>::new(service, "Do", &shout));
            }
            // The room `to` shouts too, and then gets the text as its order.
            "together" => {
                room.broadcast(&output);
                for order in ["shout", input.text.as_str()] {
                    let other =
                        Input { room: input.to.clone(), order: order.into(), ..input.clone() };
                    ctx.together(Call::<Status>::new(service, "Do", &other));
                }
            }
            "expire" => ctx.expire_after(Duration::from_millis(input.count.into())),
            "delete" => ctx.delete(),
            "erase" => ctx.erase(),
            "crash" => panic!("as ordered"),
            other => {
                room.broadcast(&output);
                reject!(FailedPrecondition, "the room refuses to {other}");
            }
        }
        Ok(None)
    }
}

fn connections<E: 'static>(ctx: &Context<E>, service: &'static str) -> Connections<Output> {
    ctx.connections(StreamedMethod::<Input, Output>::new(service, "Join"))
}

fn names(room: &Connections<Output>) -> Result<Vec<String>, Rejection> {
    room.list().iter().map(|connection| connection.attachment::<String>()).collect()
}

fn id_of(room: &Connections<Output>, name: &str) -> Result<String, Rejection> {
    for connection in room.list() {
        if connection.attachment::<String>()? == name {
            return Ok(connection.id);
        }
    }
    Err(Rejection::new(Code::NotFound, format!("{name} is not here")))
}

impl AnyRoom for Room {
    fn lines(&self) -> Vec<String> {
        self.0.lines.clone()
    }

    fn note(&self, ctx: &mut Context<Self>, line: String) {
        ctx.emit(Notes { lines: vec![line] });
    }
}

impl AnyRoom for Notes {
    fn lines(&self) -> Vec<String> {
        self.lines.clone()
    }

    fn note(&self, ctx: &mut Context<Self>, line: String) {
        let mut notes = self.clone();
        notes.lines.push(line);
        ctx.update(notes);
    }
}

impl api::Rooms for Room {
    fn join(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Input>) -> Outcome<Self, Output> {
        self.turn(ctx, "rooms.v1.Rooms", turn)
    }

    fn r#do(&self, ctx: &mut Context<Self>, input: Input) -> Outcome<Self, Status> {
        self.command(ctx, "rooms.v1.Rooms", input)
    }

    fn get(&self, ctx: &mut Context<Self>, input: Input) -> Outcome<Self, Notes> {
        if let Some(line) = self.obey(ctx, "rooms.v1.Rooms", input)? {
            return ctx.reply(Notes { lines: vec![line] });
        }
        ctx.reply(self.0.clone())
    }
}

impl api::ValueRooms for Notes {
    fn join(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Input>) -> Outcome<Self, Output> {
        self.turn(ctx, "rooms.v1.ValueRooms", turn)
    }

    fn r#do(&self, ctx: &mut Context<Self>, input: Input) -> Outcome<Self, Status> {
        self.command(ctx, "rooms.v1.ValueRooms", input)
    }
}

impl api::InnerRooms for Room {
    fn join(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Input>) -> Outcome<Self, Output> {
        self.turn(ctx, "rooms.v1.InnerRooms", turn)
    }

    fn r#do(&self, ctx: &mut Context<Self>, input: Input) -> Outcome<Self, Status> {
        self.command(ctx, "rooms.v1.InnerRooms", input)
    }

    fn get(&self, ctx: &mut Context<Self>, _: Input) -> Outcome<Self, Notes> {
        ctx.reply(self.0.clone())
    }
}

impl api::GuardedRooms for Room {
    fn join(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Input>) -> Outcome<Self, Output> {
        self.turn(ctx, "rooms.v1.GuardedRooms", turn)
    }

    fn paced(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Input>) -> Outcome<Self, Output> {
        self.turn(ctx, "rooms.v1.GuardedRooms", turn)
    }
}

/// Serves `/door/METHOD/ROOM/NAME`, and believes that each cookie is a claim.
#[derive(Default)]
struct Door;

impl Action for Door {}

impl Handler for Door {
    fn handle(&self, ctx: &mut Context<Self>, request: Request) -> Responded<Self> {
        let cookies = request.headers().get("cookie").and_then(|value| value.to_str().ok());
        let mut user = Claims::default();
        for cookie in cookies.unwrap_or_default().split("; ") {
            if let Some((name, value)) = cookie.split_once('=') {
                user = user.with(name, value);
            }
        }
        let parts: Vec<&str> = request.uri().path().split('/').collect();
        let [_, _, method, room, name] = parts[..] else {
            reject!(NotFound, "there is no such door");
        };
        let input = Input { room: room.into(), name: name.into(), ..Input::default() };
        let mut response = match method {
            "join" => ctx.hand_over(user, InnerRoomsClient::JOIN, input)?,
            "watch" => ctx.hand_over(user, InnerRoomsClient::WATCH, input)?,
            _ => ctx.hand_over(
                user,
                StreamedMethod::<Input, Notes>::new("rooms.v1.InnerRooms", "Get"),
                input,
            )?,
        };
        response.headers_mut().insert("set-cookie", "seen=1".parse().expect("a header"));
        if let Some(status) = request.headers().get("x-status") {
            *response.status_mut() = status.as_bytes().try_into().expect("a status");
        }
        Ok(response)
    }
}

stead_sdk::export! {
    Room: api::Rooms, journal = "room";
    value Notes: api::ValueRooms, journal = "value-room";
    Room: api::InnerRooms, journal = "inner-room";
    Room: api::GuardedRooms, journal = "guarded-room";
    http Door, prefix = "/door";
}
