//! An instance of a module's views. Its calls are synchronous; it serves the next one if the call
//! ended well.

use crate::bindings::view;
use crate::component::Component;
use crate::contract::{InstanceLimits, StateChange};
use crate::convert;
use crate::failure::Failure;
use crate::pool::{Pool, PoolError, Pooled, PooledInstance};
use crate::shared::seed_of;
use crate::store;
use stead_common::clock::{self, Instant};
use stead_common::{Message, limits, text};

pub type ViewInstance = PooledInstance<view::Guest>;

const UNSTEADY: &str = "the same events give another row the second time; update must depend on \
                        neither the clock, random numbers nor a global";

impl Pooled for ViewInstance {
    async fn start(
        component: &Component,
        service: &str,
        limits: InstanceLimits,
    ) -> Result<Self, Failure> {
        let (store, guest) = component.view(limits, service)?;
        Ok(Self { store, guest, spent: false })
    }
}

impl ViewInstance {
    /// Computes how the events of an entity change its row. The inner error comes from the guest,
    /// if it does not understand an event: a text of at most 4 KiB. The instance can be used again
    /// then.
    pub fn update(
        &mut self,
        service: &str,
        entity_id: &str,
        row: Option<&Message>,
        events: &[Message],
    ) -> Result<Result<StateChange, String>, Failure> {
        let now_ms = clock::unix_ms();
        if !self.store.data().is_strict {
            return self.update_at(now_ms, service, entity_id, row, events);
        }
        // This one comes first, so that what it prints is dropped.
        let later =
            self.update_at(now_ms + limits::TWIN_LATER_MS, service, entity_id, row, events)?;
        let update = self.update_at(now_ms, service, entity_id, row, events)?;
        // A list may have the order of a hash table.
        let sorted = |update: &Result<StateChange, String>| {
            let Ok(StateChange::Update(row)) = update else { return None };
            let mut bytes = row.data.to_vec();
            bytes.sort_unstable();
            Some(bytes)
        };
        Ok(match (&update, &later) {
            (Ok(one), Ok(other))
                if one != other
                    && (sorted(&update).is_none() || sorted(&update) != sorted(&later)) =>
            {
                Err(UNSTEADY.into())
            }
            _ => update,
        })
    }

    fn update_at(
        &mut self,
        now_ms: u64,
        service: &str,
        entity_id: &str,
        row: Option<&Message>,
        events: &[Message],
    ) -> Result<Result<StateChange, String>, Failure> {
        if self.store.data().wasi.is_some() {
            let seed = seed_of(service, entity_id) ^ clock::unix_nanos() ^ now_ms.rotate_left(32);
            self.store.data_mut().set_command(now_ms, seed);
        }
        if std::mem::replace(&mut self.spent, true) {
            return Err(Failure::spent());
        }
        let events: Vec<_> = events.iter().map(convert::lower_message).collect();
        let row = row.map(convert::lower_message);
        let guest = &self.guest;
        let answer = store::call(&mut self.store, limits::ANSWER_BYTES_MAX, |store| {
            guest.call_update(store, service, entity_id, row, &events)
        })?;
        let update = match answer {
            Ok(change) => Ok(convert::state_change(change)?),
            Err(reason) => Err(text::printable(&reason, limits::REJECTION_MESSAGE_BYTES_MAX)),
        };
        self.spent = false;
        Ok(update)
    }
}

impl Pool<ViewInstance> {
    /// Computes the change of a row on an instance of the pool. `printed` gets what it prints.
    pub async fn update(
        &self,
        deadline: Instant,
        entity_id: &str,
        row: Option<&Message>,
        events: &[Message],
        printed: impl FnOnce(String),
    ) -> Result<Result<StateChange, String>, PoolError> {
        let (mut instance, permit) = self.take(deadline).await?;
        let update = instance.update(self.service(), entity_id, row, events);
        if let Some(text) = instance.take_output() {
            printed(text);
        }
        let update = update?;
        permit.keep(instance);
        Ok(update)
    }
}
