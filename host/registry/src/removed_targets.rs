//! The methods that were live once, so that their work can wait for them to come back.
//!
//! Live code alone does not tell an event that a group ignores from one whose method a rollback has taken away, or a
//! misspelt step from one whose method is gone. So each change of the code notes what it removes, before its revision is
//! stored. An entry counts only while the live code lacks its target, so a change that fails does no harm.

use crate::host_record::{HostRecord, RecordKey};
use crate::limits::REMOVED_TARGETS_MAX;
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
struct TargetRemoval {
    #[prost(message, required, tag = "1")]
    target: WorkTarget,
    #[prost(uint64, tag = "2")]
    at_ms: u64,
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
        at_ms: u64,
    ) -> Result<(), StoreError> {
        let add = |record: &mut Self| {
            record.removals.retain(|removal| !targets.contains(&removal.target));
            for target in targets {
                record.removals.push(TargetRemoval { target: target.clone(), at_ms });
            }
            let excess = record.removals.len().saturating_sub(REMOVED_TARGETS_MAX);
            record.removals.drain(..excess);
        };
        HostRecord::change(journal, RecordKey::RemovedTargets, add).await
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

    /// Whether the group has lost a method for an event or a message since that was stored.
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
        // An operator may have reset the group since this record was read.
        Ok(Self::read(journal).await?.had_reader(group, type_name, stored_ms))
    }

    fn had_reader(&self, group: &str, type_name: &str, stored_ms: u64) -> bool {
        let mut later = self.removals.iter().filter(|removal| stored_ms <= removal.at_ms);
        later.any(|TargetRemoval { target, .. }| {
            target.group == group && (target.name == type_name || target.name == WorkTarget::ANY)
        })
    }
}
