//! Folds the journals of a store with new code, and finds out why some fail.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures_util::future::try_join_all;
use stead_proto::peer::v1::folded_journals::Differing;
use stead_proto::peer::v1::{FoldJournals, FoldedJournals};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::history::{self, History, HistoryStep};
use crate::kind::{value, workflow};
use crate::limits::{
    REPLAY_BATCH_BYTES, VERIFY_ASKED_MAX, VERIFY_BATCHES_QUEUED_MAX, VERIFY_NAMED_MAX,
    VERIFY_PART_MAX, VERIFY_PROGRESS_EVERY, VERIFY_QUEUED_MAX,
};
use crate::verification::candidates::{Candidates, NewReaders, VerifyScope};
use crate::verification::checks::JournalCheck;
use crate::verification::folding::{self, Candidate, FoldTally, Step};
use crate::verification::nodes::{FoldingNodes, Spread};
use crate::verification::progress::VerifyProgress;
use crate::verification::rest::FoldPace;
use crate::verification::{pinpoint, workflows};
use crate::verify_report::{UnreadableJournal, VerifyReport, by_reason};
use crate::{Break, DeployError, Kind, Registry, Rule, Service};
use stead_common::{Address, Digest, clock};
use stead_journal::{GroupPosition, Journal, StoreError};

/// Whether new code can read the journals of a store.
pub struct Proof<'a> {
    pub journal: &'a Journal,
    pub readers: &'a NewReaders,
    pub checks: &'a [JournalCheck],
    pub pace: FoldPace,
    pub nodes: Option<&'a dyn FoldingNodes>,
}

/// The result of a proof.
#[derive(Default)]
pub struct Proved {
    pub report: VerifyReport,
    /// Some of the journals that break a rule, which an operator may allow.
    pub broken: Vec<(Rule, UnreadableJournal)>,
}

impl Proved {
    pub fn breaks(&self) -> Vec<Break> {
        let of_rule = |rule: Rule| {
            let broken = self.broken.iter().filter(|it| it.0 == rule);
            let lines = by_reason(broken.map(|(_, journal)| journal.with_reason()));
            lines.into_iter().map(move |line| Break::new(rule, line))
        };
        Rule::ALL.into_iter().flat_map(of_rule).collect()
    }

    /// A report in which journals that break a rule count as unreadable.
    pub fn into_report(self) -> VerifyReport {
        let Self { mut report, broken } = self;
        for (rule, mut journal) in broken {
            if report.unreadable.iter().all(|known| known.address != journal.address) {
                journal.reason += &format!(" ({})", rule.name());
                report.unreadable.push(journal);
                report.unreadable_count += 1;
            }
        }
        report.journals = report.journals.max(report.unreadable_count);
        report
    }
}

/// Which journals are folded.
#[derive(Clone, Copy)]
pub enum Selection<'a> {
    /// What the scope takes, when the feeds end there.
    Scope(VerifyScope, &'a [GroupPosition]),
    /// Those that were written between these ends.
    Written(&'a [GroupPosition], &'a [GroupPosition]),
}

impl Proof<'_> {
    /// Dropping the future ends the work.
    pub async fn run(
        &self,
        selection: Selection<'_>,
        progress: impl Fn(VerifyProgress),
    ) -> Result<Proved, DeployError> {
        let tally = Arc::new(FoldTally::default());
        let checks = try_join_all(self.checks.iter().map(|check| self.check(check, selection)));
        let (mut report, checked) =
            tokio::try_join!(self.entities(selection, tally.clone(), progress), checks)?;
        let differing = std::mem::take(&mut *tally.differing.lock());
        let rule = |journal: &UnreadableJournal| match self.readers.get(&journal.address.journal) {
            Some(service) if service.kind == Kind::Workflow => Rule::WorkflowAsksMore,
            _ => Rule::SnapshotDiffers,
        };
        let mut broken: Vec<_> = differing.into_iter().map(|it| (rule(&it), it)).collect();
        for (check, (failed, is_complete)) in self.checks.iter().zip(checked) {
            broken.extend(failed.into_iter().map(|journal| (check.rule(), journal)));
            report.is_complete &= is_complete;
        }
        Ok(Proved { report, broken })
    }

    /// Some journals that fail a check, and whether all were read.
    async fn check(
        &self,
        check: &JournalCheck,
        selection: Selection<'_>,
    ) -> Result<(Vec<UnreadableJournal>, bool), DeployError> {
        let readers = NewReaders::from([check.reader()]);
        let (to, mut found) = mpsc::channel::<Candidate>(VERIFY_QUEUED_MAX);
        let folding = async move {
            let mut failed = Vec::new();
            while failed.len() < VERIFY_NAMED_MAX
                && let Some(Candidate { address, .. }) = found.recv().await
            {
                failed.extend(check.fault(self.journal, &address).await?);
            }
            Ok(failed)
        };
        let candidates = Candidates { journal: self.journal, readers: &readers, to };
        Ok(tokio::try_join!(folding, find(candidates, selection))?)
    }

    async fn entities(
        &self,
        selection: Selection<'_>,
        tally: Arc<FoldTally>,
        progress: impl Fn(VerifyProgress),
    ) -> Result<VerifyReport, DeployError> {
        if self.readers.is_empty() {
            return Ok(VerifyReport { is_complete: true, ..VerifyReport::default() });
        }
        let (to, found) = mpsc::channel(VERIFY_QUEUED_MAX);
        let candidates = Candidates { journal: self.journal, readers: self.readers, to };
        let finding = find(candidates, selection);
        let (started, expected) = (clock::now(), AtomicU64::new(0));
        let now = |expected| VerifyProgress {
            journals: tally.journals.load(Relaxed),
            events: tally.events.load(Relaxed),
            unreadable: tally.failed.lock().len() as u64,
            expected,
            elapsed: started.elapsed(),
        };
        let counting = async { expected.store(self.expected(selection).await, Relaxed) };
        let telling = async {
            loop {
                tokio::time::sleep(VERIFY_PROGRESS_EVERY).await;
                progress(now(expected.load(Relaxed)));
            }
        };
        let is_complete = tokio::select! {
            done = async { tokio::try_join!(finding, self.fold(found, &tally)) } => done?.0,
            () = async { _ = tokio::join!(counting, telling) } => false,
        };
        progress(now(tally.journals.load(Relaxed)));
        self.report(&tally, is_complete).await
    }

    /// How many journals there are to read; 0 if that is not known.
    async fn expected(&self, selection: Selection<'_>) -> u64 {
        let Selection::Scope(scope, _) = selection else { return 0 };
        let mut expected = 0;
        for journal in self.readers.keys() {
            let most = scope.journals_max();
            // Only the progress depends on it.
            let Ok(count) = self.journal.count_entities(journal, most).await else { return 0 };
            expected += count.min(most) as u64;
        }
        expected
    }

    async fn fold(
        &self,
        found: mpsc::Receiver<Candidate>,
        tally: &Arc<FoldTally>,
    ) -> Result<(), StoreError> {
        let Some(nodes) = self.nodes else {
            return fold_here(self.journal, found, tally, &self.pace).await;
        };
        let (here, taken) = mpsc::channel(VERIFY_QUEUED_MAX);
        let is_urgent = matches!(self.pace, FoldPace::Urgent);
        let spread = Spread { nodes, is_urgent, tally, here };
        let spreading = async {
            spread.run(found).await;
            Ok(())
        };
        tokio::try_join!(fold_here(self.journal, taken, tally, &self.pace), spreading).map(drop)
    }

    /// Finds out why journals failed.
    async fn report(
        &self,
        tally: &FoldTally,
        is_complete: bool,
    ) -> Result<VerifyReport, DeployError> {
        let mut failed = std::mem::take(&mut *tally.failed.lock());
        failed.sort_by(|one, other| one.address.cmp(&other.address));
        let mut unreadable = Vec::new();
        let mut rest = failed.into_iter();
        for Candidate { service, address } in rest.by_ref() {
            unreadable.extend(pinpoint::pinpoint(self.journal, &service, &address).await?);
            if unreadable.len() == VERIFY_NAMED_MAX {
                break;
            }
        }
        Ok(VerifyReport {
            journals: tally.journals.load(Relaxed),
            events: tally.events.load(Relaxed),
            is_complete,
            unreadable_count: (unreadable.len() + rest.len()) as u64,
            unreadable,
            is_of_rollback: false,
        })
    }
}

/// Returns whether these were all journals.
async fn find(candidates: Candidates<'_>, selection: Selection<'_>) -> Result<bool, StoreError> {
    match selection {
        Selection::Scope(VerifyScope::All, _) => candidates.all().await.map(|()| true),
        Selection::Scope(_, ends) => candidates.newest(ends).await,
        Selection::Written(since, ends) => candidates.written(since, ends).await.map(|()| false),
    }
}

/// Folds journals for another node, until there was enough time for a part.
pub async fn fold_part(
    registry: &Registry,
    journal: &Journal,
    request: FoldJournals,
    pace: FoldPace,
) -> Result<FoldedJournals, DeployError> {
    let invalid = DeployError::invalid;
    let mut services = Vec::new();
    for reader in &request.readers {
        let digest = <[u8; 32]>::try_from(&reader.module[..]);
        let digest = Digest(digest.map_err(|_| invalid("a module's digest has 32 bytes"))?);
        let loaded = registry.module(digest).await?;
        let mut found = loaded.services.iter().filter(|it| *it.name.as_str() == *reader.service);
        services.push(found.next().cloned().ok_or_else(|| invalid("the module lacks a service"))?);
    }
    let mut listed = Vec::new();
    for journal in request.journals.into_iter().take(VERIFY_ASKED_MAX) {
        let service: Option<&Arc<Service>> = services.get(journal.reader as usize);
        let service = service.cloned().ok_or_else(|| invalid("a journal has no reader"))?;
        let address = Address { journal: service.journal.clone(), id: journal.id.into() };
        listed.push(Candidate { service, address });
    }
    let (to, found) = mpsc::channel(1);
    let until = clock::now() + VERIFY_PART_MAX;
    let sending = async {
        let (to, mut count) = (to, 0);
        for candidate in &listed {
            if to.send(candidate.clone()).await.is_err() {
                break;
            }
            count += 1;
            if clock::now() >= until {
                break;
            }
        }
        Ok(count)
    };
    let tally = Arc::new(FoldTally::default());
    let (count, ()) = tokio::try_join!(sending, fold_here(journal, found, &tally, &pace))?;
    let failed = tally.failed.lock();
    let failed: HashSet<&Address> = failed.iter().map(|candidate| &candidate.address).collect();
    let places = (0..).zip(&listed).filter(|(_, candidate)| failed.contains(&candidate.address));
    let failed = places.map(|(place, _)| place).collect();
    let differing = std::mem::take(&mut *tally.differing.lock()).into_iter().filter_map(|it| {
        let place = listed.iter().position(|candidate| candidate.address == it.address)? as u32;
        Some(Differing { place, seq: it.seq.0, type_name: it.type_name, reason: it.reason })
    });
    let differing = differing.collect();
    let events = tally.events.load(Relaxed);
    Ok(FoldedJournals { count, events, failed, differing, compared_snapshots: true })
}

/// Folds journals on threads of this node.
async fn fold_here(
    journal: &Journal,
    found: mpsc::Receiver<Candidate>,
    tally: &Arc<FoldTally>,
    pace: &FoldPace,
) -> Result<(), StoreError> {
    let found = Arc::new(tokio::sync::Mutex::new(found));
    let mut work = JoinSet::new();
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    for _ in 0..threads {
        let (steps, folded) = mpsc::channel(VERIFY_BATCHES_QUEUED_MAX);
        let (thread_tally, pace) = (tally.clone(), pace.clone());
        let thread = std::thread::Builder::new().name("verify".into());
        let (done, ended) = tokio::sync::oneshot::channel();
        let started = thread.spawn(move || {
            folding::fold(folded, thread_tally, pace);
            let _ = done.send(());
        });
        started.map_err(|error| StoreError::Read {
            reason: format!("no thread can be started to verify: {error}").into(),
        })?;
        let (journal, found) = (journal.clone(), found.clone());
        work.spawn(async move {
            let read = read(&journal, &found, steps).await;
            let _ = ended.await;
            read
        });
    }
    drop(found);
    while let Some(ended) = work.join_next().await {
        ended.unwrap_or_else(|panic| {
            Err(StoreError::Read { reason: format!("a verification ended early: {panic}").into() })
        })?;
    }
    Ok(())
}

/// Reads journals for one folding thread.
async fn read(
    journal: &Journal,
    candidates: &tokio::sync::Mutex<mpsc::Receiver<Candidate>>,
    steps: mpsc::Sender<Step>,
) -> Result<(), StoreError> {
    loop {
        let Some(candidate) = candidates.lock().await.recv().await else { return Ok(()) };
        let Candidate { service, address } = &candidate;
        let (kind, address) = (service.kind, address.clone());
        // Only a thread that has ended takes no steps.
        let _ = steps.send(Step::Begin(candidate)).await;
        if kind == Kind::Value {
            let newest = journal.load(&address, None).await?.seq;
            let page = journal.events(&address, newest, 1, REPLAY_BATCH_BYTES).await?;
            let state = page.events.last().and_then(|stored| value::state(&stored.event));
            if let Some(state) = state.cloned() {
                let _ = steps.send(Step::Restore(state)).await;
            }
        } else {
            let stored = journal.load(&address, None).await?;
            if kind == Kind::Workflow
                && let Some(status) = workflow::ended_status(journal, &address, stored.seq).await?
            {
                // Modules of older SDKs refuse it, and get the events from `pinpoint`.
                let _ = steps.send(Step::Restore(status)).await;
                let _ = steps.send(Step::End).await;
                continue;
            }
            let after = workflows::replayed_after(journal, kind, &address, stored.seq).await?;
            send(History::new(journal, &address, after, stored.seq), &steps).await?;
            if let Some(snapshot) = stored.snapshot.filter(|_| kind == Kind::EventSourced) {
                let mut later = History::new(journal, &address, snapshot.seq, stored.seq);
                // After a restore, the host does not use the snapshot.
                if !later.start_again().await? {
                    let _ = steps.send(Step::Resume(snapshot)).await;
                    send(later, &steps).await?;
                }
            }
        }
        let _ = steps.send(Step::End).await;
    }
}

async fn send(mut history: History<'_>, steps: &mpsc::Sender<Step>) -> Result<(), StoreError> {
    while let Some(step) = history.next().await? {
        let step = match step {
            HistoryStep::Events(events) => {
                Step::Apply(events.into_iter().map(history::timed).collect())
            }
            HistoryStep::StartAgain(None) => Step::StartAgain,
            HistoryStep::StartAgain(Some(trimmed)) => {
                let _ = steps.send(Step::StartAgain).await;
                Step::Restore(trimmed.state)
            }
        };
        let _ = steps.send(step).await;
    }
    Ok(())
}
