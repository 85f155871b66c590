//! The shop's tenants: their entities, their live lists and their requests.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::anyhow;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use stead_tests::rng::Rng;
use stead_tests::{Client, Host};

use super::lists::LiveList;
use crate::carts::CartId;

const CARTS: u64 = 60;
/// The orders of a tenant, and its products. A live list has room for them all.
const LISTED: u64 = 20;
pub const ENTITIES_PER_TENANT: u64 = CARTS + 2 * LISTED;
const LIST_PATHS: [&str; 2] = ["/orders", "/products"];
pub const SEEDED_AT_ONCE: usize = 64;
/// Beyond this, requests are sent late. Their times still count from when they were due.
const REQUESTS_AT_ONCE_MAX: usize = 2_000;

pub struct ShopTenant {
    number: u64,
    /// One for each node, with the tenant's token.
    clients: Vec<Client>,
    /// In the order of [`LIST_PATHS`].
    lists: Vec<LiveList>,
}

/// What became of one request.
pub struct RequestTimes {
    /// None if the request has failed.
    pub response: Option<Duration>,
    /// For a command that changes a live list.
    pub shown: Option<Duration>,
}

enum RequestKind {
    Query,
    CartRead,
    CartCommand,
    ListedCommand { list: usize },
}

impl ShopTenant {
    pub fn new(number: u64, token: &str, nodes: &[Host]) -> Self {
        let bearer = format!("Bearer {token}");
        let clients = nodes.iter().map(|node| node.services.with_header("authorization", &bearer));
        Self { number, clients: clients.collect(), lists: Vec::new() }
    }

    /// Stores the histories of its entities.
    pub async fn seed(&self) -> anyhow::Result<()> {
        let types = [("Carts", CARTS), ("Orders", LISTED), ("Products", LISTED)];
        let entities = types
            .into_iter()
            .flat_map(|(service, count)| (0..count).map(move |entity| (service, entity)));
        let seed = async |(service, entity)| {
            let path = format!("/shop.{service}/Seed");
            let seeded = self.client(entity).try_post(&path, &self.change(entity, 0)).await;
            seeded.map(drop).map_err(|failure| anyhow!("{path}: {failure:?}"))
        };
        stream::iter(entities).map(Ok).try_for_each_concurrent(SEEDED_AT_ONCE, seed).await
    }

    pub async fn open_lists(&mut self) -> anyhow::Result<()> {
        for path in LIST_PATHS {
            let list = LiveList::open(self.client(self.number), path).await?;
            self.lists.push(list);
        }
        Ok(())
    }

    async fn request(
        &self,
        stamp: u64,
        random: &mut Rng,
        due: Instant,
    ) -> anyhow::Result<RequestTimes> {
        let (method, kind) = match random.below(100) {
            0..50 => ("Carts/Get", RequestKind::CartRead),
            50..62 => ("Carts/Add", RequestKind::CartCommand),
            62..65 => ("Carts/CheckOut", RequestKind::CartCommand),
            65..75 => ("Orders/Advance", RequestKind::ListedCommand { list: 0 }),
            75..80 => ("Products/Reprice", RequestKind::ListedCommand { list: 1 }),
            80..90 => ("Totals/Fullest", RequestKind::Query),
            90..98 => ("Edits/Most", RequestKind::Query),
            _ => ("Workload/Total", RequestKind::Query),
        };
        let plain = self.client(random.number());
        let keyed = plain.with_header("idempotency-key", &format!("{:036x}", random.number()));
        let (client, body) = match kind {
            RequestKind::Query => (plain, json!({})),
            RequestKind::CartRead => (plain, self.change(skewed(CARTS, random), 0)),
            RequestKind::CartCommand => (&keyed, self.change(skewed(CARTS, random), stamp)),
            RequestKind::ListedCommand { .. } => {
                (&keyed, self.change(skewed(LISTED, random), stamp))
            }
        };
        if let Err(failure) = client.try_post(&format!("/shop.{method}"), &body).await {
            eprintln!("  {method}: {failure:?}");
            return Ok(RequestTimes { response: None, shown: None });
        }
        let mut times = RequestTimes { response: Some(due.elapsed()), shown: None };
        if let RequestKind::ListedCommand { list } = kind {
            let id = body["id"].as_str().unwrap_or_default();
            times.shown = Some(self.lists[list].delay(id, stamp, due).await?);
        }
        Ok(times)
    }

    fn client(&self, number: u64) -> &Client {
        &self.clients[number as usize % self.clients.len()]
    }

    fn change(&self, entity: u64, stamp: u64) -> Value {
        let id = CartId(self.number * ENTITIES_PER_TENANT + entity).to_string();
        json!({"id": id, "tenant": format!("user-{}", self.number), "stamp": stamp})
    }
}

/// Sends requests of random tenants at a steady rate, however slow the responses are.
pub async fn paced(
    tenants: &[ShopTenant],
    per_second: u32,
    time: Duration,
) -> anyhow::Result<Vec<RequestTimes>> {
    static STAMPS: AtomicU64 = AtomicU64::new(1);
    let count = (time.as_secs_f64() * f64::from(per_second)) as usize;
    let mut interval = tokio::time::interval(Duration::from_secs(1) / per_second);
    let ticks = stream::poll_fn(|context| interval.poll_tick(context).map(Some));
    let request = async |due: tokio::time::Instant| {
        let stamp = STAMPS.fetch_add(1, Ordering::Relaxed);
        let mut random = crate::carts::random();
        let tenant = &tenants[random.below(tenants.len() as u64) as usize];
        tenant.request(stamp, &mut random, due.into_std()).await
    };
    ticks.take(count).map(request).buffer_unordered(REQUESTS_AT_ONCE_MAX).try_collect().await
}

/// A number below `count`: the nth about an nth as often as the first.
fn skewed(count: u64, random: &mut Rng) -> u64 {
    let rank = (count as f64 + 1.0).powf(random.number() as f64 / u64::MAX as f64) as u64;
    rank.min(count) - 1
}
