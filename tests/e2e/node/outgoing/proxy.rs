//! A host that reaches other servers through a proxy.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::servers::{SHOP, SelfSigned, Server, listen};
use super::{BASIC, FETCH, WASI, assert_no_secret, deploy, fetch, get, options, with_user};

/// Wants a password, and leads every connection to one server, whatever name it is asked for.
struct Proxy {
    url: String,
    first_lines: Arc<Mutex<Vec<String>>>,
}

impl Proxy {
    async fn start(tls: Option<TlsAcceptor>, server: SocketAddr) -> Self {
        let scheme = if tls.is_some() { "https" } else { "http" };
        let first_lines = Arc::<Mutex<Vec<String>>>::default();
        let kept = first_lines.clone();
        let address = listen(tls, move |mut client| {
            let kept = kept.clone();
            async move {
                let mut head = String::new();
                while !head.ends_with("\r\n\r\n") {
                    head.push(client.read_u8().await?.into());
                }
                kept.lock().expect("no panic").extend(head.lines().next().map(str::to_owned));
                let password = format!("proxy-authorization: {BASIC}\r\n");
                if !head.contains(&password) {
                    return client.write_all(b"HTTP/1.1 407 No\r\ncontent-length: 0\r\n\r\n").await;
                }
                let mut server = TcpStream::connect(server).await?;
                match head.starts_with("CONNECT ") {
                    true => {
                        client.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n").await?
                    }
                    false => server.write_all(head.replace(&password, "").as_bytes()).await?,
                }
                tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
            }
        })
        .await;
        Self { url: format!("{scheme}://{address}"), first_lines }
    }

    /// The first line of each connection since the last time.
    fn asked(&self) -> Vec<String> {
        std::mem::take(&mut self.first_lines.lock().expect("no panic"))
    }
}

#[tokio::test]
async fn actions_reach_their_granted_origins_through_the_proxy_of_the_scheme() {
    let certificate = SelfSigned::new();
    let (plain, sealed) = (Server::empty(None).await, Server::empty(certificate.tls()).await);
    let forwarding = Proxy::start(None, plain.address).await;
    let tunnelling = Proxy::start(certificate.tls(), sealed.address).await;
    let host = options()
        .argument(&certificate.flag())
        .env("http_proxy", &with_user(&forwarding.url))
        .env("HTTPS_PROXY", &with_user(&tunnelling.url))
        .start()
        .await;
    let (http, https) = (format!("http://{SHOP}"), format!("https://{SHOP}"));
    for guest in [FETCH, WASI] {
        deploy(&host, guest, &[&http, &https, &plain.origin]).await;
        assert_eq!(get(&host, &format!("{}/a?b", with_user(&http))).await.ok()["status"], 200);
        assert_eq!(forwarding.asked(), [format!("GET {http}/a?b HTTP/1.1")]);
        assert_eq!(plain.last().header("host"), Some(SHOP));

        assert_eq!(get(&host, &format!("{https}/a?b")).await.ok()["status"], 200);
        assert_eq!(tunnelling.asked(), [format!("CONNECT {SHOP}:443 HTTP/1.1")]);
        assert_eq!(sealed.last().head.uri, "/a?b");
        assert_no_secret(&format!("{:?}", sealed.last()));

        get(&host, &plain.origin).await.ok();
        assert_eq!(plain.last().header("proxy-authorization"), None);
        let trace = fetch(&host, json!({"method": "TRACE", "url": http})).await;
        let not_granted = get(&host, &format!("{http}:81")).await;
        assert!(!trace.status.is_success() && !not_granted.status.is_success());
        assert_eq!(forwarding.asked(), [""; 0]);
    }
    host.logs(&tunnelling.url).await;
    assert_no_secret(&host.log());
}

#[tokio::test]
async fn a_proxy_that_refuses_is_named_without_its_password() {
    let server = Server::empty(None).await;
    let proxy = Proxy::start(None, server.address).await;
    let wrong = proxy.url.replace("http://", "bob:swordfish@");
    let host = options().env("ALL_PROXY", &wrong).start().await;
    let origin = format!("https://{SHOP}");
    deploy(&host, FETCH, &[&origin]).await;
    let sentence = get(&host, &origin).await.refused(503, "unavailable");
    assert!(sentence.contains(&proxy.url) && sentence.contains("407"), "{sentence}");
    assert_no_secret(&(sentence + &host.log()));
}

#[tokio::test]
async fn a_proxy_that_cannot_be_used_ends_the_start() {
    let started =
        options().env("https_proxy", &with_user("socks5://127.0.0.1:1")).try_start().await;
    let refused = started.err().expect("refused");
    assert!(refused.log.contains("https_proxy: a SOCKS proxy is not supported"), "{refused}");
    assert_no_secret(&refused.log);
}

#[tokio::test]
async fn collectors_are_reached_through_the_proxy() {
    let certificate = SelfSigned::new();
    for (protocol, scheme, asked) in [
        ("http/protobuf", "http", format!("POST http://{SHOP}/v1/metrics")),
        ("http/protobuf", "https", format!("CONNECT {SHOP}:443")),
        ("grpc", "http", format!("CONNECT {SHOP}:80")),
        ("grpc", "https", format!("CONNECT {SHOP}:443")),
    ] {
        let collector = Server::empty(certificate.tls().filter(|_| scheme == "https")).await;
        let proxy = Proxy::start(None, collector.address).await;
        let _host = options()
            .argument(&certificate.flag())
            .env("ALL_PROXY", &with_user(&proxy.url))
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", &format!("{scheme}://{SHOP}"))
            .env("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
            .env("OTEL_METRIC_EXPORT_INTERVAL", "100")
            .start()
            .await;
        let [seen] = collector.first().await;
        assert_eq!(proxy.asked()[0], format!("{asked} HTTP/1.1"));
        assert_no_secret(&format!("{:?}", seen.head));
    }
}
