//! The entities that cause work, and those that count it.

use std::time::Duration;

use stead_sdk::{Context, EventSourced, Events, Outcome, Value, reject};

use crate::api::{AuditsClient, ListenersClient, SendersClient};
use crate::api::{Logs, Piece, Sinks, Sources, Tally, Time};
use crate::is_variant;

#[derive(Default)]
pub struct Counter(u32);

impl From<Tally> for Counter {
    fn from(tally: Tally) -> Self {
        Self(tally.pieces)
    }
}

impl Value for Counter {
    type State = Tally;
}

impl Sources for Counter {
    fn cause(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        ctx.update(Tally { pieces: self.0 + 1 });
        let for_target = piece.addressed("target");
        match piece.way.as_str() {
            "effect" => ctx.effect(piece.call_of_target()),
            "start" => ctx.effect(ListenersClient::start(for_target)),
            "signal" if piece.is_paced => ctx.effect(ListenersClient::nudge_paced(for_target)),
            "signal" => ctx.effect(ListenersClient::nudge(for_target)),
            "action" | "erasing action" => return ctx.forward(SendersClient::post(piece.clone())),
            other => panic!("there is no way {other}"),
        }
        ctx.reply(())
    }

    fn erase(&self, ctx: &mut Context<Self>, _: Piece) -> Outcome<Self, ()> {
        ctx.erase();
        ctx.reply(())
    }

    fn now(&self, ctx: &mut Context<Self>, _: Piece) -> Outcome<Self, Time> {
        ctx.reply(Time { now_ms: ctx.now_ms() })
    }
}

impl Sinks for Counter {
    fn open(&self, ctx: &mut Context<Self>, _: Piece) -> Outcome<Self, ()> {
        ctx.update(Tally { pieces: self.0 });
        ctx.reply(())
    }

    fn get(&self, ctx: &mut Context<Self>, _: Piece) -> Outcome<Self, Tally> {
        ctx.reply(Tally { pieces: self.0 })
    }

    fn remind(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        ctx.timer("piece").after(Duration::from_millis(1)).command(piece.call_of_target());
        ctx.reply(())
    }

    fn take(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        if piece.is_forwarded {
            ctx.update(Tally { pieces: self.0 + 1 });
            return ctx.forward(piece.call_of_sequel());
        }
        if ctx.now_ms() < piece.held_until_ms {
            stead_sdk::println!("held back: {}", piece.id);
            reject!(Unavailable, "not yet");
        }
        ctx.update(Tally { pieces: self.0 + u32::from(!piece.is_obstacle) });
        if is_variant("newer") {
            return ctx.forward(AuditsClient::note(piece));
        }
        ctx.reply(())
    }

    fn take_paced(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        Sinks::take(self, ctx, piece)
    }

    fn import_paced(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        Sinks::take(self, ctx, piece)
    }

    fn receive(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        Sinks::take(self, ctx, piece)
    }

    fn receive_paced(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        Sinks::take(self, ctx, piece)
    }
}

#[derive(Default)]
pub struct Log;

#[derive(Events)]
pub enum Event {
    Piece(Piece),
}

impl EventSourced for Log {
    type Event = Event;
    type Snapshot = Tally;

    fn apply(&mut self, Event::Piece(_piece): Event) {}
}

impl Logs for Log {
    fn append(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        ctx.emit(piece);
        ctx.reply(())
    }
}
