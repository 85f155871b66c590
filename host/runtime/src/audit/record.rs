//! How far the audit has got in each journal, and how far each check has to go.
//!
//! The audit goes round the entities of a journal in the order of their ids. A check joins wherever the audit is, and is
//! complete when the audit is there again. So frequent deploys do not keep it among the first entities.

use std::collections::BTreeMap;

use stead_journal::{Journal, StoreError};
use stead_registry::host_record::{HostRecord, RecordKey};

#[derive(Clone, PartialEq, prost::Message)]
pub struct AuditRecord {
    /// By journal, while it has checks.
    #[prost(btree_map = "string, message", tag = "1")]
    pub(super) rounds: BTreeMap<String, AuditRound>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct AuditRound {
    /// The id of the last entity that was checked. None before the first.
    #[prost(string, optional, tag = "1")]
    pub after: Option<String>,
    /// By their ids, which change with the code that they check.
    #[prost(btree_map = "fixed64, message", tag = "2")]
    pub checks: BTreeMap<u64, AuditCheck>,
    /// None until they are counted, and 0 if they are too many.
    #[prost(uint64, optional, tag = "3")]
    pub entities: Option<u64>,
    /// The highest id when the newest check joined. The round turns there, or it could chase rising ids for ever. Both
    /// codes have computed the later entities as their events came.
    #[prost(string, optional, tag = "4")]
    pub last: Option<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct AuditCheck {
    /// Where the round was when the check joined it.
    #[prost(string, optional, tag = "1")]
    until: Option<String>,
    /// The round has passed the last entity since.
    #[prost(bool, tag = "2")]
    has_wrapped: bool,
    #[prost(uint64, tag = "3")]
    checked: u64,
    #[prost(uint64, tag = "4")]
    pub batches: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct AuditProgress {
    pub checked: u64,
    /// 0 if they are not counted.
    pub entities: u64,
}

impl AuditRecord {
    pub(crate) async fn read(journal: &Journal) -> Result<Self, StoreError> {
        Ok(HostRecord::read(journal, RecordKey::Audit).await?.value)
    }

    /// Two nodes may lead for a moment. The record of each is true, so the later one may replace the other.
    pub(super) async fn store(&self, journal: &Journal) -> Result<(), StoreError> {
        HostRecord::change(journal, RecordKey::Audit, |stored: &mut Self| stored.clone_from(self))
            .await
    }

    pub(crate) fn progress(&self, id: u64) -> AuditProgress {
        let of = |round: &AuditRound| {
            Some(AuditProgress {
                checked: round.checks.get(&id)?.checked,
                entities: round.entities.unwrap_or(0),
            })
        };
        self.rounds.values().find_map(of).unwrap_or_default()
    }

    /// Keeps exactly these checks, each of a journal. Returns whether that has changed anything.
    pub(super) fn follow(&mut self, wanted: &[(&str, u64)]) -> bool {
        let before = self.clone();
        for (journal, id) in wanted {
            let round = self.rounds.entry((*journal).to_owned()).or_default();
            let new = AuditCheck { until: round.after.clone(), ..AuditCheck::default() };
            round.checks.entry(*id).or_insert(new);
        }
        self.rounds.retain(|journal, round| {
            round.checks.retain(|id, _| wanted.contains(&(journal, *id)));
            !round.checks.is_empty()
        });
        *self != before
    }
}

impl AuditRound {
    /// Notes a batch that all checks have passed, and returns those that are complete. `after` is none at the journal's end.
    pub fn advance(&mut self, entities: usize, after: Option<String>) -> Vec<u64> {
        let after = after.filter(|after| self.last.as_ref().is_none_or(|last| after < last));
        let mut complete = Vec::new();
        for (id, check) in &mut self.checks {
            check.checked += entities as u64;
            check.batches += 1;
            let wraps_again = after.is_none() && std::mem::replace(&mut check.has_wrapped, true);
            if wraps_again || check.has_wrapped && after >= check.until {
                complete.push(*id);
            }
        }
        self.after = after;
        complete
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advance(record: &mut AuditRecord, after: Option<&str>) -> Vec<u64> {
        record.rounds.get_mut("j").unwrap().advance(10, after.map(Into::into))
    }

    #[test]
    fn a_round_does_not_chase_new_entities() {
        let mut record = AuditRecord::default();
        record.follow(&[("j", 1)]);
        record.rounds.get_mut("j").unwrap().last = Some("m".into());
        assert!(advance(&mut record, Some("l")).is_empty());
        assert_eq!(advance(&mut record, Some("n")), [1]);
    }

    #[test]
    fn new_code_is_checked_once_round_from_where_the_audit_is() {
        let mut record = AuditRecord::default();
        assert!(record.follow(&[("j", 1), ("j", 2)]));
        assert!(advance(&mut record, Some("m")).is_empty());
        assert!(record.follow(&[("j", 1), ("j", 3)]));
        assert_eq!([1, 3].map(|id| record.progress(id).checked), [10, 0]);
        assert!(advance(&mut record, Some("x")).is_empty());
        assert_eq!(advance(&mut record, None), [1]);
        record.follow(&[("j", 3)]);
        assert!(!record.follow(&[("j", 3)]));
        assert!(advance(&mut record, Some("l")).is_empty());
        assert_eq!(advance(&mut record.clone(), None), [3], "the later entities were deleted");
        assert_eq!(advance(&mut record, Some("m")), [3]);
        record.follow(&[]);
        assert_eq!(record, AuditRecord::default());
    }
}
