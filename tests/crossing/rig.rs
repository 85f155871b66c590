//! One host with its broker, and with a clock that the test sets forward.
//!
//! Whatever holds a piece back lasts an hour. So no cell leaves its state by itself, however slow the machine is, and
//! one jump of the clock releases all of them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::{Value, json};
use stead_common::account::{DropReason, OwedWork};
use stead_common::testing::PATIENCE;
use stead_tests::cli::{self, Ended};
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::nats::NatsServer;
use stead_tests::{Answer, Host, files};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::cell::{Cell, State};
use crate::variant::Variant;

pub const TOPIC: &str = "pieces";
pub const SUBSCRIPTION: &str = "topic:pieces/crossing.v1.Sinks";
pub const GROUP: &str = "log/readers";
/// So many attempts outlast the test.
pub const MANY_ATTEMPTS: u32 = 1_000;
const HOUR_MS: u64 = 3_600_000;
/// More than an hour with its jitter.
const JUMP: Duration = Duration::from_hours(3);

/// What the metric has counted.
pub type DroppedCounts = BTreeMap<(OwedWork, DropReason), u64>;

pub struct Rig {
    bulk_runs: Vec<Child>,
    host: Option<Host>,
    pub broker: NatsServer,
    dir: TempDir,
    /// The data directory and `--effect-tries`, from the next start on.
    pub data: PathBuf,
    pub attempts: u32,
    clock_ahead: Duration,
    pub held_until_ms: u64,
    pub is_paused: bool,
    /// The sum over the host's processes that have stopped.
    pub dropped: DroppedCounts,
}

impl Rig {
    pub async fn new(broker: NatsServer, variants: &[Variant], attempts: u32) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut rig = Self {
            bulk_runs: Vec::new(),
            host: None,
            broker,
            data: dir.path().join("data"),
            dir,
            attempts,
            clock_ahead: Duration::ZERO,
            held_until_ms: 0,
            is_paused: false,
            dropped: DroppedCounts::new(),
        };
        rig.set_clock_forward(Duration::ZERO);
        rig.start().await;
        for variant in variants {
            rig.deploy(*variant, json!({"force": true})).await.ok();
        }
        rig.held_until_ms = rig.now_ms().await + HOUR_MS;
        becomes("the subscription has a position", true, async || {
            rig.group(SUBSCRIPTION).await["position"].get("0").is_some()
        })
        .await;
        rig
    }

    pub fn host(&self) -> &Host {
        self.host.as_ref().expect("the host runs")
    }

    pub fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    pub async fn start(&mut self) {
        let mut options = Options::default()
            .data(&self.data)
            .log(Path::new(&self.path("log")))
            .env("STEAD_BROKERS", &format!("nats://{}", self.broker.address))
            .env("STEAD_EFFECT_TRIES", &self.attempts.to_string())
            .env("STEAD_CLOCK_PATIENCE", "0s");
        for (name, value) in self.faketime() {
            options = options.env(name, &value);
        }
        self.host = Some(options.start().await);
    }

    pub async fn stop(&mut self) {
        // The next process has other ports.
        self.interrupt_bulk_runs().await;
        let metrics = self.host().metrics().await;
        self.host.take().expect("the host runs").terminate(PATIENCE).await;
        // A host still works while it stops, and only its log tells what it drops then.
        let log = std::fs::read_to_string(self.path("log")).expect("the log is read");
        let (_, while_stopping) = log.rsplit_once("SIGTERM: stopping").unwrap_or_default();
        for work in OwedWork::ALL {
            for reason in DropReason::ALL {
                let labels = format!("work=\"{}\",reason=\"{}\"", work.name(), reason.name());
                let count = sum(&metrics, &format!("stead_dropped_work_total{{{labels}}}"));
                let fields = labels.replace(',', " ");
                let late = while_stopping.matches(fields.as_str()).count() as u64;
                *self.dropped.entry((work, reason)).or_default() += count + late;
            }
        }
    }

    /// Ends every wait, also those that the host times with its monotonic clock.
    pub async fn restart_later(&mut self) {
        self.stop().await;
        self.set_clock_forward(JUMP);
        self.start().await;
    }

    pub async fn pause(&mut self) {
        self.stop().await;
        self.store(&["detach"]).await.ok();
        self.is_paused = true;
        self.start().await;
    }

    pub async fn resume(&mut self) {
        if std::mem::take(&mut self.is_paused) {
            self.store(&["resume"]).await.ok();
            becomes("the pause", 0.0, async || self.host().metric("stead_paused").await).await;
        }
    }

    /// The host keeps running, with all that it has in memory.
    pub async fn let_the_hour_pass(&mut self) {
        if self.now_ms().await < self.held_until_ms {
            self.set_clock_forward(JUMP);
        }
        becomes("the clock has jumped", true, async || self.now_ms().await > self.held_until_ms)
            .await;
    }

    /// Runs `stead store` on the host's directory and clock.
    pub async fn store(&self, arguments: &[&str]) -> Ended {
        let mut command = Command::new(files::binary());
        command.arg("store").args(arguments).envs(self.faketime());
        cli::run(command.env("STEAD_DATA", &self.data).env_remove("STEAD_STORE")).await
    }

    pub async fn deploy(&self, variant: Variant, mut request: Value) -> Answer {
        let digest = variant.upload(self.host()).await;
        request["modules"] = json!([digest]);
        if !matches!(variant, Variant::Bare) {
            request["allow"] = json!([format!("topic={TOPIC}")]);
        }
        self.post("revisions", request).await
    }

    /// Calls `SERVICE/METHOD` as a client.
    pub async fn call(&self, method: &str, piece: &Value) -> Value {
        self.host().services.post(&format!("/crossing.v1.{method}"), piece).await.ok()
    }

    /// Reads from the admin API. An error is JSON too.
    pub async fn get(&self, path: &str) -> Value {
        self.host().admin.get(&format!("/v1/{path}")).await.json()
    }

    pub async fn post(&self, path: &str, request: Value) -> Answer {
        self.host().admin.post(&format!("/v1/{path}"), &request).await
    }

    pub async fn group(&self, name: &str) -> Value {
        let listed = self.get("consumers").await;
        let found = items(&listed["consumers"]).iter().find(|group| group["group"] == name);
        found.cloned().unwrap_or_default()
    }

    /// The failing event that blocks the cell's source.
    pub async fn failing_event(&self, cell: Cell) -> Option<Value> {
        let group = self.group(GROUP).await;
        let id = cell.id("source");
        items(&group["laggards"]).iter().find(|laggard| laggard["entityId"] == id).cloned()
    }

    /// Each with its request.
    pub async fn dead_letters(&self) -> Vec<Value> {
        let listed = self.get("deadLetters").await;
        let mut letters = Vec::new();
        for letter in items(&listed["deadLetters"]) {
            letters.push(self.get(&format!("deadLetters/{}", text(&letter["id"]))).await);
        }
        letters
    }

    /// Has `verb`, which is `retry` or `drop`, done to the cell's dead letters.
    pub async fn settle_dead_letters(&self, cell: Cell, verb: &str) -> Vec<Answer> {
        let mut answers = Vec::new();
        for letter in self.dead_letters().await {
            if names(&letter, cell) {
                let id = text(&letter["effect"]["id"]);
                answers.push(self.post(&format!("deadLetters/{id}:{verb}"), json!({})).await);
            }
        }
        answers
    }

    /// Begins or continues the cell's bulk run, and waits for its end.
    pub async fn run_bulk(&self, cell: Cell, flags: &[&str]) -> Ended {
        let mut command = self.bulk_command(cell, 1);
        let ended = tokio::time::timeout(PATIENCE, cli::run(command.args(flags))).await;
        ended.expect("the bulk run ends")
    }

    pub fn spawn_bulk(&mut self, cell: Cell) {
        let mut command = self.bulk_command(cell, MANY_ATTEMPTS);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.bulk_runs.push(command.kill_on_drop(true).spawn().expect("it starts"));
    }

    pub async fn interrupt_bulk_runs(&mut self) {
        for mut run in std::mem::take(&mut self.bulk_runs) {
            run.kill().await.expect("it ends");
        }
    }

    /// Each has its own folder, because a new run opens the progress files beside it.
    pub fn bulk_file(&self, cell: Cell) -> String {
        let folder = self.path(&cell.to_string());
        std::fs::create_dir_all(&folder).expect("a directory");
        format!("{folder}/{cell}.jsonl")
    }

    fn bulk_command(&self, cell: Cell, attempts: u32) -> Command {
        let method =
            if cell.state == State::WaitingForRate { "Sinks/ImportPaced" } else { "Sinks/Take" };
        let mut command = Command::new(files::binary());
        command
            .args(["bulk", method])
            .arg(self.bulk_file(cell))
            .arg(format!("--attempts={attempts}"));
        command.env("STEAD_URL", self.host().services.base());
        command.env("STEAD_ADMIN_URL", self.host().admin.base());
        command
    }

    async fn now_ms(&self) -> u64 {
        number(&self.call("Sources/Now", &json!({"id": "clock"})).await["nowMs"])
    }

    fn set_clock_forward(&mut self, by: Duration) {
        self.clock_ahead += by;
        // The host must never read half a file.
        let draft = self.path("clock.new");
        std::fs::write(&draft, format!("+{}\n", self.clock_ahead.as_secs())).expect("a file");
        std::fs::rename(draft, self.path("clock")).expect("a file");
    }

    fn faketime(&self) -> [(&'static str, String); 5] {
        [
            ("LD_PRELOAD", files::faketime()),
            ("FAKETIME_TIMESTAMP_FILE", self.path("clock")),
            ("FAKETIME_CACHE_DURATION", "1".into()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
            ("NO_FAKE_STAT", "1".into()),
        ]
    }
}

/// The sum of the samples whose lines begin like this.
pub fn sum(metrics: &str, beginning: &str) -> u64 {
    let lines = metrics.lines().filter(|line| line.starts_with(beginning));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum()
}

pub fn names(value: &Value, cell: Cell) -> bool {
    value.to_string().contains(&cell.to_string())
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// JSON has large integers as text, and may leave out a zero.
pub fn number(value: &Value) -> u64 {
    value.as_u64().or_else(|| text(value).parse().ok()).unwrap_or_default()
}
