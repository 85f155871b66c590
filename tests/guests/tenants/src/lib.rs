//! Orders and wallets of tenants, with as many views and consumers as a test asks for.

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("tenants");
}

use stead_sdk::service::Service;
use stead_sdk::{Action, Change, Context, EntityType, EventSourced, Events, Outcome, View};

use api::{Added, Addition, Mail1, Orders, Row};

/// Tests write other digits into the component, which saves a build for each variant.
const VARIANT: &str = "order-lists=1 wallet-readers=0";

#[derive(Default)]
struct Account;

#[derive(Events)]
enum Event {
    Added(Added),
}

impl EventSourced for Account {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, _: Event) {}
}

impl Orders for Account {
    fn add(&self, ctx: &mut Context<Self>, addition: Addition) -> Outcome<Self, ()> {
        for _ in 0..addition.events {
            ctx.emit(Added { tenant: addition.tenant.clone() });
        }
        ctx.reply(())
    }
}

struct Counts;

impl View for Counts {
    type Event = Event;
    type Row = Row;

    fn update(id: &str, row: Option<Row>, Event::Added(Added { tenant }): Event) -> Change<Row> {
        Change::Update(Row { id: id.into(), tenant, events: row.unwrap_or_default().events + 1 })
    }
}

#[derive(Default)]
struct Mailer;

impl Action for Mailer {}

impl Mail1 for Mailer {
    fn note(&self, ctx: &mut Context<Self>, _: Added) -> Outcome<Self, ()> {
        ctx.reply(())
    }
}

fn count(name: &str) -> usize {
    let mut settings = std::hint::black_box(VARIANT).split(' ');
    settings.find_map(|setting| setting.strip_prefix(name)?.parse().ok()).unwrap_or(0)
}

/// Not made by `export!`, since the variants differ in their services.
struct Module;

impl stead_sdk::__private::Module for Module {
    fn entity_types() -> Vec<EntityType> {
        let wallets = Service { name: "tenants.Wallets", ..Orders::<Account>() };
        let mut types = vec![
            EntityType::event_sourced(Orders::<Account>(), "order"),
            EntityType::event_sourced(wallets, "wallet"),
        ];
        if count("order-lists=") > 0 {
            types.push(EntityType::view::<Counts>(api::OrderListRows(), "order"));
        }
        let readers = [
            (api::WalletView1Rows(), "tenants.Mail1"),
            (api::WalletView2Rows(), "tenants.Mail2"),
            (api::WalletView3Rows(), "tenants.Mail3"),
            (api::WalletView4Rows(), "tenants.Mail4"),
            (api::WalletView5Rows(), "tenants.Mail5"),
        ];
        for (rows, name) in readers.into_iter().take(count("wallet-readers=")) {
            types.push(EntityType::view::<Counts>(rows, "wallet"));
            types.push(EntityType::action(Service { name, ..Mail1::<Mailer>() }));
        }
        types
    }
}

stead_sdk::__export_module!(Module);
