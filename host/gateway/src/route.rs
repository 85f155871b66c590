//! Finds the method for a path: by full name (`/pkg.Service/Method`) or by `google.api.http` template.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use foldhash::fast::RandomState;
use prost::Message as _;
use prost_reflect::{FieldDescriptor, MessageDescriptor, MethodDescriptor};
use stead_proto::google::api::HttpRule;

use crate::limits;
use crate::mounts::Mount;
use crate::template::{Template, Tree, Variable};
use stead_codec::json_direct::JsonWriter;
use stead_codec::json_write::EnumFormat;
use stead_codec::transcode;
use stead_common::{Address, Status, names};
use stead_registry::descriptor::{has_no_side_effects, http_pattern, http_rule};
use stead_registry::{EdgeOptions, Kind, Method, Service};
use stead_runtime::request::Consistency;

const HTTP_BODY: &str = "google.api.HttpBody";
const HOST_PACKAGES: [&str; 2] = ["grpc.health.", "grpc.reflection."];

/// A method that can be called.
pub struct Endpoint {
    pub descriptor: MethodDescriptor,
    pub service: Arc<str>,
    pub method: Arc<str>,
    /// `/pkg.Service/Method`
    pub path: Arc<str>,
    pub callee: Callee,
    pub input: MessageDescriptor,
    pub output: MessageDescriptor,
    pub client_streams: bool,
    pub server_streams: bool,
    /// Declared `NO_SIDE_EFFECTS`, so GET may call it.
    pub no_side_effects: bool,
    /// `stead.consistency`: the default for callers without the header.
    pub consistency: Option<Consistency>,
    /// A handler vouches for the caller's claims, so the port's keys for tokens play no part.
    pub is_handed_over: bool,
    json_writer: OnceLock<JsonWriter>,
}

/// Who answers.
pub enum Callee {
    Function {
        service: Arc<Service>,
        method: Arc<Method>,
    },
    Admin,
    /// Health checking and reflection, which every port has.
    Host,
}

impl Endpoint {
    pub fn streams(&self) -> bool {
        self.client_streams || self.server_streams
    }

    /// Whether the client must be able to send and receive at the same time. The host's own methods also answer a
    /// stream that was sent as a whole.
    pub fn needs_both_directions(&self) -> bool {
        self.client_streams && matches!(self.callee, Callee::Function { .. })
    }

    pub fn edge(&self) -> Option<&EdgeOptions> {
        let Callee::Function { method, .. } = &self.callee else { return None };
        method.edge.as_deref()
    }

    /// Whether clients may keep an answer until it changes.
    pub fn is_cacheable(&self) -> bool {
        matches!(&self.callee, Callee::Function { method, .. } if method.is_cacheable)
    }

    /// Whether the method's own module may add headers and trailers to answers.
    pub fn sets_answer_metadata(&self) -> bool {
        match &self.callee {
            Callee::Function { service, .. } => service.module.component.sets_answer_metadata(),
            Callee::Admin | Callee::Host => false,
        }
    }

    /// Whether the HTTP routes of the method speak the Durable Streams protocol.
    pub fn is_durable_stream(&self) -> bool {
        matches!(&self.callee, Callee::Function { method, .. } if method.is_durable_stream())
    }

    /// Whether a call is a connection to an entity.
    pub fn is_connection(&self) -> bool {
        matches!(&self.callee, Callee::Function { method, .. } if method.is_connection())
    }

    /// Whether the host answers the method now, and again after each change.
    pub fn is_live(&self) -> bool {
        match &self.callee {
            Callee::Function { service, method } => {
                self.server_streams
                    && service.kind != Kind::Action
                    && !method.is_streamed_command()
                    && !method.is_connection()
            }
            Callee::Admin | Callee::Host => false,
        }
    }

    /// The claims that a caller's token must have, in words. None if callers need no token.
    pub fn wanted_claims(&self, checks_tokens: bool) -> Option<String> {
        let Callee::Function { method, .. } = &self.callee else { return None };
        method.access.wanted_claims(checks_tokens)
    }

    /// None for functions without entities, and for a request without a key, which the call refuses.
    pub fn address(&self, payload: &[u8]) -> Option<Address> {
        let Callee::Function { service, method } = &self.callee else { return None };
        let key = method.key.as_ref().filter(|_| service.kind.has_entities())?;
        Some(Address { journal: service.journal.clone(), id: key.read(payload).ok()? })
    }

    pub(crate) fn reply_to_json(&self, reply: Bytes, enums: EnumFormat) -> Result<Vec<u8>, Status> {
        self.json_writer.get_or_init(|| JsonWriter::new(self.output.clone())).write(reply, enums)
    }

    pub fn new(descriptor: MethodDescriptor, callee: Callee) -> Self {
        let service: Arc<str> = descriptor.parent_service().full_name().into();
        let method: Arc<str> = descriptor.name().into();
        Self {
            path: format!("/{service}/{method}").into(),
            input: descriptor.input(),
            output: descriptor.output(),
            client_streams: descriptor.is_client_streaming(),
            server_streams: descriptor.is_server_streaming(),
            no_side_effects: has_no_side_effects(&descriptor),
            consistency: consistency(&descriptor),
            is_handed_over: false,
            json_writer: OnceLock::new(),
            descriptor,
            service,
            method,
            callee,
        }
    }
}

/// All endpoints of a port. Each revision has a new value.
#[derive(Default)]
pub struct Routes {
    pub by_path: HashMap<Arc<str>, Arc<Endpoint>, RandomState>,
    pub templates: Tree<Binding>,
    pub mounts: Vec<Mount>,
    /// The generation of the live modules from which the routes were made.
    pub generation: u64,
    /// Whether any of the functions may add headers to its answers.
    pub with_answer_metadata: bool,
    /// Whether any of them is a view. If not, calls need no write tokens.
    pub with_views: bool,
    services: BTreeMap<Arc<str>, Vec<Arc<str>>>,
    faults: Vec<String>,
    /// Tells callers where to find services that this port will never have.
    pub elsewhere: Option<&'static str>,
}

/// Maps an HTTP request to a method's request message, and the reply to a response.
pub struct Binding {
    /// The template as it was written.
    pub path: Box<str>,
    pub endpoint: Arc<Endpoint>,
    /// Which one it is of those that the method has.
    pub number: usize,
    pub variables: Vec<(Variable, Vec<FieldDescriptor>)>,
    /// The number of the field, if the only variable is a string of the request itself, as in `/carts/{user_id}`.
    pub only_string: Option<u32>,
    pub verb: Option<Box<str>>,
    pub body: RequestBody,
    pub response_body: Option<FieldDescriptor>,
}

/// The part of the request message that the HTTP body sets.
#[derive(Debug)]
pub enum RequestBody {
    None,
    Whole,
    Field(FieldDescriptor),
}

impl Routes {
    /// If two templates are equal, the first by service name wins, and `faults` reports the other.
    pub fn new(endpoints: impl IntoIterator<Item = Endpoint>) -> Self {
        let mut endpoints: Vec<_> = endpoints.into_iter().map(Arc::new).collect();
        endpoints.sort_by(|a, b| a.path.cmp(&b.path));
        let mut routes = Self::default();
        for endpoint in endpoints {
            routes.bind(&endpoint);
            let methods = routes.services.entry(endpoint.service.clone()).or_default();
            methods.push(endpoint.method.clone());
            routes.by_path.insert(endpoint.path.clone(), endpoint);
        }
        routes
    }

    pub fn has_service(&self, name: &str) -> bool {
        self.services.contains_key(name)
    }

    /// One sentence for each template that is not served.
    pub fn faults(&self) -> &[String] {
        &self.faults
    }

    /// Finds a method by `Service/Method` or `Service.Method`. The package may be left out if the service's name is
    /// unique.
    pub fn by_short_name(&self, typed: &str) -> Result<Arc<Endpoint>, Status> {
        let typed = typed.trim_start_matches('/');
        let services = self.services.keys().map(|name| &**name);
        // Nobody looks for the services that every port has by a short name.
        let services =
            services.filter(|name| !HOST_PACKAGES.iter().any(|package| name.starts_with(package)));
        let (service, method) = match typed.rsplit_once('/').or_else(|| typed.rsplit_once('.')) {
            Some((_, _)) if names::by_end(typed, services.clone())?.is_some() => (typed, ""),
            Some(split) => split,
            None => (typed, ""),
        };
        let missing = |sentence: String| Err(Status::unimplemented(sentence).with_http(404));
        let Some(found) = names::by_end(service, services.clone())? else {
            let what = format!("the host has no service {service}");
            return missing(match self.elsewhere {
                Some(elsewhere) => format!("there is no service {service} here: {elsewhere}"),
                None if services.clone().next().is_none() => format!(
                    "{what}: nothing is deployed yet, or only internal services; deploy a module with \
                     `stead deploy FILE`, or use `stead call --as-operator`"
                ),
                None => names::unknown(&what, service, services),
            });
        };
        let methods = self.services[found].iter().map(|name| &**name);
        if method.is_empty() {
            let methods: Vec<_> = methods.map(|name| format!("{found}/{name}")).collect();
            let listed = names::listed(methods.iter().map(String::as_str));
            return Err(stead_codec::bad_request(format!("name one of the methods: {listed}")));
        }
        let exact = methods.clone().find(|name| *name == method);
        let name = exact.or_else(|| methods.clone().find(|n| n.eq_ignore_ascii_case(method)));
        let path = name.map(|name| format!("/{found}/{name}"));
        match path.and_then(|path| self.by_path.get(&*path)) {
            Some(endpoint) => Ok(endpoint.clone()),
            None => {
                let what = format!("{found} has no method {method}");
                missing(names::unknown(&what, method, methods))
            }
        }
    }

    fn bind(&mut self, endpoint: &Arc<Endpoint>) {
        let Some(mut rule) = http_rule(&endpoint.descriptor) else { return };
        let more = std::mem::take(&mut rule.additional_bindings);
        let rules = std::iter::once(rule).chain(more).take(limits::TEMPLATES_PER_METHOD_MAX);
        for (number, rule) in rules.enumerate() {
            if let Err(fault) = self.bind_one(endpoint, number, rule) {
                let name = endpoint.descriptor.full_name();
                self.faults.push(format!("{name}: {fault}"));
            }
        }
    }

    fn bind_one(
        &mut self,
        endpoint: &Arc<Endpoint>,
        number: usize,
        rule: HttpRule,
    ) -> Result<(), String> {
        let (method, path) = http_pattern(&rule).ok_or("google.api.http has no pattern")?;
        let template = Template::parse(path).map_err(|error| error.to_string())?;
        let input = &endpoint.input;
        let mut variables = Vec::new();
        for variable in &template.variables {
            let fields = transcode::resolve(input, &variable.field)
                .map_err(|fault| format!("path template {path:?}: {fault}"))?;
            if fields.last().is_some_and(|field| field.is_list() || field.is_map()) {
                let field = &variable.field;
                return Err(format!("path template {path:?}: field {field} is repeated"));
            }
            variables.push((variable.clone(), fields));
        }
        let field = |message: &MessageDescriptor, name: &str, what| {
            message.get_field_by_name(name).ok_or_else(|| {
                format!("{what} names {name:?}, which {} does not have", message.full_name())
            })
        };
        let only_string = match &variables[..] {
            [(_, path)] if path.len() == 1 && !path[0].is_list() => {
                (path[0].kind() == prost_reflect::Kind::String).then(|| path[0].number())
            }
            _ => None,
        };
        let binding = Binding {
            path: path.into(),
            endpoint: endpoint.clone(),
            number,
            variables,
            only_string,
            verb: template.verb.as_deref().map(Into::into),
            body: match rule.body.as_str() {
                "" => RequestBody::None,
                "*" => RequestBody::Whole,
                name => RequestBody::Field(field(input, name, "body")?),
            },
            response_body: match rule.response_body.as_str() {
                "" => None,
                name => Some(field(&endpoint.output, name, "response_body")?),
            },
        };
        self.templates.insert(method, &template, binding).map_err(|taken| {
            format!("{method} {path} is taken by {}", taken.endpoint.descriptor.full_name())
        })
    }
}

pub fn is_http_body(message: &MessageDescriptor) -> bool {
    message.full_name() == HTTP_BODY
}

pub fn is_http_body_field(field: &FieldDescriptor) -> bool {
    !field.is_list()
        && matches!(field.kind(), prost_reflect::Kind::Message(message) if is_http_body(&message))
}

/// The options that the gateway reads from `google.protobuf.MethodOptions`. The pool need not know the
/// extensions.
#[derive(Clone, PartialEq, prost::Message)]
struct Options {
    /// `stead.consistency`
    #[prost(int32, optional, tag = "50801")]
    consistency: Option<i32>,
}

/// None for a value that this version does not know.
fn consistency(method: &MethodDescriptor) -> Option<Consistency> {
    let options = Options::decode(method.options().encode_to_vec().as_slice()).ok()?;
    match options.consistency? {
        1 => Some(Consistency::Leased),
        2 => Some(Consistency::Fenced),
        3 => Some(Consistency::Stale),
        4 => Some(Consistency::Stored),
        5 => Some(Consistency::Majority),
        6 => Some(Consistency::All),
        _ => None,
    }
}
