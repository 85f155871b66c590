//! Findings about consumer groups, views and subscriptions.

use crate::Admin;
use crate::errors::from_store;
use crate::limits::BLOCKED_CONSUMER_ATTEMPTS_MIN;
use crate::overview::finding::{Finding, FoundCount};
use crate::overview::waiting;
use stead_common::{Seq, Status, text};
use stead_runtime::groups::GroupStatus;

const LIST: &str = "stead consumers list";
const PAGE: &str = "consumers";

impl Admin {
    pub(super) async fn check_groups(&self) -> Result<Vec<Finding>, Status> {
        let groups = self.consumers.status().await.map_err(from_store)?;
        let mut findings: Vec<Finding> = groups.iter().flat_map(of_group).collect();
        findings.extend(groups.iter().filter_map(unread_events));
        Ok(findings)
    }

    pub(super) async fn check_subscriptions(&self) -> Result<Vec<Finding>, Status> {
        let mut findings = Vec::new();
        for subscription in self.topics.status().await.map_err(from_store)? {
            let group = &*subscription.group;
            let unread = FoundCount::exact(subscription.behind as usize);
            let pieces = format!("messages for {group}");
            findings.extend(waiting::finding(&format!("messages/{group}"), &pieces, unread));
            // The pause is the fault of every subscription, and has a finding of its own.
            if let Some(fault) = &subscription.fault
                && !self.journal.pause().is_on()
            {
                let summary = format!("the subscription {group} stands still");
                let finding = Finding::problem("stalled_subscription", summary)
                    .detail(fault)
                    .advice("repair the broker, the grant or the target that the cause names");
                findings.push(listed(finding, group));
            }
            if let Some(gap) = &subscription.gap {
                let summary = format!("the subscription {group} has missed messages");
                let finding = Finding::problem("missed_messages", summary)
                    .detail(gap)
                    .advice("have them published again, and then accept the gaps");
                findings.push(listed(finding, group).command(accept_gaps(group)));
            }
        }
        Ok(findings)
    }

    /// Only the node whose steps fail knows of that.
    pub(super) fn check_stalls(&self) -> Vec<Finding> {
        let stalls = self.consumers.stalls();
        stalls.iter().map(|(group, reason)| stalled(group, reason)).collect()
    }
}

/// A group that no live service has holds nothing up that clients see.
fn of_group(status: &GroupStatus) -> Vec<Finding> {
    let mut findings = Vec::new();
    if status.live.is_none() {
        return findings;
    }
    let group = &*status.group;
    let reason = status.waiting_reason.as_deref();
    if status.is_progress_unknown {
        findings.push(stalled(group, reason.unwrap_or_default()));
    } else if status.has_fault {
        let finding = Finding::problem("faulty_consumer", format!("{group} has a fault"))
            .detail(reason.unwrap_or_default())
            .advice("repair the table or the broker that the cause names");
        findings.push(listed(finding, group));
    }
    findings.extend(of_laggards(status));
    if status.gaps > 0 {
        let finding = Finding::problem("missed_events", format!("{group} has missed events"))
            .detail("they were gone or damaged; the log names their entities")
            .advice("make up for them, and then accept the gaps");
        findings.push(listed(finding, group).command(accept_gaps(group)));
    }
    let is_building = status.is_view && (!status.is_serving || reason.is_some());
    if is_building && findings.is_empty() {
        let finding = Finding::notice("building_view", format!("{group} is being built"))
            .detail(reason.unwrap_or_default())
            .advice("wait until it has caught up");
        findings.push(listed(finding, group));
    }
    findings
}

fn unread_events(status: &GroupStatus) -> Option<Finding> {
    if status.live.is_none() || status.is_progress_unknown {
        return None;
    }
    let group = &*status.group;
    let pieces = format!("events of any journal that {group} has not reached");
    let unread = FoundCount::exact(status.behind as usize);
    waiting::finding(&format!("events/{group}"), &pieces, unread)
}

fn of_laggards(status: &GroupStatus) -> Option<Finding> {
    let group = &*status.group;
    let failing = status.laggards.iter().filter(|laggard| status.is_failing(laggard));
    let worst = failing.clone().max_by_key(|laggard| laggard.tries)?;
    let count = FoundCount { found: failing.count(), is_minimum: status.more_laggards };
    let entities = count.of("entity", "entities");
    let finding = if worst.tries >= BLOCKED_CONSUMER_ATTEMPTS_MIN {
        Finding::problem("blocked_consumer", format!("{group} is blocked for {entities}"))
            .advice("deploy a fix, or skip this event for good; `stead consumers list` shows the failing events")
            .command(skip(group, worst.address.id.as_str(), worst.next))
    } else {
        Finding::notice("retrying_consumer", format!("{group} retries events of {entities}"))
            .advice("wait for the next attempts")
            .command(LIST)
    };
    // A crash has its trace in the further lines.
    let error = worst.error.lines().next().unwrap_or_default();
    let detail = format!("event {} of {:?}: {error}", worst.next, worst.address.id.as_str());
    Some(finding.count(count).detail(&detail).subject(group).page(PAGE))
}

fn stalled(group: &str, reason: &str) -> Finding {
    let finding = Finding::problem("stalled_consumer", format!("{group} makes no progress"))
        .detail(reason)
        .advice(
            "repair the database or the broker that the cause names; the group then catches up",
        );
    listed(finding, group)
}

fn listed(finding: Finding, group: &str) -> Finding {
    finding.subject(group).command(LIST).page(PAGE)
}

/// Without `--yes`, so that the command asks before it gives the event up.
fn skip(group: &str, id: &str, seq: Seq) -> String {
    let end_of_flags = if group.starts_with('-') || id.starts_with('-') { "-- " } else { "" };
    let group = text::shell_word(group);
    let id = text::shell_word(id);
    format!("stead consumers skip {end_of_flags}{group} {id} {seq}")
}

fn accept_gaps(group: &str) -> String {
    format!("stead consumers accept-gaps {}", text::shell_word(group))
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::{Address, Shard};
    use stead_journal::Laggard;

    fn kinds(change: impl FnOnce(&mut GroupStatus)) -> Vec<(String, bool)> {
        let mut view = GroupStatus {
            group: "view:shop.Items@1".into(),
            live: Some(("carts".into(), "shop.Items".into())),
            is_view: true,
            topic: None,
            is_serving: true,
            waiting_reason: None,
            has_fault: false,
            is_progress_unknown: false,
            behind: 7,
            audit: None,
            has_old_code: false,
            gaps: 0,
            laggards: Vec::new(),
            more_laggards: false,
        };
        change(&mut view);
        let findings = of_group(&view);
        let is_counted = view.live.is_some() && !view.is_progress_unknown;
        let unread = unread_events(&view).map(|finding| finding.0.count);
        assert_eq!(unread, is_counted.then_some(7));
        findings.iter().map(|finding| (finding.0.kind.clone(), finding.is_problem())).collect()
    }

    #[test]
    fn a_failing_event_is_a_problem_from_its_third_attempt() {
        let failed = |tries: u32| Laggard {
            shard: Shard(0),
            address: Address::new("carts", "ada"),
            next: Seq(1),
            tries,
            due_ms: 0,
            error: "no".into(),
        };
        let retrying = kinds(|view| view.laggards = vec![failed(1), failed(2)]);
        assert_eq!(retrying, [("retrying_consumer".into(), false)]);
        let blocked = kinds(|view| view.laggards = vec![failed(1), failed(3)]);
        assert_eq!(blocked, [("blocked_consumer".into(), true)]);
    }

    #[test]
    fn the_command_that_skips_an_event_takes_any_id() {
        assert_eq!(skip("tool/cards", "a b", Seq(7)), "stead consumers skip tool/cards 'a b' 7");
        assert_eq!(skip("tool/cards", "-1", Seq(7)), "stead consumers skip -- tool/cards -1 7");
    }

    #[test]
    fn an_event_on_which_the_live_code_does_not_fail_is_no_finding() {
        let address = Address::new("cart", "a");
        let failing = Laggard {
            shard: Shard(0),
            address,
            next: Seq(1),
            tries: 9,
            due_ms: 0,
            error: "unknown".into(),
        };
        let delayed = Laggard { error: String::new(), ..failing.clone() };
        let found = |laggard: &Laggard, has_old_code| {
            let change = |view: &mut GroupStatus| {
                view.laggards = vec![laggard.clone()];
                view.has_old_code = has_old_code;
            };
            !kinds(change).is_empty()
        };
        assert_eq!(
            [found(&failing, false), found(&failing, true), found(&delayed, false)],
            [true, false, false]
        );
    }

    #[test]
    fn a_view_that_is_behind_or_being_built_needs_nobody_but_one_without_its_database_does() {
        assert_eq!(kinds(|_| {}), []);
        assert_eq!(kinds(|view| view.is_serving = false), [("building_view".into(), false)]);
        let away = kinds(|view| view.is_progress_unknown = true);
        assert_eq!(away, [("stalled_consumer".into(), true)]);
        let lost = kinds(|view| {
            view.is_serving = false;
            view.has_fault = true;
        });
        assert_eq!(lost, [("faulty_consumer".into(), true)]);
        let retired = kinds(|view| {
            view.gaps = 1;
            view.live = None;
        });
        assert_eq!(retired, []);
    }
}
