//! Uses all features at once, for the model test: see docs/internals/model.md.

mod crowd;
mod entities;
mod members;
mod readers;
mod rooms;
mod sagas;
mod talks;
mod variant;

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("everything.v1");
}

use std::time::Duration;

use api::{CardViewRows, FileViewRows, LedgerViewRows, LogViewRows, NoteViewRows};
use api::{Cards, Files, Jobs, LateReader, Ledgers, Logs, Notes, Readers, Sinks, Target, Traces};
use entities::{Job, Note, Page};
use readers::{Fold, KeepingFold, Reporter};
use stead_sdk::EntityType;
use stead_sdk::web::HandlerType;
use talks::Talk;
use variant::is;

/// Not made by `export!`, since the variants differ in their services.
struct Module;

impl stead_sdk::__private::Module for Module {
    fn entity_types() -> Vec<EntityType> {
        let version = 1 + u32::from(is("newer"));
        let idle = if is("newer") { Duration::from_hours(30 * 24) } else { Duration::from_secs(4) };
        let mut types = vec![
            EntityType::event_sourced(Ledgers::<Page>(), "ledger").snapshot_every(5).share(8),
            EntityType::event_sourced(Logs::<Page>(), "log")
                .keep_events(4)
                .snapshot_every(10_000)
                .share(8),
            EntityType::event_sourced(Traces::<Page>(), "trace").keep_events(4).snapshot_every(7),
            EntityType::event_sourced(Files::<Page>(), "file"),
            EntityType::value(Notes::<Note>(), "note").history(3).share(8),
            EntityType::value(Cards::<Note>(), "card").expire_after(idle),
            EntityType::workflow(Jobs::<Job>(), "job").retention(Duration::from_secs(1)),
            EntityType::workflow(api::Sagas::<sagas::Saga>(), "saga"),
            EntityType::workflow(api::Talks::<Talk>(), "talk"),
            EntityType::workflow(api::Listeners::<Talk>(), "listener"),
            EntityType::workflow(api::Children::<Talk>(), "child")
                .retention(Duration::from_secs(1)),
            EntityType::event_sourced(api::Desks::<Page>(), "desk"),
            EntityType::event_sourced(api::Members::<members::Member>(), "member"),
            EntityType::event_sourced(Sinks::<Page>(), "sink").share(8),
            EntityType::event_sourced(api::Halls::<rooms::Hall>(), "hall").share(8),
            EntityType::value(api::Booths::<api::Transcript>(), "booth"),
            EntityType::action(Target::<Reporter>()),
            EntityType::action(api::Paced::<Reporter>()),
            HandlerType::new::<Reporter>("everything.Web", "/outlast").into(),
            EntityType::view::<Fold>(LogViewRows(), "log"),
            EntityType::view::<KeepingFold>(CardViewRows(), "card"),
        ];
        if !is("bare") {
            types.extend([
                EntityType::action(Readers::<Reporter>()),
                EntityType::view::<Fold>(LedgerViewRows(), "ledger").version(version),
                EntityType::view::<Fold>(FileViewRows(), "file"),
                EntityType::view::<Fold>(NoteViewRows(), "note"),
            ]);
        }
        if !is("bare") && !is("first") {
            types.push(EntityType::action(LateReader::<Reporter>()));
        }
        if is("newer") {
            types.push(EntityType::action(api::NewerClub::<Reporter>()));
            types.push(EntityType::action(api::Added::<Reporter>()));
        } else if !is("bare") {
            types.push(EntityType::action(api::Club::<Reporter>()));
        }
        types
    }
}

stead_sdk::__export_module!(Module);
