//! Methods that stream, over WebSocket.

use futures_util::{SinkExt, StreamExt};
use prost::Message as _;
use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::proto::{Cart, GetShoppingCart};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{WebSocketStream, client_async};

pub type Socket = WebSocketStream<TcpStream>;

pub async fn open(
    host: &Host,
    path: &str,
    headers: &[(&'static str, &str)],
) -> Result<Socket, Error> {
    let address = host.services.address();
    let stream = TcpStream::connect(address).await.expect("connects");
    let mut request = format!("ws://{address}{path}").into_client_request().expect("a request");
    for (name, value) in headers {
        request.headers_mut().insert(*name, value.parse().expect("a value"));
    }
    client_async(request, stream).await.map(|(socket, _)| socket)
}

pub async fn next(socket: &mut Socket) -> Message {
    loop {
        let message =
            tokio::time::timeout(PATIENCE, socket.next()).await.expect("a message in time");
        match message.expect("no end").expect("no error") {
            Message::Ping(_) => {}
            message => return message,
        }
    }
}

async fn next_json(socket: &mut Socket) -> Value {
    match next(socket).await {
        Message::Text(text) => serde_json::from_str(&text).expect("JSON"),
        other => panic!("{other:?} is no text"),
    }
}

pub async fn closed(socket: &mut Socket) -> (u16, String) {
    match next(socket).await {
        Message::Close(Some(frame)) => (frame.code.into(), frame.reason.to_string()),
        other => panic!("{other:?} is no end"),
    }
}

fn text(value: &Value) -> Message {
    Message::text(value.to_string())
}

#[tokio::test]
async fn a_live_method_sends_json_or_protobuf_as_the_client_does() {
    let host = Host::with_guest(GUEST).await;
    host.add("ada", "tea", 1).await.ok();
    let path = format!("/{SERVICE}/WatchCart");
    let mut json = open(&host, &path, &[]).await.expect("opens");
    json.send(text(&json!({"userId": "ada"}))).await.expect("sends");
    assert_eq!(next_json(&mut json).await["items"][0]["quantity"], 1);
    let mut binary = open(&host, &path, &[]).await.expect("opens");
    let request = GetShoppingCart { user_id: "ada".into() }.encode_to_vec();
    binary.send(Message::binary(request)).await.expect("sends");
    let mut by_url = open(&host, "/carts/ada/live", &[]).await.expect("opens");
    assert_eq!(next_json(&mut by_url).await["items"][0]["quantity"], 1);
    let cart = |message| match message {
        Message::Binary(bytes) => Cart::decode(bytes).expect("a cart"),
        other => panic!("{other:?} is not binary"),
    };
    assert_eq!(cart(next(&mut binary).await).items.len(), 1);
    host.add("ada", "rice", 1).await.ok();
    assert_eq!(next_json(&mut json).await["items"].as_array().map(Vec::len), Some(2));
    assert_eq!(cart(next(&mut binary).await).items.len(), 2);
    assert_eq!(next_json(&mut by_url).await["items"].as_array().map(Vec::len), Some(2));
}

#[tokio::test]
async fn an_action_streams_both_ways_and_says_how_it_ended() {
    let host = Host::with_guest("tck-every-kind").await;
    let path = "/stead.tck.v1.ActionModel/ProcessStreamed";
    let request = |id: &str| json!({"groups": [{"steps": [{"reply": {"message": id}}]}]});
    let mut socket = open(&host, path, &[]).await.expect("opens");
    for id in ["one", "two"] {
        socket.send(text(&request(id))).await.expect("sends");
        assert_eq!(next_json(&mut socket).await["message"], id);
    }
    socket.send(Message::text("")).await.expect("sends");
    assert_eq!(closed(&mut socket).await, (1000, String::new()));

    let mut socket = open(&host, path, &[]).await.expect("opens");
    let fail = json!({"groups": [{"steps": [{"fail": {"message": "enough"}}]}]});
    socket.send(text(&fail)).await.expect("sends");
    let (code, reason) = closed(&mut socket).await;
    assert!(code > 4000 && reason == "enough", "{code}: {reason}");
}

#[tokio::test]
async fn a_method_whose_request_streams_sends_its_one_reply() {
    let host = Host::with_guest("interop").await;
    for requests in [2, 0] {
        let mut socket = open(&host, "/interop.v1.Mirror/Gather", &[]).await.expect("opens");
        for _ in 0..requests {
            socket.send(text(&json!({}))).await.expect("sends");
        }
        socket.send(Message::text("")).await.expect("sends");
        assert_eq!(next_json(&mut socket).await["requests"], requests);
        assert_eq!(closed(&mut socket).await, (1000, String::new()));
    }
}

#[tokio::test]
async fn the_host_confirms_that_a_client_closes_its_socket() {
    let host = Host::with_guest(GUEST).await;
    let mut socket = open(&host, "/carts/ada/live", &[]).await.expect("opens");
    next_json(&mut socket).await;
    let bye = CloseFrame { code: CloseCode::Normal, reason: "bye".into() };
    socket.close(Some(bye)).await.expect("sends");
    assert_eq!(closed(&mut socket).await, (1000, "bye".to_owned()));
}

#[tokio::test]
async fn a_client_that_sends_too_much_can_still_read_why_its_socket_closes() {
    let host = Host::with_guest(GUEST).await;
    let mut socket = open(&host, &format!("/{SERVICE}/WatchCart"), &[]).await.expect("opens");
    socket.send(Message::binary(vec![0; 16 << 20])).await.expect("sends");
    assert_eq!(closed(&mut socket).await.0, 4008);
}

#[tokio::test]
async fn what_cannot_be_a_socket_is_refused_with_a_reason() {
    let host = Host::with_guest(GUEST).await;
    let refused =
        async |path: &str, headers: &[(&'static str, &str)]| match open(&host, path, headers)
            .await
            .expect_err("is refused")
        {
            Error::Http(response) => {
                let body = response.body().clone().unwrap_or_default();
                (response.status().as_u16(), String::from_utf8(body).expect("text"))
            }
            other => panic!("{other}"),
        };
    let (status, body) = refused(&format!("/{SERVICE}/GetCart"), &[]).await;
    assert!(status == 400 && body.contains("does not stream"), "{status}: {body}");
    assert_eq!(refused("/nothing/here", &[]).await.0, 404);
    assert_eq!(refused("//carts/ada/live", &[]).await.0, 404);
    let evil = ("origin", "http://evil.example");
    assert_eq!(refused("/carts/ada/live", &[evil]).await.0, 403);

    let mut socket = open(&host, &format!("/{SERVICE}/WatchCart"), &[]).await.expect("opens");
    socket.send(Message::text("{\"user\": 1}")).await.expect("sends");
    let (code, reason) = closed(&mut socket).await;
    assert!(code == 4003 && reason.contains("user"), "{code}: {reason}");
}
