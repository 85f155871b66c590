//! The consumer groups of the live modules.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::registry::{Kind, Live, Method, Service, Start};
use stead_common::{JournalName, limits};
use stead_wasm::{Pool, ViewInstance};

/// A consumer group, and where its events go.
#[derive(Clone)]
pub struct Subscription {
    /// `JOURNAL/GROUP` for an action, `view:SERVICE@VERSION` for a view.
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
    View(Pool<ViewInstance>),
}

/// The methods of an action that consume with one group.
#[derive(Clone, Default)]
pub struct ConsumerMethods {
    /// By event type.
    pub by_type: BTreeMap<Arc<str>, Arc<Method>>,
    /// For events that no other method takes.
    pub any: Option<Arc<Method>>,
}

impl ConsumerMethods {
    pub fn of(&self, event_type: &str) -> Option<&Arc<Method>> {
        self.by_type.get(event_type).or(self.any.as_ref())
    }
}

impl Subscription {
    /// The subscriptions of a revision, by group. A revision in which two services have the same
    /// group cannot be deployed; should there be one, the first service by name has the group.
    pub fn all(live: &Live) -> BTreeMap<Arc<str>, Self> {
        let mut all = BTreeMap::new();
        for service in live.services.values() {
            let subscriptions = match service.kind {
                Kind::Action => consumers(service),
                Kind::View => view(service).into_iter().collect(),
                Kind::EventSourced | Kind::Value | Kind::Workflow | Kind::Replicated => Vec::new(),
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

    /// Whether two subscriptions of a group run the same code.
    pub fn is_same(&self, other: &Self) -> bool {
        self.journal == other.journal && self.service.module.digest == other.service.module.digest
    }
}

/// The name of a view's group.
pub fn view_group(service: &str, version: u32) -> String {
    format!("view:{service}@{version}")
}

fn view(service: &Arc<Service>) -> Option<Subscription> {
    let view = service.view.as_ref()?;
    let pool = service.view_pool.clone()?;
    Some(Subscription {
        group: view_group(service.name.as_str(), view.version).into(),
        journal: view.journal.clone(),
        start: Start::Beginning,
        service: service.clone(),
        target: EventTarget::View(pool),
    })
}

fn consumers(service: &Arc<Service>) -> Vec<Subscription> {
    let mut groups: BTreeMap<Arc<str>, Subscription> = BTreeMap::new();
    for method in service.methods.values() {
        let Some(consume) = &method.consume else { continue };
        let group: Arc<str> = consume.full_group().into();
        let subscription = groups.entry(group.clone()).or_insert_with(|| Subscription {
            group,
            journal: consume.journal.as_str().into(),
            start: consume.start,
            service: service.clone(),
            target: EventTarget::Action(ConsumerMethods::default()),
        });
        let EventTarget::Action(methods) = &mut subscription.target else { continue };
        match &consume.event_type {
            Some(event_type) => {
                methods.by_type.insert(event_type.as_str().into(), method.clone());
            }
            None => methods.any = Some(method.clone()),
        }
    }
    groups.into_values().collect()
}
