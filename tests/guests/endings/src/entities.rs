//! The entities, whose commands list their steps.

use std::time::Duration;

use stead_sdk::durable_stream::Stream;
use stead_sdk::replicated::Register;
use stead_sdk::{
    Context, Ctx, EventSourced, Events, Outcome, Rejection, Replicated, Value, Workflow, reject,
};

use crate::api::{Boards, Errands, Files, Jobs, Ledgers, Letters, Logs, Notes, Recents, Traces};
use crate::api::{FilesClient, Key, LedgersClient, Saved, SinkClient, Steps, Text, Written};
use crate::variant::is;

const HOUR: Duration = Duration::from_secs(3_600);

fn parts(step: &str) -> (&str, &str) {
    step.split_once(':').unwrap_or((step, ""))
}

fn text(text: &str) -> Text {
    Text { text: text.into() }
}

fn milliseconds(number: &str) -> Duration {
    Duration::from_millis(number.parse().expect("a number"))
}

#[derive(Default)]
pub struct Page(String);

#[derive(Events)]
pub enum Event {
    Written(Written),
}

impl Page {
    fn take(&self, ctx: &mut Context<Self>, command: Steps) -> Outcome<Self, Text> {
        for step in &command.steps {
            match parts(step) {
                ("emit", value) => ctx.emit(Written { text: value.into() }),
                ("delete", _) => ctx.delete(),
                ("erase", _) => ctx.erase(),
                ("expire", ms) => ctx.expire_after(milliseconds(ms)),
                ("need", value) if self.0.contains(value) => {}
                ("need", value) => reject!(FailedPrecondition, "the state lacks {value}"),
                ("with", id) => {
                    let request = Steps { id: id.into(), steps: vec!["emit:joined;".into()] };
                    ctx.together(LedgersClient::run(request));
                }
                ("refused-effect", value) => ctx.effect(SinkClient::refuse(text(value))),
                ("held-effect", value) => ctx.effect(SinkClient::hold(text(value))),
                ("timer", value) => {
                    let later = Steps { id: command.id.clone(), steps: vec![value.into()] };
                    ctx.timer("later").after(HOUR).command(FilesClient::run(later));
                }
                ("remind", ms) => {
                    let later =
                        Steps { id: command.id.clone(), steps: vec!["emit:reminded;".into()] };
                    ctx.timer("reminder").after(milliseconds(ms)).command(FilesClient::run(later));
                }
                ("print", value) => println!("{value}"),
                ("reply", value) => return ctx.reply(text(value)),
                _ => panic!("there is no step {step}"),
            }
        }
        ctx.reply_with(|page| text(&page.0))
    }
}

impl EventSourced for Page {
    type Event = Event;
    type Snapshot = Saved;

    fn apply(&mut self, Event::Written(written): Event) {
        self.0.push_str(&written.text);
    }

    fn snapshot(&self) -> Option<Saved> {
        Some(Saved { text: self.0.clone(), copy: self.0.replace("in-event", "in-snapshot") })
    }

    fn restore(&mut self, saved: Saved) -> Result<(), String> {
        if is("forgetful") {
            return Err("this variant reads no snapshot".into());
        }
        self.0 = saved.text;
        Ok(())
    }
}

impl Files for Page {
    fn run(&self, ctx: &mut Context<Self>, command: Steps) -> Outcome<Self, Text> {
        self.take(ctx, command)
    }

    fn read(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Text> {
        ctx.reply(text(&self.0.replace("in-event", "in-answer")))
    }
}

impl Logs for Page {
    fn run(&self, ctx: &mut Context<Self>, command: Steps) -> Outcome<Self, Text> {
        self.take(ctx, command)
    }

    fn read_journal(&self, ctx: &mut Context<Self>, _: Key) -> Outcome<Self, Stream> {
        ctx.reply(Stream::default())
    }
}

macro_rules! only_run {
    ($($service:ident),*) => {$(
        impl $service for Page {
            fn run(&self, ctx: &mut Context<Self>, command: Steps) -> Outcome<Self, Text> {
                self.take(ctx, command)
            }
        }
    )*};
}

only_run!(Letters, Ledgers, Traces, Recents);

#[derive(Default)]
pub struct Note(String);

impl From<Text> for Note {
    fn from(state: Text) -> Self {
        Self(state.text)
    }
}

impl Value for Note {
    type State = Text;
}

impl Notes for Note {
    fn run(&self, ctx: &mut Context<Self>, command: Steps) -> Outcome<Self, Text> {
        let mut state = self.0.clone();
        for step in &command.steps {
            match parts(step) {
                ("emit", value) => {
                    state.push_str(value);
                    ctx.update(text(&state));
                }
                ("delete", _) => ctx.delete(),
                ("erase", _) => ctx.erase(),
                ("expire", ms) => ctx.expire_after(milliseconds(ms)),
                _ => panic!("there is no step {step}"),
            }
        }
        ctx.reply_with(|note| text(&note.0))
    }
}

#[derive(Replicated)]
pub struct Board {
    text: Register<String>,
}

impl Boards for Board {
    fn run(&self, ctx: &mut Context<Self>, command: Steps) -> Outcome<Self, Text> {
        command.steps.iter().for_each(|step| self.text.set(parts(step).1));
        ctx.reply(Text { text: self.text.get().unwrap_or_default() })
    }
}

pub struct Job;

impl Jobs for Job {}

impl Errands for Job {}

impl Workflow for Job {
    type Input = Steps;
    type Output = Text;

    async fn run(ctx: Ctx, input: Steps) -> Result<Text, Rejection> {
        for step in input.steps {
            if step == "wait" {
                ctx.sleep(HOUR).await;
            } else if step.starts_with("pay-") {
                ctx.step("pay", SinkClient::refuse(text(&step))).retries(100, HOUR).await?;
            } else if step.starts_with("emit:") {
                let request = Steps { id: input.id.clone(), steps: vec![step] };
                ctx.step("note", LedgersClient::run(request)).await?;
            }
        }
        Ok(Text::default())
    }
}
