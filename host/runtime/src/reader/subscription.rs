//! The consumer groups of the live modules.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::limits;
use stead_common::broker::BrokerTopic;
use stead_common::{Digest, JournalName, Message};
use stead_registry::history;
use stead_registry::kind::{ending, value};
use stead_registry::removed_targets::RemovedTargets;
use stead_registry::{DeployError, Kind, Live, Method, Publish, Registry, Service, Start};
use stead_tables::ViewTable;

/// A consumer group, and where its events go.
#[derive(Clone)]
pub struct Subscription {
    /// `JOURNAL/GROUP` for an action, the name of the rows for a view.
    pub group: Arc<str>,
    pub journal: JournalName,
    pub start: Start,
    /// The service that consumes.
    pub service: Arc<Service>,
    pub target: EventTarget,
}

#[derive(Clone)]
pub enum EventTarget {
    Action(ConsumerMethods),
    /// The service is the entity itself.
    Topic(Publish),
    View {
        other: Option<OtherCode>,
        table: Arc<ViewTable>,
        /// It reads value entities, so its code decides what a deletion does to the row.
        gets_deletions: bool,
    },
}

/// A second module that has a part in the steps of a view.
#[derive(Clone)]
pub enum OtherCode {
    /// The code that began the rows, while it is not known whether the view's code agrees with it. A change is stored only
    /// if it does, so that no row is partly of the one code and partly of the other.
    Author(Arc<Service>),
    /// The live code, while its own rows are being built. It computes the events on which the view's code fails, such as
    /// those of a new type.
    StandIn(Arc<Service>),
}

/// The methods of an action that consume with one group.
#[derive(Clone, Default)]
pub struct ConsumerMethods {
    /// By event type.
    pub by_type: BTreeMap<Arc<str>, Arc<Method>>,
    /// For events that no other method takes.
    pub any: Option<Arc<Method>>,
    /// Whether that method also gets the tombstones of the host. Code of earlier releases knows deletions only of value
    /// entities, and may fail on a type that it does not know.
    pub any_takes_tombstones: bool,
    /// Says which methods the group had before.
    pub removed: Arc<RemovedTargets>,
}

impl ConsumerMethods {
    /// The method that takes an event, and the event as it gets it.
    pub fn of(&self, event: &Message) -> Option<(&Arc<Method>, Message)> {
        let any =
            self.any.as_ref().filter(|_| self.any_takes_tombstones || !history::is_of_host(event));
        let event = ending::for_consumers(event.clone())?;
        Some((self.by_type.get(&event.type_name).or(any)?, event))
    }
}

impl Subscription {
    /// The subscriptions of a revision, by group. A revision in which two services have the same
    /// group cannot be deployed; should there be one, the first service by name has the group.
    /// `views` has the groups of each view.
    pub fn all(live: &Live, views: &HashMap<String, Vec<Self>>) -> BTreeMap<Arc<str>, Self> {
        let mut all = BTreeMap::new();
        for service in live.services.values() {
            let subscriptions = match service.kind {
                Kind::Action => consumers(service, live),
                Kind::View => views.get(service.name.as_str()).cloned().unwrap_or_default(),
                Kind::EventSourced | Kind::Value | Kind::Workflow | Kind::Replicated => {
                    Vec::from_iter(Self::publishing(service))
                }
            };
            for subscription in subscriptions {
                if all.len() < limits::CONSUMER_GROUPS_MAX {
                    all.entry(subscription.group.clone()).or_insert(subscription);
                } else {
                    tracing::error!(
                        group = &*subscription.group,
                        max = limits::CONSUMER_GROUPS_MAX,
                        "there are too many consumer groups; this one consumes nothing"
                    );
                }
            }
        }
        all
    }

    fn publishing(service: &Arc<Service>) -> Option<Self> {
        let publish = service.publish()?.clone();
        Some(Self {
            group: publish.consume(service.journal.as_str()).full_group().into(),
            journal: service.journal.clone(),
            start: publish.start,
            service: service.clone(),
            target: EventTarget::Topic(publish),
        })
    }

    /// One to which it publishes, if that is granted.
    pub fn topic(&self) -> Option<BrokerTopic> {
        let publish = match &self.target {
            EventTarget::Topic(publish) => publish,
            EventTarget::Action(methods) => {
                methods.by_type.values().chain(&methods.any).find_map(|it| it.publish())?
            }
            EventTarget::View { .. } => return None,
        };
        self.service.module.topic(&publish.topic)
    }

    /// A group that has a view write this table.
    pub fn view(
        service: &Arc<Service>,
        table: Arc<ViewTable>,
        other: Option<OtherCode>,
        live: &Live,
    ) -> Option<Self> {
        let gets_deletions =
            live.by_journal(&table.journal).is_some_and(|it| it.kind == Kind::Value);
        Some(Self {
            group: table.group.as_str().into(),
            journal: service.view()?.journal.clone(),
            start: Start::Beginning,
            service: service.clone(),
            target: EventTarget::View { other, table, gets_deletions },
        })
    }

    /// Only a view has one.
    pub fn table(&self) -> Option<&ViewTable> {
        match &self.target {
            EventTarget::View { table, .. } => Some(table),
            EventTarget::Action(_) | EventTarget::Topic(_) => None,
        }
    }

    /// Whether two subscriptions of a group run the same code.
    pub fn is_same(&self, other: &Self) -> bool {
        let code =
            |it: &Self| it.services().map(|service| service.module.digest).collect::<Vec<_>>();
        let tombstones = |it: &Self| match &it.target {
            EventTarget::Action(methods) => methods.any_takes_tombstones,
            EventTarget::View { gets_deletions, .. } => *gets_deletions,
            EventTarget::Topic(_) => true,
        };
        let removed = |subscription: &Self| match &subscription.target {
            EventTarget::Action(methods) => Some(methods.removed.clone()),
            EventTarget::View { .. } | EventTarget::Topic(_) => None,
        };
        self.journal == other.journal
            && removed(self) == removed(other)
            && code(self) == code(other)
            && tombstones(self) == tombstones(other)
    }

    /// Whether a deploy has replaced the consumer. Its old code would pass over the events that only the new one takes.
    pub fn is_outdated(&self, live: &Live) -> bool {
        matches!(self.target, EventTarget::Action(_))
            && live.module_of(self.service.name.as_str()) != Some(self.service.module.digest)
    }

    /// The services whose code runs.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> {
        let other = match &self.target {
            EventTarget::View { other, .. } => other.as_ref(),
            EventTarget::Action(_) | EventTarget::Topic(_) => None,
        };
        let other = other.map(|(OtherCode::Author(code) | OtherCode::StandIn(code))| code);
        [&self.service].into_iter().chain(other)
    }
}

/// A view of a module that need not be live.
pub async fn view_of(
    registry: &Registry,
    module: Digest,
    service: &str,
) -> Result<Arc<Service>, DeployError> {
    let loaded = registry.module(module).await?;
    let found =
        loaded.services.iter().find(|it| it.name.as_str() == service && it.view().is_some());
    found.cloned().ok_or_else(|| DeployError::invalid(format!("{module} has no view {service}")))
}

fn consumers(service: &Arc<Service>, live: &Live) -> Vec<Subscription> {
    let mut groups: BTreeMap<Arc<str>, Subscription> = BTreeMap::new();
    for method in service.methods.values() {
        let Some(consume) = method.consume() else { continue };
        let group: Arc<str> = consume.full_group().into();
        let subscription = groups.entry(group.clone()).or_insert_with(|| Subscription {
            group,
            journal: consume.journal.as_str().into(),
            start: consume.start,
            service: service.clone(),
            target: EventTarget::Action(ConsumerMethods::default()),
        });
        let EventTarget::Action(methods) = &mut subscription.target else { continue };
        methods.removed = live.removed.clone();
        methods.any_takes_tombstones =
            service.module.pool.get_message_by_name(value::DELETED).is_some()
                || live.by_journal(&subscription.journal).is_some_and(|it| it.kind == Kind::Value);
        match &consume.event_type {
            Some(event_type) => {
                methods.by_type.insert(event_type.as_str().into(), method.clone());
            }
            None => methods.any = Some(method.clone()),
        }
    }
    groups.into_values().collect()
}
