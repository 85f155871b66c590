//! A guest in Rust that cargo alone has built, for WASI.

use serde_json::json;
use stead_tests::Host;
use stead_tests::cart::GUEST;

#[tokio::test]
async fn a_component_built_for_wasi_runs_and_takes_over_the_journals_of_one_without() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 2).await.ok();
    let deployed = host.deploy("shopping-cart-wasip2").await;
    assert_eq!(deployed["changes"][0]["action"], "REPLACED", "{deployed}");
    assert_eq!(host.cart("ada").await["tea"], 2);
    host.add("ada", "tea", 1).await.ok();
    assert_eq!(host.cart("ada").await["tea"], 3);
    let removed = host.services.post("/cart/ada/items/cup/remove", &json!({})).await;
    assert_eq!(removed.status, 404);
}
