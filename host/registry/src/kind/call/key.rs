//! Idempotency keys. Stores and other nodes get their text, whose form never changes.

use std::ops::Deref;

use sha2::{Digest as _, Sha256};

use crate::limits;
use stead_common::{Address, Digest};
use stead_journal::EffectId;

/// Idempotency keys of the host begin with this. Those of clients cannot.
pub const HOST_KEY: char = '\u{1}';

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IdempotencyKey {
    kind: KeyKind,
    text: Box<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyKind {
    /// As a client or an action has given it, or that of a consumer's event.
    Plain,
    /// The hash of an action's key that cannot be plain.
    Hashed,
    /// An entity has chosen it for its own call, such as a workflow's step.
    Own,
    /// That of a forward, which goes on for the same caller.
    Forward,
    Effect,
    /// The result of an effect comes back with it.
    Result,
    /// That of a broker's message.
    Message,
}

impl IdempotencyKey {
    pub fn of_action(key: String) -> Self {
        match key.len() > limits::IDEMPOTENCY_KEY_BYTES_MAX || key.starts_with(HOST_KEY) {
            true => format!("{HOST_KEY}a{}", Digest::of(key.as_bytes())).into(),
            false => key.into(),
        }
    }

    /// An action's key for a call on behalf of a user. No text has the first byte, so no other key has the same hash.
    pub fn of_user(user: &[u8], key: &str) -> Self {
        format!("{HOST_KEY}a{}", Digest::of(&[&[0xff], user, key.as_bytes()].concat())).into()
    }

    pub fn own(source: &Address, key: &str) -> Self {
        format!("{HOST_KEY}k{}", hash(source, key)).into()
    }

    /// `key` is that of the command which `source` forwards.
    pub fn of_forward(source: &Address, key: &str) -> Self {
        format!("{HOST_KEY}f{}", hash(source, key)).into()
    }

    pub fn of_effect(id: EffectId) -> Self {
        format!("{HOST_KEY}{id}").into()
    }

    pub fn of_result(id: EffectId) -> Self {
        format!("{HOST_KEY}r{id}").into()
    }

    pub fn of_message(identity: &str) -> Self {
        format!("{HOST_KEY}m{}", hex::encode(Digest::of(identity.as_bytes()).0)).into()
    }

    pub fn kind(&self) -> KeyKind {
        self.kind
    }

    /// The id that a function sees for a command whose receipt has this key.
    pub fn command_id(key: &str) -> String {
        key.trim_start_matches(HOST_KEY).to_owned()
    }
}

impl From<String> for IdempotencyKey {
    fn from(text: String) -> Self {
        // The id of an effect may begin with `a` or `f` too, but is shorter than a hash.
        let kind = match text.strip_prefix(HOST_KEY).map(str::as_bytes) {
            None => KeyKind::Plain,
            Some([b'a', hash @ ..]) if hash.len() == 64 => KeyKind::Hashed,
            Some([b'f', hash @ ..]) if hash.len() == 64 => KeyKind::Forward,
            Some([b'k', ..]) => KeyKind::Own,
            Some([b'r', ..]) => KeyKind::Result,
            Some([b'm', ..]) => KeyKind::Message,
            Some(_) => KeyKind::Effect,
        };
        Self { kind, text: text.into() }
    }
}

impl From<&str> for IdempotencyKey {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl Deref for IdempotencyKey {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

fn hash(source: &Address, key: &str) -> String {
    let mut hasher = Sha256::new();
    for text in [source.journal.as_str(), source.id.as_str(), key] {
        hasher.update((text.len() as u64).to_be_bytes());
        hasher.update(text.as_bytes());
    }
    hex::encode(hasher.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_short_and_their_text_tells_their_kind() {
        let (source, id) = (Address::new("j", "a"), EffectId::new(u64::MAX, u64::MAX));
        for (key, kind) in [
            ("k".into(), KeyKind::Plain),
            (IdempotencyKey::of_action("k".repeat(300)), KeyKind::Hashed),
            (IdempotencyKey::own(&source, "k"), KeyKind::Own),
            (IdempotencyKey::of_forward(&source, "k"), KeyKind::Forward),
            (IdempotencyKey::of_effect(id), KeyKind::Effect),
            (IdempotencyKey::of_effect(EffectId([0xaa; 16])), KeyKind::Effect),
            (IdempotencyKey::of_result(id), KeyKind::Result),
            (IdempotencyKey::of_message("k"), KeyKind::Message),
        ] {
            assert!(
                key.kind() == kind && key.len() <= limits::IDEMPOTENCY_KEY_BYTES_MAX,
                "{key:?}"
            );
        }
    }

    #[test]
    fn keys_of_forwards_tell_commands_apart() {
        let key = |journal: &str, id: &str, key| {
            IdempotencyKey::of_forward(&Address::new(journal, id), key)
        };
        assert_ne!(key("j", "a", "k"), key("ja", "", "k"));
        assert_ne!(key("j", "a", "k"), key("j", "a", "l"));
    }

    #[test]
    fn the_key_of_an_action_is_never_that_of_an_effect() {
        let of_effect = IdempotencyKey::of_effect(EffectId::new(1, 2));
        assert_ne!(IdempotencyKey::of_action(of_effect.to_string()), of_effect);
        let longest = "k".repeat(limits::IDEMPOTENCY_KEY_BYTES_MAX);
        for plain in [IdempotencyKey::command_id(&of_effect), longest.clone()] {
            assert_eq!(*IdempotencyKey::of_action(plain.clone()), *plain);
        }
        let [one, other] = ["1", "2"].map(|end| IdempotencyKey::of_action(longest.clone() + end));
        assert_ne!(one, other);
    }
}
