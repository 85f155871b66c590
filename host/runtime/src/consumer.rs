//! Consumers: groups that pass events on to an action or a topic.
//!
//! A consumer's position is stored after its calls, under the fence of the shard. So a crash repeats calls, and loses none.

mod delivery;

use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use futures_util::{StreamExt, TryStreamExt};

use crate::limits;
use crate::reader::entity_events::EntityEvents;
use crate::reader::sink::{ConsumeResult, EventSink, ShardStep, StepPace};
use crate::reader::step_error::StepError;
use crate::reader::subscription::Subscription;
use stead_common::clock;
use stead_journal::{Checkpoint, Journal, ShardChange, ShardWrite};
use stead_registry::Registry;

pub use delivery::EventOutlets;

pub(crate) struct ConsumerSink {
    pub registry: Registry,
    pub journal: Journal,
    pub outlets: EventOutlets,
}

impl EventSink for ConsumerSink {
    fn pace(&self, subscription: &Subscription) -> StepPace {
        // A whole page could wait for minutes, and a crash would repeat all of it.
        let mut methods = subscription.service.methods.values();
        let is_limited = methods.any(|method| method.consume().is_some() && method.limit.is_some());
        StepPace {
            steps_at_once: limits::CONSUMER_STEPS_AT_ONCE,
            events_max: if is_limited {
                limits::CONSUMED_AT_ONCE_MAX
            } else {
                limits::FEED_PAGE_EVENTS
            },
            waits_for_calls: true,
            step_every: Duration::ZERO,
            shard_rest: Duration::ZERO,
            passed_stored_every: limits::PASSED_EVENTS_STORED_EVERY,
        }
    }

    fn consume<'a>(
        &'a self,
        subscription: &'a Subscription,
        entities: Vec<EntityEvents>,
        _is_careful: bool,
    ) -> BoxFuture<'a, Result<Vec<ConsumeResult>, StepError>> {
        Box::pin(async move {
            if subscription.is_outdated(&self.registry.live()) {
                return Err(StepError::Lost);
            }
            let read_at = clock::now();
            let calls = futures_util::stream::iter(entities).map(|entity| {
                delivery::pass_on(subscription, &self.outlets, &self.journal, entity, read_at)
            });
            calls.buffer_unordered(limits::CONSUMED_AT_ONCE_MAX).try_collect().await
        })
    }

    fn store<'a>(
        &'a self,
        subscription: &'a Subscription,
        steps: &'a [ShardStep<'_>],
    ) -> BoxFuture<'a, Result<(), StepError>> {
        let mut commits = Vec::new();
        for ShardStep { position, change, .. } in steps {
            let change = ShardChange::Checkpoint(Checkpoint {
                group: subscription.group.to_string(),
                shard: position.shard(),
                expected_offset: if position.is_stored { position.at.offset } else { 0 },
                offset: change.position.offset,
                laggards: change.laggards.clone(),
                caught_up: change.caught_up.clone(),
            });
            let commit = self.journal.shard_write(ShardWrite { fence: position.fence, change });
            commits.push(async move { commit.wait().await });
        }
        Box::pin(async move {
            // The positions are read again only when all commits have ended.
            let are_stored = join_all(commits).await.iter().all(Result::is_ok);
            if are_stored { Ok(()) } else { Err(StepError::Lost) }
        })
    }

    fn backoff_max(&self, subscription: &Subscription) -> Duration {
        if subscription.topic().is_some() {
            limits::BROKER_BACKOFF_MAX
        } else {
            limits::CONSUMER_RETRY_AFTER_MAX
        }
    }
}
