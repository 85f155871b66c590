//! The state of one entity, in a WebAssembly instance of its own or in one that it shares.
//!
//! Every call is synchronous, and may keep its thread until its deadline: see `deadline.rs`.
//! Instances must not be called from within a `tokio::task::LocalSet`, which cannot give its worker
//! to another thread.

mod reserve;

use tokio::sync::OwnedMutexGuard;
use wasmtime::Store;
use wasmtime::component::ResourceAny;

use crate::bindings::entity::GuestInstance;
use crate::component::Component;
use crate::contract::{AnswerMetadata, Command, InstanceLimits, Outcome, Rejection};
use crate::convert;
use crate::event_time::{EventBatch, TimedEvent};
use crate::failure::Failure;
use crate::limits;
use crate::shared::{Running, SharedInstance};
use crate::store::StoreData;
use crate::trail::Trail;
use reserve::LoadReserve;
use stead_common::Message;
use stead_common::random::mix;

/// An instance that returned a [`Failure`] must not be used again.
///
/// Entities that share a WebAssembly instance take turns: an instance has to be
/// [claimed](Self::claim) before it is called, and [released](Self::release) soon after. One that
/// does not share is always claimed.
pub struct Instance {
    shared: SharedInstance,
    claim: Option<OwnedMutexGuard<Running>>,
    resource: ResourceAny,
    is_alone: bool,
    spent: bool,
    is_displaced: bool,
    is_retired: bool,
    large_state: Option<Box<Failure>>,
    reserve: Option<Box<LoadReserve>>,
    has_handled: bool,
    /// Of the random numbers of the last call without a command.
    seed: u64,
    trail: Option<Trail>,
    /// What the shared instance has counted for the trail.
    trail_bytes: usize,
}

impl Component {
    /// A fresh instance for one entity.
    pub fn instantiate(
        &self,
        entity_type: &str,
        entity_id: &str,
        limits: InstanceLimits,
    ) -> Result<Instance, Failure> {
        let shared = SharedInstance::start(self, entity_type, limits)?;
        let mut instance = shared.try_add(entity_id)?;
        instance.is_alone = true;
        Ok(instance)
    }
}

impl SharedInstance {
    /// Another entity in this WebAssembly instance. It is claimed. Waits for the calls of others.
    pub async fn add(&self, entity_id: &str) -> Result<Instance, Failure> {
        self.added(self.claim().await, entity_id)
    }

    /// The same where nobody else can have a claim.
    pub fn try_add(&self, entity_id: &str) -> Result<Instance, Failure> {
        let in_use = || Failure::NoRoom { reason: "a fresh instance is in use".into() };
        self.added(self.try_claim().ok_or_else(in_use)?, entity_id)
    }

    fn added(&self, mut claim: OwnedMutexGuard<Running>, id: &str) -> Result<Instance, Failure> {
        let seed = self.seed(id);
        Ok(Instance {
            resource: self.construct(&mut claim, id, seed)?,
            shared: self.clone(),
            claim: Some(claim),
            is_alone: false,
            spent: false,
            is_displaced: false,
            is_retired: false,
            large_state: None,
            reserve: None,
            has_handled: false,
            seed,
            trail: Some(Trail::default()),
            trail_bytes: 0,
        })
    }
}

impl Instance {
    /// Waits until no other entity of the same WebAssembly instance runs.
    pub async fn claim(&mut self) {
        if self.claim.is_none() {
            self.claim = Some(self.shared.claim().await);
        }
    }

    /// Whether it is claimed now. False if another entity of the same WebAssembly instance runs.
    pub fn try_claim(&mut self) -> bool {
        if self.claim.is_none() {
            self.claim = self.shared.try_claim();
        }
        self.claim.is_some()
    }

    /// Lets other entities of the same WebAssembly instance run.
    pub fn release(&mut self) {
        if !self.is_alone {
            self.claim = None;
        }
    }

    /// Whether it cannot be used because another entity of the same WebAssembly instance failed,
    /// or because it was retired.
    pub fn is_lost(&self) -> bool {
        self.is_retired || !self.spent && self.shared.is_lost()
    }

    /// Whether one of its calls has failed only because it shares the WebAssembly instance.
    pub fn is_displaced(&self) -> bool {
        self.is_displaced
    }

    /// Has the entity loaded again before its next command.
    pub fn retire(&mut self) {
        self.is_retired = true;
    }

    /// Whether no command has had the chance to change its state.
    pub fn is_replayed(&self) -> bool {
        !self.has_handled
    }

    pub fn has_drawn_random(&self) -> bool {
        let wasi = self.claim.as_ref().and_then(|claim| claim.store.data().wasi.as_ref());
        wasi.is_some_and(|wasi| wasi.has_drawn)
    }

    /// What its state should follow from. None if that has become too much, or is not wanted.
    pub fn trail(&self) -> Option<&Trail> {
        self.trail.as_ref()
    }

    pub fn set_trail(&mut self, trail: Option<Trail>) {
        self.trail = trail;
        self.count_trail();
    }

    fn extend_trail(&mut self, extend: impl FnOnce(&mut Trail)) {
        self.trail.take_if(|trail| trail.is_full());
        if let Some(trail) = &mut self.trail {
            extend(trail);
        }
        self.count_trail();
    }

    fn count_trail(&mut self) {
        let bytes = self.trail.as_ref().map_or(0, Trail::bytes);
        if bytes != self.trail_bytes {
            self.shared.count_trail(std::mem::replace(&mut self.trail_bytes, bytes), bytes);
        }
    }

    /// Sets the clock and the random numbers for a part of a replay.
    fn begin_replay(&mut self, now_ms: u64) {
        self.seed = mix(self.seed);
        if let Some(claim) = &mut self.claim {
            claim.store.data_mut().set_command(now_ms, self.seed);
        }
    }

    pub fn restore(&mut self, state: &Message) -> Result<(), Failure> {
        if self.has_reserve() {
            return self.restore_with_reserve(state);
        }
        if self.trail.is_some() {
            self.set_trail(Some(Trail::from(Some(state.clone()))));
        }
        self.begin_replay(self.shared.now_ms());
        let state = convert::lower_message(state);
        let answer = self.call(limits::GUEST_HOSTCALL_BYTES_MAX, |guest, resource, store| {
            guest.call_restore(store, resource, state)
        })?;
        self.check(convert::refusable("state", answer))
    }

    /// Any number of events; the caller batches.
    pub fn apply(&mut self, events: &[TimedEvent]) -> Result<(), Failure> {
        if self.has_reserve() {
            return self.apply_with_reserve(events);
        }
        self.extend_trail(|trail| {
            for timed in events {
                trail.push(timed.at_ms, &timed.event);
            }
        });
        let Some(claim) = &self.claim else { return Err(Failure::spent()) };
        let properties = claim.store.data().properties;
        let mut rest = events;
        while !rest.is_empty() {
            let (part, later) = rest.split_at(properties.events_in_call(rest));
            self.apply_batch(&EventBatch::new(properties, part))?;
            rest = later;
        }
        Ok(())
    }

    fn apply_batch(&mut self, batch: &EventBatch<'_>) -> Result<(), Failure> {
        self.begin_replay(batch.clock_ms.unwrap_or(self.shared.now_ms()));
        let events = batch.lower();
        let answer = self.call(limits::GUEST_HOSTCALL_BYTES_MAX, |guest, resource, store| {
            guest.call_apply(store, resource, &events)
        })?;
        self.check(convert::refusable("events", answer))
    }

    pub fn handle(&mut self, command: &Command) -> Result<Result<Outcome, Rejection>, Failure> {
        let metadata = convert::lower_metadata(command);
        let lowered = convert::lower_command(command, &metadata);
        let mut together = None;
        let mut connection_calls = None;
        let answer = self.call(limits::ANSWER_BYTES_MAX, |guest, resource, store| {
            store.data_mut().begin_command(command.now_ms, command.seed);
            store.data_mut().handles_entity_command = true;
            store.data_mut().connections.clone_from(&command.connections);
            let answer = guest.call_handle(&mut *store, resource, lowered);
            let data = store.data_mut();
            data.handles_entity_command = false;
            together = data.together.take();
            data.connections = None;
            connection_calls = data.connection_calls.take();
            answer
        })?;
        self.has_handled = true;
        let handled = match answer {
            Ok(outcome) => convert::outcome(outcome)
                .map(|outcome| Ok(Outcome { together, connection_calls, ..outcome })),
            Err(rejection) => convert::rejection(rejection).map(Err),
        };
        if let Ok(Ok(outcome)) = &handled
            && !outcome.events.is_empty()
        {
            self.extend_trail(|trail| {
                for event in &outcome.events {
                    trail.push(command.now_ms, event);
                }
            });
        }
        self.check(handled)
    }

    /// Headers and trailers that the last command added to its answer. Gone with the next call.
    pub fn take_answer_metadata(&mut self) -> Option<Box<AnswerMetadata>> {
        self.claim.as_mut().and_then(|claim| claim.store.data_mut().answer_metadata.take())
    }

    /// Returns the text that the last call printed. The next call discards it.
    pub fn take_output(&mut self) -> Option<String> {
        self.claim.as_mut().and_then(|claim| claim.store.data_mut().take_output())
    }

    pub fn snapshot(&mut self) -> Result<Option<Message>, Failure> {
        if let Some(failure) = self.large_state() {
            return Err(failure.clone());
        }
        let is_large = self.shared.is_large();
        let answer =
            self.call(limits::SNAPSHOT_BYTES_MAX + limits::KIB, |guest, resource, store| {
                store.data_mut().set_command(0, 0);
                guest.call_snapshot(store, resource)
            });
        let failure = match answer.and_then(convert::snapshot) {
            Ok(state) => return Ok(state),
            Err(failure) if failure == Failure::too_large_to_copy() => {
                convert::oversized_snapshot()
            }
            Err(failure) if !is_large || !failure.is_at_limit() => failure,
            // Only an instance of its own shows whose state is large.
            Err(_) if self.shared.has_had_several() => {
                self.spent = false;
                Failure::Crowded
            }
            Err(failure) => Failure::LargeState { reason: failure.to_string() },
        };
        if let Failure::LargeState { .. } = failure {
            self.large_state = Some(Box::new(failure.clone()));
            return Err(failure);
        }
        self.check(Err(failure))
    }

    /// Set once a snapshot has failed with [`Failure::LargeState`].
    pub fn large_state(&self) -> Option<&Failure> {
        self.large_state.as_deref()
    }

    /// Linear memory in use, in bytes. An equal part of it, if others share it.
    pub fn memory_bytes(&self) -> usize {
        self.shared.memory_bytes() / self.shared.entities().max(1)
    }

    /// What it takes beside its linear memory. An equal part of that, if others share it.
    pub fn host_bytes(&self) -> usize {
        self.shared.host_bytes() / self.shared.entities().max(1)
    }

    /// All memory that the WebAssembly instance really takes. Asks the kernel, which takes
    /// microseconds.
    pub fn resident_bytes(&self) -> usize {
        self.shared.resident_bytes()
    }

    /// Whether the last call took so long that it may have touched much memory.
    pub fn last_call_was_long(&self) -> bool {
        self.claim.as_ref().is_some_and(|claim| claim.store.data().clock.was_long())
    }

    fn call<R>(
        &mut self,
        answer_bytes_max: usize,
        run: impl FnOnce(GuestInstance<'_>, ResourceAny, &mut Store<StoreData>) -> wasmtime::Result<R>,
    ) -> Result<R, Failure> {
        let Some(claim) = self.claim.as_mut().filter(|_| !self.spent) else {
            return Err(Failure::spent());
        };
        let resource = self.resource;
        let answer = self
            .shared
            .call(claim, answer_bytes_max, |guest, store| run(guest.instance(), resource, store));
        self.check(answer)
    }

    fn check<R>(&mut self, answer: Result<R, Failure>) -> Result<R, Failure> {
        match &answer {
            Ok(_) => {}
            Err(failure) if failure.comes_from_sharing() => self.is_displaced = true,
            Err(_) => self.spent = true,
        }
        answer
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        self.set_trail(None);
        if !self.is_alone {
            self.shared.leave(self.resource);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Answer;
    use crate::fixtures::{Guest, command};
    use stead_common::Code;

    #[test]
    fn carries_values_both_ways() {
        let engine = crate::fixtures::engine();
        let component = Guest::new().load(&engine);
        let description = component.describe().expect("describes");
        assert_eq!(description.sdk, "by-hand/1");
        assert_eq!(description.file_descriptor_set, b"test");
        let [entity_type] = &description.entity_types[..] else { panic!("one entity type") };
        assert_eq!(entity_type.service, "test.v1.Counter");
        assert_eq!(entity_type.kind, "event-sourced");
        assert_eq!(entity_type.journal_name, "counter");
        assert_eq!((entity_type.snapshot_every, entity_type.passivate_after_ms), (7, 500));

        let limits = crate::fixtures::instance_limits();
        let mut instance = component.instantiate("test.v1.Counter", "one", limits).expect("starts");
        let event = Message::new("test.v1.Event", &b"x"[..]);
        instance.restore(&Message::new("test.v1.Counter", &[40, 0, 0, 0][..])).expect("restores");
        instance.apply(&TimedEvent::all_at(1, &[event.clone(), event])).expect("applies");
        let outcome = instance.handle(&command(b"payload")).expect("handles").expect("accepts");
        assert!(matches!(outcome.answer, Answer::Reply(reply) if reply == "payload"));
        assert_eq!(outcome.events, [Message::new("test.v1.Event", &b"payload"[..])]);
        let snapshot = instance.snapshot().expect("answers").expect("has one");
        assert_eq!(snapshot, Message::new("test.v1.Counter", &[43, 0, 0, 0][..]));
        assert_eq!(instance.memory_bytes(), 2 * 64 * 1024);
    }

    fn failure(guest: Guest) -> Failure {
        let mut instance = guest.instance();
        let failure = instance.handle(&command(b"payload")).expect_err("fails");
        let again = instance.handle(&command(b"payload")).expect_err("stays failed");
        assert!(matches!(again, Failure::Trap { .. }), "{again}");
        failure
    }

    #[test]
    fn a_trap_names_its_reason_and_where_it_was() {
        let Failure::Trap { reason, backtrace } =
            failure(Guest::new().with("handle", "unreachable"))
        else {
            panic!("a trap is expected")
        };
        assert!(reason.contains("unreachable"), "{reason}");
        assert!(backtrace.contains("handle"), "{backtrace}");
    }

    #[test]
    fn endless_recursion_traps() {
        let items = "(func $deeper (call $deeper) (call $deeper))";
        let recursive = Guest::new().with_items(items).with("handle", "(call $deeper) unreachable");
        let failure = failure(recursive);
        assert!(
            matches!(&failure, Failure::Trap { reason, .. } if reason.contains("stack")),
            "{failure}"
        );
    }

    const GROW: &str = "(memory.grow (i32.const 2048))";

    #[test]
    fn a_guest_that_fails_for_want_of_memory_is_told_apart() {
        let hungry = format!("(if (i32.eq {GROW} (i32.const -1)) (then unreachable)) unreachable");
        let failure = failure(Guest::new().with("handle", &hungry));
        assert_eq!(failure, Failure::Memory { max_bytes: limits::GUEST_MEMORY_BYTES_DEFAULT });
    }

    #[test]
    fn a_guest_that_bears_the_want_of_memory_lives_on() {
        let mut instance =
            Guest::new().with("handle", &format!("(drop {GROW}) (i32.const 16)")).instance();
        for _ in 0..3 {
            instance.handle(&command(b"payload")).expect("answers").expect("accepts");
        }
        assert_eq!(instance.memory_bytes(), 2 * 64 * limits::KIB);
    }

    #[test]
    fn a_memory_that_starts_over_the_limit_is_refused() {
        let component = Guest::new().with("memory", "2000").load(&crate::fixtures::engine());
        let refused = component
            .instantiate("t", "i", crate::fixtures::instance_limits())
            .err()
            .expect("refused");
        assert!(matches!(refused, Failure::Memory { .. }), "{refused}");
    }

    #[test]
    fn a_table_may_not_grow_without_end() {
        let table = "(table $t 1 funcref)";
        let grow =
            "(if (i32.eq (table.grow $t (ref.null func) (i32.const 10000000)) (i32.const -1))
            (then unreachable)) (i32.const 16)";
        let failure = failure(Guest::new().with_items(table).with("handle", grow));
        assert!(matches!(failure, Failure::Trap { .. }), "{failure}");
    }

    #[test]
    fn handles_of_resources_are_bounded() {
        let hoard = "(loop $forever (drop (call $new (i32.const 1))) (br $forever)) unreachable";
        let failure = failure(Guest::new().with("handle", hoard));
        assert!(!matches!(failure, Failure::Deadline { .. }), "{failure}");
    }

    fn malformed(body: &str) -> String {
        match failure(Guest::new().with("memory", "900").with("handle", body)) {
            Failure::Malformed { reason } => reason,
            other => panic!("malformed is expected: {other}"),
        }
    }

    #[test]
    fn a_reply_of_many_bytes_is_refused_before_it_is_copied() {
        let there = "(call $pair (i32.const 24) (i32.const 0) (i32.const 50000000)) (i32.const 16)";
        assert!(malformed(there).contains("too large to be copied"));
        let not_there =
            "(call $pair (i32.const 24) (i32.const 0) (i32.const 100000000)) (i32.const 16)";
        assert!(malformed(not_there).contains("out of bounds"));
    }

    #[test]
    fn a_million_events_are_refused_before_they_are_copied() {
        let events = "(call $pair (i32.const 64) (i32.const 0) (i32.const 1000000)) (i32.const 16)";
        assert!(malformed(events).contains("too large to be copied"));
    }

    #[test]
    fn garbage_is_malformed() {
        let not_utf8 = "(i32.store (i32.const 512) (i32.const -1))
            (call $pair (i32.const 256) (i32.const 512) (i32.const 4))
            (call $pair (i32.const 264) (i32.const 0) (i32.const 0))
            (call $pair (i32.const 64) (i32.const 256) (i32.const 1))
            (i32.const 16)";
        assert!(malformed(not_utf8).contains("utf-8"));
        let no_such_case = "(i32.store8 (i32.const 20) (i32.const 9)) (i32.const 16)";
        assert!(malformed(no_such_case).contains("discriminant"));
        malformed("(i32.const -4)");
    }

    #[test]
    fn a_rejection_is_an_answer() {
        let reject = "(i32.store8 (i32.const 16) (i32.const 1))
            (i32.store (i32.const 20) (i32.const 9))
            (call $pair (i32.const 24) (i32.const 1120) (i32.const 7))
            (i32.const 16)";
        let mut instance = Guest::new().with("handle", reject).instance();
        for _ in 0..2 {
            let rejection = instance.handle(&command(b"")).expect("answers").expect_err("rejects");
            assert_eq!(rejection.code, Code::FailedPrecondition);
            assert_eq!(rejection.message, "counter");
        }
    }

    #[test]
    fn a_guest_may_refuse_its_events_and_its_state() {
        let refuse = "(i32.store8 (i32.const 16) (i32.const 1))
            (call $pair (i32.const 20) (i32.const 1120) (i32.const 7)) (i32.const 16)";
        let message = Message::new("a.B", &b""[..]);
        let refused = |what| Err(Failure::Refused { what, reason: "counter".into() });
        let mut instance = Guest::new().with("apply", refuse).instance();
        assert_eq!(
            instance.apply(&[TimedEvent { at_ms: 1, event: message.clone() }]),
            refused("events")
        );
        let mut instance = Guest::new().with("restore", refuse).instance();
        assert_eq!(instance.restore(&message), refused("state"));
    }

    #[test]
    fn many_calls_leave_the_instance_as_small_as_it_was() {
        let mut instance = Guest::new().instance();
        for _ in 0..10_000 {
            instance.handle(&command(b"payload")).expect("answers").expect("accepts");
        }
        assert_eq!(instance.memory_bytes(), 2 * 64 * limits::KIB);
    }
}
