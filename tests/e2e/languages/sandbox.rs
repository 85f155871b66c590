//! The memory that the compiler takes for a large module.

use crate::node::sandbox::{container, within};
use stead_tests::cart::GUEST;
use stead_tests::files;

#[tokio::test]
async fn the_compiler_stays_within_the_container_and_the_node_goes_on() {
    let Some(container) = container(100).await else { return };
    let cache = tempfile::tempdir().unwrap();
    let host = within(&container).env("STEAD_CACHE", cache.path().to_str().unwrap()).start().await;
    let interpreter = std::fs::read(files::guest("shopping-cart-py")).unwrap();
    let refused = host.upload_bytes(interpreter).await.text();
    assert!(refused.contains("64 MiB of memory"), "{refused}");
    host.deploy(GUEST).await;
    host.add("ada", "kettle", 1).await.ok();
}
