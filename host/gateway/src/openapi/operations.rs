//! The operations of a method: its routes by `google.api.http`, and the `POST` to its full name.

use std::collections::{HashMap, VecDeque};

use prost_reflect::{FieldDescriptor, Kind};
use serde_json::{Value, json};

use crate::limits::{
    OPENAPI_FIELDS_VISITED_MAX, OPENAPI_PARAMETER_DEPTH_MAX, OPENAPI_PARAMETERS_MAX,
};
use crate::openapi::example;
use crate::openapi::object::{ObjectText, list};
use crate::openapi::schemas::{DescribedModule, Schemas};
use crate::route::{Binding, Callee, Endpoint, RequestBody, is_http_body, is_http_body_field};
use crate::template::{PathSegment, Variable};
use stead_codec::json_write::SpecialForm;
use stead_codec::transcode;
use stead_registry::{EdgeOptions, Kind as FunctionKind};

/// The HTTP methods that OpenAPI knows, of which a custom one may be any.
const ANY: [&str; 5] = ["get", "put", "post", "delete", "patch"];
const KNOWN: [&str; 8] = ["get", "put", "post", "delete", "patch", "head", "options", "trace"];

/// A path and a method, for which the host calls an endpoint.
pub struct Operation {
    /// `/carts/{user_id}`
    pub path: String,
    /// In lower case.
    pub verb: &'static str,
    pub text: ObjectText,
}

/// An endpoint, with all that its operations have in common.
pub struct Described<'a> {
    pub endpoint: &'a Endpoint,
    pub module: &'a DescribedModule,
    /// The tag: a short name of the service.
    pub service: &'a str,
    pub checks_tokens: bool,
}

/// A route of `google.api.http`, as its template has it.
pub struct DescribedRoute<'a> {
    pub segments: Vec<PathSegment>,
    pub verb: Option<&'a str>,
    pub method: &'a str,
    pub binding: &'a Binding,
}

impl DescribedRoute<'_> {
    /// The variable that a segment belongs to.
    fn variable(&self, at: usize) -> Option<&(Variable, Vec<FieldDescriptor>)> {
        let mut variables = self.binding.variables.iter();
        variables.find(|(it, _)| it.start <= at && it.end.is_none_or(|end| at < end))
    }

    fn name(&self, at: usize) -> String {
        let Some((variable, _)) = self.variable(at) else { return format!("segment_{}", at + 1) };
        let end = variable.end.unwrap_or(self.segments.len()).min(self.segments.len());
        let free = |end: usize| self.segments[variable.start..end].iter().filter(|it| is_free(it));
        match free(end).count() {
            0 | 1 => variable.field.clone(),
            _ => format!("{}_{}", variable.field, free(at + 1).count()),
        }
    }

    fn path(&self, names: &[String]) -> String {
        let (mut path, mut names) = (String::new(), names.iter().map(String::as_str));
        for segment in &self.segments {
            path.push('/');
            match segment {
                PathSegment::Literal(text) => path.push_str(text),
                _ => path.push_str(&format!("{{{}}}", names.next().unwrap_or_default())),
            }
        }
        match self.verb {
            Some(verb) => format!("{path}:{verb}"),
            None => path,
        }
    }
}

fn is_free(segment: &PathSegment) -> bool {
    !matches!(segment, PathSegment::Literal(_))
}

/// The names of the parameters by the path without them. OpenAPI takes two paths for the same that differ in nothing else.
#[derive(Default)]
pub struct PathNames(HashMap<String, Vec<String>>);

impl PathNames {
    fn of(&mut self, route: &DescribedRoute<'_>) -> Vec<String> {
        let segments = route.segments.iter().enumerate();
        let names: Vec<_> =
            segments.filter(|(_, it)| is_free(it)).map(|(at, _)| route.name(at)).collect();
        self.0.entry(route.path(&vec![String::new(); names.len()])).or_insert(names).clone()
    }
}

impl Described<'_> {
    pub fn by_route(
        &self,
        route: &DescribedRoute<'_>,
        names: &mut PathNames,
        schemas: &mut Schemas,
    ) -> Vec<Operation> {
        let binding = route.binding;
        let (path, mut parameters) = self.path(route, names, schemas);
        match &binding.body {
            _ if self.endpoint.is_durable_stream() => {
                if route.method == "GET" {
                    parameters.extend(durable_stream_parameters());
                }
            }
            RequestBody::Whole => {}
            rule => {
                let set = binding.variables.iter().map(|(variable, _)| &*variable.field);
                let mut set: Vec<String> = set.map(str::to_owned).collect();
                if let RequestBody::Field(field) = rule {
                    set.push(field.name().to_owned());
                }
                self.query(&set, schemas, &mut parameters);
            }
        }
        let ending = match binding.number {
            0 => String::new(),
            number => format!("_{}", number + 1),
        };
        let body = match &binding.body {
            RequestBody::None => None,
            RequestBody::Whole if is_http_body(&self.endpoint.input) => Some(raw_content()),
            RequestBody::Field(field) if is_http_body_field(field) => Some(raw_content()),
            RequestBody::Whole => {
                let fields = binding.variables.iter().map(|(_, fields)| fields);
                let whole = fields.filter(|fields| fields.len() == 1);
                let in_path: Vec<_> = whole.flatten().collect();
                Some(self.whole_body(&in_path, schemas))
            }
            RequestBody::Field(field) => {
                let schema = schemas.field(field, self.module);
                Some(json_content(schema, example::of_field(field)))
            }
        };
        let answer = match &binding.response_body {
            _ if self.endpoint.is_durable_stream() => raw_content(),
            Some(field) if is_http_body_field(field) => raw_content(),
            Some(field) => json_content(schemas.reply_field(field, self.module), None),
            None if is_http_body(&self.endpoint.output) => raw_content(),
            None => self.whole_answer(schemas),
        };
        let responses = self.responses(answer, self.endpoint.edge());
        let verb = route.method.to_ascii_lowercase();
        let verbs = match (route.method, KNOWN.iter().find(|known| **known == verb)) {
            ("*", _) => ANY.to_vec(),
            (_, Some(verb)) => vec![*verb],
            (_, None) => Vec::new(),
        };
        let is_any = verbs.len() > 1;
        let operation = |verb: &'static str| {
            let ending = if is_any { format!("{ending}_{verb}") } else { ending.clone() };
            let writes = !matches!(verb, "get" | "head" | "options" | "trace");
            let text = self.text(&ending, writes, &parameters, body.as_ref(), &responses);
            Operation { path: path.clone(), verb, text }
        };
        verbs.into_iter().map(operation).collect()
    }

    pub fn by_name(&self, schemas: &mut Schemas) -> Operation {
        let (body, answer) = (self.whole_body(&[], schemas), self.whole_answer(schemas));
        let writes = !self.endpoint.no_side_effects;
        let text = self.text("_rpc", writes, &[], Some(&body), &self.responses(answer, None));
        let text = text.with("x-stead-repeatable", self.is_repeatable());
        Operation { path: self.endpoint.path.to_string(), verb: "post", text }
    }

    /// Whether a client may send a call again, with its idempotency key. The .proto file does not tell, because it
    /// does not name the kind of a function.
    fn is_repeatable(&self) -> bool {
        let Callee::Function { service, .. } = &self.endpoint.callee else { return false };
        self.endpoint.no_side_effects
            || match service.kind {
                FunctionKind::EventSourced
                | FunctionKind::Value
                | FunctionKind::Workflow
                | FunctionKind::View => true,
                // Commands ignore the key. A stream that begins again is a new subscription.
                FunctionKind::Replicated => self.endpoint.server_streams,
                FunctionKind::Action => false,
            }
    }

    fn text(
        &self,
        ending: &str,
        writes: bool,
        parameters: &[ObjectText],
        body: Option<&ObjectText>,
        responses: &ObjectText,
    ) -> ObjectText {
        let Self { endpoint, module, service, checks_tokens } = self;
        let method = &endpoint.descriptor;
        let comment = module.comment(&method.parent_service().parent_file(), method.path());
        let claims = endpoint.wanted_claims(*checks_tokens);
        let wants = claims.as_deref().filter(|claims| !claims.is_empty());
        let wants = wants.map(|claims| format!("The token needs the claims {claims}."));
        let described = [comment, wants.unwrap_or_default()].join("\n\n");
        let mut operation = ObjectText::new()
            .with("tags", json!([service]))
            .with_text("summary", &endpoint.method)
            .with_text("description", described.trim())
            .with_text("operationId", &format!("{service}_{}{ending}", endpoint.method));
        if method.method_descriptor_proto().options.as_ref().is_some_and(|it| it.deprecated()) {
            operation.set("deprecated", true);
        }
        let header = |name: &str| format!(r##"{{"$ref":"#/components/parameters/{name}"}}"##);
        let mut all: Vec<String> = parameters.iter().map(ToString::to_string).collect();
        let kind = match &endpoint.callee {
            Callee::Function { service, .. } => service.kind,
            Callee::Admin | Callee::Host => FunctionKind::View,
        };
        if writes && kind != FunctionKind::View {
            all.push(header("IdempotencyKey"));
        }
        if kind.has_entities() {
            all.push(header("Consistency"));
        }
        all.push(header("Timeout"));
        // OpenAPI describes the others in other ways, or a client cannot set them.
        let is_parameter = |name: &&String| {
            name.starts_with("if-") || ["accept-language", "range"].contains(&name.as_str())
        };
        for name in endpoint.edge().iter().flat_map(|it| &it.headers).filter(is_parameter) {
            all.push(
                parameter(name, "header", "")
                    .with("schema", json!({ "type": "string" }))
                    .to_string(),
            );
        }
        operation.set("parameters", list(all));
        if let Some(body) = body {
            operation.set("requestBody", ObjectText::new().with("content", body));
        }
        operation.set("responses", responses);
        match claims {
            Some(_) => operation.with("security", json!([{ "token": [] }])),
            None => operation.with("security", "[]"),
        }
    }

    /// The `options` apply only to routes.
    fn responses(&self, answer: ObjectText, options: Option<&EdgeOptions>) -> ObjectText {
        let said = if self.endpoint.server_streams { "The replies." } else { "The reply." };
        let mut success = ObjectText::new().with_text("description", said);
        if options.is_some_and(|it| it.is_raw_response) {
            success.set("content", raw_content());
            return ObjectText::new().with("2XX", &success).with("default", &success);
        }
        if options.is_some_and(|it| it.redirects() || !it.location.is_empty()) {
            success.set("headers", json!({ "Location": { "schema": { "type": "string" } } }));
        }
        if options.is_none_or(EdgeOptions::has_content) {
            success.set("content", answer);
        }
        let status = options.map_or(200, |it| it.status).to_string();
        let error = r##"{"$ref":"#/components/responses/Error"}"##;
        ObjectText::new().with(&status, success).with("default", error)
    }

    /// The example leaves out what the path sets.
    fn whole_body(&self, in_path: &[&FieldDescriptor], schemas: &mut Schemas) -> ObjectText {
        let input = Kind::Message(self.endpoint.input.clone());
        let mut example = example::of_message(&self.endpoint.input);
        if let Value::Object(members) = &mut example {
            in_path.iter().for_each(|field| _ = members.remove(field.json_name()));
        }
        json_content(schemas.value(&input, self.module), Some(example))
    }

    fn whole_answer(&self, schemas: &mut Schemas) -> ObjectText {
        let reply = schemas.value(&Kind::Message(self.endpoint.output.clone()), self.module);
        if !self.endpoint.server_streams {
            return json_content(reply, None);
        }
        // OpenAPI 3.1 cannot say that a body is several texts.
        let lines = reply.with_text(
            "description",
            "One such text on each line. If the call fails later, the last line is `{\"@error\": {..}}`.",
        );
        let events =
            "Server-sent events: one `data` for each reply, and `event: end` or `event: error`.";
        let events = json!({ "schema": { "type": "string", "description": events } });
        ObjectText::new()
            .with("application/x-ndjson", ObjectText::new().with("schema", lines))
            .with("text/event-stream", events)
    }

    /// Each `*` of a template is a parameter, because a parameter of OpenAPI has no slashes.
    fn path(
        &self,
        route: &DescribedRoute<'_>,
        names: &mut PathNames,
        schemas: &mut Schemas,
    ) -> (String, Vec<ObjectText>) {
        let names = names.of(route);
        let mut parameters = Vec::new();
        let free = route.segments.iter().enumerate().filter(|(_, it)| is_free(it));
        for ((at, segment), name) in free.zip(&names) {
            let Some((variable, fields)) = route.variable(at) else {
                parameters.push(path_parameter(name, json!({ "type": "string" }), "", None));
                continue;
            };
            let Some(field) = fields.last() else { continue };
            let comment = comment_of(self.module, field);
            if variable.single {
                let schema = schemas.parameter(field, self.module);
                parameters.push(path_parameter(name, schema, &comment, example::of_field(field)));
                continue;
            }
            let said = match segment {
                PathSegment::Rest => format!("The rest of the path, for `{}`.", variable.field),
                _ => format!("A part of `{}`.", variable.field),
            };
            let said = format!("{said}\n\n{comment}");
            parameters.push(path_parameter(name, json!({ "type": "string" }), said.trim(), None));
        }
        (route.path(&names), parameters)
    }

    /// A parameter for each field with a text form, also those inside other messages. The outer ones come first.
    fn query(&self, set: &[String], schemas: &mut Schemas, parameters: &mut Vec<ObjectText>) {
        let mut open =
            VecDeque::from([(self.endpoint.input.clone(), String::new(), String::new())]);
        let mut left = OPENAPI_FIELDS_VISITED_MAX;
        while let Some((message, prefix, typed)) = open.pop_front() {
            let fields = message.fields().take(left);
            left -= fields.len();
            for field in fields {
                let (path, name) =
                    (format!("{prefix}{}", field.name()), format!("{typed}{}", field.json_name()));
                if set.contains(&path)
                    || field.is_map()
                    || parameters.len() >= OPENAPI_PARAMETERS_MAX
                {
                    continue;
                }
                match field.kind() {
                    Kind::Message(inner) if !transcode::is_text_type(&inner) => {
                        if !field.is_list()
                            && SpecialForm::of(&inner).is_none()
                            && path.matches('.').count() + 1 < OPENAPI_PARAMETER_DEPTH_MAX
                        {
                            open.push_back((inner, format!("{path}."), format!("{name}.")));
                        }
                    }
                    _ => {
                        let parameter = parameter(&name, "query", &comment_of(self.module, &field));
                        parameters
                            .push(parameter.with("schema", schemas.parameter(&field, self.module)));
                    }
                }
            }
        }
    }
}

fn durable_stream_parameters() -> [ObjectText; 2] {
    [
        (
            "offset",
            "Durable Streams: `-1`, `now`, or the `Stream-Next-Offset` of an earlier answer.",
        ),
        ("live", "Durable Streams: `long-poll` or `sse` waits for events."),
    ]
    .map(|(name, description)| {
        parameter(name, "query", description).with("schema", json!({ "type": "string" }))
    })
}

fn comment_of(module: &DescribedModule, field: &FieldDescriptor) -> String {
    module.comment(&field.parent_file(), field.path())
}

fn parameter(name: &str, place: &str, description: &str) -> ObjectText {
    let parameter = ObjectText::new().with_text("name", name).with_text("in", place);
    parameter.with_text("description", description)
}

fn path_parameter(
    name: &str,
    schema: impl std::fmt::Display,
    description: &str,
    example: Option<Value>,
) -> ObjectText {
    let parameter = parameter(name, "path", description).with("required", true);
    parameter.with("schema", schema).with_some("example", example)
}

fn json_content(schema: ObjectText, example: Option<Value>) -> ObjectText {
    let content = ObjectText::new().with("schema", schema).with_some("example", example);
    ObjectText::new().with("application/json", content)
}

/// `google.api.HttpBody`: bytes of any type.
fn raw_content() -> ObjectText {
    let bytes = json!({ "schema": { "type": "string", "format": "binary" } });
    ObjectText::new().with("application/octet-stream", bytes).with("*/*", "{}")
}
