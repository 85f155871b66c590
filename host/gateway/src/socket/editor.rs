//! The socket of a Yjs editor.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::SplitStream;
use hyper::upgrade::OnUpgrade;
use tokio::time::MissedTickBehavior;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::Data;

use crate::limits;
use crate::socket::metered::ArrivingBytes;
use crate::socket::transport::{self, Broken, Socket, SocketSink};
use stead_common::budget::Budget;
use stead_common::{Status, clock};
use stead_runtime::document::{DocumentSession, ToEditor};

pub async fn run(
    session: BoxFuture<'static, Result<DocumentSession, Status>>,
    upgrade: OnUpgrade,
    bodies: Arc<Budget>,
) {
    let Some((mut sink, mut socket, bytes)) = transport::open(upgrade, &bodies).await else {
        return;
    };
    let broken = match session.await {
        Ok(mut session) => {
            let Err(broken) = relay(&mut session, &mut sink, &mut socket, bytes).await;
            session.close().await;
            broken
        }
        Err(status) => Broken::Wrong(status),
    };
    transport::close(sink, socket, Err(broken)).await;
}

async fn relay(
    session: &mut DocumentSession,
    sink: &mut SocketSink,
    socket: &mut SplitStream<Socket>,
    bytes: ArrivingBytes,
) -> Result<Infallible, Broken> {
    let (mut heard_at, every) = (clock::now(), limits::DOCUMENT_HEARTBEAT_EVERY);
    let mut heartbeats = tokio::time::interval_at(heard_at + every, every);
    heartbeats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let answers = tokio::select! {
            message = socket.next() => {
                heard_at = clock::now();
                let answers = match message.ok_or(Broken::Gone)?? {
                    Message::Binary(message) => session.receive(message).await,
                    Message::Text(_) => {
                        Err(Status::invalid_argument("y-websocket has binary messages only"))
                    }
                    Message::Close(_) => return Err(Broken::Gone),
                    Message::Ping(_) | Message::Pong(_) | Message::Frame(_) => Ok(Vec::new()),
                };
                bytes.arrived();
                answers
            }
            changed = session.changed() => {
                changed?;
                session.news().await
            }
            _ = heartbeats.tick() => {
                if heard_at.elapsed() > limits::SOCKET_SILENT_MAX {
                    return Err(Broken::Gone);
                }
                transport::send(sink, Message::Ping(Bytes::new())).await?;
                session.heartbeat().await.map(|heartbeat| vec![heartbeat])
            }
        };
        for ToEditor { head, body } in answers? {
            transport::send_data(sink, Data::Binary, &head, body).await?;
        }
        // An editor that never pauses must not keep the thread.
        tokio::task::yield_now().await;
    }
}
