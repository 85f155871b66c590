//! The entities. A state is a list of words, and a command says what else to do.

use std::time::Duration;

use stead_sdk::durable_stream::Stream;
use stead_sdk::{Call, Context, Ctx, EventSourced, Events, Outcome, Rejection, Value, Workflow};

use crate::api::{AddedClient, Booking, Desks, DesksClient, ListenersClient, TalksClient};
use crate::api::{Cards, Files, Jobs, Ledgers, Logs, Notes, Sinks, Traces};
use crate::api::{CardsClient, FilesClient, LedgersClient, LogsClient, NotesClient, TracesClient};
use crate::api::{Command, Found, Key, Marks, PacedClient, Plan, SinksClient, TargetClient, Token};
use crate::crowd::crowd;
use crate::talks::plan_of;
use crate::variant::is;

/// Calls the service that handles the command.
type Own = fn(Command) -> Call<Found>;

pub fn put(token: &str, is_witnessed: bool) -> Call<Found> {
    SinksClient::put(Token { id: "tokens".into(), token: token.into(), is_witnessed })
}

fn milliseconds(number: &str) -> Duration {
    Duration::from_millis(number.parse().expect("a number"))
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}

fn obey<E: 'static>(
    ctx: &mut Context<E>,
    command: &Command,
    state: &Marks,
    own: Own,
) -> Outcome<E, Found> {
    crowd(&command.id, &(command.marks.clone() + &command.orders.concat()));
    let mut marks = state.marks.clone();
    for order in &command.orders {
        match first_word(order) {
            ("delete", _) => ctx.delete(),
            ("erase", _) => {
                ctx.erase();
                // The host keeps this response, so it only says whether there was a state.
                marks.truncate(1);
            }
            ("expire", "never") => ctx.never_expire(),
            ("expire", ms) => ctx.expire_after(milliseconds(ms)),
            ("effect", token) => ctx.effect(put(token, true)),
            ("paced", token) => {
                ctx.effect(PacedClient::pass(Token { token: token.into(), ..Token::default() }));
            }
            ("pace", token) => ctx.effect(SinksClient::pace(Token {
                id: "tokens".into(),
                token: token.into(),
                is_witnessed: true,
            })),
            ("crawl", rest) => {
                let (id, token) = first_word(rest);
                let token = Token { id: id.into(), token: token.into(), is_witnessed: false };
                ctx.effect(PacedClient::crawl(token));
            }
            ("book", rest) => {
                let (show, token) = first_word(rest);
                let booking =
                    Booking { id: token.into(), token: token.into(), seats: 2, show: show.into() };
                ctx.effect(DesksClient::book(booking));
            }
            ("added", token) => {
                let token = Token { id: String::new(), token: token.into(), is_witnessed: true };
                ctx.effect(AddedClient::pass(token));
            }
            ("signal", token) => {
                ctx.effect(ListenersClient::start(plan_of(token, "listen")));
                ctx.effect(ListenersClient::hear(Key { id: token.into() }));
            }
            ("cause", token) => ctx.effect(TargetClient::cause(Token {
                id: command.marks.clone(),
                token: token.into(),
                is_witnessed: false,
            })),
            ("fail", token) => {
                ctx.effect(TargetClient::fail(Token { token: token.into(), ..Token::default() }))
            }
            ("forward", token) => return ctx.forward(put(token, false)),
            ("timer", rest) => {
                let (ms, order) = first_word(rest);
                let (id, orders) = (command.id.clone(), vec![order.into()]);
                let later = own(Command { id, marks: String::new(), orders });
                ctx.timer(first_word(order).1).after(milliseconds(ms)).command(later);
            }
            ("together", rest) => {
                let (id, rest) = first_word(rest);
                let (marks, order) = first_word(rest);
                let orders = Vec::from_iter((!order.is_empty()).then(|| order.into()));
                ctx.together(own(Command { id: id.into(), marks: marks.into(), orders }));
            }
            ("reject", _) => stead_sdk::reject!(OutOfRange, "as told"),
            ("cancel", token) => ctx.cancel_timer(token),
            _ => panic!("there is no order {order}"),
        }
    }
    ctx.reply(Found { marks, newer_events: state.novelty, is_newer_code: is("newer") })
}

#[derive(Default)]
pub struct Page(Marks);

#[derive(Events)]
pub enum Event {
    Marks(Marks),
}

/// After a wrong time, the entity does not load or its row stays behind, which the model finds.
pub fn check_time(event: &Marks) {
    if event.at_ms != 0 {
        assert_eq!(stead_sdk::event_time_ms(), event.at_ms, "an event has the time of its command");
    }
}

impl EventSourced for Page {
    type Event = Event;
    type Snapshot = Marks;

    fn apply(&mut self, Event::Marks(event): Event) {
        check_time(&event);
        self.0.marks.extend([&event.marks, " "]);
        self.0.novelty += if is("newer") { event.novelty } else { 0 };
    }

    fn snapshot(&self) -> Option<Marks> {
        Some(self.0.clone())
    }

    fn restore(&mut self, saved: Marks) -> Result<(), String> {
        self.0 = Marks { novelty: if is("newer") { saved.novelty } else { 0 }, ..saved };
        Ok(())
    }
}

fn emit(ctx: &mut Context<Page>, marks: &str, novelty: u32) {
    for mark in marks.split_whitespace() {
        ctx.emit(Marks { marks: mark.into(), novelty, at_ms: ctx.now_ms() });
    }
}

impl Ledgers for Page {
    fn run(&self, ctx: &mut Context<Self>, command: Command) -> Outcome<Self, Found> {
        emit(ctx, &command.marks, 0);
        obey(ctx, &command, &self.0, LedgersClient::run)
    }

    fn read(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Stream> {
        ctx.reply(Stream::default())
    }
}

impl Logs for Page {
    fn run(&self, ctx: &mut Context<Self>, command: Command) -> Outcome<Self, Found> {
        emit(ctx, &command.marks, is("newer").into());
        obey(ctx, &command, &self.0, LogsClient::run)
    }

    fn read(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Stream> {
        ctx.reply(Stream::default())
    }
}

impl Traces for Page {
    fn run(&self, ctx: &mut Context<Self>, command: Command) -> Outcome<Self, Found> {
        emit(ctx, &command.marks, 0);
        obey(ctx, &command, &self.0, TracesClient::run)
    }
}

impl Files for Page {
    fn run(&self, ctx: &mut Context<Self>, command: Command) -> Outcome<Self, Found> {
        emit(ctx, &command.marks, 0);
        obey(ctx, &command, &self.0, FilesClient::run)
    }
}

impl Sinks for Page {
    fn put(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        emit(ctx, &token.token, 0);
        crowd(&token.id, &token.token);
        if token.id == "tokens" && token.token.ends_with(['1', '4', '7']) {
            let copy =
                Token { id: "mirror".into(), token: token.token.clone(), is_witnessed: false };
            ctx.together(SinksClient::put(copy));
        }
        match token.is_witnessed {
            true => ctx.forward(TargetClient::tell(token)),
            false => ctx.reply(Found::default()),
        }
    }

    fn pace(&self, ctx: &mut Context<Self>, token: Token) -> Outcome<Self, Found> {
        self.put(ctx, token)
    }

    fn tick(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Found> {
        let planned = ctx.planned_ms().expect("a schedule calls it");
        emit(ctx, &planned.to_string(), 0);
        ctx.reply(Found::default())
    }

    fn get(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Found> {
        ctx.reply(Found { marks: self.0.marks.clone(), ..Found::default() })
    }
}

impl Desks for Page {
    fn book(&self, ctx: &mut Context<Self>, booking: Booking) -> Outcome<Self, Found> {
        emit(ctx, &booking.token, 0);
        for seat in 0..booking.seats {
            ctx.together(DesksClient::hold(Booking {
                id: format!("seat{seat}"),
                ..booking.clone()
            }));
        }
        ctx.effect(put(&booking.token, true));
        ctx.reply(Found::default())
    }

    fn hold(&self, ctx: &mut Context<Self>, booking: Booking) -> Outcome<Self, Found> {
        emit(ctx, &booking.token, 0);
        ctx.reply(Found::default())
    }

    fn call_back(&self, ctx: &mut Context<Self>, key: Key) -> Outcome<Self, Found> {
        emit(ctx, &key.id, 0);
        ctx.effect(TalksClient::hear(key));
        ctx.reply(Found::default())
    }
}

#[derive(Default)]
pub struct Note(Marks);

impl From<Marks> for Note {
    fn from(state: Marks) -> Self {
        Self(state)
    }
}

impl Value for Note {
    type State = Marks;
}

impl Note {
    fn take(&self, ctx: &mut Context<Self>, command: &Command, own: Own) -> Outcome<Self, Found> {
        if !command.marks.is_empty() {
            ctx.update(Marks {
                marks: format!("{}{} ", self.0.marks, command.marks),
                ..Marks::default()
            });
        }
        obey(ctx, command, &self.0, own)
    }
}

impl Notes for Note {
    fn run(&self, ctx: &mut Context<Self>, command: Command) -> Outcome<Self, Found> {
        self.take(ctx, &command, NotesClient::run)
    }
}

impl Cards for Note {
    fn run(&self, ctx: &mut Context<Self>, command: Command) -> Outcome<Self, Found> {
        self.take(ctx, &command, CardsClient::run)
    }
}

pub struct Job;

impl Jobs for Job {}

impl Workflow for Job {
    type Input = Plan;
    type Output = Found;

    async fn run(ctx: Ctx, plan: Plan) -> Result<Found, Rejection> {
        let pause = Duration::from_secs(1);
        if !plan.first_token.is_empty() {
            ctx.step("first", put(&plan.first_token, true)).retries(1_000, pause).await?;
            // So the first run is trimmed while the second one waits.
            return ctx.continue_as_new(Plan { first_token: String::new(), ..plan });
        }
        ctx.sleep(Duration::from_millis(plan.sleep_ms)).await;
        ctx.step("second", put(&plan.second_token, true)).retries(1_000, pause).await
    }
}
