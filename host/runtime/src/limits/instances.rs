//! Instances.

use std::time::Duration;

/// An instance takes no more entities once its memory has grown to this part of its limit.
pub const SHARE_MEMORY_PART: usize = 2;
/// If less than this part of its limit is left, an entity that makes the instance grow leaves it.
pub const SHARE_RESERVE_PART: usize = 4;
/// An entity whose stored state is larger than this part of the limit gets an instance of its own.
pub const SHARE_STATE_PART: usize = 64;
/// If so many calls wait for other entities of an instance within `SHARED_WINDOW`, the entity that
/// has most of the turns moves to an instance of its own.
pub const SHARED_WAITS_MAX: u32 = 100;
/// One that has more than this part of the turns, that is.
pub const SHARED_PART_OF_TURNS_MAX: u32 = 4;
pub const SHARED_WINDOW: Duration = Duration::from_secs(1);
/// An entity that crashed so often gets an instance of its own.
pub const SHARED_CRASHES_MAX: u32 = 2;
/// Activations in shared instances that a neighbour's failure may spoil. The next one is alone.
pub const SHARED_ACTIVATION_TRIES: usize = 3;
/// How long an entity rests whose call the node had no room for, so that it does not take up time
/// for nothing.
pub const NO_ROOM_PAUSE: Duration = Duration::from_secs(1);
