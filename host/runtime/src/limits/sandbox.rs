//! The memory of instances and of the compiler.

use std::time::Duration;

use stead_common::limits::{KIB, MIB};

/// So much of that is in `HOT_ENTITY_BYTES`(crate::limits::HOT_ENTITY_BYTES) already.
pub const GUEST_FOOTPRINT_INCLUDED_BYTES: usize = 4 * KIB;
/// Entities keep this part of the memory budget, however much the pools take.
pub const ENTITIES_MEMORY_PART: usize = 4;
/// Entities that are evicted in one `PASSIVATION_TICK`(crate::limits::PASSIVATION_TICK) because they or pools have grown.
pub const EVICTIONS_PER_TICK_MAX: usize = 256;
/// A larger instance is not kept for the next twin of a service.
pub const TWIN_SPARE_BYTES_MAX: usize = 32 * MIB;
/// A twin gets so many events in one call, which has the deadline of one command.
pub const TWIN_BATCH_EVENTS: usize = 25;
/// In Go, a fold or a command is repeated at most so often to see whether it depends on the order of a map.
pub const TWIN_REPEATS_MAX: usize = 48;
/// The events and fields of all repeated folds of one check. A large entity gets fewer folds.
pub const TWIN_REPEATED_ITEMS_MAX: usize = 1_000;
/// Of a field's name or value in the report of a twin.
pub const TWIN_VALUE_BYTES_MAX: usize = 200;
/// A strict host checks every command of an entity that has fewer events since its snapshot.
pub const STRICT_EVENTS_MAX: usize = 1_000;
/// A service whose states diverge is named in the log at most so often.
pub const TWIN_WARNING_EVERY: Duration = Duration::from_secs(10);
