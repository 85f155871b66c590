//! Dead letters, timers and consumer groups.

use stead_proto::admin::v1 as api;
use stead_proto::time;

use crate::errors::{from_deploy, from_store};
use crate::json::decoded_message;
use crate::limits;
use crate::{Admin, page};
use stead_common::{Address, Seq, Shard, Status, clock};
use stead_journal::{EffectId, Laggard, OutboxRow, TimerRow};
use stead_registry::Start;
use stead_registry::{SUBSCRIPTION, SUBSCRIPTIONS_JOURNAL};
use stead_runtime::groups::GroupStatus;
use stead_runtime::request::CallError;
use stead_runtime::topic::{self, MoveTarget, SubscriptionStatus};

impl Admin {
    pub(crate) async fn list_dead_letters(
        &self,
        request: api::ListDeadLettersRequest,
    ) -> Result<api::ListDeadLettersResponse, Status> {
        let size = page::size(request.page_size)?;
        let after = match request.page_token.as_str() {
            "" => None,
            token => Some(effect_id(token).map_err(|_| page::foreign_token())?),
        };
        let mut rows = self.entities.dead_letters(after, size + 1).await?;
        let is_last = rows.len() <= size;
        rows.truncate(size);
        let next = rows.last().filter(|_| !is_last).map(|row| hex::encode(row.id.0));
        Ok(api::ListDeadLettersResponse {
            dead_letters: rows.iter().map(effect).collect(),
            next_page_token: next.unwrap_or_default(),
        })
    }

    pub(crate) async fn dead_letter(&self, id: &str) -> Result<OutboxRow, Status> {
        let id = effect_id(id)?;
        let row = self.entities.effect(id).await?;
        row.filter(|row| row.is_dead_letter).ok_or_else(|| {
            Status::not_found(format!("there is no dead letter {}", hex::encode(id.0)))
        })
    }

    pub(crate) async fn get_dead_letter(
        &self,
        request: api::GetDeadLetterRequest,
    ) -> Result<api::DeadLetter, Status> {
        let row = self.dead_letter(&request.id).await?;
        let call = &row.call;
        let live = self.registry.live();
        let payload = match row.source.journal.as_str() {
            SUBSCRIPTIONS_JOURNAL => topic::request_of_dead_letter(&live, call),
            _ => Some(call.payload.clone()),
        };
        let raw =
            |note| api::DecodedMessage { data: call.payload.to_vec(), note, ..Default::default() };
        let request = match (live.method(&call.service, &call.method), payload) {
            (Some((_, called)), Some(payload)) => {
                decoded_message(&called.descriptor.input(), payload)
            }
            (Some(_), None) => raw("the message is no request of this method".into()),
            (None, _) => raw(format!("no live module has /{}/{}", call.service, call.method)),
        };
        Ok(api::DeadLetter { effect: Some(effect(&row)), request: Some(request) })
    }

    pub(crate) async fn retry_dead_letter(
        &self,
        request: api::RetryDeadLetterRequest,
    ) -> Result<api::RetryDeadLetterResponse, Status> {
        self.entities
            .retry_effect(effect_id(&request.id)?)
            .await
            .map_err(CallError::into_status)?;
        Ok(api::RetryDeadLetterResponse {})
    }

    pub(crate) async fn drop_dead_letter(
        &self,
        request: api::DropDeadLetterRequest,
    ) -> Result<api::DropDeadLetterResponse, Status> {
        self.entities.drop_effect(effect_id(&request.id)?).await.map_err(CallError::into_status)?;
        Ok(api::DropDeadLetterResponse {})
    }

    /// The pending effects and the timers of an entity.
    pub(crate) async fn pending(
        &self,
        address: &Address,
    ) -> Result<(Vec<api::Effect>, Vec<api::EntityTimer>), Status> {
        let most = limits::PENDING_SHOWN_MAX;
        let effects = self.entities.effects_of(address, most).await?;
        let timers = self.entities.timers_of(address, most).await?;
        Ok((effects.iter().map(effect).collect(), timers.iter().map(timer).collect()))
    }

    pub(crate) async fn list_consumers(&self) -> Result<api::ListConsumersResponse, Status> {
        let groups = self.consumers.status().await.map_err(from_store)?;
        let subscriptions = self.topics.status().await.map_err(from_store)?;
        let consumers =
            groups.into_iter().map(consumer).chain(subscriptions.into_iter().map(subscription));
        Ok(api::ListConsumersResponse { consumers: consumers.collect() })
    }

    /// Resets the shards that this node reads.
    pub(crate) async fn reset_consumer(
        &self,
        request: api::ResetConsumerRequest,
    ) -> Result<api::ResetConsumerResponse, Status> {
        use api::reset_consumer_request::To;
        let to = match To::try_from(request.to) {
            Ok(To::Beginning) => Start::Beginning,
            Ok(To::Now) => Start::Now,
            Ok(To::Unspecified) | Err(_) => {
                return Err(Status::invalid_argument("to must be BEGINNING or NOW"));
            }
        };
        refuse_subscription(&request.group)?;
        let shards = request.shards.into_iter().map(Shard).collect();
        let reset = self.consumers.reset(&request.group, to, shards).await?;
        Ok(shards_reset(reset.shards.iter().map(|shard| shard.0).collect(), reset.dropped_events))
    }

    pub(crate) async fn move_subscription(
        &self,
        request: api::MoveSubscriptionRequest,
    ) -> Result<api::MoveSubscriptionResponse, Status> {
        use api::move_subscription_request::To;
        let to = match (To::try_from(request.to), request.time, request.offsets.is_empty()) {
            (Ok(To::Beginning), None, true) => MoveTarget::Beginning,
            (Ok(To::End), None, true) => MoveTarget::End,
            (Ok(To::Broker), None, true) => MoveTarget::Broker,
            (Ok(To::Stored), None, true) => MoveTarget::Stored,
            (Ok(To::Unspecified), None, false) => {
                MoveTarget::Offsets(request.offsets.into_iter().collect())
            }
            (Ok(To::Unspecified), Some(at), true) => {
                let at_ms = i128::from(at.seconds) * 1_000 + i128::from(at.nanos / 1_000_000);
                let at_ms = u64::try_from(at_ms).ok().filter(|ms| *ms <= clock::unix_ms());
                MoveTarget::TimeMs(at_ms.ok_or_else(|| {
                    Status::invalid_argument(
                        "time must lie between 1970 and now; to skip all messages, move to the end",
                    )
                })?)
            }
            _ => return Err(Status::invalid_argument("give exactly one of to, time and offsets")),
        };
        // Another node may just have changed the grant.
        self.registry.follow().await.map_err(from_deploy)?;
        let moved = self.topics.move_position(&request.group, &to).await?;
        Ok(api::MoveSubscriptionResponse {
            previous_position: moved.from.into_iter().collect(),
            position: moved.to.into_iter().collect(),
        })
    }

    pub(crate) async fn delete_consumer(
        &self,
        request: api::DeleteConsumerRequest,
    ) -> Result<api::DeleteConsumerResponse, Status> {
        // Another node may just have deployed a service that uses the group.
        self.registry.follow().await.map_err(from_deploy)?;
        match request.group.starts_with(SUBSCRIPTION) {
            true => _ = self.topics.move_position(&request.group, &MoveTarget::Broker).await?,
            false => self.consumers.delete(&request.group).await?,
        }
        Ok(api::DeleteConsumerResponse {})
    }

    pub(crate) async fn accept_gaps(
        &self,
        request: api::AcceptGapsRequest,
    ) -> Result<api::AcceptGapsResponse, Status> {
        let gaps = match request.group.starts_with(SUBSCRIPTION) {
            true => self.topics.accept_gaps(&request.group).await?,
            false => self.consumers.accept_gaps(&request.group).await?,
        };
        Ok(api::AcceptGapsResponse { gaps })
    }

    pub(crate) async fn skip_event(
        &self,
        request: api::SkipEventRequest,
    ) -> Result<api::SkipEventResponse, Status> {
        let address = self.address_in_group(&request)?;
        self.consumers.skip(&request.group, address, Seq(request.seq)).await?;
        Ok(api::SkipEventResponse {})
    }

    pub(crate) fn address_in_group(
        &self,
        request: &api::SkipEventRequest,
    ) -> Result<Address, Status> {
        if request.entity_id.is_empty() || request.seq == 0 {
            return Err(Status::invalid_argument("entity_id and seq must say which event to skip"));
        }
        refuse_subscription(&request.group)?;
        let Some(log) = self.consumers.journal_of(&request.group) else {
            return Err(self.consumers.unknown_group(&request.group));
        };
        Ok(Address { journal: log, id: request.entity_id.as_str().into() })
    }
}

#[expect(deprecated, reason = "older clients read `partitions`")]
pub(crate) fn shards_reset(shards: Vec<u32>, dropped_events: u64) -> api::ResetConsumerResponse {
    api::ResetConsumerResponse { partitions: shards.clone(), shards, dropped_events }
}

fn effect_id(text: &str) -> Result<EffectId, Status> {
    let mut id = [0; 16];
    hex::decode_to_slice(text, &mut id).map_err(|_| {
        let shown: String = text.chars().take(64).collect();
        Status::invalid_argument(format!("id is {shown:?}; it must be 32 hexadecimal digits"))
    })?;
    Ok(EffectId(id))
}

fn effect(row: &OutboxRow) -> api::Effect {
    api::Effect {
        id: hex::encode(row.id.0),
        journal: row.source.journal.to_string(),
        entity_id: row.source.id.to_string(),
        service: row.call.service.clone(),
        method: row.call.method.clone(),
        payload_bytes: row.call.payload.len() as u64,
        create_time: Some(time::timestamp(row.call.created_ms)),
        tries: row.tries,
        error: row.error.text.clone(),
        crashed: row.error.is_crash(),
        next_try_time: (!row.is_dead_letter).then(|| time::timestamp(row.due_ms)),
        dead_letter: row.is_dead_letter,
    }
}

fn timer(row: &TimerRow) -> api::EntityTimer {
    let every = row.timer.every_ms.map(std::time::Duration::from_millis);
    let calendar = row.timer.calendar.clone().unwrap_or_default();
    api::EntityTimer {
        name: row.name.clone(),
        due_time: Some(time::timestamp(row.timer.due_ms)),
        every: every.map(time::duration),
        method: row.timer.method.clone(),
        cron: calendar.expression,
        zone: calendar.zone,
        tries: row.tries,
        error: row.error.text.clone(),
        crashed: row.error.is_crash(),
    }
}

#[expect(deprecated, reason = "older clients read `event_log`")]
fn consumer(status: GroupStatus) -> api::Consumer {
    let (journal, service) = status.live.clone().unwrap_or_default();
    let laggard = |laggard: &Laggard| api::ConsumerLaggard {
        delayed: !status.is_failing(laggard),
        entity_id: laggard.address.id.to_string(),
        seq: laggard.next.0,
        tries: laggard.tries,
        error: laggard.error.clone(),
        next_try_time: Some(time::timestamp(laggard.due_ms)),
    };
    api::Consumer {
        group: status.group.to_string(),
        event_log: journal.clone(),
        journal,
        service,
        view: status.is_view,
        behind: status.behind,
        laggards: status.laggards.iter().map(laggard).collect(),
        more_laggards: status.more_laggards,
        serving: status.is_serving,
        waiting_reason: status.waiting_reason.unwrap_or_default(),
        topic: status.topic.map(|it| it.to_string()).unwrap_or_default(),
        gaps: status.gaps,
        audit: status
            .audit
            .map(|audit| api::ConsumerAudit { checked: audit.checked, entities: audit.entities }),
        ..Default::default()
    }
}

fn subscription(status: SubscriptionStatus) -> api::Consumer {
    api::Consumer {
        group: status.group.to_string(),
        service: status.service.to_string(),
        behind: status.behind,
        waiting_reason: status.fault.or(status.gap).unwrap_or_default(),
        gaps: status.gaps,
        position: status.position.into_iter().collect(),
        topic: status.topic.map(|it| it.to_string()).unwrap_or_default(),
        dead_letters: status.dead_letters as u32,
        ..Default::default()
    }
}

pub(crate) fn refuse_subscription(group: &str) -> Result<(), Status> {
    match group.starts_with(SUBSCRIPTION) {
        true => Err(Status::failed_precondition(
            "a subscription reads a broker, not a journal; `stead consumers move` changes its position, and \
             `stead dead-letters` has the messages that failed",
        )),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_that_is_none_is_refused_with_what_it_must_be() {
        assert_eq!(effect_id(&"0f".repeat(16)), Ok(EffectId([15; 16])));
        for text in ["", "0f", "zz", &"0".repeat(33)] {
            let status = effect_id(text).expect_err("refused");
            assert!(status.message.contains("32 hexadecimal digits"), "{status:?}");
        }
    }
}
