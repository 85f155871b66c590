//! The write of a participant as bytes, for another node and for the table of pending writes.

use bytes::Bytes;
use prost::Message as _;

use crate::store::outbox::{EffectId, NewEffect, StoredCall};
use crate::store::retention::{TaskKey, TaskKind, TaskUpdate};
use crate::store::timers::{StoredTimer, TimerCalendar, TimerUpdate};
use crate::store::write::EntityWrite;
use stead_common::{Address, Epoch, Fence, Message, Seq, Shard};

impl EntityWrite {
    /// Leaves out the snapshot, and what no participant has.
    pub fn encode(&self) -> Vec<u8> {
        // Without `..`, so that a new field cannot be forgotten here.
        let Self {
            address,
            fence,
            after,
            events,
            at_ms,
            effects,
            timers,
            ends_timers,
            tasks,
            forget_before,
            dropped_timers: _,
            dropped_closes: _,
            snapshot: _,
            receipt: _,
            result_of: _,
            workflow: _,
            atomic: _,
        } = self;
        let event = |it: &Message| EventRecord {
            type_name: it.type_name.to_string(),
            data: it.data.clone(),
        };
        let effect =
            |it: &NewEffect| EffectRecord { id: it.id.0.to_vec(), call: it.call.encode().into() };
        let timer = |it: &TimerUpdate| TimerUpdateRecord {
            name: it.name.clone(),
            set: it.set.as_ref().map(TimerRecord::of),
        };
        let task = |it: &TaskUpdate| TaskRecord {
            kind: it.key.kind as i64,
            seq: it.key.seq.0,
            due_ms: it.due_ms,
            detail: it.detail.clone(),
        };
        let record = WriteRecord {
            journal: address.journal.as_str().into(),
            id: address.id.as_str().into(),
            shard: fence.shard.0,
            epoch: fence.epoch.0,
            after: after.0,
            at_ms: *at_ms,
            events: events.iter().map(event).collect(),
            effects: effects.iter().map(effect).collect(),
            timers: timers.iter().map(timer).collect(),
            ends_timers: *ends_timers,
            tasks: tasks.iter().map(task).collect(),
            forget_before: forget_before.map(|seq| seq.0),
        };
        record.encode_to_vec()
    }

    /// None for bytes that [`encode`](Self::encode) did not write.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let record = WriteRecord::decode(bytes).ok().filter(|it| !it.journal.is_empty())?;
        let address = Address::new(record.journal, record.id);
        let fence = Fence { shard: Shard(record.shard), epoch: Epoch(record.epoch) };
        let mut write = Self::new(address, fence, Seq(record.after), record.at_ms);
        write.ends_timers = record.ends_timers;
        write.forget_before = record.forget_before.map(Seq);
        for EventRecord { type_name, data } in record.events {
            write.events.push(Message { type_name: type_name.into(), data });
        }
        for EffectRecord { id, call } in record.effects {
            write.effects.push(NewEffect {
                id: EffectId(id.try_into().ok()?),
                call: StoredCall::decode(call)?,
            });
        }
        for TimerUpdateRecord { name, set } in record.timers {
            let set = match set {
                Some(set) => Some(set.into_timer()?),
                None => None,
            };
            write.timers.push(TimerUpdate { name, set });
        }
        for TaskRecord { kind, seq, due_ms, detail } in record.tasks {
            let key = TaskKey { kind: TaskKind::of(kind)?, seq: Seq(seq) };
            write.tasks.push(TaskUpdate { key, due_ms, detail });
        }
        Some(write)
    }
}

impl TimerRecord {
    fn of(timer: &StoredTimer) -> Self {
        let StoredTimer { due_ms, every_ms, calendar, method, payload, trace, token } =
            timer.clone();
        let (expression, zone) = calendar.map(|it| (it.expression, it.zone)).unzip();
        let (trace, token) = (trace.map(Vec::from), token.bytes().to_vec());
        Self { due_ms, every_ms, expression, zone, method, payload, trace, token }
    }

    fn into_timer(self) -> Option<StoredTimer> {
        let Self { due_ms, every_ms, expression, zone, method, payload, trace, token } = self;
        let calendar =
            expression.zip(zone).map(|(expression, zone)| TimerCalendar { expression, zone });
        let trace = trace.map(TryInto::try_into).transpose().ok()?;
        let token = <[u8; 16]>::try_from(token).ok()?.into();
        Some(StoredTimer { due_ms, every_ms, calendar, method, payload, trace, token })
    }
}

#[derive(prost::Message)]
struct WriteRecord {
    #[prost(string, tag = "1")]
    journal: String,
    #[prost(string, tag = "2")]
    id: String,
    #[prost(uint32, tag = "3")]
    shard: u32,
    #[prost(uint64, tag = "4")]
    epoch: u64,
    #[prost(uint64, tag = "5")]
    after: u64,
    #[prost(uint64, tag = "6")]
    at_ms: u64,
    #[prost(message, repeated, tag = "7")]
    events: Vec<EventRecord>,
    #[prost(message, repeated, tag = "8")]
    effects: Vec<EffectRecord>,
    #[prost(message, repeated, tag = "9")]
    timers: Vec<TimerUpdateRecord>,
    #[prost(bool, tag = "10")]
    ends_timers: bool,
    #[prost(message, repeated, tag = "11")]
    tasks: Vec<TaskRecord>,
    #[prost(uint64, optional, tag = "12")]
    forget_before: Option<u64>,
}

#[derive(prost::Message)]
struct EventRecord {
    #[prost(string, tag = "1")]
    type_name: String,
    #[prost(bytes = "bytes", tag = "2")]
    data: Bytes,
}

#[derive(prost::Message)]
struct EffectRecord {
    #[prost(bytes = "vec", tag = "1")]
    id: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    call: Bytes,
}

#[derive(prost::Message)]
struct TimerUpdateRecord {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(message, optional, tag = "2")]
    set: Option<TimerRecord>,
}

#[derive(prost::Message)]
struct TimerRecord {
    #[prost(uint64, tag = "1")]
    due_ms: u64,
    #[prost(uint64, optional, tag = "2")]
    every_ms: Option<u64>,
    #[prost(string, optional, tag = "3")]
    expression: Option<String>,
    #[prost(string, optional, tag = "4")]
    zone: Option<String>,
    #[prost(string, tag = "5")]
    method: String,
    #[prost(bytes = "bytes", tag = "6")]
    payload: Bytes,
    #[prost(bytes = "vec", optional, tag = "7")]
    trace: Option<Vec<u8>>,
    #[prost(bytes = "vec", tag = "8")]
    token: Vec<u8>,
}

#[derive(prost::Message)]
struct TaskRecord {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(uint64, tag = "2")]
    seq: u64,
    #[prost(uint64, optional, tag = "3")]
    due_ms: Option<u64>,
    #[prost(bytes = "bytes", tag = "4")]
    detail: Bytes,
}
