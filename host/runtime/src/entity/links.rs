//! How the functions of a node reach what is started after them.

use std::sync::Arc;

use tokio::sync::SetOnce;

use crate::atomic::protocol::AtomicPeers;
use crate::request::{Caller, MessageCaller, ReplyFuture, Request};

/// The ways from an entity or an action to other functions and nodes.
///
/// A node joins its cluster with its entities, and only then has a router. So these come later than the entities, all at
/// once, from [`Functions::start`](crate::functions::Functions::start).
pub struct NodeLinks {
    pub(crate) caller: Arc<dyn Caller>,
    /// Retries the dead letters of subscriptions.
    pub(crate) message_caller: Arc<dyn MessageCaller>,
    /// None at a node that is no member of a cluster.
    pub(crate) atomic_peers: Option<Arc<dyn AtomicPeers>>,
}

/// Where the links arrive. An effect or a timer may be due before that, and then waits for them. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct LinkSlot(Arc<SetOnce<NodeLinks>>);

impl NodeLinks {
    /// For a node that is no member of a cluster.
    pub fn alone(caller: Arc<dyn Caller>, message_caller: Arc<dyn MessageCaller>) -> Self {
        Self { caller, message_caller, atomic_peers: None }
    }
}

impl LinkSlot {
    pub(super) fn fill(&self, links: NodeLinks) {
        let is_first = self.0.set(links).is_ok();
        assert!(is_first, "the entities of a node are linked once");
    }

    pub(crate) async fn wait(&self) -> &NodeLinks {
        self.0.wait().await
    }

    /// As [`Caller::call_in_place`].
    pub(crate) fn call_in_place(&self, request: Request) -> ReplyFuture {
        match self.0.get() {
            Some(links) => links.caller.call_in_place(request),
            None => self.call(request),
        }
    }

    /// Calls a function, on whichever node it is.
    pub(crate) fn call(&self, request: Request) -> ReplyFuture {
        if let Some(links) = self.0.get() {
            return links.caller.call(request);
        }
        let slot = self.clone();
        Box::pin(async move { slot.wait().await.caller.call(request).await })
    }
}
