//! Prepares a cluster's database: migrates the schema, creates the cluster, and checks the cluster
//! key.
//!
//! Several nodes may start at once. A node that finds an older schema locks a row and migrates in
//! one transaction. The others wait for the lock, and then find nothing to do.

use std::sync::LazyLock;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use sqlx::migrate::{MigrateError, Migrator};
use sqlx::{Connection, PgConnection};
use tokio::time::timeout;

use crate::error::OpenError;
use crate::limits::{LEASE_RENEW_EVERY, STORE_OPEN_MAX};
use crate::migrations;
use crate::postgres::database::{Database, pause};
use crate::postgres::{fault, older_members};
use stead_common::clock;
use stead_common::config::Secret;

/// The properties of a cluster that never change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterRecord {
    /// Random.
    pub cluster_id: [u8; 16],
    pub shards: u32,
}

static MIGRATIONS: LazyLock<Migrator> = LazyLock::new(|| {
    let mut migrations = migrations::postgres();
    // sqlx takes a lock that distributed databases do not have.
    migrations.set_locking(false);
    migrations
});

/// Migrates the schema and returns the cluster's record. Creates the cluster if there is none.
pub fn prepare(
    url: &Secret,
    shards_if_new: u32,
) -> LocalBoxFuture<'_, Result<ClusterRecord, OpenError>> {
    Box::pin(async move {
        let database = Database::parse(url)?;
        patiently(&database, async || prepare_once(&database, shards_if_new).await).await
    })
}

/// The same for a command that needs the store to itself. Running nodes of an earlier release could not start again
/// after a migration, so it is refused before that.
pub async fn prepare_unused(url: &Secret, shards_if_new: u32) -> Result<ClusterRecord, OpenError> {
    let database = Database::parse(url)?;
    let is_in_use = patiently(&database, async || {
        let mut connection = database.connect().await?;
        let found = schema(&mut connection, &database).await?;
        let needs_migration = found > 0 && found < newest();
        Ok(needs_migration && older_members::any_runs(&mut connection).await?)
    });
    if is_in_use.await? {
        return Err(OpenError::StoreInUse { store: database.name });
    }
    prepare(url, shards_if_new).await
}

/// Repeats a step for some time while its error may pass, as when the database is starting or busy.
async fn patiently<T>(
    database: &Database,
    step: impl AsyncFn() -> Result<T, PrepareError>,
) -> Result<T, OpenError> {
    let start = clock::now();
    let mut attempt = 0;
    loop {
        let error = match timeout(STORE_OPEN_MAX, step()).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(PrepareError::Refused(error))) => return Err(error),
            Ok(Err(PrepareError::Sql(error))) => error,
            Err(_) => sqlx::Error::Io(std::io::ErrorKind::TimedOut.into()),
        };
        if !fault::is_passing(&error) || start.elapsed() > STORE_OPEN_MAX {
            return Err(database.failed(error));
        }
        let error = fault::reason(&error);
        tracing::warn!(store = database.name, error, "the database is not ready, trying again");
        tokio::time::sleep(pause(attempt)).await;
        attempt += 1;
    }
}

/// Refuses a node with another cluster key than the cluster's. `key` and `previous` are derived
/// from the node's keys. The first node sets the cluster's key, and a node that knows the present
/// key and a new one replaces it.
pub fn admit<'a>(
    url: &'a Secret,
    key: &'a [u8; 32],
    previous: Option<&'a [u8; 32]>,
) -> LocalBoxFuture<'a, Result<(), OpenError>> {
    Box::pin(async move {
        let database = Database::parse(url)?;
        let is_admitted = patiently(&database, async || {
            let mut connection = database.connect().await?;
            let known = sqlx::query(
                "UPDATE cluster SET key_check = $1 \
                 WHERE key_check IS NULL OR key_check = $1 OR key_check = $2",
            )
            .bind(&key[..])
            .bind(previous.map(|previous| &previous[..]))
            .execute(&mut connection)
            .await?;
            // If this fails, the server notices by itself that the connection is gone.
            let _ = timeout(Duration::from_millis(100), connection.close()).await;
            Ok(known.rows_affected() > 0)
        });
        match is_admitted.await? {
            true => Ok(()),
            false => Err(OpenError::ClusterKey { store: database.name }),
        }
    })
}

enum PrepareError {
    Sql(sqlx::Error),
    Refused(OpenError),
}

impl From<sqlx::Error> for PrepareError {
    fn from(error: sqlx::Error) -> Self {
        Self::Sql(error)
    }
}

async fn prepare_once(
    database: &Database,
    shards_if_new: u32,
) -> Result<ClusterRecord, PrepareError> {
    let mut connection = database.connect().await?;
    warn_of_settings(&mut connection, database).await?;
    let found = schema(&mut connection, database).await?;
    if found < newest() {
        if found > 0 {
            refuse_older_members(&mut connection, database, found).await?;
        }
        migrate(&mut connection, database).await?;
    }
    let record = match read_cluster(&mut connection).await? {
        Some(record) => record,
        None => create_cluster(&mut connection, shards_if_new).await?,
    };
    // If this fails, the server notices by itself that the connection is gone.
    let _ = timeout(Duration::from_millis(100), connection.close()).await;
    Ok(record)
}

async fn warn_of_settings(
    connection: &mut PgConnection,
    database: &Database,
) -> Result<(), sqlx::Error> {
    let off: Vec<String> = sqlx::query_scalar(
        "SELECT name FROM pg_settings WHERE name IN ('fsync', 'autovacuum', 'track_counts') AND setting = 'off'",
    )
    .fetch_all(connection)
    .await?;
    // Autovacuum goes by the counts.
    if let Some(name) = off.iter().find(|name| *name != "fsync") {
        tracing::warn!(
            store = database.name,
            "the database runs with {name}=off: its tables keep their dead rows, and commits get slower"
        );
    }
    if off.iter().any(|name| name == "fsync") {
        tracing::warn!(
            store = database.name,
            "the database runs with fsync=off: what it acknowledges does not survive a loss of power"
        );
    }
    Ok(())
}

fn newest() -> i64 {
    MIGRATIONS.iter().map(|migration| migration.version).max().unwrap_or(0)
}

/// The version of the schema, 0 if there is none.
async fn schema(connection: &mut PgConnection, database: &Database) -> Result<i64, PrepareError> {
    let exists: bool = sqlx::query_scalar(
        "SELECT EXISTS (SELECT 1 FROM information_schema.tables \
         WHERE table_name = '_sqlx_migrations' AND table_schema = current_schema())",
    )
    .fetch_one(&mut *connection)
    .await?;
    if !exists {
        return Ok(0);
    }
    let applied: Vec<(i64, String)> =
        sqlx::query_as("SELECT version, description FROM _sqlx_migrations ORDER BY version")
            .fetch_all(connection)
            .await?;
    // Every program that uses sqlx has a table of this name.
    let is_known = |(version, description): &(i64, String)| {
        MIGRATIONS.iter().any(|it| it.version == *version && it.description == *description)
    };
    if !applied.first().is_none_or(is_known) {
        return Err(PrepareError::Refused(database.refused(
            "has a table _sqlx_migrations of another application: give Stead a database of its \
             own, or a schema with options=-csearch_path=NAME in the store's URL",
        )));
    }
    let found = applied.last().map_or(0, |(version, _)| *version);
    if found > newest() {
        let store = database.name.clone();
        return Err(PrepareError::Refused(OpenError::NewerStore { store, found, known: newest() }));
    }
    Ok(found)
}

async fn refuse_older_members(
    connection: &mut PgConnection,
    database: &Database,
    schema: i64,
) -> Result<(), PrepareError> {
    let Some(running) = older_members::fence_unless_running(connection).await? else {
        return Ok(());
    };
    Err(PrepareError::Refused(OpenError::OlderNodes {
        store: database.name.clone(),
        address: running.address,
        way: older_members::way_to_update(schema, &running.version),
        version: running.version,
    }))
}

async fn migrate(connection: &mut PgConnection, database: &Database) -> Result<(), PrepareError> {
    sqlx::raw_sql("CREATE TABLE IF NOT EXISTS schema_lock (one BOOLEAN PRIMARY KEY CHECK (one))")
        .execute(&mut *connection)
        .await?;
    sqlx::raw_sql("INSERT INTO schema_lock (one) VALUES (true) ON CONFLICT DO NOTHING")
        .execute(&mut *connection)
        .await?;
    let mut transaction = connection.begin().await?;
    sqlx::raw_sql("SELECT one FROM schema_lock FOR UPDATE").execute(&mut *transaction).await?;
    if schema(&mut transaction, database).await? < newest() {
        // Renewals of running nodes queue behind a migration that waits for a lock, as it does during a dump. The wait
        // is still over a second, after which a vacuum gives way.
        sqlx::query("SELECT set_config('lock_timeout', $1, true)")
            .bind(LEASE_RENEW_EVERY.as_millis().to_string())
            .execute(&mut *transaction)
            .await?;
        // A process that is suspended here would otherwise keep the locks, and stop every commit of the cluster.
        sqlx::query("SELECT set_config('idle_in_transaction_session_timeout', $1, true)")
            .bind(LEASE_RENEW_EVERY.as_millis().to_string())
            .execute(&mut *transaction)
            .await?;
        let run = MIGRATIONS.run_direct(None, &mut *transaction, false).await;
        run.map_err(|error| match error {
            MigrateError::ExecuteMigration(error, _) if fault::has_code(&error, "55P03") => {
                PrepareError::Sql(fault::Unusable::passing(
                    "cannot be migrated while another session, such as pg_dump, has locked a table; \
                     start this node when that has ended",
                ))
            }
            // The foreign key of levels. The next attempt finds the node, and names it.
            MigrateError::ExecuteMigration(error, _) if fault::has_code(&error, "23503") => {
                PrepareError::Sql(fault::Unusable::passing(
                    "cannot be migrated, because a node that is too old has just registered",
                ))
            }
            MigrateError::Execute(error) | MigrateError::ExecuteMigration(error, _) => {
                PrepareError::Sql(error)
            }
            other => {
                PrepareError::Refused(database.refused(format!("cannot be migrated ({other})")))
            }
        })?;
        tracing::info!(store = database.name, schema = newest(), "migrated the schema");
    }
    transaction.commit().await?;
    Ok(())
}

async fn read_cluster(connection: &mut PgConnection) -> Result<Option<ClusterRecord>, sqlx::Error> {
    let row: Option<(Vec<u8>, i32)> =
        sqlx::query_as("SELECT cluster_id, shards FROM cluster").fetch_optional(connection).await?;
    let Some((id, shards)) = row else { return Ok(None) };
    match (id.try_into(), u32::try_from(shards)) {
        (Ok(cluster_id), Ok(shards)) => Ok(Some(ClusterRecord { cluster_id, shards })),
        _ => Err(sqlx::Error::Decode("the cluster's row is damaged".into())),
    }
}

/// Creates the cluster and its shards, unless another node has done so.
async fn create_cluster(
    connection: &mut PgConnection,
    shards: u32,
) -> Result<ClusterRecord, PrepareError> {
    let mut cluster_id = [0; 16];
    getrandom::fill(&mut cluster_id)
        .map_err(|error| sqlx::Error::Io(std::io::Error::other(error.to_string())))?;
    let mut transaction = connection.begin().await?;
    let created = sqlx::query(
        "INSERT INTO cluster (one, cluster_id, shards, created_at_ms) VALUES (true, $1, $2, $3) \
         ON CONFLICT DO NOTHING",
    )
    .bind(&cluster_id[..])
    .bind(shards as i32)
    .bind(clock::unix_ms() as i64)
    .execute(&mut *transaction)
    .await?;
    if created.rows_affected() == 1 {
        sqlx::query(
            "INSERT INTO shard (shard_id, epoch, min_end) \
             SELECT n::int, 0, 1 FROM generate_series(0, $1::bigint - 1) AS n",
        )
        .bind(i64::from(shards))
        .execute(&mut *transaction)
        .await?;
    }
    transaction.commit().await?;
    let record = read_cluster(connection).await?;
    record.ok_or_else(|| PrepareError::Sql(sqlx::Error::RowNotFound))
}

#[cfg(test)]
mod tests {
    use stead_common::testing::PATIENCE;
    use stead_test_postgres::Server;

    use super::*;

    #[tokio::test]
    async fn a_migration_gives_up_its_wait_for_a_lock_and_can_be_tried_again() {
        let database = Database::parse(&Secret::new(Server::shared().database())).unwrap();
        let mut other = database.connect().await.unwrap();
        sqlx::raw_sql("BEGIN; CREATE TABLE node ()").execute(&mut other).await.unwrap();
        let Ok(Err(PrepareError::Sql(error))) = timeout(PATIENCE, prepare_once(&database, 1)).await
        else {
            panic!("the migration did not give up");
        };
        assert!(fault::is_passing(&error) && fault::reason(&error).contains("pg_dump"), "{error}");
        sqlx::raw_sql("ROLLBACK").execute(&mut other).await.unwrap();
        assert!(prepare_once(&database, 1).await.is_ok());
    }
}
