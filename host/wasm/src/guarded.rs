//! Linear memories with guard regions, for the modules that ask for them, such as interpreters.
//!
//! Such a memory lies in address space that covers whatever a guest can address, so compiled code checks no bounds, and an
//! interpreter saves about a third of its time. The address space suffices for some thousand memories. That is plenty while
//! entities share instances. Beyond it, a module is compiled once more, with bounds checks, for its further instances.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use wasmtime::{LinearMemory, MemoryCreator, MemoryType};

use crate::arena::{self, Arena, Imaged, NO_ROOM, OwnMapping};
use crate::failure::ModuleError;
use crate::limits;
use crate::mapping::Mapping;
use crate::resident::{self, Extent};

/// The address range of a guest, without the constant offset of an instruction.
pub const RESERVED_BYTES: usize = 1 << 32;
/// An instruction with a larger offset still gets a check.
pub const GUARD_BYTES: usize = 32 * limits::MIB;
/// No correct code reaches the guard before the memory. It catches faults of the compiler.
const REGION_BYTES: usize = GUARD_BYTES + RESERVED_BYTES + GUARD_BYTES;

/// How compiled code is kept within its memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryBounds {
    Checked,
    Guarded,
}

/// Counts the guarded memories of an engine.
pub struct GuardRegions {
    arena: Arc<Arena>,
    taken: AtomicUsize,
}

impl GuardRegions {
    /// None if the process cannot have so much address space: under `ulimit -v` or valgrind, or with addresses of 39 bits.
    pub fn new(arena: Arc<Arena>) -> Option<Arc<Self>> {
        if let Err(error) = Mapping::reserve(limits::GUARDED_MEMORIES_MAX * REGION_BYTES) {
            tracing::info!(%error, "too little address space for guard regions: modules that ask for them run more slowly");
            return None;
        }
        Some(Arc::new(Self { arena, taken: AtomicUsize::new(0) }))
    }

    /// The second half is for the time that a module takes to compile with checks.
    fn are_scarce(&self) -> bool {
        self.taken.load(Relaxed) >= limits::GUARDED_MEMORIES_MAX / 2
    }
}

/// One of the count in [`GuardRegions`].
struct TakenRegion(Arc<GuardRegions>);

impl Drop for TakenRegion {
    fn drop(&mut self) {
        self.0.taken.fetch_sub(1, Relaxed);
    }
}

/// Exactly `bytes` of its region can be accessed.
struct GuardedMemory {
    region: OwnMapping,
    bytes: usize,
    image_bytes: usize,
    extent: Arc<Extent>,
    _taken: TakenRegion,
}

impl GuardedMemory {
    fn new(
        regions: &Arc<GuardRegions>,
        bytes: usize,
        imaged: Option<Imaged>,
    ) -> Result<Self, String> {
        let before = regions.taken.fetch_add(1, Relaxed);
        let _taken = TakenRegion(regions.clone());
        if before >= limits::GUARDED_MEMORIES_MAX {
            return Err(format!(
                "{NO_ROOM}: all {before} guard regions are taken, and the module is not yet compiled to do without"
            ));
        }
        // The kernel has one mapping for what can be accessed, one for the rest, and one for a file.
        let region = regions.arena.reserve(REGION_BYTES, 2 + usize::from(imaged.is_some()))?;
        let mut memory = Self { region, bytes: 0, image_bytes: 0, extent: Arc::default(), _taken };
        if let Some(Imaged { image, extent, .. }) = imaged {
            // SAFETY: the mapping is new, and has room for the image after its first guard.
            unsafe { memory.region.mapping.overlay(GUARD_BYTES, image.bytes, &image.file) }
                .map_err(arena::no_room)?;
            (memory.bytes, memory.image_bytes, memory.extent) = (image.bytes, image.bytes, extent);
        }
        memory.grow(bytes)?;
        Ok(memory)
    }

    fn grow(&mut self, bytes: usize) -> Result<(), String> {
        if bytes > RESERVED_BYTES {
            return Err("the memory is over its limit".into());
        }
        if bytes > self.bytes {
            let end = GUARD_BYTES + self.bytes;
            let more = bytes - self.bytes;
            // SAFETY: the range is within the mapping.
            unsafe { self.region.mapping.allow(end, more) }.map_err(arena::no_room)?;
            self.bytes = bytes;
        }
        self.extent
            .set(self.as_ptr().wrapping_add(self.image_bytes), self.bytes - self.image_bytes);
        Ok(())
    }
}

impl Drop for GuardedMemory {
    fn drop(&mut self) {
        self.extent.set(std::ptr::null(), 0);
    }
}

// SAFETY: the memory never moves. Its first `byte_size` bytes belong to it alone and were zero at first, or its image. An
// access to the rest of the region faults: sizes are whole pages of WebAssembly, which no system's pages exceed.
unsafe impl LinearMemory for GuardedMemory {
    fn byte_size(&self) -> usize {
        self.bytes
    }

    fn byte_capacity(&self) -> usize {
        RESERVED_BYTES
    }

    fn grow_to(&mut self, new_size: usize) -> wasmtime::Result<()> {
        self.grow(new_size).map_err(wasmtime::Error::msg)
    }

    fn as_ptr(&self) -> *mut u8 {
        self.region.mapping.at(GUARD_BYTES)
    }
}

/// Gives wasmtime guarded memories.
pub struct GuardedCreator(pub Arc<GuardRegions>);

// SAFETY: each memory has at least the reservation and the guard that compiled code relies on, see `GuardedMemory`.
unsafe impl MemoryCreator for GuardedCreator {
    fn new_memory(
        &self,
        _ty: MemoryType,
        minimum: usize,
        _maximum: Option<usize>,
        reserved_size_in_bytes: Option<usize>,
        guard_size_in_bytes: usize,
    ) -> Result<Box<dyn LinearMemory>, String> {
        if reserved_size_in_bytes.unwrap_or(0) > RESERVED_BYTES || guard_size_in_bytes > GUARD_BYTES
        {
            return Err("the guard region is smaller than compiled code expects".into());
        }
        let memory = GuardedMemory::new(&self.0, minimum, arena::announced(minimum))?;
        resident::note(&memory.extent);
        Ok(Box::new(memory))
    }
}

type LoadChecked<C> = dyn Fn() -> BoxFuture<'static, Result<C, ModuleError>> + Send + Sync;

/// The same module with bounds checks, for a component whose memories are guarded.
pub struct CheckedFallback<C> {
    regions: Arc<GuardRegions>,
    load: Box<LoadChecked<C>>,
    /// Instances also start on threads of no runtime.
    runtime: tokio::runtime::Handle,
    is_loading: AtomicBool,
    loaded: OnceLock<C>,
}

impl<C: Send + Sync + 'static> CheckedFallback<C> {
    pub fn new(regions: Arc<GuardRegions>, load: Box<LoadChecked<C>>) -> Arc<Self> {
        let runtime = tokio::runtime::Handle::current();
        let (is_loading, loaded) = (AtomicBool::new(false), OnceLock::new());
        Arc::new(Self { regions, load, runtime, is_loading, loaded })
    }

    /// The component for the next instance, if regions are scarce. The first time, it begins to compile.
    pub fn if_needed(self: &Arc<Self>) -> Option<&C> {
        if !self.regions.are_scarce() {
            return None;
        }
        if !self.is_loading.swap(true, Relaxed) {
            self.runtime.spawn(self.clone().load());
        }
        self.loaded.get()
    }

    async fn load(self: Arc<Self>) {
        tracing::info!("guard regions are scarce: compiling a module with bounds checks");
        match (self.load)().await {
            Ok(component) => drop(self.loaded.set(component)),
            Err(error) => {
                tracing::warn!(%error, "cannot compile a module with bounds checks");
                tokio::time::sleep(limits::CHECKED_COMPILE_BACKOFF).await;
                self.is_loading.store(false, Relaxed);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Guest, command, instance_limits, with_section};
    use crate::mapping::faults;
    use crate::{Engine, EngineConfig, Failure};
    use stead_common::Digest;
    use stead_common::testing::PATIENCE;

    const PAGE: usize = 65_536;

    #[test]
    fn only_the_bytes_of_a_memory_can_be_accessed() {
        let regions = GuardRegions::new(Arena::new(1, 2).expect("an arena")).expect("room");
        let mut memory = GuardedMemory::new(&regions, 0, None).expect("room");
        let start = memory.as_ptr();
        assert_eq!(start.wrapping_sub(GUARD_BYTES), memory.region.mapping.at(0));
        for bytes in [0, PAGE, 3 * PAGE, 700 * PAGE] {
            memory.grow(bytes).expect("grows");
            assert_eq!(memory.as_ptr(), start);
            assert!(bytes == 0 || !faults(start) && !faults(start.wrapping_add(bytes - 1)));
            let outside = [
                GUARD_BYTES.wrapping_neg(),
                usize::MAX,
                bytes,
                RESERVED_BYTES,
                RESERVED_BYTES + GUARD_BYTES - 1,
            ];
            assert!(outside.into_iter().all(|at| faults(start.wrapping_add(at))), "{bytes}");
        }
    }

    #[tokio::test]
    async fn an_interpreter_has_more_instances_than_there_are_regions() {
        let count = limits::GUARDED_MEMORIES_MAX;
        let engine = Engine::new(EngineConfig { instances_max: count, ..EngineConfig::default() });
        let module = with_section(Guest::new().component(), "stead:sdk", "stead-sdk-python/0.1.0");
        let engine = engine.expect("an engine");
        let component = engine.load(Digest::of(&module), module.into()).await.expect("loads");
        let start = || component.instantiate("t", "i", instance_limits());
        // This runtime has one thread, so nothing is compiled before the test waits.
        let mut guarded: Vec<_> = (0..count).map(|_| start().expect("room")).collect();
        assert!(matches!(start(), Err(Failure::NoRoom { .. })));

        let checked = async {
            loop {
                match start() {
                    Ok(instance) => break instance,
                    Err(_) => tokio::task::yield_now().await,
                }
            }
        };
        let mut checked = tokio::time::timeout(PATIENCE, checked).await.expect("it is compiled");
        for instance in [&mut checked, &mut guarded[0]] {
            instance.handle(&command(b"")).expect("runs").expect("no rejection");
        }
    }
}
