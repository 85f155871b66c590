//! Verifies, before new code is live, that it can read what is stored.
//!
//! A verification folds journals with the new code, as an activation would, but from the first event on. The work
//! runs beside the traffic, on threads of the lowest priority. Journals that are written meanwhile are folded again,
//! the last ones after the switch; if one of them fails, the switch is undone.

mod candidates;
mod folding;
mod instances;
pub mod nodes;
pub mod ongoing;
mod pinpoint;
mod progress;
mod proof;
mod rest;
pub mod shadow;

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use stead_proto::peer::v1::{FoldJournals, FoldedJournals};

use crate::registry::plan::DeployPlan;
use crate::registry::verify_report::VerifyReport;
use crate::registry::{Allowed, DeployError, DeployRequest, Registry, Service};
use candidates::NewReaders;
use nodes::FoldingNodes;
use ongoing::{
    OngoingVerification, Verification, Verifications, VerifyEnd, VerifyOrder, VerifyPurpose,
};
use proof::{Proof, Selection};
use rest::FoldPace;
use shadow::ShadowSlot;
use stead_common::clock::{self, Instant};
use stead_common::limits::{
    VERIFY_KEPT_MAX, VERIFY_ROUNDS_MAX, VERIFY_VALID_FOR, VERIFY_WRITTEN_FEW,
};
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
    metrics: Metrics,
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
    at: Instant,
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
        let ongoing = self.0.ongoing.begin(order, modules)?;
        let told = |now| {
            ongoing.tell(now);
            progress(now);
        };
        let verified = async {
            let readers = self.readers(modules).await?;
            let ends = self.0.journal.feed_ends().await?;
            let proof = self.proof(&readers, self.beside_commands());
            let report = proof.run(Selection::Scope(scope, &ends), told).await?;
            if report.unreadable_count == 0 {
                self.remember(modules, scope, ends);
            }
            Ok(report)
        };
        let verified = verified.await;
        ongoing.end(match &verified {
            Ok(report) if report.unreadable_count > 0 => VerifyEnd::Refused,
            verified => VerifyEnd::of(verified),
        });
        verified
    }

    fn remember(&self, modules: &[Digest], scope: VerifyScope, ends: Vec<GroupPosition>) {
        let mut modules = modules.to_vec();
        modules.sort();
        let mut verified = self.0.verified.lock();
        verified.push_back(Verified { modules, scope, ends, at: clock::now() });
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
        if request.plan || scope == VerifyScope::None {
            return self.0.registry.deploy(request).await;
        }
        // Faults that are found at once.
        self.0.registry.deploy(DeployRequest { plan: true, ..request.clone() }).await?;
        let modules = request.modules.clone();
        let registry = self.0.registry.clone();
        let order = VerifyOrder { purpose: VerifyPurpose::Deploy, asked_by };
        self.switch(&modules, scope, order, async move { registry.deploy(request).await }).await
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
                self.switch(&record.modules, VerifyScope::Newest, order, roll_back).await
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
        self.switch(&canary.rollout.modules, VerifyScope::Newest, order, next).await
    }

    /// Gives all entities the code that they had before a canary, if it can read what the canary has stored.
    pub async fn undo_canary(&self, reason: String) -> Result<DeployPlan, DeployError> {
        let registry = self.0.registry.clone();
        let old: Vec<Digest> = registry.live().modules.iter().map(|it| it.digest).collect();
        let undo = async move { registry.undo_canary(reason).await };
        let order = VerifyOrder { purpose: VerifyPurpose::RollBack, asked_by: String::new() };
        self.switch(&old, VerifyScope::Newest, order, undo).await
    }

    async fn switch(
        &self,
        modules: &[Digest],
        scope: VerifyScope,
        order: VerifyOrder,
        switch: impl Future<Output = Result<DeployPlan, DeployError>> + Send + 'static,
    ) -> Result<DeployPlan, DeployError> {
        // A rollback may end something bad.
        let pace = match order.purpose {
            VerifyPurpose::RollBack => FoldPace::Urgent,
            _ => self.beside_commands(),
        };
        let ongoing = self.0.ongoing.begin(order, modules)?;
        let (readers, ends) = match self.prove(modules, scope, pace, &ongoing).await {
            Ok(proved) => proved,
            Err(error) => {
                let failed = Err(error);
                ongoing.end(VerifyEnd::of(&failed));
                return failed;
            }
        };
        let verifier = self.clone();
        // From here on it takes place, even if the caller goes away.
        let switched = stead_common::spawn(async move {
            let before = verifier.0.registry.live().revision;
            let switched = match switch.await {
                Ok(plan) => verifier.check_end(&readers, &ends, before, plan).await,
                Err(error) => Err(error),
            };
            ongoing.end(VerifyEnd::of(&switched));
            switched
        });
        switched.await.unwrap_or_else(|_| Err(DeployError::stopped()))
    }

    /// Fails unless the modules can read what is stored. Returns where the feeds ended then.
    async fn prove(
        &self,
        modules: &[Digest],
        scope: VerifyScope,
        pace: FoldPace,
        ongoing: &OngoingVerification,
    ) -> Result<(NewReaders, Vec<GroupPosition>), DeployError> {
        let readers = self.readers(modules).await?;
        let proof = self.proof(&readers, pace);
        let mut ends = match self.verified(modules, scope) {
            Some(verified) => verified.ends,
            None => {
                let ends = self.0.journal.feed_ends().await?;
                let selection = Selection::Scope(scope, &ends);
                readable(proof.run(selection, |now| ongoing.tell(now)).await?)?;
                ends
            }
        };
        // Throttled, it would never catch up with a busy node's writes.
        let proof = self.proof(&readers, FoldPace::Urgent);
        let mut written = u64::MAX;
        for _ in 0..VERIFY_ROUNDS_MAX {
            let next = self.0.journal.feed_ends().await?;
            let report = proof.run(Selection::Written(&ends, &next), |_| ()).await?;
            // Under load the same journals are written all the time, so further rounds gain nothing.
            let is_last =
                report.journals <= VERIFY_WRITTEN_FEW as u64 || report.journals > written / 2;
            written = report.journals;
            readable(report)?;
            ends = next;
            if is_last {
                break;
            }
        }
        self.remember(modules, scope, ends.clone());
        Ok((readers, ends))
    }

    /// Folds what the old code wrote until the very end, and undoes the switch if that cannot be read.
    async fn check_end(
        &self,
        readers: &NewReaders,
        ends: &[GroupPosition],
        before: Revision,
        plan: DeployPlan,
    ) -> Result<DeployPlan, DeployError> {
        let registry = &self.0.registry;
        let report = match self.prove_end(readers, ends).await {
            Ok(report) if report.unreadable_count > 0 && plan.revision != before => report,
            Ok(_) => return Ok(plan),
            Err(error) => {
                tracing::warn!(%error, "the last events before a deployment were not verified");
                return Ok(plan);
            }
        };
        if registry.live().revision != plan.revision {
            tracing::error!(%report, "a deployment cannot be undone, because another one followed");
            return Err(DeployError::Unreadable(report));
        }
        tracing::error!(revision = %plan.revision, %report, "the deployment is undone");
        registry.roll_back(Some(before), Allowed::ALL).await?;
        Err(DeployError::Unreadable(report))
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
        readers: &NewReaders,
        since: &[GroupPosition],
    ) -> Result<VerifyReport, DeployError> {
        let ends = self.0.journal.feed_ends().await?;
        let proof = self.proof(readers, FoldPace::Urgent);
        proof.run(Selection::Written(since, &ends), |_| ()).await
    }

    /// Folds journals for the node that was asked for a verification.
    pub async fn fold_part(&self, request: FoldJournals) -> Result<FoldedJournals, DeployError> {
        let pace = if request.urgent { FoldPace::Urgent } else { self.beside_commands() };
        proof::fold_part(&self.0.registry, &self.0.journal, request, pace).await
    }

    fn beside_commands(&self) -> FoldPace {
        FoldPace::BesideCommands(Box::new(self.0.metrics.clone()))
    }

    fn proof<'a>(&'a self, readers: &'a NewReaders, pace: FoldPace) -> Proof<'a> {
        Proof { journal: &self.0.journal, readers, pace, nodes: self.0.nodes.as_deref() }
    }
}

/// Verifies services with the data of a store that no node uses.
pub async fn verify_store(
    journal: &Journal,
    services: impl IntoIterator<Item = Arc<Service>>,
    scope: VerifyScope,
    progress: impl Fn(VerifyProgress),
) -> Result<VerifyReport, DeployError> {
    let services = services.into_iter().filter(|service| service.kind.folds_journals());
    let readers = services.map(|service| (service.journal.clone(), service)).collect();
    let ends = journal.feed_ends().await?;
    let proof = Proof { journal, readers: &readers, pace: FoldPace::Urgent, nodes: None };
    proof.run(Selection::Scope(scope, &ends), progress).await
}

fn readable(report: VerifyReport) -> Result<(), DeployError> {
    if report.unreadable_count == 0 { Ok(()) } else { Err(DeployError::Unreadable(report)) }
}

#[cfg(test)]
mod tests;
