//! Collectors that want a password, ask for a pause, or refuse data. Each has both protocols.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Response};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cart::GUEST as CART;
use stead_tests::eventually::eventually;
use stead_tests::host::Options;

use crate::node::outgoing::servers::{Server, gzip, response};
use crate::node::outgoing::{BASIC, assert_no_secret, options, with_user};

const HTTP: &str = "http/protobuf";
const GRPC: &str = "grpc";

/// Longer than the first steps of the backoff.
const PAUSE: Duration = Duration::from_secs(2);

/// In base64: a `google.rpc.Status` with a `RetryInfo` of 2 s.
const RETRY_INFO: &str = "GjAKKHR5cGUuZ29vZ2xlYXBpcy5jb20vZ29vZ2xlLnJwYy5SZXRyeUluZm8SBAoCCAI";

/// `partial_success { rejected: 1, error_message: "too old" }`, the same for all signals.
const PARTIAL: &[u8] = b"\x0a\x0b\x08\x01\x12\x07too old";

/// Metrics are sent without a call, and are different each time.
fn sending_metrics(endpoint: &str, protocol: &str) -> Options {
    options()
        .env("OTEL_EXPORTER_OTLP_ENDPOINT", endpoint)
        .env("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
        .env("OTEL_METRIC_EXPORT_INTERVAL", "100")
}

fn busy(protocol: &str) -> Response<Bytes> {
    match protocol {
        HTTP => response(429, &[("retry-after", "2")], ""),
        _ => response(200, &[("grpc-status", "8"), ("grpc-status-details-bin", RETRY_INFO)], ""),
    }
}

/// gRPC's servers answer a compressed request with a compressed message.
fn success(protocol: &str, message: &'static [u8]) -> Response<Bytes> {
    if protocol == HTTP {
        return response(200, &[], message);
    }
    let packed = gzip(message);
    let frame = [&[1][..], &(packed.len() as u32).to_be_bytes(), &packed].concat();
    let mut response = response(200, &[("grpc-encoding", "gzip")], frame);
    let trailers = HeaderMap::from_iter([("grpc-status".parse().expect("a name"), 0.into())]);
    response.extensions_mut().insert::<HeaderMap>(trailers);
    response
}

async fn counts(host: &Host, metric: &str, result: &str) {
    let line = format!("{metric}{{result=\"{result}\"}}");
    eventually(&line, async || match host.metrics().await.contains(&line) {
        true => Ok(()),
        false => Err("there is no such line".into()),
    })
    .await;
}

#[tokio::test]
async fn a_batch_is_sent_again_after_the_pause_that_the_collector_asks_for() {
    let check = async |protocol: &'static str| {
        let answer = move |_: &_, before| match before {
            0 => busy(protocol),
            _ => success(protocol, b""),
        };
        let collector = Server::start(None, answer).await;
        let host = sending_metrics(&collector.origin, protocol).start().await;
        let [first, second] = collector.first().await;
        assert!(second.at - first.at >= PAUSE, "{protocol}");
        assert!(first.body == second.body, "{protocol}");
        counts(&host, "stead_metric_points_total", "exported").await;
    };
    tokio::join!(check(HTTP), check(GRPC));
}

#[tokio::test]
async fn a_pause_that_outlasts_its_batch_holds_for_the_next_one() {
    let check = async |protocol: &'static str| {
        let collector = Server::start(None, move |_, _| busy(protocol)).await;
        let options = sending_metrics(&collector.origin, protocol);
        let host = options.env("OTEL_METRIC_EXPORT_TIMEOUT", "1000").start().await;
        let [first, second] = collector.first().await;
        assert!(second.at - first.at >= PAUSE, "{protocol}");
        assert!(first.body != second.body, "{protocol}");
        counts(&host, "stead_metric_points_total", "not_delivered").await;
        host.terminate(PATIENCE).await;
    };
    tokio::join!(check(HTTP), check(GRPC));
}

#[tokio::test]
async fn a_batch_that_exhausts_the_collector_for_good_is_not_sent_again() {
    let headers = [("grpc-status", "8"), ("grpc-message", "too%20large")];
    let collector = Server::start(None, move |_, _| response(200, &headers, "")).await;
    let host = sending_metrics(&collector.origin, GRPC).start().await;
    let [first, second] = collector.first().await;
    assert!(first.body != second.body);
    host.logs("too large").await;
}

#[tokio::test]
async fn the_reason_of_a_partial_success_is_logged_for_each_signal() {
    for protocol in [HTTP, GRPC] {
        let collector = Server::start(None, move |_, _| success(protocol, PARTIAL)).await;
        let host = sending_metrics(&collector.origin, protocol)
            .env("OTEL_LOGS_EXPORTER", "otlp")
            .env("OTEL_BSP_SCHEDULE_DELAY", "1")
            .env("OTEL_BLRP_SCHEDULE_DELAY", "1")
            .start()
            .await;
        host.deploy(CART).await;
        host.add("ada", "tea", 2).await.ok();
        for (signal, items) in
            [("traces", "spans"), ("metrics", "metric_points"), ("logs", "access_records")]
        {
            counts(&host, &format!("stead_{items}_total"), "refused").await;
            let message = format!("the collector refuses some {signal}");
            host.logs(&message).await;
            let log = host.log();
            assert!(log.lines().any(|it| it.contains(&message) && it.contains("too old")), "{log}");
        }
    }
}

#[tokio::test]
async fn the_secrets_of_a_collector_reach_it_and_not_the_log() {
    const ECHO: &str = "sword/fish, sword-of-header and sword-of-query are wrong";
    for protocol in [HTTP, GRPC] {
        let collector = Server::start(None, move |_, _| match protocol {
            HTTP => response(401, &[], ECHO),
            _ => response(200, &[("grpc-status", "16"), ("grpc-message", ECHO)], ""),
        })
        .await;
        let endpoint = format!("{}/?key=sword-of-query", with_user(&collector.origin));
        let host = sending_metrics(&endpoint, protocol)
            .env("OTEL_EXPORTER_OTLP_HEADERS", "api-key=Token%20sword-of-header")
            .argument("--log-filter=trace")
            .start()
            .await;
        let [seen] = collector.first().await;
        assert_eq!(seen.header("authorization"), Some(BASIC));
        assert_eq!(seen.header("api-key"), Some("Token sword-of-header"));
        let authority = seen.head.uri.authority().map(|authority| authority.as_str());
        assert_eq!(authority.or(seen.header("host")), Some(&*collector.address.to_string()));
        host.logs("(secret), (secret) and (secret) are wrong").await;
        assert_no_secret(&host.log());
    }
}
