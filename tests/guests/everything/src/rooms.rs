//! Rooms that send all their connections each word that they store. `+NAME` is an opening, and `-NAME` a close.

use std::time::Duration;

use stead_sdk::{
    Call, ConnectionTurn, Connections, Context, EventSourced, Events, Outcome, Value, reject,
};

use crate::api::{Booths, BoothsClient, Halls, HallsClient, Transcript, Word};

#[derive(Default)]
pub struct Hall(Vec<String>);

#[derive(Events)]
pub enum Event {
    Said(Word),
}

impl EventSourced for Hall {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, Event::Said(said): Event) {
        self.0.push(said.text);
    }
}

impl Value for Transcript {
    type State = Self;
}

trait Room: Sized + 'static {
    fn connections(ctx: &Context<Self>) -> Connections<Word>;
    fn call(word: Word) -> Call<Transcript>;
    fn words(&self) -> Vec<String>;
    fn store(&self, ctx: &mut Context<Self>, word: Word);

    /// A word with `~` is not stored, and one with `!` is rejected.
    fn turn(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Word>) -> Outcome<Self, Word> {
        let room = Self::connections(ctx);
        let id = ctx.connection_id();
        let text = match turn {
            ConnectionTurn::Opened(name) => {
                room.attach(&id, &name.text);
                format!("+{}", name.text)
            }
            ConnectionTurn::Message(word) => word.text,
            ConnectionTurn::Closed => {
                format!("-{}", room.attachment::<String>(&id).unwrap_or_default())
            }
        };
        let word = Word { id: String::new(), text };
        room.broadcast(&word);
        if word.text.ends_with('!') {
            reject!(FailedPrecondition, "as ordered");
        }
        if word.text.ends_with("bye") {
            room.close(&id);
        }
        if !word.text.ends_with('~') {
            self.store(ctx, word);
        }
        ctx.send_nothing()
    }

    /// Responds with the state before the command.
    fn command(&self, ctx: &mut Context<Self>, word: Word) -> Outcome<Self, Transcript> {
        let room = Self::connections(ctx);
        match word.text.as_str() {
            "" => {}
            "delete" => ctx.delete(),
            text if text.starts_with("timer") && ctx.fired_timer().is_none() => {
                ctx.timer(text).after(Duration::from_millis(200)).command(Self::call(word.clone()));
            }
            _ => {
                room.broadcast(&word);
                self.store(ctx, word);
            }
        }
        let mut names = Vec::new();
        for connection in room.list() {
            names.push(connection.attachment::<String>()?);
        }
        ctx.reply(Transcript { words: self.words(), names })
    }
}

impl Room for Hall {
    fn connections(ctx: &Context<Self>) -> Connections<Word> {
        ctx.connections(HallsClient::JOIN)
    }

    fn call(word: Word) -> Call<Transcript> {
        HallsClient::run(word)
    }

    fn words(&self) -> Vec<String> {
        self.0.clone()
    }

    fn store(&self, ctx: &mut Context<Self>, word: Word) {
        ctx.emit(word);
    }
}

impl Halls for Hall {
    fn join(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Word>) -> Outcome<Self, Word> {
        self.turn(ctx, turn)
    }

    fn run(&self, ctx: &mut Context<Self>, word: Word) -> Outcome<Self, Transcript> {
        self.command(ctx, word)
    }
}

impl Room for Transcript {
    fn connections(ctx: &Context<Self>) -> Connections<Word> {
        ctx.connections(BoothsClient::JOIN)
    }

    fn call(word: Word) -> Call<Transcript> {
        BoothsClient::run(word)
    }

    fn words(&self) -> Vec<String> {
        self.words.clone()
    }

    fn store(&self, ctx: &mut Context<Self>, word: Word) {
        let mut state = self.clone();
        state.words.push(word.text);
        ctx.update(state);
    }
}

impl Booths for Transcript {
    fn join(&self, ctx: &mut Context<Self>, turn: ConnectionTurn<Word>) -> Outcome<Self, Word> {
        self.turn(ctx, turn)
    }

    fn run(&self, ctx: &mut Context<Self>, word: Word) -> Outcome<Self, Transcript> {
        self.command(ctx, word)
    }
}
