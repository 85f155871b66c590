//! HTTP handlers of the Rust SDK and of plain `wasi:http`, over both versions of HTTP.

mod bodies;
mod components;
mod effects;
mod heads;
mod users;

use std::io;

use bytes::Bytes;
use http::{Request, Response, Version};
use http_body_util::{BodyExt, Full, combinators::UnsyncBoxBody};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use stead_common::testing::PATIENCE;
use stead_tests::host::Options;
use stead_tests::{Answer, Host};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const WASI_GUEST: &str = "wasi-http-incoming";

type Body = UnsyncBoxBody<Bytes, io::Error>;

/// The SDK's handler serves `/web`, and the plain component all other paths.
async fn start(options: Options) -> Host {
    let host = options.start().await;
    host.deploy("interop").await;
    host.deploy(WASI_GUEST).await;
    host
}

/// One handler, as a client reaches it with one version of HTTP.
struct Site<'a> {
    host: &'a Host,
    prefix: &'static str,
    version: Version,
}

fn sites_at<'a>(host: &'a Host, prefix: &'static str) -> [Site<'a>; 2] {
    [Version::HTTP_11, Version::HTTP_2].map(|version| Site { host, prefix, version })
}

fn sites(host: &Host) -> impl Iterator<Item = Site<'_>> {
    ["/web", "/webs"].into_iter().flat_map(|prefix| sites_at(host, prefix))
}

impl Site<'_> {
    /// Sends `METHOD PATH` on a new connection, and returns with the head of the response.
    async fn open(&self, line: &str, headers: &[(&str, &str)], body: Body) -> Response<Incoming> {
        let Self { host, prefix, version } = *self;
        let (address, (method, path)) =
            (host.services.address(), line.split_once(' ').expect("a path"));
        eprintln!("{method} {prefix}{path} {version:?}");
        let request =
            headers.iter().fold(Request::builder().method(method), |it, (name, value)| {
                it.header(*name, value.as_bytes())
            });
        let stream = TcpStream::connect(address).await.expect("connects");
        stream.set_nodelay(true).expect("an option");
        let responded = Box::pin(async {
            if version == Version::HTTP_2 {
                let (mut sender, connection) =
                    http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
                tokio::spawn(connection);
                let request = request.uri(format!("http://{address}{prefix}{path}"));
                sender.send_request(request.body(body).expect("a request")).await
            } else {
                let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
                tokio::spawn(connection);
                let request = request.uri(format!("{prefix}{path}")).header("host", address);
                sender.send_request(request.body(body).expect("a request")).await
            }
        });
        tokio::time::timeout(PATIENCE, responded)
            .await
            .expect("a head in time")
            .expect("a response")
    }

    async fn send(&self, line: &str, headers: &[(&str, &str)], body: &str) -> Answer {
        let body = Full::from(body.to_owned()).map_err(|never| match never {}).boxed_unsync();
        whole(self.open(line, headers, body).await).await
    }

    async fn get(&self, path: &str) -> Answer {
        self.send(&format!("GET {path}"), &[], "").await
    }
}

async fn whole(response: Response<Incoming>) -> Answer {
    let (head, body) = response.into_parts();
    let body = body.collect().await.expect("a whole body").to_bytes();
    Answer { status: head.status, headers: head.headers, trailers: Default::default(), body }
}

/// Sends `METHOD PATH` in HTTP/1.1, and then `rest`, which may be malformed.
async fn raw(host: &Host, line: &str, rest: &str) -> TcpStream {
    let mut stream = TcpStream::connect(host.services.address()).await.expect("connects");
    let request = format!("{line} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{rest}");
    stream.write_all(request.as_bytes()).await.expect("sent");
    stream
}

async fn ends_with(mut stream: TcpStream, status: u16, words: &str) {
    let mut response = Vec::new();
    // The host may reset a connection that it has not read to the end.
    _ = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut response))
        .await
        .expect("the host closes");
    let response = String::from_utf8_lossy(&response);
    assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{response}");
    has(&response, words);
}

#[track_caller]
fn has(text: &str, words: &str) {
    assert!(text.contains(words), "no {words:?} in {text:?}");
}
