//! The operations and invariants, by feature.

mod account;
mod atomic;
mod backups;
mod bulk;
mod callers;
mod calls;
mod commands;
mod connections;
pub mod consumers;
mod copies;
pub mod deploys;
mod endings;
mod failures;
mod faults;
mod feed;
mod members;
mod rates;
mod repairs;
mod streams;
mod subscriptions;
mod talks;
mod targets;
mod views;
mod web;
mod workflows;

use crate::operation::{Feature, Operation};

/// They are calmed and checked in this order.
pub const FEATURES: &[Feature] = &[
    faults::FEATURE,
    backups::FEATURE,
    commands::FEATURE,
    workflows::FEATURE,
    failures::FEATURE,
    calls::FEATURE,
    atomic::FEATURE,
    bulk::FEATURE,
    rates::FEATURE,
    consumers::FEATURE,
    subscriptions::FEATURE,
    views::FEATURE,
    feed::FEATURE,
    streams::FEATURE,
    endings::FEATURE,
    repairs::FEATURE,
    deploys::FEATURE,
    web::FEATURE,
    talks::FEATURE,
    callers::FEATURE,
    targets::FEATURE,
    members::FEATURE,
    connections::FEATURE,
    copies::FEATURE,
    account::FEATURE,
];

pub fn operations() -> impl Iterator<Item = &'static Operation> {
    FEATURES.iter().flat_map(|feature| feature.operations)
}

pub fn operation(name: &str) -> Option<&'static Operation> {
    operations().find(|operation| operation.name == name)
}
