//! Sets and maps.

use std::marker::PhantomData;

use prost::Message;

use super::host::{self, changed};
use super::keys::Keys;
use super::{FieldTypes, Place, Replicated, encoding};

/// So many keys or elements are read at once.
const PAGE: u32 = 1_000;

/// A set of texts, bytes, numbers or messages. An element that one node inserts while another one removes it
/// stays.
#[derive(Debug)]
pub struct Set<T>(Place, PhantomData<fn() -> T>);

impl<T: 'static> Replicated for Set<T> {
    fn of(place: Place) -> Self {
        Self(place, PhantomData)
    }

    fn declare(field: &mut FieldTypes) {
        field.is("set", encoding::name::<T>());
    }
}

impl<T: Message + Default + 'static> Set<T> {
    /// Returns whether the element is new.
    pub fn insert(&self, element: impl Into<T>) -> bool {
        changed(host::set_insert(self.0.keys(), &Keys::Set(&self.0).find::<T>(&element.into())))
    }

    /// Returns whether the element was there.
    pub fn remove(&self, element: impl Into<T>) -> bool {
        Keys::Set(&self.0).remove::<T>(&element.into())
    }

    pub fn contains(&self, element: impl Into<T>) -> bool {
        Keys::Set(&self.0).contains::<T>(&element.into())
    }

    pub fn clear(&self) {
        changed(host::set_clear(self.0.keys()));
    }

    pub fn len(&self) -> usize {
        host::set_size(self.0.keys()) as usize
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The elements in the order of their bytes: texts are sorted.
    pub fn iter(&self) -> impl Iterator<Item = T> {
        let at = self.0.clone();
        pages(move |after| host::set_elements(at.keys(), after, PAGE)).map(encoding::decode)
    }
}

/// A set from which nothing is removed. It costs less than a [`Set`] if the same elements are inserted again and
/// again.
#[derive(Debug)]
pub struct GrowSet<T>(Set<T>);

impl<T: 'static> Replicated for GrowSet<T> {
    fn of(place: Place) -> Self {
        Self(Set::of(place))
    }

    fn declare(field: &mut FieldTypes) {
        Set::<T>::declare(field);
    }
}

impl<T: Message + Default + 'static> GrowSet<T> {
    /// Returns whether the element is new.
    pub fn insert(&self, element: impl Into<T>) -> bool {
        changed(host::set_add(self.0.0.keys(), &Keys::Set(&self.0.0).find::<T>(&element.into())))
    }

    pub fn contains(&self, element: impl Into<T>) -> bool {
        self.0.contains(element)
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The elements in the order of their bytes: texts are sorted.
    pub fn iter(&self) -> impl Iterator<Item = T> {
        self.0.iter()
    }
}

/// Any replicated data by keys, which are texts, bytes, numbers or messages: `Map<String, Counter>`, `Map<u64,
/// Set<String>>`, a map of maps, or of structs with `#[derive(Replicated)]`.
///
/// A key is there as soon as something was written at its place. If one node removes a key while another one
/// writes there, what the other one wrote stays. A counter then keeps all that the other node has added to it.
#[derive(Debug)]
pub struct Map<K, R>(Place, PhantomData<fn(K) -> R>);

impl<K: 'static, R: Replicated> Replicated for Map<K, R> {
    fn of(place: Place) -> Self {
        Self(place, PhantomData)
    }

    fn declare(field: &mut FieldTypes) {
        field.is("map", encoding::name::<K>());
        field.has::<R>("*");
    }
}

impl<K: Message + Default + 'static, R: Replicated> Map<K, R> {
    /// The data at this key, to read and to change: empty if the key is not there.
    pub fn at(&self, key: impl Into<K>) -> R {
        R::of(self.0.inside(Keys::Map(&self.0).find::<K>(&key.into())))
    }

    pub fn contains_key(&self, key: impl Into<K>) -> bool {
        Keys::Map(&self.0).contains::<K>(&key.into())
    }

    /// Returns whether the key was there.
    pub fn remove(&self, key: impl Into<K>) -> bool {
        Keys::Map(&self.0).remove::<K>(&key.into())
    }

    pub fn clear(&self) {
        changed(host::map_clear(self.0.keys()));
    }

    pub fn len(&self) -> usize {
        host::map_size(self.0.keys()) as usize
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The keys, in the order of their bytes, and their data.
    pub fn iter(&self) -> impl Iterator<Item = (K, R)> {
        let (at, place) = (self.0.clone(), self.0.clone());
        let keys = pages(move |after| host::map_keys(at.keys(), after, PAGE));
        keys.map(move |key| (encoding::decode(key.clone()), R::of(place.inside(key))))
    }

    pub fn keys(&self) -> impl Iterator<Item = K> {
        self.iter().map(|(key, _)| key)
    }
}

/// Reads the next page when the last one is at its end.
fn pages(read: impl Fn(Option<&[u8]>) -> Vec<Vec<u8>>) -> impl Iterator<Item = Vec<u8>> {
    let mut page = Vec::new().into_iter();
    let mut last: Option<Vec<u8>> = None;
    std::iter::from_fn(move || {
        let next = page.next().or_else(|| {
            page = read(last.as_deref()).into_iter();
            page.next()
        })?;
        last = Some(next.clone());
        Some(next)
    })
}
