//! Before a node registers, checks whether it can work with the present members. If it could not,
//! it would be given shards that no other node could reach.

use std::collections::HashMap;
use std::net::SocketAddr;

use futures_util::future::join_all;

use crate::ownership::{LeaseTiming, NodeRow};
use crate::ownership_store::OwnershipStore;
use crate::setup::{ClusterSetup, ProbeResult, StartError};
use stead_common::{NodeId, clock};
use stead_journal::NodeLevel;

pub(super) async fn check(
    store: &mut OwnershipStore,
    setup: &ClusterSetup,
    timing: &LeaseTiming,
) -> Result<(), StartError> {
    check_level(store.level_in_use().await?)?;
    check_live_members(store, setup, timing, |row| unlike(&setup.config.version, timing, row))
        .await?;
    let members: Vec<(NodeId, SocketAddr)> = others(store, setup)
        .await?
        .into_iter()
        .filter_map(|row| Some((row.id, row.peer_addr?)))
        .collect();
    let probe = |(node, at): (NodeId, SocketAddr)| {
        let result = setup.messenger.probe(node, at);
        async move { (node, result.await) }
    };
    let rejections = rejections(join_all(members.into_iter().map(probe)).await);
    check_live_members(store, setup, timing, |row| {
        let reason = rejections.get(&row.id)?.clone();
        Some(StartError::Rejected { reason })
    })
    .await
}

/// The database would refuse the registration too, but with an error that looks like an outage.
pub(super) fn check_level(needed: NodeLevel) -> Result<(), StartError> {
    let ours = NodeLevel::OURS;
    if ours < needed { Err(StartError::Level { ours, needed }) } else { Ok(()) }
}

/// Fails if `wrong_with` finds a fault with a member that still renews its lease. Dead members do
/// not matter.
async fn check_live_members(
    store: &mut OwnershipStore,
    setup: &ClusterSetup,
    timing: &LeaseTiming,
    wrong_with: impl Fn(&NodeRow) -> Option<StartError>,
) -> Result<(), StartError> {
    let mut seen = HashMap::new();
    // By then every lease that was not renewed has run out, with `--fast-failover` and without.
    let until = clock::now() + timing.lease.max(LeaseTiming::normal().lease);
    loop {
        let mut is_fine = true;
        for row in others(store, setup).await? {
            let Some(wrong) = wrong_with(&row) else { continue };
            is_fine = false;
            let renewals = (row.incarnation, row.hb);
            if *seen.entry(row.id).or_insert(renewals) != renewals {
                return Err(wrong);
            }
        }
        if is_fine || clock::now() >= until {
            return Ok(());
        }
        tokio::time::sleep(timing.renew_every / 2).await;
    }
}

fn unlike(version: &str, timing: &LeaseTiming, row: &NodeRow) -> Option<StartError> {
    let node = row.id;
    if !work_together(version, &row.version) {
        let (ours, theirs) = (version.to_owned(), row.version.to_string());
        let first = release_between(&ours, &theirs)?;
        return Some(StartError::Version { ours, theirs, node, first });
    }
    let theirs = row.lease.filter(|lease| *lease != timing.lease)?;
    Some(StartError::Lease { ours: timing.lease, theirs, node })
}

/// The members that reject this node, unless another one accepts it: while keys or certificates are
/// replaced, one is enough.
fn rejections(results: Vec<(NodeId, ProbeResult)>) -> HashMap<NodeId, String> {
    let mut rejections = HashMap::new();
    for (node, result) in results {
        match result {
            ProbeResult::Accepted => return HashMap::new(),
            ProbeResult::Rejected(reason) => _ = rejections.insert(node, reason),
            ProbeResult::NoAnswer => {}
        }
    }
    rejections
}

async fn others(
    store: &mut OwnershipStore,
    setup: &ClusterSetup,
) -> Result<Vec<NodeRow>, StartError> {
    let mut nodes = store.poll().await?.nodes;
    nodes.retain(|row| row.id != setup.identity.node && row.state.is_member());
    Ok(nodes)
}

/// Whether two versions have the same major version and neighbouring minor ones. Anything that is
/// not a version passes.
fn work_together(ours: &str, theirs: &str) -> bool {
    let (Some(ours), Some(theirs)) = (minor(ours), minor(theirs)) else { return true };
    ours.0 == theirs.0 && ours.1.abs_diff(theirs.1) <= 1
}

/// The minor version that follows the older of the two.
fn release_between(ours: &str, theirs: &str) -> Option<String> {
    let (major, older) = minor(ours)?.min(minor(theirs)?);
    Some(format!("{major}.{}", older.saturating_add(1)))
}

fn minor(version: &str) -> Option<(u64, u64)> {
    let (major, rest) = version.split_once('.')?;
    let minor = rest.split(['.', '-', '+']).next()?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::observer::tests::row;

    #[test]
    fn neighbouring_minor_versions_work_together() {
        for (ours, theirs, fit) in [
            ("0.1.0", "0.1.0", true),
            ("0.1.9", "0.2.0-rc.1", true),
            ("0.2.0", "0.1.0", true),
            ("0.1.0", "0.3.0", false),
            ("1.0.0", "0.1.0", false),
            ("1.10.0", "1.9.3", true),
            ("1.10.0", "1.1.0", false),
            ("0.1.0", "unknown", true),
        ] {
            assert_eq!(work_together(ours, theirs), fit, "{ours} and {theirs}");
        }
    }

    #[test]
    fn the_release_to_run_first_follows_the_older_version() {
        for (ours, theirs) in [("0.3.0", "0.6.1"), ("0.6.1", "0.3.0")] {
            let member = NodeRow { version: theirs.into(), ..row(NodeId([2; 16]), 1, 1) };
            let told = unlike(ours, &LeaseTiming::normal(), &member).unwrap().to_string();
            assert!(told.ends_with("run 0.4 first"), "{told}");
        }
    }

    #[test]
    fn a_member_with_another_lease_is_named_and_one_that_does_not_say_is_not_judged() {
        let (normal, fast) = (LeaseTiming::normal(), LeaseTiming::fast());
        let silent = row(NodeId([2; 16]), 1, 1);
        let member = NodeRow { lease: Some(normal.lease), ..silent.clone() };
        assert!(unlike("1.0.0", &normal, &member).is_none());
        assert!(unlike("1.0.0", &fast, &silent).is_none());
        let told = unlike("1.0.0", &fast, &member).map(|wrong| wrong.to_string());
        let told = told.unwrap_or_default();
        for part in ["node 02020202", "a lease of 5s", "have 2s", "--fast-failover"] {
            assert!(told.contains(part), "{part:?} is not in {told:?}");
        }
    }

    #[test]
    fn one_member_that_lets_it_in_is_enough() {
        let refused = || ProbeResult::Rejected("no".into());
        let rejections = |greetings: &[ProbeResult]| {
            let nodes = (0..).map(|number| NodeId([number; 16]));
            rejections(nodes.zip(greetings.iter().cloned()).collect()).len()
        };
        assert_eq!(rejections(&[]), 0);
        assert_eq!(rejections(&[ProbeResult::NoAnswer]), 0);
        assert_eq!(rejections(&[refused(), ProbeResult::Accepted]), 0);
        assert_eq!(rejections(&[ProbeResult::NoAnswer, refused(), refused()]), 2);
    }
}
