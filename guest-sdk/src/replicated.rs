//! The data of replicated entities. A struct with these fields is an entity, or a part of one:
//!
//! ```
//! use stead_sdk::Replicated;
//! use stead_sdk::replicated::{Counter, Map, Set};
//!
//! #[derive(Replicated)]
//! pub struct Article {
//!     views: Counter,
//!     tags: Set<String>,
//!     reactions: Map<String, Counter>,
//! }
//!
//! impl Article {
//!     fn read_by(&self, reader: &str) {
//!         self.views.add(1);
//!         self.tags.insert("popular");
//!         self.reactions.at(reader).add(1);
//!     }
//! }
//! ```
//!
//! The data are in the host, which has a copy on every node and merges them. The fields only say where they are,
//! so nothing is copied into the function but what it reads.
//!
//! A method that would exceed a limit of the host, such as 64 KiB for a key, changes nothing. When the handler
//! has returned, the command is rejected with RESOURCE_EXHAUSTED, and all its changes are undone.

mod collections;
mod encoding;
#[cfg(not(target_arch = "wasm32"))]
pub(crate) mod fake;
mod host;
mod keys;
mod search;
mod values;

pub use collections::{GrowSet, Map, Set};
pub use values::{Clock, Counter, Flag, GrowCounter, Register, Tally, Votes};

pub(crate) use host::take_refusal;

/// Data that every node has. `#[derive(Replicated)]` implements it for a struct whose fields have it.
///
/// A field keeps its data only under its name: renamed, it is empty. A deploy that changes its type is refused.
pub trait Replicated: Sized + 'static {
    /// The data at this place.
    fn of(place: Place) -> Self;

    /// Adds a line `PATH = KIND [ELEMENT]` for these data and for those in them, which a deploy compares.
    #[doc(hidden)]
    fn declare(_field: &mut FieldTypes) {}
}

/// The types of an entity's fields.
#[doc(hidden)]
#[derive(Default)]
pub struct FieldTypes {
    path: Vec<&'static str>,
    /// The types that the path leads through. A struct may have a map of its own type.
    open: Vec<std::any::TypeId>,
    lines: Vec<String>,
}

impl FieldTypes {
    pub(crate) fn of<R: Replicated>() -> Vec<String> {
        let mut types = Self::default();
        R::declare(&mut types);
        types.lines
    }

    /// The kind of the present field, and the type of its elements.
    pub fn is(&mut self, kind: &str, element: &str) {
        if !self.path.is_empty() {
            self.lines.push([&self.path.join("."), " = ", kind, " ", element].concat());
        }
    }

    pub fn has<R: Replicated>(&mut self, name: &'static str) {
        let id = std::any::TypeId::of::<R>();
        if !self.open.contains(&id) {
            self.path.push(name);
            self.open.push(id);
            R::declare(self);
            self.open.pop();
            self.path.pop();
        }
    }
}

/// Takes the place of a command's changes after [`Context::delete_forever`](crate::Context::delete_forever).
pub(crate) struct Deleted;

/// Takes that place after [`Context::end_stream`](crate::Context::end_stream).
pub(crate) struct StreamEnded;

/// Why the handler of a method with the option `(stead.streamed_command)` runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamTurn {
    /// The call begins.
    Opened,
    /// The data may have changed, on any node. The handler must not change them.
    Changed,
    /// The stream has ended, and not by the handler: usually the caller has gone away. The reply is dropped.
    Cancelled,
}

/// Where data are within their entity.
#[derive(Clone, Debug, Default)]
pub struct Place(Vec<Vec<u8>>);

impl Place {
    /// A field of the struct at this place, or the value of a key of the map.
    pub fn inside(&self, key: impl Into<Vec<u8>>) -> Self {
        let mut keys = self.0.clone();
        keys.push(key.into());
        Self(keys)
    }

    pub(crate) fn keys(&self) -> &[Vec<u8>] {
        &self.0
    }
}
