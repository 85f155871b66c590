//! The databases use the indexes that queries are given.

use serde_json::json;
use stead_query::{SqlDialect, SqlType, SqlValue};

use super::*;

/// What the database does for the second page of a method.
async fn plan(views: &TestViews, name: &str, mut request: Json) -> String {
    request["page_token"] =
        views.call(name, request.clone(), &[]).await.unwrap()["nextPageToken"].take();
    assert!(request["page_token"].is_string());
    let (_, method) = views.methods().into_iter().find(|(found, _)| found == name).unwrap();
    let input = views
        .pool
        .services()
        .find_map(|it| it.methods().find(|it| it.name() == name))
        .unwrap()
        .input();
    let read = method.read(method.decode(&encoded(&input, &request)).unwrap(), &[], None).unwrap();
    let dialect = views.database.0.dialect().await.unwrap();
    let mut statement = read.statement(dialect, &views.ids(read.query().services())).unwrap();
    let (explain, numbers) =
        if dialect == SqlDialect::Sqlite { ("EXPLAIN QUERY PLAN", 3) } else { ("EXPLAIN", 0) };
    statement.text = format!("{explain} {}", statement.text);
    statement.columns = [vec![SqlType::Int; numbers], vec![SqlType::Text]].concat();
    let lines = views
        .database
        .0
        .read(ReadKind::Query, statement, usize::MAX)
        .await
        .unwrap()
        .rows
        .into_iter();
    lines
        .filter_map(|mut line| line.pop().and_then(SqlValue::into_text))
        .collect::<Vec<_>>()
        .join("\n")
}

#[tokio::test]
async fn later_pages_begin_in_an_index() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, AUCTIONS).await;
        let names: Vec<String> = (0..4_000).map(|number| format!("n{number}")).collect();
        let row = |number: usize| {
            let ends = format!("2030-01-01T00:{:02}:00Z", number % 60);
            json!({"title": format!("t{}", number % 7), "seller": format!("s{}", number % 30), "ends": ends, "price": {"cents": number}})
        };
        views
            .put(
                0,
                &names
                    .iter()
                    .enumerate()
                    .map(|(at, id)| (id.as_str(), row(at)))
                    .collect::<Vec<_>>(),
            )
            .await;
        if test.name.is_some() {
            test.sql("ANALYZE").await;
        }
        for (name, request) in [
            ("Ending", json!({"page_size": 5})),
            ("Of", json!({"page_size": 5})),
            ("Of", json!({"seller": "s1", "page_size": 5})),
        ] {
            let plan = plan(&views, name, request).await;
            let reads: Vec<&str> = plan
                .lines()
                .filter(|line| line.contains(" t0"))
                .filter(|line| !line.contains(':') || line.contains("Scan"))
                .collect();
            let is_sought = |line: &&str| {
                line.contains("stead_index_") && (line.contains("SEARCH") || line.contains("Index"))
            };
            assert!(!reads.is_empty() && reads.iter().all(is_sought), "{name}:\n{plan}");
            // For a range of one row, PostgreSQL may take either index.
            let lines: Vec<&str> = plan.lines().collect();
            let filters_many =
                |it: &[&str]| it[2].contains("Filter: ") && !it[0].contains("rows=1 ");
            assert!(!lines.windows(3).any(filters_many), "{name}:\n{plan}");
        }
    }
}
