//! Findings about failures that leave nothing but a count in the metrics and a line in the log.

use std::collections::BTreeMap;

use stead_proto::admin::v1::finding::Severity;

use crate::limits::FAILURES_TOLD_FOR;
use crate::overview::finding::Finding;
use stead_common::clock::Instant;
use stead_common::telemetry::{Metrics, ResultLabels};
use stead_common::text;

/// When each of the watched counters last rose. The samples of the load keep that up to date.
#[derive(Default)]
pub struct RecentFailures {
    /// The count and the time, by the kind of finding.
    risen: BTreeMap<&'static str, (u64, Instant)>,
}

struct WatchedCounter {
    kind: &'static str,
    severity: Severity,
    /// The summary, without its time.
    what: &'static str,
    advice: &'static str,
    command: &'static str,
    read: fn(&Metrics) -> u64,
}

const FAILED: ResultLabels = ResultLabels { result: "failed" };

const WATCHED: [WatchedCounter; 4] = [
    WatchedCounter {
        kind: "failed_commits",
        severity: Severity::Problem,
        what: "commits have failed",
        advice: "the node's log has the reason, such as a full disk or a lost connection",
        command: "stead doctor",
        read: |metrics| metrics.commit_failures.get(),
    },
    WatchedCounter {
        kind: "failed_effects",
        severity: Severity::Notice,
        what: "attempts of effects or steps have failed",
        advice: "they are retried; `stead logs` names the entity and the error, and `stead entity get` shows its effects",
        command: "stead logs",
        read: |metrics| metrics.effects.get(&FAILED).map_or(0, |counter| counter.get()),
    },
    WatchedCounter {
        kind: "failed_timers",
        severity: Severity::Notice,
        what: "timers have failed",
        advice: "the node's log names the entity and the error; the timer fires again later, and `stead logs` shows its crashes",
        command: "stead logs",
        read: |metrics| metrics.timers.get(&FAILED).map_or(0, |counter| counter.get()),
    },
    WatchedCounter {
        kind: "failed_purges",
        severity: Severity::Notice,
        what: "purges have failed",
        advice: "the node's log has the error; check the store and the query database",
        command: "stead store usage",
        read: |metrics| metrics.purges.get(&FAILED).map_or(0, |counter| counter.get()),
    },
];

impl RecentFailures {
    pub fn observe(&mut self, metrics: &Metrics, now: Instant) {
        for counter in &WATCHED {
            let count = (counter.read)(metrics);
            let known = self.risen.get(counter.kind).map_or(0, |(count, _)| *count);
            if count > known {
                self.risen.insert(counter.kind, (count, now));
            }
        }
    }

    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for counter in &WATCHED {
            let Some((_, risen_at)) = self.risen.get(counter.kind) else { continue };
            if risen_at.elapsed() <= FAILURES_TOLD_FOR {
                let within = text::duration(FAILURES_TOLD_FOR);
                let summary = format!("{} in the last {within}", counter.what);
                let finding = Finding::new(counter.severity, counter.kind, summary);
                findings.push(finding.advice(counter.advice).command(counter.command));
            }
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::clock;

    #[tokio::test(start_paused = true)]
    async fn a_failure_is_told_until_its_counter_has_rested() {
        let metrics = Metrics::default();
        let mut failures = RecentFailures::default();
        let mut told = || {
            failures.observe(&metrics, clock::now());
            failures.findings().len()
        };
        assert_eq!(told(), 0);
        metrics.commit_failures.inc();
        assert_eq!(told(), 1);
        metrics.effects.get_or_create(&FAILED).inc();
        assert_eq!(told(), 2);
        tokio::time::advance(FAILURES_TOLD_FOR * 2).await;
        assert_eq!(told(), 0);
    }
}
