//! Generated queries give the answers that PostgreSQL gives to the same text over a plain table.

use serde_json::json;
use sqlx::postgres::PgConnectOptions;
use stead_query::SqlDecimal;

use super::agreement::Dice;
use super::*;

const SOURCE: &str = r#"
    message Row {
        int64 big = 1; optional int32 small = 2; optional double share = 3; string title = 4; optional string other = 5;
        google.protobuf.Timestamp ends = 6; optional bool flag = 7;
    }
    service Things { option (stead.table) = {row: "Row"}; }
"#;
const TABLE: &str = "CREATE TABLE things (entity_id text PRIMARY KEY, big bigint, small integer, share float8, \
    title text, other text, ends timestamptz, flag boolean)";
const QUERIES: usize = 120;
/// Pairs of columns that the parser's library, or the database of time zones, would read in another way.
const EASILY_MISREAD: [&str; 4] = [
    "small ISNULL, other notnull",
    "small + 1 ISNULL, NOT small = 1 NOTNULL",
    "date_trunc('day', ends, 'CET'), date_trunc('day', ends, 'eet')",
    "date_trunc('day', ends, 'WET'), date_trunc('day', ends, 'EST')",
];

/// A line has a name and some of its forms, in which backticks enclose further names. Each query has three columns and a
/// complete order that places its nulls. No divisor is zero, because PostgreSQL would fail.
const GRAMMAR: &str = r#"
row: {"big": `big`, "small": `small`, "share": `share`, "title": "`word`", "other": `other`, "ends": `ends`, "flag": `flag`}
big: 0 | 1 | -7 | 25 | 100 | 9999 | 123456
small: null | 0 | 1 | -1 | 5 | 15
share: null | 0 | 0.5 | 2.5 | -3.25 | 7
word: a | Ab | ab | B | Äß | äß | İ | ǅς | e1 | e2
other: null | "`word`" | "`word`"
ends: null | "2024-01-31T12:00:00Z" | "2024-02-29T00:00:00Z" | "2023-03-31T23:59:59Z" | "1999-12-31T00:30:00Z"
flag: null | true | false

query: SELECT `key`, `key`, a.entity_id FROM things a WHERE `filter` ORDER BY 1 `order`, 2 `order`, 3 `page`
query: SELECT `key`, a.entity_id, count(*) OVER () FROM things a WHERE `filter` ORDER BY 1 `order`, 2 `page`
query: SELECT `key`, `joined`, a.entity_id FROM things a LEFT JOIN things j ON j.entity_id = a.other ORDER BY 2 `order`, 3 `page`
query: SELECT `key`, `total`, count(*) OVER () FROM things a WHERE `filter` GROUP BY 1 `having` ORDER BY 2 `order`, 1 `order`
query: SELECT `total`, `total`, `total` FROM things a WHERE `filter`
query: SELECT DISTINCT `key`, `key`, a.flag FROM things a ORDER BY 1 `order`, 2 `order`, 3 `order` `page`
order: NULLS FIRST | NULLS LAST | DESC NULLS FIRST | DESC NULLS LAST
page: LIMIT 99 | OFFSET 3 | LIMIT 9 OFFSET 2 | LIMIT 12 OFFSET 0
having: HAVING count(*) > 0 | HAVING avg(a.big) > 0.5 OR count(*) = 1
filter: TRUE | `truth` | a.flag OR `truth` | NOT (`truth`)
key: `exact` | `exact` | `double` | `text` | `time` | (`truth`)
joined: j.big * 1.5 | lower(j.title) | j.entity_id IS NULL | j.title = a.other | a.title <> j.entity_id

total: count(*) | sum(`exact`) | avg(`exact`) | round(avg(a.big), 2) | min(`text`) | max(`exact`) | max(`time`)
total: sum(`integer`) / (count(*) + 2) | round(sum(a.big)) | avg(a.share) | count(DISTINCT `key`) | sum(a.small) FILTER (WHERE `truth`)
integer: a.big | a.small | coalesce(a.small, 3) | (a.big - a.small) | a.small * 3 | a.big / 2 | -a.small
decimal: 0.07 | 1.1 | 1.15 | -2.50 | 3. | 1e2 | 0.0003
exact: a.big | a.small | a.big * 0.07 | `integer` | (`exact` + `decimal`) | `exact` * `decimal` | `exact` / `decimal`
exact: `decimal` / (a.big + 0.5) | a.big / 10000000000000000000 | round(`exact`, `digits`) | round(`integer` * 0.5)
exact: coalesce(`exact`, `decimal`) | CASE WHEN `truth` THEN `exact` ELSE `integer` END | CASE a.small WHEN 1 THEN `decimal` WHEN 5 THEN 2 END
digits: 0 | 1 | 2 | -1
double: a.share | round(a.big) | round(`double`) | `double` * `decimal` | (`double` - `exact`) | CASE WHEN `truth` THEN `double` ELSE `exact` END
text: a.title | a.other | lower(`text`) | upper(`text`) | coalesce(a.other, lower('`word`')) | CASE WHEN `truth` THEN `text` ELSE '`word`' END
time: a.ends | coalesce(a.ends, DATE '2100-01-31') | `time` + INTERVAL '`span`' | `time` - INTERVAL '`span`' | date_trunc('month', `time`)
span: 1 month | 1 year | 13 months | 1 month 1 day | -1 year 36 hours | 2 weeks
sign: = | <> | < | <= | > | >=
truth: a.flag | a.small > 0 | `exact` `sign` `exact` | `exact` `sign` 7 | `double` `sign` `exact` | `text` `sign` `text`
truth: `time` `sign` '2024-02-29' | `exact` BETWEEN -1 AND 110 | `exact` NOT IN (1, 7.0, 110) | `text` IN ('ab', 'ÄSS', 'äß')
truth: `text` LIKE 'a%' | `text` NOT LIKE 'Ä%' | `nullable` IS NULL | `nullable` IS NOT NULL | a.flag = (`truth`)
truth: NOT (`truth`) | (`truth` AND `truth`) | (`truth` OR `truth`) | `exists` | NOT `exists`
nullable: a.small | a.other | a.ends | a.share > 1 | lower(a.other)
exists: EXISTS (SELECT 1 FROM things b WHERE b.entity_id = a.other) | EXISTS (SELECT * FROM things b WHERE b.small > `exact`)
exists: EXISTS (SELECT 1 FROM things b WHERE lower(b.title) = a.other AND b.flag AND `truth`)
"#;

/// At the depth 0, it takes a form without further names if there is one.
fn generated(dice: &mut Dice, name: &str, depth: usize) -> String {
    let lines = GRAMMAR.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    let mut forms: Vec<&str> = lines.flat_map(|line| line.split(" | ")).collect();
    if depth == 0 && forms.iter().any(|form| !form.contains('`')) {
        forms.retain(|form| !form.contains('`'));
    }
    let mut text = String::new();
    for (at, part) in dice.pick(&forms).split('`').enumerate() {
        match at % 2 {
            0 => text.push_str(part),
            _ => text.push_str(&generated(dice, part, depth.saturating_sub(1))),
        }
    }
    text
}

/// The cells of an array of JSON, with one spelling for each number and time.
fn cells(row: &str) -> Vec<String> {
    let cell = |text: &str| {
        let text = text.trim_matches([' ', '"', '[', ']']);
        match SqlDecimal::parse(text).and_then(|it| it.rounded(200)) {
            Some(number) => number.to_string().trim_end_matches('0').to_owned(),
            None => text.replace("+00:00", "Z"),
        }
    };
    row.split(',').map(cell).collect()
}

#[tokio::test]
async fn generated_queries_have_the_answers_of_postgresql() {
    let seed = std::env::var("STEAD_TEST_SEED").map_or(1, |it| it.parse::<u64>().unwrap());
    let mut dice = Dice(seed << 32);
    let database = |name: &str, settings: &str| {
        let create = format!("CREATE DATABASE {name} {settings} TEMPLATE template0");
        Server::shared().sql("postgres", &create);
        Server::shared().url(name)
    };
    // It orders text by its bytes, and knows the case of all letters.
    let plain: PgConnectOptions = database("plain", "LC_CTYPE 'C.UTF-8'").parse().unwrap();
    let mut plain = plain.connect().await.unwrap();
    let [sqlite, postgres] = TestDatabase::both();
    let latin = TestDatabase::postgres(database("plain_latin", "ENCODING 'LATIN1' LOCALE 'C'"));

    let ids: Vec<String> = (0..24).map(|number| format!("e{number}")).collect();
    let (mut rows, mut records) = (Vec::new(), Vec::new());
    for id in &ids {
        let mut row: Json = serde_json::from_str(&generated(&mut dice, "row", 9)).unwrap();
        rows.push((id.as_str(), row.clone()));
        row["entity_id"] = json!(id);
        records.push(row);
    }
    let records = Json::Array(records);
    let fill = format!(
        "{TABLE}; INSERT INTO things SELECT * FROM json_populate_recordset(NULL::things, '{records}')"
    );
    plain.execute(AssertSqlSafe(fill)).await.unwrap();
    let mut all = Vec::new();
    for test in [&sqlite, &postgres, &latin] {
        let views = TestViews::create(&test.database, SOURCE).await;
        views.put(0, &rows).await;
        all.push(views);
    }

    let mut texts: Vec<String> = (0..QUERIES).map(|_| generated(&mut dice, "query", 4)).collect();
    texts.retain(|text| AdHocQuery::new(text, &all[0].views, 0, "").is_ok());
    for columns in EASILY_MISREAD {
        texts.push(format!("SELECT {columns}, entity_id FROM things ORDER BY 3"));
    }
    let mut compared = 0;
    for text in texts {
        let size = 5 + dice.below(20);
        let as_json = format!("SELECT json_build_array(x, y, z)::text FROM ({text}) q (x, y, z)");
        let found = plain.fetch_all(AssertSqlSafe(as_json)).await;
        let found = found.unwrap_or_else(|error| panic!("seed {seed}: {text}: {error}"));
        let expected: Vec<_> = found.iter().map(|row| cells(&row.get::<String, _>(0))).collect();
        for (at, views) in all.iter().enumerate() {
            let place = format!("seed {seed}, database {at}: {text}");
            let rows = views.paged(&text, size).await;
            let rows = rows.unwrap_or_else(|status| panic!("{place}: {status:?}"));
            assert_eq!(rows.iter().map(|row| cells(row)).collect::<Vec<_>>(), expected, "{place}");
        }
        compared += usize::from(!expected.is_empty());
    }
    assert!(compared > QUERIES * 2 / 3, "only {compared} queries were accepted and found rows");
}
