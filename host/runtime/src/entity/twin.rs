//! Checks that the state of an entity is the fold of its events, by folding them once more into a
//! twin in another WebAssembly instance. That finds whatever else has changed the state, in any
//! language.
//!
//! A snapshot is stored only as a twin gives it. That costs a second `apply` for each event, and
//! nothing that grows with the state except at a snapshot. A strict host compares after every
//! command, with twins whose clock and random numbers differ.

use bytes::Bytes;

use crate::entity::difference::{self, Fields, StateDifference};
use crate::registry::{Kind, Service};
use stead_common::trace::Trace;
use stead_common::{Address, Message, clock, limits};
use stead_wasm::{
    Answer, Command, Failure, Instance, Outcome, Rejection, SharedInstance, StateChange, Trail,
    TwinRecord,
};

/// The command with which the SDKs of interpreted languages list the fields of an entity.
const PICTURE: &str = "stead.Picture";
const RULE: &str = "only apply may change the state, and it must depend on neither the clock, \
                    random numbers nor a global";
const RULE_OF_VALUES: &str = "only what is passed to ctx.update is stored";

pub(super) type GuestResponse = Result<Outcome, Rejection>;

pub(super) struct Twin<'a> {
    pub(super) service: &'a Service,
    pub(super) address: &'a Address,
    pub(super) live: &'a mut Instance,
}

/// The result of a check. If the live state has diverged, the instance must go.
#[derive(Default)]
pub(super) struct Checked {
    /// One that may be stored.
    pub(super) snapshot: Option<Message>,
    /// The snapshots differ, or the live instance has crashed.
    pub(super) failure: Option<Failure>,
    /// Without snapshots, the fields differ. That may be a cache.
    pub(super) doubt: Option<String>,
}

impl Twin<'_> {
    /// Before a command. In a strict host, returns the trail for [`strictly`](Self::strictly).
    #[inline]
    pub(super) fn prepare(&mut self) -> Result<Option<Trail>, Failure> {
        let is_strict = self.service.module.component.is_strict();
        match self.service.kind {
            Kind::EventSourced if self.live.is_replayed() => self.begin_trail()?,
            Kind::EventSourced => {}
            Kind::Value if is_strict => {}
            _ => self.live.set_trail(None),
        }
        let trail = self.live.trail().filter(|_| is_strict);
        Ok(trail.filter(|trail| trail.event_count() < limits::STRICT_EVENTS_MAX).cloned())
    }

    /// A replay may be too long for a trail. Its result is a fold, so a snapshot of it serves.
    fn begin_trail(&mut self) -> Result<(), Failure> {
        if !self.service.module.sdk.starts_with("stead-sdk-") {
            self.live.set_trail(None);
        } else if self.live.trail().is_none() && self.record(|record| record.has_long_replays) {
            self.record(|record| record.has_long_replays = false);
            let snapshot = self.live.snapshot()?;
            self.live.set_trail(snapshot.map(Trail::shortened));
            self.record(|record| record.has_long_replays = true);
        }
        Ok(())
    }

    /// When a snapshot is due, or the trail is full.
    pub(super) fn snapshot(&mut self) -> Checked {
        let snapshot = match self.live.snapshot() {
            Ok(snapshot) => snapshot,
            Err(failure) => return Checked { failure: Some(failure), ..Checked::default() },
        };
        let Some(trail) = self.live.trail().cloned() else {
            if snapshot.is_none() || !self.service.module.sdk.starts_with("stead-sdk-") {
                return Checked { snapshot, ..Checked::default() };
            }
            self.record(|record| record.has_long_replays = true);
            self.live.retire();
            return Checked::default();
        };
        let is_checked = self.service.module.component.is_strict()
            && trail.event_count() < limits::STRICT_EVENTS_MAX
            && !trail.is_full();
        if is_checked {
            return Checked { snapshot, ..Checked::default() };
        }
        let checked = self.compare(&trail, snapshot);
        self.live.set_trail(checked.snapshot.clone().map(Trail::shortened));
        checked
    }

    /// A rejected command changes nothing. In Rust the compiler sees to that. Rejections may come
    /// in masses, so they are checked only now and then, until one of a service's states diverges.
    pub(super) fn after_rejection(&mut self) -> Checked {
        if self.service.kind != Kind::EventSourced || !self.is_interpreted() {
            return Checked::default();
        }
        let start = clock::now();
        let (has_diverged, rests_until) = self.record(|it| (it.has_diverged, it.rests_until));
        if has_diverged {
            self.live.retire();
        }
        let may_check = !has_diverged && rests_until.is_none_or(|until| until <= start);
        let Some(trail) = self.live.trail().filter(|_| may_check).cloned() else {
            return Checked::default();
        };
        let checked = match self.live.snapshot() {
            Ok(snapshot) => self.compare(&trail, snapshot),
            Err(failure) => Checked { failure: Some(failure), ..Checked::default() },
        };
        let rest = start.elapsed() * limits::TWIN_REST;
        self.record(|record| record.rests_until = Some(start + rest));
        checked
    }

    fn compare(&mut self, trail: &Trail, snapshot: Option<Message>) -> Checked {
        let compared = match snapshot {
            Some(snapshot) => self.compare_snapshots(trail, snapshot),
            None => self.compare_fields(trail),
        };
        let checked = match compared {
            Ok(checked) => checked,
            // The host is short of something, or the fold is too slow for one call.
            Err(failure) if failure.may_pass() => return Checked::default(),
            Err(failure) => {
                let reason = format!("its events cannot be applied a second time: {failure}");
                Checked { doubt: Some(reason), ..Checked::default() }
            }
        };
        if checked.failure.is_some() || checked.doubt.is_some() {
            self.record(|record| record.has_diverged = true);
            self.live.retire();
        }
        checked
    }

    fn compare_snapshots(&self, trail: &Trail, live: Message) -> Result<Checked, Failure> {
        // Earlier twins may have left something in the spare's globals, so only agreement counts.
        if let Some(spare) = self.record(|record| record.spare.take()) {
            let folded = self.fold(&spare, trail).and_then(|mut twin| twin.snapshot());
            if folded.is_ok_and(|folded| folded.as_ref() == Some(&live)) {
                self.keep(spare);
                return Ok(Checked { snapshot: Some(live), ..Checked::default() });
            }
        }
        let fresh = self.fresh(0)?;
        let mut twin = self.add(&fresh)?;
        if trail.base().is_some_and(|base| twin.restore(base).is_err()) {
            // The module cannot read its snapshots, so they never become a state.
            return Ok(Checked { snapshot: Some(live), ..Checked::default() });
        }
        apply(&mut twin, trail)?;
        let snapshot = twin.snapshot()?;
        drop(twin);
        self.keep(fresh);
        let pool = &self.service.module.pool;
        let found = snapshot.as_ref().and_then(|it| difference::between_snapshots(pool, &live, it));
        Ok(Checked { snapshot, failure: found.map(|found| self.diverged(&found)), doubt: None })
    }

    fn compare_fields(&mut self, trail: &Trail) -> Result<Checked, Failure> {
        let mut checked = Checked::default();
        if !self.is_interpreted() || trail.is_shortened {
            return Ok(checked);
        }
        let Some(live) = picture(self.live)? else { return Ok(checked) };
        let agrees = |shared: &SharedInstance| -> Result<_, Failure> {
            let folded = picture(&mut self.fold(shared, trail)?)?;
            Ok(folded.and_then(|folded| difference::between(&live, &folded)))
        };
        if let Some(spare) = self.record(|record| record.spare.take())
            && matches!(agrees(&spare), Ok(None))
        {
            self.keep(spare);
            return Ok(checked);
        }
        let fresh = self.fresh(0)?;
        checked.doubt = agrees(&fresh)?.map(|found| self.diverged(&found).to_string());
        self.keep(fresh);
        Ok(checked)
    }

    /// After each command in a strict host. `before` is the trail that the command found.
    pub(super) fn strictly(
        &mut self,
        before: &Trail,
        command: &Command,
        handled: &GuestResponse,
    ) -> Result<(), Failure> {
        match handled.as_ref().map(|outcome| &outcome.state_change) {
            Ok(StateChange::Update(state)) => {
                self.live.set_trail(Some(Trail::from(Some(state.clone()))));
            }
            Ok(StateChange::Delete) => self.live.set_trail(Some(Trail::default())),
            Ok(StateChange::None) | Err(_) => {}
        }
        let Some(after) = self.live.trail().cloned() else { return Ok(()) };
        if !self.service.module.sdk.starts_with("stead-sdk-") {
            return Ok(());
        }
        let live = if self.is_interpreted() { picture(self.live)? } else { None };
        let later_ms = command.now_ms + limits::TWIN_LATER_MS;
        let shared = self.fresh(later_ms)?;
        if live.is_some() && self.service.share > 1 {
            self.find_leak(&shared, &after)?;
        }
        let mut twin = self.fold(&shared, &after)?;
        if let Some(live) = live.as_ref().filter(|_| !after.is_shortened)
            && let Some(found) = picture(&mut twin)?.and_then(|it| difference::between(live, &it))
        {
            return Err(self.diverged(&found));
        }
        // Only the twin may crash over a snapshot: that costs a command nothing.
        if let Ok(Some(folded)) = twin.snapshot()
            && let Some(live) = self.live.snapshot()?
            && let Some(found) =
                difference::between_snapshots(&self.service.module.pool, &live, &folded)
        {
            return Err(self.diverged(&found));
        }
        // An SDK without pictures seeds its random numbers once, so its answers may differ.
        if live.is_some() || !self.is_interpreted() {
            self.compare_answers(before, command, handled, later_ms)?;
        }
        Ok(())
    }

    /// Folding one entity must not change the next one.
    fn find_leak(&self, shared: &SharedInstance, trail: &Trail) -> Result<(), Failure> {
        let first = picture(&mut self.add(shared)?)?;
        drop(self.fold(shared, trail)?);
        let second = picture(&mut self.add(shared)?)?;
        match first.zip(second).and_then(|(first, second)| difference::between(&first, &second)) {
            Some(StateDifference { field, .. }) => Err(Failure::Diverged {
                reason: format!(
                    "{field} is shared with other entities, through an attribute of the class or a \
                     global, and has changed; give each entity its own in the constructor"
                ),
            }),
            None => Ok(()),
        }
    }

    /// Finds what no field shows: globals, private fields and closures.
    fn compare_answers(
        &self,
        before: &Trail,
        command: &Command,
        handled: &GuestResponse,
        later_ms: u64,
    ) -> Result<(), Failure> {
        let shared = self.fresh(later_ms)?;
        let mut twin = self.fold(&shared, before)?;
        let again = twin.handle(command)?;
        // A generator in Rust is seeded at its first use, and goes on from there.
        let is_by_chance = !self.is_interpreted() && twin.has_drawn_random();
        let text = |handled: &GuestResponse| difference::sorted(format!("{handled:?}").as_bytes());
        if is_by_chance || text(handled) == text(&again) {
            return Ok(());
        }
        let (method, rule) = (&command.method, self.rule());
        let reason = format!(
            "{method} has another outcome after the entity is loaded again, so it reads a global or \
             a private field that is not stored; {rule}"
        );
        Err(Failure::Diverged { reason })
    }

    fn diverged(&self, StateDifference { field, one, other }: &StateDifference) -> Failure {
        let rule = self.rule();
        let reason = format!("{field} is {one}, but {other} after loading it again; {rule}");
        Failure::Diverged { reason }
    }

    /// Whether the last warning about the service is long enough ago.
    pub(super) fn may_warn(&self) -> bool {
        let now = clock::now();
        self.record(|record| {
            record.warned_at.take_if(|at| now - *at >= limits::TWIN_WARNING_EVERY);
            record.warned_at.is_none() && record.warned_at.replace(now).is_none()
        })
    }

    fn rule(&self) -> &'static str {
        if self.service.kind == Kind::Value { RULE_OF_VALUES } else { RULE }
    }

    fn is_interpreted(&self) -> bool {
        let sdk = &self.service.module.sdk;
        sdk.starts_with("stead-sdk-typescript/") || sdk.starts_with("stead-sdk-python/")
    }

    /// Outside of commands, its clock shows `now_ms`.
    fn fresh(&self, now_ms: u64) -> Result<SharedInstance, Failure> {
        let Service { module, name, limits, .. } = self.service;
        SharedInstance::start_at(&module.component, name.as_str(), *limits, now_ms)
    }

    fn add(&self, shared: &SharedInstance) -> Result<Instance, Failure> {
        let mut twin = shared.try_add(self.address.id.as_str())?;
        twin.set_trail(None);
        Ok(twin)
    }

    fn fold(&self, shared: &SharedInstance, trail: &Trail) -> Result<Instance, Failure> {
        let mut twin = self.add(shared)?;
        if let Some(base) = trail.base() {
            twin.restore(base)?;
        }
        apply(&mut twin, trail)?;
        Ok(twin)
    }

    fn keep(&self, spare: SharedInstance) {
        if spare.memory_bytes() <= limits::TWIN_SPARE_BYTES_MAX {
            self.record(|record| record.spare = Some(spare));
        }
    }

    fn record<R>(&self, change: impl FnOnce(&mut TwinRecord) -> R) -> R {
        self.service.module.component.twins().with(self.service.name.as_str(), change)
    }
}

fn apply(twin: &mut Instance, trail: &Trail) -> Result<(), Failure> {
    trail.events().chunks(limits::TWIN_BATCH_EVENTS).try_for_each(|events| twin.apply(events))
}

/// None if the SDK is older than pictures, or the state too large.
fn picture(instance: &mut Instance) -> Result<Option<Fields>, Failure> {
    let command = Command {
        method: PICTURE.into(),
        payload: Bytes::new(),
        metadata: Vec::new(),
        id: String::new(),
        now_ms: 0,
        seed: 0,
        trace: Trace::default(),
    };
    Ok(match instance.handle(&command)? {
        Ok(Outcome { answer: Answer::Reply(picture), .. }) => {
            Some(difference::of_picture(&picture))
        }
        _ => None,
    })
}
