//! Limits together with atomic commands, forwards, signals and compensations.

use stead_sdk::{Action, Call, Code, Context, Ctx, EventSourced, Outcome, Rejection, Workflow};

use crate::Event;
use crate::rates::v1::{
    CheckoutsClient, Dinners, DinnersClient, Heralds, Order, Parties, PartiesClient, PaymentsClient,
};

fn order_of(id: impl Into<String>) -> Order {
    Order { id: id.into(), ..Order::default() }
}

/// A number is a toast, `PassOn` is a forwarded one, and any other word starts the dinner.
fn dinner_call(dinner: &str, word: &str) -> Call<()> {
    match word.parse() {
        Ok(count) => DinnersClient::toast(Order { count, ..order_of(dinner) }),
        Err(_) if word == "PassOn" => PartiesClient::pass_on(order_of(dinner)),
        Err(_) => DinnersClient::start(order_of(dinner)),
    }
}

#[derive(Default)]
pub struct Party;

impl EventSourced for Party {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, _: Event) {}
}

impl Parties for Party {
    fn plan(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        for number in 0..order.count {
            ctx.together(PartiesClient::invite(order_of(format!("{}-{number}", order.tenant))));
        }
        ctx.reply(())
    }

    fn invite(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.emit(order);
        ctx.reply(())
    }

    fn pair(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.together(PartiesClient::seat(order_of(format!("{}-guest", order.id))));
        ctx.together(PartiesClient::seat(order_of(order.tenant)));
        ctx.reply(())
    }

    fn seat(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        self.invite(ctx, order)
    }

    fn pass_on(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.forward(DinnersClient::toast(order))
    }

    fn announce(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.emit(order.clone());
        ctx.forward(PaymentsClient::free(order))
    }

    fn tell(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        for word in order.method.split(' ') {
            if word == "Plan" {
                ctx.effect(PartiesClient::plan(Order {
                    count: order.count,
                    ..order_of(&order.tenant)
                }));
            } else if word == "Abort" {
                ctx.effect(CheckoutsClient::abort(order_of(&order.tenant)));
            } else {
                ctx.effect(dinner_call(&order.tenant, word));
            }
        }
        ctx.reply(())
    }
}

#[derive(Default)]
pub struct Herald;

impl Action for Herald {}

impl Heralds for Herald {
    fn tell(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        for word in order.method.split(' ') {
            if word == "Abort" {
                ctx.effect(CheckoutsClient::abort(order_of(&order.tenant)));
            } else {
                ctx.effect(dinner_call(&order.tenant, word));
            }
        }
        ctx.reply(())
    }
}

pub struct Dinner;

impl Dinners for Dinner {}

impl Workflow for Dinner {
    type Input = Order;
    type Output = ();

    async fn run(ctx: Ctx, order: Order) -> Result<(), Rejection> {
        if order.id == "spoilt" {
            for name in ["cook", "serve"] {
                let undo = PaymentsClient::remind(order_of(format!("refused-{name}")));
                ctx.step(name, PaymentsClient::free(order_of(name))).compensate(undo).await?;
            }
            return Err(Rejection::new(Code::FailedPrecondition, "it is spoilt"));
        }
        let first: Order = ctx.signal("Toast").await;
        let second: Order = ctx.signal("Toast").await;
        let report = order_of(format!("{}-{}-{}", order.id, first.count, second.count));
        ctx.step("report", PaymentsClient::free(report)).await
    }
}
