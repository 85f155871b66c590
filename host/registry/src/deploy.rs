//! Uploads, deploys and rollbacks.
//!
//! A deploy takes these steps:
//!
//! 1. `modules.rs` has the uploaded module validated and compiled in child processes, and asks it to describe itself.
//!    `validate.rs` checks the description, and this file stores the module.
//! 2. `plan.rs` works out the changes, and refuses a revision that would leave existing entities without a module.
//!    `compatibility.rs` compares the new descriptors with the live ones. `verification.rs` folds the stored journals
//!    with the new module; in a cluster, each node folds those of its own shards.
//!    `deploy/stranded.rs` finds the work that loses its target.
//! 3. `deploy/deployer.rs` stores the revision, and replaces the live one (`live.rs`) as a whole. If another node was
//!    faster, it tries again on top of that node's revision.
//! 4. The gateway builds new routes at the next request. An entity in memory finishes its turn and loses its instance,
//!    and its next command replays the journal with the new module.
//! 5. Gossip announces the revision to the other nodes, which load it from the store. If the announcement is lost, they
//!    find the revision when they next read the store. A forwarded command names its revision, so no node runs it with
//!    an older module. A node also follows the store back to an earlier revision, if a fail-over has lost the newest.

mod checks;
mod deployer;
mod endings;
mod handler_options;
mod loaded_revision;
pub mod messages;
mod retries;
mod stranded;
mod topics;

use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot, watch};

use crate::error::DeployError;
use crate::limits::{DEPLOYMENTS_QUEUED_MAX, MODULE_NAME_BYTES_MAX, REVISION_FOLLOWERS_QUEUED_MAX};
use crate::live::Live;
use crate::modules::{LoadedModule, Modules};
use crate::output::OutputLog;
use crate::plan::{DeployPlan, TypeName};
use crate::rule::Allowed;
use stead_common::{Digest, Revision, clock};
use stead_journal::{Journal, ModuleRecord, RevisionRecord};
use stead_wasm::Engine;

use deployer::{Deployer, Follower, QueuedDeploy, RevisionChange};

pub use deployer::DeployRequest;

/// Cheap to clone. One task, the deployer, makes revisions live, one after the other; it ends with
/// the last clone.
#[derive(Clone)]
pub struct Registry {
    live: Arc<ArcSwap<Live>>,
    /// It keeps the channel open if the deployer panics, so that no task that ends with it hides the reason.
    changed: watch::Sender<Revision>,
    deploys: mpsc::Sender<QueuedDeploy>,
    followers: mpsc::Sender<Follower>,
    modules: Modules,
    journal: Journal,
}

/// An uploaded module.
#[derive(Clone, Debug)]
pub struct Upload {
    pub record: ModuleRecord,
    pub sdk: String,
    /// The entity types that are live once the module is deployed.
    pub entity_types: Vec<TypeName>,
    pub already_present: bool,
}

impl Registry {
    /// Loads the newest revision and makes it live. A module that cannot be loaded is left out, so
    /// that the node serves the others; `Live::broken` lists it. If the reason may pass, the module
    /// is tried again.
    pub fn open(engine: Engine, journal: Journal) -> BoxFuture<'static, Result<Self, DeployError>> {
        Box::pin(async move {
            let modules = Modules::new(engine, journal.clone());
            let deployer = Deployer::open(modules.clone(), journal.clone()).await?;
            let (live, changed) = (Arc::clone(&deployer.live), deployer.changed.clone());
            let (deploys, queued) = mpsc::channel(DEPLOYMENTS_QUEUED_MAX);
            let (followers, waiting) = mpsc::channel(REVISION_FOLLOWERS_QUEUED_MAX);
            stead_common::spawn_essential("deployer", deployer.run(queued, waiting));
            Ok(Self { live, changed, deploys, followers, modules, journal })
        })
    }

    /// A module that was uploaded before.
    pub async fn module(&self, digest: Digest) -> Result<Arc<LoadedModule>, DeployError> {
        self.modules.load(digest).await
    }

    pub fn live(&self) -> Arc<Live> {
        self.live.load_full()
    }

    /// The generation of what is live. Unlike [`live`](Self::live) it writes to no memory that threads share.
    pub fn generation(&self) -> u64 {
        self.live.load().generation
    }

    /// What the functions of this node print.
    pub fn output(&self) -> &OutputLog {
        &self.modules.output
    }

    /// Changes whenever [`live`](Self::live) does, from now on: when a revision takes effect, and
    /// when a module that was left out of it could be loaded.
    pub fn watch(&self) -> watch::Receiver<Revision> {
        self.changed.subscribe()
    }

    /// Validates, compiles and stores a module. Idempotent. If the caller goes away before the module
    /// is compiled, the work ends.
    pub async fn upload(&self, name: &str, bytes: Bytes) -> Result<Upload, DeployError> {
        if name.len() > MODULE_NAME_BYTES_MAX {
            return Err(DeployError::invalid(format!(
                "the module's name has {} bytes; the limit is {MODULE_NAME_BYTES_MAX}",
                name.len()
            )));
        }
        if name == ModuleRecord::SCHEMA {
            return Err(DeployError::invalid(format!(
                "the name {name} is the host's; choose another"
            )));
        }
        let hashed = bytes.clone();
        let digest = tokio::task::spawn_blocking(move || Digest::of(&hashed)).await;
        let digest = digest.map_err(|_| DeployError::stopped())?;
        let size = bytes.len() as u64;
        let loaded = self.modules.prepare(digest, name, bytes.clone()).await?;
        let uploaded_at_ms = clock::unix_ms();
        let new = ModuleRecord { digest, name: name.to_owned(), bytes: size, uploaded_at_ms };
        // A write to the store is not abandoned half way.
        let storing = stead_common::spawn(store_module(self.journal.clone(), new, bytes));
        let (record, already_present) =
            storing.await.unwrap_or_else(|_| Err(DeployError::stopped()))?;
        Ok(Upload {
            record,
            sdk: loaded.module.sdk.clone(),
            entity_types: loaded.outline.types.clone(),
            already_present,
        })
    }

    /// As [`upload`](Self::upload), for a store that is only read. The module stays in memory.
    pub async fn upload_unstored(&self, name: &str, bytes: Bytes) -> Result<Digest, DeployError> {
        let (digest, size) = (Digest::of(&bytes), bytes.len() as u64);
        self.modules.prepare(digest, name, bytes.clone()).await?;
        let record = ModuleRecord { digest, name: name.to_owned(), bytes: size, uploaded_at_ms: 0 };
        self.modules.add_unstored(record, bytes);
        Ok(digest)
    }

    /// Makes modules live as a new revision. Once it is queued, a deploy takes place even if its
    /// caller goes away.
    pub async fn deploy(&self, request: DeployRequest) -> Result<DeployPlan, DeployError> {
        self.change(RevisionChange::Deploy(request)).await
    }

    /// Makes the modules of an earlier revision (none: the one before the newest) live again, as a
    /// new revision.
    pub async fn roll_back(
        &self,
        to: Option<Revision>,
        allowed: Allowed,
    ) -> Result<DeployPlan, DeployError> {
        self.change(RevisionChange::RollBack { to, allowed, reason: None }).await
    }

    /// Gives all entities the modules again that they had before the canary.
    pub async fn undo_canary(&self, reason: String) -> Result<DeployPlan, DeployError> {
        let Some(canary) = self.live().canary.clone() else { return Err(DeployError::NoCanary) };
        let to = Some(canary.rollout.from);
        let allowed = Allowed::default();
        self.change(RevisionChange::RollBack { to, allowed, reason: Some(reason) }).await
    }

    /// Gives the modules of a canary to more entities.
    pub async fn next_step(&self, of: Revision) -> Result<DeployPlan, DeployError> {
        self.change(RevisionChange::NextStep { of }).await
    }

    async fn change(&self, change: RevisionChange) -> Result<DeployPlan, DeployError> {
        let (answer, answered) = oneshot::channel();
        let queued = self.deploys.send(QueuedDeploy { change, answer }).await;
        queued.map_err(|_| DeployError::stopped())?;
        answered.await.unwrap_or_else(|_| Err(DeployError::stopped()))
    }

    /// Reads the store, and makes its newest revision live, even if that is older than the live one.
    /// Returns it.
    ///
    /// One read serves all callers that came before it began.
    pub async fn follow(&self) -> Result<Revision, DeployError> {
        let (answer, answered) = oneshot::channel();
        self.followers.send(answer).await.map_err(|_| DeployError::stopped())?;
        answered.await.unwrap_or_else(|_| Err(DeployError::stopped()))
    }

    /// Follows the store unless `wanted` or a newer revision is live. Returns the live one, which
    /// is older than `wanted` only if the store has lost that.
    pub async fn reach(&self, wanted: Revision) -> Result<Revision, DeployError> {
        let live = self.live().revision;
        if live >= wanted {
            return Ok(live);
        }
        self.follow().await
    }

    /// Oldest first.
    pub async fn revisions(&self) -> Result<Vec<RevisionRecord>, DeployError> {
        Ok(self.journal.revisions().await?)
    }
}

/// Returns the record of the module, and whether the store had it already.
async fn store_module(
    journal: Journal,
    new: ModuleRecord,
    bytes: Bytes,
) -> Result<(ModuleRecord, bool), DeployError> {
    let stored = journal.modules().await?;
    if let Some(record) = stored.into_iter().find(|record| record.digest == new.digest) {
        return Ok((record, true));
    }
    journal.put_module(&new, &bytes).await?;
    Ok((new, false))
}

#[cfg(test)]
mod tests;
