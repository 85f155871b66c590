//! Runs turns: on the task of a call if the entity is at rest, otherwise on a task that works
//! through the mailbox.
//!
//! A turn ends by handing its write to the journal. Nothing in it waits, so the writes of an entity
//! reach the journal in the order of its turns, and the next turn may begin at once.
//!
//! The first four modules are the stages, in their order. This file passes the right to run turns between tasks.

mod mailbox;

mod turns;

mod writes;

mod held;

mod atomic;
pub(crate) mod ended_timers;
pub(crate) mod erased;
mod large;
mod reports;
mod workflows;

use std::sync::Arc;

use tokio::sync::oneshot;

use crate::entity::EntitiesConfig;
use crate::entity::activation::{ActivationFailure, Activator};
use crate::entity::actor::{LentGuard, TurnGuard};
use crate::entity::admission::AdmissionPermit;
use crate::entity::answer::{PendingAnswer, TurnResult};
use crate::entity::change::TurnRole;
use crate::entity::crash::Crashes;
use crate::entity::endings::Endings;
use crate::entity::follow_up::FollowUp;
use crate::entity::heavy::HeavyEntities;
use crate::entity::ids::Ids;
use crate::request::Request;
use stead_common::telemetry::Metrics;
use stead_common::trace::Trace;
use stead_common::{LogThrottle, Status};
use stead_journal::{Commit, Journal, OwnedShards};
use stead_registry::Registry;
use stead_registry::verification::shadow::ShadowSlot;

pub(crate) struct Runner {
    pub(crate) registry: Registry,
    pub(crate) journal: Journal,
    pub(crate) owned_shards: OwnedShards,
    pub(crate) activator: Activator,
    pub(crate) crashes: Arc<Crashes>,
    pub(crate) ids: Ids,
    pub(crate) metrics: Metrics,
    pub(crate) heavy: HeavyEntities,
    pub(crate) endings: Arc<Endings>,
    /// By service.
    size_warnings: LogThrottle<Arc<str>>,
    shadow: ShadowSlot,
    links: RunnerLinks,
}

/// To whom the runner passes work. Those modules run commands themselves, so the runner cannot name them.
pub(super) struct RunnerLinks {
    pub(super) follow_up: TakeFollowUp,
    pub(super) coordinate: TakeHome,
}

/// Returns one receiver for each synchronous effect: it ends once the effect was tried, or will not
/// be tried here. MUST NOT wait: it is called within turns, so that it hears of an entity's writes
/// in their order.
type TakeFollowUp = Box<dyn Fn(FollowUp, &Commit) -> Vec<oneshot::Receiver<()>> + Send + Sync>;

/// Takes over a home whose guard holds the write of an atomic command. It must not wait.
type TakeHome = Box<dyn Fn(LentGuard) + Send + Sync>;

impl Runner {
    pub(super) fn new(
        journal: Journal,
        activator: Activator,
        links: RunnerLinks,
        config: &EntitiesConfig,
    ) -> Self {
        Self {
            shadow: config.shadow.clone(),
            endings: Endings::new(config.purge_after),
            registry: activator.registry.clone(),
            owned_shards: journal.owned_shards().clone(),
            journal,
            crashes: activator.crashes.clone(),
            metrics: activator.metrics.clone(),
            activator,
            ids: Ids::new(),
            heavy: HeavyEntities::new(),
            size_warnings: LogThrottle::default(),
            links,
        }
    }

    /// Runs a command on the task of its call. If it has to run again, the error gives the result later.
    pub(crate) fn run(
        self: &Arc<Self>,
        mut guard: TurnGuard,
        request: &Request,
        permit: &Arc<AdmissionPermit>,
    ) -> Result<TurnResult, oneshot::Receiver<TurnResult>> {
        let result = self.turn(&mut guard, request, None, TurnRole::Own);
        let result = result.ok_or_else(|| guard.put_back(request, permit));
        guard.release();
        if let Some(guard) = guard.rest_without_room() {
            self.finish(guard);
        }
        result
    }

    /// Ends the right to run turns, or passes it to a task if others wait.
    pub(crate) fn finish(self: &Arc<Self>, guard: TurnGuard) {
        if let Some(guard) = guard.finish() {
            self.spawn(guard);
        }
    }

    /// Drops the instance, because the host acts in the entity's place.
    pub(crate) fn lend(self: &Arc<Self>, mut guard: TurnGuard) -> LentGuard {
        guard.live = None;
        self.lend_loaded(guard)
    }

    pub(crate) fn lend_loaded(self: &Arc<Self>, guard: TurnGuard) -> LentGuard {
        let runner = self.clone();
        LentGuard::new(guard, move |guard| {
            let cold = guard.live.is_none().then(|| guard.actor.clone());
            runner.finish(guard);
            // A purge holds thousands in a second.
            cold.iter().for_each(|actor| runner.activator.residents.forget(actor));
        })
    }

    /// Has a task work through the mailbox.
    pub(crate) fn spawn(self: &Arc<Self>, guard: TurnGuard) {
        tokio::spawn(self.clone().work(guard));
    }

    /// Loads an entity for which no command waits yet.
    pub(crate) async fn warm(self: Arc<Self>, mut guard: TurnGuard) {
        match self.activator.activate(&mut guard, &Trace::default()).await {
            Ok(live) => guard.live = Some(live),
            Err(ActivationFailure { error, failures, retry_at }) => {
                return guard.give_up(failures, retry_at, &error);
            }
        }
        self.finish(guard);
    }
}

fn no_instance() -> PendingAnswer {
    Status::internal("the entity has no instance").into()
}
