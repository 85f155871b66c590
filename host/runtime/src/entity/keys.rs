//! Idempotency keys of the host. They begin with a byte that keys of users cannot have.

use sha2::{Digest as _, Sha256};

use crate::kind::call::HOST_KEY;
use stead_common::Address;
use stead_journal::EffectId;

/// Whether the function that makes the call has chosen the key.
pub(super) fn is_own_key(key: &str) -> bool {
    key.strip_prefix(HOST_KEY).is_some_and(|rest| rest.starts_with('k'))
}

/// The key with which an effect reaches its target.
pub(super) fn effect_key(id: EffectId) -> String {
    format!("{HOST_KEY}{id}")
}

/// The key with which the result of an effect comes back.
pub(super) fn result_key(id: EffectId) -> String {
    format!("{HOST_KEY}r{id}")
}

/// The key with which a call reaches its target if its source has chosen one.
pub(super) fn own_key(source: &Address, key: &str) -> String {
    format!("{HOST_KEY}k{}", hash(source, key))
}

/// The key with which a forward reaches its target if the forwarded command came with one.
pub(super) fn forward_key(source: &Address, key: &str) -> String {
    format!("{HOST_KEY}f{}", hash(source, key))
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
    use crate::kind::call::{command_id, key_of_action};
    use stead_common::limits;

    #[test]
    fn keys_of_the_host_are_short_and_tell_commands_apart() {
        let (a, b) = (Address::new("j", "a"), Address::new("ja", ""));
        assert_ne!(forward_key(&a, "k"), forward_key(&b, "k"));
        assert_ne!(forward_key(&a, "k"), forward_key(&a, "l"));
        let id = EffectId::new(1, 2);
        for key in [forward_key(&a, "k"), effect_key(id), result_key(id)] {
            assert!(key.starts_with('\u{1}') && key.len() <= limits::IDEMPOTENCY_KEY_BYTES_MAX);
        }
    }

    #[test]
    fn the_key_of_an_action_is_short_and_never_that_of_an_effect() {
        let of_effect = effect_key(EffectId::new(1, 2));
        assert_ne!(key_of_action(of_effect.clone()), of_effect);
        let longest = "k".repeat(limits::IDEMPOTENCY_KEY_BYTES_MAX);
        for plain in [command_id(&of_effect), longest.clone()] {
            assert_eq!(key_of_action(plain.clone()), plain);
        }
        let [one, other] = ["1", "2"].map(|end| key_of_action(longest.clone() + end));
        assert!(one != other && one.len() <= limits::IDEMPOTENCY_KEY_BYTES_MAX);
    }
}
