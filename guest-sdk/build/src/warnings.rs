//! Finds options and handlers that are accepted, and cannot do what their author meant.

use heck::{ToSnakeCase, ToUpperCamelCase};
use protox::prost_reflect::{Cardinality, DescriptorPool, DynamicMessage, MethodDescriptor, Value};

use crate::exports::{ExportedAs, Exports};
use crate::service::{has_unary_match, is_declared_command, streamed_responses};

/// A sentence for each.
pub(crate) fn warnings(pool: &DescriptorPool) -> Vec<String> {
    let mut found = Vec::new();
    for service in pool.services() {
        for method in service.methods() {
            let faults = [
                unpublished(&method),
                unreachable_document(&method),
                keyless_stream(&method),
                hidden_consumer(&method),
            ];
            found.extend(faults.iter().flatten().map(|it| format!("{}: {it}", method.full_name())));
        }
    }
    found
}

/// For TypeScript and Python. An optional field needs none, because its type says that it may be absent.
pub(crate) fn ignored_defaults(pool: &DescriptorPool) -> Vec<String> {
    let mut found = Vec::new();
    for message in pool.all_messages() {
        for field in message.fields().filter(|it| it.cardinality() == Cardinality::Required) {
            let is_numbered =
                field.kind().as_enum().is_some_and(|it| it.default_value().number() != 0);
            if is_numbered || field.field_descriptor_proto().default_value.is_some() {
                found.push(format!(
                    "{}: TypeScript and Python do not give a required field its default; set it in every message",
                    field.full_name()
                ));
            }
        }
    }
    found
}

/// For Rust. TypeScript and Python look at their classes.
pub(crate) fn uncalled_handlers(pool: &DescriptorPool, exports: &Exports) -> Vec<String> {
    let mut found = Vec::new();
    for method in streamed_responses(pool) {
        let service = method.parent_service().name().to_upper_camel_case();
        let handler = method.name().to_snake_case();
        let cure = match exports.kind(&service) {
            Some(ExportedAs::Replicated) => {
                "add `option (stead.streamed_command) = true` to the rpc, or remove the handler"
            }
            Some(ExportedAs::OtherEntity) => "remove the handler, or move the rpc to an action",
            Some(ExportedAs::Action) | None => continue,
        };
        let is_live = !method.is_client_streaming()
            && has_unary_match(&method)
            && !is_declared_command(&method);
        if is_live && exports.has_handler(&service, &handler) {
            found.push(format!(
                "{service}::{handler} is never called, because the host answers the live method {} by a unary one; {cure}",
                method.full_name()
            ));
        }
    }
    found
}

/// Of the methods of a group that take one type, the host calls the last by name.
fn hidden_consumer(method: &MethodDescriptor) -> Option<String> {
    let group = consumer_group(method)?;
    let rivals = method.parent_service().methods().filter(|other| {
        other.input() == method.input() && consumer_group(other).as_ref() == Some(&group)
    });
    let called = rivals.map(|rival| rival.name().to_owned()).max()?;
    (called != method.name()).then(|| {
        format!(
            "it is never called for an event, because {called} takes the same type in the same group; give it a `group` \
             of its own, which Cloudstate's option calls `consumer_group`"
        )
    })
}

/// The journal and the group.
fn consumer_group(method: &MethodDescriptor) -> Option<(String, String)> {
    if let Some(Value::Message(own)) = option(method, "stead.consume") {
        return Some((text(&own, "journal").or(text(&own, "event_log"))?, text(&own, "group")?));
    }
    let eventing = option(method, "cloudstate.eventing")?;
    let source = eventing.as_message()?.get_field_by_name("in")?;
    let source = source.as_message()?;
    let service = method.parent_service().full_name().to_owned();
    Some((text(source, "event_log")?, text(source, "consumer_group").unwrap_or(service)))
}

fn text(of: &DynamicMessage, name: &str) -> Option<String> {
    Some(of.get_field_by_name(name)?.as_str()?.to_owned()).filter(|text| !text.is_empty())
}

fn unpublished(method: &MethodDescriptor) -> Option<String> {
    let eventing = option(method, "cloudstate.eventing")?;
    let has = |name| eventing.as_message().is_some_and(|it| it.has_field_by_name(name));
    let is_fed = has("in")
        || option(method, "stead.consume").or(option(method, "stead.subscribe")).is_some();
    (has("out") && !is_fed).then(|| {
        "(cloudstate.eventing).out publishes nothing without an `in`; store an event, and publish that with \
         (stead.service_publish)"
            .into()
    })
}

fn unreachable_document(method: &MethodDescriptor) -> Option<String> {
    option(method, "stead.document")?;
    templates(method, "post").is_empty().then(|| {
        "editors cannot connect to its (stead.document); add a (google.api.http) with `post`".into()
    })
}

fn keyless_stream(method: &MethodDescriptor) -> Option<String> {
    if method.output().full_name() != "stead.stream.v1.Stream" {
        return None;
    }
    let (pool, input) = (method.parent_pool(), method.input());
    let marks = ["stead.entity_key", "cloudstate.entity_key"];
    let marks: Vec<_> = marks.iter().filter_map(|name| pool.get_extension_by_name(name)).collect();
    let mut keys = input.fields().filter(|field| {
        marks.iter().any(|mark| field.options().get_extension(mark).as_bool() == Some(true))
    });
    let templates = templates(method, "get");
    keys.find_map(|key| {
        let is_in = |template: &str| {
            let mut variables = template.split('{').skip(1).filter_map(|it| it.split(['=', '}']).next());
            variables.any(|name| name == key.name() || name == key.json_name())
        };
        let template = templates.iter().find(|template| !is_in(template))?;
        Some(format!(
            "no stream can be read at {template}, because the query belongs to the protocol; put {{{}}} into the path",
            key.name()
        ))
    })
}

fn option(method: &MethodDescriptor, name: &str) -> Option<Value> {
    let (extension, options) =
        (method.parent_pool().get_extension_by_name(name)?, method.options());
    options.has_extension(&extension).then(|| options.get_extension(&extension).into_owned())
}

/// The templates of the method's routes with this verb.
fn templates(method: &MethodDescriptor, verb: &str) -> Vec<String> {
    let Some(Value::Message(rule)) = option(method, "google.api.http") else { return Vec::new() };
    let more = rule.get_field_by_name("additional_bindings");
    let more = more.as_deref().and_then(Value::as_list).unwrap_or_default();
    let template = |rule: &DynamicMessage| {
        let custom = rule.get_field_by_name("custom")?;
        let custom = custom.as_message()?;
        match text(custom, "kind") {
            Some(kind) if kind == "*" || kind.eq_ignore_ascii_case(verb) => text(custom, "path"),
            _ => text(rule, verb),
        }
    };
    more.iter().filter_map(Value::as_message).chain([&rule]).filter_map(template).collect()
}
