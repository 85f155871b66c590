//! Calls of a replicated entity by work that may be older than the entity's erasure.
//!
//! Such an entity has no owner, and no next life. Its replicas refuse every call after the erasure, unless the store is
//! a backup from before the entity began.

use bytes::Bytes;

use crate::entity::endings::erasures::is_erased_after;
use crate::entity::runner::erased::{gets_failures, is_bulk_line, note_dropped_call};
use crate::entity::store_errors::unreadable;
use crate::request::Request;
use crate::router::Router;
use stead_common::{Code, Status};

impl Router {
    pub(super) async fn call_unless_erased(
        &self,
        request: Request,
        origin_ms: u64,
    ) -> Result<Bytes, Status> {
        let journal = self.entities.journal();
        let address = request.address()?;
        let known = self.entities.endings().log.erased_after(journal, &address, None, origin_ms);
        if known.await.map_err(unreadable)?.is_none() {
            let result = self.replicated.call(request.clone()).await;
            if result.is_ok() && !request.may_only_read() {
                let ids = &self.entities.endings().log.ids;
                ids.check_reuse(journal, &request, &address, None, origin_ms);
            }
            let is_gone = |status: &Status| status.code == Code::NotFound && !status.is_rejection();
            let is_erased = result.as_ref().is_err_and(is_gone)
                && is_erased_after(journal, &address, origin_ms).await.map_err(unreadable)?;
            if !is_erased {
                return result;
            }
        }
        if gets_failures(&request) {
            let reason = format!("{address} was deleted, for ever");
            return Err(Status::not_found(reason).with_http(410));
        }
        note_dropped_call(journal.metrics(), &request);
        if is_bulk_line(&request) {
            return Err(Status::overtaken_by_erasure(&request.method.path));
        }
        Ok(Bytes::new())
    }
}
