//! The body of every response.
//!
//! Nearly all answers are one small piece of bytes, so only streams are boxed. HTTP gets large answers piece by piece.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::stream::{BoxStream, Stream};
use http::{HeaderMap, HeaderValue};
use http_body::{Frame, SizeHint};

use crate::connections::ConnectionNumber;
use crate::limits;
use crate::unread::{UnreadAnswer, UnreadAnswers};
use stead_codec::frame::GRPC_STATUS;
use stead_common::Status;

pub struct Body(Content);

enum Content {
    Full(Option<Bytes>),
    /// A gRPC message, then trailers: by default `grpc-status: 0`.
    Grpc {
        message: Option<Bytes>,
        trailers: Option<Box<HeaderMap>>,
        ended: bool,
    },
    Large {
        answer: UnreadAnswer,
        /// For gRPC.
        trailers: Option<Box<HeaderMap>>,
    },
    Stream(Box<Streaming>),
}

struct Streaming {
    frames: BoxStream<'static, Result<Frame<Bytes>, Status>>,
    /// Where large messages wait, and on behalf of which connection.
    answers: Option<(Arc<UnreadAnswers>, ConnectionNumber)>,
    /// The rest of a large message.
    rest: Option<UnreadAnswer>,
    _until_sent: Option<Box<dyn Send>>,
}

impl Body {
    /// A body that streams.
    pub fn new(frames: impl Stream<Item = Result<Frame<Bytes>, Status>> + Send + 'static) -> Self {
        Self(Content::Stream(Box::new(Streaming {
            frames: Box::pin(frames),
            answers: None,
            rest: None,
            _until_sent: None,
        })))
    }

    pub fn empty() -> Self {
        Self(Content::Full(None))
    }

    pub fn full(bytes: impl Into<Bytes>) -> Self {
        Self(Content::Full(Some(bytes.into()).filter(|bytes| !bytes.is_empty())))
    }

    /// A framed gRPC message that succeeded.
    pub fn grpc_ok(message: Bytes) -> Self {
        Self(Content::Grpc { message: Some(message), trailers: None, ended: false })
    }

    /// A framed gRPC message, or none, and its trailers.
    pub fn grpc(message: Option<Bytes>, trailers: HeaderMap) -> Self {
        Self(Content::Grpc { message, trailers: Some(Box::new(trailers)), ended: false })
    }

    /// Has large messages wait among the unread answers of the port. Refuses an answer for which they have no room.
    pub fn bounded(
        self,
        answers: &Arc<UnreadAnswers>,
        connection: ConnectionNumber,
    ) -> Result<Self, Status> {
        let (bytes, trailers) = match self.0 {
            Content::Full(Some(bytes)) if is_large(&bytes) => (bytes, None),
            Content::Grpc { message: Some(message), trailers, .. } if is_large(&message) => {
                (message, Some(trailers.unwrap_or_else(|| Box::new(grpc_ok_trailers()))))
            }
            Content::Stream(mut streaming) => {
                streaming.answers = Some((answers.clone(), connection));
                return Ok(Self(Content::Stream(streaming)));
            }
            small => return Ok(Self(small)),
        };
        let answer = answers.hold(connection, bytes)?;
        Ok(Self(Content::Large { answer, trailers }))
    }

    pub fn is_stream(&self) -> bool {
        matches!(self.0, Content::Stream(_))
    }

    /// Keeps a value until a stream has ended. For any other body the value is dropped at once.
    pub fn keeping(mut self, value: impl Send + 'static) -> Self {
        if let Content::Stream(streaming) = &mut self.0 {
            streaming._until_sent = Some(Box::new(value));
        }
        self
    }
}

fn is_large(bytes: &Bytes) -> bool {
    bytes.len() > limits::ANSWER_PIECE_BYTES
}

fn grpc_ok_trailers() -> HeaderMap {
    let mut trailers = HeaderMap::with_capacity(1);
    trailers.insert(GRPC_STATUS, HeaderValue::from_static("0"));
    trailers
}

impl Streaming {
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.rest.is_none() {
            let frame = ready!(self.frames.as_mut().poll_next(cx));
            let large = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref());
            let (Some(bytes), Some((answers, connection))) =
                (large.filter(|bytes| is_large(bytes)), &self.answers)
            else {
                return Poll::Ready(frame);
            };
            self.rest = Some(answers.hold(*connection, bytes.clone())?);
        }
        let piece = self.rest.as_mut().map(UnreadAnswer::take_piece);
        self.rest.take_if(|rest| rest.left == 0);
        Poll::Ready(piece.map(|piece| piece.map(Frame::data)))
    }
}

impl http_body::Body for Body {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match &mut self.get_mut().0 {
            Content::Full(bytes) => Poll::Ready(bytes.take().map(|bytes| Ok(Frame::data(bytes)))),
            Content::Grpc { message, trailers, ended } => Poll::Ready(match message.take() {
                Some(message) => Some(Ok(Frame::data(message))),
                None if std::mem::replace(ended, true) => None,
                None => {
                    let trailers = trailers.take().map_or_else(grpc_ok_trailers, |given| *given);
                    Some(Ok(Frame::trailers(trailers)))
                }
            }),
            Content::Large { answer, trailers } => Poll::Ready(match answer.left {
                0 => trailers.take().map(|trailers| Ok(Frame::trailers(*trailers))),
                1.. => Some(answer.take_piece().map(Frame::data)),
            }),
            Content::Stream(streaming) => streaming.poll_frame(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        match &self.0 {
            Content::Full(bytes) => bytes.is_none(),
            Content::Grpc { ended, .. } => *ended,
            Content::Large { answer, trailers } => answer.left == 0 && trailers.is_none(),
            Content::Stream(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match &self.0 {
            Content::Full(bytes) => {
                SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64))
            }
            Content::Large { answer, trailers: None } => SizeHint::with_exact(answer.left as u64),
            // An exact hint would add a content-length, after which clients expect no trailers.
            Content::Grpc { .. } | Content::Large { .. } => SizeHint::default(),
            Content::Stream(_) => SizeHint::default(),
        }
    }
}
