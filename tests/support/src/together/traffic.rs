//! Clients that repeat each call until its outcome is known, and record it for the checks.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use tokio::task::JoinSet;

use super::cycles::{self, ListCall};
use super::deals::{Deal, Fate, Trade};
use super::{REJECTED, SHARDS, addition, list_in, path, words};
use crate::client::{Client, Failure};
use crate::endings::text;
use crate::eventually::{back_off, becomes};
use crate::host::Host;
use crate::rng::Rng;

const CLIENTS: usize = 8;
const TRANSIENT: [&str; 4] = ["unavailable", "aborted", "unknown", "deadline_exceeded"];

/// Calls nodes. A retry goes to the next node.
#[derive(Default)]
pub struct Recorder {
    nodes: Vec<Client>,
    ticks: AtomicUsize,
    calls: Mutex<Vec<ListCall>>,
    deals: Mutex<Vec<Deal>>,
}

impl Recorder {
    pub fn new(nodes: Vec<Client>) -> Arc<Self> {
        Arc::new(Self { nodes, ..Self::default() })
    }

    fn tick(&self) -> usize {
        self.ticks.fetch_add(1, SeqCst)
    }

    /// Returns the response unless the guest has rejected the call, and whether the call was repeated.
    pub async fn send(
        &self,
        node: usize,
        method: &str,
        body: &Value,
        key: Option<&str>,
    ) -> (Option<Value>, bool) {
        let (start, path, mut retries) = (Instant::now(), path(method), 0);
        loop {
            let client = &self.nodes[(node + retries) % self.nodes.len()];
            let client = key.map_or(client.clone(), |it| client.with_header("idempotency-key", it));
            let outcome = tokio::time::timeout(PATIENCE, client.try_post(&path, body)).await;
            match &outcome {
                Ok(Ok(response)) => return (Some(response.clone()), retries > 0),
                Ok(Err(Failure::Answered(_, error))) => {
                    let has = |code: &str| error.contains(&format!("\"{code}\""));
                    if has(REJECTED) {
                        return (None, retries > 0);
                    }
                    assert!(TRANSIENT.into_iter().any(has), "{method} {body} gets {error}");
                }
                Ok(Err(Failure::Connection(_))) | Err(_) => {}
            }
            assert!(start.elapsed() < PATIENCE, "{method} {body} keeps getting {outcome:?}");
            retries += 1;
            back_off(start).await;
        }
    }

    fn record(&self, began: usize, lists: &[String], seen: Option<Value>, word: Option<String>) {
        let seen = text(&seen.expect("no list was told to reject"));
        let call = ListCall { began, ended: self.tick(), lists: lists.into(), seen, word };
        self.calls.lock().expect("no panic").push(call);
    }

    /// Appends a new word to all these lists. The first is the home.
    pub async fn append(&self, node: usize, lists: &[String]) {
        let began = self.tick();
        let word = format!("w{began}");
        let (seen, _) = self.send(node, "Lists/Append", &addition(&word, lists), Some(&word)).await;
        self.record(began, lists, seen, Some(word));
    }

    /// Reads one list after the other. The node may respond with a remembered answer.
    pub async fn read(&self, node: usize, lists: &[String]) {
        for list in lists.chunks(1) {
            let began = self.tick();
            let (seen, _) = self.send(node, "Lists/Get", &json!({"id": list[0]}), None).await;
            self.record(began, list, seen, None);
        }
    }

    /// The last list rejects the word, so nobody may ever see it.
    pub async fn append_in_vain(&self, node: usize, lists: &[String]) {
        let mut body = addition("rejected", lists);
        body["others"][lists.len() - 2]["order"] = "reject".into();
        assert_eq!(self.send(node, "Lists/Append", &body, None).await.0, None);
    }

    async fn act(&self, rng: &mut Rng) {
        let node = rng.below(self.nodes.len() as u64) as usize;
        let mut lists: Vec<_> = (0..SHARDS).map(|shard| list_in(shard, "busy")).collect();
        lists.sort_by_cached_key(|_| rng.number());
        match rng.below(9) as usize {
            trade @ 0..3 => {
                let mut deal = Trade::ALL[trade].deal(format!("deal{}", self.tick()), rng);
                let sent = self.send(node, deal.method, &deal.body, Some(&deal.token)).await;
                deal.settle(sent.0.is_some(), sent.1);
                self.deals.lock().expect("no panic").push(deal);
            }
            3 => self.append_in_vain(node, &lists[..3]).await,
            4 | 5 => self.read(node, &lists).await,
            _ => {
                self.append(node, &lists[..=rng.below(3) as usize]).await;
                self.read(node, &lists[1..2]).await;
            }
        }
    }

    /// Checks the calls of lists. None may be under way.
    pub async fn check_lists(&self, services: &Client) -> Result<(), String> {
        let calls = self.calls.lock().expect("no panic").clone();
        let lists: BTreeSet<_> = calls.iter().flat_map(|call| call.lists.clone()).collect();
        let lists = Vec::from_iter(lists);
        let finals = words(services, &lists).await;
        cycles::check(&calls, &lists.into_iter().zip(finals).collect())
    }
}

/// Clients that transfer, check out, rename, append and read, all among a few entities.
pub struct Traffic {
    recorder: Arc<Recorder>,
    is_over: Arc<AtomicBool>,
    /// How often each client has acted.
    acts: Arc<[AtomicUsize; CLIENTS]>,
    clients: JoinSet<()>,
}

impl Traffic {
    pub fn start(nodes: Vec<Client>, rng: &mut Rng) -> Self {
        let (recorder, (is_over, acts, clients)) = (Recorder::new(nodes), Default::default());
        let mut traffic = Self { recorder, is_over, acts, clients };
        for client in 0..CLIENTS {
            let (recorder, mut rng) = (traffic.recorder.clone(), Rng::new(rng.number()));
            let (is_over, acts) = (traffic.is_over.clone(), traffic.acts.clone());
            traffic.clients.spawn(async move {
                while !is_over.load(SeqCst) {
                    recorder.act(&mut rng).await;
                    acts[client].fetch_add(1, SeqCst);
                }
            });
        }
        traffic
    }

    /// Waits until every client has acted so many more times. So none starves.
    pub async fn progress(&mut self, acts: usize) {
        let wanted = self.acts.each_ref().map(|count| count.load(SeqCst) + acts);
        becomes("the clients that are behind", 0, async || {
            assert!(self.clients.try_join_next().is_none(), "a client has failed");
            self.acts
                .iter()
                .zip(wanted)
                .filter(|(count, wanted)| count.load(SeqCst) < *wanted)
                .count()
        })
        .await;
    }

    /// Stops the clients, and checks all that they have seen and stored.
    pub async fn check(self, host: &Host) {
        self.is_over.store(true, SeqCst);
        self.clients.join_all().await;
        let mut faults = Vec::from_iter(self.recorder.check_lists(&host.services).await.err());
        let deals = self.recorder.deals.lock().expect("no panic").clone();
        for trade in Trade::ALL {
            faults.extend(trade.audit(host, &deals).await);
        }
        assert!(faults.is_empty(), "{}", faults.join("\n"));
        let done = deals.iter().filter(|deal| deal.fate == Fate::Done).count();
        let calls = self.recorder.calls.lock().expect("no panic").len();
        println!("{done} of {} deals are done; {calls} calls of lists have no cycle", deals.len());
        assert!(done > 0, "all deals were rejected");
    }
}
