//! The answer of `describe`, which each variant makes wrong in its own way.

use std::hint::black_box;

use crate::bindings::stead::function::types::{Description, EntityType, Setting};
use crate::variant;

pub const SERVICE: &str = "misbehaving.v1.Misbehaving";

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/misbehaving.bin"));
const DESCRIPTORS_NO_KEY: &[u8] =
    include_bytes!(concat!(env!("OUT_DIR"), "/no-key/misbehaving.bin"));

pub fn describe() -> Description {
    if variant::is("describe-traps") {
        panic!("as asked");
    }
    while variant::is("describe-loops") {
        black_box(());
    }
    Description {
        file_descriptor_set: descriptors(),
        entity_types: entity_types(),
        sdk: "none".into(),
    }
}

fn descriptors() -> Vec<u8> {
    if variant::is("garbage-descriptor") {
        vec![0xff; 64]
    } else if variant::is("no-key") {
        DESCRIPTORS_NO_KEY.into()
    } else {
        DESCRIPTORS.into()
    }
}

fn entity_types() -> Vec<EntityType> {
    if variant::is("no-types") {
        return Vec::new();
    }
    let mut entity_type = EntityType {
        service: SERVICE.into(),
        kind: "event-sourced".into(),
        journal_name: "misbehaving".into(),
        snapshot_every: 3,
        passivate_after_ms: 0,
        settings: Vec::new(),
    };
    if variant::is("no-service") {
        entity_type.service = "misbehaving.v1.Absent".into();
    }
    if variant::is("unknown-kind") {
        entity_type.kind = "oracle".into();
    }
    if variant::is("no-handler") {
        entity_type.kind = "action".into();
    }
    if variant::is("bad-journal-name") {
        entity_type.journal_name = "../mis behaving".into();
    }
    if variant::is("unknown-setting") {
        entity_type.settings.push(Setting { name: "colour".into(), value: "red".into() });
    }
    if variant::is("shares") {
        entity_type.settings.push(Setting { name: "share".into(), value: "100".into() });
    }
    let mut entity_types = vec![entity_type.clone()];
    if variant::is("duplicate-journal") {
        entity_types.push(entity_type);
    }
    entity_types
}
