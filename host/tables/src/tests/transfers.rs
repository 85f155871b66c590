//! Tables that move to another database.

use serde_json::json;
use stead_common::{Address, Seq, Shard};
use stead_journal::Laggard;

use super::*;
use crate::{TablePosition, TableProgress};

const READINGS: &str = r#"
    message Reading { double value = 1; uint64 count = 2; bytes raw = 3; optional bool is_on = 4; string note = 5; }
    service Readings { option (stead.table) = {row: "Reading"}; }"#;

/// The view in the next database.
async fn transferred(views: &TestViews, source: &str, to: &QueryDatabase, rows: u64) -> TestViews {
    let (table, shard, address) = (&views.tables[0], Shard(3), Address::new("j", "late"));
    let laggard = Laggard { shard, address, next: Seq(2), tries: 1, due_ms: 5, error: "no".into() };
    let progress =
        TableProgress { positions: vec![TablePosition::new(shard, 9)], laggards: vec![laggard] };
    assert_eq!(views.database.transfer(table, to, progress.clone()).await.unwrap(), rows);
    assert_eq!(to.positions(table).await.unwrap(), progress.positions);
    assert_eq!(to.laggards(table, &[shard], 9).await.unwrap(), progress.laggards);
    TestViews::describe(to, source, table.id)
}

#[tokio::test]
async fn a_table_keeps_its_children_and_words_in_another_database() {
    let ([sqlite, postgres], back) = (TestDatabase::both(), TestDatabase::sqlite());
    let mut views = TestViews::create(&sqlite.database, AUCTIONS).await;
    let names: Vec<String> =
        (0..600).map(|number| format!("{}\0ä{number}", ["a", "B"][number % 2])).collect();
    let bids = json!([{"note": "first"}, {"note": "second"}]);
    let row = json!({"title": "old kettle", "tags": ["x"], "bids": bids, "sizes": [1], "ends": "1960-01-02T03:04:05.000006Z"});
    views.put(0, &names.iter().map(|id| (id.as_str(), row.clone())).collect::<Vec<_>>()).await;
    for to in [&postgres, &back] {
        views = transferred(&views, AUCTIONS, &to.database, 600).await;
        for query in [
            "SELECT count(*) FROM auctions WHERE matches(title, 'kettle')",
            "SELECT count(*) FROM auctions_bids WHERE matches(note, 'second')",
            "SELECT count(*) FROM auctions_tags",
        ] {
            assert_eq!(views.rows(query).await, "[600]", "{query}");
        }
    }
}

#[tokio::test]
async fn values_that_the_databases_store_differently_stay_the_same() {
    let ([sqlite, postgres], back) = (TestDatabase::both(), TestDatabase::sqlite());
    let mut views = TestViews::create(&sqlite.database, READINGS).await;
    let note = "ä\0\u{1}".repeat(900);
    let rows = [
        ("a", json!({"value": "NaN", "count": u64::MAX.to_string(), "raw": "AP8=", "isOn": false})),
        ("b", json!({"value": "-Infinity", "count": "7", "note": note})),
        ("c", json!({"value": 2.0})),
    ];
    views.put(0, &rows).await;
    let query = "SELECT value, count, raw, is_on, note FROM readings ORDER BY value";
    let before = views.rows(query).await;
    for to in [&postgres, &back] {
        views = transferred(&views, READINGS, &to.database, 3).await;
        assert_eq!(views.rows(query).await, before);
    }
}
