//! The erasure log. It has salted hashes instead of ids, and lets an operator repeat erasures after restoring a backup.
//!
//! A backup has only the entries from before it. So a single node also writes them to a file, with
//! one JSON object in each line.

use std::collections::{BTreeSet, HashMap};
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::driver::{NextStep, ShardWork, StopStage, WorkError, WorkKind, WorkStep};
use crate::entity::endings::erasures::hash;
use crate::entity::store_errors::unreadable;
use crate::limits::{
    ERASURE_LINE_BYTES_MAX, ERASURE_LOG_BYTES_MAX, ERASURES_REREAD_FOR, LIST_PAGE_MAX,
    RETENTION_LOOKS_EVERY,
};
use crate::retention::outcome::RetentionNode;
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
    let text = text_file::read(path, ERASURE_LOG_BYTES_MAX);
    let text = text.map_err(|error| format!("{} cannot be read: {error}", path.display()))?;
    let mut entries = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)).filter(|(_, it)| !it.is_empty()) {
        let parsed = serde_json::from_str::<ErasureLine>(line).ok();
        entries.push(parsed.and_then(|it| entry(it.time_ms, &it.salt, &it.hash, &it.life)).ok_or_else(|| {
            format!(
                "line {number} of {} is no entry of an erasure log; name a whole file that `stead erasures export` or a \
                 node has written",
                path.display()
            )
        })?);
    }
    Ok(entries)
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
        Some(dir) => std::fs::File::open(dir)?.sync_all(),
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
    file: Option<&Path>,
) -> Result<Erasure, Status> {
    let mut salt = [0; 16];
    match journal.erasures(None, 1).await.map_err(unreadable)?.first() {
        Some(first) => salt = first.salt,
        None => getrandom::fill(&mut salt).map_err(|error| Status::internal(error.to_string()))?,
    }
    let entry =
        Erasure { at_ms: clock::unix_ms(), salt, hash: hash(&salt, address), life: Some(life) };
    journal.add_erasure(&entry).await.map_err(unreadable)?;
    write(journal, file, vec![entry]).await?;
    Ok(entry)
}

/// A file that is new gets the whole log instead of these entries.
pub(super) async fn write(
    journal: &Journal,
    file: Option<&Path>,
    mut entries: Vec<Erasure>,
) -> Result<(), Status> {
    let Some(file) = file.map(Path::to_owned) else { return Ok(()) };
    if !file.exists() {
        entries = all(journal, None).await.map_err(unreadable)?;
    }
    let name = file.display().to_string();
    let written = tokio::task::spawn_blocking(move || append_to_file(&file, &entries)).await;
    written.unwrap_or_else(|error| Err(io::Error::other(error))).map_err(|error| {
        Status::unavailable(format!("the erasure log {name} cannot be written: {error}"))
    })
}

/// Drops what this node has in memory of entities that other nodes erase.
pub(super) struct ErasureFollower {
    pub node: Arc<RetentionNode>,
    /// When the last look began.
    pub looked_ms: u64,
}

impl ShardWork for ErasureFollower {
    const KIND: WorkKind = WorkKind::Retention;
    const STOPS: StopStage = StopStage::BeforeHandOver;
    const FAILURE: &'static str = "cannot read the erasure log yet";
    const RUNS_IN_PAUSE: bool = true;

    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let node = &self.node;
        if node.journal.owned_shards().is_alone() {
            return Ok(NextStep::WhenWoken);
        }
        let (began_ms, addresses) = (clock::unix_ms(), node.entities.remembered_entities());
        if !addresses.is_empty() {
            let at_ms =
                self.looked_ms.min(began_ms).saturating_sub(ERASURES_REREAD_FOR.as_millis() as u64);
            let after = Erasure { at_ms, hash: [0; 32], salt: [0; 16], life: None };
            let index = ErasureIndex::of(&all(&node.journal, Some(after)).await?);
            for address in &addresses {
                if let Some(at_ms) = index.erased_ms(address) {
                    node.entities.forget_erased(address, at_ms);
                }
            }
        }
        self.looked_ms = began_ms;
        Ok(NextStep::After(RETENTION_LOOKS_EVERY))
    }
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
