//! An entity and a view that note what the standard library's clock shows at each event.

mod api {
    stead_sdk::include_proto!("stamps");
}

use std::time::UNIX_EPOCH;

use api::{Card, CardId, CardListRows, Cards, Stamped};
use stead_sdk::{Change, Context, EventSourced, Events, Outcome, View};

#[derive(Events)]
pub enum Event {
    Stamped(Stamped),
}

impl EventSourced for Card {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, _: Event) {
        let now = UNIX_EPOCH.elapsed().unwrap_or_default();
        assert_eq!(UNIX_EPOCH + now, stead_sdk::event_time());
        self.text += &format!("{} ", now.as_millis());
    }
}

impl Cards for Card {
    fn stamp(&self, ctx: &mut Context<Self>, _: CardId) -> Outcome<Self, Card> {
        ctx.emit(Stamped {});
        ctx.reply(self.clone())
    }
}

impl View for Card {
    type Event = Event;
    type Row = Card;

    fn update(_: &str, row: Option<Card>, event: Event) -> Change<Card> {
        let mut card = row.unwrap_or_default();
        card.apply(event);
        Change::Update(card)
    }
}

stead_sdk::export! {
    Card: Cards, journal = "card";
    view Card: CardListRows, journal = "card";
}
