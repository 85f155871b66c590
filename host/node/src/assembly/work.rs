//! Starts what runs on top of the entities: the other kinds of function, and the work in the background.

use std::sync::Arc;

use tokio_util::task::AbortOnDropHandle;

use crate::assembly::base::NodeBase;
use crate::assembly::erasures::CheckedErasures;
use crate::member::ClusterMember;
use stead_admin::{Admin, NodeFacts, Readiness};
use stead_common::config::Config;
use stead_common::spawn_essential;
use stead_registry::Registry;
use stead_registry::verification::Verifier;
use stead_runtime::consumer::EventOutlets;
use stead_runtime::driver::DrivenWork;
use stead_runtime::functions::{Functions, FunctionsSetup};
use stead_runtime::groups::Consumers;
use stead_runtime::receipt_sweep::ReceiptSweep;
use stead_runtime::retention::Retention;
use stead_runtime::rollout;
use stead_runtime::router::Router;
use stead_runtime::topic::TopicPublisher;
use stead_runtime::upgrade::WorkflowListing;
use stead_runtime::view::Views;
use stead_runtime::workflow_list::WorkflowList;

/// A node that does all its work, but serves no port yet.
pub struct WorkingNode {
    /// It has every part that an operator can ask for.
    pub admin: Admin,
    pub router: Router,
    pub rollouts: AbortOnDropHandle<()>,
    /// The work that no part holds. It ends with these handles.
    pub upkeep: Vec<DrivenWork>,
}

impl WorkingNode {
    pub fn start(
        config: &Config,
        base: NodeBase,
        member: Option<&ClusterMember>,
        views: &Views,
        publisher: TopicPublisher,
        facts: NodeFacts,
        erasures: CheckedErasures,
    ) -> Self {
        let NodeBase { metrics, journal, secrets, registry, entities, shadow, .. } = base;
        let Functions { router, actions, replicated, topics, caller } =
            Functions::start(FunctionsSetup {
                entities: entities.clone(),
                views: views.clone(),
                publisher: publisher.clone(),
                message_attempts_max: config.effect_tries_max,
                cluster: member.map(ClusterMember::links),
            });
        let driver = entities.driver();
        let outlets = EventOutlets { caller, publisher };
        let consumers =
            Consumers::start(driver, &registry, &journal, outlets, views.clone(), metrics.clone());
        let membership = member.map(|member| member.membership.clone());
        let nodes = membership.clone().map(|membership| membership as _);
        let verifier =
            Verifier::new(registry.clone(), journal.clone(), shadow, metrics.clone(), nodes);
        let rollouts = start_rollouts(&registry, &verifier, member);
        let retention = Retention::start(
            registry.clone(),
            journal.clone(),
            entities.clone(),
            consumers.clone(),
            replicated.clone(),
            erasures.file,
            erasures.lost,
        );
        let upkeep = vec![
            driver.drive(ReceiptSweep::new(registry.clone(), journal.clone(), topics.clone())),
            driver.drive(WorkflowList::new(registry.clone(), journal.clone())),
            driver.drive(WorkflowListing::new(entities.clone(), registry.clone(), journal.clone())),
        ];
        let admin = Admin {
            registry,
            verifier,
            entities,
            actions,
            replicated,
            secrets,
            consumers,
            topics,
            retention,
            journal,
            metrics,
            usage: Arc::default(),
            readiness: Readiness::default(),
            membership,
            facts: Arc::new(facts),
        };
        Self { admin, router, rollouts, upkeep }
    }
}

fn start_rollouts(
    registry: &Registry,
    verifier: &Verifier,
    member: Option<&ClusterMember>,
) -> AbortOnDropHandle<()> {
    let cluster = member.map(|member| member.cluster.clone());
    let nodes = move || cluster.as_ref().map_or(1, |cluster| cluster.status().members.len());
    let rollouts = rollout::run(registry.clone(), verifier.clone(), Box::new(nodes));
    AbortOnDropHandle::new(spawn_essential("rollouts", rollouts))
}
