//! An operator's queries over the tables of views: `stead sql`, and its methods of the admin API.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};
use stead_common::text::is_control;
use stead_tests::cart::GUEST;
use stead_tests::cli::{Ended, run, stead};
use stead_tests::endings::{on_both_stores, start};
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::releases::stores::Store;
use stead_tests::{Host, files};
use tokio::process::Command;

const ROUTE: &str = "/v1/tables:query";
/// So many items have the name `cup`, and their pairs fill more than a page.
const CUPS: usize = 33;
const PAIRS: &str = "SELECT a.product_id AS one, b.product_id AS other FROM hot_items a \
                     JOIN hot_items b ON b.name = a.name WHERE a.name = 'cup'";
const HOSTILE: [&str; 4] =
    ["=1+1", "-2,\"Zoë\"\r\n@x", "'; DROP TABLE hot_items; --", "\tx\u{1b}[2J\u{9b}\u{202e}"];
const LONG_NAME_BYTES: usize = 200_000;

#[tokio::test]
async fn queries_are_answered_exported_and_refused_alike_in_both_stores() {
    on_both_stores(async |kind| {
        let store = Store::empty(kind);
        let host = start(store.options()).await;
        fill(&host).await;
        tables_and_rows_are_shown(&host).await;
        exports_have_all_pages(&host).await;
        text_of_users_stays_text(&host).await;
        saved_queries_are_read(&host).await;
        only_views_can_be_read(&host).await;
        too_much_fails_and_leaves_no_file(&host).await;
    })
    .await;
}

async fn fill(host: &Host) {
    host.deploy(GUEST).await;
    host.deploy("hot-items").await;
    let long = "x".repeat(LONG_NAME_BYTES);
    let cups = (0..CUPS).map(|at| (format!("cup{at:02}"), "cup"));
    let hostile = HOSTILE.iter().enumerate().map(|(at, name)| (format!("hostile{at}"), *name));
    for (id, name) in cups.chain(hostile).chain([("long".into(), &*long)]) {
        let item = json!({"productId": id, "name": name, "quantity": 2});
        host.services.post(&format!("/cart/{id}/items/add"), &item).await.ok();
    }
    becomes("the rows of the view", all_rows(), async || count(host).await).await;
}

fn all_rows() -> Value {
    json!(format!("{{\"count\":{}}}\n", CUPS + HOSTILE.len() + 1))
}

async fn count(host: &Host) -> Value {
    let query = json!({"query": "SELECT count(*) FROM hot_items"});
    let answer = host.admin.post(ROUTE, &query).await.json();
    answer.get("text").unwrap_or(&answer).clone()
}

async fn sql(host: &Host, arguments: &[&str]) -> Ended {
    host.stead(&[&["sql"], arguments].concat()).await
}

#[track_caller]
fn fails(ended: Ended, code: i32, words: &str) {
    let is_told = ended.code == code && ended.stderr.contains(words);
    assert!(is_told && ended.stdout.is_empty(), "{words}: {ended:?}");
}

async fn tables_and_rows_are_shown(host: &Host) {
    let column = |name, kind| json!({"name": name, "type": kind});
    let mut columns = ["entity_id", "product_id", "name"].map(|it| column(it, "text")).to_vec();
    columns.push(column("quantity", "integer"));
    let service = "com.example.hotitems.HotItems";
    let tables = json!({"tables": [{"name": "hot_items", "service": service, "columns": columns}]});
    assert_eq!(host.admin.get("/v1/tables").await.ok(), tables);
    assert_eq!(sql(host, &["--tables", "--format=json"]).await.ok().json(), tables);
    assert!(sql(host, &[]).await.ok().stdout.ends_with("hot_items  quantity    integer\n"));

    let total = "SELECT name, sum(quantity) AS total FROM hot_items WHERE name = 'cup' GROUP BY 1";
    assert_eq!(sql(host, &[total]).await.ok().stdout, "name  total\ncup   66\n");
    let shown = sql(host, &[PAIRS]).await.ok();
    assert_eq!(shown.stdout.lines().count(), 101);
    assert!(shown.stderr.contains("100 rows, and there are more"), "{shown:?}");

    let page = ["SELECT * FROM hot_items", "--format=json", "--limit=1"];
    let first = sql(host, &page).await.ok().json();
    let row = json!({"entity_id": "cup00", "product_id": "cup00", "name": "cup", "quantity": 2});
    assert_eq!((&first["columns"], &first["rows"]), (&json!(columns), &json!([row])));
    let token = ["--page-token", first["next_page_token"].as_str().expect("a token")];
    let next = sql(host, &[&page[..], &token].concat()).await.ok().json();
    assert_eq!(next["rows"][0]["entity_id"], "cup01");
    fails(sql(host, &[PAIRS, token[0], token[1]]).await, 3, "page_token is not from");
}

async fn exports_have_all_pages(host: &Host) {
    let lines = sql(host, &[PAIRS, "--format=jsonl"]).await.ok().stdout;
    assert!(lines.starts_with("{\"one\":\"cup00\",\"other\":\"cup00\"}\n"));
    let different: BTreeSet<_> = lines.lines().collect();
    assert_eq!([lines.lines().count(), different.len()], [CUPS * CUPS; 2]);
    let some = sql(host, &[PAIRS, "--format=jsonl", "--limit=1001"]).await.ok().stdout;
    assert_eq!(some.lines().count(), 1001);

    let file = host.dir().join("pairs.CSV").display().to_string();
    let saved = sql(host, &[PAIRS, "--out", &file, "--format=json"]).await.ok().json();
    assert_eq!(saved, json!({"file": file, "rows": CUPS * CUPS}));
    let pair = |at| format!("\"cup{:02}\",\"cup{:02}\"\r\n", at / CUPS, at % CUPS);
    let pairs: String = (0..CUPS * CUPS).map(pair).collect();
    let expected = format!("\u{feff}\"one\",\"other\"\r\n{pairs}");
    assert_eq!(fs::read_to_string(file).expect("an export"), expected);
    let none = ["SELECT name FROM hot_items WHERE quantity = 0", "--format=csv"];
    assert_eq!(sql(host, &none).await.ok().stdout, "\u{feff}\"name\"\r\n");
}

async fn text_of_users_stays_text(host: &Host) {
    let query = "SELECT name, -9007199254740993 AS large FROM hot_items \
                 WHERE starts_with(product_id, 'hostile')";
    let csv = sql(host, &[query, "--format=csv"]).await.ok().stdout;
    let names = [
        "'=1+1",
        "'-2,\"\"Zoë\"\"\r\n@x",
        "'; DROP TABLE hot_items; --",
        "'\tx\u{1b}[2J\u{9b}\u{202e}",
    ];
    let rows = names.map(|name| format!("\"{name}\",-9007199254740993\r\n")).concat();
    assert_eq!(csv, format!("\u{feff}\"name\",\"large\"\r\n{rows}"));

    let lines = sql(host, &[query, "--format=jsonl"]).await.ok().stdout;
    let rows: Vec<Value> = lines.lines().map(|it| it.parse().expect("JSON")).collect();
    assert_eq!(rows, HOSTILE.map(|name| json!({"name": name, "large": "-9007199254740993"})));
    let table = sql(host, &[query]).await.ok().stdout;
    assert_eq!(table.lines().count(), 1 + HOSTILE.len());
    for shown in [lines, table] {
        assert!(!shown.contains(|it| it != '\n' && is_control(it)), "{shown:?}");
    }
    let quoted = "SELECT product_id FROM hot_items WHERE name = '''; DROP TABLE hot_items; --'";
    assert_eq!(sql(host, &[quoted]).await.ok().stdout, "product_id\nhostile2\n");
}

async fn saved_queries_are_read(host: &Host) {
    let text = "\u{feff}-- Zoë's report\r\nSELECT count(*) /* all */\r\n\tFROM hot_items\r\n\
                WHERE name = 'cup';\r\n-- end\r\n";
    let file = host.dir().join("report.sql");
    let name = file.display().to_string();
    let expected = format!("count\n{CUPS}\n");
    for bytes in [text.into(), text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()] {
        fs::write(&file, bytes).expect("written");
        assert_eq!(sql(host, &["--file", &name]).await.ok().stdout, expected);
    }
    let mut shell = Command::new("sh");
    shell.args(["-c", r#""$0" sql --admin-url "$1" < "$2""#]);
    shell.arg(files::binary()).arg(host.admin.base()).arg(&file);
    assert_eq!(run(&mut shell).await.ok().stdout, expected);

    fs::write(&file, text.replace("name =", "nme =")).expect("written");
    let wrong = sql(host, &["--file", &name]).await;
    assert!(wrong.stderr.ends_with("\n  WHERE nme = 'cup';\n        ^\n"), "{wrong:?}");
    fails(wrong, 3, "report.sql, line 4, column 7: ");
}

async fn only_views_can_be_read(host: &Host) {
    for (query, words) in [
        ("SELECT * FROM events", "line 1, column 15: no view has a table events"),
        ("SELECT * FROM stead_tables", "no view has a table stead_tables"),
        ("SELECT * FROM sqlite_master", "no view has a table sqlite_master"),
        ("SELECT * FROM pg_catalog.pg_authid", "no view has a table pg_catalog.pg_authid"),
        ("SELECT pg_sleep(1) FROM hot_items", "pg_sleep"),
        ("SELECT * INTO other FROM hot_items", "INTO"),
        ("SELECT name FROM hot_items; DELETE FROM hot_items", "line 1, column 29: "),
        ("SELECT name FROM hot_items WHERE name = caller()", "has a caller"),
        ("DELETE FROM hot_items", "begins with SELECT"),
        ("UPDATE hot_items SET name = ''", "begins with SELECT"),
        ("DROP TABLE hot_items", "begins with SELECT"),
        ("", "begins with SELECT"),
    ] {
        let answer = host.admin.post(ROUTE, &json!({ "query": query })).await;
        let message = answer.refused(400, "invalid_argument");
        assert!(message.contains(words), "{query}: {message}");
    }
    for request in [json!({"query": PAIRS, "pageSize": -1}), json!({"query": PAIRS, "format": 9})] {
        host.admin.post(ROUTE, &request).await.refused(400, "invalid_argument");
    }
    assert_eq!(count(host).await, all_rows());
}

async fn too_much_fails_and_leaves_no_file(host: &Host) {
    let wide = format!("SELECT {} FROM hot_items", ["name"; 22].join(", "));
    // The last row is the large one, so the export fails after its first page.
    let first = host.admin.post(ROUTE, &json!({ "query": wide })).await.ok();
    assert_eq!(first["rowCount"], CUPS + HOSTILE.len());
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("rows.csv");
    fs::write(&file, "before").expect("written");
    let export = sql(host, &[&wide, "--out", &file.to_string_lossy()]).await;
    fails(export, 3, "select fewer columns");
    assert_eq!(fs::read_to_string(&file).expect("it is there"), "before");
    assert_eq!(fs::read_dir(folder.path()).expect("a folder").count(), 1);

    for (path, code, words) in [(".", 2, "no ordinary file"), ("gone/a.csv", 1, "no folder")] {
        let path = folder.path().join(path).display().to_string();
        fails(sql(host, &[PAIRS, "--format=csv", "--out", &path]).await, code, words);
    }
}

#[tokio::test]
async fn a_query_needs_a_token_and_the_one_that_reads_suffices() {
    let options = Options::default().admin_token("all").env("STEAD_ADMIN_READ_TOKEN", "reads");
    let host = options.start().await;
    assert!(sql(&host, &["--admin-token=reads"]).await.ok().stderr.contains("no view is live"));
    host.deploy(GUEST).await;
    host.deploy("hot-items").await;
    let query = "SELECT count(*) FROM hot_items";
    for what in [query, "--tables"] {
        fails(sql(&host, &[what]).await, 3, "wants an admin token");
        fails(sql(&host, &[what, "--admin-token=other"]).await, 3, "refuses this admin token");
    }
    becomes("the answer", "count\n0\n".to_owned(), async || {
        sql(&host, &[query, "--admin-token=reads"]).await.stdout
    })
    .await;
}

#[tokio::test]
async fn a_wrong_command_line_is_explained_without_a_host() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let empty = &*file.path().to_string_lossy();
    for (line, words) in [
        (&["sql", PAIRS, "--out", "rows.xlsx"][..], "pass --format csv or --format jsonl"),
        (&["sql", "--format=csv"], "an export needs a query"),
        (&["sql", PAIRS, "--format=csv", "--page-token=x"], "leave --page-token out"),
        (&["sql", "--file", "missing.sql"], "missing.sql cannot be read"),
        (&["sql", "--file", empty], "is empty"),
        (&["sql", empty], "pass --file"),
        (&["sql", "-"], "stdin is empty"),
        (&["revisions", "--format=csv"], "only `stead sql`"),
    ] {
        fails(stead(line).await, 2, words);
    }
}
