//! The actions, which pass pieces on to their targets.

use stead_sdk::{Action, Context, Outcome};

use crate::api::{Audits, Piece, Readers, Senders, SourcesClient};

#[derive(Default)]
pub struct Courier;

impl Action for Courier {}

impl Senders for Courier {
    fn post(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        if piece.way == "erasing action" {
            ctx.call(SourcesClient::erase(piece.clone()))?;
        }
        ctx.effect(piece.call_of_target());
        ctx.reply(())
    }
}

impl Readers for Courier {
    fn read(&self, ctx: &mut Context<Self>, piece: Piece) -> Outcome<Self, ()> {
        let call = piece.call_of_target().with_idempotency_key(ctx.command_id());
        // Only a forward waits for a rate without failing the event.
        if piece.is_paced {
            return ctx.forward(call);
        }
        ctx.call(call)?;
        ctx.reply(())
    }
}

impl Audits for Courier {
    fn note(&self, ctx: &mut Context<Self>, _: Piece) -> Outcome<Self, ()> {
        ctx.reply(())
    }
}
