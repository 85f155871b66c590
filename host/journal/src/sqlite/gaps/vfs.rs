//! SQLite's default VFS, except that a checkpoint clears the gap of each page that it moves from the log into the database.
//!
//! The log has checksums, so it gets the pages unchanged. A commit does no more work than before. If a checkpoint is
//! interrupted, the next one writes the same pages again.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::ptr;
use std::sync::OnceLock;

use libsqlite3_sys::{
    SQLITE_FCNTL_CKPT_DONE, SQLITE_FCNTL_CKPT_START, SQLITE_FCNTL_SIZE_HINT, SQLITE_MISUSE,
    SQLITE_OK, SQLITE_OPEN_MAIN_DB, sqlite3_file, sqlite3_io_methods, sqlite3_vfs,
    sqlite3_vfs_find, sqlite3_vfs_register,
};

use super::dirty_gap;

const NAME: &str = "stead-clearing";
const C_NAME: &CStr = c"stead-clearing";

/// The name of a VFS that keeps copies of moved rows out of a database. Registers it at the first call.
///
/// Deleted data is in none of the files of a database if:
///
/// 1. every connection that may write has this VFS, `journal_mode = WAL` and `secure_delete = ON`;
/// 2. `PRAGMA wal_checkpoint(TRUNCATE)` has succeeded since the deletion;
/// 3. that connection runs `PRAGMA shrink_memory` before it writes again. Its cache has the pages with their gaps, and
///    would bring them back into the log. Other connections drop their caches by themselves.
///
/// A copy of the database needs [`clear_gaps`](super::clear_gaps) before it is used.
pub fn clearing_vfs() -> &'static str {
    static REGISTERED: OnceLock<()> = OnceLock::new();
    REGISTERED.get_or_init(register);
    NAME
}

/// SQLite knows only the first field.
#[repr(C)]
struct ClearingVfs {
    vfs: sqlite3_vfs,
    base: *mut sqlite3_vfs,
}

/// Lies behind the base's own file, in the memory that SQLite gives to both. The file points to the first field.
#[repr(C)]
struct ClearedFile {
    /// Those of the base, except for two.
    methods: sqlite3_io_methods,
    base: *const sqlite3_io_methods,
    /// During a checkpoint, the database is not larger than this. None at other times.
    database_bytes: Option<i64>,
}

/// If this fails, SQLite refuses to open a database with the name.
fn register() {
    // SAFETY: the default VFS is never freed, and neither is ours. Its other methods do not depend on which VFS they get.
    unsafe {
        let base = sqlite3_vfs_find(ptr::null());
        if base.is_null() {
            return;
        }
        let vfs = sqlite3_vfs {
            szOsFile: (own_part_at(base) + size_of::<ClearedFile>()) as c_int,
            pNext: ptr::null_mut(),
            zName: C_NAME.as_ptr(),
            xOpen: Some(open),
            ..*base
        };
        sqlite3_vfs_register(Box::into_raw(Box::new(ClearingVfs { vfs, base })).cast(), 0);
    }
}

unsafe fn own_part_at(base: *const sqlite3_vfs) -> usize {
    // SAFETY: the caller has a VFS that is registered.
    (unsafe { (*base).szOsFile } as usize).next_multiple_of(align_of::<ClearedFile>())
}

unsafe extern "C" fn open(
    vfs: *mut sqlite3_vfs,
    name: *const c_char,
    file: *mut sqlite3_file,
    flags: c_int,
    out_flags: *mut c_int,
) -> c_int {
    // SAFETY: `vfs` is the one that `register` made. `file` has its `szOsFile` bytes, is aligned to 8, and does not move.
    unsafe {
        let base_vfs = (*vfs.cast::<ClearingVfs>()).base;
        let Some(open) = (*base_vfs).xOpen else { return SQLITE_MISUSE };
        let code = open(base_vfs, name, file, flags, out_flags);
        let base = (*file).pMethods;
        if code == SQLITE_OK && flags & SQLITE_OPEN_MAIN_DB != 0 && !base.is_null() {
            let methods =
                sqlite3_io_methods { xWrite: Some(write), xFileControl: Some(control), ..*base };
            let own = file.byte_add(own_part_at(base_vfs)).cast::<ClearedFile>();
            own.write(ClearedFile { methods, base, database_bytes: None });
            (*file).pMethods = own.cast();
        }
        code
    }
}

/// A checkpoint that makes the file larger says so before it writes. It writes only the newest version of a page, so no
/// page points beyond that size.
unsafe extern "C" fn control(file: *mut sqlite3_file, what: c_int, argument: *mut c_void) -> c_int {
    // SAFETY: `open` has prepared the file, and one thread uses it at a time. The argument of a hint is an `i64`.
    unsafe {
        let own = (*file).pMethods.cast::<ClearedFile>().cast_mut();
        let base = &*(*own).base;
        let (Some(control), Some(size)) = (base.xFileControl, base.xFileSize) else {
            return SQLITE_MISUSE;
        };
        (*own).database_bytes = match what {
            SQLITE_FCNTL_CKPT_START => {
                // SQLite asks the same next, and ends the checkpoint if that fails.
                let mut bytes = 0;
                (size(file, &raw mut bytes) == SQLITE_OK).then_some(bytes)
            }
            SQLITE_FCNTL_SIZE_HINT => {
                (*own).database_bytes.map(|bytes| bytes.max(*argument.cast::<i64>()))
            }
            SQLITE_FCNTL_CKPT_DONE => None,
            _ => (*own).database_bytes,
        };
        control(file, what, argument)
    }
}

/// Each write of a checkpoint is one page.
unsafe extern "C" fn write(
    file: *mut sqlite3_file,
    data: *const c_void,
    bytes: c_int,
    at: i64,
) -> c_int {
    // SAFETY: as in `control`. `data` has so many bytes.
    unsafe {
        let own = (*file).pMethods.cast::<ClearedFile>();
        let Some(write) = (*(*own).base).xWrite else { return SQLITE_MISUSE };
        let page_bytes = i64::from(bytes);
        if let Some(database_bytes) = (*own).database_bytes
            && page_bytes >= 512
            && at % page_bytes == 0
        {
            let page = std::slice::from_raw_parts(data.cast::<u8>(), bytes as usize);
            if let Some(gap) = dirty_gap(page, (database_bytes / page_bytes) as u64) {
                let mut cleared = page.to_vec();
                cleared[gap].fill(0);
                return write(file, cleared.as_ptr().cast(), bytes, at);
            }
        }
        write(file, data, bytes, at)
    }
}
