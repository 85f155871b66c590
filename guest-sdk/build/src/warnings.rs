//! Finds options that are accepted, and cannot do what their author meant.

use protox::prost_reflect::{Cardinality, DescriptorPool, DynamicMessage, MethodDescriptor, Value};

/// A sentence for each.
pub(crate) fn warnings(pool: &DescriptorPool) -> Vec<String> {
    let mut found = Vec::new();
    for service in pool.services() {
        for method in service.methods() {
            let faults =
                [unpublished(&method), unreachable_document(&method), keyless_stream(&method)];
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
    let text = |of: &DynamicMessage, name: &str| {
        Some(of.get_field_by_name(name)?.as_str()?.to_owned()).filter(|text| !text.is_empty())
    };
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
