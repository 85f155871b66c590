//! The work that Stead still owes. A healthy host nearly always has some, so the overview lists it apart from the notices.

use stead_proto::admin::v1 as api;

use crate::Admin;
use crate::errors::from_store;
use crate::limits::OVERVIEW_COUNTED_MAX;
use crate::overview::finding::{Finding, FoundCount, WAITING_WORK};
use stead_common::Status;
use stead_journal::{StoreError, WorkflowState};
use stead_registry::{Kind, Service};

impl Admin {
    pub(super) async fn check_waiting_work(&self) -> Result<Vec<Finding>, Status> {
        let mut findings = Vec::new();
        let effects = self.count_effects().await.map_err(from_store)?;
        findings.extend(finding("effects", "effects and steps", effects));
        let timers = self.journal.count_timers(OVERVIEW_COUNTED_MAX).await.map_err(from_store)?;
        let timers = FoundCount::up_to(timers, OVERVIEW_COUNTED_MAX);
        findings.extend(finding("timers", "timers", timers));
        let live = self.registry.live();
        for service in live.services.values() {
            if service.kind != Kind::Workflow {
                continue;
            }
            let open = self.count_open_workflows(service).await.map_err(from_store)?;
            let pieces = format!("open workflows of {}", service.name);
            findings.extend(finding(&format!("workflows/{}", service.name), &pieces, open));
        }
        Ok(findings)
    }

    /// The queues of limits are in each node's memory.
    pub(super) fn check_limits(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for load in self.entities.limiter().loads() {
            let name = &load.limit.name;
            let calls = FoundCount::exact((load.waiting_effects + load.waiting_callers) as usize);
            let pieces = format!("calls behind the limit of {name}");
            findings.extend(finding(&format!("limit/{name}"), &pieces, calls));
        }
        findings
    }

    /// Subtracts the dead letters, because a query that left them out would have to read them all.
    async fn count_effects(&self) -> Result<FoundCount, StoreError> {
        let rows = self.journal.count_outbox(OVERVIEW_COUNTED_MAX).await?;
        let dead_letters = self.journal.count_dead_letters(OVERVIEW_COUNTED_MAX).await?;
        let found = rows.saturating_sub(dead_letters);
        Ok(FoundCount { found, is_minimum: rows >= OVERVIEW_COUNTED_MAX })
    }

    async fn count_open_workflows(&self, service: &Service) -> Result<FoundCount, StoreError> {
        let mut found = 0;
        for state in WorkflowState::OPEN {
            let left = OVERVIEW_COUNTED_MAX.saturating_sub(found);
            found += self.journal.count_workflows(&service.journal, state, left).await?;
        }
        Ok(FoundCount::up_to(found, OVERVIEW_COUNTED_MAX))
    }
}

/// None if nothing waits.
pub fn finding(subject: &str, pieces: &str, count: FoundCount) -> Option<Finding> {
    if count.found == 0 && !count.is_minimum {
        return None;
    }
    let bound = if count.is_minimum { "at least " } else { "" };
    let summary = format!("{pieces}: {bound}{}", count.found);
    Some(Finding::notice(WAITING_WORK, summary).subject(subject).count(count))
}

/// Removes the waiting work from the findings, and returns it.
pub fn take(findings: &mut Vec<Finding>) -> Vec<api::Finding> {
    let taken = findings.extract_if(.., |finding| finding.0.kind == WAITING_WORK);
    let mut waiting: Vec<api::Finding> = taken.map(|finding| finding.0).collect();
    waiting.sort_by(|left, right| left.subject.cmp(&right.subject));
    waiting
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overview::finding::merge;

    #[test]
    fn the_waiting_work_of_all_nodes_adds_up_apart_from_the_notices() {
        let mut all = vec![Finding::notice("canary", "a canary runs")];
        all.extend(finding("timers", "timers", FoundCount::up_to(9, 9)));
        all.extend(finding("effects", "effects", FoundCount::up_to(0, 9)));
        for (node, calls) in [("a", 37), ("b", 41)] {
            let behind = finding("limit/Mail2", "calls of Mail2", FoundCount::exact(calls));
            merge(&mut all, node, Vec::from_iter(behind));
        }
        let told: Vec<String> = take(&mut all).into_iter().map(|work| work.summary).collect();
        assert_eq!(told, ["calls of Mail2: 78", "timers: at least 9"]);
        assert_eq!(all.len(), 1);
    }
}
