//! The OpenAPI document of the services port, with a validator and a generator from PyPI.

use http::{Method, Request};
use http_body_util::Full;
use serde_json::json;
use stead_tests::Host;
use stead_tests::cart::GUEST;
use stead_tests::host::Options;

#[tokio::test]
async fn the_document_has_an_etag_for_each_revision_and_can_be_switched_off() {
    let host = Host::with_guest(GUEST).await;
    let first = host.services.get("/openapi.json").await;
    let tag = first.header("etag").expect("an ETag").to_owned();
    let again = host.services.with_header("if-none-match", &tag);
    let known = again.send(Method::GET, "/openapi.json", "application/json", "").await;
    assert_eq!((known.status.as_u16(), known.body.len()), (304, 0));
    host.deploy("value-cart").await;
    let next = again.send(Method::GET, "/openapi.json", "application/json", "").await;
    assert_eq!(next.status, 200);
    assert_ne!(next.header("etag"), Some(&*tag));
    let request = Request::head(format!("{}/openapi.json", host.services.base()));
    let head = host.services.try_send(request.body(Full::default()).expect("a request")).await;
    assert_eq!(head.expect("an answer").header("etag"), next.header("etag"));

    let host = Options::default().argument("--openapi=false").start().await;
    host.services.get("/openapi.json").await.refused(404, "not_found");
    assert_eq!(host.admin.get("/v1/node").await.ok()["openapiUrl"], "");
}

#[tokio::test]
async fn methods_that_want_a_token_say_so() {
    let security = async |host: &Host| {
        let document = host.services.get("/openapi.json").await.ok();
        let method = document["paths"]["/carts/{user_id}"]["get"]["security"].clone();
        (method, document["components"]["securitySchemes"]["token"]["scheme"].clone())
    };
    let host = Host::with_guest(GUEST).await;
    assert_eq!(security(&host).await, (json!([]), json!(null)));

    let secret = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(secret.path(), "0123456789abcdef0123456789abcdef").expect("a secret");
    let keys = format!("--jwt-keys={}", secret.path().display());
    let host = Options::default().argument(&keys).start().await;
    host.deploy(GUEST).await;
    assert_eq!(security(&host).await, (json!([{ "token": [] }]), json!("bearer")));
}
