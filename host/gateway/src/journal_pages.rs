//! Reads journals for clients, a page at a time. Clients that want the same page at the same time share one read, as all
//! readers of an entity do after each of its events.

use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use prost_reflect::DescriptorPool;
use serde_json::Value;
use stead_proto::stream::v1::Chunk;
use stead_proto::time;
use tokio::sync::{Semaphore, watch};

use crate::transcode;
use stead_common::{Address, Message, Seq, Status, limits};
use stead_journal::{Journal, StoredEvent};
use stead_runtime::registry::Registry;

const CHUNK: &str = "stead.stream.v1.Chunk";

/// Cheap to clone.
#[derive(Clone)]
pub struct JournalPages(Arc<Inner>);

struct Inner {
    journal: Journal,
    registry: Registry,
    reads: Semaphore,
    wanted: Mutex<HashMap<WantedPage, watch::Sender<PageOutcome>>>,
}

/// None until the page is read.
type PageOutcome = Option<Result<JournalPage, Status>>;

/// The first events after `after`, up to `last`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct WantedPage {
    pub address: Address,
    pub after: u64,
    pub last: u64,
    pub format: PageFormat,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub enum PageFormat {
    /// A JSON array of the events of these types; without types, of all.
    Events(Vec<String>),
    /// A JSON array of the values in chunks.
    Json,
    /// The bytes of chunks.
    Text,
    Binary,
}

#[derive(Clone)]
pub struct JournalPage {
    /// None if no event of the page is for the client.
    pub data: Option<Bytes>,
    /// The number of the page's last event.
    pub end: u64,
}

impl PageFormat {
    pub fn is_json(&self) -> bool {
        matches!(self, Self::Events(_) | Self::Json)
    }
}

impl JournalPages {
    pub fn new(journal: Journal, registry: Registry) -> Self {
        let reads = Semaphore::new(limits::DURABLE_STREAM_READS_MAX);
        Self(Arc::new(Inner { journal, registry, reads, wanted: Mutex::default() }))
    }

    pub async fn read(&self, wanted: WantedPage) -> Result<JournalPage, Status> {
        if wanted.after >= wanted.last {
            return Ok(JournalPage { data: None, end: wanted.after });
        }
        let mut outcome = self.join(wanted)?;
        let page = outcome.wait_for(Option::is_some).await.ok().and_then(|page| page.clone());
        page.unwrap_or_else(|| Err(Status::unavailable("the node is stopping; read again")))
    }

    fn join(&self, wanted: WantedPage) -> Result<watch::Receiver<PageOutcome>, Status> {
        let mut all = self.0.wanted.lock();
        if let Some(outcome) = all.get(&wanted) {
            return Ok(outcome.subscribe());
        }
        if all.len() >= limits::DURABLE_STREAM_PAGES_WAITING_MAX {
            let sentence =
                format!("{} reads of journals wait at this node; try again later", all.len());
            return Err(Status::resource_exhausted(sentence));
        }
        let (sender, outcome) = watch::channel(None);
        all.insert(wanted.clone(), sender);
        let inner = self.0.clone();
        // On a task of its own, because a client that stops reading must not keep the permit.
        tokio::spawn(async move {
            let page = inner.read(&wanted).await;
            let sender = inner.wanted.lock().remove(&wanted);
            if let Some(sender) = sender {
                sender.send_replace(Some(page));
            }
        });
        Ok(outcome)
    }
}

impl Inner {
    async fn read(&self, wanted: &WantedPage) -> Result<JournalPage, Status> {
        let WantedPage { address, after, last, format } = wanted;
        let _permit = self.reads.acquire().await;
        let from = Seq(after + 1);
        let count = (last - after).min(limits::DURABLE_STREAM_PAGE_EVENTS as u64) as usize;
        let page =
            self.journal.events(address, from, count, limits::DURABLE_STREAM_PAGE_BYTES).await;
        let page = page.map_err(|error| {
            tracing::warn!(%address, %error, "a journal cannot be read for a client");
            Status::unavailable("the journal cannot be read at the moment; read again")
        })?;
        if page.events.first().is_none_or(|first| first.seq != from) {
            return Err(Status::data_loss(format!("the journal has no event {from}")));
        }
        let live = self.registry.live();
        let pool = live.of_entity(address).map(|service| &service.module.pool);
        let parts: Vec<_> =
            page.events.iter().filter_map(|stored| part(stored, format, pool)).collect();
        let data = (!parts.is_empty()).then(|| match format.is_json() {
            true => [&b"["[..], &parts.join(&b','), b"]"].concat().into(),
            false => parts.concat().into(),
        });
        Ok(JournalPage { data, end: after + page.events.len() as u64 })
    }
}

/// None if the event is not for the client.
fn part(
    stored: &StoredEvent,
    format: &PageFormat,
    pool: Option<&DescriptorPool>,
) -> Option<Vec<u8>> {
    let name = &*stored.event.type_name;
    match format {
        PageFormat::Events(types) => {
            let is_shown = types.is_empty() || types.iter().any(|shown| shown == name);
            is_shown.then(|| event_json(stored, pool))
        }
        _ if name != CHUNK => None,
        _ => Some(Chunk::decode(&*stored.event.data).ok()?.data).filter(|data| !data.is_empty()),
    }
}

/// With the names that the admin API has for an event.
fn event_json(stored: &StoredEvent, pool: Option<&DescriptorPool>) -> Vec<u8> {
    let Message { type_name, data } = &stored.event;
    let (seq, time, name) = (stored.seq, time::timestamp(stored.at_ms), Value::from(&**type_name));
    let head = format!(r#"{{"seq":"{seq}","time":"{time}","type":{name},"#);
    let descriptor = pool.and_then(|pool| pool.get_message_by_name(type_name));
    match descriptor.and_then(|descriptor| transcode::to_json(&descriptor, data.clone()).ok()) {
        Some(json) => [head.as_bytes(), br#""json":"#, &json, b"}"].concat(),
        None => format!(r#"{head}"data":"{}"}}"#, STANDARD.encode(data)).into_bytes(),
    }
}
