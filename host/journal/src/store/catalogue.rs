//! Modules and revisions.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use stead_common::{Address, Digest, Grants, Revision, Rollout, Seq};

/// A WebAssembly module that was uploaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModuleRecord {
    pub digest: Digest,
    pub name: String,
    pub bytes: u64,
    pub uploaded_at_ms: u64,
}

impl ModuleRecord {
    /// The name of a record that has no module, but the .proto types of one that was replaced.
    pub const SCHEMA: &str = "stead:schema";

    pub fn is_schema(&self) -> bool {
        self.name == Self::SCHEMA
    }
}

/// A revision: which modules are live. The newest one is in force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevisionRecord {
    pub revision: Revision,
    pub modules: Vec<Digest>,
    pub created_at_ms: u64,
    /// For people: `deploy cart.wasm`, `roll back to 3`.
    pub note: String,
    pub grants: Grants,
    /// If only a share of the entities has other modules than these.
    pub rollout: Option<Rollout>,
}

#[async_trait]
pub trait CatalogueStore {
    /// Stores a module. Idempotent.
    async fn put_module(&self, record: &ModuleRecord, bytes: &Bytes) -> Result<(), StoreError>;

    async fn module(&self, digest: &Digest) -> Result<Option<(ModuleRecord, Bytes)>, StoreError>;

    async fn modules(&self) -> Result<Vec<ModuleRecord>, StoreError>;

    /// Adds a revision. `record.revision` MUST be the newest plus one, else
    /// [`StoreError::Conflict`].
    async fn put_revision(&self, record: &RevisionRecord) -> Result<(), StoreError>;

    /// All revisions, oldest first.
    async fn revisions(&self) -> Result<Vec<RevisionRecord>, StoreError>;

    /// The newest revision; none before the first deploy.
    async fn newest_revision(&self) -> Result<Option<RevisionRecord>, StoreError>;
}

/// The error for a revision that is not the newest plus one.
pub(crate) fn revision_conflict(revision: Revision) -> StoreError {
    let address = Box::new(Address::new("revision", revision.to_string()));
    StoreError::Conflict { address, expected: Seq(revision.0.saturating_sub(1)) }
}
