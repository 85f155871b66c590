//! Shared by the tests of this binary.

use std::time::{Duration, Instant};

use stead_common::testing::PATIENCE;
use stead_tests::Client;
use stead_tests::cart::{self, GUEST};
use stead_tests::cluster::net::Net;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::load::{Outcome, try_once};
use tokio::task::JoinSet;

pub const LEASE: Duration = Duration::from_secs(5);
pub const ENTITIES: usize = 200;
const AGAIN_AFTER: Duration = Duration::from_millis(50);

/// Whether network namespaces can be created. If not, skips the test.
pub fn has_networks() -> bool {
    let Some(reason) = Net::missing() else { return true };
    stead_tests::skipped(&reason);
    false
}

/// Starts three nodes with the cart deployed.
pub async fn three(setup: impl FnOnce(Setup) -> Setup) -> Cluster {
    setup(Setup::nodes(3)).start(GUEST).await
}

pub fn entity(number: usize) -> String {
    format!("steady-{number}")
}

/// Adds a product to the cart of every entity, through one node.
pub async fn fill(services: &Client, product: &str) {
    let mut calls = JoinSet::new();
    for number in 0..ENTITIES {
        let (services, product) = (services.clone(), product.to_owned());
        calls.spawn(async move { until_added(&services, &entity(number), &product).await });
    }
    calls.join_all().await;
}

/// Adds a product exactly once, repeating the call until it succeeds.
pub async fn until_added(services: &Client, entity: &str, product: &str) {
    let item = format!(r#"{{"productId":"{product}","name":"{product}","quantity":1}}"#);
    let path = format!("/cart/{entity}/items/add");
    let start = Instant::now();
    loop {
        match try_once(services, "POST", &path, Some(product), &item).await {
            Outcome::Done(_) => return,
            Outcome::Refused(reason) | Outcome::Unknown(reason) => {
                assert!(start.elapsed() < PATIENCE, "{entity} takes nothing: {reason}");
            }
        }
        tokio::time::sleep(AGAIN_AFTER).await;
    }
}

/// Measures for each entity how long after `since` it answers a read through one of the nodes. Its
/// answer must contain the product. The times are sorted.
pub async fn away(services: &[Client], product: &str, since: Instant) -> Vec<Duration> {
    let mut calls = JoinSet::new();
    for number in 0..ENTITIES {
        let services = services[number % services.len()].clone();
        let product = product.to_owned();
        calls.spawn(async move {
            let path = format!("/carts/{}", entity(number));
            loop {
                match try_once(&services, "GET", &path, None, "").await {
                    Outcome::Done(answer) => {
                        let items = cart::items(&answer.json());
                        assert_eq!(items.get(&product), Some(&1), "{path}: {items:?}");
                        return since.elapsed();
                    }
                    Outcome::Refused(reason) | Outcome::Unknown(reason) => {
                        assert!(since.elapsed() < PATIENCE, "{path}: {reason}");
                    }
                }
                tokio::time::sleep(AGAIN_AFTER).await;
            }
        });
    }
    let mut away = calls.join_all().await;
    away.sort_unstable();
    away
}

pub fn tell(what: &str, away: &[Duration]) {
    let at = |part: usize| away[(away.len() - 1) * part / 100];
    println!("{what}: away p50 {:?}, p99 {:?}, max {:?}", at(50), at(99), at(100));
}

/// Sleeps while a fault lasts.
pub async fn seconds(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}
