//! The requests of workflows' steps. The journal stores only their checksums, so the live code computes them again.

use prost::Message as _;
use stead_proto::admin::v1 as api;
use stead_proto::workflow::v1::StepScheduled;

use crate::errors::from_store;
use crate::json::decoded_message;
use crate::{Admin, limits};
use stead_common::{Address, Seq, Status};
use stead_registry::history;
use stead_registry::kind::workflow;
use stead_wasm::limits::WORKFLOW_EVENTS_PER_COMMAND_MAX;

const STEP_SCHEDULED: &str = "stead.workflow.v1.StepScheduled";
/// The part of a request that its checksum covers.
const CHECKED_BYTES: usize = 1_024;

impl Admin {
    pub(crate) async fn get_step_request(
        &self,
        asked: api::GetStepRequestRequest,
    ) -> Result<api::GetStepRequestResponse, Status> {
        let address = self.address_of(&asked.entity_type, &asked.id)?;
        self.workflow_journals(&asked.entity_type)?;
        self.check_event_is_shown(&asked.entity_type, &asked.id, Seq(asked.seq), false).await?;
        let Some((step, last)) = self.scheduled_step(&address, Seq(asked.seq)).await? else {
            return Err(Status::not_found(format!(
                "seq: the workflow {address} has no event {} that is a StepScheduled; `stead entity events` lists them",
                asked.seq
            )));
        };
        let call = self.entities.call_of_step(&address, &step, last).await?;
        let changed =
            step.request_checksum != 0 && step.request_checksum != checksum(&call.payload);
        let request = match self.registry.live().method(&call.service, &call.method) {
            Some((_, called)) => decoded_message(&called.descriptor.input(), call.payload),
            None => api::DecodedMessage {
                data: call.payload.to_vec(),
                note: format!("no live module has /{}/{}", call.service, call.method),
                ..Default::default()
            },
        };
        Ok(api::GetStepRequestResponse { request: Some(request), changed })
    }

    /// The step that event `seq` schedules, and the last event of the same command. A replay cannot end before that.
    async fn scheduled_step(
        &self,
        address: &Address,
        seq: Seq,
    ) -> Result<Option<(StepScheduled, Seq)>, Status> {
        if seq == Seq::ZERO || seq > self.newest(address).await? {
            return Ok(None);
        }
        let bytes_max = limits::EVENTS_LISTED_BYTES_MAX;
        let page = self.journal.events(address, seq, WORKFLOW_EVENTS_PER_COMMAND_MAX, bytes_max);
        let stored = page.await.map_err(from_store)?.events;
        let step = match stored.first() {
            Some(first) if first.seq == seq && &*first.event.type_name == STEP_SCHEDULED => {
                StepScheduled::decode(&*first.event.data).ok()
            }
            _ => None,
        };
        let events: Vec<_> = stored.into_iter().map(history::timed).collect();
        let following = workflow::commands(&events).next().map_or(0, |command| command.len() - 1);
        Ok(step.map(|step| (step, seq.plus(following))))
    }
}

/// As `StepScheduled.request_checksum` defines it.
fn checksum(request: &[u8]) -> u32 {
    let checked = &request[..request.len().min(CHECKED_BYTES)];
    let mut crc = crc32fast::Hasher::new_with_initial(request.len() as u32);
    crc.update(checked);
    crc.finalize() | 1
}
