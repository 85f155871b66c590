//! Turns a user's module into a [`Component`]: validated, compiled and linked.

mod code;

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use futures_util::FutureExt;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::arena::{Arena, ArenaCreator};
use crate::cache::Cache;
use crate::compile::{self, Compiled, blocking, configuration, stopped, unable};
use crate::component::{Component, MachineCode};
use crate::engine::code::ModuleCode;
use crate::failure::ModuleError;
use crate::granted::Outside;
use crate::guarded::{CheckedFallback, GuardRegions, GuardedCreator, MemoryBounds};
use crate::image::initial::InitialisingCreator;
use crate::limits;
use crate::linkers::Linkers;
use crate::long_calls::LongCalls;
use crate::pool_budget::PoolBudget;
use crate::properties::ModuleProperties;
use crate::sdk;
use crate::validate::{self, ModuleInfo};
use crate::variant::{ArithmeticMode, CodeVariant};
use stead_common::Digest;
use stead_common::config::MemoryLimit;
use stead_common::telemetry::Metrics;

#[derive(Clone, Debug, Default)]
pub struct EngineConfig {
    /// Where compiled modules are kept. Without it, each start compiles them again.
    pub cache_dir: Option<PathBuf>,
    /// The `stead` binary, which compiles in a child process. Without it, this process compiles
    /// (tests).
    pub compiler: Option<PathBuf>,
    /// The most entities that are in memory at once. The arena reserves address space for them.
    pub instances_max: usize,
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Engine {
    inner: Arc<Inner>,
}

/// An engine of wasmtime, whose settings hold for all of its modules.
struct VariantEngine {
    variant: CodeVariant,
    wasmtime: wasmtime::Engine,
    /// Most nodes need only those of one engine.
    linkers: OnceLock<Result<Linkers, String>>,
    /// The code that components use at present, by the digest of its [`ModuleCode`].
    in_use: Mutex<HashMap<Digest, Weak<MachineCode>>>,
}

impl VariantEngine {
    fn new(
        variant: CodeVariant,
        memories: Arc<dyn wasmtime::MemoryCreator>,
    ) -> anyhow::Result<Self> {
        let memories = Arc::new(InitialisingCreator(memories));
        let wasmtime = wasmtime::Engine::new(configuration(variant).with_host_memory(memories));
        Ok(Self {
            variant,
            wasmtime: wasmtime.map_err(anyhow::Error::msg)?,
            linkers: OnceLock::new(),
            in_use: Mutex::default(),
        })
    }

    fn linkers(&self) -> Result<&Linkers, ModuleError> {
        let link = || Linkers::new(&self.wasmtime).map_err(|error| format!("{error:#}"));
        self.linkers.get_or_init(link).as_ref().map_err(|reason| unable(reason.clone()))
    }

    fn code_in_use(&self, digest: Digest) -> Option<Arc<MachineCode>> {
        self.in_use.lock().get(&digest).and_then(Weak::upgrade)
    }

    /// The last bytes, after the compiled code, are its [`ModuleInfo`].
    fn deserialize(
        &self,
        digest: Digest,
        compiled: &[u8],
    ) -> Result<Arc<MachineCode>, ModuleError> {
        let Some((compiled, info)) = compiled.split_last_chunk() else {
            return Err(unable("the compiled module is empty".into()));
        };
        // SAFETY: `compiled` comes from our own compiler: this process, our child, or our cache,
        // which authenticates what it reads.
        let component =
            unsafe { wasmtime::component::Component::deserialize(&self.wasmtime, compiled) }
                .map_err(|error| unable(format!("what it made cannot be used: {error:#}")))?;
        let machine_code = Arc::new(MachineCode { component, info: ModuleInfo::from_bytes(*info) });
        let mut in_use = self.in_use.lock();
        in_use.retain(|_, other| other.strong_count() > 0);
        in_use.insert(digest, Arc::downgrade(&machine_code));
        Ok(machine_code)
    }
}

/// The engines for one kind of arithmetic.
struct EnginePair {
    checked: Arc<VariantEngine>,
    /// None if the process has too little address space.
    guarded: Option<(Arc<VariantEngine>, Arc<GuardRegions>)>,
}

impl EnginePair {
    fn new(
        arithmetic: ArithmeticMode,
        arena: &Arc<Arena>,
        regions: Option<&Arc<GuardRegions>>,
    ) -> anyhow::Result<Self> {
        let variant = CodeVariant { bounds: MemoryBounds::Checked, arithmetic };
        let checked = Arc::new(VariantEngine::new(variant, Arc::new(ArenaCreator(arena.clone())))?);
        let Some(regions) = regions else { return Ok(Self { checked, guarded: None }) };
        let variant = CodeVariant { bounds: MemoryBounds::Guarded, arithmetic };
        let guarded = VariantEngine::new(variant, Arc::new(GuardedCreator(regions.clone())))?;
        Ok(Self { checked, guarded: Some((Arc::new(guarded), regions.clone())) })
    }
}

struct Inner {
    reproducible: EnginePair,
    native: EnginePair,
    long_calls: Arc<LongCalls>,
    outside: Outside,
    pool_budget: PoolBudget,
    compiler: Option<PathBuf>,
    cache_reads: Semaphore,
    /// As many as uploads, so that modules that take long to validate keep nobody waiting.
    validations: Semaphore,
    compilations: Semaphore,
    /// Large modules may take long to compile. They keep only each other waiting.
    large_compilations: Semaphore,
    /// Where memory is short, one child process runs at a time.
    turn: Semaphore,
    cache: Option<Cache>,
    is_strict: AtomicBool,
}

impl Engine {
    pub fn new(config: EngineConfig) -> Result<Self, anyhow::Error> {
        let slots = config.instances_max.saturating_add(config.instances_max / 4);
        let arena = Arena::new(
            slots.saturating_add(limits::GUEST_SLOTS_HEADROOM),
            limits::GUEST_MAPPINGS_MAX,
        )?;
        let regions = GuardRegions::new(arena.clone());
        let reproducible = EnginePair::new(ArithmeticMode::Reproducible, &arena, regions.as_ref())?;
        let native = EnginePair::new(ArithmeticMode::Native, &arena, regions.as_ref())?;
        let plain = &reproducible.checked.wasmtime;
        let cache = config.cache_dir.map(|dir| Cache::open(&dir, plain)).transpose()?;
        let long_calls = Arc::new(LongCalls::new());
        let mut engines = Vec::new();
        for EnginePair { checked, guarded } in [&reproducible, &native] {
            engines.push(checked.wasmtime.weak());
            engines.extend(guarded.as_ref().map(|(backend, _)| backend.wasmtime.weak()));
        }
        // The thread ends when the engines and their stores are gone.
        let tick = move || {
            let alive = engines.iter().filter_map(wasmtime::EngineWeak::upgrade);
            alive.inspect(wasmtime::Engine::increment_epoch).count() > 0
        };
        long_calls.epoch_clock.start(limits::EPOCH_REST_MAX, tick)?;
        Ok(Self {
            inner: Arc::new(Inner {
                reproducible,
                native,
                long_calls,
                outside: Outside::default(),
                pool_budget: PoolBudget::default(),
                compiler: config.compiler,
                cache_reads: Semaphore::new(limits::COMPILATIONS_AT_ONCE_MAX),
                validations: Semaphore::new(limits::UPLOADS_AT_ONCE_MAX),
                compilations: Semaphore::new(limits::COMPILATIONS_AT_ONCE_MAX),
                large_compilations: Semaphore::new(limits::LARGE_COMPILATIONS_AT_ONCE_MAX),
                turn: Semaphore::new(1),
                cache,
                is_strict: AtomicBool::default(),
            }),
        })
    }

    /// Whether a state or row that does not follow from its events is an error at once. Call it
    /// before a module is loaded.
    pub fn set_strict(&self, is_strict: bool) {
        self.inner.is_strict.store(is_strict, Relaxed);
    }

    /// What its modules have in common of the world outside.
    pub fn outside(&self) -> &Outside {
        &self.inner.outside
    }

    /// Bounds the memory of the instances in pools, and counts it. Call it before any of them starts.
    pub fn limit_pools(&self, bytes_max: usize, metrics: Metrics) -> PoolBudget {
        self.inner.pool_budget.limit(bytes_max, metrics);
        self.inner.pool_budget.clone()
    }

    /// Validates and compiles a module, or takes its compiled code from the cache. Dropping the
    /// future ends the work.
    pub async fn load(&self, digest: Digest, module: Bytes) -> Result<Component, ModuleError> {
        self.load_code(digest, module.clone()).await?.with_options_of(&module)
    }

    async fn load_code(&self, digest: Digest, module: Bytes) -> Result<Component, ModuleError> {
        validate::check_header(&module)?;
        let code = self.code_of(digest, module).await?;
        if code.bytes.len() > limits::MODULE_CODE_BYTES_MAX {
            return Err(ModuleError::TooCostly {
                what: "its code, and the data that instances cannot share".into(),
                max: format!("{} MiB", limits::MODULE_CODE_BYTES_MAX / limits::MIB),
            });
        }
        let ModuleProperties { has_guard_regions, computes, .. } = code.properties;
        let engines = if computes { &self.inner.native } else { &self.inner.reproducible };
        let (guarded, regions) = match &engines.guarded {
            Some(guarded) if has_guard_regions || computes => guarded,
            _ => return self.load_in(&engines.checked, code).await,
        };
        let component = self.load_in(guarded, code.clone()).await?;
        let engine = self.clone();
        let checked = engines.checked.clone();
        let load_checked = move || {
            let engine = engine.clone();
            let checked = checked.clone();
            let code = code.clone();
            async move { engine.load_in(&checked, code).await }.boxed()
        };
        Ok(component.with_fallback(CheckedFallback::new(regions.clone(), Box::new(load_checked))))
    }

    async fn load_in(
        &self,
        backend: &Arc<VariantEngine>,
        code: ModuleCode,
    ) -> Result<Component, ModuleError> {
        let module = code.bytes.clone();
        if let Some(component) = self.load_cached(backend, code.clone()).await? {
            return Ok(component);
        }
        let Inner { validations, compilations, large_compilations, compiler, .. } = &*self.inner;
        let permit = validations.acquire().await.map_err(stopped)?;
        let (turn, memory_bytes) = self.child_memory().await?;
        let info = compile::validate(compiler.as_deref(), module.clone(), memory_bytes).await?;
        drop((turn, permit));
        let _permit = match module.len() <= limits::MODULE_SMALL_BYTES_MAX {
            true => compilations.acquire().await,
            false => large_compilations.acquire().await,
        };
        // Another caller may have loaded the same module in the meantime.
        if let Some(component) = self.load_cached(backend, code.clone()).await? {
            return Ok(component);
        }
        let functions = match module.len() < limits::FUNCTION_CACHE_MODULE_BYTES_MIN {
            true => Vec::new(),
            false => self.cached_functions(code.sdk.clone()).await?,
        };
        let wasmtime = (&backend.wasmtime, backend.variant);
        let (turn, memory_bytes) = self.child_memory().await?;
        let compiler = compiler.as_deref();
        let Compiled { code: mut compiled, functions } =
            compile::compile(compiler, wasmtime, module.clone(), &functions, memory_bytes).await?;
        drop(turn);
        compiled.extend(info.to_bytes());
        let (engine, backend) = (self.clone(), backend.clone());
        blocking(move || {
            if let Some(cache) = &engine.inner.cache {
                cache.write(&backend.variant.cache_key(code.digest), &compiled);
                functions.inspect(|functions| cache.write_functions(&code.sdk, functions));
            }
            let machine_code = backend.deserialize(code.digest, &compiled)?;
            engine
                .link(&backend, machine_code, &code)
                .map_err(|refusal| sdk::explained(refusal, &module))
        })
        .await
    }

    async fn code_of(&self, digest: Digest, module: Bytes) -> Result<ModuleCode, ModuleError> {
        let _permit = self.inner.cache_reads.acquire().await.map_err(stopped)?;
        let cache = self.inner.cache.as_ref();
        let dir = cache.map_or_else(std::env::temp_dir, |cache| cache.dir().into());
        blocking(move || ModuleCode::of(digest, module, &dir)).await
    }

    /// Waits until a child process may start, and says how much memory it may take. A container may
    /// be killed as a whole at its limit, so the child has to fail before that.
    async fn child_memory(&self) -> Result<(Option<SemaphorePermit<'_>>, u64), ModuleError> {
        let limit = MemoryLimit::read();
        let turn = match limit.compiles_in_turn() {
            true => Some(self.inner.turn.acquire().await.map_err(stopped)?),
            false => None,
        };
        Ok((turn, limit.compiler_bytes(MemoryLimit::used_bytes())))
    }

    async fn cached_functions(&self, sdk: Arc<str>) -> Result<Vec<u8>, ModuleError> {
        let engine = self.clone();
        let read = move || engine.inner.cache.as_ref().map(|cache| cache.read_functions(&sdk));
        blocking(move || Ok(read().unwrap_or_default())).await
    }

    /// Takes the compiled code from another component, or from the disk.
    async fn load_cached(
        &self,
        backend: &Arc<VariantEngine>,
        code: ModuleCode,
    ) -> Result<Option<Component>, ModuleError> {
        let _permit = self.inner.cache_reads.acquire().await.map_err(stopped)?;
        let engine = self.clone();
        let backend = backend.clone();
        blocking(move || {
            let digest = code.digest;
            let from_disk = || {
                let compiled =
                    engine.inner.cache.as_ref()?.read(&backend.variant.cache_key(digest))?;
                Some(backend.deserialize(digest, &compiled))
            };
            let Some(found) = backend.code_in_use(digest).map(Ok).or_else(from_disk) else {
                return Ok(None);
            };
            let linked = found.and_then(|machine_code| engine.link(&backend, machine_code, &code));
            if let Err(error) = &linked {
                tracing::warn!(%digest, %error, "cannot use a cached module: compiling it again");
            }
            Ok(linked.ok())
        })
        .await
    }

    fn link(
        &self,
        backend: &VariantEngine,
        machine_code: Arc<MachineCode>,
        code: &ModuleCode,
    ) -> Result<Component, ModuleError> {
        let Inner { long_calls, outside, pool_budget, .. } = &*self.inner;
        let linkers = backend.linkers()?;
        let info = code.info(machine_code.info)?;
        let (outside, pool_budget) = (outside.clone(), pool_budget.clone());
        let (long_calls, is_strict) = (long_calls.clone(), self.inner.is_strict.load(Relaxed));
        Component::link(
            (machine_code, code.memory.clone()),
            (info, code.declared),
            linkers,
            long_calls,
            outside,
            pool_budget,
            is_strict,
        )
    }
}
