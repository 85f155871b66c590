use std::cmp::Ordering;
use std::iter::Peekable;
use std::sync::Arc;

use crate::node::{DataType, Node};

/// Entries in one piece of memory, which copies of the data share until one of them changes it.
const CHUNK_ENTRIES: usize = 128;

/// The counts of an `Arc`, and what a chunk takes beside its entries.
pub(crate) const ARC_BYTES: usize = 2 * size_of::<usize>();
const CHUNK_BYTES: usize = size_of::<Arc<Vec<Entry>>>() + ARC_BYTES + size_of::<Vec<Entry>>();

/// The children of a map or the elements of a set, sorted. One key may have an entry of each data type: so data
/// whose types differ between two versions of a function never meet.
#[derive(Clone, Default, Debug)]
pub(crate) struct Entries {
    /// None is empty.
    chunks: Vec<Arc<Vec<Entry>>>,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Entry {
    pub(crate) key: Arc<[u8]>,
    pub(crate) node: Node,
}

impl Entry {
    fn place(&self) -> (&[u8], DataType) {
        (&self.key, self.node.data_type())
    }
}

impl PartialEq for Entries {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl Entries {
    pub(crate) fn one(key: &[u8], node: Node) -> Self {
        Self { chunks: vec![Arc::new(vec![Entry { key: key.into(), node }])] }
    }

    /// None unless the entries are sorted.
    pub(crate) fn sorted(entries: Vec<Entry>) -> Option<Self> {
        if !entries.is_sorted_by(|a, b| a.place() < b.place()) {
            return None;
        }
        let mut chunks = Vec::with_capacity(entries.len().div_ceil(CHUNK_ENTRIES));
        let mut entries = entries.into_iter();
        while entries.len() > 0 {
            let mut chunk = Vec::with_capacity(entries.len().min(CHUNK_ENTRIES));
            chunk.extend(entries.by_ref().take(CHUNK_ENTRIES));
            chunks.push(Arc::new(chunk));
        }
        Some(Self { chunks })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// The entries with greater keys.
    pub(crate) fn after<'a>(&'a self, key: Option<&'a [u8]>) -> impl Iterator<Item = &'a Entry> {
        let is_before = move |entry: &Entry| key.is_some_and(|key| &*entry.key <= key);
        let chunk = self.chunks.partition_point(|chunk| chunk.last().is_some_and(is_before));
        let rest = self.chunks[chunk..].iter().flat_map(|chunk| chunk.iter());
        rest.skip_while(move |entry| is_before(entry))
    }

    /// The entries with this key, of every data type.
    pub(crate) fn with_key<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Entry> {
        let chunk = self.chunks.partition_point(|c| c.last().is_none_or(|e| &*e.key < key));
        let rest = self.chunks[chunk..].iter().flat_map(|chunk| chunk.iter());
        rest.skip_while(move |e| &*e.key < key).take_while(move |e| &*e.key == key)
    }

    pub(crate) fn get(&self, key: &[u8], data_type: DataType) -> Option<&Node> {
        let (chunk, at) = self.find((key, data_type));
        at.ok().map(|at| &self.chunks[chunk][at].node)
    }

    fn find(&self, place: (&[u8], DataType)) -> (usize, Result<usize, usize>) {
        let after = self.chunks.partition_point(|c| c.first().is_some_and(|e| e.place() <= place));
        let chunk = after.saturating_sub(1);
        let at = self
            .chunks
            .get(chunk)
            .map_or(Err(0), |chunk| chunk.binary_search_by(|entry| entry.place().cmp(&place)));
        (chunk, at)
    }

    /// Changes an entry, or an empty one if there is none. If it is empty afterwards, it goes, unless
    /// `keep_empty`. Returns what `change` returned.
    pub(crate) fn update(
        &mut self,
        key: &Arc<[u8]>,
        data_type: DataType,
        keep_empty: bool,
        change: impl FnOnce(&mut Node) -> bool,
    ) -> bool {
        let (chunk, found) = self.find((key, data_type));
        let at = match found {
            Ok(at) => at,
            Err(at) => {
                let mut node = Node::empty(data_type);
                let changed = change(&mut node);
                if keep_empty || !node.is_empty() {
                    self.insert(chunk, at, Entry { key: key.clone(), node });
                }
                return changed;
            }
        };
        let entries = Arc::make_mut(&mut self.chunks[chunk]);
        let changed = change(&mut entries[at].node);
        if !keep_empty && entries[at].node.is_empty() {
            entries.remove(at);
            if entries.is_empty() {
                self.chunks.remove(chunk);
            }
        }
        changed
    }

    /// Adds an entry that comes after all others.
    pub(crate) fn append(&mut self, entry: Entry) {
        let chunk = self.chunks.len().saturating_sub(1);
        self.insert(chunk, self.chunks.last().map_or(0, |chunk| chunk.len()), entry);
    }

    fn insert(&mut self, chunk: usize, at: usize, entry: Entry) {
        let Some(entries) = self.chunks.get_mut(chunk) else {
            self.chunks.push(Arc::new(vec![entry]));
            return;
        };
        let entries = Arc::make_mut(entries);
        entries.insert(at, entry);
        if entries.len() > CHUNK_ENTRIES {
            // Keys that grow, such as times, leave full chunks behind.
            let half = if at + 1 == entries.len() { at } else { entries.len() / 2 };
            let rest = entries.split_off(half);
            self.chunks.insert(chunk + 1, Arc::new(rest));
        }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let own = |e: &Entry| size_of::<Entry>() + ARC_BYTES + e.key.len() + e.node.memory_bytes();
        self.chunks.len() * CHUNK_BYTES + self.iter().map(own).sum::<usize>()
    }

    /// Takes its parts and bytes from these, and stops when they do not suffice.
    pub(crate) fn fits(&self, parts: &mut usize, bytes: &mut usize) -> bool {
        self.iter().all(|entry| {
            let (own_parts, own_bytes) = entry.node.size();
            take(parts, 1 + own_parts) && take(bytes, entry.key.len() + own_bytes) && {
                match &entry.node {
                    Node::Set(entries) | Node::Map(entries) => entries.fits(parts, bytes),
                    _ => true,
                }
            }
        })
    }

    /// The entries that `other` lacks.
    pub(crate) fn missing_in(&self, other: &Self) -> Vec<(Arc<[u8]>, DataType)> {
        let mut theirs = other.iter().peekable();
        let lacks = |entry: &&Entry| !advance(&mut theirs, entry);
        let missing = self.iter().filter(lacks);
        missing.map(|entry| (entry.key.clone(), entry.node.data_type())).collect()
    }
}

fn take(left: &mut usize, n: usize) -> bool {
    let rest = left.checked_sub(n);
    *left = rest.unwrap_or(0);
    rest.is_some()
}

/// Goes on to the place of `entry`, and tells whether something is there.
fn advance<'a>(entries: &mut Peekable<impl Iterator<Item = &'a Entry>>, entry: &Entry) -> bool {
    while let Some(next) = entries.peek() {
        match next.place().cmp(&entry.place()) {
            Ordering::Less => entries.next(),
            Ordering::Equal => return true,
            Ordering::Greater => return false,
        };
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoded_entries_reserve_no_more_memory_than_they_fill() {
        let entry =
            |n: u32| Entry { key: n.to_be_bytes().into(), node: Node::empty(DataType::Flag) };
        let entries = Entries::sorted((0..1_000).map(entry).collect()).unwrap();
        assert!(entries.iter().cloned().eq((0..1_000).map(entry)));
        assert_eq!(entries.chunks.iter().map(|chunk| chunk.capacity()).sum::<usize>(), 1_000);
    }
}
