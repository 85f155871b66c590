//! Actions: functions without a state of their own. Any instance of a service's pool serves any
//! call, many at once, in any of the four shapes of a gRPC method, or as an HTTP handler.
//!
//! Not here: where a call that an action makes goes ([`crate::request::Caller`]), and how a stream
//! looks on the wire.

mod caller_link;
mod calls;
mod effects;
mod finish;
mod handler;
mod host_calls;
mod response_head;
mod run;
pub mod stream;
mod user_call;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::entity::{CrashReport, WeakEntities};
use crate::limiter::MethodLimiter;
use crate::limits;
use crate::request::Caller;
use stead_common::telemetry::Metrics;
use stead_common::{InFlight, InFlightPermit, LogThrottle, Status, has_share, random::Seeds};
use stead_registry::{InHand, Registry, Service};

pub use handler::HandlerBody;
pub use response_head::is_kept_from_handlers;
pub use stream::{Input, Messages, Output, Replies};

/// The actions of this node. Cheap to clone.
#[derive(Clone)]
pub struct Actions {
    inner: Arc<Inner>,
}

/// Does not keep the actions alive. By default there are none.
#[derive(Clone, Default)]
pub struct WeakActions(Weak<Inner>);

struct Inner {
    registry: Registry,
    metrics: Metrics,
    /// Set once, at assembly.
    caller: OnceLock<Arc<dyn Caller>>,
    entities: OnceLock<WeakEntities>,
    limiter: OnceLock<Arc<MethodLimiter>>,
    /// The last crash of each service.
    crashes: Mutex<HashMap<Arc<str>, CrashReport>>,
    /// By service.
    crash_warnings: LogThrottle<Arc<str>>,
    seeds: Seeds,
    /// Calls in hand, and effects that were started.
    in_flight: InFlight,
    draining: AtomicBool,
    /// Cancelled when the time for draining is over: ends the calls that still run.
    stop: CancellationToken,
    /// Bounds the effects that no call waits for.
    started_effects: Arc<Semaphore>,
}

impl Actions {
    pub fn new(registry: Registry, metrics: Metrics) -> Self {
        let inner = Inner {
            registry,
            metrics,
            caller: OnceLock::new(),
            entities: OnceLock::new(),
            limiter: OnceLock::new(),
            crashes: Mutex::default(),
            crash_warnings: LogThrottle::default(),
            seeds: Seeds::new(getrandom::u64().unwrap_or_default()),
            in_flight: InFlight::default(),
            draining: AtomicBool::new(false),
            stop: CancellationToken::new(),
            started_effects: Arc::new(Semaphore::new(limits::STARTED_EFFECTS_MAX)),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Sets where the calls of actions go. Until then they are refused; only the first call counts.
    pub fn calls_through(&self, caller: Arc<dyn Caller>) {
        let _ = self.inner.caller.set(caller);
    }

    /// Sets whose outbox takes the effects that fail or take long. Only the first call counts.
    pub fn keeps_effects_in(&self, entities: WeakEntities) {
        let _ = self.inner.entities.set(entities);
    }

    /// Until then, methods with a limit are refused. Only the first call counts.
    pub fn limited_by(&self, limiter: Arc<MethodLimiter>) {
        let _ = self.inner.limiter.set(limiter);
    }

    pub fn downgrade(&self) -> WeakActions {
        WeakActions(Arc::downgrade(&self.inner))
    }

    /// The last crash of a service's instances.
    pub fn crash(&self, service: &str) -> Option<CrashReport> {
        self.inner.crashes.lock().get(service).cloned()
    }

    /// Whether effects run that no call waits for.
    pub(crate) fn has_started_effects(&self) -> bool {
        self.inner.started_effects.available_permits() < limits::STARTED_EFFECTS_MAX
    }

    /// Refuses new calls with UNAVAILABLE, and returns when those that run have ended.
    pub async fn drain(&self) {
        self.inner.draining.store(true, Ordering::SeqCst);
        self.inner.in_flight.emptied().await;
    }

    /// Ends what still runs: with UNKNOWN, or with UNAVAILABLE if its answer streams.
    pub fn stop(&self) {
        self.inner.draining.store(true, Ordering::SeqCst);
        self.inner.stop.cancel();
    }
}

impl WeakActions {
    /// None once the node has stopped.
    pub fn upgrade(&self) -> Option<Actions> {
        self.0.upgrade().map(|inner| Actions { inner })
    }
}

impl Inner {
    /// Counts a call in, if it may come in.
    fn admit(&self, service: &Arc<Service>) -> Result<(InFlightPermit, InHand), Status> {
        let (permit, in_hand) = (self.in_flight.enter(), service.take_in_hand(0));
        if self.draining.load(Ordering::SeqCst) {
            return Err(stopping());
        }
        if !has_share(self.in_flight.count() - 1, in_hand.others().0, limits::ACTION_CALLS_MAX) {
            return Err(Status::resource_exhausted(
                "the node has as many calls of actions in hand as it may; try again later",
            ));
        }
        Ok((permit, in_hand))
    }
}

fn stopping() -> Status {
    Status::unavailable("the node is stopping; a retry on another node, or later, is safe")
}
