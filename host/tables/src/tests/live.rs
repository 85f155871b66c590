//! A live query is woken by every change of its answer, and by no change of another tenant.

use serde_json::json;
use stead_journal::{RowWatch, ViewNotice, ViewWatchers};
use stead_query::{PageRead, SqlValue};

use super::agreement::Dice;
use super::*;

const MESSAGES: &str = r#"
    message Note { string author = 1; }
    message Issue {
        string org = 1; optional string owner = 2; int32 state = 3; uint64 size = 4; double weight = 5;
        repeated string labels = 6 [(stead.child_table) = REPLACE];
        repeated Note notes = 7 [(stead.child_table) = APPEND];
    }
    message Member { string org = 1; string name = 2; }
    message Asked { string text = 1; }
    message Found { string id = 1; int64 number = 2; }
    message All { repeated Found all = 1; }
    service Members { option (stead.table) = {row: "Member"}; }
"#;

/// What follows `FROM issues i`. Every table of these has a key.
const KEYED: [&str; 16] = [
    "WHERE i.org = :text",
    "WHERE :text = i.entity_id",
    "WHERE i.org = lower(:text) AND i.state IN (0, 1) AND i.size = 1 AND i.weight = 1",
    "WHERE i.org = :text OR i.owner = caller()",
    "WHERE i.org IN (claims('orgs')) AND (:text = '' OR i.owner = :text)",
    "WHERE i.org = :text AND i.state = 1.0 AND i.state = i.size",
    "JOIN issues_labels l ON l.entity_id = i.entity_id WHERE i.org = :text AND l.value = 'a'",
    "JOIN issues_labels l ON l.entity_id = i.entity_id WHERE l.value = :text",
    "LEFT JOIN issues_notes n ON n.entity_id = i.entity_id WHERE i.org = :text",
    "JOIN members m ON m.org = i.org WHERE m.org = :text",
    "JOIN members m ON m.entity_id = i.owner WHERE i.owner = :text",
    "LEFT JOIN members m ON m.org = i.org WHERE i.org = :text AND (m.name = 'a' OR m.name IS NULL)",
    "LEFT JOIN members m ON m.org = i.org LEFT JOIN issues o ON o.org = m.org WHERE i.org = :text",
    "WHERE i.org = :text AND EXISTS (SELECT 1 FROM members m WHERE m.org = i.org AND m.name = caller())",
    "WHERE i.org = :text AND NOT EXISTS (SELECT 1 FROM members m WHERE m.org = i.org AND m.name = 'b')",
    "WHERE EXISTS (SELECT 1 FROM members m WHERE m.org = i.org AND m.org = :text)",
];

/// Each has an equality that does not hold for all rows that matter.
const UNKEYED: [&str; 10] = [
    "WHERE NOT (i.org = :text)",
    "WHERE i.org = :text OR i.state > 1",
    "WHERE :text = '' OR i.org = :text",
    "WHERE lower(i.org) = :text",
    "LEFT JOIN members m ON m.org = i.org AND i.org = :text",
    "LEFT JOIN issues_labels l ON l.entity_id = i.entity_id AND l.value = :text",
    "JOIN members m ON m.entity_id = i.entity_id WHERE i.org = :text",
    "JOIN issues_notes n ON n.entity_id = i.entity_id WHERE n.author = :text",
    "JOIN issues o ON o.entity_id = i.owner WHERE i.org = :text",
    "WHERE NOT EXISTS (SELECT 1 FROM members m WHERE m.org = i.org AND m.org = :text)",
];

struct LiveRead {
    name: String,
    read: PageRead,
    watches: Vec<RowWatch>,
}

fn source(queries: &[&str]) -> String {
    let mut methods = String::new();
    for (number, rest) in queries.iter().enumerate() {
        let query = format!("SELECT i.entity_id AS id, i.state AS number FROM issues i {rest}");
        methods += &format!(
            "rpc Q{number}(Asked) returns (stream All) {{ option (stead.query) = \"{query}\"; }}"
        );
    }
    format!("{MESSAGES} service Issues {{ option (stead.table) = {{row: \"Issue\"}}; {methods} }}")
}

impl TestViews {
    fn read(&self, method: &QueryMethod, text: &str) -> PageRead {
        let request =
            encoded(&self.pool.get_message_by_name("Asked").unwrap(), &json!({"text": text}));
        let claims = [("sub", "a"), ("orgs", "a"), ("orgs", "b")]
            .map(|(name, value)| (format!("stead-claim-{name}"), value.to_owned()));
        method.read(method.decode(&request).unwrap(), &claims, None).unwrap()
    }

    fn follow(&self, watchers: &ViewWatchers, texts: &[&str]) -> Vec<LiveRead> {
        let mut all = Vec::new();
        for (name, method) in self.methods() {
            for text in texts {
                let read = self.read(&method, text);
                let mut watches = Vec::new();
                for (source, id) in self.ids(read.query().services()).into_iter().enumerate() {
                    let table = self.tables.iter().find(|table| table.id == id).unwrap();
                    for key in read.live_keys(source, &table.layout) {
                        watches.push(watchers.view(&table.group).rows(key.table, &key.cells));
                    }
                }
                all.push(LiveRead { name: format!("{name} of {text:.9}"), read, watches });
            }
        }
        all
    }

    async fn announce(&self, watchers: &ViewWatchers, view: usize, writes: &[RowWrite]) {
        self.store(view, self.next_step(view).await, writes).await.unwrap();
        let table = &self.tables[view];
        let rows = RowWrite::changed_rows(writes, &table.layout, &self.views[view].row);
        watchers.announce(&table.group, ViewNotice { rows, ..ViewNotice::default() });
    }

    async fn answer(&self, read: &PageRead) -> Vec<Vec<SqlValue>> {
        let ids = self.ids(read.query().services());
        self.database.query(ReadKind::Query, read, &ids).await.unwrap().rows
    }
}

impl LiveRead {
    fn is_woken(&mut self) -> bool {
        let mut is_woken = false;
        for watch in &mut self.watches {
            is_woken |= watch.take_changes();
        }
        is_woken
    }
}

/// Of a member for view 0, and otherwise of an issue.
fn row(dice: &mut Dice, view: usize, texts: &[&str]) -> Json {
    if dice.below(6) == 0 {
        return Json::Null;
    }
    if view == 0 {
        return json!({"org": dice.pick(texts), "name": dice.pick(texts)});
    }
    let labels: Vec<_> = (0..dice.below(3)).map(|_| dice.pick(texts)).collect();
    let notes: Vec<_> = (0..dice.below(2)).map(|_| json!({"author": dice.pick(texts)})).collect();
    let owner = (dice.below(4) > 0).then(|| dice.pick(texts));
    json!({
        "org": dice.pick(texts), "owner": owner, "state": dice.below(3), "size": dice.below(2),
        "weight": dice.below(2), "labels": labels, "notes": notes,
    })
}

/// All databases give the same answers, so one of them is enough here.
#[tokio::test]
async fn no_change_of_an_answer_is_missed() {
    let seed = std::env::var("STEAD_TEST_SEED").map_or(1, |seed| seed.parse::<u64>().unwrap());
    let mut dice = Dice(seed << 32);
    let test = TestDatabase::sqlite();
    let views = TestViews::create(&test.database, &source(&[&KEYED[..], &UNKEYED].concat())).await;
    let long = "a".to_owned() + &"é".repeat(600);
    let watchers = ViewWatchers::default();
    let mut reads = views.follow(&watchers, &["", "a", &long]);
    let mut answers = vec![Vec::new(); reads.len()];
    let mut changes = 0;
    for step in 0..120 {
        let view = dice.pick(&[0, 1, 1]);
        let id = dice.pick(&["a", "b", "c"]);
        let mut writes = views
            .writes(view, &[(id, row(&mut dice, view, &["", "a", "a", "A", "b", &long]))])
            .await;
        if dice.below(20) == 0 {
            writes = vec![RowWrite::deletion(id.into())];
        }
        views.announce(&watchers, view, &writes).await;
        for (live, before) in reads.iter_mut().zip(&mut answers) {
            let now = views.answer(&live.read).await;
            assert!(live.is_woken() || now == *before, "seed {seed}, step {step}: {}", live.name);
            changes += usize::from(now != *before);
            *before = now;
        }
    }
    assert!(changes > 500, "seed {seed}: only {changes} answers changed");
}

#[tokio::test]
async fn the_rows_of_other_tenants_wake_no_keyed_query() {
    let test = TestDatabase::sqlite();
    let views = TestViews::create(&test.database, &source(&KEYED)).await;
    let watchers = ViewWatchers::default();
    let mut reads = views.follow(&watchers, &["a"]);
    let mut dice = Dice(0);
    for view in [0, 1].repeat(30) {
        let writes = views.writes(view, &[("x", row(&mut dice, view, &["x", "y"]))]).await;
        views.announce(&watchers, view, &writes).await;
    }
    for live in &mut reads {
        assert!(!live.is_woken(), "{}", live.name);
    }
    for (queries, are_keyed) in [(&KEYED[..], true), (&UNKEYED, false)] {
        let methods = TestViews::describe(&test.database, &source(queries), 1).methods();
        for ((_, method), text) in methods.iter().zip(queries) {
            assert_eq!(method.query().unkeyed_tables().is_empty(), are_keyed, "{text}");
        }
    }
}

#[tokio::test]
async fn old_rows_answer_a_request_that_leaves_the_new_columns_out() {
    let queries = [
        "WHERE :text = '' OR i.title = :text",
        "WHERE :text = '' OR matches(i.org, :text)",
        "WHERE :text = '' OR EXISTS (SELECT 1 FROM issues_tags t WHERE t.entity_id = i.entity_id AND t.value = :text)",
        "ORDER BY CASE WHEN :text = 'a' THEN i.title ELSE i.org END",
        "ORDER BY CASE WHEN :text = '' THEN i.org ELSE i.title END",
    ];
    let fields = "message Issue { string title = 8; repeated string tags = 9 [(stead.child_table) = REPLACE];";
    for test in TestDatabase::both() {
        let old = TestViews::create(&test.database, &source(&[])).await;
        old.put(1, &[("a", json!({"org": "a"}))]).await;
        let new = TestViews::describe(
            &test.database,
            &source(&queries).replace("message Issue {", fields),
            1,
        );
        for (name, method) in new.methods() {
            let reads = ["", "a"].map(|text| new.read(&method, text));
            let can_read =
                reads.each_ref().map(|read| read.can_read("Issues", &old.tables[1].layout));
            assert_eq!(can_read, [true, false], "{name}");
            assert_eq!(old.answer(&reads[0]).await.len(), 1, "{name}");
        }
    }
}
