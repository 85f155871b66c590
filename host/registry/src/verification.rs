//! Verifies, before new code is live, that it can read what is stored.
//!
//! A verification folds journals with the new code, as an activation would, but from the first event on, and
//! compares the result with the state from the stored snapshot. New code of views has to take the same events. The work
//! runs beside the traffic, on threads of the lowest priority. Journals that are written meanwhile are folded again,
//! the last ones after the switch; if one of them fails, the switch is undone.

mod candidates;
mod checks;
mod event_types;
mod folding;
mod instances;
pub mod nodes;
pub mod ongoing;
mod open_workflows;
mod pinpoint;
mod progress;
mod proof;
mod rest;
pub mod rows;
mod same;
pub mod shadow;
pub mod snapshots;
mod workflows;

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use stead_proto::peer::v1::{FoldJournals, FoldedJournals};

use crate::limits::{VERIFY_KEPT_MAX, VERIFY_ROUNDS_MAX, VERIFY_VALID_FOR, VERIFY_WRITTEN_FEW};
use crate::plan::DeployPlan;
use crate::verify_report::VerifyReport;
use crate::{Allowed, Break, DeployError, DeployRequest, Registry, Rule, Service};
use candidates::NewReaders;
use checks::JournalCheck;
use nodes::FoldingNodes;
use ongoing::{
    OngoingVerification, Verification, Verifications, VerifyEnd, VerifyOrder, VerifyPurpose,
};
use proof::{Proof, Proved, Selection};
use rest::FoldPace;
use shadow::ShadowSlot;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::Metrics;
use stead_common::{Digest, Revision};
use stead_journal::{GroupPosition, Journal};

pub use candidates::VerifyScope;
pub use progress::VerifyProgress;

/// Cheap to clone.
#[derive(Clone)]
pub struct Verifier(Arc<Inner>);

struct Inner {
    registry: Registry,
    journal: Journal,
    shadow: ShadowSlot,
    /// None if no commands run beside it.
    metrics: Option<Metrics>,
    /// None on a node that runs alone.
    nodes: Option<Arc<dyn FoldingNodes>>,
    ongoing: Verifications,
    /// The newest last.
    verified: Mutex<VecDeque<Verified>>,
}

/// Modules that can read all that was stored when the feeds ended there.
#[derive(Clone)]
struct Verified {
    modules: Vec<Digest>,
    scope: VerifyScope,
    ends: Vec<GroupPosition>,
    /// A deployment has to allow these.
    breaks: Vec<Break>,
    /// Whether every journal was read.
    is_complete: bool,
    at: Instant,
}

impl Verified {
    fn of(
        modules: &[Digest],
        scope: VerifyScope,
        ends: Vec<GroupPosition>,
        proved: &Proved,
    ) -> Self {
        let mut modules = modules.to_vec();
        modules.sort();
        let (breaks, is_complete) = (proved.breaks(), proved.report.is_complete);
        Self { modules, scope, ends, breaks, is_complete, at: clock::now() }
    }
}

/// What a verification runs.
struct NewCode {
    entities: NewReaders,
    checks: Vec<JournalCheck>,
    /// Rules that count as broken unless every journal is read.
    doubts: Vec<Break>,
}

impl Verifier {
    /// The turns of entities look into the slot.
    pub fn new(
        registry: Registry,
        journal: Journal,
        shadow: ShadowSlot,
        metrics: Metrics,
        nodes: Option<Arc<dyn FoldingNodes>>,
    ) -> Self {
        let (ongoing, verified) = (Verifications::default(), Mutex::default());
        let metrics = Some(metrics);
        Self(Arc::new(Inner { registry, journal, shadow, metrics, nodes, ongoing, verified }))
    }

    /// For a store that no node uses.
    pub fn without_node(registry: Registry, journal: Journal) -> Self {
        let (shadow, metrics, nodes, ongoing, verified) = Default::default();
        Self(Arc::new(Inner { registry, journal, shadow, metrics, nodes, ongoing, verified }))
    }

    /// The verifications of this node that run, and some that have ended. The newest last.
    pub fn verifications(&self) -> Vec<Verification> {
        self.0.ongoing.list()
    }

    /// Verifies uploaded modules. Dropping the future ends the work.
    pub async fn verify(
        &self,
        modules: &[Digest],
        scope: VerifyScope,
        order: VerifyOrder,
        progress: impl Fn(VerifyProgress),
    ) -> Result<VerifyReport, DeployError> {
        // The deployment itself knows which rules are allowed.
        let allowed = match order.purpose {
            VerifyPurpose::Deploy => Allowed::ALL,
            _ => Allowed::default(),
        };
        self.fold(modules, scope, order, &allowed, progress).await.map(Proved::into_report)
    }

    /// Verifies the modules of a deployment, and then goes the way of [`deploy`](Self::deploy) without the switch. Returns
    /// what that would have returned too.
    pub async fn rehearse(
        &self,
        request: DeployRequest,
        scope: VerifyScope,
        asked_by: String,
        progress: impl Fn(VerifyProgress),
    ) -> Result<(VerifyReport, Result<DeployPlan, DeployError>), DeployError> {
        let order = VerifyOrder { purpose: VerifyPurpose::Verify, asked_by };
        let proved =
            self.fold(&request.modules, scope, order.clone(), &request.allowed(), progress).await?;
        let verdict = match proved.report.unreadable_count {
            0 => self.judge(DeployRequest { plan: true, ..request }, scope, Some(order)).await,
            _ => Err(DeployError::Unreadable(proved.report.clone())),
        };
        Ok((proved.into_report(), verdict))
    }

    /// Leaves out the journals that only break an allowed rule.
    async fn fold(
        &self,
        modules: &[Digest],
        scope: VerifyScope,
        order: VerifyOrder,
        allowed: &Allowed,
        progress: impl Fn(VerifyProgress),
    ) -> Result<Proved, DeployError> {
        let is_for_deploy = matches!(order.purpose, VerifyPurpose::Deploy);
        let ongoing = self.0.ongoing.begin(order, modules)?;
        let told = |now| {
            ongoing.tell(now);
            progress(now);
        };
        let verified = async {
            let readers = self.new_code(modules, !is_for_deploy).await?;
            let ends = self.0.journal.complete_ends().await?;
            let proof = self.proof(&readers, self.beside_commands());
            let mut proved = proof.run(Selection::Scope(scope, &ends), told).await?;
            let live = self.0.registry.live();
            // A deployment does not answer for the code that is live already.
            let has_live = live.modules.iter().any(|it| modules.contains(&it.digest));
            let is_reusable = is_for_deploy || !has_live || proved.broken.is_empty();
            if proved.report.unreadable_count == 0 && is_reusable {
                self.remember(Verified::of(modules, scope, ends, &proved));
            }
            proved.broken.retain(|(rule, _)| !allowed.has(*rule));
            Ok(proved)
        };
        let verified = verified.await;
        ongoing.end(match &verified {
            Ok(proved) if accepted(proved, allowed).is_err() => VerifyEnd::Refused,
            verified => VerifyEnd::of(verified),
        });
        verified
    }

    fn remember(&self, new: Verified) {
        let mut verified = self.0.verified.lock();
        verified.push_back(new);
        if verified.len() > VERIFY_KEPT_MAX {
            verified.pop_front();
        }
    }

    /// Deploys modules that can read what is stored. If the caller goes away before the switch, nothing is
    /// deployed.
    pub async fn deploy(
        &self,
        request: DeployRequest,
        scope: VerifyScope,
        asked_by: String,
    ) -> Result<DeployPlan, DeployError> {
        let order =
            (!request.plan).then_some(VerifyOrder { purpose: VerifyPurpose::Deploy, asked_by });
        self.judge(request, scope, order).await
    }

    /// Every check of a deployment, and the switch unless it is a plan. Without an order it reads no journals.
    async fn judge(
        &self,
        mut request: DeployRequest,
        scope: VerifyScope,
        order: Option<VerifyOrder>,
    ) -> Result<DeployPlan, DeployError> {
        if scope == VerifyScope::None {
            // For the steps of a canary, which are verified all the same.
            request.allow_breaks.extend(Rule::OF_JOURNALS);
        }
        let (registry, allowed) = (self.0.registry.clone(), request.allowed());
        let modules = request.modules.clone();
        // Faults that are found at once.
        let mut plan = registry.deploy(DeployRequest { plan: true, ..request.clone() }).await?;
        let warnings = self.check_event_types(&request).await?;
        if let Some(order) = order {
            let deploy = async move { registry.deploy(request).await };
            plan = match scope {
                VerifyScope::None => deploy.await?,
                _ => self.switch(&modules, scope, order, allowed, deploy).await?,
            };
        }
        plan.warnings.extend(warnings);
        let live = self.0.registry.live();
        plan.notes.extend(workflows::marker_notes(&self.0.journal, &live, &modules, scope).await);
        Ok(plan)
    }

    /// As [`Registry::roll_back`], if the earlier modules can read what is stored now.
    pub async fn roll_back(
        &self,
        to: Option<Revision>,
        allowed: Allowed,
        asked_by: String,
    ) -> Result<DeployPlan, DeployError> {
        let registry = &self.0.registry;
        let to_find = to.unwrap_or_else(|| registry.live().earlier());
        let records = registry.revisions().await?;
        let found = records.into_iter().find(|record| record.revision == to_find);
        match found {
            Some(record) if !allowed.is_forced() => {
                let (registry, rules) = (registry.clone(), allowed.clone());
                let roll_back = async move { registry.roll_back(to, rules).await };
                let order = VerifyOrder { purpose: VerifyPurpose::RollBack, asked_by };
                let switched =
                    self.switch(&record.modules, VerifyScope::Newest, order, allowed, roll_back);
                switched.await.map_err(DeployError::of_rollback)
            }
            _ => registry.roll_back(to, allowed).await,
        }
    }

    /// Gives the modules of a canary to more entities, if they can read what the old code has stored.
    pub async fn next_step(&self, of: Revision) -> Result<DeployPlan, DeployError> {
        let registry = self.0.registry.clone();
        let live = registry.live();
        let Some(canary) = live.canary.clone().filter(|_| live.revision == of) else {
            return Err(DeployError::NoCanary);
        };
        let next = async move { registry.next_step(of).await };
        let order = VerifyOrder { purpose: VerifyPurpose::Canary, asked_by: String::new() };
        let allowed = self.allowed_to_canary().await?;
        self.switch(&canary.rollout.modules, VerifyScope::Newest, order, allowed, next).await
    }

    /// What the deploy has allowed that began the canary.
    async fn allowed_to_canary(&self) -> Result<Allowed, DeployError> {
        let first = Revision(self.0.registry.live().earlier().0 + 1);
        let records = self.0.registry.revisions().await?;
        let record = records.iter().find(|record| record.revision == first);
        Ok(record.map(|record| Allowed::of_note(&record.note)).unwrap_or_default())
    }

    /// Gives all entities the code that they had before a canary, if it can read what the canary has stored.
    pub async fn undo_canary(&self, reason: String) -> Result<DeployPlan, DeployError> {
        let registry = self.0.registry.clone();
        let old: Vec<Digest> = registry.live().modules.iter().map(|it| it.digest).collect();
        let undo = async move { registry.undo_canary(reason).await };
        let order = VerifyOrder { purpose: VerifyPurpose::RollBack, asked_by: String::new() };
        let allowed = self.allowed_to_canary().await?;
        let switched = self.switch(&old, VerifyScope::Newest, order, allowed, undo).await;
        switched.map_err(DeployError::of_rollback)
    }

    async fn switch(
        &self,
        modules: &[Digest],
        scope: VerifyScope,
        order: VerifyOrder,
        allowed: Allowed,
        switch: impl Future<Output = Result<DeployPlan, DeployError>> + Send + 'static,
    ) -> Result<DeployPlan, DeployError> {
        let Inner { registry, journal, .. } = &*self.0;
        let changes =
            workflows::check(registry, journal, modules, &allowed, scope, order.purpose).await?;
        // A rollback may end something bad.
        let pace = match order.purpose {
            VerifyPurpose::RollBack => FoldPace::Urgent,
            _ => self.beside_commands(),
        };
        let is_rehearsal = matches!(order.purpose, VerifyPurpose::Verify);
        // The events that earlier code does not know are among the newest.
        let has_doubts = is_rehearsal || matches!(order.purpose, VerifyPurpose::Deploy);
        let ongoing = self.0.ongoing.begin(order, modules)?;
        let proved = async {
            let mut code = self.new_code(modules, false).await?;
            code.doubts.retain(|_| has_doubts);
            let verified = self.prove(&code, modules, scope, pace, &allowed, &ongoing).await?;
            Ok::<_, DeployError>((code, verified))
        };
        let (readers, Verified { ends, mut breaks, is_complete, .. }) = match proved.await {
            Ok(proved) => proved,
            Err(error) => {
                let failed = Err(error);
                ongoing.end(VerifyEnd::of(&failed));
                return failed;
            }
        };
        if !is_complete {
            breaks.extend(readers.doubts.iter().cloned());
        }
        let verifier = self.clone();
        // From here on it takes place, even if the caller goes away.
        let switched = stead_common::spawn(async move {
            let before = verifier.0.registry.live().revision;
            let switched = match switch.await {
                Ok(mut plan) => {
                    plan.notes.extend(breaks.iter().map(Break::note));
                    plan.warnings.extend(changes);
                    match is_rehearsal {
                        true => Ok(plan),
                        false => verifier.check_end(&readers, &ends, &allowed, before, plan).await,
                    }
                }
                Err(error) => Err(error),
            };
            ongoing.end(VerifyEnd::of(&switched));
            switched
        });
        switched.await.unwrap_or_else(|_| Err(DeployError::stopped()))
    }

    /// Fails unless the modules can read what is stored.
    async fn prove(
        &self,
        code: &NewCode,
        modules: &[Digest],
        scope: VerifyScope,
        pace: FoldPace,
        allowed: &Allowed,
        ongoing: &OngoingVerification,
    ) -> Result<Verified, DeployError> {
        let mut verified = match self.verified(modules, scope) {
            Some(verified) => verified,
            None => {
                let ends = self.0.journal.complete_ends().await?;
                let (proof, selection) = (self.proof(code, pace), Selection::Scope(scope, &ends));
                let proved = proof.run(selection, |now| ongoing.tell(now)).await?;
                accepted(&proved, allowed)?;
                Verified::of(modules, scope, ends, &proved)
            }
        };
        let doubts = if verified.is_complete { &[][..] } else { &code.doubts[..] };
        allowed.check([&verified.breaks[..], doubts].concat())?;
        // Throttled, it would never catch up with a busy node's writes.
        let proof = self.proof(code, FoldPace::Urgent);
        let mut written = u64::MAX;
        for _ in 0..VERIFY_ROUNDS_MAX {
            let next = self.0.journal.complete_ends().await?;
            let proved = proof.run(Selection::Written(&verified.ends, &next), |_| ()).await?;
            accepted(&proved, allowed)?;
            let mut breaks = proved.breaks();
            breaks.retain(|new| verified.breaks.iter().all(|known| known.rule != new.rule));
            verified.breaks.extend(breaks);
            let report = proved.report;
            // Under load the same journals are written all the time, so further rounds gain nothing.
            let is_last =
                report.journals <= VERIFY_WRITTEN_FEW as u64 || report.journals > written / 2;
            written = report.journals;
            verified.ends = next;
            if is_last {
                break;
            }
        }
        verified.at = clock::now();
        self.remember(verified.clone());
        Ok(verified)
    }

    /// Folds what the old code wrote until the very end, and undoes the switch if that cannot be read.
    async fn check_end(
        &self,
        readers: &NewCode,
        ends: &[GroupPosition],
        allowed: &Allowed,
        before: Revision,
        plan: DeployPlan,
    ) -> Result<DeployPlan, DeployError> {
        let registry = &self.0.registry;
        if plan.revision == before {
            return Ok(plan);
        }
        let mut proved = self.prove_end(readers, ends).await;
        if proved.is_err() {
            proved = self.prove_end(readers, ends).await;
        }
        let proved = proved.map_err(|error| {
            tracing::error!(%error, "the last events before a deployment were not verified");
            DeployError::Journal(format!(
                "revision {} took effect, but the last events before it could not be verified: {error}; check \
                 them with `stead verify`, or go back with `stead rollback`",
                plan.revision
            ))
        })?;
        let Err(report) = accepted(&proved, allowed) else { return Ok(plan) };
        if registry.live().revision != plan.revision {
            tracing::error!(%report, "a deployment cannot be undone, because another one followed");
            return Err(report);
        }
        tracing::error!(revision = %plan.revision, %report, "the deployment is undone");
        // Another deployment may have come between `before` and this one.
        let replaced = Revision(plan.revision.0.saturating_sub(1));
        match registry.roll_back(Some(replaced), Allowed::ALL).await {
            Ok(_) => Err(report),
            Err(error) => Err(DeployError::Journal(format!(
                "{report}\nrevision {} could not be undone: {error}; go back with `stead rollback --force`",
                plan.revision
            ))),
        }
    }

    /// A verification that was asked for by itself, a moment ago.
    fn verified(&self, modules: &[Digest], scope: VerifyScope) -> Option<Verified> {
        let mut modules = modules.to_vec();
        modules.sort();
        let verified = self.0.verified.lock();
        let is_enough = |found: &&Verified| {
            found.modules == modules
                && found.scope >= scope
                && found.at.elapsed() < VERIFY_VALID_FOR
        };
        verified.iter().rev().find(is_enough).cloned()
    }

    /// The entities and views of modules that are not live yet, or `also_live`.
    async fn new_code(&self, modules: &[Digest], also_live: bool) -> Result<NewCode, DeployError> {
        let live = self.0.registry.live();
        let entities = self.readers(modules).await?;
        let mut code = NewCode { entities, checks: Vec::new(), doubts: Vec::new() };
        for (journal, new) in &code.entities {
            let Some(old) = live.by_journal(journal) else { continue };
            code.checks.extend(JournalCheck::decoding(old, new));
            code.doubts.extend(event_types::removed(old, new));
        }
        for digest in modules {
            let is_live = live.modules.iter().any(|module| module.digest == *digest);
            for service in &self.0.registry.module(*digest).await?.services {
                if also_live && service.kind.folds_journals() {
                    code.entities.insert(service.journal.clone(), service.clone());
                }
                if let Some(view) = service.view().filter(|_| !is_live) {
                    let is_like = |old: &&Arc<Service>| {
                        old.view().is_some_and(|old| old.journal == view.journal)
                    };
                    let old = live.services.get(&service.name).filter(is_like).cloned();
                    if let Some(old) = old.clone()
                        && self.0.journal.has_trimmed(&view.journal).await?
                    {
                        code.checks.push(JournalCheck::SameRows { new: service.clone(), old });
                    }
                    code.checks.push(JournalCheck::View { new: service.clone(), old });
                }
            }
        }
        Ok(code)
    }

    /// Fails if live consumers or views would miss events from now on. Returns warnings about other ones that do.
    async fn check_event_types(&self, request: &DeployRequest) -> Result<Vec<String>, DeployError> {
        let before: Vec<_> = self.0.registry.live().services.values().cloned().collect();
        let mut after = Vec::new();
        for digest in &request.modules {
            after.extend(self.0.registry.module(*digest).await?.services.iter().cloned());
        }
        let is_replaced = |old: &&Arc<Service>| {
            after.iter().any(|new| new.name == old.name || new.journal == old.journal)
        };
        let gone: Vec<Digest> =
            before.iter().filter(is_replaced).map(|it| it.module.digest).collect();
        after.extend(before.iter().filter(|it| !gone.contains(&it.module.digest)).cloned());
        let (mut breaks, mut notes) = event_types::check(&before, &after);
        if request.canary.is_some() {
            breaks.extend(event_types::check_canary(&before, &after));
        }
        notes.extend(breaks.iter().map(Break::note));
        request.allowed().check(breaks).map(|()| notes)
    }

    /// The services of modules that are not live yet, by the journals that they will read.
    async fn readers(&self, modules: &[Digest]) -> Result<NewReaders, DeployError> {
        let live = self.0.registry.live();
        let mut readers = NewReaders::new();
        for digest in modules {
            let is_live = live.modules.iter().any(|module| module.digest == *digest);
            if is_live && live.canary.is_none() {
                continue;
            }
            let loaded = self.0.registry.module(*digest).await?;
            // While a canary runs, some entities have events that only its code has written.
            let is_read = |journal| {
                !is_live || live.canary.as_ref().is_some_and(|canary| canary.changes(journal))
            };
            let services = loaded.services.iter();
            let services = services
                .filter(|service| service.kind.folds_journals() && is_read(&service.journal));
            readers.extend(services.map(|service| (service.journal.clone(), service.clone())));
        }
        Ok(readers)
    }

    /// Folds the journals that were written since the feeds ended there.
    async fn prove_end(
        &self,
        readers: &NewCode,
        since: &[GroupPosition],
    ) -> Result<Proved, DeployError> {
        let ends = self.0.journal.complete_ends().await?;
        let proof = self.proof(readers, FoldPace::Urgent);
        proof.run(Selection::Written(since, &ends), |_| ()).await
    }

    /// Folds journals for the node that was asked for a verification.
    pub async fn fold_part(&self, request: FoldJournals) -> Result<FoldedJournals, DeployError> {
        let pace = if request.urgent { FoldPace::Urgent } else { self.beside_commands() };
        proof::fold_part(&self.0.registry, &self.0.journal, request, pace).await
    }

    fn beside_commands(&self) -> FoldPace {
        self.0.metrics.clone().map_or(FoldPace::Urgent, |it| FoldPace::BesideCommands(Box::new(it)))
    }

    fn proof<'a>(&'a self, code: &'a NewCode, pace: FoldPace) -> Proof<'a> {
        Proof {
            journal: &self.0.journal,
            readers: &code.entities,
            checks: &code.checks,
            pace,
            nodes: self.0.nodes.as_deref(),
        }
    }
}

fn accepted(proved: &Proved, allowed: &Allowed) -> Result<(), DeployError> {
    if proved.report.unreadable_count > 0 {
        return Err(DeployError::Unreadable(proved.report.clone()));
    }
    allowed.check(proved.breaks())
}

#[cfg(test)]
mod tests;
