//! The state that takes the place of trimmed events. No replay can correct it later, so it is checked first.

use crate::entity::entities::Entities;
use crate::entity::load::{Home, LoadError, LoadedInstance};
use crate::entity::twin;
use crate::limits::{MIB, TRIM_CHECKED_EVENTS, TRIM_STATE_BYTES_MAX};
use stead_common::{Address, Message, Seq};
use stead_journal::{Snapshot, StoreError};
use stead_registry::Service;
use stead_registry::history::{History, HistoryStep};
use stead_registry::kind::value::UnknownFields;
use stead_registry::verification::snapshots;

const RULE: &str = "snapshot and restore must keep the whole state";

impl Entities {
    /// The state after event `at`, made of the events and not of a stored snapshot. The error says why the entity cannot be
    /// trimmed, in the same words for all entities of its type.
    pub(crate) async fn trimmed_state(
        &self,
        service: &Service,
        address: &Address,
        at: Seq,
        newest: Seq,
    ) -> Result<Message, String> {
        let loader = &self.inner.loader;
        let _permit = loader.permit(address).await;
        let failed = |error: LoadError| {
            tracing::warn!(%address, %error, "an entity cannot be trimmed");
            match error {
                LoadError::Guest(_) => {
                    "the live module cannot load its state; the host's log says why"
                }
                _ => "the journal cannot be read",
            }
        };
        let snapshot = async |loaded: &mut LoadedInstance| {
            let taken = service.worker_permit().await.run(|| loaded.instance.snapshot());
            let taken = taken.map_err(|failure| failed(failure.into()))?;
            taken.ok_or("the type has no snapshot; give it snapshot and restore")
        };
        let unknown = self.with_unknown_fields(service, address, at).await;
        if let Some(Message { type_name, .. }) = unknown.map_err(|error| failed(error.into()))? {
            return Err(format!(
                "a stored {type_name} has a field that the live module does not know; deploy the module that knows \
                 it, or declare its number `reserved`"
            ));
        }
        let mut home = Home::Alone;
        let mut folded = loader.fold(service, address, None, at, home).await;
        if folded.as_ref().is_err_and(LoadError::is_at_limit) {
            home = Home::WithReserve;
            folded = loader.fold(service, address, None, at, home).await;
        }
        let mut folded = folded.map_err(failed)?;
        let state = snapshot(&mut folded).await?;
        if state.size() > TRIM_STATE_BYTES_MAX {
            return Err(format!("the state is larger than {} MiB", TRIM_STATE_BYTES_MAX / MIB));
        }
        let start = Some(Snapshot { seq: at, state: state.clone() });
        let mut restored = loader.fold(service, address, start, at, home).await.map_err(failed)?;
        if restored.instance.uses_reserve() {
            return Err("the state needs more than memory_max_mib when it is restored".into());
        }
        let (all, some) = (&mut folded.instance, &mut restored.instance);
        let lost =
            service.worker_permit().await.run(|| twin::lost_field(service, address, all, some));
        if let Some(field) = lost {
            return Err(format!("{field} is lost in a snapshot; {RULE}"));
        }
        let reloaded = |state: &Message| {
            let mut instance = service.instantiate(address).ok()?;
            instance.restore(state).and_then(|()| instance.snapshot()).ok()?
        };
        for until in [at, newest.min(Seq(at.0 + TRIM_CHECKED_EVENTS))] {
            loader.fold_on(service, address, &mut folded, until).await.map_err(failed)?;
            loader.fold_on(service, address, &mut restored, until).await.map_err(failed)?;
            let (one, other) = (snapshot(&mut folded).await?, snapshot(&mut restored).await?);
            if let Some(how) = snapshots::difference(service, &one, &other, reloaded) {
                return Err(format!(
                    "the state from its snapshot differs {how} from that of its events; {RULE}"
                ));
            }
        }
        Ok(state)
    }

    /// An event or a state up to event `at` of which a trim would lose a part, as after a rollback.
    async fn with_unknown_fields(
        &self,
        service: &Service,
        address: &Address,
        at: Seq,
    ) -> Result<Option<Message>, StoreError> {
        let has_unknown = |it: &Message| !UnknownFields::of(it, &service.module.pool).is_empty();
        let (mut history, mut found) = (History::new(self.journal(), address, Seq::ZERO, at), None);
        while let Some(step) = history.next().await? {
            found = match step {
                HistoryStep::StartAgain(trimmed) => trimmed.map(|it| it.state).filter(has_unknown),
                HistoryStep::Events(events) => {
                    found.or_else(|| events.into_iter().map(|it| it.event).find(has_unknown))
                }
            };
        }
        Ok(found)
    }
}
