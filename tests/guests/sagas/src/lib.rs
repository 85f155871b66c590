//! A workflow whose input says what it does, and gates at which its steps fail.

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("sagas.v1");
}

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use api::{
    Children, ChildrenClient, Gates, GatesClient, Key, Plan, Rounds, RoundsClient, Sagas,
    SagasClient, Setting,
};
use stead_sdk::{Code, Context, Ctx, Outcome, Rejection, Value, Workflow, reject};

const HOUR: Duration = Duration::from_secs(3_600);

struct Saga;

impl Sagas for Saga {}

impl Children for Saga {}

impl Rounds for Saga {}

impl Workflow for Saga {
    type Input = Plan;
    type Output = Key;

    async fn run(ctx: Ctx, plan: Plan) -> Result<Key, Rejection> {
        let pass = |id: &str| GatesClient::pass(Key { id: id.into() });
        for (place, order) in plan.orders.iter().enumerate() {
            let rest = |id: &str| Plan { id: id.into(), orders: plan.orders[place + 1..].to_vec() };
            match order.split_once(' ').unwrap_or((order, "")) {
                ("pass", gate) => {
                    let undo = pass(&format!("undo-{gate}"));
                    ctx.step(gate, pass(gate)).retries(1, HOUR).compensate(undo).await?;
                }
                ("child", id) => {
                    let step = ctx.step("child", ChildrenClient::execute(rest(id)));
                    let status = step.retries(0, HOUR).compensate(pass("undo-child")).await?;
                    return Ok(Key { id: status.state().as_str_name().into() });
                }
                ("adopt", id) => {
                    let abort = ChildrenClient::abort(Key { id: id.into() });
                    ctx.step("adopt", pass("adopt")).compensate(abort).await?;
                }
                ("abort", id) => {
                    drop(ctx.step("abort", ChildrenClient::abort(Key { id: id.into() })).await?)
                }
                ("all", gates) => {
                    let begin = |gate| ctx.step(gate, pass(gate)).retries(0, HOUR);
                    let mut open: Vec<_> = gates.split(' ').map(begin).collect();
                    poll_fn(|cx| {
                        open.retain_mut(|step| Pin::new(step).poll(cx).is_pending());
                        if open.is_empty() { Poll::Ready(()) } else { Poll::Pending }
                    })
                    .await;
                }
                ("spawn", id) => {
                    let plan = Plan { id: id.into(), orders: Vec::new() };
                    ctx.step("spawn", RoundsClient::start(plan)).await?;
                }
                ("await", id) => {
                    ctx.step("await", RoundsClient::outcome(Key { id: id.into() })).await?;
                }
                ("peek", id) => {
                    let status = ctx.step("peek", SagasClient::start(rest(id))).await?;
                    let with = if status.result.is_some() { "with" } else { "without" };
                    return Ok(Key {
                        id: format!("{} {with} a result", status.state().as_str_name()),
                    });
                }
                ("nap", _) => ctx.sleep(Duration::from_millis(1)).await,
                ("signal", _) => drop(ctx.signal::<Key>("Nudge").await),
                ("sleep", _) => ctx.sleep(HOUR).await,
                ("commit", _) => ctx.commit(),
                ("anew", _) => return ctx.continue_as_new(rest(&plan.id)),
                ("fail", _) => reject!(FailedPrecondition, "as told"),
                _ => panic!("there is no order {order}"),
            }
        }
        Ok(Key { id: plan.id })
    }
}

#[derive(Default)]
struct Gate(Setting);

impl From<Setting> for Gate {
    fn from(setting: Setting) -> Self {
        Self(setting)
    }
}

impl Value for Gate {
    type State = Setting;
}

impl Gates for Gate {
    fn set(&self, ctx: &mut Context<Self>, setting: Setting) -> Outcome<Self, Key> {
        ctx.update(setting);
        ctx.reply(Key::default())
    }

    fn pass(&self, ctx: &mut Context<Self>, key: Key) -> Outcome<Self, Key> {
        if self.0.closed {
            return Err(Rejection::new(Code::Unavailable, "closed").with_retry_after(HOUR));
        }
        ctx.reply(key)
    }

    fn night(&self, ctx: &mut Context<Self>, key: Key) -> Outcome<Self, Key> {
        ctx.effect(ChildrenClient::execute(Plan { id: key.id, orders: vec!["sleep".into()] }));
        ctx.reply(Key::default())
    }
}

stead_sdk::export! {
    workflow Saga: Sagas, journal = "saga";
    workflow Saga: Children, journal = "child";
    workflow Saga: Rounds, journal = "round", retention = Duration::from_secs(1);
    value Gate: Gates, journal = "gate";
}
