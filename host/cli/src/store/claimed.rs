//! A cluster's database without nodes, all of whose shards a command owns.

use crate::failed::Failed;
use crate::store::location::not_opened;
use stead_common::Shard;
use stead_common::config::Secret;
use stead_common::telemetry::Metrics;
use stead_journal::postgres::{self, Claim, PgStore};
use stead_journal::{Fence, Journal, OwnedShards, Store};

pub struct ClaimedCluster {
    pub store: PgStore,
    pub owned_shards: OwnedShards,
    pub cluster_id: [u8; 16],
    claim: Claim,
}

impl ClaimedCluster {
    pub async fn open(url: &Secret, shards: u32) -> Result<Self, Failed> {
        let record = postgres::prepare_unused(url, shards).await.map_err(not_opened)?;
        let owned_shards = OwnedShards::of_member(record.shards);
        let claim = Claim::take(url).await.map_err(not_opened)?;
        for (shard, epoch) in claim.shards() {
            owned_shards.grant(*shard, *epoch);
        }
        let store = PgStore::open(url, owned_shards.clone(), Metrics::default()).await;
        match store {
            Ok(store) => Ok(Self { store, owned_shards, cluster_id: record.cluster_id, claim }),
            Err(error) => {
                // Reports the first error.
                let _ = claim.release().await;
                Err(not_opened(error))
            }
        }
    }

    /// Starts the journal. As any new owner, it first completes the atomic commands that the last nodes have left.
    pub async fn journal(&self) -> Result<Journal, Failed> {
        // The claim has taken all others. A copy would hide their loss.
        let mut shards = (0..self.owned_shards.shards()).map(Shard);
        if let Some(shard) = shards.find(|shard| self.owned_shards.epoch(*shard).is_none()) {
            return Err(Failed::refused(format!(
                "shard {shard} of the database {} is halted, because it lacks acknowledged writes; restore them or accept \
                 the loss first, as docs/operate/runbook.md says under \"A shard is halted\"",
                self.store.name()
            )));
        }
        let journal =
            Journal::start(self.store.clone(), self.owned_shards.clone(), Metrics::default());
        let held = self.owned_shards.held().into_iter();
        let fences: Vec<Fence> = held.map(|(shard, epoch)| Fence { shard, epoch }).collect();
        let ready = journal.apply_pending(&fences).await;
        if ready.map_err(|error| Failed::local(error.to_string()))?.len() < fences.len() {
            return Err(Failed::local(format!(
                "the atomic commands that were under way in the database {} could not be completed; before you try again, \
                 see whether a part of one is lost: `SELECT shard_id, halted FROM shard WHERE halted IS NOT NULL`",
                self.store.name()
            )));
        }
        Ok(journal)
    }

    pub async fn close<T>(self, done: Result<T, Failed>) -> Result<T, Failed> {
        self.store.close().await;
        let released = self.claim.release().await;
        let done = done?;
        match released.map_err(not_opened)? {
            true => Ok(done),
            false => Err(taken(self.store.name())),
        }
    }
}

fn taken(store: &str) -> Failed {
    Failed::refused(format!(
        "a node took shards of the database {store} meanwhile, and may have written to it: the work is not complete; \
         stop every node and start again, a copy with an empty store"
    ))
}
