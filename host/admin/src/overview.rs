//! Whether anything is wrong. Only this module decides that: the console and `stead status` show its findings as they are.
//!
//! The node that is asked checks what is in the store, and every node checks itself. A check that fails or takes too long
//! is a finding too. A new kind of finding needs no change in a client: return it from one of the checks, with its
//! sentences, its command and its page.

mod cluster;
mod dropped;
mod failures;
mod finding;
mod groups;
mod node;
mod waiting;
mod work;

use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt as _, join_all};
use stead_proto::admin::v1 as api;
use stead_proto::time;

use crate::Admin;
use crate::limits::{OVERVIEW_CHECK_MAX, OVERVIEW_NODE_CHECK_MAX};
use finding::Finding;
use stead_common::{NodeId, Status, text};

pub(crate) use failures::RecentFailures;

type OverviewCheck<'a> = BoxFuture<'a, Result<Vec<Finding>, Status>>;

impl Admin {
    pub(crate) async fn get_overview(&self) -> Result<api::Overview, Status> {
        let stored = [
            ("dead letters", self.check_dead_letters().boxed()),
            ("workflows", self.check_workflows().boxed()),
            ("consumers and views", self.check_groups().boxed()),
            ("subscriptions", self.check_subscriptions().boxed()),
            ("fail-overs", self.check_fail_over().boxed()),
            ("waiting work", self.check_waiting_work().boxed()),
        ];
        let stored = stored.map(|(part, check)| checked(part, OVERVIEW_CHECK_MAX, check));
        let ask = |node| async move { (node, self.overview_of(node).await) };
        let others = self.other_nodes().into_iter().map(ask);
        let (stored, own, others) =
            tokio::join!(join_all(stored), self.own_findings(), join_all(others));

        let mut findings: Vec<Finding> = stored.into_iter().flatten().collect();
        findings.extend(self.check_pause());
        findings.extend(self.check_canary());
        findings.extend(self.cluster_status().iter().flat_map(cluster::members_and_shards));
        finding::merge(&mut findings, &self.node_id(), own);
        let mut nodes = 1;
        let mut starts = vec![time::timestamp(self.facts.started_at_ms)];
        for (node, response) in others {
            match response {
                Ok(theirs) => {
                    nodes += 1;
                    starts.extend(theirs.dropped_since_time);
                    let found = theirs.findings.into_iter().chain(theirs.waiting);
                    finding::merge(&mut findings, &node.to_string(), found.map(Finding).collect());
                }
                Err(status) => findings.push(cluster::silent(node, &status)),
            }
        }
        let dropped_since_time = starts.into_iter().max_by_key(|at| (at.seconds, at.nanos));
        Ok(api::Overview { dropped_since_time, ..self.overview(findings, nodes) })
    }

    /// The findings of this node alone, for the node that collects the cluster's overview.
    pub(crate) async fn get_overview_of_node(&self) -> Result<api::Overview, Status> {
        Ok(self.overview(self.own_findings().await, 1))
    }

    /// The findings that come from this node's memory, which the store cannot give.
    async fn own_findings(&self) -> Vec<Finding> {
        let (mut findings, secrets) = tokio::join!(
            checked("the node", OVERVIEW_NODE_CHECK_MAX, self.check_node().boxed()),
            checked("secrets", OVERVIEW_NODE_CHECK_MAX, self.check_secrets().boxed()),
        );
        findings.extend(secrets);
        findings.extend(self.check_stalls());
        findings.extend(self.check_limits());
        findings.extend(dropped::findings(&self.metrics));
        findings.extend(self.check_overdue_work());
        findings.extend(self.check_crashed_entities());
        findings.extend(self.check_closes());
        findings.extend(self.check_refills());
        findings.extend(self.check_lost_erasures());
        findings.extend(self.check_erasure_log());
        findings.extend(self.usage.failures.lock().findings());
        findings.extend(self.cluster_status().iter().flat_map(cluster::connections));
        findings
    }

    async fn overview_of(&self, node: NodeId) -> Result<api::Overview, Status> {
        self.answer_of(node, "GetOverview", &()).await
    }

    fn overview(&self, mut findings: Vec<Finding>, nodes: u32) -> api::Overview {
        let waiting = waiting::take(&mut findings);
        findings.sort_by_key(|finding| !finding.is_problem());
        api::Overview {
            needs_operator: findings.iter().any(Finding::is_problem),
            findings: findings.into_iter().map(|finding| finding.0).collect(),
            revision: self.registry.live().revision.0,
            nodes,
            waiting,
            dropped_since_time: Some(time::timestamp(self.facts.started_at_ms)),
        }
    }
}

/// The findings of a check, or one that says why there are none.
async fn checked(part: &str, within: Duration, check: OverviewCheck<'_>) -> Vec<Finding> {
    let reason = match tokio::time::timeout(within, check).await {
        Ok(Ok(findings)) => return findings,
        Ok(Err(status)) => status.message,
        Err(_) => format!("there was no response within {}", text::duration(within)),
    };
    let finding = Finding::problem("unchecked", format!("{part} could not be checked"))
        .subject(part)
        .detail(&reason)
        .advice("check the store and the network, and ask again")
        .command("stead status");
    vec![finding]
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_check_that_fails_or_never_ends_is_a_problem() {
        let failing = ready(Err(Status::unavailable("the store is away"))).boxed();
        for (check, reason) in [(failing, "the store is away"), (pending().boxed(), "within 1 ms")]
        {
            let findings = checked("workflows", Duration::from_millis(1), check).await;
            let [finding] = &findings[..] else { panic!("{findings:?}") };
            assert!(finding.is_problem() && finding.0.detail.ends_with(reason), "{finding:?}");
            assert_eq!(finding.0.summary, "workflows could not be checked");
        }
    }
}
