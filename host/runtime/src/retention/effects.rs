//! Drops the effects and dead letters of a life that is erased.
//!
//! An erasure keeps the effects and dead letters of the commands that have erased the entity, now or earlier. It also
//! keeps the effects that follow from the erasing command or from `stead.Deleted`, and those of the action that has
//! asked for the erasure, unless they call the entity. Any other action that is still running makes the first attempts
//! of its effects, but the effects that it makes for the erased entity are not stored.

use std::collections::BTreeMap;

use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::limits::{ERASURE_EFFECTS_NAMED_MAX, LIST_PAGE_MAX};
use crate::request::CallError;
use crate::retention::outcome::RetentionNode;
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::{Address, Fence, Seq};
use stead_journal::{Journal, OutboxRow, ShardChange, ShardWrite, StoredCall};
use stead_proto::admin::v1::WorkflowStep;
use stead_registry::descriptor::{WorkflowRole, workflow_role};
use stead_registry::kind::call::{ACTIONS_JOURNAL, IdempotencyKey};
use stead_registry::kind::ending::TaskDetail;
use stead_registry::kind::workflow::WorkflowProgress;

/// What an erasure has found among the stored effects of actions.
#[derive(Default)]
pub struct EffectsOfActions {
    pub dropped_effects: u64,
    pub dropped_dead_letters: u64,
    /// How many stay although they may have the entity's data.
    kept: usize,
    /// The first of those.
    kept_names: Vec<String>,
}

/// At most `older_kept` of those that stay come before one that goes. Returns how many effects and dead letters went.
pub async fn drop_oldest(
    journal: &Journal,
    node: Option<&RetentionNode>,
    (address, fence): (&Address, Fence),
    older_kept: usize,
    is_kept: impl Fn(&OutboxRow) -> bool,
) -> Result<(u64, u64), CallError> {
    let (mut all, mut dead_letters) = (0, 0);
    loop {
        let mut rows =
            journal.outbox_of(address, LIST_PAGE_MAX + older_kept).await.map_err(unreadable)?;
        rows.retain(|row| !is_kept(row));
        if rows.is_empty() {
            return Ok((all - dead_letters, dead_letters));
        }
        let has_steps = rows.iter().any(|row| row.call.result_to.is_some());
        let compensation = if has_steps { last_compensation(journal, address).await } else { None };
        let ids: Vec<_> = rows.iter().map(|row| row.id).collect();
        let change = ShardChange::EffectDone(ids.clone());
        journal.shard_write(ShardWrite { fence, change }).wait().await.map_err(unconfirmed)?;
        node.iter().for_each(|node| node.entities.cancel_effects(fence, &ids));
        note_erased(journal, node, address, &rows, compensation.as_ref());
        all += ids.len() as u64;
        dead_letters += rows.iter().filter(|row| row.is_dead_letter).count() as u64;
    }
}

/// Drops the effects that actions have made for the entity until `caused_ms`, and those that call it and were made until
/// `called_ms`. They lie in the shards of any node.
pub async fn drop_of_actions(
    journal: &Journal,
    node: Option<&RetentionNode>,
    entity: &Address,
    (caused_ms, called_ms): (u64, u64),
    erasure: &TaskDetail,
) -> Result<EffectsOfActions, CallError> {
    let mut found = EffectsOfActions::default();
    let mut after = None;
    loop {
        let rows = journal
            .effects_about(ACTIONS_JOURNAL, entity, after, LIST_PAGE_MAX)
            .await
            .map_err(unreadable)?;
        let Some(last) = rows.last() else { return Ok(found) };
        after = Some(last.id);
        for row in rows {
            let call = &row.call;
            let is_caused = call.cause.as_deref() == Some(entity) && call.created_ms <= caused_ms;
            let is_target = call.target.as_deref() == Some(entity) && call.created_ms <= called_ms;
            if is_target || is_caused && !is_of_erasing_action(call, erasure) {
                erase(journal, node, &row).await?;
                // The effect that has ordered the erasure is done.
                if *IdempotencyKey::of_effect(row.id) != *erasure.kept_receipt {
                    note_erased(journal, node, entity, std::slice::from_ref(&row), None);
                    found.add_dropped(&row);
                }
            } else if call.called.contains(entity) {
                found.add_kept(&row);
            }
        }
    }
}

impl EffectsOfActions {
    /// A sentence for the erasure's report, if effects stay.
    pub fn beyond_reach(&self) -> Option<String> {
        if self.kept == 0 {
            return None;
        }
        let mut names = self.kept_names.join(", ");
        let unnamed = self.kept - self.kept_names.len();
        if unnamed > 0 {
            names += &format!(" and {unnamed} more");
        }
        Some(format!(
            "actions or HTTP handlers that have called it have stored effects, which stay because they may be for \
             somebody else: {names}; an effect goes once it is delivered, and `stead dead-letters drop ID` removes a \
             dead letter"
        ))
    }

    fn add_dropped(&mut self, row: &OutboxRow) {
        if row.is_dead_letter {
            self.dropped_dead_letters += 1;
        } else {
            self.dropped_effects += 1;
        }
    }

    fn add_kept(&mut self, row: &OutboxRow) {
        self.kept += 1;
        if self.kept_names.len() < ERASURE_EFFECTS_NAMED_MAX {
            let kind = if row.is_dead_letter { "dead letter" } else { "effect" };
            let StoredCall { service, method, .. } = &row.call;
            self.kept_names.push(format!("the {kind} {} for {service}/{method}", row.id));
        }
    }
}

/// Whether the erasing command came through the action that has made this effect.
fn is_of_erasing_action(call: &StoredCall, erasure: &TaskDetail) -> bool {
    !erasure.request_id.is_empty()
        && call.request_id == erasure.request_id
        && call.through.last().is_some_and(|action| erasure.through.contains(action))
}

async fn erase(
    journal: &Journal,
    node: Option<&RetentionNode>,
    row: &OutboxRow,
) -> Result<(), CallError> {
    let shard = row.shard;
    journal.erase_effect(shard, row.id).await.map_err(unreadable)?;
    if let (Some(node), Some(epoch)) = (node, journal.owned_shards().epoch(shard)) {
        node.entities.cancel_effects(Fence { shard, epoch }, &[row.id]);
    }
    Ok(())
}

/// Only the events before the tombstone tell a compensation from a step. Damaged ones must not stop the erasure.
async fn last_compensation(journal: &Journal, workflow: &Address) -> Option<WorkflowStep> {
    let tombstone = journal.newest_events(std::slice::from_ref(workflow)).await.ok()?.pop()??;
    let until = Seq(tombstone.seq.0.saturating_sub(1));
    let progress = Box::pin(WorkflowProgress::read(journal, workflow, Seq::ZERO, until)).await;
    let (steps, _) = progress.ok()?.into_steps_and_acts();
    steps.into_iter().rfind(|step| step.compensation)
}

fn is_signal(node: &RetentionNode, call: &StoredCall) -> bool {
    let live = node.registry.live();
    let target = live.method(&call.service, &call.method);
    target.is_some_and(|(_, method)| workflow_role(&method.descriptor) == WorkflowRole::Signal)
}

fn note_erased(
    journal: &Journal,
    node: Option<&RetentionNode>,
    entity: &Address,
    rows: &[OutboxRow],
    compensation: Option<&WorkflowStep>,
) {
    let mut counts = BTreeMap::new();
    for OutboxRow { call, .. } in rows {
        let is_its_call =
            |step: &WorkflowStep| step.service == call.service && step.method == call.method;
        let work = if call.result_to.is_none() && node.is_some_and(|node| is_signal(node, call)) {
            OwedWork::Signal
        } else if call.result_to.is_none() {
            OwedWork::Effect
        } else if compensation.is_some_and(is_its_call) {
            OwedWork::Compensation
        } else {
            OwedWork::Step
        };
        *counts.entry((work, &call.service, &call.method)).or_insert(0) += 1;
    }
    for ((work, service, method), count) in counts {
        let owner = format!("{} -> {service}/{method}", entity.journal);
        let dropped = DroppedWork { work, reason: DropReason::Erasure, count, owner: &owner };
        note_dropped(journal.metrics(), dropped);
    }
}
