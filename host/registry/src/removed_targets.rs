//! The methods that were live once, so that their work can wait for them to come back.
//!
//! Live code alone does not tell an event that a group ignores from one whose method a rollback has taken away, or a
//! misspelt step from one whose method is gone. So each change of the code notes what it removes, before its revision is
//! stored. An entry counts only while the live code lacks its target, so a change that fails does no harm.
//!
//! A node stores events with the old code until it switches, so each node notes the removal again with its own time.

use crate::host_record::{HostRecord, RecordKey};
use crate::limits::REMOVED_TARGETS_MAX;
use stead_common::Revision;
use stead_journal::{Journal, StoreError};

/// Something that stored work is addressed to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, prost::Message)]
pub struct WorkTarget {
    /// The consumer group or subscription. Empty for a method that is called by its name.
    #[prost(string, tag = "1")]
    pub group: String,
    /// The type that the group takes, or else `SERVICE/METHOD`.
    #[prost(string, tag = "2")]
    pub name: String,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct RemovedTargets {
    /// The newest last.
    #[prost(message, repeated, tag = "1")]
    removals: Vec<TargetRemoval>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub struct TargetRemoval {
    #[prost(message, required, tag = "1")]
    pub target: WorkTarget,
    /// Events up to this time were stored for the method.
    #[prost(uint64, tag = "2")]
    pub at_ms: u64,
    #[prost(uint64, tag = "3")]
    pub revision: u64,
}

impl WorkTarget {
    /// What a method takes that takes every type.
    pub const ANY: &str = "google.protobuf.Any";

    pub fn method(service: &str, method: &str) -> Self {
        Self { group: String::new(), name: format!("{service}/{method}") }
    }

    pub fn reader(group: &str, type_name: &str) -> Self {
        Self { group: group.to_owned(), name: type_name.to_owned() }
    }

    pub fn takes(&self, type_name: &str) -> bool {
        self.name == type_name || self.name == Self::ANY
    }

    pub fn is_method(&self) -> bool {
        self.group.is_empty()
    }
}

impl RemovedTargets {
    pub async fn read(journal: &Journal) -> Result<Self, StoreError> {
        Ok(HostRecord::read(journal, RecordKey::RemovedTargets).await?.value)
    }

    pub(crate) async fn note(
        journal: &Journal,
        targets: &[WorkTarget],
        revision: Revision,
        at_ms: u64,
    ) -> Result<(), StoreError> {
        if targets.is_empty() {
            return Ok(());
        }
        let add = |record: &mut Self| record.add(targets, revision, at_ms);
        HostRecord::change(journal, RecordKey::RemovedTargets, add).await
    }

    /// Never makes a removal earlier.
    pub(crate) fn add(&mut self, targets: &[WorkTarget], revision: Revision, at_ms: u64) {
        for target in targets {
            let mut removal = TargetRemoval { target: target.clone(), at_ms, revision: revision.0 };
            if let Some(index) = self.removals.iter().position(|known| known.target == *target) {
                let known = self.removals.remove(index);
                removal.at_ms = removal.at_ms.max(known.at_ms);
                removal.revision = removal.revision.max(known.revision);
            }
            self.removals.push(removal);
        }
        let excess = self.removals.len().saturating_sub(REMOVED_TARGETS_MAX);
        self.removals.drain(..excess);
    }

    /// What a group has lost up to this revision.
    pub fn of_group(&self, group: &str, live: Revision) -> Vec<&TargetRemoval> {
        let own = self.removals.iter().filter(|removal| removal.target.group == group);
        own.filter(|removal| removal.revision <= live.0).collect()
    }

    /// A group that begins again is owed only what its live methods take.
    pub async fn forget_group(journal: &Journal, group: &str) -> Result<(), StoreError> {
        let forget =
            |record: &mut Self| record.removals.retain(|removal| removal.target.group != group);
        HostRecord::change(journal, RecordKey::RemovedTargets, forget).await
    }

    /// For a copy of the store in which all groups begin again.
    pub fn forget_all_groups(&mut self) {
        self.removals.retain(|removal| removal.target.is_method());
    }

    pub fn has(&self, target: &WorkTarget) -> bool {
        self.removals.iter().any(|removal| removal.target == *target)
    }

    /// Whether the group has lost a method for an event since that was stored.
    pub async fn is_owed(
        &self,
        journal: &Journal,
        group: &str,
        type_name: &str,
        stored_ms: u64,
    ) -> Result<bool, StoreError> {
        if !self.had_reader(group, type_name, stored_ms) {
            return Ok(false);
        }
        // An operator may have reset the group since this record was read. The store may not have this node's time yet.
        Ok(Self::read(journal).await?.had_reader(group, type_name, 0))
    }

    pub fn had_reader(&self, group: &str, type_name: &str, stored_ms: u64) -> bool {
        let mut later = self.removals.iter().filter(|removal| stored_ms <= removal.at_ms);
        later.any(|removal| removal.target.group == group && removal.target.takes(type_name))
    }
}
