//! The way of a command: it is admitted, has its turn, and is answered once everything that it saw
//! is durable. All of this runs on the task of the call, except for a turn that has waited in the mailbox.
//!
//! The modules are the stages after admission, in their order.

mod offer;

mod response;

pub(crate) mod forward;

pub(crate) mod repetition;

use std::sync::Arc;

use bytes::Bytes;

use crate::entity::actor::Task;
use crate::entity::admission::{Admission, AdmissionPermit};
use crate::entity::links::LinkSlot;
use crate::entity::remembered::RememberedAnswers;
use crate::entity::residents::Residents;
use crate::entity::runner::Runner;
use crate::limiter::MethodLimiter;
use crate::request::{CallError, Request, SentBy};
use stead_common::clock::{self, Instant};
use stead_common::{Address, Code, Fence, Status};
use stead_journal::DueTimer;

/// Takes commands and timers to the entities of this node, and their answers back.
pub(crate) struct Commands {
    pub(crate) runner: Arc<Runner>,
    pub(crate) residents: Arc<Residents>,
    pub(crate) admission: Arc<Admission>,
    pub(crate) remembered: RememberedAnswers,
    pub(crate) limiter: Arc<MethodLimiter>,
    pub(crate) links: LinkSlot,
}

/// A command or a timer that may run at this node.
struct Admitted<'a> {
    address: &'a Address,
    /// The entity's shard, and the epoch under which it was served at the admission.
    fence: Fence,
    /// A hand-over of the shard and the node's stop wait for it.
    permit: Arc<AdmissionPermit>,
}

impl Commands {
    pub(super) fn new(runner: Runner, limiter: MethodLimiter) -> Self {
        Self {
            residents: runner.activator.residents.clone(),
            admission: Admission::new(runner.owned_shards.clone(), runner.metrics.clone()),
            remembered: RememberedAnswers::new(&runner.journal),
            limiter: Arc::new(limiter),
            links: LinkSlot::default(),
            runner: Arc::new(runner),
        }
    }

    /// Runs a command on the entity that its payload names.
    pub(crate) async fn call(&self, request: &Request) -> Result<Bytes, CallError> {
        match request.address() {
            Ok(address) => self.deliver(request, &address).await,
            Err(status) => self.counted(request, clock::now(), Err(status.into())),
        }
    }

    /// Runs a command on the entity at `address`.
    pub(crate) async fn deliver(
        &self,
        request: &Request,
        address: &Address,
    ) -> Result<Bytes, CallError> {
        let started = clock::now();
        let result = if RememberedAnswers::concerns(request) {
            let revision = self.runner.registry.generation();
            match self.remembered.find(&request.method, &request.payload, revision) {
                Some(answer) => Ok(answer.reply.clone()),
                None => Box::pin(self.run_and_remember(request, address, revision)).await,
            }
        } else {
            self.run(request, address).await
        };
        self.counted(request, started, result)
    }

    async fn run(&self, request: &Request, address: &Address) -> Result<Bytes, CallError> {
        let admitted = self.admit(request, address)?;
        let pending = self.take_turn(Task::Command(request), &admitted, request.deadline).await?;
        self.respond(pending, request, admitted).await
    }

    /// Fires a timer of an entity whose shard is held here. Returns when its command is durable. A forward is
    /// one of its effects then.
    pub(crate) async fn fire(&self, due: &DueTimer, deadline: Instant) -> Result<(), CallError> {
        let mut permit = self.admission.admit(None, 0, &SentBy::Function)?;
        let fence = permit.enter(self.runner.owned_shards.shard_of(&due.address))?;
        let admitted = Admitted { address: &due.address, fence, permit: Arc::new(permit) };
        let pending = self.take_turn(Task::Timer(due), &admitted, deadline).await?;
        self.finish_timer(pending, &due.address, deadline).await
    }

    fn admit<'a>(
        &self,
        request: &Request,
        address: &'a Address,
    ) -> Result<Admitted<'a>, CallError> {
        let bytes = request.payload.len();
        let mut permit = self.admission.admit(Some(&request.service), bytes, &request.sent_by)?;
        let owned_shards = &self.runner.owned_shards;
        let fence = permit.enter(owned_shards.shard_of(address))?;
        if request.consistency.is_leased() && !owned_shards.lease_holds() {
            return Err(lease_ended().into());
        }
        Ok(Admitted { address, fence, permit: Arc::new(permit) })
    }

    async fn run_and_remember(
        &self,
        request: &Request,
        address: &Address,
        revision: u64,
    ) -> Result<Bytes, CallError> {
        let seen = self.remembered.look(address, revision);
        // Headers count even if this caller is a function, which gets none.
        let added = request.answer_metadata.clone().unwrap_or_default();
        let request = Request { answer_metadata: Some(added.clone()), ..request.clone() };
        let reply = self.run(&request, address).await?;
        if let Some(seen) = seen
            && added.get() == Default::default()
        {
            self.remembered.remember(&request.method, &request.payload, seen, &reply);
        }
        Ok(reply)
    }

    /// Counts a command that was answered: one that is routed again is counted where it is
    /// answered.
    pub(crate) fn counted(
        &self,
        request: &Request,
        started: Instant,
        result: Result<Bytes, CallError>,
    ) -> Result<Bytes, CallError> {
        let code = match &result {
            Ok(_) => Code::Ok,
            Err(CallError::Status(status)) if status.is_wait() => return result,
            Err(CallError::Status(status)) => status.code,
            Err(CallError::NotHere) => return result,
        };
        let counters = request.method.metrics_of(&request.service.name, &self.runner.metrics);
        counters.answered(code, clock::now() - started);
        result
    }

    /// Whether effects and timers of a shard may be acted upon here.
    pub(crate) fn serves(&self, fence: Fence) -> bool {
        self.runner.owned_shards.served(fence.shard) == Some(fence.epoch)
            && !self.admission.is_draining()
    }
}

fn lease_ended() -> Status {
    Status::unavailable(
        "this node has lost touch with the store, so it does not know whether it still owns the entity; a \
         retry is safe",
    )
}
