//! Calls that wait for the end of a workflow: an ordinary command starts it, and a live read waits at its owner.

use bytes::Bytes;
use futures_util::future::BoxFuture;

use crate::driver::StopStage;
use crate::limits::{LIVE_RETRY_MAX, LIVE_RETRY_MIN, WORKFLOW_WAIT_BYTES};
use crate::request::{Consistency, LiveRead, Request};
use crate::router::Router;
use stead_common::{Code, Status, backoff};
use stead_registry::kind::workflow::{self, WITHOUT_WAIT};

impl Router {
    pub(super) fn until_ended(&self, request: Request) -> BoxFuture<'_, Result<Bytes, Status>> {
        Box::pin(async move {
            let is_query = workflow::is_query(&request.method);
            if request.method.subscribe().is_some()
                || request.metadata.iter().any(|(name, _)| name == WITHOUT_WAIT)
            {
                return if is_query {
                    Ok(Bytes::new())
                } else {
                    Box::pin(self.send(request)).await
                };
            }
            let bytes = (WORKFLOW_WAIT_BYTES + request.payload.len()) as u32;
            let _room = self.entities.workflow_waits().try_acquire_many(bytes).map_err(|_| {
                Status::resource_exhausted(
                    "as many calls wait for workflows at this node as may; try again later",
                )
            })?;
            if !is_query {
                Box::pin(self.send(request.clone())).await?;
            }
            let consistency = match request.consistency {
                Consistency::Stale => Consistency::Leased,
                other => other,
            };
            // The receipt of a start has the status of that time.
            let read = Request {
                live: Some(LiveRead::default()),
                idempotency_key: None,
                consistency,
                ..request
            };
            tokio::select! {
                result = self.read_end(&read) => result,
                () = self.entities.driver().stopping(StopStage::AfterHandOver) => {
                    Err(Status::unavailable("the node is stopping; the workflow continues, and a retry is safe"))
                }
                () = tokio::time::sleep_until(read.deadline) => {
                    Err(Status::deadline_exceeded("the workflow has not ended yet; it continues, so call again"))
                }
            }
        })
    }

    /// Outlasts the death of the owner.
    async fn read_end(&self, read: &Request) -> Result<Bytes, Status> {
        let mut failures = 0;
        loop {
            match Box::pin(self.send(read.clone())).await {
                Err(status)
                    if !status.is_rejection()
                        && matches!(status.code, Code::Unknown | Code::DeadlineExceeded) =>
                {
                    failures += 1
                }
                result => return result,
            }
            tokio::time::sleep(backoff(failures, LIVE_RETRY_MIN, LIVE_RETRY_MAX)).await;
        }
    }
}
