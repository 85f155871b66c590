use prost::{Message, Name};

use super::*;
use crate::outcome::StateChange;
use crate::testing::Scenario;
use crate::view::update;
use crate::{Change, Context, EventSourced, Events, Outcome, View};

macro_rules! message {
    ($name:ident { $($field:ident: $kind:tt $rust:ty = $tag:tt),* }) => {
        #[derive(Clone, PartialEq, prost::Message)]
        struct $name {
            $(#[prost($kind, tag = $tag)]
            $field: $rust,)*
        }

        impl Name for $name {
            const NAME: &'static str = stringify!($name);
            const PACKAGE: &'static str = "test";
        }
    };
}

message!(Paid { euros: int64 i64 = "1" });
message!(PaidCents { cents: int64 i64 = "1" });
message!(PaidIn { cents: int64 i64 = "1", currency: string String = "2" });
message!(PaidTwice { euros: int64 i64 = "1" });
message!(Viewed {});
message!(Balance { cents: int64 i64 = "1" });

#[derive(Debug, PartialEq, crate::Events)]
#[older(Paid => in_cents, PaidCents => |PaidCents { cents }| euros(cents))]
#[older(PaidTwice => |PaidTwice { euros }| [Paid { euros }, Paid { euros }], Viewed => forget)]
enum Event {
    Paid(PaidIn),
}

fn in_cents(Paid { euros }: Paid) -> PaidCents {
    PaidCents { cents: euros * 100 }
}

fn euros(cents: i64) -> PaidIn {
    PaidIn { cents, currency: "EUR".into() }
}

fn forget(_: Viewed) -> Option<Event> {
    None
}

/// In cents.
#[derive(Default)]
struct Account(i64);

impl EventSourced for Account {
    type Event = Event;
    type Snapshot = ();

    fn apply(&mut self, Event::Paid(PaidIn { cents, currency }): Event) {
        assert_eq!(currency, "EUR");
        self.0 += cents;
    }
}

fn decoded<M: Name>(message: &M) -> Vec<Event> {
    let mut events = Vec::new();
    let read = Event::decode(&M::full_name(), &message.encode_to_vec(), |event| events.push(event));
    read.expect("the type is known");
    events
}

#[test]
fn an_older_event_becomes_new_ones_by_every_function_on_its_way() {
    assert_eq!(decoded(&euros(1)), [Event::Paid(euros(1))]);
    assert_eq!(decoded(&PaidCents { cents: 7 }), [Event::Paid(euros(7))]);
    assert_eq!(decoded(&Paid { euros: 2 }), [Event::Paid(euros(200))]);
    let both = [Event::Paid(euros(300)), Event::Paid(euros(300))];
    assert_eq!(decoded(&PaidTwice { euros: 3 }), both);
    assert_eq!(decoded(&Viewed {}), []);
    assert_eq!(<PaidTwice as IntoEvents<Event>>::FUNCTIONS, 3);
}

#[test]
fn an_older_event_that_is_malformed_is_an_error_that_names_it() {
    let refused = Event::decode("test.Paid", &[0xff], |_| panic!("it is no event"));
    assert!(refused.unwrap_err().contains("test.Paid"));
}

#[test]
fn a_consumer_of_all_types_reads_older_events_too() {
    let any = |value| prost_types::Any { type_url: "x/test.PaidTwice".into(), value };
    let read = Event::from_any(&any(PaidTwice { euros: 1 }.encode_to_vec())).unwrap();
    assert_eq!(read, [Event::Paid(euros(100)), Event::Paid(euros(100))]);
    assert_eq!(Event::from_any(&any(vec![0xff])).unwrap_err().code, Code::InvalidArgument);
}

fn balance(_: &Account, ctx: &mut Context<Account>, _: Viewed) -> Outcome<Account, Balance> {
    ctx.reply_with(|account| Balance { cents: account.0 })
}

#[test]
fn a_scenario_takes_older_events() {
    Scenario::<Account>::new("ada")
        .given([Paid { euros: 1 }])
        .given([PaidTwice { euros: 2 }])
        .given([euros(5)])
        .when(balance, Viewed {})
        .then([] as [Event; 0], Balance { cents: 505 });
}

struct Balances;

impl View for Balances {
    type Event = Event;
    type Row = Balance;

    fn update(_: &str, row: Option<Balance>, Event::Paid(paid): Event) -> Change<Balance> {
        Change::Update(Balance { cents: row.unwrap_or_default().cents + paid.cents })
    }
}

#[test]
fn a_view_reads_older_events() {
    let stored = [EncodedMessage::of(&PaidTwice { euros: 1 }), EncodedMessage::of(&euros(5))];
    let row = EncodedMessage::of(&Balance { cents: 205 });
    assert_eq!(update::<Balances>("ada", None, &stored, &[]), Ok(StateChange::Update(row)));
}

#[test]
fn the_host_learns_what_each_older_event_becomes() {
    let older =
        ["Paid", "PaidCents", "PaidTwice"].map(|name| format!("test.{name} -> test.PaidIn"));
    let expected = [&["test.PaidIn".to_owned()][..], &older, &["test.Viewed -> ".to_owned()]];
    assert_eq!(Event::types(), expected.concat());
}
