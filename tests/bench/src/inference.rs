//! Measures modules that compute: a pretrained model beside onnxruntime, and a product of matrices beside native code.

#[path = "../../guests/matrices/src/product.rs"]
mod product;

use std::hint::black_box;

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use stead_tests::{Host, embeddings};

use crate::report::{Result, Unit};
use crate::{Settings, process};

/// It has 13 tokens, and the model adds two to a text.
const SENTENCE: &str = "My parcel has not arrived, and I was charged twice today. ";
const MATRIX_ROWS: usize = 384;
/// Of one measurement.
const CALLS: u32 = 5;

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    let host = embeddings::host_with("matrices").await;
    Ok(vec![
        embedding(&host, SENTENCE, settings.rounds).await?,
        embedding(&host, &SENTENCE.repeat(9), settings.rounds).await?,
        matrices(&host, settings.interleaved().rounds).await?,
    ])
}

async fn embedding(host: &Host, text: &str, rounds: usize) -> anyhow::Result<Result> {
    const PATH: &str = "/embeddings";
    let request = json!({"text": text});
    let embedding = host.services.post(PATH, &request).await.ok();
    let mut own = Result::new(&format!("an embedding of {} tokens", embedding["tokens"]), Unit::Ms);
    let mut other = Result::new("onnxruntime", Unit::Ms);
    let mut version = String::new();
    for _ in 0..rounds {
        let reference = embeddings::reference(&[text]).await.remove(0);
        embeddings::assert_same(&embedding, &reference, text);
        version = reference["version"].as_str().context("no version")?.to_owned();
        other.value(reference["ms"].as_f64().context("no time")?);
        own.value(call_ms(host, PATH, &request).await?);
    }
    own.note = Some(own.compared(&other, &format!("onnxruntime {version} on one thread")));
    Ok(own)
}

async fn matrices(host: &Host, rounds: usize) -> anyhow::Result<Result> {
    const PATH: &str = "/matrices.Matrices/Multiply";
    let request = json!({"rows": MATRIX_ROWS});
    let checksum = host.services.post(PATH, &request).await.ok();
    let name = format!("a plain product of two matrices of {MATRIX_ROWS} × {MATRIX_ROWS} floats");
    let mut own = Result::new(&name, Unit::Ms);
    let mut native = Result::new("native", Unit::Ms);
    for _ in 0..rounds {
        let before = process::own_time(std::process::id())?;
        for _ in 0..CALLS {
            let expected = product::checksum(black_box(MATRIX_ROWS));
            ensure!(checksum["value"] == expected, "Stead gives {checksum} instead of {expected}");
        }
        let time = process::own_time(std::process::id())? - before;
        native.value((time / CALLS).as_secs_f64() * 1_000.0);
        own.value(call_ms(host, PATH, &request).await?);
    }
    // Without a flag for the processor, Rust uses SSE2 or NEON.
    own.note = Some(own.compared(&native, "native code with vectors of 128 bits"));
    Ok(own)
}

/// The node's processor time for a call.
async fn call_ms(host: &Host, path: &str, request: &Value) -> anyhow::Result<f64> {
    let before = process::own_time(host.pid())?;
    for _ in 0..CALLS {
        host.services.post(path, request).await.ok();
    }
    let time = process::own_time(host.pid())? - before;
    Ok((time / CALLS).as_secs_f64() * 1_000.0)
}
