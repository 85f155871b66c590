//! Entities.

use std::time::Duration;

use stead_common::limits::{KIB, MIB};

pub const COMMAND_BYTES_IN_FLIGHT_MAX: usize = 256 * MIB;
/// After this many turns of an entity, its task yields to others.
pub const TURNS_PER_RUN_MAX: usize = 64;
/// After this many events, a load with a reserve yields to other tasks.
pub const RESERVE_STEP_EVENTS: usize = 8;
pub const ACTIVATION_BACKOFF_MAX: Duration = Duration::from_secs(30);
/// Entities that are loaded at the same time: of all types, of one type, and of a type even if
/// others have taken up the rest.
pub const ACTIVATIONS_AT_ONCE_MAX: usize = 64;
pub const ACTIVATIONS_PER_TYPE_MAX: usize = 32;
pub const ACTIVATIONS_GUARANTEED: usize = 4;
/// An entity takes so much beside its linear memory and its tables (measured: 11 KiB for a cart).
pub const HOT_ENTITY_BYTES: usize = 12 * KIB;
pub const PASSIVATION_TICK: Duration = Duration::from_millis(50);
/// A load that finds the memory budget used up looks again after each of these. Busy entities leave after their turn.
pub const ROOM_AWAITED_FOR: [Duration; 3] =
    [Duration::from_millis(5), Duration::from_millis(25), Duration::from_millis(125)];
/// How often, in ticks, actors without an instance are removed.
pub const FORGET_EVERY_TICKS: usize = 200;
/// Entries that the lists of residents may have beyond two for each resident.
pub const RESIDENTS_SLACK: usize = 1_024;
/// Crashes that are kept for `stead entity get`, of all entities together.
pub const CRASH_REPORTS_MAX: usize = 1_000;
pub const CRASH_REPORT_BYTES_MAX: usize = 8 * KIB;
/// Workflows of which a node remembers that their code crashes, and the dead letters that it searches for them.
pub const STUCK_WORKFLOWS_MAX: usize = 20_000;
/// The restores of one entity by which the host tells whether a repeated command was undone.
pub const RESTORES_REMEMBERED_MAX: usize = 1_000;

// Workflows.
/// After this time the host terminates a workflow without its code.
pub const TERMINATION_BY_CODE_MAX: Duration = Duration::from_secs(3);
pub const WORKFLOWS_COUNTED_EVERY: Duration = Duration::from_secs(30);
/// For each type and state.
pub const WORKFLOWS_COUNTED_MAX: usize = 10_000;
/// Workflows of an earlier release that get their rows at the same time.
pub const WORKFLOWS_LISTED_AT_ONCE_MAX: usize = 32;
