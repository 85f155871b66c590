//! Ends the state of entities: expires, purges, trims and erases them.
//!
//! All of it is driven by tasks in the store, which the owner of each shard takes when they are due.
//! A task is only a reminder: each step looks at the entity again, and can be repeated. Events are
//! first marked as forgotten, under the shard's fence, and only then deleted.
//!
//! Tasks of one kind share their statements. `gate.rs` asks who still needs the events. `purge.rs` then deletes them in
//! small transactions, and `trim.rs` stores a state in their place. An erasure (`erase.rs`) does not wait for
//! consumers. While tasks are overdue, `entity/endings/pace.rs` slows down the commands that cause more of them.

mod beyond_reach;
pub mod log;
mod log_file;

mod outcome;
pub mod outdated_log;
mod readers;
mod record;

mod effects;
mod gate;
mod messages;
mod unread;

mod expire;
mod late_forks;
mod purge;
mod trim;

mod erase;
pub mod reapply;

mod log_follower;
pub mod lost_erasures;

mod fast_clock;
mod survey;
mod work;

#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::driver::{DrivenWork, WorkKind};
use crate::entity::Entities;
use crate::groups::Consumers;
use crate::replicated::Replicated;
use crate::request::CallError;
use crate::retention::beyond_reach::ReachWarnings;
use crate::retention::lost_erasures::LostErasures;
use crate::retention::outcome::RetentionNode;
use stead_common::{Address, Status};
use stead_journal::Journal;
use stead_registry::Registry;

pub use erase::Erased;
pub use expire::expiry_of;
pub use log_file::ErasureFile;

/// Cheap to clone.
#[derive(Clone)]
pub struct Retention {
    node: Arc<RetentionNode>,
    lost_erasures: Arc<Mutex<Option<LostErasures>>>,
    _loops: Arc<[DrivenWork]>,
}

impl Retention {
    pub fn start(
        registry: Registry,
        journal: Journal,
        entities: Entities,
        consumers: Consumers,
        replicated: Replicated,
        log_file: ErasureFile,
        lost_erasures: Option<LostErasures>,
    ) -> Self {
        let node = RetentionNode {
            registry,
            journal,
            entities,
            consumers,
            replicated,
            log_file,
            reach_warnings: ReachWarnings::default(),
        };
        let node = Arc::new(node);
        let (driver, clearance) =
            (node.entities.driver(), node.entities.endings().clearance.subscribe());
        driver.watch(WorkKind::Retention, &node);
        let loops = [
            driver.drive(work::DueTasks { node: node.clone(), clearance }),
            driver.drive(work::BegunErasures(node.clone())),
            driver.drive(survey::RetentionSurvey::new(node.clone())),
            driver.drive(log_follower::ErasureFollower(node.clone())),
        ];
        Self { node, lost_erasures: Arc::new(Mutex::new(lost_erasures)), _loops: loops.into() }
    }

    /// As the node found them last. The store gets them back only while no node runs.
    pub fn lost_erasures(&self) -> Option<LostErasures> {
        self.lost_erasures.lock().clone()
    }

    /// Why the store may have lost erasures that the node cannot find.
    pub fn doubt_about_erasures(&self) -> Option<&str> {
        self.node.log_file.doubt()
    }

    /// Compares the node's erasure log with a store that has lost writes, and warns of those that it lacks.
    pub async fn check_erasures(&self, data_dir: &Path) -> Result<(), Status> {
        let lost = LostErasures::find(&self.node.journal, &self.node.log_file, data_dir).await?;
        if let Some(lost) = &lost {
            tracing::warn!("{}; {}", lost.summary(), lost.advice());
        }
        *self.lost_erasures.lock() = lost;
        Ok(())
    }

    /// Erases an entity of this node, with the forks that it still has. Goes on if the future is dropped.
    pub async fn erase(&self, address: &Address) -> Result<Erased, CallError> {
        let (node, address) = (self.node.clone(), address.clone());
        let erasing = stead_common::spawn(async move { erase::run(&node, &address).await });
        erasing.await.unwrap_or_else(|_| Err(Status::unavailable("the node is stopping").into()))
    }
}
