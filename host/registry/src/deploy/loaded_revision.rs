//! The modules of one revision in memory: those that can serve, and those that are left out.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;

use super::retries::Retried;
use crate::canary::Canary;
use crate::error::DeployError;
use crate::function_kind::Kind;
use crate::live::{Live, Service};
use crate::modules::{LoadedModule, Modules};
use crate::plan::{self, Outline};
use crate::removed_targets::RemovedTargets;
use stead_common::{Digest, Grants, ModuleGrants, Revision, Rollout, ServiceName};
use stead_journal::RevisionRecord;

#[derive(Clone, Default)]
pub struct LoadedRevision {
    /// In the order in which the journal has them.
    modules: Vec<(Digest, Result<Arc<LoadedModule>, BrokenModule>)>,
    pub grants: Grants,
    pub canary: Option<Box<LoadedCanary>>,
}

/// The modules that a share of the entities has instead.
#[derive(Clone)]
pub struct LoadedCanary {
    pub rollout: Rollout,
    /// When the present step began, milliseconds since 1970.
    pub since_ms: u64,
    pub revision: LoadedRevision,
}

/// Why a module is left out. It stays in the revision, since a later try may be able to load it.
#[derive(Clone, PartialEq, Eq)]
pub struct BrokenModule {
    reason: String,
    is_retried: bool,
}

impl LoadedRevision {
    pub fn of(modules: Vec<Arc<LoadedModule>>, grants: Grants) -> Self {
        let modules = modules.into_iter().map(|loaded| (loaded.module.digest, Ok(loaded)));
        Self { modules: modules.collect(), grants, canary: None }.without_clashes()
    }

    /// Loads another revision. Fails only if the journal does.
    pub async fn load_next(
        &self,
        modules: &Modules,
        record: &RevisionRecord,
    ) -> Result<Self, DeployError> {
        let mut next = self.load_all(modules, &record.modules, &record.grants).await?;
        if let Some(rollout) = record.rollout.clone() {
            let revision = self.load_all(modules, &rollout.modules, &rollout.grants).await?;
            let since_ms = record.created_at_ms;
            next.canary = Some(Box::new(LoadedCanary { rollout, since_ms, revision }));
        }
        Ok(next)
    }

    async fn load_all(
        &self,
        modules: &Modules,
        digests: &[Digest],
        grants: &Grants,
    ) -> Result<Self, DeployError> {
        let loads = digests.iter().map(|digest| self.load_module(modules, *digest));
        let mut next = Self { grants: grants.clone(), ..Self::default() };
        for (digest, result) in digests.iter().zip(join_all(loads).await) {
            if let Err(error @ DeployError::Journal(_)) = result {
                return Err(error);
            }
            next.modules.push((*digest, result.map_err(BrokenModule::from)));
        }
        Ok(next.without_clashes())
    }

    /// The same revision, beside which a share of the entities has other modules.
    pub fn with_canary(&self, canary: LoadedCanary) -> Self {
        Self { canary: Some(Box::new(canary)), ..self.clone() }
    }

    /// Reuses a module of this revision, so that its entities stay in memory.
    pub async fn load_module(
        &self,
        modules: &Modules,
        digest: Digest,
    ) -> Result<Arc<LoadedModule>, DeployError> {
        match self.in_use().find(|loaded| loaded.module.digest == digest) {
            Some(loaded) => Ok(Arc::clone(loaded)),
            None => modules.load(digest).await,
        }
    }

    /// The same revision after some of its broken modules were tried again.
    pub fn with_retried(&self, retried: Vec<Retried>) -> Self {
        let mut next = self.clone();
        next.retry(&retried);
        if let Some(canary) = &mut next.canary {
            canary.revision.retry(&retried);
            canary.revision = std::mem::take(&mut canary.revision).without_clashes();
        }
        next.without_clashes()
    }

    fn retry(&mut self, retried: &[Retried]) {
        for (digest, result) in retried {
            if let Some((_, state)) = self.modules.iter_mut().find(|(known, _)| known == digest) {
                *state = result.clone().map_err(BrokenModule::from);
            }
        }
    }

    /// The revision after a deploy: `new` replaces every module that it clashes with.
    pub fn replace(
        &self,
        new: Vec<Arc<LoadedModule>>,
        new_outlines: &[Outline],
        granted: impl Fn(&Digest) -> ModuleGrants,
    ) -> Self {
        let is_new = |digest: &Digest| new_outlines.iter().any(|new| new.digest == *digest);
        // Broken modules come first: should one be loaded later, it must not replace a module that
        // serves.
        let broken =
            self.modules.iter().filter(|(digest, state)| state.is_err() && !is_new(digest));
        let stays = |loaded: &&Arc<LoadedModule>| plan::stays(&loaded.outline, new_outlines);
        let loaded = self.loaded().filter(stays).chain(&new);
        let loaded = loaded.map(|loaded| (loaded.module.digest, Ok(Arc::clone(loaded))));
        let modules: Vec<_> = broken.cloned().chain(loaded).collect();
        let mut grants = self.grants.clone();
        grants.0.retain(|granted, _| modules.iter().any(|(digest, _)| digest == granted));
        for loaded in &new {
            let (module, topics) = (&loaded.module, loaded.topics());
            let mut used = granted(&module.digest);
            used.topics.retain(|name, _| topics.contains(name.as_str()));
            if !module.component.needs_origins() {
                used.origins.clear();
            }
            if !module.component.reads_secrets() {
                used.secrets.clear();
            }
            grants.0.remove(&module.digest);
            if used != ModuleGrants::default() {
                grants.0.insert(module.digest, used);
            }
        }
        Self { modules, grants, canary: None }
    }

    /// Of two modules that cannot be live together, the later one is: a revision may name a module
    /// that was broken when its successor was deployed.
    fn without_clashes(mut self) -> Self {
        for at in 1..self.modules.len() {
            let (earlier, later) = self.modules.split_at_mut(at);
            let Some((digest, Ok(later))) = later.first() else { continue };
            for (_, state) in earlier {
                let clash = state.as_ref().ok().and_then(|one| one.outline.clash(&later.outline));
                if let Some(what) = clash {
                    let reason = format!("a later module, {}, has {what} too", digest.short());
                    *state = Err(BrokenModule { reason, is_retried: false });
                }
            }
        }
        self
    }

    /// Lets every module use what is granted to it.
    pub fn grant(&self) {
        // A module that both have keeps what this revision grants.
        if let Some(canary) = &self.canary {
            canary.revision.grant();
        }
        for loaded in self.loaded() {
            let grants = self.grants.of(&loaded.module.digest);
            let settings = Some(grants.settings.clone()).filter(|it| !it.is_empty());
            loaded.module.settings.store(settings.map(Arc::new));
            loaded.module.topics.store(Arc::new(grants.topics.clone()));
            loaded.module.component.grant(grants);
        }
    }

    /// The modules that serve, those of a canary included.
    pub fn in_use(&self) -> impl Iterator<Item = &Arc<LoadedModule>> {
        let canary = self.canary.iter().flat_map(|canary| canary.revision.loaded());
        self.loaded().chain(canary)
    }

    pub fn loaded(&self) -> impl Iterator<Item = &Arc<LoadedModule>> {
        self.modules.iter().filter_map(|(_, state)| state.as_ref().ok())
    }

    pub fn broken(&self) -> impl Iterator<Item = (Digest, &BrokenModule)> {
        self.modules.iter().filter_map(|(digest, state)| Some((*digest, state.as_ref().err()?)))
    }

    pub fn log_broken(&self) {
        for (digest, BrokenModule { reason, .. }) in self.broken() {
            tracing::error!(module = %digest, reason, "a module of the live revision is left out");
        }
        if let Some(canary) = &self.canary {
            canary.revision.log_broken();
        }
    }

    pub fn worth_retry(&self) -> Vec<Digest> {
        let retried = self.broken().filter(|(_, broken)| broken.is_retried);
        let mut digests: Vec<Digest> = retried.map(|(digest, _)| digest).collect();
        if let Some(canary) = &self.canary {
            digests.extend(canary.revision.worth_retry());
        }
        digests.dedup();
        digests
    }

    pub fn outlines(&self) -> Vec<&Outline> {
        self.loaded().map(|loaded| &loaded.outline).collect()
    }

    pub fn digests(&self) -> Vec<Digest> {
        self.modules.iter().map(|(digest, _)| *digest).collect()
    }

    pub fn len(&self) -> usize {
        self.modules.len()
    }

    /// Whether both have the same modules, of which the same serve, with the same grants and canary.
    pub fn is_like(&self, other: &Self) -> bool {
        let states = |revision: &Self| -> BTreeMap<Digest, bool> {
            revision.modules.iter().map(|(digest, state)| (*digest, state.is_ok())).collect()
        };
        let rollout = |revision: &Self| revision.canary.as_ref().map(|it| it.rollout.clone());
        states(self) == states(other)
            && self.grants == other.grants
            && rollout(self) == rollout(other)
    }

    /// The canary as requests see it.
    pub fn live_canary(&self) -> Option<Arc<Canary>> {
        let LoadedCanary { rollout, since_ms, revision } = &**self.canary.as_ref()?;
        let has = |digest| self.loaded().any(|loaded| loaded.module.digest == digest);
        let new = revision.loaded().filter(|loaded| !has(loaded.module.digest));
        let services: Vec<Arc<Service>> =
            new.flat_map(|loaded| &loaded.services).cloned().collect();
        // Entities of a new service have no old code to compare with.
        let changed = services.iter().filter(|service| {
            let mut before = self.loaded().flat_map(|loaded| &loaded.services);
            service.kind.folds_journals() && before.any(|old| old.journal == service.journal)
        });
        let broken = revision.broken().map(|(digest, broken)| format!("{digest}: {broken}"));
        let broken = broken.collect();
        let canary =
            Canary::new(rollout.clone(), *since_ms, broken, changed.cloned(), services.clone());
        Some(Arc::new(canary))
    }

    /// The entity types and views of a canary that take nothing from a service of the old code.
    fn added_by_canary(&self) -> Vec<&Arc<Service>> {
        let mut added = Vec::new();
        for new in self.canary.iter().flat_map(|canary| canary.revision.loaded()) {
            for service in new.services.iter().filter(|service| service.kind != Kind::Action) {
                if !self.loaded().any(|old| takes_from(service, &new.outline, &old.outline)) {
                    added.push(service);
                }
            }
        }
        added
    }

    pub fn live(&self, revision: Revision, generation: u64, removed: Arc<RemovedTargets>) -> Live {
        let services = self.loaded().flat_map(|loaded| &loaded.services);
        let services = services.chain(self.added_by_canary());
        Live {
            revision,
            generation,
            modules: self.loaded().map(|loaded| Arc::clone(&loaded.module)).collect(),
            services: services.map(|service| (service.name.clone(), Arc::clone(service))).collect(),
            canary: self.live_canary(),
            broken: self.broken().map(|(digest, broken)| (digest, broken.to_string())).collect(),
            removed,
        }
    }
}

/// Whether a service of the module `new` has a name, a journal, a group or a route that `old` has.
fn takes_from(service: &Service, new: &Outline, old: &Outline) -> bool {
    let shares = |claims: &[(String, ServiceName)], taken: &[(String, ServiceName)]| {
        let mut own = claims.iter().filter(|(_, owner)| *owner == service.name);
        own.any(|(claim, _)| taken.iter().any(|(other, _)| other == claim))
    };
    old.types.iter().any(|other| other.service == service.name || other.journal == service.journal)
        || shares(&new.groups, &old.groups)
        || shares(&new.routes, &old.routes)
}

impl From<DeployError> for BrokenModule {
    fn from(error: DeployError) -> Self {
        Self { reason: error.to_string(), is_retried: error.may_pass() }
    }
}

/// For operators.
impl std::fmt::Display for BrokenModule {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let then = if self.is_retried { " (it is tried again)" } else { "" };
        write!(f, "{}{then}", self.reason)
    }
}
