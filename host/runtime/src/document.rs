//! Connects a Yjs editor to a document in a replicated entity.
//!
//! The editor's updates go to a method of the function, which checks them and stores them in a map of registers.
//! The editor gets every update that appears in that map. The host never decodes an update.

mod awareness;
mod protocol;

use std::sync::Arc;

use bytes::Bytes;
use stead_crdt::Edit;
use tokio::sync::watch;

use crate::document::awareness::Awareness;
use crate::document::protocol::FromEditor;
use crate::limits;
use crate::replicated::{EditEnd, Replicated};
use crate::request::Request;
use crate::router::Router;
use stead_common::clock::{self, Instant};
use stead_common::telemetry::Gauged;
use stead_common::trace::Trace;
use stead_common::{Address, Status};
use stead_registry::{DocumentMethod, Registry};

pub use protocol::ToEditor;

/// One editor's connection. An error ends it: the editor connects again, and sends all that it has.
pub struct DocumentSession {
    replicated: Replicated,
    registry: Registry,
    draining: watch::Receiver<bool>,
    /// The call of the method, without an update.
    request: Request,
    method: DocumentMethod,
    address: Address,
    changes: watch::Receiver<u64>,
    /// The keys of the stored updates that the editor has, sorted. None until it asks for the document.
    sent: Option<Vec<Arc<[u8]>>>,
    awareness: Awareness,
    looked_at: Instant,
    _counted: Gauged,
}

impl DocumentSession {
    /// Calls the method without an update, so the function can refuse the editor.
    pub async fn open(
        router: Router,
        registry: Registry,
        draining: watch::Receiver<bool>,
        request: Request,
        method: DocumentMethod,
    ) -> Result<Self, Status> {
        let replicated = router.replicated().clone();
        let address = request.address()?;
        let mut session = Self {
            _counted: Gauged::new(&replicated.metrics().document_editors),
            changes: replicated.changed(&address),
            awareness: Awareness::new(replicated.clone(), &address, &method.field),
            request: Request {
                idempotency_key: None,
                answer_metadata: None,
                writes: None,
                has_timeout: false,
                ..request
            },
            sent: None,
            looked_at: clock::now(),
            replicated,
            registry,
            draining,
            method,
            address,
        };
        session.call(Bytes::new()).await?;
        // A trace with every keystroke would never end.
        session.request.trace = Trace::default();
        Ok(session)
    }

    /// Handles a message of y-websocket, and returns the answers.
    pub async fn receive(&mut self, message: Bytes) -> Result<Vec<ToEditor>, Status> {
        match FromEditor::decode(message)? {
            FromEditor::SyncRequest => {
                // The host asks first. Otherwise a new editor would answer with the whole document.
                let mut answers = vec![ToEditor::sync_request()];
                self.sent.get_or_insert_default();
                answers.extend(self.new_updates().await?);
                answers.push(ToEditor::synced());
                answers.extend(self.awareness.news().await?);
                return Ok(answers);
            }
            FromEditor::Update(update) => {
                self.call(update.clone()).await?;
                if self.sent.as_ref().is_some_and(Vec::is_empty) {
                    self.check_field(&update).await?;
                }
            }
            FromEditor::Awareness(states) => self.awareness.announce(states).await?,
            FromEditor::Ignored => {}
        }
        Ok(Vec::new())
    }

    /// Returns when there may be [`news`](Self::news). The future may be dropped.
    pub async fn changed(&mut self) -> Result<(), Status> {
        let next = self.looked_at + limits::DOCUMENT_NEWS_EVERY;
        if clock::now() < next {
            tokio::time::sleep_until(next).await;
        }
        let mut revisions = self.registry.watch();
        revisions.mark_unchanged();
        // The new module may have other access rules.
        let service = &self.request.service;
        if self.registry.live().module_of(service.name.as_str()) != Some(service.module.digest) {
            return Err(Status::unavailable("another module was deployed; connect again"));
        }
        tokio::select! {
            _ = self.changes.changed() => Ok(()),
            () = self.awareness.changed() => Ok(()),
            _ = revisions.changed() => Ok(()),
            _ = self.draining.wait_for(|draining| *draining) => {
                Err(Status::unavailable("the node is stopping; connect again"))
            }
        }
    }

    /// The updates and states that the editor has not been sent yet.
    pub async fn news(&mut self) -> Result<Vec<ToEditor>, Status> {
        self.looked_at = clock::now();
        let mut news = self.new_updates().await?;
        news.extend(self.awareness.news().await?);
        Ok(news)
    }

    /// Forgets editors that fell silent. Call it every [`limits::DOCUMENT_HEARTBEAT_EVERY`].
    pub async fn heartbeat(&mut self) -> Result<ToEditor, Status> {
        self.awareness.expire().await?;
        Ok(ToEditor::heartbeat())
    }

    /// Tells the other editors that this one has left.
    pub async fn close(mut self) {
        // After a failure the editor's state expires.
        let _ = self.awareness.leave().await;
    }

    async fn call(&self, update: Bytes) -> Result<(), Status> {
        // In protobuf the last value of a field counts.
        let mut payload = self.request.payload.to_vec();
        prost::encoding::bytes::encode(self.method.update, &update, &mut payload);
        let deadline = clock::now() + limits::CALL_DEADLINE_DEFAULT;
        let request = Request { payload: payload.into(), deadline, ..self.request.clone() };
        Box::pin(self.replicated.call(request)).await.map(drop)
    }

    /// With a wrong name in the option, updates would be stored and reach no other editor.
    async fn check_field(&self, update: &[u8]) -> Result<(), Status> {
        let field = &self.method.field[..];
        let read = |data: Edit, _| (other_field_with(&data, field, update), EditEnd::Undo);
        let deadline = clock::now() + limits::CALL_DEADLINE_DEFAULT;
        let is_durable = self.request.service.is_durable();
        let found = self.replicated.edit(&self.address, is_durable, deadline, read).await?.result;
        let Some(other) = found else { return Ok(()) };
        let sentence = format!(
            "(stead.document) names the field {:?}, but the handler stores updates in {other:?}",
            String::from_utf8_lossy(field)
        );
        self.request.add_output(self.address.id.as_str(), Some(format!("{sentence}\n")));
        Err(Status::failed_precondition(sentence))
    }

    async fn new_updates(&mut self) -> Result<Vec<ToEditor>, Status> {
        let Some(sent) = &mut self.sent else { return Ok(Vec::new()) };
        self.changes.mark_unchanged();
        let field = &self.method.field[..];
        let read = |data: Edit, _| {
            let keys: Vec<_> = data.map_keys(&[field], None).cloned().collect();
            let new = keys.iter().filter(|key| sent.binary_search(key).is_err());
            let updates = new.filter_map(|key| data.register(&[field, key]).cloned());
            let updates: Vec<_> = updates.map(ToEditor::update).collect();
            *sent = keys;
            (updates, EditEnd::Undo)
        };
        let deadline = clock::now() + limits::CALL_DEADLINE_DEFAULT;
        let is_durable = self.request.service.is_durable();
        Ok(self.replicated.edit(&self.address, is_durable, deadline, read).await?.result)
    }
}

/// The top-level field that has this update, if `field` has none at all.
fn other_field_with(data: &Edit, field: &[u8], update: &[u8]) -> Option<String> {
    if data.map_keys(&[field], None).next().is_some() {
        return None;
    }
    let has_update = |other: &[u8]| {
        let at = [other];
        let mut keys = data.map_keys(&at, None);
        keys.any(|key| data.register(&[other, key]).is_some_and(|stored| **stored == *update))
    };
    let other = data.map_keys(&[], None).find(|other| has_update(other))?;
    Some(String::from_utf8_lossy(other).into_owned())
}

#[cfg(test)]
mod tests {
    use stead_crdt::{Clock, Context, Data, Replica};

    use super::*;

    #[test]
    fn an_update_that_went_to_another_field_is_found() {
        let context = Context { replica: Replica(1), now_ms: 0, members: [Replica(1)].into() };
        let mut data = Edit::new(Data::default(), context);
        data.register_set(&[b"body", b"key"], b"update", Clock::Time).unwrap();
        assert_eq!(other_field_with(&data, b"bdoy", b"update").as_deref(), Some("body"));
        assert_eq!(other_field_with(&data, b"body", b"update"), None);
        // An editor of a second document, who may only read.
        assert_eq!(other_field_with(&data, b"title", b"another"), None);
    }
}
