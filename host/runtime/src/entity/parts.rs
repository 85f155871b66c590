//! Joins the runner with the modules that it passes work to, and that in turn run commands.

use std::sync::{Arc, Weak};

use tokio::sync::mpsc;

use crate::atomic::home;
use crate::atomic::node::AtomicNode;
use crate::driver::{DrivenWork, WorkDriver};
use crate::entity::EntitiesConfig;
use crate::entity::activation::Activator;
use crate::entity::commands::Commands;
use crate::entity::runner::{Runner, RunnerLinks};
use crate::limiter::MethodLimiter;
use crate::outbox::{self, Outbox};
use crate::schedules::{self, Schedules};
use crate::timers::Timers;
use stead_journal::Journal;

/// The modules around the runner. Each of them holds the runner, so the runner's links hold them only weakly.
pub(super) struct EntityParts {
    pub(super) commands: Arc<Commands>,
    pub(super) atomic: Arc<AtomicNode>,
    pub(super) schedules: Arc<Schedules>,
    pub(super) outbox: Arc<Outbox>,
    timers: Arc<Timers>,
}

impl EntityParts {
    /// Also returns their loops, which end with these handles.
    pub(super) fn start(
        driver: &WorkDriver,
        journal: Journal,
        activator: Activator,
        config: &EntitiesConfig,
    ) -> (Arc<Self>, Vec<DrivenWork>) {
        let (granted, effect_turns) = mpsc::unbounded_channel();
        let parts = Arc::new_cyclic(|parts| {
            let runner = Runner::new(journal, activator, runner_links(parts), config);
            let stores = (runner.registry.clone(), runner.journal.clone());
            let limiter = MethodLimiter::new(driver, stores, runner.ids.random(), granted);
            let commands = Arc::new(Commands::new(runner, limiter));
            let schedules = Schedules::new(commands.clone());
            Self {
                atomic: Arc::new(AtomicNode::new(commands.clone())),
                outbox: Arc::new(Outbox::new(commands.clone(), schedules.clone(), config)),
                timers: Timers::new(&commands, &schedules, config.timers_in_memory_max),
                schedules,
                commands,
            }
        });
        // Only now can the runner reach the parts, and the loops may run turns at once.
        let mut loops = outbox::start(driver, &parts.outbox, effect_turns);
        loops.extend(parts.timers.start(driver));
        loops.push(schedules::start(driver, &parts.schedules));
        (parts, loops)
    }
}

/// Once the parts are gone the node has stopped. Effects and timers stay in the store then, and an atomic command is aborted.
fn runner_links(parts: &Weak<EntityParts>) -> RunnerLinks {
    let for_writes = parts.clone();
    let for_homes = parts.clone();
    RunnerLinks {
        follow_up: Box::new(move |write, commit| {
            let Some(parts) = for_writes.upgrade() else { return Vec::new() };
            parts.timers.note(&write);
            outbox::take(&parts.outbox, write, commit)
        }),
        coordinate: Box::new(move |mut lock| {
            // Taken out in any case, or the lock would come back here with it.
            let held = lock.take_atomic();
            if let Some((held, atomic)) = held
                && let Some(parts) = for_homes.upgrade()
            {
                home::take_over(&parts.atomic, lock, held, atomic);
            }
        }),
    }
}
