//! Calls to try on a new service.

use prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};
use stead_proto::admin::v1 as api;
use stead_runtime::registry::descriptor::is_entity_key;

use crate::services::camel_case;

const SERVICES_SHOWN_MAX: usize = 3;

/// One call of each service with `stead call`, and the same with curl if the method has an HTTP path.
pub fn first_calls(services: &[api::Service], url: &str) -> Option<String> {
    let shown = services.iter().take(SERVICES_SHOWN_MAX);
    let lines: Vec<String> = shown.flat_map(|service| lines(service, url)).collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Of each service a call that writes and one that reads, as curl or `stead call` make them. With the descriptors,
/// all fields have values.
pub fn calls_to_copy(
    services: &[api::Service],
    url: &str,
    pool: Option<&DescriptorPool>,
) -> Vec<String> {
    let call = |service: &api::Service, method: &api::Method| {
        let input = pool.and_then(|pool| pool.get_message_by_name(&method.input_type));
        match method.http.first() {
            Some(binding) => format!("  {}", curl(binding, url, input)),
            None => {
                let request = input.map_or_else(|| json!({}), |input| example(&input, &[]));
                format!("  stead call {}/{} '{request}'", service.name, method.name)
            }
        }
    };
    let of_service = |service: &api::Service| {
        let writer = service.methods.iter().find(|method| !reads(method));
        let reader = service.methods.iter().find(|method| reads(method));
        let methods = writer.into_iter().chain(reader);
        methods.map(|method| call(service, method)).collect::<Vec<_>>()
    };
    services.iter().take(SERVICES_SHOWN_MAX).flat_map(of_service).collect()
}

/// A message with a value in each field, except in those that the path sets.
fn example(message: &MessageDescriptor, in_path: &[&str]) -> Value {
    let fields = message
        .fields()
        .filter(|field| !in_path.contains(&field.name()) && !field.is_list() && !field.is_map());
    // Of a oneof, only one field may be there.
    let is_first = |field: &FieldDescriptor| {
        let oneof = field.containing_oneof();
        oneof.is_none_or(|oneof| oneof.fields().next().as_ref() == Some(field))
    };
    let value = |field: &FieldDescriptor| {
        Some(match field.kind() {
            Kind::String if is_entity_key(field) => json!("ada"),
            Kind::String => json!(field.json_name()),
            Kind::Bool => json!(true),
            Kind::Bytes => json!(""),
            Kind::Message(_) => return None,
            Kind::Enum(kind) => json!(kind.values().last()?.name()),
            _ => json!(1),
        })
    };
    let fields = fields.filter(is_first);
    let values = fields.filter_map(|field| Some((field.json_name().to_owned(), value(&field)?)));
    Value::Object(values.collect::<Map<_, _>>())
}

fn reads(method: &api::Method) -> bool {
    method.http.iter().any(|binding| binding.method == "GET")
}

fn lines(service: &api::Service, url: &str) -> Vec<String> {
    // A method that only reads is safe to try.
    let reader = service.methods.iter().find(|method| reads(method));
    let Some(method) = reader.or(service.methods.first()) else { return Vec::new() };
    let mut lines =
        vec![format!("  stead call {}/{} '{}'", service.name, method.name, request(method))];
    if let Some(binding) = method.http.first() {
        lines.push(format!("  {}", curl(binding, url, None)));
    }
    lines
}

/// Sets the fields of the path, because one of them is usually the entity's key.
fn request(method: &api::Method) -> String {
    let Some(binding) = method.http.first() else { return "{}".into() };
    let fields: Vec<String> = variables(&binding.path)
        .filter(|name| !name.contains('.'))
        .map(|name| format!("\"{}\":\"ada\"", camel_case(name)))
        .collect();
    format!("{{{}}}", fields.join(","))
}

/// The body is `{}` without the type of the request.
fn curl(binding: &api::HttpBinding, url: &str, input: Option<MessageDescriptor>) -> String {
    let mut path = String::new();
    let mut rest = binding.path.as_str();
    while let Some((before, after)) = rest.split_once('{') {
        let (_, behind) = after.split_once('}').unwrap_or((after, ""));
        path.push_str(before);
        path.push_str("ada");
        rest = behind;
    }
    path.push_str(rest);
    let has_body = !binding.body.is_empty();
    // With a body, curl sends a POST by itself.
    let how = match (&*binding.method, has_body) {
        ("GET", _) | ("POST", true) => String::new(),
        (method, _) => format!("-X {method} "),
    };
    let input = input.filter(|_| binding.body == "*");
    let in_path: Vec<_> = variables(&binding.path).collect();
    let json = input.map_or_else(|| json!({}), |input| example(&input, &in_path));
    let body = match has_body {
        true => format!(" -H 'content-type: application/json' -d '{json}'"),
        false => String::new(),
    };
    format!("curl {how}{}{path}{body}", url.trim_end_matches('/'))
}

/// `user_id` of `/carts/{user_id=users/*}/items`.
fn variables(path: &str) -> impl Iterator<Item = &str> {
    path.split('{').skip(1).filter_map(|part| {
        let variable = part.split('}').next()?;
        variable.split('=').next()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn binding(method: &str, path: &str, body: &str) -> api::HttpBinding {
        api::HttpBinding { method: method.into(), path: path.into(), body: body.into() }
    }

    #[test]
    fn a_service_shows_a_call_that_only_reads() {
        let service = api::Service {
            name: "shop.Cart".into(),
            methods: vec![
                api::Method {
                    name: "AddItem".into(),
                    http: vec![binding("POST", "/cart/{user_id}/items/add", "*")],
                    ..Default::default()
                },
                api::Method {
                    name: "GetCart".into(),
                    http: vec![binding("GET", "/carts/{user_id}", "")],
                    ..Default::default()
                },
            ],
            ..Default::default()
        };
        assert_eq!(
            first_calls(&[service], "http://h:1").unwrap(),
            "  stead call shop.Cart/GetCart '{\"userId\":\"ada\"}'\n  curl http://h:1/carts/ada"
        );
    }

    #[test]
    fn a_service_without_bindings_shows_a_call_only() {
        let method = api::Method { name: "Get".into(), ..Default::default() };
        let service =
            api::Service { name: "s.S".into(), methods: vec![method], ..Default::default() };
        assert_eq!(first_calls(&[service], "http://h:1").unwrap(), "  stead call s.S/Get '{}'");
        assert_eq!(first_calls(&[], "http://h:1"), None);
    }

    #[test]
    fn templates_are_filled_and_bodies_given() {
        let posts = binding("POST", "/v1/{name=carts/*}/items:add", "*");
        assert_eq!(
            curl(&posts, "http://h:1/", None),
            "curl http://h:1/v1/ada/items:add -H 'content-type: application/json' -d '{}'"
        );
        assert_eq!(variables("/a/{b=c/*}/{d.e}").collect::<Vec<_>>(), ["b", "d.e"]);
    }
}
