//! `stead store copy`: copies a node's data directory into a cluster's database, or back.

use std::path::Path;

use serde_json::json;

use crate::args::StoreCopyArgs;
use crate::failed::Failed;
use crate::output::Printer;
use crate::store::claimed::ClaimedCluster;
use crate::store::detach::PAUSED;
use crate::store::location::{StoreLocation, not_opened, require_database};
use stead_common::{Epoch, Shard, clock};
use stead_journal::copy::{self, CopyCounts, CopyError, CopyPhase};
use stead_journal::sqlite::{SqliteOptions, SqliteStore};
use stead_journal::{Fence, Store, StoreError};

const NOT_EMPTY: &str =
    "the target is not empty, perhaps because a copy was interrupted; use a new one";

pub async fn copy(args: StoreCopyArgs, out: &Printer) -> Result<(), Failed> {
    if args.from == args.to {
        return Err(Failed::usage("--from and --to are the same store"));
    }
    let from = StoreLocation::parse("--from", &args.from)?;
    let to = StoreLocation::parse("--to", &args.to)?;
    let counts = match &from {
        StoreLocation::Directory(dir) => {
            let source = open_existing(dir).await?;
            let done = copy_to(&source, &to, &args, out).await;
            source.close().await;
            done?
        }
        StoreLocation::Database(url) => {
            let cluster = ClaimedCluster::open(url, args.shards).await?;
            let done = copy_to(&cluster.store, &to, &args, out).await;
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
        out.say("the secrets are still encrypted with the old key; see docs/operate/secrets.md");
    }
    Ok(())
}

async fn open_existing(dir: &Path) -> Result<SqliteStore, Failed> {
    require_database(dir)?;
    // Packing during the copy could drop events of value entities.
    let options = SqliteOptions { tail_rows_max: usize::MAX, ..SqliteOptions::default() };
    SqliteStore::open_with(dir, options).await.map_err(not_opened)
}

async fn copy_to(
    source: &dyn Store,
    to: &StoreLocation,
    args: &StoreCopyArgs,
    out: &Printer,
) -> Result<CopyCounts, Failed> {
    match to {
        StoreLocation::Directory(dir) => {
            let target = SqliteStore::open(dir).await.map_err(not_opened)?;
            let fence = |shard| Fence { shard, epoch: Epoch(0) };
            let done = run(source, &target, fence, !args.without_consumers, out).await;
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
            let done = run(source, &cluster.store, fence, !args.without_consumers, out).await;
            cluster.close(done).await
        }
    }
}

async fn run(
    source: &dyn Store,
    target: &dyn Store,
    fence: impl Fn(Shard) -> Fence,
    consumers: bool,
    out: &Printer,
) -> Result<CopyCounts, Failed> {
    let unreadable = |error: StoreError| Failed::local(error.to_string());
    if !copy::is_empty(target).await.map_err(unreadable)? {
        return Err(Failed::refused(NOT_EMPTY));
    }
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
    let copied = copy::copy(source, target, fence, consumers, clock::unix_ms(), told).await;
    bar.finish_and_clear();
    copied.map_err(|error| match error {
        CopyError::Fenced | CopyError::Behind { .. } => Failed::refused(error.to_string()),
        CopyError::Source(_) | CopyError::Target(_) | CopyError::Different { .. } => {
            Failed::local(format!("{error}; the target is incomplete"))
        }
    })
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
    async fn a_copy_that_kept_its_shards_is_told() {
        assert_eq!(closed_after("SELECT 1").await.unwrap().entities, 1);
    }
}
