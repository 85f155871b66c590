//! A minimal HTTP/1.1 client, so that the demo does not need curl.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, bail};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(30);

pub fn get(base: &str, path: &str) -> anyhow::Result<Value> {
    send("GET", base, path, "", "")
}

/// With an idempotency key, the command may be repeated.
pub fn post(base: &str, path: &str, body: &Value, key: Option<&str>) -> anyhow::Result<Value> {
    let header = key.map(|key| format!("idempotency-key: {key}\r\n"));
    send("POST", base, path, &body.to_string(), &header.unwrap_or_default())
}

/// Reads the answer as JSON. A status other than 200 is an error that quotes the body.
fn send(method: &str, base: &str, path: &str, body: &str, headers: &str) -> anyhow::Result<Value> {
    let address = base.strip_prefix("http://").context("the host's address is not http://")?;
    let mut stream =
        TcpStream::connect(address).with_context(|| format!("cannot reach {address}"))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nhost: {address}\r\ncontent-type: application/json\r\n\
         content-length: {}\r\n{headers}connection: close\r\n\r\n{body}",
        body.len()
    )?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (head, text) = response.split_once("\r\n\r\n").context("the response is not HTTP")?;
    let status = head.split_whitespace().nth(1).unwrap_or_default();
    if status != "200" {
        bail!("{method} {path} failed with status {status}: {text}");
    }
    serde_json::from_str(text)
        .with_context(|| format!("the response to {method} {path} is not JSON"))
}
