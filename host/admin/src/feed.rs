//! The feed of events for external programs: `WatchEvents`.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use prost::Message as _;
use stead_proto::admin::v1 as api;
use tokio::sync::Semaphore;

use crate::errors::from_store;
use crate::limits;
use crate::{Admin, entities, methods};
use stead_common::{Code, Status};
use stead_journal::StoredEvent;
use stead_registry::is_journal_name;
use stead_runtime::action::Replies;
use stead_runtime::action::stream::StreamOpening;
use stead_runtime::feed::{FedEvent, Feed, FeedError, FeedFilter, FeedStart};

/// Cheap to clone.
#[derive(Clone)]
pub struct EventFeed {
    admin: Admin,
    readers: Arc<Semaphore>,
}

impl EventFeed {
    pub fn new(admin: Admin) -> Self {
        Self { admin, readers: Arc::new(Semaphore::new(limits::FEED_READERS_MAX)) }
    }

    /// Sends events until the node drains: then readers go on elsewhere.
    pub fn watch(
        &self,
        payload: Bytes,
        metadata: Vec<(String, String)>,
        replies: Replies,
    ) -> BoxFuture<'_, Result<(), Status>> {
        Box::pin(async move { self.send(request(payload, metadata)?, replies).await })
    }

    async fn send(&self, request: api::WatchEventsRequest, replies: Replies) -> Result<(), Status> {
        let start = FeedStart::parse(&request.from).map_err(Status::invalid_argument)?;
        if !start.is_of(self.admin.journal.feeds()) {
            return Err(Status::invalid_argument(
                "from is a position in the feed of another store; begin with `beginning` or `now`",
            ));
        }
        let filter = self.filter(&request)?;
        let Ok(_permit) = self.readers.try_acquire() else {
            return Err(Status::resource_exhausted(format!(
                "{} readers have the feed open already; try again when one is done",
                limits::FEED_READERS_MAX
            )));
        };
        let begins_now = start == FeedStart::Now;
        let feed = Feed::open(self.admin.journal.clone(), filter, start).await;
        let mut feed = feed.map_err(from_feed)?;
        // Any other `from` leads to the same place again.
        let feed_position = begins_now.then(|| feed.position());
        if begins_now {
            // An `EventSource` does this by itself if its connection breaks before the first event.
            tracing::warn!(
                journal = request.journal,
                "a reader of the feed begins now; if it was connected before, it misses the events in between; \
                 to continue, a reader passes its last id, or the header stead-feed-position, as `from`"
            );
        }
        let output = replies.open_with(StreamOpening { feed_position });
        let send = async {
            loop {
                let event = self.described(feed.next().await.map_err(from_feed)?);
                if output.send(event.encode_to_vec().into()).await.is_err() {
                    return Ok(());
                }
            }
        };
        let mut draining = self.admin.readiness.draining();
        tokio::select! {
            ended = send => ended,
            _ = draining.wait_for(|draining| *draining) => Ok(()),
        }
    }

    fn filter(&self, request: &api::WatchEventsRequest) -> Result<FeedFilter, Status> {
        let refused = |field: &str, value: &str, reason: &str| {
            let shown: String = value.chars().take(100).collect();
            Err(Status::invalid_argument(format!("{field} is {shown:?}; {reason}")))
        };
        let log = match request.journal.as_str() {
            "" => None,
            name => Some(self.admin.journal_named(name)),
        };
        if log.as_ref().is_some_and(|log| !is_journal_name(log.as_str())) {
            let reason = "it must be the name of a service or of a journal";
            return refused("journal", &request.journal, reason);
        }
        if request.entity_id.len() > limits::ENTITY_ID_BYTES_MAX {
            let reason = format!("an id has at most {} bytes", limits::ENTITY_ID_BYTES_MAX);
            return refused("entity_id", &request.entity_id, &reason);
        }
        // No refusal, because a reader may start before the first deploy, or read a removed service.
        if let Some(journal) = &log
            && self.admin.registry.live().by_journal(journal).is_none()
        {
            tracing::warn!(
                %journal,
                "a reader of the feed asks for a journal that no deployed service has, so it may get no events; \
                 `stead services` lists the names"
            );
        }
        let id = (!request.entity_id.is_empty()).then(|| request.entity_id.as_str().into());
        Ok(FeedFilter { journal: log, id })
    }

    #[expect(deprecated, reason = "older clients read `event_log`")]
    fn described(
        &self,
        FedEvent { entry, position, missed, is_after_gap }: FedEvent,
    ) -> api::FeedEvent {
        let live = self.admin.registry.live();
        let service = live.of_entity(&entry.address);
        let stored = StoredEvent { seq: entry.seq, at_ms: entry.at_ms, event: entry.event };
        api::FeedEvent {
            journal: entry.address.journal.to_string(),
            event_log: entry.address.journal.to_string(),
            entity_id: entry.address.id.to_string(),
            event: Some(entities::event(&live, service.map(|service| &**service), stored)),
            position: position.unwrap_or_default(),
            missed,
            after_gap: is_after_gap,
        }
    }
}

fn from_feed(error: FeedError) -> Status {
    match error {
        FeedError::Store(error) => from_store(error),
        FeedError::OtherHistory => Status::new(
            Code::OutOfRange,
            "from is a position that this store does not have, as after a restore, a fail-over or a copy; discard \
             what you have read, and begin with `beginning`",
        ),
    }
}

#[expect(deprecated, reason = "older clients send `event_log`")]
fn request(
    payload: Bytes,
    metadata: Vec<(String, String)>,
) -> Result<api::WatchEventsRequest, Status> {
    let mut request: api::WatchEventsRequest = methods::request(payload)?;
    if request.journal.is_empty() {
        request.journal = std::mem::take(&mut request.event_log);
    } else if !request.event_log.is_empty() && request.event_log != request.journal {
        return Err(Status::invalid_argument("journal and event_log differ; send only journal"));
    }
    // Browsers send it when they connect again.
    if let Some((_, last)) = metadata.into_iter().find(|(name, _)| name == "last-event-id") {
        request.from = last;
    }
    Ok(request)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_that_connects_again_goes_on_where_it_was() {
        let asked = api::WatchEventsRequest { from: "beginning".into(), ..Default::default() };
        let from = |metadata: &[(&str, &str)]| {
            let metadata = metadata.iter().map(|(name, id)| ((*name).into(), (*id).into()));
            request(asked.encode_to_vec().into(), metadata.collect()).expect("valid").from
        };
        assert_eq!(from(&[("x", "y")]), "beginning");
        assert_eq!(from(&[("x", "y"), ("last-event-id", "CAE")]), "CAE");
    }
}
