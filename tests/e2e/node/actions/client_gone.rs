//! An action whose client leaves between two of its writes, and what else reaches a client through an action.

use futures_util::SinkExt as _;
use http::Method;
use serde_json::json;
use stead_tests::eventually::becomes;
use stead_tests::grpc::frame;
use stead_tests::{Answer, Host, files};
use tokio_tungstenite::tungstenite::Message;

use crate::node::sockets;

const RUN: &str = "/failing.v1.Work/Run";

#[tokio::test]
async fn an_action_outlasts_its_client_in_every_protocol() {
    let host = start().await;
    for way in ["json", "grpc", "grpc-web", "socket", "forward"] {
        let tally = async || call(&host, "/failing.v1.Tallies/Get", way, "").await.ok();
        let has_begun = async || tally().await["failedMs"][0].is_string();
        tokio::select! {
            () = stay(&host, way) => panic!("{way}: the signal came while the client was there"),
            _ = becomes(way, true, has_begun) => {}
        }
        becomes(way, json!(1), async || tally().await["done"].clone()).await;
    }
    becomes("tasks", 0.0, async || host.metric("stead_action_tasks").await).await;
}

#[tokio::test]
async fn a_failure_through_an_action_says_what_to_do() {
    let host = start().await;
    let limited = call(&host, RUN, "a", "callee-limits").await;
    assert_eq!((limited.status.as_u16(), limited.header("retry-after")), (429, Some("7")));
    let crashed = call(&host, RUN, "a", "crashes").await.refused(500, "internal");
    assert!(crashed.contains("`stead logs`"), "{crashed}");
    let token = call(&host, RUN, "a", "write-token").await.refused(400, "invalid_argument");
    assert!(token.contains("is no write token"), "{token}");
}

async fn start() -> Host {
    let host = Host::start().await;
    let digest = host.upload(&files::guest("failing")).await;
    // These jobs send no request and read no topic.
    let revision = json!({"modules": [digest], "allow": ["setting=SERVER=", "setting=STRANGER="], "force": true});
    host.admin.post("/v1/revisions", &revision).await.ok();
    host
}

async fn call(host: &Host, path: &str, id: &str, failure: &str) -> Answer {
    host.services.post(path, &json!({"id": id, "failure": failure})).await
}

/// Calls an action that waits for its signal. The client leaves when this is dropped.
async fn stay(host: &Host, way: &str) {
    let mut job = Vec::new();
    prost::encoding::string::encode(1, &way.to_owned(), &mut job);
    prost::encoding::string::encode(4, &"outlasts".to_owned(), &mut job);
    match way {
        "json" => drop(call(host, RUN, way, "outlasts").await),
        "forward" => drop(call(host, "/failing.v1.Tallies/Route", way, "outlasts").await),
        "grpc" => drop(host.grpc(RUN, &frame(&job), &[]).await),
        "grpc-web" => {
            drop(host.services.send(Method::POST, RUN, "application/grpc-web", frame(&job)).await)
        }
        _ => {
            let mut socket =
                sockets::open(host, "/failing.v1.Work/RunLast", &[]).await.expect("opens");
            for message in [Message::binary(job), Message::text("")] {
                socket.send(message).await.expect("sent");
            }
            sockets::next(&mut socket).await;
        }
    }
}
