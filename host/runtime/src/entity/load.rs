//! From the journal to an instance with an entity's state, now or at any earlier time.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::entity::crash::Crashes;
use crate::entity::life::Life;
use crate::entity::sharing::{GroupMember, InstanceGroups};
use crate::limits;
use stead_common::{
    Address, Code, FairPermit, FairPermits, JournalName, Message, PoolSizes, Seq, Status, clock,
};
use stead_journal::{ActivationRows, Journal, Snapshot, StoreError, StoredEvent};
use stead_registry::history::{self, History, HistoryStep};
use stead_registry::kind::ending::{self, Reason, VisibleEvents};
use stead_registry::kind::{value, workflow};
use stead_registry::output::OutputEntry;
use stead_registry::{Kind, Service};
use stead_wasm::{Failure, Instance, TimedEvent};

pub(crate) struct Loader {
    pub(super) journal: Journal,
    crashes: Arc<Crashes>,
    at_once: Arc<FairPermits<JournalName>>,
    interrupted: Mutex<HashMap<Address, Weak<()>>>,
}

/// The WebAssembly instance into which a state is loaded.
#[derive(Clone, Copy)]
pub(super) enum Home<'a> {
    /// One of its own.
    Alone,
    /// One of its own, with more memory and time than the type's limits. A replay into it is slower.
    WithReserve,
    /// One with other entities of its type.
    Shared(&'a InstanceGroups),
}

/// A fresh instance with the state after event `seq`.
pub(super) struct LoadedInstance {
    pub(super) instance: Instance,
    pub(super) member: Option<GroupMember>,
    pub(super) seq: Seq,
    pub(super) replayed: u64,
    pub(super) life: Life,
    pub(super) unknown: value::UnknownFields,
    /// Of all its receipts, if they were read.
    pub(super) receipt_keys: Option<Vec<String>>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("{0}")]
    Guest(#[from] Failure),
    #[error("{0}")]
    Store(#[from] StoreError),
    /// Of a value entity: the store has dropped the state that was asked for.
    #[error("the state {at} is no longer kept; the oldest one that is has the version {oldest}")]
    Forgotten { at: Seq, oldest: Seq },
}

impl LoadError {
    pub(super) fn is_at_limit(&self) -> bool {
        matches!(self, Self::Guest(failure) if failure.is_at_limit())
    }
}

impl Loader {
    pub(super) fn new(journal: Journal, crashes: Arc<Crashes>) -> Self {
        let at_once = FairPermits::new(PoolSizes {
            total: limits::ACTIVATIONS_AT_ONCE_MAX,
            per_user: limits::ACTIVATIONS_PER_TYPE_MAX,
            guaranteed: limits::ACTIVATIONS_GUARANTEED,
        });
        Self { journal, crashes, at_once, interrupted: Mutex::default() }
    }

    /// Replays of a workflow fail until the result is dropped, so that its termination waits for none.
    pub(super) fn interrupt(&self, workflow: &Address) -> Arc<()> {
        let (mut interrupted, token) = (self.interrupted.lock(), Arc::new(()));
        interrupted.retain(|_, token| token.strong_count() > 0);
        interrupted.insert(workflow.clone(), Arc::downgrade(&token));
        token
    }

    /// Waits while too many entities are being loaded. The caller keeps the permit until it is
    /// done.
    pub(super) async fn permit(&self, of: &Address) -> FairPermit<JournalName> {
        self.at_once.acquire(&of.journal).await
    }

    /// Replays an entity's events up to and including `at` (all, if none) in a fresh instance.
    ///
    /// A snapshot that the guest cannot read, or over which it crashes, is left aside: the events
    /// alone give the same state.
    ///
    /// A load that runs out of memory or time is repeated with a reserve.
    pub(super) async fn load(
        &self,
        service: &Service,
        address: &Address,
        at: Option<Seq>,
        mut home: Home<'_>,
    ) -> Result<LoadedInstance, LoadError> {
        loop {
            match self.load_into(service, address, at, home).await {
                Err(error) if error.is_at_limit() && !matches!(home, Home::WithReserve) => {
                    home = Home::WithReserve
                }
                loaded => return loaded,
            }
        }
    }

    async fn load_into(
        &self,
        service: &Service,
        address: &Address,
        at: Option<Seq>,
        home: Home<'_>,
    ) -> Result<LoadedInstance, LoadError> {
        let is_value = service.kind == Kind::Value;
        let mut stored = ActivationRows::default();
        if at.is_none() {
            let events = if is_value { 1 } else { limits::ACTIVATION_EVENTS_MAX };
            stored = self.journal.activation(address, events).await?;
        } else {
            stored.entity = self.journal.load(address, at).await?;
        }
        let receipt_keys = stored.receipt_keys.take();
        let state = match is_value {
            true => stored.newest_events.last().map(|newest| &newest.event),
            false => stored.entity.snapshot.as_ref().map(|snapshot| &snapshot.state),
        };
        let shared_max = service.limits.memory_bytes_max / limits::SHARE_STATE_PART;
        let is_large = state.is_some_and(|state| state.size() > shared_max);
        let home = if is_large && matches!(home, Home::Shared(_)) { Home::Alone } else { home };
        let loaded = match is_value {
            true => self.load_value(service, address, (at, stored), home).await?,
            false => self.load_events(service, address, (at, stored), home).await?,
        };
        Ok(LoadedInstance { receipt_keys, ..loaded })
    }

    async fn load_events(
        &self,
        service: &Service,
        address: &Address,
        (at, ActivationRows { entity: stored, newest_events, .. }): (Option<Seq>, ActivationRows),
        home: Home<'_>,
    ) -> Result<LoadedInstance, LoadError> {
        let until = at.unwrap_or(stored.seq).min(stored.seq);
        let mut loaded = LoadedInstance::empty(service, address, home).await?;
        let run = match service.kind {
            Kind::Workflow => {
                Box::pin(workflow::present_run(&self.journal, address, until)).await?
            }
            _ => workflow::PresentRun::default(),
        };
        if run.has_ended
            && let Some((status, progress)) =
                Box::pin(workflow::ended_run(&self.journal, address, until)).await?
        {
            loaded.life.workflow = Some(progress);
            match loaded.restore(service, &status).await {
                Ok(()) => return Ok(LoadedInstance { seq: until, ..loaded }),
                // Modules of older SDKs need the events.
                Err(Failure::Refused { .. }) => {
                    loaded = LoadedInstance::empty(service, address, home).await?;
                }
                Err(failure) => return Err(failure.into()),
            }
        }
        loaded.seq = run.after;
        if let Some(Snapshot { seq, state }) = stored.snapshot {
            match loaded.restore(service, &state).await {
                Ok(()) => loaded.seq = seq,
                Err(failure @ (Failure::NoRoom { .. } | Failure::Lost | Failure::Crowded)) => {
                    return Err(failure.into());
                }
                Err(failure) => {
                    let service_name = service.name.to_arc();
                    if let Some(left_out) = self.crashes.warnings.admit(&service_name, clock::now())
                    {
                        tracing::warn!(
                            %address, %seq, %failure, left_out,
                            "this module cannot read the snapshot; replaying every event"
                        );
                    }
                    loaded = LoadedInstance::empty(service, address, home).await?;
                }
            }
        }
        let has_snapshot = loaded.seq > run.after;
        let mut replayed =
            self.replay(service, address, &mut loaded, (until, &newest_events), home).await;
        // A restore leaves holes in the memory, which a state near the limit may have no room for.
        let lacks_room = loaded.instance.uses_reserve()
            || matches!(replayed, Err(LoadError::Guest(Failure::Memory { .. })));
        if has_snapshot && lacks_room {
            loaded = LoadedInstance::empty(service, address, home).await?;
            loaded.seq = run.after;
            replayed =
                Box::pin(self.replay(service, address, &mut loaded, (until, &[]), home)).await;
        }
        match replayed {
            // Whatever is wrong with the events of a workflow, it is over.
            Err(LoadError::Guest(failure))
                if service.kind == Kind::Workflow && !failure.comes_from_sharing() =>
            {
                let page =
                    self.journal.events(address, until, 1, limits::REPLAY_BATCH_BYTES).await?;
                let last = page.events.into_iter().map(history::timed);
                let last: Vec<_> =
                    last.filter(|timed| workflow::is_terminated(&timed.event)).collect();
                if last.is_empty() {
                    return Err(failure.into());
                }
                loaded = LoadedInstance {
                    seq: until,
                    ..LoadedInstance::empty(service, address, home).await?
                };
                loaded.apply(service, &last).await?;
            }
            replayed => replayed?,
        }
        loaded.life.began = loaded.life.began.max(run.life_began);
        if until > Seq::ZERO && service.has_durable_streams() {
            let tasks = self.journal.tasks_of(address).await?;
            let visible = VisibleEvents::of(&self.journal, address, &tasks).await?;
            loaded.life.began = loaded.life.began.max(visible.tombstone);
            loaded.life.first_shown =
                if visible.first > Seq(1) { visible.first } else { Seq::ZERO };
        }
        Ok(loaded)
    }

    async fn load_value(
        &self,
        service: &Service,
        address: &Address,
        (at, mut stored): (Option<Seq>, ActivationRows),
        home: Home<'_>,
    ) -> Result<LoadedInstance, LoadError> {
        let (seq, event) = match stored.newest_events.pop() {
            Some(newest) => (newest.seq, Some(newest.event)),
            None => self.value_event(address, at, stored.entity.seq).await?,
        };
        let state = event.as_ref().and_then(value::state).cloned();
        let mut loaded = LoadedInstance::empty(service, address, home).await?;
        loaded.life.is_new = state.is_none();
        loaded.life.is_erased = event.as_ref().and_then(ending::reason) == Some(Reason::Erased);
        if let Some(state) = state {
            loaded.restore(service, &state).await?;
            loaded.unknown = value::UnknownFields::of(&state, &service.module.pool);
            loaded.replayed = 1;
        }
        loaded.seq = seq;
        Ok(loaded)
    }

    /// The version of a value entity at `at` (its newest, if none or later), and the state. That is
    /// one event.
    pub(super) async fn value(
        &self,
        address: &Address,
        at: Option<Seq>,
    ) -> Result<(Seq, Option<Message>), LoadError> {
        let newest = self.journal.load(address, at).await?.seq;
        let (seq, event) = self.value_event(address, at, newest).await?;
        Ok((seq, event.filter(|event| value::state(event).is_some())))
    }

    /// `newest` is the version that the store has just named.
    async fn value_event(
        &self,
        address: &Address,
        at: Option<Seq>,
        mut newest: Seq,
    ) -> Result<(Seq, Option<Message>), LoadError> {
        for _ in 0..limits::VALUE_READS_MAX {
            let seq = at.unwrap_or(newest).min(newest);
            if seq == Seq::ZERO {
                return Ok((seq, None));
            }
            let page = self.journal.events(address, seq, 1, limits::REPLAY_BATCH_BYTES).await?;
            match page.events.into_iter().next() {
                Some(stored) if stored.seq == seq => {
                    return Ok((seq, Some(stored.event)));
                }
                Some(stored) if seq < newest => {
                    return Err(LoadError::Forgotten { at: seq, oldest: stored.seq });
                }
                // It was the newest until another node replaced it, just now.
                Some(_) => {}
                // It was removed, just now.
                None if self.journal.load(address, None).await?.seq < seq => {}
                None => return Err(history::missing(seq).into()),
            }
            newest = self.journal.load(address, at).await?.seq;
        }
        let reason = "the entity's state is replaced faster than it can be read".into();
        Err(StoreError::Read { reason }.into())
    }

    /// The state after event `until` in an instance of its own, from this state or else from the events alone.
    pub(super) async fn fold(
        &self,
        service: &Service,
        address: &Address,
        start: Option<Snapshot>,
        until: Seq,
        home: Home<'_>,
    ) -> Result<LoadedInstance, LoadError> {
        let mut loaded = LoadedInstance::empty(service, address, home).await?;
        if let Some(Snapshot { seq, state }) = start {
            loaded.restore(service, &state).await?;
            loaded.seq = seq;
        }
        self.fold_on(service, address, &mut loaded, until).await.map(|()| loaded)
    }

    pub(super) async fn fold_on(
        &self,
        service: &Service,
        address: &Address,
        loaded: &mut LoadedInstance,
        until: Seq,
    ) -> Result<(), LoadError> {
        let home = if loaded.instance.has_reserve() { Home::WithReserve } else { Home::Alone };
        self.replay(service, address, loaded, (until, &[]), home).await
    }

    async fn apply_commands(
        &self,
        service: &Service,
        address: &Address,
        loaded: &mut LoadedInstance,
        events: &[TimedEvent],
    ) -> Result<(), Failure> {
        for command in workflow::commands(events) {
            if self.interrupted.lock().get(address).is_some_and(|token| token.strong_count() > 0) {
                let reason = "an operator terminates the workflow".into();
                return Err(Failure::Refused { what: "events", reason });
            }
            loaded.apply(service, command).await?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn replay(
        &self,
        service: &Service,
        address: &Address,
        loaded: &mut LoadedInstance,
        (until, newest_events): (Seq, &[StoredEvent]),
        home: Home<'_>,
    ) -> Result<(), LoadError> {
        let mut history = History::new(&self.journal, address, loaded.seq, until)
            .with_newest(address, newest_events);
        while let Some(step) = history.next().await? {
            let trimmed = match step {
                HistoryStep::StartAgain(trimmed) => trimmed,
                HistoryStep::Events(events) => {
                    let count = events.len() as u64;
                    if service.kind == Kind::Workflow {
                        let progress = loaded.life.workflow.get_or_insert_default();
                        events.iter().for_each(|it| progress.replayed(it.seq, it.at_ms, &it.event));
                    }
                    let events: Vec<_> = events.into_iter().map(history::timed).collect();
                    let applied = match service.kind {
                        Kind::Workflow => {
                            Box::pin(self.apply_commands(service, address, loaded, &events)).await
                        }
                        _ => loaded.apply(service, &events).await,
                    };
                    match applied {
                        Ok(()) => {
                            loaded.replayed += count;
                            continue;
                        }
                        Err(
                            failure @ (Failure::NoRoom { .. } | Failure::Lost | Failure::Crowded),
                        ) => {
                            return Err(failure.into());
                        }
                        // An operator may have brought the entity back to before these events.
                        Err(failure) if !history.start_again().await? => return Err(failure.into()),
                        Err(_) => None,
                    }
                }
            };
            let replayed = loaded.replayed;
            *loaded = LoadedInstance::empty(service, address, home).await?;
            loaded.replayed = replayed;
            if let Some(trimmed) = trimmed {
                match loaded.restore(service, &trimmed.state).await {
                    Err(failure) if failure.may_pass() || !history.start_again().await? => {
                        return Err(failure.into());
                    }
                    Err(_) => *loaded = LoadedInstance::empty(service, address, home).await?,
                    Ok(()) => {}
                }
            }
        }
        let (began, reason) = history.tombstone().unwrap_or_default();
        let is_erased = began == until && reason == Reason::Erased;
        let workflow = loaded.life.workflow.take();
        loaded.life =
            Life { began, is_new: began == until, is_erased, workflow, ..Life::default() };
        if service.kind == Kind::Workflow && !loaded.life.is_new {
            // Code that asks for more than is stored would reject, and so lose, results and timers.
            loaded.instance.claim().await;
            let permit = service.worker_permit().await;
            let checked = permit.run(|| workflow::replayed_markers(&mut loaded.instance));
            loaded.instance.release();
            if let Some(step) = checked?.changed_requests.first() {
                service.output.add(OutputEntry {
                    service: service.name.to_arc(),
                    entity_id: address.id.to_arc(),
                    during: "replay".into(),
                    text: format!(
                        "the code gives the step {step:?} another request than was sent. Unless a deploy changed \
                         it, the workflow depends on something else than its history, such as a global variable"
                    ),
                    ..OutputEntry::default()
                });
            }
        }
        loaded.seq = until;
        Ok(())
    }
}

impl LoadedInstance {
    async fn empty(service: &Service, address: &Address, home: Home<'_>) -> Result<Self, Failure> {
        let (instance, member) = match home {
            Home::Alone => {
                (service.worker_permit().await.run(|| service.instantiate(address))?, None)
            }
            Home::WithReserve => {
                let Service { module, name, limits, .. } = service;
                let id = address.id.as_str();
                let start = || {
                    module.component.instantiate_with_reserve(
                        name.as_str(),
                        id,
                        *limits,
                        limits.for_load(),
                    )
                };
                (service.worker_permit().await.run(start)?, None)
            }
            Home::Shared(groups) => {
                let (instance, member) = groups.join(service, address).await?;
                (instance, Some(member))
            }
        };
        let (life, unknown) = Default::default();
        Ok(Self {
            instance,
            member,
            seq: Seq::ZERO,
            replayed: 0,
            life,
            unknown,
            receipt_keys: None,
        })
    }

    async fn restore(&mut self, service: &Service, state: &Message) -> Result<(), Failure> {
        self.step(service, |instance| instance.restore(state)).await
    }

    pub(super) async fn apply(
        &mut self,
        service: &Service,
        events: &[TimedEvent],
    ) -> Result<(), Failure> {
        if !self.instance.has_reserve() {
            return self.step(service, |instance| instance.apply(events)).await;
        }
        // Each event is a call of its own, and short calls do not give their worker to other tasks.
        for some in events.chunks(limits::RESERVE_STEP_EVENTS) {
            self.step(service, |instance| instance.apply(some)).await?;
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// A load gives up on a shared instance that has little memory left. It might fill it, or have to leave at once.
    async fn step(
        &mut self,
        service: &Service,
        run: impl FnOnce(&mut Instance) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let Self { instance, member, .. } = self;
        let check_room = || match member.as_ref().is_some_and(GroupMember::is_tight) {
            true => Err(Failure::Crowded),
            false => Ok(()),
        };
        instance.claim().await;
        let permit = service.worker_permit().await;
        let done = match instance.is_lost() {
            true => Err(Failure::Lost),
            false => check_room().and_then(|()| permit.run(|| run(instance))),
        };
        instance.release();
        // The neighbours keep an instance that this load has made larger.
        member.iter().for_each(|member| member.count_memory(false));
        done.and_then(|()| check_room())
    }
}

/// For who asks for a state, not for a command.
impl From<LoadError> for Status {
    fn from(error: LoadError) -> Self {
        match &error {
            LoadError::Guest(failure) => Status::failed_precondition(format!(
                "the state cannot be rebuilt from the events: {failure}"
            )),
            LoadError::Store(StoreError::Corrupt { .. }) => Status::data_loss(error.to_string()),
            LoadError::Store(StoreError::Purged { .. }) => {
                Status::new(Code::OutOfRange, error.to_string())
            }
            LoadError::Store(_) => Status::unavailable(error.to_string()),
            LoadError::Forgotten { .. } => Status::new(Code::OutOfRange, error.to_string()),
        }
    }
}
