use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use http::Request;
use ring::hmac;
use serde_json::{Value, json};

use crate::edge::ServerOptions;
use crate::testing::open_with;
use stead_common::config::{JwtConfig, KeySource, TokenProvider};
use stead_tokens::TokenVerifier;

const SECRET: &[u8] = b"0123456789abcdef0123456789abcdef";

fn with_secret(claims: Value) -> String {
    let parts = [json!({ "alg": "HS256" }), claims].map(|part| BASE64.encode(part.to_string()));
    let message = parts.join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, SECRET), message.as_bytes());
    format!("{message}.{}", BASE64.encode(signature))
}

#[tokio::test]
async fn functions_see_the_claims_and_nobody_can_forge_them() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, SECRET).unwrap();
    let keys = KeySource::File(file.path().to_owned());
    let providers = vec![TokenProvider { keys, issuers: vec!["https://id.example".into()] }];
    let config = JwtConfig { providers, audiences: vec!["shop".into()] };
    let verifier = TokenVerifier::open(&config, &Default::default()).await.unwrap();
    let tokens = Some(Arc::new(verifier));
    let port = open_with(ServerOptions { tokens, ..ServerOptions::default() }).await;
    let claims = json!({
        "exp": 4_000_000_000_u64, "iss": "https://id.example", "aud": "shop", "sub": "ada",
        "realm": { "roles": ["buyer", "admin"] }, "verified": true,
    });
    let request = |authorization: &str| {
        Request::post("/edge.Edge/Metadata")
            .header("content-type", "application/json")
            .header("stead-claim-sub", "forged")
            .header("authorization", authorization)
    };
    let answer = port.send(request(&format!("Bearer {}", with_secret(claims))), "{}").await;
    let expected = [
        "stead-claim-aud=shop",
        "stead-claim-exp=4000000000",
        "stead-claim-iss=https://id.example",
        "stead-claim-realm.roles=admin",
        "stead-claim-realm.roles=buyer",
        "stead-claim-sub=ada",
        "stead-claim-verified=true",
    ];
    assert_eq!(answer.json()["tags"], json!(expected));
    let refused = port.send(request("Bearer x"), "{}").await;
    assert_eq!((refused.status.as_u16(), refused.header("www-authenticate")), (401, "Bearer"));
    assert_eq!(refused.header("stead-error"), "not-run");
}
