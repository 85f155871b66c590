//! Queries of views that are answered again when rows have changed.

use std::time::Duration;

use bytes::Bytes;

use crate::consumer::query::Views;
use crate::registry::{Method, Service, ViewMethod};
use crate::request::Request;
use stead_common::{Address, Code, EntityId, Status, clock, limits};

impl Views {
    /// Whether the answers of a method depend on the caller's claims. If not, live callers with different tokens share
    /// them, and [`follow`](Self::follow) gets no claims.
    pub fn uses_claims(_service: &Service, _method: &Method) -> bool {
        false
    }

    /// Calls a method now and after each change of its rows, and publishes each reply. Returns when other rows are
    /// served. Publishes none while the row of a get method does not exist.
    pub async fn follow(
        &self,
        request: &Request,
        every: Duration,
        mut publish: impl FnMut(Option<Bytes>) -> Result<(), Status>,
    ) -> Result<(), Status> {
        let Request { service, method, payload, .. } = request;
        let mut serving = self.watch_serving();
        let rows = self.rows_of(service, &[]).await?;
        let watchers = self.journal.change_watchers();
        let changes = match row_key(service, method, payload) {
            Some(id) => watchers.watch(Address { journal: (*rows).into(), id }),
            None => watchers.watch_rows(&rows),
        };
        loop {
            let (began, count) = (clock::now(), changes.count());
            match self.answer(request).await {
                Err(status) if status.code == Code::NotFound => publish(None)?,
                reply => publish(Some(reply?))?,
            }
            // The news of other nodes may be lost.
            let is_alone = self.journal.owned_shards().is_alone();
            tokio::select! {
                () = changes.after(count) => {}
                // An error means that the node stops.
                _ = serving.changed() => return Ok(()),
                () = tokio::time::sleep(limits::LIVE_VIEW_LOOK_EVERY), if !is_alone => {}
            }
            tokio::time::sleep_until(began + every).await;
        }
    }
}

/// None unless it is a get method.
fn row_key(service: &Service, method: &Method, payload: &[u8]) -> Option<EntityId> {
    let view = service.view.as_ref();
    let gets = view
        .and_then(|view| view.methods.get(&method.name))
        .is_some_and(|method| matches!(method, ViewMethod::Get));
    method.key.as_ref().filter(|_| gets)?.read(payload).ok()
}
