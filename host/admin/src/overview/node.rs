//! Findings that a node makes about itself: its journal, clock, modules, secrets, crashes and overdue work.

use std::collections::BTreeMap;
use std::time::Duration;

use stead_proto::admin::v1 as api;

use crate::overview::finding::{Finding, FoundCount};
use crate::{Admin, limits};
use stead_common::telemetry::WorkLabels;
use stead_common::{Status, clock, text};
use stead_runtime::driver::WorkKind;
use stead_runtime::retention::ErasureFile;

/// Each kind of work with how long it may be due, what people call it, and the command that tells more.
const OVERDUE_WORK: [(WorkKind, Duration, &str, &str); 7] = [
    (WorkKind::Timers, limits::TIMERS_OVERDUE_MAX, "timers", "stead top"),
    (WorkKind::Schedules, limits::TIMERS_OVERDUE_MAX, "schedules", "stead schedules list"),
    (WorkKind::Effects, limits::DELIVERIES_OVERDUE_MAX, "effects", "stead top"),
    (WorkKind::Consumers, limits::DELIVERIES_OVERDUE_MAX, "consumers", "stead consumers list"),
    (WorkKind::Topics, limits::DELIVERIES_OVERDUE_MAX, "subscriptions", "stead consumers list"),
    (
        WorkKind::Retention,
        limits::RETENTION_OVERDUE_MAX,
        "expiries and purges",
        "stead store usage",
    ),
    (
        WorkKind::Replicated,
        limits::REPLICATED_OVERDUE_MAX,
        "writes of replicated entities",
        "stead top",
    ),
];

impl Admin {
    pub(super) async fn check_node(&self) -> Result<Vec<Finding>, Status> {
        let mut findings = of_node(&self.get_node().await?, &self.list_services().await?);
        if let Some(canary) = &self.registry.live().canary {
            findings.extend(canary.broken.first().map(|reason| broken_canary(reason)));
        }
        Ok(findings)
    }

    /// Each node has its own copy of the key.
    pub(super) async fn check_secrets(&self) -> Result<Vec<Finding>, Status> {
        let secrets = self.list_secrets().await?.secrets;
        let unreadable = secrets.iter().filter(|secret| !secret.fault.is_empty());
        let finding = |secret: &api::Secret| {
            let summary = format!("functions cannot read the secret {}", secret.name);
            Finding::problem("unreadable_secret", summary)
                .subject(&secret.name)
                .detail(&secret.fault)
                .advice("set it again, or start the node with its key")
                .command("stead secret list")
        };
        Ok(unreadable.map(finding).collect())
    }

    pub(super) fn check_overdue_work(&self) -> Vec<Finding> {
        let is_paused = self.journal.pause().is_on();
        let mut findings = Vec::new();
        for (kind, allowed, what, command) in OVERDUE_WORK {
            let gauge = self.metrics.work_overdue_seconds.get(&WorkLabels { kind: kind.name() });
            let seconds = gauge.map_or(0.0, |gauge| gauge.get());
            let waits_for_pause = is_paused && kind != WorkKind::Replicated;
            if seconds <= allowed.as_secs_f64() || waits_for_pause {
                continue;
            }
            let summary = format!("{what} are more than {} late", text::duration(allowed));
            let finding = Finding::problem("overdue_work", summary)
                .subject(kind.name())
                .detail(&format!("the oldest has been due for {:.0} min", seconds / 60.0))
                .advice("look for failures in the node's log, and for a slow target or store")
                .command(command)
                .page("metrics");
            findings.push(finding);
        }
        findings
    }

    /// One finding for each entity type, with one of its entities as an example.
    pub(super) fn check_closes(&self) -> Vec<Finding> {
        let mut journals = BTreeMap::new();
        for (address, count) in self.entities.failing_closes() {
            let (_, total) = journals.entry(address.journal).or_insert((address.id, 0_usize));
            *total += count;
        }
        let live = self.registry.live();
        let mut findings = Vec::new();
        for (journal, (id, count)) in journals {
            let Some(service) = live.by_journal(&journal) else { continue };
            let name = service.name.as_str();
            let finding = Finding::problem("failing_closes", format!("closes of connections keep failing in {name}"))
                .subject(name)
                .count(FoundCount::exact(count))
                .detail(&format!("for example at the entity {:?}", id.as_str()))
                .advice("deploy a close handler that succeeds; until then they count toward their entity's limit")
                .command(format!("stead logs --service {}", text::shell_word(name)))
                .page(format!("logs?type={name}"));
            findings.push(finding);
        }
        findings
    }

    /// One finding for each entity type. It is only a notice, because the new use of an id may be meant.
    pub(super) fn check_refills(&self) -> Vec<Finding> {
        let mut journals: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for address in self.entities.refilled() {
            journals.entry(address.journal).or_default().push(format!("{:?}", address.id.as_str()));
        }
        let live = self.registry.live();
        let mut findings = Vec::new();
        for (journal, mut ids) in journals {
            ids.sort();
            let service = live.by_journal(&journal);
            let name = service.map_or(journal.as_str(), |service| service.name.as_str());
            let summary = format!("stored work has filled erased entities of {name} again");
            let finding = Finding::notice("refilled_entities", summary)
                .subject(name)
                .count(FoundCount { found: ids.len(), is_minimum: true })
                .detail(&format!("calls have written to at least {}", ids.join(", ")))
                .advice("if that is not meant, end the workflow, timer or connection behind the calls, and repeat `stead entity erase`")
                .command(format!("stead logs --service {}", text::shell_word(name)))
                .page(format!("logs?type={name}"));
            findings.push(finding);
        }
        findings
    }

    pub(super) fn check_lost_erasures(&self) -> Option<Finding> {
        let lost = self.retention.lost_erasures()?;
        let finding = if lost.entities > 0 {
            Finding::problem("restored_erased_entities", lost.summary())
        } else {
            Finding::notice("lost_erasures", lost.summary())
        };
        Some(finding.detail("the node checks again at its next start").advice(lost.advice()))
    }

    pub(super) fn check_erasure_log(&self) -> Option<Finding> {
        let reason = self.retention.doubt_about_erasures()?;
        let summary = format!("a node {}", ErasureFile::DOUBT_SUMMARY);
        let finding = Finding::notice("unchecked_erasures", summary)
            .detail(&format!("{reason}; this notice stays until the node restarts"));
        Some(finding.advice(ErasureFile::DOUBT_ADVICE))
    }

    /// The newest crash of each entity type.
    pub(super) fn check_crashed_entities(&self) -> Vec<Finding> {
        let mut crashes = Vec::new();
        for address in self.entities.crashed() {
            let crash = self.entities.crash(&address).filter(|crash| is_recent(crash.at_ms));
            crashes.extend(crash.map(|crash| (address, crash)));
        }
        crashes.sort_by_key(|(_, crash)| crash.at_ms);
        let live = self.registry.live();
        let mut findings = BTreeMap::new();
        for (address, crash) in crashes {
            let Some(service) = live.by_journal(&address.journal) else { continue };
            let detail =
                format!("entity {:?}, {}: {}", address.id.as_str(), crash.during, crash.reason);
            findings.insert(address.journal, crashed(service.name.as_str(), &detail));
        }
        findings.into_values().collect()
    }
}

fn of_node(node: &api::Node, services: &api::ListServicesResponse) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !node.journal_stopped.is_empty() {
        let finding = Finding::problem("stopped_journal", "the journal has stopped")
            .detail(&node.journal_stopped)
            .advice("repair the cause, and start the node again")
            .command("stead doctor");
        findings.push(finding);
    }
    findings.extend(of_clock(node));
    for module in &services.broken_modules {
        let summary = format!("the module {} cannot be loaded", module.name);
        let finding = Finding::problem("broken_module", summary)
            .subject(&module.digest)
            .detail(&module.reason)
            .advice("unless it is tried again, deploy a corrected module or roll back")
            .command("stead revisions")
            .page("deployments");
        findings.push(finding);
    }
    for service in &services.services {
        let Some(crash) = &service.last_crash else { continue };
        let seconds = u64::try_from(crash.time.unwrap_or_default().seconds).unwrap_or(0);
        if is_recent(seconds.saturating_mul(1_000)) {
            findings.push(crashed(&service.name, &format!("{}: {}", crash.during, crash.reason)));
        }
    }
    findings
}

fn of_clock(node: &api::Node) -> Vec<Finding> {
    let mut findings = Vec::new();
    let skew = node.clock_skew_seconds;
    if skew.abs() > limits::CLOCK_STEP_MAX.as_secs_f64() {
        let finding = Finding::problem("wrong_clock", "a node's clock differs from the store's")
            .detail(&format!("the difference is {skew:+.0} s"))
            .advice("correct the clock that is wrong");
        findings.push(finding.command("stead doctor"));
    }
    let jump = node.clock_unconfirmed_seconds;
    if jump != 0.0 {
        let finding =
            Finding::notice("unconfirmed_clock", "expiries and purges wait for the clock")
                .detail(&format!(
                    "the store's time has moved by {jump:+.0} s in a jump or an outage"
                ))
                .advice("if the time is wrong, correct it before --clock-patience is over; if you have restored a backup or snapshot, repeat the later erasures");
        findings.push(finding.command("stead doctor"));
    }
    findings
}

fn broken_canary(reason: &str) -> Finding {
    Finding::problem("broken_canary", "the canary waits, because its modules cannot be loaded")
        .detail(reason)
        .advice("roll back, and deploy a corrected module")
        .command("stead deploy --status")
        .page("deployments")
}

/// Only a notice: nothing of the call is stored, and the work that a crash holds up has findings of its own.
fn crashed(service: &str, detail: &str) -> Finding {
    let within = text::duration(limits::FAILURES_TOLD_FOR);
    Finding::notice("crashes", format!("{service} has crashed in the last {within}"))
        .subject(service)
        .detail(detail)
        .advice(
            "unless a fix is already live, deploy one or roll back; this notice expires by itself",
        )
        .command(format!("stead logs --service {}", text::shell_word(service)))
        .page(format!("logs?type={service}"))
}

fn is_recent(at_ms: u64) -> bool {
    Duration::from_millis(clock::unix_ms().saturating_sub(at_ms)) <= limits::FAILURES_TOLD_FOR
}

#[cfg(test)]
mod tests {
    use stead_proto::time;

    use super::*;

    #[test]
    fn a_node_is_judged_by_its_journal_clock_modules_and_recent_crashes() {
        assert!(of_node(&api::Node::default(), &Default::default()).is_empty());
        let node = api::Node {
            journal_stopped: "the disk is gone".into(),
            clock_skew_seconds: -60.0,
            ..Default::default()
        };
        let crashed_at = |at_ms| api::Service {
            last_crash: Some(api::Crash {
                time: Some(time::timestamp(at_ms)),
                ..Default::default()
            }),
            ..Default::default()
        };
        let services = api::ListServicesResponse {
            services: vec![crashed_at(1), crashed_at(clock::unix_ms())],
            broken_modules: vec![api::BrokenModule::default()],
            ..Default::default()
        };
        let findings = of_node(&node, &services);
        let kinds: Vec<&str> = findings.iter().map(|finding| finding.0.kind.as_str()).collect();
        assert_eq!(kinds, ["stopped_journal", "wrong_clock", "broken_module", "crashes"]);
    }
}
