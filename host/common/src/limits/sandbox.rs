//! Limits of the memory of instances and of the compiler.

use std::time::Duration;

use crate::limits::{KIB, MIB};

/// What an instance takes of the host's own memory before its first call: globals, references to
/// functions, element segments and so on, of all its core instances.
pub const GUEST_FOOTPRINT_BYTES_MAX: usize = 256 * MIB;
/// So much of that is in [`HOT_ENTITY_BYTES`](crate::limits::HOT_ENTITY_BYTES) already.
pub const GUEST_FOOTPRINT_INCLUDED_BYTES: usize = 4 * KIB;
/// An instance that holds more handles than this, beside one for each entity, counts as if it held
/// as many as it may.
pub const GUEST_HANDLES_FEW: usize = 64;
/// A module without its image, which is what the validator and the compiler get.
pub const MODULE_CODE_BYTES_MAX: usize = 32 * MIB;
/// Modules that are being read from the store. One with more than that counts until it is loaded.
pub const MODULES_READ_AT_ONCE_MAX: usize = 2;
/// Initial data of a memory from this size on is an image, whose pages all instances share.
pub const IMAGE_BYTES_MIN: usize = 4 * MIB;
/// An image with the gaps in its data, by itself and as a multiple of that data.
pub const IMAGE_SPAN_BYTES_MAX: usize = 512 * MIB;
pub const IMAGE_SPAN_FACTOR_MAX: usize = 16;
/// The pages of an image that an instance has written are counted again when it has run for so many times as long as
/// the last count took, or for the second limit.
pub const IMAGE_COUNT_REST: u32 = 50;
pub const IMAGE_COUNT_REST_MAX: Duration = Duration::from_millis(100);
/// Idle instances of all pools take at most this part of the memory budget, beside one for each pool.
pub const IDLE_INSTANCES_MEMORY_PART: usize = 4;
/// Entities keep this part of the memory budget, however much the pools take.
pub const ENTITIES_MEMORY_PART: usize = 4;
/// Entities that are evicted in one [`PASSIVATION_TICK`](crate::limits::PASSIVATION_TICK) because pools have grown.
pub const EVICTIONS_PER_TICK_MAX: usize = 256;
/// Unless it is set, the memory budget is this part of the container's limit.
pub const HOT_MEMORY_PART: u64 = 2;
/// The memory budget and the compilers leave this part of what there is to buffers.
pub const MEMORY_SPARE_PART: u64 = 4;
/// With less memory than this, modules are validated and compiled one at a time.
pub const COMPILE_IN_TURN_BELOW_BYTES: u64 = 8 * 1024 * MIB as u64;
/// The compiler starts a thread for each processor, but at most one for so much of its memory.
pub const COMPILE_THREAD_BYTES: u64 = 256 * MIB as u64;
/// The compiler gets this much even if less seems to be free.
pub const COMPILE_MEMORY_BYTES_MIN: u64 = 64 * MIB as u64;

/// The events that an entity in memory keeps for its twin, unless its snapshot is larger.
pub const TRAIL_BYTES_MAX: usize = MIB;
/// A larger instance is not kept for the next twin of a service.
pub const TWIN_SPARE_BYTES_MAX: usize = 32 * MIB;
/// A twin gets so many events in one call, which has the deadline of one command.
pub const TWIN_BATCH_EVENTS: usize = 25;
/// Production checks so many calls of each method of a module, and as many again after a difference.
pub const TWIN_FIRST_CALLS: u32 = 8;
/// Checks of single commands take at most one part in so many of the time, for each service.
pub const TWIN_REST: u32 = 100;
/// They may take so long in one go.
pub const TWIN_BURST: Duration = Duration::from_secs(1);
/// The clock of a strict twin is ahead by so much, which changes every part of a date.
pub const TWIN_LATER_MS: u64 = ((400 * 24 + 13) * 3_600 + 1_861) * 1_000 + 7;
/// Of a field's name or value in the report of a twin.
pub const TWIN_VALUE_BYTES_MAX: usize = 200;
/// A strict host checks every command of an entity that has fewer events since its snapshot.
pub const STRICT_EVENTS_MAX: usize = 1_000;
/// A service whose states diverge is named in the log at most so often.
pub const TWIN_WARNING_EVERY: Duration = Duration::from_secs(10);
