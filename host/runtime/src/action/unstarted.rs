//! Effects that the host knows of and has not started yet.
//!
//! The host can end a guest at any moment, and then drops its tasks. So these types act when they are dropped.
//!
//! A handler's effects start however the handler ends, because nobody repeats its request. The caller of an action that
//! has crashed repeats the call, and each attempt would add the effects again. So those are only named in the log.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::action::Inner;
use crate::action::effects::{name_loss, name_unstarted};
use crate::limits::ACTION_EFFECT_ENTITIES_MAX;
use crate::request::Request;
use stead_common::{Address, InFlightPermit, Status};
use stead_wasm::limits::EFFECTS_PER_COMMAND_MAX;
use stead_wasm::{AnnouncedEffect, Effect, lacks_announcements};

/// The effects that the guest of one call has announced, and has not handed over.
pub(super) struct CallEffects {
    actions: Arc<Inner>,
    request: Arc<Request>,
    notes: Mutex<EffectNotes>,
}

#[derive(Default)]
struct EffectNotes {
    announced: VecDeque<AnnouncedEffect>,
    /// How many further announcements had no room.
    unkept: usize,
    /// The entities that the guest has called, whose data its effects may have.
    called: Vec<Address>,
}

/// Effects that start even if nobody waits for them any more.
pub(super) struct DueEffects {
    actions: Arc<Inner>,
    request: Arc<Request>,
    effects: Vec<Effect>,
    called: Arc<[Address]>,
    _in_flight: InFlightPermit,
}

/// Warns if a handler that announces no effects ends without its conclusion, because the host cannot start them.
pub(super) struct UnannouncedEffects<'a> {
    /// None for an action, and after the conclusion.
    request: Option<&'a Request>,
}

impl<'a> UnannouncedEffects<'a> {
    pub(super) fn of(request: &'a Request) -> Self {
        Self { request: request.service.handler().is_some().then_some(request) }
    }

    pub(super) fn concluded(mut self) {
        self.request.take();
    }
}

impl Drop for UnannouncedEffects<'_> {
    fn drop(&mut self) {
        if let Some(request) = self.request
            && lacks_announcements(&request.service.module.sdk)
        {
            let text = "the handler has not reached its end, so effects that it had added may be lost; build its \
                        module again with the SDK of 0.3.0 or later, and the host starts such effects\n";
            request.add_output("", Some(text.to_owned()));
        }
    }
}

impl CallEffects {
    pub(super) fn new(actions: Arc<Inner>, request: Arc<Request>) -> Self {
        Self { actions, request, notes: Mutex::default() }
    }

    pub(super) fn announce(&self, effect: AnnouncedEffect) {
        let mut notes = self.notes.lock();
        if effect.has_room() && notes.announced.len() < EFFECTS_PER_COMMAND_MAX {
            notes.announced.push_back(effect);
        } else {
            notes.unkept += 1;
        }
    }

    pub(super) fn note_call(&self, entity: &Address) {
        let called = &mut self.notes.lock().called;
        if called.len() < ACTION_EFFECT_ENTITIES_MAX && !called.contains(entity) {
            called.push(entity.clone());
        }
    }

    /// Takes the effects of a message or a conclusion. None if there are none.
    pub(super) fn hand_over(&self, effects: Vec<Effect>) -> Option<DueEffects> {
        for effect in &effects {
            let mut notes = self.notes.lock();
            match notes.announced.iter().position(|copy| copy.effect == *effect) {
                Some(position) => drop(notes.announced.remove(position)),
                None => notes.unkept = notes.unkept.saturating_sub(1),
            }
        }
        self.due(effects)
    }

    /// Once the guest has ended: the effects that start although it has not handed them over.
    pub(super) fn take_left(&self) -> Option<DueEffects> {
        let mut notes = self.notes.lock();
        let left: Vec<_> = notes.announced.drain(..).map(|copy| copy.effect).collect();
        let unkept = std::mem::take(&mut notes.unkept);
        drop(notes);
        if unkept > 0 {
            let reason = format!(
                "the call has ended with too many or too large effects, so {unkept} of them are dropped"
            );
            name_loss(&self.request, reason);
        }
        if self.request.service.handler().is_some() {
            return self.due(left);
        }
        name_unstarted(&self.request, &left, "the action has crashed or was ended");
        None
    }

    fn due(&self, effects: Vec<Effect>) -> Option<DueEffects> {
        if effects.is_empty() {
            return None;
        }
        Some(DueEffects {
            actions: self.actions.clone(),
            request: self.request.clone(),
            effects,
            called: self.notes.lock().called.as_slice().into(),
            _in_flight: self.actions.in_flight.enter(),
        })
    }
}

impl Drop for CallEffects {
    fn drop(&mut self) {
        drop(self.take_left());
    }
}

impl DueEffects {
    /// After an error the call must not be acknowledged.
    pub(super) async fn perform(mut self) -> Result<(), Status> {
        let effects = std::mem::take(&mut self.effects);
        self.actions.perform(&self.request, effects, self.called.clone()).await
    }
}

impl Drop for DueEffects {
    fn drop(&mut self) {
        if !self.effects.is_empty() && tokio::runtime::Handle::try_current().is_ok() {
            let effects = std::mem::take(&mut self.effects);
            self.actions.start_all(&self.request, effects, self.called.clone());
        }
    }
}
