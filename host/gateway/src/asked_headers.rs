//! The request headers that only a method with `(stead.http)` gets.

use std::net::IpAddr;

use http::Method;
use http::request::Parts;

use crate::answer_metadata;
use stead_registry::EdgeOptions;
use stead_wasm::AnswerMetadata;

const CLIENT_ADDRESS: &str = "stead-client-address";

pub fn add(
    options: &EdgeOptions,
    parts: &Parts,
    client: IpAddr,
    metadata: &mut Vec<(String, String)>,
) {
    for name in &options.headers {
        if metadata.iter().any(|(known, _)| known == name) {
            continue;
        }
        // Another application's cookie may have any bytes, and must not hide the session's.
        let lines = parts.headers.get_all(name).iter();
        let lines: Vec<_> = lines.map(|it| String::from_utf8_lossy(it.as_bytes())).collect();
        let value = match (name.as_str(), parts.uri.authority()) {
            ("host", Some(authority)) => authority.to_string(),
            _ if lines.is_empty() => continue,
            // HTTP/2 sends each cookie by itself.
            ("cookie", _) => lines.join("; "),
            _ => lines.join(", "),
        };
        metadata.push((name.clone(), value));
    }
    if options.wants_address {
        metadata.push((CLIENT_ADDRESS.into(), client.to_string()));
    }
}

/// Keeps caches from giving the response to a client with other headers.
pub fn vary(options: &EdgeOptions, parts: &Parts, slot: &mut answer_metadata::Slot) {
    let names = options.headers.iter().map(String::as_str);
    let names: Vec<_> = names.filter(|name| *name != "host" && !name.starts_with("if-")).collect();
    let value = if options.wants_address { "*".into() } else { names.join(", ") };
    if !value.is_empty() && matches!(parts.method, Method::GET | Method::HEAD) {
        let headers = vec![("vary".to_owned(), value)];
        slot.get_or_insert_default().add(AnswerMetadata { headers, trailers: Vec::new() });
    }
}
