//! Workflows that talk to others. Each puts its id into the sink if all went well.

use std::time::Duration;

use stead_sdk::{Ctx, Rejection, Workflow, reject};

use crate::api::{AddedClient, ChildrenClient, DesksClient, PacedClient, SinksClient};
use crate::api::{Children, Found, Key, Listeners, TalkPlan, Talks, Token};
use crate::entities::put;

/// Together they make more calls than one chain may have.
const CALLBACKS: usize = 12;
const RETRIES: u32 = 1_000;
const PAUSE: Duration = Duration::from_millis(500);

pub struct Talk;

impl Talks for Talk {}
impl Listeners for Talk {}
impl Children for Talk {}

impl Workflow for Talk {
    type Input = TalkPlan;
    type Output = Found;

    async fn run(ctx: Ctx, plan: TalkPlan) -> Result<Found, Rejection> {
        let id = plan.id;
        match &*plan.way {
            "plain" => {}
            "listen" => _ = ctx.signal::<Key>("Hear").await,
            "callbacks" => {
                for _ in 0..CALLBACKS {
                    let ask = DesksClient::call_back(Key { id: id.clone() });
                    ctx.step("ask", ask).retries(RETRIES, PAUSE).await?;
                    ctx.signal::<Key>("Hear").await;
                }
            }
            "parent" => {
                let start = ChildrenClient::start(plan_of(&format!("child-of-{id}"), "plain"));
                let status = ctx.step("child", start).retries(RETRIES, PAUSE).await?;
                if status.code != 0 {
                    reject!(FailedPrecondition, "the child has failed");
                }
            }
            "added" => {
                // A change of the code may come meanwhile. The step's attempts do not outlast a missing target.
                ctx.sleep(PAUSE).await;
                let pass = AddedClient::pass(Token { token: id, ..Token::default() });
                return ctx.step("pass", pass).retries(2, PAUSE).await;
            }
            "refund" => {
                for (step, token) in [("reserve", format!("after-{id}")), ("charge", id.clone())] {
                    let look = SinksClient::get(Key { id: "none".into() });
                    let undo =
                        PacedClient::crawl(Token { id: id.clone(), token, is_witnessed: false });
                    ctx.step(step, look).retries(RETRIES, PAUSE).compensate(undo).await?;
                }
                reject!(FailedPrecondition, "as told");
            }
            way => panic!("there is no way {way}"),
        }
        ctx.step("put", put(&id, true)).retries(RETRIES, PAUSE).await
    }
}

pub fn plan_of(id: &str, way: &str) -> TalkPlan {
    TalkPlan { id: id.into(), way: way.into(), customer: String::new() }
}
