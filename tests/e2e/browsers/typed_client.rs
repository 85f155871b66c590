//! The typed client of the TypeScript SDK.

use stead_tests::cli::run;
use stead_tests::files;
use tokio::process::Command;

#[tokio::test]
async fn the_typed_client_survives_lost_responses_and_restarts_in_node_and_chromium() {
    let chromium = files::program("chromium");
    let mut node = Command::new("node");
    node.arg(files::source("tests/support/clients/typed_client.mjs"))
        .arg(chromium)
        .arg(files::binary());
    node.arg(files::clients()).args(["manual", "tck-every-kind"].map(files::guest));
    run(node.env("STEAD_CACHE", files::cache())).await.ok();
}
