//! The prefixes of HTTP handlers and static folders.
//!
//! Handlers and static files change only with the last step of a canary. A request that has begun ends on its old code.

use std::collections::BTreeMap;
use std::sync::Arc;

use stead_registry::static_folder::StaticFolder;
use stead_registry::{HttpHandler, Live, Method, Module, PathPrefix, Service};

/// What one module serves under a prefix.
pub struct Mount {
    pub prefix: PathPrefix,
    pub module: Arc<Module>,
    pub files: Option<Arc<StaticFolder>>,
    pub handler: Option<MountedHandler>,
}

pub struct MountedHandler {
    pub settings: Arc<HttpHandler>,
    pub service: Arc<Service>,
    pub method: Arc<Method>,
}

impl MountedHandler {
    pub fn is_limited(&self) -> bool {
        let limits_clients =
            self.method.edge.as_ref().is_some_and(|options| !options.limits.is_empty());
        limits_clients || self.method.limit.is_some()
    }
}

/// A prefix comes before the shorter ones under which it lies.
pub fn of(live: &Live) -> Vec<Mount> {
    let empty = |prefix: &PathPrefix, module: &Arc<Module>| Mount {
        prefix: prefix.clone(),
        module: module.clone(),
        files: None,
        handler: None,
    };
    let mut mounts = BTreeMap::new();
    for service in live.services.values() {
        let module = &service.module;
        if let Some(files) = &module.files {
            let mount = mounts.entry(&files.prefix).or_insert_with(|| empty(&files.prefix, module));
            mount.files = Some(files.clone());
        }
        if let (Some(it), Some(method)) = (service.handler(), service.methods.values().next()) {
            let mount = mounts.entry(&it.prefix).or_insert_with(|| empty(&it.prefix, module));
            let (settings, service, method) = (it.clone(), service.clone(), method.clone());
            mount.handler = Some(MountedHandler { settings, service, method });
        }
    }
    mounts.into_values().rev().collect()
}
