//! The bytes under which a set or a map has a value. The host compares bytes, and older SDKs of other languages
//! encoded some messages differently than prost does.

use std::any::TypeId;

use prost::Message;

use super::host::{self, changed};
use super::search::Search;
use super::{Place, encoding};

/// The elements of the set, or the keys of the map, at a place.
#[derive(Clone, Copy)]
pub(super) enum Keys<'a> {
    Set(&'a Place),
    Map(&'a Place),
}

impl Keys<'_> {
    /// The encoding to read and to write: a stored one, or else prost's.
    pub(super) fn find<T: Message + Default + 'static>(self, value: &T) -> Vec<u8> {
        let usual = encoding::encode(value);
        if has_one_encoding::<T>() || self.is_stored(&usual) {
            return usual;
        }
        self.others::<T>(&usual).into_iter().next().unwrap_or(usual)
    }

    pub(super) fn contains<T: Message + Default + 'static>(self, value: &T) -> bool {
        let usual = encoding::encode(value);
        self.is_stored(&usual) || !self.others::<T>(&usual).is_empty()
    }

    /// Removes every encoding, and returns whether there was one.
    pub(super) fn remove<T: Message + Default + 'static>(self, value: &T) -> bool {
        let usual = encoding::encode(value);
        let mut existed = false;
        for key in self.others::<T>(&usual).iter().chain([&usual]) {
            existed |= changed(match self {
                Self::Set(at) => host::set_remove(at.keys(), key),
                Self::Map(at) => host::map_remove(at.keys(), key),
            });
        }
        existed
    }

    fn is_stored(self, key: &[u8]) -> bool {
        match self {
            Self::Set(at) => host::set_contains(at.keys(), key),
            Self::Map(at) => host::map_contains(at.keys(), key),
        }
    }

    fn others<T: Message + Default + 'static>(self, usual: &[u8]) -> Vec<Vec<u8>> {
        if has_one_encoding::<T>() {
            return Vec::new();
        }
        let mut found = Search::new(usual).candidates(|after| match self {
            Self::Set(at) => host::set_elements(at.keys(), after, 1).pop(),
            Self::Map(at) => host::map_keys(at.keys(), after, 1).pop(),
        });
        found.retain(|key| {
            key != usual
                && T::decode(key.as_slice()).is_ok_and(|value| value.encode_to_vec() == usual)
        });
        found
    }
}

/// prost has no reflection, so any message may have a map, or fields that are not declared in their order.
fn has_one_encoding<T: 'static>() -> bool {
    let plain = [
        TypeId::of::<String>(),
        TypeId::of::<Vec<u8>>(),
        TypeId::of::<bool>(),
        TypeId::of::<i32>(),
        TypeId::of::<u32>(),
        TypeId::of::<i64>(),
        TypeId::of::<u64>(),
    ];
    plain.contains(&TypeId::of::<T>())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::replicated::{Counter, GrowSet, Map, Replicated, Set};

    #[derive(Clone, PartialEq, prost::Message)]
    struct Key {
        #[prost(btree_map = "string, int32", tag = "1")]
        counts: BTreeMap<String, i32>,
        #[prost(oneof = "Pick", tags = "2, 4")]
        pick: Option<Pick>,
        #[prost(int32, tag = "3")]
        middle: i32,
        #[prost(message, optional, boxed, tag = "5")]
        inner: Option<Box<Key>>,
        #[prost(double, tag = "6")]
        x: f64,
        #[prost(float, tag = "20")]
        y: f32,
    }

    #[derive(Clone, PartialEq, prost::Oneof)]
    enum Pick {
        #[prost(int32, tag = "2")]
        Low(i32),
        #[prost(int32, tag = "4")]
        High(i32),
    }

    /// All views have one place, so one of bytes writes as an older SDK did.
    fn view<R: Replicated>() -> R {
        R::of(Place::default().inside("field"))
    }

    fn older_keys() -> Vec<Vec<u8>> {
        let mut keys = Vec::new();
        for line in include_str!("older_keys.txt").lines().filter(|line| !line.starts_with('#')) {
            let hex = line.split_once(':').unwrap().1.replace(' ', "");
            let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
            keys.push((0..hex.len()).step_by(2).map(byte).collect());
        }
        keys
    }

    #[test]
    fn older_keys_are_found_and_removed_with_their_copies() {
        let set: Set<Key> = view();
        let map: Map<Key, Counter> = view();
        for stored in older_keys() {
            view::<Set<Vec<u8>>>().insert(stored.clone());
            view::<Map<Vec<u8>, Counter>>().at(stored).add(1);
        }
        for stored in older_keys() {
            let key = || Key::decode(stored.as_slice()).unwrap();
            assert!(set.contains(key()) && map.contains_key(key()), "{stored:x?}");
            assert!(!set.insert(key()));
            assert!(!view::<GrowSet<Key>>().insert(key()));
            assert_eq!(map.at(key()).value(), 1);
            assert!(view::<Set<Vec<u8>>>().insert(key().encode_to_vec()));
            assert!(set.remove(key()) && map.remove(key()));
        }
        assert!(set.is_empty() && map.is_empty());
    }

    #[test]
    fn a_search_for_older_keys_skips_most_keys() {
        let key = |number: i32| {
            let counts = BTreeMap::from([("a".to_owned(), 1), ("b".to_owned(), number)]);
            Key { counts, ..Key::default() }.encode_to_vec()
        };
        let mut stored: Vec<_> = (0..1000).map(key).collect();
        stored.sort();
        let mut reads = 0;
        let found = Search::new(&key(777)).candidates(|after| {
            reads += 1;
            stored.iter().find(|next| Some(next.as_slice()) > after).cloned()
        });
        assert_eq!(found, [key(777)]);
        assert!(reads < 20, "{reads} reads");
    }
}
