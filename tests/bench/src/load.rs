//! The load generator: sends HTTP/1.1 requests over keep-alive connections, one at a time on each.
//!
//! It shares two cores with the host that it measures, so it does little: one thread, no HTTP
//! library, no allocation for a request. An answer that is not a 200 ends the measurement.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::task::LocalSet;

use crate::pace;

const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// The result of one measurement.
#[derive(Clone, Debug, Default)]
pub struct Measured {
    pub calls: u64,
    pub seconds: f64,
    /// Sorted.
    latencies_us: Vec<u32>,
}

impl Measured {
    /// Of calls that have ended just now.
    pub fn of(mut latencies_us: Vec<u32>, start: Instant) -> Self {
        let seconds = start.elapsed().as_secs_f64();
        latencies_us.sort_unstable();
        Self { calls: latencies_us.len() as u64, seconds, latencies_us }
    }

    pub fn per_second(&self) -> f64 {
        self.calls as f64 / self.seconds
    }

    pub fn percentile_us(&self, percent: usize) -> u32 {
        let at = self.latencies_us.len().saturating_sub(1) * percent / 100;
        self.latencies_us.get(at).copied().unwrap_or_default()
    }
}

/// When a measurement ends.
#[derive(Clone, Copy)]
pub enum Until {
    Elapsed(Duration),
    /// After this time, with at most so many requests a second.
    Paced(Duration, u32),
    /// When every request has been sent once.
    Sent,
    Set(&'static AtomicBool),
}

/// Builds the bytes of a request.
pub fn request(method: &str, path: &str, content_type: &str, body: &[u8]) -> Bytes {
    let mut request = format!(
        "{method} {path} HTTP/1.1\r\nhost: stead\r\ncontent-type: {content_type}\r\n\
         content-length: {}\r\n\r\n",
        body.len()
    )
    .into_bytes();
    request.extend_from_slice(body);
    request.into()
}

/// Appends the next request to a buffer.
pub type RequestMaker = Arc<dyn Fn(&mut Vec<u8>) + Send + Sync>;

#[derive(Clone)]
pub enum Requests {
    /// They are sent in turn. There may be a million, so the connections have no copies.
    Prepared(Arc<[Bytes]>),
    /// They never end.
    Made(RequestMaker),
}

/// Sends the requests over this many connections, which take the addresses in turn. The generator has its own thread.
pub async fn run(
    addresses: &[&str],
    requests: Requests,
    connections: usize,
    until: Until,
) -> anyhow::Result<Measured> {
    let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(LocalSet::new().run_until(drive(&addresses, requests, connections, until)))
    };
    tokio::task::spawn_blocking(run).await?
}

async fn drive(
    addresses: &[String],
    requests: Requests,
    connections: usize,
    until: Until,
) -> anyhow::Result<Measured> {
    let mut streams = Vec::with_capacity(connections);
    for address in addresses.iter().cycle().take(connections) {
        let stream =
            TcpStream::connect(address).await.with_context(|| format!("connect {address}"))?;
        stream.set_nodelay(true)?;
        streams.push(stream);
    }
    let turns: Rc<[Semaphore]> = (0..connections).map(|_| Semaphore::new(0)).collect();
    let start = Instant::now();
    let tasks: Vec<_> = streams
        .into_iter()
        .enumerate()
        .map(|(number, stream)| {
            let part = (number, turns.clone());
            tokio::task::spawn_local(connection(stream, requests.clone(), part, start, until))
        })
        .collect();
    if let Until::Paced(time, per_second) = until {
        pace::run(&turns, time, per_second).await.context("the timer of the load failed")?;
    }
    let mut latencies_us = Vec::new();
    for task in tasks {
        latencies_us.extend(task.await??);
    }
    Ok(Measured::of(latencies_us, start))
}

/// Sends a connection's part of the requests. In a paced load each needs a permit of its `turns`.
async fn connection(
    mut stream: TcpStream,
    requests: Requests,
    (number, turns): (usize, Rc<[Semaphore]>),
    start: Instant,
    until: Until,
) -> anyhow::Result<Vec<u32>> {
    let connections = turns.len();
    let (mut made, nothing) = (Vec::new(), Bytes::new());
    let mine: Box<dyn Iterator<Item = &Bytes>> = match (&requests, until) {
        (Requests::Made(_), _) => Box::new(std::iter::repeat(&nothing)),
        (Requests::Prepared(all), Until::Sent) => {
            Box::new(all.iter().skip(number).step_by(connections))
        }
        // Each connection starts at another place of the same list.
        (Requests::Prepared(all), Until::Elapsed(_) | Until::Set(_) | Until::Paced(..)) => {
            let (before, first) = all.split_at(number * all.len() / connections);
            Box::new(first.iter().chain(before).cycle())
        }
    };
    let mut latencies_us = Vec::with_capacity(1 << 14);
    let mut buffer = vec![0; RESPONSE_BYTES_MAX];
    for request in mine {
        match until {
            Until::Elapsed(time) if start.elapsed() >= time => break,
            Until::Set(flag) if flag.load(Ordering::Relaxed) => break,
            Until::Paced(..) => match turns[number].acquire().await {
                Ok(turn) => turn.forget(),
                Err(_) => break,
            },
            Until::Elapsed(_) | Until::Set(_) | Until::Sent => {}
        }
        let mut request = &request[..];
        if let Requests::Made(make) = &requests {
            made.clear();
            make(&mut made);
            request = &made;
        }
        let sent = Instant::now();
        stream.write_all(request).await?;
        read_response(&mut stream, &mut buffer).await?;
        latencies_us.push(sent.elapsed().as_micros() as u32);
    }
    Ok(latencies_us)
}

pub async fn read_response(stream: &mut TcpStream, buffer: &mut [u8]) -> anyhow::Result<()> {
    let mut filled = 0;
    loop {
        let read = stream.read(&mut buffer[filled..]).await?;
        if read == 0 {
            bail!("the connection was closed in the middle of an answer");
        }
        filled += read;
        let got = &buffer[..filled];
        let Some(head) = memchr::memmem::find(got, b"\r\n\r\n") else {
            continue;
        };
        let length = content_length(&got[..head]).context("an answer without content-length")?;
        if filled < head + 4 + length {
            continue;
        }
        if !got.starts_with(b"HTTP/1.1 200 ") {
            bail!("not a 200: {}", String::from_utf8_lossy(got));
        }
        return Ok(());
    }
}

fn content_length(head: &[u8]) -> Option<usize> {
    head.split(|byte| *byte == b'\n').find_map(|line| {
        let (name, value) = line.split_at_checked(15)?;
        if !name.eq_ignore_ascii_case(b"content-length:") {
            return None;
        }
        std::str::from_utf8(value).ok()?.trim().parse().ok()
    })
}
