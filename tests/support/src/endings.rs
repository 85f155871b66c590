//! Calls the guest `tests/guests/endings`, whose entities delete, erase, expire and trim as they are told.

pub mod histories;
pub mod marks;

use std::sync::atomic::{AtomicU64, Ordering};

use http::Method;
use serde_json::{Value, json};

use crate::client::Answer;
use crate::eventually::{becomes, eventually};
use crate::files;
use crate::host::{Host, Options};
use crate::releases::stores::{Store, StoreKind};

pub const GUEST: &str = "endings";
/// With this variable, tombstones do not wait a day for readers of the feed.
pub const BRIEF_TOMBSTONES: (&str, &str) = ("STEAD_TEST_SMALL_LIMITS", "TOMBSTONE_KEPT");

/// An entity of the guest: its service without the package, and its id.
#[derive(Clone, Copy, Debug)]
pub struct Of<'a>(pub &'a str, pub &'a str);

impl Of<'_> {
    /// As the command line takes it.
    pub fn name(self) -> String {
        format!("endings.v1.{}/{}", self.0, self.1)
    }

    pub fn path(self, rest: &str) -> String {
        format!("/v1/entities/{}{rest}", self.name())
    }
}

/// A host with the guest, and its store.
pub struct Site {
    pub host: Host,
    pub store: Store,
}

impl std::ops::Deref for Site {
    type Target = Host;

    fn deref(&self) -> &Host {
        &self.host
    }
}

impl Site {
    pub async fn start(kind: StoreKind, arguments: &[&str]) -> Self {
        let store = Store::empty(kind);
        let options = arguments.iter().fold(store.options(), |all, it| all.argument(it));
        let host = start(options.env(BRIEF_TOMBSTONES.0, BRIEF_TOMBSTONES.1)).await;
        host.deploy(GUEST).await;
        Self { host, store }
    }

    pub async fn kill_and_restart(self) -> Self {
        let host = self.host.kill_and_restart().await;
        holds_all_shards(&host).await;
        Self { host, ..self }
    }

    /// Deploys a variant of the guest, or the guest itself for the empty name, and lets it break these rules.
    pub async fn deploy_variant(&self, name: &str, rules: &[&str]) -> Answer {
        let variant = || files::renamed(GUEST, "variant=---------", &format!("variant={name:-<9}"));
        let digest = match name {
            "" => self.upload(&files::guest(GUEST)).await,
            _ => self.upload(variant().path()).await,
        };
        let allow: Vec<_> = rules.iter().map(|rule| format!("change={rule}")).collect();
        let body = json!({"modules": [digest], "allow": allow, "verify": "ALL"});
        self.admin.post("/v1/revisions", &body).await
    }

    /// Deploys the variant that has another version of `FileView`, and neither `ArchiveView` nor the consumer.
    pub async fn stop_readers(&self) {
        let probe = Of("Files", "probe");
        self.run(probe, &["emit:in-event"]).await;
        self.deploy_variant("leaner", &["method-removed"]).await.ok();
        eventually("the new rows are served", async || {
            let row = self.get(Of("FileView", probe.1)).await.text();
            row.contains("in-new-view").then_some(()).ok_or(row)
        })
        .await;
        self.delete(probe).await.ok();
    }

    pub async fn call(&self, of: Of<'_>, method: &str, steps: &[&str]) -> Answer {
        let path = format!("/endings.v1.{}/{method}", of.0);
        self.services.post(&path, &json!({"id": of.1, "steps": steps})).await
    }

    /// Sends a command, and returns the state after it.
    pub async fn run(&self, of: Of<'_>, steps: &[&str]) -> String {
        text(&self.call(of, "Run", steps).await.ok())
    }

    /// Emits the numbers in one command, and returns the state after it.
    pub async fn count(&self, of: Of<'_>, numbers: std::ops::RangeInclusive<u32>) -> String {
        let steps: Vec<_> = numbers.map(|number| format!("emit:{number};")).collect();
        self.run(of, &steps.iter().map(String::as_str).collect::<Vec<_>>()).await
    }

    /// The state as it is loaded from the store.
    pub async fn reloaded(&self, of: Of<'_>) -> String {
        self.act(of, "passivate", json!({})).await;
        self.run(of, &[]).await
    }

    /// Asks a view or a workflow.
    pub async fn get(&self, of: Of<'_>) -> Answer {
        self.services.post(&format!("/endings.v1.{}/Get", of.0), &json!({"id": of.1})).await
    }

    pub async fn row_becomes(&self, of: Of<'_>, wanted: Option<&str>) {
        let row = async || match self.get(of).await {
            found if found.status == 200 => Ok(Some(text(&found.json()))),
            found if found.status == 404 => Ok(None),
            found => Err(found.text()),
        };
        becomes(&format!("the row {of:?}"), Ok(wanted.map(String::from)), row).await;
    }

    /// Calls a method of the admin API such as `:restore`.
    pub async fn act(&self, of: Of<'_>, verb: &str, body: Value) -> Answer {
        self.admin.post(&of.path(&format!(":{verb}")), &body).await
    }

    pub async fn delete(&self, of: Of<'_>) -> Answer {
        self.admin.send(Method::DELETE, &of.path(""), "application/json", "").await
    }

    pub async fn facts(&self, of: Of<'_>) -> Value {
        self.admin.get(&of.path("")).await.ok()
    }

    pub async fn exists(&self, of: Of<'_>) -> bool {
        let found = self.admin.get(&of.path("")).await;
        assert!(found.status == 200 || found.status == 404, "{of:?}: {}", found.text());
        // A command that stores nothing leaves an instance without events.
        found.status == 200 && number(&found.json()["seq"]) > 0
    }

    pub async fn is_deleted_soon(&self, of: Of<'_>) {
        becomes(&format!("whether {of:?} exists"), false, async || self.exists(of).await).await;
    }

    /// The events that the store has, also those of a deleted entity.
    pub async fn stored(&self, of: Of<'_>) -> Vec<Value> {
        let found = self.admin.get(&of.path("/events?showDeleted=true&pageSize=1000")).await;
        match found.status.as_u16() {
            404 => Vec::new(),
            _ => found.ok()["events"].as_array().cloned().unwrap_or_default(),
        }
    }

    /// The texts of those events in a row.
    pub async fn stored_text(&self, of: Of<'_>) -> String {
        self.stored(of).await.iter().map(|event| text(&event["json"])).collect()
    }

    pub async fn keeps_only(&self, of: Of<'_>, wanted: &str) {
        let what = format!("the stored events of {of:?}");
        becomes(&what, wanted.to_owned(), async || self.stored_text(of).await).await;
    }

    /// Returns once the host has looked at the purges of all that was deleted before.
    pub async fn purges_pass(&self) {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let id = format!("probe-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        self.run(Of("Traces", &id), &["emit:probe", "delete"]).await;
        let left = async || self.stored(Of("Traces", &id)).await.len();
        becomes("the events of a deleted entity", 0, left).await;
    }

    /// Returns once `stead store usage` warns with these words.
    pub async fn waits_because(&self, words: &str) {
        eventually(&format!("a purge waits with {words:?}"), async || {
            let usage = self.admin.get("/v1/store/usage").await.text();
            if !usage.contains(words) {
                return Err(usage);
            }
            // A node adds up its store for one caller at a time, and refuses the others.
            let said = self.stead(&["store", "usage"]).await;
            let warnings = said.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
            (said.code == 0 && warnings.contains(words)).then_some(()).ok_or(warnings)
        })
        .await;
    }
}

/// Starts the only node of a store.
pub async fn start(options: Options) -> Host {
    let host = options.start().await;
    holds_all_shards(&host).await;
    host
}

pub async fn holds_all_shards(host: &Host) {
    eventually("the node holds all shards", async || {
        let node = host.admin.get("/v1/node").await.ok();
        let is_alone = node["store"] == "sqlite";
        (is_alone || node["shardsHeld"] == 4).then_some(()).ok_or_else(|| node.to_string())
    })
    .await;
}

/// `stead_purges_total` with this result.
pub async fn purges(host: &Host, result: &str) -> usize {
    let (metrics, name) =
        (host.metrics().await, format!("stead_purges_total{{result=\"{result}\"}} "));
    metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).unwrap_or(0)
}

/// Runs a test on both stores at the same time.
pub async fn on_both_stores(test: impl AsyncFn(StoreKind)) {
    tokio::join!(Box::pin(test(StoreKind::Sqlite)), Box::pin(test(StoreKind::Postgres)));
}

pub fn text(message: &Value) -> String {
    message["text"].as_str().unwrap_or_default().to_owned()
}

/// A number of 64 bits, which JSON has as a string.
#[track_caller]
pub fn number(value: &Value) -> u64 {
    let parsed = value.as_u64().or_else(|| value.as_str()?.parse().ok());
    parsed.unwrap_or_else(|| panic!("{value} is no number"))
}
