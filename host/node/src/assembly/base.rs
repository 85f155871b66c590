//! What a node needs before it joins its cluster: the engine, the deployed modules, and its entities.

use std::path::{Path, PathBuf};

use anyhow::Context;

use crate::assembly::phases::Phases;
use stead_common::config::Config;
use stead_common::telemetry::Metrics;
use stead_journal::Journal;
use stead_outgoing::Outgoing;
use stead_registry::Registry;
use stead_registry::verification::shadow::ShadowSlot;
use stead_runtime::entity::{Entities, EntitiesConfig};
use stead_runtime::secrets::keys::SecretKeys;
use stead_runtime::secrets::{SECRETS_KEY_FILE, Secrets};
use stead_wasm::Engine;
use stead_wasm::engine::EngineConfig;

/// The parts on which all others of a node are built. With them it can take shards over.
pub struct NodeBase {
    pub data_dir: PathBuf,
    pub metrics: Metrics,
    pub journal: Journal,
    pub secrets: Secrets,
    pub registry: Registry,
    pub entities: Entities,
    /// Where a verification puts newer code that gets the entities' commands too.
    pub shadow: ShadowSlot,
}

impl NodeBase {
    pub async fn start(
        config: &Config,
        data_dir: PathBuf,
        journal: Journal,
        outgoing: Outgoing,
        metrics: Metrics,
        phases: &mut Phases,
    ) -> anyhow::Result<Self> {
        let engine = engine(config)?;
        engine.outside().set_outgoing(outgoing);
        let secrets = Secrets::new(
            journal.clone(),
            secret_keys(config, &data_dir)?,
            engine.outside().clone(),
        );
        secrets.start().await.context("the secrets of functions cannot be read")?;
        let pools = engine.limit_pools(config.hot_bytes_max, metrics.clone());
        phases.done("engine");
        let registry = Registry::open(engine, journal.clone())
            .await
            .context("the deployed modules cannot be read")?;
        phases.done("registry");
        let shadow = ShadowSlot::default();
        let entities = Entities::new(
            registry.clone(),
            journal.clone(),
            metrics.clone(),
            EntitiesConfig {
                hot_entities_max: config.hot_entities_max,
                hot_bytes_max: config.hot_bytes_max,
                pools,
                effect_tries_max: config.effect_tries_max,
                live_every: config.live_every,
                purge_after: config.purge_after,
                shadow: shadow.clone(),
                ..EntitiesConfig::default()
            },
        );
        Ok(Self { data_dir, metrics, journal, secrets, registry, entities, shadow })
    }
}

fn engine(config: &Config) -> anyhow::Result<Engine> {
    Engine::new(EngineConfig {
        cache_dir: Some(config.cache_dir.clone()),
        compiler: Some(std::env::current_exe().context("the path of this program is not known")?),
        instances_max: config.hot_entities_max,
    })
    .inspect(|engine| engine.set_strict(config.strict))
    .context("the WebAssembly engine cannot start")
}

/// A node that runs alone keeps its key in a file of its own, beside the database.
fn secret_keys(config: &Config, data_dir: &Path) -> anyhow::Result<SecretKeys> {
    if let Some(cluster) = &config.cluster {
        return Ok(SecretKeys::of_cluster(&cluster.key, cluster.key_previous.as_ref()));
    }
    let file = data_dir.join(SECRETS_KEY_FILE);
    SecretKeys::of_file(file.clone()).with_context(|| format!("{} cannot be read", file.display()))
}
