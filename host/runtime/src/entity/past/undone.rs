//! The commands that restores have undone, whose receipts no longer prove anything.
//!
//! A receipt has the number of its command's last event. A restore stores the list of the entity's recent restores as a
//! receipt of its own, which outlasts all receipts from before it. That list says which events still count. A command
//! without events is never undone, because a restore leaves effects and timers alone.
//!
//! Releases up to 0.2.0 stored no numbers, so the list also has the times of the undone events. They decide if such a
//! release has stored the command or the restore. They can mislead if the clock went back, but no command runs again.

use bytes::{Buf, BufMut};
use stead_proto::history::v1::EventRange;

use crate::limits;
use stead_common::{Address, Seq, clock};
use stead_journal::{EntityWrite, Journal, Receipt, StoreError};
use stead_registry::history;
use stead_registry::kind::call::HOST_KEY;

const KEPT_MS: u64 = limits::IDEMPOTENCY_KEPT.as_millis() as u64;

/// What an entity's recent restores have undone.
///
/// It is stored as pairs of numbers: first the restores, whose count takes the place of the request's hash, and then the
/// spans. A node of 0.2.0 takes the restores for spans in 1970, which hold no receipt.
#[derive(Default)]
pub(in crate::entity) struct Undone {
    /// The oldest is first.
    restores: Vec<PastRestore>,
    /// The first and the last millisecond of each run of undone events.
    spans: Vec<(u64, u64)>,
    /// The entity's newest event when the spans were found.
    newest: Seq,
}

/// An entity has gone back from the state after one event to the state after an earlier one.
#[derive(Clone, Copy)]
struct PastRestore {
    from: Seq,
    to: Seq,
}

fn key() -> String {
    format!("{HOST_KEY}undone")
}

impl Undone {
    pub(in crate::entity) async fn read(
        journal: &Journal,
        address: &Address,
    ) -> Result<Self, StoreError> {
        let key = key();
        let stored = journal.receipt(address, [&key, &key], clock::receipts_ms()).await?;
        Ok(stored.map(Self::from_receipt).unwrap_or_default())
    }

    fn from_receipt(receipt: Receipt) -> Self {
        let count = receipt.request_hash.as_slice().get_u32() as usize;
        let mut bytes = receipt.reply;
        let mut pairs =
            std::iter::from_fn(|| bytes.try_get_u64().ok().zip(bytes.try_get_u64().ok()));
        let restore = |(from, to)| PastRestore { from: Seq(from), to: Seq(to) };
        let restores = pairs.by_ref().take(count).map(restore).collect();
        Self { restores, spans: pairs.collect(), newest: Seq::ZERO }
    }

    /// What is undone once the entity is as it was after event `at`. `counting` are the events of that state, unless it
    /// is a value entity.
    pub(super) async fn by_restore(
        journal: &Journal,
        address: &Address,
        at: Seq,
        counting: Option<&[EventRange]>,
    ) -> Result<Self, StoreError> {
        let time = async |seq: u64| {
            let page = journal.events(address, Seq(seq), 1, limits::REPLAY_BATCH_BYTES).await?;
            page.events.first().map(|stored| stored.at_ms).ok_or_else(|| history::missing(Seq(seq)))
        };
        let newest = journal.load(address, None).await?.seq;
        let earlier = Self::read(journal, address).await?;
        let mut spans: Vec<(u64, u64)> = Vec::new();
        let mut gaps = Vec::new();
        let mut next = 1;
        if let Some(counting) = counting {
            for range in counting.iter().filter(|range| range.entity_id == address.id.as_str()) {
                if range.is_trimmed {
                    // Of the events that are gone, only those that an earlier restore has undone do not count.
                    let kept_ms = time(range.first + 1).await?;
                    spans.clone_from(&earlier.spans);
                    spans.retain(|(_, last)| *last < kept_ms);
                } else {
                    gaps.push((next, range.first.saturating_sub(1)));
                }
                next = range.last + 1;
            }
        } else {
            // What an earlier restore has undone is back if this one goes to a state from before that restore.
            let at_ms = if at == Seq::ZERO { 0 } else { time(at.0).await? };
            spans.clone_from(&earlier.spans);
            spans.retain(|(_, last)| *last < at_ms && last + KEPT_MS > clock::receipts_ms());
            next = at.0 + 1;
        }
        gaps.push((next, newest.0));
        for (first, last) in gaps.into_iter().filter(|(first, last)| first <= last) {
            // The first events may have been pruned.
            let first = if first == 1 { 0 } else { time(first).await? };
            let last = time(last).await?;
            spans.push((first.min(last), first.max(last)));
        }
        Ok(Self { restores: earlier.restores, spans, newest })
    }

    /// To be stored with the write of the restore to event `at`.
    pub(super) fn into_receipt(mut self, restore: &EntityWrite, at: Seq) -> Receipt {
        // Commands have run since the spans were found.
        if let Some((_, last)) = self.spans.last_mut().filter(|_| restore.after != self.newest) {
            *last = restore.at_ms;
        }
        self.restores.push(PastRestore { from: restore.after, to: at });
        if self.restores.len() > limits::RESTORES_REMEMBERED_MAX {
            self.restores.remove(0);
        }
        let mut request_hash = [0_u8; 32];
        request_hash.as_mut_slice().put_u32(self.restores.len() as u32);
        let mut reply = Vec::new();
        for PastRestore { from, to } in self.restores {
            reply.put_u64(from.0);
            reply.put_u64(to.0);
        }
        // The clock may have gone back since the undone commands.
        let mut latest_ms = restore.at_ms;
        for (first, last) in self.spans {
            reply.put_u64(first);
            reply.put_u64(last);
            latest_ms = latest_ms.max(last);
        }
        let expires_at_ms = latest_ms + KEPT_MS;
        Receipt {
            key: key(),
            request_hash,
            reply: reply.into(),
            expires_at_ms,
            ..Receipt::default()
        }
    }

    pub(in crate::entity) fn has(&self, receipt: &Receipt) -> bool {
        if let Some(event) = receipt.last_event
            && !self.restores.is_empty()
        {
            return self.has_event(event);
        }
        let at_ms = receipt.expires_at_ms.saturating_sub(KEPT_MS);
        self.spans.iter().any(|(first, last)| (*first..=*last).contains(&at_ms))
    }

    /// Follows the present state back through its restores. One that a later restore has undone does not count.
    fn has_event(&self, event: Seq) -> bool {
        let mut state = Seq(u64::MAX);
        for restore in self.restores.iter().rev() {
            if restore.from >= state {
                continue;
            }
            if event > restore.to {
                return event <= restore.from;
            }
            state = restore.to;
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receipt(last_event: Option<Seq>, at_ms: u64) -> Receipt {
        Receipt { last_event, expires_at_ms: at_ms + KEPT_MS, ..Receipt::default() }
    }

    #[test]
    fn numbers_decide_whatever_the_times_are() {
        let mut undone = Undone { spans: vec![(0, 100)], ..Undone::default() };
        for (from, to, expected) in [(3, 1, vec![2, 3]), (4, 3, vec![4]), (5, 4, vec![2, 3, 5])] {
            undone.restores.push(PastRestore { from: Seq(from), to: Seq(to) });
            let events = (0..8).filter(|event| undone.has(&receipt(Some(Seq(*event)), 50)));
            assert_eq!(events.collect::<Vec<u64>>(), expected);
        }
    }

    #[test]
    fn times_decide_if_an_earlier_release_has_stored_the_restore_or_the_command() {
        let reply = [10, 20].map(u64::to_be_bytes).concat().into();
        let mut undone = Undone::from_receipt(Receipt { reply, ..Receipt::default() });
        assert!(undone.has(&receipt(Some(Seq(1)), 15)));
        undone.restores.push(PastRestore { from: Seq(3), to: Seq(1) });
        assert!(undone.has(&receipt(None, 15)));
        assert!(!undone.has(&receipt(None, 21)));
    }
}
