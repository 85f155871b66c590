//! The progress file of a run: an SQLite database with every line, and what became of it.
//!
//! A line is marked before it is sent. Its id, from which the host makes the idempotency key, follows its meaning
//! through edits of the input.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use futures_util::TryStreamExt as _;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _, QueryBuilder, Sqlite, SqliteConnection};

use crate::bulk::form::InputLine;
use crate::failed::Failed;
use crate::limits::{BULK_BATCH_BYTES_MAX, BULK_CALLS_PER_BATCH_MAX, BULK_LINES_SHOWN_MAX};

/// `StB1`
const APPLICATION_ID: i64 = 0x5374_4231;

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS run (id INTEGER, store INTEGER, definition TEXT, ids_used INTEGER, has_ended INTEGER);
    CREATE TABLE IF NOT EXISTS line (number INTEGER PRIMARY KEY, id INTEGER, entity INTEGER, digest BLOB, fault TEXT, request BLOB, text TEXT);
    CREATE TABLE IF NOT EXISTS outcome (id INTEGER PRIMARY KEY, state TEXT, reason TEXT, file TEXT)";

const SET_LINES_ASIDE: &str = "
    CREATE TEMP TABLE earlier (digest BLOB, nth INTEGER, id INTEGER, number INTEGER, PRIMARY KEY (digest, nth)) WITHOUT ROWID;
    INSERT INTO earlier SELECT digest, row_number() OVER (PARTITION BY digest ORDER BY number), id, number
        FROM line JOIN outcome USING (id) WHERE state <> 'waiting';
    DELETE FROM line";

/// Among equal lines, the nth stays the nth. `earlier` keeps those that are gone.
const MATCH_LINES: &str = "
    UPDATE line SET id = same.id FROM (SELECT present.number, earlier.id FROM (
        SELECT number, digest, row_number() OVER (PARTITION BY digest ORDER BY number) AS nth FROM line
    ) present CROSS JOIN earlier USING (digest, nth)) same WHERE line.number = same.number;
    DELETE FROM earlier WHERE id IN (SELECT id FROM line)";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineState {
    Waiting,
    /// It may have taken effect, like one that has failed.
    Sent,
    Failed,
    /// In the place of a reason, it has its checkpoint.
    Succeeded,
    Rejected,
    /// Its entity was erased. It stays out of the rejected lines, because feeding those in would undo the erasure.
    Dropped,
}

impl LineState {
    fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Sent => "sent",
            Self::Failed => "failed",
            Self::Succeeded => "succeeded",
            Self::Rejected => "rejected",
            Self::Dropped => "dropped",
        }
    }
}

pub struct SavedRun {
    pub id: u64,
    /// 0 until the host has opened the run.
    pub store: u64,
    /// The method and the kind of input.
    pub definition: String,
    pub ids_used: i64,
    pub has_ended: bool,
}

/// The digests of some lines, as a JSON array.
pub struct SentDigests(String);

pub struct OpenLine {
    pub number: i64,
    pub id: i64,
    pub entity: i64,
    pub request: Vec<u8>,
    pub may_have_run: bool,
}

#[derive(Clone, Copy)]
pub struct LineCounts {
    pub lines: u64,
    pub succeeded: u64,
    pub rejected: u64,
    pub dropped: u64,
    pub failed: u64,
    pub sent: u64,
}

impl LineCounts {
    pub fn open(self) -> u64 {
        self.lines.saturating_sub(self.succeeded + self.rejected + self.dropped)
    }
}

pub struct ProgressFile {
    pub name: String,
    db: SqliteConnection,
}

fn failed(name: &str, error: sqlx::Error) -> Failed {
    Failed::local(match error.as_database_error().map(|it| it.message()) {
        Some("database is locked") => {
            format!("another `stead bulk` is using {name}; wait for it, or stop it")
        }
        Some(reason) => format!("the progress file {name} cannot be used: {reason}"),
        None => format!("the progress file {name} cannot be used: {error}"),
    })
}

impl ProgressFile {
    /// Locks the file until it is closed. Nothing in it changes before [`commit`](Self::commit).
    pub async fn open(path: &Path) -> Result<Self, Failed> {
        let name = path.display().to_string();
        let created = File::options().append(true).create(true).mode(0o600).open(path).map(drop);
        let path = created.and_then(|()| path.canonicalize()).map_err(|error| {
            Failed::local(format!(
                "{name} cannot be written: {error}; name another file with --progress"
            ))
        })?;
        let options = SqliteConnectOptions::new().filename(path).disable_statement_logging();
        let db = options.connect().await.map_err(|it| failed(&name, it))?;
        let mut file = Self { name, db };
        file.run("PRAGMA busy_timeout = 3000; PRAGMA locking_mode = EXCLUSIVE").await?;
        let is_ours = "SELECT application_id = ? OR NOT EXISTS (SELECT 1 FROM sqlite_schema) FROM pragma_application_id";
        let is_ours = sqlx::query_scalar::<_, bool>(is_ours)
            .bind(APPLICATION_ID)
            .fetch_one(&mut file.db)
            .await;
        if !file.checked(is_ours)? {
            return Err(Failed::usage(format!(
                "{} is no progress file; name another with --progress",
                file.name
            )));
        }
        file.run("PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA temp_store = FILE; BEGIN EXCLUSIVE").await?;
        file.run(sqlx::AssertSqlSafe(format!(
            "PRAGMA application_id = {APPLICATION_ID}; {TABLES}"
        )))
        .await?;
        Ok(file)
    }

    fn checked<T>(&self, result: sqlx::Result<T>) -> Result<T, Failed> {
        result.map_err(|it| failed(&self.name, it))
    }

    async fn run(&mut self, statements: impl sqlx::SqlSafeStr) -> Result<(), Failed> {
        let done = sqlx::raw_sql(statements).execute(&mut self.db).await;
        self.checked(done).map(drop)
    }

    /// From now on, each change is durable at once.
    pub async fn commit(&mut self) -> Result<(), Failed> {
        self.run("COMMIT; PRAGMA journal_mode = WAL; BEGIN EXCLUSIVE; COMMIT").await
    }

    pub async fn close(self) {
        // All that counts is durable already.
        let _ = self.db.close().await;
    }

    pub async fn saved(&mut self) -> Result<Option<SavedRun>, Failed> {
        let row = sqlx::query_as::<_, (i64, i64, String, i64, bool)>("SELECT * FROM run");
        let row = row.fetch_optional(&mut self.db).await;
        Ok(self.checked(row)?.map(|(id, store, definition, ids_used, has_ended)| SavedRun {
            id: id as u64,
            store: store as u64,
            definition,
            ids_used,
            has_ended,
        }))
    }

    pub async fn save(&mut self, run: &SavedRun) -> Result<(), Failed> {
        let row = sqlx::query(
            "REPLACE INTO run (rowid, id, store, definition, ids_used, has_ended) VALUES (1, ?, ?, ?, ?, ?)",
        );
        let row = row.bind(run.id as i64).bind(run.store as i64).bind(&run.definition);
        let done = row.bind(run.ids_used).bind(run.has_ended).execute(&mut self.db).await;
        self.checked(done).map(drop)
    }

    pub async fn clear(&mut self) -> Result<(), Failed> {
        self.run("DELETE FROM line; DELETE FROM outcome").await
    }

    pub async fn set_lines_aside(&mut self) -> Result<(), Failed> {
        self.run(SET_LINES_ASIDE).await
    }

    pub async fn add(&mut self, lines: Vec<InputLine>, ids_used: i64) -> Result<(), Failed> {
        let mut insert = QueryBuilder::<Sqlite>::new("INSERT INTO line ");
        insert.push_values(lines, |mut row, line| {
            row.push_bind(line.number).push_bind(ids_used + line.number).push_bind(line.entity);
            row.push_bind(line.digest.to_be_bytes().to_vec())
                .push_bind(line.request.as_ref().err().cloned());
            row.push_bind(line.request.ok()).push_bind(line.text);
        });
        let done = insert.build().execute(&mut self.db).await;
        self.checked(done).map(drop)
    }

    /// Gives the new lines the outcomes of those set aside. Returns the first line that is gone although it may have taken effect.
    pub async fn match_lines(&mut self) -> Result<Option<i64>, Failed> {
        self.run(MATCH_LINES).await?;
        let gone = sqlx::query_scalar(
            "SELECT min(number) FROM earlier JOIN outcome USING (id) WHERE state NOT IN ('rejected', 'dropped')",
        );
        let gone = gone.fetch_one(&mut self.db).await;
        self.run("DELETE FROM outcome WHERE state = 'waiting' OR id IN (SELECT id FROM earlier)")
            .await?;
        self.checked(gone)
    }

    /// The unfinished run in another progress file, with the first lines that it has sent. None if the file is in use.
    ///
    /// That run's own command may begin at any moment. So this writes nothing, and gives way sooner than [`open`](Self::open).
    pub async fn unfinished(path: &Path) -> Option<(SavedRun, SentDigests)> {
        if path.metadata().ok()?.len() == 0 {
            return None;
        }
        let options = SqliteConnectOptions::new().filename(path.canonicalize().ok()?);
        let db = options.disable_statement_logging().connect().await.ok()?;
        let mut file = Self { name: path.display().to_string(), db };
        let found = file.read_unfinished().await;
        file.close().await;
        found
    }

    async fn read_unfinished(&mut self) -> Option<(SavedRun, SentDigests)> {
        self.run("PRAGMA busy_timeout = 100; PRAGMA locking_mode = EXCLUSIVE").await.ok()?;
        let run = self.saved().await.ok()?.filter(|run| !run.has_ended)?;
        let sent = sqlx::query_scalar::<_, String>(
            "SELECT json_group_array(it) FROM (SELECT DISTINCT hex(digest) AS it FROM line JOIN outcome USING (id)
             WHERE state NOT IN ('waiting', 'rejected') LIMIT ?)",
        );
        let sent = sent.bind(BULK_CALLS_PER_BATCH_MAX as i64).fetch_one(&mut self.db).await;
        Some((run, SentDigests(sent.ok()?)))
    }

    /// Whether this run has most of these lines.
    pub async fn repeats(&mut self, sent: &SentDigests) -> Result<bool, Failed> {
        let repeats = sqlx::query_scalar(
            "SELECT 2 * count(DISTINCT digest) > json_array_length(?1) FROM line WHERE hex(digest) IN (SELECT value FROM json_each(?1))",
        );
        let repeats = repeats.bind(&sent.0).fetch_one(&mut self.db).await;
        self.checked(repeats)
    }

    pub async fn reject_malformed(&mut self) -> Result<(), Failed> {
        self.run("INSERT OR IGNORE INTO outcome SELECT id, 'rejected', fault, NULL FROM line WHERE fault IS NOT NULL").await
    }

    pub async fn reject_doubtful(&mut self) -> Result<(), Failed> {
        self.run("UPDATE outcome SET state = 'rejected', reason = 'skipped, and may have taken effect' WHERE state IN ('sent', 'failed')").await
    }

    /// None if no line has succeeded. Lines that 0.2.0 has sent have the checkpoint 0.
    pub async fn latest_checkpoint(&mut self) -> Result<Option<u64>, Failed> {
        let latest = sqlx::query_scalar::<_, Option<i64>>(
            "SELECT max(CAST(reason AS INTEGER)) FROM outcome WHERE state = 'succeeded'",
        );
        let latest = latest.fetch_one(&mut self.db).await;
        Ok(self.checked(latest)?.map(|latest| latest as u64))
    }

    /// Takes back the successes that came after a checkpoint, and returns their number.
    pub async fn reopen_after(&mut self, checkpoint: u64) -> Result<u64, Failed> {
        let update = sqlx::query(
            "UPDATE outcome SET state = 'sent', reason = '' WHERE state = 'succeeded' AND CAST(reason AS INTEGER) > ?",
        );
        let done = update.bind(checkpoint as i64).execute(&mut self.db).await;
        Ok(self.checked(done)?.rows_affected())
    }

    /// The skipped lines that no file of rejected lines has yet.
    pub async fn newly_skipped(&mut self) -> Result<u64, Failed> {
        let count = sqlx::query_scalar(
            "SELECT count(*) FROM outcome WHERE state = 'rejected' AND file IS NULL AND reason LIKE 'skipped, and may have taken effect%'",
        );
        let count = count.fetch_one(&mut self.db).await;
        self.checked(count)
    }

    pub async fn counts(&mut self) -> Result<LineCounts, Failed> {
        let row = sqlx::query_as(
            "SELECT (SELECT count(*) FROM line), count(*) FILTER (WHERE state = 'succeeded'), count(*) FILTER (WHERE state = 'rejected'),
                count(*) FILTER (WHERE state = 'dropped'), count(*) FILTER (WHERE state = 'failed'), count(*) FILTER (WHERE state = 'sent') FROM outcome",
        );
        let row = row.fetch_one(&mut self.db).await;
        let (lines, succeeded, rejected, dropped, failed, sent) = self.checked(row)?;
        Ok(LineCounts { lines, succeeded, rejected, dropped, failed, sent })
    }

    /// The next lines to send, of one of so many parts of the entities.
    pub async fn open_lines(
        &mut self,
        after: i64,
        part: u16,
        parts: u16,
    ) -> Result<Vec<OpenLine>, Failed> {
        let rows = sqlx::query_as::<_, (i64, i64, i64, Vec<u8>, bool)>(
            "SELECT number, id, entity, request, coalesce(state <> 'waiting', 0) FROM line LEFT JOIN outcome USING (id)
             WHERE number > ? AND entity % ? = ? AND coalesce(state NOT IN ('succeeded', 'rejected', 'dropped'), 1) ORDER BY number LIMIT ? + 0",
        );
        let rows = rows.bind(after).bind(parts).bind(part).bind(BULK_CALLS_PER_BATCH_MAX as i64);
        let (mut rows, mut lines, mut bytes) = (rows.fetch(&mut self.db), Vec::new(), 0);
        while bytes < BULK_BATCH_BYTES_MAX
            && let Some((number, id, entity, request, may_have_run)) =
                rows.try_next().await.map_err(|it| failed(&self.name, it))?
        {
            bytes += request.len();
            lines.push(OpenLine { number, id, entity, request, may_have_run });
        }
        Ok(lines)
    }

    /// Takes ids with their new states and the reasons for them.
    pub async fn record(&mut self, outcomes: &[(i64, LineState, String)]) -> Result<(), Failed> {
        let rows: Vec<_> =
            outcomes.iter().map(|(id, state, reason)| (id, state.name(), reason)).collect();
        let rows =
            serde_json::to_string(&rows).map_err(|error| Failed::local(error.to_string()))?;
        let replace = sqlx::query(
            "REPLACE INTO outcome SELECT value ->> 0, value ->> 1, value ->> 2, NULL FROM json_each(?)",
        );
        let done = replace.bind(rows).execute(&mut self.db).await;
        self.checked(done).map(drop)
    }

    /// The first lines that have failed, or were rejected or dropped, with their reasons.
    pub async fn problems(&mut self) -> Result<Vec<(i64, String)>, Failed> {
        let rows = sqlx::query_as(
            "SELECT number, reason FROM line JOIN outcome USING (id) WHERE state IN ('failed', 'rejected', 'dropped') ORDER BY state = 'dropped', state, number LIMIT ?",
        );
        let rows = rows.bind(BULK_LINES_SHOWN_MAX as i64).fetch_all(&mut self.db).await;
        self.checked(rows)
    }

    /// The first and the last number of each range of dropped lines.
    pub async fn dropped_ranges(&mut self) -> Result<Vec<(i64, i64)>, Failed> {
        let rows = sqlx::query_as(
            "SELECT min(number), max(number) FROM (SELECT number, number - row_number() OVER (ORDER BY number) AS gap
             FROM line JOIN outcome USING (id) WHERE state = 'dropped') GROUP BY gap ORDER BY gap",
        );
        let rows = rows.fetch_all(&mut self.db).await;
        self.checked(rows)
    }

    /// The files that rejected lines belong to. None stands for lines without one.
    pub async fn rejected_files(&mut self) -> Result<Vec<Option<String>>, Failed> {
        let rows = sqlx::query_scalar("SELECT DISTINCT file FROM outcome WHERE state = 'rejected'");
        let rows = rows.fetch_all(&mut self.db).await;
        self.checked(rows)
    }

    pub async fn move_rejected(&mut self, from: Option<&str>, to: &str) -> Result<(), Failed> {
        let update =
            sqlx::query("UPDATE outcome SET file = ? WHERE state = 'rejected' AND file IS ?");
        let done = update.bind(to).bind(from).execute(&mut self.db).await;
        self.checked(done).map(drop)
    }

    /// `take` gets the number, the reason and the text of each line of a file.
    pub async fn each_rejected(
        &mut self,
        file: &str,
        mut take: impl FnMut((i64, String, String)) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let rows = sqlx::query_as(
            "SELECT number, reason, text FROM line JOIN outcome USING (id) WHERE file = ? ORDER BY number",
        );
        let mut rows = rows.bind(file).fetch(&mut self.db);
        while let Some(row) = rows.try_next().await.map_err(|it| failed(&self.name, it))? {
            take(row)?;
        }
        Ok(())
    }
}
