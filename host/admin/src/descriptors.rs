//! The .proto files of live services, with their comments, for `stead services --proto`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::Message as _;
use prost_types::FileDescriptorProto;
use stead_proto::admin::v1 as api;

use crate::Admin;
use crate::limits::DESCRIPTORS_ANSWERED_BYTES_MAX;
use stead_common::{Status, names};
use stead_registry::Service;
use stead_registry::comments::Comments;
use stead_registry::descriptor::closure;

impl Admin {
    pub(crate) async fn get_descriptors(
        &self,
        request: api::GetDescriptorsRequest,
    ) -> Result<api::GetDescriptorsResponse, Status> {
        let live = self.registry.live();
        let is_wanted = |service: &&Arc<Service>| {
            request.service.is_empty() || request.service == service.name.as_str()
        };
        let mut modules: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for service in live.services.values().filter(is_wanted) {
            modules.entry(service.module.digest.to_string()).or_default().push(service);
        }
        if modules.is_empty() && !request.service.is_empty() {
            let what = format!("the host has no service {}", request.service);
            let known = live.services.keys().map(|name| name.as_str());
            return Err(Status::not_found(names::unknown(&what, &request.service, known)));
        }
        let (mut answer, mut bytes) = (api::GetDescriptorsResponse::default(), 0);
        for services in modules.values() {
            let described = described(services);
            bytes += described.file_descriptor_set.len();
            if bytes > DESCRIPTORS_ANSWERED_BYTES_MAX {
                return Err(Status::resource_exhausted(format!(
                    "the descriptors have more than {DESCRIPTORS_ANSWERED_BYTES_MAX} bytes; ask for one service"
                )));
            }
            answer.modules.push(described);
        }
        Ok(answer)
    }
}

/// The files of these services of one module, and what they import.
fn described(services: &[&Arc<Service>]) -> api::ModuleDescriptors {
    let module = &services[0].module;
    let comments = Comments::of(module);
    let typed = services.iter().filter(|service| service.handler().is_none());
    let methods = typed.filter_map(|service| service.methods.values().next());
    let files = methods.map(|method| method.descriptor.parent_service().parent_file());
    let mut seen = BTreeSet::new();
    let mut file_descriptor_set = Vec::new();
    for file in files.flat_map(|file| closure(&file)).filter(|file| seen.insert(file.index())) {
        let mut encoded = file.encode_to_vec();
        if let Some(info) = comments.source_code_info(file.name()) {
            let info = FileDescriptorProto { source_code_info: Some(info), ..Default::default() };
            encoded.extend(info.encode_to_vec());
        }
        prost::encoding::bytes::encode(1, &encoded, &mut file_descriptor_set);
    }
    api::ModuleDescriptors {
        module_name: module.name.clone(),
        module_digest: module.digest.to_string(),
        file_descriptor_set,
    }
}
