//! The caller and the request that have started a workflow.
//!
//! A START method has no handler that could check a second caller, so the host does. It appends the starter to the event
//! `Started` of each run, as a field that SDKs skip. So the starter outlasts new runs, trims and copies of the store, and
//! is erased with the workflow.

use bytes::Bytes;
use prost::Message as _;

use crate::Method;
use crate::kind::workflow::events::{name, read};
use stead_common::{Digest, Message, Repeater};

/// The sender of a call of a START method, as hashes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Starter {
    /// Empty without a token.
    #[prost(bytes = "vec", tag = "1")]
    user: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    request: Vec<u8>,
    /// The stored work that may repeat the call, perhaps with another request. Empty if there is none.
    #[prost(bytes = "vec", tag = "3")]
    work: Vec<u8>,
}

/// The fields of `stead.workflow.v1.Started` that tell the starter.
#[derive(Clone, PartialEq, prost::Message)]
struct StartedBy {
    #[prost(bytes = "bytes", tag = "1")]
    input: Bytes,
    #[prost(message, optional, tag = "100")]
    starter: Option<Starter>,
}

impl Starter {
    pub fn new(
        method: &Method,
        payload: &[u8],
        user: Option<&str>,
        repeater: Option<Repeater>,
    ) -> Self {
        let canonical = method.request.canonical(payload);
        // All lines of a bulk run have the same repeater.
        let work = repeater.filter(|repeater| !matches!(repeater, Repeater::Bulk { .. }));
        Self {
            user: user.map(|user| hash(user.as_bytes())).unwrap_or_default(),
            request: hash(canonical.as_deref().unwrap_or(payload)),
            work: work.map(|repeater| repeater.work().encode()).unwrap_or_default(),
        }
    }

    /// Reads the event `Started` of a run. Earlier releases stored no starter, but the input of a first run is its request.
    pub(super) fn of_run(started: &Message, run: u32) -> Option<Self> {
        let StartedBy { input, starter } = read(started, "Started")?;
        if starter.is_none() && run == 0 {
            return Some(Self { request: hash(&input), ..Self::default() });
        }
        Some(starter.unwrap_or_default())
    }

    pub(super) fn add_to(&self, events: &mut [Message]) {
        for event in events {
            if name(event) == "Started" {
                let field = StartedBy { input: Bytes::new(), starter: Some(self.clone()) };
                event.data = [&event.data[..], &field.encode_to_vec()].concat().into();
            }
        }
    }

    pub(super) fn work(&self) -> Option<Repeater> {
        Repeater::decode(&self.work)
    }

    /// False for a later run that an earlier release has begun. No caller and no request matches such a starter.
    pub fn is_known(&self) -> bool {
        !self.request.is_empty()
    }

    pub fn has_token(&self) -> bool {
        !self.user.is_empty()
    }

    /// Whether a later call is known to come from the same user, or from the same stored work.
    pub fn is_same_caller(&self, later: &Self) -> bool {
        self.user == later.user
            && (self.has_token() || !self.work.is_empty() && self.work == later.work)
    }

    /// `payload` is that of the later call. The input that an earlier release has stored is compared by its bytes.
    pub fn is_same_request(&self, later: &Self, payload: &[u8]) -> bool {
        self.request == later.request || self.request == hash(payload)
    }
}

/// Half a digest is enough, and every write of a workflow stores it again in the workflow's row.
fn hash(bytes: &[u8]) -> Vec<u8> {
    Digest::of(bytes).0[..16].to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_proto::workflow::v1::Started;

    #[test]
    fn without_a_stored_starter_only_a_first_run_tells_the_request() {
        let started = Started { input: "order".into(), ..Started::default() };
        let mut events = [Message::new("stead.workflow.v1.Started", started.encode_to_vec())];
        assert!(!Starter::of_run(&events[0], 1).unwrap().is_known());
        let starter = Starter::of_run(&events[0], 0).unwrap();
        assert!(starter.is_same_request(&Starter::default(), b"order"));
        assert!(!starter.is_same_request(&Starter::default(), b"other"));
        assert!(!starter.is_same_caller(&Starter::default()));

        starter.add_to(&mut events);
        assert_eq!(Starter::of_run(&events[0], 1), Some(starter));
        assert_eq!(read::<Started>(&events[0], "Started"), Some(started));
    }
}
