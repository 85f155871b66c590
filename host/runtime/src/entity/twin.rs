//! Checks that the state of an entity is the fold of its events, by folding them once more into a
//! twin in another WebAssembly instance. That finds whatever else has changed the state, in any
//! language.
//!
//! A snapshot is stored only as a twin gives it. That costs a second `apply` for each event, and
//! nothing that grows with the state except at a snapshot. In a module with state checks, some single
//! commands are checked too, within a share of the time. A strict host compares after every command.
//!
//! Handlers in Rust cannot change the state, so only their snapshots and outcomes are compared. A module that was built
//! without one of our SDKs gets checks of its state only if it declares them.

mod map_order;
mod slips;
mod stale_response;
mod strict;

use bytes::Bytes;
use serde_json::Value as Json;

use crate::entity::difference::{self, Fields, StateDifference};
use crate::limits;
use stead_common::clock::{self, Instant};
use stead_common::trace::Trace;
use stead_common::{Address, Message};
use stead_registry::{Kind, Service};
use stead_wasm::{
    Answer, Command, Failure, Instance, Outcome, Rejection, SharedInstance, StateChange, Trail,
    TwinRecord, twins,
};

pub(super) use strict::HandledByLive;

/// The command with which a module with state checks lists the fields of an entity.
const PICTURE: &str = "stead.Picture";
/// With this payload, they answer with a JSON object. The SDKs of earlier releases ignore it.
const AS_JSON: &[u8] = b"json";
/// Snapshots are counted like the calls of a method with this name.
const SNAPSHOT: &str = "stead.Snapshot";
const RULE_OF_SNAPSHOTS: &str = "snapshot and restore must keep the whole state";
const RULE_OF_VALUES: &str = "only what is passed to ctx.update is stored";
const RULE_OF_GO_VALUES: &str = "only what is passed to ctx.Update is stored";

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
    /// The fields differ. That may be a cache.
    pub(super) doubt: Option<String>,
    /// The live state is right, but the snapshot may not be.
    pub(super) warning: Option<String>,
}

impl Checked {
    /// The live instance has given no snapshot.
    fn without_snapshot(failure: Failure) -> Self {
        let is_crash =
            !failure.comes_from_sharing() && !matches!(failure, Failure::LargeState { .. });
        Self { failure: is_crash.then_some(failure), ..Self::default() }
    }

    /// The error is the twin's.
    fn of(compared: Result<Self, Failure>) -> Self {
        compared.unwrap_or_else(|failure| {
            let doubt = format!("its events cannot be applied a second time: {failure}");
            // Else the host is short of something, or the state is too large for one call.
            let is_harmless = failure.may_pass() || matches!(failure, Failure::LargeState { .. });
            Self { doubt: Some(doubt).filter(|_| !is_harmless), ..Self::default() }
        })
    }
}

/// What follows a command.
pub(super) enum PlannedCheck {
    None,
    /// [`Twin::after_first_call`]
    FirstCall,
    /// [`Twin::strictly`], with the trail that the command finds.
    Strict(Trail),
}

impl Twin<'_> {
    /// Before a command.
    #[inline]
    pub(super) fn prepare(
        &mut self,
        method: &str,
        next_snapshot: Instant,
    ) -> Result<PlannedCheck, Failure> {
        let kind = self.service.kind;
        if kind == Kind::EventSourced && self.live.is_replayed() {
            self.begin_trail(next_snapshot)?;
        }
        let planned = match self.live.trail() {
            Some(trail) if kind != Kind::Workflow => self.plan(trail, method),
            _ => PlannedCheck::None,
        };
        if kind != Kind::EventSourced && matches!(planned, PlannedCheck::None) {
            self.live.set_trail(None);
        }
        Ok(planned)
    }

    fn plan(&self, trail: &Trail, method: &str) -> PlannedCheck {
        if self.is_strict() {
            let is_due = self.gets_twins()
                && (trail.event_count() < limits::STRICT_EVENTS_MAX || self.has_time());
            return if is_due { PlannedCheck::Strict(trail.clone()) } else { PlannedCheck::None };
        }
        match self.has_state_checks() && self.is_new(method) {
            true => PlannedCheck::FirstCall,
            false => PlannedCheck::None,
        }
    }

    /// A replay may be too long for a trail. Its result is a fold, so a snapshot of it serves.
    fn begin_trail(&mut self, next_snapshot: Instant) -> Result<(), Failure> {
        if !self.gets_twins() {
            self.live.set_trail(None);
        } else if self.live.trail().is_none()
            && self.record(|record| record.has_long_replays)
            && clock::now() >= next_snapshot
        {
            self.record(|record| record.has_long_replays = false);
            let snapshot = self.live.snapshot()?;
            self.live.set_trail(snapshot.map(Trail::shortened));
            self.record(|record| record.has_long_replays = true);
        }
        Ok(())
    }

    /// The trail of a value entity is its stored state.
    fn follow(&mut self, response: &GuestResponse) {
        match response.as_ref().map(|outcome| &outcome.state_change) {
            Ok(StateChange::Update(state)) => {
                self.live.set_trail(Some(Trail::from(Some(state.clone()))));
            }
            Ok(StateChange::Delete) => self.live.set_trail(Some(Trail::default())),
            Ok(StateChange::None) | Err(_) => {}
        }
    }

    /// When a snapshot is due, or the trail is full.
    pub(super) fn snapshot(&mut self) -> Checked {
        let snapshot = match self.live.snapshot() {
            Ok(snapshot) => snapshot,
            Err(failure) => return Checked::without_snapshot(failure),
        };
        let Some(trail) = self.live.trail().cloned() else {
            if snapshot.is_none() || !self.gets_twins() {
                return Checked { snapshot, ..Checked::default() };
            }
            self.record(|record| record.has_long_replays = true);
            self.live.retire();
            return Checked::default();
        };
        let is_long = trail.event_count() >= limits::STRICT_EVENTS_MAX;
        let Some(snapshot) = snapshot else {
            let doubt = if self.is_strict() { None } else { self.sample().flatten() };
            if trail.is_full() || !self.is_strict() && (is_long || !self.has_state_checks()) {
                self.live.set_trail(None);
            }
            return Checked { doubt, ..Checked::default() };
        };
        let mut checked = Checked::of(self.compare_snapshots(&trail, snapshot));
        if let (Some(snapshot), None) = (&checked.snapshot, &checked.failure) {
            checked.warning = self.find_forgotten(&trail, snapshot);
        }
        if !self.is_strict() || trail.is_full() {
            self.live.set_trail(checked.snapshot.clone().map(Trail::shortened));
        } else if is_long {
            // Loaded from this snapshot, it has a short trail, and all its fields can be compared.
            self.live.retire();
        }
        checked
    }

    /// A field that is as new after a restore may be one that no outcome reads, so this only warns.
    fn find_forgotten(&self, trail: &Trail, snapshot: &Message) -> Option<String> {
        if !self.has_state_checks()
            || trail.is_shortened
            || !self.is_new(SNAPSHOT)
            || !self.has_time()
        {
            return None;
        }
        self.record(|record| *record.checked_calls.entry(SNAPSHOT.into()).or_default() += 1);
        let start = clock::now();
        let field = self.forgotten_field(trail, snapshot);
        self.count_time(start);
        Some(format!("{} is lost in a snapshot; {RULE_OF_SNAPSHOTS}", field?))
    }

    fn forgotten_field(&self, trail: &Trail, snapshot: &Message) -> Option<String> {
        let shared = self.fresh(0).ok()?;
        let fields = |trail: &Trail| picture(&mut self.fold(&shared, trail).ok()?).ok()?;
        let (empty, restored) = (Trail::default(), Trail::from(Some(snapshot.clone())));
        difference::forgotten(&fields(&empty)?, &fields(trail)?, &fields(&restored)?)
    }

    /// Whether few calls of a method have been checked so far.
    fn is_new(&self, method: &str) -> bool {
        self.record(|record| {
            record.checked_calls.get(method).is_none_or(|calls| *calls < limits::TWIN_FIRST_CALLS)
        })
    }

    /// Returns why the state is wrong, if it is. A method that has changed it stays under watch.
    pub(super) fn after_first_call(
        &mut self,
        method: &str,
        response: &GuestResponse,
    ) -> Option<String> {
        self.follow(response);
        let sampled = match response {
            Err(_) if self.service.kind == Kind::EventSourced => self.sample_rejection(),
            Ok(outcome) if !outcome.events.is_empty() => {
                self.sample().map(|doubt| doubt.or_else(|| self.sample_folds()))
            }
            _ => self.sample(),
        };
        self.record(|record| {
            let calls = record.checked_calls.entry(method.into()).or_default();
            match sampled {
                Some(Some(_)) => *calls = 0,
                Some(None) => *calls += 1,
                None => {}
            }
        });
        sampled.flatten()
    }

    /// A rejected command changes nothing. In Rust the compiler sees to that, and in a value entity
    /// the SDK.
    pub(super) fn after_rejection(&mut self) -> Option<String> {
        let is_open = self.service.kind == Kind::EventSourced && self.has_state_checks();
        if is_open { self.sample_rejection().flatten() } else { None }
    }

    /// Rejections may come in masses. One that is not checked is trusted, unless another one has
    /// changed a state.
    fn sample_rejection(&mut self) -> Option<Option<String>> {
        let sampled = self.sample();
        let is_careless = self.record(|record| {
            record.has_careless_rejections |= matches!(sampled, Some(Some(_)));
            record.has_careless_rejections
        });
        if is_careless && sampled.is_none() && self.live.trail().is_some() {
            self.live.retire();
        }
        sampled
    }

    /// Compares the states, if the module has state checks. None if there is no time or no trail for it.
    fn sample(&mut self) -> Option<Option<String>> {
        let trail = self.live.trail()?;
        if !self.has_state_checks() || !self.has_time() {
            return None;
        }
        let trail = trail.clone();
        let start = clock::now();
        let fields = if trail.is_shortened { None } else { self.live_fields() };
        let checked = match fields {
            Some(fields) => Checked::of(self.compare_fields(&trail, &fields)),
            None if self.live.is_lost() => Checked::default(),
            None => match self.live.snapshot() {
                Ok(Some(snapshot)) => Checked::of(self.compare_snapshots(&trail, snapshot)),
                Ok(None) => Checked::default(),
                Err(failure) => Checked::without_snapshot(failure),
            },
        };
        self.count_time(start);
        Some(checked.failure.map(|failure| failure.to_string()).or(checked.doubt))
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
        let failure = found.map(|found| self.diverged(&found));
        Ok(Checked { snapshot, failure, ..Checked::default() })
    }

    fn compare_fields(&self, trail: &Trail, live: &Fields) -> Result<Checked, Failure> {
        let difference = |shared: &SharedInstance| -> Result<_, Failure> {
            let folded = picture(&mut self.fold(shared, trail)?)?;
            Ok(folded.and_then(|folded| difference::between(live, &folded)))
        };
        if let Some(spare) = self.record(|record| record.spare.take())
            && matches!(difference(&spare), Ok(None))
        {
            self.keep(spare);
            return Ok(Checked::default());
        }
        let fresh = self.fresh(0)?;
        let doubt = difference(&fresh)?.map(|found| self.diverged(&found).to_string());
        self.keep(fresh);
        Ok(Checked { doubt, ..Checked::default() })
    }

    /// A picture that exceeds a limit of the instance is no fault of its code, but spends it.
    fn live_fields(&mut self) -> Option<Fields> {
        if !self.has_state_checks() {
            return None;
        }
        picture(self.live).inspect_err(|_| self.live.retire()).ok()?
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

    fn rule(&self) -> String {
        if self.service.kind == Kind::Value {
            let rule = if self.is_go() { RULE_OF_GO_VALUES } else { RULE_OF_VALUES };
            return rule.into();
        }
        let others = if self.is_go() {
            "random numbers, a global nor the order of a map"
        } else {
            "random numbers nor a global"
        };
        if self.service.module.component.declared_properties().sees_event_time() {
            format!(
                "only apply may change the state or put the time into it, and it must depend on neither {others}"
            )
        } else {
            format!(
                "only apply may change the state, and it must depend on neither the clock, {others}"
            )
        }
    }

    fn has_state_checks(&self) -> bool {
        self.service.module.has_state_checks()
    }

    fn gets_twins(&self) -> bool {
        twins::is_checked(&self.service.module.sdk) || self.has_state_checks()
    }

    fn is_go(&self) -> bool {
        twins::is_go(&self.service.module.sdk)
    }

    fn is_strict(&self) -> bool {
        self.service.module.component.is_strict()
    }

    fn has_time(&self) -> bool {
        self.record(|record| record.has_time(clock::now()))
    }

    fn count_time(&self, start: Instant) {
        self.record(|record| record.count_time(start, clock::now()));
    }

    /// Outside of commands and events, its clock shows `now_ms`.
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

/// A field that the first instance has and the second one, which was restored from its snapshot, has as a new one would.
pub(super) fn lost_field(
    service: &Service,
    address: &Address,
    folded: &mut Instance,
    restored: &mut Instance,
) -> Option<String> {
    if !service.module.has_state_checks() {
        return None;
    }
    let empty = picture(&mut service.instantiate(address).ok()?).ok()??;
    difference::forgotten(&empty, &picture(folded).ok()??, &picture(restored).ok()??)
}

fn apply(twin: &mut Instance, trail: &Trail) -> Result<(), Failure> {
    trail.events().chunks(limits::TWIN_BATCH_EVENTS).try_for_each(|events| twin.apply(events))
}

/// None if the SDK is older than pictures, or the state too large.
fn picture(instance: &mut Instance) -> Result<Option<Fields>, Failure> {
    Ok(ask_for_picture(instance, b"")?.map(|picture| difference::of_picture(&picture)))
}

/// The fields of an entity with state checks, for people. None if the SDK is older than pictures.
pub(super) fn fields_as_json(instance: &mut Instance) -> Result<Option<Json>, Failure> {
    let Some(picture) = ask_for_picture(instance, AS_JSON)? else { return Ok(None) };
    let by_paths = |_| difference::of_picture(&picture).into_iter().collect();
    Ok(Some(serde_json::from_slice(&picture).unwrap_or_else(by_paths)))
}

fn ask_for_picture(
    instance: &mut Instance,
    payload: &'static [u8],
) -> Result<Option<Bytes>, Failure> {
    let command = Command {
        method: PICTURE.into(),
        payload: Bytes::from_static(payload),
        metadata: Vec::new(),
        id: String::new(),
        now_ms: 0,
        seed: 0,
        trace: Trace::default(),
        connections: None,
    };
    Ok(match instance.handle(&command)? {
        Ok(Outcome { answer: Answer::Reply(picture), .. }) => Some(picture),
        _ => None,
    })
}
