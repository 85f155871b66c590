//! Connections over gRPC, Connect and HTTP/JSON.

use std::convert::Infallible;

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper_util::rt::{TokioExecutor, TokioIo};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::grpc::frame;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::member::{GUEST, Room};

/// A call of `Join` over HTTP/2.
struct DuplexCall {
    requests: Option<mpsc::UnboundedSender<Result<Frame<Bytes>, Infallible>>>,
    responses: Incoming,
}

impl DuplexCall {
    /// Waits for the head of the response before it sends anything, as many clients do.
    async fn begin(host: &Host, content_type: &str) -> Self {
        let stream = TcpStream::connect(host.services.address()).await.expect("connects");
        let handshake =
            hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.expect("speaks HTTP/2");
        let (requests, body) = mpsc::unbounded_channel::<Result<Frame<Bytes>, Infallible>>();
        let request = Request::post(format!("{}/rooms.v1.Rooms/Join", host.services.base()))
            .header("content-type", content_type)
            .body(StreamBody::new(UnboundedReceiverStream::new(body)));
        let response = sender.send_request(request.expect("a request"));
        tokio::spawn(connection);
        Self { requests: Some(requests), responses: response.await.expect("a head").into_body() }
    }

    fn send(&self, message: &[u8]) {
        let requests = self.requests.as_ref().expect("an open request");
        requests.send(Ok(Frame::data(frame(message).into()))).expect("sends");
    }

    async fn next(&mut self) -> Frame<Bytes> {
        let next = timeout(PATIENCE, self.responses.frame()).await.expect("a frame in time");
        next.expect("no end").expect("no error")
    }

    async fn hears(&mut self, message: &[u8]) {
        assert_eq!(self.next().await.into_data().expect("a message"), frame(message));
    }
}

/// A message whose fields 1, 2 and so on have these texts.
fn encoded(texts: &[&str]) -> Vec<u8> {
    let mut message = Vec::new();
    for (number, text) in (1..).zip(texts) {
        if !text.is_empty() {
            prost::encoding::string::encode(number, &(*text).to_owned(), &mut message);
        }
    }
    message
}

#[tokio::test]
async fn clients_of_all_protocols_meet_in_one_room() {
    let host = Host::with_guest(GUEST).await;
    let room = Room::at(&host, "a");
    let mut socket = room.join("socket").await;
    let mut grpc = DuplexCall::begin(&host, "application/grpc").await;
    grpc.send(&encoded(&["a", "grpc", "who"]));
    grpc.hears(&encoded(&["socket grpc"])).await;
    let mut connect = DuplexCall::begin(&host, "application/connect+json").await;
    connect.send(br#"{"room": "a", "name": "connect"}"#);
    connect.send(br#"{"order": "who"}"#);
    // It listens on after the end of its request.
    connect.requests = None;
    connect.hears(br#"{"text":"socket grpc connect"}"#).await;
    let mut events =
        host.services.lines("/rooms/a?name=events", &[("accept", "text/event-stream")]).await;

    grpc.send(&encoded(&["", "", "others", "hello"]));
    socket.hears("hello").await;
    connect.hears(br#"{"text":"hello"}"#).await;
    assert_eq!(events.next().await.expect("an event"), r#"data: {"text":"hello"}"#);

    let mut notes = vec!["opened socket", "opened grpc", "opened connect", "opened events"];
    grpc.send(&encoded(&["", "", "sing"]));
    assert_eq!(grpc.next().await.into_trailers().expect("trailers")["grpc-status"], "9");
    notes.push("closed grpc");
    room.notes(&notes).await;
    drop(connect);
    notes.push("closed connect");
    room.notes(&notes).await;
    drop(events);
    notes.push("closed events");
    room.notes(&notes).await;
}

#[tokio::test]
async fn a_refused_opening_and_a_deadline_have_the_errors_of_their_protocol() {
    let host = Host::with_guest(GUEST).await;
    let join = "/rooms.v1.Rooms/Join";
    host.services.get("/rooms/a?order=open").await.refused(400, "failed_precondition");
    assert_eq!(host.grpc(join, &frame(&encoded(&["a", "", "open"])), &[]).await.status, "9");
    assert_eq!(host.grpc(join, &[], &[]).await.status, "3");
    let opening = frame(&encoded(&["a", "ada"]));
    assert_eq!(host.grpc(join, &opening, &[("grpc-timeout", "200m")]).await.status, "4");
    let described = host.services.get("/openapi.json").await.text();
    assert!(described.contains("The requests of `Join` are streams"), "{described}");
}
