//! Finds the work that a change of the live code leaves without its target. Every revision passes through here: that of
//! a deploy, of a rollback, and of each step or the end of a canary.
//!
//! The change is not refused, because an operator may need it at once, and because more work arrives until the switch.
//! The work waits instead (`removed_targets.rs`), and the operator gets a warning.

use std::collections::{BTreeMap, BTreeSet};

use crate::consume::Start;
use crate::group_record::unread::visit_unread;
use crate::limits::{FAULTS_TOLD_MAX, LIST_PAGE_MAX, STRANDED_COUNTED_FOR};
use crate::live::{Live, Service};
use crate::removed_targets::WorkTarget;
use crate::topics::SUBSCRIPTION;
use stead_common::{Address, Message, Shard, clock};
use stead_journal::{Journal, StoreError};

pub struct StrandedWork {
    pub removed: Vec<WorkTarget>,
    pub warnings: Vec<String>,
}

/// How much stored work each removed method has.
#[derive(Default)]
struct StrandedCalls {
    counts: BTreeMap<(String, StrandedKind), u64>,
    is_cut_short: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum StrandedKind {
    Effect,
    Step,
    DeadLetter,
    Timer,
}

impl StrandedWork {
    pub async fn find(journal: &Journal, before: &Live, after: &Live) -> Result<Self, StoreError> {
        let kept = targets(after);
        let removed: BTreeSet<WorkTarget> = targets(before).difference(&kept).cloned().collect();
        let mut warnings = of_groups(&removed, &kept);
        warnings.extend(of_services(journal, before, after).await?);
        if removed.iter().any(WorkTarget::is_method) {
            let mut calls = StrandedCalls::default();
            calls.count_effects(journal, &removed).await?;
            calls.count_timers(journal, before, after).await?;
            warnings.extend(calls.warnings());
        }
        if before.canary.is_none() {
            warnings.extend(of_canary(after));
            warnings.extend(of_late_groups(after, &kept));
        }
        warnings.truncate(FAULTS_TOLD_MAX);
        Ok(Self { removed: removed.into_iter().collect(), warnings })
    }

    /// The time up to which events wait for the removed methods. A clock may be ahead or have gone back, so this is no
    /// earlier than any unread event. An offset would not do: laggards are read without one, and a copy has other offsets.
    pub async fn date_removal(&mut self, journal: &Journal) -> Result<u64, StoreError> {
        let mut groups = BTreeSet::new();
        for target in &self.removed {
            if !target.is_method() && !target.group.starts_with(SUBSCRIPTION) {
                groups.insert(target.group.clone());
            }
        }
        let mut latest_ms = 0;
        for group in groups {
            let ends = journal.feed_ends().await?;
            let note = |_: &Message, stored_ms: u64| latest_ms = u64::max(latest_ms, stored_ms);
            if visit_unread(journal, &group, &ends, note).await?.is_cut_short {
                self.warnings.push(format!(
                    "{group} has too many unread events to check their times; if a clock was ahead when they were \
                     stored, the group may pass over some, so keep its methods until it has caught up"
                ));
            }
        }
        Ok(clock::unix_ms().max(latest_ms))
    }
}

/// The targets that a node loses at a switch. A module that it cannot load is not removed, so then the answer is empty.
pub fn removed_between(before: &Live, after: &Live) -> Vec<WorkTarget> {
    if !after.broken.is_empty() {
        return Vec::new();
    }
    targets(before).difference(&targets(after)).cloned().collect()
}

fn targets(live: &Live) -> BTreeSet<WorkTarget> {
    let mut targets = BTreeSet::new();
    for service in live.services.values().chain(live.canary_services()) {
        for name in service.methods.keys() {
            targets.insert(WorkTarget::method(service.name.as_str(), name));
        }
    }
    for service in live.services.values() {
        targets.extend(readers(service).into_iter().map(|(target, _)| target));
    }
    targets
}

/// The methods for events and messages, each with where its group begins.
fn readers(service: &Service) -> Vec<(WorkTarget, Start)> {
    let mut readers = Vec::new();
    for consume in service.consumes() {
        let type_name = consume.event_type.as_deref().unwrap_or(WorkTarget::ANY);
        readers.push((WorkTarget::reader(&consume.full_group(), type_name), consume.start));
    }
    for method in service.methods.values() {
        let Some(subscribe) = method.subscribe() else { continue };
        let request = method.descriptor.input();
        let type_name = subscribe.type_of(request.full_name());
        readers.push((WorkTarget::reader(&subscribe.full_group(), type_name), subscribe.start));
    }
    readers
}

fn of_groups(removed: &BTreeSet<WorkTarget>, kept: &BTreeSet<WorkTarget>) -> Vec<String> {
    let mut warnings = Vec::new();
    for WorkTarget { group, name } in removed.iter().filter(|target| !target.is_method()) {
        if kept.contains(&WorkTarget::reader(group, WorkTarget::ANY)) {
            continue;
        }
        let group_stays = kept.iter().any(|target| target.group == *group);
        let is_subscription = group.starts_with(SUBSCRIPTION);
        warnings.push(if group_stays && is_subscription {
            format!(
                "{group} loses its method for {name}; such messages that it has not handled yet become dead letters, \
                 and it ignores later ones"
            )
        } else if group_stays {
            format!(
                "{group} loses its method for {name}; such events that it has not handled yet block their entities \
                 until you deploy the method again or skip them, and it ignores later ones"
            )
        } else if is_subscription {
            format!("{group} loses its code; its messages wait for as long as the broker keeps them")
        } else {
            format!("{group} loses its code; {EVENTS_WAIT}")
        });
    }
    warnings.dedup();
    warnings
}

const EVENTS_WAIT: &str = "its events wait, and are neither purged nor trimmed, until you deploy it again or run \
    `stead consumers delete`";

async fn of_services(
    journal: &Journal,
    before: &Live,
    after: &Live,
) -> Result<Vec<String>, StoreError> {
    let mut warnings = Vec::new();
    for (name, service) in &before.services {
        if service.view().is_some() && !after.services.contains_key(name) {
            warnings.push(format!("the view {name} loses its code; {EVENTS_WAIT}"));
        }
        let is_orphaned =
            service.kind.has_entities() && after.by_journal(&service.journal).is_none();
        if is_orphaned && journal.count_entities(&service.journal, 1).await? > 0 {
            warnings.push(format!(
                "the entities of {name} stay stored, but take no command until you deploy it again"
            ));
        }
    }
    Ok(warnings)
}

/// Which calls the new code of a canary makes is not known, so this names all that it cannot make yet.
fn of_canary(live: &Live) -> Vec<String> {
    let mut warnings = Vec::new();
    for service in live.canary_services() {
        let name = service.name.as_str();
        let mut late: Vec<&str> = service.methods.keys().map(|method| &**method).collect();
        late.retain(|method| live.method(name, method).is_none());
        if !late.is_empty() {
            warnings.push(format!(
                "{name} gets {} only with the canary's last step; until then, effects and steps wait, and other calls \
                 fail; if the new code makes such calls, deploy the methods first",
                late.join(", ")
            ));
        }
    }
    warnings
}

/// They cannot begin earlier: after an undone canary, their positions would hold up purges and trims.
fn of_late_groups(live: &Live, kept: &BTreeSet<WorkTarget>) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    for (WorkTarget { group, name }, start) in
        live.canary_services().flat_map(|service| readers(service))
    {
        let is_live = kept.iter().any(|target| target.group == group);
        let is_taken = kept.iter().any(|target| target.group == group && target.takes(&name));
        if is_live && !is_taken {
            warnings.insert(format!(
                "{group} gets its method for {name} only with the canary's last step, and passes over that type until \
                 then; if it must not, deploy the method first"
            ));
        } else if start == Start::Now && !is_live {
            warnings.insert(format!(
                "{group} begins only with the canary's last step, and `from: NOW` leaves out the events until then; \
                 if it needs them, deploy it first"
            ));
        }
    }
    warnings
}

impl StrandedCalls {
    async fn count_effects(
        &mut self,
        journal: &Journal,
        removed: &BTreeSet<WorkTarget>,
    ) -> Result<(), StoreError> {
        let shards: Vec<Shard> = (0..journal.owned_shards().shards()).map(Shard).collect();
        for are_dead in [false, true] {
            let until = clock::now() + STRANDED_COUNTED_FOR;
            let mut last = None;
            while self.has_time(until) {
                let page = if are_dead {
                    journal.dead_letters(last, LIST_PAGE_MAX).await?
                } else {
                    journal.outbox(&shards, last, LIST_PAGE_MAX).await?
                };
                let Some(end) = page.last() else { break };
                last = Some(end.id);
                for row in page {
                    let kind = if are_dead {
                        StrandedKind::DeadLetter
                    } else if row.call.result_to.is_some() {
                        StrandedKind::Step
                    } else {
                        StrandedKind::Effect
                    };
                    let target = WorkTarget::method(&row.call.service, &row.call.method);
                    if removed.contains(&target) {
                        *self.counts.entry((target.name, kind)).or_default() += 1;
                    }
                }
            }
        }
        Ok(())
    }

    /// A timer names its journal, so it survives a new name of its service.
    async fn count_timers(
        &mut self,
        journal: &Journal,
        before: &Live,
        after: &Live,
    ) -> Result<(), StoreError> {
        let until = clock::now() + STRANDED_COUNTED_FOR;
        let mut last: Option<(Address, String)> = None;
        while self.has_time(until) {
            let from = last.as_ref().map(|(address, name)| (address, name.as_str()));
            let page = journal.list_timers(from, LIST_PAGE_MAX).await?;
            let Some(end) = page.last() else { break };
            last = Some((end.address.clone(), end.name.clone()));
            for row in page {
                let method = row.timer.method.as_str();
                let Some(old) = before.of_entity(&row.address) else { continue };
                let new = after.of_entity(&row.address);
                let is_kept = new.is_some_and(|new| new.methods.contains_key(method));
                let is_timer =
                    old.methods.get(method).is_some_and(|method| !method.is_connection());
                if is_timer && !is_kept {
                    let target = WorkTarget::method(old.name.as_str(), method);
                    *self.counts.entry((target.name, StrandedKind::Timer)).or_default() += 1;
                }
            }
        }
        Ok(())
    }

    fn has_time(&mut self, until: clock::Instant) -> bool {
        let has_time = clock::now() < until;
        self.is_cut_short |= !has_time;
        has_time
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for ((method, kind), count) in &self.counts {
            let fate = match kind {
                StrandedKind::Effect => "effects that become dead letters unless it comes back",
                StrandedKind::Step => "steps and compensations that wait until it comes back",
                StrandedKind::DeadLetter => "dead letters that need it for a retry",
                StrandedKind::Timer => "timers that are retried until it comes back",
            };
            warnings.push(format!("{method} is removed; {fate}: {count}"));
        }
        if self.is_cut_short {
            warnings.push(
                "there are too many effects or timers to count all that call a removed method; `stead status` \
                 reports those that fail"
                    .to_owned(),
            );
        }
        warnings
    }
}
