//! Takes the initial data of a memory out of a component.
//!
//! This reads a module that is not validated yet, so it takes time and memory only in proportion to its size. It leaves
//! whatever it does not understand to the validator.

use wasmparser::{
    BinaryReader, DataKind, DataSectionReader, ImportSectionReader, MemorySectionReader, Operator,
    TypeRef,
};

use crate::limits;

const HEADER_BYTES: usize = 8;
pub const WASM_PAGE_BYTES: usize = 64 * limits::KIB;
/// The size that an interpreter's code declares if it can. That covers the static variables of QuickJS, and constant
/// addresses within the declared size need no bounds checks.
const DECLARED_PAGES: usize = 16;
/// The most pages that addresses of 32 bits reach.
const ADDRESSABLE_PAGES: usize = 1 << 16;
/// Sections of a component.
const CUSTOM: u8 = 0;
const CORE_MODULE: u8 = 1;
const COMPONENT: u8 = 4;
/// Sections of a core module.
const IMPORT: u8 = 2;
const MEMORY: u8 = 5;
const DATA: u8 = 11;
const DATA_COUNT: u8 = 12;
/// Passive, and without bytes: like an active segment once it is applied.
const EMPTY_SEGMENT: [u8; 2] = [1, 0];
/// The beginning of a section with one memory of 32 bits, which has no maximum.
const ONE_PLAIN_MEMORY: [u8; 2] = [1, 0];

type Section<'a> = (u8, &'a [u8]);

pub struct InitialData<'a> {
    /// The size with which its memory begins.
    pub memory_bytes: usize,
    /// The size that the remaining code declares for that memory, and for no other.
    pub declared_bytes: usize,
    /// By address, without overlaps.
    pub segments: Vec<(usize, &'a [u8])>,
}

impl InitialData<'_> {
    /// Up to the end of the last page with data.
    pub fn span_bytes(&self) -> usize {
        let end = self.segments.last().map_or(0, |(address, bytes)| address + bytes.len());
        end.next_multiple_of(WASM_PAGE_BYTES)
    }

    fn bytes(&self) -> usize {
        self.segments.iter().map(|(_, bytes)| bytes.len()).sum()
    }

    pub fn may_be_copied(&self) -> bool {
        self.bytes() <= limits::MODULE_CODE_BYTES_MAX
    }

    pub fn is_worth_sharing(&self) -> bool {
        let bytes = self.bytes();
        // The file of an image has the gaps too.
        let span_max = (limits::IMAGE_SPAN_FACTOR_MAX * bytes).min(limits::IMAGE_SPAN_BYTES_MAX);
        bytes >= limits::IMAGE_BYTES_MIN && self.span_bytes() <= span_max
    }

    /// wasmtime would compile one function with code for each segment. Go's linker writes tens of thousands of them, and
    /// that function would take several times as long as all others together.
    fn is_costly_to_compile(&self) -> bool {
        self.segments.len() > limits::COMPILED_SEGMENTS_MAX
    }

    /// A copy in which close neighbours are one segment, so that an instance starts with few large copies.
    pub fn joined_segments(&self) -> Vec<(usize, Vec<u8>)> {
        let mut joined: Vec<(usize, Vec<u8>)> = Vec::new();
        for &(address, bytes) in &self.segments {
            if let Some((start, last)) = joined.last_mut()
                && address <= *start + last.len() + limits::SEGMENT_GAP_BYTES_MAX
            {
                last.resize(address - *start, 0);
                last.extend_from_slice(bytes);
            } else {
                joined.push((address, bytes.to_vec()));
            }
        }
        joined
    }
}

/// The initial sizes of a component's memories, in bytes.
#[derive(Default)]
struct MemorySizes {
    defined: Vec<usize>,
    /// The most that a core module demands of a memory that it imports.
    imported_max: usize,
}

impl MemorySizes {
    /// The sizes of the component's memories, without one that has `bytes`.
    fn beside(bytes: usize, component: &[Section<'_>]) -> Option<Self> {
        let mut sizes = Self::default();
        sizes.add(component, 1)?;
        let own = sizes.defined.iter().position(|defined| *defined == bytes)?;
        sizes.defined.swap_remove(own);
        // The growth of a memory from nothing looks like the making of one.
        let is_clear = bytes > 0 && !sizes.defined.contains(&0);
        is_clear.then_some(sizes)
    }

    fn add(&mut self, component: &[Section<'_>], depth: usize) -> Option<()> {
        for (id, content) in component {
            match *id {
                CORE_MODULE if self.defined.len() > limits::CORE_MODULES_MAX => return None,
                CORE_MODULE => self.add_module(&sections(content)?)?,
                COMPONENT if depth >= limits::COMPONENT_NESTING_MAX => return None,
                COMPONENT => self.add(&sections(content)?, depth + 1)?,
                _ => {}
            }
        }
        Some(())
    }

    fn add_module(&mut self, module: &[Section<'_>]) -> Option<()> {
        self.defined.extend(memory_bytes(module));
        let Some(imports) = find(module, IMPORT) else { return Some(()) };
        for import in ImportSectionReader::new(imports).ok()?.into_imports() {
            if let TypeRef::Memory(memory) = import.ok()?.ty {
                self.imported_max = self.imported_max.max(bytes_of_pages(memory.initial)?);
            }
        }
        Some(())
    }

    /// The first size in this range that no memory has. The size is all that tells which memory wasmtime asks for.
    fn first_free(&self, bytes_min: usize, bytes_max: usize) -> Option<usize> {
        (bytes_min..=bytes_max).step_by(WASM_PAGE_BYTES).find(|bytes| !self.defined.contains(bytes))
    }
}

/// The component without its largest data, and that data. `None` if the data is best left to wasmtime.
pub fn split(component: &[u8]) -> Option<(Vec<u8>, InitialData<'_>)> {
    let outer = sections(component)?;
    let modules = outer.iter().enumerate().filter(|(_, (id, _))| *id == CORE_MODULE);
    let (position, (_, module)) = modules.max_by_key(|(_, (_, module))| data_bytes(module))?;
    let inner = sections(module)?;
    let data = initial_data(&inner).filter(|data| {
        data.is_worth_sharing() || data.is_costly_to_compile() && data.may_be_copied()
    })?;
    if MemorySizes::beside(data.memory_bytes, &outer)?.defined.contains(&data.memory_bytes) {
        return None;
    }
    let emptied = without_data(module, &inner, &data);
    Some((with_module(component, &outer, position, &emptied), data))
}

/// An interpreter without its data and these custom sections, and with a size of its memory that does not depend on the
/// data. Its memory is the first one; the others belong to libraries.
pub fn split_interpreter<'a>(
    component: &'a [u8],
    notes: &[&str],
) -> Option<(Vec<u8>, InitialData<'a>)> {
    let mut outer = sections(component)?;
    outer.retain(|section| !custom(*section).is_some_and(|(name, _)| notes.contains(&name)));
    let position =
        outer.iter().position(|(id, module)| *id == CORE_MODULE && has_memory(module))?;
    let module = outer[position].1;
    let inner = sections(module)?;
    let mut data =
        initial_data(&inner).filter(|data| data.is_worth_sharing() || data.may_be_copied())?;
    let others = MemorySizes::beside(data.memory_bytes, &outer)?;
    let is_plain =
        inner.iter().any(|(id, content)| *id == MEMORY && content.starts_with(&ONE_PLAIN_MEMORY));
    // A smaller declared size would hide an invalid one from the validator.
    let is_addressable = data.memory_bytes / WASM_PAGE_BYTES <= ADDRESSABLE_PAGES;
    let bytes_min = if is_plain && is_addressable {
        others.imported_max.max(DECLARED_PAGES * WASM_PAGE_BYTES).min(data.memory_bytes)
    } else {
        data.memory_bytes
    };
    data.declared_bytes = others.first_free(bytes_min, data.memory_bytes)?;
    let emptied = without_data(module, &inner, &data);
    Some((with_module(component, &outer, position, &emptied), data))
}

/// The text of the component's last custom section of this name.
pub fn note<'a>(component: &'a [u8], name: &str) -> Option<&'a str> {
    let mut notes = sections(component)?.into_iter().filter_map(custom);
    let (_, content) = notes.rfind(|(found, _)| *found == name)?;
    std::str::from_utf8(content).ok()
}

/// The name and the content, if it is a custom section.
fn custom<'a>((id, content): Section<'a>) -> Option<(&'a str, &'a [u8])> {
    if id != CUSTOM {
        return None;
    }
    let mut reader = BinaryReader::new(content, 0);
    let name = reader.read_string().ok()?;
    Some((name, content.get(reader.current_position()..)?))
}

fn without_data(module: &[u8], inner: &[Section<'_>], data: &InitialData<'_>) -> Vec<u8> {
    let count = if find(inner, DATA_COUNT).is_some() { data.segments.len() } else { 0 };
    let mut empty = Vec::new();
    push_number(&mut empty, count);
    empty.extend(EMPTY_SEGMENT.repeat(count));
    let mut memory = ONE_PLAIN_MEMORY.to_vec();
    push_number(&mut memory, data.declared_bytes / WASM_PAGE_BYTES);
    let mut out = module[..HEADER_BYTES].to_vec();
    for &(id, content) in inner {
        match id {
            DATA => push_section(&mut out, id, &empty),
            MEMORY if data.declared_bytes != data.memory_bytes => {
                push_section(&mut out, id, &memory)
            }
            _ => push_section(&mut out, id, content),
        }
    }
    out
}

/// A component of these sections, with another module at one position.
fn with_module(component: &[u8], outer: &[Section<'_>], position: usize, module: &[u8]) -> Vec<u8> {
    let mut out = component[..HEADER_BYTES].to_vec();
    for (at, &(id, content)) in outer.iter().enumerate() {
        push_section(&mut out, id, if at == position { module } else { content });
    }
    out
}

fn sections(binary: &[u8]) -> Option<Vec<Section<'_>>> {
    let mut reader = BinaryReader::new(binary.get(HEADER_BYTES..)?, 0);
    let mut sections = Vec::new();
    while !reader.eof() && sections.len() < limits::COMPONENT_ITEMS_MAX {
        let (id, length) = (reader.read_u8().ok()?, reader.read_var_u32().ok()?);
        sections.push((id, reader.read_bytes(length as usize).ok()?));
    }
    reader.eof().then_some(sections)
}

fn push_section(out: &mut Vec<u8>, id: u8, content: &[u8]) {
    out.push(id);
    push_number(out, content.len());
    out.extend_from_slice(content);
}

/// As LEB128.
fn push_number(out: &mut Vec<u8>, mut number: usize) {
    while number > 0x7f {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// The section with this id, if there is exactly one.
fn find<'a>(sections: &[Section<'a>], id: u8) -> Option<BinaryReader<'a>> {
    let mut found = sections.iter().filter(|(other, _)| *other == id);
    let (_, content) = found.next().filter(|_| found.next().is_none())?;
    Some(BinaryReader::new(content, 0))
}

fn data_bytes(module: &[u8]) -> usize {
    let data = sections(module).and_then(|sections| find(&sections, DATA));
    data.map_or(0, |data| data.bytes_remaining())
}

/// The initial size of the memory that a core module defines. The validator refuses a second one.
fn memory_bytes(module: &[Section<'_>]) -> Option<usize> {
    let memory = MemorySectionReader::new(find(module, MEMORY)?).ok()?.into_iter().next()?.ok()?;
    bytes_of_pages(memory.initial)
}

fn has_memory(module: &[u8]) -> bool {
    sections(module).is_some_and(|inner| memory_bytes(&inner).is_some())
}

fn bytes_of_pages(pages: u64) -> Option<usize> {
    usize::try_from(pages).ok()?.checked_mul(WASM_PAGE_BYTES)
}

fn initial_data<'a>(module: &[Section<'a>]) -> Option<InitialData<'a>> {
    let memory_bytes = memory_bytes(module)?;
    let reader = DataSectionReader::new(find(module, DATA)?).ok()?;
    if reader.count() as usize > limits::CORE_ITEMS_MAX {
        return None;
    }
    let mut segments = Vec::new();
    for segment in reader {
        let segment = segment.ok()?;
        let DataKind::Active { memory_index: 0, offset_expr } = segment.kind else { return None };
        let mut offset = offset_expr.get_operators_reader();
        let (Ok(Operator::I32Const { value }), Ok(Operator::End)) = (offset.read(), offset.read())
        else {
            return None;
        };
        segments.push((usize::try_from(value).ok()?, segment.data));
    }
    // Go's linker does not write them by address. Without overlaps, the order means nothing.
    segments.sort_by_key(|(address, _)| *address);
    let mut end = 0;
    for (address, bytes) in &segments {
        if *address < end {
            return None;
        }
        end = address + bytes.len();
    }
    (end <= memory_bytes).then_some(InitialData {
        memory_bytes,
        declared_bytes: memory_bytes,
        segments,
    })
}
