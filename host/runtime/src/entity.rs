//! The life of an entity: its mailbox, its turns, activation and passivation.
//!
//! An entity in memory has an `Actor`. The task that runs its turns holds its instance: the task of
//! the call if the entity was idle, otherwise one task that works through the mailbox. Between turns
//! the instance lies in the actor. So there is one turn at a time, in the order of arrival, and an
//! idle entity costs no task.
//!
//! A turn is synchronous. It ends by handing its write to the journal, and the next turn may begin
//! at once. Each answer waits for the newest write that it could have seen.
//!
//! Effects and timers are stored in the same write. The outbox delivers the effects once that is
//! durable; timers wait for their time. A command that waits for other functions leaves its shard
//! first, so that no shard waits for another.
//!
//! The outbox and the timers are modules beside this one, and stop and move with the entities of a shard.
//! The runner hands them each write within its turn, not by a queue, which keeps the order of
//! effects and the bounds on memory.
//!
//! The modules stand in the order in which they use each other. To follow a command, begin with `commands`,
//! which calls `runner`, which calls `turn`. The stages tell each other what they have decided by the types in `change`,
//! `answer` and `follow_up`.

pub(crate) mod key_owner;
mod keys;

pub(crate) mod ids;

mod stuck;

mod crash;

mod heavy;

mod memory;

mod sharing;

mod receipts;

pub(crate) mod store_errors;

pub(crate) mod connections;

pub mod endings;
mod instance;
mod known_keys;
mod life;

mod load;

mod difference;
mod twin;

pub(crate) mod change;

pub(crate) mod answer;
pub(crate) mod follow_up;

mod turn;

pub(crate) mod admission;

pub(crate) mod actor;

mod residents;

mod activation;

pub(crate) mod runner;

mod remembered;

pub(crate) mod links;

pub(crate) mod commands;

mod parts;

pub(crate) mod entities;

mod handoff;

pub(crate) mod delete;
pub(crate) mod hold;
mod inspect;

mod operate;

mod past;

mod live_read;

mod stale;

mod trial;
mod trimmed_state;

use std::time::Duration;

use crate::limits;
use stead_common::{Address, Seq};
use stead_registry::verification::shadow::ShadowSlot;

pub use crash::CrashReport;
pub use entities::{Entities, WeakEntities};
pub use heavy::{HeavyEntity, TurnCosts};
pub use inspect::{ShownState, StateAt};
pub use links::NodeLinks;
pub use operate::WorkflowEnd;
pub use remembered::RememberedAnswer;
pub(crate) use sharing::MoveReason;
pub use trial::{Trial, TrialEnd};

#[derive(Clone, Debug)]
pub struct EntitiesConfig {
    pub hot_entities_max: usize,
    /// Over all hot entities: [`limits::HOT_ENTITY_BYTES`] each, plus what their instances take.
    pub hot_bytes_max: usize,
    /// What the instances of pools take is not left to entities.
    pub pools: stead_wasm::PoolBudget,
    /// After so many failed tries an effect is a dead letter.
    pub effect_tries_max: u32,
    /// Effects in memory. Others stay in the store until there is room.
    pub effects_in_memory_max: usize,
    /// Timers in memory, of those that are due soon. Others stay in the store until there is room.
    pub timers_in_memory_max: usize,
    /// A live method is evaluated once in this time at most.
    pub live_every: Duration,
    /// For types that do not say when the data of their deleted entities is purged.
    pub purge_after: Duration,
    /// Where turns look for newer code that gets the same commands.
    pub shadow: ShadowSlot,
}

impl Default for EntitiesConfig {
    fn default() -> Self {
        Self {
            hot_entities_max: limits::HOT_ENTITIES_DEFAULT,
            hot_bytes_max: limits::HOT_BYTES_MIN,
            pools: stead_wasm::PoolBudget::default(),
            effect_tries_max: limits::EFFECT_TRIES_DEFAULT,
            effects_in_memory_max: limits::EFFECTS_IN_MEMORY_MAX,
            timers_in_memory_max: limits::TIMERS_IN_MEMORY_MAX,
            live_every: limits::LIVE_EVERY_DEFAULT,
            purge_after: limits::PURGE_AFTER_DEFAULT,
            shadow: ShadowSlot::default(),
        }
    }
}

/// An entity in memory, as operators see it.
#[derive(Clone, Debug)]
pub struct HotEntity {
    pub address: Address,
    pub seq: Seq,
    pub memory_bytes: usize,
    pub idle: Duration,
    pub queued: usize,
}
