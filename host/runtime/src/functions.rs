//! Starts the functions of a node that are no entities with a journal, and lets all kinds call each other.

use std::sync::Arc;

use crate::action::Actions;
use crate::entity::{Entities, NodeLinks};
use crate::replicated::{ReplicaNetwork, Replicated};
use crate::request::Caller;
use crate::router::{Callers, Peers, Router};
use crate::topic::{TopicPublisher, Topics};
use crate::view::Views;
use stead_cluster::routes::RouteTable;

/// The parts of a node that call each other. Other crates get them only from [`Functions::start`], so none is ever
/// left without its links.
pub struct Functions {
    pub router: Router,
    pub actions: Actions,
    pub replicated: Replicated,
    pub topics: Topics,
    pub caller: Arc<dyn Caller>,
}

/// What the functions of a node are started with.
pub struct FunctionsSetup {
    pub entities: Entities,
    pub views: Views,
    pub publisher: TopicPublisher,
    /// After so many failed attempts a broker's message is a dead letter.
    pub message_attempts_max: u32,
    /// None at a node that is no member of a cluster.
    pub cluster: Option<ClusterLinks>,
}

/// The ways from a member of a cluster to the others.
pub struct ClusterLinks {
    pub routes: RouteTable,
    pub peers: Peers,
    pub replicas: Arc<dyn ReplicaNetwork>,
}

impl Functions {
    pub fn start(setup: FunctionsSetup) -> Self {
        let FunctionsSetup { entities, views, publisher, message_attempts_max, cluster } = setup;
        let runner = &entities.inner.commands.runner;
        let actions = Actions::new(&entities);
        let replicated = Replicated::start(
            entities.driver(),
            runner.journal.clone(),
            actions.downgrade(),
            cluster.as_ref().map(|cluster| cluster.replicas.clone()),
            runner.metrics.clone(),
        );
        let router = match cluster {
            Some(ClusterLinks { routes, peers, .. }) => {
                Router::clustered(entities.clone(), replicated.clone(), routes, peers)
            }
            None => Router::local(entities.clone(), replicated.clone()),
        };
        let caller: Arc<dyn Caller> = Arc::new(Callers::new(&router, actions.downgrade(), views));
        let stores = (runner.registry.clone(), runner.journal.clone());
        let topics = Topics::start(
            stores,
            entities.driver(),
            caller.clone(),
            publisher,
            message_attempts_max,
        );
        entities.link(NodeLinks {
            caller: caller.clone(),
            message_caller: topics.message_caller(),
            atomic_peers: router.atomic_peers(),
        });
        Self { router, actions, replicated, topics, caller }
    }
}
