//! Carries the bytes between sqlx and a connection to the server.
//!
//! sqlx can neither take a connection that is open nor report a server's notices. The node needs
//! both: libpq's rules for TLS differ from sqlx's, and only a notice says that a commit has not
//! reached the synchronous standby. So sqlx connects to a Unix socket of this process, which
//! accepts no other process.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};

use bytes::{Buf, BytesMut};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, PgConnection};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::limits::{STORE_NOTICE_BYTES_MAX, STORE_STATEMENT_MAX, STORE_WIRE_BUFFER_BYTES};

pub trait PgTransport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> PgTransport for T {}

/// The kind of a message and its length, which counts itself.
const HEADER_BYTES: usize = 5;

/// Takes the place of the notice that a wait for the standby has ended early. The commit is
/// visible but may yet be lost, so the session ends with `transaction_resolution_unknown`.
const NOT_REPLICATED: &[u8] = b"SFATAL\0VFATAL\0C08007\0\
    Mthe wait for the synchronous standby was cancelled, so the standby may lack the commit\0\0";

pub struct PgWire {
    /// The process that the server named at the login. A pooler makes one up.
    pub announced_pid: i32,
    reports: Arc<ServerReports>,
    carrier: JoinHandle<()>,
}

/// What the server has said without being asked.
#[derive(Default)]
struct ServerReports {
    pid: AtomicI32,
    tells_read_only: AtomicBool,
    is_read_only: AtomicBool,
}

impl PgWire {
    /// Whether the server says with a response that it has been made read-only, as PostgreSQL does from version 14 on.
    pub fn tells_read_only(&self) -> bool {
        self.reports.tells_read_only.load(Ordering::Acquire)
    }

    pub fn is_read_only(&self) -> bool {
        self.reports.is_read_only.load(Ordering::Acquire)
    }

    /// False once either side has closed the connection.
    pub fn is_open(&self) -> bool {
        !self.carrier.is_finished()
    }
}

/// Logs in on a connection to a server. That connection ends when the returned one is dropped.
pub async fn log_in(
    server: Box<dyn PgTransport>,
    login: PgConnectOptions,
) -> Result<(PgConnection, PgWire), sqlx::Error> {
    let mut name = [0; 16];
    getrandom::fill(&mut name).map_err(|error| io::Error::other(error.to_string()))?;
    let directory =
        stead_common::os::system().socket_directory(&format!("stead-{}", hex::encode(name)))?;
    let listener =
        UnixListener::bind(directory.path().join(format!(".s.PGSQL.{}", login.get_port())))?;
    let login = login.socket(directory.path());
    let reports = Arc::<ServerReports>::default();
    let start_carrier = async {
        let local = accept_own(listener).await?;
        Ok(stead_common::spawn(carry(local, server, reports.clone())))
    };
    let (connection, carrier) = tokio::try_join!(login.connect(), start_carrier)?;
    Ok((
        connection,
        PgWire { announced_pid: reports.pid.load(Ordering::Acquire), reports, carrier },
    ))
}

async fn accept_own(listener: UnixListener) -> io::Result<UnixStream> {
    loop {
        let (stream, _) = listener.accept().await?;
        if stream.peer_cred()?.pid() == i32::try_from(std::process::id()).ok() {
            return Ok(stream);
        }
    }
}

async fn carry(mut local: UnixStream, server: Box<dyn PgTransport>, reports: Arc<ServerReports>) {
    let (from_local, to_local) = local.split();
    let (from_server, mut to_server) = tokio::io::split(server);
    let ended = tokio::select! {
        biased;
        ended = carry_responses(from_server, to_local, &reports) => ended,
        ended = carry_requests(from_local, &mut to_server) => ended,
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a connection to the database broke");
    }
    // Without TLS's closing message the server logs a reset. It is sent if that takes no wait.
    let _ = futures_util::future::poll_immediate(to_server.shutdown()).await;
}

async fn carry_requests(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
) -> io::Result<()> {
    let mut buffer = BytesMut::with_capacity(STORE_WIRE_BUFFER_BYTES);
    while from.read_buf(&mut buffer).await? > 0 {
        let send = async {
            to.write_all(&buffer).await?;
            to.flush().await
        };
        // While a server takes nothing, this task cannot see that sqlx has given up.
        timeout(STORE_STATEMENT_MAX, send).await??;
        buffer.clear();
    }
    Ok(())
}

async fn carry_responses(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    reports: &ServerReports,
) -> io::Result<()> {
    let mut buffer = BytesMut::with_capacity(STORE_WIRE_BUFFER_BYTES);
    // Where in the buffer, or beyond it, the next message begins.
    let mut next = 0;
    while from.read_buf(&mut buffer).await? > 0 {
        while let Some(mut header) = buffer.get(next..next + HEADER_BYTES) {
            let (kind, length) = (header.get_u8(), header.get_u32() as usize);
            let end = next + 1 + length.max(HEADER_BYTES - 1);
            if matches!(kind, b'K' | b'N' | b'S') && length <= STORE_NOTICE_BYTES_MAX {
                let Some(mut body) = buffer.get(next + HEADER_BYTES..end) else { break };
                if kind == b'K' {
                    reports.pid.store(body.try_get_i32().unwrap_or_default(), Ordering::Release);
                } else if kind == b'S' {
                    if let Some(value) = body.strip_prefix(b"default_transaction_read_only\0") {
                        reports.tells_read_only.store(true, Ordering::Release);
                        reports.is_read_only.store(value != b"off\0", Ordering::Release);
                    }
                } else if is_wait_cancelled(body) {
                    let length = (NOT_REPLICATED.len() as u32 + 4).to_be_bytes();
                    let last = [&buffer[..next], b"E", &length, NOT_REPLICATED].concat();
                    return to.write_all(&last).await;
                }
            }
            next = end;
        }
        let passed = next.min(buffer.len());
        to.write_all(&buffer[..passed]).await?;
        buffer.advance(passed);
        buffer.reserve(STORE_WIRE_BUFFER_BYTES);
        next -= passed;
    }
    Ok(())
}

/// The server translates the text of the warning, but not the name of the function that sends it.
fn is_wait_cancelled(notice: &[u8]) -> bool {
    let has = |field: &[u8]| notice.split(|byte| *byte == 0).any(|found| found == field);
    has(b"VWARNING") && has(b"RSyncRepWaitForLSN")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        [&[kind][..], &(body.len() as u32 + 4).to_be_bytes(), body].concat()
    }

    #[tokio::test]
    async fn only_the_warning_is_replaced_however_the_bytes_arrive() {
        let warning =
            message(b'N', "SWARNUNG\0VWARNING\0MWarten\0RSyncRepWaitForLSN\0\0".as_bytes());
        let before = [
            message(b'K', &[0, 0, 1, 2, 9, 9, 9, 9]),
            message(b'N', b"VWARNING\0RGetNewTransactionId\0\0"),
            message(b'S', b"default_transaction_read_only\0on\0"),
            // A row may have any bytes.
            message(b'D', &warning.repeat(1_000)),
            message(b'C', b"SELECT 1\0"),
        ]
        .concat();
        let sent = [before.clone(), warning, message(b'Z', b"I")].concat();
        for at_once in [1, 2, 7, 100, 1 << 20] {
            let (mut server, from) = tokio::io::duplex(at_once);
            let mut received = Vec::new();
            let reports = ServerReports::default();
            let carried = carry_responses(from, &mut received, &reports);
            tokio::join!(server.write_all(&sent), carried).1.unwrap();
            assert!(received == [before.clone(), message(b'E', NOT_REPLICATED)].concat());
            assert_eq!(reports.pid.into_inner(), 258);
            assert!(reports.is_read_only.into_inner());
        }
    }
}
