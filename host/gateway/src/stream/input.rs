//! The messages of a streamed request. gRPC and Connect frame them alike.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use prost_reflect::MessageDescriptor;

use crate::incoming::RequestContent;
use crate::protocol::Codec;
use crate::stream::read_ahead::ReadAhead;
use stead_codec::frame;
use stead_common::Status;
use stead_common::budget::Budget;
use stead_runtime::action::Messages;

/// The messages of a request, one by one.
pub struct Framed {
    body: ReadAhead,
    encoding: Option<String>,
    codec: Codec,
    input: MessageDescriptor,
    budget: Arc<Budget>,
    ended: bool,
}

impl Framed {
    pub fn new(
        body: RequestContent,
        encoding: Option<&str>,
        codec: Codec,
        input: MessageDescriptor,
        budget: Arc<Budget>,
    ) -> Self {
        let body = ReadAhead::start(body, budget.clone());
        Self { body, encoding: encoding.map(str::to_owned), codec, input, budget, ended: false }
    }

    async fn read(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(framed) = self.body.next_frame().await? else { return Ok(None) };
        let mut held = self.budget.reserve();
        let message = frame::unframe(framed, self.encoding.as_deref(), &mut held)?;
        self.codec.to_proto(&self.input, message).map(Some)
    }
}

impl Messages for Framed {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, Status>>> {
        async {
            if self.ended {
                return None;
            }
            let next = self.read().await.transpose();
            self.ended = !matches!(next, Some(Ok(_)));
            next
        }
        .boxed()
    }
}
