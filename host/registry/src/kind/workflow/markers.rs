//! What a workflow's code tells after a replay: its markers, and the steps whose requests have changed.

use bytes::Bytes;
use prost::Message as _;

use stead_common::trace::Trace;
use stead_common::{Code, clock};
use stead_proto::workflow::v1::Markers;
use stead_wasm::{Answer, Command, Failure, Instance};

/// Asks a workflow for its markers after a replay. Fails if its code asks for more than is stored,
/// which the events alone do not show.
pub fn replayed_markers(instance: &mut Instance) -> Result<Markers, Failure> {
    let now_ms = clock::unix_ms();
    let command = Command {
        method: "stead.Markers".into(),
        payload: Bytes::new(),
        metadata: Vec::new(),
        id: String::new(),
        now_ms,
        // Older Python modules seed their generator with the first command.
        seed: std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), now_ms),
        trace: Trace::default(),
        connections: None,
    };
    match instance
        .handle(&command)?
        .map(|outcome| outcome.answer)
        .map_err(stead_common::Status::from)
    {
        Ok(Answer::Reply(reply)) => Ok(Markers::decode(reply).unwrap_or_default()),
        Err(status) if status.code == Code::Internal => {
            Err(Failure::Refused { what: "events", reason: status.message })
        }
        // Modules of older SDKs do not know the method.
        Ok(Answer::None | Answer::Forward(_)) | Err(_) => Ok(Markers::default()),
    }
}
