//! Which ended workflows must not expire yet, because another workflow still needs their result.
//!
//! A parent waits in the memory of its own node, which may be dead for longer than the child's retention. So this asks
//! the store. A parent that only sleeps or waits for a signal holds no child, because it may count on the expiry in order
//! to use the child's id again.

use std::collections::{HashMap, HashSet};

use crate::kind::workflow::children::target_of;
use crate::kind::workflow::rows::detail;
use crate::limits::{LIST_PAGE_MAX, PARENTS_READ_MAX};
use crate::{Kind, Live, Method, descriptor};
use stead_common::{Address, Repeater, Shard, clock};
use stead_journal::{Journal, StoreError, WorkflowFilter, WorkflowState};

/// The workflows that are at a step, by [`Repeater::entity`], and whom they call.
#[derive(Default)]
struct BusyWorkflows {
    calling: HashMap<u64, Address>,
    /// A step of these has failed, so it may be between two attempts.
    failing: HashMap<u64, Address>,
    called: HashSet<Address>,
    is_incomplete: bool,
}

/// `expired` are entities of any kind, each with the time of its newest event.
pub async fn needed_children(
    journal: &Journal,
    live: &Live,
    mut expired: Vec<(Address, u64)>,
) -> Result<HashSet<Address>, StoreError> {
    let mut needed = HashSet::new();
    expired.retain(|(child, _)| has_method(live, child, Method::until_ended));
    if expired.is_empty() {
        return Ok(needed);
    }
    let mut busy = BusyWorkflows::default();
    // In this order, because a failed attempt leaves the outbox with the write that lists its workflow as failing.
    busy.read_calls(journal, live).await?;
    busy.read_failing(journal, live).await?;
    for (child, ended_ms) in expired {
        if busy.is_incomplete
            || busy.called.contains(&child)
            || busy.has_parent_of(journal, live, &child, ended_ms).await?
        {
            needed.insert(child);
        }
    }
    Ok(needed)
}

impl BusyWorkflows {
    async fn read_calls(&mut self, journal: &Journal, live: &Live) -> Result<(), StoreError> {
        let shards: Vec<Shard> = (0..journal.owned_shards().shards()).map(Shard).collect();
        let began_ms = clock::unix_ms();
        let mut after = None;
        let mut count = 0;
        while count < PARENTS_READ_MAX {
            let page = journal.outbox(&shards, after, LIST_PAGE_MAX).await?;
            let Some(last) = page.last() else { return Ok(()) };
            for row in &page {
                if row.call.result_to.is_some() {
                    self.calling.insert(Repeater::entity(&row.source), row.source.clone());
                    self.called.extend(target_of(live, &row.call));
                }
            }
            // Under load, there is always one more effect.
            if page.len() < LIST_PAGE_MAX && last.call.created_ms > began_ms {
                return Ok(());
            }
            after = Some(last.id);
            count += page.len();
        }
        self.is_incomplete = true;
        Ok(())
    }

    async fn read_failing(&mut self, journal: &Journal, live: &Live) -> Result<(), StoreError> {
        use WorkflowState::{Crashed, Paused, Retrying, Stuck};
        for service in live.services.values() {
            if service.kind != Kind::Workflow {
                continue;
            }
            for state in [Paused, Crashed, Retrying, Stuck] {
                let mut filter = WorkflowFilter::new(service.journal.clone(), state, LIST_PAGE_MAX);
                while !self.is_incomplete {
                    let page = journal.workflows(&filter).await?;
                    if page.is_empty() {
                        break;
                    }
                    for (id, row) in page {
                        filter.before = Some((row.started_ms, id.clone()));
                        let address = Address { journal: service.journal.clone(), id };
                        self.failing.insert(Repeater::entity(&address), address);
                    }
                    self.is_incomplete = self.failing.len() >= PARENTS_READ_MAX;
                }
            }
        }
        Ok(())
    }

    /// Whether the run that has started the child is busy, and may call it again.
    async fn has_parent_of(
        &self,
        journal: &Journal,
        live: &Live,
        child: &Address,
        ended_ms: u64,
    ) -> Result<bool, StoreError> {
        let row = journal.workflow(child).await?;
        let work = row.and_then(|row| detail(&row).starter?.work());
        let Some(Repeater::Step { workflow, .. }) = work else { return Ok(false) };
        let mut parent = self.failing.get(&workflow);
        if parent.is_none() && has_method(live, child, awaits_or_cancels) {
            parent = self.calling.get(&workflow);
        }
        let Some(parent) = parent else { return Ok(false) };
        let row = journal.workflow(parent).await?;
        Ok(row.is_some_and(|row| !row.state.has_ended() && row.started_ms <= ended_ms))
    }
}

fn has_method(live: &Live, entity: &Address, is_wanted: fn(&Method) -> bool) -> bool {
    let service = live.by_journal(&entity.journal);
    service.is_some_and(|service| service.methods.values().any(|method| is_wanted(method)))
}

fn awaits_or_cancels(method: &Method) -> bool {
    method.until_ended() && descriptor::is_workflow_query(&method.descriptor)
        || descriptor::is_workflow_cancel(&method.descriptor)
}
