//! The clock of a test host. It stands still, and moves from one due time to the next.
//!
//! At each time it waits until the node is at rest: no timer, effect, consumer or purge has work. All of that work is in the
//! store, so the clock reads it there, between two commits.

use std::time::Duration;

use crate::action::Actions;
use crate::consumer::Consumers;
use crate::entity::Entities;
use stead_common::clock::{self, StandingClock};
use stead_common::{Shard, limits};
use stead_journal::{Journal, StoreError};

/// What a test host needs of its node.
pub struct StartedNode {
    pub services_url: String,
    pub admin_url: String,
    pub entities: Entities,
    pub actions: Actions,
    pub consumers: Consumers,
    pub journal: Journal,
}

pub struct TestClock {
    pub clock: StandingClock,
    pub node: StartedNode,
}

enum PendingWork {
    /// What is due or runs, in words.
    Now(String),
    /// Milliseconds since 1970.
    Later(u64),
    None,
}

impl TestClock {
    /// Returns the new time, when all work until then is done. The error is a sentence.
    pub async fn advance(&self, by: Duration) -> Result<u64, String> {
        let end_ms = u64::try_from(u128::from(clock::unix_ms()) + by.as_millis()).ok();
        let end_ms = end_ms.filter(|end_ms| *end_ms <= limits::TEST_CLOCK_MS_MAX);
        let end_ms = end_ms.ok_or("the clock cannot go beyond the year 9999")?;
        self.node.entities.start_schedules().await.map_err(|status| status.message.to_string())?;
        loop {
            let next_ms = self.settle().await?;
            if clock::unix_ms() >= end_ms {
                return Ok(end_ms);
            }
            self.clock.move_to(next_ms.min(end_ms));
            let looked = self.node.entities.look_for_timers(&self.shards()).await;
            looked.map_err(|error| error.to_string())?;
        }
    }

    /// Waits until the node is at rest. Returns the time of its next work.
    async fn settle(&self) -> Result<u64, String> {
        let mut busy = "a consumer or a view".to_owned();
        let at_rest = async {
            loop {
                let before = self.node.journal.commits_at_rest();
                let pending = self.pending().await?;
                let is_one_state =
                    before.is_some() && before == self.node.journal.commits_at_rest();
                match pending {
                    PendingWork::Now(what) => busy = what,
                    _ if !is_one_state => busy = "a caller that keeps writing".into(),
                    PendingWork::Later(due_ms) => return Ok::<_, StoreError>(due_ms),
                    PendingWork::None => return Ok(u64::MAX),
                }
                tokio::time::sleep(limits::TEST_SETTLES_LOOKS_EVERY).await;
            }
        };
        let at_rest = tokio::time::timeout(limits::TEST_SETTLES_MAX, at_rest).await;
        let at_rest = at_rest.map_err(|_| {
            format!(
                "the host is not at rest after {} s, because of {busy}; an action waits in real time, and work that \
                 causes itself again without a delay never ends",
                limits::TEST_SETTLES_MAX.as_secs()
            )
        })?;
        at_rest.map_err(|error| error.to_string())
    }

    async fn pending(&self) -> Result<PendingWork, StoreError> {
        let StartedNode { entities, actions, consumers, journal, .. } = &self.node;
        let (shards, now_ms) = (self.shards(), clock::unix_ms());
        let mut work = Vec::new();
        for timer in journal.timers(&shards, limits::TEST_CLOCK_MS_MAX, 1).await? {
            work.push((timer.due_ms, format!("the timer {:?} of {}", timer.name, timer.address)));
        }
        for task in journal.due_tasks(&shards, limits::TEST_CLOCK_MS_MAX, 1).await? {
            if task.due_ms <= now_ms {
                entities.endings().look.notify_one();
            }
            work.push((task.due_ms, format!("the expiry or purge of {}", task.address)));
        }
        let mut after = None;
        loop {
            let rows = journal.outbox(&shards, after, limits::TEST_ROWS_READ_MAX).await?;
            let Some(first) = rows.iter().min_by_key(|row| row.due_ms) else { break };
            let (source, call) = (&first.source, &first.call);
            let what = format!("the call of {}/{} by {source}", call.service, call.method);
            work.push((first.due_ms, what));
            let is_retried = rows.iter().filter(|row| row.tries > 0 && row.due_ms <= now_ms);
            is_retried.for_each(|row| entities.end_backoff(row));
            after = rows.last().map(|row| row.id);
        }
        for (group, due_ms) in consumers.next_work().await? {
            work.push((due_ms, format!("the consumer group {group}")));
        }
        if actions.has_started_effects() {
            work.push((now_ms, "an effect of an action".into()));
        }
        Ok(match work.into_iter().min() {
            Some((due_ms, what)) if due_ms <= now_ms => PendingWork::Now(what),
            Some((due_ms, _)) => PendingWork::Later(due_ms),
            None => PendingWork::None,
        })
    }

    fn shards(&self) -> Vec<Shard> {
        self.node.journal.owned_shards().held().into_iter().map(|(shard, _)| shard).collect()
    }
}
