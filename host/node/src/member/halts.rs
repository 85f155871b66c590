//! Watches for lost writes, and resumes the halted shards whose loss an operator has accepted.
//!
//! New events will take the offsets of the lost ones, so the readers of the feed and the views must learn of the loss
//! first. That waits for the operator, who may still bring the events back, and then needs the views as they are.

use crate::limits::HALTS_CHECKED_EVERY;
use crate::member::fail_overs::FailOverWatch;
use stead_admin::Admin;
use stead_cluster::Cluster;
use stead_common::Revision;
use stead_journal::StoreError;
use stead_runtime::feed;
use stead_runtime::reader::GroupStores;
use stead_runtime::view;

pub async fn follow(cluster: Cluster, admin: Admin) {
    let stores = admin.consumers.views().stores();
    let mut known_halts = 0;
    let mut fail_overs = FailOverWatch::new(stores.journal.clone());
    let mut owes_check = false;
    let view = cluster.view();
    loop {
        tokio::time::sleep(HALTS_CHECKED_EVERY).await;
        let halts = view.borrow().shards.iter().filter(|row| row.is_halted).count();
        owes_check |= halts > known_halts;
        known_halts = halts;
        // A store without a revision stays empty, so that it can be copied into.
        if admin.registry.live().revision != Revision::default() {
            owes_check |= fail_overs.check().await;
        }
        // The lost writes may include erasures, which the operator must know before accepting the loss.
        if owes_check {
            match admin.retention.check_erasures(&admin.facts.data_dir).await {
                Ok(()) => owes_check = false,
                Err(status) => {
                    tracing::warn!(reason = status.message, "cannot look for lost erasures yet");
                }
            }
        }
        if halts > 0
            && let Err(error) = resume_accepted(stores).await
        {
            tracing::warn!(
                %error,
                "no halted shard can resume until the store and the query database answer; trying again"
            );
        }
    }
}

/// Several nodes may do this at once.
async fn resume_accepted(stores: &GroupStores) -> Result<(), StoreError> {
    let accepted = stores.journal.accepted_losses().await?;
    if accepted.is_empty() {
        return Ok(());
    }
    feed::end_feed_era(&stores.journal).await?;
    view::mark_tables_ahead(stores).await?;
    for fence in accepted {
        stores.journal.end_halt(fence).await?;
        tracing::info!(shard = %fence.shard, "a halted shard resumes");
    }
    Ok(())
}
