//! Which commands come in, and how many are in hand.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use crate::limits;
use crate::request::{CallError, SentBy};
use stead_common::telemetry::Metrics;
use stead_common::{Fence, InFlight, InFlightPermit, Shard, Status, has_share};
use stead_journal::OwnedShards;
use stead_registry::{InHand, Service};

pub(crate) struct Admission {
    owned_shards: OwnedShards,
    in_flight: InFlight,
    bytes: AtomicUsize,
    draining: AtomicBool,
    metrics: Metrics,
}

/// Counts a command until it is dropped.
pub(crate) struct AdmissionPermit {
    admission: Arc<Admission>,
    /// None for a timer.
    in_hand: Option<InHand>,
    bytes: usize,
    /// The shard that the command has entered.
    shard: Option<Shard>,
    _in_flight: InFlightPermit,
}

impl Admission {
    pub(crate) fn new(owned_shards: OwnedShards, metrics: Metrics) -> Arc<Self> {
        let (bytes, draining) = (AtomicUsize::new(0), AtomicBool::new(false));
        let in_flight = InFlight::default();
        Arc::new(Self { owned_shards, in_flight, bytes, draining, metrics })
    }

    /// UNAVAILABLE while the node drains, RESOURCE_EXHAUSTED if too many commands are in hand.
    pub(crate) fn admit(
        self: &Arc<Self>,
        service: Option<&Arc<Service>>,
        bytes: usize,
        sent_by: &SentBy,
    ) -> Result<AdmissionPermit, Status> {
        let permit = self.count(service, bytes);
        // A command of a function is part of one that was admitted before.
        if *sent_by == SentBy::Client && self.is_draining() {
            return Err(Status::unavailable("the node is stopping; a retry is safe"));
        }
        let (of_service, bytes_of_service) = permit.in_hand.as_ref().map_or((0, 0), InHand::others);
        let has_room =
            has_share(self.in_flight.count() - 1, of_service, limits::COMMANDS_IN_FLIGHT_MAX)
                && has_share(
                    self.bytes.load(Ordering::Relaxed) - bytes,
                    bytes_of_service,
                    limits::COMMAND_BYTES_IN_FLIGHT_MAX,
                );
        if !has_room {
            return Err(Status::resource_exhausted(
                "the node has as many commands in hand as it may; try again later",
            ));
        }
        Ok(permit)
    }

    /// Counts what was admitted before.
    pub(crate) fn count(
        self: &Arc<Self>,
        service: Option<&Arc<Service>>,
        bytes: usize,
    ) -> AdmissionPermit {
        let in_flight = self.in_flight.enter();
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.metrics.commands_in_flight.inc();
        let in_hand = service.map(|service| service.take_in_hand(bytes));
        let admission = self.clone();
        AdmissionPermit { admission, in_hand, bytes, shard: None, _in_flight: in_flight }
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst)
    }

    /// Refuses commands of clients from now on.
    pub(crate) fn start_draining(&self) {
        self.draining.store(true, Ordering::SeqCst);
    }

    /// Returns when no command is in hand.
    pub(crate) async fn emptied(&self) {
        self.in_flight.emptied().await;
    }
}

impl AdmissionPermit {
    /// Enters the shard until the permit is dropped.
    pub(crate) fn enter(&mut self, shard: Shard) -> Result<Fence, CallError> {
        let entered = self.admission.owned_shards.enter(shard);
        let epoch = entered.map_err(|_| CallError::NotHere)?;
        self.shard = Some(shard);
        Ok(Fence { shard, epoch })
    }
}

impl Drop for AdmissionPermit {
    fn drop(&mut self) {
        if let Some(shard) = self.shard {
            self.admission.owned_shards.leave(shard);
        }
        self.admission.bytes.fetch_sub(self.bytes, Ordering::Relaxed);
        self.admission.metrics.commands_in_flight.dec();
    }
}
