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
    fn refuse(&self, ctx: &mut Context<Self>, request: Text) -> Outcome<Self, ()> {
        pay(ctx, &request.text)?;
        reject!(Unavailable, "it takes nothing");
    }

    fn hold(&self, ctx: &mut Context<Self>, _: Text) -> Outcome<Self, ()> {
        // The rejection for a deadline would count as a delivery.
        let _ = ctx.sleep(Duration::from_secs(3_600));
        reject!(Unavailable, "it takes nothing");
    }
}

/// For `pay-ID`, writes `paid;` to that ledger with an idempotency key, and then `tried;` without one.
fn pay(ctx: &mut Context<Clerk>, text: &str) -> Result<(), stead_sdk::Rejection> {
    let Some(id) = text.strip_prefix("pay-") else { return Ok(()) };
    let emit = |step: &str| LedgersClient::run(Steps { id: id.into(), steps: vec![step.into()] });
    ctx.call(emit("emit:paid;").with_idempotency_key(id))?;
    ctx.call(emit("emit:tried;"))?;
    Ok(())
}

fn copy_to_ledger(ctx: &mut Context<Clerk>, text: &str) -> Outcome<Clerk, ()> {
    let id = ctx.metadata().get("ce-subject").unwrap_or_default().to_owned();
    let mut steps = vec!["need:open;".into(), format!("emit:{text}")];
    if text.starts_with("with:") {
        steps.push(text.into());
    }
    ctx.call(LedgersClient::run(Steps { id, steps }))?;
    ctx.reply(())
}

impl Audit for Clerk {
    fn note(&self, ctx: &mut Context<Self>, event: Written) -> Outcome<Self, ()> {
        pay(ctx, &event.text)?;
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

    /// A state that begins with `+` is appended to the row. A row that begins with `+keep` outlasts a deletion.
    fn update(id: &str, row: Option<Row>, change: NoteChange) -> Change<Row> {
        let before = row.unwrap_or_default().text;
        assert!(!is("readers") || !before.ends_with("+deleted"), "a row of an earlier life");
        let text = match change {
            NoteChange::Text(Text { text }) if text.ends_with("poison") => panic!("poison"),
            NoteChange::Text(Text { text }) if text.starts_with('+') => before + &text,
            NoteChange::Text(Text { text }) => text,
            NoteChange::Deleted(_) if before.starts_with("+keep") => before + "+deleted",
            NoteChange::Deleted(_) => return Change::Delete,
        };
        Change::Update(Row { id: id.into(), text, copy: String::new() })
    }
}
