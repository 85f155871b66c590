//! The consumers and views, and the target of effects.

use std::time::Duration;

use stead_sdk::{Action, Change, Context, Deleted, Deletion, Events, Outcome, View, reject};

use crate::api::{Audit, LateAudit, LedgersClient, Row, Sink, Steps, Text, Written};
use crate::entities::Event;
use crate::variant::is;

/// An indexed field is short.
const COPY_CHARACTERS: usize = 100;

#[derive(Default)]
pub struct Clerk;

impl Action for Clerk {}

impl Sink for Clerk {
    fn refuse(&self, _: &mut Context<Self>, _: Text) -> Outcome<Self, ()> {
        reject!(Unavailable, "it takes nothing");
    }

    fn hold(&self, ctx: &mut Context<Self>, _: Text) -> Outcome<Self, ()> {
        // The rejection for a deadline would count as a delivery.
        let _ = ctx.sleep(Duration::from_secs(3_600));
        reject!(Unavailable, "it takes nothing");
    }
}

fn copy_to_ledger(ctx: &mut Context<Clerk>, text: &str) -> Outcome<Clerk, ()> {
    let id = ctx.metadata().get("ce-subject").unwrap_or_default().to_owned();
    let steps = vec!["need:open;".into(), format!("emit:{text}")];
    ctx.call(LedgersClient::run(Steps { id, steps }))?;
    ctx.reply(())
}

impl Audit for Clerk {
    fn note(&self, ctx: &mut Context<Self>, event: Written) -> Outcome<Self, ()> {
        copy_to_ledger(ctx, &event.text)
    }

    fn forget(&self, ctx: &mut Context<Self>, deletion: Deletion) -> Outcome<Self, ()> {
        copy_to_ledger(ctx, &format!("{:?};", deletion.reason()))
    }
}

impl LateAudit for Clerk {
    fn note(&self, ctx: &mut Context<Self>, _: Written) -> Outcome<Self, ()> {
        ctx.reply(())
    }
}

fn appended(
    id: &str,
    row: Option<Row>,
    Event::Written(written): Event,
    place: &str,
) -> Change<Row> {
    let text = row.unwrap_or_default().text + &written.text;
    let copy = text.chars().take(COPY_CHARACTERS).collect::<String>().replace("in-event", place);
    Change::Update(Row { id: id.into(), text, copy })
}

pub struct Texts;

impl View for Texts {
    type Event = Event;
    type Row = Row;

    fn update(id: &str, row: Option<Row>, event: Event) -> Change<Row> {
        appended(id, row, event, if is("leaner") { "in-new-view" } else { "in-old-view" })
    }
}

pub struct Archive;

impl View for Archive {
    type Event = Event;
    type Row = Row;

    fn update(id: &str, row: Option<Row>, event: Event) -> Change<Row> {
        appended(id, row, event, "in-stopped-view")
    }
}

#[derive(Events)]
pub enum NoteChange {
    Text(Text),
    Deleted(Deleted),
}

pub struct LastNote;

impl View for LastNote {
    type Event = NoteChange;
    type Row = Row;

    fn update(id: &str, _: Option<Row>, change: NoteChange) -> Change<Row> {
        match change {
            NoteChange::Text(Text { text }) => {
                Change::Update(Row { id: id.into(), text, copy: String::new() })
            }
            NoteChange::Deleted(_) => Change::Delete,
        }
    }
}
