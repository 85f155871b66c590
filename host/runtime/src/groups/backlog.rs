//! Tells the driver what the groups have left to do.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use crate::driver::{DueWork, WorkBacklog, WorkError};
use crate::groups::Inner;
use crate::reader::operator::OperatorRequest;
use crate::reader::shard_position::behind;
use crate::reader::stores::reader_name;
use stead_common::Shard;
use stead_common::clock;

impl WorkBacklog for Inner {
    /// Gives each group the ends of the feeds as a goal, and a new one when it has reached that. So the age of the events
    /// plays no part. Blocked entities have a gauge of their own, and nobody waits for rows that are not served yet.
    fn overdue<'a>(&'a self, shards: &'a [Shard]) -> BoxFuture<'a, Result<Duration, WorkError>> {
        Box::pin(async move {
            let running: Vec<_> = self
                .groups
                .lock()
                .values()
                .map(|it| (it.subscription.borrow().clone(), it.notes.clone()))
                .collect();
            let mut goals = self.goals.lock().await;
            goals.retain(|group, _| running.iter().any(|(it, _)| it.group == *group));
            let mut longest = Duration::ZERO;
            if running.is_empty() {
                return Ok(longest);
            }
            let ends: Arc<[_]> = self.journal.ends_of(shards).await?.into();
            let now = clock::now();
            for (subscription, notes) in running {
                // An operator may have accepted them at another node.
                if notes.gaps.get() > 0 {
                    notes.read().await?;
                }
                let (group, table) = (&subscription.group, subscription.table());
                if table.is_some() && !self.views.served.is_serving(group) {
                    continue;
                }
                let (goal, open_since) =
                    goals.entry(group.clone()).or_insert((ends.clone(), Some(now)));
                if let Some(since) = *open_since {
                    // A group that cannot read its positions has not got there.
                    let told =
                        self.journal.running_readers().here(&reader_name(group, table), shards);
                    let at = told.iter().map(|progress| (progress.feed, progress.read)).collect();
                    let own: Vec<_> =
                        goal.iter().filter(|it| shards.contains(&it.shard)).copied().collect();
                    // After a fail-over the feeds may be shorter than the goal.
                    if behind(&own, &at) > 0 && behind(&ends, &at) > 0 {
                        longest = longest.max(now - since);
                        continue;
                    }
                    *open_since = (behind(&ends, &at) > 0).then_some(now);
                } else if *goal != ends {
                    *open_since = Some(now);
                }
                *goal = ends.clone();
            }
            Ok(longest)
        })
    }

    /// A group that is asked begins what is due.
    fn next_work<'a>(
        &'a self,
        _shards: &'a [Shard],
    ) -> BoxFuture<'a, Result<Option<DueWork>, WorkError>> {
        Box::pin(async move {
            let mut work = Vec::new();
            for status in self.status().await? {
                if status.live.is_none() {
                    continue;
                }
                let asked = self.request(&status.group, |done| OperatorRequest::NextWork { done });
                let due_ms = match asked.await {
                    Ok(due_ms) if status.is_serving || !status.is_view => due_ms,
                    // It has not begun yet.
                    _ => Some(0),
                };
                let what = format!("the consumer group {}", status.group);
                work.extend(due_ms.map(|due_ms| DueWork { due_ms, what }));
            }
            Ok(work.into_iter().min())
        })
    }
}
