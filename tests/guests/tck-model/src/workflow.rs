//! The workflow model: one step after the other.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use stead_sdk::{Call, Ctx, Rejection, Workflow};

use crate::api::{EventSourcedTwoClient, Flow, FlowModel, FlowStep, Request, Response};

pub struct Steps;

impl FlowModel for Steps {}

impl Workflow for Steps {
    type Input = Flow;
    type Output = Response;

    const MARKERS: &[&str] = &["first-change"];

    /// The reply of the last step.
    async fn run(ctx: Ctx, flow: Flow) -> Result<Response, Rejection> {
        // Both ways are the same. Tests rename the marker in the module, so it must not be inlined.
        ctx.patched(std::hint::black_box(Self::MARKERS[0]));
        let mut last = Response::default();
        for (number, step) in flow.steps.iter().enumerate() {
            if step.commit {
                ctx.commit();
            }
            for _ in 0..step.rounds.max(1) {
                if step.signal {
                    ctx.signal::<Request>("Nudge").await;
                }
                last = round(&ctx, &format!("step {number}"), step).await?;
            }
            if step.crash {
                panic!("as told");
            }
            if step.anew {
                return ctx.continue_as_new(Flow {
                    id: flow.id,
                    steps: flow.steps[number + 1..].to_vec(),
                });
            }
        }
        Ok(last)
    }
}

async fn round(ctx: &Ctx, name: &str, step: &FlowStep) -> Result<Response, Rejection> {
    let request = |actions: &[_]| Request { id: step.id.clone(), actions: actions.to_vec() };
    let call = match step.target.clone() {
        Some(to) => Call::new(to.service, to.method, &request(&step.actions)),
        None => EventSourcedTwoClient::call(request(&step.actions)),
    };
    let undo = EventSourcedTwoClient::call(request(&step.undo));
    let pause = Duration::from_millis(if step.pause_ms == 0 { 50 } else { step.pause_ms.into() });
    let begin =
        |_| ctx.step(name, call.clone()).retries(step.retries, pause).compensate(undo.clone());
    let mut waiting: Vec<_> = (0..step.width.max(1)).map(begin).collect();
    let mut limit = step.limited.then(|| ctx.sleep(Duration::from_secs(3_600)));
    poll_fn(|cx| {
        let mut last = Ok(Response::default());
        waiting.retain_mut(|step| Pin::new(step).poll(cx).map(|result| last = result).is_pending());
        let is_late = limit.as_mut().is_some_and(|limit| Pin::new(limit).poll(cx).is_ready());
        if waiting.is_empty() || last.is_err() || is_late {
            Poll::Ready(last)
        } else {
            Poll::Pending
        }
    })
    .await
}
