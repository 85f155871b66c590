//! Calls the model entities of `tests/guests/tck-model` over HTTP/JSON. They do what a command tells
//! them.
//!
//! The same models exist in other languages. `STEAD_TEST_LANGUAGE` selects one by the ending of its guest: with `ts`
//! it is `tck-model-ts`, which has models of every kind.

use serde_json::{Value, json};

use crate::client::Answer;
use crate::eventually::becomes;
use crate::host::{Host, Options};

/// The guest with models of every kind.
pub const EVERY_KIND: &str = "tck-every-kind";

/// A kind of entity with models.
#[derive(Clone, Copy, Debug)]
pub struct Kind {
    pub guest: &'static str,
    /// The entity type that the tests call.
    pub model: &'static str,
    /// The entity type that receives forwards and effects.
    pub two: &'static str,
    /// An entity type that is passivated after 100 ms.
    pub configured: &'static str,
    /// The action that changes the state.
    change: &'static str,
    /// Whether changes add up, or replace each other.
    adds_up: bool,
}

pub const EVENT_SOURCED: Kind = Kind {
    guest: "tck-model",
    model: "stead.tck.v1.EventSourcedModel",
    two: "stead.tck.v1.EventSourcedTwo",
    configured: "stead.tck.v1.EventSourcedConfigured",
    change: "emit",
    adds_up: true,
};

pub const VALUE: Kind = Kind {
    guest: EVERY_KIND,
    model: "stead.tck.v1.ValueEntityModel",
    two: "stead.tck.v1.ValueEntityTwo",
    configured: "stead.tck.v1.ValueEntityConfigured",
    change: "update",
    adds_up: false,
};

/// Event-sourced entities, in a guest that has models of every kind.
pub const BESIDE_EVERY_KIND: Kind = Kind { guest: EVERY_KIND, ..EVENT_SOURCED };

impl Kind {
    /// An action that emits an event or updates the state.
    pub fn change(&self, value: &str) -> Value {
        json!({(self.change): {"value": value}})
    }

    /// The state after these changes.
    pub fn after(&self, changes: &[&str]) -> String {
        match self.adds_up {
            true => changes.concat(),
            false => changes.last().copied().unwrap_or_default().to_owned(),
        }
    }
}

pub fn emit(value: &str) -> Value {
    EVENT_SOURCED.change(value)
}

pub fn update(value: &str) -> Value {
    VALUE.change(value)
}

pub fn delete() -> Value {
    json!({"delete": {}})
}

pub fn fail(message: &str) -> Value {
    json!({"fail": {"message": message}})
}

/// An action that traps.
pub fn crash() -> Value {
    crash_unless("")
}

/// An action that traps unless the state contains this text.
pub fn crash_unless(text: &str) -> Value {
    json!({"crash": {"unless": text}})
}

/// An action that forwards to the second service, which does this and answers.
pub fn forward(id: &str, actions: &[Value]) -> Value {
    json!({"forward": {"id": id, "actions": actions}})
}

/// An action with an effect on the second service, which does this.
pub fn effect(id: &str, actions: &[Value]) -> Value {
    json!({"effect": {"id": id, "actions": actions}})
}

/// The same, but the answer waits for the effect.
pub fn synchronous(id: &str, actions: &[Value]) -> Value {
    json!({"effect": {"id": id, "actions": actions, "synchronous": true}})
}

/// Sends the same forward or effect through an action function.
pub fn through_an_action(mut action: Value) -> Value {
    for call in action.as_object_mut().expect("an action").values_mut() {
        call["throughAnAction"] = json!(true);
    }
    action
}

/// The guest with the models of a kind, in the language under test.
fn guest(kind: Kind) -> String {
    match std::env::var("STEAD_TEST_LANGUAGE") {
        Ok(language) if !language.is_empty() => format!("tck-model-{language}"),
        _ => kind.guest.to_owned(),
    }
}

/// A host with the models of a kind.
pub struct Model {
    pub host: Host,
    pub kind: Kind,
}

impl Model {
    pub async fn start(kind: Kind) -> Self {
        Self::with(Options::default(), kind).await
    }

    pub async fn with(options: Options, kind: Kind) -> Self {
        let model = Self { host: options.start().await, kind };
        model.deploy().await;
        model
    }

    /// Deploys the models again, after something else was deployed.
    pub async fn deploy(&self) {
        self.host.deploy(&guest(self.kind)).await;
    }

    pub async fn kill_and_restart(self) -> Self {
        Self { host: self.host.kill_and_restart().await, kind: self.kind }
    }

    pub async fn process(&self, id: &str, actions: &[Value]) -> Answer {
        let request = json!({"id": id, "actions": actions});
        self.host.services.post(&format!("/{}/Process", self.kind.model), &request).await
    }

    /// Sends a command and returns the state after it. The command must not be forwarded.
    pub async fn state(&self, id: &str, actions: &[Value]) -> String {
        message(self.process(id, actions).await)
    }

    /// The state of an entity of the second service.
    pub async fn two(&self, id: &str) -> String {
        self.tell_two(id, &[]).await
    }

    pub async fn tell_two(&self, id: &str, actions: &[Value]) -> String {
        let path = format!("/{}/Call", self.kind.two);
        let request = json!({"id": id, "actions": actions});
        message(self.host.services.post(&path, &request).await)
    }

    /// Waits until an entity of the second service has this state.
    pub async fn two_becomes(&self, id: &str, wanted: &str) {
        let what = format!("the state of {id}");
        becomes(&what, wanted.to_owned(), async || self.two(id).await).await;
    }

    /// The values in the journal of an entity: events or states, and `None` where a state was
    /// deleted.
    pub async fn stored(&self, id: &str) -> Vec<Option<String>> {
        self.journal(self.kind.model, id).await
    }

    pub async fn stored_by_two(&self, id: &str) -> Vec<Option<String>> {
        self.journal(self.kind.two, id).await
    }

    async fn journal(&self, service: &str, id: &str) -> Vec<Option<String>> {
        let events = self.host.events(service, id).await;
        events.iter().map(|event| Some(event["json"]["value"].as_str()?.to_owned())).collect()
    }
}

#[track_caller]
fn message(answer: Answer) -> String {
    answer.ok()["message"].as_str().expect("a message").to_owned()
}

/// The expected result of [`Model::stored`] if nothing was deleted.
pub fn values(values: &[&str]) -> Vec<Option<String>> {
    values.iter().map(|value| Some((*value).to_owned())).collect()
}
