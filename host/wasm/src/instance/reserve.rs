//! Memory and time beyond an entity's limits, so that whatever its commands have stored loads again.
//!
//! A replay needs more than the commands did: it gets many events in one call, and leaves other gaps in the memory. So
//! an entity at its limits is loaded into an instance with a reserve, which applies each event in a call of its own.
//!
//! Commands may use the reserve's memory too, so that a full entity can still be read, emptied and deleted. They must
//! not fill it. The host cannot see what a guest frees, but only when its memory grows. So it notes the types of events
//! for which that happens. Beyond the limit, it refuses a command that makes the memory grow for a type that has filled
//! it. Such a command succeeds again once others have freed enough.

use std::collections::HashMap;
use std::sync::Arc;

use crate::component::Component;
use crate::contract::{Command, InstanceLimits, Outcome, Rejection, StateChange};
use crate::event_time::TimedEvent;
use crate::failure::Failure;
use crate::instance::Instance;
use crate::limits;
use stead_common::Message;

/// What an instance may use beyond its limits, and what has made it grow.
pub(super) struct LoadReserve {
    declared: InstanceLimits,
    extended: InstanceLimits,
    /// By how many bytes the memory has grown for each type of event.
    growth: HashMap<Arc<str>, usize>,
    /// The size of a value entity's state.
    state_bytes: usize,
    /// A command that added nothing has used the reserve, so the size of the memory no longer tells that of the state.
    has_gaps: bool,
}

impl InstanceLimits {
    /// For a load with the reserve.
    pub fn for_load(self) -> Self {
        Self {
            memory_bytes_max: self.memory_bytes_max * limits::RESERVE_MEMORY_FACTOR,
            deadline: self.deadline * limits::RESERVE_DEADLINE_FACTOR,
        }
    }

    /// A full entity must not block a deploy, but code that needs much more than its limits must not pass.
    pub fn for_verification(self) -> Self {
        Self {
            memory_bytes_max: self.memory_bytes_max
                + self.memory_bytes_max / limits::RESERVE_VERIFIED_PART,
            deadline: self.deadline * limits::RESERVE_VERIFIED_DEADLINE_FACTOR,
        }
    }
}

impl Component {
    /// A fresh instance for one entity, whose replay has the `extended` limits.
    pub fn instantiate_with_reserve(
        &self,
        entity_type: &str,
        entity_id: &str,
        declared: InstanceLimits,
        extended: InstanceLimits,
    ) -> Result<Instance, Failure> {
        // A memory with an image gets all of its address space at the start.
        let at_start = InstanceLimits { deadline: declared.deadline, ..extended };
        let mut instance = self.instantiate(entity_type, entity_id, at_start)?;
        if instance.memory_bytes() > declared.memory_bytes_max {
            return Err(Failure::Memory { max_bytes: declared.memory_bytes_max });
        }
        instance.set_limits(declared);
        let growth = HashMap::new();
        let reserve = LoadReserve { declared, extended, growth, state_bytes: 0, has_gaps: false };
        instance.reserve = Some(Box::new(reserve));
        Ok(instance)
    }
}

impl Instance {
    pub fn has_reserve(&self) -> bool {
        self.reserve.is_some()
    }

    /// Whether its memory exceeds the declared limit.
    pub fn uses_reserve(&self) -> bool {
        self.reserve
            .as_ref()
            .is_some_and(|reserve| self.memory_bytes() > reserve.declared.memory_bytes_max)
    }

    /// As [`handle`](Self::handle), for a command whose outcome will be stored.
    ///
    /// Fails with [`Failure::Full`] if it must not be, and with [`Failure::Crowded`] if the entity has to be loaded again
    /// to tell.
    #[inline]
    pub fn handle_unless_full(
        &mut self,
        command: &Command,
    ) -> Result<Result<Outcome, Rejection>, Failure> {
        if self.has_reserve() {
            return self.handle_with_reserve(command);
        }
        let bytes_before = self.shared.memory_bytes();
        let mut handled = self.handle(command);
        if let Err(Failure::Memory { max_bytes }) = handled
            && self.has_handled
            && is_nearly_full(bytes_before, max_bytes)
        {
            handled = self.check(Err(Failure::Crowded));
        }
        handled
    }

    /// Whether it should be loaded again with a reserve before its first command.
    pub fn needs_reserve(&self, declared: InstanceLimits) -> bool {
        !self.has_reserve() && is_nearly_full(self.shared.memory_bytes(), declared.memory_bytes_max)
    }

    #[cold]
    fn handle_with_reserve(
        &mut self,
        command: &Command,
    ) -> Result<Result<Outcome, Rejection>, Failure> {
        self.with_reserve(|instance, reserve| {
            let bytes_before = instance.memory_bytes();
            let may_use_reserve = is_nearly_full(bytes_before, reserve.declared.memory_bytes_max);
            let allowed = if may_use_reserve { reserve.extended } else { reserve.declared };
            instance.set_limits(InstanceLimits { deadline: reserve.declared.deadline, ..allowed });
            let response = instance.handle(command)?;
            let admitted =
                reserve.admit(response.as_ref().ok(), bytes_before, instance.memory_bytes());
            instance.check(admitted)?;
            Ok(response)
        })
    }

    #[cold]
    pub(super) fn restore_with_reserve(&mut self, state: &Message) -> Result<(), Failure> {
        self.with_reserve(|instance, reserve| {
            reserve.state_bytes = state.size();
            instance.restore(state)
        })
    }

    #[cold]
    pub(super) fn apply_with_reserve(&mut self, events: &[TimedEvent]) -> Result<(), Failure> {
        self.with_reserve(|instance, reserve| {
            for timed in events {
                let bytes_before = instance.memory_bytes();
                instance.apply(std::slice::from_ref(timed))?;
                reserve.note_growth(
                    &timed.event,
                    instance.memory_bytes().saturating_sub(bytes_before),
                );
            }
            Ok(())
        })
    }

    /// Within `run`, the instance is an ordinary one with the extended limits. Snapshots and checks never get those.
    fn with_reserve<R>(
        &mut self,
        run: impl FnOnce(&mut Self, &mut LoadReserve) -> Result<R, Failure>,
    ) -> Result<R, Failure> {
        let Some(mut reserve) = self.reserve.take() else { return Err(Failure::spent()) };
        let declared = reserve.declared;
        let bytes_before = self.memory_bytes();
        self.set_limits(reserve.extended);
        let result = run(self, &mut reserve);
        self.set_limits(declared);
        self.reserve = Some(reserve);
        if self.uses_reserve() && self.memory_bytes() > bytes_before {
            // A twin has no reserve, so it could not follow.
            self.set_trail(None);
        }
        // Errors name the limits that the user has set.
        match result {
            Err(Failure::Memory { .. }) => {
                Err(Failure::Memory { max_bytes: declared.memory_bytes_max })
            }
            Err(Failure::Deadline { .. }) => Err(Failure::Deadline { deadline: declared.deadline }),
            result => result,
        }
    }

    /// The instance keeps the memory that it has.
    fn set_limits(&mut self, allowed: InstanceLimits) {
        if let Some(claim) = &mut self.claim {
            let data = claim.store.data_mut();
            data.memory.bytes_max = allowed.memory_bytes_max.max(data.memory.bytes);
            data.clock.deadline = allowed.deadline;
        }
    }
}

impl LoadReserve {
    /// Whether the outcome of a command may be stored. A rejection has none.
    fn admit(
        &mut self,
        outcome: Option<&Outcome>,
        bytes_before: usize,
        bytes: usize,
    ) -> Result<(), Failure> {
        let bytes_max = self.declared.memory_bytes_max;
        let grown_bytes = bytes.saturating_sub(bytes_before);
        let events = outcome.map(|outcome| outcome.events.as_slice()).unwrap_or_default();
        let fills = match outcome.map(|outcome| &outcome.state_change) {
            Some(StateChange::Delete) => false,
            Some(StateChange::Update(state)) => {
                let is_larger =
                    state.size() > std::mem::replace(&mut self.state_bytes, state.size());
                if is_larger && self.has_gaps {
                    return Err(Failure::Crowded);
                }
                self.has_gaps = bytes > bytes_max;
                is_larger
            }
            Some(StateChange::None) | None if events.is_empty() => {
                self.has_gaps |= grown_bytes > 0 && bytes > bytes_max;
                false
            }
            Some(StateChange::None) | None if self.has_gaps => return Err(Failure::Crowded),
            Some(StateChange::None) | None => {
                for event in events {
                    self.note_growth(event, grown_bytes / events.len());
                }
                let is_far_beyond = bytes > bytes_max + bytes_max / limits::RESERVE_WRITES_PART;
                is_far_beyond
                    || grown_bytes > 0 && events.iter().any(|event| self.has_filled(event))
            }
        };
        if fills && bytes > bytes_max {
            return Err(Failure::Full { max_mib: bytes_max / limits::MIB });
        }
        Ok(())
    }

    fn note_growth(&mut self, event: &Message, bytes: usize) {
        if let Some(total) = self.growth.get_mut(&event.type_name) {
            *total += bytes;
        } else if self.growth.len() < limits::RESERVE_EVENT_TYPES_MAX {
            self.growth.insert(event.type_name.clone(), bytes);
        }
    }

    /// Whether events of this type have taken much of the memory.
    fn has_filled(&self, event: &Message) -> bool {
        let part_bytes = self.declared.memory_bytes_max / limits::RESERVE_EVENT_TYPE_PART;
        self.growth.get(&event.type_name).is_none_or(|bytes| *bytes > part_bytes)
    }
}

fn is_nearly_full(bytes: usize, bytes_max: usize) -> bool {
    bytes > bytes_max - bytes_max / limits::NEARLY_FULL_PART
}
