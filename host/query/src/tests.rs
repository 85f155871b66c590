//! What is refused, and what is said about indexes. The answers are tested with the databases, in `stead-tables`.

use std::path::Path;
use std::sync::Arc;

use prost_reflect::DescriptorPool;
use protox::file::{
    ChainFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver,
};

use crate::{QueryMethod, SqlDialect, TableIndex, ViewTables};

const SOURCE: &str = r#"syntax = "proto3"; import "stead/options.proto"; import "google/protobuf/timestamp.proto";
    enum Phase { OPEN = 0; SOLD = 1; }
    message Bid { string bidder = 1; int64 cents = 2; }
    message Lot {
        string title = 1; string seller = 2; Phase phase = 3; google.protobuf.Timestamp ends = 4; int64 cents = 5;
        repeated Bid bids = 6 [(stead.child_table) = APPEND]; repeated string tags = 7; string user = 8;
    }
    message Ask { optional string seller = 1; }
    message Nothing {}
    message Found { repeated Lot lots = 1; }
    message Total { int64 total = 1; }
    message Mixed { repeated Lot lots = 1; int64 total = 2; }
    message Best { string seller = 1; int64 cents = 2; }
    message Ranking { repeated Best sellers = 1; }
    message Paged { string page_token = 1; }
    service Lots {
        rpc List(Nothing) returns (Found); rpc Of(Ask) returns (Found); rpc Sum(Nothing) returns (Total);
        rpc Mix(Nothing) returns (Mixed); rpc Half(Paged) returns (Found); rpc Rank(Nothing) returns (Ranking);
    }"#;

struct InMemory;

impl FileResolver for InMemory {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        if name == "test.proto" {
            File::from_source(name, SOURCE)
        } else {
            Err(protox::Error::file_not_found(name))
        }
    }
}

fn declared(method: &str, text: &str) -> Result<QueryMethod, String> {
    static POOL: std::sync::LazyLock<DescriptorPool> = std::sync::LazyLock::new(|| {
        let mut resolver = ChainFileResolver::new();
        resolver.add(InMemory);
        resolver.add(GoogleFileResolver::new());
        resolver.add(IncludeFileResolver::new(
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto"),
        ));
        let mut compiler = protox::Compiler::with_file_resolver(resolver);
        compiler.include_imports(true).open_file("test.proto").unwrap();
        DescriptorPool::decode(&*compiler.encode_file_descriptor_set()).unwrap()
    });
    let service = POOL.get_service_by_name("Lots").unwrap();
    let view = ViewTables::of(&service, POOL.get_message_by_name("Lot").unwrap()).unwrap();
    QueryMethod::declared(
        &service.methods().find(|it| it.name() == method).unwrap(),
        text,
        &[Arc::new(view)],
    )
}

#[track_caller]
fn refused(method: &str, text: &str, expected: &str) {
    let fault = declared(method, text).expect_err(text);
    assert!(fault.contains(expected), "{text}: {fault}");
}

#[test]
fn only_the_tables_of_views_can_be_named() {
    for table in [
        "journal",
        "secret",
        "stead_table",
        "sqlite_master",
        "pg_catalog.pg_shadow",
        "main.lots",
        "\"lots; --\"",
    ] {
        refused("List", &format!("SELECT * FROM {table}"), "no view has a table");
    }
    for table in [
        "(SELECT 1) x",
        "generate_series(1, 9)",
        "lots TABLESAMPLE SYSTEM (1)",
        "lots l (a, b)",
        "lots WITH (NOLOCK)",
    ] {
        refused("List", &format!("SELECT * FROM {table}"), "take the name of a view's table");
    }
    refused("List", "SELECT * FROM lots_tags", "until Lot.tags has the option (stead.child_table)");
    refused("List", "SELECT * FROM lots WHERE pg_sleep(9) = 1", "has no function pg_sleep");
    refused("List", "SELECT * FROM lots WHERE message = 'x'", "no column message");
}

#[test]
fn what_the_subset_lacks_is_never_ignored() {
    for (text, expected) in [
        ("DELETE FROM lots", "begins with SELECT"),
        ("WITH x AS (SELECT 1) SELECT * FROM lots", "begins with SELECT"),
        ("SELECT * FROM lots; DROP TABLE lots", "line 1, column 21: a query is one statement"),
        ("SELECT * INTO copy FROM lots", "no `INTO copy`"),
        ("SELECT * FROM lots FOR UPDATE", "no `FOR UPDATE`"),
        ("SELECT * FROM lots FETCH FIRST 3 ROWS ONLY", "no `FETCH"),
        ("SELECT DISTINCT ON (seller) * FROM lots", "no `DISTINCT ON"),
        ("SELECT * FROM lots UNION SELECT * FROM lots", "one SELECT"),
        ("SELECT * FROM lots LIMIT 5 OFFSET 10001", "OFFSET takes a number from 0 to 10000"),
        ("SELECT * FROM lots WHERE EXISTS (SELECT count(*) FROM lots_bids)", "without aggregates"),
        ("SELECT * FROM lots WHERE EXISTS (SELECT 1 FROM lots OFFSET 1)", "or further clauses"),
        ("SELECT DISTINCT seller, count(*) OVER () FROM lots", "the rows before DISTINCT"),
        ("SELECT * FROM lots WHERE ends > now() - INTERVAL '1.5 months'", "in whole seconds"),
        ("SELECT * FROM lots WHERE round(round(cents), 2) = 1", "a double has no exact digits"),
        (
            "SELECT * FROM lots WHERE CASE WHEN cents > 1 THEN 1 ELSE title END = 1",
            "does not go with",
        ),
        ("SELECT * FROM lots, lots_bids", "JOIN .. ON"),
        (
            "SELECT a.* FROM lots a RIGHT JOIN lots b ON a.seller = b.seller",
            "only JOIN and LEFT JOIN",
        ),
        ("SELECT a.* FROM lots a JOIN lots b ON a.cents < b.cents", "equals one of a table before"),
        ("SELECT * FROM lots WHERE cents IN (SELECT cents FROM lots)", "for a subquery, use JOIN"),
        ("SELECT * FROM lots WHERE title LIKE '%a%'", "use starts_with"),
        ("SELECT * FROM lots ORDER BY count(*) OVER ()", "a call has no clauses"),
        ("SELECT * FROM lots ORDER BY title COLLATE \"de\"", "have no value like"),
    ] {
        refused("List", text, expected);
    }
}

#[test]
fn a_mistake_is_told_with_its_place() {
    for (text, expected) in [
        (
            "SELECT * FROM lots\n WHERE titel = 'x'",
            "line 2, column 8: there is no column titel in lots; did you mean title?",
        ),
        ("SELECT * FROM lots WHERE", "the query ends too early: expected an expression"),
        ("SELECT * FROM lots WHERE title = :x", "write a value instead of :x"),
        (
            "SELECT * FROM lots WHERE cents = 'x'",
            "column 26: in this comparison, integer does not go with text",
        ),
        ("SELECT * FROM lots WHERE phase = 'SOLT'", "Phase has no value SOLT; did you mean SOLD?"),
        ("SELECT * FROM lots WHERE title = \"x\"", "single quotes"),
        (
            "SELECT * FROM lots WHERE phase = SOLD",
            "a value of Phase is written in single quotes: 'SOLD'",
        ),
        ("SELECT * FROM lots WHERE title IN :all", "a list is in parentheses, as in IN (:ids)"),
        ("SELECT * FROM lots WHERE ends = NULL", "write IS NULL"),
        ("SELECT * FROM lots WHERE seller IS NULL", "seller is never null"),
        ("SELECT * FROM lots WHERE ends > '17.5.2030'", "is no time"),
        ("SELECT * FROM lots WHERE seller = $1", "written like :seller"),
        ("SELECT * FROM lots WHERE tags = 'x'", "(stead.child_table)"),
        ("SELECT * FROM lots WHERE bids > 0", "the table lots_bids"),
        ("SELECT * FROM lots WHERE count(*) > 1", "use HAVING"),
        (
            "SELECT * FROM lots ORDER BY date_trunc('day', ends, 'Europe/Berlim')",
            "no time zone like Europe/Berlin",
        ),
        (
            "SELECT l.* FROM lots l JOIN lots_bids b ON b.entity_id = l.entity_id WHERE cents > 1",
            "write l.cents or b.cents",
        ),
        ("SELECT * FROM lots LIMIT 1001", "at most 1000 rows"),
    ] {
        refused("List", text, expected);
    }
    refused("Of", "SELECT * FROM lots WHERE seller = seller", "compares a column with itself");
    refused("Of", "SELECT * FROM lots", "does not use Ask.seller");
    refused("Sum", "SELECT sum(cents) FROM lots", "Total has no field for the selected sum");
    refused(
        "Sum",
        "SELECT avg(cents) AS total FROM lots",
        "is decimal, which does not fit Total.total (int64); use round(..)",
    );
    refused(
        "Sum",
        "SELECT cents AS total FROM lots GROUP BY seller",
        "column 8: cents differs within a group",
    );
    refused("Sum", "SELECT * FROM lots", "selects nothing for Total.total");
    refused("Mix", "SELECT * FROM lots", "nothing fills Mixed.total");
    refused("Half", "SELECT * FROM lots", "next_page_token");
    declared(
        "List",
        "select * from Lots where user = 'x' and ends > now() - interval '2 days' -- why\n;",
    )
    .unwrap();
}

#[test]
fn a_text_beyond_the_limits_is_refused() {
    let of = |filter: String| format!("SELECT * FROM lots WHERE {filter}");
    refused("List", &of(" ".repeat(20_000)), "the limit is 16384");
    refused("List", &of("cents = 1".to_owned() + &"+1".repeat(3_000)), "more than 2000 words");
    refused("List", &of("cents = 1".to_owned() + &"+1".repeat(900)), "levels deep");
    refused("List", &of(format!("(cents{})::int = 1", "+1".repeat(900))), "no value like");
    for open in ["(", "NOT ", "coalesce(", "CASE WHEN ", "position(", "interval "] {
        declared("List", &of(open.repeat(400))).unwrap_err();
    }
}

#[test]
fn indexes_follow_from_filters_orders_and_joins() {
    let indexes = |method, text| {
        let all = TableIndex::distinct(declared(method, text).unwrap().query().indexes("Lots"));
        let mut all: Vec<String> = all
            .iter()
            .map(|it| format!("{}: {}", it.field, it.columns(SqlDialect::Sqlite)))
            .collect();
        all.sort();
        all
    };
    assert_eq!(indexes("List", "SELECT * FROM lots WHERE entity_id = 'a'"), [""; 0]);
    let ending =
        "SELECT * FROM lots WHERE phase = 'OPEN' AND ends > now() ORDER BY ends DESC, cents";
    assert_eq!(indexes("List", ending), ["0: c3_int, c4_time_null, c5_int DESC, entity_id"]);
    let optional = "SELECT * FROM lots WHERE :seller IS NULL OR seller = :seller ORDER BY cents";
    assert_eq!(indexes("Of", optional), ["0: c2_text, c5_int, entity_id", "0: c5_int, entity_id"]);
    let long = "SELECT * FROM lots WHERE seller = 'a' AND user = 'b' ORDER BY title";
    assert_eq!(indexes("List", long), ["0: c2_text, c1_text"]);
    let joined = "SELECT l.* FROM lots l JOIN lots_bids b ON b.bidder = l.seller WHERE b.cents > 5";
    assert_eq!(indexes("List", joined), ["0: c2_text", "6: c1_text", "6: c2_int"]);
}

#[test]
fn a_query_that_reads_all_rows_says_why() {
    let scan = |method, text| declared(method, text).unwrap().query().scan().unwrap_or_default();
    assert!(scan("Sum", "SELECT sum(cents) AS total FROM lots").contains("it computes totals"));
    assert!(
        scan("List", "SELECT * FROM lots WHERE cents * 2 > 9")
            .contains("no index can serve its WHERE")
    );
    assert!(
        scan("List", "SELECT * FROM lots WHERE seller = 'a' OR cents <> 1").contains("its WHERE")
    );
    assert!(
        scan("List", "SELECT * FROM lots ORDER BY cents * 2")
            .contains("no index can serve its order")
    );
    for filter in [
        "",
        "WHERE seller = 'a' OR user = 'a'",
        "WHERE matches(title, 'a')",
        "WHERE seller = 'a' AND cents <> 1",
    ] {
        assert_eq!(scan("List", &*format!("SELECT * FROM lots {filter} ORDER BY ends").leak()), "");
    }
    assert_eq!(scan("Of", "SELECT * FROM lots WHERE :seller IS NULL OR seller = :seller"), "");
}

#[test]
fn a_text_that_only_the_rules_of_69c1b509_accept_still_works() {
    // In PostgreSQL the last name is the column, which is not grouped.
    let text = r#"SELECT seller, max(cents) AS "Cents" FROM lots GROUP BY seller ORDER BY cents"#;
    let method = declared("Rank", text).unwrap();
    assert_eq!(method.query().edition, crate::tree::SqlEdition::First);
}

#[test]
fn doubtful_text_is_refused_for_an_operator_and_reported_for_a_method() {
    for (rest, doubt) in [
        ("sum(cents) * 2total FROM lots", "letters follow"),
        ("sum(cents) * 2L AS total FROM lots", "letters follow"),
        ("count(*) 'total' FROM lots", "missing comma"),
        ("count(*) AS total FROM lots /* a /* b */ WHERE cents > 0 -- */", "another /*"),
        ("count(*) AS total FROM lots -- sold\rWHERE cents > 0", "carriage return"),
        ("count(*) AS total FROM lots WHERE cents > 0 = FALSE", "no chain"),
        ("count(*) AS total FROM lots WHERE ends > now() - INTERVAL '7' days", "inside the quotes"),
    ] {
        let text = format!("SELECT {rest}");
        let method = declared("Sum", &text).unwrap();
        assert!(matches!(method.doubts()[..], [found] if found.contains(doubt)), "{text}");
        let views = [method.query().sources[0].view.clone()];
        let refusal = crate::AdHocQuery::new(&text, &views, 0, "").err().unwrap();
        assert!(refusal.message.contains(doubt), "{text}: {refusal:?}");
    }
    let days = "SELECT count(DISTINCT date_trunc('day', ends, 'CET')) AS total FROM lots";
    assert!(declared("Sum", days).unwrap().doubts()[0].contains("no summer time"));
    let plain = declared("Sum", "SELECT count(*) total -- all\r\nFROM lots /* a */").unwrap();
    assert!(plain.doubts().is_empty());
    let views = [plain.query().sources[0].view.clone()];
    let ambiguous = "SELECT title AS x, seller AS x FROM lots ORDER BY x";
    let refusal = crate::AdHocQuery::new(ambiguous, &views, 0, "").err().unwrap();
    assert!(refusal.message.contains("two selected columns"), "{refusal:?}");
}

#[test]
fn digits_may_stand_in_groups() {
    let outputs = |divisor: &str| {
        let text = format!("SELECT max(cents) / {divisor} AS total FROM lots");
        declared("Sum", &text).unwrap().query().outputs.clone()
    };
    assert_eq!(outputs("1_000"), outputs("1000"));
}
