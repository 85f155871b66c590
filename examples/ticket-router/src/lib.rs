//! Routes support tickets: the module in `embedder` turns a text into a vector, and an entity learns which vectors
//! belong to which team.

mod embedder {
    stead_sdk::include_proto!("com.example.embedder");
}

mod api {
    stead_sdk::include_proto!("com.example.router");
}

mod inbox;

use api::{
    Correction, EmbeddedCorrection, EmbeddedTicket, Inboxes, InboxesClient, Prediction, Score,
    Ticket, Tickets,
};
use embedder::{EmbedderClient, Text};
use inbox::Inbox;
use stead_sdk::{Action, Context, Outcome};

/// Has texts embedded before they reach their inbox, so that no inbox waits for the pretrained model.
#[derive(Default)]
pub struct Router;

impl Action for Router {}

impl Tickets for Router {
    // sample: route
    fn route(&self, ctx: &mut Context<Self>, ticket: Ticket) -> Outcome<Self, Prediction> {
        let Ticket { inbox, text, truncate } = ticket;
        let embedding = ctx.call(EmbedderClient::embed(Text { text, truncate }))?;
        ctx.forward(InboxesClient::predict(EmbeddedTicket { inbox, embedding: Some(embedding) }))
    }
    // sample: end

    fn correct(&self, ctx: &mut Context<Self>, correction: Correction) -> Outcome<Self, Score> {
        let Correction { inbox, text, truncate, team } = correction;
        let embedding = ctx.call(EmbedderClient::embed(Text { text, truncate }))?;
        let embedded = EmbeddedCorrection { inbox, embedding: Some(embedding), team };
        // With the client's idempotency key, the inbox does not learn a retried correction twice.
        ctx.forward(InboxesClient::learn(embedded).with_idempotency_key(ctx.command_id()))
    }
}

stead_sdk::export! {
    action Router: Tickets;
    Inbox: Inboxes, journal = "ticket-inbox";
}

#[cfg(test)]
mod tests;
