//! The two directions of a stream, with backpressure: what the guest has not asked for stays with
//! the client, and a guest that sends faster than its client reads waits.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::limits;
use stead_common::Status;

/// The messages of a streamed request, read when they are asked for.
pub trait Messages: Send {
    /// None at the end. After an error nothing more comes. MUST be safe to drop before it is ready,
    /// and to call again.
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, Status>>>;
}

pub type Input = Box<dyn Messages>;

/// Sends the messages of a streamed reply.
pub struct Output {
    messages: mpsc::Sender<QueuedReply>,
    room: Arc<Semaphore>,
}

/// The other end of an [`Output`]. When it is dropped, the call is cancelled.
pub struct Answers {
    messages: mpsc::Receiver<QueuedReply>,
}

/// A message on its way, and the room that it takes.
type QueuedReply = (Bytes, OwnedSemaphorePermit);

/// At most [`limits::STREAM_MESSAGES_MAX`] messages and [`limits::STREAM_BYTES_MAX`] bytes are
/// between the two, or one message that is larger.
pub fn channel() -> (Output, Answers) {
    let (sender, receiver) = mpsc::channel(limits::STREAM_MESSAGES_MAX);
    let room = Arc::new(Semaphore::new(limits::STREAM_BYTES_MAX));
    (Output { messages: sender, room }, Answers { messages: receiver })
}

/// Where a streamed answer goes.
pub struct Replies {
    output: Output,
    opened: oneshot::Sender<StreamOpening>,
}

/// Goes into the head of the answer.
#[derive(Debug, Default)]
pub struct StreamOpening {
    /// Lets a reader of the feed continue although it has had no event yet.
    pub feed_position: Option<String>,
}

impl Replies {
    /// The receiver fails if the call ends without having been accepted.
    pub fn new() -> (Self, oneshot::Receiver<StreamOpening>, Answers) {
        let (output, answers) = channel();
        let (opened, opening) = oneshot::channel();
        (Self { output, opened }, opening, answers)
    }

    /// Accepts the call: the client gets the head of the answer. An error before that is the whole answer.
    pub fn open(self) -> Output {
        self.open_with(StreamOpening::default())
    }

    pub fn open_with(self, opening: StreamOpening) -> Output {
        // A client that went away has dropped the call too.
        let _ = self.opened.send(opening);
        self.output
    }
}

/// The caller no longer reads.
pub struct ReplyClosed;

impl Output {
    /// Waits until there is room.
    pub async fn send(&self, message: Bytes) -> Result<(), ReplyClosed> {
        let bytes = message.len().clamp(1, limits::STREAM_BYTES_MAX) as u32;
        let room = self.room.clone().acquire_many_owned(bytes);
        let taken = tokio::select! {
            taken = room => taken.map_err(|_| ReplyClosed)?,
            () = self.messages.closed() => return Err(ReplyClosed),
        };
        self.messages.send((message, taken)).await.map_err(|_| ReplyClosed)
    }
}

impl Answers {
    /// A message that is there already.
    pub(super) fn take_sent(&mut self) -> Option<Bytes> {
        self.messages.try_recv().ok().map(|(message, _)| message)
    }

    /// None when nothing more will be sent.
    pub fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Option<Bytes>> {
        self.messages.poll_recv(cx).map(|sent| sent.map(|(message, _)| message))
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use super::*;

    /// How many messages of this size are taken before the sender has to wait.
    async fn taken(bytes: usize) -> usize {
        let (output, _answers) = channel();
        let mut taken = 0;
        while let Ok(Ok(())) =
            tokio::time::timeout(Duration::from_secs(1), output.send(vec![0; bytes].into())).await
        {
            taken += 1;
        }
        taken
    }

    #[tokio::test(start_paused = true)]
    async fn a_sender_waits_when_so_many_messages_or_bytes_are_unread() {
        assert_eq!(taken(10).await, limits::STREAM_MESSAGES_MAX);
        assert_eq!(taken(limits::STREAM_BYTES_MAX / 2).await, 2);
        assert_eq!(taken(limits::REPLY_BYTES_MAX).await, 1);
    }

    #[tokio::test]
    async fn what_was_read_makes_room() {
        let (output, mut answers) = channel();
        let sender = tokio::spawn(async move {
            for number in 0..100_u8 {
                output.send(vec![number; limits::STREAM_BYTES_MAX].into()).await.ok()?;
            }
            Some(())
        });
        for number in 0..100_u8 {
            let message = poll_fn(|cx| answers.poll_next(cx)).await.expect("a message");
            assert_eq!(message[0], number);
        }
        assert!(poll_fn(|cx| answers.poll_next(cx)).await.is_none());
        sender.await.expect("no panic").expect("all were sent");
    }

    #[tokio::test]
    async fn a_sender_that_waits_learns_that_its_reader_is_gone() {
        let (output, answers) = channel();
        output.send(vec![0; limits::STREAM_BYTES_MAX].into()).await.ok().expect("has room");
        let waiting = tokio::spawn(async move { output.send(Bytes::from_static(b"x")).await });
        drop(answers);
        assert!(waiting.await.expect("no panic").is_err());
    }
}
