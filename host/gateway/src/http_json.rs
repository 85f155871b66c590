//! HTTP/JSON by `google.api.http`. Path, query and body make up the request's message; the response's body is
//! the reply or one of its fields. `google.api.HttpBody` is a raw body.

use bytes::Bytes;
use http::header::{ALLOW, CONTENT_TYPE, ETAG, HeaderName, HeaderValue, IF_NONE_MATCH, LOCATION};
use http::request::Parts;
use http::{Method, Response, StatusCode};
use http_body::Body as _;
use prost::Message as _;
use prost::encoding::string;
use prost_reflect::{DynamicMessage, MessageDescriptor, Value};
use stead_proto::google::api::HttpBody;

use crate::body::Body;
use crate::etag::{self, AnswerTag};
use crate::exchange::Exchange;
use crate::incoming::RequestContent;
use crate::representation::usable_encodings;
use crate::route::{Binding, Endpoint, RequestBody, is_http_body, is_http_body_field};
use crate::{
    answer_metadata, connect, durable_stream, error, ignored_body, location, query, raw_body,
    stream, template,
};
use stead_codec::json_write::EnumFormat;
use stead_codec::{compression, transcode, update_mask};
use stead_common::Status;
use stead_runtime::entity::RememberedAnswer;

pub const ACCEPT_POST: HeaderName = HeaderName::from_static("accept-post");

pub async fn serve(exchange: &mut Exchange<'_>, body: RequestContent) -> Response<Body> {
    let path = exchange.parts.uri.path();
    let method = exchange.parts.method.as_str();
    let reads = is_read(&exchange.parts.method);
    let segments = template::segments(path);
    let routes = exchange.routes;
    let found = routes.templates.find(method, &segments);
    let found = found.or_else(|| routes.templates.find("GET", &segments).filter(|_| reads));
    let Some(binding) = found else {
        return Box::pin(refuse(exchange, &segments)).await;
    };
    match reply(exchange, binding, &segments, body).await {
        Ok(response) => response,
        Err(status) => failure(&status),
    }
}

/// HEAD is served where GET is.
fn is_read(method: &Method) -> bool {
    matches!(*method, Method::GET | Method::HEAD)
}

/// No template matches. Another HTTP method or the method's full name may.
async fn refuse(exchange: &mut Exchange<'_>, segments: &[&str]) -> Response<Body> {
    let path = exchange.parts.uri.path();
    let routes = exchange.routes;
    let by_name = routes.by_path.get(path);
    if let Some(endpoint) = by_name
        && exchange.parts.method == Method::POST
    {
        let given = exchange.head.content_type.unwrap_or("none");
        let sentence = format!(
            "content-type {given} is not supported at {}; send application/json, \
             application/proto, application/connect+json, application/grpc or \
             application/grpc-web",
            endpoint.path
        );
        let status = Status::invalid_argument(sentence).with_http(415);
        return failure(&status);
    }
    if let Some(endpoint) = by_name
        && endpoint.no_side_effects
        && is_read(&exchange.parts.method)
    {
        return connect::get(exchange, endpoint).await;
    }
    let mut methods = routes.templates.methods(segments);
    if by_name.is_some() {
        methods.push("POST");
    }
    if methods.contains(&"GET") {
        methods.push("HEAD");
    }
    if methods.is_empty() {
        return error::json(&exchange.not_found(exchange.unknown_path()));
    }
    methods.sort_unstable();
    methods.dedup();
    let allow = methods.join(", ");
    let sentence = format!("{} is not served at {path}; use {allow}", exchange.parts.method);
    let mut response = error::json(&Status::unimplemented(sentence).with_http(405));
    if let Ok(allow) = HeaderValue::try_from(allow) {
        response.headers_mut().insert(ALLOW, allow);
    }
    response
}

/// A 415 names the accepted content types.
fn failure(status: &Status) -> Response<Body> {
    let mut response = error::json(status);
    if status.http == Some(415) {
        let known = "application/json, application/proto, application/grpc+proto, \
                     application/grpc-web+proto, application/grpc-web-text+proto";
        response.headers_mut().insert(ACCEPT_POST, HeaderValue::from_static(known));
    }
    response
}

async fn reply(
    exchange: &mut Exchange<'_>,
    binding: &Binding,
    segments: &[&str],
    body: RequestContent,
) -> Result<Response<Body>, Status> {
    let endpoint = &binding.endpoint;
    stream::check_http(endpoint)?;
    exchange.span.route(exchange.parts.method.as_str(), &binding.path);
    let deadline = match endpoint.server_streams {
        true => None,
        false => Some(exchange.deadline()?),
    };
    let (payload, enums) = match &binding.body {
        RequestBody::None => {
            if !body.is_end_stream() {
                ignored_body::report(exchange, binding, &body);
            }
            // Else HTTP/2 would keep what the client sends all the same.
            drop(body);
            from_url(exchange.parts, binding, segments)?
        }
        body_rule => {
            let bytes = exchange.read(body, false).await?;
            let bytes =
                compression::decode(bytes, exchange.head.content_encoding, &mut exchange.held)?;
            let mut message = from_body(endpoint, body_rule, exchange, &bytes)?;
            let enums = add_url(&mut message, exchange.parts, binding, segments)?;
            if let RequestBody::Field(resource) = body_rule
                && let Some(mask) = endpoint.edge().and_then(|it| it.update_mask.as_ref())
                && exchange.parts.method == Method::PATCH
                && !is_http_body_field(resource)
            {
                update_mask::fill(&mut message, mask, resource, &bytes)?;
            }
            (message.encode_to_vec().into(), enums)
        }
    };
    if endpoint.is_durable_stream() {
        return Ok(Box::pin(durable_stream::serve(exchange, endpoint, payload)).await);
    }
    let Some(deadline) = deadline else {
        return match is_http_body(&endpoint.output) {
            true => {
                let response = Box::pin(stream::raw(exchange, endpoint, payload)).await?;
                Ok(unless_known(response, exchange))
            }
            false => Box::pin(stream::http(exchange, endpoint, payload)).await,
        };
    };
    let remembered = exchange.remembered(endpoint, &payload);
    let reply = match &remembered {
        Some(answer) => answer.reply.clone(),
        None => exchange.call(endpoint, payload, deadline).await?,
    };
    let options = endpoint.edge();
    if options.is_some_and(|it| it.is_raw_response) {
        return Ok(transfer(raw_body::of_response(reply)?, exchange));
    }
    let is_conditional =
        is_read(&exchange.parts.method) && options.is_none_or(|it| it.status == 200);
    let tag = AnswerTag::of(endpoint, &reply).filter(|_| is_conditional);
    if let Some(known) = tag.as_ref().and_then(|tag| tag.not_modified(&exchange.parts.headers)) {
        return Ok(known);
    }
    let location = match options {
        Some(it) => location::of_reply(it, &endpoint.output, &reply, &exchange.answer_metadata)?,
        None => None,
    };
    let mut response = to_response(exchange, binding, reply, remembered.as_deref(), enums)?;
    if let Some(location) = location {
        response.headers_mut().insert(LOCATION, location);
    }
    match tag {
        Some(tag) => tag.describe(response.headers_mut()),
        None if exchange.answer_metadata.is_some() => response = unless_known(response, exchange),
        None => {}
    }
    Ok(response)
}

/// Responds with 304 if the client has the `etag` that the function has set.
fn unless_known(response: Response<Body>, exchange: &Exchange<'_>) -> Response<Body> {
    let Parts { method, headers, .. } = exchange.parts;
    let is_known = is_read(method)
        && response.status() == StatusCode::OK
        && headers.contains_key(IF_NONE_MATCH)
        && answer_metadata::header(&exchange.answer_metadata, &ETAG)
            .is_some_and(|tag| etag::is_known(&tag, headers));
    if is_known { etag::unchanged() } else { response }
}

/// The request of a method whose path and query say all.
pub fn from_url(
    parts: &Parts,
    binding: &Binding,
    segments: &[&str],
) -> Result<(Bytes, EnumFormat), Status> {
    // Most reads name only their entity, and need no dynamic message.
    if let (Some(number), None) = (binding.only_string, parts.uri.query())
        && let Ok(text) =
            template::value(&binding.variables[0].0, segments, binding.verb.as_deref())
        && !text.is_empty()
    {
        let mut payload = Vec::with_capacity(string::encoded_len(number, &text));
        string::encode(number, &text, &mut payload);
        return Ok((payload.into(), EnumFormat::Names));
    }
    let mut message = DynamicMessage::new(binding.endpoint.input.clone());
    let enums = add_url(&mut message, parts, binding, segments)?;
    Ok((message.encode_to_vec().into(), enums))
}

/// The request of a document's socket. That has no body, so its query may set any field.
pub fn of_editor(
    parts: &Parts,
    binding: &Binding,
    segments: &[&str],
    is_field: impl Fn(&str) -> bool,
) -> Result<Bytes, Status> {
    let mut message = DynamicMessage::new(binding.endpoint.input.clone());
    let pairs = parts.uri.query().unwrap_or_default().split('&');
    for pair in pairs.filter(|pair| is_field(pair.split('=').next().unwrap_or_default())) {
        from_query(&mut message, binding, pair, true)?;
    }
    add_path(&mut message, binding, segments)?;
    Ok(message.encode_to_vec().into())
}

/// Sets the fields that are in the path and the query.
fn add_url(
    message: &mut DynamicMessage,
    parts: &Parts,
    binding: &Binding,
    segments: &[&str],
) -> Result<EnumFormat, Status> {
    let mut enums = EnumFormat::Names;
    // The query of a durable stream belongs to its protocol.
    if let Some(query) = parts.uri.query().filter(|_| !binding.endpoint.is_durable_stream()) {
        let free = !matches!(binding.body, RequestBody::Whole);
        enums = from_query(message, binding, query, free)?;
    }
    add_path(message, binding, segments)?;
    Ok(enums)
}

fn add_path(
    message: &mut DynamicMessage,
    binding: &Binding,
    segments: &[&str],
) -> Result<(), Status> {
    for (variable, fields) in &binding.variables {
        let fault = |fault: &str| {
            Status::invalid_argument(format!("{} in the path {fault}", variable.field))
        };
        let text = template::value(variable, segments, binding.verb.as_deref()).map_err(fault)?;
        transcode::set_from_text(message, fields, &text).map_err(|text| fault(&text))?;
    }
    Ok(())
}

fn from_body(
    endpoint: &Endpoint,
    rule: &RequestBody,
    exchange: &Exchange<'_>,
    bytes: &[u8],
) -> Result<DynamicMessage, Status> {
    // With all of its parameters: a form cannot be read without its boundary.
    let content_type = exchange.parts.headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok());
    // To the Durable Streams protocol, a missing type has a meaning.
    let unnamed = if endpoint.is_durable_stream() { "" } else { "application/octet-stream" };
    let content_type = content_type.unwrap_or(unnamed);
    match rule {
        RequestBody::Whole if is_http_body(&endpoint.input) => {
            raw(&endpoint.input, content_type, bytes)
        }
        RequestBody::Field(field) if is_http_body_field(field) => {
            let mut message = DynamicMessage::new(endpoint.input.clone());
            if let prost_reflect::Kind::Message(inner) = field.kind() {
                message.set_field(field, Value::Message(raw(&inner, content_type, bytes)?));
            }
            Ok(message)
        }
        rule => {
            match exchange.head.content_type {
                Some(name) if name.eq_ignore_ascii_case("application/json") => {}
                // With the mask that a PATCH fills, a body has the meaning of RFC 7396.
                Some(name)
                    if name.eq_ignore_ascii_case("application/merge-patch+json")
                        && exchange.parts.method == http::Method::PATCH => {}
                None if bytes.is_empty() => {}
                given => {
                    return Err(Status::invalid_argument(format!(
                        "content-type {} is not supported here; send application/json",
                        given.unwrap_or("none")
                    ))
                    .with_http(415));
                }
            }
            match rule {
                RequestBody::Field(field) => {
                    transcode::field_from_json(&endpoint.input, field, bytes)
                }
                RequestBody::Whole | RequestBody::None => {
                    transcode::from_json(&endpoint.input, bytes)
                }
            }
        }
    }
}

fn raw(
    message: &MessageDescriptor,
    content_type: &str,
    data: &[u8],
) -> Result<DynamicMessage, Status> {
    let body =
        HttpBody { content_type: content_type.into(), data: data.into(), extensions: Vec::new() };
    transcode::decode(message, body.encode_to_vec().into())
}

/// Each parameter but `$alt` names a field, perhaps by a dotted path. `free` is false if the body sets all fields.
fn from_query(
    message: &mut DynamicMessage,
    binding: &Binding,
    query: &str,
    free: bool,
) -> Result<EnumFormat, Status> {
    let mut enums = EnumFormat::Names;
    let (endpoint, ignores_unknown) = (&binding.endpoint, ignores_unknown_query(binding));
    let is_read =
        |name: &str| !ignores_unknown || name == "$alt" || has_field(&endpoint.input, name);
    for pair in query::pairs_named(query, is_read) {
        let (name, value) = pair?;
        let fault =
            |fault: &str| Status::invalid_argument(format!("query parameter {name}: {fault}"));
        if name == "$alt" {
            enums = EnumFormat::of_alt(&value).map_err(|text| fault(&text))?;
            continue;
        }
        if !free && ignores_unknown {
            continue;
        } else if !free {
            return Err(fault("this method takes its fields from the body"));
        }
        let fields = transcode::resolve(&endpoint.input, &name).map_err(|text| fault(&text))?;
        transcode::set_from_text(message, &fields, &value).map_err(|text| fault(&text))?;
    }
    Ok(enums)
}

/// Links to pages carry parameters for others, such as `utm_source`. In an API, an unknown one is more likely a misspelt filter.
fn ignores_unknown_query(binding: &Binding) -> bool {
    let options = binding.endpoint.edge();
    options.and_then(|it| it.ignores_unknown_query).unwrap_or_else(|| {
        is_http_body(&binding.endpoint.output)
            || binding.response_body.as_ref().is_some_and(is_http_body_field)
            || options.is_some_and(|it| it.is_raw_response || it.redirects())
    })
}

fn has_field(message: &MessageDescriptor, path: &str) -> bool {
    let inside = |kind: prost_reflect::Kind, name| {
        let message = kind.as_message()?;
        Some(
            message
                .get_field_by_name(name)
                .or_else(|| message.get_field_by_json_name(name))?
                .kind(),
        )
    };
    path.split('.').try_fold(prost_reflect::Kind::Message(message.clone()), inside).is_some()
}

fn to_response(
    exchange: &Exchange<'_>,
    binding: &Binding,
    reply: Bytes,
    remembered: Option<&RememberedAnswer>,
    enums: EnumFormat,
) -> Result<Response<Body>, Status> {
    let (endpoint, options) = (&binding.endpoint, binding.endpoint.edge());
    let status = options.and_then(|it| StatusCode::from_u16(it.status).ok()).unwrap_or_default();
    let raw_response = |body| {
        let mut response = raw_body::of_body(body)?;
        *response.status_mut() = status;
        Ok(transfer(response, exchange))
    };
    let json = match &binding.response_body {
        _ if options.is_some_and(|it| !it.has_content()) => None,
        Some(field) if is_http_body_field(field) => {
            let reply = transcode::decode(&endpoint.output, reply)?;
            let inner = match &*reply.get_field(field) {
                Value::Message(inner) => inner.encode_to_vec(),
                _ => Vec::new(),
            };
            return raw_response(inner.into());
        }
        Some(field) => {
            Some(transcode::field_to_json(&endpoint.output, field, reply, enums)?.into())
        }
        None if is_http_body(&endpoint.output) => return raw_response(reply),
        None => Some(match remembered.filter(|_| enums == EnumFormat::Names) {
            Some(answer) => answer.json(|reply| endpoint.reply_to_json(reply, enums))?,
            None => endpoint.reply_to_json(reply, enums)?.into(),
        }),
    };
    let mut response = match json {
        Some(json) => connect::ok(
            json,
            error::JSON,
            usable_encodings(exchange.head.accept_encoding, &exchange.answer_metadata),
        ),
        None => Response::new(Body::empty()),
    };
    *response.status_mut() = status;
    Ok(response)
}

fn transfer(response: Response<Bytes>, exchange: &Exchange<'_>) -> Response<Body> {
    let Exchange { parts, head, answer_metadata, .. } = exchange;
    raw_body::transfer(response, parts, head.accept_encoding, answer_metadata)
}
