//! Compiles, checks and keeps modules before they are live.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

use crate::access::Access;
use crate::connection_method::fault_of_action;
use crate::descriptor;
use crate::error::DeployError;
use crate::function_kind::Kind;
use crate::http_handler;
use crate::limits::{
    FAULTS_TOLD_MAX, IDLE_MODULES_MAX, MODULE_CODE_BYTES_MAX, MODULES_DESCRIBED_AT_ONCE_MAX,
    MODULES_READ_AT_ONCE_MAX,
};
use crate::live::{Module, Service};
use crate::output::OutputLog;
use crate::plan::{self, Outline, TypeName};
use crate::static_folder::{self, StaticFolder};
use crate::validate::{self, template};
use stead_common::{Digest, ServiceName};
use stead_journal::{Journal, ModuleRecord};
use stead_wasm::{Component, Engine, Failure};

/// A module that can be made live.
pub struct LoadedModule {
    pub module: Arc<Module>,
    pub services: Vec<Arc<Service>>,
    pub outline: Outline,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Modules {
    engine: Engine,
    journal: Journal,
    pub output: OutputLog,
    turns: Arc<Semaphore>,
    reads: Arc<Semaphore>,
    /// The newest last. The deployer keeps the live ones.
    recent: Arc<Mutex<VecDeque<Arc<LoadedModule>>>>,
    /// They count as uploaded to a store that is only read.
    unstored: Arc<Mutex<Vec<(ModuleRecord, Bytes)>>>,
}

/// The consumer groups and the subscriptions of a service, each once.
fn groups_of(service: &Service) -> BTreeSet<(String, ServiceName)> {
    let subscribes = service.methods.values().filter_map(|method| method.subscribe());
    let groups =
        service.consumes().map(|it| it.full_group()).chain(subscribes.map(|it| it.full_group()));
    groups.map(|group| (group, service.name.clone())).collect()
}

fn routes_of(service: &Service) -> BTreeSet<(String, ServiceName)> {
    let rules =
        service.methods.values().filter_map(|method| descriptor::http_rule(&method.descriptor));
    let routes = rules.flat_map(|rule| template::routes(&rule));
    routes.map(|route| (route, service.name.clone())).collect()
}

impl LoadedModule {
    /// Those that it subscribes or publishes to.
    pub fn topics(&self) -> BTreeSet<&str> {
        let methods = self.services.iter().flat_map(|it| it.methods.values());
        let read = methods.filter_map(|it| Some(it.subscribe()?.topic.as_str()));
        read.chain(self.services.iter().flat_map(|it| it.publishes()).map(|it| it.topic.as_str()))
            .collect()
    }

    /// Asks a module to describe itself, and checks the answer. This runs the guest's code.
    pub fn of(
        digest: Digest,
        name: &str,
        component: Component,
        files: Option<Arc<StaticFolder>>,
        output: &OutputLog,
    ) -> Result<Self, DeployError> {
        let mut description = component.describe().map_err(DeployError::Describe)?;
        http_handler::add_descriptors(&mut description).map_err(DeployError::invalid)?;
        let checked = validate::check(&description).map_err(DeployError::Invalid)?;
        let mut names = checked.entity_types.iter().map(|entity_type| &entity_type.name);
        if component.computes()
            && let Some(TypeName { service, kind, .. }) =
                names.find(|name| name.kind != Kind::Action)
        {
            return Err(DeployError::invalid(format!(
                "{service} is of the kind {kind}, which must give the same results on every node, but a module that \
                 declares `compute` may have only actions; move the service to another module, or remove the declaration"
            )));
        }
        let (module, services) =
            validate::assemble(digest, name, component, files, &description, checked, output);
        let types = services.iter().map(|service| TypeName::of(service)).collect();
        let groups = services.iter().flat_map(|service| groups_of(service)).collect();
        let routes = services.iter().flat_map(|service| routes_of(service)).collect();
        let handled = services
            .iter()
            .filter_map(|it| Some((it.handler()?.prefix.clone(), Some(it.name.clone()))));
        let prefixes =
            handled.chain(module.files.iter().map(|it| (it.prefix.clone(), None))).collect();
        let outline = Outline { digest, name: name.to_owned(), types, groups, routes, prefixes };
        DeployError::if_any(plan::shared_claims(&[&outline]))?;
        Ok(Self { module, services, outline })
    }

    /// Refuses what must not be deployed any more. A module that is live already has to load all the same.
    pub fn check_for_deploy(&self) -> Result<(), DeployError> {
        let services = self.services.iter();
        let described =
            services.filter_map(|it| self.module.pool.get_service_by_name(it.name.as_str()));
        let faults = described.flat_map(|service| Access::faults(&service));
        let methods = self.services.iter().flat_map(|service| service.methods.values());
        let others = methods.filter(|method| !method.is_connection());
        let faults = faults
            .chain(others.filter_map(|method| fault_of_action(&method.descriptor, &method.access)));
        DeployError::if_any(faults.take(FAULTS_TOLD_MAX).collect())
    }
}

impl Modules {
    pub fn new(engine: Engine, journal: Journal) -> Self {
        let turns = Arc::new(Semaphore::new(MODULES_DESCRIBED_AT_ONCE_MAX));
        let output = OutputLog::default();
        let reads = Arc::new(Semaphore::new(MODULES_READ_AT_ONCE_MAX));
        Self {
            engine,
            journal,
            output,
            turns,
            reads,
            recent: Arc::default(),
            unstored: Arc::default(),
        }
    }

    pub fn add_unstored(&self, record: ModuleRecord, bytes: Bytes) {
        self.unstored.lock().push((record, bytes));
    }

    /// Of all that were uploaded.
    pub async fn records(&self) -> Result<Vec<ModuleRecord>, DeployError> {
        let mut records = self.journal.modules().await?;
        records.extend(self.unstored.lock().iter().map(|(record, _)| record.clone()));
        Ok(records)
    }

    pub async fn read(&self, digest: Digest) -> Result<(ModuleRecord, Bytes), DeployError> {
        let stored = self.journal.module(&digest).await?;
        let unstored = || self.unstored.lock().iter().find(|it| it.0.digest == digest).cloned();
        stored.or_else(unstored).ok_or(DeployError::UnknownModule(digest))
    }

    /// A module that was uploaded before.
    pub async fn load(&self, digest: Digest) -> Result<Arc<LoadedModule>, DeployError> {
        if let Some(loaded) = self.recent(digest) {
            return Ok(loaded);
        }
        // All modules of a revision are loaded side by side, but only few large ones may be in memory.
        let read = self.reads.acquire().await.ok();
        let (record, bytes) = self.read(digest).await?;
        let _read = read.filter(|_| bytes.len() > MODULE_CODE_BYTES_MAX);
        self.prepare(digest, &record.name, bytes).await
    }

    /// Compiles and checks a module. Stores nothing. Dropping the future ends the work.
    pub async fn prepare(
        &self,
        digest: Digest,
        name: &str,
        bytes: Bytes,
    ) -> Result<Arc<LoadedModule>, DeployError> {
        if let Some(loaded) = self.recent(digest) {
            return Ok(loaded);
        }
        let (component, files) = static_folder::load(&self.engine, digest, bytes.clone()).await?;
        // The semaphore is never closed.
        let _turn = self.turns.acquire().await.ok();
        // Another caller may have prepared the same module.
        if let Some(loaded) = self.recent(digest) {
            return Ok(loaded);
        }
        let name = name.to_owned();
        let output = self.output.clone();
        let loaded = spawn_blocking(move || {
            let loaded = LoadedModule::of(digest, &name, component, files, &output)?;
            // A module that was just made has none yet.
            let _ = loaded.module.comments.set(stead_wasm::comments(&bytes));
            Ok(Arc::new(loaded))
        });
        let loaded = loaded.await.unwrap_or_else(|panic| {
            tracing::error!(module = %digest, %panic, "checking a module panicked");
            let reason = "the host could not check its description".to_owned();
            Err(DeployError::Describe(Failure::Malformed { reason }))
        })?;
        self.remember(Arc::clone(&loaded));
        Ok(loaded)
    }

    fn recent(&self, digest: Digest) -> Option<Arc<LoadedModule>> {
        self.recent.lock().iter().find(|loaded| loaded.module.digest == digest).cloned()
    }

    /// Keeps a module compiled for a while.
    pub fn remember(&self, loaded: Arc<LoadedModule>) {
        let mut recent = self.recent.lock();
        recent.retain(|other| other.module.digest != loaded.module.digest);
        recent.push_back(loaded);
        while recent.len() > IDLE_MODULES_MAX {
            recent.pop_front();
        }
    }
}
