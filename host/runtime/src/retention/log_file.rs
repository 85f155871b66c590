//! A node's copy of the erasure log. It is outside the store, so a restored backup does not take its entries away.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Once, OnceLock};

use tokio::sync::Mutex;

use crate::entity::store_errors::unreadable;
use crate::limits::{ERASURES_REREAD_FOR, LIST_PAGE_MAX};
use crate::retention::{log, outdated_log};
use stead_common::{Status, clock};
use stead_journal::{Erasure, Journal};

pub struct ErasureFile {
    path: PathBuf,
    /// Its lock also keeps two writers apart.
    end: Mutex<CopiedEnd>,
    /// The first reason why it may lack erasures that the store lacks too.
    doubt: OnceLock<String>,
    /// Only a single node has its store in a directory.
    store_dir: Option<PathBuf>,
    place_check: Once,
}

/// The end of the log is read again and again, because other nodes may store their entries late.
struct CopiedEnd {
    since_ms: u64,
    /// The file has these entries from that time on.
    entries: BTreeSet<Erasure>,
    /// Copying the earlier entries has failed.
    has_gaps: bool,
}

impl ErasureFile {
    pub const DOUBT_SUMMARY: &str = "cannot tell whether the store has lost erasures";
    pub const DOUBT_ADVICE: &str = "if the store is from a backup, and neither `stead store restore` nor `stead erasures \
        apply` has repeated the later erasures, those entities are back: stop every node, and run `stead erasures apply` \
        with your newest erasure log";

    pub fn new(path: PathBuf, store_dir: Option<PathBuf>) -> Self {
        let end =
            CopiedEnd { since_ms: reread_from_ms(), entries: BTreeSet::new(), has_gaps: false };
        Self {
            path,
            end: Mutex::new(end),
            doubt: OnceLock::new(),
            store_dir,
            place_check: Once::new(),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Tells the log and `stead status` that a comparison with the store proves nothing.
    pub fn note_doubt(&self, reason: &str) {
        tracing::warn!(reason, "{}; {}", Self::DOUBT_SUMMARY, Self::DOUBT_ADVICE);
        self.doubt.get_or_init(|| reason.to_owned());
    }

    pub(super) fn doubt(&self) -> Option<&str> {
        self.doubt.get().map(String::as_str)
    }

    /// Returns the entries of the file that the store lacks, and adds those that the file lacks.
    pub(super) async fn reconcile(&self, journal: &Journal) -> Result<Vec<Erasure>, Status> {
        let mut end = self.end.lock().await;
        let length_before = self.length();
        // This removes a line that a crash has cut off. A file that cannot be written can still be compared.
        let mut written = self.append(Vec::new()).await;
        let of_file = self.read().await?;
        let mut is_stored = vec![false; of_file.len()];
        let mut after = None;
        end.has_gaps = true;
        loop {
            let page = journal.erasures(after.as_ref(), LIST_PAGE_MAX).await.map_err(unreadable)?;
            let mut new = Vec::new();
            for entry in &page {
                match of_file.binary_search_by_key(&log::key(entry), log::key) {
                    Ok(index) => is_stored[index] = true,
                    Err(_) => new.push(*entry),
                }
            }
            if written.is_ok() && !new.is_empty() {
                written = self.append(new).await;
            }
            if written.is_ok() {
                end.note(&page);
            }
            if page.len() < LIST_PAGE_MAX {
                break;
            }
            after = page.last().copied();
        }
        end.has_gaps = written.is_err();
        // The store has the entry of a line that a crash has cut off, so that line is whole again by now.
        if self.length() < length_before {
            self.note_doubt(&format!("the last line of {} was cut off", self.path.display()));
        }
        if let Err(status) = written {
            tracing::warn!(error = status.message, "no erasure can be finished");
        }
        let lost = of_file.into_iter().zip(is_stored).filter(|(_, is_stored)| !is_stored);
        Ok(lost.map(|(entry, _)| entry).collect())
    }

    /// Gives the whole log to a file that is not there, or has gaps.
    pub(super) async fn fill(&self, journal: &Journal) -> Result<(), Status> {
        let end = self.end.lock().await;
        if end.has_gaps || !self.path.exists() {
            // It fails early and with the right reason if the file cannot be written.
            self.append(Vec::new()).await?;
            drop(end);
            self.reconcile(journal).await?;
        }
        Ok(())
    }

    /// Adds entries that the store has, and returns once they are on the disk.
    pub(super) async fn add(
        &self,
        journal: &Journal,
        mut entries: Vec<Erasure>,
    ) -> Result<(), Status> {
        self.fill(journal).await?;
        let mut end = self.end.lock().await;
        entries.retain(|entry| !end.entries.contains(entry));
        if !entries.is_empty() {
            self.append(entries.clone()).await?;
        }
        if let Some(dir) = &self.store_dir {
            self.place_check
                .call_once(|| outdated_log::warn_of_shared_file_system(&self.path, dir));
        }
        // A single node reads no entry again.
        if !journal.owned_shards().is_alone() {
            end.note(&entries);
        }
        Ok(())
    }

    /// The time from which on the file may lack entries of other nodes.
    pub(super) async fn incomplete_from_ms(&self) -> u64 {
        self.end.lock().await.since_ms
    }

    /// Notes that the file has all entries before a time.
    pub(super) async fn mark_complete_before(&self, since_ms: u64) {
        let mut end = self.end.lock().await;
        end.since_ms = since_ms;
        end.entries.retain(|entry| entry.at_ms >= since_ms);
    }

    fn length(&self) -> u64 {
        self.path.metadata().map_or(0, |file| file.len())
    }

    /// Each entry once, in the order of their keys.
    async fn read(&self) -> Result<Vec<Erasure>, Status> {
        let path = self.path.clone();
        let reading = tokio::task::spawn_blocking(move || {
            let mut read = log::read_entries(&path)?;
            read.entries.sort_unstable_by_key(log::key);
            read.entries.dedup_by_key(|entry| log::key(entry));
            Ok(read)
        });
        let name = self.path.display();
        let read = reading.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        let read =
            read.map_err(|error| Status::unavailable(format!("{name} cannot be read: {error}")))?;
        if let Some(line) = read.first_damaged_line {
            self.note_doubt(&format!(
                "line {line} of {name} is damaged; repair it, or remove it if it is no erasure"
            ));
        }
        Ok(read.entries)
    }

    async fn append(&self, entries: Vec<Erasure>) -> Result<(), Status> {
        let path = self.path.clone();
        let writing = tokio::task::spawn_blocking(move || log::append_to_file(&path, &entries));
        let written = writing.await.unwrap_or_else(|error| Err(io::Error::other(error)));
        written.map_err(|error| {
            let name = self.path.display();
            Status::unavailable(format!("the erasure log {name} cannot be written: {error}"))
        })
    }
}

impl CopiedEnd {
    fn note(&mut self, entries: &[Erasure]) {
        let since_ms = self.since_ms;
        self.entries.extend(entries.iter().filter(|entry| entry.at_ms >= since_ms));
    }
}

/// No node will still store an entry with an earlier time.
pub(super) fn reread_from_ms() -> u64 {
    clock::unix_ms().saturating_sub(ERASURES_REREAD_FOR.as_millis() as u64)
}
