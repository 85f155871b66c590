//! The calls of this node that wait for one limit or run under it, with a queue for each value of its field.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, oneshot};

use crate::limiter::record::{LimitDecision, LimitDemand};
use crate::limits::{
    LIMIT_CALLERS_BYTES_MAX, LIMIT_CALLERS_MAX, LIMIT_CALLERS_PER_VALUE_MAX,
    LIMIT_EFFECTS_AT_ONCE_MAX, LIMIT_FORWARDS_MAX,
};
use stead_common::{Status, clock};
use stead_journal::EffectId;
use stead_registry::LimitKey;

const NEVER: u64 = u64::MAX;

pub(super) struct LimitGate {
    pub(super) queues: Mutex<LimitQueues>,
    pub(super) changed: Notify,
    pub(super) caller_bytes: Semaphore,
    pub(super) forwards: Semaphore,
}

#[derive(Default)]
pub(super) struct LimitQueues {
    by_key: BTreeMap<LimitKey, ValueQueue>,
    /// When each queue needs the store.
    looks: BTreeSet<(u64, LimitKey)>,
    /// Queues whose effects may begin, as far as this node knows. Leases and callers do not wait behind them.
    ready: VecDeque<LimitKey>,
    /// The store is being asked about this queue.
    asking: Option<LimitKey>,
    callers_seen: u64,
    running_effects: u64,
    pub(super) running: u64,
    pub(super) callers: usize,
    pub(super) effects: usize,
    pub(super) is_store_away: bool,
}

#[derive(Default)]
struct ValueQueue {
    callers: BTreeMap<u64, QueuedCaller>,
    /// With the times of their commands.
    effects: BTreeMap<EffectId, u64>,
    running: u64,
    /// Calls whose end the store does not know yet.
    ended: u64,
    /// The bookings of the running calls, and of the ended ones.
    booked: u64,
    booked_ended: u64,
    free_ms: u64,
    look_ms: Option<u64>,
    is_ready: bool,
    /// Callers and effects take turns, so that neither starves.
    prefers_effect: bool,
}

struct QueuedCaller {
    booking: u64,
    since_ms: u64,
    until_ms: u64,
    answer: oneshot::Sender<CallerTurn>,
}

/// The error is the time before which the rates allow no call.
pub(super) type CallerTurn = Result<LimitPermit, u64>;

/// To be told once the queues are unlocked, because a permit that nobody takes locks them.
pub(super) enum GrantedTurn {
    Caller(oneshot::Sender<CallerTurn>, CallerTurn),
    Effect(EffectId, LimitPermit),
}

/// The right to make one call, or those of one atomic command. They have ended when this is dropped.
pub struct LimitPermit {
    gate: Arc<LimitGate>,
    key: LimitKey,
    is_of_effect: bool,
    booking: u64,
    has_begun: AtomicBool,
}

/// A place in a queue, until it is dropped.
pub struct LimitTicket {
    gate: Arc<LimitGate>,
    key: LimitKey,
    holder: TicketHolder,
}

enum TicketHolder {
    Caller(u64),
    Effect(EffectId),
}

impl LimitGate {
    pub(super) fn new() -> Self {
        Self {
            queues: Mutex::default(),
            changed: Notify::new(),
            caller_bytes: Semaphore::new(LIMIT_CALLERS_BYTES_MAX),
            forwards: Semaphore::new(LIMIT_FORWARDS_MAX),
        }
    }

    pub(super) fn add_effect(
        self: &Arc<Self>,
        key: LimitKey,
        id: EffectId,
        since_ms: u64,
    ) -> LimitTicket {
        let queues = &mut *self.queues.lock();
        let queue = queues.by_key.entry(key).or_default();
        queues.effects += usize::from(queue.effects.insert(id, since_ms).is_none());
        let free_ms = queue.free_ms;
        queues.look_by(key, free_ms);
        self.changed.notify_one();
        LimitTicket { gate: self.clone(), key, holder: TicketHolder::Effect(id) }
    }

    /// Fails as a [`CallerTurn`] does. The receiver fails if a deploy has changed the limit.
    pub(super) fn add_caller(
        self: &Arc<Self>,
        key: LimitKey,
        booking: u64,
        until_ms: u64,
    ) -> Result<(LimitTicket, oneshot::Receiver<CallerTurn>), u64> {
        let queues = &mut *self.queues.lock();
        let (callers, free_ms) =
            queues.by_key.get(&key).map_or((0, 0), |it| (it.callers.len(), it.free_ms));
        if free_ms > until_ms
            || callers >= LIMIT_CALLERS_PER_VALUE_MAX
            || queues.callers >= LIMIT_CALLERS_MAX
        {
            return Err(free_ms);
        }
        let (answer, turn) = oneshot::channel();
        queues.callers += 1;
        queues.callers_seen += 1;
        let caller = QueuedCaller { booking, since_ms: clock::unix_ms(), until_ms, answer };
        queues.by_key.entry(key).or_default().callers.insert(queues.callers_seen, caller);
        queues.look_by(key, free_ms);
        self.changed.notify_one();
        let holder = TicketHolder::Caller(queues.callers_seen);
        Ok((LimitTicket { gate: self.clone(), key, holder }, turn))
    }

    /// Ends what [`LimitQueues::ask`] began, once the store has the decision.
    pub(super) fn decided(
        self: &Arc<Self>,
        key: LimitKey,
        demand: LimitDemand,
        decision: LimitDecision,
    ) -> Vec<GrantedTurn> {
        let LimitDecision { granted, free_ms, fits_ms, mut look_ms } = decision;
        let booking = demand.booking;
        let permit = |is_of_effect| LimitPermit {
            gate: self.clone(),
            key,
            is_of_effect,
            booking,
            has_begun: false.into(),
        };
        let queues = &mut *self.queues.lock();
        (queues.asking, queues.is_store_away) = (None, false);
        let queue = queues.by_key.entry(key).or_default();
        (queue.ended, queue.free_ms) = (queue.ended - demand.ended, free_ms);
        queue.booked_ended -= demand.booked_ended;
        let mut turns = Vec::new();
        for _ in 0..granted {
            let suits_caller = queue.first_booking() == Some(booking);
            if booking == 0
                && (queue.prefers_effect || !suits_caller)
                && queues.running_effects < LIMIT_EFFECTS_AT_ONCE_MAX
                && let Some((id, _)) = queue.effects.pop_first()
            {
                queues.effects -= 1;
                queues.running_effects += 1;
                queue.prefers_effect = false;
                turns.push(GrantedTurn::Effect(id, permit(true)));
            } else if suits_caller && let Some((_, caller)) = queue.callers.pop_first() {
                queues.callers -= 1;
                queue.prefers_effect = true;
                turns.push(GrantedTurn::Caller(caller.answer, Ok(permit(false))));
            } else {
                // Its caller has gone, so the store gets the permit back.
                (look_ms, queue.free_ms) = (0, 0);
            }
        }
        queue.running += turns.len() as u64;
        queues.running += turns.len() as u64;
        queue.booked += turns.len() as u64 * booking;
        let has_given_back = (turns.len() as u64) < granted;
        let turn_ms =
            |caller: &QueuedCaller| if caller.booking == booking { fits_ms } else { free_ms };
        let is_late = |_: &u64, caller: &mut QueuedCaller| {
            !has_given_back && caller.until_ms < turn_ms(caller)
        };
        for (_, caller) in queue.callers.extract_if(.., is_late) {
            queues.callers -= 1;
            // Those behind it may need less.
            if caller.booking > 0 {
                look_ms = 0;
            }
            let turn = Err(turn_ms(&caller));
            turns.push(GrantedTurn::Caller(caller.answer, turn));
        }
        // The limit may have room for those that were not asked for.
        if granted == demand.wanted && !queue.callers.is_empty() {
            look_ms = 0;
        }
        if granted == demand.wanted && !queue.effects.is_empty() {
            queues.make_ready(key);
        }
        queues.look_by(key, look_ms);
        queues.forget_if_idle(key);
        turns
    }
}

impl LimitQueues {
    /// Has the store asked at this time at the latest. Queues that are due take turns.
    fn look_by(&mut self, key: LimitKey, at_ms: u64) {
        let Some(queue) = self.by_key.get_mut(&key) else { return };
        let at_ms = at_ms.max(clock::unix_ms());
        if at_ms < queue.look_ms.unwrap_or(NEVER) {
            if let Some(later) = queue.look_ms.replace(at_ms) {
                self.looks.remove(&(later, key));
            }
            self.looks.insert((at_ms, key));
        }
    }

    fn make_ready(&mut self, key: LimitKey) {
        if self.by_key.get_mut(&key).is_some_and(|it| !std::mem::replace(&mut it.is_ready, true)) {
            self.ready.push_back(key);
        }
    }

    /// A queue that is due may have a permit to give back.
    fn forget_if_idle(&mut self, key: LimitKey) {
        let Some(queue) = self.by_key.get(&key) else { return };
        let look_ms = queue.look_ms.unwrap_or(NEVER);
        if !queue.is_active() && queue.effects.is_empty() && look_ms > clock::unix_ms() {
            self.looks.remove(&(look_ms, key));
            self.by_key.remove(&key);
        }
    }

    /// The next queue that the store must be asked about: one that is due, or one that is ready.
    pub(super) fn ask(&mut self, of_ready: bool, now: u64) -> Option<(LimitKey, LimitDemand)> {
        let room = LIMIT_EFFECTS_AT_ONCE_MAX - self.running_effects;
        loop {
            let key = match of_ready {
                true if room > 0 => self.ready.pop_front()?,
                false if self.looks.first()?.0 <= now => self.looks.pop_first()?.1,
                true | false => return None,
            };
            let Some(queue) = self.by_key.get_mut(&key) else { continue };
            match of_ready {
                true => queue.is_ready = false,
                false => queue.look_ms = None,
            }
            if !of_ready && !queue.is_active() && !queue.effects.is_empty() {
                self.make_ready(key);
                continue;
            }
            // One busy value must leave room for those that are ready.
            let room = if of_ready || self.ready.is_empty() { room } else { 0 };
            self.asking = Some(key);
            return Some((key, queue.demand(room)));
        }
    }

    /// Ends what [`ask`](Self::ask) began, if the store has failed.
    pub(super) fn failed(&mut self, key: LimitKey) {
        (self.asking, self.is_store_away) = (None, true);
        self.look_by(key, 0);
    }

    /// 0 if there is something to do now.
    pub(super) fn next_look_ms(&self) -> Option<u64> {
        match !self.ready.is_empty() && self.running_effects < LIMIT_EFFECTS_AT_ONCE_MAX {
            true => Some(0),
            false => self.looks.first().map(|(at_ms, _)| *at_ms),
        }
    }

    /// As [`next_look_ms`](Self::next_look_ms), with the work in hand and without the renewals of leases.
    pub(super) fn next_work_ms(&self) -> Option<u64> {
        if self.asking.is_some() || self.running_effects > 0 {
            return Some(0);
        }
        self.next_look_ms().filter(|at_ms| self.effects > 0 || *at_ms <= clock::unix_ms())
    }

    pub(super) fn oldest_ms(&self) -> Option<u64> {
        let firsts = self.by_key.values().flat_map(|queue| {
            let caller = queue.callers.values().next().map(|it| it.since_ms);
            caller.into_iter().chain(queue.effects.values().next().copied())
        });
        firsts.min()
    }

    /// Sends away all that wait, so that they queue again. Returns the effects.
    pub(super) fn dismiss(&mut self) -> Vec<EffectId> {
        let mut effects = Vec::with_capacity(self.effects);
        self.by_key.retain(|_, queue| {
            effects.extend(queue.effects.keys());
            let ValueQueue { running, ended, booked, booked_ended, .. } = *queue;
            *queue = ValueQueue {
                running,
                ended,
                booked,
                booked_ended,
                look_ms: Some(0),
                ..ValueQueue::default()
            };
            queue.is_active()
        });
        self.looks = self.by_key.keys().map(|key| (0, *key)).collect();
        (self.ready, self.callers, self.effects) = (VecDeque::new(), 0, 0);
        effects
    }
}

impl ValueQueue {
    /// One round asks for permits with equal bookings, in the order of the queue. So single calls cannot starve a command
    /// that needs several.
    fn demand(&self, room_for_effects: u64) -> LimitDemand {
        let effects = room_for_effects.min(self.effects.len() as u64);
        let first = self.first_booking().unwrap_or_default();
        let callers =
            self.callers.values().take_while(|caller| caller.booking == first).count() as u64;
        let Self { running, ended, booked, booked_ended, .. } = *self;
        let held = LimitDemand { running, ended, booked, booked_ended, ..LimitDemand::default() };
        if first == 0 {
            LimitDemand { wanted: callers + effects, ..held }
        } else if self.prefers_effect && effects > 0 {
            LimitDemand { wanted: 1, ..held }
        } else {
            LimitDemand { wanted: callers, booking: first, ..held }
        }
    }

    fn first_booking(&self) -> Option<u64> {
        self.callers.values().next().map(|caller| caller.booking)
    }

    fn is_active(&self) -> bool {
        self.running + self.ended > 0 || !self.callers.is_empty()
    }
}

impl LimitPermit {
    /// From now on the call counts against the rates.
    pub fn begin(&self) {
        self.has_begun.store(true, Ordering::Relaxed);
    }

    /// A call that another limit has sent away before it changed anything does not count. It comes again, and would
    /// otherwise use up this limit while it waits for the other.
    pub fn failed(&self, status: &Status) {
        if status.is_wait() && !status.follows_change {
            self.has_begun.store(false, Ordering::Relaxed);
        }
    }
}

impl Drop for LimitPermit {
    fn drop(&mut self) {
        let mut queues = self.gate.queues.lock();
        queues.running -= 1;
        queues.running_effects -= u64::from(self.is_of_effect);
        if let Some(queue) = queues.by_key.get_mut(&self.key) {
            queue.running -= 1;
            queue.booked -= self.booking;
            if *self.has_begun.get_mut() {
                queue.ended += 1;
                queue.booked_ended += self.booking;
            } else {
                queue.free_ms = 0;
            }
        }
        queues.look_by(self.key, 0);
        self.gate.changed.notify_one();
    }
}

impl Drop for LimitTicket {
    fn drop(&mut self) {
        let queues = &mut *self.gate.queues.lock();
        let Some(queue) = queues.by_key.get_mut(&self.key) else { return };
        match &self.holder {
            TicketHolder::Caller(number) => {
                let caller = queue.callers.remove(number);
                queues.callers -= usize::from(caller.is_some());
                // Those behind it may need less.
                if caller.is_some_and(|caller| caller.booking > 0) {
                    queues.look_by(self.key, 0);
                }
            }
            TicketHolder::Effect(id) => {
                queues.effects -= usize::from(queue.effects.remove(id).is_some())
            }
        }
        queues.forget_if_idle(self.key);
        self.gate.changed.notify_one();
    }
}
