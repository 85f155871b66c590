//! An instance of a module's views. Its calls are synchronous; it serves the next one if the call
//! ended well.

use crate::bindings::view;
use crate::component::Component;
use crate::contract::{InstanceLimits, StateChange};
use crate::convert;
use crate::event_time::{EventBatch, TimedEvent};
use crate::failure::Failure;
use crate::limits;
use crate::pool::{Pool, PoolError, Pooled, PooledInstance};
use crate::shared::seed_of;
use crate::store;
use stead_common::clock::{self, Instant};
use stead_common::{Message, text};

pub type ViewInstance = PooledInstance<view::Guest>;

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
    /// then. The caller divides the events by [`events_in_call`](crate::properties::ModuleProperties::events_in_call).
    pub fn update(
        &mut self,
        service: &str,
        entity_id: &str,
        row: Option<&Message>,
        events: &[TimedEvent],
    ) -> Result<Result<StateChange, String>, Failure> {
        self.update_at(clock::unix_ms(), service, entity_id, row, events)
    }

    fn update_at(
        &mut self,
        now_ms: u64,
        service: &str,
        entity_id: &str,
        row: Option<&Message>,
        events: &[TimedEvent],
    ) -> Result<Result<StateChange, String>, Failure> {
        let batch = EventBatch::new(self.store.data().properties, events);
        if self.store.data().wasi.is_some() {
            let seed = seed_of(service, entity_id) ^ clock::unix_nanos() ^ now_ms.rotate_left(32);
            self.store.data_mut().set_command(batch.clock_ms.unwrap_or(now_ms), seed);
        }
        if std::mem::replace(&mut self.spent, true) {
            return Err(Failure::spent());
        }
        let events = batch.lower();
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
        events: &[TimedEvent],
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

    /// The same as if much later, and without what it prints.
    pub async fn update_later(
        &self,
        deadline: Instant,
        entity_id: &str,
        row: Option<&Message>,
        events: &[TimedEvent],
    ) -> Result<Result<StateChange, String>, PoolError> {
        let (mut instance, permit) = self.take(deadline).await?;
        let later_ms = clock::unix_ms() + limits::TWIN_LATER_MS;
        let update = instance.update_at(later_ms, self.service(), entity_id, row, events)?;
        permit.keep(instance);
        Ok(update)
    }
}
