//! One run: the real system beside its model, and the commands that change both.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use stead_tests::nats::NatsServer;
use stead_tests::releases::stores::StoreKind;

use crate::clock::{Moment, milliseconds};
use crate::expected::{Call, Duty, Expected, Receipt, brief, kind_and_id};
use crate::nodes::{Nodes, Request, Response, items, number, words};
use crate::visitor::Visitor;
use crate::witness::{Received, Witness};

pub const STATES: &str = "a state is the fold of its life";
pub const TOPICS: [&str; 4] = ["ledger", "note", "tokens", "members"];

#[derive(Clone)]
pub struct Violation {
    pub invariant: &'static str,
    pub text: String,
}

pub struct Backup {
    pub file: PathBuf,
    pub expected: Expected,
    /// The entities that were erased since.
    pub erased: Vec<String>,
}

#[derive(Default)]
pub struct FeedReader {
    pub position: Option<String>,
    pub received: Received,
    /// How often it has looked in vain at rest.
    pub misses: u32,
    /// The store was restored or detached since that position.
    pub may_be_refused: bool,
}

/// A command whose outcome the model does not have yet.
pub struct Command {
    pub request: Request,
    entity: String,
    marks: Vec<String>,
    sent_at: Moment,
}

pub struct World {
    pub broker: NatsServer,
    pub is_broker_away: bool,
    pub nodes: Nodes,
    pub witness: Witness,
    pub expected: Expected,
    pub backup: Option<Backup>,
    /// The calls that the store had before each restore of a backup.
    pub undone_calls: Vec<Call>,
    /// How many events an operator has certainly skipped.
    pub skipped_events: u64,
    pub sink_at_pause: BTreeSet<String>,
    pub feed: FeedReader,
    pub visitors: Vec<Visitor>,
    /// The last result of a live query of each entity's row. Its sender goes when the stream ends.
    pub live_rows: BTreeMap<String, tokio::sync::watch::Receiver<Value>>,
    /// The entity of each erased mark.
    pub erased: BTreeMap<String, String>,
    /// How often the schedule had run after the last step.
    pub ticks: usize,
    pub patience: Duration,
    pub step: u32,
    pub violations: Vec<Violation>,
    commands: u32,
}

impl World {
    /// None if the test is skipped.
    pub fn new(
        store: StoreKind,
        settings: &[(String, String)],
        has_jumps: bool,
        logs: &Path,
        patience: Duration,
    ) -> Option<Self> {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let broker = runtime.block_on(NatsServer::start(&TOPICS))?;
        let mut settings = settings.to_vec();
        settings.push(("STEAD_BROKERS".into(), format!("nats://{}", broker.address)));
        let nodes = Nodes::new(runtime, store, settings, has_jumps, logs);
        Some(Self {
            broker,
            is_broker_away: false,
            witness: nodes.runtime.block_on(Witness::start(nodes.clock.stopwatch.clone())),
            nodes,
            undone_calls: Vec::new(),
            skipped_events: 0,
            sink_at_pause: BTreeSet::new(),
            expected: Expected::default(),
            backup: None,
            feed: FeedReader::default(),
            erased: BTreeMap::new(),
            visitors: Vec::new(),
            live_rows: BTreeMap::new(),
            ticks: 0,
            patience,
            step: 0,
            violations: Vec::new(),
            commands: 0,
        })
    }

    /// Reports what no waiting can cure.
    pub fn violate(&mut self, invariant: &'static str, text: &str) {
        let text = format!("{text} (seen at step {})", self.step);
        if self.violations.iter().all(|it| it.text != text) {
            self.nodes.note(&format!("violated: {invariant}: {text}"));
            self.violations.push(Violation { invariant, text });
        }
    }

    /// Reports only the first violation of an entity, since later ones follow from it.
    pub fn blame(&mut self, name: &str, invariant: &'static str, text: &str) {
        if !self.expected.entity(name).is_doubtful {
            self.violate(invariant, &format!("{name} {text}"));
            self.doubt(name);
        }
    }

    pub fn doubt(&mut self, name: &str) {
        self.nodes.note(&format!("nothing more is expected of {name}"));
        self.expected.entity(name).is_doubtful = true;
    }

    pub fn mark(&self, index: usize) -> String {
        format!("mk{}x{index}z", self.step)
    }

    /// Expects a call, which the caller is about to cause, and returns its token.
    pub fn expect_call(&mut self, what: &str, mut call: Call) -> String {
        let token = format!("{what}{}", self.step);
        (call.made_at, call.mark) = (self.nodes.clock.now(), self.mark(0));
        self.expected.calls.insert(token.clone(), call);
        token
    }

    pub fn allow_call(&mut self, token: &str) {
        self.call(token).duty = Duty::May;
    }

    pub fn call(&mut self, token: &str) -> &mut Call {
        self.expected.calls.get_mut(token).expect("it was expected")
    }

    /// Calls a method of the guest until it has succeeded once.
    pub fn call_once(&self, method: &str, body: Value) {
        let key = Some(format!("step-{}", self.step));
        let response = self.nodes.send(&Request { key, ..Request::call(method, body) });
        assert!(response.is_ok(), "{method} gets {}", response.body);
    }

    pub fn prepare(&mut self, name: &str, marks: Vec<String>, orders: &[String]) -> Command {
        let (kind, id) = kind_and_id(name);
        let body = json!({"id": id, "marks": marks.join(" "), "orders": orders});
        let mut request = Request::call(&format!("{}/Run", kind.service), body);
        self.commands += 1;
        request.key = Some(format!("key-{}", self.commands));
        Command { request, entity: name.into(), marks, sent_at: self.nodes.clock.now() }
    }

    /// Sends a command that writes one mark.
    pub fn command(&mut self, name: &str, orders: &[String]) {
        let command = self.prepare(name, vec![self.mark(0)], orders);
        self.complete(command);
    }

    /// Sends a command until its outcome is known, and adds its marks to the model.
    pub fn complete(&mut self, command: Command) {
        let response = self.nodes.send(&command.request);
        self.compare(&command.entity, &response);
        self.record(command, response.body);
    }

    pub fn record(&mut self, command: Command, response: Value) {
        let Command { request, entity: name, marks, sent_at } = command;
        if marks.is_empty() {
            return;
        }
        self.note_marks(&name, marks, sent_at, response["isNewerCode"] == true);
        let receipt = Receipt { entity: name, request, response, sent_at, may_be_refused: false };
        self.expected.receipts.push(receipt);
    }

    /// Tells the model what an entity has written.
    pub fn note_marks(&mut self, name: &str, marks: Vec<String>, sent_at: Moment, is_newer: bool) {
        // A node may still have the code that a deploy has just replaced.
        let stays = self.expected.canary.as_ref().unwrap_or(&self.expected.code) == "newer";
        let entity = self.expected.entity(name);
        entity.life.newer_events += if is_newer { marks.len() as u64 } else { 0 };
        entity.life.marks.extend(marks.clone());
        entity.owed.extend(marks.iter().map(|mark| (self.step, mark.clone())));
        entity.written.extend(marks);
        entity.past.push(entity.life.clone());
        (entity.written_at, entity.written_in) = (sent_at, self.step);
        (entity.deleted, entity.has_newer_code) = (None, is_newer && stays);
        self.expected.excuse_late_timers(name);
    }

    /// Reads an entity's state, and compares it with the model.
    pub fn look(&mut self, name: &str) {
        let mut command = self.prepare(name, Vec::new(), &[]);
        command.request.key = None;
        self.complete(command);
    }

    pub fn notice_expiries(&mut self) {
        let due = self.expected.known().filter(|it| it.1.may_have_expired(it.0, &self.nodes.clock));
        for name in due.map(|it| it.0.clone()).collect::<Vec<_>>() {
            self.look(&name);
        }
    }

    /// A response has the state before its command.
    fn compare(&mut self, name: &str, response: &Response) {
        let Response { body, .. } = response;
        if !response.is_ok() {
            return self.blame(name, STATES, &format!("refuses a command: {body}"));
        }
        let found = words(&body["marks"]);
        if found.is_empty() {
            return self.notice_absence(name);
        }
        let life = &self.expected.entity(name).life;
        let has_field =
            name.starts_with("log/") && body["isNewerCode"] == true && !life.is_rewritten;
        let (counted, written) = (number(&body["newerEvents"]), life.newer_events);
        if found != life.marks {
            let text = format!("has {}, not {}", brief(&found), brief(&life.marks));
            self.blame(name, STATES, &text);
        } else if has_field && counted != written {
            self.blame(name, STATES, &format!("has {counted} in the newer field, not {written}"));
        }
    }

    /// The host says that the entity has no state.
    pub fn notice_absence(&mut self, name: &str) {
        let entity = self.expected.entity(name);
        if entity.may_have_expired(name, &self.nodes.clock) {
            entity.life.has_expired = true;
            entity.end_life(entity.written_in, entity.written_at);
        } else if entity.exists() {
            let text = format!("has lost {}", brief(&entity.life.marks));
            self.blame(name, "nothing ends early", &text);
        }
    }

    /// Makes an operator's request about an entity. None if its outcome is unknown.
    pub fn operate(&mut self, name: &str, verb: &str, body: Value) -> Option<Response> {
        // This waits until the entity has an owner, so that few outcomes are unknown.
        self.look(name);
        let response = self.nodes.send(&match verb {
            "delete" => Request::new("DELETE", &format!("/v1/entities/{name}"), body),
            _ => Request::new("POST", &format!("/v1/entities/{name}:{verb}"), body),
        });
        if response.status >= 500 {
            self.blame(name, "the nodes serve", &format!("fails to {verb}: {}", response.body));
        } else if response.is_repeated {
            self.doubt(name);
        }
        (!self.expected.entity(name).is_doubtful).then_some(response)
    }

    /// The events that the store still has of an id.
    pub fn stored_events(&self, name: &str) -> Vec<Value> {
        let path = format!("/v1/entities/{name}/events?showDeleted=true&pageSize=1000");
        items(&self.nodes.get(&path).body["events"]).to_vec()
    }

    pub fn grace_ms(&self) -> u64 {
        milliseconds(self.nodes.setting("STEAD_PURGE_AFTER").unwrap_or("7d")) as u64
    }

    /// Whether tombstones stay a day for readers of the feed.
    pub fn keeps_tombstones(&self) -> bool {
        !self.has_small_limits()
    }

    pub fn has_small_limits(&self) -> bool {
        self.nodes.setting("STEAD_TEST_SMALL_LIMITS") == Some("1")
    }

    /// Tells the model of an erasure.
    pub fn note_erasure(&mut self, name: &str) {
        for (name, marks) in self.expected.erase(name, self.step, &self.nodes.clock) {
            if !self.expected.entity(&name).is_doubtful {
                self.erased.extend(marks.into_iter().map(|mark| (mark, name.clone())));
            }
            if let Some(backup) = &mut self.backup {
                backup.erased.push(name);
            }
        }
    }
}
