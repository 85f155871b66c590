//! The peer port, which serves the requests of other nodes.
//!
//! Strangers fail in the TLS handshake, so time and number of handshakes are bounded. For members
//! there are bounds on connections, requests and bytes.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::Map;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use prost::Message as _;
use stead_proto::peer::v1::peer_message::Kind;
use stead_proto::peer::v1::peer_server::{Peer, PeerServer};
use stead_proto::peer::v1::{HandedShards, PeerMessage};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::limits;
use crate::router::arriving::{Arrived, Arriving};
use crate::router::contact::STATUS_METHOD;
use crate::router::outgoing::{OutgoingMessages, OutgoingQueue};
use crate::router::requests::Requests;
use crate::router::{PeerAnswer, Peers, Router, feed_owners, messages, messenger, view_news};
use stead_cluster::HandedShard;
use stead_common::budget::Budget;
use stead_common::telemetry::PeerLabels;
use stead_common::{LogThrottle, NodeId, Revision, Status, clock};

/// Makes a revision live that is live at another node, or a newer one.
pub type Follow = Arc<dyn Fn(Revision) -> BoxFuture<'static, Result<(), Status>> + Send + Sync>;
/// Takes over shards from another node. Returns false if it cannot.
pub type TakeHandler = Arc<dyn Fn(Vec<HandedShard>) -> BoxFuture<'static, bool> + Send + Sync>;
/// Answers a method of the admin API.
pub type AdminHandler =
    Arc<dyn Fn(String, Bytes) -> BoxFuture<'static, Result<Bytes, Status>> + Send + Sync>;
/// Whether this node's store has that node.
pub type MemberCheck = Arc<dyn Fn(NodeId) -> BoxFuture<'static, bool> + Send + Sync>;

pub struct PeerService {
    pub router: Router,
    pub peers: Peers,
    pub follow: Follow,
    pub take: TakeHandler,
    pub admin: AdminHandler,
    pub is_member: MemberCheck,
}

/// The node at the other end of a connection. One on a copy of the store has the cluster key, too.
struct RemoteNode {
    id: NodeId,
    is_member: AtomicBool,
}

struct PeerEndpoint {
    service: PeerService,
    http: http2::Builder<TokioExecutor>,
    /// Bounds requests that are arriving or not answered yet.
    bodies: Arc<Budget>,
    /// Bounds answers that other nodes have not read yet.
    unread: Arc<Budget>,
    refusals: LogThrottle<IpAddr>,
    shutdown: CancellationToken,
}

/// Serves until `shutdown` is cancelled. Then requests have [`limits::PEER_DRAIN_MAX`] to end.
pub fn serve(
    listener: TcpListener,
    service: PeerService,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let metrics = service.peers.metrics().clone();
        let port = Arc::new(PeerEndpoint {
            service,
            http: protocol(),
            bodies: Arc::new(Budget::new(limits::PEER_BODIES_BYTES_MAX)),
            unread: Arc::new(Budget::new(limits::PEER_ANSWERS_BYTES_MAX)),
            refusals: LogThrottle::new(1, limits::PEER_REFUSAL_LOGGED_EVERY),
            shutdown: shutdown.clone(),
        });
        let handshakes = Arc::new(Semaphore::new(limits::PEER_HANDSHAKES_MAX));
        let connections = TaskTracker::new();
        while let Some(accepted) = shutdown.run_until_cancelled(listener.accept()).await {
            match accepted {
                Ok((stream, address)) => match handshakes.clone().try_acquire_owned() {
                    Ok(permit) if connections.len() < limits::PEER_CONNECTIONS_MAX => {
                        connections.spawn(connection(port.clone(), stream, address, permit));
                    }
                    Ok(_) | Err(_) => {
                        metrics.peer_handshakes_refused.inc();
                    }
                },
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a peer's connection; trying again");
                    tokio::time::sleep(limits::ACCEPT_BACKOFF).await;
                }
            }
        }
        drop(listener);
        connections.close();
        connections.wait().await;
    })
}

fn protocol() -> http2::Builder<TokioExecutor> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder
        .timer(TokioTimer::new())
        .initial_stream_window_size(limits::PEER_WINDOW_BYTES)
        .initial_connection_window_size(limits::PEER_WINDOW_BYTES)
        .max_concurrent_streams(1)
        .max_header_list_size(limits::PEER_HEADER_BYTES_MAX)
        .max_frame_size(limits::PEER_FRAME_BYTES)
        .max_send_buf_size(limits::PEER_SEND_BUFFER_BYTES)
        .auto_date_header(false)
        .keep_alive_interval(limits::PEER_PING_INTERVAL)
        .keep_alive_timeout(limits::PEER_PING_TIMEOUT);
    builder
}

async fn connection(
    port: Arc<PeerEndpoint>,
    stream: TcpStream,
    address: SocketAddr,
    handshake: OwnedSemaphorePermit,
) {
    let Some(stream) = secured(&port, stream, address.ip()).await else { return };
    drop(handshake);
    let metrics = port.service.peers.metrics();
    let open = metrics.peer_connections.get_or_create_owned(&PeerLabels { direction: "in" });
    open.inc();
    speak(&port, stream).await;
    open.dec();
}

async fn secured(
    port: &PeerEndpoint,
    stream: TcpStream,
    address: IpAddr,
) -> Option<TlsStream<TcpStream>> {
    // An error would only cost speed.
    let _ = stream.set_nodelay(true);
    let acceptor = TlsAcceptor::from(port.service.peers.identity().server.clone());
    let accept = tokio::time::timeout(limits::PEER_HANDSHAKE_MAX, acceptor.accept(stream));
    let reason = match port.shutdown.run_until_cancelled(accept).await? {
        Ok(Ok(stream)) => return Some(stream),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it took too long".to_owned(),
    };
    port.service.peers.metrics().peer_handshakes_refused.inc();
    if port.refusals.admit(&address, clock::now()).is_some() {
        tracing::warn!(
            %address, reason,
            "refused a connection to the peer port; if a node is there, most likely its cluster key \
             (STEAD_CLUSTER_KEY) or its certificate is of another cluster, or it gave up while this node was starting"
        );
    }
    None
}

async fn speak(port: &Arc<PeerEndpoint>, stream: TlsStream<TcpStream>) {
    let service = PeerServer::new(Greeter(port.clone()))
        .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX);
    let service = TowerToHyperService::new(service);
    let mut http = std::pin::pin!(port.http.serve_connection(TokioIo::new(stream), service));
    let ended = tokio::select! {
        ended = http.as_mut() => ended,
        () = port.shutdown.cancelled() => {
            http.as_mut().graceful_shutdown();
            match tokio::time::timeout(limits::PEER_DRAIN_MAX, http).await {
                Ok(ended) => ended,
                Err(_) => return,
            }
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%error, "a peer's connection failed");
    }
}

/// Exchanges hellos with a node that has connected, and serves its requests from then on.
struct Greeter(Arc<PeerEndpoint>);

type PeerRequests = tonic::Request<tonic::Streaming<PeerMessage>>;
type PeerAnswers = Map<OutgoingMessages, fn(PeerMessage) -> Result<PeerMessage, tonic::Status>>;
type Greeting<'a> = BoxFuture<'a, Result<tonic::Response<PeerAnswers>, tonic::Status>>;

impl Peer for Greeter {
    type OpenConnectionStream = PeerAnswers;

    fn open_connection<'a: 'b, 'b>(&'a self, requests: PeerRequests) -> Greeting<'b>
    where
        Self: 'b,
    {
        greet(self.0.clone(), requests)
    }
}

fn greet(port: Arc<PeerEndpoint>, requests: PeerRequests) -> Greeting<'static> {
    Box::pin(async move {
        let mut requests = requests.into_inner();
        let first = requests.message().await?;
        let Some(Kind::Hello(hello)) = first.and_then(|message| message.kind) else {
            return Err(tonic::Status::failed_precondition("a node did not say hello"));
        };
        messages::check_protocol(&hello).map_err(tonic::Status::failed_precondition)?;
        let Some(id) = messages::node_id(&hello.node) else {
            return Err(tonic::Status::failed_precondition("a node did not say who it is"));
        };
        let sender = Arc::new(RemoteNode { id, is_member: AtomicBool::new(false) });
        let answers = OutgoingQueue::default();
        answers.send_first(0, Kind::Hello(messages::hello(port.service.peers.me())));
        let stream = answers.messages().map(Ok as fn(_) -> _);
        let arriving = Arriving::new(port.bodies.clone(), 0, limits::PEER_REQUEST_BYTES_MAX);
        let (shutdown, unread) = (port.shutdown.clone(), port.unread.clone());
        let run = move |request| answer(port.clone(), sender.clone(), request);
        stead_common::spawn(
            Requests::new(answers, unread).serve(requests, arriving, shutdown, run),
        );
        Ok(tonic::Response::new(stream))
    })
}

async fn answer(
    port: Arc<PeerEndpoint>,
    sender: Arc<RemoteNode>,
    mut request: Arrived,
) -> PeerAnswer {
    if !sender.is_member.load(Ordering::Relaxed)
        && !matches!(&request.message.kind, Some(Kind::Admin(method)) if method == STATUS_METHOD)
    {
        if !(port.service.is_member)(sender.id).await {
            return PeerAnswer::Refused(Status::unavailable(
                "the other node's store does not have this node, so the request was not run; is one of the \
                 two stores a copy?",
            ));
        }
        sender.is_member.store(true, Ordering::Relaxed);
    }
    let payload = std::mem::take(&mut request.message.payload);
    let PeerService { router, follow, take, admin, .. } = &port.service;
    let answered = match request.message.kind.take() {
        Some(Kind::Call(call)) => return router.receive(call, payload, follow).await,
        Some(Kind::Listen(())) => return Box::pin(router.receive_listen(payload)).await,
        Some(Kind::Admin(method)) => admin(method, payload).await,
        Some(Kind::TakeShards(())) => match HandedShards::decode(payload) {
            Ok(handed) => {
                match take(handed.shards.into_iter().map(messenger::from_message).collect()).await {
                    true => Ok(Bytes::new()),
                    false => Err(Status::unavailable("the node cannot take shards over")),
                }
            }
            Err(error) => Err(Status::invalid_argument(format!("malformed: {error}"))),
        },
        Some(Kind::Exchange(())) => router.replicated.answer(payload).await,
        Some(Kind::Atomic(())) => Box::pin(router.receive_atomic(sender.id, payload, follow)).await,
        Some(Kind::ViewSteps(())) => {
            view_news::receive(router.entities.journal().view_watchers(), payload)
        }
        Some(Kind::Progress(())) => feed_owners::answer(router.entities.journal(), payload),
        _ => Err(Status::unimplemented("nodes of this version do not know this request")),
    };
    answered.map_or_else(PeerAnswer::Refused, PeerAnswer::Reply)
}
