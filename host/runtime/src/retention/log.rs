//! The erasure log. It has salted hashes instead of ids, and lets an operator repeat erasures after restoring a backup.
//!
//! A backup has only the entries from before it. So each node also writes them to a file, with
//! one JSON object in each line.

use std::collections::{BTreeSet, HashMap};
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::entity::endings::erasures::hash;
use crate::entity::store_errors::unreadable;
use crate::limits::{ERASURE_LINE_BYTES_MAX, ERASURE_LOG_BYTES_MAX, LIST_PAGE_MAX};
use stead_common::{Address, Seq, Status, clock, text_file};
use stead_journal::{Erasure, Journal, LifeId, StoreError, StoredEvent};

/// In the data directory, unless the node is told another place.
pub const FILE: &str = "erasures.jsonl";

#[derive(Serialize, Deserialize)]
struct ErasureLine {
    time_ms: u64,
    salt: String,
    hash: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    life: String,
}

/// Finds the entries about an entity.
pub struct ErasureIndex {
    salts: BTreeSet<[u8; 16]>,
    hashes: HashMap<[u8; 32], Vec<Erasure>>,
}

impl ErasureIndex {
    pub fn of(entries: &[Erasure]) -> Self {
        let mut hashes: HashMap<_, Vec<_>> = HashMap::new();
        for entry in entries {
            hashes.entry(entry.hash).or_default().push(*entry);
        }
        Self { salts: entries.iter().map(|it| it.salt).collect(), hashes }
    }

    pub fn about(&self, address: &Address) -> impl Iterator<Item = &Erasure> {
        self.salts.iter().filter_map(move |salt| self.hashes.get(&hash(salt, address))).flatten()
    }

    /// When it was erased last.
    pub fn erased_ms(&self, address: &Address) -> Option<u64> {
        self.about(address).map(|it| it.at_ms).max()
    }
}

/// Tells entries apart. It has no life, because an earlier release exports entries without one.
pub(super) fn key(entry: &Erasure) -> (u64, [u8; 32]) {
    (entry.at_ms, entry.hash)
}

/// With the end of the line.
pub fn line(entry: &Erasure) -> String {
    let (salt, hash) = (hex::encode(entry.salt), hex::encode(entry.hash));
    let life = entry.life.map(|it| it.to_string()).unwrap_or_default();
    serde_json::to_string(&ErasureLine { time_ms: entry.at_ms, salt, hash, life })
        .unwrap_or_default()
        + "\n"
}

/// None unless the salt and the hash are in hex and have their lengths. `life` may be empty.
pub fn entry(at_ms: u64, salt: &str, hash: &str, life: &str) -> Option<Erasure> {
    let life = if life.is_empty() { None } else { Some(LifeId::parse(life)?) };
    let salt = hex::decode(salt).ok()?.try_into().ok()?;
    Some(Erasure { at_ms, life, salt, hash: hex::decode(hash).ok()?.try_into().ok()? })
}

/// The error is a sentence that names the file.
pub fn read_file(path: &Path) -> Result<Vec<Erasure>, String> {
    let name = path.display();
    let read = read_entries(path).map_err(|error| format!("{name} cannot be read: {error}"))?;
    match read.first_damaged_line {
        None => Ok(read.entries),
        Some(number) => Err(format!(
            "line {number} of {name} is no entry of an erasure log; name a whole file that `stead erasures export` or a \
             node has written"
        )),
    }
}

#[derive(Default)]
pub(super) struct ReadableErasures {
    pub entries: Vec<Erasure>,
    pub first_damaged_line: Option<u64>,
}

/// Goes on after a damaged line.
pub(super) fn read_entries(path: &Path) -> io::Result<ReadableErasures> {
    let mut read = ReadableErasures::default();
    for (number, line) in (1..).zip(lines_of(path)?.split(b'\n')) {
        let line = line?;
        let line = String::from_utf8_lossy(&line);
        // Files that were joined may each begin with a byte order mark.
        let line = line.trim_start_matches('\u{feff}').trim();
        if line.is_empty() {
            continue;
        }
        let parsed = serde_json::from_str::<ErasureLine>(line).ok();
        let parsed =
            parsed.and_then(|line| entry(line.time_ms, &line.salt, &line.hash, &line.life));
        if let Some(entry) = parsed {
            read.entries.push(entry);
        } else {
            read.first_damaged_line.get_or_insert(number);
        }
    }
    Ok(read)
}

/// Each start of a node reads its file, so only a file that an editor has changed is decoded in memory.
fn lines_of(path: &Path) -> io::Result<Box<dyn BufRead>> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut reader = BufReader::new(file);
    let beginning = reader.fill_buf()?;
    let is_as_written = beginning.starts_with(b"{\"") && !beginning.contains(&b'\r');
    // A pipe has no length.
    if is_as_written && path.is_file() && length <= ERASURE_LOG_BYTES_MAX as u64 {
        return Ok(Box::new(reader.take(length)));
    }
    let text = text_file::read_from(reader, ERASURE_LOG_BYTES_MAX)?;
    Ok(Box::new(io::Cursor::new(text)))
}

/// What stays the same when a file or its directory is renamed, and differs for a copy.
pub(super) fn identity(path: &Path) -> Option<String> {
    let file = std::fs::metadata(path).ok()?;
    let created = file.created().ok()?.duration_since(std::time::UNIX_EPOCH).ok()?;
    Some(format!("{} {}", file.ino(), created.as_nanos()))
}

/// Returns once the entries are on the disk. Blocks.
pub fn append_to_file(path: &Path, entries: &[Erasure]) -> io::Result<()> {
    let mut file =
        OpenOptions::new().read(true).append(true).create(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    let mut mark = [0; 2];
    file.read_at(&mut mark, 0)?;
    // An editor has saved it as UTF-16.
    if let [0xff, 0xfe] | [0xfe, 0xff] = mark {
        let bytes = if mark[0] == 0xff { u16::to_le_bytes } else { u16::to_be_bytes };
        let text: String = ["\n".into()].into_iter().chain(entries.iter().map(line)).collect();
        file.write_all(&text.encode_utf16().flat_map(bytes).collect::<Vec<u8>>())?;
        return file.sync_all();
    }
    let mut end = vec![0; length.min(ERASURE_LINE_BYTES_MAX) as usize];
    let from = length - end.len() as u64;
    file.read_exact_at(&mut end, from)?;
    let last = end.rsplit(|byte| *byte == b'\n').next().unwrap_or_default();
    let mut text: String = entries.iter().map(line).collect();
    if last.starts_with(b"{") && !last.trim_ascii_end().ends_with(b"}") {
        // A crash has cut it off. Its erasure was not finished then, and writes it again.
        file.set_len(length - last.len() as u64)?;
    } else if !last.is_empty() {
        text.insert(0, '\n');
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    match path.parent().filter(|dir| length == 0 && dir.is_dir()) {
        Some(dir) => File::open(dir)?.sync_all(),
        None => Ok(()),
    }
}

pub async fn all(
    journal: &Journal,
    mut after: Option<Erasure>,
) -> Result<Vec<Erasure>, StoreError> {
    let mut all = Vec::new();
    loop {
        let page = journal.erasures(after.as_ref(), LIST_PAGE_MAX).await?;
        after = page.last().copied();
        let is_last = page.len() < LIST_PAGE_MAX;
        all.extend(page);
        if is_last {
            return Ok(all);
        }
    }
}

/// The oldest event that is kept after a tombstone, unless it is damaged. Its time names that life.
pub(super) async fn first_after(
    journal: &Journal,
    address: &Address,
    tombstone: Seq,
) -> Result<Option<StoredEvent>, StoreError> {
    match journal.events(address, tombstone.plus(1), 1, 0).await {
        Err(StoreError::Corrupt { .. }) => Ok(None),
        page => Ok(page?.events.pop()),
    }
}

pub(super) async fn add(
    journal: &Journal,
    address: &Address,
    life: LifeId,
) -> Result<Erasure, Status> {
    let mut salt = [0; 16];
    match journal.erasures(None, 1).await.map_err(unreadable)?.first() {
        Some(first) => salt = first.salt,
        None => getrandom::fill(&mut salt).map_err(|error| Status::internal(error.to_string()))?,
    }
    let entry =
        Erasure { at_ms: clock::unix_ms(), salt, hash: hash(&salt, address), life: Some(life) };
    journal.add_erasure(&entry).await.map_err(unreadable)?;
    Ok(entry)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_was_saved_as_utf16_stays_readable() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(FILE);
        let entries =
            [1, 2].map(|at_ms| Erasure { at_ms, salt: [1; 16], hash: [2; 32], life: None });
        let saved = format!("\u{feff}{}", line(&entries[0]).trim_end());
        let saved: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        std::fs::write(&path, saved).unwrap();
        append_to_file(&path, &entries[1..]).unwrap();
        assert_eq!(read_file(&path).unwrap(), entries);
    }
}
