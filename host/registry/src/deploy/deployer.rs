//! The one task that changes what is live.

use std::collections::BTreeSet;
use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::sync::{mpsc, oneshot, watch};

use super::checks;
use super::loaded_revision::{LoadedCanary, LoadedRevision};
use super::retries::{Retried, Retries};
use super::stranded::{StrandedWork, removed_between};
use crate::error::DeployError;
use crate::group_record::begin_groups;
use crate::limits::{
    DEPLOYMENT_ATTEMPTS_MAX, DEPLOYMENT_NOTE_BYTES_MAX, LIVE_MODULES_MAX,
    REVISION_FOLLOWERS_QUEUED_MAX,
};
use crate::live::Live;
use crate::modules::{LoadedModule, Modules};
use crate::plan::{self, DeployPlan};
use crate::removed_targets::RemovedTargets;
use crate::rule::{Allowed, Break, Rule};
use crate::schema_history;
use stead_common::{Digest, Grants, ModuleGrants, Revision, Rollout, RolloutSteps, clock};
use stead_journal::{Journal, RevisionRecord, StoreError};

#[derive(Clone, Debug)]
pub struct DeployRequest {
    pub modules: Vec<Digest>,
    /// Only say what would change.
    pub plan: bool,
    /// Even if entity types that have journals disappear or change their kind.
    pub force: bool,
    pub note: String,
    /// What the actions of these modules may use of the world outside, and their settings.
    pub allow: ModuleGrants,
    /// Takes the place of `allow` for the modules that it has.
    pub allow_each: Grants,
    /// The rules that this deployment may break.
    pub allow_breaks: Vec<Rule>,
    /// Give the modules to a share of the entities first.
    pub canary: Option<RolloutSteps>,
}

impl DeployRequest {
    pub fn granted(&self, module: &Digest) -> &ModuleGrants {
        self.allow_each.0.get(module).unwrap_or(&self.allow)
    }

    pub fn allowed(&self) -> Allowed {
        Allowed::new(self.allow_breaks.clone(), self.force)
    }
}

/// The ways to a new revision.
pub enum RevisionChange {
    Deploy(DeployRequest),
    RollBack {
        to: Option<Revision>,
        allowed: Allowed,
        /// Why, if not an operator wants it.
        reason: Option<String>,
    },
    /// Gives the modules of a canary to more entities, unless another revision has followed it.
    NextStep {
        of: Revision,
    },
}

pub struct QueuedDeploy {
    pub change: RevisionChange,
    pub answer: oneshot::Sender<Result<DeployPlan, DeployError>>,
}

/// Gets the live revision after the next read of the store.
pub type Follower = oneshot::Sender<Result<Revision, DeployError>>;

pub struct Deployer {
    pub live: Arc<ArcSwap<Live>>,
    /// Told after each change of `live`.
    pub changed: watch::Sender<Revision>,
    modules: Modules,
    journal: Journal,
    current: LoadedRevision,
    /// The live revision as it was stored; none before the first.
    record: Option<RevisionRecord>,
    removed: Arc<RemovedTargets>,
    retries: Retries,
}

impl Deployer {
    pub async fn open(modules: Modules, journal: Journal) -> Result<Self, DeployError> {
        let mut current = LoadedRevision::default();
        let mut revision = Revision::default();
        let record = journal.newest_revision().await?;
        if let Some(record) = &record {
            current = current.load_next(&modules, record).await?;
            revision = record.revision;
        }
        current.log_broken();
        current.grant();
        let mut retries = Retries::new(modules.clone());
        retries.begin(current.worth_retry());
        let removed = Arc::new(RemovedTargets::read(&journal).await?);
        let live = Arc::new(ArcSwap::from_pointee(current.live(revision, 0, removed.clone())));
        let (changed, _) = watch::channel(revision);
        Ok(Self { live, changed, modules, journal, current, record, removed, retries })
    }

    /// Ends with the last handle.
    pub async fn run(
        mut self,
        mut deploys: mpsc::Receiver<QueuedDeploy>,
        mut followers: mpsc::Receiver<Follower>,
    ) {
        let mut waiting = Vec::new();
        loop {
            tokio::select! {
                queued = deploys.recv() => {
                    let Some(QueuedDeploy { change, answer }) = queued else { return };
                    // The caller may have gone away; the change takes place all the same.
                    let _ = answer.send(self.change(change).await);
                }
                count = followers.recv_many(&mut waiting, REVISION_FOLLOWERS_QUEUED_MAX) => {
                    if count == 0 {
                        return;
                    }
                    let live = self.follow().await;
                    for follower in waiting.drain(..) {
                        let _ = follower.send(live.clone());
                    }
                }
                retried = self.retries.ended() => self.take_in(retried),
            }
        }
    }

    /// Makes the newest revision of the store live: one that another node deployed, or an older one if
    /// the store has lost the live one.
    async fn follow(&mut self) -> Result<Revision, DeployError> {
        let newest = self.journal.newest_revision().await?;
        let is_lost = match (&self.record, &newest) {
            (None, None) => return Ok(self.revision()),
            (Some(live), Some(newest)) if is_same(live, newest) => return Ok(self.revision()),
            (Some(live), Some(newest)) if newest.revision > live.revision => {
                !self.journal.revisions().await?.iter().any(|stored| is_same(live, stored))
            }
            (live, _) => live.is_some(),
        };
        let next = match &newest {
            Some(record) => self.current.load_next(&self.modules, record).await?,
            None => LoadedRevision::default(),
        };
        next.log_broken();
        self.removed = Arc::new(RemovedTargets::read(&self.journal).await?);
        if let Some(lost) = self.record.take().filter(|_| is_lost) {
            self.journal.metrics().revisions_lost.inc();
            tracing::error!(
                revision = %lost.revision, note = lost.note,
                "the store has lost the live revision; the node serves the store's newest one until you deploy again"
            );
        }
        match newest {
            Some(record) => self.go_live(next, record).await,
            None => {
                self.show(next, Revision::default());
                self.retries.begin(self.current.worth_retry());
            }
        }
        Ok(self.revision())
    }

    /// Adds the modules of the live revision that could be loaded by now.
    fn take_in(&mut self, retried: Vec<Retried>) {
        for (digest, _) in retried.iter().filter(|(_, result)| result.is_ok()) {
            tracing::info!(module = %digest, "a module that was left out could be loaded");
        }
        let next = self.current.with_retried(retried);
        next.log_broken();
        if !next.broken().eq(self.current.broken()) {
            self.show(next, self.revision());
        }
        self.retries.again(self.current.worth_retry());
    }

    /// If several nodes deploy at once, one is first, and the others try again on top of its
    /// revision.
    async fn change(&mut self, change: RevisionChange) -> Result<DeployPlan, DeployError> {
        let attempts_max = match change {
            // After another deploy, "the revision before" is not the one that the caller meant.
            RevisionChange::RollBack { to: None, .. } => 1,
            _ => DEPLOYMENT_ATTEMPTS_MAX,
        };
        let mut attempt = 1;
        loop {
            self.follow().await?;
            let result = match &change {
                RevisionChange::Deploy(request) => self.deploy(request).await,
                RevisionChange::RollBack { to, allowed, reason } => {
                    self.roll_back(*to, allowed, reason.as_deref()).await
                }
                RevisionChange::NextStep { of } => self.next_step(*of).await,
            };
            match result {
                Err(DeployError::Overtaken(_)) if attempt < attempts_max => attempt += 1,
                result => return result,
            }
        }
    }

    async fn deploy(&mut self, request: &DeployRequest) -> Result<DeployPlan, DeployError> {
        let invalid = |fault: String| Err(DeployError::invalid(fault));
        if request.note.len() > DEPLOYMENT_NOTE_BYTES_MAX {
            let bytes = request.note.len();
            return invalid(format!(
                "the note has {bytes} bytes; the limit is {DEPLOYMENT_NOTE_BYTES_MAX}"
            ));
        }
        if let Some(canary) = &self.current.canary {
            let (revision, percent) = (self.revision(), canary.rollout.percent());
            return Err(DeployError::CanaryRuns { revision, percent });
        }
        let digests: BTreeSet<Digest> = request.modules.iter().copied().collect();
        if digests.is_empty() || digests.len() > LIVE_MODULES_MAX {
            return invalid(format!("name 1 to {LIVE_MODULES_MAX} modules to deploy"));
        }
        // This node may still have a module whose upload the store has lost.
        let stored = self.modules.records().await?;
        let is_missing = |digest: &&Digest| stored.iter().all(|module| module.digest != **digest);
        if let Some(missing) = digests.iter().find(is_missing) {
            return Err(DeployError::UnknownModule(*missing));
        }
        let mut new = Vec::with_capacity(digests.len());
        for digest in digests {
            new.push(self.current.load_module(&self.modules, digest).await?);
        }
        new.iter().try_for_each(|loaded| loaded.check_for_deploy())?;
        let new_outlines: Vec<_> = new.iter().map(|loaded| loaded.outline.clone()).collect();
        DeployError::if_any(plan::conflicts(&new_outlines))?;
        let checks::DeployRemarks { notes, warnings, renames } = checks::check_deploy(
            &self.journal,
            &self.modules,
            &stored,
            &self.current,
            &new,
            request,
        )
        .await?;
        let secrets = request.modules.iter().flat_map(|module| &request.granted(module).secrets);
        self.check_secrets(secrets.collect()).await?;
        let next = self.current.replace(new, &new_outlines, |it| request.granted(it).clone());
        if next.len() > LIVE_MODULES_MAX {
            return invalid(format!("at most {LIVE_MODULES_MAX} modules can be live"));
        }
        let mut planned =
            DeployPlan { warnings, renames, ..self.plan(&next, &request.allowed()).await? };
        planned.notes.extend(notes);
        let Some(steps) = request.canary.clone().filter(|_| planned.revision > self.revision())
        else {
            return self.take_over(next, planned, request.plan, request.note.clone()).await;
        };
        let canary = self.canary(next, steps);
        if canary.live_canary().is_none_or(|canary| canary.is_empty()) {
            return invalid(
                "no entities have other code than these modules, so there is nothing to compare a canary \
                 with; deploy without --canary"
                    .into(),
            );
        }
        let note = request.allowed().noted(&request.note);
        self.take_over(canary, planned, request.plan, note).await
    }

    /// The live revision, beside which some entities have the modules of `next`.
    fn canary(&self, next: LoadedRevision, steps: RolloutSteps) -> LoadedRevision {
        let rollout = Rollout {
            from: self.revision(),
            modules: next.digests(),
            grants: next.grants.clone(),
            steps,
            step: 0,
        };
        let canary = LoadedCanary { rollout, since_ms: clock::unix_ms(), revision: next };
        self.current.with_canary(canary)
    }

    async fn next_step(&mut self, of: Revision) -> Result<DeployPlan, DeployError> {
        let canary = self.current.canary.as_deref().filter(|_| self.revision() == of).cloned();
        let Some(LoadedCanary { rollout, revision, .. }) = canary else {
            return Err(DeployError::NoCanary);
        };
        let (next, note) = match rollout.next() {
            Some(next) => {
                let note = format!("canary: {}% of the entities", next.percent());
                let next = LoadedCanary { rollout: next, since_ms: clock::unix_ms(), revision };
                (self.current.with_canary(next), note)
            }
            None => (revision, "canary: all entities".to_owned()),
        };
        // Whether entities lose their module was decided when the canary began.
        let planned = self.plan(&next, &Allowed::ALL).await?;
        self.take_over(next, planned, false, note).await
    }

    /// A secret that is not there yet is more likely a wrong name.
    async fn check_secrets(&self, names: BTreeSet<&String>) -> Result<(), DeployError> {
        if names.is_empty() {
            return Ok(());
        }
        let known = self.journal.secrets().await?;
        let is_missing = |name: &&String| known.iter().all(|record| record.name != **name);
        let faults = names.into_iter().filter(is_missing).map(|name| {
            format!("there is no secret {name}; set it first with `stead secret set {name}`")
        });
        DeployError::if_any(faults.collect())
    }

    async fn roll_back(
        &mut self,
        to: Option<Revision>,
        allowed: &Allowed,
        reason: Option<&str>,
    ) -> Result<DeployPlan, DeployError> {
        let earlier = self.live.load().earlier();
        let records = self.journal.revisions().await?;
        let record = records.into_iter().find(|record| record.revision == to.unwrap_or(earlier));
        let record = record.ok_or(match to {
            Some(to) => DeployError::UnknownRevision(to),
            None => DeployError::NoEarlierRevision,
        })?;
        let mut modules = Vec::with_capacity(record.modules.len());
        for digest in record.modules {
            modules.push(self.current.load_module(&self.modules, digest).await?);
        }
        let next = LoadedRevision::of(modules, record.grants);
        let warnings =
            checks::check_rollback(&self.journal, &self.modules, &self.current, &next, allowed)
                .await?;
        // Nothing must keep the host from undoing a canary.
        let allowed = if reason.is_some() { Allowed::ALL } else { allowed.clone() };
        let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        let note = format!("rollback to revision {}{reason}", record.revision);
        let mut planned = DeployPlan { warnings, ..self.plan(&next, &allowed).await? };
        if let Some(canary) = &self.current.canary {
            planned.changes = plan::changes(&canary.revision.outlines(), &next.outlines());
        }
        self.take_over(next, planned, false, note).await
    }

    fn revision(&self) -> Revision {
        self.live.load().revision
    }

    /// Lists the changes of the next revision. It has the number of the live one if nothing changes.
    async fn plan(
        &self,
        next: &LoadedRevision,
        allowed: &Allowed,
    ) -> Result<DeployPlan, DeployError> {
        let current = self.revision();
        let (before, after) = (self.current.outlines(), next.outlines());
        let changes = plan::changes(&before, &after);
        let plan = |revision| DeployPlan {
            revision,
            changes,
            grants: next.grants.clone(),
            notes: Vec::new(),
            warnings: Vec::new(),
            renames: Vec::new(),
        };
        if self.current.is_like(next) {
            return Ok(plan(current));
        }
        DeployError::if_any(plan::shared_claims(&after))?;
        let mut planned = plan(Revision(current.0 + 1));
        for orphan in plan::orphans(&before, &after) {
            let breaks = self.check_orphan(orphan, allowed).await?;
            planned.notes.extend(breaks.iter().map(Break::note));
        }
        Ok(planned)
    }

    /// Returns the rules that the loss of a journal's service breaks, if they are allowed.
    async fn check_orphan(
        &self,
        orphan: plan::Orphan,
        allowed: &Allowed,
    ) -> Result<Vec<Break>, DeployError> {
        let plan::Orphan { journal, is_taken, is_continued, change } = orphan;
        let mut breaks = Vec::new();
        if is_taken {
            if !allowed.has(Rule::ServiceRenamed) {
                return Err(DeployError::JournalTaken { journal, change });
            }
            let what =
                format!("the journal {journal} has a service, and the new revision {change}");
            breaks.push(Break::new(Rule::ServiceRenamed, what));
        }
        if is_continued {
            return Ok(breaks);
        }
        let may_orphan = allowed.has(Rule::EntitiesOrphaned);
        if !may_orphan {
            // An atomic command may just have made the first entity.
            self.journal.complete_ends().await?;
        }
        if self.journal.count_entities(&journal, 1).await? > 0 {
            if !may_orphan {
                return Err(DeployError::WouldOrphan { journal, change });
            }
            let what = format!("{journal} has entities, and the new revision {change}");
            breaks.push(Break::new(Rule::EntitiesOrphaned, what));
        }
        Ok(breaks)
    }

    async fn take_over(
        &mut self,
        next: LoadedRevision,
        mut planned: DeployPlan,
        only_plan: bool,
        note: String,
    ) -> Result<DeployPlan, DeployError> {
        let revision = planned.revision;
        if revision == self.revision() {
            return Ok(planned);
        }
        let before = self.live.load_full();
        let after = next.live(revision, before.generation, self.removed.clone());
        let mut stranded = StrandedWork::find(&self.journal, &before, &after).await?;
        if only_plan {
            planned.warnings.extend(stranded.warnings);
            return Ok(planned);
        }
        let stays =
            |old: &LoadedModule| next.in_use().any(|it| it.module.digest == old.module.digest);
        let retired: Vec<_> = self.current.in_use().filter(|old| !stays(old)).collect();
        for old in retired {
            schema_history::keep(&self.journal, old).await?;
        }
        begin_groups(&self.journal, &before, &after).await?;
        let removed_ms = stranded.date_removal(&self.journal).await?;
        planned.warnings.extend(stranded.warnings.iter().cloned());
        RemovedTargets::note(&self.journal, &stranded.removed, revision, removed_ms).await?;
        self.removed = Arc::new(RemovedTargets::read(&self.journal).await?);
        let record = RevisionRecord {
            revision,
            modules: next.digests(),
            created_at_ms: clock::unix_ms(),
            note,
            grants: next.grants.clone(),
            rollout: next.canary.as_ref().map(|canary| canary.rollout.clone()),
        };
        match self.journal.put_revision(&record).await {
            Ok(()) => {}
            Err(StoreError::Conflict { .. }) => return Err(DeployError::Overtaken(revision)),
            Err(error) => return Err(error.into()),
        }
        self.go_live(next, record).await;
        // Nobody reads the response when the host itself steps or undoes a canary.
        for warning in stranded.warnings {
            tracing::warn!(%revision, warning, "a revision leaves work without its target");
        }
        Ok(planned)
    }

    async fn go_live(&mut self, next: LoadedRevision, record: RevisionRecord) {
        let (revision, note) = (record.revision, record.note.as_str());
        let before = self.live.load_full();
        let after = next.live(revision, before.generation, self.removed.clone());
        let removed = removed_between(&before, &after);
        let switched_ms = clock::unix_ms();
        Arc::make_mut(&mut self.removed).add(&removed, revision, switched_ms);
        self.show(next, revision);
        self.retries.begin(self.current.worth_retry());
        tracing::info!(%revision, note, "a revision took effect");
        self.record = Some(record);
        let noted = RemovedTargets::note(&self.journal, &removed, revision, switched_ms).await;
        if let Err(error) = noted {
            tracing::warn!(%revision, %error, "the time at which this node lost methods is not stored");
        }
    }

    fn show(&mut self, next: LoadedRevision, revision: Revision) {
        next.grant();
        let generation = self.live.load().generation + 1;
        self.live.store(Arc::new(next.live(revision, generation, self.removed.clone())));
        let replaced = std::mem::replace(&mut self.current, next);
        for loaded in replaced.in_use() {
            self.modules.remember(Arc::clone(loaded));
        }
        self.changed.send_replace(revision);
    }
}

/// A number alone does not tell: after a loss, the store gives it to another revision.
fn is_same(one: &RevisionRecord, other: &RevisionRecord) -> bool {
    (one.revision, one.created_at_ms, &one.modules)
        == (other.revision, other.created_at_ms, &other.modules)
}
