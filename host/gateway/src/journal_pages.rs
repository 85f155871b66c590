//! Reads journals for clients, a page at a time. Clients that want the same page at the same time share one read, as all
//! readers of an entity do after each of its events.

use std::borrow::Borrow;
use std::collections::HashMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use prost_reflect::DescriptorPool;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value};
use stead_proto::stream::v1::Chunk;
use stead_proto::time;
use tokio::sync::watch;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::limits;
use stead_codec::transcode;
use stead_common::{
    Address, Code, FairBudget, FairPermits, JournalName, Message, PoolSizes, Seq, Status,
};
use stead_journal::{Journal, StoreError, StoredEvent};
use stead_registry::Registry;
use stead_registry::history;
use stead_registry::kind::lives::Lives;

const CHUNK: &str = "stead.stream.v1.Chunk";

/// Cheap to clone.
#[derive(Clone)]
pub struct JournalPages(Arc<Inner>);

struct Inner {
    journal: Journal,
    registry: Registry,
    reads: Arc<FairPermits<JournalName>>,
    waiting: Arc<FairBudget>,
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
    /// If not 0, the bytes or JSON values that the page has of the chunk `last`.
    pub cut: u32,
    /// The newest event of the entity when it granted the page. None for a part that a stream inherits.
    pub newest: Option<Seq>,
    pub format: PageFormat,
    /// Asks for no events, but for the mark of `last`, which readers no longer get.
    pub is_gone: bool,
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
    /// Tells that event from one with its number in a store that was set back, and says whether it is of the present
    /// life. None if the page has no events.
    pub mark: Option<u64>,
    /// The page may have a change of the life.
    pub has_lives: bool,
}

impl PageFormat {
    pub fn is_json(&self) -> bool {
        matches!(self, Self::Events(_) | Self::Json)
    }

    /// Makes one page of several.
    pub fn concat(&self, mut pages: Vec<Bytes>) -> Option<Bytes> {
        if pages.len() <= 1 {
            return pages.pop();
        }
        let brackets = usize::from(self.is_json());
        let parts: Vec<_> =
            pages.iter().map(|page| &page[brackets..page.len() - brackets]).collect();
        Some(self.page_of(&parts))
    }

    fn page_of(&self, parts: &[impl Borrow<[u8]>]) -> Bytes {
        match self.is_json() {
            true => [&b"["[..], &parts.join(&b','), b"]"].concat().into(),
            false => parts.concat().into(),
        }
    }

    /// How long the first `count` bytes or JSON values of a chunk are.
    fn bytes_of_first(&self, count: usize, data: &[u8]) -> usize {
        match self {
            Self::Text | Self::Binary => count,
            Self::Events(_) => data.len(),
            Self::Json => {
                let after_next = |start: usize| {
                    let rest = data.get(start..)?.trim_ascii_start();
                    let rest = rest.strip_prefix(b",").unwrap_or(rest);
                    let mut values = Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
                    values.next()?.ok()?;
                    Some(data.len() - rest.len() + values.byte_offset())
                };
                (0..count).try_fold(0, |start, _| after_next(start)).unwrap_or(data.len())
            }
        }
    }
}

impl JournalPages {
    pub fn new(journal: Journal, registry: Registry) -> Self {
        let total = limits::DURABLE_STREAM_READS_MAX;
        let guaranteed = limits::DURABLE_STREAM_READS_GUARANTEED;
        let reads = FairPermits::new(PoolSizes { total, per_user: total, guaranteed });
        let waiting = Arc::new(FairBudget::new(limits::DURABLE_STREAM_PAGES_WAITING_MAX));
        Self(Arc::new(Inner { journal, registry, reads, waiting, wanted: Mutex::default() }))
    }

    /// Changes at a fail-over of the store.
    pub fn timeline(&self) -> Option<String> {
        self.0.journal.timeline()
    }

    /// The mark of a page's last event, unless the store no longer has the time of that event.
    pub async fn mark(&self, wanted: WantedPage) -> Result<Option<u64>, Status> {
        let page = match self.read(wanted.clone()).await {
            Err(status) if status.code == Code::OutOfRange => {
                self.read(WantedPage { is_gone: true, ..wanted }).await
            }
            page => page,
        };
        Ok(page?.mark)
    }

    pub async fn read(&self, wanted: WantedPage) -> Result<JournalPage, Status> {
        if wanted.after >= wanted.last {
            return Ok(JournalPage { data: None, end: wanted.after, mark: None, has_lives: false });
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
        let journal = &wanted.address.journal;
        let Some(place) = self.0.waiting.reserve(&journal.to_arc(), 1) else {
            let sentence =
                format!("too many reads of {journal} wait at this node; try again later");
            return Err(Status::resource_exhausted(sentence));
        };
        let (sender, outcome) = watch::channel(None);
        all.insert(wanted.clone(), sender.clone());
        let inner = self.0.clone();
        // On a task of its own, because a client that stops reading must not keep the permit.
        stead_common::spawn(async move {
            let _place = place;
            let _permit = tokio::select! {
                permit = inner.reads.acquire(&wanted.address.journal) => permit,
                () = inner.abandoned(&wanted, &sender) => return,
            };
            let page = inner.read(&wanted).await;
            inner.wanted.lock().remove(&wanted);
            sender.send_replace(Some(page));
        });
        Ok(outcome)
    }
}

impl Inner {
    /// Forgets the page and returns, once all clients that wanted it have left.
    async fn abandoned(&self, wanted: &WantedPage, sender: &watch::Sender<PageOutcome>) {
        loop {
            sender.closed().await;
            let mut all = self.wanted.lock();
            if sender.is_closed() {
                all.remove(wanted);
                return;
            }
        }
    }

    async fn read(&self, wanted: &WantedPage) -> Result<JournalPage, Status> {
        let WantedPage { address, after, last, cut, format, .. } = wanted;
        let from = Seq(after + 1);
        let count = (last - after).min(limits::DURABLE_STREAM_PAGE_EVENTS as u64) as usize;
        let unreadable = |error: StoreError| {
            tracing::warn!(%address, %error, "a journal cannot be read for a client");
            Status::unavailable("the journal cannot be read at the moment; read again")
        };
        if wanted.is_gone {
            let mark = self.mark_of_gone(wanted).await.map_err(unreadable)?;
            return Ok(JournalPage { data: None, end: *last, mark, has_lives: false });
        }
        let page =
            self.journal.events(address, from, count, limits::DURABLE_STREAM_PAGE_BYTES).await;
        let mut page = page.map_err(unreadable)?;
        if page.events.first().is_none_or(|first| first.seq != from) {
            let beginning = self.journal.beginning(address).await;
            if page.events.is_empty() || beginning.is_ok_and(|it| it.first > from) {
                return Err(gone());
            }
            return Err(Status::data_loss(format!("the journal has no event {from}")));
        }
        let count = page.events.len();
        let (end, end_ms) = (after + count as u64, page.events.last().map_or(0, |it| it.at_ms));
        let lives = self.lives(wanted, &page.events).await.map_err(unreadable)?;
        if let Some((lives, shown)) = &lives {
            // The id's other lives may have belonged to somebody else.
            page.events
                .retain(|it| history::is_of_host(&it.event) || lives.began_at(it.seq) == *shown);
        }
        if wanted.newest.is_none() && page.events.len() < count {
            return Err(gone());
        }
        let live = self.registry.live();
        let pool = live.of_entity(address).map(|service| &service.module.pool);
        let parts = page.events.iter().filter_map(|stored| {
            let mut part = part(stored, format, pool)?;
            if *cut > 0 && stored.seq == Seq(*last) {
                part.truncate(format.bytes_of_first(*cut as usize, &part));
            }
            Some(part)
        });
        let parts: Vec<_> = parts.collect();
        let data = (!parts.is_empty()).then(|| format.page_of(&parts));
        let mark = Some(mark_of(end_ms, other_life(lives.as_ref(), Seq(end))));
        Ok(JournalPage { data, end, mark, has_lives: lives.is_some() })
    }

    async fn mark_of_gone(&self, wanted: &WantedPage) -> Result<Option<u64>, StoreError> {
        let last = Seq(wanted.last);
        let Some(at_ms) = self.time_of(&wanted.address, last).await? else { return Ok(None) };
        // A fork's offset stays valid when the id of its source is used again.
        if wanted.newest.is_none() {
            return Ok(Some(mark_of(at_ms, None)));
        }
        let lives = self.stored_lives(wanted).await?;
        Ok(Some(mark_of(at_ms, other_life(lives.as_ref(), last))))
    }

    /// The time of an event that is still stored, or with which a trim has ended.
    async fn time_of(&self, address: &Address, seq: Seq) -> Result<Option<u64>, StoreError> {
        let page = self.journal.events(address, seq, 1, 0).await?;
        if let Some(event) = page.events.first().filter(|event| event.seq == seq) {
            return Ok(Some(event.at_ms));
        }
        let beginning = self.journal.beginning(address).await?;
        if beginning.first.0 - 1 != seq.0 {
            return Ok(None);
        }
        Ok(beginning.state.and_then(|state| state.at_ms))
    }

    /// The lives of the id and the one that readers get, unless all these events are of that one.
    async fn lives(
        &self,
        wanted: &WantedPage,
        events: &[StoredEvent],
    ) -> Result<Option<(Lives, Seq)>, StoreError> {
        let is_of_host = |it: &StoredEvent| history::is_of_host(&it.event);
        // Only an event of the host changes the life, so a reader that keeps up costs no further read.
        if events.last().map(|it| it.seq) == wanted.newest && !events.iter().any(is_of_host) {
            return Ok(None);
        }
        self.stored_lives(wanted).await
    }

    async fn stored_lives(&self, wanted: &WantedPage) -> Result<Option<(Lives, Seq)>, StoreError> {
        let lives = Lives::of(&self.journal.tasks_of(&wanted.address).await?);
        if lives.is_plain() {
            return Ok(None);
        }
        let newest = match wanted.newest {
            Some(newest) => newest,
            None => {
                // A deleted source is read until it is purged, or until its id is used again.
                let newest = self.journal.load(&wanted.address, Some(Seq::ZERO)).await?.seq;
                Seq(newest.0 - u64::from(lives.tombstones().contains(&newest)))
            }
        };
        let shown = lives.began_at(newest);
        Ok(Some((lives, shown)))
    }
}

/// The life that readers get, unless the event is of that life.
fn other_life(lives: Option<&(Lives, Seq)>, event: Seq) -> Option<Seq> {
    let (lives, shown) = lives?;
    (lives.began_at(event) != *shown).then_some(*shown)
}

fn mark_of(at_ms: u64, other_life: Option<Seq>) -> u64 {
    xxh3_64_with_seed(&at_ms.to_be_bytes(), other_life.map_or(u64::MAX, |life| life.0))
}

fn gone() -> Status {
    let sentence = "these events are no longer kept; begin again with offset=-1, or with offset=now if that leads here too";
    Status::new(Code::OutOfRange, sentence).with_http(410)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_of_json_is_cut_between_its_values() {
        let data = r#"1, "a,b" ,[2,3],null"#;
        let first = |count| &data[..PageFormat::Json.bytes_of_first(count, data.as_bytes())];
        assert_eq!([1, 2, 3].map(first), ["1", r#"1, "a,b""#, r#"1, "a,b" ,[2,3]"#]);
        assert_eq!([4, 5].map(first), [data, data]);
    }
}
