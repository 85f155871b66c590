//! The state of an entity at any time. Its instance in memory is not touched.

use std::sync::Arc;

use crate::entity::entities::Entities;
use crate::entity::load::{Home, LoadError};
use crate::entity::twin;
use crate::limits;
use stead_common::{Address, Code, EntityId, Message, Seq, Status};
use stead_journal::StoredEvent;
use stead_registry::kind::value;
use stead_registry::{Kind, Service, history};
use stead_wasm::{Failure, Instance};

#[derive(Clone, Debug)]
pub struct StateAt {
    pub seq: Seq,
    /// None if the guest has no snapshot to give, or if a value entity has no state.
    pub state: Option<Message>,
}

/// A state for an operator.
pub enum ShownState {
    Message(StateAt),
    /// The fields of an entity in TypeScript or Python that gives no snapshot. Nothing can be restored from them.
    Fields {
        seq: Seq,
        json: serde_json::Value,
    },
    /// Such an entity has crashed, or has exceeded a limit of its instance, while it gave its fields.
    UnreadableFields {
        seq: Seq,
        failure: Failure,
    },
}

impl Entities {
    /// The state after event `at` (the newest, if none), rebuilt from the journal. OUT_OF_RANGE for
    /// a number that is not reached yet, and for a state of a value entity that is no longer kept.
    pub async fn state(
        &self,
        service: &Arc<Service>,
        id: &EntityId,
        at: Option<Seq>,
    ) -> Result<StateAt, Status> {
        let address = Address { journal: service.journal.clone(), id: id.clone() };
        let loader = &self.inner.loader;
        let _permit = loader.permit(&address).await;
        if service.kind == Kind::Value {
            let (seq, state) = loader.value(&address, at).await?;
            check_reached(seq, at)?;
            return Ok(StateAt { seq, state });
        }
        let mut loaded = loader.load(service, &address, at, Home::Alone).await?;
        check_reached(loaded.seq, at)?;
        Ok(StateAt { seq: loaded.seq, state: snapshot(&mut loaded.instance)? })
    }

    /// As [`state`](Self::state), with the entity's fields if it gives no snapshot.
    pub async fn shown_state(
        &self,
        service: &Arc<Service>,
        id: &EntityId,
        at: Option<Seq>,
    ) -> Result<ShownState, Status> {
        if service.kind != Kind::EventSourced || !service.module.has_state_checks() {
            return self.state(service, id, at).await.map(ShownState::Message);
        }
        let address = Address { journal: service.journal.clone(), id: id.clone() };
        let loader = &self.inner.loader;
        let _permit = loader.permit(&address).await;
        let mut loaded = loader.load(service, &address, at, Home::Alone).await?;
        let seq = loaded.seq;
        check_reached(seq, at)?;
        let state = snapshot(&mut loaded.instance)?;
        if state.is_some() {
            return Ok(ShownState::Message(StateAt { seq, state }));
        }
        Ok(match twin::fields_as_json(&mut loaded.instance) {
            Ok(Some(json)) => ShownState::Fields { seq, json },
            Ok(None) => ShownState::Message(StateAt { seq, state }),
            Err(failure) => ShownState::UnreadableFields { seq, failure },
        })
    }

    /// The state that these events make up, whether they are stored or not.
    pub async fn fold(
        &self,
        service: &Arc<Service>,
        id: &str,
        events: Vec<StoredEvent>,
    ) -> Result<Option<Message>, Status> {
        if service.kind == Kind::Value {
            return Ok(events.last().and_then(|last| value::state(&last.event)).cloned());
        }
        let events: Vec<_> = events.into_iter().map(history::timed).collect();
        let address = Address::new(service.journal.clone(), id);
        let _permit = self.inner.loader.permit(&address).await;
        let mut instance = service.instantiate(&address).map_err(LoadError::from)?;
        for batch in events.chunks(limits::REPLAY_BATCH_EVENTS) {
            instance.apply(batch).map_err(LoadError::from)?;
            tokio::task::yield_now().await;
        }
        Ok(instance.snapshot().map_err(LoadError::from)?)
    }
}

fn snapshot(instance: &mut Instance) -> Result<Option<Message>, Status> {
    let taken = instance.snapshot();
    taken.map_err(|failure| Status::failed_precondition(format!("snapshot failed: {failure}")))
}

pub(super) fn check_reached(seq: Seq, at: Option<Seq>) -> Result<(), Status> {
    match at {
        Some(at) if seq < at => Err(Status::new(
            Code::OutOfRange,
            format!("the entity ends with event {seq}; there is no state at {at}"),
        )),
        Some(_) | None => Ok(()),
    }
}
