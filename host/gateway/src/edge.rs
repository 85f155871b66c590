//! The options of a port, and the state that its requests share.

use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::activity::Activity;
use crate::backend::Backend;
use crate::body_budgets::BodyBudgets;
use crate::conversions::Conversions;
use crate::cors::Cors;
use crate::limits;
use crate::pages::AllowedHosts;
use crate::unread::UnreadAnswers;
use stead_common::clock::Instant;
use stead_common::config::{CorsConfig, TrustedProxies};
use stead_common::telemetry::Metrics;
use stead_tokens::TokenVerifier;

#[derive(Clone)]
pub struct ServerOptions {
    pub tls: Option<Arc<rustls::ServerConfig>>,
    pub cors: CorsConfig,
    pub hosts: AllowedHosts,
    pub proxies: TrustedProxies,
    /// None: credentials of callers are ignored.
    pub tokens: Option<Arc<TokenVerifier>>,
    pub metrics: Metrics,
    /// Whether requests belong into traces, if the node records some.
    pub traces: bool,
    pub connections_max: usize,
    /// Time from the first byte of a request (or the start of the connection) to the end of its headers.
    pub header_read_timeout: Duration,
    pub body_read_timeout: Duration,
    /// Budget for the bodies of all requests.
    pub request_bodies_bytes_max: usize,
    pub idle_timeout: Duration,
    /// How long a client may take none of the bytes that wait for it.
    pub stuck_timeout: Duration,
    /// How long requests may run after the shutdown began.
    pub shutdown_max: Duration,
    /// Changes when the node begins to stop, which is before the port's shutdown.
    pub draining: Option<tokio::sync::watch::Receiver<bool>>,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            tls: None,
            cors: CorsConfig::default(),
            hosts: AllowedHosts::default(),
            proxies: TrustedProxies::default(),
            tokens: None,
            metrics: Metrics::default(),
            traces: false,
            connections_max: limits::CONNECTIONS_MAX,
            header_read_timeout: limits::HEADER_READ_TIMEOUT,
            body_read_timeout: limits::BODY_READ_TIMEOUT,
            request_bodies_bytes_max: limits::REQUEST_BODIES_BYTES_MAX,
            idle_timeout: limits::IDLE_CONNECTION_TIMEOUT,
            stuck_timeout: limits::STUCK_CONNECTION_TIMEOUT,
            shutdown_max: limits::SHUTDOWN_MAX,
            draining: None,
        }
    }
}

impl ServerOptions {
    pub fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    pub fn is_draining(&self) -> bool {
        // Reading the value would take a lock.
        self.draining.as_ref().is_some_and(|draining| draining.has_changed().unwrap_or(true))
    }

    /// Until when the client must send the rest of a request, or take some bytes.
    pub fn client_due(&self, activity: &Activity) -> Option<Instant> {
        let owed = activity.owed_since().map(|since| since + self.header_read_timeout);
        let stuck = activity.stuck_since().map(|since| since + self.stuck_timeout);
        owed.into_iter().chain(stuck).min()
    }
}

/// The state that all requests of a port share.
pub struct Edge {
    pub backend: Arc<dyn Backend>,
    pub options: ServerOptions,
    pub cors: Option<Cors>,
    /// The port's number.
    pub port: Option<u16>,
    pub bodies: BodyBudgets,
    /// Bounds the streamed responses that are being compressed.
    pub compressors: Arc<Semaphore>,
    pub answers: Arc<UnreadAnswers>,
    pub conversions: Conversions,
    pub http: auto::Builder<TokioExecutor>,
    pub shutdown: CancellationToken,
}
