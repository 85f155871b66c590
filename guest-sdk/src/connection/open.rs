//! The facts that the host gives an entity about one connection.

use prost::Message;

use crate::rejection::{Code, Rejection};

/// An entry of [`Connections::list`](crate::Connections::list).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenConnection {
    /// Unique for ever. It is no secret.
    pub id: String,
    pub(super) method: String,
    pub(super) attachment: Vec<u8>,
}

impl OpenConnection {
    /// The empty message until something is attached.
    ///
    /// # Errors
    ///
    /// INTERNAL if its bytes are no `A`. A connection outlasts a deploy, so keep that type compatible.
    pub fn attachment<A: Message + Default>(&self) -> Result<A, Rejection> {
        A::decode(&*self.attachment).map_err(|error| {
            let text =
                format!("the attachment of the connection {} cannot be read: {error}", self.id);
            Rejection::new(Code::Internal, text)
        })
    }
}
