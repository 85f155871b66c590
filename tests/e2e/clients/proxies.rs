//! Stead behind nginx.

mod nginx;

use bytes::Bytes;
use futures_util::future::join_all;
use http::{Method, Request};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::cart::{GUEST, SERVICE};
use stead_tests::certificates::Certificates;
use stead_tests::cli::{run, stead};
use stead_tests::grpc::frame;
use stead_tests::host::Options;
use stead_tests::proto::GetShoppingCart;
use stead_tests::proto::shopping_cart_client::ShoppingCartClient;
use stead_tests::{Client, Host, files};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio_tungstenite::client_async;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tonic::transport::Channel;

use crate::node::sockets::next;
use nginx::Nginx;

const TOKEN: &str = "correct horse battery";
const UPGRADE: &str = "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;";

/// A port for each of these lists of directives.
async fn before<const N: usize>(host: &Host, directives: [&str; N]) -> Nginx<N> {
    let to = host.services.base();
    let server = |(port, directives)| {
        format!(
            "server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass {to}; {directives} }} }}\n"
        )
    };
    Nginx::start(|ports| ports.into_iter().zip(directives).map(server).collect()).await
}

/// Opens Ada's live cart as Chromium does for a page of `page`, when `called` leads to the port. It sends no
/// `sec-fetch-site`. Returns the first answer, or the status of the refusal.
async fn socket(port: u16, called: &str, page: &str) -> Result<String, u16> {
    let url = format!("ws://{called}:{port}/carts/ada/live");
    let mut request = url.into_client_request().expect("a request");
    request
        .headers_mut()
        .insert("origin", format!("http://{page}:{port}").parse().expect("a value"));
    let stream = TcpStream::connect(("127.0.0.1", port)).await.expect("connects");
    match client_async(request, stream).await {
        Ok((mut socket, _)) => Ok(next(&mut socket).await.to_string()),
        Err(Error::Http(response)) => Err(response.status().as_u16()),
        Err(error) => panic!("{error}"),
    }
}

async fn open(
    client: &Client,
    method: Method,
    path: &str,
    header: (&str, &str),
    body: Vec<u8>,
) -> Incoming {
    let request = Request::builder().method(method).uri(format!("{}{path}", client.base()));
    let request = request.header(header.0, header.1).body(Full::new(Bytes::from(body)));
    let response = tokio::time::timeout(PATIENCE, client.open(request.expect("a request"))).await;
    let response =
        response.unwrap_or_else(|_| panic!("{header:?} is held back")).expect("a response");
    assert_eq!(response.status(), 200, "{header:?}");
    response.into_body()
}

/// Reads until the body has had this text.
async fn until(body: &mut Incoming, wanted: &str) -> String {
    let mut text = String::new();
    while !text.contains(wanted) {
        let frame = tokio::time::timeout(PATIENCE, body.frame()).await;
        let frame = frame.ok().flatten().and_then(Result::ok).and_then(|it| it.into_data().ok());
        let data = frame.unwrap_or_else(|| panic!("{wanted:?} does not come after {text:?}"));
        text.push_str(&String::from_utf8_lossy(&data));
    }
    text
}

/// Ada's cart has tea.
async fn live_answers_arrive(client: &Client) {
    let (json, proto) = (br#"{"userId":"ada"}"#, b"\n\x03ada");
    for (content_type, request) in [
        ("application/json", json.to_vec()),
        ("application/connect+json", frame(json)),
        ("application/connect+proto", frame(proto)),
        ("application/grpc-web", frame(proto)),
    ] {
        let (path, header) = (format!("/{SERVICE}/WatchCart"), ("content-type", content_type));
        until(&mut open(client, Method::POST, &path, header, request).await, "tea").await;
    }
}

#[tokio::test]
async fn no_stream_is_held_back_and_quiet_ones_outlast_the_timeout() {
    let host = Host::with_guest(GUEST).await;
    host.deploy("durable-streams").await;
    host.add("ada", "tea", 1).await.ok();
    host.services.send(Method::PUT, "/v1/stream/notes", "text/plain", "tea").await;
    let nginx = before(&host, ["proxy_read_timeout 27s;"]).await;
    let client = nginx.client(0);
    live_answers_arrive(&client).await;

    let quiet = async |(path, accept, filler): (&str, &str, &str)| {
        let mut body = open(&client, Method::GET, path, ("accept", accept), Vec::new()).await;
        // The second one comes after 30 s.
        until(&mut body, &filler.repeat(2)).await;
        body
    };
    let streams = [
        ("/carts/ada/live", "application/json", " "),
        ("/carts/ada/live", "text/event-stream", ":\n\n"),
        ("/v1/stream/notes?offset=-1&live=sse", "text/event-stream", ":\n\n"),
    ];
    let mut bodies = join_all(streams.map(quiet)).await;
    host.add("ada", "cup", 1).await.ok();
    let line: Value = serde_json::from_str(&until(&mut bodies[0], "\n").await).expect("JSON");
    assert_eq!(line["items"][0]["productId"], "cup");
    until(&mut bodies[1], "cup").await;
}

#[tokio::test]
async fn own_pages_work_if_the_proxy_tells_their_name_and_else_the_refusal_names_the_setting() {
    let host = Options::default().argument("--allowed-hosts=shop.test").start().await;
    host.deploy(GUEST).await;
    let told = ["Host $http_host", "Host $host", "X-Forwarded-Host $http_host"];
    let told = told.map(|header| format!("{UPGRADE} proxy_set_header {header};"));
    let directives = [&*told[0], &told[1], &told[2], UPGRADE, "proxy_set_header Host $http_host;"];
    let nginx = before(&host, directives).await;
    let [told @ .., replaced, not_upgraded] = nginx.ports;
    for port in told {
        assert_eq!(socket(port, "shop.test", "shop.test").await.as_deref(), Ok(r#"{"items":[]}"#));
        assert_eq!(
            socket(port, "shop.test", "other.test").await,
            Err(403),
            "a page of another site"
        );
        assert_eq!(socket(port, "other.test", "other.test").await, Err(403), "DNS rebinding");
    }

    assert_eq!(socket(replaced, "shop.test", "shop.test").await, Err(403));
    let page = nginx.client(3).with_header("origin", &format!("http://shop.test:{replaced}"));
    let refusal =
        page.post("/cart/ada/items/add", &json!({})).await.refused(403, "permission_denied");
    assert!(refusal.ends_with("(nginx: `proxy_set_header Host $http_host;`)"), "{refusal}");
    host.logs("proxy_set_header Host $http_host;").await;

    assert_eq!(socket(not_upgraded, "shop.test", "shop.test").await, Err(400));
    host.logs("proxy_set_header Upgrade $http_upgrade;").await;
}

/// The configuration of `deploy/nginx`. Each of its servers gets three ports: with TLS, with plain HTTP/1.1, and with
/// plain HTTP/2.
async fn as_deployed(host: &Host, certificates: &Certificates) -> Nginx<6> {
    let text = std::fs::read_to_string(files::source("deploy/nginx/stead.conf")).expect("the file");
    let text = text
        .replace("127.0.0.1:7832", host.services.address())
        .replace("127.0.0.1:7833", host.admin.address())
        .replace("/etc/ssl/stead/", &certificates.file("").to_string_lossy());
    let listen = |text: String, ports: &[u16]| {
        let [tls, plain, http2] = [0, 1, 2].map(|at| format!("listen 127.0.0.1:{}", ports[at]));
        text.replacen(
            "listen 443 ssl http2;",
            &format!("{tls} ssl http2; {plain}; {http2} http2;"),
            1,
        )
    };
    Nginx::start(|ports: [u16; 6]| ports.chunks(3).fold(text.clone(), listen)).await
}

#[tokio::test]
async fn the_configuration_in_deploy_carries_every_protocol() {
    let options = Options::default().admin_token(TOKEN).argument("--allowed-hosts=shop.example");
    let (host, certificates) = (options.start().await, Certificates::new());
    let nginx = as_deployed(&host, &certificates).await;
    let [tls, plain, http2, _, _, admin_http2] = nginx.ports;

    // Both uploads are larger than nginx allows by default.
    let size = [0x80, 0x80, 0x80, 0x02];
    let padding = [&[0][..], &size, &[1, b'x'], &vec![0; (4 << 20) - 2]].concat();
    let module = [std::fs::read(files::guest(GUEST)).expect("the module"), padding].concat();
    let admin = nginx.client(4).with_header("authorization", &format!("Bearer {TOKEN}"));
    admin
        .send(Method::PUT, "/v1/modules?name=cart.wasm", "application/wasm", module.clone())
        .await
        .ok();
    let file = host.dir().join("cart.wasm");
    std::fs::write(&file, [&module[..], &[0, 2, 1, b'y']].concat()).expect("a file");
    let admin_url = format!("http://127.0.0.1:{admin_http2}");
    let file = file.to_string_lossy();
    stead(&["deploy", &file, "--admin-url", &admin_url, "--admin-token", TOKEN]).await.ok();

    let client = nginx.client(1).with_header("host", "shop.example");
    let tea = json!({"productId": "tea", "quantity": 1});
    let large = format!("{tea}{}", " ".repeat(3 << 20));
    client.send(Method::POST, "/cart/a%2Fb/items/add", "application/json", large).await.ok();
    client.post("/cart/ada/items/add", &tea).await.ok();
    live_answers_arrive(&client).await;
    assert!(socket(plain, "shop.example", "shop.example").await.expect("it opens").contains("tea"));
    assert_eq!(socket(plain, "shop.example", "other.example").await, Err(403));

    let endpoint = Channel::from_shared(format!("http://127.0.0.1:{http2}")).expect("an address");
    let mut grpc = ShoppingCartClient::new(endpoint.connect().await.expect("connects"));
    let request = |id: &str| GetShoppingCart { user_id: id.into() };
    assert_eq!(grpc.get_cart(request("a/b")).await.expect("a cart").into_inner().items.len(), 1);
    assert_eq!(
        grpc.get_cart(request("")).await.expect_err("no id").code(),
        tonic::Code::InvalidArgument
    );
    let mut live = grpc.watch_cart(request("ada")).await.expect("a stream").into_inner();
    for items in [1, 2] {
        let cart = tokio::time::timeout(PATIENCE, live.message()).await.expect("in time");
        assert_eq!(cart.expect("no error").expect("no end").items.len(), items);
        host.add("ada", "cup", 1).await.ok();
    }

    let mut curl = Command::new(files::program("curl"));
    curl.args(["-sS", "--noproxy", "*", "--cacert"]).arg(certificates.file("ca.pem"));
    let cart = run(curl.arg(format!("https://127.0.0.1:{tls}/carts/a%2Fb"))).await.ok().json();
    assert_eq!(cart["items"][0]["productId"], "tea", "{}", nginx.log());
}

#[tokio::test]
async fn the_configuration_in_deploy_does_not_open_an_admin_port_without_a_token() {
    let host = Options::default().argument("--allowed-hosts=shop.example").start().await;
    let nginx = as_deployed(&host, &Certificates::new()).await;
    let admin = nginx.client(4).with_header("host", "admin.shop.example");
    admin.get("/v1/node").await.refused(403, "permission_denied");
    let url = format!("http://127.0.0.1:{}", nginx.ports[5]);
    let refused = stead(&["revisions", "--admin-url", &url]).await;
    assert!(refused.stderr.contains("may not be called as"), "{refused:?}");
}

#[tokio::test]
async fn the_configuration_in_deploy_carries_the_largest_messages_of_a_handler() {
    let host = Host::with_guest("interop").await;
    let certificates = Certificates::new();
    let nginx = as_deployed(&host, &certificates).await;
    let client = nginx.client(1);
    let post = async |path: &str, bytes: usize| {
        client.send(Method::POST, path, "text/plain", "x".repeat(bytes)).await
    };
    let bytes = (64 << 10) - ["content-type", "text/plain", "a"].concat().len();
    assert_eq!(post("/web/header?a", bytes).await.header("a").map(str::len), Some(bytes));
    assert_eq!(post("/web/header?a", bytes + 1).await.status, 500);
    assert_eq!(post("/web/count", 16 << 20).await.text(), "16777216");
    let cookie = "x".repeat(15 << 10);
    assert!(client.with_header("cookie", &cookie).get("/web").await.text().contains(&cookie));
}
