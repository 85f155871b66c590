//! The limits of how the host describes its functions, and of what it measures of them.

use std::time::Duration;

use super::MIB;

/// Comments of a module's .proto files. Others are left out.
pub const COMMENTS_BYTES_MAX: usize = MIB;
pub const COMMENTS_MAX: usize = 20_000;

/// A description has fewer services if it would be larger.
pub const OPENAPI_BYTES_MAX: usize = 8 * MIB;
/// Query parameters of a method, and how deep they lie in its request.
pub const OPENAPI_PARAMETERS_MAX: usize = 64;
pub const OPENAPI_PARAMETER_DEPTH_MAX: usize = 3;
/// Fields that are looked at for the parameters of a method, or for an example. The depth alone is no bound: a message
/// may contain itself in each of many fields.
pub const OPENAPI_FIELDS_VISITED_MAX: usize = 256;
/// Members of a `oneof` whose exclusion the schema states. Of larger ones only the description says it.
pub const OPENAPI_ONEOF_MAX: usize = 8;
/// Messages inside each other of which an example consists.
pub const OPENAPI_EXAMPLE_DEPTH_MAX: usize = 3;
pub const OPENAPI_EXAMPLE_FIELDS_MAX: usize = 32;

/// The files that `stead services --proto` gets.
pub const DESCRIPTORS_ANSWERED_BYTES_MAX: usize = 32 * MIB;

/// What functions take is told for the last minute, in slots.
pub const USAGE_SLOT: Duration = Duration::from_secs(10);
pub const USAGE_SLOTS: usize = 6;
/// In histograms of times, each bucket ends at twice the one before: the last at 6.6 s.
pub const TIME_BUCKET_FIRST: Duration = Duration::from_micros(50);
pub const TIME_BUCKETS: u16 = 18;
/// The load of a node is kept for five minutes.
pub const LOAD_SAMPLED_EVERY: Duration = Duration::from_secs(5);
pub const LOAD_SAMPLES_MAX: usize = 60;
/// The entities that take most: so many of each of these sketches, among which all entities are divided.
pub const HEAVY_ENTITIES_PER_SKETCH_MAX: usize = 32;
pub const HEAVY_SKETCHES: usize = 32;
pub const HEAVY_ENTITIES_TOLD_MAX: usize = 1_000;
pub const HEAVY_ENTITIES_TOLD_DEFAULT: usize = 20;
