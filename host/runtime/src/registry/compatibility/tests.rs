use prost_reflect::DescriptorPool;

use super::*;
use crate::registry::{descriptor, testing};

const BASE: &str = r#"syntax = "proto3"; package t;
    import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
    enum Stage { NEW = 0; PAID = 1; SHIPPED = 2; }
    enum Colour { RED = 0; GREEN = 1; }
    message Price { int64 cents = 1; }
    message Fee { int64 cents = 1; }
    message Tree { repeated Tree children = 1; int64 size = 2; }
    message Order {
        Stage stage = 1; int64 total = 2; int32 change = 3; uint32 count = 4; sint32 delta = 5; fixed32 mask = 6;
        map<string, int32> counts = 7; Price price = 8; string mail = 9; string phone = 10; bytes blob = 11;
        google.protobuf.Timestamp at = 12; oneof one { string a = 13; string b = 14; } optional string c = 15;
    }"#;

fn pool(source: String) -> DescriptorPool {
    descriptor::read(&testing::compile(source.leak())).unwrap()
}

fn edited(old: &str, new: &str) -> DescriptorPool {
    assert!(BASE.contains(old), "{old}");
    pool(BASE.replace(old, new))
}

fn compared(written: &DescriptorPool, read: &DescriptorPool) -> SchemaComparison {
    let mut comparison = SchemaComparison::default();
    comparison.pools(written, read);
    comparison
}

fn rules(breaks: &[Break]) -> Vec<&str> {
    let mut rules: Vec<_> = breaks.iter().map(|found| found.rule.name()).collect();
    rules.dedup();
    rules
}

#[test]
fn a_change_that_gives_bytes_another_meaning_breaks_its_rule() {
    for (old, new, rule) in [
        ("PAID = 1; SHIPPED = 2", "LOST = 1; PAID = 2; SHIPPED = 3", "enum-renumbered"),
        ("SHIPPED = 2;", "", "enum-value-removed"),
        ("Stage stage", "Colour stage", "field-type"),
        ("Stage stage", "bool stage", "field-type"),
        ("int64 total", "int32 total", "field-type"),
        ("int64 total", "uint64 total", "field-type"),
        ("int32 change", "uint64 change", "field-type"),
        ("int32 change", "bool change", "field-type"),
        ("uint32 count", "int32 count", "field-type"),
        ("fixed32 mask", "sfixed32 mask", "field-type"),
        ("bytes blob", "string blob", "field-type"),
        ("map<string, int32>", "map<string, double>", "field-type"),
        ("map<string, int32>", "map<int32, int32>", "field-type"),
        ("Price price", "Fee price", "field-type"),
        ("Price price", "message Weight { int64 grams = 1; } Weight price", "field-type"),
        ("Price price", "message Cost { int32 cents = 1; } Cost price", "field-type"),
        ("Timestamp at", "Duration at", "field-type"),
        (
            "string mail = 9; string phone = 10;",
            "oneof to { string mail = 9; string phone = 10; }",
            "field-oneof",
        ),
        ("} optional string c = 15;", "string c = 15; }", "field-oneof"),
        ("mail = 9", "mail = 99", "field-renumbered"),
    ] {
        assert_eq!(rules(&compared(&pool(BASE.into()), &edited(old, new)).breaks), [rule], "{new}");
    }
}

#[test]
fn a_change_that_keeps_every_value_breaks_nothing() {
    for (old, new) in [
        ("SHIPPED = 2;", "SHIPPED = 2; LOST = 3;"),
        ("SHIPPED = 2;", "reserved 2;"),
        ("int32 change", "int64 change"),
        ("uint32 count", "int64 count"),
        ("sint32 delta", "sint64 delta"),
        ("string mail", "bytes mail"),
        ("string mail = 9;", ""),
        ("string mail = 9;", "optional string mail = 9;"),
        ("string mail = 9;", "oneof to { string mail = 9; string fax = 20; }"),
        ("map<string, int32> counts", "map<string, int64> amounts"),
        ("oneof one", "oneof other"),
        ("Price", "Cost"),
        ("Stage", "Phase"),
        ("Tree", "Node"),
    ] {
        assert_eq!(compared(&pool(BASE.into()), &edited(old, new)).breaks, [], "{new}");
    }
}

#[test]
fn a_new_name_for_a_number_is_told() {
    let found = compared(&pool(BASE.into()), &edited("PAID", "SETTLED"));
    assert_eq!(found.renames, ["what was stored as t.Stage.PAID is now read as SETTLED"]);
    assert_eq!(found.breaks, []);
}

#[test]
fn absent_fields_of_proto2_keep_their_meaning() {
    let of = |field: &str| pool(format!("syntax = \"proto2\"; message M {{ {field}; }}"));
    for new in ["optional int32 n = 1 [default = 7]", "required int32 n = 1"] {
        let found = compared(&of("optional int32 n = 1"), &of(new));
        assert_eq!(rules(&found.breaks), ["field-default"], "{new}");
    }
}

#[test]
fn a_number_that_was_given_up_may_only_come_back_as_it_was() {
    for (old, gone, other) in [
        ("string mail = 9;", "", "string coupon = 9;"),
        ("string mail = 9;", "reserved 9;", "int32 mail = 9;"),
        ("SHIPPED = 2;", "reserved 2;", "LOST = 2;"),
    ] {
        let (earlier, live) = ([pool(BASE.into())], edited(old, gone));
        let found = reused_numbers(&earlier, &[&live], &edited(old, other));
        assert_eq!(rules(&found), ["number-reused"], "{other}");
        assert_eq!(reused_numbers(&earlier, &[&live], &earlier[0]), []);
    }
}
