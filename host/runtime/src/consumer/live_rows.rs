//! Queries of views that are answered again when rows have changed.

use std::time::Duration;

use bytes::Bytes;

use crate::consumer::query::Views;
use crate::registry::{Method, Service, ViewMethod};
use crate::request::Request;
use stead_common::{Address, Code, Status, clock, limits};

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
        let changes =
            self.journal.change_watchers().watch(changing(&rows, service, method, payload));
        loop {
            let (began, count) = (clock::now(), changes.count());
            match self.answer(request).await {
                Err(status) if status.code == Code::NotFound => publish(None)?,
                reply => publish(Some(reply?))?,
            }
            // Other nodes store rows, too.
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

/// The row of a get method, or all rows.
fn changing(rows: &str, service: &Service, method: &Method, payload: &[u8]) -> Address {
    let view = service.view.as_ref();
    let gets = view
        .and_then(|view| view.methods.get(&method.name))
        .is_some_and(|method| matches!(method, ViewMethod::Get));
    let key = method.key.as_ref().filter(|_| gets).and_then(|key| key.read(payload).ok());
    Address::new(rows, key.map(|key| key.as_str().to_owned()).unwrap_or_default().as_str())
}
