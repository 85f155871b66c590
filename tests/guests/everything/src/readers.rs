//! The views, and the actions that report what they get to the test's witness.

use stead_sdk::web::{Handler, Request, Responded, Response};
use stead_sdk::{Action, Change, Context, Deleted, Deletion, Events, HttpRequest, Outcome};
use stead_sdk::{Call, Code, Rejection, View, reject};

use crate::api::{Added, Key, SinksClient};
use crate::api::{Found, LateReader, Marks, Paced, Readers, Row, Target, TargetClient, Token};
use crate::entities::{Event, check_time, put};

fn last(event: &Marks) -> &str {
    event.marks.split_whitespace().next_back().unwrap_or_default()
}

#[derive(Default)]
pub struct Reporter;

impl Action for Reporter {}

/// The entity and the number of the event that a consumer gets.
fn origin(ctx: &Context<Reporter>) -> String {
    let of = |name| ctx.metadata().get(name).unwrap_or_default();
    format!("{},{}", of("ce-subject"), of("ce-sequence"))
}

pub fn tell(ctx: &mut Context<Reporter>, reader: &str, word: &str) -> Result<(), Rejection> {
    let url = format!("{}/{reader},{},{word}", ctx.setting("WITNESS")?, origin(ctx));
    // The error of a request may name its URL, and the host stores errors.
    if !ctx.fetch(HttpRequest::get(url)).is_ok_and(|response| response.is_ok()) {
        reject!(Unavailable, "the witness holds it back");
    }
    Ok(())
}

fn report(ctx: &mut Context<Reporter>, reader: &str, word: &str) -> Outcome<Reporter, ()> {
    tell(ctx, reader, word)?;
    ctx.reply(())
}

fn report_end(ctx: &mut Context<Reporter>, reader: &str, end: Deletion) -> Outcome<Reporter, ()> {
    report(ctx, reader, &format!("{:?}", end.reason()).to_ascii_uppercase())
}

/// Writes to a sink before its client has gone, and afterwards.
fn outlast(ctx: &mut Context<Reporter>, id: &str) -> Result<Found, Rejection> {
    let put = |ctx: &mut Context<Reporter>, token: &str| loop {
        let call =
            SinksClient::put(Token { id: id.into(), token: token.into(), is_witnessed: false });
        match ctx.call(call.with_idempotency_key(token)) {
            Ok(found) => return Ok::<_, Rejection>(found),
            // Its shard may be moving.
            Err(_) => ctx.sleep(std::time::Duration::from_millis(200))?,
        }
    };
    put(ctx, "first")?;
    _ = ctx.signal().wait();
    put(ctx, "second")
}

impl Handler for Reporter {
    fn handle(&self, ctx: &mut Context<Self>, request: Request) -> Responded<Self> {
        if let Some(url) = request.uri().query() {
            ctx.fetch(HttpRequest::get(url))?;
        }
        outlast(ctx, &request.into_body().text()?).map(|_| Response::new("".into()))
    }
}

impl Target for Reporter {
    fn outlast(&self, ctx: &mut Context<Self>, key: Key) -> Outcome<Self, Found> {
        let found = outlast(ctx, &key.id)?;
        ctx.reply(found)
    }

    fn tell(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        tell(ctx, "target", &token.token)?;
        ctx.reply(Found::default())
    }

    /// While the witness holds it back, it fails in the way that the token names.
    fn fail(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        if let Err(refusal) = tell(ctx, "target", &token.token) {
            match token.token.split('-').next().unwrap_or_default() {
                "undeployed" => ctx.call(Call::<()>::new("everything.v1.Gone", "Run", &token))?,
                "setting" => _ = ctx.setting("MISSING")?,
                _ => {
                    let refusal = Rejection { code: Code::NotFound, ..refusal };
                    return Err(refusal.with_retry_after(std::time::Duration::from_secs(1)));
                }
            }
        }
        ctx.forward(put(&token.token, false).with_idempotency_key(&token.token))
    }

    fn cause(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        match token.is_witnessed {
            true => ctx.effect(put(&token.token, true).with_idempotency_key(&token.token)),
            // Its id has the marks of the entity that has called.
            false => ctx.effect(TargetClient::fail(token)),
        }
        ctx.reply(Found::default())
    }
}

impl Paced for Reporter {
    fn pass(&self, ctx: &mut Context<Self>, Token { token, .. }: Token) -> Outcome<Self, Found> {
        tell(ctx, "paced", &token)?;
        ctx.forward(put(&token, false).with_idempotency_key(&token))
    }

    fn crawl(&self, ctx: &mut Context<Self>, Token { token, .. }: Token) -> Outcome<Self, Found> {
        tell(ctx, "target", &token)?;
        ctx.forward(put(&token, false).with_idempotency_key(&token))
    }
}

impl Added for Reporter {
    fn pass(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        ctx.forward(put(&token.token, token.is_witnessed).with_idempotency_key(&token.token))
    }
}

impl Readers for Reporter {
    fn ledger(&self, ctx: &mut Context<Self>, event: Marks) -> Outcome<Self, ()> {
        // The first mark of a step also causes a call, with the key that the manual advises.
        if let Some(step) = event.marks.strip_prefix("mk").and_then(|it| it.strip_suffix("x0z")) {
            let key = ctx.command_id().to_owned();
            ctx.call(put(&format!("consumed{step}"), false).with_idempotency_key(&key))?;
        }
        report(ctx, "ledger/reader", last(&event))
    }

    fn ledger_end(&self, ctx: &mut Context<Self>, end: Deletion) -> Outcome<Self, ()> {
        report_end(ctx, "ledger/reader", end)
    }

    fn log(&self, ctx: &mut Context<Self>, event: Marks) -> Outcome<Self, ()> {
        report(ctx, "log/reader", last(&event))
    }

    fn log_end(&self, ctx: &mut Context<Self>, end: Deletion) -> Outcome<Self, ()> {
        report_end(ctx, "log/reader", end)
    }

    fn note(&self, ctx: &mut Context<Self>, state: Marks) -> Outcome<Self, ()> {
        report(ctx, "note/reader", last(&state))
    }

    fn note_end(&self, ctx: &mut Context<Self>, end: Deletion) -> Outcome<Self, ()> {
        report_end(ctx, "note/reader", end)
    }
}

impl LateReader for Reporter {
    fn event(&self, ctx: &mut Context<Self>, event: Marks) -> Outcome<Self, ()> {
        report(ctx, "ledger/late", last(&event))
    }

    fn end(&self, ctx: &mut Context<Self>, end: Deletion) -> Outcome<Self, ()> {
        report_end(ctx, "ledger/late", end)
    }
}

pub struct Fold;

impl View for Fold {
    type Event = Event;
    type Row = Row;

    fn update(_: &str, row: Option<Row>, Event::Marks(event): Event) -> Change<Row> {
        assert!(!last(&event).ends_with("poison"), "the view takes no poison");
        check_time(&event);
        let folded = format!("{}{} ", row.unwrap_or_default().folded, last(&event));
        Change::Update(Row { folded, newest: event.marks, is_deleted: false })
    }
}

#[derive(Events)]
pub enum StateOrEnd {
    Marks(Marks),
    Deleted(Deleted),
}

pub struct KeepingFold;

impl View for KeepingFold {
    type Event = StateOrEnd;
    type Row = Row;

    fn update(id: &str, row: Option<Row>, event: StateOrEnd) -> Change<Row> {
        match event {
            StateOrEnd::Marks(state) => Fold::update(id, row, Event::Marks(state)),
            StateOrEnd::Deleted(_) => {
                let newest = row.unwrap_or_default().newest;
                Change::Update(Row { folded: String::new(), newest, is_deleted: true })
            }
        }
    }
}
