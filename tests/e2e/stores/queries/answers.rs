//! What queries answer while entities change. The cases share a host, and each leaves its tables empty.

use serde_json::{Value, json};
use stead_tests::Host;
use stead_tests::endings::marks::bytes_below;
use stead_tests::endings::on_both_stores;
use stead_tests::eventually::eventually;
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::streamed::StreamedLines;

use super::lots::{self, Analyst, ask, bid, column, command, found, has_bids, offer, try_ask};
use crate::node::access::bearer;
use crate::node::edges::SECRET;

#[tokio::test]
async fn queries_follow_their_entities() {
    on_both_stores(async |kind| {
        let keys = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&keys, SECRET).expect("written");
        let (store, keys_path) = (Store::empty(kind), keys.path().display());
        let host = lots::start(store.options().argument(&format!("--jwt-keys={keys_path}"))).await;
        totals_and_limited_lists_are_live(&host).await;
        live_pages_have_no_gap(&host).await;
        a_caller_gets_only_their_own_rows(&host).await;
        an_event_that_becomes_several_appends_for_each(&host).await;
        delete_and_erase_reach_child_tables_and_words(&host, &store).await;
        a_value_that_fits_no_column_holds_up_only_its_entity(&host).await;
    })
    .await;
}

async fn delete(host: &Host, ids: &[&str]) {
    for id in ids {
        command(host, "Delete", json!({ "id": id })).await;
    }
}

/// Skips results until one is as wanted. The stream fails the test if none comes.
async fn shows(live: &mut StreamedLines, is_wanted: impl Fn(&Value) -> bool) -> Value {
    loop {
        let line = live.next().await.expect("the stream goes on");
        let result = serde_json::from_str(&line).expect("JSON");
        if is_wanted(&result) {
            return result;
        }
    }
}

async fn totals_and_limited_lists_are_live(host: &Host) {
    has_bids(host, 0).await;
    let mut total = host.services.lines("/total", &[]).await;
    let mut top = host.services.lines("/top", &[]).await;
    let mut both_show = async |bids: u32, cents: u32, ids: &[&str]| {
        shows(&mut total, |it| *it == json!({"bids": bids, "cents": cents})).await;
        shows(&mut top, |it| column(it, "id") == json!(ids)).await;
    };
    both_show(0, 0, &[]).await;
    for (id, cents) in [("cup", 10), ("pot", 30), ("urn", 20)] {
        bid(host, id, "ada", [cents]).await;
    }
    both_show(3, 60, &["pot", "urn"]).await;
    bid(host, "cup", "ada", [40]).await;
    both_show(4, 100, &["cup", "pot"]).await;
    // A row from beyond the limit moves up.
    delete(host, &["pot"]).await;
    both_show(3, 70, &["cup", "urn"]).await;
    delete(host, &["cup", "urn"]).await;
    both_show(0, 0, &[]).await;
}

async fn live_pages_have_no_gap(host: &Host) {
    for cents in 1..=5 {
        bid(host, &cents.to_string(), "ada", [cents]).await;
    }
    has_bids(host, 5).await;
    let (mut pages, mut token) = (Vec::new(), String::new());
    for _ in 0..3 {
        let mut page =
            host.services.lines(&format!("/pages?page_size=2&page_token={token}"), &[]).await;
        token =
            shows(&mut page, |_| true).await["nextPageToken"].as_str().unwrap_or_default().into();
        pages.push(page);
    }
    let mut all_show = async |ids: &[&str]| {
        for (page, ids) in pages.iter_mut().zip(ids.chunks(2)) {
            shows(page, |it| column(it, "id") == json!(ids)).await;
        }
    };
    bid(host, "6", "ada", [6]).await;
    all_show(&["6", "5", "4", "3", "2", "1"]).await;
    delete(host, &["5"]).await;
    all_show(&["6", "4", "3", "2", "1"]).await;
    delete(host, &["6", "4", "3", "2", "1"]).await;
    has_bids(host, 0).await;
}

async fn a_caller_gets_only_their_own_rows(host: &Host) {
    let token = |name: &str| bearer(json!({ "sub": name }));
    let caller = |token: &str| host.services.with_header("authorization", token);
    // Their requests are equal, so they would share results if the claims did not count.
    let mut ada = host.services.lines("/mine", &[("authorization", &token("ada"))]).await;
    let mut bob = host.services.lines("/mine", &[("authorization", &token("bob"))]).await;
    bid(host, "cup", "ada", [1, 3]).await;
    bid(host, "cup", "bob", [2]).await;
    bid(host, "cup", "", [4]).await;
    for (live, name, amounts) in [(&mut ada, "ada", json!([1, 3])), (&mut bob, "bob", json!([2]))] {
        shows(live, |result| {
            let mut rows = result["rows"].as_array().into_iter().flatten();
            assert!(rows.all(|row| row["bidder"] == name), "{name} has got {result}");
            column(result, "cents") == amounts
        })
        .await;
        assert_eq!(column(&ask(&caller(&token(name)), "Mine", json!({})).await, "cents"), amounts);
    }

    try_ask(&host.services, "Mine", json!({})).await.refused(401, "unauthenticated");
    let pretender = host.services.with_header("stead-claim-sub", "ada");
    try_ask(&pretender, "Mine", json!({})).await.refused(401, "unauthenticated");
    try_ask(&caller(&bearer(json!({}))), "Mine", json!({})).await.refused(403, "permission_denied");
    delete(host, &["cup"]).await;
}

async fn an_event_that_becomes_several_appends_for_each(host: &Host) {
    command(host, "RaiseOften", json!({"id": "cup", "cents": [1, 2, 3, 0]})).await;
    has_bids(host, 3).await;
    delete(host, &["cup"]).await;
}

/// The number of rows in each stored table of the view.
async fn stored_rows(store: &Store) -> Vec<String> {
    let mut analyst = Analyst::of(store).await;
    let all = match store.kind() {
        StoreKind::Sqlite => "SELECT name FROM sqlite_master WHERE type = 'table'",
        StoreKind::Postgres => "SELECT tablename::text FROM pg_tables",
    };
    let mut counts = Vec::new();
    for table in analyst.run(all).await.expect("the tables") {
        if table.starts_with("stead_rows_") {
            let count = format!("SELECT CAST(count(*) AS text) FROM {table}");
            counts.extend(analyst.run(&count).await.expect("a count"));
        }
    }
    counts
}

async fn delete_and_erase_reach_child_tables_and_words(host: &Host, store: &Store) {
    for (id, cents) in [("kept", 1), ("deleted", 2), ("erased", 3)] {
        offer(host, id, &format!("{id}word"), &[&format!("{id}tag")]).await;
        bid(host, id, &format!("{id}bidder"), [cents]).await;
        assert_eq!(found(host, "Search", &format!("{id}word")).await, json!([id]));
        assert_eq!(found(host, "Tagged", &format!("{id}tag")).await, json!([id]));
    }
    // The rows, their words, their tags and their bids.
    assert_eq!(stored_rows(store).await, ["3"; 4]);
    let marks = || {
        let bytes = [bytes_below(store.data()), store.dump().unwrap_or_default()].concat();
        let is_there = |mark: &&str| memchr::memmem::find(&bytes, mark.as_bytes()).is_some();
        ["erasedword", "erasedtag", "erasedbidder"].into_iter().filter(is_there).count()
    };
    assert_eq!(marks(), 3);

    host.admin.post("/v1/entities/queries.Lot/erased:erase", &json!({})).await.ok();
    assert_eq!(marks(), 0);
    delete(host, &["deleted"]).await;
    has_bids(host, 1).await;
    assert_eq!(stored_rows(store).await, ["1"; 4]);
    assert_eq!(found(host, "Search", "keptword").await, json!(["kept"]));

    // A new entity with the id inherits nothing.
    bid(host, "deleted", "ada", [4]).await;
    has_bids(host, 2).await;
    assert_eq!(found(host, "Search", "deletedword").await, json!([]));
    assert_eq!(found(host, "Tagged", "deletedtag").await, json!([]));
    delete(host, &["kept", "deleted"]).await;
}

async fn a_value_that_fits_no_column_holds_up_only_its_entity(host: &Host) {
    bid(host, "far", "ada", [1]).await;
    command(host, "Offer", json!({"id": "far", "endsAtSeconds": i64::MAX.to_string()})).await;
    bid(host, "far", "ada", [2]).await;
    // There are more of them than shards.
    for cents in 10..20 {
        bid(host, &format!("near-{cents}"), "ada", [cents]).await;
    }
    has_bids(host, 11).await;
    let listed = host.admin.get("/v1/consumers").await.ok();
    let view = &listed["consumers"][0];
    assert_eq!(view["laggards"].as_array().map(Vec::len), Some(1), "{listed}");
    let error = view["laggards"][0]["error"].as_str().expect("a reason");
    assert!(error.contains("200000"), "{error}");

    let query = "SELECT id FROM lots";
    let repair = ["bulk", "Lot/Raise", "--query", query, "--dry-run"];
    let blocked = "lacks writes of the entity \"far\"";
    let refused = host.stead(&repair).await;
    assert!(refused.code != 0 && refused.stderr.contains(blocked), "{refused:?}");
    let shown = host.stead(&["sql", query]).await;
    assert!(shown.code == 0 && shown.stderr.contains(blocked), "{shown:?}");

    let group = view["group"].as_str().expect("a name");
    host.stead(&["consumers", "skip", group, "far", "2", "--yes"]).await.ok();
    assert!(host.findings("notice").await.contains(&"dropped_work:1".to_owned()));
    eventually("the entity catches up", async || {
        let counted = ask(&host.services, "CountBids", json!({})).await;
        (counted["bids"] == 12).then_some(()).ok_or_else(|| counted.to_string())
    })
    .await;
    has_bids(host, 12).await;
    let warned = host.stead(&repair).await;
    assert!(warned.code == 0 && warned.stderr.contains("has skipped"), "{warned:?}");

    // Its deletion does not wait for the next attempt.
    command(host, "Offer", json!({"id": "far", "endsAtSeconds": i64::MAX.to_string()})).await;
    has_bids(host, 12).await;
    command(host, "Delete", json!({"id": "far"})).await;
    has_bids(host, 10).await;
}
