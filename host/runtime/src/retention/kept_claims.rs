//! Warns that connections to other entities may keep the claims of an erased person.
//!
//! Only the user's code knows whether a connection's claims mean that person, so no connection is read or closed.

use crate::limits::KEPT_CLAIMS_WARNED_EVERY;
use stead_common::{JournalName, LogThrottle, clock};
use stead_registry::Registry;
use stead_registry::output::OutputEntry;

pub struct KeptClaims {
    /// By the erased type and the text, which a deploy may change.
    warnings: LogThrottle<(JournalName, String)>,
}

impl Default for KeptClaims {
    fn default() -> Self {
        Self { warnings: LogThrottle::new(1, KEPT_CLAIMS_WARNED_EVERY) }
    }
}

impl KeptClaims {
    /// Returns the warning for an operator's report. Other erasures have no report, so the node's log and `stead logs`
    /// get it too.
    pub fn warn(&self, registry: &Registry, erased: &JournalName) -> Option<String> {
        let live = registry.live();
        let services = live.services.values().filter(|service| service.has_connections());
        let mut names: Vec<&str> = services.map(|service| service.name.as_str()).collect();
        if names.is_empty() {
            return None;
        }
        names.sort_unstable();
        let warning = format!(
            "open connections to other entities of {} keep their callers' claims in the store, and can still send; end \
             the person's login, and have those entities close the connections, or restart the nodes one by one",
            names.join(", ")
        );
        let subject = (erased.clone(), warning.clone());
        if let Some(left_out) = self.warnings.admit(&subject, clock::now()) {
            let erased_service = live.by_journal(erased);
            let service = erased_service.map_or(erased.as_str(), |service| service.name.as_str());
            tracing::warn!(service, warning, left_out, "an erasure may leave a person's claims");
            registry.output().add(OutputEntry {
                service: service.into(),
                during: "erasure".into(),
                text: format!("if the erased entity was a person's: {warning}\n"),
                ..OutputEntry::default()
            });
        }
        Some(warning)
    }
}
