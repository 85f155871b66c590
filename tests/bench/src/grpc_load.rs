//! A load of unary gRPC calls. Its client is hyper's, which takes much more processor time than that of `load.rs`.

use std::time::{Duration, Instant};

use anyhow::ensure;
use bytes::Bytes;
use futures_util::future::try_join_all;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpStream;

use crate::load::Measured;

const CONNECTIONS: usize = 4;
const STREAMS_PER_CONNECTION: usize = 16;

/// Calls the method at `url` with the framed `messages` in turn. Fails at a status that is not OK.
pub async fn run(url: &str, messages: &[Bytes], time: Duration) -> anyhow::Result<Measured> {
    let url: http::Uri = url.parse()?;
    let mut senders = Vec::new();
    for _ in 0..CONNECTIONS {
        let stream = TcpStream::connect(url.authority().map_or("", |it| it.as_str())).await?;
        stream.set_nodelay(true)?;
        let (sender, connection) =
            http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
        tokio::spawn(connection);
        senders.extend(std::iter::repeat_n(sender, STREAMS_PER_CONNECTION));
    }
    let (url, start, streams) = (&url, Instant::now(), senders.len());
    let calls = senders.into_iter().enumerate().map(|(number, mut sender)| async move {
        let mut latencies_us = Vec::new();
        let mine = messages.iter().cycle().skip(number * messages.len() / streams);
        for message in mine.take_while(|_| start.elapsed() < time) {
            let request = Request::post(url).header("content-type", "application/grpc");
            let request = request.header("te", "trailers").body(Full::new(message.clone()))?;
            let sent = Instant::now();
            let (head, body) = sender.send_request(request).await?.into_parts();
            let body = body.collect().await?;
            let ended = body.trailers().unwrap_or(&head.headers);
            ensure!(ended.get("grpc-status").is_some_and(|code| code == "0"), "not OK: {ended:?}");
            latencies_us.push(sent.elapsed().as_micros() as u32);
        }
        Ok(latencies_us)
    });
    Ok(Measured::of(try_join_all(calls).await?.concat(), start))
}
