//! The shards of a store, who owns them, and which nodes may.

use async_trait::async_trait;

use crate::error::StoreError;
use crate::level::NodeLevel;
use crate::owned_shards::ALONE_SHARDS;
use stead_common::{Fence, Shard};

#[async_trait]
pub trait ShardStore {
    /// The number of shards. Rows name their shard, from 0 on.
    fn shards(&self) -> u32 {
        ALONE_SHARDS
    }

    /// The shards among these that have another owner or epoch now.
    async fn fenced(&self, fences: &[Fence]) -> Result<Vec<Shard>, StoreError>;

    /// Shuts the nodes below this level out for good, unless one is a member. Returns the addresses of such members:
    /// the features of the level may be used only if there are none.
    async fn require_level(&self, _level: NodeLevel) -> Result<Vec<String>, StoreError> {
        Ok(Vec::new())
    }
}
