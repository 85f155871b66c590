//! Entities with real components over a store in memory, whose commits can be held or made to
//! fail: what must hold at moments that a test from outside cannot catch.

mod atomic;
mod backlog;
mod bounds;
mod connections;
mod deployment;
mod effects;
mod forwards;
mod growth;
mod histories;
mod lifecycle;
mod node;
mod order;
mod ownership;
mod receipts;
mod sharing;
mod store_faults;
mod supervision;
mod timers;
mod values;
mod workflows;
