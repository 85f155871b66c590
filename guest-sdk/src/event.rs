//! The enum of an entity's events, and older events that become new ones.

use crate::message::EncodedMessage;
use crate::rejection::{Code, Rejection};

/// The events of an entity: an enum with one variant for each message type. Derive it:
///
/// ```ignore
/// #[derive(stead_sdk::Events)]
/// enum Event {
///     Added(ItemAdded),
///     Removed(ItemRemoved),
/// }
/// ```
///
/// If a message type was replaced, the journals still have events of it. A function makes new ones of
/// them, so that nothing else has to know the old type:
///
/// ```ignore
/// #[derive(stead_sdk::Events)]
/// #[older(ItemAdded => with_currency)]
/// enum Event {
///     Added(ItemAddedV2),
///     Removed(ItemRemoved),
/// }
///
/// fn with_currency(ItemAdded { item }: ItemAdded) -> ItemAddedV2 {
///     ItemAddedV2 { item, currency: "EUR".into() }
/// }
/// ```
///
/// [`IntoEvents`] says what the function may return.
pub trait Events: Sized {
    fn encode(&self) -> EncodedMessage;

    /// Reads a stored event. `each` receives it, or the events that have become of an older one.
    ///
    /// # Errors
    ///
    /// A sentence, if no variant and no function has a message of this type, or its bytes are not such
    /// a message.
    fn decode(type_name: &str, data: &[u8], each: impl FnMut(Self)) -> Result<(), String>;

    /// For the host: the name of each type, and `OLDER -> SUCCESSOR..` for each older one.
    #[doc(hidden)]
    fn types() -> Vec<String> {
        Vec::new()
    }

    /// Decodes a `google.protobuf.Any`, which a consumer of all types receives. That is one event,
    /// unless an older one has become several, or none. Such a consumer also receives each
    /// [`Deletion`](crate::Deletion), so look for that first.
    ///
    /// # Errors
    ///
    /// INVALID_ARGUMENT, if no variant and no function has a message of this type, or its bytes are not
    /// such a message.
    fn from_any(any: &prost_types::Any) -> Result<Vec<Self>, Rejection> {
        let type_name = any.type_url.rsplit('/').next().unwrap_or_default();
        let mut events = Vec::new();
        Self::decode(type_name, &any.value, |event| events.push(event))
            .map_err(|error| Rejection::new(Code::InvalidArgument, error))?;
        Ok(events)
    }
}

/// A type that a function in `#[older(..)]` may return. It becomes events of the enum `E`.
///
/// - a message that a variant holds, or the enum itself;
/// - an older message, if it has a function too;
/// - several of them, or none, as an [`Option`], a [`Vec`] or an array.
///
/// The compiler refuses any other type:
///
/// ```compile_fail
/// # use stead_sdk::prost_types::{Any, Duration, Timestamp};
/// #[derive(stead_sdk::Events)]
/// #[older(Duration => since_1970)]
/// enum Event {
///     Any(Any),
/// }
/// fn since_1970(Duration { seconds, nanos }: Duration) -> Timestamp {
///     Timestamp { seconds, nanos }
/// }
/// ```
///
/// And it refuses functions that lead in a circle:
///
/// ```compile_fail
/// # use stead_sdk::prost_types::{Any, Duration, Timestamp};
/// #[derive(stead_sdk::Events)]
/// #[older(Duration => since_1970, Timestamp => from_1970)]
/// enum Event {
///     Any(Any),
/// }
/// fn since_1970(Duration { seconds, nanos }: Duration) -> Timestamp {
///     Timestamp { seconds, nanos }
/// }
/// fn from_1970(Timestamp { seconds, nanos }: Timestamp) -> Duration {
///     Duration { seconds, nanos }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not an event of `{E}`",
    label = "this has to become an event of `{E}`",
    note = "return a message that a variant of `{E}` holds, or one that has a function in `#[older(..)]` too"
)]
pub trait IntoEvents<E>: Sized {
    /// How many functions it passes through. Nobody needs the number, but the compiler cannot compute it
    /// if they lead in a circle.
    #[doc(hidden)]
    const FUNCTIONS: usize = 0;

    /// The types of the events that it becomes; none if they are not known.
    #[doc(hidden)]
    fn successors() -> Vec<String> {
        Vec::new()
    }

    #[doc(hidden)]
    fn for_each(self, each: &mut impl FnMut(E));
}

impl<E, M: IntoEvents<E>> IntoEvents<E> for Option<M> {
    const FUNCTIONS: usize = M::FUNCTIONS;

    fn successors() -> Vec<String> {
        M::successors()
    }

    fn for_each(self, each: &mut impl FnMut(E)) {
        self.into_iter().for_each(|message| message.for_each(each));
    }
}

impl<E, M: IntoEvents<E>> IntoEvents<E> for Vec<M> {
    const FUNCTIONS: usize = M::FUNCTIONS;

    fn successors() -> Vec<String> {
        M::successors()
    }

    fn for_each(self, each: &mut impl FnMut(E)) {
        self.into_iter().for_each(|message| message.for_each(each));
    }
}

impl<E, M: IntoEvents<E>, const N: usize> IntoEvents<E> for [M; N] {
    const FUNCTIONS: usize = M::FUNCTIONS;

    fn successors() -> Vec<String> {
        M::successors()
    }

    fn for_each(self, each: &mut impl FnMut(E)) {
        self.into_iter().for_each(|message| message.for_each(each));
    }
}

/// [`IntoEvents::FUNCTIONS`] of the message that this function takes.
#[doc(hidden)]
pub const fn functions<E, M, N: IntoEvents<E>>(_: fn(M) -> N) -> usize {
    N::FUNCTIONS + 1
}

/// For entities without events.
pub enum NoEvents {}

impl Events for NoEvents {
    fn encode(&self) -> EncodedMessage {
        match *self {}
    }

    fn decode(type_name: &str, _data: &[u8], _each: impl FnMut(Self)) -> Result<(), String> {
        Err(unknown_event(type_name))
    }
}

impl IntoEvents<NoEvents> for NoEvents {
    fn for_each(self, _each: &mut impl FnMut(NoEvents)) {}
}

#[doc(hidden)]
pub fn unknown_event(type_name: &str) -> String {
    if type_name == "stead.Deleted" {
        return "the code does not know stead.Deleted, which says that the entity was deleted; \
                look for it first, with `any.to_msg::<stead_sdk::Deletion>()`"
            .into();
    }
    format!(
        "the code does not know the event type {type_name}; keep it, or declare it as an older event"
    )
}

#[cfg(test)]
mod tests;
