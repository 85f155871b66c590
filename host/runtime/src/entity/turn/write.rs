//! Makes one write of a decision: events, snapshot, receipt, effects, timers and tasks.

use crate::entity::change::{AtomicTurn, EntityChange};
use crate::entity::turn::Turn;
use crate::entity::{life, receipts};
use crate::request::SentBy;
use crate::timers::due_timer;
use stead_common::CallChain;
use stead_common::trace::context_to_bytes;
use stead_journal::{EntityWrite, NewEffect, StoredCall, TimerUpdate};
use stead_registry::kind::{self, Decision, ending};

impl Turn<'_> {
    pub(super) fn change(
        &mut self,
        mut decision: Decision,
        atomic: Option<Box<AtomicTurn>>,
    ) -> Box<EntityChange> {
        let (snapshot, snapshot_crash) = self.due_snapshot(&decision);
        self.complete_timers(&mut decision);
        let mut synchronous = Vec::new();
        let mut effects = Vec::with_capacity(decision.effects.len());
        for planned in decision.effects {
            let effect = self.effect(planned.call);
            if planned.synchronous {
                synchronous.push(effect.id);
            }
            effects.push(effect);
        }
        let receipt = self.key().map(|key| {
            receipts::issue(self.request, key, &decision.answer, atomic.is_some(), self.now_ms)
        });
        let mut write = EntityWrite {
            events: decision.events,
            snapshot,
            receipt,
            effects,
            result_of: self.request.sent_by.result_of(),
            timers: decision.timers,
            ..EntityWrite::new(self.address.clone(), self.fence, self.seq, self.now_ms)
        };
        let erases = decision.orders.erases;
        let lifetime = &self.service.lifetime;
        if erases {
            ending::complete_erasure(&mut write);
            ending::name_eraser(&mut write, &self.request.request_id, &self.request.chain);
        } else if decision.deletes {
            let purge_after = life::purge_after(Some(lifetime), self.purge_after);
            ending::complete_deletion(&mut write, purge_after);
        } else {
            self.life.add_tasks(&mut write, lifetime, decision.orders, decision.forget_before);
        }
        let answer = decision.answer;
        Box::new(EntityChange {
            write,
            answer,
            synchronous,
            snapshot_crash,
            erases,
            atomic,
            dispatch: None,
        })
    }

    /// Gives a call its id, and says where it comes from.
    fn effect(&self, mut call: StoredCall) -> NewEffect {
        self.trace.name_in(&mut call.metadata);
        kind::complete_key(self.service.kind, &mut call, self.life.began);
        let path = &self.request.method.path;
        // A step begins a new chain, so that a workflow can trade steps for signals for as long as it likes.
        let is_step = call.result_to.is_some();
        let chain = if is_step {
            CallChain::default().through(path)
        } else {
            self.request.chain.through(path)
        };
        let call = StoredCall {
            hops: chain.hops(),
            through: chain.names().iter().map(|name| name.to_string()).collect(),
            request_id: self.request.request_id.to_string(),
            created_ms: self.now_ms,
            ..call
        };
        NewEffect { id: self.ids.effect_id(), call }
    }

    /// Gives new timers their tokens. The timer that fired is cancelled or set again, unless the handler has changed it
    /// or deleted the entity.
    fn complete_timers(&self, decision: &mut Decision) {
        for update in &mut decision.timers {
            if let Some(timer) = &mut update.set {
                timer.token.mark(self.ids.random());
                timer.trace = self.trace.context().as_ref().map(context_to_bytes);
            }
        }
        if let SentBy::Timer(row) = &self.request.sent_by
            && !decision.deletes
            && decision.timers.iter().all(|update| update.name != row.name)
        {
            decision.timers.extend(self.fired_timer());
        }
    }

    /// What becomes of the timer whose command this is.
    pub(super) fn fired_timer(&self) -> Option<TimerUpdate> {
        due_timer::after_firing(self.request, self.now_ms, self.ids)
    }
}
