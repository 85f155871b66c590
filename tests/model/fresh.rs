//! Runs new seeds for as long as asked, or one history from a file.

use std::time::{Duration, Instant, SystemTime};

use stead_tests::releases::stores::StoreKind;

use crate::generator::generate;
use crate::history::History;
use crate::run::{check, number_from, speed};

fn hunt(store: StoreKind) {
    if let Some(file) = std::env::var_os("STEAD_MODEL_HISTORY") {
        let text = std::fs::read_to_string(file).expect("STEAD_MODEL_HISTORY names a file");
        let history = History::parse(&text).unwrap_or_else(|error| panic!("{error}"));
        return check(store, "replay", &history, 0);
    }
    let now = || SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as u64;
    let mut seed = number_from("STEAD_TEST_SEED").unwrap_or_else(now);
    let end = Instant::now() + Duration::from_mins(number_from("STEAD_MODEL_MINUTES").unwrap_or(1));
    let start = Instant::now();
    let mut operations = 0;
    loop {
        let history = generate(store, seed);
        check(store, &format!("seed-{seed}"), &history, 8);
        operations += history.steps.len();
        println!("so far {}", speed(operations, start.elapsed()));
        if Instant::now() >= end {
            return;
        }
        seed = seed.wrapping_add(1);
    }
}

#[test]
#[ignore = "long"]
fn sqlite() {
    hunt(StoreKind::Sqlite);
}

#[test]
#[ignore = "long"]
fn postgres() {
    hunt(StoreKind::Postgres);
}
