//! The lock of the data directory, which only one process at a time may use.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{Read, Seek, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::error::OpenError;

const LOCK: &str = "stead.lock";

/// The lock of a directory, as long as it lives. The system releases it when the process ends, even
/// after a crash.
#[derive(Debug)]
pub struct DirectoryLock {
    /// Contains the number of the process.
    file: File,
    /// Somebody may delete the file, believing that it is stale. The directory itself stays locked.
    /// None if the file system cannot lock directories.
    _directory: Option<File>,
}

impl DirectoryLock {
    pub fn file(&self) -> &File {
        &self.file
    }
}

/// Creates the directory if it is missing, and takes its lock.
pub fn lock(data_dir: &Path) -> Result<DirectoryLock, OpenError> {
    let not_writable = |error: std::io::Error| OpenError::NotWritable {
        path: data_dir.into(),
        reason: error.to_string(),
    };
    if !data_dir.is_dir() {
        DirBuilder::new().recursive(true).mode(0o700).create(data_dir).map_err(not_writable)?;
    }
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(data_dir.join(LOCK))
        .map_err(not_writable)?;
    let directory = File::open(data_dir).map_err(not_writable)?;
    let exclusive = FlockOperation::NonBlockingLockExclusive;
    let is_free = try_lock(&file, exclusive).map_err(|error| not_writable(error.into()))?;
    let is_directory_free = try_lock(&directory, exclusive);
    if !is_free || is_directory_free == Ok(false) {
        return Err(in_use(data_dir, Some(file)));
    }
    file.set_len(0)
        .and_then(|()| file.rewind())
        .and_then(|()| writeln!(file, "{}", std::process::id()))
        .map_err(not_writable)?;
    Ok(DirectoryLock { file, _directory: is_directory_free.ok().map(|_| directory) })
}

/// Takes the lock of a directory that is only read, without writing to it. Others may read it too.
pub fn lock_to_read(data_dir: &Path) -> Result<DirectoryLock, OpenError> {
    let not_readable = |error: std::io::Error| OpenError::Other {
        path: data_dir.into(),
        reason: error.to_string(),
    };
    let directory = File::open(data_dir).map_err(not_readable)?;
    let is_directory_free = try_lock(&directory, FlockOperation::NonBlockingLockShared);
    // A backup may lack the file.
    let file = File::open(data_dir.join(LOCK)).ok();
    let is_free = match &file {
        Some(file) => try_lock(file, FlockOperation::NonBlockingLockShared),
        None => Ok(true),
    };
    if is_free == Ok(false) || is_directory_free == Ok(false) {
        return Err(in_use(data_dir, file));
    }
    let is_locked = is_directory_free.is_ok();
    match file {
        Some(file) => Ok(DirectoryLock { file, _directory: is_locked.then_some(directory) }),
        None => Ok(DirectoryLock { file: directory, _directory: None }),
    }
}

/// The process that has locked the directory.
pub fn lock_holder(data_dir: &Path) -> Option<u32> {
    stead_common::os::system().lock_holder(&data_dir.join(LOCK))
}

fn in_use(data_dir: &Path, file: Option<File>) -> OpenError {
    let mut pid = String::new();
    // The process is only named to help. Without its number the error is the same.
    let _ = file.map(|file| file.take(32).read_to_string(&mut pid));
    let pid = if pid.trim().is_empty() { "unknown" } else { pid.trim() };
    OpenError::InUse { path: data_dir.into(), pid: pid.into() }
}

/// Whether no other process has the lock.
fn try_lock(file: &File, operation: FlockOperation) -> Result<bool, Errno> {
    match flock(file, operation) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK) => Ok(false),
        Err(error) => Err(error),
    }
}
