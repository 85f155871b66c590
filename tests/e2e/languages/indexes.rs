//! Indexes of a view in TypeScript.

use crate::node::views::{Emitted, VIEW, all_old, until};
use serde_json::json;
use stead_tests::{Host, files};

#[tokio::test]
async fn a_new_index_has_the_rows_from_before_it() {
    // The field `uint64 events`, up to the value of its `(stead.indexed)`.
    const INDEXED: &[u8] = b"\n\x06events\x18\x03\x20\x01\x28\x04\x42\x04\x98\xe7\x18";
    // Unlike the Rust SDK, this one does not compress its descriptors.
    let guest = "tck-model-ts";
    let mut module = std::fs::read(files::guest(guest)).expect("a module");
    let ends = (INDEXED.len()..module.len()).filter(|end| module[..*end].ends_with(INDEXED));
    let ends: Vec<usize> = ends.collect();
    assert!(!ends.is_empty(), "the guest has the option");
    ends.into_iter().for_each(|end| module[end] = 0);
    let host = Host::start().await;
    let file = host.dir().join("without.wasm");
    std::fs::write(&file, module).expect("written");
    host.deploy_file(&file).await;
    let mut emitted = Emitted::default();
    emitted.emit(&host, "one", vec!["x".into()]).await;
    emitted.emit(&host, "two", vec!["x".into(), "y".into()]).await;
    all_old(&host, &emitted).await;
    let (path, query) = (format!("/{VIEW}/List"), json!({"order_by": "events desc"}));
    assert_eq!(host.services.post(&path, &query).await.status, 400);

    host.deploy(guest).await;
    until("the index is served", async || {
        let answer = host.services.post(&path, &query).await;
        if answer.status == 503 {
            return false;
        }
        let rows = answer.ok()["rows"].as_array().cloned().unwrap_or_default();
        assert_eq!(rows.iter().map(|row| &row["id"]).collect::<Vec<_>>(), ["two", "one"]);
        true
    })
    .await;
}
