//! Folds the journals of a store with new code, and finds out why some fail.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use stead_proto::peer::v1::{FoldJournals, FoldedJournals};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::history::{History, HistoryStep};
use crate::kind::value;
use crate::registry::verify_report::VerifyReport;
use crate::registry::{DeployError, Kind, Registry, Service};
use crate::verification::candidates::{Candidates, NewReaders, VerifyScope};
use crate::verification::folding::{self, Candidate, FoldTally, Step};
use crate::verification::nodes::{FoldingNodes, Spread};
use crate::verification::pinpoint;
use crate::verification::progress::VerifyProgress;
use crate::verification::rest::FoldPace;
use stead_common::limits::{
    REPLAY_BATCH_BYTES, VERIFY_ASKED_MAX, VERIFY_BATCHES_QUEUED_MAX, VERIFY_NAMED_MAX,
    VERIFY_PART_MAX, VERIFY_PROGRESS_EVERY, VERIFY_QUEUED_MAX,
};
use stead_common::{Address, Digest, Seq, clock};
use stead_journal::{GroupPosition, Journal, StoreError};

/// Whether new code can read the journals of a store.
pub struct Proof<'a> {
    pub journal: &'a Journal,
    pub readers: &'a NewReaders,
    pub pace: FoldPace,
    pub nodes: Option<&'a dyn FoldingNodes>,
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
    ) -> Result<VerifyReport, DeployError> {
        if self.readers.is_empty() {
            return Ok(VerifyReport { is_complete: true, ..VerifyReport::default() });
        }
        let tally = Arc::new(FoldTally::default());
        let (to, found) = mpsc::channel(VERIFY_QUEUED_MAX);
        let candidates = Candidates { journal: self.journal, readers: self.readers, to };
        let finding = async move {
            match selection {
                Selection::Scope(VerifyScope::All, _) => candidates.all().await.map(|()| true),
                Selection::Scope(_, ends) => candidates.newest(ends).await,
                Selection::Written(since, ends) => {
                    candidates.written(since, ends).await.map(|()| false)
                }
            }
        };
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
        })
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
    Ok(FoldedJournals { count, events: tally.events.load(Relaxed), failed })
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
        let (is_value, address) = (service.kind == Kind::Value, address.clone());
        // Only a thread that has ended takes no steps.
        let _ = steps.send(Step::Begin(candidate)).await;
        if is_value {
            let newest = journal.load(&address, None).await?.seq;
            let page = journal.events(&address, newest, 1, REPLAY_BATCH_BYTES).await?;
            let state = page.events.last().and_then(|stored| value::state(&stored.event));
            if let Some(state) = state.cloned() {
                let _ = steps.send(Step::Restore(state)).await;
            }
        } else {
            let mut history = History::new(journal, &address, Seq::ZERO, Seq(u64::MAX));
            while let Some(step) = history.next().await? {
                let step = match step {
                    HistoryStep::Events(events) => {
                        Step::Apply(events.into_iter().map(|stored| stored.event).collect())
                    }
                    HistoryStep::StartAgain => Step::StartAgain,
                };
                let _ = steps.send(step).await;
            }
        }
        let _ = steps.send(Step::End).await;
    }
}
