//! `WatchEvents`: the feed of events for external programs, over gRPC.

use std::collections::BTreeMap;

use futures_util::StreamExt;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_proto::admin::v1::admin_client::AdminClient;
use stead_proto::admin::v1::{FeedEvent, WatchEventsRequest};
use stead_tests::Host;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::eventually::eventually;
use stead_tests::releases::stores::{Store, StoreKind};
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

/// The host admits this many readers at once.
const READERS_MAX: usize = 64;

/// A reader with a connection of its own.
struct Reader {
    client: AdminClient<Channel>,
}

impl Reader {
    async fn of(host: &Host) -> Self {
        let endpoint = Channel::from_shared(host.admin.base().to_owned()).expect("an address");
        Self { client: AdminClient::new(endpoint.connect().await.expect("connects")) }
    }

    async fn try_watch(
        &mut self,
        request: WatchEventsRequest,
    ) -> Result<Streaming<FeedEvent>, Status> {
        let response = tokio::time::timeout(PATIENCE, self.client.watch_events(request)).await;
        response.expect("an answer in time").map(tonic::Response::into_inner)
    }

    async fn watch(&mut self, from: &str) -> Streaming<FeedEvent> {
        self.try_watch(from_(from)).await.expect("opens")
    }
}

fn from_(from: &str) -> WatchEventsRequest {
    WatchEventsRequest { from: from.into(), ..WatchEventsRequest::default() }
}

async fn next(events: &mut Streaming<FeedEvent>) -> FeedEvent {
    let event = tokio::time::timeout(PATIENCE, events.next()).await.expect("an event in time");
    event.expect("no end").expect("no error")
}

fn seq(event: &FeedEvent) -> u64 {
    event.event.as_ref().expect("an event").seq
}

fn which(event: &FeedEvent) -> (&str, u64) {
    (&event.entity_id, seq(event))
}

#[tokio::test]
async fn from_the_beginning_comes_what_there_is_and_then_what_is_new() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 2).await.ok();
    host.add("bob", "tea", 1).await.ok();
    let mut events = Reader::of(&host).await.watch("beginning").await;
    let first = next(&mut events).await;
    assert_eq!((&*first.journal, which(&first)), ("shopping-cart", ("ada", 1)));
    let event = first.event.as_ref().expect("an event");
    assert_eq!(event.r#type, "com.example.shoppingcart.persistence.ItemAdded");
    assert!(event.json.is_some() && !event.data.is_empty() && event.time.is_some(), "{event:?}");
    assert_eq!(which(&next(&mut events).await), ("bob", 1));
    host.add("ada", "rice", 1).await.ok();
    assert_eq!(which(&next(&mut events).await), ("ada", 2));
}

#[tokio::test]
async fn the_log_warns_of_a_reader_whose_journal_no_service_has() {
    let host = Host::with_guest(GUEST).await;
    let request = WatchEventsRequest { journal: "shopping-carts".into(), ..from_("now") };
    Reader::of(&host).await.try_watch(request).await.expect("opens");
    host.logs("a journal that no deployed service has").await;
}

#[tokio::test]
async fn from_now_comes_only_what_is_new() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 2).await.ok();
    let mut reader = Reader::of(&host).await;
    let (mut now, mut unsaid) = (reader.watch("now").await, reader.watch("").await);
    host.add("ada", "rice", 1).await.ok();
    for events in [&mut now, &mut unsaid] {
        assert_eq!(which(&next(events).await), ("ada", 2));
    }
}

#[tokio::test]
async fn a_reader_from_now_continues_after_a_restart_although_it_has_had_no_event() {
    let store = Store::empty(StoreKind::Sqlite);
    let host = store.options().start().await;
    host.deploy(GUEST).await;
    host.add("ada", "tea", 2).await.ok();
    let response = Reader::of(&host).await.client.watch_events(from_("now")).await.expect("opens");
    let position = response.metadata().get("stead-feed-position").expect("a position");
    let position = position.to_str().expect("text").to_owned();
    drop(response);
    host.logs("a reader of the feed begins now").await;
    let mut lines = host.admin.lines("/v1/feed", &[]).await;
    host.terminate(PATIENCE).await;
    let mut sent = Vec::new();
    while let Some(line) = lines.next().await {
        if !["", ":"].contains(&line.as_str()) {
            sent.push(line);
        }
    }
    let id = format!("id: {position}");
    assert_eq!(sent, [id.as_str(), "event: end", "data: {}"]);

    let host = store.options().start().await;
    host.add("ada", "rice", 1).await.ok();
    let mut events = Reader::of(&host).await.watch(&position).await;
    assert_eq!(which(&next(&mut events).await), ("ada", 2));

    let other = Host::with_guest(GUEST).await;
    other.add("bob", "tea", 2).await.ok();
    other.admin.get(&format!("/v1/feed?from={position}")).await.refused(400, "out_of_range");
}

#[tokio::test]
async fn a_reader_sees_what_it_asked_for_and_nothing_else() {
    let host = Host::with_guest(GUEST).await;
    host.deploy("tck-every-kind").await;
    for user in ["ada", "bob", "ada"] {
        host.add(user, "tea", 1).await.ok();
        let emit = json!({"id": user, "actions": [{"emit": {"value": "x"}}]});
        host.services.post("/stead.tck.v1.EventSourcedModel/Process", &emit).await.ok();
    }
    let mut reader = Reader::of(&host).await;
    // A journal can be named by its own name or by that of its service.
    for log in ["shopping-cart", SERVICE] {
        let request = WatchEventsRequest { journal: log.into(), ..from_("beginning") };
        let mut events = reader.try_watch(request).await.expect("opens");
        for expected in [("ada", 1), ("bob", 1), ("ada", 2)] {
            let event = next(&mut events).await;
            assert_eq!((&*event.journal, which(&event)), ("shopping-cart", expected));
        }
    }
    let request = WatchEventsRequest { entity_id: "bob".into(), ..from_("beginning") };
    let mut events = reader.try_watch(request).await.expect("opens");
    let logs = [next(&mut events).await.journal, next(&mut events).await.journal];
    assert_eq!(logs, ["shopping-cart", "tck-model"]);
    host.add("ada", "tea", 1).await.ok();
    host.add("bob", "tea", 1).await.ok();
    assert_eq!(which(&next(&mut events).await), ("bob", 2));
}

#[tokio::test]
async fn a_reader_that_connects_again_goes_on_without_gap_or_double() {
    const EVENTS: u64 = 300;
    const USERS: u64 = 5;
    let host = Host::with_guest(GUEST).await;
    let write = async {
        for number in 0..EVENTS {
            host.add(&format!("user-{}", number % USERS), "tea", 1).await.ok();
        }
    };
    let read = async {
        let mut seen: BTreeMap<String, u64> = BTreeMap::new();
        let (mut from, mut read, mut times) = ("beginning".to_owned(), 0, 0);
        while read < EVENTS {
            let mut events = Reader::of(&host).await.watch(&from).await;
            times += 1;
            // Reads some events, and then up to the next one that has a position.
            for count in 0.. {
                let event = next(&mut events).await;
                let last = seen.entry(event.entity_id.clone()).or_default();
                assert_eq!(seq(&event), *last + 1, "of {}", event.entity_id);
                *last += 1;
                read += 1;
                if !event.position.is_empty() && (count > 10 || read == EVENTS) {
                    from = event.position;
                    break;
                }
            }
        }
        assert!(times > 3, "{times} connections");
        // There is no event after the last position.
        let mut events = Reader::of(&host).await.watch(&from).await;
        host.add("end", "tea", 1).await.ok();
        assert_eq!(which(&next(&mut events).await), ("end", 1));
    };
    tokio::join!(write, read);
}

#[tokio::test]
async fn a_position_is_good_over_a_kill() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 1).await.ok();
    let position = next(&mut Reader::of(&host).await.watch("beginning").await).await.position;
    assert!(!position.is_empty());
    host.add("bob", "tea", 1).await.ok();
    let host = host.kill_and_restart().await;
    let mut events = Reader::of(&host).await.watch(&position).await;
    assert_eq!(which(&next(&mut events).await), ("bob", 1));
}

#[tokio::test]
async fn what_cannot_be_read_is_refused_by_field() {
    let host = Host::with_guest(GUEST).await;
    let mut reader = Reader::of(&host).await;
    let from = |from: &str| from_(from);
    let log = |log: &str| WatchEventsRequest { journal: log.into(), ..from_("now") };
    let entity = |id: String| WatchEventsRequest { entity_id: id, ..from_("now") };
    for (request, part) in [
        (from("yesterday"), "from must be `beginning`, `now`"),
        (from("tomorrow"), "from must be `beginning`, `now`"),
        // This position belongs to a feed with two shards.
        (from("CgIBAQ"), "from is a position in the feed of another store"),
        (log("no such log"), "journal is \"no such log\"; it must be"),
        (log(&"x".repeat(1_000)), "it must be the name of a service or of a journal"),
        (entity("x".repeat(2_000)), "entity_id is \"xxx"),
    ] {
        let Err(status) = reader.try_watch(request.clone()).await else {
            panic!("{request:?} was not refused");
        };
        assert_eq!(status.code(), Code::InvalidArgument, "{status}");
        assert!(status.message().contains(part), "{status}");
        assert!(status.message().len() < 500, "{status}");
    }
}

#[tokio::test]
async fn readers_have_a_bound_and_those_that_go_away_make_room() {
    let host = Host::with_guest(GUEST).await;
    let mut reader = Reader::of(&host).await;
    let mut open = Vec::new();
    for _ in 0..READERS_MAX {
        open.push(reader.watch("now").await);
    }
    let Err(status) = reader.try_watch(from_("now")).await else {
        panic!("{READERS_MAX} readers are not all that there may be");
    };
    assert_eq!(status.code(), Code::ResourceExhausted, "{status}");
    assert!(status.message().contains("64 readers"), "{status}");
    // Server-sent events count against the same limit.
    host.admin.get("/v1/feed").await.refused(429, "resource_exhausted");
    // One reader closes its stream, the others close their connections.
    open.pop();
    let mut again = room(&mut reader).await;
    host.add("ada", "tea", 1).await.ok();
    assert_eq!(which(&next(&mut again).await), ("ada", 1));
    drop((reader, open, again));
    let mut reader = Reader::of(&host).await;
    let mut open = Vec::new();
    for _ in 0..READERS_MAX {
        open.push(room(&mut reader).await);
    }
}

/// Starts to read as soon as the host admits another reader.
async fn room(reader: &mut Reader) -> Streaming<FeedEvent> {
    eventually("room for a reader", async || {
        reader.try_watch(from_("now")).await.map_err(|status| {
            assert_eq!(status.code(), Code::ResourceExhausted, "{status}");
            status.to_string()
        })
    })
    .await
}

#[tokio::test]
async fn a_stopping_host_ends_readings_and_does_not_wait_for_them() {
    let mut host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 1).await.ok();
    let mut events = Reader::of(&host).await.watch("beginning").await;
    assert_eq!(which(&next(&mut events).await), ("ada", 1));
    host.signal(libc::SIGTERM);
    let end = tokio::time::timeout(PATIENCE, events.next()).await.expect("an end in time");
    assert!(end.is_none(), "{end:?}");
    assert!(host.ended(PATIENCE).await.success(), "{}", host.log());
}
