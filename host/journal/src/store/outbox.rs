//! Effects: calls that a command asked for. They stay in the outbox until they are delivered.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use prost::Message as _;

use crate::error::StoreError;
use crate::store::attempt::AttemptError;
use stead_common::{Address, Fence, Shard};

/// 8 bytes of a clock and 8 random ones. The order of the bytes is the order in which a process
/// created the effects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EffectId(pub [u8; 16]);

impl EffectId {
    pub fn new(nanos: u64, random: u64) -> Self {
        let mut bytes = [0; 16];
        bytes[..8].copy_from_slice(&nanos.to_be_bytes());
        bytes[8..].copy_from_slice(&random.to_be_bytes());
        Self(bytes)
    }

    /// The random half.
    pub fn random(self) -> u64 {
        u128::from_be_bytes(self.0) as u64
    }

    /// Reads 32 hexadecimal digits.
    pub fn parse(text: &str) -> Option<Self> {
        hex::FromHex::from_hex(text).ok().map(Self)
    }
}

impl fmt::Display for EffectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

/// An effect of a command that is being stored. It is due at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewEffect {
    /// Unique over all entities.
    pub id: EffectId,
    pub call: StoredCall,
}

/// A call that waits in the outbox.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredCall {
    pub service: String,
    pub method: String,
    pub payload: Bytes,
    pub metadata: Vec<(String, String)>,
    /// The number of functions that the call came through.
    pub hops: u32,
    /// The names of these functions, oldest first, as far as they are known.
    pub through: Vec<String>,
    /// The longest that one try may take.
    pub timeout_ms: u64,
    /// The token with which the result goes back to the source.
    pub result_to: Option<String>,
    pub request_id: String,
    /// Milliseconds since 1970.
    pub created_ms: u64,
    /// When the work arose that has led to this call, unless that was a client's call.
    pub origin_ms: Option<u64>,
    /// It undoes a workflow's step. Earlier releases do not say so.
    pub is_compensation: bool,
    /// The entity for which an action has made the effect. Its erasure drops the effect.
    pub cause: Option<Arc<Address>>,
    /// The entity that an action's effect or a broker's message calls. Its erasure drops the effect too.
    pub target: Option<Arc<Address>>,
    /// Entities that the action had called. The effect may be for somebody else, so their erasure only reports it.
    pub called: Vec<Address>,
    /// Its command has erased the source.
    pub outlives_erasure: bool,
    /// The encoded result of a step whose workflow could not take it.
    pub result: Option<Bytes>,
}

/// An effect that is not delivered yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutboxRow {
    pub shard: Shard,
    /// The entity whose command asked for the effect.
    pub source: Address,
    pub id: EffectId,
    pub call: StoredCall,
    /// Failed tries.
    pub tries: u32,
    /// When the next try is due, milliseconds since 1970; 0 before the first try.
    pub due_ms: u64,
    /// The error of the last try; empty before the first.
    pub error: AttemptError,
    /// The effect ran out of tries. An operator retries or drops it.
    pub is_dead_letter: bool,
}

#[async_trait]
pub trait OutboxStore {
    /// Effects of these shards that are not dead letters, ordered by id: at most `limit`, beginning
    /// after `after`.
    async fn outbox(
        &self,
        shards: &[Shard],
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError>;

    /// Dead letters of all shards, ordered by id: at most `limit`, beginning after `after`.
    async fn dead_letters(
        &self,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError>;

    /// How many effects all shards have, dead letters included, or `limit` if they have more.
    async fn count_outbox(&self, limit: usize) -> Result<usize, StoreError>;

    /// How many dead letters all shards have, or `limit` if they have more.
    async fn count_dead_letters(&self, limit: usize) -> Result<usize, StoreError>;

    /// The effect, unless it has left the outbox.
    async fn effect(&self, id: EffectId) -> Result<Option<OutboxRow>, StoreError>;

    /// Effects of an entity, dead letters included, ordered by id: at most `limit`.
    async fn outbox_of(&self, source: &Address, limit: usize)
    -> Result<Vec<OutboxRow>, StoreError>;

    /// Effects and dead letters from sources of `journal` whose call may mention this entity, ordered by id: at
    /// most `limit`, beginning after `after`. Others can be among them, because the database only compares bytes.
    async fn effects_about(
        &self,
        journal: &str,
        entity: &Address,
        after: Option<EffectId>,
        limit: usize,
    ) -> Result<Vec<OutboxRow>, StoreError>;

    /// Deletes an effect that has a cause or a target, whichever node owns its shard.
    async fn erase_effect(&self, shard: Shard, id: EffectId) -> Result<(), StoreError>;

    /// Does nothing if the effect has left the outbox, or the shard has another epoch.
    async fn replace_call(
        &self,
        fence: Fence,
        id: EffectId,
        call: &StoredCall,
    ) -> Result<(), StoreError>;
}

impl StoredCall {
    /// The time that is compared with the erasure of its target.
    pub fn time_of_origin(&self) -> u64 {
        self.origin_ms.unwrap_or(self.created_ms)
    }

    /// Whether the erasure of an entity in any shard may delete the effect.
    pub fn is_about_others(&self) -> bool {
        self.cause.is_some() || self.target.is_some()
    }

    /// The bytes that an encoded call contains if this is its cause, its target, or among the called entities.
    pub(crate) fn mention_of(entity: &Address) -> Vec<u8> {
        AddressRecord::from(entity).encode_to_vec()
    }

    /// The bytes that count against limits.
    pub fn size(&self) -> usize {
        let metadata: usize =
            self.metadata.iter().map(|(name, value)| name.len() + value.len()).sum();
        let texts = self.service.len() + self.method.len() + self.request_id.len();
        let through: usize = self.through.iter().map(String::len).sum();
        let called: usize = self.called.iter().map(|entity| entity.id.as_str().len()).sum();
        texts
            + called
            + through
            + self.payload.len()
            + metadata
            + self.result.as_ref().map_or(0, Bytes::len)
            + self.result_to.as_ref().map_or(0, String::len)
    }

    pub fn encode(&self) -> Vec<u8> {
        let record = StoredCallRecord {
            service: self.service.clone(),
            method: self.method.clone(),
            payload: self.payload.clone(),
            metadata: self.metadata.iter().map(MetadataEntry::from).collect(),
            hops: self.hops,
            through: self.through.clone(),
            timeout_ms: self.timeout_ms,
            result_to: self.result_to.clone(),
            request_id: self.request_id.clone(),
            created_ms: self.created_ms,
            origin_ms: self.origin_ms,
            is_compensation: self.is_compensation,
            cause: self.cause.as_deref().map(AddressRecord::from),
            target: self.target.as_deref().map(AddressRecord::from),
            called: self.called.iter().map(AddressRecord::from).collect(),
            outlives_erasure: self.outlives_erasure,
            result: self.result.clone(),
        };
        record.encode_to_vec()
    }

    /// None for bytes that [`encode`](Self::encode) did not write.
    pub fn decode(bytes: Bytes) -> Option<Self> {
        let record = StoredCallRecord::decode(bytes).ok()?;
        let address = |entity: AddressRecord| Address::new(entity.journal, entity.id);
        Some(Self {
            service: record.service,
            method: record.method,
            payload: record.payload,
            metadata: record.metadata.into_iter().map(|entry| (entry.name, entry.value)).collect(),
            hops: record.hops,
            through: record.through,
            timeout_ms: record.timeout_ms,
            result_to: record.result_to,
            request_id: record.request_id,
            created_ms: record.created_ms,
            origin_ms: record.origin_ms,
            is_compensation: record.is_compensation,
            cause: record.cause.map(address).map(Arc::new),
            target: record.target.map(address).map(Arc::new),
            called: record.called.into_iter().map(address).collect(),
            outlives_erasure: record.outlives_erasure,
            result: record.result,
        })
    }
}

/// The call as a column of the database holds it.
#[derive(Clone, PartialEq, prost::Message)]
struct StoredCallRecord {
    #[prost(string, tag = "1")]
    service: String,
    #[prost(string, tag = "2")]
    method: String,
    #[prost(bytes = "bytes", tag = "3")]
    payload: Bytes,
    #[prost(message, repeated, tag = "4")]
    metadata: Vec<MetadataEntry>,
    #[prost(uint32, tag = "5")]
    hops: u32,
    #[prost(uint64, tag = "6")]
    timeout_ms: u64,
    #[prost(string, optional, tag = "7")]
    result_to: Option<String>,
    #[prost(string, tag = "8")]
    request_id: String,
    #[prost(uint64, tag = "9")]
    created_ms: u64,
    #[prost(string, repeated, tag = "10")]
    through: Vec<String>,
    #[prost(message, optional, tag = "11")]
    cause: Option<AddressRecord>,
    #[prost(message, optional, tag = "12")]
    target: Option<AddressRecord>,
    #[prost(bool, tag = "13")]
    outlives_erasure: bool,
    #[prost(bytes = "bytes", optional, tag = "14")]
    result: Option<Bytes>,
    #[prost(message, repeated, tag = "20")]
    called: Vec<AddressRecord>,
    #[prost(uint64, optional, tag = "21")]
    origin_ms: Option<u64>,
    #[prost(bool, tag = "25")]
    is_compensation: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct AddressRecord {
    #[prost(string, tag = "1")]
    journal: String,
    #[prost(string, tag = "2")]
    id: String,
}

impl From<&Address> for AddressRecord {
    fn from(Address { journal, id }: &Address) -> Self {
        Self { journal: journal.as_str().into(), id: id.as_str().into() }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
struct MetadataEntry {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    value: String,
}

impl From<&(String, String)> for MetadataEntry {
    fn from((name, value): &(String, String)) -> Self {
        Self { name: name.clone(), value: value.clone() }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_call_round_trips(
            texts in prop::collection::vec(any::<String>(), 4),
            payload in prop::collection::vec(any::<u8>(), 0..100),
            metadata in prop::collection::vec((any::<String>(), any::<String>()), 0..4),
            hops: u32,
            through in prop::collection::vec(any::<String>(), 0..4),
            times: (u64, u64),
            has_token: bool,
        ) {
            let call = StoredCall {
                service: texts[0].clone(),
                method: texts[1].clone(),
                payload: payload.into(),
                metadata,
                hops,
                through,
                timeout_ms: times.0,
                result_to: has_token.then(|| texts[2].clone()),
                request_id: texts[3].clone(),
                created_ms: times.1,
                origin_ms: has_token.then_some(times.0),
                cause: has_token.then(|| Address::new(&*texts[0], &*texts[1]).into()),
                target: has_token.then(|| Address::new(&*texts[2], &*texts[3]).into()),
                called: vec![Address::new(&*texts[1], &*texts[2])],
                outlives_erasure: has_token,
                is_compensation: has_token,
                result: has_token.then(Bytes::new),
            };
            prop_assert_eq!(StoredCall::decode(call.encode().into()), Some(call));
        }
    }

    #[test]
    fn bytes_of_something_else_are_no_call() {
        assert_eq!(StoredCall::decode(Bytes::from_static(b"\xff\xff")), None);
    }

    #[test]
    fn an_id_round_trips_as_text_and_is_ordered_by_its_time() {
        let (early, late) = (EffectId::new(1, u64::MAX), EffectId::new(2, 0));
        assert!(early < late);
        assert_eq!(EffectId::parse(&early.to_string()), Some(early));
        assert_eq!(EffectId::parse("01"), None);
    }
}
