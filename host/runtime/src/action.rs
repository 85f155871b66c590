//! Actions: functions without a state of their own. Any instance of a service's pool serves any
//! call, many at once, in any of the four shapes of a gRPC method, or as an HTTP handler.
//!
//! Not here: where a call that an action makes goes ([`crate::request::Caller`]), and how a stream
//! looks on the wire.

mod address_share;
mod caller_link;
mod calls;
mod effects;
mod finish;
mod hand_over;
mod handler;
mod host_calls;
mod response_head;
mod run;
pub mod stream;
mod unstarted;
mod user_call;

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::action::address_share::AddressShares;
use crate::entity::links::LinkSlot;
use crate::entity::{CrashReport, Entities, WeakEntities};
use crate::limiter::MethodLimiter;
use crate::limits;
use stead_common::telemetry::Metrics;
use stead_common::{InFlight, InFlightPermit, LogThrottle, Status, has_share, random::Seeds};
use stead_registry::{InHand, Registry, Service};

pub(crate) use effects::name_unstarted;
pub use hand_over::HandOver;
pub use handler::{HandlerBody, HandlerVisit, IdlePreflight};
pub use response_head::{is_kept_from_handlers, is_named_in};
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
    links: LinkSlot,
    /// Their outbox takes the effects that fail or take long.
    entities: WeakEntities,
    limiter: Arc<MethodLimiter>,
    /// The last crash of each service.
    crashes: Mutex<HashMap<Arc<str>, CrashReport>>,
    /// By service.
    crash_warnings: LogThrottle<Arc<str>>,
    seeds: Seeds,
    address_shares: AddressShares,
    /// Calls in hand, and effects that were started.
    in_flight: InFlight,
    draining: AtomicBool,
    /// Cancelled when the time for draining is over: ends the calls that still run.
    stop: CancellationToken,
    /// Bounds the effects that no call waits for.
    started_effects: Arc<Semaphore>,
}

impl Actions {
    /// The actions share the links and the limiter of the node's entities.
    pub(crate) fn new(entities: &Entities) -> Self {
        let commands = &entities.inner.commands;
        let inner = Inner {
            registry: commands.runner.registry.clone(),
            metrics: commands.runner.metrics.clone(),
            links: commands.links.clone(),
            entities: entities.downgrade(),
            limiter: commands.limiter.clone(),
            crashes: Mutex::default(),
            crash_warnings: LogThrottle::default(),
            seeds: Seeds::new(getrandom::u64().unwrap_or_default()),
            address_shares: AddressShares::default(),
            in_flight: InFlight::default(),
            draining: AtomicBool::new(false),
            stop: CancellationToken::new(),
            started_effects: Arc::new(Semaphore::new(limits::STARTED_EFFECTS_MAX)),
        };
        Self { inner: Arc::new(inner) }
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
