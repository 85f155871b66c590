//! A view and a consumer of the events of shows.

use stead_sdk::{Action, Change, Context, Outcome, View};

use crate::api::{Listing, Points, Reserved, Rewards, WalletsClient};
use crate::show::Event;

pub struct Table;

impl View for Table {
    type Event = Event;
    type Row = Listing;

    fn update(show: &str, row: Option<Listing>, event: Event) -> Change<Listing> {
        let before = row.map_or(0, |row| row.sold);
        let sold = match event {
            Event::Reserved(event) => before + event.seats,
            Event::Released(event) => before - event.seats,
        };
        Change::Update(Listing { show: show.into(), sold })
    }
}

#[derive(Default)]
pub struct Rewarder;

impl Action for Rewarder {}

impl Rewards for Rewarder {
    fn reward(&self, ctx: &mut Context<Self>, event: Reserved) -> Outcome<Self, ()> {
        let points = Points { customer: event.customer, points: event.seats };
        ctx.call(WalletsClient::earn(points).with_idempotency_key(ctx.command_id()))?;
        ctx.reply(())
    }
}
