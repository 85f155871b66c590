//! Limits the linear memory of an instance, and what else it may allocate.

use std::sync::Arc;
use std::time::Duration;

use wasmtime::ResourceLimiter;

use crate::arena::{self, Imaged, NO_ROOM};
use crate::failure::Failure;
use crate::image::Image;
use crate::image::initial::{self, InitialMemory};
use crate::limits;
use crate::pool_budget::PoolShare;
use crate::resident::Extent;
use stead_common::clock::{self, Instant};

/// Counts the memory of an instance, and denies what is over its limit.
pub struct MemoryLimiter {
    /// Of its linear memories, without the pages that it shares.
    pub bytes: usize,
    pub bytes_max: usize,
    /// Its footprint and its tables, which never shrink.
    pub kept_bytes: usize,
    /// Of the resources that it holds in the host.
    resource_bytes: usize,
    /// Only an instance in a pool has one. An entity's memory is counted by its owner.
    share: Option<PoolShare>,
    /// The growth that was allowed last. It is taken back if the arena has no room for it.
    pending_bytes: usize,
    /// Whether a growth was over the limit during this call.
    pub denied: bool,
    /// Whether the memory may hold the state, the garbage or the gaps of other entities than the one that runs.
    pub is_shared: bool,
    /// Why the host had no room for a growth during this call.
    pub no_room: Option<String>,
    initial: Option<Arc<InitialMemory>>,
    copies: Option<Box<CopiedPages>>,
}

/// The pages of its image that an instance has written to. The kernel copies them unasked, so they are counted
/// afterwards. That takes time, but so does writing: a count is due when the guest has run for long enough.
struct CopiedPages {
    image: Arc<Image>,
    memories: Vec<Arc<Extent>>,
    bytes: usize,
    running_since: Instant,
    due_in: Duration,
}

impl CopiedPages {
    /// False if it is not due.
    fn count(&mut self) -> bool {
        let now = clock::now();
        let ran = now.saturating_duration_since(std::mem::replace(&mut self.running_since, now));
        self.due_in = self.due_in.saturating_sub(ran);
        if !self.due_in.is_zero() {
            return false;
        }
        // SAFETY: they were announced with this image. The guest stands still while its store is borrowed.
        let copied = self.memories.iter().map(|memory| unsafe { memory.count_copies(&self.image) });
        self.bytes = copied.sum();
        self.running_since = clock::now();
        let took = self.running_since.saturating_duration_since(now);
        self.due_in = (took * limits::IMAGE_COUNT_REST).min(limits::IMAGE_COUNT_REST_MAX);
        true
    }
}

impl MemoryLimiter {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bytes: 0,
            bytes_max: bytes_max
                .min(limits::GUEST_MEMORY_BYTES_MAX * limits::RESERVE_MEMORY_FACTOR),
            kept_bytes: 0,
            resource_bytes: 0,
            share: None,
            pending_bytes: 0,
            denied: false,
            is_shared: false,
            no_room: None,
            initial: None,
            copies: None,
        }
    }

    /// Call it before the instance is made.
    pub(crate) fn begin_with(&mut self, memory: Option<&Arc<InitialMemory>>) {
        self.initial = memory.cloned();
        let image = memory.and_then(|memory| memory.image());
        self.copies = image.cloned().map(|image| {
            let (running_since, due_in) = (clock::now(), Duration::ZERO);
            Box::new(CopiedPages { image, memories: Vec::new(), bytes: 0, running_since, due_in })
        });
    }

    /// Counts what the guest has written to its image, if that is due. Fails if it may not have so much.
    #[inline]
    pub fn count_copies(&mut self) -> Result<(), Failure> {
        let Some(copies) = &mut self.copies else { return Ok(()) };
        let before = copies.bytes;
        if !copies.count() {
            return Ok(());
        }
        self.bytes = self.bytes - before + copies.bytes;
        if self.bytes > self.bytes_max {
            self.denied = true;
            return Err(Failure::Memory { max_bytes: self.bytes_max });
        }
        self.reserve(0)
    }

    /// Tells the arena of a memory that is about to be made. Returns its size, without the part that is shared.
    fn announce(&mut self, declared_bytes: usize) -> usize {
        let memory = self.initial.clone().filter(|memory| memory.declared_bytes == declared_bytes);
        let bytes = memory.as_ref().map_or(declared_bytes, |memory| memory.bytes);
        let copies = if memory.is_some() { self.copies.as_mut() } else { None };
        initial::announce(memory);
        let next = copies.map(|copies| {
            let extent = Arc::<Extent>::default();
            copies.memories.push(extent.clone());
            Imaged { image: copies.image.clone(), room_bytes: self.bytes_max, extent }
        });
        let shared_bytes = next.as_ref().map_or(0, |next| next.image.bytes);
        arena::announce(next);
        bytes.saturating_sub(shared_bytes)
    }

    /// What the instance takes beside its linear memories.
    pub fn host_bytes(&self) -> usize {
        self.kept_bytes + self.resource_bytes
    }

    /// The most that it can take without asking for more.
    pub fn total_bytes(&self) -> usize {
        self.bytes + self.host_bytes()
    }

    pub(crate) fn count_in(&mut self, mut share: PoolShare) {
        share.resize(self.total_bytes());
        self.share = Some(share);
    }

    pub(crate) fn take_share(&mut self) -> Option<PoolShare> {
        self.share.take()
    }

    /// Counts the resources that the guest holds. False if it may not have so many.
    pub fn count_resources(&mut self, bytes: usize) -> bool {
        self.resource_bytes = bytes;
        if bytes > self.bytes_max.max(limits::GUEST_MEMORY_BYTES_DEFAULT) {
            self.denied = true;
            return false;
        }
        let Err(Failure::NoRoom { reason }) = self.reserve(0) else { return true };
        self.no_room = Some(reason);
        false
    }

    /// Has the budget count so much more than the instance takes now.
    fn reserve(&mut self, more_bytes: usize) -> Result<(), Failure> {
        let bytes = self.total_bytes() + more_bytes;
        self.share.as_mut().map_or(Ok(()), |share| share.try_resize(bytes))
    }

    pub fn begin(&mut self) {
        self.denied = false;
        self.no_room = None;
        if let Some(copies) = &mut self.copies {
            copies.running_since = clock::now();
        }
    }
}

impl ResourceLimiter for MemoryLimiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let wanted =
            if current == 0 { self.announce(desired) } else { desired.saturating_sub(current) };
        let after = self.bytes.saturating_add(wanted);
        if after > self.bytes_max {
            self.denied = true;
            return Ok(false);
        }
        // wasmtime will not grow it beyond its own maximum, so nothing is counted.
        if maximum.is_some_and(|maximum| desired > maximum) {
            return Ok(false);
        }
        self.reserve(wanted).map_err(wasmtime::Error::new)?;
        self.bytes = after;
        self.pending_bytes = wanted;
        Ok(true)
    }

    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> wasmtime::Result<()> {
        self.bytes = self.bytes.saturating_sub(std::mem::take(&mut self.pending_bytes));
        let reason = error.to_string();
        if reason.starts_with(NO_ROOM) {
            self.no_room = Some(reason);
        }
        Ok(())
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        maximum: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let grows = desired <= maximum.unwrap_or(usize::MAX).min(limits::GUEST_TABLE_ELEMENTS_MAX);
        if grows {
            let wanted = desired.saturating_sub(current) * size_of::<usize>();
            self.reserve(wanted).map_err(wasmtime::Error::new)?;
            self.kept_bytes += wanted;
        }
        Ok(grows)
    }

    fn instances(&self) -> usize {
        limits::GUEST_CORE_INSTANCES_MAX
    }

    fn tables(&self) -> usize {
        limits::GUEST_TABLES_MAX
    }

    fn memories(&self) -> usize {
        limits::GUEST_MEMORIES_MAX
    }
}
