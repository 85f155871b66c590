//! The interface through which a node starts its gateway. This crate does not depend on the gateway, so a change of the
//! gateway does not rebuild it.

use futures_util::future::BoxFuture;
use tokio::net::TcpListener;

use crate::serving_port::ServingPort;
use stead_admin::Admin;
use stead_common::config::Config;
use stead_runtime::live_query::LiveQueries;
use stead_runtime::router::Router;
use stead_runtime::view::Views;

/// Reads what the gateway needs, like certificates and keys. The node calls it before it opens its journal.
pub type OpenGateway = fn(&Config) -> BoxFuture<'_, anyhow::Result<Box<dyn Gateway>>>;

pub trait Gateway: Send {
    /// Begins to serve both ports.
    fn serve(
        self: Box<Self>,
        config: &Config,
        node: NodeParts,
        services: TcpListener,
        admin: TcpListener,
    ) -> anyhow::Result<ServingPorts>;
}

/// The parts of a node that its ports call.
pub struct NodeParts {
    pub admin: Admin,
    pub router: Router,
    pub views: Views,
    pub live_queries: LiveQueries,
    /// How many connections the services port may have.
    pub connections_max: usize,
}

pub struct ServingPorts {
    pub services: ServingPort,
    pub admin: ServingPort,
}
