//! Many callers of `WatchCart`, as streams of HTTP/2, because there are too few file descriptors for a connection
//! each. They share the processors with the host, so they read frames without an HTTP library.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use anyhow::{Context, bail};
use stead_common::limits::STREAMS_PER_CONNECTION_MAX;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::Host;
use crate::eventually::eventually;

const STREAMS: usize = STREAMS_PER_CONNECTION_MAX as usize;
const WINDOW: u32 = 1 << 30;

// Types and flags of frames, from RFC 9113.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const ACK: u8 = 1;
const END_STREAM_AND_HEADERS: u8 = 5;

/// The callers disconnect when this is dropped.
pub struct LiveCarts {
    heard: Arc<Heard>,
    _connections: JoinSet<()>,
}

struct Heard {
    /// For each caller, the quantity of the cart's first item; 0 before the first answer.
    quantities: Vec<AtomicU64>,
    messages: AtomicU64,
    failure: OnceLock<String>,
}

impl LiveCarts {
    /// Connects one caller for each of `users`, all at once. Each cart must have an item.
    pub fn connect(host: &Host, users: &[String]) -> Self {
        let heard = Arc::new(Heard {
            quantities: users.iter().map(|_| AtomicU64::new(0)).collect(),
            messages: AtomicU64::new(0),
            failure: OnceLock::new(),
        });
        let mut connections = JoinSet::new();
        for (number, users) in users.chunks(STREAMS).enumerate() {
            let address = host.services.address().to_owned();
            let (requests, heard) = (requests(&address, users), heard.clone());
            connections.spawn(async move {
                if let Err(error) = listen(&address, &requests, number * STREAMS, &heard).await {
                    heard.failure.get_or_init(|| format!("{error:#}"));
                }
            });
        }
        Self { heard, _connections: connections }
    }

    /// The answers that all callers have received. Panics if a stream has ended.
    pub fn messages(&self) -> u64 {
        assert_eq!(self.heard.failure.get(), None, "a live call has failed");
        self.heard.messages.load(Relaxed)
    }

    /// Returns once every caller has seen at least this quantity. Panics if a stream has ended.
    pub async fn all_see(&self, quantity: u64) {
        let quantities = &self.heard.quantities;
        let mut behind = quantities.len();
        // On a busy machine this may take long, so only a standstill fails.
        while behind > 0 {
            behind = eventually("more callers see the change", async || {
                assert_eq!(self.heard.failure.get(), None, "a live call has failed");
                let now = quantities.iter().filter(|seen| seen.load(Relaxed) < quantity).count();
                if now < behind { Ok(now) } else { Err(format!("{now} are behind")) }
            })
            .await;
        }
    }
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn requests(address: &str, users: &[String]) -> Vec<u8> {
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    let initial_window = [&[0, 4][..], &WINDOW.to_be_bytes()].concat();
    bytes.extend(frame(SETTINGS, 0, 0, &initial_window));
    bytes.extend(frame(WINDOW_UPDATE, 0, 0, &WINDOW.to_be_bytes()));
    for (stream, user) in (1..).step_by(2).zip(users) {
        // HPACK's static table: GET and http, then the names :authority and :path.
        let mut headers = vec![0x82, 0x86];
        for (name, value) in [(1, address), (4, &format!("/carts/{user}/live"))] {
            headers.extend([name, value.len() as u8]);
            headers.extend(value.bytes());
        }
        bytes.extend(frame(HEADERS, END_STREAM_AND_HEADERS, stream, &headers));
    }
    bytes
}

async fn listen(address: &str, requests: &[u8], first: usize, heard: &Heard) -> anyhow::Result<()> {
    let mut connection = BufReader::new(TcpStream::connect(address).await?);
    connection.write_all(requests).await?;
    let (mut head, mut payload) = ([0; 9], Vec::new());
    loop {
        connection.read_exact(&mut head).await?;
        let [high, middle, low, kind, flags, stream @ ..] = head;
        payload.resize(u32::from_be_bytes([0, high, middle, low]) as usize, 0);
        connection.read_exact(&mut payload).await?;
        match kind {
            // The host keeps an idle stream alive with a space.
            DATA if payload == b" " => {}
            DATA => {
                let cart = std::str::from_utf8(&payload)?;
                let now = quantity(cart).with_context(|| format!("{cart:?} has no quantity"))?;
                let caller = first + u32::from_be_bytes(stream) as usize / 2;
                heard.messages.fetch_add(1, Relaxed);
                heard.quantities[caller].store(now, Relaxed);
            }
            SETTINGS if flags != ACK => connection.write_all(&frame(kind, ACK, 0, &[])).await?,
            PING if flags != ACK => connection.write_all(&frame(kind, ACK, 0, &payload)).await?,
            RST_STREAM | GOAWAY => bail!("the host sent a frame of type {kind}: {payload:?}"),
            _ => {}
        }
    }
}

fn quantity(cart: &str) -> Option<u64> {
    cart.split_once("\"quantity\":")?.1.split_once('}')?.0.parse().ok()
}
