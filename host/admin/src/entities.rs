//! Entities: the list of them, their events, their state and their place in memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use stead_proto::admin::v1 as api;
use stead_proto::admin::v1::list_entities_request::Temperature;
use stead_proto::time;

use crate::errors::{from_deploy, from_store};
use crate::limits;
use crate::page::{self, EntityRow, MergedPage};
use crate::{Admin, atomic_commands, json, workflow_events};
use stead_common::{Address, Code, EntityId, JournalName, Message, Seq, Status};
use stead_journal::{
    Deleted, EntityFilter, EntityPage, LoadedEntity, RetentionTask, StoredEvent, TaskKind,
};
use stead_registry::canary::revision_at;
use stead_registry::deploy::messages::digest;
use stead_registry::descriptor::HOST_POOL;
use stead_registry::history;
use stead_registry::kind::ending::{self, VisibleEvents};
use stead_registry::kind::lives::Lives;
use stead_registry::kind::workflow;
use stead_registry::{Kind, Live, Service};
use stead_runtime::entity::{CrashReport, HotEntity, ShownState, StateAt};
use stead_runtime::replicated::Knowledge;
use stead_runtime::retention;

impl Admin {
    pub(crate) async fn list_entities(
        &self,
        request: api::ListEntitiesRequest,
    ) -> Result<api::ListEntitiesResponse, Status> {
        let temperature = Temperature::try_from(request.temperature).map_err(|_| {
            Status::invalid_argument("temperature must be ANY, HOT, COLD, CRASHED or DELETED")
        })?;
        let live = self.registry.live();
        let entity_type = Some(request.entity_type.as_str()).filter(|name| !name.is_empty());
        let filter = EntityFilter {
            journal: entity_type.map(|name| journal_of(&live, name)),
            id_prefix: request.id_prefix,
            after: page::parse_token(&request.page_token)?,
            limit: page::size(request.page_size)?,
            deleted: Deleted::Without,
        };
        if filter.after.is_none() && temperature != Temperature::Hot {
            self.journal.complete_ends().await.map_err(from_store)?;
        }
        let page = match temperature {
            Temperature::Any => {
                let stored = self.journal.entities(&filter).await.map_err(from_store)?;
                page::merge(stored, self.hot(&filter), filter.limit)
            }
            Temperature::Hot => page::merge(EntityPage::default(), self.hot(&filter), filter.limit),
            Temperature::Cold => self.cold(filter).await?,
            Temperature::Crashed => self.crashed(filter).await?,
            Temperature::Deleted => return self.deleted(&live, filter).await,
        };
        let described = |row: EntityRow| {
            let crash = self.entities.crash(&row.address);
            let crash_time = crash.map(|crash| time::timestamp(crash.at_ms));
            api::EntitySummary { crash_time, ..summary(&live, row) }
        };
        Ok(api::ListEntitiesResponse {
            entities: page.rows.into_iter().map(described).collect(),
            next_page_token: page.next.as_ref().map(page::token).unwrap_or_default(),
            ..Default::default()
        })
    }

    /// NOT_FOUND for an entity type that is neither deployed nor has entities. An empty name is all types.
    pub(crate) async fn check_entity_type(&self, name: &str) -> Result<(), Status> {
        let live = self.registry.live();
        let journal = journal_of(&live, name);
        let any_one = EntityFilter {
            journal: Some(journal.clone()),
            limit: 1,
            deleted: Deleted::With,
            ..Default::default()
        };
        if name.is_empty()
            || live.services.contains_key(name)
            || live.by_journal(&journal).is_some()
            || !self.journal.entities(&any_one).await.map_err(from_store)?.entities.is_empty()
        {
            return Ok(());
        }
        let shown = &name[..name.floor_char_boundary(limits::JOURNAL_NAME_BYTES_MAX)];
        let known = self.known_journals(&live).await?;
        Err(Status::not_found(match known.is_empty() {
            true => format!("there is no entity type {shown:?}; nothing has been deployed yet"),
            false => format!("there is no entity type {shown:?}; there are {}", known.join(", ")),
        }))
    }

    /// Names of journals that are deployed or have entities: as many as an error message may list.
    async fn known_journals(&self, live: &Live) -> Result<Vec<String>, Status> {
        let with_entities = live.services.values().filter(|service| service.kind.has_entities());
        let mut known: BTreeSet<String> =
            with_entities.map(|service| service.journal.to_string()).collect();
        let mut filter = EntityFilter { limit: 1, ..EntityFilter::default() };
        while known.len() < limits::ENTITY_TYPES_TOLD_MAX {
            let page = self.journal.entities(&filter).await.map_err(from_store)?;
            let Some(first) = page.entities.into_iter().next() else { break };
            let journal = first.address.journal.to_string();
            // `!` sorts before every character of a name, so this address is the end of the journal.
            filter.after = Some(Address::new(format!("{journal}!").as_str(), ""));
            known.insert(journal);
        }
        Ok(known.into_iter().take(limits::ENTITY_TYPES_TOLD_MAX).collect())
    }

    fn hot(&self, filter: &EntityFilter) -> Vec<HotEntity> {
        let filter = EntityFilter { limit: filter.limit + 1, ..filter.clone() };
        let mut hot = self.entities.hot(&filter);
        hot.extend(self.replicated.list(&filter));
        hot.sort_by(|a, b| a.address.cmp(&b.address));
        hot.truncate(filter.limit);
        hot
    }

    fn hot_one(&self, address: &Address) -> Option<HotEntity> {
        self.entities.hot_one(address).or_else(|| self.replicated.find(address))
    }

    async fn cold(&self, mut filter: EntityFilter) -> Result<MergedPage, Status> {
        let mut rows = Vec::new();
        for _ in 0..limits::COLD_PAGE_READS_MAX {
            let stored = self.journal.entities(&filter).await.map_err(from_store)?;
            for row in stored.entities.into_iter().map(EntityRow::from) {
                if rows.len() == filter.limit {
                    return Ok(MergedPage { rows, next: filter.after });
                }
                filter.after = Some(row.address.clone());
                if self.hot_one(&row.address).is_none() {
                    rows.push(row);
                }
            }
            if !stored.more {
                return Ok(MergedPage { rows, next: None });
            }
        }
        Ok(MergedPage { rows, next: filter.after })
    }

    async fn deleted(
        &self,
        live: &Live,
        filter: EntityFilter,
    ) -> Result<api::ListEntitiesResponse, Status> {
        let filter = EntityFilter { deleted: Deleted::Only, ..filter };
        let found = self.journal.entities(&filter).await.map_err(from_store)?;
        let addresses: Vec<Address> = found.entities.iter().map(|it| it.address.clone()).collect();
        let newest = self.journal.newest_events(&addresses).await.map_err(from_store)?;
        let remains = self.journal.remains(&addresses).await.map_err(from_store)?;
        let rows = found.entities.into_iter().zip(newest).zip(remains).map(
            |((entity, newest), remains)| {
                let reason = newest.as_ref().and_then(|it| ending::reason(&it.event));
                api::EntitySummary {
                    delete_time: newest.map(|it| time::timestamp(it.at_ms)),
                    restorable: remains.first < entity.seq
                        && reason != Some(ending::Reason::Erased),
                    ..summary(live, entity.into())
                }
            },
        );
        let next_page_token =
            addresses.last().filter(|_| found.more).map(page::token).unwrap_or_default();
        Ok(api::ListEntitiesResponse {
            entities: rows.collect(),
            next_page_token,
            ..Default::default()
        })
    }

    async fn crashed(&self, filter: EntityFilter) -> Result<MergedPage, Status> {
        let mut found = self.entities.crashed();
        found.retain(|address| filter.matches(address));
        found.sort_unstable();
        let next = found.get(filter.limit).is_some().then(|| found[filter.limit - 1].clone());
        found.truncate(filter.limit);
        let mut rows = Vec::with_capacity(found.len());
        for address in found {
            rows.push(match self.hot_one(&address) {
                Some(hot) => hot.into(),
                None => {
                    let seq = self.newest(&address).await?;
                    EntityRow { address, seq, hot: None }
                }
            });
        }
        Ok(MergedPage { rows, next })
    }

    /// The number of the newest event of an entity, without reading its snapshot.
    pub async fn newest(&self, address: &Address) -> Result<Seq, Status> {
        let filter = EntityFilter {
            journal: Some(address.journal.clone()),
            id_prefix: address.id.to_string(),
            after: None,
            limit: 1,
            deleted: Deleted::With,
        };
        // An id comes before all others that begin with it.
        let page = self.journal.entities(&filter).await.map_err(from_store)?;
        let found = page.entities.first().filter(|found| found.address.id == address.id);
        Ok(found.map_or(Seq::ZERO, |found| found.seq))
    }

    /// The events that a call has stored. None if they cannot be read: the call has succeeded all the same.
    pub async fn events_after(
        &self,
        service: &Service,
        address: &Address,
        seq: Seq,
    ) -> Vec<api::Event> {
        let (most, bytes_max) = (limits::LIST_PAGE_DEFAULT, limits::EVENTS_LISTED_BYTES_MAX);
        match self.journal.events(address, seq.plus(1), most, bytes_max).await {
            Ok(page) => {
                let live = self.registry.live();
                page.events.into_iter().map(|it| event(&live, Some(service), it)).collect()
            }
            Err(error) => {
                tracing::warn!(%error, "the events of a call cannot be read");
                Vec::new()
            }
        }
    }

    pub(crate) async fn get_entity(
        &self,
        request: api::GetEntityRequest,
    ) -> Result<api::Entity, Status> {
        let found = self.find(&request.entity_type, &request.id).await?;
        let crash = self.entities.crash(&found.address);
        // A deleted entity is loaded for a moment when it is read, or when its shard has moved.
        let is_deleted =
            found.loaded.seq > Seq::ZERO && found.loaded.seq == found.visible.tombstone;
        let hot = self.hot_one(&found.address).filter(|_| !is_deleted);
        let (effects, timers) = self.pending(&found.address).await?;
        let is_unknown = found.loaded.seq == found.visible.tombstone
            && crash.is_none()
            && hot.is_none()
            && effects.is_empty()
            && timers.is_empty();
        if is_unknown {
            return Err(found.missing());
        }
        let live = self.registry.live();
        let expiry = retention::expiry_of(&self.journal, &live, &found.address, &found.tasks).await;
        let expire_time = expiry.map_err(from_store)?.map(time::timestamp);
        Ok(api::Entity { effects, timers, expire_time, ..entity(found, hot, crash) })
    }

    pub(crate) async fn list_events(
        &self,
        request: api::ListEventsRequest,
    ) -> Result<api::ListEventsResponse, Status> {
        let limit = page::size(request.page_size)?;
        let found = self.find(&request.entity_type, &request.id).await?;
        let hidden = found.hidden(request.show_deleted)?;
        let from = Seq(request.from).max(hidden.plus(1));
        let page = self
            .journal
            .events(&found.address, from, limit, limits::EVENTS_LISTED_BYTES_MAX)
            .await
            .map_err(from_store)?;
        let next = page.events.last().filter(|_| page.more).map(|last| last.seq.plus(1));
        let (live, service) = (self.registry.live(), found.service.as_deref());
        let revisions = self.registry.revisions().await.map_err(from_deploy)?;
        let listed = |stored: StoredEvent| {
            let revision =
                revision_at(&revisions, &found.address, stored.at_ms).unwrap_or_default().0;
            api::Event { revision, ..event(&live, service, stored) }
        };
        let is_deleted = found.deleted_lives(request.show_deleted);
        let mut events: Vec<_> =
            page.events.into_iter().filter(|it| !is_deleted(it.seq)).map(listed).collect();
        let commands = atomic_commands::link(&self.journal, &found.address, &mut events).await;
        Ok(api::ListEventsResponse {
            events,
            atomic_commands: commands.map_err(from_store)?,
            next_from: next.unwrap_or_default().0,
        })
    }

    pub(crate) async fn get_state(
        &self,
        request: api::GetStateRequest,
    ) -> Result<api::GetStateResponse, Status> {
        let mut found = self.find(&request.entity_type, &request.id).await?;
        if found.service.as_ref().is_some_and(|service| service.kind == Kind::Replicated) {
            return self.replicated_state(&found, request.at.map(Seq)).await;
        }
        let hidden = found.hidden(request.show_deleted)?;
        let is_deleted = found.deleted_lives(request.show_deleted);
        if request.at.is_some_and(|at| (1..hidden.0).contains(&at) || is_deleted(Seq(at))) {
            return Err(Status::new(
                Code::OutOfRange,
                format!(
                    "that state is from before the entity was deleted, by event {hidden}; `stead entity state --show-deleted` shows it until it is purged"
                ),
            ));
        }
        if !request.module.is_empty() {
            found.service = Some(self.uploaded(&request.module, &found.address.journal).await?);
        }
        let Some(service) = &found.service else {
            return Err(Status::failed_precondition(format!(
                "no live module knows the journal {}; deploy one to see the state of its entities",
                found.address.journal
            )));
        };
        let at = request.at.map(Seq);
        Ok(match self.entities.shown_state(service, &found.address.id, at).await? {
            ShownState::Message(folded) => state(service, folded),
            ShownState::Fields { seq, json } => api::GetStateResponse {
                seq: seq.0,
                json: Some(json::from_json(json)),
                note: "the fields of the entity's class".into(),
                ..Default::default()
            },
            ShownState::UnreadableFields { seq, failure } => api::GetStateResponse {
                seq: seq.0,
                note: format!(
                    "the entity takes no snapshots, and its fields cannot be read: {failure}"
                ),
                ..Default::default()
            },
        })
    }

    async fn replicated_state(
        &self,
        found: &FoundEntity,
        at: Option<Seq>,
    ) -> Result<api::GetStateResponse, Status> {
        let view = self.replicated.view(&found.address, at).await?;
        if view.knowledge.is_empty() {
            return Err(found.missing());
        }
        let json = Some(json::from_json(view.knowledge.to_json()));
        Ok(api::GetStateResponse { seq: view.seq.0, json, ..Default::default() })
    }

    /// The service of an uploaded module that has the entities of a journal.
    pub(crate) async fn uploaded(
        &self,
        module: &str,
        journal: &JournalName,
    ) -> Result<Arc<Service>, Status> {
        let loaded = self.registry.module(digest("module", module)?).await.map_err(from_deploy)?;
        if let Some(service) = loaded.services.iter().find(|service| service.journal == *journal) {
            return Ok(service.clone());
        }
        let known: Vec<&str> =
            loaded.services.iter().map(|service| service.journal.as_str()).collect();
        Err(Status::failed_precondition(format!(
            "the module {} has no service with the journal {journal}; it has {}",
            loaded.module.name,
            known.join(", ")
        )))
    }

    pub(crate) async fn passivate(
        &self,
        request: api::PassivateRequest,
    ) -> Result<api::PassivateResponse, Status> {
        let live = self.registry.live();
        let address = address(&live, &request.entity_type, &request.id)?;
        if live.by_journal(&address.journal).is_some_and(|it| it.kind == Kind::Replicated) {
            return Err(Status::failed_precondition(format!(
                "{address} is replicated, so every node keeps it in memory"
            )));
        }
        Ok(api::PassivateResponse { was_hot: self.entities.passivate(&address).await })
    }

    pub(crate) fn address_of(&self, entity_type: &str, id: &str) -> Result<Address, Status> {
        address(&self.registry.live(), entity_type, id)
    }

    /// The journal of the live service with this name; else the name is that of a journal.
    pub(crate) fn journal_named(&self, name: &str) -> JournalName {
        journal_of(&self.registry.live(), name)
    }

    /// Fails if an erasure hides this event, or without `show_deleted` also if a deletion does.
    pub(crate) async fn check_event_is_shown(
        &self,
        entity_type: &str,
        id: &str,
        seq: Seq,
        show_deleted: bool,
    ) -> Result<(), Status> {
        let found = self.find(entity_type, id).await?;
        let hidden = found.hidden(show_deleted)?;
        let is_before_deletion = seq > Seq::ZERO && seq < hidden;
        if is_before_deletion || found.deleted_lives(show_deleted)(seq) {
            let address = &found.address;
            return Err(Status::not_found(format!(
                "event {seq} of {address} is from before the entity was deleted"
            )));
        }
        Ok(())
    }

    async fn find(&self, entity_type: &str, id: &str) -> Result<FoundEntity, Status> {
        let live = self.registry.live();
        let address = address(&live, entity_type, id)?;
        let service = live.of_entity(&address).cloned();
        self.journal.until_complete(&address).await.map_err(from_store)?;
        let loaded = self.journal.load(&address, None).await.map_err(from_store)?;
        let tasks = self.journal.tasks_of(&address).await.map_err(from_store)?;
        let visible =
            VisibleEvents::of(&self.journal, &address, &tasks).await.map_err(from_store)?;
        // A removal meanwhile takes the tasks with it, which tell a tombstone from an event.
        let seq = self.journal.load(&address, Some(Seq::ZERO)).await.map_err(from_store)?.seq;
        let (loaded, tasks, visible) =
            if seq < loaded.seq { Default::default() } else { (loaded, tasks, visible) };
        Ok(FoundEntity { address, service, loaded, tasks, visible })
    }
}

struct FoundEntity {
    address: Address,
    service: Option<Arc<Service>>,
    loaded: LoadedEntity,
    tasks: Vec<RetentionTask>,
    visible: VisibleEvents,
}

impl FoundEntity {
    /// Whether a deleted life has stored an event while it was restored.
    fn deleted_lives(&self, show_deleted: bool) -> impl Fn(Seq) -> bool + use<> {
        let (lives, tombstone) = (Lives::of(&self.tasks), self.visible.tombstone);
        let is_hidden = !show_deleted && lives.tombstones().contains(&tombstone);
        move |seq| is_hidden && seq > tombstone && lives.began_at(seq) < tombstone
    }

    /// The newest of the events that are not shown. Fails if no other follows.
    fn hidden(&self, show_deleted: bool) -> Result<Seq, Status> {
        let erased = self
            .tasks
            .iter()
            .filter(|it| it.key.kind == TaskKind::Erase)
            .map(|it| it.key.seq)
            .max();
        let hidden = if show_deleted { erased.unwrap_or_default() } else { self.visible.tombstone };
        if self.loaded.seq > hidden { Ok(hidden) } else { Err(self.missing()) }
    }

    fn missing(&self) -> Status {
        let Address { journal, id } = &self.address;
        if self.loaded.seq > Seq::ZERO {
            let is_erased = self.tasks.iter().any(|it| it.key.kind == TaskKind::Erase);
            return Status::not_found(match is_erased || self.visible.is_purged {
                true => format!("{} was deleted, and its data is purged or erased", self.address),
                false => format!(
                    "{} was deleted; until its data is purged, --show-deleted shows it, and `stead entity restore` may bring it back",
                    self.address
                ),
            });
        }
        Status::not_found(match &self.service {
            Some(service) => format!("{} has no entity {id:?}", service.name),
            None => format!(
                "there is no entity {id:?} in a journal {journal:?}, and no live service of that name"
            ),
        })
    }
}

fn address(live: &Live, entity_type: &str, id: &str) -> Result<Address, Status> {
    for (field, text) in [("entity_type", entity_type), ("id", id)] {
        if text.is_empty() {
            return Err(Status::invalid_argument(format!("{field} must not be empty")));
        }
    }
    Ok(Address { journal: journal_of(live, entity_type), id: EntityId::from(id) })
}

/// The journal of the live service with this name; else the name is that of a journal.
fn journal_of(live: &Live, name: &str) -> JournalName {
    match live.services.get(name) {
        Some(service) => service.journal.clone(),
        None => JournalName::from(name),
    }
}

fn service_name(live: &Live, journal: &JournalName) -> String {
    live.by_journal(journal).map(|service| service.name.to_string()).unwrap_or_default()
}

fn summary(live: &Live, row: EntityRow) -> api::EntitySummary {
    let hot = row.hot.as_ref();
    api::EntitySummary {
        service: service_name(live, &row.address.journal),
        seq: row.seq.0,
        hot: hot.is_some(),
        memory_bytes: hot.map_or(0, |hot| hot.memory_bytes as u64),
        idle: hot.map(|hot| time::duration(hot.idle)),
        journal: row.address.journal.to_string(),
        id: row.address.id.to_string(),
        crash_time: None,
        delete_time: None,
        restorable: false,
    }
}

pub(crate) fn crash_report(crash: CrashReport) -> api::Crash {
    api::Crash {
        time: Some(time::timestamp(crash.at_ms)),
        what: crash.what.into(),
        during: crash.during,
        reason: crash.reason,
        backtrace: crash.backtrace,
        consecutive: crash.consecutive,
        retry_time: crash.retry_at_ms.map(time::timestamp),
    }
}

fn entity(found: FoundEntity, hot: Option<HotEntity>, crash: Option<CrashReport>) -> api::Entity {
    let hot = hot.as_ref();
    api::Entity {
        service: found.service.map(|service| service.name.to_string()).unwrap_or_default(),
        journal: found.address.journal.to_string(),
        id: found.address.id.to_string(),
        seq: found.loaded.seq.0,
        snapshot_seq: found.loaded.snapshot.map_or(0, |snapshot| snapshot.seq.0),
        hot: hot.is_some(),
        memory_bytes: hot.map_or(0, |hot| hot.memory_bytes as u64),
        idle: hot.map(|hot| time::duration(hot.idle)),
        queued: hot.map_or(0, |hot| hot.queued.try_into().unwrap_or(u32::MAX)),
        last_crash: crash.map(crash_report),
        first_seq: found.visible.first.0,
        ..Default::default()
    }
}

pub(crate) fn event(live: &Live, service: Option<&Service>, stored: StoredEvent) -> api::Event {
    let (mut json, note) = decoded(service, &stored.event);
    if let Some(workflow) = service.filter(|service| service.kind == Kind::Workflow) {
        json = json.map(|json| workflow_events::decode(live, workflow, &stored.event, json));
    }
    api::Event {
        seq: stored.seq.0,
        time: Some(time::timestamp(stored.at_ms)),
        r#type: stored.event.type_name.to_string(),
        json,
        data: stored.event.data.into(),
        note,
        revision: 0,
        atomic_command: String::new(),
    }
}

pub(crate) fn state(service: &Service, folded: StateAt) -> api::GetStateResponse {
    let seq = folded.seq.0;
    let Some(state) = folded.state else {
        let (json, note) = match service.kind {
            Kind::Value => (Some(json::from_json(serde_json::Value::Null)), ""),
            Kind::Workflow => (
                None,
                "a workflow has a status instead of a state; `stead workflows show` has it, with its steps",
            ),
            Kind::EventSourced | Kind::Replicated | Kind::Action | Kind::View => {
                (None, "the function takes no snapshots, so its state cannot be shown")
            }
        };
        return api::GetStateResponse { seq, json, note: note.into(), ..Default::default() };
    };
    let (json, note) = decoded(Some(service), &state);
    let r#type = state.type_name.to_string();
    api::GetStateResponse { seq, r#type, json, data: state.data.into(), note }
}

/// The message as JSON, or a note that says why it has none.
fn decoded(service: Option<&Service>, message: &Message) -> (Option<prost_types::Value>, String) {
    if let Ok((change, _)) = Knowledge::of_event(message) {
        return (Some(json::from_json(change.to_json())), String::new());
    }
    let types = match history::is_of_host(message) || workflow::has_hosts_fields(message) {
        true => HOST_POOL.as_ref(),
        false => service.map(|service| &service.module.pool),
    };
    match json::decode(types, message) {
        Ok(json) => (Some(json), String::new()),
        Err(note) => (None, note),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn nothing_live() -> Live {
        Live {
            canary: None,
            revision: Default::default(),
            generation: 0,
            modules: Vec::new(),
            services: Default::default(),
            broken: Vec::new(),
            removed: Default::default(),
        }
    }

    #[test]
    fn an_unknown_name_is_taken_for_a_journal() {
        let address = address(&nothing_live(), "carts", "ada").unwrap();
        assert_eq!(address, Address::new("carts", "ada"));
    }

    #[test]
    fn an_entity_without_type_or_id_is_refused_by_field() {
        let refused =
            |entity_type, id| address(&nothing_live(), entity_type, id).unwrap_err().message;
        assert_eq!(refused("", "ada"), "entity_type must not be empty");
        assert_eq!(refused("carts", ""), "id must not be empty");
    }

    #[test]
    fn a_missing_entity_is_named() {
        let found = FoundEntity {
            address: Address::new("carts", "ada"),
            service: None,
            loaded: LoadedEntity::default(),
            tasks: Vec::new(),
            visible: VisibleEvents::default(),
        };
        assert!(found.missing().message.contains(r#"no entity "ada" in a journal "carts""#));
    }

    #[test]
    fn a_hot_row_says_where_it_is_and_a_cold_one_does_not() {
        let address = Address::new("carts", "ada");
        let cold = EntityRow { address: address.clone(), seq: Seq(3), hot: None };
        let shown = summary(&nothing_live(), cold);
        assert_eq!((shown.hot, shown.memory_bytes, shown.idle, shown.seq), (false, 0, None, 3));
        let hot = HotEntity {
            address,
            seq: Seq(4),
            memory_bytes: 65_536,
            idle: Duration::from_millis(1_500),
            queued: 2,
        };
        let shown = summary(&nothing_live(), EntityRow::from(hot));
        assert_eq!((shown.hot, shown.memory_bytes, shown.seq), (true, 65_536, 4));
        assert_eq!(shown.idle.unwrap().seconds, 1);
    }

    #[test]
    fn an_event_of_an_unknown_journal_is_given_as_bytes_with_a_note() {
        let stored = StoredEvent {
            seq: Seq(7),
            at_ms: 1_500,
            event: Message::new("shop.ItemAdded", vec![1, 2, 3]),
        };
        let shown = event(&nothing_live(), None, stored);
        assert_eq!((shown.seq, shown.data.as_slice()), (7, &[1, 2, 3][..]));
        assert!(shown.json.is_none() && shown.note.contains("no live module"));
    }
}
