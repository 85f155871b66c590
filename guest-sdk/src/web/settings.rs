//! What `export!` declares of an HTTP handler.

use crate::json;
use crate::module::EntityType;
use crate::service::Service;
use crate::web::{Handler, dispatch};

/// A handler with its settings: `http Site, prefix = "/api", rate_per_address = "10/s"`.
pub struct HandlerType {
    action: EntityType,
    rates: Vec<(String, String)>,
}

impl HandlerType {
    /// A module replaces the live one that has a function of this name. `export!` names a handler after its
    /// crate and its type.
    pub fn new<H: Handler>(name: &'static str, prefix: &str) -> Self {
        let action =
            EntityType::action(Service { name, descriptors: &[], dispatch: dispatch::<H> });
        Self { action, rates: Vec::new() }.setting("http-prefix", prefix)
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

    /// Adds a rate, such as `10/min`, for each address of a client. Further requests get 429.
    pub fn rate_per_address(mut self, rate: &str) -> Self {
        self.rates.push(("perAddress".into(), rate.into()));
        self
    }

    /// The same for each caller whose token the host has checked. Others count by their address.
    pub fn rate_per_caller(mut self, rate: &str) -> Self {
        self.rates.push(("perCaller".into(), rate.into()));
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
    fn from(HandlerType { action, rates }: HandlerType) -> Self {
        match rates.is_empty() {
            true => action,
            false => action.setting("limit", json::object(&rates, json::list)),
        }
    }
}
