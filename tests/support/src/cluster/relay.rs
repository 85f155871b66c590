//! A relay between a node and an address that can delay, lose and block data, and cut connections.
//! It does what the kernel's netem does, which is not available everywhere, and needs no
//! privileges.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::rng::Rng;

const PIECES_MAX: usize = 1_024;
const PIECE_BYTES: usize = 16 * 1024;
const DATAGRAM_BYTES: usize = 64 * 1024;

/// The faults that a relay injects.
#[derive(Clone, Copy, Debug, Default)]
pub struct Conditions {
    /// Drops everything towards the target, unnoticed by the sender.
    pub blocks_there: bool,
    /// Drops everything that comes back.
    pub blocks_back: bool,
    pub delay: Duration,
    /// A random additional delay of up to this, for each datagram. So datagrams overtake each
    /// other.
    pub jitter: Duration,
    /// Of datagrams.
    pub loss_percent: u64,
    /// Of datagrams.
    pub duplicates_percent: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct State {
    conditions: Conditions,
    /// When this number changes, open connections are cut.
    cuts: u64,
}

/// A relay for TCP and UDP on one port. Dropping it stops it.
pub struct Relay {
    address: SocketAddr,
    state: watch::Sender<State>,
    target: Arc<Mutex<SocketAddr>>,
    _tasks: JoinSet<()>,
}

impl Relay {
    /// Listens on `address`, whose port may be 0.
    pub async fn start(address: SocketAddr, target: SocketAddr) -> Self {
        let (listener, socket) = runtime().spawn(listen(address)).await.expect("no panic");
        let address = listener.local_addr().expect("an address");
        let state = watch::Sender::new(State::default());
        let target = Arc::new(Mutex::new(target));
        let mut tasks = JoinSet::new();
        tasks.spawn_on(accept(listener, target.clone(), state.subscribe()), runtime().handle());
        tasks.spawn_on(datagrams(socket, target.clone(), state.subscribe()), runtime().handle());
        Self { address, state, target, _tasks: tasks }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn set(&self, conditions: Conditions) {
        self.state.send_modify(|now| now.conditions = conditions);
    }

    /// Drops everything in both directions, unnoticed by both sides.
    pub fn block(&self) {
        self.set(Conditions { blocks_there: true, blocks_back: true, ..Conditions::default() });
    }

    pub fn heal(&self) {
        self.set(Conditions::default());
    }

    /// Cuts every open connection.
    pub fn cut(&self) {
        self.state.send_modify(|now| now.cuts += 1);
    }

    /// Changes the target.
    pub fn lead_to(&self, target: SocketAddr) {
        *self.target.lock().expect("no panic") = target;
        self.cut();
    }
}

/// Relays run on a thread of their own, because a test that blocks on a process would stop them.
fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        let mut builder = tokio::runtime::Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("relays").enable_all().build().expect("a runtime")
    })
}

async fn listen(address: SocketAddr) -> (TcpListener, UdpSocket) {
    loop {
        let listener = TcpListener::bind(address).await.expect("the relay can listen");
        // The kernel chooses a port that is free for TCP. Another test may have it for UDP.
        match UdpSocket::bind(listener.local_addr().expect("an address")).await {
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && address.port() == 0 => {}
            socket => return (listener, socket.expect("the relay's port is free for UDP too")),
        }
    }
}

async fn accept(
    listener: TcpListener,
    target: Arc<Mutex<SocketAddr>>,
    state: watch::Receiver<State>,
) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((client, _)) = listener.accept().await else { return };
        while connections.try_join_next().is_some() {}
        let target = *target.lock().expect("no panic");
        connections.spawn(carry(client, target, state.clone()));
    }
}

async fn carry(client: TcpStream, target: SocketAddr, mut state: watch::Receiver<State>) {
    let cuts = state.borrow_and_update().cuts;
    let Ok(server) = TcpStream::connect(target).await else { return };
    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let (from_client, to_client) = client.into_split();
    let (from_server, to_server) = server.into_split();
    let there = pump(from_client, to_server, state.clone(), |now| now.blocks_there);
    let back = pump(from_server, to_client, state.clone(), |now| now.blocks_back);
    tokio::select! {
        _ = async { tokio::join!(there, back) } => {}
        _ = state.wait_for(|now| now.cuts != cuts) => {}
    }
}

async fn pump(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut state: watch::Receiver<State>,
    is_blocked: fn(&Conditions) -> bool,
) {
    let (sender, mut pieces) = mpsc::channel::<(Instant, Vec<u8>)>(PIECES_MAX);
    let delays = state.clone();
    let read = async move {
        loop {
            let mut piece = vec![0; PIECE_BYTES];
            let Ok(bytes @ 1..) = from.read(&mut piece).await else { return };
            piece.truncate(bytes);
            let due = Instant::now() + delays.borrow().conditions.delay;
            if sender.send((due, piece)).await.is_err() {
                return;
            }
        }
    };
    let write = async move {
        while let Some((due, piece)) = pieces.recv().await {
            tokio::time::sleep_until(due).await;
            if state.wait_for(|now| !is_blocked(&now.conditions)).await.is_err() {
                return;
            }
            if to.write_all(&piece).await.is_err() {
                return;
            }
        }
        let _ = to.shutdown().await;
    };
    tokio::join!(read, write);
}

/// Relays datagrams only towards the target: gossip answers to the address that a node announces.
async fn datagrams(
    socket: UdpSocket,
    target: Arc<Mutex<SocketAddr>>,
    state: watch::Receiver<State>,
) {
    let mut rng = Rng::new(u64::from(socket.local_addr().map_or(0, |address| address.port())));
    // Datagrams by due time. The number distinguishes those with the same time.
    let mut waiting: BTreeMap<(Instant, u64), Vec<u8>> = BTreeMap::new();
    let mut buffer = vec![0; DATAGRAM_BYTES];
    for number in 0.. {
        let next = waiting.keys().next().map(|(due, _)| *due);
        tokio::select! {
            received = socket.recv_from(&mut buffer) => {
                let now = state.borrow().conditions;
                let Ok((bytes, _)) = received else { continue };
                if now.blocks_there || rng.below(100) < now.loss_percent {
                    continue;
                }
                let copies = 1 + u64::from(rng.below(100) < now.duplicates_percent);
                for copy in 0..copies {
                    let jitter = now.jitter.mul_f64(rng.below(1_000) as f64 / 1_000.0);
                    let due = Instant::now() + now.delay + jitter;
                    waiting.insert((due, 2 * number + copy), buffer[..bytes].to_vec());
                }
            }
            () = tokio::time::sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                if let Some((_, datagram)) = waiting.pop_first() {
                    let target = *target.lock().expect("no panic");
                    let _ = socket.send_to(&datagram, target).await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANYWHERE: &str = "127.0.0.1:0";

    async fn echo() -> (SocketAddr, JoinSet<()>) {
        let listener = TcpListener::bind(ANYWHERE).await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                tokio::spawn(async move {
                    let (mut from, mut to) = stream.into_split();
                    let _ = tokio::io::copy(&mut from, &mut to).await;
                });
            }
        });
        (address, tasks)
    }

    async fn ask(stream: &mut TcpStream) -> std::io::Result<()> {
        stream.write_all(b"?").await?;
        stream.read_exact(&mut [0]).await.map(drop)
    }

    #[tokio::test]
    async fn carries_delays_blocks_and_cuts_connections() {
        let (target, _echo) = echo().await;
        let relay = Relay::start(ANYWHERE.parse().unwrap(), target).await;
        let mut stream = TcpStream::connect(relay.address()).await.unwrap();
        ask(&mut stream).await.unwrap();
        let delay = Duration::from_millis(50);
        relay.set(Conditions { delay, ..Conditions::default() });
        let start = Instant::now();
        ask(&mut stream).await.unwrap();
        assert!(start.elapsed() >= delay * 2);
        relay.block();
        assert!(tokio::time::timeout(delay, ask(&mut stream)).await.is_err());
        relay.heal();
        // The answer that the relay had delayed.
        stream.read_exact(&mut [0]).await.unwrap();
        relay.cut();
        assert!(ask(&mut stream).await.is_err());
    }

    #[tokio::test]
    async fn loses_and_doubles_datagrams() {
        for (loss_percent, duplicates_percent, expected) in
            [(0, 0, 50..=50), (0, 100, 100..=100), (30, 0, 20..=48), (100, 0, 0..=0)]
        {
            let target = UdpSocket::bind(ANYWHERE).await.unwrap();
            let address = target.local_addr().unwrap();
            let relay = Relay::start(ANYWHERE.parse().unwrap(), address).await;
            let client = UdpSocket::bind(ANYWHERE).await.unwrap();
            relay.set(Conditions { loss_percent, duplicates_percent, ..Conditions::default() });
            for _ in 0..50 {
                client.send_to(b"!", relay.address()).await.unwrap();
            }
            let mut received = 0;
            // Only silence shows that no more come.
            let wait = |received: i32| match received < *expected.start() {
                true => stead_common::testing::PATIENCE,
                false => Duration::from_millis(200),
            };
            while tokio::time::timeout(wait(received), target.recv_from(&mut [0])).await.is_ok() {
                received += 1;
            }
            assert!(expected.contains(&received), "{received} of 50, not {expected:?}");
        }
    }
}
