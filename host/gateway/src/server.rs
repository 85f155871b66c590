//! A port: accepts connections, limits their number, and closes them when they are idle or too slow.

use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::io;
use std::num::NonZero;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use http::header::{CONNECTION, UPGRADE};
use http::{HeaderValue, Request, Version};
use hyper::body::{Body as _, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::activity::{Activity, WatchedIo};
use crate::backend::Backend;
use crate::body_budgets::BodyBudgets;
use crate::connections::{ConnectionNumber, Connections};
use crate::conversions::Conversions;
use crate::cors::Cors;
use crate::edge::{Edge, ServerOptions};
use crate::incoming::UnreadBody;
use crate::limits;
use crate::remote::RemoteEnd;
use crate::self_wake::SelfWakes;
use crate::socket::SocketSlot;
use crate::unread::UnreadAnswers;
use crate::{dispatch, tls};
use stead_common::LogThrottle;
use stead_common::clock;
use stead_common::telemetry::Metrics;

/// Serves until `shutdown` is cancelled. Then requests have `options.shutdown_max` to end; the function returns
/// when all connections are closed.
pub async fn serve(
    listener: TcpListener,
    backend: Arc<dyn Backend>,
    options: ServerOptions,
    shutdown: CancellationToken,
) {
    let processors = std::thread::available_parallelism().map_or(1, NonZero::get);
    let edge = Arc::new(Edge {
        backend,
        cors: Cors::new(&options.cors),
        port: listener.local_addr().ok().map(|address| address.port()),
        bodies: BodyBudgets::new(
            options.request_bodies_bytes_max,
            limits::ADDRESS_BODIES_BYTES_MAX,
        ),
        compressors: Arc::new(Semaphore::new(limits::COMPRESSED_STREAMS_MAX)),
        answers: Arc::new(UnreadAnswers::new(limits::ANSWERS_BYTES_MAX)),
        conversions: Conversions::new(processors, limits::WAITING_REPLIES_BYTES_MAX),
        http: protocols(),
        shutdown: shutdown.clone(),
        options,
    });
    let connections = Arc::new(Connections::default());
    let warnings = LogThrottle::new(1, limits::ACCEPT_WARNED_EVERY);
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = shutdown.cancelled() => break,
        };
        match accepted {
            Ok((stream, from)) => {
                let remote = RemoteEnd::new(from.ip(), &edge.options.proxies);
                let network = remote.network();
                if !connections.has_room(network, edge.options.connections_max) {
                    // Either this connection or a busy one is closed.
                    edge.options.metrics.connections_refused.inc();
                    if !connections.displace_for(network, edge.options.connections_max) {
                        continue;
                    }
                }
                let activity = Arc::new(Activity::new(clock::now()));
                let edge = edge.clone();
                connections.spawn(network, activity.clone(), |number| {
                    connection(edge, stream, activity, number, remote)
                });
            }
            Err(error) if is_of_one_connection(&error) => {}
            Err(error) => {
                // The process may have too few file descriptors.
                connections.make_room(None);
                if let Some(left_out) = warnings.admit(&(), clock::now()) {
                    tracing::warn!(%error, left_out, "cannot accept connections; trying again");
                }
                tokio::time::sleep(limits::ACCEPT_BACKOFF).await;
            }
        }
    }
    drop(listener);
    connections.closed().await;
}

/// The connection broke before it was accepted. The next one can be accepted at once.
fn is_of_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

fn protocols() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    // `watch` has the time-outs, because hyper's would also close idle connections. The limit of 100 headers is
    // hyper's default; setting it would move the headers to the heap.
    builder.http1().header_read_timeout(None).max_buf_size(limits::HEADER_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limits::STREAMS_PER_CONNECTION_MAX)
        .initial_stream_window_size(limits::H2_STREAM_WINDOW_BYTES)
        .initial_connection_window_size(limits::H2_CONNECTION_WINDOW_BYTES)
        .max_header_list_size(limits::HEADER_BYTES_MAX as u32)
        .max_pending_accept_reset_streams(limits::PENDING_RESETS_MAX)
        .keep_alive_interval(limits::H2_PING_INTERVAL)
        .keep_alive_timeout(limits::H2_PING_TIMEOUT);
    builder
}

/// Counts a connection for as long as it is open.
struct OpenConnection<'a>(&'a Metrics);

impl Drop for OpenConnection<'_> {
    fn drop(&mut self) {
        self.0.connections.dec();
    }
}

async fn connection(
    edge: Arc<Edge>,
    stream: TcpStream,
    activity: Arc<Activity>,
    number: ConnectionNumber,
    remote: RemoteEnd,
) {
    edge.options.metrics.connections.inc();
    let _open = OpenConnection(&edge.options.metrics);
    // A failure only costs speed.
    let _ = stream.set_nodelay(true);
    match &edge.options.tls {
        None => watch(&edge, stream, activity, number, remote).await,
        // The state of TLS would make the task of every connection several times as large.
        Some(tls) => Box::pin(with_tls(&edge, tls, stream, activity, number, remote)).await,
    }
}

async fn with_tls(
    edge: &Arc<Edge>,
    tls: &Arc<rustls::ServerConfig>,
    mut stream: TcpStream,
    activity: Arc<Activity>,
    number: ConnectionNumber,
    remote: RemoteEnd,
) {
    let accepted = async {
        if tls::is_plain_http(&stream).await {
            return tls::refuse_plain_http(&mut stream).await.map(|()| None);
        }
        TlsAcceptor::from(tls.clone()).accept(stream).await.map(Some)
    };
    let accepted = tokio::select! {
        accepted = tokio::time::timeout(edge.options.header_read_timeout, accepted) => accepted,
        () = edge.shutdown.cancelled() => return,
    };
    match accepted {
        Ok(Ok(Some(stream))) => watch(edge, stream, activity, number, remote).await,
        Ok(Ok(None)) => {}
        Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
        Err(_) => tracing::debug!("TLS handshake took too long"),
    }
}

/// Serves one connection. Its only timer is set again only when it has run out, or when something is due sooner.
async fn watch<S>(
    edge: &Arc<Edge>,
    stream: S,
    activity: Arc<Activity>,
    number: ConnectionNumber,
    remote: RemoteEnd,
) where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let options = &edge.options;
    let io = TokioIo::new(WatchedIo::new(stream, activity.clone()));
    let sockets = SocketSlot::default();
    let service = service_fn({
        let activity = activity.clone();
        // One `Arc` for each connection, so that requests do not contend for the port's reference count.
        let shared = Arc::new((edge.clone(), Arc::new(UnreadBody::default()), remote));
        let sockets = sockets.clone();
        move |mut request: Request<Incoming>| {
            if request.headers().contains_key(UPGRADE) {
                request.extensions_mut().insert(sockets.clone());
            }
            let busy = activity.begin(request.body().size_hint().exact());
            let is_http1 = request.version() < Version::HTTP_2;
            let shared = shared.clone();
            // Hyper moves the future several times, and keeps room for one in each idle connection.
            Box::pin(async move {
                let (edge, unread, remote) = &*shared;
                let mut response =
                    dispatch::handle(edge, number, remote, unread.begin(request)).await;
                unread.settle(&mut response, edge.options.body_read_timeout).await;
                if is_http1 && edge.options.is_draining() {
                    // HTTP/1 has no GOAWAY: closing an idle connection loses a request that is on its way.
                    let close = HeaderValue::from_static("close");
                    response.headers_mut().entry(CONNECTION).or_insert(close);
                }
                Ok::<_, Infallible>(response.map(|body| body.keeping(busy)))
            })
        }
    });
    let mut http = pin!(edge.http.serve_connection_with_upgrades(io, service));
    // Polling a token locks it, so each connection has its own.
    let mut stop = pin!(edge.shutdown.child_token().cancelled_owned());
    let mut due = clock::now() + options.header_read_timeout;
    let mut timer = pin!(tokio::time::sleep_until(due));
    let (mut is_closing, mut has_yielded) = (false, false);
    let self_wakes = SelfWakes::new().await;

    poll_fn(|cx| {
        // Tokio would run this task right after each stream that has a message. If the other tasks run first, many
        // messages share one write.
        let is_multiplexing = activity.is_multiplexing();
        has_yielded = !has_yielded && is_multiplexing;
        if has_yielded {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        loop {
            let polled = match is_multiplexing {
                true => http.as_mut().poll(cx),
                false => self_wakes.poll(http.as_mut()),
            };
            if let Poll::Ready(result) = polled {
                if let Err(error) = result {
                    tracing::debug!(error, "connection failed");
                }
                return Poll::Ready(());
            }
            if !is_closing && stop.as_mut().poll(cx).is_ready() {
                is_closing = true;
                due = clock::now() + options.shutdown_max;
                timer.as_mut().reset(due);
                http.as_mut().graceful_shutdown();
                continue;
            }
            let client_due = options.client_due(&activity);
            if let Some(client_due) = client_due.filter(|client_due| *client_due < due) {
                due = client_due;
                timer.as_mut().reset(due);
            }
            if timer.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }
            let now = clock::now();
            if is_closing || client_due.is_some_and(|client_due| client_due <= now) {
                return Poll::Ready(());
            }
            due = activity.idle_since().unwrap_or(now) + options.idle_timeout;
            if due <= now {
                // HTTP/2 clients get a GOAWAY, so that no request is lost.
                is_closing = true;
                due = now + options.header_read_timeout;
                http.as_mut().graceful_shutdown();
            }
            timer.as_mut().reset(due);
        }
    })
    .await;
    if let Some(socket) = sockets.take() {
        // The call hears of the shutdown, and ends the socket.
        let late = async {
            edge.shutdown.cancelled().await;
            tokio::time::sleep(options.shutdown_max).await;
        };
        let mut socket = AbortOnDropHandle::new(socket);
        tokio::select! {
            _ = &mut socket => {}
            () = late => {}
        }
    }
}
