//! Finds out whether new code can read what is stored, and whether it reads the same each time.
//!
//! This process loads the module itself, from the host's cache, and folds the events of each entity twice in one
//! instance. A state that follows from the events alone is the same both times.

use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection};
use crate::failed::Failed;
use crate::limits;
use crate::module_file::ModuleFile;
use crate::output::Printer;
use stead_common::Message;
use stead_registry::history;
use stead_registry::kind::workflow;
use stead_registry::verify_report::{UnreadableJournal, VerifyReport, by_reason};
use stead_registry::{Kind, Service};
use stead_wasm::{Engine, Failure, Instance, SharedInstance, TimedEvent};

/// Loads entities with the code that was just deployed, and says what is wrong with it. False if it cannot read some.
///
/// The host's `report` covers more entities, but only for code that was not live before.
pub async fn check(
    engine: &Engine,
    file: &ModuleFile,
    report: &VerifyReport,
    admin: &mut AdminConnection,
    out: &Printer,
) -> Result<bool, Failed> {
    let request = api::ListEntitiesRequest {
        page_size: limits::ENTITIES_RELOADED_MAX as i32,
        ..Default::default()
    };
    let entities = admin.call(AdminApi::list_entities, request).await?.entities;
    if entities.is_empty() {
        return Ok(true);
    }
    let cannot = |reason: String| Failed::local(format!("cannot check what is stored: {reason}"));
    let module = crate::check::load(engine, file).await.map_err(|failed| cannot(failed.message))?;
    let named_by_host = report.unreadable.iter().map(UnreadableJournal::with_reason);
    let mut unreadable: Vec<_> =
        named_by_host.map(|(name, reason)| (name, reason.to_owned())).collect();
    let mut unsteady = Vec::new();
    for entity in entities {
        // An entity with only timers or connections is listed, but has nothing to read.
        if entity.seq == 0 {
            continue;
        }
        let mut services = module.services.iter();
        let is_its = |service: &&std::sync::Arc<Service>| {
            service.kind.folds_journals() && service.journal.as_str() == entity.journal
        };
        let Some(service) = services.find(is_its) else { continue };
        let name = format!("{}/{}", entity.journal, entity.id);
        if service.kind == Kind::Workflow && has_ended(admin, &entity).await? {
            continue;
        }
        let mut stored = stored(admin, service.kind, &entity).await?;
        // Only the host knows which events count.
        if stored.iter().any(|timed| history::is_of_host(&timed.event)) {
            continue;
        }
        let is_whole = stored.len() as u64 == entity.seq;
        if service.kind == Kind::Workflow {
            // New code never gets the earlier runs, and a first page may have only those.
            let run = stored
                .iter()
                .rposition(|timed| &*timed.event.type_name == "stead.workflow.v1.Started");
            let Some(run) = run.filter(|_| is_whole) else { continue };
            stored.drain(..run);
        }
        match fold_twice(service, &entity.id, &stored).await {
            // The second fold may find no room beside the garbage of the first.
            Ok(true) | Err(Failure::Crowded | Failure::LargeState { .. }) => {}
            Ok(false) => unsteady.push(name),
            Err(_) if report.unreadable_count > 0 => {}
            Err(failure) => unreadable.push((name, failure.to_string())),
        }
    }
    let unreadable =
        by_reason(unreadable.iter().map(|(name, reason)| (name.clone(), reason.as_str())));
    if !unreadable.is_empty() {
        out.warn(&format!(
            "the new code cannot read what is stored:\n  {}\nhave it accept the old data, or forget all data",
            unreadable.join("\n  ")
        ));
    }
    if !unsteady.is_empty() {
        out.warn(&format!(
            "the state depends on something else than the events, such as a global variable: folding the same events \
             again gave another state for\n  {}",
            unsteady.join("\n  ")
        ));
    }
    Ok(unreadable.is_empty())
}

/// The code never replays a workflow that has ended.
async fn has_ended(
    admin: &mut AdminConnection,
    entity: &api::EntitySummary,
) -> Result<bool, Failed> {
    let (entity_type, id) = (entity.journal.clone(), entity.id.clone());
    let request = api::ListEventsRequest {
        entity_type,
        id,
        from: entity.seq,
        page_size: 1,
        show_deleted: false,
    };
    let last = admin.call(AdminApi::list_events, request).await?.events.pop();
    Ok(last.is_some_and(|event| workflow::is_end(&Message::new(&*event.r#type, event.data))))
}

/// The events of an entity, but not more than one page of them; or the state of a value entity.
async fn stored(
    admin: &mut AdminConnection,
    kind: Kind,
    entity: &api::EntitySummary,
) -> Result<Vec<TimedEvent>, Failed> {
    let (entity_type, id) = (entity.journal.clone(), entity.id.clone());
    if kind == Kind::Value {
        let request = api::GetStateRequest { entity_type, id, ..Default::default() };
        let state = admin.call(AdminApi::get_state, request).await?;
        let state = (!state.r#type.is_empty()).then(|| Message::new(&*state.r#type, state.data));
        return Ok(TimedEvent::all_at(0, state.as_slice()));
    }
    let page_size = limits::LIST_PAGE_MAX as i32;
    let request =
        api::ListEventsRequest { entity_type, id, from: 0, page_size, show_deleted: false };
    let events = admin.call(AdminApi::list_events, request).await?.events;
    Ok(events.into_iter().map(timed).collect())
}

fn timed(listed: api::Event) -> TimedEvent {
    let time = listed.time.unwrap_or_default();
    let at_ms =
        time.seconds.saturating_mul(1_000).saturating_add(i64::from(time.nanos) / 1_000_000);
    TimedEvent { at_ms: at_ms as u64, event: Message::new(&*listed.r#type, listed.data) }
}

/// Whether the state is the same both times.
async fn fold_twice(service: &Service, id: &str, stored: &[TimedEvent]) -> Result<bool, Failure> {
    let component = &service.module.component;
    let shared = SharedInstance::start(component, service.name.as_str(), service.limits)?;
    let mut states = Vec::new();
    for _ in 0..2 {
        let mut instance = shared.add(id).await?;
        states.push(fold(service.kind, &mut instance, stored)?);
        if service.kind == Kind::Workflow {
            workflow::replayed_markers(&mut instance)?;
        }
        instance.release();
    }
    Ok(states[0] == states[1])
}

fn fold(
    kind: Kind,
    instance: &mut Instance,
    stored: &[TimedEvent],
) -> Result<Option<Message>, Failure> {
    match (kind, stored) {
        (Kind::Value, [state]) => instance.restore(&state.event)?,
        (Kind::Value, _) => {}
        (Kind::Workflow, _) => workflow::commands(stored).try_for_each(|it| instance.apply(it))?,
        _ => instance.apply(stored)?,
    }
    instance.snapshot()
}
