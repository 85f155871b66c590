//! A connection to an entity over a WebSocket.
//!
//! A write to a socket costs more than all else that the host does for a message. So the messages that are ready share one.

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use hyper::upgrade::OnUpgrade;
use prost_reflect::MessageDescriptor;
use tokio::time::MissedTickBehavior;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::Data;

use crate::exchange::log_failure;
use crate::limits;
use crate::protocol::Codec;
use crate::socket::messages::{Frame, SocketMessages};
use crate::socket::transport::{self, Broken, SocketSink};
use crate::stream::connection::{
    ClientConnection, ConnectionInput, ConnectionOpener, ConnectionOutput, no_opening,
};
use crate::stream::format::StreamFormat;
use stead_common::budget::Budget;
use stead_common::{Status, clock};

/// The facts of a connection's handshake. They include no endpoint, which would keep its module after a deployment.
pub struct ConnectionSocket {
    pub opener: ConnectionOpener,
    /// None if the client's first message is the opening request.
    pub opening: Option<Bytes>,
    pub schema: MessageDescriptor,
    pub codec: Option<Codec>,
    pub wants_heartbeats: bool,
    pub request_id: Arc<str>,
    pub path: Arc<str>,
}

impl ConnectionSocket {
    pub async fn run(self, upgrade: OnUpgrade, bodies: Arc<Budget>) {
        let Some((mut sink, socket, bytes)) = transport::open(upgrade, &bodies).await else {
            return;
        };
        let schema = self.schema.clone();
        let request_id = self.request_id.clone();
        let path = self.path.clone();
        let mut arriving = SocketMessages { socket, bytes, schema, heard_at: clock::now() };
        let ended = self.relay(&mut sink, &mut arriving).await;
        if let Err(Broken::Wrong(status)) = &ended {
            log_failure(status, &request_id, &path);
        }
        transport::close(sink, arriving.socket, ended).await;
    }

    async fn relay(
        self,
        sink: &mut SocketSink,
        arriving: &mut SocketMessages,
    ) -> Result<(), Broken> {
        let (opening, codec) = match self.opening {
            Some(opening) => (opening, Codec::Json),
            None => read_opening(arriving).await?,
        };
        let codec = self.codec.unwrap_or(codec);
        let ClientConnection { mut input, mut output } = (self.opener)(opening).await?;
        let mut reading = pin!(read(arriving, &mut input));
        let ended = tokio::select! {
            biased;
            ended = write(sink, &mut output, codec, self.wants_heartbeats) => ended,
            () = &mut reading => return Err(Broken::Gone),
        };
        if matches!(ended, Err(Broken::Gone)) {
            // A message that the client sent before it left still runs.
            _ = tokio::time::timeout(limits::SOCKET_CLOSE_MAX, reading).await;
        }
        ended
    }
}

async fn read_opening(arriving: &mut SocketMessages) -> Result<(Bytes, Codec), Broken> {
    let first = tokio::time::timeout(limits::BODY_READ_TIMEOUT, arriving.next()).await;
    match first.unwrap_or(Ok(Frame::End))? {
        Frame::Message(opening, codec) => Ok((opening, codec)),
        Frame::End => Err(no_opening().into()),
    }
}

/// Returns when the client has gone. The writer reports every other end, behind the messages that are due.
async fn read(arriving: &mut SocketMessages, input: &mut ConnectionInput) {
    let mut only_listens = false;
    loop {
        match next_unless_silent(arriving).await {
            Ok(Frame::End) => only_listens = true,
            Ok(Frame::Message(..)) if only_listens => {
                let sentence =
                    "an empty text frame ends a client's messages, but another one has followed";
                input.refuse(Status::invalid_argument(sentence));
                break;
            }
            Ok(Frame::Message(message, _)) => {
                let is_open = input.send(message).await;
                if !is_open {
                    break;
                }
            }
            Err(Broken::Wrong(status)) => {
                input.refuse(status);
                break;
            }
            Err(Broken::Gone) => return,
        }
    }
    pending().await
}

async fn next_unless_silent(arriving: &mut SocketMessages) -> Result<Frame, Broken> {
    loop {
        let heard_at = arriving.heard_at;
        let until = heard_at + limits::SOCKET_SILENT_MAX;
        if let Ok(frame) = tokio::time::timeout_at(until, arriving.next()).await {
            return frame;
        }
        if arriving.heard_at == heard_at {
            return Err(Broken::Gone);
        }
    }
}

async fn write(
    sink: &mut SocketSink,
    output: &mut ConnectionOutput,
    codec: Codec,
    wants_heartbeats: bool,
) -> Result<(), Broken> {
    let kind = if codec == Codec::Json { Data::Text } else { Data::Binary };
    let every = limits::SOCKET_PING_EVERY;
    let mut pings = tokio::time::interval_at(clock::now() + every, every);
    pings.set_missed_tick_behavior(MissedTickBehavior::Delay);
    if wants_heartbeats {
        transport::send(sink, Message::text("")).await?;
    }
    let mut is_flushed = true;
    loop {
        let step = poll_fn(|cx| {
            if pings.poll_tick(cx).is_ready() {
                return Poll::Ready(Ok(WriterStep::Ping));
            }
            match output.poll_next(cx) {
                Poll::Ready(Ok(Some(message))) => Poll::Ready(
                    message.encode(StreamFormat::Socket { codec }).map(WriterStep::Queue),
                ),
                Poll::Ready(Ok(None)) => Poll::Ready(Ok(WriterStep::End)),
                Poll::Ready(Err(status)) => Poll::Ready(Err(status)),
                Poll::Pending if is_flushed => Poll::Pending,
                Poll::Pending => Poll::Ready(Ok(WriterStep::Flush)),
            }
        })
        .await?;
        is_flushed = !matches!(step, WriterStep::Queue(_));
        match step {
            WriterStep::Queue(message) => transport::queue_data(sink, kind, &[], message).await?,
            WriterStep::Flush => transport::flush(sink).await?,
            WriterStep::Ping => {
                if wants_heartbeats {
                    transport::queue_data(sink, Data::Text, &[], Bytes::new()).await?;
                }
                transport::send(sink, Message::Ping(Bytes::new())).await?;
            }
            WriterStep::End => return Ok(()),
        }
    }
}

enum WriterStep {
    Queue(Bytes),
    Flush,
    Ping,
    End,
}
