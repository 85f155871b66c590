//! Instances of a service of actions or views. Any of them can serve any call, so the pool keeps
//! some idle ones, and limits how many run at once and how much memory they take.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use wasmtime::Store;

use crate::component::Component;
use crate::contract::{AnswerMetadata, InstanceLimits};
use crate::failure::Failure;
use crate::limits;
use crate::memory::MemoryLimiter;
use crate::pool_budget::{PoolAccount, PoolShare};
use crate::store::{self, StoreData};
use stead_common::clock::Instant;

pub trait Pooled: Send + Sized + 'static {
    fn start(
        component: &Component,
        service: &str,
        limits: InstanceLimits,
    ) -> impl Future<Output = Result<Self, Failure>> + Send;
}

/// An instance with the exports `G`. It runs one call at a time. One that returned a [`Failure`], or
/// whose call was dropped before its end, must not be used again.
pub struct PooledInstance<G> {
    pub(crate) store: Store<StoreData>,
    pub(crate) guest: G,
    /// From the begin of a call until it has ended well.
    pub(crate) spent: bool,
}

impl<G> PooledInstance<G> {
    /// Whether it may serve another call.
    pub(crate) fn is_reusable(&self) -> bool {
        let memory = &self.store.data().memory;
        !self.spent && memory.host_bytes() <= limits::IDLE_INSTANCE_BYTES_MAX
    }

    /// Returns the headers and trailers that the last call added. If the call streamed, only those since its last message.
    pub fn take_answer_metadata(&mut self) -> Option<Box<AnswerMetadata>> {
        self.store.data_mut().answer_metadata.take()
    }

    /// Returns the text that the last call printed. The next call discards it.
    pub fn take_output(&mut self) -> Option<String> {
        self.store.data_mut().take_output()
    }
}

/// Cheap to clone.
pub struct Pool<I> {
    inner: Arc<Inner<I>>,
}

struct Inner<I> {
    component: Component,
    account: Arc<PoolAccount>,
    /// What the instance that was started last took: the next one will be about as large.
    start_bytes: AtomicUsize,
    limits: InstanceLimits,
    /// The one that ran last is at the end, and is taken first: its memory is warm.
    idle: Mutex<Vec<I>>,
    idle_max: usize,
    /// How many instances were too large to be kept.
    outgrown: AtomicUsize,
    at_once: Arc<Semaphore>,
    at_once_max: usize,
}

/// Why there is no instance.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PoolError {
    #[error("{max} calls of the service already run on this node")]
    Full { max: usize },
    #[error("{0}")]
    Failed(#[from] Failure),
}

/// The right to run an instance of a pool.
pub struct PoolPermit<I> {
    pool: Arc<Inner<I>>,
    _permit: OwnedSemaphorePermit,
}

impl<I> Clone for Pool<I> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

impl<G> Pool<PooledInstance<G>>
where
    PooledInstance<G>: Pooled,
{
    /// With the host's limits: [`limits::INSTANCES_IDLE_MAX`] and
    /// [`limits::INSTANCES_AT_ONCE_MAX`].
    pub fn new(component: Component, service: Arc<str>, limits: InstanceLimits) -> Self {
        let (idle, at_once) = (limits::INSTANCES_IDLE_MAX, limits::INSTANCES_AT_ONCE_MAX);
        Self::bounded(component, service, limits, idle, at_once)
    }

    pub fn bounded(
        component: Component,
        service: Arc<str>,
        limits: InstanceLimits,
        idle_max: usize,
        at_once_max: usize,
    ) -> Self {
        let inner = Inner {
            account: PoolAccount::new(component.pool_budget().clone(), service),
            start_bytes: AtomicUsize::new(component.footprint_bytes()),
            component,
            limits,
            idle: Mutex::default(),
            idle_max,
            outgrown: AtomicUsize::new(0),
            at_once: Arc::new(Semaphore::new(at_once_max)),
            at_once_max,
        };
        Self { inner: Arc::new(inner) }
    }

    /// An idle instance, or a fresh one. If too many run, or they take too much memory, waits until
    /// one of them ends or the deadline has passed. After the call, [`PoolPermit::keep`] gives the
    /// instance back.
    pub async fn take(
        &self,
        deadline: Instant,
    ) -> Result<(PooledInstance<G>, PoolPermit<PooledInstance<G>>), PoolError> {
        let inner = &self.inner;
        let permit = match inner.at_once.clone().try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => self.wait(deadline).await?,
        };
        let idle = inner.idle.lock().pop();
        let instance = match idle {
            Some(instance) => instance,
            None => Box::pin(self.find_room(deadline)).await?,
        };
        Ok((instance, PoolPermit { pool: inner.clone(), _permit: permit }))
    }

    /// A fresh instance as soon as the budget has room, or one that becomes idle before.
    async fn find_room(&self, deadline: Instant) -> Result<PooledInstance<G>, Failure> {
        let Inner { account, start_bytes, idle, .. } = &*self.inner;
        loop {
            let idle = idle.lock().pop();
            let instance = match idle {
                Some(instance) => instance,
                None => match account.share(start_bytes.load(Relaxed)) {
                    Some(share) => self.start(share).await?,
                    None => {
                        let freed = tokio::time::timeout_at(deadline, account.freed.notified());
                        freed.await.map_err(|_| account.no_room())?;
                        continue;
                    }
                },
            };
            // There may be room for the next call too.
            account.freed.notify_one();
            return Ok(instance);
        }
    }

    /// A fresh instance in the place of one that was taken, with its part of the budget.
    pub async fn replace(&self, mut old: PooledInstance<G>) -> Result<PooledInstance<G>, Failure> {
        let share = old.store.data_mut().memory.take_share();
        drop(old);
        self.start(share.ok_or_else(|| self.inner.account.no_room())?).await
    }

    async fn start(&self, share: PoolShare) -> Result<PooledInstance<G>, Failure> {
        let Inner { component, account, start_bytes, limits, .. } = &*self.inner;
        let mut instance = PooledInstance::start(component, &account.service, *limits).await?;
        let memory = &mut instance.store.data_mut().memory;
        memory.kept_bytes += store::HANDLES_BYTES;
        memory.count_in(share);
        start_bytes.store(memory.total_bytes(), Relaxed);
        Ok(instance)
    }

    async fn wait(&self, deadline: Instant) -> Result<OwnedSemaphorePermit, PoolError> {
        let waiting = self.inner.at_once.clone().acquire_owned();
        match tokio::time::timeout_at(deadline, waiting).await {
            Ok(Ok(permit)) => Ok(permit),
            // The semaphore is never closed.
            Ok(Err(_)) | Err(_) => Err(PoolError::Full { max: self.inner.at_once_max }),
        }
    }

    pub(crate) fn service(&self) -> &str {
        &self.inner.account.service
    }

    /// About how many calls can run at once, if other services take little memory.
    pub fn capacity(&self) -> usize {
        let Inner { account, start_bytes, at_once_max, .. } = &*self.inner;
        (account.budget.of_one_service() / start_bytes.load(Relaxed).max(1)).min(*at_once_max)
    }

    /// Whether memory is short, and so many calls with so much data take more than the pool keeps in reserve.
    pub fn is_crowded_by(&self, calls: usize, data_bytes: usize) -> bool {
        let Inner { account, start_bytes, .. } = &*self.inner;
        let reserve = account.budget.of_one_service() / limits::POOL_RESERVE_PART;
        calls * start_bytes.load(Relaxed) + data_bytes > reserve && !account.has_room(reserve)
    }

    /// How many instances wait for a call.
    pub fn idle(&self) -> usize {
        self.inner.idle.lock().len()
    }
}

impl<G> PoolPermit<PooledInstance<G>> {
    /// Keeps the instance for another call, unless it failed, has grown too large, the pool has
    /// enough idle ones, or memory is short.
    pub fn keep(self, instance: PooledInstance<G>) {
        if !instance.is_reusable() {
            return;
        }
        let memory = &instance.store.data().memory;
        if memory.bytes > limits::IDLE_INSTANCE_BYTES_MAX && !self.may_keep_large(memory) {
            return;
        }
        let mut idle = self.pool.idle.lock();
        let account = &self.pool.account;
        if idle.len() < self.pool.idle_max
            && (idle.is_empty() || account.budget.has_room_for_idle())
        {
            idle.push(instance);
            account.freed.notify_one();
        }
    }

    /// A first call may load much, as Python's late imports do, and a new instance would do that again. But the growth may
    /// also be a leak, so the next call must have room for as much.
    #[cold]
    fn may_keep_large(&self, memory: &MemoryLimiter) -> bool {
        let Inner { account, start_bytes, idle, outgrown, .. } = &*self.pool;
        let grown = memory.total_bytes().saturating_sub(start_bytes.load(Relaxed));
        let idle_bytes: usize = idle.lock().iter().map(|it| it.store.data().memory.bytes).sum();
        let raise = if memory.bytes + grown > memory.bytes_max {
            "the function's memory limit"
        } else if !account.budget.has_room_for_idle() {
            "hot.memory"
        } else {
            return idle_bytes + memory.bytes <= limits::IDLE_POOL_BYTES_MAX;
        };
        if outgrown.fetch_add(1, Relaxed) + 1 == limits::OUTGROWN_INSTANCES_TOLD_AT {
            tracing::warn!(
                service = &*account.service,
                mib = memory.bytes / limits::MIB,
                raise,
                "instances grow too large to be used again, so calls start new ones; import and load at the top of the module, or raise the limit"
            );
        }
        false
    }
}
