//! Renews this node's lease. Guests never run on its thread, so a busy node is not taken for a dead
//! one.

use std::sync::Arc;

use tokio::sync::mpsc;

use crate::join_check;
use crate::ownership::lease::{self, RenewalRefusal};
use crate::ownership::{NodeRow, NodeState, Renewal};
use crate::ownership_store::OwnershipStore;
use crate::store_watch::watch;
use crate::this_node::{Core, ThisNode};
use stead_common::{NodeId, clock};
use stead_journal::StoreError;
use stead_journal::postgres::LEASE_CONNECTION;

/// Starts the thread, which watches the store as well.
pub(super) fn start(
    this: Arc<ThisNode>,
    suspicions: mpsc::Receiver<NodeId>,
) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let run = move || {
        runtime.block_on(async {
            let stop = this.stop.clone();
            let work = stead_common::essential("lease", async move {
                tokio::join!(renew(&this), watch(&this, suspicions));
            });
            tokio::select! {
                () = stop.cancelled() => {}
                _ = work => {}
            }
        });
    };
    std::thread::Builder::new().name("stead-lease".into()).spawn(run).map(drop)
}

/// Returns when this process can no longer be a member.
async fn renew(this: &Arc<ThisNode>) {
    let timing = this.timing;
    let mut store =
        OwnershipStore::new(this.database.clone(), LEASE_CONNECTION, timing.statement_max());
    let mut was_failing = false;
    // A copy of the database tells by this connection that the original is in use.
    this.renew_now.notify_one();
    loop {
        let (incarnation, at) = {
            let core = this.core.lock();
            (core.lease.incarnation(), core.lease.renew_at(&timing))
        };
        tokio::select! {
            () = tokio::time::sleep(at.since(clock::boot_time())) => {}
            () = this.renew_now.notified() => {}
        }
        let serving = this.serving.borrow().clone();
        let sent = clock::boot_time();
        let answer = store.renew(&this.identity, incarnation, &serving).await;
        let renewal = match &answer {
            Ok(Some(_)) => Renewal::Renewed,
            Ok(None) => Renewal::Refused,
            Err(_) => Renewal::Unknown,
        };
        {
            let mut core = this.core.lock();
            let Core { lease, observer, .. } = &mut *core;
            lease.renewed(sent, renewal);
            if renewal != Renewal::Renewed {
                observer.troubled(clock::boot_time(), lease, &timing);
            } else {
                this.owned_shards.extend_lease(lease.trusted_until(&timing));
            }
        }
        match answer {
            Ok(Some(_)) => {
                if was_failing {
                    tracing::info!("the lease is renewed again");
                }
                was_failing = false;
            }
            Ok(None) => {
                if !begin_again(this, &mut store).await {
                    return;
                }
            }
            Err(error) => {
                if !was_failing {
                    tracing::warn!(%error, "the lease cannot be renewed; until it is, this node declares nobody dead");
                }
                was_failing = true;
            }
        }
    }
}

/// Registers again after the store has refused a renewal. Returns whether the node can stay a
/// member.
async fn begin_again(this: &Arc<ThisNode>, store: &mut OwnershipStore) -> bool {
    let me = this.me();
    this.give_up();
    tracing::warn!(node = %me, "the store refused to renew the lease: all shards are given up");
    loop {
        match register_again(this, store).await {
            Ok(stays) => return stays,
            Err(error) => tracing::warn!(%error, "cannot register again yet"),
        }
    }
}

async fn register_again(
    this: &Arc<ThisNode>,
    store: &mut OwnershipStore,
) -> Result<bool, StoreError> {
    let me = this.me();
    let row = store.node(me).await?;
    match lease::refusal(this.identity.process, row.as_ref()) {
        RenewalRefusal::Duplicate => {
            this.fail(format!(
                "another process has started as node {me}, or a fail-over or a restore has taken the database back to \
                 before this one's start; if another data directory is a copy of this one, remove `node-id` from the copy"
            ));
            Ok(false)
        }
        RenewalRefusal::Fenced => {
            if let Err(refusal) = join_check::check_level(store.level_in_use().await?) {
                this.fail(refusal.to_string());
                return Ok(false);
            }
            let drains = |row: &NodeRow| row.id == me && row.state == NodeState::Draining;
            let was_draining = this.view.borrow().nodes.iter().any(drains);
            let state = if was_draining { NodeState::Draining } else { NodeState::Active };
            let serving = this.serving.borrow().clone();
            let sent = clock::boot_time();
            let registration = store.register(&this.identity, &this.info, state, &serving).await?;
            this.registered(&registration, sent);
            this.poll_now.notify_one();
            Ok(true)
        }
    }
}
