//! Reads a streamed request ahead of its function, within limits.
//!
//! HTTP/2's flow control counts bytes, but each unread frame costs memory of its own, so the HTTP/2 library ends a
//! connection with many small ones. Here a thousand small messages are one piece of memory.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

use crate::incoming::RequestContent;
use crate::limits;
use stead_codec::frame::{self, PREFIX_BYTES};
use stead_common::budget::{Budget, Reservation};
use stead_common::{Code, Status};

pub struct ReadAhead {
    shared: Arc<StreamBacklog>,
    _reader: AbortOnDropHandle<()>,
}

struct StreamBacklog {
    unread: Mutex<UnreadStream>,
    budget: Arc<Budget>,
    has_arrived: Notify,
    has_room: Notify,
}

struct UnreadStream {
    bytes: BytesMut,
    kept: Reservation,
    /// The function waits for more than there is.
    is_wanted: bool,
    end: Option<Result<(), Status>>,
}

impl ReadAhead {
    pub fn start(body: RequestContent, budget: Arc<Budget>) -> Self {
        let unread = UnreadStream {
            bytes: BytesMut::new(),
            kept: Reservation::new(budget.clone()),
            is_wanted: false,
            end: None,
        };
        let shared = Arc::new(StreamBacklog {
            unread: Mutex::new(unread),
            budget,
            has_arrived: Notify::new(),
            has_room: Notify::new(),
        });
        let reader = stead_common::spawn(shared.clone().read(body));
        Self { shared, _reader: AbortOnDropHandle::new(reader) }
    }

    /// Waits until the next frame has arrived as a whole. None at the end.
    pub async fn next_frame(&self) -> Result<Option<Bytes>, Status> {
        loop {
            {
                let mut unread = self.shared.unread.lock();
                if let Some(length) = frame::announced(&unread.bytes)?
                    && let Some(left) = unread.bytes.len().checked_sub(PREFIX_BYTES + length)
                {
                    let framed = unread.bytes.split_to(PREFIX_BYTES + length).freeze();
                    unread.kept.resize(left)?;
                    unread.is_wanted = false;
                    self.shared.has_room.notify_one();
                    return Ok(Some(framed));
                }
                if let Some(end) = unread.end.take() {
                    end?;
                    return match std::mem::take(&mut unread.bytes).len() {
                        0 => Ok(None),
                        bytes => Err(Status::internal(format!(
                            "the request ends after {bytes} bytes of a message"
                        ))),
                    };
                }
                unread.is_wanted = true;
            }
            self.shared.has_room.notify_one();
            self.shared.has_arrived.notified().await;
        }
    }
}

impl StreamBacklog {
    async fn read(self: Arc<Self>, mut body: RequestContent) {
        let end = loop {
            while !self.may_read() {
                self.has_room.notified().await;
            }
            let data = match body.frame().await {
                None => break Ok(()),
                Some(Err(_)) => {
                    break Err(Status::new(Code::Cancelled, "the client cancelled the request"));
                }
                Some(Ok(frame)) => frame.into_data().unwrap_or_default(),
            };
            let mut unread = self.unread.lock();
            unread.bytes.extend_from_slice(&data);
            let bytes = unread.bytes.len();
            if let Err(status) = unread.kept.resize(bytes) {
                break Err(status);
            }
            drop(unread);
            self.has_arrived.notify_one();
        };
        self.unread.lock().end = Some(end);
        self.has_arrived.notify_one();
    }

    fn may_read(&self) -> bool {
        let unread = self.unread.lock();
        let is_little = unread.bytes.len() < limits::STREAM_READ_AHEAD_BYTES_MAX;
        unread.is_wanted || is_little && !self.budget.is_half_full()
    }
}
