//! Opens, writes and closes a WebSocket.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::io::AsyncWriteExt;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{CloseCode, Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message, Utf8Bytes};

use crate::limits;
use crate::socket::metered::{ArrivingBytes, MeteredIo};
use stead_common::Status;
use stead_common::budget::Budget;

/// Closing codes from 4000 on are the application's.
const ERROR_CODES: u16 = 4_000;

pub type Socket = WebSocketStream<MeteredIo<TokioIo<Upgraded>>>;
pub type SocketSink = SplitSink<Socket, Message>;

/// Why a call ends before its last message.
pub enum Broken {
    /// The client has closed the socket, or has gone away.
    Gone,
    Wrong(Status),
}

impl From<Status> for Broken {
    fn from(status: Status) -> Self {
        Self::Wrong(status)
    }
}

impl From<Error> for Broken {
    fn from(error: Error) -> Self {
        match error {
            Error::Capacity(error) => Self::Wrong(Status::resource_exhausted(error.to_string())),
            _ => Self::Gone,
        }
    }
}

/// None if the client has gone away.
pub async fn open(
    upgrade: OnUpgrade,
    bodies: &Arc<Budget>,
) -> Option<(SocketSink, SplitStream<Socket>, ArrivingBytes)> {
    let bytes = ArrivingBytes::new(bodies);
    let io = MeteredIo { io: TokioIo::new(upgrade.await.ok()?), arriving: bytes.clone() };
    let config = WebSocketConfig::default()
        .read_buffer_size(limits::SOCKET_BUFFER_BYTES)
        .write_buffer_size(limits::SOCKET_BUFFER_BYTES)
        // Only the pongs for a client that reads nothing can fill it.
        .max_write_buffer_size(4 * limits::SOCKET_FRAGMENT_BYTES)
        .max_message_size(Some(limits::BODY_BYTES_MAX))
        .max_frame_size(Some(limits::BODY_BYTES_MAX));
    let socket = WebSocketStream::from_raw_socket(io, Role::Server, Some(config)).await;
    let (sink, socket) = socket.split();
    Some((sink, socket, bytes))
}

pub async fn send(sink: &mut SocketSink, message: Message) -> Result<(), Broken> {
    match tokio::time::timeout(limits::STUCK_CONNECTION_TIMEOUT, sink.send(message)).await {
        Ok(sent) => Ok(sent?),
        Err(_) => Err(Broken::Gone),
    }
}

/// Sends `head`, which must be short, and `body` as one message.
pub async fn send_data(
    sink: &mut SocketSink,
    kind: Data,
    head: &[u8],
    body: Bytes,
) -> Result<(), Broken> {
    queue_data(sink, kind, head, body).await?;
    flush(sink).await
}

pub async fn flush(sink: &mut SocketSink) -> Result<(), Broken> {
    match tokio::time::timeout(limits::STUCK_CONNECTION_TIMEOUT, sink.flush()).await {
        Ok(flushed) => Ok(flushed?),
        Err(_) => Err(Broken::Gone),
    }
}

/// The message leaves with the next flush, or when the socket's buffer is full. A large one goes in fragments, because the
/// library copies each frame into that buffer, which never shrinks.
pub async fn queue_data(
    sink: &mut SocketSink,
    mut kind: Data,
    mut head: &[u8],
    mut body: Bytes,
) -> Result<(), Broken> {
    let fragments = async {
        loop {
            let part = body.split_to(body.len().min(limits::SOCKET_FRAGMENT_BYTES));
            let part = if head.is_empty() { part } else { [head, &part].concat().into() };
            let frame = Frame::message(part, OpCode::Data(kind), body.is_empty());
            sink.feed(Message::Frame(frame)).await?;
            if body.is_empty() {
                return Ok(());
            }
            (kind, head) = (Data::Continue, &[]);
        }
    };
    let sent = tokio::time::timeout(limits::STUCK_CONNECTION_TIMEOUT, fragments).await;
    sent.unwrap_or(Err(Broken::Gone))
}

/// Tells the client how the call has ended, or confirms that the client has closed the socket.
pub async fn close(mut sink: SocketSink, socket: SplitStream<Socket>, ended: Result<(), Broken>) {
    let closing = match ended {
        Ok(()) => Some(CloseFrame { code: CloseCode::Normal, reason: Utf8Bytes::default() }),
        Err(Broken::Gone) => None,
        Err(Broken::Wrong(status)) => {
            let code = ERROR_CODES + status.code.number() as u16;
            let end = status.message.floor_char_boundary(limits::SOCKET_REASON_BYTES_MAX);
            Some(CloseFrame { code: code.into(), reason: status.message[..end].into() })
        }
    };
    let close = async {
        match closing {
            Some(closing) => sink.send(Message::Close(Some(closing))).await.ok()?,
            // The library has queued the confirmation.
            None => return sink.flush().await.ok(),
        }
        let MeteredIo { mut io, arriving } = socket.reunite(sink).ok()?.into_inner();
        arriving.arrived();
        io.shutdown().await.ok()?;
        // Unread bytes would reset the connection, and the client could lose the last messages.
        tokio::io::copy(&mut io, &mut tokio::io::sink()).await.ok().map(drop)
    };
    // A client that does not read it learns nothing.
    let _ = tokio::time::timeout(limits::SOCKET_CLOSE_MAX, close).await;
}
