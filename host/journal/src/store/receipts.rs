//! Receipts: the records of commands with idempotency keys.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;
use crate::store::outbox::EffectId;
use stead_common::{Repeater, Seq};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Receipt {
    pub key: String,
    /// SHA-256 over method and payload.
    pub request_hash: [u8; 32],
    pub reply: Bytes,
    pub expires_at_ms: u64,
    /// None if only one caller can have the key, or if the receipt has the [old form](Self::reply_and_owner).
    pub owner: Option<ReceiptOwner>,
    pub repeater: Option<Repeater>,
    /// The number of the command's last event, or zero if it had none. Releases up to 0.2.0 did not store it.
    /// A receipt that names an event MUST be replaced only by one that expires later.
    pub last_event: Option<Seq>,
    /// If an action has chosen the key: a hash of the method with which the chain of calls began. Otherwise zero.
    pub origin: u32,
}

/// To whom an idempotency key belongs, as two hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceiptOwner {
    /// Each has keys of its own: a token's issuer and subject, all clients without a token, all functions.
    pub scope: [u8; 12],
    /// Who probably sent the command, if the scope has several callers. That is too unsure to run a command twice, but
    /// enough to refuse another caller the reply.
    pub likely: [u8; 12],
}

/// In the old form, the owner is the last field that a message can have, at the end of the reply.
const OWNER_FIELD: [u8; 6] = [0xfa, 0xff, 0xff, 0xff, 0x0f, 24];

impl Receipt {
    /// Whether its entity was erased.
    pub fn is_blank(&self) -> bool {
        self.request_hash == [0; 32] && self.reply.is_empty()
    }

    /// Reads both forms. Only for kinds of key that have owners, because other replies may end with any bytes.
    pub fn reply_and_owner(&self) -> (Bytes, Option<ReceiptOwner>) {
        if self.owner.is_none()
            && let Some((rest, owner)) = self.reply.split_last_chunk::<24>()
            && let Some(reply) = rest.strip_suffix(&OWNER_FIELD)
        {
            return (self.reply.slice(..reply.len()), ReceiptOwner::decode(owner));
        }
        (self.reply.clone(), self.owner)
    }
}

impl ReceiptOwner {
    pub(crate) fn encode(self) -> Vec<u8> {
        [self.scope, self.likely].as_flattened().to_vec()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (scope, likely) = bytes.split_first_chunk()?;
        Some(Self { scope: *scope, likely: likely.try_into().ok()? })
    }

    /// The reply in the old form.
    #[cfg(test)]
    pub(crate) fn behind(self, reply: &[u8]) -> Vec<u8> {
        [reply, &OWNER_FIELD, &self.scope, &self.likely].concat()
    }
}

/// Whether an expired receipt with this repeater and this time of expiry must stay.
pub type ReceiptHold<'a> = &'a (dyn Fn(Repeater, u64) -> bool + Sync);

#[async_trait]
pub trait ReceiptStore {
    /// Deletes the receipts that expire after `after_ms` and until `until_ms`, in small transactions, and returns how many
    /// of them are held instead. A store may round both times down by up to 20 minutes. It may delete a receipt
    /// without a repeater in any call from its expiry on.
    async fn forget_receipts(
        &self,
        after_ms: u64,
        until_ms: u64,
        is_held: ReceiptHold<'_>,
    ) -> Result<u64, StoreError>;

    /// The effects and dead letters of all shards at one moment: at most `limit`.
    async fn effect_ids(&self, limit: usize) -> Result<Vec<EffectId>, StoreError>;
}
