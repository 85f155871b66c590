//! Finds the methods that consume the events of a journal: those with the option `(stead.consume)`,
//! or with Cloudstate's `(cloudstate.eventing)` and an `event_log`.

use prost::Message;
use prost_reflect::MethodDescriptor;

use crate::limits::{GROUP_NAME_BYTES_MAX, JOURNAL_NAME_BYTES_MAX};
use crate::wire::{self, WireValue};
use stead_common::text;

/// `(stead.consume)`
const CONSUME_OPTION: u32 = 50802;
/// `(cloudstate.eventing)`
const EVENTING_OPTION: u32 = 1081;
/// The request of a method that takes events of every type.
const ANY: &str = "google.protobuf.Any";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consume {
    pub journal: String,
    pub group: String,
    pub start: Start,
    /// The type of the events that the method takes. None: all events, each in an `Any`.
    pub event_type: Option<String>,
}

/// Where a new group begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Start {
    #[default]
    Beginning,
    Now,
}

#[derive(Clone, PartialEq, Message)]
struct ConsumeOption {
    #[prost(string, tag = "1")]
    journal: String,
    #[prost(string, tag = "2")]
    group: String,
    #[prost(int32, tag = "3")]
    from: i32,
    /// Another name of `journal`.
    #[prost(string, tag = "4")]
    event_log: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Eventing {
    #[prost(message, optional, tag = "1")]
    pub input: Option<EventSource>,
    #[prost(message, optional, tag = "2")]
    pub out: Option<EventDestination>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct EventDestination {
    #[prost(string, tag = "1")]
    pub topic: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct EventSource {
    #[prost(string, tag = "1")]
    pub consumer_group: String,
    #[prost(string, tag = "2")]
    pub topic: String,
    #[prost(string, tag = "3")]
    pub event_log: String,
}

impl Consume {
    /// The name under which the group's positions are stored. Each journal has its own groups.
    pub fn full_group(&self) -> String {
        format!("{}/{}", self.journal, self.group)
    }

    /// None if the method consumes nothing. Faults are sentences for the author of the service,
    /// without the method's name.
    pub fn of(method: &MethodDescriptor) -> Result<Option<Self>, Vec<String>> {
        let Some(mut option) = read(method)? else { return Ok(None) };
        let mut faults = Vec::new();
        if option.journal.is_empty() {
            option.journal = option.event_log;
        } else if !option.event_log.is_empty() && option.event_log != option.journal {
            faults.push(
                "(stead.consume) has both journal and event_log; keep only journal".to_owned(),
            );
        }
        let name = |what: &str, name: &str, max: usize, faults: &mut Vec<String>| {
            if !text::is_plain_name(name, max) {
                faults.push(format!(
                    "(stead.consume).{what} is {name:?}; it must be 1 to {max} characters of A-Za-z0-9._-"
                ));
            }
        };
        name("journal", &option.journal, JOURNAL_NAME_BYTES_MAX, &mut faults);
        name("group", &option.group, GROUP_NAME_BYTES_MAX, &mut faults);
        let start = match option.from {
            0 => Start::Beginning,
            1 => Start::Now,
            other => {
                faults
                    .push(format!("(stead.consume).from is {other}; it must be BEGINNING or NOW"));
                Start::Beginning
            }
        };
        if !faults.is_empty() {
            return Err(faults);
        }
        let request = method.input().full_name().to_owned();
        let event_type = (request != ANY).then_some(request);
        Ok(Some(Self { journal: option.journal, group: option.group, start, event_type }))
    }
}

/// A warning for a method that asks for events, and is no action's. Live modules have such methods, so it is no fault.
pub(crate) fn ignored_option(method: &MethodDescriptor) -> Option<String> {
    read(method).ok()??;
    Some(format!(
        "{} is never called for an event, because only an action can consume a journal; move the option to a method of \
         an action that forwards to this one",
        method.full_name()
    ))
}

/// Empty if the method has none that can be read.
pub(super) fn eventing(method: &MethodDescriptor) -> Eventing {
    let (options, mut found) = (method.options().encode_to_vec(), Eventing::default());
    wire::parts(&options, EVENTING_OPTION).for_each(|part| _ = found.merge(part));
    found
}

fn read(method: &MethodDescriptor) -> Result<Option<ConsumeOption>, Vec<String>> {
    let options = method.options().encode_to_vec();
    let mut found: Option<ConsumeOption> = None;
    for option in wire::fields(&options).flatten() {
        let WireValue::Bytes(bytes) = option.value else { continue };
        match option.number {
            CONSUME_OPTION => found
                .get_or_insert_with(ConsumeOption::default)
                .merge(bytes)
                .map_err(|error| vec![format!("its (stead.consume) cannot be read: {error}")])?,
            EVENTING_OPTION => {
                let eventing = Eventing::decode(bytes).map_err(|error| {
                    vec![format!("its (cloudstate.eventing) cannot be read: {error}")]
                })?;
                let Some(input) = eventing.input.filter(|it| !it.event_log.is_empty()) else {
                    continue;
                };
                let mut group = input.consumer_group;
                if group.is_empty() {
                    group = method.parent_service().full_name().to_owned();
                }
                found = Some(ConsumeOption {
                    journal: input.event_log,
                    group,
                    ..ConsumeOption::default()
                });
            }
            _ => {}
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{descriptor, testing};

    fn consume(source: &'static str) -> Result<Option<Consume>, Vec<String>> {
        let pool = descriptor::read(&testing::compile(source)).expect("valid");
        let service = pool.services().next().expect("a service");
        Consume::of(&service.methods().next().expect("a method"))
    }

    #[test]
    fn a_method_without_the_option_consumes_nothing() {
        let source = r#"syntax = "proto3"; message E {} message R {}
            service S { rpc On(E) returns (R); }"#;
        assert_eq!(consume(source), Ok(None));
    }

    #[test]
    fn cloudstates_option_names_journal_and_group() {
        let source = r#"syntax = "proto3"; import "cloudstate/eventing.proto"; package t;
            message E {} message R {}
            service S { rpc On(E) returns (R) {
                option (cloudstate.eventing).in = { event_log: "cart", consumer_group: "hot" };
            } }"#;
        let expected = Consume {
            journal: "cart".into(),
            group: "hot".into(),
            start: Start::Beginning,
            event_type: Some("t.E".into()),
        };
        assert_eq!(consume(source), Ok(Some(expected)));
    }

    #[test]
    fn event_log_names_the_journal_too() {
        let source = r#"syntax = "proto3"; import "stead/options.proto"; message E {}
            service S { rpc On(E) returns (E) {
                option (stead.consume) = { event_log: "cart", group: "hot" };
            } }"#;
        assert_eq!(consume(source).expect("valid").expect("a consumer").full_group(), "cart/hot");
        let both = r#"syntax = "proto3"; import "stead/options.proto"; message E {}
            service S { rpc On(E) returns (E) {
                option (stead.consume) = { event_log: "cart", journal: "order", group: "hot" };
            } }"#;
        assert!(consume(both).expect_err("refused")[0].contains("keep only journal"));
    }

    #[test]
    fn cloudstates_default_group_is_the_service() {
        let source = r#"syntax = "proto3"; import "cloudstate/eventing.proto"; package t; message E {}
            service S { rpc On(E) returns (stream E) { option (cloudstate.eventing).in.event_log = "cart"; } }"#;
        assert_eq!(consume(source).expect("valid").expect("a consumer").full_group(), "cart/t.S");
    }

    #[test]
    fn an_entitys_method_that_asks_for_events_gets_a_warning() {
        let source = r#"syntax = "proto3"; import "cloudstate/eventing.proto"; message E {}
            service S { rpc On(E) returns (E) { option (cloudstate.eventing).in.event_log = "cart"; }
                        rpc Get(E) returns (E); }"#;
        let pool = descriptor::read(&testing::compile(source)).expect("valid");
        let service = pool.services().next().expect("a service");
        let found: Vec<_> =
            service.methods().filter_map(|method| ignored_option(&method)).collect();
        assert!(
            matches!(&found[..], [only] if only.starts_with("S.On is never called")),
            "{found:?}"
        );
    }

    #[test]
    fn bad_names_are_refused() {
        let source = r#"syntax = "proto3"; import "cloudstate/eventing.proto"; message E {} message R {}
            service S { rpc On(E) returns (R) {
                option (cloudstate.eventing).in = { event_log: "a b", consumer_group: "c d" };
            } }"#;
        let faults = consume(source).expect_err("refused");
        assert_eq!(faults.len(), 2, "{faults:?}");
    }
}
