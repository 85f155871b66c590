//! Every kind of caller, and a target that fails in every way until it has the setting MENDED.

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("failing.v1");
}

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use api::{Desks, DesksClient, Flows, Job, Tallies, TalliesClient, Tally, Work, WorkClient};
use stead_sdk::{Action, Call, Code, Context, Ctx, Outcome, Rejection, Requests, Value, Workflow};

const SOON: Duration = Duration::from_millis(10);

fn failing(job: &Job, failure: &str) -> Job {
    Job { failure: failure.into(), ..job.clone() }
}

/// The failures that every kind of function can have.
fn fail<E: 'static>(ctx: &Context<E>, failure: &str) -> Result<(), Rejection> {
    let no = |code| Rejection::new(code, "no");
    match failure {
        _ if ctx.setting("MENDED").is_ok() => Ok(()),
        "" => Ok(()),
        "rejects" => Err(no(Code::FailedPrecondition)),
        "unavailable" => Err(no(Code::Unavailable)),
        "exhausted" => Err(no(Code::ResourceExhausted)),
        "delay" => Err(no(Code::NotFound).with_retry_after(Duration::from_secs(2))),
        "setting" => ctx.setting("MENDED").map(drop),
        _ => panic!("{failure}"),
    }
}

impl Value for Job {
    type State = Self;
}

impl Desks for Job {
    fn begin(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        match job.caller.as_str() {
            _ if ctx.fired_timer().is_some() => return ctx.forward(WorkClient::run(job)),
            "effect" => ctx.effect(WorkClient::run(job)),
            "timer" => ctx.timer("job").after(SOON).command(DesksClient::begin(job)),
            _ => ctx.update(job),
        }
        ctx.reply(Tally::default())
    }

    fn get(&self, ctx: &mut Context<Self>, _: Job) -> Outcome<Self, Job> {
        ctx.reply(self.clone())
    }
}

impl Value for Tally {
    type State = Self;
}

impl Tallies for Tally {
    fn attempt(&self, ctx: &mut Context<Self>, _: Job) -> Outcome<Self, Tally> {
        let failed_ms = [&self.failed_ms[..], &[ctx.now_ms()]].concat();
        ctx.update(Tally { failed_ms, ..self.clone() });
        ctx.reply(Tally::default())
    }

    fn finish(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        if job.failure == "exhausted" {
            ctx.header("retry-after", "7")?;
        }
        fail(ctx, &job.failure)?;
        ctx.update(Tally { done: self.done + 1, ..self.clone() });
        ctx.reply(Tally::default())
    }

    fn finish_later(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        ctx.update(self.clone());
        ctx.timer("finish").after(SOON).command(TalliesClient::finish(job));
        ctx.reply(Tally::default())
    }

    fn pass(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        ctx.update(Tally { forwarded: self.forwarded + 1, ..self.clone() });
        ctx.forward(WorkClient::run(job))
    }

    fn route(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        ctx.forward(WorkClient::run(job))
    }

    fn page(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        ctx.update(Tally { done: self.done + 1, ..self.clone() });
        if self.done + 1 < 20 {
            ctx.effect(TalliesClient::page(job));
        }
        ctx.reply(Tally::default())
    }

    fn get(&self, ctx: &mut Context<Self>, _: Job) -> Outcome<Self, Tally> {
        ctx.reply(self.clone())
    }
}

/// The first call on the job's way.
fn first_call(job: Job) -> Call<Tally> {
    let direct = Job { way: String::new(), ..job.clone() };
    match job.way.as_str() {
        "forward" => TalliesClient::pass(direct),
        "route" => TalliesClient::route(direct),
        _ => WorkClient::run(job),
    }
}

#[derive(Default)]
struct Worker;

impl Action for Worker {}

impl Work for Worker {
    fn run(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        if job.way == "call" {
            let tally = ctx.call(WorkClient::run(Job { way: String::new(), ..job }))?;
            return ctx.reply(tally);
        } else if !job.way.is_empty() {
            return ctx.forward(first_call(job));
        } else if ctx.setting("MENDED").is_ok() {
            return ctx.forward(TalliesClient::finish(job).with_idempotency_key("finish"));
        }
        ctx.call(TalliesClient::attempt(job.clone()))?;
        let (server, stranger) = (ctx.setting("SERVER")?, ctx.setting("STRANGER")?);
        match job.failure.as_str() {
            "callee-rejects" => _ = ctx.call(TalliesClient::finish(failing(&job, "rejects")))?,
            "callee-crashes" => _ = ctx.call(TalliesClient::finish(failing(&job, "crashes")))?,
            "callee-limits" => _ = ctx.call(TalliesClient::finish(failing(&job, "exhausted")))?,
            "write-token" => {
                _ = ctx.call(TalliesClient::get(job).with_metadata("stead-write-token", "no"))?
            }
            "outlasts" => {
                assert_eq!(ctx.signal().wait().unwrap_err().code, Code::Cancelled);
                ctx.sleep(SOON)?;
                ctx.call(TalliesClient::finish(failing(&job, "")))?;
            }
            "handled" => _ = ctx.secret("KEY").map_err(|it| Rejection::new(it.code, "no"))?,
            "secret" => _ = ctx.secret("KEY")?,
            "timeout" => _ = ctx.start_call(WorkClient::wait(job).with_timeout(SOON)).wait()?,
            "undeployed" => _ = ctx.call(Call::<Tally>::new("failing.v1.Gone", "Run", &job))?,
            "not-granted" => _ = ctx.start_fetch(stranger).wait()?,
            "garbled" => _ = ctx.fetch(format!("{server}/garbled"))?.text()?,
            "throttled" => _ = ctx.fetch(format!("{server}/throttled"))?.ok()?,
            "too-many" => {
                ctx.fetch(format!("{server}/too-many"))?;
                fail(ctx, "exhausted")?;
            }
            other => fail(ctx, other)?,
        }
        ctx.reply(Tally::default())
    }

    fn run_last(&self, ctx: &mut Context<Self>, jobs: Requests<Job>) -> Outcome<Self, Tally> {
        let mut last = Job::default();
        while let Some(job) = jobs.next()? {
            last = job;
        }
        self.run(ctx, last)
    }

    fn cause(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        ctx.effect(first_call(job));
        ctx.reply(Tally::default())
    }

    fn consume(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        if job.caller == "consumer" { self.run(ctx, job) } else { ctx.reply(Tally::default()) }
    }

    fn planned(&self, ctx: &mut Context<Self>, desk: Job) -> Outcome<Self, Tally> {
        let job = ctx.call(DesksClient::get(desk))?;
        self.run(ctx, Job { id: format!("schedule.{}.{}", job.way, job.failure), ..job })
    }

    fn wait(&self, ctx: &mut Context<Self>, _: Job) -> Outcome<Self, Tally> {
        ctx.sleep(Duration::from_secs(3_600))?;
        ctx.reply(Tally::default())
    }

    fn leave(&self, ctx: &mut Context<Self>, job: Job) -> Outcome<Self, Tally> {
        static CALLS: AtomicU32 = AtomicU32::new(0);
        if !job.failure.is_empty() {
            std::mem::forget(ctx.start_call(WorkClient::wait(job)));
        }
        ctx.reply(Tally { done: CALLS.fetch_add(1, Ordering::Relaxed) + 1, ..Tally::default() })
    }
}

struct Flow;

impl Flows for Flow {}

impl Workflow for Flow {
    type Input = Job;
    type Output = Tally;

    async fn run(ctx: Ctx, job: Job) -> Result<Tally, Rejection> {
        let (call, look) = (first_call(job.clone()), TalliesClient::get(job.clone()));
        if job.caller == "step" {
            return ctx.step("job", call).retries(2, SOON).compensate(look).await;
        }
        ctx.step("job", look).compensate(call).await?;
        Err(Rejection::new(Code::FailedPrecondition, "undo it"))
    }
}

stead_sdk::export! {
    value Job: Desks, journal = "desk";
    value Tally: Tallies, journal = "tally";
    workflow Flow: Flows, journal = "flow";
    action Worker: Work;
}
