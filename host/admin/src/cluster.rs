//! The state of the cluster, and requests that other nodes answer.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use bytes::Bytes;
use futures_util::future::join_all;
use prost::Message;
use stead_proto::admin::v1 as api;
use stead_proto::time;

use crate::limits;
use crate::{Admin, Membership};
use stead_cluster::ownership::NodeState;
use stead_cluster::{ClusterStatus, Liveness, MemberStatus};
use stead_common::{Address, Code, NodeId, Status, clock};
use stead_registry::verification::nodes::FoldingNodes as _;

impl Admin {
    fn membership(&self) -> Result<&Membership, Status> {
        self.membership.as_deref().ok_or_else(|| {
            Status::failed_precondition(
                "this node runs alone; to form a cluster, start nodes with the same \
                 --store postgres://..",
            )
        })
    }

    pub(crate) async fn get_cluster(&self) -> Result<api::Cluster, Status> {
        let membership = self.membership()?;
        let status = membership.cluster.status();
        let paused = self.journal.pause().reason();
        Ok(describe(&membership.cluster_id, &status, paused.as_deref()))
    }

    pub(crate) async fn drain_node(
        &self,
        request: api::DrainNodeRequest,
    ) -> Result<api::DrainNodeResponse, Status> {
        let membership = self.membership()?;
        membership.cluster.refresh().await;
        let status = membership.cluster.status();
        let member = find(&status.members, &request.node)?;
        match membership.cluster.set_draining(member.row.id, !request.cancel).await {
            Ok(true) => {
                membership.cluster.refresh().await;
                let (node_id, shards) = (member.row.id.to_string(), member.shards as u32);
                Ok(api::DrainNodeResponse { node_id, shards })
            }
            Ok(false) => Err(Status::failed_precondition(format!(
                "node {} is {}, so it has no shards to move and takes none until it starts again",
                member.row.id,
                member.row.state.name()
            ))),
            Err(error) => Err(Status::unavailable(format!(
                "the drain could not be stored; a retry is safe: {error}"
            ))),
        }
    }

    /// Why `/ready` fails while the node is being drained: load balancers then use other nodes. One whose
    /// shards no node can take stays ready, or they would have none left.
    pub fn giving_away(&self) -> Option<String> {
        let status = self.membership.as_deref()?.cluster.status();
        let me = status.members.iter().find(|member| member.row.id == status.me)?;
        let has_taker = status.members.iter().any(|member| member.row.state == NodeState::Active);
        (me.row.state == NodeState::Draining && (has_taker || me.shards == 0))
            .then(|| format!("draining: the node owns {} shards", me.shards))
    }

    /// The answer of the entity's owner; none if that is this node, or unknown.
    pub(crate) async fn answer_of_owner(
        &self,
        address: &Address,
        method: &str,
        payload: Bytes,
    ) -> Option<Result<Bytes, Status>> {
        let membership = self.membership.as_deref()?;
        let owner = membership.owner(address)?;
        let at = membership.cluster.routes().address(owner)?;
        let deadline = clock::now() + limits::PEER_ADMIN_MAX;
        Some(membership.peers.admin(owner, at, method, payload, deadline).await)
    }

    /// Empty on a node that runs alone.
    pub(crate) fn node_id(&self) -> String {
        self.membership.as_ref().map(|it| it.cluster.node().to_string()).unwrap_or_default()
    }

    /// The other members of the cluster.
    pub(crate) fn other_nodes(&self) -> Vec<NodeId> {
        let Some(membership) = self.membership.as_deref() else { return Vec::new() };
        let me = membership.cluster.node();
        let members = membership.cluster.status().members.into_iter();
        let others = members.filter(|member| member.row.state.is_member() && member.row.id != me);
        others.map(|member| member.row.id).collect()
    }

    /// Asks another node, and returns its answer.
    pub(crate) async fn answer_of<A: Message + Default>(
        &self,
        node: NodeId,
        method: &str,
        request: &impl Message,
    ) -> Result<A, Status> {
        let membership = self.membership()?;
        let Some(address) = membership.cluster.routes().address(node) else {
            return Err(Status::unavailable("its address is not known yet"));
        };
        let deadline = clock::now() + limits::PEER_ADMIN_MAX;
        let payload = request.encode_to_vec().into();
        let answer = membership.peers.admin(node, address, method, payload, deadline).await?;
        A::decode(answer).map_err(|error| Status::internal(error.to_string()))
    }

    /// The answers of all other nodes.
    pub(crate) async fn answers_of_others<A: Message + Default>(
        &self,
        method: &str,
        request: &impl Message,
    ) -> Vec<(NodeId, Result<A, Status>)> {
        let ask = |node| async move { (node, self.answer_of(node, method, request).await) };
        join_all(self.other_nodes().into_iter().map(ask)).await
    }

    /// Each node resets the shards that it reads. A shard may be moving between nodes, so the missing
    /// ones are asked for again.
    pub(crate) async fn reset_consumer_of_all(
        &self,
        mut request: api::ResetConsumerRequest,
    ) -> Result<api::ResetConsumerResponse, Status> {
        let count = self.journal.feeds();
        #[expect(deprecated)]
        request.shards.append(&mut request.partitions);
        request.shards.sort_unstable();
        request.shards.dedup();
        if let Some(unknown) = request.shards.last().filter(|last| **last >= count) {
            return Err(Status::invalid_argument(format!(
                "shards: shard {unknown} has no feed; those that have are 0 to {}",
                count - 1
            )));
        }
        let mut wanted: BTreeSet<u32> = match request.shards.is_empty() {
            true => (0..count).collect(),
            false => request.shards.iter().copied().collect(),
        };
        let mut reset = crate::functions::shards_reset(wanted.iter().copied().collect(), 0);
        if request.shards.is_empty() && request.to() == api::reset_consumer_request::To::Beginning {
            crate::functions::refuse_subscription(&request.group)?;
            reset.dropped_events = self.consumers.give_up_stranded(&request.group).await?;
        }
        let mut problem = "no node reads them".to_owned();
        for attempt in 0..limits::CONSUMER_RESET_TRIES {
            if attempt > 0 {
                tokio::time::sleep(limits::CONSUMER_RESET_AGAIN_AFTER).await;
            }
            let (own, others) = tokio::join!(
                self.reset_consumer(request.clone()),
                self.answers_of_others::<api::ResetConsumerResponse>("ResetConsumer", &request)
            );
            let own = match own {
                Err(status) if status.code != Code::Unavailable => return Err(status),
                own => own.map_err(|status| status.message),
            };
            let others = others.into_iter().map(|(node, answer)| {
                answer.map_err(|status| format!("node {node}: {}", status.message))
            });
            for answer in others.chain([own]) {
                match answer {
                    Ok(answer) => {
                        wanted.retain(|shard| !answer.shards.contains(shard));
                        reset.dropped_events += answer.dropped_events;
                    }
                    Err(reason) => problem = reason,
                }
            }
            if wanted.is_empty() {
                return Ok(reset);
            }
            request.shards = wanted.iter().copied().collect();
        }
        Err(Status::unavailable(format!(
            "{} of {count} shards could not be reset; a retry is safe: {problem}",
            wanted.len()
        )))
    }

    /// The services of this node, each with its newest crash on any node.
    pub(crate) async fn list_services_of_all(&self) -> Result<api::ListServicesResponse, Status> {
        let others = self.answers_of_others::<api::ListServicesResponse>("ListServices", &());
        let (own, others) = tokio::join!(self.list_services(), others);
        let mut all = own?;
        for (node, answer) in others {
            match answer {
                Ok(theirs) => newest_crashes(&mut all.services, theirs.services),
                Err(status) => tracing::warn!(?node, %status, "a node did not list its crashes"),
            }
        }
        Ok(all)
    }
}

fn newest_crashes(services: &mut [api::Service], others: Vec<api::Service>) {
    let at = |crash: &api::Crash| crash.time.map(|time| (time.seconds, time.nanos));
    for other in others {
        let Some(theirs) = other.last_crash else { continue };
        let Some(service) = services.iter_mut().find(|service| service.name == other.name) else {
            continue;
        };
        if service.last_crash.as_ref().is_none_or(|ours| at(ours) < at(&theirs)) {
            service.last_crash = Some(theirs);
        }
    }
}

/// Finds a node by its id, the first digits of it, or its address.
fn find<'a>(members: &'a [MemberStatus], name: &str) -> Result<&'a MemberStatus, Status> {
    if name.is_empty() {
        return Err(Status::invalid_argument("node must not be empty"));
    }
    let plain = name.replace('-', "").to_ascii_lowercase();
    let is_named = |member: &&MemberStatus| {
        let digits = member.row.id.to_string().replace('-', "");
        member.row.peer_addr.is_some_and(|address| address.to_string() == name)
            || (!plain.is_empty() && digits.starts_with(&plain))
    };
    let mut found: Vec<_> = members.iter().filter(is_named).collect();
    let is_address = name.parse::<SocketAddr>().is_ok();
    // A dead node stays listed with the address that its replacement has now.
    if is_address && found.iter().any(|member| member.row.state.is_member()) {
        found.retain(|member| member.row.state.is_member());
    }
    let ids =
        || found.iter().map(|member| member.row.id.to_string()).collect::<Vec<_>>().join(", ");
    match found[..] {
        [member] => Ok(member),
        [_, _, ..] if is_address => Err(Status::invalid_argument(format!(
            "several nodes have the address {name}; give one of their ids: {}",
            ids()
        ))),
        [_, _, ..] => Err(Status::invalid_argument(format!(
            "several nodes have an id that starts with {name:?}; give more digits: {}",
            ids()
        ))),
        [] => Err(Status::not_found(format!(
            "the cluster has no node {name:?}; `stead cluster status` lists them"
        ))),
    }
}

fn describe(cluster_id: &str, status: &ClusterStatus, paused: Option<&str>) -> api::Cluster {
    let owned: usize = status.members.iter().map(|member| member.shards).sum();
    api::Cluster {
        cluster_id: cluster_id.into(),
        node_id: status.me.to_string(),
        revision: status.revision.0,
        shards: Some(api::cluster::Shards {
            total: status.shards as u32,
            owned: owned as u32,
            free: status.shards_free as u32,
            halted: status.shards_halted as u32,
            moving: status.shards_moving as u32,
        }),
        lease_remaining: Some(time::duration(status.lease_remaining)),
        read_ago: Some(time::duration(status.read_ago)),
        store_silent: status.is_stale,
        members: status.members.iter().map(member).collect(),
        disagreements: status.disagreements.clone(),
        paused: paused.unwrap_or_default().into(),
    }
}

fn member(member: &MemberStatus) -> api::Member {
    let row = &member.row;
    let gossip = match member.liveness {
        None => "",
        Some(Liveness::Alive) => "alive",
        Some(Liveness::Suspected) => "suspected",
        Some(Liveness::Down) => "down",
    };
    api::Member {
        node_id: row.id.to_string(),
        address: row.peer_addr.map(|address| address.to_string()).unwrap_or_default(),
        zone: row.zone.to_string(),
        capacity: row.capacity,
        version: row.version.to_string(),
        state: row.state.name().into(),
        gossip: gossip.into(),
        incarnation: row.incarnation.0,
        shards: member.shards as u32,
        lease_age: Some(time::duration(member.lease_age)),
        revision: row.revision.0,
        broken: row.broken.as_deref().unwrap_or_default().into(),
        start_time: Some(time::timestamp(row.started_at_ms)),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use stead_cluster::ownership::{NodeRow, Process};
    use stead_common::{Code, Incarnation, Revision};

    fn node(first: u8) -> MemberStatus {
        let mut id = [7; 16];
        id[0] = first;
        let row = NodeRow {
            id: NodeId(id),
            hb: 0,
            process: Process(id),
            state: NodeState::Active,
            incarnation: Incarnation(1),
            peer_addr: Some(std::net::SocketAddr::from(([10, 0, 0, first], 7834))),
            zone: "".into(),
            capacity: 100,
            version: "0.1.0".into(),
            revision: Revision(1),
            broken: None,
            started_at_ms: 0,
            lease: None,
        };
        MemberStatus { row, liveness: None, lease_age: Duration::ZERO, shards: 3 }
    }

    #[test]
    fn a_node_is_found_by_the_start_of_its_id_or_its_address() {
        let members = [node(0x12), node(0x13)];
        for name in ["12", "12070707", "10.0.0.18:7834", &members[0].row.id.to_string()] {
            assert_eq!(find(&members, name).unwrap().row.id, members[0].row.id, "{name}");
        }
        let code = |name| find(&members, name).unwrap_err().code;
        assert_eq!(code("1"), Code::InvalidArgument);
        assert_eq!(code(""), Code::InvalidArgument);
        assert_eq!(code("-"), Code::NotFound);
        assert_eq!(code("99"), Code::NotFound);
    }

    #[test]
    fn an_address_means_the_running_node_that_has_it() {
        let mut members = [node(0x12), node(0x13)];
        members[0].row.peer_addr = members[1].row.peer_addr;
        let refusal = find(&members, "10.0.0.19:7834").unwrap_err().message;
        assert!(refusal.contains("have the address") && refusal.contains("12070707"), "{refusal}");
        members[0].row.state = NodeState::Fenced;
        assert_eq!(find(&members, "10.0.0.19:7834").unwrap().row.id, members[1].row.id);
    }
}
