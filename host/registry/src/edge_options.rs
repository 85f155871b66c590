//! What a method asks of the gateway: `(stead.http)`, rates for each client, and a filled `update_mask`.
//!
//! The status and the location follow from the option and the reply alone. So a retry that gets a stored reply gets them too.

mod location;

use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, MethodDescriptor};

use crate::client_limit::ClientLimit;
use crate::limits::ASKED_HEADERS_MAX;
use crate::{Kind, descriptor};
use stead_common::text;

pub use location::LocationPart;

const HTTP_RESPONSE: &str = "google.rpc.HttpResponse";

#[derive(Debug)]
pub struct EdgeOptions {
    /// Of a success at an HTTP route.
    pub status: u16,
    pub location: Vec<LocationPart>,
    /// The reply is a `google.rpc.HttpResponse`, which a route sends as it is.
    pub is_raw_response: bool,
    /// The request headers that the function asks for, in lower case.
    pub headers: Vec<String>,
    pub wants_address: bool,
    pub ignores_unknown_query: Option<bool>,
    /// The field that a PATCH fills, if its body is one field.
    pub update_mask: Option<FieldDescriptor>,
    pub limits: Vec<ClientLimit>,
}

/// The option has the same number for methods and services. The pool need not know it.
#[derive(Clone, PartialEq, prost::Message)]
struct WithHttpOption {
    #[prost(message, optional, tag = "50860")]
    http: Option<HttpOption>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct HttpOption {
    #[prost(uint32, tag = "1")]
    status: u32,
    #[prost(string, tag = "2")]
    location: String,
    #[prost(bool, tag = "3")]
    raw_response: bool,
    #[prost(string, repeated, tag = "4")]
    headers: Vec<String>,
    #[prost(bool, tag = "5")]
    client_address: bool,
    #[prost(bool, optional, tag = "6")]
    ignore_unknown_query: Option<bool>,
}

impl HttpOption {
    fn of(options: &DynamicMessage) -> Result<Self, String> {
        match WithHttpOption::decode(&*options.encode_to_vec()) {
            Ok(options) => Ok(options.http.unwrap_or_default()),
            Err(error) => Err(format!("its stead.Http cannot be read: {error}")),
        }
    }

    fn shapes_response(&self) -> bool {
        self.status != 0 || !self.location.is_empty() || self.raw_response
    }

    /// Half a sentence.
    fn response_fault(&self, method: &MethodDescriptor, kind: Kind) -> Option<String> {
        let Self { status, location, raw_response, .. } = self;
        let Some(rule) = descriptor::http_rule(method) else {
            return Some(
                "status, location and raw_response apply only to routes; add a (google.api.http)"
                    .into(),
            );
        };
        Some(if streams(method) {
            "status, location and raw_response need a unary method; remove them, or write an HTTP handler".into()
        } else if *raw_response && method.output().full_name() != HTTP_RESPONSE {
            format!("raw_response needs a method that returns {HTTP_RESPONSE}")
        } else if *raw_response
            && (*status != 0
                || !location.is_empty()
                || descriptor::http_bindings(&rule).any(|it| !it.response_body.is_empty()))
        {
            "raw_response leaves the whole response to the function; remove status, location and response_body".into()
        } else if !matches!(status, 0 | 200..=205 | 301..=303 | 307 | 308) {
            format!(
                "the status {status} must be 200 to 205, 301, 302, 303, 307 or 308; for others, use raw_response"
            )
        } else if *status >= 300 && location.is_empty() && kind != Kind::Action {
            format!("the status {status} needs a location, such as \"/orders/{{id}}\"")
        } else {
            return None;
        })
    }
}

impl EdgeOptions {
    /// None if the method asks for nothing. The error is a sentence without the method's name.
    pub(crate) fn of(method: &MethodDescriptor, kind: Kind) -> Result<Option<Box<Self>>, String> {
        let own = HttpOption::of(&method.options())?;
        let shared = HttpOption::of(&method.parent_service().options())?;
        let limits = ClientLimit::of(method)?;
        let update_mask = patched_mask(method, |body| !matches!(body, "" | "*"));
        let is_plain = own == HttpOption::default() && shared == own;
        if is_plain && limits.is_empty() && update_mask.is_none() {
            return Ok(None);
        }
        if shared.shapes_response() {
            return Err("(stead.service_http) cannot have a status, location or raw_response; move it to the method's (stead.http)".into());
        }
        if let Some(fault) = own.response_fault(method, kind).filter(|_| own.shapes_response()) {
            return Err(format!("in (stead.http), {fault}"));
        }
        let location = location::parse(&own.location, &method.output())
            .map_err(|fault| format!("in (stead.http), the location {fault}"))?;
        let (headers, wants_address) = match without_headers(method, kind) {
            Some(which) if own.client_address || !own.headers.is_empty() => {
                return Err(format!(
                    "{which} gets neither headers nor the client's address; ask for them in an action that calls it"
                ));
            }
            Some(_) => (Vec::new(), false),
            None => (
                header_names([own.headers, shared.headers].concat())?,
                own.client_address || shared.client_address,
            ),
        };
        Ok(Some(Box::new(Self {
            status: own.status.max(200) as u16,
            location,
            is_raw_response: own.raw_response,
            headers,
            wants_address,
            ignores_unknown_query: own.ignore_unknown_query.or(shared.ignore_unknown_query),
            update_mask,
            limits,
        })))
    }

    /// Whether a success has a body.
    pub fn has_content(&self) -> bool {
        self.status < 204
    }

    pub fn redirects(&self) -> bool {
        self.status >= 300
    }

    /// What a deploy says of a mask that its author may expect to be filled.
    pub(crate) fn unfilled_mask(method: &MethodDescriptor) -> Option<String> {
        patched_mask(method, |body| body == "*")?;
        Some(format!(
            "{}: with body: \"*\", the client sends the update_mask; PATCH fills it if body names the resource's field",
            method.full_name()
        ))
    }
}

fn streams(method: &MethodDescriptor) -> bool {
    method.is_server_streaming() || method.output().full_name() == "stead.stream.v1.Stream"
}

/// Names a method whose responses are shared by callers, or whose code runs again without the caller.
fn without_headers(method: &MethodDescriptor, kind: Kind) -> Option<&'static str> {
    match kind {
        Kind::Action => None,
        Kind::View => Some("a view"),
        Kind::Workflow => Some("a workflow"),
        _ if descriptor::is_cacheable(method) => Some("a (stead.cacheable) method"),
        _ if crate::live_method::is_streamed_command(method, Some(kind)) => None,
        _ => streams(method).then_some("a stream of an entity"),
    }
}

fn header_names(mut names: Vec<String>) -> Result<Vec<String>, String> {
    for name in &mut names {
        name.make_ascii_lowercase();
        if !text::is_plain_name(name, usize::MAX) {
            return Err(format!(
                "it asks for the header {name:?}; write one name in each entry, such as \"cookie\""
            ));
        }
        if name.starts_with("stead-") {
            return Err(format!(
                "it asks for the header {name}, which belongs to the host; remove it"
            ));
        }
    }
    names.sort_unstable();
    names.dedup();
    match names.len() {
        ..=ASKED_HEADERS_MAX => Ok(names),
        count => Err(format!("it asks for {count} headers; the limit is {ASKED_HEADERS_MAX}")),
    }
}

/// The request's `update_mask`, if the method has a route for PATCH with such a body.
fn patched_mask(method: &MethodDescriptor, is_body: fn(&str) -> bool) -> Option<FieldDescriptor> {
    let mask = method.input().get_field_by_name("update_mask").filter(|it| !it.is_list())?;
    let rule = descriptor::http_rule(method)?;
    let is_patched = descriptor::http_bindings(&rule).any(|binding| {
        matches!(descriptor::http_pattern(binding), Some(("PATCH", _))) && is_body(&binding.body)
    });
    let is_mask = mask.kind().as_message()?.full_name() == "google.protobuf.FieldMask";
    (is_patched && is_mask).then_some(mask)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::compile;

    fn of(kind: Kind, of_service: &str, of_method: &str) -> Result<Box<EdgeOptions>, String> {
        let source = format!(
            r#"syntax = "proto3"; import "stead/options.proto"; import "google/api/annotations.proto";
               message M {{ string id = 1; repeated string tags = 2; }}
               service S {{ {of_service} rpc Get(M) returns (M) {{ {of_method} }} }}"#
        );
        let pool = descriptor::read(&compile(source.leak())).unwrap();
        let method = pool.get_service_by_name("S").unwrap().methods().next().unwrap();
        EdgeOptions::of(&method, kind).map(Option::unwrap)
    }

    #[test]
    fn an_option_that_cannot_hold_is_refused_with_its_field() {
        for (fields, reason) in [
            ("status: 404", "must be 200 to 205"),
            ("status: 304", "must be 200 to 205"),
            ("status: 303", "needs a location"),
            ("location: '/a/{tags}'", "no string or integer field of M"),
            ("location: '/a/{id'", "a { without }"),
            ("location: '/a b'", "percent-encode"),
            ("raw_response: true", "returns google.rpc.HttpResponse"),
            ("headers: 'cookie, host'", "one name in each entry"),
            ("headers: 'Stead-Claim-sub'", "belongs to the host"),
        ] {
            let options = format!(
                "option (google.api.http).get = '/a'; option (stead.http) = {{ {fields} }};"
            );
            let fault = of(Kind::Value, "", &options).unwrap_err();
            assert!(fault.contains(reason), "{fault}");
        }
        for (of_service, of_method, reason) in [
            ("", "option (stead.http).status = 201;", "add a (google.api.http)"),
            ("option (stead.service_http).status = 201;", "", "move it"),
            ("", "option (stead.limit).per_caller = '5';", "in per_caller of (stead.limit)"),
        ] {
            assert!(of(Kind::Action, of_service, of_method).unwrap_err().contains(reason));
        }
    }

    #[test]
    fn a_response_that_callers_share_cannot_depend_on_a_header() {
        let shared = "option (stead.service_http).headers = 'Cookie';";
        let own = "option (stead.http).headers = 'host';";
        assert_eq!(of(Kind::Value, shared, own).unwrap().headers, ["cookie", "host"]);
        for (kind, more) in [(Kind::View, ""), (Kind::Value, "option (stead.cacheable) = true;")] {
            assert!(of(kind, shared, more).unwrap().headers.is_empty());
            assert!(of(kind, "", &format!("{own} {more}")).unwrap_err().contains("gets neither"));
        }
    }
}
