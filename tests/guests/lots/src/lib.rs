//! Lots of an auction with a view, or without one, for benchmarks of queries.

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("lots.v1");
}

use api::{Lot, Offers};
use stead_sdk::{Change, Context, EventSourced, Events, Outcome, View};

#[derive(Default)]
pub struct Auction;

#[derive(Events)]
pub enum Event {
    Lot(Lot),
}

impl Offers for Auction {
    fn offer(&self, ctx: &mut Context<Self>, lot: Lot) -> Outcome<Self, ()> {
        ctx.emit(lot);
        ctx.reply(())
    }
}

impl EventSourced for Auction {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, _: Event) {}
}

pub struct Table;

impl View for Table {
    type Event = Event;
    type Row = Lot;

    fn update(_: &str, _: Option<Lot>, Event::Lot(lot): Event) -> Change<Lot> {
        Change::Update(lot)
    }
}

#[cfg(not(feature = "without-view"))]
use api::LotsRows;

#[cfg(not(feature = "without-view"))]
stead_sdk::export! {
    Auction: Offers, journal = "lot";
    view Table: LotsRows, journal = "lot";
}

#[cfg(feature = "without-view")]
stead_sdk::export! {
    Auction: Offers, journal = "lot";
}
