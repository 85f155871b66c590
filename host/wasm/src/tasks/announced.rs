//! Effects of which an action tells the host as soon as its code adds them.
//!
//! The guest keeps an effect until its next message or its conclusion, and a guest that exceeds a limit has neither.
//! So the host gets a copy, which it needs only if the effect itself never arrives.

use crate::contract::{Call, Effect};
use crate::tasks::room::{Held, TaskRoom};

/// The host's copy of an effect that the guest still holds.
pub struct AnnouncedEffect {
    pub effect: Effect,
    /// Covers the copy.
    held: Option<Held>,
}

impl AnnouncedEffect {
    /// None unless `call`, which has so many bytes, announces an effect.
    pub(crate) fn of(call: &Call, bytes: usize, room: &TaskRoom) -> Option<Self> {
        if call.service != "stead.Host" {
            return None;
        }
        let (kind, target) = call.method.split_once('/')?;
        let synchronous = match kind {
            "Effect" => false,
            "EffectSync" => true,
            _ => return None,
        };
        let (service, method) = target.split_once('/')?;
        let call = Call { service: service.into(), method: method.into(), ..call.clone() };
        Some(Self { effect: Effect { call, synchronous }, held: room.hold(bytes).ok() })
    }

    /// Whether the call has the memory to keep the copy.
    pub fn has_room(&self) -> bool {
        self.held.is_some()
    }
}
