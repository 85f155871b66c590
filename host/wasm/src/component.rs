//! A user's module, compiled and linked: ready to be instantiated.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use wasmtime::Store;
use wasmtime::component::{Instance, InstancePre};
use wasmtime_wasi_http::p2::bindings::ProxyIndices;

use crate::bindings::{action, discovery, entity, replicated, view};
use crate::contract::{Description, InstanceLimits, Interfaces};
use crate::convert;
use crate::failure::{Failure, ModuleError};
use crate::granted::{Granted, Outside};
use crate::guarded::CheckedFallback;
use crate::http::Http;
use crate::image::initial::InitialMemory;
use crate::limits;
use crate::linkers::Linkers;
use crate::long_calls::LongCalls;
use crate::pool_budget::PoolBudget;
use crate::properties::ModuleProperties;
use crate::slips::{self, Slips};
use crate::slow_services::SlowServices;
use crate::store::{self, StoreData};
use crate::twins::Twins;
use crate::validate::ModuleInfo;
use crate::wasi::Wasi;
use crate::wasi_handler::options::WasiHandlerOptions;
use stead_common::ModuleGrants;

/// Cheap to clone.
#[derive(Clone)]
pub struct Component {
    inner: Arc<Inner>,
}

/// Compiled code in memory. Modules that differ only in their data share it.
pub(crate) struct MachineCode {
    pub component: wasmtime::component::Component,
    pub info: ModuleInfo,
}

struct Inner {
    info: ModuleInfo,
    declared: Option<ModuleProperties>,
    /// The engine finds the code for further modules as long as a component holds it.
    _machine_code: Arc<MachineCode>,
    memory: Option<Arc<InitialMemory>>,
    long_calls: Arc<LongCalls>,
    synchronous: InstancePre<StoreData>,
    /// For actions that may wait, if there are any.
    waiting: Option<InstancePre<StoreData>>,
    discovery: Option<discovery::GuestIndices>,
    /// A handler of `wasi:http` has these in place of `discovery`.
    options: OnceLock<WasiHandlerOptions>,
    entity: Option<entity::GuestIndices>,
    action: Option<ActionIndices>,
    view: Option<view::GuestIndices>,
    replicated: Option<replicated::GuestIndices>,
    granted: Granted,
    pool_budget: PoolBudget,
    is_strict: bool,
    twins: Twins,
    slips: Slips,
    /// Only if its memories are guarded.
    fallback: OnceLock<Arc<CheckedFallback<Component>>>,
}

pub(crate) enum ActionIndices {
    Own(action::GuestIndices),
    Wasi(ProxyIndices),
}

type Started<T> = Result<(Store<StoreData>, T), Failure>;

impl Component {
    pub(crate) fn link(
        (machine_code, memory): (Arc<MachineCode>, Option<Arc<InitialMemory>>),
        (info, declared): (ModuleInfo, Option<ModuleProperties>),
        linkers: &Linkers,
        long_calls: Arc<LongCalls>,
        outside: Outside,
        pool_budget: PoolBudget,
        is_strict: bool,
    ) -> Result<Self, ModuleError> {
        let component = &machine_code.component;
        let invalid =
            |error: wasmtime::Error| ModuleError::Invalid { reason: format!("{error:#}") };
        let other_types =
            |error: wasmtime::Error| ModuleError::OtherTypes { reason: format!("{error:#}") };
        let Interfaces { entity, action, view, replicated } = info.interfaces;
        let waiting = match (info.imports_wasi_http, info.imports_calls || info.imports_http) {
            (true, _) => Some(&linkers.sending),
            (false, true) => Some(&linkers.calling),
            (false, false) => None,
        };
        let waiting = waiting
            .filter(|_| action)
            .map(|linker| linker.instantiate_pre(component))
            .transpose()
            .map_err(invalid)?;
        let pre = linkers.synchronous.instantiate_pre(component).map_err(invalid)?;
        let inner = Inner {
            info,
            declared,
            _machine_code: machine_code,
            memory,
            long_calls,
            waiting,
            discovery: (!info.is_wasi_handler)
                .then(|| discovery::GuestIndices::new(&pre))
                .transpose()
                .map_err(other_types)?,
            options: OnceLock::new(),
            entity: entity
                .then(|| entity::GuestIndices::new(&pre))
                .transpose()
                .map_err(other_types)?,
            action: action
                .then(|| match info.is_wasi_handler {
                    true => ProxyIndices::new(&pre).map(ActionIndices::Wasi).map_err(invalid),
                    false => {
                        action::GuestIndices::new(&pre).map(ActionIndices::Own).map_err(other_types)
                    }
                })
                .transpose()?,
            view: view.then(|| view::GuestIndices::new(&pre)).transpose().map_err(other_types)?,
            replicated: replicated
                .then(|| replicated::GuestIndices::new(&pre))
                .transpose()
                .map_err(other_types)?,
            synchronous: pre,
            granted: Granted::new(outside),
            pool_budget,
            is_strict,
            twins: Twins::default(),
            slips: Slips::default(),
            fallback: OnceLock::new(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn with_options_of(self, module: &[u8]) -> Result<Self, ModuleError> {
        if self.is_wasi_handler() {
            let reason = "its section stead:handler is damaged; deploy the original file".into();
            let options = WasiHandlerOptions::of(module).ok_or(ModuleError::Invalid { reason })?;
            self.inner.options.get_or_init(|| options);
        }
        Ok(self)
    }

    pub(crate) fn with_fallback(self, fallback: Arc<CheckedFallback<Self>>) -> Self {
        self.inner.fallback.get_or_init(|| fallback);
        self
    }

    /// The compiled code for the next instance: this component's own, or its fallback with bounds checks.
    fn code(&self) -> &Inner {
        let checked = self.inner.fallback.get().and_then(CheckedFallback::if_needed);
        &checked.unwrap_or(self).inner
    }

    /// Whether its one action is the export `wasi:http/incoming-handler`.
    pub fn is_wasi_handler(&self) -> bool {
        self.inner.info.is_wasi_handler
    }

    /// Shared by all components of the engine.
    pub fn slow_services(&self) -> &SlowServices {
        &self.inner.long_calls.slow_services
    }

    /// See [`Engine::set_strict`](crate::Engine::set_strict).
    pub fn is_strict(&self) -> bool {
        self.inner.is_strict
    }

    /// See [`ModuleProperties::has_state_checks`]. `sdk` is the name in its description.
    pub fn has_state_checks(&self, sdk: &str) -> bool {
        self.inner.declared.unwrap_or_else(|| ModuleProperties::of_sdk(sdk)).has_state_checks
    }

    /// See [`ModuleProperties::computes`].
    pub fn computes(&self) -> bool {
        self.inner.declared.is_some_and(|properties| properties.computes)
    }

    pub fn declared_properties(&self) -> ModuleProperties {
        self.inner.declared.unwrap_or_default()
    }

    pub fn has_wasi(&self) -> bool {
        self.inner.info.imports_wasi
    }

    pub fn twins(&self) -> &Twins {
        &self.inner.twins
    }

    /// None unless the host is strict.
    pub fn slips(&self) -> Option<&Slips> {
        self.is_strict().then_some(&self.inner.slips)
    }

    pub(crate) fn pool_budget(&self) -> &PoolBudget {
        &self.inner.pool_budget
    }

    /// What each instance takes at least, beside its linear memories and its tables.
    pub fn footprint_bytes(&self) -> usize {
        self.inner.info.footprint_bytes
    }

    /// Whether its actions may send requests, so that it can be deployed only with origins.
    pub fn needs_origins(&self) -> bool {
        self.inner.info.imports_http || self.inner.info.imports_wasi_http
    }

    /// Whether its actions may ask for secrets.
    pub fn reads_secrets(&self) -> bool {
        self.inner.info.imports_secrets || self.is_wasi_handler()
    }

    /// Whether its functions may add headers and trailers to their answers.
    pub fn sets_answer_metadata(&self) -> bool {
        self.inner.info.imports_response
    }

    /// Sets what its actions may use. This applies to running actions too.
    pub fn grant(&self, grants: ModuleGrants) {
        self.inner.granted.set(grants);
    }

    /// Runs `discovery.describe` in a fresh instance.
    pub fn describe(&self) -> Result<Description, Failure> {
        let limits = InstanceLimits {
            memory_bytes_max: limits::GUEST_MEMORY_BYTES_DEFAULT,
            deadline: limits::GUEST_DEADLINE_DEFAULT,
        };
        let code @ Inner { info, discovery, action, .. } = self.code();
        let options = self.inner.options.get();
        if let (Some(options), Some(ActionIndices::Wasi(indices))) = (options, action) {
            // Only an instance shows whether the export has the right type. The options may raise its memory.
            let limits =
                InstanceLimits { memory_bytes_max: limits::GUEST_MEMORY_BYTES_MAX, ..limits };
            self.start(code, limits, "discovery", |store, instance| indices.load(store, instance))?;
            return Ok(options.description(info.interfaces));
        }
        let Some(discovery) = discovery else { return Err(not_exported("discovery")) };
        let (_, described) = self.start(code, limits, "discovery", |store, instance| {
            discovery.load(&mut *store, instance)?.call_describe(store)
        })?;
        convert::description(described, info.interfaces)
    }

    pub(crate) fn entity(&self, limits: InstanceLimits, service: &str) -> Started<entity::Guest> {
        let code = self.code();
        let Some(indices) = &code.entity else { return Err(not_exported("entity")) };
        self.start(code, limits, service, |store, instance| indices.load(store, instance))
    }

    /// The last value says whether calls may wait, and so have to run on a fiber.
    pub(crate) fn action(
        &self,
    ) -> Result<(&InstancePre<StoreData>, &ActionIndices, bool), Failure> {
        let code = self.code();
        let Some(indices) = &code.action else { return Err(not_exported("action")) };
        Ok(match &code.waiting {
            Some(waiting) => (waiting, indices, true),
            None => (&code.synchronous, indices, false),
        })
    }

    pub(crate) fn view(&self, limits: InstanceLimits, service: &str) -> Started<view::Guest> {
        let code = self.code();
        let Some(indices) = &code.view else { return Err(not_exported("view")) };
        self.start(code, limits, service, |store, instance| indices.load(store, instance))
    }

    pub(crate) fn replicated(
        &self,
        limits: InstanceLimits,
        service: &str,
    ) -> Started<replicated::Guest> {
        let code = self.code();
        let Some(indices) = &code.replicated else { return Err(not_exported("replicated")) };
        self.start(code, limits, service, |store, instance| indices.load(store, instance))
    }

    /// A fresh instance whose calls never wait. `load` gets from it what the caller needs.
    fn start<T>(
        &self,
        code: &Inner,
        limits: InstanceLimits,
        service: &str,
        load: impl FnOnce(&mut Store<StoreData>, &Instance) -> wasmtime::Result<T>,
    ) -> Started<T> {
        let mut store = self.store(code.synchronous.engine(), limits, service);
        let loaded = store::call(&mut store, limits::GUEST_HOSTCALL_BYTES_MAX, |store| {
            let instance = code.synchronous.instantiate(&mut *store)?;
            if self.is_strict()
                && let Some(watch) = slips::watch(store, &instance)
            {
                watch.call(&mut *store, ())?;
            }
            load(store, &instance)
        })?;
        Ok((store, loaded))
    }

    fn store(
        &self,
        engine: &wasmtime::Engine,
        limits: InstanceLimits,
        service: &str,
    ) -> Store<StoreData> {
        let mut store = store::new(engine, limits, service.into(), self.inner.long_calls.clone());
        store.data_mut().properties = self.declared_properties();
        store.data_mut().memory.kept_bytes = self.footprint_bytes();
        store.data_mut().memory.begin_with(self.inner.memory.as_ref());
        if self.inner.info.imports_wasi {
            store.data_mut().wasi = Some(Box::default());
        }
        if self.inner.declared.is_some_and(|properties| properties.has_state_checks) {
            // Go seeds its generator once, at its start. With equal seeds, all instances would draw the same numbers, and a
            // twin would range over a map in the same order as its entity. A command's numbers also depend on a secret.
            static STARTED: AtomicU64 = AtomicU64::new(0);
            store.data_mut().begin_command(0, STARTED.fetch_add(1, Relaxed));
        }
        store
    }

    /// A store for actions, which may use what is granted.
    pub(crate) fn action_store(
        &self,
        engine: &wasmtime::Engine,
        limits: InstanceLimits,
        service: &str,
    ) -> Store<StoreData> {
        let Inner { info, granted, .. } = &*self.inner;
        let mut store = self.store(engine, limits, service);
        let data = store.data_mut();
        let granted = granted.for_instance();
        if info.is_wasi_handler {
            data.wasi = Some(Box::new(Wasi::with_environment(&granted.environment())));
        }
        if info.imports_wasi_http {
            data.http = Some(Box::new(Http::new(granted.clone())));
        }
        if info.imports_calls || info.imports_http || info.imports_secrets || info.imports_wasi_http
        {
            data.granted = Some(granted);
        }
        store
    }
}

/// The registry deploys no service whose interface is missing.
fn not_exported(interface: &str) -> Failure {
    Failure::Malformed {
        reason: format!("the component does not export the interface {interface}"),
    }
}
