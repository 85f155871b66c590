//! Lots with bids, and a view of them with declared queries.

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("queries");
}

use stead_sdk::prost_types::Timestamp;
use stead_sdk::service::{Rows, Service};
use stead_sdk::{Change, Context, EntityType, EventSourced, Events, Outcome, View};

use api::{Bid, Bids, Label, ListingRows, Lot, LotId, Offered, Row, Shade, Withdrawn};

/// Tests get other versions of this guest by writing names over the dashes in the component, which saves a build for each.
const VARIANT: &str = "variant=----------------";
const WIDER: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/wider/queries.bin.deflate"));
const RETYPED: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/retyped/queries.bin.deflate"));

fn is(name: &str) -> bool {
    std::hint::black_box(VARIANT).contains(name)
}

fn version() -> u32 {
    1 + u32::from(is("next"))
}

#[derive(Events)]
enum Stored {
    Offered(Offered),
    Bid(Bid),
    Bids(Bids),
}

#[derive(Events)]
#[older(Bids => one_by_one)]
enum Event {
    Offered(Offered),
    Bid(Bid),
    Withdrawn(Withdrawn),
}

fn one_by_one(Bids { cents, .. }: Bids) -> Vec<Bid> {
    cents.into_iter().map(|cents| Bid { cents, ..Bid::default() }).collect()
}

/// It takes every command, so it needs no state.
#[derive(Default)]
struct Recorder;

impl EventSourced for Recorder {
    type Event = Stored;
    type Snapshot = LotId;

    fn apply(&mut self, _: Stored) {}

    fn snapshot(&self) -> Option<LotId> {
        Some(LotId::default())
    }

    fn restore(&mut self, _: LotId) -> Result<(), String> {
        Ok(())
    }
}

impl Lot for Recorder {
    fn offer(&self, ctx: &mut Context<Self>, offered: Offered) -> Outcome<Self, ()> {
        ctx.emit(offered);
        ctx.reply(())
    }

    fn raise(&self, ctx: &mut Context<Self>, bid: Bid) -> Outcome<Self, ()> {
        ctx.emit(bid);
        ctx.reply(())
    }

    fn raise_often(&self, ctx: &mut Context<Self>, bids: Bids) -> Outcome<Self, ()> {
        ctx.emit(bids);
        ctx.reply(())
    }

    fn delete(&self, ctx: &mut Context<Self>, _: LotId) -> Outcome<Self, ()> {
        ctx.delete();
        ctx.reply(())
    }
}

struct Table;

impl View for Table {
    type Event = Event;
    type Row = Row;

    fn update(id: &str, row: Option<Row>, event: Event) -> Change<Row> {
        let version = if is("recoded") { 3 } else { version() };
        let row = Row { id: id.into(), version, ..row.unwrap_or_default() };
        assert!(row.bids.is_empty(), "update has got appended elements");
        match event {
            Event::Offered(Offered { title, tags, ends_at_seconds, .. }) => {
                let ends_at = Some(Timestamp { seconds: ends_at_seconds, nanos: 0 });
                let shade = Shade::Dark.into();
                let label = Label { caption: title.clone(), memo: "memo".into(), shade, width: 7 };
                let labels = tags.iter().map(|tag| (tag.clone(), label.clone())).collect();
                Change::Update(Row { title, tags, ends_at, labels, ..row })
            }
            Event::Bid(bid) if bid.cents == 0 => Change::Keep,
            Event::Bid(bid) => {
                let (bid_count, top_cents) = (row.bid_count + 1, row.top_cents.max(bid.cents));
                Change::Update(Row { bid_count, top_cents, bids: vec![bid], ..row })
            }
            Event::Withdrawn(_) => Change::Delete,
        }
    }
}

/// Not made by `export!`, since the variants differ in their descriptors.
struct Module;

impl stead_sdk::__private::Module for Module {
    fn entity_types() -> Vec<EntityType> {
        let descriptors = if is("wider") {
            WIDER
        } else if is("retyped") {
            RETYPED
        } else {
            ListingRows().descriptors
        };
        let lots = EntityType::event_sourced(Service { descriptors, ..Lot::<Recorder>() }, "lot");
        vec![
            if is("trimmed") { lots.keep_events(2) } else { lots },
            EntityType::view::<Table>(Rows { descriptors, ..ListingRows() }, "lot")
                .version(version()),
        ]
    }
}

stead_sdk::__export_module!(Module);

#[cfg(test)]
mod tests {
    use stead_sdk::testing::fold_view_of;

    use super::*;

    fn bid(cents: u32) -> Event {
        Event::Bid(Bid { cents, ..Bid::default() })
    }

    fn tagged(tag: &str) -> Event {
        Event::Offered(Offered { tags: vec![tag.into()], ..Offered::default() })
    }

    fn folded(events: impl IntoIterator<Item = Event>) -> (Vec<u32>, Vec<String>) {
        let row = fold_view_of::<Table>(ListingRows(), "kettle", events).expect("a row");
        (row.bids.iter().map(|bid| bid.cents).collect(), row.tags)
    }

    #[test]
    fn the_test_kit_keeps_appended_elements_from_the_view_and_shows_them_all() {
        let events = [tagged("old"), bid(1), bid(2), tagged("new"), bid(3), bid(0)];
        assert_eq!(folded(events), (vec![1, 2, 3], vec!["new".into()]));
    }

    #[test]
    fn appended_elements_go_with_their_row() {
        let events = [bid(1), bid(2), Event::Withdrawn(Withdrawn {}), bid(3)];
        assert_eq!(folded(events), (vec![3], vec![]));
    }
}
