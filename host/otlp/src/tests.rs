//! With a collector that answers in the ways that real ones do on bad days. Good days are in `tests/e2e/clients/traces.rs`.

use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use stead_common::config::OtlpProtocol;

fn exporter(address: std::net::SocketAddr, export_max: Duration) -> SignalExporter {
    let target = OtlpTarget {
        signal: OtlpSignal::Traces,
        identity: None,
        endpoint: format!("http://{address}/v1/traces").parse().unwrap(),
        protocol: OtlpProtocol::Http,
        headers: Vec::new(),
        gzip: false,
        certificate: None,
        try_max: Duration::from_secs(20),
        export_max,
    };
    SignalExporter::new(&target, &Outgoing::default(), &Resource::default(), &Metrics::default())
        .unwrap()
}

/// Gives each of these answers once, each on a connection of its own.
async fn collector(answers: &'static [&'static str]) -> std::net::SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for answer in answers {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 4096];
            let _ = stream.read(&mut request).await.unwrap();
            let head =
                format!("HTTP/1.1 {answer}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            stream.write_all(head.as_bytes()).await.unwrap();
        }
    });
    address
}

fn counted(exporter: &SignalExporter, result: &'static str) -> u64 {
    exporter.metrics.spans.get_or_create(&ResultLabels { result }).get()
}

#[tokio::test]
async fn spans_are_sent_again_while_the_collector_is_busy() {
    let address = collector(&["503 Busy", "200 OK"]).await;
    let mut exporter = exporter(address, Duration::from_secs(20));
    exporter.export(vec![Span::default(); 3]).await;
    assert_eq!((counted(&exporter, "exported"), counted(&exporter, "not_delivered")), (3, 0));
}

#[tokio::test]
async fn spans_that_the_collector_refuses_are_dropped_and_counted() {
    let address = collector(&["400 Bad Request"]).await;
    let mut exporter = exporter(address, Duration::from_secs(20));
    exporter.export(vec![Span::default(); 2]).await;
    assert_eq!((counted(&exporter, "exported"), counted(&exporter, "not_delivered")), (0, 2));
}

#[tokio::test]
async fn a_collector_that_is_away_does_not_keep_spans() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let mut exporter = exporter(address, Duration::from_millis(1));
    exporter.export(vec![Span::default()]).await;
    assert_eq!(counted(&exporter, "not_delivered"), 1);
}
