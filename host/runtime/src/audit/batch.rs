//! Reads the entities that the audit checks next, with their oldest events, in a few statements.

use std::cmp::Reverse;
use std::collections::HashSet;

use crate::limits::{
    self, AUDIT_BATCH_EVENTS, AUDIT_RECENT_EVENTS, FEED_PAGE_BYTES, LAGGARD_PAGE_EVENTS,
};
use stead_common::{Address, JournalName, Seq, shrunk};
use stead_journal::{EntityFilter, EventPage, FeedRead, Journal, StoreError};
use stead_registry::kind::ending;

pub struct AuditBatch {
    pub entities: Vec<(Address, EventPage)>,
    /// The id of the last one. None if no entity follows it.
    pub after: Option<String>,
}

impl AuditBatch {
    /// In the order of their ids.
    pub async fn next(
        journal: &Journal,
        of: &JournalName,
        after: Option<&str>,
    ) -> Result<Self, StoreError> {
        let filter = EntityFilter {
            journal: Some(of.clone()),
            after: after.map(|id| Address::new(of.as_str(), id)),
            limit: entities_max(),
            ..EntityFilter::default()
        };
        let page = journal.entities(&filter).await?;
        let listed = page.entities.len();
        let heads = page.entities.into_iter().map(|entity| (entity.address, entity.seq)).collect();
        let entities = with_events(journal, heads).await?;
        let last = if page.more || entities.len() < listed { entities.last() } else { None };
        Ok(Self { after: last.map(|(address, _)| address.id.to_string()), entities })
    }

    /// Entities that were written a short time ago. New code is most likely to be about their events.
    pub async fn recent(journal: &Journal, of: &JournalName) -> Result<Self, StoreError> {
        let ends = journal.feed_ends().await?;
        let limit = AUDIT_RECENT_EVENTS.div_ceil(ends.len().max(1));
        let mut reads = Vec::new();
        for end in ends {
            reads.push(FeedRead {
                shard: end.shard,
                from_offset: end.offset.saturating_sub(limit as u64),
                limit,
            });
        }
        let pages = journal.journal_pages(of, &reads, FEED_PAGE_BYTES).await?;
        let mut entries: Vec<_> = pages.into_iter().flat_map(|found| found.page.entries).collect();
        entries.sort_by_key(|entry| Reverse((entry.at_ms, entry.seq)));
        let mut seen = HashSet::new();
        entries.retain(|entry| {
            seen.insert(entry.address.clone()) && ending::reason(&entry.event).is_none()
        });
        let heads = entries
            .into_iter()
            .take(entities_max())
            .map(|entry| (entry.address, entry.seq))
            .collect();
        Ok(Self { entities: with_events(journal, heads).await?, after: None })
    }
}

fn entities_max() -> usize {
    shrunk!(limits::AUDIT_BATCH_ENTITIES, 3)
}

/// The first of these entities, which come with the numbers of their newest events.
async fn with_events(
    journal: &Journal,
    heads: Vec<(Address, Seq)>,
) -> Result<Vec<(Address, EventPage)>, StoreError> {
    // Only the read shows how many events a value entity has kept.
    let asked = fitting(heads.iter().map(|(_, head)| head.0.min(LAGGARD_PAGE_EVENTS as u64)));
    let (addresses, heads): (Vec<Address>, Vec<Seq>) = heads.into_iter().take(asked).unzip();
    let pages = journal.first_events(&addresses, LAGGARD_PAGE_EVENTS, FEED_PAGE_BYTES).await?;
    let kept = |(page, head): (&EventPage, Seq)| {
        page.events.first().map_or(0, |first| head.0.saturating_sub(first.seq.0) + 1)
    };
    let taken = fitting(pages.iter().zip(heads).map(kept));
    Ok(addresses.into_iter().zip(pages).take(taken).collect())
}

/// How many entities with these numbers of events fill a batch.
fn fitting(counts: impl Iterator<Item = u64>) -> usize {
    let mut entities = 0;
    let mut events = 0;
    for count in counts {
        entities += 1;
        events += count as usize;
        if events >= AUDIT_BATCH_EVENTS {
            break;
        }
    }
    entities
}
