//! The exports of Stead, PostgreSQL and MySQL.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use stead_query::AdHocPage;

use super::items;

const COLUMNS: [(&str, &str); 13] = [
    ("id", "text"),
    ("name", "text"),
    ("price", "double"),
    ("count", "integer"),
    ("tags", "json"),
    ("added", "timestamp"),
    ("sold", "bool"),
    ("data", "bytes"),
    ("shade", "enum"),
    ("buyer_name", "text"),
    ("wait_seconds", "integer"),
    ("note", "text"),
    ("more", "json"),
];
const PIECES: &str =
    "'~'~=~-~@~98~ ~\t~\r~\n~\r\n~\0~\u{feff}~\"~,~;~\\~\\N~NULL~#N/A~Total~1.2E+11~{}~[~id~name";

fn text(pieces_min: usize) -> impl Strategy<Value = String> {
    let piece = select(PIECES.split('~').map(String::from).collect::<Vec<_>>());
    let piece = prop_oneof![9 => piece, 1 => any::<char>().prop_map(String::from)];
    vec(piece, pieces_min..4).prop_map(|pieces| pieces.concat())
}

/// The values of [`COLUMNS`].
fn row() -> impl Strategy<Value = Vec<Value>> {
    let price = prop_oneof![
        any::<f64>().prop_map(Value::from),
        select(vec![json!("NaN"), json!("-Infinity"), json!(1.234)])
    ];
    let count = prop_oneof![
        any::<i32>().prop_map(Value::from),
        any::<i64>().prop_map(|count| json!(count.to_string()))
    ];
    let seconds = -62_135_596_800..=253_402_300_799_i64;
    let seconds = prop_oneof![Just(*seconds.start()), Just(*seconds.end()), seconds];
    let added = (seconds, 0..1_000_000).prop_map(|(seconds, micros)| {
        json!(prost_types::Timestamp { seconds, nanos: micros * 1_000 }.to_string())
    });
    let data = vec(any::<u8>(), 0..5).prop_map(|bytes| json!(STANDARD.encode(bytes)));
    let others = [
        text(0).prop_map(Value::from).boxed(),
        price.boxed(),
        count.boxed(),
        vec(text(0), 0..3).prop_map(Value::from).boxed(),
        added.boxed(),
        any::<bool>().prop_map(Value::from).boxed(),
        prop_oneof![data, Just(json!("0x12"))].boxed(),
        select(vec![json!("DARK"), json!(7), json!(-7)]).boxed(),
        text(0).prop_map(Value::from).boxed(),
        any::<i32>().prop_map(Value::from).boxed(),
        text(0).prop_map(Value::from).boxed(),
        text(0).prop_map(|text| json!({"a": [text, null, 1.5]})).boxed(),
    ];
    let mut values = vec![text(1).prop_map(Value::from).boxed()];
    values.extend(others.map(|value| prop_oneof![1 => Just(Value::Null), 4 => value].boxed()));
    values
}

/// A view has a column for each field of a nested message.
fn member<'a>(column: &'a str, value: &Value) -> (&'a str, Value) {
    match column.split_once('_') {
        None => (column, value.clone()),
        Some((outer, _)) if value.is_null() => (outer, Value::Null),
        Some(("wait", _)) => ("wait", json!(format!("{value}s"))),
        Some((outer, inner)) => (outer, json!({inner: value})),
    }
}

#[test]
fn all_columns_of_a_view_need_no_option() {
    let file = r#"{"entity_id":"x","id":"a","wait_seconds":-1,"wait_nanos":-500000000,"buyer_number":0,"seller_number":null}"#;
    items(file, &[]).has(&[json!({"id": "a", "wait": "-1.5s", "buyer": {}})]);
    items("entity_id,name\na,A\n", &[]).is_refused("--column COLUMN=id");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn whatever_stead_exports_it_imports_unchanged(rows in vec(row(), 1..8), width in 1..20_usize) {
        let columns: Vec<_> = COLUMNS.iter().take(width).map(|(name, kind)| (name.to_string(), *kind)).collect();
        let request = |row: &Vec<Value>| columns.iter().zip(row).map(|((name, _), value)| member(name, value)).collect();
        let requests: Vec<Value> = rows.iter().map(request).collect();
        let rows = rows.iter().map(|row| row.iter().map(Value::to_string).collect()).collect();
        let page = AdHocPage { rows, next_page_token: None };
        for file in [page.csv(&columns, true), page.json_lines(&columns)] {
            items(&file, &[]).has(&requests);
            items(&file.repeat(2), &[]).has(&[&requests[..], &requests].concat());
        }
    }
}

#[test]
fn texts_and_nulls_of_databases_load_as_meant_also_from_the_rejected_lines() {
    let requests = [
        json!({"id": "a", "name": " x\ty\r\nz\\n \"q\""}),
        json!({"id": "Total"}),
        json!({"id": "'98", "name": ""}),
        json!({"id": " #N/A", "name": "\"q\"\\"}),
    ];
    let postgres_csv =
        "id,name\na,\" x\ty\r\nz\\n \"\"q\"\"\"\nTotal,\n'98,\"\"\n #N/A,\"\"\"q\"\"\\\"\n";
    let postgres_text =
        "id\tname\na\t x\\ty\\r\\nz\\\\n \"q\"\nTotal\t\\N\n'98\t\n #N/A\t\"q\"\\\\\n";
    let outfile = postgres_text.replace(r"\ty\r\n", "\\\ty\r\\\n");
    let batch = postgres_text.replace(r"\r", "\r").replace(r"\N", "NULL");
    let enclosed = "id,name\n\"a\",\" x\ty\r\\\nz\\\\n \\\"q\\\"\"\n\"Total\",\\N\n\"'98\",\"\"\n\" #N/A\",\"\\\"q\\\"\\\\\"\n";
    for (file, options) in [
        (postgres_csv, &["--exact"][..]),
        (postgres_text, &["--exact=text"]),
        (postgres_text, &["--exact", "--null", r"\N"]),
        (&outfile, &["--exact=text"]),
        (&batch, &["--exact=text", "--null", "NULL"]),
        (enclosed, &["--exact=text"]),
    ] {
        items(file, &[]).is_refused("--exact");
        let read = items(file, options);
        read.has(&requests);
        items(&read.rejected, options).has(&requests);
    }
    let copied = requests.each_ref().map(Value::to_string).join("\n").replace('\\', r"\\");
    items(&copied, &[]).is_refused("--exact=text");
    items(&copied, &["--exact=text"]).has(&requests);
}

#[test]
fn the_types_of_databases_fill_their_fields_from_csv_and_json() {
    for (column, cell, meant) in [
        ("tags", "{}", json!([])),
        (
            "tags",
            r#"{green,"a,b","NULL","q\"\\",""}"#,
            json!(["green", "a,b", "NULL", "q\"\\", ""]),
        ),
        ("sizes", "{1,9007199254740993}", json!([1, "9007199254740993"])),
        ("data", r"\x00ff10", json!("AP8Q")),
        ("sold", "t", json!(true)),
        ("price", "-Infinity", json!("-Infinity")),
        ("added", "2024-01-31 14:30:00.5+01", json!("2024-01-31T13:30:00.5Z")),
        ("added", "1850-01-01 00:53:28+00:53:28", json!("1850-01-01T00:00:00Z")),
        ("added", "9999-12-31 23:59:59+00", json!("9999-12-31T23:59:59Z")),
        ("wait", "1 day -02:00:00.5", json!("79199.5s")),
    ] {
        let csv = format!("id,{column}\na,\"{}\"\n", cell.replace('"', "\"\""));
        for file in [csv, json!({"id": "a", column: cell}).to_string()] {
            items(&file, &[]).has(&[json!({"id": "a", column: meant})]);
        }
    }
    for (column, cell) in [
        ("tags", "{a,NULL}"),
        ("tags", "{{a},{b}}"),
        ("data", r"\x0"),
        ("added", "infinity"),
        ("added", "0000-00-00 00:00:00"),
        ("added", "0044-03-15 00:00:00+00 BC"),
        ("wait", "1 mon"),
    ] {
        items(&format!("id;{column}\na;{cell}\n"), &["--exact"]).rejects(column);
    }
}
