//! Queries of views that are answered again when rows have changed.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::select_all;

use crate::limits;
use crate::request::Request;
use crate::view::query::Views;
use stead_common::{Address, Code, Status, clock};
use stead_journal::ChangeWatch;

impl Views {
    /// Calls a method now and after each change of its rows, and publishes each reply. Returns when other rows are
    /// served. Publishes none while the one row of its response does not exist.
    pub async fn follow(
        &self,
        request: &Request,
        every: Duration,
        mut publish: impl FnMut(Option<Bytes>) -> Result<(), Status>,
    ) -> Result<(), Status> {
        let (mut served, journal) = (self.served.watch(), &self.stores.journal);
        let call = self.prepare(request).await?;
        let key = call.key().transpose()?;
        let changes = call.tables.iter().map(|table| match key.clone() {
            Some(id) => journal
                .change_watchers()
                .watch(Address { journal: table.group.as_str().into(), id }),
            None => journal.change_watchers().watch_rows(&table.group),
        });
        let changes: Vec<ChangeWatch> = changes.collect();
        // The news of other nodes may be lost.
        let unheard = (!journal.owned_shards().is_alone()).then_some(limits::LIVE_VIEW_LOOK_EVERY);
        let look = call
            .uses_clock()
            .then_some(limits::QUERY_CLOCK_LOOK_EVERY)
            .into_iter()
            .chain(unheard)
            .min();
        loop {
            let turn = self.live_reads.acquire().await;
            let began = clock::now();
            let changed = changes
                .iter()
                .map(|it| (it, it.count()))
                .map(|(it, count)| Box::pin(it.after(count)));
            let changed = select_all(changed);
            let answer = self.answer(&call).await;
            drop(turn);
            // A total that takes long must not take the database for itself.
            let next =
                (began + every).max(clock::now() + began.elapsed() * limits::QUERY_LIVE_REST);
            match answer {
                Err(status) if status.code == Code::NotFound => publish(None)?,
                reply => publish(Some(reply?))?,
            }
            tokio::select! {
                _ = changed => {}
                // An error means that the node stops.
                _ = served.changed() => return Ok(()),
                () = tokio::time::sleep(look.unwrap_or_default()), if look.is_some() => {}
            }
            tokio::time::sleep_until(next).await;
        }
    }
}
