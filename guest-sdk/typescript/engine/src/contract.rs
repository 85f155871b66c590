//! The records and variants of the contract in JavaScript, as `src/contract.ts` of the SDK declares them.

use crate::bindings::exports::stead::function::action::Conclusion;
use crate::bindings::stead::function::types::*;
use crate::bindings::stead::function::{calls, connections, data, http, tasks};
use crate::convert::{FromJs, ToJs, expected};
use crate::js::{Js, Value, atom};

macro_rules! property {
    ($field:ident) => {
        atom!(stringify!($field))
    };
    ($field:ident $name:literal) => {
        atom!($name)
    };
}

macro_rules! records_to_js {
    ($($type:ty { $($field:ident $(: $name:literal)?),* })*) => {$(
        impl ToJs for $type {
            fn to_js(&self) -> Js<Value> {
                Value::object()$(?.with(property!($field $($name)?), self.$field.to_js()?))*
            }
        }
    )*};
}

macro_rules! records_from_js {
    ($($type:ty { $($field:ident $(: $name:literal)?),* })*) => {$(
        impl FromJs for $type {
            fn from_js(value: &Value) -> Js<Self> {
                Ok(Self { $($field: FromJs::from_js(&value.get(property!($field $($name)?))?)?),* })
            }
        }
    )*};
}

macro_rules! variants_from_js {
    ($($type:ty { $($tag:literal => $case:ident $(($val:ident))?),* })*) => {$(
        impl FromJs for $type {
            fn from_js(value: &Value) -> Js<Self> {
                let tag = value.get(atom!("tag"))?;
                $(if tag.equals(&atom!($tag).to_value()?) {
                    return Ok(Self::$case $((FromJs::from_js(&value.get(property!($val))?)?))?);
                })*
                Err(expected(concat!("one of the tags", $(" ", $tag),*), &tag))
            }
        }
    )*};
}

records_to_js! {
    Message { type_name: "typeName", data }
    MetadataEntry { name, value }
    Rejection { code, message, details }
    connections::Connection { id, method, attachment }
    data::Tally { votes_for: "votesFor", voters, mine }
    tasks::HttpResponse { status, headers, body }
}

records_from_js! {
    Call { service, method, payload, metadata }
    Conclusion { answer, effects }
    Description { file_descriptor_set: "fileDescriptorSet", entity_types: "entityTypes", sdk }
    Effect { call, synchronous }
    EntityType {
        service, kind, journal_name: "journalName", snapshot_every: "snapshotEvery",
        passivate_after_ms: "passivateAfterMs", settings
    }
    Message { type_name: "typeName", data }
    MetadataEntry { name, value }
    Outcome { answer, effects, events, state_change: "stateChange", timers }
    Rejection { code, message, details }
    Setting { name, value }
    Timer { due, every_ms: "everyMs", method, payload }
    TimerChange { name, timer }
    calls::Response { answer, effects }
    http::Request { method, url, headers, body, timeout_ms: "timeoutMs" }
}

variants_from_js! {
    Answer { "reply" => Reply(val), "forward" => Forward(val), "none" => None }
    Due { "after-ms" => AfterMs(val), "at-ms" => AtMs(val) }
    Result<Answer, Rejection> { "ok" => Ok(val), "err" => Err(val) }
    StateChange { "none" => None, "update" => Update(val), "delete" => Delete }
    data::Clock {
        "time" => Time, "reverse-time" => ReverseTime, "custom" => Custom(val),
        "custom-or-next" => CustomOrNext(val)
    }
}

impl ToJs for calls::Gone {
    fn to_js(&self) -> Js<Value> {
        let tag = match self {
            Self::Cancelled => "cancelled",
            Self::DeadlineExceeded => "deadline-exceeded",
        };
        Value::object()?.with(atom!("tag"), Value::text(tag)?)
    }
}

impl ToJs for (u32, tasks::Finished) {
    fn to_js(&self) -> Js<Value> {
        fn with(object: Value, result: &Result<impl ToJs, impl ToJs>) -> Js<Value> {
            match result {
                Ok(value) => object.with(atom!("value"), value.to_js()?),
                Err(error) => object.with(atom!("error"), error.to_js()?),
            }
        }
        let object = Value::object()?.with(atom!("task"), self.0.to_js()?)?;
        match &self.1 {
            tasks::Finished::Called(result) => with(object, result),
            tasks::Finished::Slept(result) | tasks::Finished::Sent(result) => with(object, result),
            tasks::Finished::Received(result) => with(object, result),
            tasks::Finished::Responded(result) => with(object, result),
            tasks::Finished::Read(result) => with(object, result),
        }
    }
}
