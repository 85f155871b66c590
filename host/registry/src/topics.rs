//! Finds what a module reads from topics and publishes to them: `(stead.subscribe)`, `(stead.publish)`,
//! `(stead.service_publish)`, and Cloudstate's `(cloudstate.eventing)` with a topic.

use prost::Message;
use prost_reflect::{MethodDescriptor, ServiceDescriptor};

use crate::consume::{self, Consume, Start};
use crate::limits::{GROUP_NAME_BYTES_MAX, MESSAGE_HEADER_BYTES_MAX, TOPIC_NAME_BYTES_MAX};
use crate::wire;
use stead_common::text;

const SUBSCRIBE_OPTION: u32 = 50841;
/// For methods and for services.
const PUBLISH_OPTION: u32 = 50842;

/// The journal under which the host stores the dead letters of subscriptions. It has no events.
pub const SUBSCRIPTIONS_JOURNAL: &str = "stead.subscriptions";
/// The names of subscriptions begin with this. Those of other groups cannot.
pub const SUBSCRIPTION: &str = "topic:";
/// The type that the host gives to a message of Kafka without a value.
pub const TOMBSTONE: &str = "stead.Tombstone";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscribe {
    pub topic: String,
    pub group: String,
    pub start: Start,
    /// The CloudEvents type that the method takes, if the option names one.
    pub message_type: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Publish {
    pub topic: String,
    pub is_json: bool,
    pub start: Start,
    /// It comes from Cloudstate's option, with which modules of earlier releases run although nothing is granted.
    pub is_optional: bool,
}

#[derive(Clone, PartialEq, Message)]
struct SubscribeOption {
    #[prost(string, tag = "1")]
    topic: String,
    #[prost(string, tag = "2")]
    group: String,
    #[prost(int32, tag = "3")]
    from: i32,
    #[prost(string, tag = "4")]
    message_type: String,
}

#[derive(Clone, PartialEq, Message)]
struct PublishOption {
    #[prost(string, tag = "1")]
    topic: String,
    #[prost(int32, tag = "2")]
    format: i32,
    #[prost(int32, tag = "3")]
    from: i32,
}

// Errors are sentences for the author of the service, without its name.
impl Subscribe {
    pub fn full_group(&self) -> String {
        format!("{SUBSCRIPTION}{}/{}", self.topic, self.group)
    }

    pub(super) fn of(method: &MethodDescriptor) -> Result<Option<Self>, String> {
        let own = option(&method.options().encode_to_vec(), SUBSCRIBE_OPTION, "subscribe")?;
        let of_cloudstate = consume::eventing(method).input.filter(|it| it.event_log.is_empty());
        let of_cloudstate = of_cloudstate.map(|it| SubscribeOption {
            topic: it.topic,
            group: it.consumer_group,
            ..SubscribeOption::default()
        });
        let Some(SubscribeOption { topic, mut group, from, message_type }) = own.or(of_cloudstate)
        else {
            return Ok(None);
        };
        if group.is_empty() {
            group = method.parent_service().full_name().to_owned();
        }
        check_name("subscribe).topic", &topic, TOPIC_NAME_BYTES_MAX)?;
        check_name("subscribe).group", &group, GROUP_NAME_BYTES_MAX)?;
        if message_type.len() > MESSAGE_HEADER_BYTES_MAX {
            return Err(format!(
                "(stead.subscribe).type has more than {MESSAGE_HEADER_BYTES_MAX} bytes"
            ));
        }
        let message_type = Some(message_type).filter(|it| !it.is_empty());
        Ok(Some(Self { topic, group, start: start("subscribe", from)?, message_type }))
    }

    pub fn takes_tombstones(&self) -> bool {
        self.message_type.as_deref() == Some(TOMBSTONE)
    }

    /// The type of the messages that are certainly for a method with this option.
    pub fn type_of<'a>(&'a self, request: &'a str) -> &'a str {
        self.message_type.as_deref().unwrap_or(request)
    }
}

impl Publish {
    /// `is_fed` says whether the host calls the method, with events or with messages.
    pub(super) fn of_method(
        method: &MethodDescriptor,
        is_fed: bool,
    ) -> Result<Option<Self>, String> {
        let Some(own) = Self::of(&method.options().encode_to_vec(), "publish")? else {
            let topic = consume::eventing(method).out.map(|it| it.topic);
            let topic = topic.filter(|it| is_fed && text::is_plain_name(it, TOPIC_NAME_BYTES_MAX));
            return Ok(topic.map(|topic| Self {
                topic,
                is_json: false,
                start: Start::Beginning,
                is_optional: true,
            }));
        };
        if !is_fed {
            return Err("only a method with (stead.consume) or (stead.subscribe) can have (stead.publish); to publish \
                        the events of an entity, give its service the option (stead.service_publish)"
                .into());
        }
        if own.start != Start::Beginning {
            return Err("(stead.publish).from is for services; put it into (stead.consume) or (stead.subscribe)".into());
        }
        Ok(Some(own))
    }

    pub(super) fn of_service(service: &ServiceDescriptor) -> Result<Option<Self>, String> {
        Self::of(&service.options().encode_to_vec(), "service_publish")
    }

    /// The group that publishes a journal. No group of a user has a colon.
    pub fn consume(&self, journal: &str) -> Consume {
        let group = format!("publish:{}", self.topic);
        Consume { journal: journal.into(), group, start: self.start, event_type: None }
    }

    fn of(options: &[u8], name: &str) -> Result<Option<Self>, String> {
        let Some(PublishOption { topic, format, from }) = option(options, PUBLISH_OPTION, name)?
        else {
            return Ok(None);
        };
        check_name(&format!("{name}).topic"), &topic, TOPIC_NAME_BYTES_MAX)?;
        if !matches!(format, 0 | 1) {
            return Err(format!("(stead.{name}).format is {format}; it must be JSON or PROTOBUF"));
        }
        Ok(Some(Self {
            topic,
            is_json: format == 0,
            start: start(name, from)?,
            is_optional: false,
        }))
    }
}

fn option<O: Message + Default>(
    options: &[u8],
    number: u32,
    name: &str,
) -> Result<Option<O>, String> {
    let mut found: Option<O> = None;
    for part in wire::parts(options, number) {
        let merged = found.get_or_insert_default().merge(part);
        merged.map_err(|error| format!("its (stead.{name}) cannot be read: {error}"))?;
    }
    Ok(found)
}

fn check_name(field: &str, name: &str, max: usize) -> Result<(), String> {
    if text::is_plain_name(name, max) {
        return Ok(());
    }
    let advice = match name.contains(['*', '>']) {
        true => ", and a deploy can grant it as a subject with wildcards: --topic 'NAME=SUBJECT'",
        false => "",
    };
    Err(format!(
        "(stead.{field} is {name:?}; it must be 1 to {max} characters of A-Za-z0-9._-{advice}"
    ))
}

fn start(option: &str, from: i32) -> Result<Start, String> {
    match from {
        0 => Ok(Start::Beginning),
        1 => Ok(Start::Now),
        _ => Err(format!("(stead.{option}).from is {from}; it must be BEGINNING or NOW")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;
    use crate::validate::{self, CheckedType};

    fn checked(kind: &str, body: &str) -> Result<CheckedType, String> {
        let source = format!(
            r#"syntax = "proto3"; package t; import "stead/options.proto"; import "cloudstate/eventing.proto";
            message R {{ string id = 1 [(stead.entity_key) = true]; }} service S {{ {body} }}"#
        );
        let description = testing::describe_as(kind, source.leak(), &[("t.S", "s")]);
        Ok(validate::check(&description)
            .map_err(|faults| faults.join("\n"))?
            .entity_types
            .remove(0))
    }

    fn method(options: &str) -> String {
        format!("rpc On(R) returns (R) {{ {options} }}")
    }

    #[test]
    fn cloudstates_options_mean_the_same() {
        let own = "option (stead.subscribe) = {topic: 'a'}; option (stead.publish) = {topic: 'b', format: PROTOBUF};";
        let other = "option (cloudstate.eventing) = {in: {topic: 'a'}, out: {topic: 'b'}};";
        let [own, other] =
            [own, other].map(|it| checked("action", &method(it)).unwrap().methods["On"].clone());
        assert_eq!(own.subscribe().unwrap().full_group(), "topic:a/t.S");
        assert_eq!(own.subscribe(), other.subscribe());
        let required =
            other.publish().map(|publish| Publish { is_optional: false, ..publish.clone() });
        assert_eq!(own.publish(), required.as_ref());
        let alone =
            checked("action", &method("option (cloudstate.eventing).out = {topic: 'b'};")).unwrap();
        assert_eq!(alone.methods["On"].publish(), None);
    }

    #[test]
    fn options_that_cannot_work_are_refused() {
        let subscribe = "option (stead.subscribe) = {topic: 'a'};";
        let consume = "option (stead.consume) = {journal: 'j', group: 'g'};";
        for (kind, body, reason) in [
            ("action", method("option (stead.subscribe) = {topic: 'a.>'};"), "with wildcards"),
            ("action", method("option (stead.subscribe) = {};"), "topic is \"\""),
            ("value", method("option (stead.publish) = {topic: 'a'};"), "(stead.service_publish)"),
            (
                "action",
                method(&format!("{consume} option (stead.publish) = {{topic: 'a', from: NOW}};")),
                "is for services",
            ),
            ("action", method(&format!("{consume} {subscribe}")), "a method of its own"),
            ("value", format!("rpc On(R) returns (stream R) {{ {subscribe} }}"), "must be unary"),
            (
                "action",
                format!(
                    "rpc On(R) returns (stream R) {{ {consume} option (stead.publish).topic = 'a'; }}"
                ),
                "one response",
            ),
            (
                "action",
                format!("{} rpc Too(R) returns (R) {{ {subscribe} }}", method(subscribe)),
                "both take messages",
            ),
            (
                "action",
                format!("option (stead.service_publish) = {{topic: 'a'}}; {}", method("")),
                "event-sourced",
            ),
        ] {
            let faults = checked(kind, &body).err().unwrap_or_default();
            assert!(faults.contains(reason), "{body}: {faults}");
        }
    }
}
