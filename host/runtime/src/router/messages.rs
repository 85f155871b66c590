//! Values of this program as messages between nodes (`proto/stead/peer/v1/peer.proto`), and back.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use stead_proto::peer::v1::peer_message::Kind;
use stead_proto::peer::v1::refusal::Detail;
use stead_proto::peer::v1::{self as peer, Hello, Metadata, PeerMessage, Refusal, ShardOwner};

use crate::request::{AnswerId, Consistency, LiveRead};
use crate::router::answer::PeerAnswer;
use stead_cluster::routes::Route;
use stead_common::budget::{self, Budget};
use stead_common::{Code, Epoch, FailureOrigin, Message, NodeId, Status};
use stead_wasm::AnswerMetadata;

/// Stepped when nodes of two versions could misunderstand each other.
pub const PROTOCOL: u32 = 1;

pub fn hello(me: NodeId) -> Hello {
    Hello {
        protocol: PROTOCOL,
        node: Bytes::copy_from_slice(&me.0),
        version: env!("CARGO_PKG_VERSION").into(),
    }
}

/// Returns what is wrong if this node cannot talk to the one that said hello.
pub fn check_protocol(hello: &Hello) -> Result<(), String> {
    match hello.protocol {
        PROTOCOL => Ok(()),
        other => Err(format!(
            "nodes of this cluster speak different protocols ({other} and {PROTOCOL}); finish the \
             upgrade"
        )),
    }
}

pub fn node_id(bytes: &[u8]) -> Option<NodeId> {
    bytes.try_into().ok().map(NodeId)
}

pub fn metadata(entries: &[(String, String)]) -> Vec<Metadata> {
    let entries = entries.iter();
    entries.map(|(name, value)| Metadata { name: name.clone(), value: value.clone() }).collect()
}

pub fn entries(metadata: Vec<Metadata>) -> Vec<(String, String)> {
    metadata.into_iter().map(|entry| (entry.name, entry.value)).collect()
}

pub fn consistency(consistency: Consistency) -> i32 {
    let consistency = match consistency {
        Consistency::Leased | Consistency::Stored | Consistency::Majority | Consistency::All => {
            peer::Consistency::Leased
        }
        Consistency::Fenced => peer::Consistency::Fenced,
        Consistency::Stale => peer::Consistency::Stale,
    };
    consistency.into()
}

/// Whether the request may wait for long: it is the call of a live method, or that of a listener.
pub fn is_live(request: &Kind) -> bool {
    matches!(request, Kind::Call(call) if call.live.is_some())
        || matches!(request, Kind::Listen(()))
}

pub fn live_read(LiveRead { seen }: LiveRead) -> peer::LiveRead {
    peer::LiveRead { seen: seen.map(|AnswerId(id)| id) }
}

pub fn live_read_of(read: peer::LiveRead) -> LiveRead {
    LiveRead { seen: read.seen.map(AnswerId) }
}

/// An unknown number counts as the strictest value.
pub fn consistency_of(number: i32) -> Consistency {
    match peer::Consistency::try_from(number) {
        Ok(peer::Consistency::Leased) => Consistency::Leased,
        Ok(peer::Consistency::Stale) => Consistency::Stale,
        Ok(peer::Consistency::Fenced) | Err(_) => Consistency::Fenced,
    }
}

/// The payload counts as `unread` until it was sent. Without room for it, a refusal takes its
/// place.
pub fn from_answer(request: u64, answer: PeerAnswer, unread: &Arc<Budget>) -> PeerMessage {
    let (answer, added) = match answer {
        PeerAnswer::WithMetadata(added, answer) => (*answer, Some(added)),
        answer => (answer, None),
    };
    let answer_metadata = added.map(|added| peer::AnswerMetadata {
        headers: metadata(&added.headers),
        trailers: metadata(&added.trailers),
    });
    let (kind, payload) = match answer {
        PeerAnswer::WithMetadata(..) => {
            (Kind::Refused(()), refusal(&Status::internal("an answer has metadata twice")))
        }
        PeerAnswer::Reply(reply) => (Kind::Reply(()), reply),
        PeerAnswer::Refused(status) => (Kind::Refused(()), refusal(&status)),
        PeerAnswer::NotOwner(route) => {
            let node = route.owner.map(|owner| Bytes::copy_from_slice(&owner.0));
            (Kind::NotOwner(ShardOwner { node, epoch: route.epoch.0 }), Bytes::new())
        }
    };
    let (kind, payload) = match budget::cover(unread, payload) {
        Ok(payload) => (kind, payload),
        Err(status) => (Kind::Refused(()), refusal(&status)),
    };
    PeerMessage { request, kind: Some(kind), payload, payload_bytes: 0, answer_metadata }
}

pub fn to_answer(mut message: PeerMessage) -> PeerAnswer {
    if let Some(added) = message.answer_metadata.take() {
        let added =
            AnswerMetadata { headers: entries(added.headers), trailers: entries(added.trailers) };
        return PeerAnswer::WithMetadata(Box::new(added), Box::new(to_answer(message)));
    }
    match message.kind {
        Some(Kind::Reply(())) => PeerAnswer::Reply(message.payload),
        Some(Kind::Refused(())) => PeerAnswer::Refused(status(message.payload)),
        Some(Kind::NotOwner(ShardOwner { node, epoch })) => {
            let owner = node.as_deref().and_then(node_id);
            PeerAnswer::NotOwner(Route { owner, epoch: Epoch(epoch) })
        }
        _ => PeerAnswer::Refused(Status::internal(
            "a node gave an answer that nodes of this version do not know",
        )),
    }
}

fn refusal(status: &Status) -> Bytes {
    let detail = |message: &Message| Detail {
        type_name: message.type_name.as_ref().into(),
        data: message.data.clone(),
    };
    let refusal = Refusal {
        code: status.code.number(),
        message: status.message.clone(),
        details: status.details.iter().map(detail).collect(),
        http: status.http.map(u32::from),
        is_rejection: status.is_rejection(),
        is_passed_on: status.is_passed_on(),
        follows_change: status.follows_change,
        is_wait: status.is_wait(),
    };
    refusal.encode_to_vec().into()
}

fn status(refusal: Bytes) -> Status {
    let refusal = match Refusal::decode(refusal) {
        Ok(refusal) => refusal,
        Err(error) => return Status::internal(format!("a node's answer is malformed: {error}")),
    };
    let origin = origin(&refusal);
    let details = refusal.details.into_iter();
    Status {
        code: Code::from_u32(refusal.code).unwrap_or(Code::Unknown),
        message: refusal.message,
        details: details.map(|detail| Message::new(detail.type_name, detail.data)).collect(),
        origin,
        follows_change: refusal.follows_change,
        http: refusal.http.and_then(|http| u16::try_from(http).ok()),
    }
}

/// A node sets at most one of these fields.
fn origin(refusal: &Refusal) -> FailureOrigin {
    if refusal.is_rejection {
        FailureOrigin::Rejection
    } else if refusal.is_passed_on {
        FailureOrigin::PassedOn
    } else if refusal.is_wait {
        FailureOrigin::Wait
    } else {
        FailureOrigin::Host
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits;

    fn unread(bytes_max: usize) -> Arc<Budget> {
        Arc::new(Budget::new(bytes_max))
    }

    #[test]
    fn other_nodes_learn_every_origin_but_a_crash() {
        use FailureOrigin::{Crash, Host, PassedOn, Rejection, Wait};
        for (sent, fields, received) in [
            (Host, [false, false, false], Host),
            (Rejection, [true, false, false], Rejection),
            (PassedOn, [false, true, false], PassedOn),
            (Wait, [false, false, true], Wait),
            (Crash, [false, false, false], Host),
        ] {
            for follows_change in [false, true] {
                let failure = Status { follows_change, ..Status::internal("no").with_origin(sent) };
                let bytes = refusal(&failure);
                let wire = Refusal::decode(bytes.clone()).unwrap();
                assert_eq!([wire.is_rejection, wire.is_passed_on, wire.is_wait], fields);
                assert_eq!(status(bytes), failure.with_origin(received));
            }
        }
    }

    #[test]
    fn an_answer_comes_back_whole() {
        let mut refused = Status::failed_precondition("closed").with_http(422);
        refused.details.push(Message::new("t.Why", "x"));
        let message = from_answer(1, PeerAnswer::Refused(refused.clone()), &unread(0));
        assert!(matches!(to_answer(message), PeerAnswer::Refused(status) if status == refused));
        let pair = |name: &str| vec![(name.to_owned(), "1".to_owned())];
        let added = AnswerMetadata { headers: pair("x-a"), trailers: pair("x-b") };
        let refused = Box::new(PeerAnswer::Refused(refused));
        let answer = PeerAnswer::WithMetadata(Box::new(added.clone()), refused);
        match to_answer(from_answer(1, answer, &unread(0))) {
            PeerAnswer::WithMetadata(found, answer) => {
                assert_eq!(*found, added);
                assert!(matches!(*answer, PeerAnswer::Refused(_)));
            }
            other => panic!("{other:?}"),
        }
        for owner in [Some(NodeId([3; 16])), None] {
            let owned = Route { owner, epoch: Epoch(4) };
            let message = from_answer(1, PeerAnswer::NotOwner(owned), &unread(0));
            assert!(matches!(to_answer(message), PeerAnswer::NotOwner(route) if route == owned));
        }
    }

    #[test]
    fn an_unknown_or_malformed_answer_is_an_internal_error() {
        let garbage = Bytes::from_static(b"\xff");
        for kind in [None, Some(Kind::Cancel(())), Some(Kind::Refused(()))] {
            let message = PeerMessage { kind, payload: garbage.clone(), ..PeerMessage::default() };
            let answer = to_answer(message);
            assert!(matches!(answer, PeerAnswer::Refused(status) if status.code == Code::Internal));
        }
    }

    #[test]
    fn every_consistency_comes_back_and_an_unknown_one_is_the_strictest() {
        for value in [Consistency::Leased, Consistency::Fenced, Consistency::Stale] {
            assert_eq!(consistency_of(consistency(value)), value);
        }
        assert_eq!(consistency_of(99), Consistency::Fenced);
    }

    #[test]
    fn an_answer_counts_until_it_was_sent_and_one_without_room_says_that_its_command_was_run() {
        let unread = unread(limits::SMALL_ANSWER_BYTES);
        let send = || {
            let reply = Bytes::from(vec![7; limits::SMALL_ANSWER_BYTES]);
            from_answer(1, PeerAnswer::Reply(reply), &unread)
        };
        let first = send();
        assert_eq!(first.kind, Some(Kind::Reply(())));
        let PeerAnswer::Refused(refused) = to_answer(send()) else { panic!("there was room") };
        assert_eq!((refused.code, refused.http_status()), (Code::Unknown, 503));
        assert!(refused.message.contains("the command was run"), "{refused}");
        drop(first);
        assert_eq!(send().kind, Some(Kind::Reply(())));
    }
}
