//! A node on a PostgreSQL of its own, which counts the node's statements.

use futures_util::{StreamExt as _, stream};
use sqlx::{Connection as _, PgConnection};
use stead_common::testing::PATIENCE;
use stead_tests::cluster::{Cluster, Setup};
use stead_tests::postgres::Server;
use stead_tests::{Client, Host, tenants};
use tokio::sync::Mutex;

const COMMANDS_AT_ONCE: usize = 32;

/// Leases, deployments and due work are polled, so their statements grow with the time that a test takes.
const POLLED: &str = r"\m(FROM|UPDATE) (node|cluster|deployment|timer|outbox|retention|erasure)\M";

const DATA_TABLES: [&str; 7] = [
    "FROM journal",
    "INTO journal",
    "shard_feed",
    "progress",
    "laggard",
    "stead_position",
    "stead_rows_",
];

/// The counting connection is in the database `postgres`, and the node is not. A commit may name a polled table.
const COUNTS: &str = "\
SELECT query, calls, rows, shared_blks_hit + shared_blks_read \
FROM pg_stat_statements JOIN pg_database ON oid = dbid \
WHERE datname <> 'postgres' AND (query !~ $1 OR query ~ 'INTO journal|consumed|stead_rows_') ORDER BY calls DESC";

pub struct CountedNode {
    cluster: Cluster,
    statistics: Mutex<PgConnection>,
}

/// What PostgreSQL has done for all statements with one text.
pub struct StatementCount {
    text: String,
    calls: u64,
    rows: u64,
    pages: u64,
}

/// The statements of some time, without the polls that every node makes.
pub struct DatabaseWork(Vec<StatementCount>);

impl CountedNode {
    pub async fn start(shards: u32) -> Self {
        let server = Server::start(&["fsync=off", "shared_preload_libraries=pg_stat_statements"]);
        server.sql("postgres", "CREATE EXTENSION pg_stat_statements");
        let statistics =
            PgConnection::connect(&server.url("postgres")).await.expect("a connection");
        let mut cluster = Setup::nodes(1).shards(shards).server(server).prepare();
        cluster.add().await;
        cluster.all_owned(PATIENCE).await;
        Self { cluster, statistics: Mutex::new(statistics) }
    }

    pub fn host(&self) -> &Host {
        self.cluster.host(0)
    }

    pub fn services(&self) -> &Client {
        &self.host().services
    }

    /// Adds so many events to the order of each tenant.
    pub async fn fill(&self, tenants: std::ops::Range<u64>, events: u64) {
        let add = async |tenant| {
            tenants::add(self.services(), "Orders", tenant, events).await;
        };
        stream::iter(tenants).for_each_concurrent(COMMANDS_AT_ONCE, add).await;
    }

    pub async fn count<T>(&self, action: impl Future<Output = T>) -> DatabaseWork {
        let reset = sqlx::query("SELECT pg_stat_statements_reset()");
        reset.execute(&mut *self.statistics.lock().await).await.expect("a reset");
        action.await;
        self.so_far().await
    }

    /// The work since the last count has begun.
    pub async fn so_far(&self) -> DatabaseWork {
        let query = sqlx::query_as(COUNTS).bind(POLLED);
        let found = query.fetch_all(&mut *self.statistics.lock().await).await.expect("the counts");
        let count = |(text, calls, rows, pages): (String, i64, i64, i64)| StatementCount {
            text,
            calls: calls.unsigned_abs(),
            rows: rows.unsigned_abs(),
            pages: pages.unsigned_abs(),
        };
        DatabaseWork(found.into_iter().map(count).collect())
    }
}

impl DatabaseWork {
    /// Keeps the statements that have these words.
    pub fn with(mut self, words: &str) -> Self {
        self.0.retain(|count| count.text.contains(words));
        self
    }

    /// Prints the statements, for whoever reads the log of a failed test.
    pub fn logged(self, title: &str) -> Self {
        println!("{title}\n   calls    rows   pages");
        for StatementCount { text, calls, rows, pages } in &self.0 {
            let words: Vec<_> = text.split_whitespace().collect();
            println!("{calls:8}{rows:8}{pages:8}  {:.300}", words.join(" "));
        }
        self
    }

    pub fn statements(&self) -> u64 {
        self.0.iter().map(|count| count.calls).sum()
    }

    /// Those that read or write events, rows or positions. That leaves out what a new connection sends.
    pub fn data_statements(&self) -> u64 {
        let is_about_data =
            |count: &&StatementCount| DATA_TABLES.iter().any(|table| count.text.contains(table));
        self.0.iter().filter(is_about_data).map(|count| count.calls).sum()
    }

    pub fn rows(&self) -> u64 {
        self.0.iter().map(|count| count.rows).sum()
    }

    pub fn pages(&self) -> u64 {
        self.0.iter().map(|count| count.pages).sum()
    }
}
