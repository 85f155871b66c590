//! Bodies that stream, and those that are too large, too slow or broken.

use std::io::{self, Write as _};

use bytes::Bytes;
use futures_util::future::{join, join_all, select_all};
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

        let cut = site.open("GET /overlong?4", &[], Body::default()).await.into_body();
        assert!(cut.collect().await.is_err(), "the response looks complete");
        site.get("/overlong?0").await.refused(500, "internal");

        for length in 3..=5 {
            let (send, body) = upload();
            let echoed = site.open(&format!("POST /length?{length}"), &[], body).await.into_body();
            send("four");
            drop(send);
            assert_eq!(echoed.collect().await.is_ok(), length == 4);
        }
    }
    let logs = host.stead(&["logs"]).await.ok().stdout;
    has(&logs, "a caller that is gone: the request's body has more than 10 bytes");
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

#[tokio::test]
async fn a_body_that_exhausts_its_handler_is_refused_and_is_no_crash() {
    let host = Host::with_guest("interop").await;
    let [site, _] = sites_at(&host, "/web");
    site.send("POST /expand?1000", &[], &"x".repeat(500_000)).await.refused(413, "unknown");
    has(&host.stead(&["logs"]).await.ok().stdout, "memory_max_mib");
    assert_eq!(host.metric("stead_crashes_total").await, 0.0);
    site.send("POST /expand?500000000", &[], "x").await.refused(500, "internal");
}

#[tokio::test]
async fn one_address_leaves_a_part_of_the_concurrency_to_the_others() {
    let host = Options::default().argument("--trusted-proxies=127.0.0.1").start().await;
    host.deploy("interop").await;
    let [site, _] = sites_at(&host, "/web/pair");
    let open = async |address: &str| {
        let (send, body) = upload();
        (site.open("POST /echo", &[("x-forwarded-for", address)], body).await, send)
    };
    let (held, send) = open("192.0.2.1").await;
    assert_eq!(held.status(), 200);
    send(&"x".repeat(30_000));
    let (second, _send) = open("192.0.2.1").await;
    assert_eq!(second.status(), 503);
    let quick = site.send("POST /count", &[("x-forwarded-for", "192.0.2.1")], "a").await;
    assert_eq!(quick.status, 200);
    assert_eq!(open("192.0.2.2").await.0.status(), 200);
}

#[tokio::test]
async fn one_address_leaves_streams_to_the_others() {
    let options = Options::default().argument("--trusted-proxies=127.0.0.1");
    let host = options.argument("--hot-memory=64MiB").start().await;
    host.deploy("interop").await;
    let [site, _] = sites_at(&host, "/web");
    let open = async |address: &str| {
        let (send, body) = upload();
        (site.open("POST /echo", &[("x-forwarded-for", address)], body).await, send)
    };
    let mut held = Vec::new();
    let refused = loop {
        let (response, send) = open(&format!("2001:db8::{}", held.len())).await;
        if response.status() != 200 {
            break whole(response).await;
        }
        // The piece earns the upload time.
        send(&"x".repeat(30_000));
        held.push((response, send));
    };
    has(&refused.refused(503, "unavailable"), "whole share");
    assert_eq!(open("192.0.2.1").await.0.status(), 200);
}

#[tokio::test]
async fn a_flood_from_one_address_leaves_a_permit_to_the_others() {
    let host = Options::default().argument("--trusted-proxies=127.0.0.1").start().await;
    host.deploy("interop").await;
    let other = [("x-forwarded-for", "192.0.2.2")];
    let [site, _] = sites_at(&host, "/web/trio");
    let flood = (0..3).map(|_| Box::pin(site.get("/outlast?flood")));
    let (first, _, _running) = select_all(flood).await;
    has(&first.refused(429, "resource_exhausted"), "one address gets a share");
    assert_eq!(site.send("GET /", &other, "").await.status, 200);

    // One address may have both of two permits, but its second stream gives way.
    let [site, _] = sites_at(&host, "/web/pair");
    let _held = site.open("GET /outlast-streaming?held", &[], Body::default()).await;
    let (excess, passed) = join(site.get("/outlast-streaming?excess"), async {
        is_written(&host, "excess-before").await;
        tokio::time::timeout(std::time::Duration::from_secs(4), site.send("GET /", &other, ""))
            .await
    })
    .await;
    assert_eq!(excess.status, 503);
    assert_eq!(passed.expect("a permit before the stream's wait ends").status, 200);
}

#[tokio::test]
async fn a_stream_is_compressed_without_waiting_for_its_next_piece() {
    let host = Host::with_guest("interop").await;
    for site in sites_at(&host, "/web") {
        for last in ["crash".to_owned(), "row ".repeat(50_000)] {
            let (send, body) = upload();
            let response = site.open("POST /echo", &[("accept-encoding", "gzip")], body).await;
            assert_eq!(response.headers()["content-encoding"], "gzip");
            assert_eq!(response.headers()["vary"], "accept-encoding");
            let mut echoed = response.into_body();
            let mut page = flate2::write::GzDecoder::new(Vec::new());
            send("shell");
            while page.get_ref() != b"shell" {
                page.write_all(&next(&mut echoed).await).expect("gzip");
                page.flush().expect("gzip");
            }
            send(&last);
            drop(send);
            let rest = echoed.collect().await;
            assert_eq!(rest.is_err(), last == "crash");
            if let Ok(rest) = rest {
                page.write_all(&rest.to_bytes()).expect("gzip");
                assert!(page.finish().expect("its end") == format!("shell{last}").as_bytes());
            }
        }
    }
}

#[tokio::test]
async fn bytes_after_a_response_that_looked_complete_are_logged() {
    let host = Host::with_guest("interop").await;
    let [_, site] = sites_at(&host, "/web");
    let (send, body) = upload();
    assert_eq!(whole(site.open("POST /belated", &[], body).await).await.text(), "four");
    send("more");
    drop(send);
    let is_logged = async || host.stead(&["logs"]).await.ok().stdout.contains("without the rest");
    becomes("the line in the log", true, is_logged).await;
}
