//! All databases give the same answers to generated queries over generated rows, in pages of any size.

use serde_json::json;

use super::*;

const SOURCE: &str = r#"
    enum Colour { NONE = 0; RED = 1; BLUE = -2; }
    message Part { sint64 small = 1; optional string text = 2; }
    message Row {
        int64 small = 1; optional int32 maybe = 2; uint64 wide = 3; optional double real = 4; float half = 5;
        string text = 6; optional string other = 7; bytes raw = 8; google.protobuf.Timestamp at = 9; optional bool flag = 10;
        Colour colour = 11; repeated Part parts = 12 [(stead.child_table) = REPLACE];
    }
    message Words { string words = 1; }
    service Things {
        option (stead.table) = {row: "Row"};
        rpc Search(Words) returns (Row) { option (stead.query) = "SELECT * FROM things WHERE matches(text, other, :words)"; }
    }
"#;
const INTEGERS: [&str; 9] = [
    "0",
    "1",
    "-1",
    "7",
    "9007199254740993",
    "9223372036854775807",
    "-9223372036854775808",
    "9223372036854775808",
    "18446744073709551615",
];
const TIMES: [&str; 9] = [
    "0001-01-02T00:00:00Z",
    "1969-12-31T23:59:59.999999999Z",
    "1970-01-01T00:00:00Z",
    "2018-11-04T03:30:00Z",
    "2021-03-28T01:00:00Z",
    "2021-10-31T00:30:00.000001Z",
    "2021-10-31T01:30:00Z",
    "2021-11-07T05:30:00Z",
    "9999-12-29T23:59:59Z",
];
/// With days that lack midnight or have it twice, and with offsets that are no whole hours.
const ZONES: [&str; 6] = [
    "UTC",
    "Europe/Berlin",
    "America/Sao_Paulo",
    "America/Havana",
    "Asia/Kathmandu",
    "Australia/Lord_Howe",
];

pub(super) struct Dice(pub u64);

impl Dice {
    pub fn below(&mut self, bound: usize) -> usize {
        self.0 += 1;
        xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes()) as usize % bound
    }

    pub fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    fn text(&mut self) -> String {
        let long = "é".repeat(511) + self.pick(&["", "a", "ab", "aéa", "aéb", "ab c"]);
        self.pick(&[
            "", "a", "A", "a b", "ab", "B", "ä", "e1", "e2", "10", "9", "a\0", "a\u{1}",
            "\u{ffff}", "😀", "NaN", &long, &long,
        ])
        .into()
    }

    fn or_null(&mut self, value: Json) -> Json {
        if self.below(4) == 0 { Json::Null } else { value }
    }

    fn row(&mut self) -> Json {
        let small = |dice: &mut Self| dice.pick(&INTEGERS[..7]);
        let parts: Vec<Json> = (0..self.below(3))
            .map(|_| json!({"small": small(self), "text": self.text()}))
            .collect();
        // Their sums are exact in any order.
        let real = |dice: &mut Self| {
            dice.pick(&[
                json!(0.0),
                json!(-0.0),
                json!(0.5),
                json!(-2.25),
                json!(7),
                json!("NaN"),
                json!("Infinity"),
                json!("-Infinity"),
            ])
        };
        let optional = [
            json!(self.pick(&[0, 1, -1])),
            real(self),
            json!(self.text()),
            json!(self.pick(&TIMES)),
            json!(self.below(2) == 0),
        ];
        let [maybe, real_or_null, other, at, flag] = optional.map(|it| self.or_null(it));
        json!({
            "small": small(self), "wide": self.pick(&["0", "7", INTEGERS[5], INTEGERS[7], INTEGERS[8]]), "half": real(self),
            "text": self.text(), "raw": self.pick(&["", "AA==", "AAA=", "/w==", &"AAAA".repeat(342), &("AAAA".repeat(342) + "/w==")]),
            "maybe": maybe, "real": real_or_null, "other": other, "at": at, "flag": flag, "colour": self.pick(&[0, 1, -2, 9]), "parts": parts,
        })
    }

    fn number(&mut self, of: &str) -> String {
        let column = format!("{of}.{}", self.pick(&["small", "maybe", "wide", "real", "half"]));
        match self.below(8) {
            0 => format!("coalesce({column}, {})", self.pick(&["3", "0.5"])),
            // SQLite refuses an integer below 64 bits.
            1 => match (self.pick(&["wide", "real", "maybe"]), self.pick(&["+", "-", "/"])) {
                ("wide", "/") => format!("{of}.wide / ({of}.maybe + 1)"),
                (one, operator) => format!("{of}.{one} {operator} {of}.maybe"),
            },
            2 => format!("{of}.{} * 3", self.pick(&["wide", "half"])),
            _ => column,
        }
    }

    fn term(&mut self, of: &str) -> String {
        match self.below(6) {
            0 | 1 => self.number(of),
            2 => {
                let unit = self
                    .pick(&["second", "minute", "hour", "day", "week", "month", "quarter", "year"]);
                format!("date_trunc('{unit}', {of}.at, '{}')", self.pick(&ZONES))
            }
            _ => format!("{of}.{}", self.pick(&["text", "other", "raw", "at", "flag", "colour"])),
        }
    }

    fn condition(&mut self, of: &str, depth: usize) -> String {
        let (sign, text) = (
            self.pick(&["=", "<>", "<", "<=", ">", ">="]),
            format!("{of}.{}", self.pick(&["text", "other"])),
        );
        match self.below(if depth == 0 { 11 } else { 15 }) {
            0 => format!("{} {sign} {}", self.number(of), self.pick(&INTEGERS)),
            1 => format!("{} {sign} {of}.{} + 0", self.number(of), self.pick(&["wide", "real"])),
            2 => format!("{text} {sign} '{}'", self.text()),
            3 => format!("{text} IN ('{}', '{}')", self.text(), self.text()),
            4 => format!("starts_with({text}, '{}')", self.text()),
            5 => format!("{of}.{} IS NULL", self.pick(&["maybe", "real", "other", "at", "flag"])),
            6 => format!("{of}.at {sign} '{}'", self.pick(&TIMES)),
            7 => format!("{of}.text {sign} {of}.other"),
            8 => format!("{of}.wide NOT IN ({}, {})", self.pick(&INTEGERS), self.pick(&INTEGERS)),
            9 => {
                format!("matches({of}.text, {of}.other, '{}')", self.pick(&["a", "b a", "e*", "c"]))
            }
            10 => format!("{of}.flag OR {of}.colour {sign} 'RED'"),
            11 => format!("NOT ({})", self.condition(of, depth - 1)),
            _ => format!(
                "({}) {} ({})",
                self.condition(of, depth - 1),
                self.pick(&["AND", "OR", "OR"]),
                self.condition(of, depth - 1)
            ),
        }
    }

    fn query(&mut self) -> String {
        let (from, of) = match self.below(8) {
            0 => ("things a LEFT JOIN things b ON b.entity_id = a.other", "b"),
            1 => ("things a JOIN things b ON b.text = a.other AND b.maybe = 1", "b"),
            2 => (
                "things_parts p JOIN things a ON a.entity_id = p.entity_id AND p.small <= a.small",
                "a",
            ),
            _ => ("things a", "a"),
        };
        let (filter, keys) = (self.condition(of, 2), [self.term(of), self.term("a")]);
        let [one, other] = [(); 2].map(|()| self.pick(&["", " DESC"]));
        let limit = self.pick(&["", "", " LIMIT 11"]);
        if self.below(3) > 0 {
            let shown = format!("a.entity_id, {}, {}", keys[0], self.term(of));
            return format!(
                "SELECT {shown} FROM {from} WHERE {filter} ORDER BY {}{one}, {}{other}{limit}",
                keys[0], keys[1]
            );
        }
        let total = match self.below(6) {
            0 => format!("sum({of}.{})", self.pick(&["wide", "maybe", "real", "half"])),
            1 => format!("avg({of}.{})", self.pick(&["wide", "small", "maybe", "real"])),
            2 => format!(
                "{}({of}.{})",
                self.pick(&["min", "max"]),
                self.pick(&["text", "other", "at", "wide", "real", "colour"])
            ),
            3 => format!("count(DISTINCT {})", self.term(of)),
            _ => format!("count(*) FILTER (WHERE {of}.flag)"),
        };
        match self.below(5) {
            0 => format!("SELECT {total}, count(*) FROM {from} WHERE {filter}"),
            1 => format!(
                "SELECT DISTINCT {}, {} FROM {from} WHERE {filter} ORDER BY 2{one}",
                keys[0], keys[1]
            ),
            _ => format!(
                "SELECT {} AS k, {total} AS t FROM {from} WHERE {filter} GROUP BY k HAVING count(*) > 1 ORDER BY t{one}{limit}",
                keys[0]
            ),
        }
    }
}

#[tokio::test]
async fn all_databases_agree_on_generated_queries_in_pages_of_any_size() {
    let seed = std::env::var("STEAD_TEST_SEED").map_or(1, |it| it.parse::<u64>().unwrap());
    let mut dice = Dice(seed << 32);
    Server::shared()
        .sql("postgres", "CREATE DATABASE agree ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0");
    let [sqlite, postgres] = TestDatabase::both();
    let mut all = Vec::new();
    for test in [&sqlite, &postgres, &TestDatabase::postgres(Server::shared().url("agree"))] {
        all.push(TestViews::create(&test.database, SOURCE).await);
    }
    let ids: Vec<String> = (0..40)
        .map(|number| format!("e{number}"))
        .chain(["a".into(), "ä".into(), "a\0".into()])
        .collect();
    for _ in 0..2 {
        let rows: Vec<(&str, Json)> = ids.iter().map(|id| (id.as_str(), dice.row())).collect();
        for views in &all {
            views.put(0, &rows).await;
        }
    }
    let mut with_rows = 0;
    for _ in 0..300 {
        let (text, size) = (dice.query(), 3 + dice.below(12));
        let expected = all[0].paged(&text, limits::LIST_PAGE_MAX).await;
        let expected = expected.unwrap_or_else(|status| panic!("seed {seed}: {text}: {status:?}"));
        with_rows += usize::from(expected.len() > 1);
        for (at, views) in all.iter().enumerate() {
            assert_eq!(
                views.paged(&text, size).await.as_ref(),
                Ok(&expected),
                "seed {seed}, database {at}: {text}"
            );
        }
    }
    assert!(with_rows > 150, "only {with_rows} queries have found rows");
}

#[tokio::test]
async fn null_is_the_least_value_and_nan_the_greatest() {
    for test in TestDatabase::both() {
        let views = TestViews::create(&test.database, SOURCE).await;
        let rows = [
            ("a", json!({"real": "NaN", "wide": u64::MAX, "text": "a"})),
            ("b", json!({"wide": 9, "text": "B"})),
            ("c", json!({"real": -0.0, "wide": 1u64 << 63, "text": "ä"})),
            ("d", json!({"real": "Infinity", "wide": 10, "text": "a\0"})),
        ];
        views.put(0, &rows).await;
        assert_eq!(
            views.rows("SELECT real FROM things ORDER BY real").await,
            r#"[null] [0.0] ["Infinity"] ["NaN"]"#
        );
        assert_eq!(
            views.rows("SELECT text FROM things ORDER BY text").await,
            r#"["B"] ["a"] ["a\u0000"] ["ä"]"#
        );
        assert_eq!(
            views.rows("SELECT entity_id FROM things WHERE wide > 9 ORDER BY wide DESC").await,
            r#"["a"] ["c"] ["d"]"#
        );
        let totals = "SELECT sum(wide), sum(real), count(real), sum(wide / 0), max(-7 / 2 + small) FROM things";
        assert_eq!(views.rows(totals).await, r#"["27670116110564327442","NaN",3,null,-3]"#);
    }
}
