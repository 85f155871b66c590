//! The topics of brokers: their messages become calls, and events become messages.
//!
//! A subscription belongs to a shard, whose owner reads the whole topic. The store keeps the position, which passes a
//! message once its call is durable, or its dead letter is. One that comes again has the same idempotency key.
//!
//! Publishing is the work of consumer groups.
//!
//! One node reads the whole topic because JetStream would spread an entity's messages over several readers, and Kafka's
//! rebalancing would be a second placement beside that of the shards. The broker learns the position only after the
//! store has it. `start.rs` decides where a reading starts, and the broker obeys.

mod backlog;
mod decode;
mod entity_key;
mod false_rows;
mod false_values;
pub(crate) mod framing;
mod gate;
mod handler;
mod kafka_key;
mod key_doubts;
#[cfg(test)]
mod key_tests;
mod lanes;
mod message;
mod operator;
mod progress;
mod publisher;
mod reading;
pub(crate) mod record;
mod removals;
#[cfg(test)]
mod row_tests;
mod shown_keys;
pub(crate) mod start;
mod status;
mod stray_keys;
mod tombstones;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::watch;

use crate::driver::{
    DrivenWork, NextStep, ShardWork, StopStage, WorkDriver, WorkError, WorkKind, WorkStep,
};
use crate::limits::KAFKA_TOPIC_BYTES_MAX;
use crate::request::{Caller, MessageCaller};
use crate::topic::handler::MessageHandler;
use crate::topic::reading::TopicGroup;
use stead_common::config::BrokerKind;
use stead_common::{Revision, text};
use stead_journal::Journal;
use stead_registry::{DeployError, DeployRequest, Registry};

pub use handler::subscription_address;
pub use message::request_of_dead_letter;
pub use operator::{MoveTarget, PositionMove};
pub use publisher::{PublishedEvent, TopicPublisher};
pub use status::SubscriptionStatus;

/// The subscriptions on this node. Cheap to clone.
#[derive(Clone)]
pub struct Topics {
    handler: Arc<MessageHandler>,
    _following: Arc<DrivenWork>,
}

impl Topics {
    /// Starts the subscriptions of the live revision, and of each later one. `attempts_max` is that of effects.
    pub(crate) fn start(
        (registry, journal): (Registry, Journal),
        driver: &WorkDriver,
        caller: Arc<dyn Caller>,
        publisher: TopicPublisher,
        attempts_max: u32,
    ) -> Self {
        let revisions = registry.watch();
        let backlog = Arc::<backlog::TopicBacklog>::default();
        driver.watch(WorkKind::Topics, &backlog);
        let handler = Arc::new(MessageHandler {
            registry,
            journal,
            caller,
            publisher,
            attempts_max,
            backlog,
            gates: gate::ReadingGates::default(),
        });
        let following = driver.drive(LiveSubscriptions {
            driver: driver.clone(),
            handler: handler.clone(),
            revisions,
            running: BTreeMap::new(),
        });
        Self { handler, _following: Arc::new(following) }
    }

    pub(crate) fn message_caller(&self) -> Arc<dyn MessageCaller> {
        self.handler.clone()
    }

    /// Refuses a topic that its broker cannot have. Returns a warning for each connection that this node lacks.
    pub fn check_grants(&self, request: &DeployRequest) -> Result<BTreeSet<String>, DeployError> {
        let mut warnings = BTreeSet::new();
        for (topic, granted) in request.modules.iter().flat_map(|it| &request.granted(it).topics) {
            let name = &granted.connection;
            match self.handler.publisher.brokers.kind(name) {
                Some(BrokerKind::Kafka)
                    if !text::is_plain_name(&granted.name, KAFKA_TOPIC_BYTES_MAX) =>
                {
                    return Err(DeployError::invalid(format!(
                        "{topic} cannot be granted as {granted}, because Kafka has no wildcards; name one topic, with up to \
                         {KAFKA_TOPIC_BYTES_MAX} characters of A-Za-z0-9._-"
                    )));
                }
                Some(_) => {}
                None => {
                    warnings.insert(format!(
                        "this node has no connection named {name}, so its topics wait; start the nodes with --brokers \
                         {name}=URL, or set STEAD_BROKERS"
                    ));
                }
            }
        }
        Ok(warnings)
    }
}

struct LiveSubscriptions {
    driver: WorkDriver,
    handler: Arc<MessageHandler>,
    revisions: watch::Receiver<Revision>,
    running: BTreeMap<Arc<str>, (TopicGroup, Vec<DrivenWork>)>,
}

impl ShardWork for LiveSubscriptions {
    const KIND: WorkKind = WorkKind::Topics;
    const STOPS: StopStage = StopStage::BeforeHandOver;

    /// Each message looks for its method, so other code needs a new reading only if it removes one.
    async fn step(&mut self, _: &WorkStep) -> Result<NextStep, WorkError> {
        let wanted = TopicGroup::all(&self.handler.registry.live());
        self.running.retain(|name, (group, _)| wanted.get(name) == Some(&*group));
        for (name, group) in wanted {
            let start = || (group.clone(), reading::start(&self.driver, &self.handler, group));
            self.running.entry(name).or_insert_with(start);
        }
        Ok(NextStep::WhenWoken)
    }

    async fn woken(&mut self) {
        if self.revisions.changed().await.is_err() {
            std::future::pending().await
        }
    }
}
