//! Deletes and erases entities, and lists the erasure log.

use futures_util::{StreamExt, stream};
use prost::Message;
use stead_proto::admin::v1 as api;
use stead_proto::time;

use crate::errors::from_store;
use crate::limits;
use crate::{Admin, AdminMethod, page};
use stead_common::{Address, Code, EntityId, Status};
use stead_journal::EntityFilter;
use stead_runtime::entity::endings;
use stead_runtime::request::CallError;
use stead_runtime::retention::{Erased, log};

/// What no erasure can know of.
const ELSEWHERE: [&str; 3] = [
    "effects of actions and handlers, and dead letters, stay unless Stead can tie them to it; see `stead dead-letters list`",
    "other entities, other systems, brokers, logs and traces keep what they were sent",
    "backups keep it until they expire; a restore needs the erasure log to erase it again",
];

impl Admin {
    pub(crate) async fn delete_entity(
        &self,
        request: api::DeleteEntityRequest,
    ) -> Result<api::DeleteEntityResponse, Status> {
        self.check_entity_type(&request.entity_type).await?;
        let address = self.address_of(&request.entity_type, &request.id)?;
        let is_final = self.is_deletion_final(&address).await?;
        let (seq, purge_ms) =
            self.entities.delete(&address).await.map_err(CallError::into_status)?;
        let purge_time = Some(time::timestamp(purge_ms));
        Ok(api::DeleteEntityResponse { seq: seq.0, purge_time, is_final })
    }

    /// A view could not build the row of a trimmed entity again.
    async fn is_deletion_final(&self, address: &Address) -> Result<bool, Status> {
        let live = self.registry.live();
        let has_view = live
            .services
            .values()
            .filter_map(|it| it.view())
            .any(|it| it.journal == address.journal);
        Ok(has_view && self.journal.beginning(address).await.map_err(from_store)?.state.is_some())
    }

    pub(crate) async fn delete_entities(
        &self,
        request: api::DeleteEntitiesRequest,
    ) -> Result<api::DeleteEntitiesResponse, Status> {
        if request.entity_type.is_empty() {
            return Err(Status::invalid_argument("entity_type must not be empty"));
        }
        if request.id_prefix.is_empty() && !request.all {
            return Err(Status::invalid_argument(
                "id_prefix is empty; set all if every entity of the type is meant",
            ));
        }
        self.check_entity_type(&request.entity_type).await?;
        let filter = EntityFilter {
            journal: Some(self.journal_named(&request.entity_type)),
            id_prefix: request.id_prefix,
            after: page::parse_token(&request.page_token)?,
            limit: limits::LIST_PAGE_MAX,
            ..EntityFilter::default()
        };
        if filter.after.is_none() {
            self.journal.complete_ends().await.map_err(from_store)?;
        }
        let found = self.journal.entities(&filter).await.map_err(from_store)?;
        let last = found.entities.last().filter(|_| found.more);
        let mut response = api::DeleteEntitiesResponse {
            next_page_token: last.map(|it| page::token(&it.address)).unwrap_or_default(),
            ..Default::default()
        };
        if request.validate_only {
            for entity in &found.entities {
                response.count += 1;
                response.final_count += u32::from(self.is_deletion_final(&entity.address).await?);
            }
            return Ok(response);
        }
        let method = AdminMethod::named("DeleteEntity")?;
        let deletions = stream::iter(found.entities).map(|entity| async move {
            let (entity_type, id) =
                (entity.address.journal.to_string(), entity.address.id.to_string());
            let request = api::DeleteEntityRequest { entity_type, id };
            (self.call(method, request.encode_to_vec().into()).await, request.id)
        });
        let deletions: Vec<_> = deletions.buffered(limits::DELETED_AT_ONCE).collect().await;
        for (deleted, id) in deletions {
            match deleted {
                Ok(deleted) => {
                    response.count += 1;
                    let deleted = api::DeleteEntityResponse::decode(deleted);
                    response.final_count += u32::from(deleted.is_ok_and(|it| it.is_final));
                }
                // Somebody else was faster.
                Err(status) if status.code == Code::NotFound => {}
                Err(status) => {
                    response.undeleted.push(api::UndeletedEntity { id, reason: status.message })
                }
            }
        }
        Ok(response)
    }

    /// Has the owners erase the forks and the entity, and all nodes forget them.
    pub(crate) async fn erase_entity(
        &self,
        request: api::EraseEntityRequest,
    ) -> Result<api::EraseEntityResponse, Status> {
        let address = self.address_of(&request.entity_type, &request.id)?;
        self.check_entity_type(&request.entity_type).await?;
        if request.id.len() > limits::ENTITY_ID_BYTES_MAX {
            let (bytes, max) = (request.id.len(), limits::ENTITY_ID_BYTES_MAX);
            return Err(Status::invalid_argument(format!(
                "id has {bytes} bytes; the limit is {max}"
            )));
        }
        let service = self.registry.live().by_journal(&address.journal).cloned();
        if let Some(service) = service.filter(|it| !it.kind.has_entities()) {
            return Err(Status::failed_precondition(format!(
                "{} has no entities; name the type of the entity itself, whose rows in views go with it",
                service.name
            )));
        }
        self.entities.endings().check_erasable().await?;
        let forks = endings::all_forks(&self.journal, &address).await.map_err(from_store)?;
        if !(forks.is_empty() || request.with_forks) {
            return Err(endings::has_forks(&address, &forks));
        }
        if forks.len() > limits::FORKS_ERASED_MAX {
            let max = limits::FORKS_ERASED_MAX;
            return Err(Status::resource_exhausted(format!(
                "{address} has more than {max} forks; erase some first"
            )));
        }
        let mut response = api::EraseEntityResponse::default();
        for id in forks.into_iter().rev().chain([address.id.clone()]) {
            let erased = self.erase_everywhere(&address, id).await?;
            response.entities.extend(erased.entities);
            let known = &mut response.beyond_reach;
            let new: Vec<_> =
                erased.beyond_reach.into_iter().filter(|it| !known.contains(it)).collect();
            known.extend(new);
        }
        response.beyond_reach.extend(ELSEWHERE.map(String::from));
        Ok(response)
    }

    async fn erase_everywhere(
        &self,
        of: &Address,
        id: EntityId,
    ) -> Result<api::EraseEntityResponse, Status> {
        let address = Address { journal: of.journal.clone(), id };
        let (entity_type, id) = (address.journal.to_string(), address.id.to_string());
        let request = api::EraseEntityRequest { entity_type, id, with_forks: false };
        let mut erased = match self
            .answer_of_owner(&address, "EraseOwnEntity", request.encode_to_vec().into())
            .await
        {
            Some(answer) => {
                Message::decode(answer?).map_err(|error| Status::internal(error.to_string()))?
            }
            None => self.erase_own_entity(request.clone()).await?,
        };
        let mut entries = self.entities.forget_erased(&address, u64::MAX);
        for (node, answer) in
            self.answers_of_others::<api::ErasedEntity>("ForgetErased", &request).await
        {
            match answer {
                Ok(forgotten) => entries += forgotten.output_entries,
                Err(_) => erased.beyond_reach.push(format!(
                    "node {node} did not respond; it drops what the entity has printed once it reads the erasure log"
                )),
            }
        }
        erased.entities.iter_mut().for_each(|it| it.output_entries += entries);
        Ok(erased)
    }

    pub(crate) async fn erase_own_entity(
        &self,
        request: api::EraseEntityRequest,
    ) -> Result<api::EraseEntityResponse, Status> {
        let address = self.address_of(&request.entity_type, &request.id)?;
        let erased = self.retention.erase(&address).await.map_err(CallError::into_status)?;
        let Erased { events, snapshots, receipts, effects, dead_letters, timers, .. } = erased;
        let entity = api::ErasedEntity {
            id: request.id,
            events,
            snapshots,
            receipts,
            effects,
            dead_letters,
            timers,
            view_rows: erased.view_rows,
            output_entries: erased.output_entries,
        };
        Ok(api::EraseEntityResponse { entities: vec![entity], beyond_reach: erased.beyond_reach })
    }

    pub(crate) async fn forget_erased(
        &self,
        request: api::EraseEntityRequest,
    ) -> Result<api::ErasedEntity, Status> {
        let address = self.address_of(&request.entity_type, &request.id)?;
        let output_entries = self.entities.forget_erased(&address, u64::MAX);
        Ok(api::ErasedEntity { output_entries, ..Default::default() })
    }

    pub(crate) async fn list_erasures(
        &self,
        request: api::ListErasuresRequest,
    ) -> Result<api::ListErasuresResponse, Status> {
        let limit = page::size(request.page_size)?;
        let place = |token: &str| {
            let (at_ms, hash) = token.split_once('-')?;
            log::entry(at_ms.parse().ok()?, &"0".repeat(32), hash, "")
        };
        let after = Some(request.page_token).filter(|token| !token.is_empty());
        let after = after.map(|token| place(&token).ok_or_else(page::foreign_token)).transpose()?;
        let entries = self.journal.erasures(after.as_ref(), limit).await.map_err(from_store)?;
        let last = entries.last().filter(|_| entries.len() == limit);
        let erasures = entries.iter().map(|it| api::Erasure {
            time: Some(time::timestamp(it.at_ms)),
            salt: hex::encode(it.salt),
            hash: hex::encode(it.hash),
            life: it.life.map(|it| it.to_string()).unwrap_or_default(),
        });
        Ok(api::ListErasuresResponse {
            erasures: erasures.collect(),
            next_page_token: last
                .map(|it| format!("{}-{}", it.at_ms, hex::encode(it.hash)))
                .unwrap_or_default(),
        })
    }
}
