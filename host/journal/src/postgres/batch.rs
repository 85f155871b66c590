//! Turns a batch into the rows of its statement, and notes by what evidence the batch can be found
//! later. No I/O.

use std::collections::{HashMap, HashSet};

use crate::changes::Changes;
use crate::error::{StoreError, conflict};
use crate::limits::SNAPSHOTS_KEPT;
use crate::postgres::receipt_periods::{ReceiptPeriod, entity_hash, key_hash};
use crate::postgres::side_tables::{add_changes, address};
use crate::postgres::statement::{BatchPart, PgValue, StatementRows};
use crate::store::atomic::linked_writes;
use crate::store::{
    AtomicRole, EffectId, EntityWrite, Fence, Receipt, Removal, ShardWrite, TimerUpdate,
};
use stead_common::test_hooks::{Safeguard, lacks};
use stead_common::{Address, Seq};

/// The part of a batch that belongs to one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardPart<'a> {
    pub fence: Fence,
    /// The number of events, each of which takes an offset of the shard.
    pub events: u64,
    pub evidence: Evidence<'a>,
}

/// A row that only this batch can have stored. It shows whether the batch was stored if the answer
/// is lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence<'a> {
    /// The event with this number and the epoch of the batch.
    Event(&'a Address, Seq),
    Receipt(&'a Address, &'a Receipt),
    Effect(EffectId),
    /// The timer with this name and token.
    Timer(&'a Address, &'a str, &'a [u8; 16]),
    /// Timers were only cancelled, or tasks, a workflow's row or pending writes changed. A missing timer may never have existed.
    Cancelled,
    /// Shard writes store nothing that differs from other shard writes.
    ShardWrites,
    /// The part stores nothing.
    Nothing,
}

impl<'a> Evidence<'a> {
    /// The evidence of a write without its timers. Only the whole batch tells which timers it sets
    /// in the end.
    fn of(write: &'a EntityWrite) -> Self {
        let address = &write.address;
        if !write.events.is_empty() {
            // The newest event, because earlier ones may be forgotten.
            Evidence::Event(address, write.head())
        } else if let Some(receipt) = &write.receipt {
            Evidence::Receipt(address, receipt)
        } else if let Some(effect) = write.effects.first() {
            // An erasure at another node may delete it, so its absence proves nothing.
            if effect.call.is_about_others() {
                Evidence::Cancelled
            } else {
                Evidence::Effect(effect.id)
            }
        } else if !write.timers.is_empty()
            || write.ends_timers
            || !write.tasks.is_empty()
            || write.workflow.is_some()
            || write.atomic.is_some()
        {
            Evidence::Cancelled
        } else {
            Evidence::Nothing
        }
    }

    fn of_timer(write: &'a EntityWrite, update: &'a TimerUpdate) -> Self {
        match &update.set {
            Some(timer) => Evidence::Timer(&write.address, &update.name, timer.token.bytes()),
            None => Evidence::Cancelled,
        }
    }

    /// A shard keeps the evidence of the highest rank, and the latest one of that rank.
    fn rank(&self) -> u32 {
        match self {
            Evidence::Event(..) => 6,
            Evidence::Receipt(..) => 5,
            Evidence::Effect(_) => 4,
            Evidence::Timer(..) => 3,
            Evidence::Cancelled => 2,
            Evidence::ShardWrites => 1,
            Evidence::Nothing => 0,
        }
    }
}

#[derive(Default)]
pub struct PgBatch<'a> {
    /// By shard. The statement locks the rows in this order, and another one could deadlock with the fencing of a node.
    pub parts: Vec<ShardPart<'a>>,
    /// The first write of each entity, and the number at which the entity must be.
    pub heads: Vec<(&'a EntityWrite, Seq)>,
    pub writes: &'a [EntityWrite],
    pub rows: StatementRows<'a>,
    /// The period of those receipts that can go to a partition.
    pub period: Option<ReceiptPeriod>,
    /// Entities with new snapshots.
    pub snapshots: Vec<&'a Address>,
    pub changes: Changes<'a>,
    /// The writes of atomic commands, which the statement names by their index.
    pub atomic: Vec<&'a EntityWrite>,
    /// How many of these apply a pending write.
    pub applied: usize,
}

impl<'a> PgBatch<'a> {
    /// Fails if the writes of an entity, or the steps of a group, do not follow one another.
    pub fn new(
        writes: &'a [EntityWrite],
        shard_writes: &'a [ShardWrite],
        is_import: bool,
    ) -> Result<Self, StoreError> {
        let mut batch = Self { writes, ..Self::default() };
        let mut places = Vec::with_capacity(writes.len());
        let mut parts: HashMap<Fence, usize> = HashMap::new();
        let mut heads: HashMap<&Address, Seq> = HashMap::new();
        for write in writes {
            let part = batch.part(&mut parts, write.fence, Evidence::of(write));
            let head = match heads.get(&write.address) {
                Some(head) if *head != write.after => {
                    return Err(conflict(&write.address, write.after));
                }
                Some(head) => *head,
                None => {
                    let is_first = is_import && write.is_beginning();
                    let head = if is_first { Seq::ZERO } else { write.after };
                    batch.heads.push((write, head));
                    head
                }
            };
            if head == Seq::ZERO && !write.events.is_empty() {
                batch.rows.push(BatchPart::NewEntities, write.fence, address(&write.address));
            }
            heads.insert(&write.address, write.head());
            places.push(batch.parts[part].events);
            batch.events(write, part);
            if let Some(role) = &write.atomic {
                batch.atomic(write, role);
            }
        }
        batch.snapshots(writes);
        batch.receipts(writes, &places);
        if Changes::has_any(writes, shard_writes) {
            for shard_write in shard_writes {
                batch.part(&mut parts, shard_write.fence, Evidence::ShardWrites);
            }
            batch.changes = Changes::of(writes, shard_writes)?;
            add_changes(&mut batch.rows, &batch.changes);
            for (write, update) in batch.changes.timers.clone() {
                batch.part(&mut parts, write.fence, Evidence::of_timer(write, update));
            }
        }
        batch.locks();
        Ok(batch.sorted())
    }

    /// The shards must belong to one lane.
    pub fn removing(removals: impl Iterator<Item = &'a Removal>) -> Self {
        let (mut batch, mut parts) = (Self::default(), HashMap::new());
        // A removal may update its shard's row, and then waits for homes that have locked it.
        let mut removals: Vec<_> = removals.collect();
        removals.sort_by_key(|removal| removal.fence.shard.0);
        for removal in removals {
            batch.part(&mut parts, removal.fence, Evidence::ShardWrites);
            let [journal, id] = address(&removal.address);
            batch.rows.push(
                BatchPart::Removals,
                removal.fence,
                [journal, id, removal.seq.0.into()],
            );
        }
        batch.sorted()
    }

    fn sorted(mut self) -> Self {
        self.parts.sort_by_key(|part| part.fence.shard.0);
        self
    }

    /// The index of a shard's part, which now has this evidence too.
    fn part(
        &mut self,
        parts: &mut HashMap<Fence, usize>,
        fence: Fence,
        evidence: Evidence<'a>,
    ) -> usize {
        let index = *parts.entry(fence).or_insert_with(|| {
            self.parts.push(ShardPart { fence, events: 0, evidence: Evidence::Nothing });
            self.parts.len() - 1
        });
        let part = &mut self.parts[index];
        if evidence.rank() >= part.evidence.rank() {
            part.evidence = evidence;
        }
        index
    }

    fn events(&mut self, write: &'a EntityWrite, part: usize) {
        let part = &mut self.parts[part];
        for (seq, event) in (write.after.0 + 1..).zip(&write.events) {
            let [journal, id] = address(&write.address);
            let row = [
                journal,
                id,
                part.events.into(),
                seq.into(),
                write.at_ms.into(),
                (*event.type_name).into(),
                event.data[..].into(),
            ];
            self.rows.push(BatchPart::Events, write.fence, row);
            part.events += 1;
        }
    }

    fn atomic(&mut self, write: &'a EntityWrite, role: &'a AtomicRole) {
        let (AtomicRole::Home { id: command, .. } | AtomicRole::Participant(command)) = role;
        let (command, entry) = (&command.0[..], self.atomic.len() as u64);
        self.atomic.push(write);
        if let AtomicRole::Participant(_) = role {
            let [journal, id] = address(&write.address);
            self.rows.push(
                BatchPart::Applied,
                write.fence,
                [journal, id, command.into(), entry.into()],
            );
            self.applied += 1;
        }
        for participant in write.participants() {
            if !lacks(Safeguard::ParticipantFences) {
                let [journal, id] = address(&participant.address);
                let row = [journal, id, participant.after.0.into(), entry.into()];
                self.rows.push(BatchPart::Participants, participant.fence, row);
            }
            if participant.changes_entity() {
                let [journal, id] = address(&participant.address);
                let shard = u64::from(participant.fence.shard.0).into();
                let row = [journal, id, command.into(), shard, participant.encode().into()];
                self.rows.push(BatchPart::PendingWrites, write.fence, row);
            }
        }
        for (_, linked) in linked_writes(write) {
            let [journal, id] = address(&linked.address);
            let (first, last) = (linked.after.0 + 1, linked.head().0);
            self.rows.push(
                BatchPart::AtomicChanges,
                write.fence,
                [journal, id, command.into(), first.into(), last.into()],
            );
        }
    }

    /// If the batch has participants: their shards and its own, in order.
    fn locks(&mut self) {
        if self.atomic.len() == self.applied {
            return;
        }
        let others = self.atomic.iter().flat_map(|home| home.participants()).map(|it| it.fence);
        let mut fences: Vec<Fence> = others.chain(self.parts.iter().map(|it| it.fence)).collect();
        fences.sort_unstable_by_key(|fence| fence.shard.0);
        fences.dedup();
        fences.into_iter().for_each(|fence| self.rows.push(BatchPart::Locks, fence, []));
    }

    /// Only the newest snapshots of each entity: others would be deleted at once.
    fn snapshots(&mut self, writes: &'a [EntityWrite]) {
        let mut kept: HashMap<&Address, Vec<Seq>> = HashMap::new();
        for write in writes.iter().rev() {
            let Some(state) = &write.snapshot else { continue };
            let seq = write.head();
            let seqs = kept.entry(&write.address).or_default();
            if seqs.contains(&seq) || seqs.len() == SNAPSHOTS_KEPT {
                continue;
            }
            seqs.push(seq);
            self.snapshots.push(&write.address);
            let [journal, id] = address(&write.address);
            let row = [journal, id, seq.0.into(), (*state.type_name).into(), state.data[..].into()];
            self.rows.push(BatchPart::Snapshots, write.fence, row);
        }
    }

    /// The last receipt of a key counts. `places` has, for each write, how many events of its shard precede it in the batch.
    fn receipts(&mut self, writes: &'a [EntityWrite], places: &[u64]) {
        let mut seen = HashSet::new();
        for (write, place) in writes.iter().zip(places).rev() {
            let Some(receipt) = &write.receipt else { continue };
            if !seen.insert((&write.address, receipt.key.as_str())) {
                continue;
            }
            let [journal, id] = address(&write.address);
            let row = [
                journal,
                id,
                receipt.key.as_str().into(),
                receipt.request_hash[..].into(),
                receipt.reply[..].into(),
                receipt.expires_at_ms.into(),
                receipt.owner.map(|it| it.encode()).unwrap_or_default().into(),
                receipt.repeater.map(|it| it.encode()).unwrap_or_default().into(),
                // The arrays have no NULL, so zero stands for it.
                receipt.last_event.map_or(0, |seq| seq.0 + 1).into(),
                u64::from(receipt.origin).into(),
            ];
            if let Some(period) = ReceiptPeriod::of(write, receipt)
                && *self.period.get_or_insert(period) == period
            {
                let key = [
                    period.partition().into(),
                    PgValue::Number(entity_hash(&write.address).into()),
                    PgValue::Number(key_hash(&receipt.key)),
                    (*place).into(),
                ];
                self.rows.push(BatchPart::PeriodReceipts, write.fence, row.into_iter().chain(key));
            } else {
                self.rows.push(BatchPart::Receipts, write.fence, row);
            }
        }
    }
}
