//! Bodies that stream, and those that are too large, too slow or broken.

use std::io;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;

use super::{Body, ends_with, has, raw, sites, sites_at, start, whole};

/// A body that gets its pieces from the function, and ends when that is dropped.
fn upload() -> (impl Fn(&str), Body) {
    let (sender, mut pieces) = tokio::sync::mpsc::unbounded_channel::<io::Result<_>>();
    let body = StreamBody::new(futures_util::stream::poll_fn(move |cx| pieces.poll_recv(cx)));
    (
        move |piece: &str| _ = sender.send(Ok(Frame::data(Bytes::from(piece.to_owned())))),
        body.boxed_unsync(),
    )
}

async fn next(body: &mut Incoming) -> Bytes {
    let frame = tokio::time::timeout(PATIENCE, body.frame()).await.expect("a piece in time");
    frame.expect("no end").expect("no error").into_data().expect("data")
}

#[tokio::test]
async fn bodies_stream_both_ways_and_a_crash_breaks_the_response_off() {
    let host = start(Options::default()).await;
    for site in sites(&host) {
        for (last, is_whole) in [("bye", true), ("crash", false)] {
            let (send, body) = upload();
            let mut echoed = site.open("POST /echo", &[], body).await.into_body();
            for piece in ["a", "b"] {
                send(piece);
                assert_eq!(next(&mut echoed).await, piece);
            }
            send(last);
            drop(send);
            let rest = echoed.collect().await.ok().map(|rest| rest.to_bytes());
            assert_eq!(rest, is_whole.then(|| last.into()));
        }
        // Both are larger than any message.
        let text = "0123456789a".repeat(450_000);
        assert!(site.send("POST /echo", &[], &text).await.body == text, "the echo differs");
        assert_eq!(site.get("/large?5000000").await.body.len(), 5_000_000);
    }
    becomes("the open streams", 0.0, async || host.metric("stead_streams").await).await;
    let page = host.services.with_header("accept-encoding", "gzip").get("/web/large?50000").await;
    assert_eq!(page.header("content-encoding"), Some("gzip"));
}

#[tokio::test]
async fn oversized_and_broken_bodies_are_refused() {
    let host = start(Options::default()).await;
    for site in sites_at(&host, "/web/small") {
        assert_eq!(site.send("POST /count", &[], "0123456789").await.text(), "10");
        let (send, body) = upload();
        send("0123456789a");
        let response = whole(site.open("POST /count", &[], body).await).await;
        has(&response.refused(413, "resource_exhausted"), "more than 10 bytes");

        let (send, body) = upload();
        let echoed = site.open("POST /echo", &[], body).await.into_body();
        send("0123456789a");
        assert!(echoed.collect().await.is_err(), "the response looks complete");

        for length in 3..=5 {
            let (send, body) = upload();
            let echoed = site.open(&format!("POST /length?{length}"), &[], body).await.into_body();
            send("four");
            drop(send);
            assert_eq!(echoed.collect().await.is_ok(), length == 4);
        }
    }
    // The handler runs already when it meets what follows such a chunk.
    let chunk = format!("80000\r\n{}\r\n", "x".repeat(0x80000));
    for line in ["POST /web/count", "POST /count"] {
        for (rest, status, words) in [
            (
                "content-length: 16777217\r\nexpect: 100-continue\r\n\r\n",
                413,
                "more than 16777216 bytes",
            ),
            ("content-length: 1\r\ncontent-length: 2\r\n\r\nab", 400, ""),
            ("transfer-encoding: chunked\r\n\r\n1\r\na\r\nno size\r\n", 400, "malformed"),
            (&format!("transfer-encoding: chunked\r\n\r\n{chunk}no size\r\n"), 400, "malformed"),
        ] {
            ends_with(raw(&host, line, rest).await, status, words).await;
        }
        let mut cut = raw(&host, line, "content-length: 9\r\n\r\nhalf").await;
        tokio::io::AsyncWriteExt::shutdown(&mut cut).await.expect("half closed");
        ends_with(cut, 400, "broke off").await;
    }
}

#[tokio::test]
async fn a_stalled_body_gets_408() {
    let host = start(Options::default()).await;
    let streamed = sites(&host).map(async |site| {
        let (send, body) = upload();
        send("a");
        let response = whole(site.open("POST /count", &[], body).await).await;
        has(&response.refused(408, "deadline_exceeded"), "did not arrive in time");
    });
    let small = raw(&host, "POST /web/count", "content-length: 2\r\n\r\na").await;
    join(join_all(streamed), ends_with(small, 408, "did not arrive in time")).await;
}

async fn is_written(host: &Host, id: &str) {
    becomes(id, 1, async || host.events("interop-keeper", id).await.len()).await;
}

#[tokio::test]
async fn a_handler_learns_that_its_client_has_gone_and_runs_on() {
    let host = Host::with_guest("interop").await;
    for (number, site) in sites_at(&host, "/web").iter().enumerate() {
        for route in ["outlast", "outlast-streaming"] {
            let (path, before) =
                (format!("/{route}?{route}{number}"), format!("{route}{number}-before"));
            tokio::select! {
                response = site.get(&path) => panic!("the signal has come early: {response:?}"),
                () = is_written(&host, &before) => {}
            }
            is_written(&host, &format!("{route}{number}-after")).await;
        }
    }
}
