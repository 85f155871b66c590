//! What releases store besides the main script. Each subject has one module and stores of its own, in a folder of the
//! recording with the module's name.

pub mod atomic;
pub mod rooms;
pub mod workflows;

use serde_json::{Value, json};

use super::Build;
use super::questions::{get, post, with_key};
use super::script::{send, wait_for};
use super::stores::StoreKind;
use crate::endings::Of;
use crate::eventually::becomes;
use crate::host::Host;
use crate::nats::NatsServer;
use crate::rates::{self, Provider};

pub const TOPICS: [&str; 6] = ["notes", "news", "calls", "events", "shouts", "echoes"];
/// Only a proxy of the tests serves it.
pub const GRANTED_ORIGIN: &str = "http://granted.invalid";
const EXPIRE_IN_AN_HOUR: &str = "expire:3600000";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Endings,
    Views,
    Schedules,
    Topics,
    Grants,
    /// Atomic commands, and a bulk run.
    Atomic,
    /// HTTP handlers and static files.
    Site,
    Workflows,
    Rates,
    /// A connection, the eras of the feed, and the checkpoints of a bulk run.
    Rooms,
    Go,
}

impl Subject {
    pub const ALL: [Self; 11] = [
        Self::Endings,
        Self::Views,
        Self::Schedules,
        Self::Topics,
        Self::Grants,
        Self::Atomic,
        Self::Site,
        Self::Workflows,
        Self::Rates,
        Self::Rooms,
        Self::Go,
    ];

    pub fn guest(self) -> &'static str {
        match self {
            Self::Endings => "endings",
            Self::Views => "queries",
            Self::Schedules => "calendars",
            Self::Topics => "topics",
            Self::Grants => "http-bridge",
            Self::Atomic => "together",
            Self::Site => "interop",
            Self::Workflows => "sagas",
            Self::Rates => "rates",
            Self::Rooms => "rooms",
            Self::Go => "shopping-cart-go",
        }
    }

    /// A module in Go has megabytes, so only one store has it.
    pub fn stores(self) -> &'static [StoreKind] {
        if self == Self::Go { &[StoreKind::Sqlite] } else { &StoreKind::BOTH }
    }

    /// Commands with their arguments, whose JSON has fields that the main script does not bring about.
    pub fn commands(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::Endings => &[("entity get", "ledger lasting"), ("entity get", "trace long")],
            Self::Views | Self::Topics => &[("dead-letters list", ""), ("services", "")],
            Self::Schedules => &[("schedules list", ""), ("store usage", "")],
            Self::Grants => &[("revisions", ""), ("secret list", "")],
            Self::Atomic => &[("entity events", "list first-0")],
            Self::Site | Self::Rates | Self::Go => &[("services", "")],
            Self::Rooms => &[("entity get", "room bulk"), ("services", "")],
            Self::Workflows => &[("workflows list", ""), ("workflows show", "saga stuck")],
        }
    }

    /// The offsets of the wall clock in the two runs. A month is longer than the grace before a purge.
    pub(super) fn clocks(self) -> [&'static str; 2] {
        if self == Self::Schedules {
            ["-30d", "-30d"]
        } else if self == Self::Rates {
            // After a setback of the clock, calls count for only one more period.
            ["+100y", "+100y"]
        } else {
            ["+100y", "-30d"]
        }
    }

    /// The first run: deploys the module, and stores what must not expire.
    pub(super) async fn lasting(self, build: &Build, host: &Host, broker: &NatsServer) {
        let mut allow = Vec::new();
        if self == Self::Topics {
            allow.extend(TOPICS.map(|topic| format!("topic={topic}=t.{topic}")));
            allow.push("setting=GREETING=grüß dich".into());
        }
        if self == Self::Grants {
            for name in ["GRANTED", "WITHHELD"] {
                send(host, post("/v1/secrets", json!({"name": name, "value": "of-no-value"})))
                    .await;
            }
            allow.extend([format!("http={GRANTED_ORIGIN}"), "secret=GRANTED".into()]);
        }
        let provider = Provider::start().await;
        if self == Self::Rates {
            let origin = &provider.origin;
            allow.extend([format!("http={origin}"), format!("setting=PROVIDER={origin}")]);
        }
        let module = host.upload(build.guest(self.guest()).expect("the module")).await;
        host.admin.post("/v1/revisions", &json!({"modules": [module], "allow": allow})).await.ok();
        match self {
            Self::Endings => lasting_endings(host).await,
            Self::Views => offers(host).await,
            Self::Schedules => schedules(host).await,
            Self::Topics => messages(host, broker).await,
            Self::Atomic => atomic::lasting(host).await,
            Self::Workflows => workflows::lasting(host).await,
            Self::Rates => use_up_a_rate(host, &provider).await,
            Self::Rooms => rooms::note_feed_position(host).await,
            Self::Go => {
                send(host, add_tea_once()).await;
            }
            Self::Grants | Self::Site => {}
        }
    }

    /// The second run, which has no broker: stores what will be overdue. Returns requests that read what is at rest.
    pub(super) async fn overdue(self, host: &Host) -> Vec<Value> {
        let mut requests = match self {
            Self::Endings => overdue_endings(host).await,
            Self::Views => bids(host).await,
            Self::Schedules => vec![calendar("tick")],
            Self::Topics => {
                send(host, log("Add", "unpublished")).await;
                vec![log("Get", ""), get("/v1/deadLetters")]
            }
            Self::Grants => vec![get("/v1/secrets")],
            Self::Atomic => atomic::requests(),
            Self::Site => Vec::new(),
            Self::Workflows => workflows::requests(),
            Self::Rates => vec![remind("ada")],
            Self::Rooms => {
                rooms::note_feed_position(host).await;
                vec![rooms::status(rooms::BULK)]
            }
            Self::Go => vec![add_tea_once(), get("/carts/ada")],
        };
        requests.extend(["/v1/revisions", "/v1/services"].map(get));
        requests
    }
}

fn run(of: Of<'_>, steps: &[&str]) -> Value {
    post(&format!("/endings.v1.{}/Run", of.0), json!({"id": of.1, "steps": steps}))
}

fn stored(of: Of<'_>) -> Value {
    get(&of.path("/events?showDeleted=true"))
}

fn row(view: &str, id: &str) -> Value {
    post(&format!("/endings.v1.{view}/Get"), json!({"id": id}))
}

async fn lasting_endings(host: &Host) {
    send(host, run(Of("Ledgers", "lasting"), &["emit:a", EXPIRE_IN_AN_HOUR])).await;
    for id in ["restorable", "reborn"] {
        send(host, run(Of("Files", id), &["emit:a", "delete"])).await;
    }
    send(host, run(Of("Files", "reborn"), &["emit:b"])).await;
}

async fn overdue_endings(host: &Host) -> Vec<Value> {
    let steps: Vec<_> = (1..=12).map(|number| format!("emit:{number};")).collect();
    let steps: Vec<_> = steps.iter().map(String::as_str).collect();
    let trimmed = [Of("Traces", "long"), Of("Logs", "long")];
    for of in trimmed {
        send(host, run(of, &steps)).await;
        wait_for(host, stored(of), "/events/0/seq", "9").await;
    }
    for (service, view) in [("Files", "FileView"), ("Notes", "NoteView")] {
        send(host, run(Of(service, "deleted"), &["emit:a", "delete"])).await;
        send(host, run(Of(service, "expired"), &["emit:a", EXPIRE_IN_AN_HOUR])).await;
        wait_for(host, row(view, "expired"), "/text", "a").await;
    }
    let erased = Of("Files", "erased");
    send(host, run(erased, &["emit:a"])).await;
    send(host, post(&erased.path(":erase"), json!({}))).await;
    let log = async || send(host, get("/v1/erasures")).await["erasures"][0].is_object();
    becomes("whether the erasure is logged", true, log).await;
    // Its consumer waits for the ledger, and its purge for the consumer.
    send(host, run(Of("Letters", "unread"), &["emit:a;", "delete"])).await;
    wait_for(host, row("FileView", "reborn"), "/text", "b").await;

    let mut requests = vec![get("/v1/erasures"), row("LogView", "long")];
    for id in ["restorable", "reborn"] {
        requests.extend([stored(Of("Files", id)), row("FileView", id)]);
    }
    // Not its events: the purge of its tombstone will be overdue.
    requests.push(row("FileView", "erased"));
    for of in trimmed.into_iter().chain([Of("Files", "reborn")]) {
        requests.extend([stored(of), run(of, &[])]);
    }
    requests.push(get(&Of("Ledgers", "lasting").path("")));
    requests
}

pub fn lot(method: &str, request: Value) -> Value {
    post(&format!("/queries.Lot/{method}"), request)
}

pub fn listing(method: &str, text: Option<&str>) -> Value {
    let request = text.map_or(json!({}), |text| json!({"text": text}));
    post(&format!("/queries.Listing/{method}"), request)
}

async fn offers(host: &Host) {
    for (id, title, tags) in [
        ("kettle", "Copper kettle", ["kitchen", "old"]),
        ("lamp", "Copper lamp from a café", ["light", "old"]),
        ("pan", "Copper pan", ["kitchen", "new"]),
    ] {
        let offer = json!({"id": id, "title": title, "tags": tags, "endsAtSeconds": 1_000_000});
        send(host, lot("Offer", offer)).await;
        send(host, lot("RaiseOften", json!({"id": id, "cents": [1, 2]}))).await;
    }
    wait_for(host, listing("CountBids", None), "/bids", 6).await;
}

async fn bids(host: &Host) -> Vec<Value> {
    send(host, lot("Raise", json!({"id": "kettle", "bidder": "ada", "cents": 30}))).await;
    send(host, lot("Delete", json!({"id": "pan"}))).await;
    wait_for(host, listing("CountBids", None), "/bids", 5).await;
    let mut requests = vec![listing("Count", None), listing("CountBids", None)];
    requests.extend(["copper", "CAFE", "pan"].map(|word| listing("Search", Some(word))));
    requests.extend(["kitchen", "old", "new"].map(|tag| listing("Tagged", Some(tag))));
    for sql in
        ["SELECT * FROM lots ORDER BY id", "SELECT * FROM lots_bids ORDER BY entity_id, cents"]
    {
        requests.push(post("/v1/tables:query", json!({"query": sql})));
    }
    requests
}

/// Asks for the times for which the calls of an entity were planned.
pub fn calendar(id: &str) -> Value {
    post("/calendars.v1.Logs/Get", json!({"id": id}))
}

/// The schedule of a method, as it is listed.
pub async fn schedule(host: &Host, method: &str) -> Value {
    let list = send(host, get("/v1/schedules")).await;
    let is_it = |it: &&Value| it["name"].as_str().is_some_and(|name| name.ends_with(method));
    list["schedules"].as_array().into_iter().flatten().find(is_it).cloned().unwrap_or_default()
}

pub async fn order_schedule(host: &Host, verb: &str, method: &str) {
    let name = &schedule(host, method).await["name"];
    send(host, post(&format!("/v1/schedules:{verb}"), json!({"name": name}))).await;
}

async fn schedules(host: &Host) {
    let repeat = json!({"id": "timer", "cron": "30 2 * * *", "zone": "Europe/Berlin"});
    send(host, post("/calendars.v1.Logs/Repeat", repeat)).await;
    send(host, post("/calendars.v1.Logs/Tell", json!({"id": "work", "order": "reject"}))).await;
    for (method, state) in [("Tick", "SUCCEEDED"), ("Work", "REJECTED")] {
        let last_run = async || schedule(host, method).await["lastRun"]["state"].clone();
        becomes(method, json!(state), &last_run).await;
        order_schedule(host, "pause", method).await;
        becomes(method, json!(state), &last_run).await;
    }
    // An order stores the schedule, if the deploy has not done that yet.
    order_schedule(host, "resume", "Nightly").await;
}

/// Calls the log that the recorded messages are for.
pub fn log(method: &str, text: &str) -> Value {
    post(&format!("/topics.v1.Logs/{method}"), json!({"id": "ada", "text": text}))
}

/// Publishes a CloudEvent whose id is its text.
pub fn publish(broker: &NatsServer, topic: &str, id: &str, text: &str) {
    let headers = [
        ("ce-specversion", "1.0"),
        ("ce-source", "/tests"),
        ("ce-type", "com.example.note"),
        ("ce-id", text),
    ];
    let note = json!({"id": id, "text": text}).to_string();
    broker.client().publish(&format!("t.{topic}"), &headers, [note.as_bytes()]);
}

async fn messages(host: &Host, broker: &NatsServer) {
    host.logs("a subscription begins to read group=\"topic:news/logs\"").await;
    for text in ["reject", "taken"] {
        publish(broker, "notes", "ada", text);
    }
    wait_for(host, log("Get", ""), "/texts", json!(["taken"])).await;
    let is_idle = async || {
        let list = host.admin.get("/v1/consumers").await.ok();
        list["consumers"].as_array().expect("groups").iter().all(|it| it["behind"] == "0")
    };
    becomes("whether all is published and acknowledged", true, is_idle).await;
}

/// Calls a method of which each tenant has two calls a day.
pub fn remind(tenant: &str) -> Value {
    post("/rates.v1.Payments/Remind", json!({"id": "client", "tenant": tenant}))
}

/// Leaves the effect for the order `shop-2` waiting.
async fn use_up_a_rate(host: &Host, provider: &Provider) {
    rates::send(&host.services, "shop", "ada", "Remind", 3).await;
    becomes("the requests", 2, async || provider.ids("").len()).await;
    becomes("the waiting calls", 1.0, async || host.metric("stead_limit_waiting").await).await;
    becomes("the effects in memory", 0.0, async || host.metric("stead_outbox_effects").await).await;
}

fn add_tea_once() -> Value {
    let item = json!({"productId": "tea", "name": "Tea", "quantity": 2});
    with_key("tea", post("/cart/ada/items/add", item))
}
