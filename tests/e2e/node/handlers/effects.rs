//! The effects of a handler that does not reach its end.

use stead_tests::eventually::becomes;
use stead_tests::{Host, files};

async fn warnings(host: &Host) -> usize {
    host.stead(&["logs"]).await.ok().stdout.matches("may be lost").count()
}

#[tokio::test]
async fn an_effect_is_made_once_however_its_handler_ends() {
    const ENDS: [(&str, u16); 7] = [
        ("response", 200),
        ("stream", 200),
        ("panic", 500),
        ("time", 500),
        ("memory", 500),
        ("size", 500),
        ("sleep", 504),
    ];
    let host = Host::with_guest("interop").await;
    let writes = async |end| host.events("interop-keeper", end).await.len();
    for (end, status) in ENDS {
        let prefix = if end == "sleep" { "/web/brief" } else { "/web" };
        let response = host.services.get(&format!("{prefix}/effect?{end}")).await;
        assert_eq!(response.status, status, "{end}: {response:?}");
        becomes(end, 1, async || writes(end).await).await;
    }
    let attempts = async || host.metric("stead_action_effects_total").await;
    becomes("the attempts", ENDS.len() as f64, attempts).await;
    assert_eq!(warnings(&host).await, 0);
}

#[tokio::test]
async fn the_logs_say_that_a_handler_of_an_older_sdk_may_have_lost_effects() {
    let sdk = concat!("stead-sdk-rust/", env!("CARGO_PKG_VERSION"));
    let module = files::renamed("interop", sdk, "stead-sdk-rust/0.2.0");
    let host = Host::start().await;
    host.deploy_file(module.path()).await;
    assert_eq!(host.services.get("/web/effect?response").await.status, 200);
    assert_eq!(warnings(&host).await, 0);
    assert_eq!(host.services.get("/web/effect?memory").await.status, 500);
    assert_eq!(warnings(&host).await, 1);
}
