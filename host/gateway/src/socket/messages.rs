//! The messages that the client of a method sends over a WebSocket.

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::SplitStream;
use prost_reflect::MessageDescriptor;
use tokio_tungstenite::tungstenite::Message;

use crate::protocol::Codec;
use crate::socket::metered::ArrivingBytes;
use crate::socket::transport::{Broken, Socket};
use stead_codec::transcode;
use stead_common::clock;

/// The reading half of a socket, which converts JSON to protobuf.
pub struct SocketMessages {
    pub socket: SplitStream<Socket>,
    pub bytes: ArrivingBytes,
    pub schema: MessageDescriptor,
    pub heard_at: clock::Instant,
}

pub enum Frame {
    Message(Bytes, Codec),
    /// The client will send no more messages.
    End,
}

impl SocketMessages {
    /// The future may be dropped.
    pub async fn next(&mut self) -> Result<Frame, Broken> {
        loop {
            let message = self.socket.next().await.ok_or(Broken::Gone)??;
            self.heard_at = clock::now();
            self.bytes.arrived();
            return match message {
                Message::Text(text) if text.is_empty() => Ok(Frame::End),
                Message::Text(text) => {
                    let message = transcode::to_proto(&self.schema, text.as_bytes())?;
                    Ok(Frame::Message(message, Codec::Json))
                }
                Message::Binary(message) => Ok(Frame::Message(message, Codec::Proto)),
                Message::Close(_) => Err(Broken::Gone),
                Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => continue,
            };
        }
    }
}
