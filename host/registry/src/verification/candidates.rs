//! Which journals are verified, and in which order.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use tokio::sync::mpsc;

use super::folding::Candidate;
use super::open_workflows::OpenWorkflows;
use crate::limits::{
    LIST_PAGE_MAX, VERIFY_EVENTS_PER_PAGE, VERIFY_JOURNALS_FIRST, VERIFY_NEWEST_JOURNALS,
    VERIFY_NEWEST_MAX, VERIFY_WRITERS_PER_WANTED_MAX,
};
use crate::{Kind, Service};
use stead_common::{Address, JournalName, clock};
use stead_journal::{EntityFilter, GroupPosition, Journal, StoreError};

/// Which journals are verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum VerifyScope {
    None,
    /// Those that were written last.
    #[default]
    Newest,
    All,
}

impl VerifyScope {
    /// How many journals of a type it has at most.
    pub fn journals_max(self) -> usize {
        match self {
            Self::None => 0,
            Self::Newest => VERIFY_NEWEST_JOURNALS,
            Self::All => u32::MAX as usize,
        }
    }
}

/// The code that will read each journal.
pub type NewReaders = BTreeMap<JournalName, Arc<Service>>;

/// Sends journals to the folding threads. Ends early if they are gone.
pub struct Candidates<'a> {
    pub journal: &'a Journal,
    pub readers: &'a NewReaders,
    pub to: mpsc::Sender<Candidate>,
}

impl Candidates<'_> {
    /// Returns whether the folding threads go on.
    async fn send(&self, address: Address) -> bool {
        let Some(service) = self.readers.get(&address.journal).cloned() else { return true };
        self.to.send(Candidate { service, address }).await.is_ok()
    }

    /// Every journal.
    pub async fn all(&self) -> Result<(), StoreError> {
        for journal in self.readers.keys() {
            self.first(journal, usize::MAX, |_| true).await?;
        }
        Ok(())
    }

    /// Sends those of the first journals of a type, by id, that are `wanted`.
    async fn first(
        &self,
        journal: &JournalName,
        count: usize,
        mut wanted: impl FnMut(&Address) -> bool,
    ) -> Result<(), StoreError> {
        let mut filter = EntityFilter { journal: Some(journal.clone()), ..Default::default() };
        let mut rest = count;
        while rest > 0 {
            filter.limit = rest.min(LIST_PAGE_MAX);
            let page = self.journal.entities(&filter).await?;
            rest -= page.entities.len();
            for entity in page.entities {
                let address = entity.address;
                filter.after = Some(address.clone());
                if wanted(&address) && !self.send(address).await {
                    return Ok(());
                }
            }
            if !page.more {
                break;
            }
        }
        Ok(())
    }

    /// Some journals of each type, running workflows, and those that were written last, until there are enough or the
    /// time is over. Those of a small or quiet type come from its list. Returns whether that was all.
    pub async fn newest(&self, ends: &[GroupPosition]) -> Result<bool, StoreError> {
        let until = clock::now() + VERIFY_NEWEST_MAX;
        let mut seen: HashSet<Address> = HashSet::new();
        for journal in self.readers.keys() {
            let is_new = |address: &Address| seen.insert(address.clone());
            self.first(journal, VERIFY_JOURNALS_FIRST, is_new).await?;
        }
        for (journal, _) in self.readers.iter().filter(|(_, it)| it.kind == Kind::Workflow) {
            // Many workflows must not leave the other types without time.
            let until = until - VERIFY_NEWEST_MAX / 3;
            let mut open = OpenWorkflows::of(journal);
            while let Some(page) = open.next(self.journal).await?
                && clock::now() < until
            {
                for address in page.into_iter().take_while(|_| clock::now() < until) {
                    if seen.insert(address.clone()) && !self.send(address).await {
                        return Ok(false);
                    }
                }
            }
        }
        let mut is_all = true;
        let mut missing: BTreeMap<&JournalName, usize> = BTreeMap::new();
        for journal in self.readers.keys() {
            let count = self.journal.count_entities(journal, VERIFY_NEWEST_JOURNALS).await?;
            is_all &= count < VERIFY_NEWEST_JOURNALS;
            let sent = seen.iter().filter(|address| address.journal == *journal).count();
            missing.insert(journal, count.min(VERIFY_NEWEST_JOURNALS).saturating_sub(sent));
        }
        // If all journals fit, their order matters only in case the time runs out. That is worth one statement.
        if !is_all || ends.len() == 1 {
            self.last_written(ends, &mut missing, &mut seen, until).await?;
        }
        for (journal, missing) in missing.iter_mut().filter(|(_, missing)| **missing > 0) {
            let is_wanted = |address: &Address| {
                let is_wanted =
                    *missing > 0 && clock::now() < until && seen.insert(address.clone());
                *missing -= usize::from(is_wanted);
                is_wanted
            };
            self.first(journal, VERIFY_NEWEST_JOURNALS, is_wanted).await?;
        }
        let is_in_time = clock::now() < until || missing.values().all(|missing| *missing == 0);
        Ok(is_all && is_in_time && !self.to.is_closed())
    }

    /// Searches the feeds backwards, for as long as they have many events of the types that are `missing` journals.
    async fn last_written(
        &self,
        ends: &[GroupPosition],
        missing: &mut BTreeMap<&JournalName, usize>,
        seen: &mut HashSet<Address>,
        until: clock::Instant,
    ) -> Result<(), StoreError> {
        let mut feeds: Vec<GroupPosition> = ends.to_vec();
        while !feeds.is_empty() {
            let mut next = Vec::new();
            let mut writers = 0;
            let mut wanted_writers = 0;
            for GroupPosition { shard, offset } in feeds {
                if missing.values().all(|missing| *missing == 0) || clock::now() >= until {
                    return Ok(());
                }
                let limit = VERIFY_EVENTS_PER_PAGE.div_ceil(ends.len());
                let page = self.journal.writers(shard, 1, offset, limit).await?;
                writers += page.writers.len();
                for address in page.writers {
                    let missing = missing.get_mut(&address.journal).filter(|missing| **missing > 0);
                    let Some(missing) = missing else { continue };
                    wanted_writers += 1;
                    if seen.insert(address.clone()) {
                        *missing -= 1;
                        if !self.send(address).await {
                            return Ok(());
                        }
                    }
                }
                if page.below > 1 {
                    next.push(GroupPosition { shard, offset: page.below });
                }
            }
            if wanted_writers * VERIFY_WRITERS_PER_WANTED_MAX < writers {
                break;
            }
            feeds = next;
        }
        Ok(())
    }

    /// The journals that were written since the feeds ended at `since`.
    pub async fn written(
        &self,
        since: &[GroupPosition],
        ends: &[GroupPosition],
    ) -> Result<(), StoreError> {
        let mut seen: HashSet<Address> = HashSet::new();
        for end in ends {
            let begin = since.iter().find(|begin| begin.shard == end.shard);
            let begin = begin.map_or(1, |begin| begin.offset);
            let mut below = end.offset;
            while below > begin {
                let limit = VERIFY_EVENTS_PER_PAGE;
                let page = self.journal.writers(end.shard, begin, below, limit).await?;
                for address in page.writers {
                    let is_read = self.readers.contains_key(&address.journal);
                    if is_read && seen.insert(address.clone()) && !self.send(address).await {
                        return Ok(());
                    }
                }
                below = page.below;
            }
        }
        Ok(())
    }
}
