//! The methods by name. In a cluster some are answered by the node that holds the entity, and some by all nodes
//! together.
//!
//! The futures are boxed, so that the methods are compiled here and not in each crate that polls them.

use std::future::Future;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use prost::Message;
use stead_proto::admin::v1 as api;

use crate::Admin;
use stead_codec::transcode;
use stead_common::{Address, Status, limits};
use stead_runtime::action::Replies;
use stead_runtime::entity::WorkflowEnd;

pub const SERVICE: &str = "stead.admin.v1.Admin";

impl Admin {
    /// Answers a client's call of a unary method.
    pub fn call<'a>(
        &'a self,
        method: &'a str,
        payload: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Status>> {
        Box::pin(self.answer_of_cluster(method, payload))
    }

    /// The answer of this node alone: what other nodes ask for.
    pub fn answer<'a>(
        &'a self,
        method: &'a str,
        payload: Bytes,
    ) -> BoxFuture<'a, Result<Bytes, Status>> {
        Box::pin(self.answer_of_node(method, payload))
    }

    /// Answers a call of a method whose reply streams.
    pub fn stream<'a>(
        &'a self,
        method: &'a str,
        payload: Bytes,
        replies: Replies,
    ) -> BoxFuture<'a, Result<(), Status>> {
        Box::pin(async move {
            match method {
                "WatchOutput" => self.watch_output(request(payload)?, replies).await,
                "ExportHistories" => self.export_histories(request(payload)?, replies).await,
                "VerifyModules" => self.verify_modules(request(payload)?, replies).await,
                "ShadowModules" => self.shadow_modules(request(payload)?, replies).await,
                other => Err(unknown(other)),
            }
        })
    }

    async fn answer_of_cluster(&self, method: &str, payload: Bytes) -> Result<Bytes, Status> {
        match method {
            "ListServices" => run(payload, |()| self.list_services_of_all()).await,
            "ListEntities" => run(payload, |request| self.list_entities_of_all(request)).await,
            "ListVerifications" => run(payload, |()| self.list_verifications_of_all()).await,
            "GetUsage" => run(payload, |request| self.get_usage_of_all(request)).await,
            "ResetConsumer" => run(payload, |request| self.reset_consumer_of_all(request)).await,
            _ => {
                if self.membership.is_some()
                    && let Some(address) = self.entity_in(method, &payload).await?
                    && let Some(answer) =
                        self.answer_of_owner(&address, method, payload.clone()).await
                {
                    return answer;
                }
                self.answer(method, payload).await
            }
        }
    }

    async fn answer_of_node(&self, method: &str, payload: Bytes) -> Result<Bytes, Status> {
        match method {
            "Deploy" => run(payload, |request| self.deploy(request)).await,
            "ListRevisions" => run(payload, |request| self.list_revisions(request)).await,
            "ListVerifications" => run(payload, |()| self.list_verifications()).await,
            "FoldJournals" => run(payload, |request| self.fold_journals(request)).await,
            "GetCanary" => run(payload, |()| self.get_canary()).await,
            "TakeCanaryStep" => run(payload, |()| self.take_canary_step()).await,
            "RollBack" => run(payload, |request| self.roll_back(request)).await,
            "ListServices" => run(payload, |()| self.list_services()).await,
            "GetDescriptors" => run(payload, |request| self.get_descriptors(request)).await,
            "ListMessages" => run(payload, |request| self.list_messages(request)).await,
            "ListEntities" => run(payload, |request| self.list_entities(request)).await,
            "GetEntity" => run(payload, |request| self.get_entity(request)).await,
            "ListEvents" => run(payload, |request| self.list_events(request)).await,
            "GetState" => run(payload, |request| self.get_state(request)).await,
            "TryCommand" => run(payload, |request| self.try_command(request)).await,
            "ForkEntity" => run(payload, |request| self.fork_entity(request)).await,
            "RestoreEntity" => run(payload, |request| self.restore_entity(request)).await,
            "Passivate" => run(payload, |request| self.passivate(request)).await,
            "CancelWorkflow" => {
                run(payload, |request| self.end_workflow(request, WorkflowEnd::Cancel)).await
            }
            "TerminateWorkflow" => {
                run(payload, |request| self.end_workflow(request, WorkflowEnd::Terminate)).await
            }
            "ListDeadLetters" => run(payload, |request| self.list_dead_letters(request)).await,
            "GetDeadLetter" => run(payload, |request| self.get_dead_letter(request)).await,
            "RetryDeadLetter" => run(payload, |request| self.retry_dead_letter(request)).await,
            "DropDeadLetter" => run(payload, |request| self.drop_dead_letter(request)).await,
            "ListConsumers" => run(payload, |()| self.list_consumers()).await,
            "ResetConsumer" => run(payload, |request| self.reset_consumer(request)).await,
            "DeleteConsumer" => run(payload, |request| self.delete_consumer(request)).await,
            "SkipEvent" => run(payload, |request| self.skip_event(request)).await,
            "ListOutput" => run(payload, |request| self.list_output(request)).await,
            "SetSecret" => run(payload, |request| self.set_secret(request)).await,
            "ListSecrets" => run(payload, |()| self.list_secrets()).await,
            "DeleteSecret" => run(payload, |request| self.delete_secret(request)).await,
            "GetCluster" => run(payload, |()| self.get_cluster()).await,
            "DrainNode" => run(payload, |request| self.drain_node(request)).await,
            "GetUsage" => run(payload, |request| self.get_usage(request)).await,
            "GetLoad" => run(payload, |()| self.get_load()).await,
            "GetNode" => run(payload, |()| self.get_node()).await,
            other => Err(unknown(other)),
        }
    }

    /// The entity whose owner must answer; none if any node can.
    async fn entity_in(&self, method: &str, payload: &Bytes) -> Result<Option<Address>, Status> {
        let payload = payload.clone();
        Ok(Some(match method {
            "GetEntity" => {
                let request: api::GetEntityRequest = request(payload)?;
                self.address_of(&request.entity_type, &request.id)?
            }
            "Passivate" => {
                let request: api::PassivateRequest = request(payload)?;
                self.address_of(&request.entity_type, &request.id)?
            }
            "ForkEntity" => {
                let request: api::ForkEntityRequest = request(payload)?;
                self.address_of(&request.entity_type, &request.new_id)?
            }
            "RestoreEntity" => {
                let request: api::RestoreEntityRequest = request(payload)?;
                self.address_of(&request.entity_type, &request.id)?
            }
            "CancelWorkflow" | "TerminateWorkflow" => {
                let request: api::EndWorkflowRequest = request(payload)?;
                self.address_of(&request.entity_type, &request.id)?
            }
            "RetryDeadLetter" => {
                let request: api::RetryDeadLetterRequest = request(payload)?;
                self.dead_letter(&request.id).await?.source
            }
            "DropDeadLetter" => {
                let request: api::DropDeadLetterRequest = request(payload)?;
                self.dead_letter(&request.id).await?.source
            }
            "SkipEvent" => self.address_in_group(&request(payload)?)?,
            _ => return Ok(None),
        }))
    }
}

/// Decodes, runs, encodes. A request without fields is `()`.
async fn run<I, O, F>(payload: Bytes, handler: impl FnOnce(I) -> F) -> Result<Bytes, Status>
where
    I: Message + Default,
    O: Message,
    F: Future<Output = Result<O, Status>>,
{
    Ok(handler(request(payload)?).await?.encode_to_vec().into())
}

fn unknown(method: &str) -> Status {
    Status::unimplemented(format!("{SERVICE} has no method {method}"))
}

/// Decodes the request of a method.
pub fn request<I: Message + Default>(payload: Bytes) -> Result<I, Status> {
    transcode::from_proto(payload, limits::BODY_BYTES_MAX)
}
