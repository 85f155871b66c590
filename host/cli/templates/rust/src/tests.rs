//! Scenarios need no host. `TestHost` runs the real component.

use std::time::Duration;

use stead_sdk::Code;
use stead_sdk::testing::{Scenario, TestHost};

use super::api::MySampleClient;
use super::*;

fn add(item: &str, quantity: u32) -> AddToMySample {
    AddToMySample { id: "ada".into(), item: item.into(), quantity }
}

fn added(item: &str, quantity: u32) -> ItemAdded {
    ItemAdded { item: item.into(), quantity }
}

fn contents(items: &[(&str, u32)]) -> MySampleContents {
    let items = items.iter().map(|&(item, quantity)| (item.to_owned(), quantity));
    MySampleContents { items: items.collect() }
}

#[test]
fn quantities_add_up() {
    Scenario::<MySampleState>::new("ada")
        .given([added("tea", 1)])
        .when(MySampleState::add, add("tea", 2))
        .then([added("tea", 2)], contents(&[("tea", 3)]));
}

#[test]
fn nothing_cannot_be_added() {
    Scenario::<MySampleState>::new("ada")
        .when(MySampleState::add, add("tea", 0))
        .then_rejected(Code::InvalidArgument);
}

#[test]
fn a_host_still_has_the_items_after_a_day() {
    let host = TestHost::start();
    host.call(MySampleClient::add(add("tea", 2))).unwrap();
    host.advance(Duration::from_secs(24 * 60 * 60));
    let found = host.call(MySampleClient::get(GetMySample { id: "ada".into() }));
    assert_eq!(found, Ok(contents(&[("tea", 2)])));
}
