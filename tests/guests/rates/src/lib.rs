//! Actions with declared rates and concurrency, and their callers.

mod parties;
mod routes;

#[allow(dead_code)]
mod rates {
    pub mod v1 {
        stead_sdk::include_proto!("rates.v1");
    }
}
#[allow(dead_code)]
mod google {
    pub mod api {
        stead_sdk::include_proto!("google.api");
    }
    pub mod rpc {
        stead_sdk::include_proto!("google.rpc");
    }
}

use std::time::Duration;

use parties::{Dinner, Herald, Party};
use rates::v1::{
    Article, Articles, Boards, Checkouts, Dinners, Heralds, Order, Pages, Parties, Payments,
    PaymentsClient, Shops, ShopsClient,
};
use routes::Site;
use stead_sdk::replicated::Flag;
use stead_sdk::{Action, Call, Context, Ctx, EventSourced, Events, HttpRequest};
use stead_sdk::{Deletion, Outcome, Rejection, Replicated, Workflow};

fn call(order: Order) -> Call<()> {
    match order.method.as_str() {
        "Charge" => PaymentsClient::charge(order),
        "Remind" => PaymentsClient::remind(order),
        "Forward" => ShopsClient::forward(order),
        "SendCode" => ShopsClient::send_code(order),
        "Relay" => PaymentsClient::relay(Order { method: "Free".into(), ..order }),
        _ => PaymentsClient::free(order),
    }
}

#[derive(Default)]
pub struct Payer;

impl Action for Payer {}

impl Payments for Payer {
    fn charge(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        self.free(ctx, order)
    }

    fn remind(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        self.free(ctx, order)
    }

    fn relay(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        if order.tenant == "held" {
            ctx.fetch(format!("{}/held", ctx.setting("PROVIDER")?))?;
        }
        let shop = Order { id: order.id.clone(), ..Order::default() };
        let close = ShopsClient::close(Order { method: "Nothing".into(), ..shop.clone() });
        match order.tenant.as_str() {
            "writes" => ctx.call(ShopsClient::note(shop))?,
            "erases" => ctx.call(close)?,
            // As an action in TypeScript or Python announces an effect.
            "announces" => {
                let announcement = "Effect/rates.v1.Payments/Free";
                let _task = ctx.start_call(Call::<()>::new("stead.Host", announcement, &order));
                panic!("after an effect");
            }
            "waits" => {
                ctx.effect_sync(call(order));
                return ctx.reply(());
            }
            "erases-by-effect" => {
                ctx.effect_sync(call(order));
                ctx.effect(close);
                return ctx.reply(());
            }
            _ => {}
        }
        if !order.method.is_empty() {
            ctx.effect(call(order));
        }
        ctx.reply(())
    }

    fn mourn(&self, ctx: &mut Context<Self>, _: Deletion) -> Outcome<Self, ()> {
        ctx.effect(call(Order { id: "refused-deletion".into(), ..Order::default() }));
        ctx.reply(())
    }

    fn consume(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        if order.method.is_empty() { self.free(ctx, order) } else { ctx.reply(()) }
    }

    fn free(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        let url = format!("{}/{}", ctx.setting("PROVIDER")?, order.id);
        ctx.fetch(HttpRequest::get(url))?.ok()?;
        ctx.reply(())
    }
}

#[derive(Default)]
pub struct Shop;

#[derive(Events)]
pub enum Event {
    Order(Order),
}

impl EventSourced for Shop {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, _: Event) {}
}

impl Shops for Shop {
    fn send(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        for number in 0..order.count {
            ctx.effect(call(Order { id: format!("{}-{number}", order.id), ..order.clone() }));
        }
        ctx.reply(())
    }

    fn forward(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.forward(if order.method == "Relay" {
            call(order)
        } else {
            PaymentsClient::remind(order)
        })
    }

    fn note(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.emit(order);
        ctx.reply(())
    }

    fn send_code(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.effect(PaymentsClient::free(order));
        ctx.reply(())
    }

    fn send_code_soon(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.timer("code").after(Duration::from_millis(1)).command(ShopsClient::send_code(order));
        ctx.reply(())
    }

    fn close(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        ctx.erase();
        if order.method != "Nothing" {
            ctx.effect(call(order));
        }
        ctx.reply(())
    }
}

#[derive(Replicated)]
pub struct Board {
    used: Flag,
}

impl Boards for Board {
    fn pin(&self, ctx: &mut Context<Self>, order: Order) -> Outcome<Self, ()> {
        self.used.enable();
        ctx.effect(call(order));
        ctx.reply(())
    }
}

pub struct Checkout;

impl Checkouts for Checkout {}

impl Workflow for Checkout {
    type Input = Order;
    type Output = ();

    async fn run(ctx: Ctx, order: Order) -> Result<(), Rejection> {
        let undo =
            PaymentsClient::free(Order { id: format!("undo-{}", order.id), ..Order::default() });
        // A test mends it by replacing this text in the module.
        let crashes = order.id == std::hint::black_box("crashes-late");
        ctx.step("pay", call(order)).compensate(undo).retries(0, Duration::from_secs(1)).await?;
        assert!(!crashes);
        Ok(())
    }
}

stead_sdk::export! {
    Shop: Shops, journal = "shop";
    replicated Board: Boards, journal = "board";
    action Payer: Payments;
    value Article: Articles, journal = "article";
    action Site: Pages;
    workflow Checkout: Checkouts, journal = "checkout";
    Party: Parties, journal = "party";
    action Herald: Heralds;
    workflow Dinner: Dinners, journal = "dinner";
}
