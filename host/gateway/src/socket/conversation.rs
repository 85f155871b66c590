//! A call over a WebSocket, from its first message to the closing code.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::upgrade::OnUpgrade;
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::Data;

use crate::backend::{Backend, CallContext};
use crate::limits;
use crate::protocol::Codec;
use crate::route::Endpoint;
use crate::socket::messages::{Frame, SocketMessages};
use crate::socket::transport::{self, Broken, SocketSink};
use crate::stream::format::StreamFormat;
use crate::stream::source::{AnswerSource, SentMessage};
use stead_common::budget::Budget;
use stead_common::{Code, Status, clock};
use stead_runtime::action::Messages;

pub struct Conversation {
    pub backend: Arc<dyn Backend>,
    pub endpoint: Arc<Endpoint>,
    pub context: CallContext,
    /// None until the client's first frame tells.
    pub codec: Option<Codec>,
    pub bodies: Arc<Budget>,
}

enum Next {
    Answer(Result<Option<SentMessage>, Status>),
    Frame(Frame),
    Ping,
}

impl Conversation {
    /// The request is in the URL, or else in the first message.
    pub async fn run(self, upgrade: OnUpgrade, request: Option<Bytes>) {
        let Some((mut sink, socket, bytes)) = transport::open(upgrade, &self.bodies).await else {
            return;
        };
        let schema = self.endpoint.input.clone();
        let mut arriving = SocketMessages { socket, bytes, schema, heard_at: clock::now() };
        let ended = self.converse(&mut sink, &mut arriving, request).await;
        transport::close(sink, arriving.socket, ended).await;
    }

    async fn converse(
        self,
        sink: &mut SocketSink,
        arriving: &mut SocketMessages,
        mut request: Option<Bytes>,
    ) -> Result<(), Broken> {
        let Self { backend, endpoint, context, mut codec, .. } = self;
        let (mut first, mut may_send) = (None, endpoint.client_streams);
        if request.is_none() {
            let frame = tokio::time::timeout(limits::BODY_READ_TIMEOUT, arriving.next()).await;
            let late = || Status::deadline_exceeded("the first message did not arrive in time");
            match frame.map_err(|_| late())?? {
                Frame::Message(message, its) => {
                    codec.get_or_insert(its);
                    match endpoint.client_streams {
                        true => first = Some(message),
                        false => request = Some(message),
                    }
                }
                Frame::End if endpoint.client_streams => may_send = false,
                Frame::End => request = Some(Bytes::new()),
            }
        }
        let codec = codec.unwrap_or(Codec::Json);
        let (to_function, input) = mpsc::channel(1);
        let is_whole = Arc::new(AtomicBool::new(!may_send));
        let input = SocketInput { messages: input, is_whole: is_whole.clone() };
        let input = endpoint.client_streams.then(|| Box::new(input) as _);
        let payload = request.unwrap_or_default();
        let until = context.has_timeout.then_some(context.deadline);
        let mut source =
            AnswerSource::open(&*backend, &endpoint, payload, input, context, until).await?;
        let mut sender = may_send.then_some(to_function);
        let mut pings = tokio::time::interval(limits::SOCKET_PING_EVERY);
        loop {
            // A message that the function has not read yet holds the next ones back.
            let is_full = first.is_some();
            let next = tokio::select! {
                message = poll_fn(|cx| source.poll_next(cx)) => Next::Answer(message),
                place = reserve(&mut sender), if is_full => {
                    if let (Some(place), Some(message)) = (place, first.take()) {
                        place.send(message);
                    }
                    continue;
                }
                frame = arriving.next(), if !is_full => Next::Frame(frame?),
                _ = pings.tick() => Next::Ping,
            };
            match next {
                Next::Answer(message) => {
                    let Some(message) = message? else { return Ok(()) };
                    let format = StreamFormat::Socket { codec };
                    let message = message.encode(format, &endpoint.output)?;
                    let kind = if codec == Codec::Json { Data::Text } else { Data::Binary };
                    transport::send_data(sink, kind, &[], message).await?;
                }
                Next::Frame(Frame::Message(message, _)) if sender.is_some() => {
                    first = Some(message)
                }
                Next::Frame(Frame::Message(..)) => {
                    let sentence = format!("{} takes no further message", endpoint.path);
                    return Err(Broken::Wrong(Status::invalid_argument(sentence)));
                }
                Next::Frame(Frame::End) => {
                    is_whole.store(true, SeqCst);
                    sender = None;
                }
                Next::Ping => {
                    if !is_full && arriving.heard_at.elapsed() > limits::SOCKET_SILENT_MAX {
                        return Err(Broken::Gone);
                    }
                    transport::send(sink, Message::Ping(Bytes::new())).await?;
                }
            }
        }
    }
}

/// A place for the next message; none if the function takes no more.
async fn reserve(sender: &mut Option<mpsc::Sender<Bytes>>) -> Option<mpsc::Permit<'_, Bytes>> {
    match sender {
        Some(sender) => sender.reserve().await.ok(),
        None => None,
    }
}

/// Messages for the function. The stream ends with the sender.
struct SocketInput {
    messages: mpsc::Receiver<Bytes>,
    /// The client has ended its request. An action must not run on with a part of one.
    is_whole: Arc<AtomicBool>,
}

impl Messages for SocketInput {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, Status>>> {
        Box::pin(async {
            match self.messages.recv().await {
                None if !self.is_whole.load(SeqCst) => {
                    Some(Err(Status::new(Code::Cancelled, "the client cancelled the request")))
                }
                message => message.map(Ok),
            }
        })
    }
}
