//! After a refused request, the next one on its connection is served.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::testing::open;

const GET: &[u8] = b"GET /v1/echo/ada HTTP/1.1\r\nhost: edge\r\n\r\n";

/// Reads one answer that ends with JSON.
async fn answer(stream: &mut TcpStream) -> String {
    let mut text = String::new();
    while !text.ends_with('}') {
        let mut bytes = [0; 4096];
        let read = stream.read(&mut bytes).await.unwrap();
        assert_ne!(read, 0, "closed after {text:?}");
        text.push_str(&String::from_utf8_lossy(&bytes[..read]));
    }
    text
}

fn refused(path: &str, bytes: usize) -> String {
    format!(
        "POST {path} HTTP/1.1\r\nhost: edge\r\ncontent-type: application/json\r\n\
         content-length: {bytes}\r\n\r\n"
    )
}

#[tokio::test]
async fn the_connection_goes_on_after_a_refusal() {
    let port = open().await;
    let mut stream = TcpStream::connect(port.address).await.unwrap();
    // An unknown path, and a body that is too large.
    for (path, bytes) in [("/nope", 10), ("/nope", 300_000), ("/v1/echo", 5_000_000)] {
        stream.write_all(refused(path, bytes).as_bytes()).await.unwrap();
        stream.write_all(&vec![b' '; bytes]).await.unwrap();
        let text = answer(&mut stream).await;
        assert!(text.starts_with("HTTP/1.1 4"), "{text}");
        assert!(!text.contains("connection: close"), "{text}");
        stream.write_all(GET).await.unwrap();
        assert!(answer(&mut stream).await.starts_with("HTTP/1.1 200"));
    }
}

#[tokio::test]
async fn a_refusal_before_the_body_has_come_announces_that_the_connection_closes() {
    let port = open().await;
    for more in ["", "expect: 100-continue\r\n"] {
        let mut stream = TcpStream::connect(port.address).await.unwrap();
        let head = refused("/nope", 1_000_000).replace("\r\n\r\n", &format!("\r\n{more}\r\n"));
        stream.write_all(head.as_bytes()).await.unwrap();
        let text = answer(&mut stream).await;
        assert!(text.starts_with("HTTP/1.1 404"), "{text}");
        assert!(text.contains("connection: close"), "{text}");
        if more.is_empty() {
            // A client that is still sending can finish.
            stream.write_all(&[b' '; 1_000_000]).await.unwrap();
        }
        assert_eq!(stream.read(&mut [0; 1]).await.unwrap(), 0);
    }
}

#[tokio::test]
async fn a_request_has_one_host() {
    let port = open().await;
    for hosts in ["", "host: a\r\nhost: b\r\n", "host: a\r\nhost: a\r\n", "host: a, b\r\n"] {
        let text = format!("GET /v1/echo/ada HTTP/1.1\r\n{hosts}connection: close\r\n\r\n");
        let text = port.raw(text.as_bytes()).await;
        assert!(text.starts_with("HTTP/1.1 400"), "{hosts:?}: {text}");
    }
    let text = port.raw(b"GET /v1/echo/ada HTTP/1.0\r\n\r\n").await;
    assert!(text.starts_with("HTTP/1.0 200"), "{text}");
}
