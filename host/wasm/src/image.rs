//! The large initial data of a linear memory, such as an interpreter's heap or a model, whose pages all instances share.
//!
//! wasmtime would copy it into each instance, because it maps images only into memories of its own. So the data is taken out
//! of the module before that is validated and compiled, and the arena maps it copy-on-write. An instance pays for the
//! pages that it writes to.
//!
//! The shared pages lie in an unnamed file in the folder of compiled modules. An instance's written pages are counted
//! only at intervals, so an idle instance may hold up to a fifth of the image's size uncounted.

pub mod initial;
pub mod split;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use stead_common::os::{self, page_size};

use crate::resident::counts_touched_pages;
use split::{InitialData, WASM_PAGE_BYTES};

pub struct Image {
    /// It has no name, so nothing changes it.
    pub file: File,
    /// Of the file, which is the beginning of the memory.
    pub bytes: usize,
    /// The size with which that memory begins.
    pub memory_bytes: usize,
}

impl Image {
    /// Writes a file in `dir`, and blocks. It has no holes: a file system may need room to map one,
    /// and the process is killed if it has none.
    pub fn write(data: &InitialData<'_>, dir: &Path) -> io::Result<Self> {
        let bytes = data.span_bytes();
        let mut file = BufWriter::with_capacity(WASM_PAGE_BYTES, tempfile::tempfile_in(dir)?);
        let mut end = 0;
        for (address, content) in data.segments.iter().copied().chain([(bytes, &[][..])]) {
            io::copy(&mut io::repeat(0).take((address - end) as u64), &mut file)?;
            file.write_all(content)?;
            end = address + content.len();
        }
        let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
        Ok(Self { file, bytes, memory_bytes: data.memory_bytes })
    }

    /// How much of the image a memory has written to, and so holds a copy of.
    ///
    /// # Safety
    ///
    /// The image is mapped at `base`, and nothing writes there meanwhile.
    pub unsafe fn copied_bytes(&self, base: *const u8) -> usize {
        let page = page_size();
        let told = counts_touched_pages()
            .then(|| os::system().copied_pages(base.addr() / page, self.bytes / page));
        // SAFETY: the caller's promise.
        let compared =
            || self.changed_pages(unsafe { std::slice::from_raw_parts(base, self.bytes) });
        told.flatten().unwrap_or_else(compared) * page
    }

    /// For systems that do not tell which pages are copies.
    fn changed_pages(&self, memory: &[u8]) -> usize {
        let (mut original, mut changed) = (vec![0; WASM_PAGE_BYTES], 0);
        for (index, part) in memory.chunks(WASM_PAGE_BYTES).enumerate() {
            let read = self.file.read_exact_at(&mut original, (index * WASM_PAGE_BYTES) as u64);
            let pages = part.chunks(page_size()).zip(original.chunks(page_size()));
            changed += pages.filter(|(now, original)| read.is_err() || now != original).count();
        }
        changed
    }
}
