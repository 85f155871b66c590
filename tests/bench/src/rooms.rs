//! Measures a room of cursors beside the same room in workerd: the cost of a delivered message, and of an idle connection.

use std::fs;
use std::time::Duration;

use anyhow::{Context, bail};
use futures_util::future::try_join_all;
use futures_util::stream::{self, SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt, TryStreamExt};
use stead_tests::files;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use crate::report::{Result, Unit};
use crate::{Settings, cluster, peers, process};

const MEMBERS: usize = 1_000;
const IDLE_ROOMS: usize = 4;
const MOVES_PER_SECOND: u32 = 20;
/// Long enough for a Durable Object to hibernate.
const IDLE_FOR: Duration = Duration::from_secs(12);
const ROUND_MAX: Duration = Duration::from_secs(60);

type RoomSocket = WebSocketStream<TcpStream>;

/// A server with the sockets of one full room.
struct RoomServer {
    name: String,
    address: String,
    pid: u32,
    speakers: Vec<SplitSink<RoomSocket, Message>>,
    listeners: Vec<SplitStream<RoomSocket>>,
}

pub async fn all(settings: &Settings) -> anyhow::Result<Vec<Result>> {
    process::raise_file_limit()?;
    let source = |name| fs::read_to_string(files::source("tests/bench/peers/room").join(name));
    let project = files::script_project(&source("room.proto")?, &source("stead.mjs")?);
    let host = cluster::single_node(None, |options| options).await?;
    host.stead(&["deploy", &project.path().to_string_lossy()]).await.ok();
    // Connections would reuse the memory that the compiler has freed.
    let host = host.kill_and_restart().await;
    let workerd = peers::Peer::start("room", None)?;
    let workerd_pid = process::descendants(workerd.pid())?.pop().context("workerd has ended")?;
    let mut servers = [
        RoomServer::fill("Stead", host.services.address(), host.pid()).await?,
        RoomServer::fill(&workerd.version, &workerd.address, workerd_pid).await?,
    ];

    eprintln!("  idle connections");
    let (own, other) = tokio::try_join!(servers[0].idle_memory(), servers[1].idle_memory())?;
    // The idle sockets stay open, because their closes would take processor time.
    let (memory, _idle): (Vec<_>, Vec<_>) = [own, other].into_iter().unzip();
    let mut rows = Vec::new();
    for (cursors, what) in [(1, "1 moving cursor"), (10, "10 moving cursors")] {
        eprintln!("  {what}");
        let mut pair = Vec::new();
        for server in &mut servers {
            server.deliveries(cursors, settings.time / 2).await?;
            let name = format!("messages for a processor second, {what}, {}", server.name);
            pair.push(Result::new(&name, Unit::PerSecond));
        }
        for _ in 0..settings.rounds.min(3) {
            for (row, server) in pair.iter_mut().zip(&mut servers) {
                row.value(server.deliveries(cursors, settings.time).await?);
            }
        }
        rows.extend(pair);
    }
    rows.extend(memory);
    for own in (0..rows.len()).step_by(2) {
        rows[own].note = Some(rows[own].compared(&rows[own + 1], &workerd.version));
    }
    Ok(rows)
}

impl RoomServer {
    async fn fill(name: &str, address: &str, pid: u32) -> anyhow::Result<Self> {
        let sockets = join_all_members(address, "busy").await?;
        let (speakers, listeners) = sockets.into_iter().map(StreamExt::split).unzip();
        Ok(Self { name: name.into(), address: address.into(), pid, speakers, listeners })
    }

    /// The growth of the process for each connection of further rooms.
    async fn idle_memory(&self) -> anyhow::Result<(Result, Vec<RoomSocket>)> {
        tokio::time::sleep(IDLE_FOR).await;
        let before = process::resident_kib(self.pid)?;
        let mut sockets = Vec::new();
        for room in 0..IDLE_ROOMS {
            sockets.extend(join_all_members(&self.address, &format!("idle-{room}")).await?);
        }
        tokio::time::sleep(IDLE_FOR).await;
        let added = process::resident_kib(self.pid)?.saturating_sub(before);
        let name = format!("memory of an idle connection, {}", self.name);
        Ok((Result::of(&name, Unit::Kib, added as f64 / sockets.len() as f64), sockets))
    }

    /// The messages that arrive for a second of the server's processor time. Moves are evenly spaced, and all must arrive.
    async fn deliveries(&mut self, cursors: u32, time: Duration) -> anyhow::Result<f64> {
        let every = Duration::from_secs(1) / (cursors * MOVES_PER_SECOND);
        let moves = time.div_duration_f64(every) as usize;
        let before = process::own_time(self.pid)?;
        let speak = async {
            let mut ticks = tokio::time::interval(every);
            for step in 0..moves {
                ticks.tick().await;
                let speaker = &mut self.speakers[step % cursors as usize];
                speaker.send(Message::text(format!(r#"{{"x":{step},"y":7}}"#))).await?;
            }
            anyhow::Ok(())
        };
        let listen = try_join_all(self.listeners.iter_mut().map(|listener| hear(listener, moves)));
        let round = async { tokio::try_join!(speak, listen) };
        tokio::time::timeout(ROUND_MAX, round).await.context("messages are missing")??;
        let spent = process::own_time(self.pid)? - before;
        Ok((moves * MEMBERS) as f64 / spent.as_secs_f64())
    }
}

async fn join_all_members(address: &str, room: &str) -> anyhow::Result<Vec<RoomSocket>> {
    let joins = stream::iter(0..MEMBERS).map(|member| join(address, room, member));
    joins.buffered(32).try_collect().await
}

/// Returns once the room has greeted the member.
async fn join(address: &str, room: &str, member: usize) -> anyhow::Result<RoomSocket> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let url = format!("ws://{address}/rooms/{room}?name=member-{member}");
    let config = WebSocketConfig::default().read_buffer_size(4 * 1024);
    let (mut socket, _) = client_async_with_config(url, stream, Some(config)).await?;
    match socket.try_next().await? {
        Some(Message::Text(_)) => Ok(socket),
        other => bail!("the room has greeted with {other:?}"),
    }
}

async fn hear(listener: &mut SplitStream<RoomSocket>, mut messages: usize) -> anyhow::Result<()> {
    while messages > 0 {
        match listener.try_next().await? {
            Some(Message::Text(_)) => messages -= 1,
            Some(Message::Ping(_)) => {}
            other => bail!("the room has sent {other:?}"),
        }
    }
    Ok(())
}
