//! What is remembered of crashes.

use std::sync::Arc;

use indexmap::IndexMap;
use parking_lot::Mutex;

use crate::entity::stuck::StuckWorkflows;
use crate::limits;
use stead_common::{Address, LogThrottle, clock, text};
use stead_registry::Service;
use stead_registry::output::OutputEntry;
use stead_wasm::Failure;

/// The last crash of an entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CrashReport {
    pub at_ms: u64,
    /// `trap`, `deadline`, `memory`, ..: the label of the failure.
    pub what: &'static str,
    /// `handle AddItem`, `replay`, ..
    pub during: String,
    pub reason: String,
    pub backtrace: String,
    /// Activations that failed since the last that succeeded; 0 for a crash of a turn.
    pub consecutive: u32,
    /// When the next activation will be tried, milliseconds since 1970, while it backs off.
    pub retry_at_ms: Option<u64>,
}

impl CrashReport {
    pub fn of(failure: &Failure, during: String) -> Self {
        let backtrace = match failure {
            Failure::Trap { backtrace, .. } => clip(backtrace),
            Failure::Deadline { .. }
            | Failure::Memory { .. }
            | Failure::Full { .. }
            | Failure::Malformed { .. }
            | Failure::Oversized { .. }
            | Failure::LargeState { .. }
            | Failure::Refused { .. }
            | Failure::Diverged { .. }
            | Failure::NoRoom { .. }
            | Failure::Lost
            | Failure::Crowded => String::new(),
        };
        Self {
            at_ms: clock::unix_ms(),
            what: failure.label(),
            during,
            reason: clip(&failure.to_string()),
            backtrace,
            consecutive: 0,
            retry_at_ms: None,
        }
    }

    /// Has `stead logs` show it.
    pub fn add_output(&self, service: &Service, entity_id: &str, request_id: Arc<str>) {
        service.output.add(OutputEntry {
            service: service.name.to_arc(),
            entity_id: entity_id.into(),
            during: self.during.as_str().into(),
            request_id,
            crash: Some(self.what),
            text: self.reason.clone(),
            ..OutputEntry::default()
        });
    }
}

fn clip(text: &str) -> String {
    text::clip(text, limits::CRASH_REPORT_BYTES_MAX).to_owned()
}

/// The newest crash of each entity, for the entities that crashed most recently.
#[derive(Default)]
pub(crate) struct Crashes {
    /// The oldest first, each with how often its entity crashed since it is in the list.
    reports: Mutex<IndexMap<Address, (CrashReport, u32)>>,
    pub(crate) stuck: StuckWorkflows,
    /// By service.
    pub(super) warnings: LogThrottle<Arc<str>>,
}

impl Crashes {
    pub(super) fn record(&self, address: &Address, report: CrashReport) {
        let mut reports = self.reports.lock();
        let before = reports.shift_remove(address).map_or(0, |(_, count)| count);
        reports.insert(address.clone(), (report, before + 1));
        if reports.len() > limits::CRASH_REPORTS_MAX {
            reports.shift_remove_index(0);
        }
    }

    /// How often the entity crashed of late.
    pub(super) fn count(&self, address: &Address) -> u32 {
        self.reports.lock().get(address).map_or(0, |(_, count)| *count)
    }

    pub(super) fn get(&self, address: &Address) -> Option<CrashReport> {
        self.reports.lock().get(address).map(|(report, _)| report.clone())
    }

    /// Drops the entity's report if it is from before `until_ms`. Returns whether there was one.
    pub(super) fn forget(&self, address: &Address, until_ms: u64) -> bool {
        let mut reports = self.reports.lock();
        reports.get(address).is_some_and(|(report, _)| report.at_ms <= until_ms)
            && reports.shift_remove(address).is_some()
    }

    /// The entities with a report.
    pub(super) fn addresses(&self) -> Vec<Address> {
        self.reports.lock().keys().cloned().collect()
    }

    /// The entity was loaded, so it no longer backs off.
    pub(super) fn recovered(&self, address: &Address) {
        if let Some((report, _)) = self.reports.lock().get_mut(address) {
            report.consecutive = 0;
            report.retry_at_ms = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_newest_crash_of_a_bounded_number_of_entities() {
        let crashes = Crashes::default();
        let report = |reason: &str| {
            CrashReport::of(&Failure::Malformed { reason: reason.into() }, "handle Do".into())
        };
        let address = |n: usize| Address::new("j", format!("{n}"));
        for n in 0..=limits::CRASH_REPORTS_MAX {
            crashes.record(&address(n), report("first"));
        }
        assert!(crashes.get(&address(0)).is_none());
        crashes.record(&address(1), report("second"));
        assert!(crashes.get(&address(1)).unwrap().reason.contains("second"));
    }

    #[test]
    fn clips_long_texts_at_a_character() {
        let long = "é".repeat(limits::CRASH_REPORT_BYTES_MAX);
        let clipped = clip(&long);
        assert!(clipped.len() <= limits::CRASH_REPORT_BYTES_MAX && clipped.len() > 8_000);
    }
}
