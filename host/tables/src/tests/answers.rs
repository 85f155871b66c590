//! What declared queries answer.

use serde_json::json;
use stead_common::Code;

use super::*;

async fn filled(database: &QueryDatabase) -> TestViews {
    let views = TestViews::create(database, AUCTIONS).await;
    let bid = |bidder, cents: i64| json!({"bidder": bidder, "cents": cents, "note": format!("bid of {cents}")});
    let sold = |seller, ends, cents: i64| json!({"title": "Sold", "seller": seller, "phase": "SOLD", "ends": ends, "price": {"cents": cents}});
    let rows = [
        (
            "a",
            json!({"title": "Old Kettle", "seller": "ada", "ends": "2030-01-02T00:00:00Z", "bids": [bid("eve", 5), bid("bob", 7)]}),
        ),
        (
            "b",
            json!({"title": "Café table, old", "seller": "bob", "bids": [bid("eve", 9)], "price": {"cents": 3, "currency": "EUR"}, "sizes": [1, 2]}),
        ),
        ("c", json!({"title": "100% wool", "seller": "ada", "ends": "2030-01-01T00:00:00Z"})),
        // Berlin's clocks go forward on the 31st.
        ("d", sold("ada", "2030-03-30T23:30:00Z", 10)),
        ("e", sold("ada", "2030-03-31T21:59:59Z", 20)),
        ("f", sold("ada", "2030-03-31T22:00:00Z", 40)),
    ];
    views.put(0, &rows).await;
    views.put(1, &[("ada", json!({"team": 7})), ("bob", json!({"team": 8}))]).await;
    views
}

fn ids(answer: Result<Json, Status>) -> String {
    let titles = answer.unwrap()["titles"].as_array().cloned().unwrap_or_default();
    titles.iter().map(|it| it["entityId"].as_str().unwrap()).collect()
}

#[tokio::test]
async fn lists_are_filtered_ordered_and_paged() {
    for test in TestDatabase::both() {
        let views = filled(&test.database).await;
        let first = views.call("Ending", json!({"page_size": 2}), &[]).await.unwrap();
        assert_eq!(
            [&first["auctions"][0]["title"], &first["auctions"][1]["title"]],
            ["Old Kettle", "100% wool"]
        );
        let token = &first["nextPageToken"];
        let rest = views.call("Ending", json!({"page_token": token}), &[]).await.unwrap();
        assert_eq!(
            (&rest["auctions"][0]["seller"], &rest["nextPageToken"]),
            (&json!("bob"), &Json::Null)
        );
        let count = async |request| {
            views.call("Of", request, &[]).await.unwrap()["auctions"].as_array().map_or(0, Vec::len)
        };
        assert_eq!(
            [
                count(json!({})).await,
                count(json!({"seller": "bob"})).await,
                count(json!({"seller": ""})).await
            ],
            [6, 1, 0]
        );

        let token = views.call("Of", json!({"seller": "ada", "page_size": 1}), &[]).await.unwrap()
            ["nextPageToken"]
            .take();
        for other in [json!({"seller": "bob", "page_token": token}), json!({"page_token": "x"})] {
            assert_eq!(views.call("Of", other, &[]).await.unwrap_err().code, Code::InvalidArgument);
        }
        assert_eq!(ids(views.call("Listed", json!({"ids": ["c", "a", "z"]}), &[]).await), "ac");
        assert_eq!(ids(views.call("Listed", json!({}), &[]).await), "");
        let many = views.call("Listed", json!({"ids": vec!["a"; 1_001]}), &[]).await.unwrap_err();
        assert!(many.message.contains("ids has 1001 values; the limit is 1000"), "{many:?}");
    }
}

#[tokio::test]
async fn searches_find_words_and_prefixes_and_follow_changes() {
    for test in TestDatabase::both() {
        let views = filled(&test.database).await;
        let found =
            async |method, words: &str| ids(views.call(method, json!({"words": words}), &[]).await);
        for (words, expected) in
            [("OLD", "ab"), ("old cafe", "b"), ("ket", ""), ("ket*", "a"), ("", ""), ("%", "")]
        {
            assert_eq!(found("Search", words).await, expected, "{words}");
        }
        for (prefix, expected) in
            [("Old", "a"), ("old", ""), ("100%", "c"), ("%", ""), ("_", ""), ("", "abcdef")]
        {
            assert_eq!(found("Begins", prefix).await, expected, "{prefix}");
        }
        assert_eq!([found("Noted", "eve bid").await, found("Noted", "eve 7").await], ["ab", ""]);
        views.put(0, &[("a", json!({"title": "New Kettle"})), ("b", Json::Null)]).await;
        assert_eq!(
            [
                found("Search", "old").await,
                found("Search", "kettle new").await,
                found("Noted", "eve").await
            ],
            ["", "a", "a"]
        );
    }
}

#[tokio::test]
async fn hostile_text_is_only_text() {
    let texts = [
        "'; DROP TABLE stead_table; --",
        "\" OR 1=1",
        "\0",
        "a\0b\u{1}\u{2}",
        "\\",
        "$1 ?1 :words",
        "\u{10ffff}",
        "%_*",
    ];
    for test in TestDatabase::both() {
        let views = filled(&test.database).await;
        for text in texts {
            views.put(0, &[(text, json!({"title": text, "seller": text, "bids": [{"bidder": text, "cents": 1}]}))]).await;
            let titles = json!({"titles": [{"entityId": text, "title": text}]});
            assert_eq!(views.call("Listed", json!({"ids": [text]}), &[]).await.unwrap(), titles);
            assert_eq!(views.call("Begins", json!({"words": text}), &[]).await.unwrap(), titles);
            let own = views.call("Of", json!({"seller": text}), &[]).await.unwrap();
            assert_eq!(own, json!({"auctions": [{"title": text, "seller": text}]}));
            assert_eq!(
                views.call("Mine", json!({}), &[("sub", text)]).await.unwrap()["offers"]
                    .as_array()
                    .unwrap()
                    .len(),
                1
            );
            views.call("Search", json!({"words": text}), &[]).await.unwrap();
            assert_eq!(
                views.call("Revenue", json!({"zone": text}), &[]).await.unwrap_err().code,
                Code::InvalidArgument
            );
            views.put(0, &[(text, Json::Null)]).await;
        }
        assert_eq!(views.call("Totals", json!({}), &[]).await.unwrap(), json!({"count": 6}));
    }
}

#[tokio::test]
async fn claims_limit_a_list_and_a_caller_without_them_is_refused() {
    for test in TestDatabase::both() {
        let views = filled(&test.database).await;
        let mine = views.call("Mine", json!({}), &[("sub", "eve")]).await.unwrap();
        let offers: Vec<_> = mine["offers"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| format!("{} {}", it["auction"]["seller"], it["cents"]))
            .collect();
        assert_eq!(offers, [r#""bob" "9""#, r#""ada" "5""#]);
        let refused =
            async |method, claims| views.call(method, json!({}), claims).await.unwrap_err().code;
        assert_eq!(refused("Mine", &[]).await, Code::Unauthenticated);
        assert_eq!(refused("Team", &[]).await, Code::Unauthenticated);
        for claims in [&[("iss", "x")][..], &[("sub", "")], &[("sub", "eve"), ("sub", "bob")]] {
            assert_eq!(refused("Mine", claims).await, Code::PermissionDenied);
        }
        assert_eq!(refused("Team", &[("teams", "08")]).await, Code::PermissionDenied);
        assert_eq!(
            ids(views.call("Team", json!({}), &[("teams", "8"), ("teams", "9")]).await),
            "b"
        );
        assert_eq!(ids(views.call("Team", json!({}), &[("sub", "eve")]).await), "");
    }
}

#[tokio::test]
async fn totals_go_by_the_days_of_a_zone_and_are_never_cut() {
    for test in TestDatabase::both() {
        let views = filled(&test.database).await;
        let day = |day, total| json!({"seller": "ada", "day": day, "total": total});
        let days = async |zone| {
            views.call("Revenue", json!({"zone": zone}), &[]).await.unwrap()["days"].take()
        };
        assert_eq!(
            days("europe/berlin").await,
            json!([day("2030-03-30T23:00:00Z", "30"), day("2030-03-31T22:00:00Z", "40")])
        );
        assert_eq!(
            days("").await,
            json!([day("2030-03-30T00:00:00Z", "10"), day("2030-03-31T00:00:00Z", "60")])
        );
        views.put(0, &[("x", json!({"views": u64::MAX})), ("y", json!({"views": u64::MAX}))]).await;
        let wide = views.call("Totals", json!({}), &[]).await.unwrap_err();
        assert!(
            wide.message.contains("36893488147419103230 does not fit the field Count.views"),
            "{wide:?}"
        );
    }
}

#[tokio::test]
async fn a_response_that_cannot_hold_all_rows_is_an_error() {
    for test in TestDatabase::both() {
        let views = filled(&test.database).await;
        let one = async |title| views.call("One", json!({"words": title}), &[]).await;
        assert_eq!(
            one("Café table, old").await.unwrap(),
            json!({"price": {"cents": "3", "currency": "EUR"}, "sizes": [1, 2]})
        );
        assert_eq!(one("Old Kettle").await.unwrap(), json!({}));
        assert_eq!(
            [one("None").await.unwrap_err().code, one("Sold").await.unwrap_err().code],
            [Code::NotFound, Code::OutOfRange]
        );

        let names: Vec<String> = (0..1_001).map(|number| format!("n{number}")).collect();
        views
            .put(
                0,
                &names.iter().map(|id| (id.as_str(), json!({"title": "many"}))).collect::<Vec<_>>(),
            )
            .await;
        let many = views.call("Search", json!({"words": "many"}), &[]).await.unwrap_err();
        assert!(
            many.code == Code::OutOfRange
                && many.message.contains("give the method pages or a lower LIMIT"),
            "{many:?}"
        );

        // Pages end early at the size of a response, and lose no row.
        let large = json!({"seller": "large", "price": {"currency": "x".repeat(900_000)}});
        views
            .put(0, &names[..12].iter().map(|id| (id.as_str(), large.clone())).collect::<Vec<_>>())
            .await;
        let (mut sizes, mut token) = (Vec::new(), json!(""));
        while !token.is_null() {
            let mut page = views
                .call("Of", json!({"seller": "large", "page_token": token}), &[])
                .await
                .unwrap();
            sizes.push(page["auctions"].as_array().unwrap().len());
            token = page["nextPageToken"].take();
        }
        assert_eq!(sizes, [4, 4, 4]);
    }
}

#[tokio::test]
async fn a_query_that_runs_too_long_is_ended_and_delays_no_step() {
    let run = async |test: TestDatabase| {
        let source = r#"message Row { int32 same = 1; } message Nothing {} message Count { int64 count = 1; }
            service Rows { option (stead.table) = {row: "Row"};
                rpc Count(Nothing) returns (Count) { option (stead.query) = "SELECT count(*) FROM rows a "
                    "JOIN rows b ON b.same = a.same JOIN rows c ON c.same = a.same JOIN rows d ON d.same = a.same"; } }"#;
        let views = TestViews::create(&test.database, source).await;
        let names: Vec<String> = (0..1_000).map(|number| number.to_string()).collect();
        views.put(0, &names.iter().map(|id| (id.as_str(), json!({}))).collect::<Vec<_>>()).await;
        let mut slow = std::pin::pin!(views.call("Count", json!({}), &[]));
        let row = [("new", json!({"same": 1}))];
        tokio::select! {
            biased;
            _ = &mut slow => panic!("the step has waited"),
            () = views.put(0, &row) => {}
        }
        // An erasure outwaits it.
        let (slow, overwritten) = tokio::join!(slow, test.database.overwrite_deleted());
        assert_eq!(slow.unwrap_err().code, Code::DeadlineExceeded);
        overwritten.unwrap();
        assert_eq!(views.rows("SELECT count(*) FROM rows").await, "[1001]");
    };
    futures_util::future::join_all(TestDatabase::both().map(run)).await;
}

#[tokio::test]
async fn a_day_begins_at_its_first_midnight_by_the_rules_that_the_host_has() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        for (zone, time, day) in [
            ("Atlantic/Azores", "2024-10-27T00:30:00Z", "2024-10-27T00:00:00Z"),
            ("Atlantic/Azores", "2024-10-27T01:30:00Z", "2024-10-27T00:00:00Z"),
            ("America/Sao_Paulo", "2018-11-04T12:00:00Z", "2018-11-04T03:00:00Z"),
            ("Asia/Calcutta", "2024-01-01T20:00:00Z", "2024-01-01T18:30:00Z"),
            // PostgreSQL takes this name for a fixed offset.
            ("CET", "2024-07-01T12:00:00Z", "2024-06-30T23:00:00Z"),
            ("Etc/GMT+5", "2024-07-01T02:00:00Z", "2024-06-30T05:00:00Z"),
            ("Europe/Berlin", "9999-07-01T12:00:00Z", "9999-06-30T23:00:00Z"),
        ] {
            views.put(0, &[("a", json!({"ends": time}))]).await;
            let query = format!("SELECT date_trunc('day', ends, '{zone}') FROM auctions");
            assert_eq!(views.rows(&query).await, format!("[\"{day}\"]"), "{zone}");
        }
    }
}

#[tokio::test]
async fn a_float_equals_its_literal_and_an_empty_list_is_null() {
    let source = r#"message Row { float share = 1; } message Ids { repeated string ids = 1; } message Count { int32 count = 1; }
        service Rows { option (stead.table) = {row: "Row"}; rpc Count(Ids) returns (Count) {
            option (stead.query) = "SELECT count(*) FROM rows WHERE :ids IS NULL OR entity_id IN (:ids)"; } }"#;
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, source).await;
        views.put(0, &[("a", json!({"share": 0.1})), ("b", json!({"share": 0.3}))]).await;
        assert_eq!(views.rows("SELECT * FROM rows WHERE share = 0.1").await, r#"["a",0.1]"#);
        for (ids, count) in [(json!([]), 2), (json!(["b", "c"]), 1)] {
            let counted = views.call("Count", json!({"ids": ids}), &[]).await.unwrap();
            assert_eq!(counted["count"], count);
        }
    }
}
