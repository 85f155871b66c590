//! What new code means for running workflows, beyond whether it can replay them.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use crate::history::{self, History, HistoryStep};
use crate::kind::workflow::{is_listed, may_compensate, present_run, replayed_markers};
use crate::limits::{LIST_PAGE_MAX, VERIFY_NAMED_MAX, VERIFY_NEWEST_MAX, VERIFY_PART_MAX};
use crate::verification::candidates::VerifyScope;
use crate::verification::folding::apply;
use crate::verification::ongoing::VerifyPurpose;
use crate::verification::open_workflows::OpenWorkflows;
use crate::{Allowed, Break, DeployError, Kind, Live, Registry, Rule, Service};
use stead_common::{Address, Digest, Seq};
use stead_journal::{EntityFilter, Journal, StoreError};
use stead_proto::workflow::v1::Markers;

/// For each name of a marker or a step: how many running workflows it concerns.
type Counts = BTreeMap<String, u64>;

/// What the running workflows of a service tell after a replay.
#[derive(Default)]
struct Census {
    old_ways: Counts,
    changed_requests: Counts,
    changed_compensations: Counts,
    /// The time was too short for all.
    is_cut_short: bool,
    /// It was enough for all that may still compensate a step.
    has_all_compensations: bool,
    /// The code cannot replay some.
    has_unread: bool,
}

/// Fails if the new code would take running workflows another way than they went, or undo something else than they
/// did. Returns warnings, as of other changed requests, which are often harmless.
pub async fn check(
    registry: &Registry,
    journal: &Journal,
    modules: &[Digest],
    allowed: &Allowed,
    scope: VerifyScope,
    purpose: VerifyPurpose,
) -> Result<Vec<String>, DeployError> {
    if scope == VerifyScope::None {
        return Ok(Vec::new());
    }
    let live = registry.live();
    let is_deploy = matches!(purpose, VerifyPurpose::Deploy | VerifyPurpose::Verify);
    let (mut breaks, mut notes) = (Vec::new(), Vec::new());
    for digest in modules {
        let module = registry.module(*digest).await?;
        for new in &module.services {
            // The end of a canary takes its workflows from the new code back to the old one.
            let of_canary = live.canary.as_ref().and_then(|canary| canary.by_journal(&new.journal));
            let of_canary = of_canary.filter(|service| service.module.digest != *digest);
            let Some(old) = of_canary.or(live.by_journal(&new.journal)) else { continue };
            if [old.kind, new.kind] != [Kind::Workflow; 2] || old.module.digest == *digest {
                continue;
            }
            let name = &new.name;
            let (mut dropped, kept) = (declared(journal, old).await, declared(journal, new).await);
            dropped.retain(|marker| !kept.contains(marker));
            // Code from before a marker is its old way, and a canary's markers were checked when it began.
            if !dropped.is_empty() && is_deploy {
                let census = Census::of(journal, old, scope, VERIFY_NEWEST_MAX).await?;
                if census.is_cut_short {
                    let what = format!(
                        "{name} drops the markers {dropped:?}, and has too many running workflows to check in time; \
                         pass `--verify all`"
                    );
                    breaks.push(Break::new(Rule::MarkerNeeded, what));
                }
                let needed = census.old_ways.into_iter();
                for (marker, count) in needed.filter(|(marker, _)| dropped.contains(marker)) {
                    let what = format!(
                        "{name} drops the marker {marker:?}; running workflows that need its old way: {count}"
                    );
                    breaks.push(Break::new(Rule::MarkerNeeded, what));
                }
            }
            let mut census = Census::of(journal, new, scope, VERIFY_NEWEST_MAX).await?;
            // Only a deploy has a way to check more.
            if !census.has_all_compensations && is_deploy {
                let what = format!(
                    "{name} has too many running workflows to check in time that their compensations stay the same; \
                     pass `--verify all`"
                );
                breaks.push(Break::new(Rule::CompensationChanged, what));
            }
            if census.is_cut_short {
                notes.push(format!(
                    "{name}: not all running workflows were checked for changed requests, compensations and markers; a \
                     deploy with `--verify all` checks each of them"
                ));
            }
            for (step, count) in census.changed_compensations.iter().take(VERIFY_NAMED_MAX) {
                let change = match census.changed_requests.remove(step) {
                    Some(_) => format!(
                        "changes both the request and the compensation of the step {step:?}, so it may undo something else than was done"
                    ),
                    None => format!(
                        "removes the compensation of the step {step:?}, so it would never be undone"
                    ),
                };
                let what = format!(
                    "{name} {change}; put that behind a marker. Running workflows that have called the step: {count}"
                );
                breaks.push(Break::new(Rule::CompensationChanged, what));
            }
            notes.extend(census.changed_requests.iter().take(VERIFY_NAMED_MAX).map(|(step, count)| {
                format!(
                    "{name} would give the step {step:?} another request than was sent, and later steps \
                     get the changed values; running workflows that have called it: {count}"
                )
            }));
        }
    }
    notes.extend(breaks.iter().map(Break::note));
    allowed.check(breaks).map(|()| notes)
}

/// Says for each marker of these live modules whether a running workflow takes its old way.
pub async fn marker_notes(
    journal: &Journal,
    live: &Live,
    modules: &[Digest],
    scope: VerifyScope,
) -> Vec<String> {
    let mut notes = Vec::new();
    for service in live.services.values() {
        if service.kind != Kind::Workflow || !modules.contains(&service.module.digest) {
            continue;
        }
        let markers = declared(journal, service).await;
        if markers.is_empty() {
            continue;
        }
        let census = Census::of(journal, service, scope, VERIFY_PART_MAX).await.ok();
        let is_complete = census.as_ref().is_some_and(|it| !it.is_cut_short && !it.has_unread);
        let old_ways = census.unwrap_or_default().old_ways;
        let name = &service.name;
        notes.extend(markers.iter().map(|marker| match (old_ways.get(marker), is_complete) {
            (None, true) => format!("{name}: no running workflow needs the old way of the marker {marker:?} any more"),
            (None, false) => format!("{name}: not all workflows could be checked, so keep the old way of the marker {marker:?}, or ask again with `--verify all`"),
            (Some(count), true) => format!("{name}: running workflows that need the old way of the marker {marker:?}: {count}"),
            (Some(count), false) => format!("{name}: running workflows that need the old way of the marker {marker:?}: at least {count}"),
        }));
    }
    notes.sort();
    notes
}

async fn declared(journal: &Journal, service: &Service) -> Vec<String> {
    let nobody = Address { journal: service.journal.clone(), id: String::from("-").into() };
    let nothing = History::new(journal, &nobody, Seq::ZERO, Seq::ZERO);
    replay(service, &nobody, nothing).await.ok().flatten().unwrap_or_default().declared
}

impl Census {
    async fn of(
        journal: &Journal,
        service: &Service,
        scope: VerifyScope,
        within: Duration,
    ) -> Result<Self, StoreError> {
        let within = if scope == VerifyScope::All { Duration::MAX } else { within };
        let mut census = Self::default();
        let counted = tokio::time::timeout(within, census.count_all(journal, service)).await;
        census.is_cut_short = counted.ok().transpose()?.is_none();
        census.has_all_compensations |= !census.is_cut_short;
        Ok(census)
    }

    async fn count_all(&mut self, journal: &Journal, service: &Service) -> Result<(), StoreError> {
        if is_listed(journal, &service.journal).await? {
            let (mut open, mut counted) = (OpenWorkflows::of(&service.journal), HashSet::new());
            while let Some(page) = open.next_with(journal, may_compensate).await? {
                self.count_page(journal, service, &page).await?;
                counted.extend(page.into_iter().map(|it| it.id));
            }
            (open, self.has_all_compensations) = (OpenWorkflows::of(&service.journal), true);
            while let Some(mut page) = open.next(journal).await? {
                page.retain(|it| !counted.contains(&it.id));
                self.count_page(journal, service, &page).await?;
            }
            return Ok(());
        }
        let of_service = Some(service.journal.clone());
        let mut filter =
            EntityFilter { journal: of_service, limit: LIST_PAGE_MAX, ..Default::default() };
        loop {
            let page = journal.entities(&filter).await?;
            for entity in page.entities {
                self.count(journal, service, &entity.address, entity.seq).await?;
                filter.after = Some(entity.address);
            }
            if !page.more {
                return Ok(());
            }
        }
    }

    async fn count_page(
        &mut self,
        journal: &Journal,
        service: &Service,
        page: &[Address],
    ) -> Result<(), StoreError> {
        for address in page {
            self.count(journal, service, address, journal.load(address, None).await?.seq).await?;
        }
        Ok(())
    }

    async fn count(
        &mut self,
        journal: &Journal,
        service: &Service,
        address: &Address,
        last: Seq,
    ) -> Result<(), StoreError> {
        let run = present_run(journal, address, last).await?;
        if run.has_ended {
            return Ok(());
        }
        let markers =
            replay(service, address, History::new(journal, address, run.after, last)).await?;
        self.has_unread |= markers.is_none();
        let markers = markers.unwrap_or_default();
        add(&mut self.old_ways, markers.old);
        add(&mut self.changed_requests, markers.changed_requests);
        add(&mut self.changed_compensations, markers.changed_compensations);
        Ok(())
    }
}

fn add(counts: &mut Counts, names: Vec<String>) {
    for name in names {
        *counts.entry(name).or_default() += 1;
    }
}

/// Where the replay of a journal begins. New code never gets the earlier runs of a workflow.
pub async fn replayed_after(
    journal: &Journal,
    kind: Kind,
    address: &Address,
    last: Seq,
) -> Result<Seq, StoreError> {
    match kind {
        Kind::Workflow => Ok(present_run(journal, address, last).await?.after),
        _ => Ok(Seq::ZERO),
    }
}

/// None if the code cannot replay it.
async fn replay(
    service: &Service,
    address: &Address,
    mut history: History<'_>,
) -> Result<Option<Markers>, StoreError> {
    let mut replayed = service.worker_permit().await.run(|| service.instantiate(address));
    while let Some(step) = history.next().await? {
        replayed = service.worker_permit().await.run(|| {
            let HistoryStep::Events(events) = step else { return service.instantiate(address) };
            let events: Vec<_> = events.into_iter().map(history::timed).collect();
            let mut instance = replayed?;
            apply(Kind::Workflow, &mut instance, &events).map(|()| instance)
        });
    }
    Ok(service.worker_permit().await.run(|| replayed_markers(&mut replayed?)).ok())
}
