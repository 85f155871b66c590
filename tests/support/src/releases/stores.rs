//! The two kinds of store, as a host uses them and as files of a recording.

use std::path::Path;
use std::process::Command;

use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tempfile::TempDir;

use crate::host::Options;
use crate::postgres::Server;

/// The recorded databases know it, and their secrets are encrypted with it.
const CLUSTER_KEY: &str = "the cluster key of recorded releases";
/// What a data directory has beside the store.
const NOT_STORED: [&str; 3] = ["compiled", "stead.lock", "*-shm"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    Sqlite,
    Postgres,
}

impl StoreKind {
    pub const BOTH: [Self; 2] = [Self::Sqlite, Self::Postgres];

    /// The file of a recording with the store.
    pub fn store_file(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite.tar.gz",
            Self::Postgres => "postgres.sql.gz",
        }
    }

    /// The file of a recording with the stream of NATS that the subscriptions of that store have read.
    pub fn stream_file(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite.nats.tar.gz",
            Self::Postgres => "postgres.nats.tar.gz",
        }
    }

    /// The file of a recording with the input and the progress of a bulk run on that store.
    pub fn bulk_file(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite.bulk.tar.gz",
            Self::Postgres => "postgres.bulk.tar.gz",
        }
    }

    /// The file of a recording with what the release answered from that store.
    pub fn answers_file(self) -> &'static str {
        match self {
            Self::Sqlite => "sqlite.jsonl",
            Self::Postgres => "postgres.jsonl",
        }
    }
}

/// A data directory, with the URL of a database if the store is PostgreSQL.
pub struct Store {
    data: TempDir,
    url: Option<String>,
}

impl Store {
    pub fn empty(kind: StoreKind) -> Self {
        let url = (kind == StoreKind::Postgres).then(|| Server::shared().database());
        Self { data: tempfile::tempdir().expect("a directory"), url }
    }

    /// The same database, for another node.
    pub fn with_another_directory(&self) -> Self {
        Self { data: tempfile::tempdir().expect("a directory"), url: self.url.clone() }
    }

    pub fn kind(&self) -> StoreKind {
        if self.url.is_some() { StoreKind::Postgres } else { StoreKind::Sqlite }
    }

    pub fn data(&self) -> &Path {
        self.data.path()
    }

    /// As the command line names it.
    pub fn location(&self) -> String {
        self.url.clone().unwrap_or_else(|| format!("sqlite:{}", self.data().display()))
    }

    /// The database as SQL; none for SQLite.
    pub fn dump(&self) -> Option<Vec<u8>> {
        self.url.is_some().then(|| self.packed())
    }

    /// Runs SQL in the database.
    pub async fn execute(&self, sql: Vec<u8>) {
        let url = self.url.as_ref().expect("the store is PostgreSQL");
        let mut database = PgConnection::connect(url).await.expect("a connection");
        let sql = sqlx::raw_sql(AssertSqlSafe(String::from_utf8(sql).expect("SQL")));
        sql.execute(&mut database).await.expect("the database takes the SQL");
    }

    /// Moves the database's clock, if the store is PostgreSQL.
    pub async fn move_clock(&self, offset: &str) {
        if self.url.is_some() {
            self.execute(crate::database_clock::moved_by(offset).into_bytes()).await;
        }
    }

    /// Does what other nodes do with a dead one, so that no lease has to run out for whoever opens the store.
    pub(super) async fn forget_nodes(&self) {
        const FORGET: &str = "UPDATE node SET state = 'gone', incarnation = incarnation + 1; \
            UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1";
        if self.url.is_some() {
            self.execute(FORGET.into()).await;
        }
    }

    /// A copy of a recorded store.
    pub async fn recorded(recording: &Path, kind: StoreKind) -> Self {
        let (store, file) = (Self::empty(kind), recording.join(kind.store_file()));
        match &store.url {
            None => unpack(&file, store.data.path()),
            Some(_) => store.execute(output(Command::new("gzip").arg("-dc").arg(file))).await,
        }
        store
    }

    /// The options of a host that uses this store.
    pub fn options(&self) -> Options {
        // A recorded store has had a long outage, and its overdue deletions should not wait.
        let options = Options::default().data(self.data.path()).env("STEAD_CLOCK_PATIENCE", "0s");
        let Some(url) = &self.url else { return options };
        options
            .env("STEAD_STORE", url)
            .env("STEAD_CLUSTER_KEY", CLUSTER_KEY)
            .env("STEAD_PEER", "127.0.0.1:0")
            .env("STEAD_SHARDS", "4")
    }

    /// The store of a stopped host as one file, not yet compressed.
    pub(super) fn packed(&self) -> Vec<u8> {
        let Some(url) = &self.url else { return pack(self.data(), &NOT_STORED) };
        let mut dump = Command::new("pg_dump");
        dump.args([
            "--no-owner",
            "--no-privileges",
            "--rows-per-insert=100",
            "--exclude-schema=moved_clock",
            url,
        ]);
        let dump = String::from_utf8(output(&mut dump)).expect("SQL");
        // Settings and commands of psql differ between versions of PostgreSQL.
        let is_plain = |line: &&str| !["SET ", "\\", "--"].iter().any(|it| line.starts_with(it));
        dump.split_inclusive('\n').filter(is_plain).collect::<String>().into_bytes()
    }
}

/// A folder as a `.tar`, without the files and folders that have these names.
pub(super) fn pack(folder: &Path, without: &[&str]) -> Vec<u8> {
    let mut tar = Command::new("tar");
    tar.args(["-c", "--owner=0", "--group=0", "--numeric-owner", "--mtime=2000-01-01"]);
    tar.args(without.iter().map(|name| format!("--exclude={name}")));
    output(tar.arg(".").current_dir(folder))
}

/// Unpacks a `.tar.gz` into a folder.
pub fn unpack(archive: &Path, into: &Path) {
    output(Command::new("tar").arg("-xzmf").arg(archive).current_dir(into));
}

pub(super) fn output(command: &mut Command) -> Vec<u8> {
    let done = command.output().unwrap_or_else(|error| panic!("cannot start {command:?}: {error}"));
    assert!(done.status.success(), "{command:?}: {}", String::from_utf8_lossy(&done.stderr));
    done.stdout
}
