//! Findings about the members and the shards of a cluster.

use std::time::Duration;

use stead_proto::admin::v1::finding::Severity;
use stead_proto::time;

use crate::Admin;
use crate::errors::from_store;
use crate::limits::{FAIL_OVER_TOLD_FOR, MISSING_NODE_PROBLEM_FOR};
use crate::overview::finding::{Finding, FoundCount};
use stead_cluster::ownership::NodeState;
use stead_cluster::{ClusterStatus, MemberStatus};
use stead_common::{NodeId, Status, clock};
use stead_registry::timeline_record::TimelineRecord;

impl Admin {
    /// None on a node that runs alone.
    pub(super) fn cluster_status(&self) -> Option<ClusterStatus> {
        self.membership.as_ref().map(|membership| membership.cluster.status())
    }

    /// Only a notice, because a synchronous standby loses nothing.
    pub(super) async fn check_fail_over(&self) -> Result<Vec<Finding>, Status> {
        let record = TimelineRecord::read(&self.journal).await.map_err(from_store)?;
        let Some(at_ms) = record.failed_over_ms else { return Ok(Vec::new()) };
        let age = Duration::from_millis(clock::unix_ms().saturating_sub(at_ms));
        if age > FAIL_OVER_TOLD_FOR {
            return Ok(Vec::new());
        }
        let noticed = time::timestamp(at_ms);
        let finding = Finding::notice("fail_over", "the database has failed over or was restored")
            .detail(&format!("a node noticed that at {noticed}; this notice expires by itself"))
            .advice("unless a synchronous standby took over, look for lost writes as the runbook describes");
        Ok(vec![finding])
    }
}

/// Findings about members and shards. They come from the store, so every node has the same.
pub fn members_and_shards(status: &ClusterStatus) -> Vec<Finding> {
    let mut findings = Vec::new();
    if status.shards_halted > 0 {
        let count = FoundCount::exact(status.shards_halted);
        let finding =
            Finding::problem("halted_shards", count.of("shard is halted", "shards are halted"))
                .count(count)
                .detail("the database lacks acknowledged events, as after the promotion of an asynchronous standby")
                .advice("accept the loss, or return to the old primary and lose all writes since the promotion; the runbook has the steps");
        findings.push(finding);
    }
    if status.shards_free > 0 {
        let count = FoundCount::exact(status.shards_free);
        let summary = count.of("shard has no owner", "shards have no owner");
        let finding = Finding::problem("unowned_shards", summary).count(count).advice(
            "if that lasts over 10 s, check the database, and that some node is active and can load the revision",
        );
        findings.push(finding);
    }
    findings.extend(status.members.iter().filter_map(|member| of_member(member, &status.members)));
    findings.into_iter().map(shown).collect()
}

/// Findings about this node's connections to the store and to the other nodes.
pub fn connections(status: &ClusterStatus) -> Vec<Finding> {
    let mut findings = Vec::new();
    if status.is_stale {
        let finding = Finding::problem("unreachable_store", "a node cannot read the store")
            .detail(&format!("it last did {} s ago", status.read_ago.as_secs()))
            .advice("repair the database or the network, and leave the nodes running");
        findings.push(shown(finding));
    }
    // The sentence about halted shards is among them.
    if let Some(sentence) = status.disagreements.iter().find(|told| told.starts_with("node ")) {
        let finding = Finding::problem("gossip_disagrees", "gossip and the store disagree")
            .detail(sentence)
            .advice("check UDP in both directions, STEAD_ADVERTISE and the cluster key");
        findings.push(shown(finding));
    }
    findings
}

pub fn silent(node: NodeId, status: &Status) -> Finding {
    let summary = format!("node {node} does not respond, so it could not be checked");
    let finding = Finding::problem("silent_node", summary)
        .subject(&node.to_string())
        .detail(&status.message)
        .advice("check its process, and the network to its peer port");
    shown(finding)
}

fn of_member(member: &MemberStatus, all: &[MemberStatus]) -> Option<Finding> {
    let node = member.row.id;
    let is_replaced = all
        .iter()
        .any(|other| other.row.state.is_member() && other.row.peer_addr == member.row.peer_addr);
    let finding = match member.row.state {
        NodeState::Fenced if !is_replaced => {
            let is_fresh = member.lease_age <= MISSING_NODE_PROBLEM_FOR;
            let severity = if is_fresh { Severity::Problem } else { Severity::Notice };
            Finding::new(severity, "missing_node", format!("node {node} is missing"))
                .detail("it did not renew its lease, so the others have declared it dead")
                .advice("start it again, unless another node has replaced it; it is forgotten after a day")
        }
        NodeState::Draining => Finding::notice("draining_node", format!("node {node} is draining"))
            .advice("stop it once it owns no shards, or cancel the drain"),
        NodeState::Active | NodeState::Fenced | NodeState::Gone => return None,
    };
    Some(finding.subject(&node.to_string()))
}

fn shown(finding: Finding) -> Finding {
    finding.command("stead cluster status").page("cluster")
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::time::Duration;

    use super::*;
    use stead_cluster::ownership::{NodeRow, Process};
    use stead_common::{Incarnation, Revision};

    fn node(number: u8) -> MemberStatus {
        let row = NodeRow {
            id: NodeId([number; 16]),
            hb: 0,
            process: Process([number; 16]),
            state: NodeState::Active,
            incarnation: Incarnation(1),
            peer_addr: Some(SocketAddr::from(([10, 0, 0, number], 7834))),
            zone: "".into(),
            capacity: 100,
            version: "".into(),
            revision: Revision(1),
            broken: None,
            started_at_ms: 0,
            lease: None,
        };
        MemberStatus { row, liveness: None, lease_age: Duration::ZERO, shards: 0 }
    }

    #[test]
    fn a_dead_node_is_a_problem_until_it_is_replaced_or_long_gone() {
        let mut members = [node(1), node(2)];
        let judged = |members: &[MemberStatus]| {
            of_member(&members[0], members).map(|finding| finding.is_problem())
        };
        assert_eq!(judged(&members), None);
        members[0].row.state = NodeState::Fenced;
        assert_eq!(judged(&members), Some(true));
        members[0].lease_age = MISSING_NODE_PROBLEM_FOR * 2;
        assert_eq!(judged(&members), Some(false));
        members[1].row.peer_addr = members[0].row.peer_addr;
        assert_eq!(judged(&members), None);
    }
}
