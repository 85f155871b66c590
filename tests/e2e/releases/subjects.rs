//! The further stores of recordings give the recorded answers, and go on with their work.

use std::path::PathBuf;

use serde_json::{Value, json};
use stead_common::clock;
use stead_tests::endings::{Of, Site, number};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::files;
use stead_tests::nats::NatsServer;
use stead_tests::rates::{self, Provider};
use stead_tests::releases::questions::{get, post};
use stead_tests::releases::script::{send, wait_for};
use stead_tests::releases::stores::{StoreKind, unpack};
use stead_tests::releases::subjects::{
    GRANTED_ORIGIN, Subject, atomic, calendar, listing, log, lot, order_schedule, publish, remind,
    rooms, schedule, workflows,
};
use stead_tests::releases::{Build, open, recordings, surface};
use stead_tests::together::words;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::stores::gives_the_answers;

/// A day on which the clocks change, and the time that a test takes.
const NIGHT_TO_NIGHT_SECONDS: u64 = 26 * 60 * 60;

struct Recorded {
    subject: Subject,
    folder: PathBuf,
    kind: StoreKind,
}

impl Recorded {
    fn all(subject: Subject) -> Vec<Self> {
        let folders = recordings().into_iter().map(|it| it.join(subject.guest()));
        let stores = |folder: PathBuf| {
            subject.stores().iter().map(move |&kind| Self { subject, folder: folder.clone(), kind })
        };
        let all: Vec<_> = folders.filter(|it| it.exists()).flat_map(stores).collect();
        assert!(!all.is_empty(), "no recording has {subject:?}");
        all
    }

    /// Starts a host, which must show what the release showed.
    async fn opens(&self, variables: &[(&str, &str)]) -> Site {
        let site = open(&self.folder, self.kind, variables).await;
        gives_the_answers(&site, &self.folder, self.kind).await;
        let present = surface::of_commands(&todays_build(), &site, self.subject.commands()).await;
        let names = std::fs::read_to_string(self.folder.join(surface::FILE)).expect("its names");
        let missing: Vec<_> = names.lines().filter(|name| !present.contains(*name)).collect();
        assert!(missing.is_empty(), "show these fields again:\n{}", missing.join("\n"));
        site
    }

    /// A broker with the stream that the release has read, if the release keeps positions in its store.
    async fn broker(&self) -> Option<NatsServer> {
        let stream = self.folder.join(self.kind.stream_file());
        if !stream.exists() {
            return NatsServer::start(&["t.>"]).await;
        }
        let mut broker = NatsServer::without_stream("").await?;
        broker.kill().await;
        unpack(&stream, &broker.store());
        broker.start_with("").await;
        Some(broker)
    }
}

fn todays_build() -> Build {
    Build { source: files::source(""), binary: files::binary(), guests: Vec::new() }
}

#[tokio::test]
async fn recorded_entities_expire_and_are_purged_trimmed_and_restored() {
    for recorded in Recorded::all(Subject::Endings) {
        let site = recorded.opens(&[]).await;
        let (letter, ledger) = (Of("Letters", "unread"), Of("Ledgers", "unread"));
        assert_eq!(site.stored_text(letter).await, "a;");
        site.run(ledger, &["emit:open;"]).await;
        for (service, view) in [("Files", "FileView"), ("Notes", "NoteView")] {
            site.keeps_only(Of(service, "deleted"), "").await;
            site.is_deleted_soon(Of(service, "expired")).await;
            site.row_becomes(Of(view, "expired"), None).await;
        }
        let whole: String = (1..=24).map(|number| format!("{number};")).collect();
        for long in [Of("Traces", "long"), Of("Logs", "long")] {
            site.count(long, 13..=24).await;
            site.keeps_only(long, "21;22;23;24;").await;
            assert_eq!(site.reloaded(long).await, whole);
        }
        site.row_becomes(Of("LogView", "long"), Some(&whole)).await;
        site.keeps_only(ledger, "open;a;Deleted;").await;
        site.keeps_only(letter, "").await;

        assert!(site.exists(Of("Ledgers", "lasting")).await);
        site.act(Of("Files", "restorable"), "restore", json!({"at": 1})).await.ok();
        site.row_becomes(Of("FileView", "restorable"), Some("a")).await;
        let erased = async || site.stored(Of("Files", "erased")).await.len();
        becomes("the events of the erased entity", 0, erased).await;
        assert_eq!(site.run(Of("Files", "erased"), &["emit:new"]).await, "new");
        site.row_becomes(Of("FileView", "erased"), Some("new")).await;
        site.act(Of("Files", "reborn"), "erase", json!({})).await.ok();
        site.keeps_only(Of("Files", "reborn"), "").await;
    }
}

#[tokio::test]
async fn recorded_views_keep_their_child_tables_and_their_search_up_to_date() {
    for recorded in Recorded::all(Subject::Views) {
        let site = recorded.opens(&[]).await;
        let offer = json!({"id": "kettle", "title": "Iron kettle", "tags": ["new"]});
        send(&site, lot("Offer", offer)).await;
        send(&site, lot("Raise", json!({"id": "kettle", "cents": 40}))).await;
        wait_for(&site, listing("CountBids", None), "", json!({"bids": 6, "amounts": 4})).await;
        for (method, text, id) in [
            ("Search", "iron", "kettle"),
            ("Search", "copper", "lamp"),
            ("Tagged", "new", "kettle"),
            ("Tagged", "old", "lamp"),
        ] {
            wait_for(&site, listing(method, Some(text)), "/rows", json!([{"id": id}])).await;
        }
        send(&site, lot("Delete", json!({"id": "lamp"}))).await;
        wait_for(&site, listing("CountBids", None), "/bids", 4).await;

        // Only the copy of the table has this word. Searches work before, during and after the switch to it.
        send(&site, lot("Offer", json!({"id": "urn", "title": "Boilo™"}))).await;
        becomes("the lots with today's words", json!([{"id": "urn"}]), async || {
            let search =
                async |text| send(&site, listing("Search", Some(text))).await["rows"].clone();
            assert_eq!(search("kettle").await.as_array().map(Vec::len), Some(1));
            search("boilo").await
        })
        .await;
        wait_for(&site, listing("CountBids", None), "/bids", 4).await;
    }
}

/// Waits for a call of an entity, and returns the second for which it was planned.
async fn planned(site: &Site, id: &str, call: usize) -> u64 {
    eventually(&format!("{id} is called"), async || {
        let log = send(site, calendar(id)).await;
        log["planned"].get(call).map(number).ok_or(log.to_string())
    })
    .await
}

#[tokio::test]
async fn recorded_schedules_make_up_for_the_last_night_or_stay_paused() {
    for recorded in Recorded::all(Subject::Schedules) {
        let start = clock::unix_ms() / 1_000;
        let site = recorded.opens(&[]).await;
        for id in ["nightly", "timer"] {
            let at = planned(&site, id, 0).await;
            assert!(at > start - NIGHT_TO_NIGHT_SECONDS && at % 3_600 == 30 * 60, "{id}: {at}");
        }
        let work = schedule(&site, "Work").await;
        assert!(work["paused"] == true && work["lastRun"]["state"] == "REJECTED", "{work}");
        let ticks = send(&site, calendar("tick")).await["planned"].as_array().expect("calls").len();
        order_schedule(&site, "resume", "Tick").await;
        assert!(planned(&site, "tick", ticks).await >= start);
    }
}

#[tokio::test]
async fn recorded_subscriptions_and_publications_go_on_with_the_recorded_settings() {
    for recorded in Recorded::all(Subject::Topics) {
        let Some(broker) = recorded.broker().await else { return };
        let published = broker.client().read("t.events").len();
        // A group with `from: NOW` would skip it, unless the store says that the group has begun.
        publish(&broker, "news", "bob", "meanwhile");
        let site =
            recorded.opens(&[("STEAD_BROKERS", &format!("nats://{}", broker.address))]).await;
        let bob = post("/topics.v1.Logs/Get", json!({"id": "bob"}));
        wait_for(&site, bob, "/texts", json!(["meanwhile"])).await;

        // The first is a repeat.
        for text in ["taken", "open"] {
            publish(&broker, "notes", "ada", text);
        }
        wait_for(&site, log("Get", ""), "/texts", json!(["taken", "unpublished", "open"])).await;
        let letters = send(&site, get("/v1/deadLetters")).await;
        let id = letters["deadLetters"][0]["id"].as_str().expect("a dead letter");
        send(&site, post(&format!("/v1/deadLetters/{id}:retry"), json!({}))).await;
        becomes("the published events", json!(["unpublished", "open", "reject"]), async || {
            let events = broker.client().read("t.events");
            let events = events[published..].iter().filter(|it| it.headers["ce-subject"] == "ada");
            let events = events.map(|it| serde_json::from_slice::<Value>(&it.data).expect("JSON"));
            events.map(|it| it["text"].clone()).collect()
        })
        .await;

        let echo = post("/topics.v1.Relay/Echo", json!({"text": "stead-setting-GREETING"}));
        assert_eq!(send(&site, echo).await["text"], "grüß dich");
    }
}

/// Answers one request, and returns its head.
async fn answer(proxy: &TcpListener) -> String {
    let mut stream = BufReader::new(proxy.accept().await.expect("a connection").0);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(stream.read_line(&mut head).await.expect("a line"), 0, "{head}");
    }
    stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.expect("the host reads");
    head
}

#[tokio::test]
async fn a_recorded_module_has_its_grants_and_no_others() {
    for recorded in Recorded::all(Subject::Grants) {
        let proxy = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", proxy.local_addr().expect("an address"));
        let variables =
            [("HTTP_PROXY", &*url), ("http_proxy", &url), ("NO_PROXY", ""), ("no_proxy", "")];
        let site = recorded.opens(&variables).await;
        let fetch = async |url: &str, secret: &str| {
            site.services.post("/fetch", &json!({"url": url, "secret": secret})).await
        };
        let granted = async { fetch(GRANTED_ORIGIN, "GRANTED").await.ok() };
        let (head, response) = tokio::join!(answer(&proxy), granted);
        assert!(head.contains("Bearer of-no-value") && response["status"] == 204, "{head}");
        let withheld = fetch(GRANTED_ORIGIN, "WITHHELD").await.refused(500, "internal");
        assert!(withheld.contains("--secret WITHHELD"), "{withheld}");
        fetch(&url, "").await.refused(403, "permission_denied");
    }
}

#[tokio::test]
async fn a_recorded_atomic_command_is_finished_and_a_bulk_run_repeats_no_call() {
    for recorded in Recorded::all(Subject::Atomic) {
        let site = recorded.opens(&[]).await;
        for (name, text) in [(atomic::FIRST, "a c "), (atomic::CUT_OFF, "b c ")] {
            send(&site, atomic::append("c", name)).await;
            let lists = atomic::lists(name);
            assert_eq!(words(&site.services, &lists).await, [text; 3]);
            for id in lists {
                wait_for(&site, atomic::row(&id), "/text", text).await;
            }
        }

        send(&site, atomic::bulk_calls(3)).await;
        wait_for(&site, atomic::row(atomic::BULK), "/text", "1 2 3 ").await;
        assert_eq!(send(&site, atomic::update_bulk_run("CLOSE")).await["open"], false);
    }
}

#[tokio::test]
async fn a_recorded_module_serves_its_handlers_and_its_static_files() {
    for recorded in Recorded::all(Subject::Site) {
        let site = recorded.opens(&[]).await;
        let told = site.services.get("/web/status?201").await;
        assert_eq!(told.status, 201);
        assert_eq!(told.text(), "told");
        let too_long = site.services.post("/web/small/count", &json!("x".repeat(10))).await;
        assert_eq!(too_long.status, 413);

        let browser = site.services.with_header("accept", "text/html");
        for page in ["/", "/orders/7"] {
            assert_eq!(browser.get(page).await.text(), "home", "{page}");
        }
        assert_eq!(browser.get("/assets/app.js").await.text(), "start();".repeat(500));
        let script = browser.with_header("accept-encoding", "gzip").get("/assets/app.js").await;
        assert_eq!(script.headers["content-encoding"], "gzip");
        assert!(script.headers["cache-control"].to_str().expect("text").contains("immutable"));
    }
}

#[tokio::test]
async fn recorded_workflows_that_are_stuck_paused_or_awaited_come_to_their_ends() {
    for recorded in Recorded::all(Subject::Workflows) {
        let site = recorded.opens(&[]).await;
        for gate in workflows::GATES {
            send(&site, workflows::set_gate(gate, false)).await;
        }
        for (workflow, verb, ended, state) in [
            ("saga/stuck", "retry", "saga/stuck", "FAILED"),
            ("saga/paused", "resume", "saga/paused", "COMPLETED"),
            ("child/child", "retry", "saga/parent", "COMPLETED"),
        ] {
            send(&site, workflows::act(workflow, verb)).await;
            workflows::state_becomes(&site, ended, state).await;
        }
        let undone = send(&site, post("/sagas.v1.Sagas/Get", json!({"id": "stuck"}))).await;
        assert_eq!(undone["compensated"], json!(["charge"]));
    }
}

#[tokio::test]
async fn a_recorded_rate_stays_used_up_until_a_deploy_raises_it() {
    for recorded in Recorded::all(Subject::Rates) {
        let site = recorded.opens(&[]).await;
        becomes("the waiting calls", 1.0, async || site.metric("stead_limit_waiting").await).await;
        let provider = Provider::start().await;
        provider.deploy(&site, &files::guest(rates::GUEST)).await.ok();
        send(&site, remind("alan")).await;
        assert_eq!(provider.ids(""), ["client"]);

        let raised = files::renamed(rates::GUEST, "2/24h", "3/24h");
        provider.deploy(&site, raised.path()).await.ok();
        becomes("the requests", vec!["shop-2".to_owned()], async || provider.ids("shop")).await;
    }
}

#[tokio::test]
async fn a_recorded_connection_is_closed_and_feed_readers_and_a_bulk_run_go_on() {
    for recorded in Recorded::all(Subject::Rooms) {
        let site = recorded.opens(&[]).await;
        // No command prompts the close.
        becomes("the events", 2, async || site.events("room", rooms::JOINED).await.len()).await;
        let room = send(&site, rooms::status(rooms::JOINED)).await;
        assert_eq!(room, json!({"names": [], "lines": ["opened ada", "closed ada"]}));

        let notes = site.services.post(rooms::DO, &json!({"room": rooms::POSITIONS})).await.ok();
        for era in 0..2 {
            let position = notes["lines"][era].as_str().expect("a position");
            assert_eq!(next_note(&site, position).await, era as u64 + 1);
        }

        let folder = tempfile::tempdir().expect("a directory");
        unpack(&recorded.folder.join(recorded.kind.bulk_file()), folder.path());
        let report = rooms::bulk(&todays_build(), &site, folder.path(), &["--skip-failed"]).await;
        assert!(report["succeeded"] == 1 && report["rejected"] == 1, "{report}");
        // It would warn if the store's checkpoint did not confirm the first line.
        assert!(!report["warnings"].to_string().contains("restore"), "{report}");
        assert_eq!(send(&site, rooms::status(rooms::BULK)).await["lines"], json!(["once"]));
    }
}

/// The number of the first event after this position of the feed that notes a position.
async fn next_note(site: &Site, position: &str) -> u64 {
    let mut feed = site.admin.lines(&format!("/v1/feed?from={position}"), &[]).await;
    assert_eq!(feed.status, 200, "{position}");
    loop {
        let line = feed.next().await.expect("an event");
        let Some(data) = line.strip_prefix("data: ") else { continue };
        let event: Value = serde_json::from_str(data).expect("JSON");
        if event["entityId"] == rooms::POSITIONS {
            return number(&event["event"]["seq"]);
        }
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_recorded_module_in_go_replays_its_events_and_stores_more() {
    for recorded in Recorded::all(Subject::Go) {
        let site = recorded.opens(&[]).await;
        site.add("ada", "tea", 1).await.ok();
        assert_eq!(site.cart("ada").await["tea"], 3);
    }
}
