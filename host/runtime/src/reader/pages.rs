//! Reads the pages of a step, and finds the events in them that are to be consumed now.

use std::collections::HashMap;

use crate::limits;
use crate::reader::entity_events::{self, EntityEvents};
use crate::reader::gaps;
use crate::reader::shard_position::{ShardPosition, is_recovered};
use crate::reader::shard_reader::ShardReader;
use crate::reader::sink::ShardStep;
use crate::reader::step_error::StepError;
use stead_journal::{FeedPage, FeedRead, FilteredPage};
use stead_tables::FeedMark;

impl ShardReader {
    /// A step and a page for each shard that has news, as far as their bytes fit.
    pub(super) async fn read_pages<'p>(
        &self,
        positions: &'p mut [ShardPosition],
    ) -> Result<(Vec<ShardStep<'p>>, Vec<FeedPage>), StepError> {
        let journal = &self.stores.journal;
        let count = journal.feed_notifier().count();
        let open: Vec<_> =
            positions.iter_mut().filter(|position| position.has_news(&self.running.news)).collect();
        if open.is_empty() {
            return Ok(Default::default());
        }
        let pace = self.sink.pace(&self.subscription);
        // Calls run side by side, so a larger page takes hardly longer.
        let share = if pace.waits_for_calls { pace.events_max / open.len() } else { 0 };
        let mut reads = Vec::new();
        for position in &open {
            reads.push(FeedRead {
                shard: position.shard(),
                from_offset: self.first_offset(position),
                limit: position.page_events.clamp(share, pace.events_max),
            });
        }
        let found = journal
            .journal_pages(&self.subscription.journal, &reads, limits::FEED_PAGE_BYTES)
            .await?;
        let mut steps = Vec::new();
        let mut pages = Vec::new();
        for ((position, read), FilteredPage { page, is_last, other }) in
            open.into_iter().zip(reads).zip(found)
        {
            position.has_passed_hole |= page.holes(read.from_offset) > 0;
            let mut step = ShardStep::new(position);
            step.reaches = is_last.then_some(count);
            step.offsets = page.next_offset.saturating_sub(read.from_offset) as usize;
            step.events = page.entries.len();
            // Only what the store has shown moves a position, because it may have lost the node's commits.
            if step.offsets > 0 {
                step.change.position.offset = page.next_offset;
            }
            if let Some(last) = other.as_ref().or(page.entries.last()) {
                step.change.position.mark = FeedMark::of(last);
            }
            steps.push(step);
            pages.push(page);
        }
        Ok((steps, pages))
    }

    /// Passes the commits that have only events of other journals, but leaves the store one event to show.
    fn first_offset(&self, position: &ShardPosition) -> u64 {
        let offset = position.at.offset;
        let outlook = self.running.news.outlook(position.fence, offset);
        match outlook.end {
            Some(end) if self.stores.journal.owned_shards().lease_holds() => {
                outlook.quiet_until.min(end - 1).max(offset)
            }
            _ => offset,
        }
    }

    /// The entities of each page. The events of a laggard are read from its own journal later.
    pub(super) async fn unread(
        &self,
        steps: &mut [ShardStep<'_>],
        pages: Vec<FeedPage>,
    ) -> Result<Vec<Vec<EntityEvents>>, StepError> {
        let journal = &self.stores.journal;
        let is_view = self.subscription.table().is_some();
        let mut owed = Vec::new();
        let mut older = Vec::new();
        for (ShardStep { position, .. }, page) in steps.iter().zip(&pages) {
            if !position.has_passed_hole {
                continue;
            }
            for entry in &page.entries {
                let laggard = position.laggards.get(&entry.address);
                if laggard.is_none_or(|laggard| is_recovered(laggard) && entry.seq > laggard.next) {
                    let part =
                        if entry.offset >= position.owed_from { &mut owed } else { &mut older };
                    part.push(entry);
                }
            }
        }
        let after_gaps = Box::pin(gaps::after_gaps(journal, owed)).await?;
        // Events that were forgotten before a view began can be deleted while it reads them, tombstones too.
        let beginnings = if is_view {
            Box::pin(gaps::after_forgotten(journal, older)).await?
        } else {
            HashMap::new()
        };
        let mut all = Vec::new();
        for (step, page) in steps.iter_mut().zip(pages) {
            let mut found = entity_events::by_entity(page.entries);
            found.retain_mut(|entity| {
                step.position.sift(entity);
                !entity.events.is_empty() && (!entity.is_blocked || is_view)
            });
            for entity in &mut found {
                if let Some(seq) = beginnings.get(&entity.address) {
                    entity.begin_life_at(*seq);
                }
                if let Some(seq) = after_gaps.get(&entity.address) {
                    Box::pin(self.pass_gap(step, entity, *seq)).await?;
                }
            }
            step.gaps.extend(page.damaged.into_iter().map(|(address, seq)| (address, seq.plus(1))));
            all.push(found);
        }
        Ok(all)
    }
}
