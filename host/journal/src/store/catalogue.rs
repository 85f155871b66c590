//! Modules and revisions.

use std::collections::BTreeMap;

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use stead_common::{Address, Digest, Grants, ModuleSettings, Revision, Rollout, Seq};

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

/// Before the stored settings of a canary's modules.
const CANARY: &str = "canary ";

impl RevisionRecord {
    /// A line for each setting of each module.
    pub(crate) fn stored_settings(&self) -> String {
        let canary = self.rollout.iter().map(|rollout| (CANARY, &rollout.grants));
        let mut text = String::new();
        for (prefix, grants) in [("", &self.grants)].into_iter().chain(canary) {
            for (module, granted) in &grants.0 {
                text.extend(granted.settings.texts().map(|it| format!("{prefix}{module} {it}\n")));
            }
        }
        text
    }

    /// None if the text does not come from [`stored_settings`](Self::stored_settings). It may be that of an earlier
    /// revision, with other modules.
    pub(crate) fn with_settings(mut self, text: &str) -> Option<Self> {
        let [mut live, mut canary] = [(); 2].map(|()| BTreeMap::<Digest, ModuleSettings>::new());
        for line in text.lines() {
            let (all, line) = match line.strip_prefix(CANARY) {
                Some(line) => (&mut canary, line),
                None => (&mut live, line),
            };
            let (module, setting) = line.split_once(' ')?;
            all.entry(Digest::parse(module)?).or_default().add(setting).ok()?;
        }
        let give = |grants: &mut Grants, modules: &[Digest], all: BTreeMap<Digest, _>| {
            for (module, settings) in all.into_iter().filter(|(it, _)| modules.contains(it)) {
                grants.0.entry(module).or_default().settings = settings;
            }
        };
        match &mut self.rollout {
            Some(rollout) => give(&mut rollout.grants, &rollout.modules, canary),
            // A node that knows no settings may have taken the last step of a canary.
            None => give(&mut self.grants, &self.modules, canary),
        }
        give(&mut self.grants, &self.modules, live);
        Some(self)
    }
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
