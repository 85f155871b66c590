//! The operations and invariants, by feature.

mod atomic;
mod backups;
mod bulk;
mod calls;
mod commands;
mod consumers;
pub mod deploys;
mod endings;
mod failures;
mod faults;
mod feed;
mod rates;
mod repairs;
mod streams;
mod subscriptions;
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
];

pub fn operations() -> impl Iterator<Item = &'static Operation> {
    FEATURES.iter().flat_map(|feature| feature.operations)
}

pub fn operation(name: &str) -> Option<&'static Operation> {
    operations().find(|operation| operation.name == name)
}
