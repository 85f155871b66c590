//! Causes each kind of work and holds it back until a given time, for the test in `tests/crossing`.

mod actions;
mod entities;
mod workflows;

#[allow(dead_code)]
mod api {
    stead_sdk::include_proto!("crossing.v1");
}

use std::time::Duration;

use actions::Courier;
use api::{Piece, SinksClient};
use entities::{Counter, Log};
use stead_sdk::{Call, EntityType};
use workflows::{Child, Flow, Listener};

const HOUR: Duration = Duration::from_hours(1);
/// The test writes the name of a variant over the dashes in the component.
const VARIANT: &str = "variant=-----";

fn is_variant(name: &str) -> bool {
    std::hint::black_box(VARIANT).contains(name)
}

impl Piece {
    /// The same piece for another entity of its cell.
    fn addressed(&self, role: &str) -> Self {
        Self { id: format!("{}.{role}", self.cell), ..self.clone() }
    }

    fn unheld(&self) -> Self {
        Self { held_until_ms: 0, ..self.clone() }
    }

    fn call_of_target(&self) -> Call<()> {
        let piece = self.addressed("target");
        if self.is_paced { SinksClient::take_paced(piece) } else { SinksClient::take(piece) }
    }

    fn call_of_sequel(&self) -> Call<()> {
        SinksClient::take(Self { is_forwarded: false, ..self.addressed("sequel") })
    }
}

/// Not made by `export!`, since the variants differ in their services.
struct Module;

impl stead_sdk::__private::Module for Module {
    fn entity_types() -> Vec<EntityType> {
        let mut types = vec![
            EntityType::value(api::Sources::<Counter>(), "source"),
            EntityType::event_sourced(api::Logs::<Log>(), "log"),
            EntityType::workflow(api::Flows::<Flow>(), "flow"),
            EntityType::action(api::Senders::<Courier>()),
        ];
        if !is_variant("bare") {
            types.extend([
                EntityType::value(api::Sinks::<Counter>(), "sink"),
                EntityType::workflow(api::Children::<Child>(), "child"),
                EntityType::workflow(api::Listeners::<Listener>(), "listener"),
                EntityType::action(api::Readers::<Courier>()),
            ]);
        }
        if is_variant("newer") {
            types.push(EntityType::action(api::Audits::<Courier>()));
        }
        types
    }
}

stead_sdk::__export_module!(Module);
