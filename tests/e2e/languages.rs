//! The same entities, served by one language after the other.

mod awaited;
mod callers;
mod full;
mod go;
mod growth;
mod indexes;
mod large;
mod own_fields;
mod sandbox;
mod sections;
mod shared_keys;
mod state;
mod tasks;
mod wasi;

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;
use http::Method;
use serde_json::{Value, json};
use stead_common::limits::SHARED_INSTANCES_PER_PROCESSOR;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::{Host, files};

/// The endings of the guests: `shopping-cart-ts`. The cart in Rust is before and after each of them.
const ENDINGS: [&str; 3] = ["ts", "py", "go"];
/// Without an SDK.
const BY_CONTRACT: [&str; 1] = ["c"];
/// A snapshot is taken after every hundredth event.
const NAILS: i64 = 120;

fn guests() -> Vec<String> {
    ENDINGS.iter().chain(&BY_CONTRACT).map(|ending| format!("{GUEST}-{ending}")).collect()
}

/// What no cart takes.
async fn refuses_nonsense(host: &Host) {
    let nothing = host.add("ada", "nail", 0).await.refused(400, "invalid_argument");
    assert_eq!(nothing, "the quantity cannot be 0");
    let too_many = host.add("ada", "nail", i32::MAX.into()).await;
    too_many.refused(400, "invalid_argument");
    let removed = host.services.post("/cart/ada/items/cup/remove", &json!({})).await;
    assert_eq!(removed.refused(404, "not_found"), "there is no cup in the cart");
    // The user "ada", and a product whose name is not UTF-8.
    let not_text = Bytes::from_static(b"\x0a\x03ada\x12\x01\xff\x20\x01");
    let path = format!("/{SERVICE}/AddItem");
    let answer = host.services.send(Method::POST, &path, "application/proto", not_text).await;
    answer.refused(400, "invalid_argument");
}

#[tokio::test]
async fn a_journal_is_handed_from_language_to_language() {
    let guests = guests();
    let mut host = Host::with_guest(GUEST).await;
    let mut kettles = 0;
    for _ in 0..NAILS {
        host.add("ada", "nail", 1).await.ok();
    }
    for guest in guests.iter().flat_map(|guest| [guest.as_str(), GUEST]) {
        host.deploy(guest).await;
        // It begins with the other's snapshot, and applies the other's events.
        host = host.kill_and_restart().await;
        host.add("ada", "kettle", 1).await.ok();
        host.add("ada", "süß ☕", 2).await.ok();
        kettles += 1;
        let cart = host.cart("ada").await;
        let held = ["nail", "kettle", "süß ☕"].map(|product| cart[product]);
        assert_eq!(held, [NAILS, kettles, 2 * kettles], "{guest}");
        refuses_nonsense(&host).await;
        for _ in 0..NAILS {
            host.add("bob", "cup", 1).await.ok();
        }
        host = host.kill_and_restart().await;
        assert_eq!(host.cart("ada").await, cart, "{guest}");
    }
    assert_eq!(host.cart("bob").await["cup"], 2 * NAILS * guests.len() as i64);
    let events = host.events(SERVICE, "ada").await.len() as i64;
    assert_eq!(events, NAILS + 2 * kettles);
}

#[tokio::test]
async fn entities_that_arrive_together_do_not_start_an_interpreter_each() {
    let host = Host::with_guest(&format!("{GUEST}-py")).await;
    host.add("first", "nail", 1).await.ok();
    let before = mapped_images(&host);
    assert!(before > 0, "the interpreter's pages are shared");
    let users: Vec<_> = (0..64).map(|number| number.to_string()).collect();
    join_all(users.iter().map(async |user| host.add(user, "nail", 1).await.ok())).await;
    let interpreters = mapped_images(&host) + 1 - before;
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    assert!(interpreters <= processors * SHARED_INSTANCES_PER_PROCESSOR + 1, "{interpreters}");
}

/// Each interpreter maps the module's initial memory, a file without a name, for itself.
fn mapped_images(host: &Host) -> usize {
    let maps = std::fs::read_to_string(format!("/proc/{}/maps", host.pid())).expect("maps");
    maps.lines()
        .filter(|line| line.contains(" rw-p 00000000 ") && line.ends_with("(deleted)"))
        .count()
}

/// Sends steps to the replicated model. Returns their results, or the code of the rejection.
async fn data_steps(host: &Host, id: &str, steps: &str) -> Value {
    let request = json!({"id": id, "steps": steps.split("; ").collect::<Vec<_>>()});
    let answer = host.services.post("/stead.tck.v1.DataModel/Process", &request).await.json();
    match answer["results"].as_str() {
        Some(results) => serde_json::from_str(results).expect("JSON"),
        None => answer["code"].clone(),
    }
}

#[tokio::test]
async fn replicated_data_are_handed_from_language_to_language() {
    let cases = include_str!("../guests/tck-model/tests/data.json");
    let cases: BTreeMap<String, Vec<(String, Value)>> = serde_json::from_str(cases).expect("cases");
    let host = Host::start().await;
    // Each language begins every case on an entity of its own, and the next language ends it.
    for (round, ending) in ENDINGS.iter().chain(&ENDINGS[..1]).enumerate() {
        // Forced, because Go has no workflow, and has further services.
        let digest = host.upload(&files::guest(&format!("tck-model-{ending}"))).await;
        host.deploy_digest(&digest, true).await.ok();
        for (name, commands) in &cases {
            for (index, (steps, expected)) in commands.iter().enumerate() {
                let Some(begun) = round.checked_sub(index.min(1)) else { continue };
                let found = data_steps(&host, &format!("{name} {begun}"), steps).await;
                assert_eq!(&found, expected, "{ending}: {name}: {steps}");
            }
        }
    }
}
