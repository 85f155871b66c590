//! Calls of the guest `tenants`. Each tenant has one order and one wallet, whose id is the tenant's name.

use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::client::Client;
use crate::files;
use crate::streamed::StreamedLines;

/// As it is built, its only reader is the list of orders.
pub const GUEST: &str = "tenants";
pub const WRITE_TOKEN: &str = "stead-write-token";

/// The guest without the list of orders, but with up to five views of wallets, and as many consumers.
pub fn with_wallet_readers(count: u64) -> NamedTempFile {
    let variant = format!("order-lists=0 wallet-readers={count}");
    files::renamed(GUEST, "order-lists=1 wallet-readers=0", &variant)
}

pub fn addition(tenant: u64, events: u64) -> Value {
    json!({"id": tenant.to_string(), "tenant": tenant.to_string(), "events": events})
}

/// Stores events in `Orders` or `Wallets`, and returns the write token if there is one.
pub async fn add(services: &Client, service: &str, tenant: u64, events: u64) -> Option<String> {
    let answer = services.post(&format!("/tenants.{service}/Add"), &addition(tenant, events)).await;
    let token = answer.header(WRITE_TOKEN).map(str::to_owned);
    answer.ok();
    token
}

/// The events of the tenant's order, according to the list `plain` or `fresh`.
pub async fn listed(services: &Client, list: &str, tenant: u64) -> u64 {
    events_in(&services.get(&format!("/tenants/{tenant}/{list}")).await.ok())
}

/// The live list of one tenant's orders.
pub struct LiveOrders(pub StreamedLines);

impl LiveOrders {
    pub async fn open(services: &Client, tenant: u64) -> Self {
        let lines = services.lines(&format!("/tenants/{tenant}/live"), &[]).await;
        assert_eq!(lines.status, 200);
        Self(lines)
    }

    /// Waits for a result in which the order has so many events.
    pub async fn shows(&mut self, events: u64) {
        loop {
            let line = self.0.next().await.expect("the list goes on");
            let list: Value = serde_json::from_str(&line).expect("JSON");
            assert!(list["rows"].is_array(), "{list}");
            if events_in(&list) == events {
                return;
            }
        }
    }
}

pub fn events_in(list: &Value) -> u64 {
    list["rows"][0]["events"].as_u64().unwrap_or(0)
}
