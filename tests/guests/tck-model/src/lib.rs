//! The models of the compatibility tests: each command lists the steps to take.

#![cfg_attr(not(feature = "every-kind"), allow(dead_code, unused_imports))]

mod action;
mod event_sourced;
mod reader;
mod value;
mod workflow;

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("stead.tck.v1");
}

use action::{Acting, Other, Passing};
use api::{ActionModel, ActionTwo, EventConsumer, FlowModel, ModelViewRows, Relay};
use api::{EventSourcedConfigured, EventSourcedModel, EventSourcedTwo};
use api::{ValueEntityConfigured, ValueEntityModel, ValueEntityTwo};
use event_sourced::Model;
use reader::{Consumer, Rows};
use value::Text;
use workflow::Steps;

#[cfg(all(feature = "workflow", not(feature = "every-kind")))]
stead_sdk::export! {
    workflow Steps: FlowModel, journal = "tck-flow";
}

#[cfg(not(any(feature = "workflow", feature = "every-kind")))]
stead_sdk::export! {
    Model: EventSourcedModel, journal = "tck-model", snapshot_every = 5;
    Model: EventSourcedTwo, journal = "tck-two";
    Model: EventSourcedConfigured, journal = "tck-configured", passivate_after_ms = 100;
}

#[cfg(feature = "every-kind")]
stead_sdk::export! {
    Model: EventSourcedModel, journal = "tck-model", snapshot_every = 5;
    Model: EventSourcedTwo, journal = "tck-two";
    Model: EventSourcedConfigured, journal = "tck-configured", passivate_after_ms = 100;
    value Text: ValueEntityModel, journal = "tck-value-model", history = 3;
    value Text: ValueEntityTwo, journal = "tck-value-two";
    value Text: ValueEntityConfigured, journal = "tck-value-configured", passivate_after_ms = 100;
    action Acting: ActionModel;
    action Other: ActionTwo;
    action Passing: Relay;
    workflow Steps: FlowModel, journal = "tck-flow";
    action Consumer: EventConsumer;
    view Rows: ModelViewRows, journal = "tck-model", version = reader::VERSION;
}
