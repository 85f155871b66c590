//! Warns of the places in which an erased entity's data may still be.
//!
//! Only an operator's erasure has a report, so the node's log and `stead logs` get its sentences too.

use crate::limits::BEYOND_REACH_WARNED_EVERY;
use stead_common::{JournalName, LogThrottle, clock};
use stead_registry::output::OutputEntry;
use stead_registry::{Live, Registry};

/// Throttled by the erased type and the place.
pub struct ReachWarnings(LogThrottle<(JournalName, String)>);

impl Default for ReachWarnings {
    fn default() -> Self {
        Self(LogThrottle::new(1, BEYOND_REACH_WARNED_EVERY))
    }
}

impl ReachWarnings {
    /// A sentence must not have the erased id. Details that differ between erasures follow a colon.
    pub fn write(&self, registry: &Registry, erased: &JournalName, sentences: &[String]) {
        let live = registry.live();
        let service = live.by_journal(erased);
        let service = service.map_or(erased.as_str(), |service| service.name.as_str());
        for warning in sentences {
            let place = warning.split(": ").next().unwrap_or_default();
            let subject = (erased.clone(), place.to_owned());
            let Some(left_out) = self.0.admit(&subject, clock::now()) else { continue };
            tracing::warn!(service, warning, left_out, "an erasure may leave data");
            registry.output().add(OutputEntry {
                service: service.into(),
                during: "erasure".into(),
                text: format!("an erasure may leave data: {warning}\n"),
                ..OutputEntry::default()
            });
        }
    }
}

/// Only the user's code knows whether a connection's claims mean the erased person, so no connection is read or closed.
pub fn claims_of_connections(live: &Live) -> Option<String> {
    let services = live.services.values().filter(|service| service.has_connections());
    let mut names: Vec<&str> = services.map(|service| service.name.as_str()).collect();
    if names.is_empty() {
        return None;
    }
    names.sort_unstable();
    Some(format!(
        "open connections to other entities of {} keep their callers' claims in the store, and can still send; end \
         the person's login, and have those entities close the connections, or restart the nodes one by one",
        names.join(", ")
    ))
}
