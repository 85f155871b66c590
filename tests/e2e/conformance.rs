//! The conformance suite of the Durable Streams protocol.

use crate::clients::durable_streams::node;
use crate::node::durable_streams::GUEST;
use stead_tests::host::Options;

#[tokio::test]
async fn the_conformance_suite_passes() {
    let host = Options::default().argument("--cors-allowed-origins=*").start().await;
    host.deploy(GUEST).await;
    let vitest = "../node_modules/vitest/vitest.mjs run --pool=threads --testTimeout=60000 --maxConcurrency=20";
    let vitest: Vec<_> = vitest.split(' ').collect();
    let ended = node("durable_streams.test.mjs", &vitest, host.services.base()).await;
    assert!(ended.stdout.contains("Tests  332 passed | 6 skipped (338)"), "{}", ended.stdout);
}
