use std::borrow::Cow;
use std::ops::RangeInclusive;
use std::sync::{Arc, LazyLock};

use thiserror::Error;
use xxhash_rust::xxh3::xxh3_64;

use crate::dot::Replica;
use crate::encoding;
use crate::entries::ARC_BYTES;
use crate::unpacked::Unpacked;

/// The data of one replicated entity, or a change to them: named fields, each with one of the data types.
///
/// Copies share what they have in common, so a clone costs little.
#[derive(Clone, Debug)]
pub struct Data(Packing);

#[derive(Clone, Debug)]
enum Packing {
    /// Encoded. Most entities are small, and take a fifth of the memory so.
    Packed(Arc<[u8]>),
    Unpacked(Arc<Unpacked>),
}

/// Bytes that are not encoded data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum Malformed {
    #[error("the data end too early")]
    Short,
    #[error("the data go on after their end")]
    Long,
    #[error("the data have the version {0}, which this host does not know")]
    Version(u8),
    #[error("the data have a part of an unknown type {0}")]
    DataType(u8),
    #[error("the data are nested too deeply")]
    Deep,
    #[error("the data are not in order")]
    Order,
}

static EMPTY: LazyLock<Data> = LazyLock::new(|| Unpacked::default().into());

impl Default for Data {
    fn default() -> Self {
        EMPTY.clone()
    }
}

impl From<Unpacked> for Data {
    fn from(unpacked: Unpacked) -> Self {
        Self(match unpacked.is_small() {
            true => Packing::Packed(encoding::encode(&unpacked).into()),
            false => Packing::Unpacked(Arc::new(unpacked)),
        })
    }
}

impl PartialEq for Data {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Packing::Packed(a), Packing::Packed(b)) => a == b,
            (Packing::Unpacked(a), Packing::Unpacked(b)) => a == b,
            // Whether data are packed follows from what they contain.
            _ => false,
        }
    }
}

impl Data {
    /// Whether nothing was ever written.
    pub fn is_empty(&self) -> bool {
        *self == *EMPTY
    }

    /// Whether the data have some hundred bytes at most.
    pub fn is_small(&self) -> bool {
        matches!(self.0, Packing::Packed(_))
    }

    /// Equal data have equal bytes.
    pub fn encode(&self) -> Vec<u8> {
        match &self.0 {
            Packing::Packed(bytes) => bytes.to_vec(),
            Packing::Unpacked(unpacked) => encoding::encode(unpacked),
        }
    }

    /// Takes bytes from anywhere. Needs memory in proportion to their number.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        encoding::decode(bytes).map(Self::from)
    }

    pub(crate) fn unpacked(&self) -> Cow<'_, Unpacked> {
        match &self.0 {
            // What was encoded can be decoded.
            Packing::Packed(bytes) => Cow::Owned(encoding::decode(bytes).unwrap_or_default()),
            Packing::Unpacked(unpacked) => Cow::Borrowed(unpacked),
        }
    }

    /// Without a copy if nobody else has these data.
    pub(crate) fn into_unpacked(self) -> Unpacked {
        match self.0 {
            Packing::Packed(_) => self.unpacked().into_owned(),
            Packing::Unpacked(unpacked) => Arc::unwrap_or_clone(unpacked),
        }
    }

    /// Takes over what the other has seen. Returns whether anything changed.
    ///
    /// Both may be data or changes. Data merged with a change are data. Two changes are one change, so begin a
    /// batch with a clone of the first, not with the default, which are data.
    pub fn merge(&mut self, other: &Self) -> bool {
        self.change(|unpacked| unpacked.merge(&other.unpacked()))
    }

    fn change(&mut self, change: impl FnOnce(&mut Unpacked) -> bool) -> bool {
        let mut unpacked = match &mut self.0 {
            Packing::Packed(_) => self.unpacked().into_owned(),
            Packing::Unpacked(shared) => std::mem::take(Arc::make_mut(shared)),
        };
        let changed = change(&mut unpacked);
        *self = unpacked.into();
        changed
    }

    /// Equal for copies that have seen the same changes and retired the same replicas.
    pub fn hash(&self) -> u64 {
        xxh3_64(&encoding::encode_content(&self.unpacked()))
    }

    /// About the memory that the data take, as if they shared none of it.
    pub fn memory_bytes(&self) -> usize {
        let outside = match &self.0 {
            Packing::Packed(bytes) => bytes.len(),
            Packing::Unpacked(unpacked) => unpacked.memory_bytes(),
        };
        size_of::<Self>() + ARC_BYTES + outside
    }

    /// Forgets which writes of departed replicas it has seen, and keeps only the sum of what they have counted
    /// and none of their votes. So data do not grow with the number of replicas there ever were.
    ///
    /// A departed replica never writes again, and everything that it has written must have reached every copy that
    /// is still merged. What reaches this one later is ignored. Copies may retire replicas at different times and
    /// merge meanwhile.
    ///
    /// The data keep the ranges, so these should include the numbers that no replica ever had. Returns whether a
    /// replica in them had written here and was not retired yet.
    pub fn retire(&mut self, departed: &[RangeInclusive<Replica>]) -> bool {
        let is_needed = self.unpacked().seen.names_any(departed);
        if is_needed {
            self.change(|unpacked| unpacked.retire(departed));
        }
        is_needed
    }

    /// Who has written, except those that were retired.
    pub fn writers(&self) -> Vec<Replica> {
        let mut writers: Vec<_> = self.unpacked().seen.spans().iter().map(|s| s.replica).collect();
        writers.dedup();
        writers
    }
}
