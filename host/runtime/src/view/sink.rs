//! The steps of a view: computes the rows of the entities, stores them with the positions, and announces them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{BoxFuture, try_join_all};

use crate::limits::{self, VIEW_LIVES_READ_AT_ONCE};
use crate::reader::entity_events::EntityEvents;
use crate::reader::gaps;
use crate::reader::notes::GroupNotes;
use crate::reader::sink::{ConsumeResult, EventSink, ShardStep, StepPace, consumer_span};
use crate::reader::step_error::StepError;
use crate::reader::subscription::{EventTarget, Subscription};
use crate::view::pace::ViewPace;
use crate::view::projection::{HELD_BACK, Projection, STEP_IS_FULL};
use crate::view::query::Views;
use crate::view::record;
use stead_common::test_hooks::{Safeguard, lacks};
use stead_common::trace::Span;
use stead_common::{Address, Seq, Shard, clock};
use stead_journal::{Journal, StoreError, ViewNotice};
use stead_registry::kind::ending;
use stead_tables::{ReadKind, RowWrite, TableStep};

pub(crate) struct ViewSink {
    views: Views,
    notes: Arc<GroupNotes>,
    pace: ViewPace,
}

impl EventSink for ViewSink {
    fn pace(&self, subscription: &Subscription) -> StepPace {
        let is_awaited =
            subscription.table().is_some_and(|table| self.views.freshness.is_awaited(table));
        let passed_stored_every = if self.views.served.all_nodes_ask_owners.load(Ordering::Relaxed)
        {
            limits::PASSED_EVENTS_STORED_EVERY
        } else {
            limits::PASSED_EVENTS_FOR_OLDER_NODES_EVERY
        };
        StepPace {
            steps_at_once: limits::VIEW_STEPS_AT_ONCE,
            events_max: limits::VIEW_STEP_EVENTS_MAX,
            waits_for_calls: false,
            step_every: limits::VIEW_STEP_EVERY,
            shard_rest: if is_awaited { Duration::ZERO } else { self.pace.rest() },
            passed_stored_every,
        }
    }

    fn consume<'a>(
        &'a self,
        subscription: &'a Subscription,
        mut entities: Vec<EntityEvents>,
        is_careful: bool,
    ) -> BoxFuture<'a, Result<Vec<ConsumeResult>, StepError>> {
        Box::pin(async move {
            let Subscription { service, target, .. } = subscription;
            let (EventTarget::View { other, table, gets_deletions }, Some(view)) =
                (target, service.view())
            else {
                return Err(no_view(subscription));
            };
            let journal = &self.views.stores.journal;
            // The entity's own module may be undeployed.
            let gets_deletions = *gets_deletions || self.notes.keeps_rows();
            entities.iter_mut().for_each(|entity| entity.keep_present_life(gets_deletions));
            if self.notes.keeps_rows() || gets_deletions && self.notes.is_inherited() {
                Box::pin(find_new_lives(journal, &mut entities)).await?;
            }
            let projection = Projection { service, view, other: other.as_ref(), table, journal };
            let results = self.project(&projection, entities, is_careful).await?;
            if results.iter().any(|result| result.keeps_row) {
                self.notes.note_kept_row().await?;
            }
            Ok(results)
        })
    }

    fn store<'a>(
        &'a self,
        subscription: &'a Subscription,
        steps: &'a [ShardStep<'_>],
    ) -> BoxFuture<'a, Result<(), StepError>> {
        let changes: Vec<TableStep> = steps.iter().map(|step| step.change.clone()).collect();
        let rows: Vec<&RowWrite> = steps.iter().flat_map(|step| &step.rows).collect();
        Box::pin(async move {
            let table = subscription.table().ok_or_else(|| no_view(subscription))?;
            // After an unknown outcome, the next step finds out by the positions.
            Ok(self.views.stores.database.store(table, &changes, &rows).await?)
        })
    }

    fn backoff_max(&self, _subscription: &Subscription) -> Duration {
        limits::VIEW_RETRY_AFTER_MAX
    }

    fn note_stored(
        &self,
        subscription: &Subscription,
        steps: Vec<(Shard, u64)>,
        rows: &[RowWrite],
    ) {
        let (Some(table), Some(view)) = (subscription.table(), subscription.service.view()) else {
            return;
        };
        let watchers = self.views.stores.journal.view_watchers();
        let mut notice = ViewNotice { steps, ..ViewNotice::default() };
        if self.views.served.has_live_methods(table) && watchers.may_want_rows(&table.group) {
            notice.rows = RowWrite::changed_rows(rows, &table.layout, &view.row);
        } else {
            notice.has_unlisted_rows = !rows.is_empty();
        }
        if !lacks(Safeguard::ViewNotices) {
            watchers.announce(&table.group, notice);
        }
    }

    fn note_failure(&self) {
        // Its table may be gone.
        self.views.served.look_again.notify_one();
    }

    fn note_skip<'a>(
        &'a self,
        subscription: &'a Subscription,
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        let service = subscription.service.name.as_str();
        Box::pin(record::note_skip(&self.views.stores.journal, service, &subscription.group))
    }
}

impl ViewSink {
    pub fn new(views: Views, notes: Arc<GroupNotes>) -> Self {
        Self { views, notes, pace: ViewPace::default() }
    }

    /// One entity after the other: `update` only computes, and the node's other processors are for commands.
    /// `is_careful` has each row tried alone, so that one which the database refuses holds up no other.
    async fn project(
        &self,
        projection: &Projection<'_>,
        entities: Vec<EntityEvents>,
        is_careful: bool,
    ) -> Result<Vec<ConsumeResult>, StepError> {
        let database = &self.views.stores.database;
        let table = projection.table;
        let ids: Vec<&str> = entities.iter().map(|entity| entity.address.id.as_str()).collect();
        let began = clock::now();
        let (stored, looked) = database.rows(ReadKind::Own, table, &ids).await?;
        self.pace.note_read(stored.len(), clock::now() - began);
        let mut results = Vec::with_capacity(entities.len());
        let mut bytes = 0;
        for (at, entity) in entities.into_iter().enumerate() {
            let unconsumed = ConsumeResult::before(&entity, None);
            if at >= looked || bytes > limits::VIEW_STEP_ROW_BYTES_MAX {
                results.push(ConsumeResult { fault: Some(STEP_IS_FULL.into()), ..unconsumed });
                continue;
            }
            let seqs = entity.events.first().zip(entity.events.last());
            let mut span = seqs.map_or_else(Span::default, |(first, last)| {
                consumer_span(&table.group, &entity.address, first.seq, last.seq)
            });
            let row = stored.get(entity.address.id.as_str());
            let mut result = projection.fold(entity, row).await;
            if result.fault.as_deref() == Some(HELD_BACK) {
                self.views.served.note_difference(table.id, projection.service, &result.address);
                return Err(StepError::AwaitsCode);
            }
            if is_careful
                && let Some(row) = &result.row
                && let Some(refusal) = database.refusal(table, row).await?
            {
                result = ConsumeResult {
                    fault: Some(refusal.to_string()),
                    keeps_row: result.keeps_row,
                    ..unconsumed
                };
            }
            if let Some(fault) = &result.fault {
                span.fail("update", fault);
            }
            bytes += result.bytes;
            results.push(result);
            tokio::task::coop::consume_budget().await;
        }
        Ok(results)
    }
}

fn no_view(subscription: &Subscription) -> StepError {
    StepError::Away(format!("{} is no view", subscription.service.name))
}

/// A row that has outlived its entity does not show that. The journal does: it keeps the event before an unread one.
async fn find_new_lives(
    journal: &Journal,
    entities: &mut [EntityEvents],
) -> Result<(), StoreError> {
    if entities.iter().all(|entity| entity.begins_life) {
        return Ok(());
    }
    let addresses: Vec<Address> = entities.iter().map(|entity| entity.address.clone()).collect();
    let all_remains = journal.remains(&addresses).await?;
    let mut reads = Vec::new();
    for (entity, remains) in entities.iter_mut().zip(all_remains) {
        // A tombstone has a task at least until it is the oldest event.
        if remains.numbered_tasks > 0
            || remains.first > Seq(1) && remains.first.plus(1) == entity.next
        {
            reads.push(find_new_life(journal, entity));
        }
        if reads.len() == VIEW_LIVES_READ_AT_ONCE {
            try_join_all(std::mem::take(&mut reads)).await?;
        }
    }
    try_join_all(reads).await.map(drop)
}

async fn find_new_life(journal: &Journal, entity: &mut EntityEvents) -> Result<(), StoreError> {
    if !entity.begins_life
        && let Some(first) = entity.events.first().map(|stored| stored.seq)
    {
        let before = gaps::event_before(journal, &entity.address, first).await?;
        if before.is_some_and(|event| ending::reason(&event).is_some()) {
            entity.begin_life_at(first);
        }
    }
    Ok(())
}
