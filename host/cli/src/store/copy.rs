//! `stead store copy`: copies a node's data directory into a cluster's database, or back.
//!
//! If the source's cluster stopped during atomic commands, these are first completed in the source, as a node would
//! complete them. The copy loses the order between the events of different entities, which is why every consumer group
//! must have read all events. The first node that runs on the copy builds the indexes of the views.

use std::path::Path;

use serde_json::json;

use crate::args::StoreCopyArgs;
use crate::failed::Failed;
use crate::output::Printer;
use crate::store::claimed::ClaimedCluster;
use crate::store::detach::PAUSED;
use crate::store::location::{StoreLocation, not_opened, require_database};
use crate::store::{query_databases, without_consumers};
use stead_common::telemetry::Metrics;
use stead_common::{Epoch, Shard};
use stead_journal::copy::{self, CopyCounts, CopyError, CopyPhase};
use stead_journal::sqlite::{SqliteOptions, SqliteStore};
use stead_journal::{Fence, Journal, OwnedShards, Store, StoreError};
use stead_runtime::view::TableTransfer;
use stead_tables::QueryDatabase;

const NOT_EMPTY: &str =
    "the target is not empty, perhaps because a copy was interrupted; use a new one";

/// What is copied.
struct CopySource<'a> {
    store: &'a dyn Store,
    journal: &'a Journal,
    database: &'a QueryDatabase,
    /// None without consumers.
    tables: Option<TableTransfer>,
}

pub async fn copy(args: StoreCopyArgs, out: &Printer) -> Result<(), Failed> {
    if args.from == args.to {
        return Err(Failed::usage("--from and --to are the same store"));
    }
    let from = StoreLocation::parse("--from", &args.from)?;
    let to = StoreLocation::parse("--to", &args.to)?;
    query_databases::check_flags(&args)?;
    let database = |id| query_databases::of(&from, args.from_query_store.as_deref(), id);
    let counts = match &from {
        StoreLocation::Directory(dir) => {
            let source = open_existing(dir).await?;
            let journal = Journal::start(source.clone(), OwnedShards::alone(), Metrics::default());
            // Opening it would create the file.
            let exists = args.from_query_store.is_some() || dir.join(stead_tables::FILE).exists();
            let done = async {
                let tables = (database(None)?, exists);
                copy_from((&source, &journal), tables, &to, &args, out).await
            };
            let done = done.await;
            journal.close().await;
            done?
        }
        StoreLocation::Database(url) => {
            let cluster = ClaimedCluster::open(url, args.shards).await?;
            let done = async {
                let journal = cluster.journal().await?;
                let tables = (database(Some(cluster.cluster_id))?, true);
                copy_from((&cluster.store, &journal), tables, &to, &args, out).await
            };
            let done = done.await;
            cluster.close(done).await?
        }
    };
    if let Some(reason) = from.pause_reason().await? {
        to.pause(&reason).await?;
        out.say(PAUSED);
    }
    out.json(&json!({
        "entities": counts.entities,
        "events": counts.events,
        "snapshots": counts.snapshots,
        "receipts": counts.receipts,
        "effects": counts.effects,
        "timers": counts.timers,
        "groups": counts.groups,
        "view_rows": counts.view_rows,
        "secrets": counts.secrets,
        "modules": counts.modules,
        "revisions": counts.revisions,
    }));
    out.text(&format!(
        "copied and compared {} entities with {} events, {} snapshots, {} idempotency keys, {} \
         effects, {} timers, {} consumer groups, {} rows of views, {} secrets, {} modules and {} \
         revisions",
        counts.entities,
        counts.events,
        counts.snapshots,
        counts.receipts,
        counts.effects,
        counts.timers,
        counts.groups,
        counts.view_rows,
        counts.secrets,
        counts.modules,
        counts.revisions,
    ));
    if counts.secrets > 0 {
        out.say("the secrets are still encrypted with the old key; see docs/operate/security.md#secrets");
    }
    Ok(())
}

async fn open_existing(dir: &Path) -> Result<SqliteStore, Failed> {
    require_database(dir)?;
    // Packing during the copy could drop events of value entities.
    let options = SqliteOptions { tail_rows_max: usize::MAX, ..SqliteOptions::default() };
    SqliteStore::open_with(dir, options).await.map_err(not_opened)
}

async fn copy_from(
    (store, journal): (&dyn Store, &Journal),
    (database, exists): (QueryDatabase, bool),
    to: &StoreLocation,
    args: &StoreCopyArgs,
    out: &Printer,
) -> Result<CopyCounts, Failed> {
    let done = async {
        let tables = if args.without_consumers {
            for warning in without_consumers::check(store, journal, args.allow.is_some()).await? {
                out.warn(&warning);
            }
            None
        } else {
            Some(tables_of(journal, exists.then_some(&database)).await?)
        };
        copy_to(CopySource { store, journal, database: &database, tables }, to, args, out).await
    };
    let done = done.await;
    database.close().await;
    done
}

async fn tables_of(
    journal: &Journal,
    database: Option<&QueryDatabase>,
) -> Result<TableTransfer, Failed> {
    let tables = TableTransfer::plan(journal, database).await.map_err(|error| match error {
        CopyError::Behind { .. } => Failed::refused(error.to_string()),
        _ => Failed::local(error.to_string()),
    })?;
    match &tables.missing {
        None => Ok(tables),
        Some(group) => Err(Failed::refused(format!(
            "the source's query database lacks the table of {group}; name the --query-store of its nodes with \
             --from-query-store, or copy with --without-consumers, so that all groups and views begin anew"
        ))),
    }
}

async fn copy_to(
    source: CopySource<'_>,
    to: &StoreLocation,
    args: &StoreCopyArgs,
    out: &Printer,
) -> Result<CopyCounts, Failed> {
    let write = async |target: &dyn Store, cluster_id, fence: &dyn Fn(Shard) -> Fence| {
        let database = query_databases::of(to, args.to_query_store.as_deref(), cluster_id)?;
        let done = run(source, (target, &database), fence, out).await;
        database.close().await;
        done
    };
    match to {
        StoreLocation::Directory(dir) => {
            let target = SqliteStore::open(dir).await.map_err(not_opened)?;
            let done = write(&target, None, &|shard| Fence { shard, epoch: Epoch(0) }).await;
            target.close().await;
            done
        }
        StoreLocation::Database(url) => {
            let cluster = ClaimedCluster::open(url, args.shards).await?;
            let owned_shards = cluster.owned_shards.clone();
            let fence = |shard| {
                // An owned shard never has the epoch 0, so such a write is refused.
                Fence { shard, epoch: owned_shards.epoch(shard).unwrap_or(Epoch(0)) }
            };
            let done = write(&cluster.store, Some(cluster.cluster_id), &fence).await;
            cluster.close(done).await
        }
    }
}

async fn run(
    CopySource { store: source, journal, database: source_database, tables }: CopySource<'_>,
    (target, database): (&dyn Store, &QueryDatabase),
    fence: &dyn Fn(Shard) -> Fence,
    out: &Printer,
) -> Result<CopyCounts, Failed> {
    let unreadable = |error: StoreError| Failed::local(error.to_string());
    if !copy::is_empty(target).await.map_err(unreadable)? {
        return Err(Failed::refused(NOT_EMPTY));
    }
    let (consumers, tables) = (tables.is_some(), tables.unwrap_or_default());
    let (groups, mut rows) = (tables.groups(), 0);
    if groups > 0 {
        let found = database.tables().await;
        if !found.map_err(|error| Failed::local(format!("in the target, {error}")))?.is_empty() {
            return Err(Failed::refused(
                "the target's query database has tables of views already; use a new one",
            ));
        }
    }
    let tables = async {
        rows = tables.run(source_database, (target, database)).await?;
        if !consumers {
            let copied = without_consumers::copy_other_records(journal, target).await;
            copied.map_err(CopyError::Target)?;
        }
        Ok(())
    };
    let entities = copy::count_entities(source).await.map_err(unreadable)?;
    // Each entity counts twice: it is copied, then compared.
    let bar = out.progress(
        2 * entities,
        "{spinner} {msg} [{bar:30}] {percent} % {elapsed}, {eta} left",
        &format!("copying {entities} entities, then comparing them"),
    );
    let told = |step| {
        bar.set_message(match step {
            CopyPhase::Copying => "copying",
            CopyPhase::Verifying => "comparing",
        });
        bar.inc(1);
    };
    let copied = copy::copy(source, target, fence, consumers, tables, told).await;
    bar.finish_and_clear();
    let counts = copied.map_err(|error| match error {
        CopyError::Fenced | CopyError::Pending(_) | CopyError::Behind { .. } => {
            Failed::refused(error.to_string())
        }
        CopyError::Source(_)
        | CopyError::Target(_)
        | CopyError::Different { .. }
        | CopyError::Tables(_) => Failed::local(format!("{error}; the target is incomplete")),
    })?;
    // The copy's events have other offsets.
    let removed = stead_registry::host_record::remove_feed_eras(target).await;
    // The timeline of another server would look like a fail-over.
    let timeline = stead_registry::host_record::RecordKey::Timeline;
    let removed = removed.and(timeline.remove(target).await);
    removed.map_err(|error| Failed::local(format!("{error}; the target is incomplete")))?;
    Ok(CopyCounts { groups: counts.groups + groups, view_rows: counts.view_rows + rows, ..counts })
}

#[cfg(test)]
mod tests {
    use stead_common::config::Secret;

    use super::*;
    use crate::failed::Exit;
    use stead_test_postgres::Server;

    /// The end of a copy that went well, after this was done to the database.
    async fn closed_after(meanwhile: &str) -> Result<CopyCounts, Failed> {
        let server = Server::shared();
        let url = server.database();
        let cluster = ClaimedCluster::open(&Secret::new(url.as_str()), 4).await?;
        server.sql(url.rsplit('/').next().unwrap(), meanwhile);
        cluster.close(Ok(CopyCounts { entities: 1, ..CopyCounts::default() })).await
    }

    #[tokio::test]
    async fn a_copy_of_which_a_node_took_shards_is_no_success() {
        let taken = "UPDATE shard SET owner = 'a node', epoch = epoch + 1 WHERE shard_id = 3";
        let fenced = "UPDATE node SET state = 'fenced', incarnation = incarnation + 1; \
                      UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1";
        for meanwhile in [taken, fenced] {
            let failed = closed_after(meanwhile).await.unwrap_err();
            assert_eq!(failed.exit, Exit::Refused);
            assert!(failed.message.contains("the work is not complete; stop every"), "{failed}");
        }
    }

    #[tokio::test]
    async fn a_source_with_a_damaged_pending_write_or_a_halted_shard_is_refused() {
        let server = Server::shared();
        let url = server.database();
        let secret = Secret::new(url.as_str());
        stead_journal::postgres::prepare(&secret, 4).await.unwrap();
        let damage = "INSERT INTO pending VALUES ('0123456789abcdef', '', '', 2, 1, '')";
        let halt = "UPDATE shard SET halted = 'lost' WHERE shard_id = 2";
        for (change, told) in [
            (damage, "could not be completed"),
            (halt, "shard 2 of"),
            ("DELETE FROM pending", "shard 2 of"),
        ] {
            server.sql(url.rsplit('/').next().unwrap(), change);
            let cluster = ClaimedCluster::open(&secret, 4).await.unwrap();
            let opened = cluster.journal().await.map(drop);
            let failed = cluster.close(opened).await.unwrap_err();
            assert!(failed.message.contains(told), "{change}: {failed}");
            assert!(change == damage || failed.exit == Exit::Refused, "{change}: {failed}");
        }
    }

    #[tokio::test]
    async fn a_copy_that_kept_its_shards_is_told() {
        assert_eq!(closed_after("SELECT 1").await.unwrap().entities, 1);
    }
}
