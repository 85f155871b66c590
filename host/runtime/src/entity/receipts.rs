//! Idempotency: a command whose key was used before is answered from its receipt.
//!
//! A receipt is stored in the transaction of the events, effects and timers that it vouches for. A
//! command that stores nothing leaves no receipt: running it again changes nothing either.
//! That of a broker's message does, because it may come again after later ones.
//!
//! A key that a function chose for its own call, such as a workflow's step, is compared by the
//! method alone, because a newer module may word the request differently.
//!
//! A receipt belongs to the caller that sent the command. Two requests with the same key are compared by their meaning,
//! not by their bytes.

pub(super) mod shared_keys;

use std::borrow::Cow;
use std::collections::VecDeque;

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::entity::key_owner::{KeyOwner, ReceiptSender};
use crate::entity::known_keys::ReceiptKeys;
use crate::entity::past::undone::Undone;
use crate::entity::receipts::shared_keys::ReceiptOrigin;
use crate::limits;
use crate::request::{CallError, Request};
use stead_common::{Address, FailureOrigin, Repeater, Status, clock};
use stead_journal::{Commit, Journal, Receipt, StoreError, StoredCall};
use stead_registry::kind::call::{IdempotencyKey, KeyKind, to_stored};
use stead_wasm::{Answer, Call};

/// What an entity in memory knows of its receipts.
pub(super) struct EntityReceipts {
    /// On their way to the journal, until they can be read there. The oldest is first.
    pending: VecDeque<(Receipt, Commit)>,
    pub(super) keys: ReceiptKeys,
}

/// What the receipts say of a command.
pub(super) enum ReceiptLookup {
    /// It ran before. The answer leaves once the commit is durable.
    Answered(Result<KeptAnswer, CallError>, Option<Commit>),
    /// It is new. If another caller has used its key, its receipt gets this one.
    New(Option<String>),
}

pub(super) struct KeptAnswer {
    pub(super) answer: Answer,
    /// The command had participants, which its receipt does not name.
    pub(super) is_atomic: bool,
    pub(super) origin: ReceiptOrigin,
}

/// Looks among the receipts on their way, and in the journal if one is given.
pub(super) async fn look_up(
    request: &Request,
    mut known: Option<&mut EntityReceipts>,
    stored: Option<(&Journal, &Address)>,
) -> Result<ReceiptLookup, StoreError> {
    let Some(key) = request.idempotency_key.as_deref() else { return Ok(ReceiptLookup::New(None)) };
    if let Some(known) = &mut known {
        if let Some((journal, address)) = stored {
            known.learn_keys(journal, address).await?;
        }
        if known.keys.lacks(key) {
            return Ok(ReceiptLookup::New(None));
        }
    }
    let further = KeyOwner::of(request).map(|owner| owner.further_key(key));
    // Always both, because the first caller's receipt may have expired before that of a further one.
    let keys = [further.as_deref().unwrap_or(key), key];
    let mut is_taken = false;
    for key in keys {
        if let Some((receipt, commit)) = known.as_mut().and_then(|known| known.find(key)) {
            match answer(request, receipt) {
                Some(answer) => return Ok(ReceiptLookup::Answered(answer, Some(commit.clone()))),
                None => is_taken = true,
            }
        }
    }
    if let Some((journal, address)) = stored
        && let Some(receipt) = read(journal, address, keys, request).await?
    {
        match answer(request, &receipt) {
            Some(Ok(_)) if Undone::read(journal, address).await?.has(&receipt) => {
                return Ok(ReceiptLookup::Answered(Err(undone()), None));
            }
            Some(answer) => return Ok(ReceiptLookup::Answered(answer, None)),
            None => is_taken = true,
        }
    }
    Ok(ReceiptLookup::New(further.filter(|_| is_taken)))
}

/// The first receipt that counts for this request. For the work that has caused it, a receipt never expires.
async fn read(
    journal: &Journal,
    address: &Address,
    keys: [&str; 2],
    request: &Request,
) -> Result<Option<Receipt>, StoreError> {
    let (now_ms, repeater) = (clock::receipts_ms(), request.chain.repeater());
    if repeater.is_none() {
        return journal.receipt(address, keys, now_ms).await;
    }
    let counts = |receipt: &Receipt| {
        receipt.expires_at_ms > now_ms
            || receipt.repeater.map(Repeater::work) == repeater.map(Repeater::work)
    };
    let mut found = journal.receipt(address, keys, 0).await?;
    if found.as_ref().is_some_and(|receipt| !counts(receipt) && receipt.key != keys[1]) {
        found = journal.receipt(address, [keys[1]; 2], 0).await?;
    }
    Ok(found.filter(counts))
}

impl EntityReceipts {
    /// `keys` are those of all stored receipts, if they were read.
    pub(super) fn new(keys: Option<Vec<String>>) -> Self {
        Self { pending: VecDeque::new(), keys: ReceiptKeys::of(keys) }
    }

    pub(super) fn push(&mut self, receipt: Receipt, commit: Commit) {
        while self.pending.pop_front_if(|(_, commit)| commit.outcome().is_some()).is_some() {}
        self.keys.add(&receipt.key);
        self.pending.push_back((receipt, commit));
    }

    fn find(&mut self, key: &str) -> Option<(&Receipt, &Commit)> {
        self.pending.retain(|(_, commit)| commit.outcome().is_none());
        let found = self.pending.iter().find(|(receipt, _)| receipt.key == key);
        found.map(|(receipt, commit)| (receipt, commit))
    }

    /// Only within a turn, so that no receipt leaves `pending` while the store is read.
    async fn learn_keys(&mut self, journal: &Journal, address: &Address) -> Result<(), StoreError> {
        if let Some(limit) = self.keys.worth_reading()
            && let Some(mut keys) = journal.receipt_keys(address, limit).await?
        {
            keys.extend(self.pending.iter().map(|(receipt, _)| receipt.key.clone()));
            self.keys = ReceiptKeys::of(Some(keys));
        }
        Ok(())
    }
}

pub(super) fn issue(
    request: &Request,
    key: &str,
    answer: &Answer,
    is_atomic: bool,
    now_ms: u64,
) -> Receipt {
    let (content, reply) = match answer {
        Answer::Reply(reply) => (ReceiptContent::Reply, reply.clone()),
        Answer::None => (ReceiptContent::Reply, Bytes::new()),
        Answer::Forward(call) => (ReceiptContent::Forward, to_stored(call.clone()).encode().into()),
    };
    Receipt {
        key: key.into(),
        request_hash: hash(request, content, is_atomic, &meaning(request)),
        reply,
        owner: KeyOwner::of(request).map(|owner| owner.0),
        repeater: request.chain.repeater(),
        // The instance adds it once the write is complete.
        last_event: None,
        origin: shared_keys::origin(request),
        expires_at_ms: now_ms + limits::IDEMPOTENCY_KEPT.as_millis() as u64,
    }
}

/// The answer that a receipt has for a command with its key. None if it is another caller's.
fn answer(request: &Request, receipt: &Receipt) -> Option<Result<KeptAnswer, CallError>> {
    if receipt.is_blank() {
        if request.chain.repeater().is_none() {
            return Some(Err(erased()));
        }
        // The host would repeat the work for ever, or keep its data in a dead letter.
        return Some(Ok(KeptAnswer {
            answer: Answer::None,
            is_atomic: false,
            origin: ReceiptOrigin::of(receipt),
        }));
    }
    let Some(owner) = KeyOwner::of(request) else {
        return Some(answer_of_same_caller(request, receipt, receipt.reply.clone()));
    };
    let (reply, stored) = receipt.reply_and_owner();
    match owner.compare(stored.map(KeyOwner)) {
        ReceiptSender::Same => Some(answer_of_same_caller(request, receipt, reply)),
        ReceiptSender::ProbablyOther => Some(Err(used("by another caller"))),
        ReceiptSender::Other => None,
    }
}

fn answer_of_same_caller(
    request: &Request,
    receipt: &Receipt,
    reply: Bytes,
) -> Result<KeptAnswer, CallError> {
    let meaning = meaning(request);
    for is_atomic in [false, true] {
        // Receipts of version 0.1 have the request's bytes.
        let is_for = |content| {
            let mut known = [&*meaning, &request.payload].into_iter();
            known.any(|known| receipt.request_hash == hash(request, content, is_atomic, known))
        };
        if is_for(ReceiptContent::Reply) {
            return Ok(KeptAnswer {
                answer: Answer::Reply(reply),
                is_atomic,
                origin: ReceiptOrigin::of(receipt),
            });
        }
        if is_for(ReceiptContent::Forward)
            && let Some(call) = decode(&reply)
        {
            return Ok(KeptAnswer {
                answer: Answer::Forward(call),
                is_atomic,
                origin: ReceiptOrigin::of(receipt),
            });
        }
    }
    if shared_keys::has_other_origin(request, receipt.origin) {
        return Err(used("for another request, by another consumer group or function"));
    }
    Err(used("for another request"))
}

/// Running it again would repeat its effects, and overrule the operator.
fn undone() -> CallError {
    has_run(
        "the command with this idempotency key has run, but an operator has restored the entity to a state from before \
         it; look at the entity, and use a fresh key to run the command again",
    )
}

/// Running it again would bring the data back.
fn erased() -> CallError {
    has_run(
        "a command with this idempotency key has run, but the entity was erased since; use a fresh key to begin again",
    )
}

/// As final as a rejection: a dead letter would keep the request of a command that is over.
fn has_run(sentence: &str) -> CallError {
    Status::failed_precondition(sentence).with_origin(FailureOrigin::Rejection).into()
}

fn used(how: &str) -> CallError {
    let sentence = format!("this idempotency key was used {how}; use a fresh key for each command");
    Status::invalid_argument(sentence).with_http(422).into()
}

fn decode(bytes: &Bytes) -> Option<Call> {
    let StoredCall { service, method, payload, metadata, .. } = StoredCall::decode(bytes.clone())?;
    Some(Call { service, method, payload, metadata })
}

/// The content of a receipt's reply. A forward is hashed differently, so that the two are told
/// apart.
#[derive(Clone, Copy)]
enum ReceiptContent {
    Reply,
    Forward,
}

/// What a request must have in common with the one before it that had the same key.
///
/// A key that a function chose for its call says by itself which call it is: which step of a workflow, for
/// example. A newer module may word the request differently.
fn meaning(request: &Request) -> Cow<'_, [u8]> {
    let kind = request.idempotency_key.as_ref().map(IdempotencyKey::kind);
    if matches!(kind, Some(KeyKind::Own | KeyKind::Message)) {
        return Cow::Borrowed(&[]);
    }
    match request.method.request.canonical(&request.payload) {
        Some(canonical) => Cow::Owned(canonical),
        None => Cow::Borrowed(&request.payload),
    }
}

fn hash(request: &Request, content: ReceiptContent, is_atomic: bool, meaning: &[u8]) -> [u8; 32] {
    let mut hasher = Sha256::new();
    if is_atomic {
        hasher.update(b"atomic\0");
    }
    match content {
        ReceiptContent::Reply => {}
        ReceiptContent::Forward => hasher.update(b"forward\0"),
    }
    hasher.update(request.method.name.as_bytes());
    hasher.update([0]);
    hasher.update(meaning);
    hasher.finalize().into()
}
