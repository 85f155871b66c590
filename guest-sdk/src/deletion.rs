//! The messages of `stead/deleted.proto`.

use prost::Name;

/// `stead.Deleted`: an entity no longer exists. A consumer's method with this request gets it after
/// the entity's last event, with the entity's id in the metadata `ce-subject`.
///
/// ```proto
/// import "stead/deleted.proto";
///
/// rpc Forget(stead.Deleted) returns (google.protobuf.Empty) {
///   option (stead.consume) = {journal: "customer", group: "mailing"};
/// }
/// ```
///
/// A method that takes a `google.protobuf.Any` gets it too, and finds it with
/// `any.to_msg::<Deletion>()`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message)]
pub struct Deletion {
    /// A [`DeletionReason`], which the method `reason` returns.
    #[prost(enumeration = "DeletionReason", tag = "1")]
    pub reason: i32,
}

/// Why an entity no longer exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum DeletionReason {
    /// Its own code or an operator deleted it.
    Deleted = 0,
    /// Nobody wrote to it for as long as its type or a command had said.
    Expired = 1,
    /// Its data must go from every place, also from the consumer's copies.
    Erased = 2,
}

impl From<DeletionReason> for Deletion {
    fn from(reason: DeletionReason) -> Self {
        Self { reason: reason.into() }
    }
}

impl Name for Deletion {
    const NAME: &'static str = "Deleted";
    const PACKAGE: &'static str = "stead";
}
