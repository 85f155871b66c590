//! Checks the description that a module gives of itself. Finds all faults, not only the first; each
//! is a sentence that names service, method and field.

mod settings;
pub(super) mod template;
mod topics;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;

use prost_reflect::{DescriptorPool, MethodDescriptor, ServiceDescriptor};

use crate::access::Access;
use crate::connection_method::{self, LastingFields};
use crate::consume::Consume;
use crate::descriptor;
use crate::document_method::{AWARENESS_JOURNAL, DocumentMethod};
use crate::edge_options::EdgeOptions;
use crate::function_kind::Kind;
use crate::key::KeyReader;
use crate::limits::{
    ENTITY_TYPES_PER_MODULE_MAX, FAULTS_TOLD_MAX, JOURNAL_NAME_BYTES_MAX, METHODS_PER_SERVICE_MAX,
    PASSIVATE_AFTER_DEFAULT, SCHEDULES_PER_MODULE_MAX, SDK_NAME_BYTES_MAX, SNAPSHOT_EVERY_DEFAULT,
    TEMPLATES_PER_METHOD_MAX,
};
use crate::live::{KindParts, Method, MethodSource, Module, RESULT_METHOD, ResponseMode, Service};
use crate::live_method;
use crate::message_schema::MessageSchemas;
use crate::method_limit::MethodLimit;
use crate::output::OutputLog;
use crate::plan::TypeName;
use crate::schedule::{SCHEDULES_JOURNAL, Schedule};
use crate::static_folder::StaticFolder;
use crate::topics::{Publish, SUBSCRIPTIONS_JOURNAL};
use crate::validate::settings::Settings;
use crate::view::ViewSchema;
use crate::view_queries;
use stead_common::{Digest, JournalName, ServiceName, text};
use stead_wasm::{Component, Description, EntityType, Interfaces, Pool, needs_newer_host};

/// The source of the stored effects of actions and replicated entities. Its ids are `SERVICE/NUMBER`.
pub const ACTIONS_JOURNAL: &str = "stead.actions";

/// Packages whose services the host itself serves.
const RESERVED_PACKAGES: [&str; 3] = ["grpc.health.", "grpc.reflection.", "stead.admin."];

/// A description without a fault.
pub struct CheckedDescription {
    pub sdk: String,
    pub pool: DescriptorPool,
    pub entity_types: Vec<CheckedType>,
}

pub struct CheckedType {
    pub name: TypeName,
    pub snapshot_every: u32,
    pub passivate_after: Duration,
    settings: Settings,
    pub view: Option<ViewSchema>,
    publish: Option<Publish>,
    pub methods: BTreeMap<Arc<str>, Arc<Method>>,
}

/// An error has one sentence per fault.
pub fn check(description: &Description) -> Result<CheckedDescription, Vec<String>> {
    let mut faults = Faults::default();
    let pool = descriptor::read(&description.file_descriptor_set);
    let pool = pool.map_err(|fault| faults.add(fault)).ok();
    let types = &description.entity_types;
    if types.is_empty() {
        faults.add("the module describes no entity type".to_owned());
    }
    if types.len() > ENTITY_TYPES_PER_MODULE_MAX {
        let count = types.len();
        faults.add(format!(
            "the module describes {count} entity types; the limit is {ENTITY_TYPES_PER_MODULE_MAX}"
        ));
        return Err(faults.told());
    }
    find_duplicates(types, &mut faults);
    let mut routes = HashMap::new();
    let source = pool.as_ref().map(|pool| (pool, MessageSchemas::of(pool.all_messages())));
    let mut checked = Vec::with_capacity(types.len());
    for entity_type in types {
        checked.extend(check_type(
            entity_type,
            description.interfaces,
            source.as_ref(),
            &mut routes,
            &mut faults,
        ));
    }
    // A query that names a view with a fault would only add confusion.
    if let Some(pool) = pool.as_ref().filter(|_| faults.is_empty()) {
        let mut views: Vec<_> = checked.iter_mut().filter_map(|it| it.view.as_mut()).collect();
        view_queries::link(&mut views, pool).into_iter().for_each(|fault| faults.add(fault));
    }
    let unknown = faults.unknown.as_deref();
    if let Some(fault) = unknown.and_then(|does| needs_newer_host(&description.sdk, does)) {
        return Err(vec![descriptor::shorten(fault)]);
    }
    match pool {
        Some(pool) if faults.is_empty() => {
            let sdk = text::clip(&description.sdk, SDK_NAME_BYTES_MAX).to_owned();
            Ok(CheckedDescription { sdk, pool, entity_types: checked })
        }
        _ => Err(faults.told()),
    }
}

/// A module and its services, ready to be made live.
pub fn assemble(
    digest: Digest,
    name: &str,
    component: Component,
    files: Option<Arc<StaticFolder>>,
    description: &Description,
    checked: CheckedDescription,
    output: &OutputLog,
) -> (Arc<Module>, Vec<Arc<Service>>) {
    let module = Arc::new(Module {
        settings: Default::default(),
        topics: Default::default(),
        digest,
        name: name.to_owned(),
        sdk: checked.sdk,
        component,
        files,
        pool: checked.pool,
        file_descriptor_set: description.file_descriptor_set.clone().into(),
        comments: OnceLock::new(),
    });
    let types = checked.entity_types.into_iter();
    let services = types.filter_map(|checked| service(checked, &module, output)).collect();
    (module, services)
}

/// None only for a type with a fault, which [`check`] does not return: a workflow without a method, or a view without a schema.
fn service(checked: CheckedType, module: &Arc<Module>, output: &OutputLog) -> Option<Arc<Service>> {
    let TypeName { service: name, kind, journal } = checked.name;
    let Settings { limits, share, history, lifetime, is_durable, handler, .. } = checked.settings;
    let component = module.component.clone();
    let of_kind = match kind {
        Kind::EventSourced => KindParts::EventSourced { publish: checked.publish },
        Kind::Value => KindParts::Value { publish: checked.publish, history },
        Kind::Workflow => {
            let other = checked.methods.values().next()?;
            let start = descriptor::start_of_workflow(other.descriptor.parent_service())?;
            KindParts::Workflow {
                start: start.name().into(),
                result: Arc::new(Method::of_host(other, &name, RESULT_METHOD)),
            }
        }
        Kind::Replicated => {
            KindParts::Replicated { pool: Pool::new(component, name.to_arc(), limits), is_durable }
        }
        Kind::Action => {
            KindParts::Action { pool: Pool::new(component, name.to_arc(), limits), handler }
        }
        Kind::View => KindParts::View {
            pool: Pool::new(component, name.to_arc(), limits),
            schema: Box::new(checked.view?),
        },
    };
    Some(Arc::new(Service {
        name,
        kind,
        journal,
        module: Arc::clone(module),
        snapshot_every: checked.snapshot_every,
        passivate_after: checked.passivate_after,
        limits,
        share: share as usize,
        lifetime,
        of_kind,
        methods: checked.methods,
        in_hand: Default::default(),
        output: output.clone(),
    }))
}

/// Sentences for the author of a module, bounded in number and length.
#[derive(Default)]
struct Faults {
    told: Vec<String>,
    untold: usize,
    /// The module asks for something that this host does not know, and a newer one might.
    unknown: Option<String>,
    /// The methods with a `(stead.cron)` so far.
    schedules: usize,
}

impl Faults {
    fn add(&mut self, fault: String) {
        if self.told.len() < FAULTS_TOLD_MAX {
            self.told.push(descriptor::shorten(fault));
        } else {
            self.untold += 1;
        }
    }

    fn is_empty(&self) -> bool {
        self.told.is_empty()
    }

    fn told(mut self) -> Vec<String> {
        if self.untold > 0 {
            self.told.push(format!("and {} more", self.untold));
        }
        self.told
    }
}

fn find_duplicates(types: &[EntityType], faults: &mut Faults) {
    let (mut services, mut journals) = (HashSet::new(), HashSet::new());
    for entity_type in types {
        let (service, journal) = (&entity_type.service, &entity_type.journal_name);
        if !services.insert(service) {
            faults.add(format!("{service}: the module describes this service twice"));
        }
        if !journals.insert(journal) {
            faults.add(format!(
                "{service}: another entity type has the journal name {journal:?} too"
            ));
        }
    }
}

/// `routes` has the method of each route so far.
fn find_equal_routes(
    service: &ServiceDescriptor,
    routes: &mut HashMap<String, String>,
    faults: &mut Faults,
) {
    for method in service.methods().take(METHODS_PER_SERVICE_MAX) {
        let rule = descriptor::http_rule(&method).unwrap_or_default();
        for route in template::routes(&rule).into_iter().take(TEMPLATES_PER_METHOD_MAX) {
            let name = method.full_name();
            let other = routes.entry(route.clone()).or_insert_with(|| name.to_owned());
            if other != name {
                faults.add(format!("{name}: {other} has the HTTP route {route} already"));
            }
        }
    }
}

fn check_type(
    entity_type: &EntityType,
    interfaces: Interfaces,
    source: Option<&(&DescriptorPool, MessageSchemas)>,
    routes: &mut HashMap<String, String>,
    faults: &mut Faults,
) -> Option<CheckedType> {
    let service = &entity_type.service;
    let journal = &entity_type.journal_name;
    if let Some(package) = RESERVED_PACKAGES.iter().find(|package| service.starts_with(**package)) {
        faults.add(format!("{service}: the package {package}* belongs to the host"));
    }
    if [AWARENESS_JOURNAL, SCHEDULES_JOURNAL, SUBSCRIPTIONS_JOURNAL, ACTIONS_JOURNAL]
        .contains(&journal.as_str())
    {
        faults.add(format!("{service}: the journal name {journal:?} belongs to the host"));
    }
    if !is_journal_name(journal) {
        faults.add(format!(
            "{service}: the journal name {journal:?} is not 1 to {JOURNAL_NAME_BYTES_MAX} characters \
             of A-Za-z0-9._-"
        ));
    }
    let kind = kind(entity_type, interfaces, faults);
    let settings = settings::settings(entity_type, kind, faults);
    let (pool, schemas) = source?;
    let Some(descriptor) = pool.get_service_by_name(service) else {
        faults.add(format!("{service}: no such service in the file descriptor set"));
        return None;
    };
    find_equal_routes(&descriptor, routes, faults);
    let methods = check_methods(&descriptor, schemas, kind, faults);
    let publish = topics::of_service(&descriptor, kind, &methods);
    let publish = publish.map_err(|fault| faults.add(format!("{service}: {fault}"))).ok().flatten();
    let view = match (kind, settings.journal.clone()) {
        (Some(Kind::View), Some(journal)) => ViewSchema::of(&descriptor, journal, settings.version)
            .map_err(|found| found.into_iter().for_each(|fault| faults.add(fault)))
            .ok(),
        _ => None,
    };
    Some(CheckedType {
        name: TypeName {
            service: ServiceName::from(descriptor.full_name()),
            kind: kind?,
            journal: JournalName::from(journal.as_str()),
        },
        snapshot_every: match entity_type.snapshot_every {
            0 => SNAPSHOT_EVERY_DEFAULT,
            every => every,
        },
        passivate_after: match entity_type.passivate_after_ms {
            0 => PASSIVATE_AFTER_DEFAULT,
            ms => Duration::from_millis(ms.into()),
        },
        settings,
        view,
        publish,
        methods,
    })
}

fn kind(entity_type: &EntityType, interfaces: Interfaces, faults: &mut Faults) -> Option<Kind> {
    let (service, name) = (&entity_type.service, &entity_type.kind);
    let Some(kind) = Kind::parse(name) else {
        faults.unknown.get_or_insert_with(|| format!("has a function of the kind {name:?}"));
        let known = Kind::ALL.map(Kind::name).join(", ");
        faults
            .add(format!("{service}: this host has no kind {name:?}; the kinds it knows: {known}"));
        return None;
    };
    let (interface, exported) = match kind {
        Kind::EventSourced | Kind::Value | Kind::Workflow => ("entity", interfaces.entity),
        Kind::Replicated => ("replicated", interfaces.replicated),
        Kind::Action => ("action", interfaces.action),
        Kind::View => ("view", interfaces.view),
    };
    if !exported {
        faults.add(format!(
            "{service}: its kind {kind} needs the interface stead:function/{interface}, which the \
             component does not export"
        ));
    }
    Some(kind)
}

pub fn is_journal_name(name: &str) -> bool {
    text::is_plain_name(name, JOURNAL_NAME_BYTES_MAX)
}

fn check_methods(
    service: &ServiceDescriptor,
    schemas: &MessageSchemas,
    kind: Option<Kind>,
    faults: &mut Faults,
) -> BTreeMap<Arc<str>, Arc<Method>> {
    let name = service.full_name();
    let count = service.methods().len();
    if count == 0 {
        faults.add(format!("{name}: the service has no method"));
    }
    if count > METHODS_PER_SERVICE_MAX {
        faults.add(format!(
            "{name}: the service has {count} methods; the limit is {METHODS_PER_SERVICE_MAX}"
        ));
        return BTreeMap::new();
    }
    let mut methods = BTreeMap::new();
    for descriptor in service.methods() {
        if let Some(method) = check_method(descriptor, schemas, kind, faults) {
            methods.insert(Arc::clone(&method.name), Arc::new(method));
        }
    }
    methods
}

fn check_method(
    descriptor: MethodDescriptor,
    schemas: &MessageSchemas,
    kind: Option<Kind>,
    faults: &mut Faults,
) -> Option<Method> {
    let has_entities = kind.is_none_or(Kind::has_entities);
    let full_name = descriptor.full_name().to_owned();
    let mut add = |fault: String| faults.add(format!("{full_name}: {fault}"));
    let is_streamed_command = live_method::is_streamed_command(&descriptor, kind);
    if is_streamed_command && !(kind == Some(Kind::Replicated) && descriptor.is_server_streaming())
    {
        add("only a method of a replicated entity whose answer streams can be a \
             (stead.streamed_command)"
            .to_owned());
    }
    let mut answered_by = None;
    let is_connection = connection_method::is_connection(&descriptor, kind);
    if has_entities && descriptor.is_client_streaming() {
        if !is_connection {
            add("its request streams, which only an event-sourced or value entity takes, and only if the \
                 response streams too; make it such a connection, or unary".to_owned());
        }
    } else if has_entities && descriptor.is_server_streaming() && !is_streamed_command {
        let answering = live_method::answered_by(&descriptor).and_then(|answering| {
            Access::check_live(&descriptor, &answering)?;
            Ok(answering.name().into())
        });
        let other_cure = if kind == Some(Kind::Replicated) {
            "; or give it a handler of its own with option (stead.streamed_command) = true"
        } else {
            ""
        };
        answered_by = answering.map_err(|fault| add(fault + other_cure)).ok();
    }
    match descriptor::try_http_rule(&descriptor) {
        Ok(None) => {}
        Ok(Some(_)) if descriptor.is_client_streaming() && !is_connection => {
            add("its request streams, which HTTP/JSON cannot carry; take its google.api.http away"
                .to_owned())
        }
        Ok(Some(rule)) => template::check(&rule, &descriptor).into_iter().for_each(&mut add),
        Err(error) => add(format!("its google.api.http cannot be read: {error}")),
    }
    let is_cacheable = descriptor::is_cacheable(&descriptor);
    let may_be = has_entities && !descriptor.is_server_streaming();
    if is_cacheable && !(may_be && descriptor::has_no_side_effects(&descriptor)) {
        add("only a unary method of an entity that is declared NO_SIDE_EFFECTS can be \
             (stead.cacheable)"
            .to_owned());
    }
    let document = kind.map(|kind| DocumentMethod::of(&descriptor, kind));
    let is_document = matches!(document, Some(Ok(Some(_))));
    if let Some(Err(fault)) = document {
        add(fault);
    }
    let is_durable_stream = descriptor.output().full_name() == "stead.stream.v1.Stream";
    let has_journal = kind.is_none_or(|kind| kind == Kind::EventSourced);
    if is_durable_stream && (!has_journal || descriptor.is_server_streaming()) {
        add("only a unary method of an event-sourced entity can answer stead.stream.v1.Stream"
            .into());
    }
    let consume = match kind {
        Some(Kind::Action) => Consume::of(&descriptor).unwrap_or_else(|found| {
            found.into_iter().for_each(&mut add);
            None
        }),
        _ => None,
    };
    let (subscribe, publish) = topics::of_method(&descriptor, kind, consume.is_some())
        .map_err(&mut add)
        .unwrap_or_default();
    let limit = MethodLimit::of(&descriptor, kind.unwrap_or(Kind::Action), is_document);
    let limit = limit.map_err(&mut add).unwrap_or_default().map(Box::new);
    let edge = EdgeOptions::of(&descriptor, kind.unwrap_or(Kind::Action));
    let edge = edge.map_err(&mut add).unwrap_or_default();
    let until_ended = descriptor::is_until_ended(&descriptor);
    if until_ended && !can_await_end(&descriptor, kind) {
        add("only a unary START or QUERY method of a workflow that is not (stead.cacheable) can be (stead.until_ended)".into());
    }
    if crate::view::is_fresh(&descriptor) && kind.is_some_and(|kind| kind != Kind::View) {
        add("only a method of a view can be (stead.fresh); move the option to the query that this method calls".into());
    }
    let has_query = stead_query::declared_query(&descriptor).is_some();
    if has_query && kind.is_some_and(|kind| kind != Kind::View) {
        add("only a method of a view can have a (stead.query); move it to the view's service"
            .into());
    }
    let is_get = kind == Some(Kind::View)
        && !has_query
        && descriptor.input().fields().any(|field| descriptor::is_entity_key(&field));
    let has_key = has_entities || is_get;
    let key = match has_key.then(|| KeyReader::new(&descriptor.input())).transpose() {
        Ok(key) => key,
        Err(found) => {
            found.into_iter().for_each(&mut add);
            return None;
        }
    };
    let schedule = Schedule::is_declared(&descriptor)
        .then(|| check_schedule(&descriptor, kind, key.as_ref(), consume.is_some(), faults))
        .flatten();
    // A method that claims two of these has a fault.
    let responds = if let Some(answered_by) = answered_by {
        ResponseMode::Live { answered_by }
    } else if is_connection {
        let limited_by = limit.as_ref().map(|limit| limit.declared.by.as_str());
        ResponseMode::Connection(LastingFields::of(&descriptor, limited_by))
    } else if is_streamed_command {
        ResponseMode::StreamedCommand
    } else if is_durable_stream {
        ResponseMode::DurableStream { grants_journal: descriptor::may_serve_get(&descriptor) }
    } else if until_ended {
        ResponseMode::UntilEnded
    } else {
        ResponseMode::Plain
    };
    let source = match (consume, subscribe) {
        (Some(consume), _) => Some(MethodSource::Journal { consume, publish }),
        (None, Some(subscribe)) => Some(MethodSource::Topic { subscribe, publish }),
        (None, None) => None,
    };
    let service = descriptor.parent_service().full_name();
    Some(Method {
        name: descriptor.name().into(),
        path: format!("/{service}/{}", descriptor.name()).into(),
        key,
        access: Arc::new(Access::of(&descriptor)),
        responds,
        is_cacheable,
        source,
        schedule,
        limit,
        edge,
        request: schemas.schema(&descriptor.input())?,
        response: schemas.schema(&descriptor.output())?,
        metrics: OnceLock::new(),
        unkeyed_forward_warning: Once::new(),
        descriptor,
    })
}

fn can_await_end(method: &MethodDescriptor, kind: Option<Kind>) -> bool {
    let starts = descriptor::start_of_workflow(method.parent_service()).as_ref() == Some(method);
    kind.is_none_or(|kind| kind == Kind::Workflow)
        && (starts || descriptor::is_workflow_query(method))
        && !method.is_server_streaming()
        && !descriptor::is_cacheable(method)
}

fn check_schedule(
    method: &MethodDescriptor,
    kind: Option<Kind>,
    key: Option<&KeyReader>,
    consumes: bool,
    faults: &mut Faults,
) -> Option<Box<Schedule>> {
    faults.schedules += 1;
    let schedule = if faults.schedules > SCHEDULES_PER_MODULE_MAX {
        Err(format!(
            "the module has more than {SCHEDULES_PER_MODULE_MAX} methods with a (stead.cron); use timers of entities"
        ))
    } else if matches!(kind, Some(Kind::Workflow | Kind::View)) {
        // A workflow with a fixed id would start only once.
        Err("only a method of an action or an entity can have a (stead.cron); schedule an action that calls this one"
            .into())
    } else if consumes {
        Err("it consumes events, so it cannot have a (stead.cron); give the schedule a method of its own".into())
    } else {
        Schedule::of(method, key)
    };
    schedule
        .map(Box::new)
        .map_err(|fault| faults.add(format!("{}: {fault}", method.full_name())))
        .ok()
}

#[cfg(test)]
mod tests;
