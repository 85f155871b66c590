//! Which services and methods can use topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost_reflect::{MethodDescriptor, ServiceDescriptor};

use crate::function_kind::Kind;
use crate::live::Method;
use crate::topics::{Publish, Subscribe};

type MethodTopics = (Option<Box<Subscribe>>, Option<Box<Publish>>);

/// The error is a sentence without the method's name.
pub(super) fn of_method(
    method: &MethodDescriptor,
    kind: Option<Kind>,
    consumes: bool,
) -> Result<MethodTopics, String> {
    let subscribe = Subscribe::of(method)?;
    if subscribe.is_some() && kind == Some(Kind::View) {
        return Err("a view cannot subscribe to a topic; have an entity do that, and give the view its journal".into());
    }
    if subscribe.is_some() && consumes {
        return Err("it consumes events, so it cannot subscribe to a topic; give the topic a method of its own".into());
    }
    let streams = method.is_client_streaming() || method.is_server_streaming();
    if subscribe.is_some() && streams && kind != Some(Kind::Action) {
        return Err("it subscribes to a topic, and must be unary for that".into());
    }
    let publish = Publish::of_method(method, consumes || subscribe.is_some())?;
    if publish.is_some() && method.is_server_streaming() {
        return Err("the host publishes one response for each event or message; remove `stream` from the response".into());
    }
    Ok((subscribe.map(Box::new), publish.map(Box::new)))
}

/// Returns where the service publishes its journal. The error is a sentence without the service's name.
pub(super) fn of_service(
    service: &ServiceDescriptor,
    kind: Option<Kind>,
    methods: &BTreeMap<Arc<str>, Arc<Method>>,
) -> Result<Option<Publish>, String> {
    let (mut takers, mut starts) = (BTreeMap::new(), BTreeMap::new());
    for method in methods.values() {
        let Some(subscribe) = method.subscribe() else { continue };
        let (group, request) = (subscribe.full_group(), method.descriptor.input());
        let taken = subscribe.type_of(request.full_name());
        if let Some(other) = takers.insert((group.clone(), taken.to_owned()), &method.name) {
            return Err(format!(
                "{other} and {} both take messages of the type {taken} from {}; give each a type or a group of its own",
                method.name, subscribe.topic
            ));
        }
        if *starts.entry(group).or_insert(subscribe.start) != subscribe.start {
            return Err(format!(
                "the methods that share a position in {} must have the same `from`",
                subscribe.topic
            ));
        }
    }
    let publish = Publish::of_service(service)?;
    if publish.is_some()
        && kind.is_some_and(|kind| !matches!(kind, Kind::EventSourced | Kind::Value))
    {
        return Err(
            "only an event-sourced or a value entity can have (stead.service_publish)".into()
        );
    }
    Ok(publish)
}
