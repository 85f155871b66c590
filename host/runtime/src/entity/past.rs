//! Earlier states: an entity goes back to one, or another entity begins with it.
//!
//! A restored or forked entity gets the TTL that its state had, counted from now. While the old events of a reused id
//! are not purged, a restore can go back to the state before the deletion, which cancels the purge. If that restore is
//! undone, the old state is deleted again with a new grace period.

pub(super) mod undone;

use std::sync::Arc;

use crate::entity::entities::Entities;
use crate::entity::hold::HeldEntity;
use crate::entity::life;
use crate::entity::store_errors::unreadable;
use crate::limits;
use crate::request::CallError;
use stead_common::log::OPERATOR;
use stead_common::{Address, Code, EntityId, Message, Seq, Status, clock};
use stead_journal::{EntityWrite, Fork, StoreError, StoredEvent, TaskKey, TaskKind};
use stead_proto::history::v1::EventRange;
use stead_registry::history::{self, HostEvent};
use stead_registry::kind::ending::{Expiry, Reason};
use stead_registry::kind::lives::{LifeReturn, Lives};
use stead_registry::kind::workflow::WorkflowProgress;
use stead_registry::kind::{ending, value};
use stead_registry::{Kind, Lifetime, Service};
use undone::Undone;

/// An entity as it was.
struct Past {
    kind: Kind,
    lifetime: Lifetime,
    seq: Seq,
    /// The events that make it up; none for a value entity.
    events: Vec<EventRange>,
    /// None if the guest has no snapshot to give, or if a value entity had no state.
    state: Option<Message>,
}

impl Entities {
    /// Brings an entity back to its state after event `at`, or a deleted one to its state before that. Nothing is rewritten:
    /// an event says so, whose number is returned. Pending effects and timers stay. Errors as of [`fork`](Self::fork).
    pub async fn restore(&self, address: &Address, at: Option<Seq>) -> Result<Seq, CallError> {
        self.journal().until_complete(address).await.map_err(unreadable)?;
        let _claim = self.endings().claim(address).await;
        let (at, tombstone) = match at {
            Some(at) => (self.with_state(address, at).await?, None),
            None => self
                .tombstone(address)
                .await
                .map(|(seq, reason)| (Seq(seq.0 - 1), Some((seq, reason))))?,
        };
        let past = self.past(address, Some(at), tombstone.is_some()).await;
        let past = past.map_err(|status| match tombstone {
            Some(_) if status.code == Code::OutOfRange => purged(address),
            _ => status,
        })?;
        let counting = (past.kind != Kind::Value).then_some(&past.events[..]);
        let undone =
            Undone::by_restore(self.journal(), address, at, counting).await.map_err(unreadable)?;
        let held = self.hold(address).await?;
        let tasks = self.journal().tasks_of(address).await.map_err(unreadable)?;
        if tasks.iter().any(|task| task.key.kind == TaskKind::Erase) {
            return Err(purged(address).into());
        }
        let new = held.next_write().await?;
        if new.after == at {
            let text =
                format!("{at} is the newest event of {address}; name an earlier one to go back to");
            return Err(Status::failed_precondition(text).into());
        }
        if tombstone.is_some_and(|(seq, _)| seq != new.after) {
            return Err(not_deleted(address).into());
        }
        let receipt = Some(undone.into_receipt(&new, at));
        let lives = Lives::of(&tasks);
        let mut expiry = lives.expiry_at(at);
        // Otherwise nothing could undo an expiry that was far too short.
        if let Some((_, Reason::Expired)) = tombstone {
            expiry = expiry.longer(Expiry::OfType, past.lifetime.expire_after);
        }
        // A trim that has begun would not wait until the views have read the restored events again.
        let trims = tasks.iter().filter(|it| {
            it.key.kind == TaskKind::Trim && it.key != TaskKey::TRIM && past.kind != Kind::Value
        });
        let tasks =
            trims.map(|it| ending::task(it.key, None)).chain(lives.missing_mark.clone()).collect();
        let mut write = EntityWrite { receipt, tasks, ..new };
        if past.kind == Kind::Workflow {
            let progress = WorkflowProgress::read(self.journal(), address, Seq::ZERO, at).await;
            write.workflow = progress.map_err(unreadable)?.row(write.after.plus(1));
        }
        let leaves_earlier_life = lives.began_at(write.after) < lives.began_at(at);
        self.go_back(&mut write, past, &lives, expiry).await?;
        self.complete(&mut write);
        let seq = held.store(write).await?;
        tracing::warn!(
            target: OPERATOR, %address, %at, event = %seq,
            "an operator brought an entity back to an earlier state"
        );
        if leaves_earlier_life {
            tracing::warn!(
                target: OPERATOR, %address,
                "a deleted state was restored and is deleted again; the events since its restore stay until the entity \
                 is deleted, trimmed or erased"
            );
        }
        Ok(seq)
    }

    /// Adds the events of a restore, and lets the entity have the life that it had then.
    async fn go_back(
        &self,
        write: &mut EntityWrite,
        past: Past,
        lives: &Lives,
        expiry: Expiry,
    ) -> Result<(), Status> {
        let present = lives.began_at(write.after);
        // Every life has the state before the first event.
        let life = if past.seq == Seq::ZERO { present } else { lives.began_at(past.seq) };
        let needed = past.events.first().map_or(write.after, |it| {
            Seq(if it.entity_id == write.address.id.as_str() { it.first } else { 0 })
        });
        let restored = history::restored(past.seq, past.events);
        match (past.kind, past.state) {
            (Kind::Value, None) => {
                write.events.push(value::event(None));
                return Ok(());
            }
            // No tombstone tells views that their rows are of another life.
            (Kind::Value, Some(state)) if life != present && present != write.after => {
                write.events = vec![restored, state]
            }
            (Kind::Value, Some(state)) => write.events.push(state),
            // That event is a tombstone.
            _ if life == past.seq && life > Seq::ZERO => {
                write.events.push(ending::tombstone(Reason::Deleted));
                return Ok(());
            }
            (_, state) => (write.events, write.snapshot) = (vec![restored], state),
        }
        if lives.is_plain() {
            return Ok(());
        }
        let kept = self.journal().beginning(&write.address).await.map_err(unreadable)?.first;
        let grace = life::purge_after(Some(&past.lifetime), self.endings().purge_after);
        let (seq, purge_ms) = (write.after.plus(1), ending::later(write.at_ms, grace));
        write.tasks.extend(lives.restore(&LifeReturn { seq, life, needed, kept, purge_ms }));
        write.tasks.extend([expiry.mark(write.head()), expiry.task(write.at_ms)]);
        Ok(())
    }

    /// The event with the state after event `at`. The one that announces a value's restored state changes nothing yet.
    async fn with_state(&self, address: &Address, at: Seq) -> Result<Seq, Status> {
        let live = self.inner.commands.runner.registry.live();
        if live.of_entity(address).is_none_or(|it| it.kind != Kind::Value) {
            return Ok(at);
        }
        let found =
            self.journal().events(address, at, 1, 0).await.map_err(unreadable)?.events.pop();
        Ok(match found.filter(|it| it.seq == at).and_then(|it| HostEvent::of(&it.event)) {
            Some(HostEvent::Restored(_)) => Seq(at.0 - 1),
            _ => at,
        })
    }

    /// Begins the entity `id` with the state that another one of its type had after event `at` (the newest, if none).
    /// Returns the number of that event. Effects and timers are left out.
    ///
    /// NOT_FOUND if there is no such entity, OUT_OF_RANGE for an event that is not there, FAILED_PRECONDITION for a
    /// workflow and for a state that cannot be rebuilt, ALREADY_EXISTS if `id` has a journal,
    /// [`CallError::NotHere`] if another node holds the shard of the entity that changes.
    pub async fn fork(
        &self,
        source: &Address,
        at: Option<Seq>,
        id: &EntityId,
    ) -> Result<Seq, CallError> {
        self.journal().until_complete(source).await.map_err(unreadable)?;
        let origin = self.origin(source).await?;
        let Past { kind, seq, events: ranges, state, .. } = self.past(source, at, false).await?;
        let expiry =
            Lives::of(&self.journal().tasks_of(source).await.map_err(unreadable)?).expiry_at(seq);
        let forked = history::forked(&source.id, seq, ranges.clone());
        let (events, snapshot) = match kind {
            Kind::Value => ([forked].into_iter().chain(state).collect(), None),
            _ => (vec![forked], state),
        };
        let address = Address { journal: source.journal.clone(), id: id.clone() };
        let held = self.hold(&address).await?;
        let mut write = EntityWrite { events, snapshot, ..held.next_write().await? };
        if write.after > Seq::ZERO {
            let text = format!("{address} has a journal already; choose an id that has none");
            return Err(Status::already_exists(text).into());
        }
        let forget = || self.journal().forget_forks(std::slice::from_ref(&address));
        forget().await.map_err(unreadable)?;
        let announced = async {
            self.announce(&held, source, (kind, seq), &ranges).await?;
            // A deleted entity that goes altogether leaves no task and no mark, and its numbers begin again.
            let is_there =
                self.newest_event(source).await?.is_some() && self.origin(source).await? == origin;
            is_there.then_some(()).ok_or_else(|| purged(source))
        };
        if let Err(status) = announced.await {
            // Otherwise the source's events are kept a little longer.
            let _ = forget().await;
            return Err(status.into());
        }
        self.complete(&mut write);
        if expiry != Expiry::OfType {
            write.tasks.extend([expiry.mark(write.head()), expiry.task(write.at_ms)]);
        }
        let head = held.store(write).await?;
        // Its erasure may have looked for forks before this one was recorded.
        let newest = self.newest_event(source).await?;
        if newest.is_some_and(|it| ending::reason(&it.event) == Some(Reason::Erased)) {
            let mut erasure = held.write_after(head);
            ending::complete_erasure(&mut erasure);
            held.store(erasure).await?;
            return Err(purged(source).into());
        }
        tracing::warn!(target: OPERATOR, %source, at = %seq, %address, "an operator forked an entity");
        Ok(seq)
    }

    /// Records a fork with each entity whose data it gets, and then checks that the data stays. A purge has its task before it
    /// looks for forks, so one of the two sees the other.
    async fn announce(
        &self,
        fork: &HeldEntity,
        source: &Address,
        (kind, at): (Kind, Seq),
        ranges: &[EventRange],
    ) -> Result<(), Status> {
        let journal = self.journal();
        let listed = ranges.iter().map(|it| (it.entity_id.as_str(), Seq(it.first), it.is_trimmed));
        for (id, first, is_trimmed) in listed.chain([(source.id.as_str(), at, true)]) {
            let source = Address::new(source.journal.clone(), id);
            let lives = Lives::of(&journal.tasks_of(&source).await.map_err(unreadable)?);
            let record = Fork {
                source: source.clone(),
                id: fork.address.id.clone(),
                at_ms: clock::unix_ms(),
                source_life: lives.began_at(first),
            };
            journal.add_fork(&record).await.map_err(unreadable)?;
            let tasks = journal.tasks_of(&source).await.map_err(unreadable)?;
            let takes_events = |key: TaskKey| match key.kind {
                TaskKind::Expire => false,
                // The fork of a value has a copy.
                TaskKind::Trim => kind != Kind::Value,
                TaskKind::Purge | TaskKind::Erase => true,
            };
            let why = match tasks
                .iter()
                .find(|task| task.key.seq >= first.max(Seq(1)) && takes_events(task.key))
                .map(|it| it.key.kind)
            {
                Some(TaskKind::Trim) => "are being trimmed; try again",
                Some(_) => "belong to a deleted entity; restore it first",
                None if journal.beginning(&source).await.map_err(unreadable)?.first
                    > first.plus(usize::from(is_trimmed)) =>
                {
                    "are no longer kept"
                }
                None => continue,
            };
            return Err(Status::failed_precondition(format!(
                "the events of {source} that the fork needs {why}"
            )));
        }
        Ok(())
    }

    async fn origin(&self, address: &Address) -> Result<Option<u64>, Status> {
        Ok(self.journal().origins(std::slice::from_ref(address)).await.map_err(unreadable)?.pop())
    }

    async fn newest_event(&self, address: &Address) -> Result<Option<StoredEvent>, Status> {
        let newest = self.journal().newest_events(std::slice::from_ref(address)).await;
        Ok(newest.map_err(unreadable)?.pop().flatten())
    }

    /// The number of the entity's newest event, which must be a tombstone.
    async fn tombstone(&self, address: &Address) -> Result<(Seq, Reason), Status> {
        match self.newest_event(address).await? {
            None => Err(Status::not_found(format!(
                "there is no entity {address}; if it was deleted, its data is purged"
            ))),
            Some(newest) => match ending::reason(&newest.event) {
                Some(Reason::Erased) => Err(purged(address)),
                Some(reason) => Ok((newest.seq, reason)),
                None => Err(not_deleted(address)),
            },
        }
    }

    async fn past(
        &self,
        address: &Address,
        at: Option<Seq>,
        is_deleted: bool,
    ) -> Result<Past, Status> {
        let live = self.inner.commands.runner.registry.live();
        let service = live.of_entity(address);
        let Some(service) = service.filter(|service| service.kind.has_entities()) else {
            let text = format!("{address} is no entity of a live module; deploy its module first");
            return Err(Status::failed_precondition(text));
        };
        if service.kind == Kind::Replicated {
            return Err(Status::failed_precondition(format!(
                "{address} is replicated: every node merges all of its changes, so it cannot go back, and a copy would \
                 not know which of them it has"
            )));
        }
        if service.kind == Kind::Workflow && !is_deleted {
            return Err(Status::failed_precondition(format!(
                "{address} is a workflow, whose steps have called other functions; a copy, or one that went back, would \
                 call them again. Start a new workflow instead"
            )));
        }
        if self.journal().load(address, None).await.map_err(unreadable)?.seq == Seq::ZERO {
            return Err(Status::not_found(format!("there is no entity {address}")));
        }
        let found = self.state(service, &address.id, at).await?;
        let (kind, seq) = (service.kind, found.seq);
        if kind == Kind::Value {
            // The store may not have dropped it yet.
            let first = self.journal().beginning(address).await.map_err(unreadable)?.first;
            if seq > Seq::ZERO && seq < first {
                return Err(unreadable(StoreError::Purged { first }));
            }
            return Ok(Past {
                kind,
                lifetime: service.lifetime,
                seq,
                events: Vec::new(),
                state: found.state,
            });
        }
        let events = history::ranges(self.journal(), address, seq).await.map_err(unreadable)?;
        if events.len() > limits::HISTORY_RANGES_MAX {
            return Err(Status::resource_exhausted(format!(
                "the history of {address} is made of {} parts, because it was changed so often; the limit is {}",
                events.len(),
                limits::HISTORY_RANGES_MAX
            )));
        }
        let reads = |it: &&Arc<Service>| it.view().is_some_and(|it| it.journal == address.journal);
        if let Some(view) =
            live.services.values().find(reads).filter(|_| events.iter().any(|it| it.is_trimmed))
        {
            return Err(Status::failed_precondition(format!(
                "{address} is trimmed, so the view {} could not compute the row of that state",
                view.name
            )));
        }
        let state = found
            .state
            .filter(|state| kind != Kind::Workflow && state.size() <= limits::SNAPSHOT_BYTES_MAX);
        Ok(Past { kind, lifetime: service.lifetime, seq, events, state })
    }
}

fn purged(address: &Address) -> Status {
    Status::new(
        Code::OutOfRange,
        format!("the data of {address} is purged or erased, so nothing brings it back"),
    )
}

fn not_deleted(address: &Address) -> Status {
    Status::failed_precondition(format!("{address} is not deleted; name the event to go back to"))
}
