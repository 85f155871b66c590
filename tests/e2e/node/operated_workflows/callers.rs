//! A second call of a START method does not get the run of another caller.

use serde_json::json;
use stead_tests::Host;
use stead_tests::host::Options;
use tempfile::NamedTempFile;

use super::{GUEST, call, lists, outcome, start};
use crate::node::access::bearer;
use crate::node::edges::SECRET;

const EXECUTE: &str = "/sagas.v1.Children/Execute";

#[tokio::test]
async fn only_the_user_who_started_a_workflow_gets_its_run() {
    let keys = NamedTempFile::new().expect("a file");
    std::fs::write(&keys, SECRET).expect("it can be written");
    let options = Options::default().argument(&format!("--jwt-keys={}", keys.path().display()));
    let host = options.start().await;
    host.deploy(GUEST).await;
    let ada = host.services.with_header("authorization", &bearer(json!({"sub": "ada"})));
    let bob = host.services.with_header("authorization", &bearer(json!({"sub": "bob"})));
    for (path, journal, order) in
        [(EXECUTE, "child", "anew"), ("/sagas.v1.Sagas/Start", "saga", "signal")]
    {
        let plan = json!({"id": "a", "orders": [order]});
        let status = ada.post(path, &plan).await.ok();
        for request in [plan, json!({"id": "a"})] {
            bob.post(path, &request).await.refused(409, "already_exists");
            assert_eq!(ada.post(path, &request).await.ok(), status);
            host.passivate(journal, "a").await;
        }
    }
}

#[tokio::test]
async fn without_tokens_only_a_wait_for_the_result_of_another_request_is_refused() {
    let host = &Host::with_guest(GUEST).await;
    let plan = json!({"id": "night", "orders": ["anew"]});
    let status = call(host, "Children/Execute", plan.clone()).await;
    assert_eq!(call(host, "Children/Execute", plan).await, status);
    host.services.post(EXECUTE, &json!({"id": "night"})).await.refused(409, "already_exists");

    start(host, "same", &["child night", "anew"]).await;
    start(host, "other", &["child night"]).await;
    lists(host, "entityType=saga", "other:failed same:completed").await;
    let failed = outcome(host, "other").await;
    assert_eq!(failed["code"], 6);
    assert_eq!(failed["compensated"], json!([]));
    assert_eq!(call(host, "Sagas/Start", json!({"id": "other"})).await, failed);

    start(host, "peeker", &["peek same"]).await;
    assert_eq!(outcome(host, "peeker").await["result"]["id"], "COMPLETED without a result");
}
