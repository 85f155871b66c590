//! Gives a new linear memory the size and the data that were taken out of its module.

use std::cell::Cell;
use std::sync::Arc;

use wasmtime::{LinearMemory, MemoryCreator, MemoryType};

use crate::image::Image;

/// The state in which one memory of a component begins. The compiled code does not contain it.
pub struct InitialMemory {
    /// The size that the compiled code asks for, for this memory and no other.
    pub declared_bytes: usize,
    /// The real size, which is not smaller.
    pub bytes: usize,
    pub content: InitialContent,
}

pub enum InitialContent {
    Shared(Arc<Image>),
    /// Segments with their addresses. Little data is not worth a mapping, and the counting of its written pages.
    Copied(Vec<(usize, Vec<u8>)>),
}

impl InitialMemory {
    pub fn image(&self) -> Option<&Arc<Image>> {
        match &self.content {
            InitialContent::Shared(image) => Some(image),
            InitialContent::Copied(_) => None,
        }
    }
}

thread_local! {
    static NEXT: Cell<Option<Arc<InitialMemory>>> = const { Cell::new(None) };
}

/// As [`arena::announce`](crate::arena::announce): the store's limiter must call this before each memory is made.
pub fn announce(next: Option<Arc<InitialMemory>>) {
    NEXT.set(next);
}

/// Has another creator make the memories, and puts an announced one into its initial state.
pub struct InitialisingCreator(pub Arc<dyn MemoryCreator>);

// SAFETY: the memories are those of the other creator, and none is smaller than compiled code expects. To wasmtime, a
// larger one with data is the same as one that the guest has grown and written to.
unsafe impl MemoryCreator for InitialisingCreator {
    fn new_memory(
        &self,
        ty: MemoryType,
        minimum: usize,
        maximum: Option<usize>,
        reserved_bytes: Option<usize>,
        guard_bytes: usize,
    ) -> Result<Box<dyn LinearMemory>, String> {
        let Some(initial) = NEXT.take().filter(|next| next.declared_bytes == minimum) else {
            return self.0.new_memory(ty, minimum, maximum, reserved_bytes, guard_bytes);
        };
        let bytes = initial.bytes.max(minimum);
        let memory = self.0.new_memory(ty, bytes, maximum, reserved_bytes, guard_bytes)?;
        if let InitialContent::Copied(segments) = &initial.content {
            // SAFETY: the memory has this size, and nobody else knows it yet.
            let all =
                unsafe { std::slice::from_raw_parts_mut(memory.as_ptr(), memory.byte_size()) };
            for (address, data) in segments {
                let place = all.get_mut(*address..address + data.len());
                place.ok_or("the data of a module ends beyond its memory")?.copy_from_slice(data);
            }
        }
        Ok(memory)
    }
}
