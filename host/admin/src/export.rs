//! Streams histories, for tests of new code.

use std::collections::HashSet;
use std::sync::Arc;

use prost::Message as _;
use stead_proto::admin::v1 as api;

use crate::Admin;
use crate::entities::{event, state};
use crate::errors::from_store;
use crate::limits;
use crate::pseudonyms::Pseudonyms;
use stead_common::{Address, JournalName, Message, Seq, Status, clock};
use stead_journal::{EntityFilter, GroupPosition, StoreError, StoredEvent};
use stead_registry::Service;
use stead_registry::history;
use stead_registry::kind::ending;
use stead_runtime::action::Output;
use stead_runtime::action::Replies;
use stead_runtime::entity::StateAt;

/// Exports entities of one type to one client.
struct Export<'a> {
    admin: &'a Admin,
    service: Arc<Service>,
    /// None: texts stay.
    pseudonyms: Option<Pseudonyms>,
    output: Output,
}

/// Why an entity has not been exported.
enum Stop {
    LeaveOut(String),
    ClientGone,
}

impl Admin {
    /// Ends when the client goes away.
    pub(crate) async fn export_histories(
        &self,
        request: api::ExportHistoriesRequest,
        replies: Replies,
    ) -> Result<(), Status> {
        let count = match request.count as usize {
            0 => limits::LIST_PAGE_DEFAULT,
            count => count.min(limits::LIST_PAGE_MAX),
        };
        let journal = self.journal_named(&request.entity_type);
        let service = self.registry.live().by_journal(&journal).cloned();
        let Some(service) = service.filter(|service| service.kind.folds_journals()) else {
            return Err(Status::failed_precondition(format!(
                "no live service has entities with the journal {journal}; `stead services` lists all services"
            )));
        };
        let pseudonyms = request.blank_strings.then(Pseudonyms::new).transpose()?;
        let addresses = self.written_lately(&journal, count).await.map_err(from_store)?;
        let export = Export { admin: self, service, pseudonyms, output: replies.open() };
        for address in addresses {
            let entity = match export.entity(&address).await {
                Ok(entity) => entity,
                Err(Stop::LeaveOut(reason)) => {
                    api::ExportedEntity { left_out: reason, ..export.named(&address) }
                }
                Err(Stop::ClientGone) => break,
            };
            if export.send(Vec::new(), Some(entity)).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Entities that wrote to the feeds last, then others by id.
    async fn written_lately(
        &self,
        journal: &JournalName,
        count: usize,
    ) -> Result<Vec<Address>, StoreError> {
        let until = clock::now() + limits::EXPORT_LOOK_MAX;
        let mut seen = HashSet::new();
        let mut found = Vec::new();
        let mut feeds = self.journal.complete_ends().await?;
        let limit = limits::VERIFY_EVENTS_PER_PAGE.div_ceil(feeds.len().max(1));
        while !feeds.is_empty() {
            let mut earlier = Vec::new();
            for GroupPosition { shard, offset } in feeds {
                if found.len() >= count || clock::now() >= until {
                    break;
                }
                let page = self.journal.writers(shard, 1, offset, limit).await?;
                let writers = page.writers.into_iter().filter(|writer| writer.journal == *journal);
                found.extend(writers.filter(|writer| seen.insert(writer.clone())));
                if page.below > 1 {
                    earlier.push(GroupPosition { shard, offset: page.below });
                }
            }
            feeds = earlier;
        }
        let filter =
            EntityFilter { journal: Some(journal.clone()), limit: count, ..Default::default() };
        for entity in self.journal.entities(&filter).await?.entities {
            let address = entity.address;
            if seen.insert(address.clone()) {
                found.push(address);
            }
        }
        found.truncate(count);
        Ok(found)
    }
}

impl Export<'_> {
    /// Sends the events. Returns what comes after them.
    async fn entity(&self, address: &Address) -> Result<api::ExportedEntity, Stop> {
        let journal = &self.admin.journal;
        let unreadable = |error: StoreError| Stop::LeaveOut(error.to_string());
        let loaded = journal.load(address, None).await.map_err(unreadable)?;
        if journal.beginning(address).await.map_err(unreadable)?.state.is_some() {
            return Err(Stop::LeaveOut("it is trimmed, so its first events are gone".into()));
        }
        let newest =
            journal.newest_events(std::slice::from_ref(address)).await.map_err(unreadable)?;
        if newest.iter().flatten().any(|it| ending::reason(&it.event).is_some()) {
            return Err(Stop::LeaveOut("it is deleted".into()));
        }
        let (mut next, mut bytes, mut folded) = (Seq(1), 0, Vec::new());
        while next <= loaded.seq {
            let (limit, bytes_max) = (limits::LIST_PAGE_MAX, limits::EVENTS_LISTED_BYTES_MAX);
            let page = journal.events(address, next, limit, bytes_max).await.map_err(unreadable)?;
            let Some(last) = page.events.last().map(|stored| stored.seq) else { break };
            next = last.plus(1);
            let mut events = Vec::with_capacity(page.events.len());
            for stored in page.events.into_iter().filter(|stored| stored.seq <= loaded.seq) {
                bytes += stored.event.size();
                let stored = self.blank_event(stored)?;
                folded.push(stored.clone());
                events.push(event(&self.admin.registry.live(), Some(&self.service), stored));
            }
            if bytes > limits::EXPORTED_ENTITY_BYTES_MAX {
                let mib = limits::EXPORTED_ENTITY_BYTES_MAX / limits::MIB;
                return Err(Stop::LeaveOut(format!("it has more than {mib} MiB of events")));
            }
            self.send(events, None).await?;
        }
        let named = self.named(address);
        // Made of the events as they are exported: pseudonyms have another order than the texts, for example.
        let state = self.admin.entities.fold(&self.service, &named.id, folded).await;
        let state = state.map_err(|status| Stop::LeaveOut(status.message))?;
        let snapshot = match loaded.snapshot {
            Some(snapshot) => Some(self.state(snapshot.seq, self.blank(snapshot.state)?)),
            None => None,
        };
        let state = state.map(|state| self.state(loaded.seq, state));
        Ok(api::ExportedEntity { snapshot, state, ..named })
    }

    fn named(&self, address: &Address) -> api::ExportedEntity {
        let id = address.id.as_str();
        let id = self.pseudonyms.as_ref().map_or_else(|| id.to_owned(), |names| names.of(id));
        api::ExportedEntity {
            service: self.service.name.to_string(),
            journal: self.service.journal.to_string(),
            id,
            ..Default::default()
        }
    }

    fn blank_event(&self, stored: StoredEvent) -> Result<StoredEvent, Stop> {
        if history::is_of_host(&stored.event) {
            let reason = "it was deleted, restored or forked, so not all of its events count";
            return Err(Stop::LeaveOut(reason.into()));
        }
        Ok(StoredEvent { event: self.blank(stored.event)?, ..stored })
    }

    fn state(&self, seq: Seq, message: Message) -> api::GetStateResponse {
        state(&self.service, StateAt { seq, state: Some(message) })
    }

    fn blank(&self, message: Message) -> Result<Message, Stop> {
        let Some(pseudonyms) = &self.pseudonyms else { return Ok(message) };
        pseudonyms.blank(&self.service.module.pool, &message).map_err(Stop::LeaveOut)
    }

    async fn send(
        &self,
        events: Vec<api::Event>,
        entity: Option<api::ExportedEntity>,
    ) -> Result<(), Stop> {
        let message = api::ExportHistoriesResponse { events, entity };
        let sent = self.output.send(message.encode_to_vec().into()).await;
        sent.map_err(|_| Stop::ClientGone)
    }
}
