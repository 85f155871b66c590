//! The live revision: an immutable snapshot that is swapped as a whole when another one takes
//! effect.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use prost_reflect::{DescriptorPool, MethodDescriptor};

use crate::access::Access;
use crate::canary::Canary;
use crate::connection_method::LastingFields;
use crate::consume::Consume;
use crate::edge_options::EdgeOptions;
use crate::function_kind::Kind;
use crate::http_handler::HttpHandler;
use crate::key::KeyReader;
use crate::lifetime::Lifetime;
use crate::limits::HISTORY_DEFAULT;
use crate::message_schema::MessageSchema;
use crate::method_limit::{DeclaredLimit, MethodLimit};
use crate::output::OutputLog;
use crate::removed_targets::{RemovedTargets, WorkTarget};
use crate::schedule::Schedule;
use crate::static_folder::StaticFolder;
use crate::topics::{Publish, Subscribe};
use crate::view::ViewSchema;
use stead_common::broker::BrokerTopic;
use stead_common::telemetry::{CommandMetrics, Metrics};
use stead_common::{Address, Digest, JournalName, ModuleSettings, Revision, ServiceName};
use stead_wasm::{
    ActionInstance, CallStart, Component, Failure, Instance, InstanceLimits, Pool,
    ReplicatedInstance, ViewInstance, WorkerPermit,
};

/// One revision, ready to serve. Readers keep the `Arc` for the length of a call.
pub struct Live {
    /// 0 before the first deployment.
    pub revision: Revision,
    /// Rises with each change of the live services, also within a revision: when a module that was
    /// left out could be loaded.
    pub generation: u64,
    pub modules: Vec<Arc<Module>>,
    /// By full service name. The entity types and views that a canary adds are among them.
    pub services: BTreeMap<ServiceName, Arc<Service>>,
    /// If a share of the entities has other modules.
    pub canary: Option<Arc<Canary>>,
    /// Modules of this revision that could not be loaded, with the reasons. Their services are left
    /// out.
    pub broken: Vec<(Digest, String)>,
    /// What this revision and earlier ones have removed. Some of it may be live again.
    pub removed: Arc<RemovedTargets>,
}

/// A module with a valid description.
pub struct Module {
    pub digest: Digest,
    pub name: String,
    pub sdk: String,
    pub component: Component,
    pub files: Option<Arc<StaticFolder>>,
    pub pool: DescriptorPool,
    /// The file descriptor set as the guest gave it, and the services of its HTTP handlers.
    pub file_descriptor_set: bytes::Bytes,
    /// The same files with nothing but their comments, if the SDK has kept them apart.
    pub comments: OnceLock<Vec<u8>>,
    /// Those of the live revision, if it has any for this module.
    pub settings: ArcSwapOption<ModuleSettings>,
    /// Those that the live revision grants, by their names in the module.
    pub topics: ArcSwap<BTreeMap<String, BrokerTopic>>,
}

impl Module {
    /// Whether its handlers can change the state, so that twins compare the fields of its entities.
    pub fn has_state_checks(&self) -> bool {
        self.component.has_state_checks(&self.sdk)
    }

    /// None unless it is granted.
    pub fn topic(&self, name: &str) -> Option<BrokerTopic> {
        self.topics.load().get(name).cloned()
    }
}

/// The method of the command with which a workflow gets the result of an effect.
pub const RESULT_METHOD: &str = "stead.Result";

/// An entity type that can be called.
pub struct Service {
    pub name: ServiceName,
    pub kind: Kind,
    pub journal: JournalName,
    pub module: Arc<Module>,
    pub snapshot_every: u32,
    pub passivate_after: Duration,
    pub limits: InstanceLimits,
    /// How many entities may live in one WebAssembly instance.
    pub share: usize,
    pub lifetime: Lifetime,
    /// Its variant is that of `kind`.
    pub(crate) of_kind: KindParts,
    /// By method name.
    pub methods: BTreeMap<Arc<str>, Arc<Method>>,
    pub in_hand: CommandsInHand,
    /// Where its output goes.
    pub output: OutputLog,
}

/// What a service has only because of its kind.
pub(crate) enum KindParts {
    EventSourced { publish: Option<Publish> },
    Value { publish: Option<Publish>, history: u32 },
    Workflow { start: Arc<str>, result: Arc<Method> },
    Replicated { pool: Pool<ReplicatedInstance>, is_durable: bool },
    Action { pool: Pool<ActionInstance>, handler: Option<Arc<HttpHandler>> },
    View { pool: Pool<ViewInstance>, schema: Box<ViewSchema> },
}

/// The commands of a service that are queued, running or waiting for their commit.
#[derive(Default)]
pub struct CommandsInHand {
    count: AtomicUsize,
    bytes: AtomicUsize,
}

/// Counts a command of a service until it is dropped.
pub struct InHand {
    service: Arc<Service>,
    bytes: usize,
}

impl Service {
    /// Where its journal is published.
    pub fn publish(&self) -> Option<&Publish> {
        let (KindParts::EventSourced { publish } | KindParts::Value { publish, .. }) =
            &self.of_kind
        else {
            return None;
        };
        publish.as_ref()
    }

    /// How many of its newest states a value entity keeps.
    pub fn history(&self) -> u32 {
        let KindParts::Value { history, .. } = self.of_kind else { return HISTORY_DEFAULT };
        history
    }

    /// False only for replicated entities that are not in the journal.
    pub fn is_durable(&self) -> bool {
        !matches!(self.of_kind, KindParts::Replicated { is_durable: false, .. })
    }

    /// Whether this is the START method of a workflow.
    pub fn is_started_by(&self, method: &Method) -> bool {
        matches!(&self.of_kind, KindParts::Workflow { start, .. } if *start == method.name)
    }

    /// The method that takes the results of a workflow's effects. Only the host calls it.
    pub fn result(&self) -> Option<&Arc<Method>> {
        let KindParts::Workflow { result, .. } = &self.of_kind else { return None };
        Some(result)
    }

    pub fn replicated_pool(&self) -> Option<&Pool<ReplicatedInstance>> {
        let KindParts::Replicated { pool, .. } = &self.of_kind else { return None };
        Some(pool)
    }

    pub fn action_pool(&self) -> Option<&Pool<ActionInstance>> {
        let KindParts::Action { pool, .. } = &self.of_kind else { return None };
        Some(pool)
    }

    /// A service of actions with one has a single method, which takes HTTP requests.
    pub fn handler(&self) -> Option<&Arc<HttpHandler>> {
        let KindParts::Action { handler, .. } = &self.of_kind else { return None };
        handler.as_ref()
    }

    pub fn view_pool(&self) -> Option<&Pool<ViewInstance>> {
        let KindParts::View { pool, .. } = &self.of_kind else { return None };
        Some(pool)
    }

    pub fn view(&self) -> Option<&ViewSchema> {
        let KindParts::View { schema, .. } = &self.of_kind else { return None };
        Some(schema)
    }

    /// An entity before its first event, in a WebAssembly instance of its own.
    pub fn instantiate(&self, address: &Address) -> Result<Instance, Failure> {
        self.module.component.instantiate(self.name.as_str(), address.id.as_str(), self.limits)
    }

    /// Its consumer groups: one for each method that consumes, and one if its journal is published.
    pub fn consumes(&self) -> impl Iterator<Item = Consume> {
        let own = self.publish().map(|it| it.consume(self.journal.as_str()));
        self.methods.values().filter_map(|method| method.consume().cloned()).chain(own)
    }

    /// Where its journal and the responses of its methods go.
    pub fn publishes(&self) -> impl Iterator<Item = &Publish> {
        self.methods.values().filter_map(|method| method.publish()).chain(self.publish())
    }

    pub fn has_connections(&self) -> bool {
        self.methods.values().any(|method| method.is_connection())
    }

    /// The method of this name, if it is a connection.
    pub fn connection(&self, method: &str) -> Option<&Arc<Method>> {
        self.methods.get(method).filter(|method| method.is_connection())
    }

    pub fn has_durable_streams(&self) -> bool {
        self.methods.values().any(|method| method.is_durable_stream())
    }

    /// Whether a call needs a [permit](Self::worker_permit), because the last ones were slow.
    pub fn is_slow(&self) -> bool {
        self.module.component.slow_services().has(self.name.as_str())
    }

    pub fn worker_permit(&self) -> impl Future<Output = WorkerPermit> {
        self.module.component.slow_services().permit(self.name.as_str())
    }

    /// Notes how long a call has kept its worker.
    pub fn call_ended(&self, start: CallStart, took: Duration) {
        // A call that is alone keeps only one worker.
        if self.in_hand.count.load(Relaxed) != 1 {
            self.module.component.slow_services().ended(self.name.as_str(), start, took);
        }
    }

    /// Counts a command with a request of so many bytes.
    pub fn take_in_hand(self: &Arc<Self>, bytes: usize) -> InHand {
        self.in_hand.count.fetch_add(1, Relaxed);
        self.in_hand.bytes.fetch_add(bytes, Relaxed);
        InHand { service: self.clone(), bytes }
    }
}

impl InHand {
    /// How many other commands of the service there are, and the bytes of their requests.
    pub fn others(&self) -> (usize, usize) {
        let CommandsInHand { count, bytes } = &self.service.in_hand;
        (count.load(Relaxed) - 1, bytes.load(Relaxed) - self.bytes)
    }
}

impl Drop for InHand {
    fn drop(&mut self) {
        self.service.in_hand.count.fetch_sub(1, Relaxed);
        self.service.in_hand.bytes.fetch_sub(self.bytes, Relaxed);
    }
}

pub struct Method {
    pub name: Arc<str>,
    /// `/package.Service/Method`
    pub path: Arc<str>,
    pub descriptor: MethodDescriptor,
    /// Finds the entity key in the request's binary encoding. None if the service has no entities.
    pub key: Option<KeyReader>,
    pub access: Arc<Access>,
    pub(crate) responds: ResponseMode,
    /// Its answers depend on nothing but the request and the entity's state.
    pub is_cacheable: bool,
    pub(crate) source: Option<MethodSource>,
    /// The host calls it by a calendar.
    pub schedule: Option<Box<Schedule>>,
    /// Its rate and concurrency. Only an action has them.
    pub limit: Option<Box<MethodLimit>>,
    /// What it asks of the gateway.
    pub edge: Option<Box<EdgeOptions>>,
    pub request: MessageSchema,
    pub response: MessageSchema,
    /// Resolved with the first command.
    pub metrics: OnceLock<CommandMetrics>,
    /// The warning that a forward of this method lacks its caller's idempotency key.
    pub unkeyed_forward_warning: Once,
}

/// What the host does to make the response of a method. Each way but the first is for other kinds or shapes of method, so
/// a method has one of them.
pub(crate) enum ResponseMode {
    /// It passes on what the function returns.
    Plain,
    /// A live method of an entity. The host calls this unary method whenever the entity changes.
    Live { answered_by: Arc<str> },
    /// Its answer streams, and a replicated entity has a handler for it.
    StreamedCommand,
    /// Both ways stream, and each message is a command of an entity.
    Connection(LastingFields),
    /// The reply is a `stead.stream.v1.Stream`. `grants_journal`: one of its routes lets clients read the journal.
    DurableStream { grants_journal: bool },
    /// The host responds once the workflow has ended.
    UntilEnded,
}

/// What the host reads in order to call a method, and where it publishes the responses.
pub(crate) enum MethodSource {
    /// The events of a journal, which only an action consumes.
    Journal { consume: Consume, publish: Option<Box<Publish>> },
    /// The messages of a broker's topic.
    Topic { subscribe: Box<Subscribe>, publish: Option<Box<Publish>> },
}

impl Method {
    /// The unary method that answers this one, if it is a live method of an entity.
    pub fn answered_by(&self) -> Option<&Arc<str>> {
        let ResponseMode::Live { answered_by } = &self.responds else { return None };
        Some(answered_by)
    }

    pub fn is_streamed_command(&self) -> bool {
        matches!(self.responds, ResponseMode::StreamedCommand)
    }

    pub fn is_connection(&self) -> bool {
        matches!(self.responds, ResponseMode::Connection(_))
    }

    /// The fields of a connection's first message that go before each later one.
    pub fn lasting_fields(&self, first: &[u8]) -> Vec<u8> {
        let ResponseMode::Connection(fields) = &self.responds else { return Vec::new() };
        fields.take_from(first)
    }

    pub fn is_durable_stream(&self) -> bool {
        matches!(self.responds, ResponseMode::DurableStream { .. })
    }

    pub fn until_ended(&self) -> bool {
        matches!(self.responds, ResponseMode::UntilEnded)
    }

    /// The journal whose events it consumes.
    pub fn consume(&self) -> Option<&Consume> {
        let Some(MethodSource::Journal { consume, .. }) = &self.source else { return None };
        Some(consume)
    }

    /// The topic with whose messages the host calls it.
    pub fn subscribe(&self) -> Option<&Subscribe> {
        let Some(MethodSource::Topic { subscribe, .. }) = &self.source else { return None };
        Some(subscribe)
    }

    /// Where its responses to events or messages go.
    pub fn publish(&self) -> Option<&Publish> {
        let (MethodSource::Journal { publish, .. } | MethodSource::Topic { publish, .. }) =
            self.source.as_ref()?;
        publish.as_deref()
    }

    /// Whether the request, the answer or both are streams.
    pub fn streams(&self) -> bool {
        self.descriptor.is_client_streaming() || self.descriptor.is_server_streaming()
    }

    /// Its counters, which are looked up once.
    pub fn metrics_of(&self, service: &ServiceName, metrics: &Metrics) -> &CommandMetrics {
        self.metrics.get_or_init(|| metrics.command(&service.to_arc(), &self.name))
    }

    /// A method that only the host calls, of a workflow that has the method `other`. Its replies are
    /// dropped.
    pub fn of_host(other: &Method, service: &ServiceName, name: &str) -> Self {
        Self {
            name: name.into(),
            path: format!("/{service}/{name}").into(),
            descriptor: other.descriptor.clone(),
            key: None,
            access: Arc::default(),
            responds: ResponseMode::Plain,
            is_cacheable: false,
            request: other.request.clone(),
            response: other.response.clone(),
            metrics: OnceLock::new(),
            unkeyed_forward_warning: Once::new(),
            source: None,
            schedule: None,
            limit: None,
            edge: None,
        }
    }
}

impl Live {
    /// Whether a view reads the journal.
    pub fn has_view_of(&self, journal: &JournalName) -> bool {
        self.services.values().filter_map(|it| it.view()).any(|view| view.journal == *journal)
    }

    /// What a function reaches by this name. That includes the actions that a canary adds.
    pub fn method(&self, service: &str, method: &str) -> Option<(&Arc<Service>, &Arc<Method>)> {
        if let Some(service) = self.services.get(service)
            && let Some(method) = service.methods.get(method)
        {
            return Some((service, method));
        }
        let added = self.canary_service(service).filter(|added| added.kind == Kind::Action)?;
        Some((added, added.methods.get(method)?))
    }

    /// Whether the method was live once, and is not now.
    pub fn has_removed(&self, service: &str, method: &str) -> bool {
        self.method(service, method).is_none()
            && self.removed.has(&WorkTarget::method(service, method))
    }

    /// Whether only the old or only the new code of a canary has the method, so that a call may not find it.
    pub fn is_undecided(&self, service: &str, method: &str) -> bool {
        let Some(new) = self.canary_service(service) else { return false };
        new.kind != Kind::Action
            && new.methods.contains_key(method) != self.method(service, method).is_some()
    }

    /// All services of a canary's new modules.
    pub fn canary_services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.canary.iter().flat_map(|canary| &canary.new_services)
    }

    fn canary_service(&self, name: &str) -> Option<&Arc<Service>> {
        self.canary_services().find(|service| service.name.as_str() == name)
    }

    /// Each with its name, `package.Service/Method`.
    pub fn schedules(&self) -> impl Iterator<Item = (&str, &Schedule)> {
        let methods = self.services.values().flat_map(|service| service.methods.values());
        methods.filter_map(|it| Some((it.path.trim_start_matches('/'), it.schedule.as_deref()?)))
    }

    /// A limit may come several times.
    pub fn limits(&self) -> impl Iterator<Item = &Arc<DeclaredLimit>> {
        let services = self.services.values().chain(self.canary_services());
        let methods = services.flat_map(move |service| {
            service.methods.keys().filter_map(move |name| self.method(service.name.as_str(), name))
        });
        methods.filter_map(|(_, method)| Some(&method.limit.as_ref()?.declared))
    }

    pub fn schedule(&self, name: &str) -> Option<&Schedule> {
        let (service, method) = name.split_once('/')?;
        self.services.get(service)?.methods.get(method)?.schedule.as_deref()
    }

    /// The module that serves a service.
    pub fn module_of(&self, service: &str) -> Option<Digest> {
        self.services.get(service).map(|service| service.module.digest)
    }

    /// The code of an entity, which during a canary may be newer than that of others.
    pub fn of_entity(&self, address: &Address) -> Option<&Arc<Service>> {
        let canary = self.canary.as_ref().and_then(|canary| canary.service(address));
        canary.or_else(|| self.by_journal(&address.journal))
    }

    pub fn by_journal(&self, journal: &JournalName) -> Option<&Arc<Service>> {
        self.services.values().find(|service| service.journal == *journal)
    }
}
