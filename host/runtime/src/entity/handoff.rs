//! What a shard takes with it when it leaves this node, and how its next owner begins.

use std::cmp::Reverse;

use futures_util::future::BoxFuture;

use crate::entity::entities::Entities;
use crate::limits;
use stead_cluster::ShardContents;
use stead_common::test_hooks::{self, AtomicStep};
use stead_common::{Address, Fence, Shard, clock};

impl ShardContents for Entities {
    fn open_shards<'a>(&'a self, fences: &'a [Fence]) -> BoxFuture<'a, Vec<Fence>> {
        Box::pin(async move {
            test_hooks::reached(AtomicStep::Opening).await;
            self.inner.commands.runner.journal.apply_pending(fences).await.unwrap_or_else(|error| {
                tracing::warn!(%error, shards = fences.len(), "shards cannot be opened yet");
                Vec::new()
            })
        })
    }

    /// Empties a shard that was closed: waits until its commands have been answered (for a while),
    /// so that their writes are durable, and drops its instances. Returns the entities that were
    /// used most recently, for the next owner to load.
    fn empty_shard(&self, shard: Shard) -> BoxFuture<'_, Vec<Address>> {
        Box::pin(async move {
            let owned_shards = &self.inner.commands.runner.owned_shards;
            let emptied = owned_shards.emptied(shard);
            let have_commands_ended =
                tokio::time::timeout(limits::HANDOFF_TURNS_MAX, emptied).await.is_ok();
            if !have_commands_ended {
                let inside = owned_shards.inside(shard);
                tracing::warn!(%shard, inside, "commands did not end before their shard left");
            }
            let actors = self.inner.residents.of_shard(shard);
            // Callers may have gone away before their writes were durable.
            let until = clock::now() + limits::HANDOFF_TURNS_MAX;
            for write in actors.iter().filter_map(|actor| actor.pending_write()) {
                // Its own caller learns whether it was stored.
                let _ = tokio::time::timeout_at(until, write.ended()).await;
            }
            // A command that still runs could send a message behind the last one that the listeners get.
            if have_commands_ended {
                self.hubs().hand_over(shard).await;
            }
            let mut hot: Vec<_> = actors.into_iter().filter(|actor| actor.is_hot()).collect();
            hot.sort_by_cached_key(|actor| Reverse(*actor.used_at.lock()));
            let recent =
                hot.iter().take(limits::HANDOFF_WARM_MAX).map(|actor| actor.address.clone());
            let recent = recent.collect();
            self.drop_shard(shard);
            recent
        })
    }

    /// Drops the instances of a shard that left; busy ones after their turn.
    fn drop_shard(&self, shard: Shard) {
        self.hubs().drop_shard(shard);
        self.inner.residents.passivate_all(self.inner.residents.of_shard(shard));
    }

    /// Loads entities of this node's shards for which no command waits yet. Returns when all are
    /// loaded or cannot be; they go on loading if the future is dropped.
    fn warm(&self, addresses: Vec<Address>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let runner = &self.inner.commands.runner;
            let owned_shards = &runner.owned_shards;
            let mut loads = Vec::new();
            for address in addresses.into_iter().take(limits::HANDOFF_WARM_MAX) {
                if owned_shards.epoch(owned_shards.shard_of(&address)).is_some()
                    && let Some(guard) = self.inner.residents.actor(&address).load()
                {
                    loads.push(stead_common::spawn(runner.clone().warm(guard)));
                }
            }
            for load in loads {
                // An error means that the node stops.
                let _ = load.await;
            }
        })
    }
}
