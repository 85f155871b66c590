//! The right to run an entity's turns, while the host or an atomic command has it.

use std::sync::Arc;

use tokio::sync::oneshot;

use crate::entity::actor::{
    Actor, Envelope, HeldChange, Phase, QueuedTask, TurnGuard, mailbox_is_full,
};
use crate::entity::admission::AdmissionPermit;
use crate::entity::answer::TurnResult;
use crate::entity::change::AtomicTurn;
use crate::limits;
use stead_common::test_hooks::{self, Safeguard};
use stead_common::trace::Span;
use stead_common::{Status, clock};
use stead_journal::Commit;

/// The right goes back when this is dropped.
pub(crate) struct LentGuard {
    pub(crate) guard: TurnGuard,
    /// The instance has applied what is not stored, so it does not go back.
    pub(crate) is_ahead: bool,
    give_back: Box<dyn Fn(TurnGuard) + Send>,
}

/// An actor responds with this when an atomic command asks for its lock.
pub(crate) enum LockOffer {
    Taken(TurnGuard),
    Queued {
        /// The entity was cold. The caller has the mailbox worked through.
        idle: Option<TurnGuard>,
        lock: oneshot::Receiver<LentGuard>,
        /// Says why no lock comes. The request is withdrawn when this is dropped.
        failure: oneshot::Receiver<TurnResult>,
    },
    /// Look the actor up again.
    Gone,
}

impl Actor {
    pub(crate) fn lock(
        self: &Arc<Self>,
        permit: &Arc<AdmissionPermit>,
    ) -> Result<LockOffer, Status> {
        let mut inner = self.inner.lock();
        let failures = match &inner.phase {
            Phase::Gone => return Ok(LockOffer::Gone),
            _ if inner.queue.len() >= limits::MAILBOX_COMMANDS_MAX => return Err(mailbox_is_full()),
            Phase::Cold { retry_at: Some((at, status)), .. } if clock::now() < *at => {
                return Err(status.clone());
            }
            Phase::Cold { failures, .. } | Phase::Busy { failures } => *failures,
            Phase::Ready(_) => 0,
        };
        let idle = match std::mem::replace(&mut inner.phase, Phase::Busy { failures }) {
            Phase::Ready(live) => return Ok(LockOffer::Taken(TurnGuard::new(self, Some(live)))),
            Phase::Cold { .. } => Some(TurnGuard::new(self, None)),
            Phase::Busy { .. } | Phase::Gone => None,
        };
        let ((taker, lock), (result, failure)) = (oneshot::channel(), oneshot::channel());
        let (task, wait) = (QueuedTask::Lock(taker), Span::default());
        inner.queue.push_back(Envelope { task, _permit: permit.clone(), wait, result });
        inner.unwanted = None;
        Ok(LockOffer::Queued { idle, lock, failure })
    }

    /// Returns once an atomic command waits for the entity. Only the holder of the right may ask.
    pub(crate) async fn wanted(&self) {
        let (unwanted, wanted) = oneshot::channel();
        {
            let mut inner = self.inner.lock();
            let waits =
                |it: &Envelope| matches!(&it.task, QueuedTask::Lock(taker) if !taker.is_closed());
            if inner.queue.iter().any(waits) {
                return;
            }
            inner.unwanted = Some(unwanted);
        }
        let _ = wanted.await;
    }
}

impl TurnGuard {
    /// Moves the right out, and leaves one that has ended.
    pub(crate) fn take(&mut self) -> Self {
        let mut ended = Self::new(&self.actor, None);
        ended.is_finished = true;
        std::mem::replace(self, ended)
    }
}

impl LentGuard {
    pub(crate) fn new(guard: TurnGuard, give_back: impl Fn(TurnGuard) + Send + 'static) -> Self {
        Self { guard, is_ahead: false, give_back: Box::new(give_back) }
    }

    pub(crate) fn last_write(&self) -> Option<Commit> {
        self.guard.last_write()
    }

    pub(crate) fn note_write(&self, commit: &Commit) {
        self.guard.note_write(commit);
    }

    /// The write of the last turn, if that has used `together`.
    pub(crate) fn take_atomic(&mut self) -> Option<(HeldChange, Box<AtomicTurn>)> {
        let atomic = self.guard.held.as_mut()?.change.atomic.take()?;
        let held = self.guard.held.take()?;
        let write = &held.change.write;
        self.is_ahead =
            !(write.events.is_empty() && write.tasks.is_empty() && write.timers.is_empty());
        Some((*held, atomic))
    }
}

impl Drop for LentGuard {
    fn drop(&mut self) {
        let mut guard = self.guard.take();
        // After a panic, the guard's own drop cleans up.
        if guard.is_finished || std::thread::panicking() {
            return;
        }
        if self.is_ahead && !test_hooks::lacks(Safeguard::Undo) {
            guard.live = None;
        }
        guard.release();
        guard.rest_without_room().into_iter().for_each(&self.give_back);
    }
}
