//! The tokens of callers.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::hmac;
use serde_json::json;

pub const SECRET: &str = "the nodes of the model verify tokens with this";
/// Who calls, unless an operation names another.
pub const USUAL_CALLER: &str = "ada";
/// In the year 2100.
const EXPIRY_SECONDS: u64 = 4_102_444_800;

/// The caller's header `authorization`.
pub fn bearer(caller: &str) -> String {
    let parts = [json!({"alg": "HS256"}), json!({"sub": caller, "exp": EXPIRY_SECONDS})];
    let message = parts.map(|part| BASE64.encode(part.to_string())).join(".");
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    format!("Bearer {message}.{}", BASE64.encode(hmac::sign(&key, message.as_bytes())))
}
