//! Who may call, and with what.

mod admin_port;
mod passwords;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use ring::hmac;
use serde_json::{Value, json};
use stead_tests::{Client, Host};

use crate::node::edges::SECRET;

/// A client of the services with a token for this subject.
pub fn as_caller(host: &Host, subject: &str) -> Client {
    host.services.with_header("authorization", &bearer(json!({ "sub": subject })))
}

/// The header `authorization` for a token with these claims.
pub fn bearer(mut claims: Value) -> String {
    if claims["exp"].is_null() {
        claims["exp"] = json!(4_102_444_800_u64);
    }
    let parts = [json!({ "alg": "HS256" }), claims];
    let message = parts.map(|part| BASE64.encode(part.to_string())).join(".");
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let signature = BASE64.encode(hmac::sign(&key, message.as_bytes()));
    format!("Bearer {message}.{signature}")
}
