//! What `export!` declares of an HTTP handler.

use crate::json;
use crate::module::EntityType;
use crate::service::Service;
use crate::web::{Handler, dispatch};

/// A handler with its settings: `http Site, prefix = "/api", rate_per_address = "10/s"`.
pub struct HandlerType {
    action: EntityType,
    /// The fields of `(stead.limit)` and of `(stead.needs)`.
    limit: Vec<(String, String)>,
    needs: Vec<(String, String)>,
}

impl HandlerType {
    /// A module replaces the live one that has a function of this name. `export!` names a handler after its
    /// crate and its type.
    pub fn new<H: Handler>(name: &'static str, prefix: &str) -> Self {
        let action =
            EntityType::action(Service { name, descriptors: &[], dispatch: dispatch::<H> });
        Self { action, limit: Vec::new(), needs: Vec::new() }.setting("http-prefix", prefix)
    }

    fn setting(self, name: &'static str, value: impl ToString) -> Self {
        Self { action: self.action.setting(name, value), ..self }
    }

    /// Keeps the name when the crate or the type is renamed.
    pub fn name(mut self, name: &'static str) -> Self {
        (self.action.service, self.action.journal) = (name, name);
        self
    }

    /// Limits the body of a request; the default is 16 MiB.
    pub fn body_max_bytes(self, bytes: u64) -> Self {
        self.setting("body-max-bytes", bytes)
    }

    /// Limits the time until the head of the response, at most 600000; the default is 30000.
    pub fn timeout_ms(self, milliseconds: u32) -> Self {
        self.setting("timeout-ms", milliseconds)
    }

    /// Lets the forms of other sites post to the handler. By default the host refuses them.
    pub fn cross_site_forms(self, are_allowed: bool) -> Self {
        self.setting("cross-site-forms", are_allowed)
    }

    /// Names the claim that stands for `sub` in `call_as`, such as `user_id`.
    pub fn user_claim(self, claim: &str) -> Self {
        self.setting("user-claim", claim)
    }

    /// Adds a rate, such as `10/min`, for each address of a client. Further requests get 429.
    pub fn rate_per_address(mut self, rate: &str) -> Self {
        self.limit.push(("perAddress".into(), rate.into()));
        self
    }

    /// The same for each caller whose token the host has checked. Others count by their address.
    pub fn rate_per_caller(mut self, rate: &str) -> Self {
        self.limit.push(("perCaller".into(), rate.into()));
        self
    }

    /// Adds a rate for all requests together, in the whole cluster. Further requests wait.
    pub fn rate(mut self, rate: &str) -> Self {
        self.limit.push(("rate".into(), rate.into()));
        self
    }

    /// Limits the requests that run at once in the whole cluster. Further requests wait.
    pub fn concurrency(mut self, requests: u32) -> Self {
        self.limit.push(("concurrency".into(), requests.to_string()));
        self
    }

    /// Adds an origin, such as `https://api.example.com`, that a deploy must grant.
    pub fn needs_origin(mut self, origin: &str) -> Self {
        self.needs.push(("origins".into(), origin.into()));
        self
    }

    /// The handler also sends requests to origins that each deploy chooses.
    pub fn needs_other_origins(mut self, is_so: bool) -> Self {
        self.needs.push(("otherOrigins".into(), is_so.to_string()));
        self
    }

    /// Adds a secret that a deploy must grant.
    pub fn needs_secret(mut self, name: &str) -> Self {
        self.needs.push(("secrets".into(), name.into()));
        self
    }

    /// As [`EntityType::memory_max_mib`].
    pub fn memory_max_mib(self, mebibytes: u32) -> Self {
        Self { action: self.action.memory_max_mib(mebibytes), ..self }
    }

    /// As [`EntityType::deadline_ms`].
    pub fn deadline_ms(self, milliseconds: u32) -> Self {
        Self { action: self.action.deadline_ms(milliseconds), ..self }
    }
}

impl From<HandlerType> for EntityType {
    fn from(HandlerType { mut action, limit, needs }: HandlerType) -> Self {
        for (name, fields) in [("limit", limit), ("needs", needs)] {
            if !fields.is_empty() {
                action = action.setting(name, json::object(&fields, value_of));
            }
        }
        action
    }
}

fn value_of(field: &str, given: &[&str]) -> String {
    match (field, given) {
        ("concurrency" | "otherOrigins", [.., last]) => (*last).to_owned(),
        _ => json::list(given),
    }
}
