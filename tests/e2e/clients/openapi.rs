//! A client that is generated from the OpenAPI document.

use stead_tests::cart::GUEST;
use stead_tests::cli::run;
use stead_tests::{Host, files};
use tokio::process::Command;

#[tokio::test]
async fn a_client_generated_from_the_document_calls_the_cart() {
    let host = Host::with_guest(GUEST).await;
    host.deploy("hot-items").await;
    let mut python = Command::new(files::clients().join("venv/bin/python"));
    python
        .arg(files::source("tests/support/clients/openapi.py"))
        .arg(host.services.base())
        .arg(host.dir());
    let ended = run(&mut python).await.ok();
    assert_eq!(ended.stdout.trim(), "ok", "{}", ended.stderr);

    let document = host.services.get("/openapi.json").await.ok();
    let mut tags = document["tags"].as_array().expect("tags").iter();
    let view = tags.find(|tag| tag["name"] == "HotItems").expect("the service HotItems");
    assert_eq!(view["description"], "A view of the items. The host answers.");
}
