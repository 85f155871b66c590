//! `GET /openapi.json` of the services port: the deployed services, as OpenAPI 3.1.
//!
//! The host makes the document from the routes of the port, when somebody first asks for it after a deployment.

mod example;
mod object;
mod operations;
mod schemas;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use http::header::{ACCEPT_ENCODING, CACHE_CONTROL, ETAG, IF_NONE_MATCH, VARY};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use parking_lot::Mutex;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::body::Body;
use crate::limits::{IDEMPOTENCY_KEY_BYTES_MAX, OPENAPI_BYTES_MAX};
use crate::openapi::object::{ObjectText, list};
use crate::openapi::operations::{Described, DescribedRoute, Operation, PathNames};
use crate::openapi::schemas::{DescribedModule, Schemas, ambiguous};
use crate::route::{Callee, Endpoint, Routes};
use crate::{connect, error, head};
use stead_common::{Code, Digest, Status};
use stead_registry::{Live, Service};

const ABOUT: &str = "\
Each method has the routes that its `google.api.http` gives it, and a `POST` to its full name. Fields with default values \
may be left out of requests. All errors have the body `Error`.";

/// The description of the newest revision that somebody asked about.
#[derive(Default)]
pub struct OpenApi {
    newest: Mutex<Option<Arc<Document>>>,
}

struct Document {
    generation: u64,
    json: Bytes,
    etag: HeaderValue,
}

impl OpenApi {
    /// Makes the description, unless it is there. Others wait meanwhile, so this may take a while.
    fn document(&self, live: &Live, routes: &Routes, checks_tokens: bool) -> Arc<Document> {
        let mut newest = self.newest.lock();
        if let Some(known) = newest.as_ref().filter(|known| known.generation == live.generation) {
            return known.clone();
        }
        let json = Bytes::from(describe(live, routes, checks_tokens));
        let etag = format!("\"{}\"", hex::encode(&Sha256::digest(&json)[..12]));
        let etag = HeaderValue::try_from(etag).unwrap_or(HeaderValue::from_static("\"\""));
        let document = Arc::new(Document { generation: live.generation, json, etag });
        newest.insert(document).clone()
    }

    pub async fn answer(
        self: &Arc<Self>,
        live: Arc<Live>,
        routes: Arc<Routes>,
        checks_tokens: bool,
        request: &HeaderMap,
    ) -> Response<Body> {
        let all = self.clone();
        let made = tokio::task::spawn_blocking(move || all.document(&live, &routes, checks_tokens));
        let Ok(document) = made.await else {
            return error::json(&Status::internal("the services could not be described"));
        };
        let mut known = head::items(request, IF_NONE_MATCH);
        let is_known = known.any(|tag| tag == "*" || tag.trim_start_matches("W/") == document.etag);
        let mut response = Response::new(Body::empty());
        if is_known {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
        } else {
            let accepted = request.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
            response = connect::ok(document.json.clone(), error::JSON, accepted);
        }
        let headers = response.headers_mut();
        headers.insert(ETAG, document.etag.clone());
        headers.insert(VARY, HeaderValue::from_static("accept-encoding"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
        response
    }
}

/// The operations by path, in the order in which people read them.
#[derive(Default)]
struct Paths {
    in_order: Vec<(String, BTreeMap<&'static str, ObjectText>)>,
    by_path: HashMap<String, usize>,
}

impl Paths {
    fn add(&mut self, operation: Operation) {
        let Operation { path, verb, text } = operation;
        let at = *self.by_path.entry(path.clone()).or_insert_with(|| {
            self.in_order.push((path, BTreeMap::new()));
            self.in_order.len() - 1
        });
        self.in_order[at].1.entry(verb).or_insert(text);
    }

    fn into_object(self) -> ObjectText {
        let all = self.in_order.into_iter();
        all.map(|(path, operations)| (path, ObjectText::from_iter(operations))).collect()
    }
}

fn describe(live: &Live, routes: &Routes, checks_tokens: bool) -> String {
    let services =
        live.services.values().map(|service| PublicService::of(service, routes, checks_tokens));
    let services: Vec<_> = services.filter(|it| !it.endpoints.is_empty()).collect();
    let messages = services.iter().flat_map(|service| &service.endpoints);
    let messages = messages.flat_map(|it| [it.input.clone(), it.output.clone()]).collect();
    let mut schemas = Schemas::new(ambiguous(messages));
    let (mut short, mut shared) = (HashSet::new(), HashSet::new());
    for service in &services {
        if !short.insert(service.short_name()) {
            shared.insert(service.short_name());
        }
    }
    let (mut by_route, mut names) = (routes_of(routes), PathNames::default());
    let mut modules: HashMap<Digest, DescribedModule> = HashMap::new();
    let (mut paths, mut by_name, mut tags, mut left_out) =
        (Paths::default(), Vec::new(), Vec::new(), Vec::new());
    let mut bytes = 0;
    for service in &services {
        let module = &service.service.module;
        let module = modules.entry(module.digest).or_insert_with(|| DescribedModule::of(module));
        let name = match shared.contains(service.short_name()) {
            true => service.service.name.as_str().replace('.', "_"),
            false => service.short_name().to_owned(),
        };
        let before = schemas.count();
        let mut of_routes: Vec<Operation> = Vec::new();
        let (mut of_names, mut streamed) = (Vec::new(), Vec::new());
        let mut added: usize = 0;
        for endpoint in &service.endpoints {
            // The service is left out below, so its other methods would only take memory.
            if bytes + added > OPENAPI_BYTES_MAX {
                break;
            }
            if endpoint.client_streams {
                streamed.push(format!("`{}`", endpoint.method));
                continue;
            }
            let described = Described { endpoint, module, service: &name, checks_tokens };
            let routes = by_route.remove(&*endpoint.path).unwrap_or_default();
            let known = of_routes.len();
            for route in &routes {
                of_routes.extend(described.by_route(route, &mut names, &mut schemas));
            }
            of_names.push(described.by_name(&mut schemas));
            let operations = of_routes[known..].iter().chain(of_names.last());
            added += operations.map(|it| it.text.bytes()).sum::<usize>();
        }
        schemas.complete(module);
        if bytes + added + schemas.bytes() > OPENAPI_BYTES_MAX {
            schemas.truncate(before);
            left_out.push(service.service.name.to_string());
            continue;
        }
        bytes += added;
        of_routes.into_iter().for_each(|operation| paths.add(operation));
        by_name.append(&mut of_names);
        tags.push(service.tag(&name, module, &streamed));
    }
    by_name.into_iter().for_each(|operation| paths.add(operation));
    if !left_out.is_empty() {
        tracing::warn!(?left_out, "the services are too large to be described together");
    }
    let left_out = match left_out.len() {
        0 => String::new(),
        count => {
            format!("\n\n{count} services are left out, because this file would be too large.")
        }
    };
    let info = ObjectText::new()
        .with_text("title", "Stead functions")
        .with_text("version", &live.revision.to_string())
        .with_text("description", &format!("{ABOUT}{left_out}\n\n{}", code_table()));
    let mut endpoints = services.iter().flat_map(|service| &service.endpoints);
    let wants_tokens = endpoints.any(|it| it.wanted_claims(checks_tokens).is_some());
    ObjectText::new()
        .with_text("openapi", "3.1.0")
        .with("info", info)
        .with("tags", list(tags))
        .with("paths", paths.into_object())
        .with("components", components(schemas, wants_tokens))
        .to_string()
}

/// A service with the methods that callers from outside may use.
struct PublicService<'a> {
    service: &'a Arc<Service>,
    endpoints: Vec<Arc<Endpoint>>,
}

impl<'a> PublicService<'a> {
    fn of(service: &'a Arc<Service>, routes: &Routes, checks_tokens: bool) -> Self {
        // In the order of the .proto.
        let declared = service.methods.values().next().map(|it| it.descriptor.parent_service());
        let methods = declared.iter().flat_map(|declared| declared.methods()).collect::<Vec<_>>();
        let endpoint = |method: &prost_reflect::MethodDescriptor| {
            let path = format!("/{}/{}", service.name, method.name());
            let endpoint = routes.by_path.get(&*path)?;
            let Callee::Function { method, .. } = &endpoint.callee else { return None };
            (!method.access.is_closed(checks_tokens)).then(|| endpoint.clone())
        };
        Self { service, endpoints: methods.iter().filter_map(endpoint).collect() }
    }

    fn short_name(&self) -> &'a str {
        let name = self.service.name.as_str();
        name.rsplit_once('.').map_or(name, |(_, short)| short)
    }

    fn tag(&self, name: &str, module: &DescribedModule, streamed: &[String]) -> ObjectText {
        let declared = self.endpoints.first().map(|it| it.descriptor.parent_service());
        let comment = declared.map(|it| module.comment(&it.parent_file(), it.path()));
        let streamed = match streamed {
            [] => String::new(),
            names => format!(
                "The requests of {} are streams: call them with gRPC or Connect, or over a WebSocket.",
                names.join(", ")
            ),
        };
        let described = format!("{}\n\n{streamed}", comment.unwrap_or_default());
        ObjectText::new().with_text("name", name).with_text("description", described.trim())
    }
}

/// The routes of each method, the shortest first.
fn routes_of(routes: &Routes) -> HashMap<&str, Vec<DescribedRoute<'_>>> {
    let mut found: HashMap<&str, Vec<DescribedRoute<'_>>> = HashMap::new();
    routes.templates.visit(&mut Vec::new(), &mut |segments, verb, method, binding| {
        let of_method = found.entry(&binding.endpoint.path).or_default();
        of_method.push(DescribedRoute { segments: segments.to_vec(), verb, method, binding });
    });
    for routes in found.values_mut() {
        routes.sort_by_key(|route| (route.binding.number, route.method));
    }
    found
}

/// Every code that the body of an error may have, and its HTTP status.
fn codes() -> impl Iterator<Item = Code> {
    (1..Code::COUNT as u32).filter_map(Code::from_u32)
}

fn code_table() -> String {
    let rows = codes().map(|code| format!("\n| `{}` | {} |", code.name(), code.http()));
    format!("| code | HTTP status |\n|---|---|{}", rows.collect::<String>())
}

fn components(schemas: Schemas, wants_tokens: bool) -> ObjectText {
    let described = "The function has refused the request, or the host could not serve it.";
    let error = json!({
        "type": "object",
        "required": ["code", "message"],
        "properties": {
            "code": { "type": "string", "enum": codes().map(Code::name).collect::<Vec<_>>() },
            "message": { "type": "string" },
            "details": {
                "type": "array",
                "items": {
                    "type": "object",
                    "required": ["type", "value"],
                    "properties": {
                        "type": { "type": "string", "description": "The full name of a message." },
                        "value": { "type": "string", "contentEncoding": "base64" },
                    },
                },
            },
        },
    });
    let parameters = json!({
        "IdempotencyKey": {
            "name": "Idempotency-Key",
            "in": "header",
            "description": "A command that is sent again with the same key takes effect once.",
            "schema": { "type": "string", "minLength": 1, "maxLength": IDEMPOTENCY_KEY_BYTES_MAX, "pattern": "^[ -~]+$" },
        },
        "Consistency": {
            "name": "Stead-Consistency",
            "in": "header",
            "description": "How sure the answer must be. The last four values are for replicated entities.",
            "schema": { "type": "string", "enum": ["leased", "fenced", "stale", "local", "stored", "majority", "all"] },
        },
        "Timeout": {
            "name": "Connect-Timeout-Ms",
            "in": "header",
            "description": "How long the caller waits, in milliseconds.",
            "schema": { "type": "integer", "minimum": 1 },
        },
    });
    let content =
        json!({ "application/json": { "schema": { "$ref": "#/components/schemas/Error" } } });
    let response = ObjectText::new().with_text("description", described).with("content", content);
    let all = ObjectText::new()
        .with("schemas", schemas.into_object().with("Error", error))
        .with("parameters", parameters)
        .with("responses", ObjectText::new().with("Error", response));
    let token = json!({ "token": { "type": "http", "scheme": "bearer", "bearerFormat": "JWT" } });
    if wants_tokens { all.with("securitySchemes", token) } else { all }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::testing::{POOL, message, routes};

    /// The operations of `edge.Edge` as `POST /path`, and the schemas.
    fn edge() -> (BTreeMap<String, Value>, Value) {
        let routes = routes();
        let module = DescribedModule::without_comments(&POOL);
        let (mut by_route, mut names) = (routes_of(&routes), PathNames::default());
        let mut schemas = Schemas::new(ambiguous(vec![message("edge.All")]));
        let mut operations = BTreeMap::new();
        for (path, endpoint) in
            routes.by_path.iter().filter(|(path, _)| path.starts_with("/edge.Edge"))
        {
            let described =
                Described { endpoint, module: &module, service: "Edge", checks_tokens: false };
            let mut all = vec![described.by_name(&mut schemas)];
            for route in &by_route.remove(&**path).unwrap_or_default() {
                all.extend(described.by_route(route, &mut names, &mut schemas));
            }
            for Operation { path, verb, text } in all {
                let text = serde_json::from_str(&text.to_string()).unwrap();
                operations.insert(format!("{} {path}", verb.to_uppercase()), text);
            }
        }
        schemas.complete(&module);
        (operations, serde_json::from_str(&schemas.into_object().to_string()).unwrap())
    }

    fn parameters(operation: &Value, place: &str) -> Vec<String> {
        let all = operation["parameters"].as_array().unwrap().iter();
        let found = all.filter(|parameter| parameter["in"] == place);
        found.map(|parameter| parameter["name"].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn every_route_that_openapi_can_say_is_an_operation() {
        let (operations, _) = edge();
        for path in [
            "POST /v1/echo",
            "GET /v1/echo/{id}",
            "PUT /v1/echo/{id}/nested",
            "GET /v1/shelves/{id}/books",
            "GET /v1/files/{id}",
            "GET /v1/typed/{color}/{nested.inner.name}/{small}/{flag}",
            "POST /v1/raw",
            "POST /edge.Edge/Plain",
        ] {
            assert!(operations.contains_key(path), "{path}: {:?}", operations.keys());
        }
        assert!(operations.keys().all(|path| !path.contains("purge")), "OpenAPI knows no PURGE");
        let ids: HashSet<_> = operations.values().map(|it| it["operationId"].to_string()).collect();
        assert_eq!(ids.len(), operations.len());
    }

    #[test]
    fn fields_are_parameters_unless_path_or_body_set_them() {
        let (operations, _) = edge();
        let typed = &operations["GET /v1/typed/{color}/{nested.inner.name}/{small}/{flag}"];
        assert_eq!(parameters(typed, "path"), ["color", "nested.inner.name", "small", "flag"]);
        let query = parameters(typed, "query");
        for there in ["id", "tags", "nested.name", "at", "wrapped", "twoWords"] {
            assert!(query.iter().any(|name| name == there), "{there}: {query:?}");
        }
        for not_there in ["color", "nested.inner.name", "counts", "many", "any"] {
            assert!(query.iter().all(|name| name != not_there), "{not_there}: {query:?}");
        }
        assert!(parameters(&operations["POST /v1/echo"], "query").is_empty());
        let put = &operations["PUT /v1/echo/{id}/nested"];
        assert!(parameters(put, "query").iter().all(|name| !name.starts_with("nested")));
        let body = &put["requestBody"]["content"]["application/json"]["schema"];
        assert_eq!(body["$ref"], "#/components/schemas/Nested");
        assert!(operations["POST /v1/raw"]["requestBody"]["content"]["*/*"].is_object());
    }

    #[test]
    fn schemas_have_the_json_forms_of_protobuf() {
        let (_, schemas) = edge();
        let fields = &schemas["All"]["properties"];
        for (field, kind) in [
            ("large", "string"),
            ("ularge", "string"),
            ("small", "integer"),
            ("wrapped", "string"),
            ("agreed", "boolean"),
            ("at", "string"),
            ("counts", "object"),
            ("twoWords", "string"),
            ("singles", "array"),
        ] {
            assert_eq!(fields[field]["type"], kind, "{field}");
        }
        let not_finite = json!({ "type": "string", "pattern": "^(NaN|-?Infinity)$" });
        for float in
            [&fields["single"], &fields["ratio"], &fields["half"], &fields["singles"]["items"]]
        {
            assert_eq!(float["anyOf"][0]["type"], "number");
            assert_eq!(float["anyOf"][1], not_finite);
        }
        let unknown = json!({ "type": "integer", "format": "int32" });
        let color = json!([{ "$ref": "#/components/schemas/Color" }, unknown]);
        assert_eq!(fields["color"]["anyOf"], color);
        assert_eq!(schemas["Color"]["enum"], json!(["RED", "GREEN"]));
        assert_eq!(schemas["All"]["not"]["anyOf"], json!([{ "required": ["text", "number"] }]));
        assert_eq!(schemas["Nested"]["properties"]["inner"]["$ref"], "#/components/schemas/Nested");
    }

    #[test]
    fn a_message_that_contains_itself_many_times_has_a_short_description() {
        let fields = (2..1_000).map(|number| format!("Tree branch{number} = {number};"));
        let source = format!(
            r#"syntax = "proto3"; import "google/api/annotations.proto";
               message Tree {{ string name = 1; {} }}
               service Trees {{ rpc Get(Tree) returns (Tree) {{ option (google.api.http).get = "/tree"; }} }}"#,
            fields.collect::<Vec<_>>().join(" ")
        );
        let files = stead_registry::testing::compile(source.leak());
        let pool = stead_registry::descriptor::read(&files).unwrap();
        let method = pool.get_service_by_name("Trees").unwrap().methods().next().unwrap();
        let routes = Routes::new([Endpoint::new(method, Callee::Admin)]);
        let (endpoint, module) =
            (&routes.by_path["/Trees/Get"], &DescribedModule::without_comments(&pool));
        let described = Described { endpoint, module, service: "Trees", checks_tokens: false };
        let mut schemas = Schemas::default();
        assert!(described.by_name(&mut schemas).text.bytes() < 2_000, "the example is short");
        let route = &routes_of(&routes)["/Trees/Get"][0];
        let get = described.by_route(route, &mut PathNames::default(), &mut schemas);
        let get = serde_json::from_str(&get[0].text.to_string()).unwrap();
        assert_eq!(parameters(&get, "query"), ["name"], "no inner message is looked at");
    }

    #[test]
    fn truncated_schemas_are_forgotten() {
        let module = DescribedModule::without_comments(&POOL);
        let mut schemas = Schemas::new(HashSet::new());
        schemas.value(&prost_reflect::Kind::Message(message("edge.All")), &module);
        schemas.complete(&module);
        assert!(schemas.count() > 2 && schemas.bytes() > 0);
        schemas.truncate(0);
        assert_eq!((schemas.count(), schemas.bytes()), (0, 0));
        schemas.value(&prost_reflect::Kind::Message(message("edge.All")), &module);
        assert_eq!(schemas.count(), 1);
    }
}
