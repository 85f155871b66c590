//! Earlier states: an entity goes back to one, or another entity begins with it.

pub(super) mod undone;

use crate::entity::entities::Entities;
use crate::entity::operate::unreadable;
use crate::history;
use crate::kind::value;
use crate::registry::Kind;
use crate::request::CallError;
use stead_common::log::OPERATOR;
use stead_common::{Address, EntityId, Message, Seq, Status, limits};
use stead_journal::EntityWrite;
use stead_proto::history::v1::EventRange;
use undone::Undone;

/// An entity as it was.
struct Past {
    kind: Kind,
    seq: Seq,
    /// The events that make it up; none for a value entity.
    events: Vec<EventRange>,
    /// None if the guest has no snapshot to give, or if a value entity had no state.
    state: Option<Message>,
}

impl Entities {
    /// Brings an entity back to its state after event `at`. Nothing is rewritten: an event says so, whose number is
    /// returned. Pending effects and timers stay. Errors as of [`fork`](Self::fork).
    pub async fn restore(&self, address: &Address, at: Seq) -> Result<Seq, CallError> {
        let past = self.past(address, Some(at)).await?;
        let counting = (past.kind != Kind::Value).then_some(&past.events[..]);
        let undone =
            Undone::by_restore(self.journal(), address, at, counting).await.map_err(unreadable)?;
        let (events, snapshot) = match past.kind {
            Kind::Value => (vec![value::event(past.state)], None),
            _ => (vec![history::restored(past.seq, past.events)], past.state),
        };
        let fill = |new: EntityWrite| match new.after == at {
            true => Err(Status::failed_precondition(format!(
                "{at} is the newest event of {address}; name an earlier one to go back to"
            ))),
            false => Ok(EntityWrite {
                events,
                snapshot,
                receipt: Some(undone.into_receipt(&new)),
                ..new
            }),
        };
        let seq = self.write_for(address, fill).await?;
        tracing::warn!(
            target: OPERATOR, %address, %at, event = %seq,
            "an operator brought an entity back to an earlier state"
        );
        Ok(seq)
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
        let Past { kind, seq, events, state } = self.past(source, at).await?;
        let forked = history::forked(&source.id, seq, events);
        let (events, snapshot) = match kind {
            Kind::Value => ([forked].into_iter().chain(state).collect(), None),
            _ => (vec![forked], state),
        };
        let address = Address { journal: source.journal.clone(), id: id.clone() };
        let check = |newest: Seq| match newest == Seq::ZERO {
            true => Ok(()),
            false => Err(Status::already_exists(format!(
                "{address} has a journal already; choose an id that has none"
            ))),
        };
        self.store_for(&address, events, snapshot, check).await?;
        tracing::warn!(target: OPERATOR, %source, at = %seq, %address, "an operator forked an entity");
        Ok(seq)
    }

    async fn past(&self, address: &Address, at: Option<Seq>) -> Result<Past, Status> {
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
        if service.kind == Kind::Workflow {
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
            return Ok(Past { kind, seq, events: Vec::new(), state: found.state });
        }
        let events = history::ranges(self.journal(), address, seq).await.map_err(unreadable)?;
        if events.len() > limits::HISTORY_RANGES_MAX {
            return Err(Status::resource_exhausted(format!(
                "the history of {address} is made of {} parts, because it was changed so often; the limit is {}",
                events.len(),
                limits::HISTORY_RANGES_MAX
            )));
        }
        let state = found.state.filter(|state| state.size() <= limits::SNAPSHOT_BYTES_MAX);
        Ok(Past { kind, seq, events, state })
    }
}
