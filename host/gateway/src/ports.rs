//! Puts the gateway in front of a node: the backend and the options of each port.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::net::TcpListener;

use crate::admin::{AdminBackend, OperatorCalls};
use crate::edge::ServerOptions;
use crate::limits;
use crate::pages::AllowedHosts;
use crate::server;
use crate::services::Services;
use crate::tls;
use stead_common::config::Config;
use stead_node::{Gateway, NodeParts, ServingPort, ServingPorts};
use stead_outgoing::Outgoing;
use stead_tokens::TokenVerifier;

struct OpenedGateway {
    tls: Option<Arc<rustls::ServerConfig>>,
    admin_tls: Option<Arc<rustls::ServerConfig>>,
    tokens: Option<Arc<TokenVerifier>>,
}

pub fn open(config: &Config) -> BoxFuture<'_, anyhow::Result<Box<dyn Gateway>>> {
    Box::pin(async move {
        let tls = config.tls.as_ref().map(tls::load).transpose()?;
        let admin_tls = config.admin_tls.as_ref().map(tls::load).transpose()?;
        let tokens = match &config.jwt {
            Some(jwt) => {
                let tokens = TokenVerifier::open(jwt, &Outgoing::new(config)?).await?;
                Some(Arc::new(tokens.ignoring_foreign(config.tokens_are_optional)))
            }
            None => None,
        };
        Ok(Box::new(OpenedGateway { tls, admin_tls, tokens }) as _)
    })
}

impl Gateway for OpenedGateway {
    fn serve(
        self: Box<Self>,
        config: &Config,
        node: NodeParts,
        services_listener: TcpListener,
        admin_listener: TcpListener,
    ) -> anyhow::Result<ServingPorts> {
        let Self { tls, admin_tls, tokens } = *self;
        let NodeParts { admin, router, views, live_queries, connections_max } = node;
        let services = Services::new(&admin, router, views, live_queries)
            .with_optional_tokens(config.tokens_are_optional);
        let services =
            Arc::new(services.checking_tokens(tokens.is_some()).describing_itself(config.openapi));
        let calls = OperatorCalls { services: services.clone(), tokens: tokens.clone() };
        let metrics = admin.metrics.clone();
        let draining = Some(admin.readiness.draining());
        let admin = Arc::new(AdminBackend::new(admin, calls, &config.admin_tokens)?);

        let names = &config.allowed_hosts[..];
        // Over TLS, a page of another name would not get past the certificate.
        let is_local = config.listen.ip().is_loopback() && tls.is_none();
        let services_options = ServerOptions {
            hosts: AllowedHosts::new(is_local, names),
            tls,
            proxies: config.trusted_proxies.clone(),
            cors: config.cors.clone(),
            tokens,
            traces: true,
            connections_max,
            metrics,
            shutdown_max: limits::DRAIN_MAX,
            draining,
            ..ServerOptions::default()
        };
        // Without CORS, since only tools and its own console use it; its connections have limits of
        // their own. No page has a token.
        let is_open = config.admin_tokens.is_empty();
        let admin_names = if is_open { names } else { &[] };
        let admin_options = ServerOptions {
            hosts: AllowedHosts::new(is_open, admin_names),
            tls: admin_tls,
            connections_max: limits::ADMIN_CONNECTIONS_MAX,
            request_bodies_bytes_max: limits::ADMIN_REQUEST_BODIES_BYTES_MAX,
            shutdown_max: limits::ADMIN_DRAIN_MAX,
            ..ServerOptions::default()
        };
        Ok(ServingPorts {
            services: ServingPort::start(|stop| {
                Box::pin(server::serve(services_listener, services, services_options, stop))
            }),
            admin: ServingPort::start(|stop| {
                Box::pin(server::serve(admin_listener, admin, admin_options, stop))
            }),
        })
    }
}
