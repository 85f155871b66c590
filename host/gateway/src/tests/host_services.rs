//! Health checking and reflection in every protocol.

use bytes::Bytes;
use http::Request;
use prost::Message as _;
use stead_proto::grpc::health::v1::HealthCheckRequest;
use stead_proto::grpc::reflection::v1::ServerReflectionRequest;
use stead_proto::grpc::reflection::v1::server_reflection_request::MessageRequest;

use crate::testing::{Answer, framed, open};

const CHECK: &str = "/grpc.health.v1.Health/Check";
const WATCH: &str = "/grpc.health.v1.Health/Watch";

async fn ask(path: &str, content_type: &str, message: &[u8]) -> Answer {
    let request = Request::post(path).header("content-type", content_type);
    open().await.send(request, framed(message)).await
}

fn unknown() -> Vec<u8> {
    HealthCheckRequest { service: "no ü".into() }.encode_to_vec()
}

fn ended(flags: u8, text: &[u8]) -> Bytes {
    [&[flags][..], &(text.len() as u32).to_be_bytes(), text].concat().into()
}

#[tokio::test]
async fn errors_have_their_status_in_every_protocol() {
    let port = open().await;
    let answer = port.send_h2(port.grpc_request(CHECK), framed(&unknown())).await;
    assert_eq!(answer.header("grpc-status"), "5");
    let answer = ask(CHECK, "application/grpc-web", &unknown()).await;
    let end = b"grpc-status:5\r\ngrpc-message:no service no %C3%BC is deployed\r\n";
    assert_eq!(answer.body, ended(0x80, end));
    let answer = port.post_json(CHECK, r#"{"service":"no ü"}"#).await;
    assert_eq!(answer.error(), (404, "no service no ü is deployed".to_owned()));
}

#[tokio::test]
async fn a_request_that_is_too_large_is_refused() {
    let service = "x".repeat(crate::limits::HEALTH_REQUEST_BYTES_MAX + 1);
    let request = HealthCheckRequest { service }.encode_to_vec();
    let answer = ask(CHECK, "application/grpc-web", &request).await;
    let text = String::from_utf8_lossy(&answer.body).into_owned();
    assert!(text.contains("grpc-status:11\r\n"), "{text}");
}

#[tokio::test]
async fn a_watch_ends_as_its_protocol_says() {
    // Nothing changes on this port, so a watch ends after its first answer.
    let serving = framed(&[8, 1]);
    let answer = ask(WATCH, "application/grpc-web+proto", b"").await;
    assert_eq!(answer.body, [&serving[..], &ended(0x80, b"grpc-status:0\r\n")].concat());
    let answer = ask(WATCH, "application/connect+proto", b"").await;
    assert_eq!(answer.header("content-type"), "application/connect+proto");
    assert_eq!(answer.body, [&serving[..], &ended(2, b"{}")].concat());
    let answer = open().await.post_json(WATCH, "{}").await;
    assert_eq!(answer.json()["status"], "SERVING");
}

#[tokio::test]
async fn both_versions_of_reflection_answer_in_every_protocol() {
    let question = MessageRequest::FileContainingSymbol("edge.Edge".to_owned());
    let question = ServerReflectionRequest { host: String::new(), message_request: Some(question) };
    let question = question.encode_to_vec();
    for version in ["v1", "v1alpha"] {
        let path = format!("/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo");
        let port = open().await;
        let grpc = port.send_h2(port.grpc_request(&path), framed(&question)).await;
        assert_eq!(grpc.trailer("grpc-status"), "0");
        // Also where client and server cannot send at once.
        for kind in ["application/grpc-web+proto", "application/connect+proto"] {
            let answer = ask(&path, kind, &question).await;
            assert!(answer.body.starts_with(&grpc.body), "{kind}: {:?}", answer.body);
        }
        let json = port.post_json(&path, "{}").await;
        assert_eq!(json.status, 415);
    }
}
