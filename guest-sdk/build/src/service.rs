//! The code for a protobuf service: the trait that an entity or an action implements, the function
//! that calls its methods by name, and the client. The module `workflow` generates the trait of a
//! workflow.

use std::collections::{HashMap, HashSet};
use std::fmt::Write;

use heck::ToUpperCamelCase;
use prost_build::{Comments, Method, Service, ServiceGenerator};
use protox::prost_reflect::{DescriptorPool, MethodDescriptor};

use crate::exports::{ExportedAs, Exports};
use crate::lasting_fields::LastingFields;
use crate::workflow::{self, Workflows};

pub struct Generator {
    /// The deflated file descriptor set, beside the generated code.
    pub descriptor_file: String,
    /// The comments, until they are in the generated code.
    pub comment_file: Option<String>,
    pub workflows: Workflows,
    /// The messages, enums and services, as `the.package.NameInRust`.
    pub names: HashSet<String>,
    /// The full names of the streamed commands of replicated entities.
    pub streamed_commands: HashSet<String>,
    /// The full names of the connections of event-sourced and value entities.
    pub connections: HashSet<String>,
    pub lasting_fields: HashMap<String, LastingFields>,
}

impl ServiceGenerator for Generator {
    fn generate(&mut self, service: Service, buf: &mut String) {
        let full_name = match service.package.as_str() {
            "" => service.proto_name.clone(),
            package => format!("{package}.{}", service.proto_name),
        };
        let docs = docs(&service.comments, "");
        match self.workflows.get(&full_name) {
            Some(roles) => {
                let described = self.fields(&full_name);
                workflow::generate(&service, &full_name, &docs, &described, roles, buf);
            }
            None => {
                self.entity(&service, &full_name, &docs, buf);
                self.described(&service, &full_name, buf);
            }
        }
        client(
            &service,
            &full_name,
            &self.free_name(&service, "Client"),
            &self.lasting_fields,
            buf,
        );
        // A guest may well leave out the code of Google's packages.
        if let Some(file) = self.comment_file.take_if(|_| service.package != "google.longrunning") {
            comments(&file, buf);
        }
    }
}

impl Generator {
    /// The name of the service with this ending, and with `_` if something in the package has that name.
    fn free_name(&self, service: &Service, ending: &str) -> String {
        let taken = self.names.contains(&format!("{}.{}{ending}", service.package, service.name));
        format!("{}{ending}{}", service.name, if taken { "_" } else { "" })
    }

    /// The type parameter ends in `_`, so that it hides no type of the .proto.
    fn entity(&self, service: &Service, full_name: &str, docs: &str, buf: &mut String) {
        let name = &service.name;
        let mut methods = String::new();
        let mut arms = String::new();
        for method in &service.methods {
            let mut method = method.clone();
            let path = format!("{full_name}.{}", method.proto_name);
            let is_connection = self.connections.contains(&path);
            // Each turn of a connection or a streamed command is handled as a unary call is.
            if is_connection || self.streamed_commands.contains(&path) {
                method.server_streaming = false;
            }
            if is_connection {
                method.client_streaming = false;
                method.input_type = format!("::stead_sdk::ConnectionTurn<{}>", method.input_type);
            }
            let method = &method;
            methods.push_str(&self::docs(&method.comments, "    "));
            methods.push_str(&signature(method, is_live(method, &service.methods)));
            arms.push_str(&arm(method, is_connection));
        }
        let described = self.fields(full_name);
        let _ = write!(
            buf,
            r#"{docs}#[allow(dead_code)]
pub trait {name}: ::core::marker::Sized + 'static {{
{methods}}}

/// The service `{full_name}`, implemented by `E_`, for `stead_sdk::export!`.
#[allow(dead_code, non_snake_case)]
pub fn {name}<E_: {name}>() -> ::stead_sdk::service::Service<E_> {{
    #[allow(unused_variables)]
    fn dispatch<E_: {name}>(
        state: &E_,
        ctx: &mut ::stead_sdk::Context<E_>,
        method: &str,
        payload: &[u8],
    ) -> ::stead_sdk::Outcome<E_, ::std::vec::Vec<u8>> {{
        match method {{
{arms}            other => ::core::result::Result::Err(::stead_sdk::service::unknown_method({full_name:?}, other)),
        }}
    }}
    ::stead_sdk::service::Service {{
{described}        dispatch: dispatch::<E_>,
    }}
}}
"#
        );
    }

    fn described(&self, service: &Service, full_name: &str, buf: &mut String) {
        let name = self.free_name(service, "Rows");
        let described = self.fields(full_name);
        let _ = write!(
            buf,
            r#"
/// The service `{full_name}` of a view, for `stead_sdk::export!`.
#[allow(dead_code, non_snake_case)]
pub fn {name}() -> ::stead_sdk::service::Rows {{
    ::stead_sdk::service::Rows {{
{described}    }}
}}
"#
        );
    }

    fn fields(&self, full_name: &str) -> String {
        let descriptor_file = &self.descriptor_file;
        format!(
            r#"        name: {full_name:?},
        descriptors: include_bytes!(concat!(env!("OUT_DIR"), "/", {descriptor_file:?})),
"#
        )
    }
}

pub fn streamed_commands(pool: &DescriptorPool, exports: &Exports) -> HashSet<String> {
    let mut names = HashSet::new();
    for method in streamed_responses(pool) {
        let kind = exports.kind(&method.parent_service().name().to_upper_camel_case());
        let is_implied = kind == Some(ExportedAs::Replicated) && !has_unary_match(&method);
        if is_implied || is_declared_command(&method) {
            names.insert(method.full_name().to_owned());
        }
    }
    names
}

pub fn connections(pool: &DescriptorPool, exports: &Exports) -> HashSet<String> {
    let mut names = HashSet::new();
    for method in streamed_responses(pool) {
        let service = method.parent_service().name().to_upper_camel_case();
        if method.is_client_streaming() && exports.has_connections(&service) {
            names.insert(method.full_name().to_owned());
        }
    }
    names
}

pub fn streamed_responses(pool: &DescriptorPool) -> Vec<MethodDescriptor> {
    let mut methods = Vec::new();
    for service in pool.services() {
        methods.extend(service.methods().filter(MethodDescriptor::is_server_streaming));
    }
    methods
}

pub fn is_declared_command(method: &MethodDescriptor) -> bool {
    let option = method.parent_pool().get_extension_by_name("stead.streamed_command");
    option.is_some_and(|option| method.options().get_extension(&option).as_bool() == Some(true))
}

/// Whether a unary method of the service has the same request and response, and so can answer a live one.
pub fn has_unary_match(method: &MethodDescriptor) -> bool {
    method.parent_service().methods().any(|other| {
        let is_unary = !other.is_client_streaming() && !other.is_server_streaming();
        is_unary && other.input() == method.input() && other.output() == method.output()
    })
}

/// Whether another method of an entity could answer the streamed one.
fn is_live(method: &Method, others: &[Method]) -> bool {
    let answers = |other: &Method| {
        !other.client_streaming
            && !other.server_streaming
            && other.input_proto_type == method.input_proto_type
            && other.output_proto_type == method.output_proto_type
    };
    method.server_streaming && !method.client_streaming && others.iter().any(answers)
}

/// Puts the comments of the .proto files into a custom section of the module.
fn comments(file: &str, buf: &mut String) {
    let bytes = format!("include_bytes!(concat!(env!(\"OUT_DIR\"), \"/\", {file:?}))");
    let _ = write!(
        buf,
        r#"
#[cfg(target_arch = "wasm32")]
const _: () = {{
    #[unsafe(link_section = "stead:comments")]
    pub static _COMMENTS: [u8; {bytes}.len()] = *{bytes};
}};
"#
    );
}

fn signature(method: &Method, is_live: bool) -> String {
    let Method { name, input_type, output_type, .. } = method;
    let request = match method.client_streaming {
        true => format!("requests: ::stead_sdk::Requests<{input_type}>"),
        false => format!("command: {input_type}"),
    };
    let (responses, result) = match method.server_streaming {
        true => (
            format!(", responses: ::stead_sdk::Responses<{output_type}>"),
            "::core::result::Result<(), ::stead_sdk::Rejection>".to_owned(),
        ),
        false => (String::new(), format!("::stead_sdk::Outcome<Self, {output_type}>")),
    };
    let head = format!(
        "    fn {name}(&self, ctx: &mut ::stead_sdk::Context<Self>, {request}{responses}) -> {result}"
    );
    match is_live {
        true => format!(
            "    /// For an entity, the host answers this method itself. An action has to implement it.\n\
             {head} {{\n        \
             let _ = (ctx, command, responses);\n        \
             ::core::result::Result::Err(::stead_sdk::service::not_implemented({:?}))\n    }}\n",
            method.proto_name
        ),
        false => format!("{head};\n"),
    }
}

fn arm(method: &Method, is_connection: bool) -> String {
    let (serve, payload) = match (method.client_streaming, method.server_streaming) {
        _ if is_connection => ("serve_connection", "payload, "),
        (false, false) => ("serve", "payload, "),
        (true, false) => ("serve_streamed_in", ""),
        (false, true) => ("serve_streamed_out", "payload, "),
        (true, true) => ("serve_streamed", ""),
    };
    format!(
        "            {:?} => ::stead_sdk::service::{serve}(state, ctx, {payload}{:?}, E_::{}),\n",
        method.proto_name,
        method.input_proto_type.trim_start_matches('.'),
        method.name
    )
}

/// The client of the service, wherever it is deployed. Only tests can call its methods that stream.
fn client(
    service: &Service,
    full_name: &str,
    name: &str,
    lasting_fields: &HashMap<String, LastingFields>,
    buf: &mut String,
) {
    let mut methods = String::new();
    let unary = |method: &&Method| !method.client_streaming && !method.server_streaming;
    for method in service.methods.iter().filter(unary) {
        let Method { name, proto_name, input_type, output_type, .. } = method;
        methods.push_str(&docs(&method.comments, "    "));
        let _ = write!(
            methods,
            r#"    pub fn {name}(request: {input_type}) -> ::stead_sdk::Call<{output_type}> {{
        ::stead_sdk::Call::new({full_name:?}, {proto_name:?}, &request)
    }}
"#
        );
    }
    for method in service.methods.iter().filter(|method| !unary(method)) {
        let Method { name, proto_name, input_type, output_type, .. } = method;
        let (parameter, requests) = match method.client_streaming {
            true => (format!("requests: ::std::vec::Vec<{input_type}>"), "requests"),
            false => (format!("request: {input_type}"), "[request]"),
        };
        methods.push_str(&docs(&method.comments, "    "));
        let _ = write!(
            methods,
            r#"    #[cfg(not(target_arch = "wasm32"))]
    pub fn {name}({parameter}) -> ::stead_sdk::testing::StreamedCall<{output_type}> {{
        ::stead_sdk::testing::StreamedCall::new({full_name:?}, {proto_name:?}, {requests})
    }}
"#
        );
    }
    for method in service.methods.iter().filter(|method| method.server_streaming) {
        let Method { name, proto_name, input_type, output_type, .. } = method;
        let constant = name.trim_start_matches("r#").to_uppercase();
        let lasting = lasting_fields.get(&format!("{full_name}.{proto_name}"));
        let lasting = lasting.map(LastingFields::code).unwrap_or_default();
        let _ = write!(
            methods,
            r#"    /// The method `{proto_name}`, for `ctx.connections` and `ctx.hand_over`.
    pub const {constant}: ::stead_sdk::StreamedMethod<{input_type}, {output_type}> =
        ::stead_sdk::StreamedMethod::new({full_name:?}, {proto_name:?}){lasting};
"#
        );
    }
    let _ = write!(
        buf,
        r#"
/// Creates calls of the service `{full_name}`, for forwards, effects, steps and timers.
#[allow(dead_code)]
pub struct {name};

#[allow(dead_code)]
impl {name} {{
{methods}}}
"#
    );
}

pub fn docs(comments: &Comments, indent: &str) -> String {
    let mut text = String::new();
    for line in &comments.leading {
        let _ = writeln!(text, "{indent}///{}", escape(line));
    }
    text
}

/// Comments in a .proto are not Rust documentation: escapes links and code.
fn escape(line: &str) -> String {
    let mut text = String::with_capacity(line.len() + 1);
    if !line.starts_with(' ') && !line.is_empty() {
        text.push(' ');
    }
    for character in line.chars() {
        if matches!(character, '[' | ']' | '<' | '>' | '`') {
            text.push('\\');
        }
        text.push(character);
    }
    text.trim_end().to_owned()
}
