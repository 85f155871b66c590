//! What actions may use of the world outside: the origins and the secrets that the live revision
//! grants to their module.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::sync::Semaphore;

use crate::call_notes::CallNotes;
use crate::contract::Command;
use crate::limits;
use stead_common::budget::Budget;
use stead_common::config::Secret;
use stead_common::trace::{TRACEPARENT, TRACESTATE, Trace};
use stead_common::{ModuleGrants, Origin, names};
use stead_outgoing::Outgoing;

/// Names of secrets with their values, or with a sentence that says why there is none.
pub type SecretValues = BTreeMap<String, Result<Secret, String>>;

/// What the modules of a node have in common. Cheap to clone.
#[derive(Clone)]
pub struct Outside {
    secrets: Arc<ArcSwap<SecretValues>>,
    outgoing: Arc<ArcSwap<Outgoing>>,
    /// Bounds the bodies that are being fetched.
    pub bodies: Arc<Budget>,
}

/// The grants of one module. A new revision may change them while actions run. Cheap to clone.
#[derive(Clone)]
pub struct Granted {
    grants: Arc<ArcSwap<ModuleGrants>>,
    /// Bounds the open requests.
    pub at_once: Arc<Semaphore>,
    pub outside: Outside,
    pub place: CallPlace,
    pub notes: CallNotes,
}

/// Where the running call belongs in the traces of its callers.
#[derive(Clone, Default)]
pub struct CallPlace {
    pub trace: Trace,
    /// The caller's own headers, if the call is not recorded.
    pub headers: Vec<(String, String)>,
}

impl CallPlace {
    pub fn of(command: &Command) -> Self {
        let trace = command.trace.clone();
        if trace.is_recorded() {
            return Self { trace, headers: Vec::new() };
        }
        let headers = command.metadata.iter();
        let headers = headers.filter(|(name, _)| name == TRACEPARENT || name == TRACESTATE);
        Self { trace, headers: headers.cloned().collect() }
    }
}

impl Default for Outside {
    fn default() -> Self {
        let bodies = Budget::new(limits::HTTP_BODIES_BYTES_MAX).admitting_small();
        Self { secrets: Arc::default(), outgoing: Arc::default(), bodies: Arc::new(bodies) }
    }
}

impl Outside {
    /// Replaces the secrets, for actions that run too.
    pub fn set_secrets(&self, secrets: SecretValues) {
        self.secrets.store(Arc::new(secrets));
    }

    /// Sets the proxies and the authorities for the requests of actions.
    pub fn set_outgoing(&self, outgoing: Outgoing) {
        self.outgoing.store(Arc::new(outgoing));
    }

    pub(crate) fn outgoing(&self) -> Arc<Outgoing> {
        self.outgoing.load_full()
    }
}

impl Granted {
    pub fn new(outside: Outside) -> Self {
        let at_once = Arc::new(Semaphore::new(limits::HTTP_REQUESTS_AT_ONCE_MAX));
        Self {
            grants: Arc::default(),
            at_once,
            outside,
            place: CallPlace::default(),
            notes: CallNotes::default(),
        }
    }

    /// The same grants, with notes of its own.
    pub fn for_instance(&self) -> Self {
        Self { notes: CallNotes::default(), ..self.clone() }
    }

    pub fn set(&self, grants: ModuleGrants) {
        self.grants.store(Arc::new(grants));
    }

    pub fn has_origin(&self, uri: &http::Uri) -> bool {
        Origin::of(uri).is_some_and(|origin| self.grants.load().origins.contains(&origin))
    }

    /// The settings, and the granted secrets that have a value.
    pub fn environment(&self) -> Vec<(String, String)> {
        let grants = self.grants.load();
        let settings = grants.settings.iter().map(|(name, value)| (name.into(), value.into()));
        let secret = |name: &String| Some((name.clone(), self.secret(name).ok()?));
        settings.chain(grants.secrets.iter().filter_map(secret)).collect()
    }

    pub fn secret_names(&self) -> Vec<String> {
        Vec::from_iter(self.grants.load().secrets.iter().cloned())
    }

    /// The value of a secret, or a sentence for the operator.
    pub fn secret(&self, name: &str) -> Result<String, String> {
        let grants = self.grants.load();
        if !grants.secrets.iter().any(|granted| granted == name) {
            let name = stead_common::text::printable(name, limits::SECRET_NAME_BYTES_MAX);
            let mut refusal = format!("the secret {name:?} is not granted to this module");
            if !grants.secrets.is_empty() {
                refusal =
                    names::unknown(&refusal, &name, grants.secrets.iter().map(String::as_str));
            }
            return Err(format!(
                "{refusal}; to grant it, add it to `secrets` in stead.project.toml, or deploy with \
                 --secret {}",
                stead_common::text::shell_word(&name)
            ));
        }
        match self.outside.secrets.load().get(name) {
            Some(Ok(value)) => Ok(value.expose().to_owned()),
            Some(Err(reason)) => Err(reason.clone()),
            None => {
                Err(format!("there is no secret {name}; set it with `stead secret set {name}`"))
            }
        }
    }
}
