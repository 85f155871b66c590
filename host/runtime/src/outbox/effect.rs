//! Effects in memory.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::oneshot;

use crate::limiter::{LimitPermit, LimitTicket};
use crate::limits;
use crate::outbox::workflow_lines::LinePlaces;
use stead_common::trace::Trace;
use stead_common::{Address, Code, FailureOrigin, Fence, Status, clock};
use stead_journal::{Commit, EffectId, OutboxRow, StoredCall};
use stead_proto::workflow::v1::StepResult;
use stead_registry::kind::call::KEY;

/// An effect that is to be delivered.
pub(super) struct PendingEffect {
    pub(super) source: Address,
    pub(super) fence: Fence,
    pub(super) id: EffectId,
    pub(super) call: StoredCall,
    /// Tries that failed.
    pub(super) tries: u32,
    /// This process made it, and has not tried it yet.
    pub(super) is_new: bool,
    /// Its result, until a workflow has it.
    pub(super) result: Option<Result<Bytes, Status>>,
    /// That result as the workflow has first been offered it, if it could not take it.
    pub(super) offered: Option<Box<OfferedResult>>,
    /// The command that waits for the first try. If this is dropped, the command goes on.
    pub(super) waiting_command: Option<oneshot::Sender<()>>,
    /// The limit of its target allows this attempt.
    pub(super) permit: Option<Box<LimitPermit>>,
    /// Its workflow may have been cancelled meanwhile.
    pub(super) has_waited: bool,
    /// Its result is from the host, which has left out the call.
    pub(super) is_withdrawn: bool,
    pub(super) was_dead_letter: bool,
    /// Only a call of a workflow has them, until the workflow has responded.
    pub(super) places: Option<Box<LinePlaces>>,
}

pub(super) struct OfferedResult {
    pub(super) payload: Bytes,
    pub(super) is_stored: bool,
}

/// An effect that waits for a limit, or for an earlier call of the same workflow. The store has the rest of it.
pub(super) struct WaitingEffect {
    pub(super) fence: Fence,
    pub(super) bytes: usize,
    pub(super) is_step: bool,
    pub(super) tries: u32,
    pub(super) is_new: bool,
    pub(super) waiting_command: Option<oneshot::Sender<()>>,
    pub(super) ticket: Option<LimitTicket>,
    pub(super) places: Option<Box<LinePlaces>>,
}

/// The effects of one command.
pub(super) struct EffectBatch {
    pub(super) source: Address,
    /// None if they were read from the store.
    pub(super) commit: Option<Commit>,
    pub(super) effects: Vec<PendingEffect>,
}

/// Names an effect that leaves memory.
pub(super) struct EffectRef {
    pub(super) fence: Fence,
    pub(super) id: EffectId,
    pub(super) bytes: usize,
}

impl PendingEffect {
    pub(super) fn new(source: Address, fence: Fence, id: EffectId, call: StoredCall) -> Self {
        let (tries, result, waiting_command, permit, has_waited) = Default::default();
        Self {
            source,
            fence,
            id,
            call,
            tries,
            is_new: true,
            result,
            offered: None,
            waiting_command,
            permit,
            has_waited,
            is_withdrawn: false,
            was_dead_letter: false,
            places: None,
        }
    }

    pub(super) fn read(row: OutboxRow, fence: Fence) -> Self {
        let OutboxRow { source, id, mut call, tries, .. } = row;
        let offered =
            call.result.take().map(|payload| Box::new(OfferedResult { payload, is_stored: true }));
        let result = offered.as_ref().map(|it| outcome(it.payload.clone()));
        Self { tries, is_new: false, result, offered, ..Self::new(source, fence, id, call) }
    }

    pub(super) fn to_ref(&self) -> EffectRef {
        EffectRef { fence: self.fence, id: self.id, bytes: self.call.size() }
    }

    /// Whether no target has seen its idempotency keys.
    pub(super) fn is_untried(&self) -> bool {
        self.is_new && self.tries == 0
    }

    /// Whether this is a compensation that the erasure of its target has dropped.
    pub(super) fn is_erased_compensation(&self, error: &Status) -> bool {
        self.call.is_compensation && error.is_overtaken_by_erasure()
    }

    /// Whether an earlier call for the same workflow must come first.
    pub(super) fn is_behind(&self) -> bool {
        self.places.as_ref().is_some_and(|places| places.is_behind())
    }

    /// Below the turn that asked for the effect, or linked to it if that is some time ago.
    pub(super) fn trace(&self) -> Trace {
        let trace = Trace::named_in(&self.call.metadata);
        let age = clock::unix_ms().saturating_sub(self.call.created_ms);
        match Duration::from_millis(age) < limits::TRACE_CONTINUES_MAX {
            true => trace,
            false => trace.later(),
        }
    }

    /// The idempotency key that the source has chosen.
    pub(super) fn own_key(&self) -> Option<&str> {
        let own = self.call.metadata.iter().find(|(name, _)| name == KEY);
        own.map(|(_, key)| key.as_str())
    }
}

impl WaitingEffect {
    /// False once it is on its way back into memory.
    pub(super) fn is_held(&self) -> bool {
        self.ticket.is_some() || self.places.as_ref().is_some_and(|places| places.is_behind())
    }
}

impl EffectBatch {
    /// Of an effect that was read from the store.
    pub(super) fn of(effect: PendingEffect) -> Self {
        Self { source: effect.source.clone(), commit: None, effects: vec![effect] }
    }

    /// Whether its command is part of another one, and waits for effects.
    pub(super) fn is_nested(&self) -> bool {
        self.effects.iter().any(|effect| effect.waiting_command.is_some() && effect.call.hops > 1)
    }
}

/// As much of a stored result as the log and the metrics need.
fn outcome(payload: Bytes) -> Result<Bytes, Status> {
    let StepResult { code, reply, message, rejected, .. } =
        StepResult::decode(payload).unwrap_or_default();
    match Code::from_u32(code).unwrap_or(Code::Unknown) {
        Code::Ok => Ok(reply),
        code if rejected => Err(Status::new(code, message).with_origin(FailureOrigin::Rejection)),
        code => Err(Status::new(code, message)),
    }
}
