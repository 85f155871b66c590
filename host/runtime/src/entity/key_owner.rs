//! To whom an idempotency key belongs. Two callers may choose the same key, and neither gets the other's reply.
//!
//! The receipt of the first has the key as it is, and that of each further caller a key of the host.

use sha2::{Digest as _, Sha256};

use crate::entity::keys;
use crate::request::{Request, SentBy};
use stead_common::CLAIM;
use stead_journal::ReceiptOwner;
use stead_registry::kind::call::{HOST_KEY, IdempotencyKey, KEY_OF, KeyKind};

const HASH_BYTES: usize = keys::CALLER_BYTES;
const NOBODY: CallerHash = [0; HASH_BYTES];
const FUNCTIONS: CallerHash = [1; HASH_BYTES];

/// Claims that differ between the tokens of one caller.
const OF_ONE_TOKEN: [&str; 9] =
    ["exp", "iat", "nbf", "jti", "nonce", "auth_time", "sid", "at_hash", "c_hash"];

type CallerHash = [u8; HASH_BYTES];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyOwner(pub(super) ReceiptOwner);

/// Who has sent the command of a receipt, compared with a further command with its key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReceiptSender {
    Same,
    Other,
    ProbablyOther,
}

impl KeyOwner {
    /// None without a key, and for a key that no other caller can have.
    pub(super) fn of(request: &Request) -> Option<Self> {
        let mut owner = match request.idempotency_key.as_ref()?.kind() {
            KeyKind::Effect | KeyKind::Result | KeyKind::Message => return None,
            KeyKind::Forward => Self::of_claims(&request.metadata),
            _ if request.sent_by == SentBy::Client => Self::of_claims(&request.metadata),
            KeyKind::Plain | KeyKind::Hashed | KeyKind::Own => {
                Self(ReceiptOwner { scope: FUNCTIONS, likely: NOBODY })
            }
        };
        if let Some(likely) = passed_on(&request.metadata) {
            owner.0.likely = likely;
        }
        Some(owner)
    }

    fn of_claims(metadata: &[(String, String)]) -> Self {
        let claims = metadata.iter();
        let claims = claims.filter_map(|(name, value)| Some((name.strip_prefix(CLAIM)?, &**value)));
        let claim = |wanted| claims.clone().find(|(name, _)| *name == wanted).map(|(_, it)| it);
        let issuer = claim("iss").unwrap_or_default();
        if let Some(subject) = claim("sub").filter(|subject| !subject.is_empty()) {
            return Self(ReceiptOwner {
                scope: hash(["subject", issuer, subject]),
                likely: NOBODY,
            });
        }
        if claims.clone().next().is_none() {
            return Self(ReceiptOwner { scope: NOBODY, likely: NOBODY });
        }
        let mut lasting: Vec<_> = claims.filter(|(name, _)| !OF_ONE_TOKEN.contains(name)).collect();
        lasting.sort_unstable();
        let likely = hash(lasting.into_iter().flat_map(|(name, value)| [name, value]));
        Self(ReceiptOwner { scope: hash(["issuer", issuer]), likely })
    }

    /// The user is part of the key, so older nodes and the calls that follow keep users apart too.
    pub(crate) fn key_of_user(claims: &[(String, String)], key: &str) -> IdempotencyKey {
        let Self(ReceiptOwner { scope, likely }) = Self::of_claims(claims);
        IdempotencyKey::of_user([scope, likely].as_flattened(), key)
    }

    /// Names the caller of `request` in a call whose key a function has chosen, if it has made that of the caller's key.
    pub(crate) fn pass_on(request: &Request, key: &str, call: &mut Request) {
        call.metadata.retain(|(name, _)| name != KEY_OF);
        call.metadata.extend(Self::metadata_for(request, key));
    }

    pub(crate) fn metadata_for(request: &Request, key: &str) -> Option<(String, String)> {
        let own = request.idempotency_key.as_deref()?.trim_start_matches(HOST_KEY);
        let owner = Self::of(request).filter(|_| key.contains(own))?;
        let likely = passed_on(&request.metadata).or_else(|| {
            let both = [owner.0.scope, owner.0.likely].map(hex::encode);
            (owner.0.scope != FUNCTIONS).then(|| hash([&*both[0], &*both[1]]))
        })?;
        Some((KEY_OF.into(), hex::encode(likely)))
    }

    /// The key of this caller's receipt, if another caller has one with the same key.
    pub(super) fn further_key(&self, key: &str) -> String {
        keys::further_key(&self.0.scope, key)
    }

    /// `stored` is the owner in the receipt. Older versions stored none, and their receipts count for everybody: a
    /// command must not take effect twice.
    pub(super) fn compare(&self, stored: Option<Self>) -> ReceiptSender {
        match stored {
            Some(stored) if stored.0.scope != self.0.scope => ReceiptSender::Other,
            Some(Self(ReceiptOwner { likely, .. }))
                if likely != self.0.likely && likely != NOBODY && self.0.likely != NOBODY =>
            {
                ReceiptSender::ProbablyOther
            }
            _ => ReceiptSender::Same,
        }
    }
}

fn passed_on(metadata: &[(String, String)]) -> Option<CallerHash> {
    let (_, value) = metadata.iter().find(|(name, _)| name == KEY_OF)?;
    hex::decode(value).ok()?.try_into().ok()
}

fn hash<'a>(texts: impl IntoIterator<Item = &'a str>) -> CallerHash {
    let mut hasher = Sha256::new();
    for text in texts {
        hasher.update((text.len() as u64).to_be_bytes());
        hasher.update(text.as_bytes());
    }
    let all = hasher.finalize();
    std::array::from_fn(|at| all[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(claims: &[(&str, &str)]) -> KeyOwner {
        let claim = |(name, value): &(&str, &str)| (format!("{CLAIM}{name}"), value.to_string());
        KeyOwner::of_claims(&claims.iter().map(claim).collect::<Vec<_>>())
    }

    #[test]
    fn a_caller_is_the_issuer_and_the_subject_of_its_tokens() {
        let ada = with(&[("iss", "a"), ("sub", "ada"), ("exp", "1")]);
        let to = |claims: &[_]| with(claims).compare(Some(ada));
        assert_eq!(to(&[("iss", "a"), ("sub", "ada"), ("roles", "new")]), ReceiptSender::Same);
        assert_eq!(to(&[("iss", "a"), ("sub", "bob")]), ReceiptSender::Other);
        assert_eq!(to(&[("iss", "aa"), ("sub", "da")]), ReceiptSender::Other);
        assert_eq!(to(&[]), ReceiptSender::Other);
        assert_eq!(ada.compare(None), ReceiptSender::Same);
    }

    #[test]
    fn tokens_without_a_subject_are_told_apart_by_their_other_claims() {
        let ada = Some(with(&[("user", "ada"), ("exp", "1")]));
        assert_eq!(with(&[("exp", "2"), ("user", "ada")]).compare(ada), ReceiptSender::Same);
        assert_eq!(with(&[("user", "bob")]).compare(ada), ReceiptSender::ProbablyOther);
    }
}
