//! Opens a data directory: takes its lock, checks the file, migrates the schema, and reads the tail
//! into memory.

use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, LazyLock, OnceLock};

use sqlx::migrate::{MigrateError, Migrator};
use sqlx::sqlite::{SqliteAutoVacuum, SqliteConnectOptions, SqliteJournalMode, SqliteSynchronous};
use sqlx::{ConnectOptions, SqliteConnection};

use crate::directory::{self, DirectoryLock};
use crate::error::OpenError;
use crate::limits::{
    JOURNAL_BUSY_WAIT_MAX, JOURNAL_LIST_READERS, JOURNAL_READERS, JOURNAL_SCAN_ROWS,
    JOURNAL_STATEMENTS_KEPT, KNOWN_ENTITIES_MAX, QUICK_CHECK_BYTES_MAX, WAL_CHECKPOINT_PAGES,
};
use crate::migrations;
use crate::sqlite::fault::{self, SqliteFault};
use crate::sqlite::files::DatabaseFiles;
use crate::sqlite::gaps::{self, clearing_vfs};
use crate::sqlite::index::{TailIndex, TailRow, Types};
use crate::sqlite::inner::{Inner, SqliteOptions, Writer};
use crate::sqlite::lookup::EntityLookups;
use crate::sqlite::new_receipts::NewReceipts;
use crate::sqlite::readers::{Readers, give_back};
use crate::sqlite::rows::Statements;
use crate::sqlite::segment::CHECKSUM_BYTES;
use crate::sqlite::snapshot_files::SnapshotFiles;

pub const FILE: &str = "stead.db";
pub(super) const LOG: &str = "stead.db-wal";
/// The directory beside the database in which the node keeps compiled modules.
const COMPILED: &str = "compiled";
const MAGIC: &[u8; 16] = b"SQLite format 3\0";

static MIGRATIONS: LazyLock<Migrator> = LazyLock::new(migrations::sqlite);

pub async fn open(data_dir: &Path, options: SqliteOptions) -> Result<Inner, OpenError> {
    let lock = directory::lock(data_dir)?;
    let path = data_dir.join(FILE);
    let is_small = check_header(&path)?;
    refuse_if_emptied(data_dir, &path)?;
    gaps::note_opened(data_dir).await;
    let settings = SqliteConnectOptions::new()
        .filename(&path)
        .vfs(clearing_vfs())
        .create_if_missing(true)
        .page_size(4096)
        .auto_vacuum(SqliteAutoVacuum::None)
        .journal_mode(SqliteJournalMode::Wal)
        .synchronous(SqliteSynchronous::Full)
        // On macOS only F_FULLFSYNC empties the cache of the disk. Other systems ignore this.
        .pragma("fullfsync", "on")
        .foreign_keys(false)
        // Else an erased entity stays in the free pages, also in those that its events left when they were packed.
        .pragma("secure_delete", "on")
        .pragma("wal_autocheckpoint", WAL_CHECKPOINT_PAGES.to_string())
        .statement_cache_capacity(JOURNAL_STATEMENTS_KEPT)
        .busy_timeout(JOURNAL_BUSY_WAIT_MAX)
        .disable_statement_logging();
    let failed = |error| open_error(&path, error);
    let mut connection = settings.connect().await.map_err(failed)?;
    if is_small {
        quick_check(&mut connection, &path).await?;
    }
    migrate(&mut connection, &path).await?;
    if !gaps::is_clearing() {
        let note = sqlx::query("UPDATE file_state SET has_leftovers = 1 WHERE NOT has_leftovers");
        note.execute(&mut connection).await.map_err(failed)?;
    }
    let files = DatabaseFiles::of(&path)
        .map_err(|error| OpenError::Other { path: path.clone(), reason: error.to_string() })?;
    let files = (Some(files), SnapshotFiles::open(data_dir), lock);
    read_in(&path, options, connection, settings.create_if_missing(false), files).await
}

/// Reads what the store keeps in memory. The schema is the newest.
pub(super) async fn read_in(
    path: &Path,
    options: SqliteOptions,
    mut connection: SqliteConnection,
    settings: SqliteConnectOptions,
    (files, snapshot_files, lock): (Option<DatabaseFiles>, SnapshotFiles, DirectoryLock),
) -> Result<Inner, OpenError> {
    let failed = |error| open_error(path, error);
    let types = read_types(&mut connection).await.map_err(failed)?;
    let (index, next_offset) = scan_tail(&mut connection, &options, path).await?;
    let new_receipts = NewReceipts::read(&mut connection).await.map_err(failed)?;
    let newest: i64 = sqlx::query_scalar(
        "SELECT max(coalesce(max(no), 0), (SELECT removed_entity FROM file_state)) FROM entity",
    )
    .fetch_one(&mut connection)
    .await
    .map_err(failed)?;
    let readers = Arc::new(Readers::new(settings.clone(), JOURNAL_READERS));
    // Opens one connection now, so that an error shows at the start.
    give_back(readers.take().await.map_err(failed)?);
    let writer = Writer {
        connection: Some(connection),
        statements: Statements::default(),
        next_offset,
        next_entity: newest + 1,
    };
    Ok(Inner {
        options,
        writer: writer.into(),
        lookups: EntityLookups::new(&readers),
        readers,
        listers: Readers::new(settings, JOURNAL_LIST_READERS),
        index: index.into(),
        new_receipts: new_receipts.into(),
        types: types.into(),
        poisoned: OnceLock::new(),
        closing: AtomicBool::new(false),
        packing: 0.into(),
        wake: Arc::default(),
        commit_end: 0.into(),
        files,
        snapshot_files,
        snapshot_writing: ().into(),
        log_emptying: None.into(),
        no_task_before_ms: 0.into(),
        lock: Some(lock).into(),
    })
}

/// Whether the file exists and is small enough for a complete check.
pub(super) fn check_header(path: &Path) -> Result<bool, OpenError> {
    let other =
        |error: std::io::Error| OpenError::Other { path: path.into(), reason: error.to_string() };
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(other(error)),
    };
    let bytes = file.metadata().map_err(other)?.len();
    let mut header = Vec::new();
    file.take(MAGIC.len() as u64).read_to_end(&mut header).map_err(other)?;
    if bytes > 0 && header != MAGIC {
        return Err(corrupt(path, "it is not an SQLite database"));
    }
    Ok(bytes > 0 && bytes <= QUICK_CHECK_BYTES_MAX)
}

/// A new directory has neither a log nor compiled modules: both come after the database. If one of
/// them is there and the database is empty, its data was lost, and an empty start would hide the
/// loss.
pub(super) fn refuse_if_emptied(data_dir: &Path, path: &Path) -> Result<(), OpenError> {
    let size = |path: &Path| std::fs::metadata(path).ok().map(|metadata| metadata.len());
    let bytes = size(path);
    if bytes.unwrap_or(0) > 0 {
        return Ok(());
    }
    if size(&data_dir.join(LOG)).is_some_and(|bytes| bytes > 0) {
        return Err(corrupt(path, &format!("it is empty or missing, but {LOG} is not")));
    }
    let entries = std::fs::read_dir(data_dir.join(COMPILED));
    let has_modules = entries.is_ok_and(|mut entries| entries.next().is_some());
    if bytes.is_some() && has_modules {
        return Err(corrupt(path, &format!("it is empty, but {COMPILED}/ is not")));
    }
    Ok(())
}

/// Reads every page, so only small files are checked. In larger ones damage shows when it is read,
/// by the structure of pages and the checksums of events.
pub(super) async fn quick_check(
    connection: &mut SqliteConnection,
    path: &Path,
) -> Result<(), OpenError> {
    let answer: String = sqlx::query_scalar("PRAGMA quick_check(1)")
        .fetch_one(connection)
        .await
        .map_err(|error| open_error(path, error))?;
    if answer == "ok" { Ok(()) } else { Err(corrupt(path, &answer)) }
}

pub(super) async fn migrate(
    connection: &mut SqliteConnection,
    path: &Path,
) -> Result<(), OpenError> {
    let failed = |error| open_error(path, error);
    has_newest_schema(connection, path).await?;
    MIGRATIONS.run_direct(None, connection, false).await.map_err(|error| match error {
        MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _) => failed(error),
        other => OpenError::Other { path: path.into(), reason: other.to_string() },
    })
}

/// False if migrations are missing. Fails if a newer version has made some.
pub(super) async fn has_newest_schema(
    connection: &mut SqliteConnection,
    path: &Path,
) -> Result<bool, OpenError> {
    let failed = |error| open_error(path, error);
    let known = MIGRATIONS.iter().map(|migration| migration.version).max().unwrap_or(0);
    let has_schema: Option<i64> =
        sqlx::query_scalar("SELECT 1 FROM sqlite_master WHERE name = '_sqlx_migrations'")
            .fetch_optional(&mut *connection)
            .await
            .map_err(failed)?;
    if has_schema.is_none() {
        return Ok(false);
    }
    let found: i64 = sqlx::query_scalar("SELECT coalesce(max(version), 0) FROM _sqlx_migrations")
        .fetch_one(&mut *connection)
        .await
        .map_err(failed)?;
    match found > known {
        true => Err(OpenError::NewerSchema { path: path.into(), found, known }),
        false => Ok(found == known),
    }
}

async fn read_types(connection: &mut SqliteConnection) -> Result<Types, sqlx::Error> {
    let rows: Vec<(i64, String)> =
        sqlx::query_as("SELECT no, name FROM message_type").fetch_all(connection).await?;
    let mut types = Types::default();
    for (number, name) in rows {
        types.insert(name.into(), number);
    }
    Ok(types)
}

/// Reads the offsets of unpacked events. Many rows come as one text, because a trip for each row
/// would take too long.
async fn scan_tail(
    connection: &mut SqliteConnection,
    options: &SqliteOptions,
    path: &Path,
) -> Result<(TailIndex, i64), OpenError> {
    let mut rows: Vec<(i64, TailRow)> = Vec::new();
    let mut last = 0;
    loop {
        let text: Option<String> = sqlx::query_scalar(
            "SELECT group_concat(off || ' ' || entity || ' ' || seq || ' ' || bytes, ';') FROM \
             (SELECT off, entity, seq, max(length(data) - ?, 0) bytes FROM journal WHERE off > ? \
              ORDER BY off LIMIT ? + 0)",
        )
        .bind(CHECKSUM_BYTES as i64)
        .bind(last)
        .bind(JOURNAL_SCAN_ROWS)
        .fetch_one(&mut *connection)
        .await
        .map_err(|error| open_error(path, error))?;
        let Some(text) = text else { break };
        for row in text.split(';') {
            let row = parse_row(row).ok_or_else(|| corrupt(path, "a row of the journal"))?;
            last = last.max(row.1.offset);
            rows.push(row);
        }
    }
    rows.sort_by_key(|(_, row)| row.offset);
    let mut index = TailIndex::new(KNOWN_ENTITIES_MAX, 2 * options.tail_bytes_max);
    for (no, row) in rows {
        if index.tail_head(no).is_some_and(|head| head + 1 != row.seq) {
            return Err(corrupt(
                path,
                &format!("event {} of entity {no} is out of order", row.seq),
            ));
        }
        index.append(no, row);
    }
    // Packed events have offsets too.
    let packed: Option<i64> = sqlx::query_scalar("SELECT max(off) FROM feed")
        .fetch_one(&mut *connection)
        .await
        .map_err(|error| open_error(path, error))?;
    Ok((index, last.max(packed.unwrap_or(0)) + 1))
}

fn parse_row(text: &str) -> Option<(i64, TailRow)> {
    let mut numbers = text.split(' ');
    let offset = numbers.next()?.parse().ok()?;
    let no = numbers.next()?.parse().ok()?;
    let seq = numbers.next()?.parse().ok()?;
    let bytes = numbers.next()?.parse().ok()?;
    Some((no, TailRow { seq, offset, bytes, event: None }))
}

fn corrupt(path: &Path, reason: &str) -> OpenError {
    OpenError::Corrupt { path: path.into(), reason: reason.into() }
}

pub(super) fn open_error(path: &Path, error: sqlx::Error) -> OpenError {
    let (path, reason) = (PathBuf::from(path), error.to_string());
    match fault::of(&error) {
        SqliteFault::Damaged => OpenError::Corrupt { path, reason },
        SqliteFault::NotWritable | SqliteFault::Full => OpenError::NotWritable { path, reason },
        SqliteFault::Other => OpenError::Other { path, reason },
    }
}
