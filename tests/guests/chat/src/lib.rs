//! Chat rooms that every visitor sees live. The live method has no code here: the host answers it by
//! `GetMessages`, now and after each event.

mod chat {
    stead_sdk::include_proto!("chat");
}

use std::collections::VecDeque;

use chat::{GetRoom, Message, Messages, Say};
use stead_sdk::durable_stream::Stream;
use stead_sdk::{Context, EventSourced, Events, Outcome, reject};

/// Older messages stay in the journal.
const SHOWN_MAX: usize = 100;

#[derive(Default)]
pub struct Room {
    messages: VecDeque<Message>,
}

#[derive(Events)]
pub enum Event {
    Said(Message),
}

impl chat::Room for Room {
    fn say(&self, ctx: &mut Context<Self>, command: Say) -> Outcome<Self, ()> {
        let Say { author, text, .. } = command;
        if author.trim().is_empty() || text.trim().is_empty() {
            reject!(InvalidArgument, "a message needs an author and a text");
        }
        let at_ms = ctx.now_ms();
        ctx.emit(Message { author, text, at_ms });
        ctx.reply(())
    }

    fn get_messages(&self, ctx: &mut Context<Self>, _: GetRoom) -> Outcome<Self, Messages> {
        ctx.reply(Messages { messages: self.messages.iter().cloned().collect() })
    }

    fn read_journal(&self, ctx: &mut Context<Self>, _: GetRoom) -> Outcome<Self, Stream> {
        ctx.reply(Stream::default())
    }
}

impl EventSourced for Room {
    type Event = Event;
    type Snapshot = Messages;

    fn apply(&mut self, Event::Said(message): Event) {
        if self.messages.len() == SHOWN_MAX {
            self.messages.pop_front();
        }
        self.messages.push_back(message);
    }

    fn snapshot(&self) -> Option<Messages> {
        Some(Messages { messages: self.messages.iter().cloned().collect() })
    }

    fn restore(&mut self, snapshot: Messages) -> Result<(), String> {
        self.messages = snapshot.messages.into();
        Ok(())
    }
}

stead_sdk::export! {
    Room: chat::Room, journal = "chat-room";
}
