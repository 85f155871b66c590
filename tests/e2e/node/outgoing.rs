//! Requests that leave the host: those of actions, and those to collectors.

mod actions;
mod proxy;
pub mod servers;

use serde_json::{Value, json};
use stead_tests::host::Options;
use stead_tests::{Answer, Host, files};

/// Sends requests with `ctx.fetch`.
const FETCH: &str = "http-bridge";
/// Sends them with `wasi:http`.
const WASI: &str = "wasi-http";

/// `ada:sword/fish` in a URL, and in a header.
const USER: &str = "ada:sword%2Ffish";
pub const BASIC: &str = "Basic YWRhOnN3b3JkL2Zpc2g=";

/// Without the proxies and authorities of the machine.
pub fn options() -> Options {
    let names = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "NO_PROXY", "SSL_CERT_FILE"];
    names.iter().fold(Options::default(), |it, name| it.env(name, "").env(&name.to_lowercase(), ""))
}

async fn deploy(host: &Host, guest: &str, origins: &[&str]) {
    let digest = host.upload(&files::guest(guest)).await;
    let allow: Vec<_> = origins.iter().map(|origin| format!("http={origin}")).collect();
    host.admin.post("/v1/revisions", &json!({"modules": [digest], "allow": allow})).await.ok();
}

async fn fetch(host: &Host, request: Value) -> Answer {
    host.services.post("/fetch", &request).await
}

async fn get(host: &Host, url: &str) -> Answer {
    fetch(host, json!({"url": url})).await
}

pub fn with_user(url: &str) -> String {
    url.replace("://", &format!("://{USER}@"))
}

#[track_caller]
pub fn assert_no_secret(text: &str) {
    for secret in ["sword", "YWRhOn"] {
        assert!(!text.contains(secret), "{secret} is in {text}");
    }
}
