//! Opens the journal and the query database.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tokio_util::task::AbortOnDropHandle;

use crate::assembly::erasures::CheckedErasures;
use crate::assembly::restores;
use crate::member::ClusterBootstrap;
use crate::{limits, process};
use stead_common::config::Config;
use stead_common::spawn_supervised;
use stead_common::telemetry::Metrics;
use stead_journal::sqlite::{SqliteStore, id_file, pause_file};
use stead_journal::{Journal, OwnedShards, WorkPause};
use stead_runtime::reader::GroupStores;
use stead_runtime::store_clock;
use stead_tables::QueryDatabase;

/// Where a node keeps its data.
pub struct NodeStores {
    pub journal: Journal,
    pub tables: QueryDatabase,
    /// Only a node without a cluster has one.
    pub database: Option<SqliteStore>,
    /// Only a member of a cluster has one.
    pub bootstrap: Option<ClusterBootstrap>,
    /// Keeps the node's time with the store's.
    pub clock: Option<AbortOnDropHandle<()>>,
    pub erasures: CheckedErasures,
}

impl NodeStores {
    pub async fn open(config: &Config, data_dir: &Path, metrics: &Metrics) -> anyhow::Result<Self> {
        let (journal, database, bootstrap) = match &config.cluster {
            None => {
                let (database, journal) = open_alone(config, data_dir, metrics).await?;
                (journal, Some(database), None)
            }
            Some(cluster) => {
                let (bootstrap, journal) =
                    ClusterBootstrap::open(cluster, data_dir, metrics).await?;
                (journal, None, Some(bootstrap))
            }
        };
        let is_first_node = bootstrap.as_ref().is_none_or(|bootstrap| bootstrap.is_first_node);
        if is_first_node {
            restores::log_last_use(&journal).await;
        }
        let clock = store_clock::start(&journal, config.clock_patience)
            .await
            .context("the store's clock cannot be read")?;
        let erasures = CheckedErasures::open(config, data_dir, &journal, is_first_node).await?;
        let tables = query_database(config, data_dir, bootstrap.as_ref())?;
        restores::check_feed(&journal).await;
        // Other tables are backed up and restored together with the journal.
        if config.query_store.is_some() {
            let stores = GroupStores { journal: journal.clone(), database: tables.clone() };
            restores::check_tables(&stores).await;
        }
        Ok(Self { journal, tables, database, bootstrap, clock, erasures })
    }
}

async fn open_alone(
    config: &Config,
    data_dir: &Path,
    metrics: &Metrics,
) -> anyhow::Result<(SqliteStore, Journal)> {
    process::warn_of_network_file_system(data_dir);
    if !config.clears_gaps {
        stead_journal::sqlite::keep_gaps();
    }
    let store = SqliteStore::open(data_dir).await?;
    let journal = Journal::start(store.clone(), OwnedShards::alone(), metrics.clone());
    if let Some(reason) = pause_file::read(data_dir).context("the pause cannot be read")? {
        journal.pause().begin(&reason);
        spawn_supervised("pause", resume_once_told(data_dir.to_owned(), journal.pause().clone()));
    }
    Ok((store, journal))
}

/// `stead store resume` removes the file.
async fn resume_once_told(data_dir: PathBuf, pause: WorkPause) {
    while !matches!(pause_file::read(&data_dir), Ok(None)) {
        tokio::time::sleep(limits::PAUSE_CHECKED_EVERY).await;
    }
    pause.end();
}

fn query_database(
    config: &Config,
    data_dir: &Path,
    bootstrap: Option<&ClusterBootstrap>,
) -> anyhow::Result<QueryDatabase> {
    if let Some(url) = &config.query_store {
        let owner = match bootstrap {
            Some(bootstrap) => bootstrap.cluster_id(),
            None => id_file::read_or_create(data_dir)?,
        };
        return QueryDatabase::postgres(url, &owner).context("--query-store cannot be used");
    }
    match &config.cluster {
        Some(cluster) => Ok(QueryDatabase::postgres(&cluster.store, &[])?),
        None => Ok(QueryDatabase::sqlite(data_dir)),
    }
}
