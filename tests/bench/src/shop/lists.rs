//! The live lists of the shop's tenants, and the time until they show a command.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::Value;
use stead_common::testing::PATIENCE;
use stead_tests::Client;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// An open live list. Dropping it disconnects.
pub struct LiveList {
    /// The newest result, and when it has come.
    result: watch::Receiver<(Value, Instant)>,
    reader: JoinHandle<()>,
}

impl LiveList {
    /// Returns once the list has its first result.
    pub async fn open(client: &Client, path: &str) -> anyhow::Result<Self> {
        let mut lines = client.lines(path, &[]).await;
        let first = lines.next().await;
        ensure!(lines.status == 200 && first.is_some(), "{path}: {} {first:?}", lines.status);
        let (sender, result) = watch::channel((Value::Null, Instant::now()));
        let reader = tokio::spawn(async move {
            while let Some(line) = lines.read().await {
                let result = serde_json::from_str(&line).unwrap_or(Value::String(line));
                sender.send_replace((result, Instant::now()));
            }
        });
        Ok(Self { result, reader })
    }

    /// The time from `sent` until the entity's row has at least this stamp.
    pub async fn delay(&self, id: &str, stamp: u64, sent: Instant) -> anyhow::Result<Duration> {
        let shows = |(list, _): &(Value, Instant)| {
            let mut rows = list["rows"].as_array().into_iter().flatten();
            rows.any(|row| row["id"] == id && row["stamp"].as_u64() >= Some(stamp))
        };
        let mut result = self.result.clone();
        let shown = tokio::time::timeout(PATIENCE, result.wait_for(shows)).await;
        let shown =
            shown.with_context(|| format!("a live list does not show the change of {id}"))?;
        let shown =
            shown.with_context(|| format!("a live list has ended: {}", self.result.borrow().0))?;
        Ok(shown.1 - sent)
    }
}

impl Drop for LiveList {
    fn drop(&mut self) {
        self.reader.abort();
    }
}
