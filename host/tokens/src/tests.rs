use std::io::Write as _;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use http::HeaderValue;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use stead_common::config::KeySource;
use stead_common::{Code, clock};

const SECRET: &[u8] = b"0123456789abcdef0123456789abcdef";

fn in_an_hour() -> u64 {
    clock::unix_ms() / 1000 + 3600
}

fn token(header: Value, claims: Value, sign: impl FnOnce(&[u8]) -> Vec<u8>) -> String {
    let part = |value: Value| BASE64.encode(value.to_string());
    let message = format!("{}.{}", part(header), part(claims));
    let signature = BASE64.encode(sign(message.as_bytes()));
    format!("{message}.{signature}")
}

fn with_secret(claims: Value) -> String {
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, SECRET);
    let sign = |message: &[u8]| ring::hmac::sign(&key, message).as_ref().to_vec();
    token(json!({ "alg": "HS256" }), claims, sign)
}

fn bearer_header(token: &str) -> HeaderMap {
    let value = HeaderValue::try_from(format!("Bearer {token}")).unwrap();
    HeaderMap::from_iter([(header::AUTHORIZATION, value)])
}

async fn verifier(keys: KeySource) -> TokenVerifier {
    let (issuers, audiences) = (vec!["https://id.example".into()], vec!["shop".into()]);
    TokenVerifier::open(&JwtConfig { keys, issuers, audiences }).await.unwrap()
}

async fn with_secret_file() -> (tempfile::NamedTempFile, TokenVerifier) {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(SECRET).unwrap();
    let verifier = verifier(KeySource::File(file.path().to_owned())).await;
    (file, verifier)
}

#[tokio::test]
async fn tokens_are_refused_with_the_reason() {
    let (_file, verifier) = with_secret_file().await;
    let good = json!({ "exp": in_an_hour(), "iss": "https://id.example", "aud": ["shop", "x"] });
    let with = |name: &str, value: Value| {
        let mut claims = good.clone();
        claims[name] = value;
        with_secret(claims)
    };
    assert!(verifier.claims(&bearer_header(&with_secret(good.clone())), None).await.is_ok());
    let mut changed = with_secret(good.clone());
    changed.replace_range(changed.len() - 6..changed.len() - 4, "xx");
    let unsigned = token(json!({ "alg": "none" }), good.clone(), |_| Vec::new());
    for (token, reason) in [
        (with("exp", json!(1)), "has expired"),
        (with("exp", Value::Null), "exp"),
        (with("nbf", json!(in_an_hour())), "not valid yet"),
        (with("iss", json!("https://evil.example")), "issuer is not https://id.example"),
        (with("aud", json!("bank")), "audience is not shop"),
        (changed, "no key of the host"),
        (unsigned, "not a JSON Web Token"),
        ("nonsense".into(), "not a JSON Web Token"),
    ] {
        let status = verifier.claims(&bearer_header(&token), None).await.unwrap_err();
        assert_eq!(status.code, Code::Unauthenticated);
        assert!(status.message.contains(reason), "{reason}: {}", status.message);
    }
}

/// Serves the newest key of a list, one for each request.
async fn key_server(mut keys: Vec<Value>) -> KeySource {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/keys", listener.local_addr().unwrap()).parse().unwrap();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let _ = stream.read(&mut [0; 1024]).await;
            let key = if keys.len() > 1 { keys.remove(0) } else { keys[0].clone() };
            let body = json!({ "keys": [key] }).to_string();
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", body.len());
            let _ = stream.write_all((head + &body).as_bytes()).await;
        }
    });
    KeySource::Url(url)
}

#[tokio::test]
async fn an_unknown_key_is_fetched_but_not_too_often() {
    let random = SystemRandom::new();
    let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
    let pair = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let pair = EcdsaKeyPair::from_pkcs8(algorithm, pair.as_ref(), &random).unwrap();
    let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
    let key = |id: &str| json!({ "kty": "EC", "crv": "P-256", "kid": id, "use": "sig", "x": BASE64.encode(x), "y": BASE64.encode(y) });
    let verifier = verifier(key_server(vec![key("old"), key("new")]).await).await;
    let claims = json!({ "exp": in_an_hour(), "iss": "https://id.example", "aud": "shop" });
    let signed_by = |id: &str| {
        let sign = |message: &[u8]| pair.sign(&random, message).unwrap().as_ref().to_vec();
        bearer_header(&token(json!({ "alg": "ES256", "kid": id }), claims.clone(), sign))
    };
    assert!(verifier.claims(&signed_by("old"), None).await.is_ok());
    let early = verifier.claims(&signed_by("new"), None).await.unwrap_err();
    assert!(early.message.contains("names the key \"new\""), "{}", early.message);
    tokio::time::pause();
    tokio::time::advance(stead_common::limits::TOKEN_KEYS_READ_EVERY_MIN).await;
    tokio::time::resume();
    assert!(verifier.claims(&signed_by("new"), None).await.is_ok());
}

#[tokio::test]
async fn a_file_that_has_no_keys_is_explained() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let keys = KeySource::File(file.path().to_owned());
    let config = JwtConfig { keys, issuers: Vec::new(), audiences: Vec::new() };
    for (text, reason) in [("short", "must have 32 bytes"), ("{}", "JSON Web Key Set")] {
        file.as_file_mut().set_len(0).unwrap();
        std::fs::write(file.path(), text).unwrap();
        let error = TokenVerifier::open(&config).await.err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
}
