//! Rust's own clock in `apply` and `update`, on the target `wasm32-wasip2`.

use serde_json::json;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;

use crate::node::models::event_times::{row_becomes, stored_times};

#[tokio::test]
async fn the_clock_of_wasi_shows_the_time_of_each_event() {
    let host = Options::default().argument("--strict").start().await;
    host.deploy("wasi-clock").await;
    let stamp =
        async |id: &str| host.services.post("/stamps.Cards/Stamp", &json!({"id": id})).await.ok();
    becomes("whether the events have several times", true, async || {
        stamp("a").await;
        let times = stored_times(&host, "card", "a").await;
        times.first() != times.last()
    })
    .await;
    let times = stored_times(&host, "card", "a").await.concat();
    host.stead(&["entity", "fork", "card", "a", "b"]).await.ok();
    row_becomes(&host, "/stamps.CardList/Get", "b", &times).await;
    assert_eq!(stamp("b").await["text"], times);
}
