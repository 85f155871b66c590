//! Queries of views that are answered again when rows have changed which they could show.

use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select_all;

use crate::limits;
use crate::request::Request;
use crate::view::query::{ViewCall, Views};
use stead_common::{Code, Status, clock};
use stead_journal::RowWatch;
use stead_query::LiveKey;

impl Views {
    /// Calls a method now and after each change of its rows, and publishes each reply. Returns when other rows are
    /// served. Publishes none while the one row of its response does not exist.
    pub async fn follow(
        &self,
        request: &Request,
        every: Duration,
        mut publish: impl FnMut(Option<Bytes>) -> Result<(), Status>,
    ) -> Result<(), Status> {
        let mut call = self.prepare(request).await?;
        let tables = call.tables.clone();
        let mut checks = Vec::new();
        for table in &tables {
            checks.push(self.notice_checks.begin(&self.stores, table).await);
        }
        let mut watches = self.watches(&call)?;
        let mut replaced = pin!(self.served.replaced(&tables));
        loop {
            let turn = self.live_reads.acquire().await;
            let began = clock::now();
            for watch in &mut watches {
                watch.take_changes();
            }
            let answer = self.answer(&mut call).await;
            drop(turn);
            // A total that takes long must not take the database for itself.
            let next =
                (began + every).max(clock::now() + began.elapsed() * limits::QUERY_LIVE_REST);
            match answer {
                Err(status) if status.code == Code::NotFound => publish(None)?,
                reply => publish(Some(reply?))?,
            }
            tokio::select! {
                biased;
                () = &mut replaced => return Ok(()),
                () = any_change(&mut watches) => {}
                () = tokio::time::sleep(limits::QUERY_CLOCK_LOOK_EVERY), if call.uses_clock() => {}
            }
            tokio::time::sleep_until(next).await;
        }
    }

    fn watches(&self, call: &ViewCall<'_>) -> Result<Vec<RowWatch>, Status> {
        let entity = call.key().transpose()?;
        let mut watches = Vec::new();
        for (source, table) in call.tables.iter().enumerate() {
            let keys = match &call.read {
                Some(read) => read.live_keys(source, &table.layout),
                None => entity.iter().map(|id| LiveKey::of_entity(id.as_str())).collect(),
            };
            let view = self.stores.journal.view_watchers().view(&table.group);
            watches.extend(keys.iter().map(|key| view.rows(key.table, &key.cells)));
        }
        Ok(watches)
    }
}

/// A request that no row can match has no watches.
async fn any_change(watches: &mut [RowWatch]) {
    if watches.is_empty() {
        return std::future::pending().await;
    }
    select_all(watches.iter_mut().map(|watch| Box::pin(watch.changed()))).await;
}
