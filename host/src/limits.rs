//! The limits of this crate. A name ends with its unit.

use stead_common::limits::{KIB, MIB};

/// Blocks up to this size come from mimalloc.
pub const SMALL_BLOCK_BYTES_MAX: usize = 8 * KIB;
/// glibc's allocator gives buffers of this size a mapping of their own.
pub const MAPPED_BUFFER_BYTES_MIN: usize = MIB;
/// Free memory that it keeps at the end of each heap.
pub const HEAP_KEPT_BYTES_MAX: usize = 8 * MIB;
/// A heap grows by this much more than is needed. Each step is a system call.
pub const HEAP_GROWTH_BYTES: usize = MIB;
