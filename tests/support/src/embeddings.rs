//! The embedder of the example `ticket-router`, and onnxruntime as its reference.

use serde_json::Value;
use tokio::process::Command;

use crate::cli::run;
use crate::{Host, files};

/// Starts a host with the embedder and another guest.
pub async fn host_with(guest: &str) -> Host {
    let embedder = files::guest("embedder");
    let host = Host::with_guest(guest).await;
    host.stead(&["deploy", &embedder.to_string_lossy()]).await.ok();
    host
}

/// Embeds texts with onnxruntime. Each result has `vector`, `tokens`, `ms` of processor time, and `version`.
pub async fn reference(texts: &[&str]) -> Vec<Value> {
    files::prepare("embedder");
    let mut python = Command::new(files::target_dir().join("embedder/python/venv/bin/python"));
    python.arg(files::source("tests/support/embeddings/reference.py")).args(texts);
    serde_json::from_value(run(&mut python).await.ok().json()).expect("a list")
}

/// Checks that two embeddings of a text differ only by rounding.
pub fn assert_same(own: &Value, reference: &Value, text: &str) {
    assert_eq!(own["tokens"], reference["tokens"], "{text}");
    let own = vector(own);
    let reference = vector(reference);
    assert_eq!(own.len(), reference.len());
    for (own, reference) in own.iter().zip(&reference) {
        assert!((own - reference).abs() < 1e-5, "{own} instead of {reference} for {text}");
    }
}

fn vector(embedding: &Value) -> Vec<f64> {
    serde_json::from_value(embedding["vector"].clone()).expect("a vector")
}
