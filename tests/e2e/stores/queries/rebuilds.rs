//! New tables take the place of old ones, and each event still counts once.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::endings::{self, holds_all_shards, number, on_both_stores};
use stead_tests::eventually::{becomes, eventually};
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::{Client, Host};

use super::lots::{self, ask, bid, deploy_variant, found, has_bids, offer, serves_version};

const BIDDERS: usize = 3;
const LOTS: u64 = 16;
/// After so many bids during one deploy, the load pauses between its calls.
const UNPAUSED_BIDS: u64 = 500;
const PAUSE: Duration = Duration::from_millis(200);

/// Bids that are sent one after another, to the node that is chosen last.
struct Load {
    node: RefCell<Client>,
    sent: Cell<u64>,
    acknowledged: Cell<u64>,
    /// The bid from which the load pauses, while a deploy is under way.
    pauses_from: Cell<Option<u64>>,
    is_over: Cell<bool>,
}

impl Load {
    fn on(host: &Host) -> Self {
        Self {
            node: RefCell::new(host.services.clone()),
            sent: 0.into(),
            acknowledged: 0.into(),
            pauses_from: None.into(),
            is_over: false.into(),
        }
    }

    /// A deploy verifies all events at the lowest priority. On a busy machine, an unlimited load would add events
    /// almost as quickly as they are verified.
    async fn deploy(&self, host: &Host, variant: &str) {
        self.pauses_from.set(Some(self.sent.get() + UNPAUSED_BIDS));
        deploy_variant(host, variant).await;
        self.pauses_from.set(None);
    }

    async fn pause_for_a_slow_deploy(&self) {
        if self.pauses_from.get().is_some_and(|first| self.sent.get() >= first) {
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn client(&self) -> Client {
        self.node.borrow().clone()
    }

    /// Returns the number of bids.
    async fn during(&self, changes: impl Future<Output = ()>) -> u64 {
        let changes = async {
            self.goes_on().await;
            changes.await;
            self.goes_on().await;
            self.is_over.set(true);
        };
        tokio::join!(join_all((0..BIDDERS).map(|_| self.bid())), self.check(), changes);
        self.acknowledged.get()
    }

    async fn bid(&self) {
        while !self.is_over.get() {
            self.pause_for_a_slow_deploy().await;
            let cents = self.sent.get() + 1;
            self.sent.set(cents);
            let request = json!({"id": format!("lot-{}", cents % LOTS), "cents": cents});
            eventually("a bid is taken", async || {
                let client = self.client().with_header("idempotency-key", &cents.to_string());
                let answer = client.try_post("/queries.Lot/Raise", &request).await;
                answer.map_err(|failure| format!("{failure:?}"))
            })
            .await;
            self.acknowledged.set(self.acknowledged.get() + 1);
        }
    }

    /// No answer lacks an acknowledged bid or has one twice, whichever table gives it.
    async fn check(&self) {
        while !self.is_over.get() {
            self.pause_for_a_slow_deploy().await;
            let least = self.acknowledged.get();
            let counted = ask(&self.client(), "CountBids", json!({})).await;
            let in_rows = ask(&self.client(), "Count", json!({})).await;
            assert_eq!(counted["bids"], counted["amounts"]);
            let possible = least..=self.sent.get();
            for bids in [number(&counted["bids"]), number(&in_rows["bids"])] {
                assert!(possible.contains(&bids), "{counted} and {in_rows}, not {possible:?}");
            }
        }
    }

    async fn goes_on(&self) {
        let wanted = self.acknowledged.get() + 2 * LOTS;
        becomes("bids are taken", true, async || self.acknowledged.get() >= wanted).await;
    }
}

#[tokio::test]
async fn a_rebuild_and_a_rollback_under_load_count_each_event_once() {
    on_both_stores(async |kind| {
        let store = Store::empty(kind);
        let host = lots::start(store.options()).await;
        let load = Load::on(&host);
        let changes = async {
            load.deploy(&host, "next").await;
            serves_version(&host, 2).await;
            load.goes_on().await;
            host.stead(&["rollback"]).await.ok();
            serves_version(&host, 1).await;
            // The first new bid shows that the code differs.
            load.deploy(&host, "recoded").await;
            serves_version(&host, 3).await;
        };
        has_bids(&host, load.during(changes).await).await;
    })
    .await;
}

#[tokio::test]
async fn shards_that_move_under_load_count_each_event_once() {
    let store = Store::empty(StoreKind::Postgres);
    let other = store.with_another_directory();
    let first = lots::start(store.options()).await;
    let second = other.options().start().await;
    let load = Load::on(&second);
    let changes = async {
        let held = async || second.admin.get("/v1/node").await.ok()["shardsHeld"] != 0;
        becomes("the second node holds shards", true, held).await;
        load.goes_on().await;
        // The other shards move while two tables follow them.
        load.deploy(&second, "next").await;
        first.terminate(PATIENCE).await;
        holds_all_shards(&second).await;
        serves_version(&second, 2).await;
    };
    has_bids(&second, load.during(changes).await).await;
}

#[tokio::test]
async fn new_columns_are_copied_from_the_rows_and_need_no_events() {
    on_both_stores(async |kind| {
        let store = Store::empty(kind);
        let host = endings::start(store.options()).await;
        deploy_variant(&host, "trimmed").await;
        offer(&host, "cup", "Blue cup", &["china"]).await;
        bid(&host, "cup", "Ada Lovelace", [1]).await;
        bid(&host, "cup", "bob", 2..=30).await;
        eventually("the first events are trimmed", async || {
            let events = host.admin.get("/v1/entities/queries.Lot/cup/events").await.ok();
            let events = events.to_string();
            if events.contains("Lovelace") { Err(events) } else { Ok(()) }
        })
        .await;

        deploy_variant(&host, "trimmed,wider").await;
        bid(&host, "cup", "bob", 31..=35).await;
        assert_eq!(found(&host, "SearchBidders", "lovelace").await, json!(["cup"]));
        assert_eq!(found(&host, "Search", "blue").await, json!(["cup"]));
        assert_eq!(found(&host, "Tagged", "china").await, json!(["cup"]));
        has_bids(&host, 35).await;
        // The new table continues where the old one was.
        bid(&host, "cup", "bob", [36]).await;
        has_bids(&host, 36).await;
    })
    .await;
}

#[tokio::test]
async fn rows_stay_readable_while_their_names_and_types_change() {
    on_both_stores(async |kind| {
        let store = Store::empty(kind);
        let host = lots::start(store.options()).await;
        offer(&host, "cup", "Cup", &["china"]).await;
        // This entity is blocked, which holds up a rebuild, but no copy.
        lots::command(&host, "Offer", json!({"id": "late", "endsAtSeconds": 1_u64 << 50})).await;
        let shows = async |label: serde_json::Value| {
            let labels = json!({ "china": label });
            assert_eq!(ask(&host.services, "Show", json!({"id": "cup"})).await["labels"], labels);
            let query = json!({"query": "SELECT labels FROM lots"});
            let typed = host.admin.post("/v1/tables:query", &query).await.ok().to_string();
            assert_eq!(typed.contains("memo"), label.get("memo").is_some(), "{typed}");
            assert!(typed.contains("Cup"), "{typed}");
        };
        shows(json!({"caption": "Cup", "memo": "memo", "shade": "DARK", "width": 7})).await;

        deploy_variant(&host, "wider").await;
        let renamed = json!({"name": "Cup", "shade": "BLACK", "width": 7});
        shows(renamed.clone()).await;
        // Only the copy can answer this.
        found(&host, "SearchBidders", "ada").await;
        shows(renamed).await;

        deploy_variant(&host, "retyped").await;
        shows(json!({"name": "Cup", "shade": "BLACK", "width": "7"})).await;
    })
    .await;
}
