//! Nodes with the guest, whose commands can be stopped.

use std::time::Duration;

use serde_json::Value;
use stead_common::test_hooks::AtomicStep;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::together::hooks::Hooks;
use stead_tests::together::traffic::Recorder;
use stead_tests::together::{GUEST, SHARDS, list_in, words};
use stead_tests::{Client, Host};
use tokio::task::JoinHandle;

/// How long a call gets to overtake a stopped command. A right host passes with any value.
pub const HEAD_START: Duration = Duration::from_millis(400);

pub const KEY: &str = "stopped";

pub struct Site {
    pub hosts: Vec<Host>,
    pub stores: Vec<Store>,
    pub hooks: Hooks,
}

impl std::ops::Deref for Site {
    type Target = Host;

    fn deref(&self) -> &Host {
        &self.hosts[0]
    }
}

/// A list in each shard, and so on each node.
pub fn lists(name: &str) -> Vec<String> {
    (0..SHARDS).map(|shard| list_in(shard, name)).collect()
}

impl Site {
    pub async fn start(kind: StoreKind, nodes: usize) -> Self {
        Self::with(kind, nodes, &|options| options).await
    }

    pub async fn with(kind: StoreKind, nodes: usize, change: &dyn Fn(Options) -> Options) -> Self {
        let (store, hooks, mut hosts) = (Store::empty(kind), Hooks::default(), Vec::new());
        let stores: Vec<_> = (0..nodes).map(|_| store.with_another_directory()).collect();
        for store in &stores {
            hosts.push(hooks.steer(change(store.options())).start().await);
        }
        hosts[0].deploy(GUEST).await;
        for host in hosts.iter().filter(|_| nodes > 1) {
            let held = async || host.admin.get("/v1/node").await.ok()["shardsHeld"].as_u64();
            becomes("whether the node has a shard", true, async || held().await > Some(0)).await;
        }
        for host in &hosts {
            words(&host.services, &lists("probe")).await;
        }
        Self { hosts, stores, hooks }
    }

    pub fn clients(&self) -> Vec<Client> {
        self.hosts.iter().map(|host| host.services.clone()).collect()
    }

    /// Sends a command with the key [`KEY`], and returns when it has stopped after the step.
    pub async fn stop_after(&self, step: AtomicStep, addition: Value) -> JoinHandle<()> {
        self.hooks.stop_after(step);
        let recorder = Recorder::new(self.clients());
        let command = tokio::spawn(async move {
            let sent = recorder.send(0, "Lists/Append", &addition, Some(KEY)).await;
            sent.0.expect("no list rejects it");
        });
        self.hooks.reached(step).await;
        command
    }

    /// Runs `rival`. The stopped commands go on when it has ended, or after its head start.
    pub async fn race<T>(
        &self,
        step: AtomicStep,
        head_start: Duration,
        rival: impl Future<Output = T>,
    ) -> T {
        let mut rival = Box::pin(rival);
        let early = tokio::time::timeout(head_start, &mut rival).await;
        self.hooks.release(step);
        match early {
            Ok(outcome) => outcome,
            Err(_) => rival.await,
        }
    }
}
