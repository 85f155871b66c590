//! A new revision that only a share of the entities has.
//!
//! A hash of the entity decides to which share it belongs, and shares only grow.
//!
//! A canary is an ordinary revision that names further modules and their share. So it reaches other nodes, survives
//! restarts and is rolled back like every revision.
//!
//! The new code may call what its modules add. So added entity types and views are live from the first step on, and
//! functions reach added actions. Clients, events and calendars reach those only after the last step, because an old action
//! may still do the same job under another name.

mod evidence;

use std::collections::HashMap;
use std::sync::Arc;

use xxhash_rust::xxh3::Xxh3;

use crate::Live;
use crate::live::Service;
use stead_common::{Address, JournalName, Revision, Rollout};
use stead_journal::RevisionRecord;

pub use evidence::{CanaryEvidence, ShareSummary, TurnEnd};

pub struct Canary {
    pub rollout: Rollout,
    /// When the present step began, milliseconds since 1970.
    pub since_ms: u64,
    /// Why a node cannot serve the new modules. Then their entities keep the old ones.
    pub broken: Vec<String>,
    /// The services that the new modules change, by journal.
    services: HashMap<JournalName, Arc<Service>>,
    /// All services of the new modules.
    pub(crate) new_services: Vec<Arc<Service>>,
    /// The outcomes of commands of both shares on this node, since the step began.
    pub evidence: CanaryEvidence,
}

impl Live {
    /// The revision that a rollback goes back to unless it names one.
    pub fn earlier(&self) -> Revision {
        match &self.canary {
            Some(canary) => canary.rollout.from,
            None => Revision(self.revision.0.saturating_sub(1)),
        }
    }

    /// For the operator whose deploy has failed. It must not sound like the last line of one that succeeds.
    pub fn told(&self) -> String {
        match (&self.canary, self.revision.0) {
            (_, 0) => "the host still serves nothing".to_owned(),
            (None, revision) => format!("the host still serves revision {revision}"),
            (Some(canary), revision) => format!(
                "the host still serves revision {revision}, with a canary for {}% of the entities",
                canary.rollout.percent()
            ),
        }
    }
}

impl Canary {
    /// `services` are those that the new modules change.
    pub fn new(
        rollout: Rollout,
        since_ms: u64,
        broken: Vec<String>,
        services: impl Iterator<Item = Arc<Service>>,
        new_services: Vec<Arc<Service>>,
    ) -> Self {
        let services = services.map(|service| (service.journal.clone(), service)).collect();
        Self {
            rollout,
            since_ms,
            broken,
            services,
            new_services,
            evidence: CanaryEvidence::default(),
        }
    }

    /// Whether no entity has other code than before.
    pub fn is_empty(&self) -> bool {
        self.services.is_empty()
    }

    /// Whether some entities of the journal have another module than the others.
    pub fn changes(&self, journal: &JournalName) -> bool {
        self.services.contains_key(journal)
    }

    /// The new code of a journal, if it has any.
    pub fn by_journal(&self, journal: &JournalName) -> Option<&Arc<Service>> {
        self.services.get(journal)
    }

    /// The new code of an entity, if the entity belongs to the share. Once it does, it does in all later steps.
    pub fn service(&self, address: &Address) -> Option<&Arc<Service>> {
        let service = self.services.get(&address.journal)?;
        (percentile(address) < u64::from(self.rollout.percent())).then_some(service)
    }

    /// Notes the end of a command of an entity.
    pub fn note(&self, address: &Address, end: TurnEnd) {
        if self.changes(&address.journal) {
            let is_new = self.service(address).is_some();
            self.evidence.note(hash(address), is_new, end);
        }
    }
}

/// The revision whose code an entity had at a time. `records` begins with the oldest.
pub fn revision_at(records: &[RevisionRecord], address: &Address, at_ms: u64) -> Option<Revision> {
    let record = records.iter().rfind(|record| record.created_at_ms <= at_ms)?;
    let left_out =
        record.rollout.as_ref().filter(|it| percentile(address) >= u64::from(it.percent()));
    Some(left_out.map_or(record.revision, |rollout| rollout.from))
}

/// From 0 to 99, the same on every node.
fn percentile(address: &Address) -> u64 {
    hash(address) % 100
}

fn hash(address: &Address) -> u64 {
    let mut hasher = Xxh3::new();
    hasher.update(address.journal.as_str().as_bytes());
    hasher.update(&[0]);
    hasher.update(address.id.as_str().as_bytes());
    hasher.digest()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_entity_has_its_place_among_a_hundred() {
        let places: Vec<u64> =
            (0..10_000).map(|n| percentile(&Address::new("cart", n.to_string()))).collect();
        let below = |percent| places.iter().filter(|place| **place < percent).count();
        assert!((400..600).contains(&below(5)), "{}", below(5));
        assert!((2_300..2_700).contains(&below(25)), "{}", below(25));
        assert_eq!(below(100), places.len());
    }
}
