//! Services as the admin API describes them.

use stead_proto::admin::v1 as api;
use stead_proto::google::api::HttpRule;
use stead_proto::time;

use crate::Keep;
use crate::descriptor;
use crate::live::{Method, Service};

/// Describes a service without its last crash, which only a node knows, and without who may call its methods.
pub fn describe_service(service: &Service) -> api::Service {
    api::Service {
        name: service.name.to_string(),
        kind: service.kind.name().into(),
        journal: service.journal.to_string(),
        module_digest: service.module.digest.to_string(),
        module_name: service.module.name.clone(),
        methods: service.methods.values().map(|method| describe_method(method)).collect(),
        expire_after: service.lifetime.expire_after.map(time::duration),
        purge_after: service.lifetime.purge_after.map(time::duration),
        keep_events: if let Some(Keep::Newest(count)) = service.lifetime.keep { count } else { 0 },
        keep_for: if let Some(Keep::For(age)) = service.lifetime.keep {
            Some(time::duration(age))
        } else {
            None
        },
        snapshot_every: service.snapshot_every,
        passivate_after: Some(time::duration(service.passivate_after)),
        memory_bytes_max: service.limits.memory_bytes_max as u64,
        deadline: Some(time::duration(service.limits.deadline)),
        last_crash: None,
        http_prefix: service.handler().map(|it| it.prefix.to_string()).unwrap_or_default(),
    }
}

fn describe_method(method: &Method) -> api::Method {
    api::Method {
        name: method.name.to_string(),
        input_type: method.descriptor.input().full_name().into(),
        output_type: method.descriptor.output().full_name().into(),
        http: descriptor::http_rule(&method.descriptor).map(bindings).unwrap_or_default(),
        client_streams: method.descriptor.is_client_streaming(),
        server_streams: method.descriptor.is_server_streaming(),
        internal: method.access.is_internal,
        consumes: method.consume().is_some(),
    }
}

fn bindings(rule: HttpRule) -> Vec<api::HttpBinding> {
    let describe = |binding: &HttpRule| {
        let (method, path) = descriptor::http_pattern(binding)?;
        let body = binding.body.clone();
        Some(api::HttpBinding { method: method.into(), path: path.into(), body })
    };
    descriptor::http_bindings(&rule).filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;

    use super::*;

    #[test]
    fn http_bindings_are_listed_with_their_body() {
        let pool = DescriptorPool::decode(stead_proto::DESCRIPTORS).unwrap();
        let service = pool.get_service_by_name("stead.admin.v1.Admin").unwrap();
        let deploy = service.methods().find(|method| method.name() == "Deploy").unwrap();
        let bindings = bindings(descriptor::http_rule(&deploy).unwrap());
        let found: Vec<_> = bindings
            .iter()
            .map(|binding| (&*binding.method, &*binding.path, &*binding.body))
            .collect();
        assert_eq!(found, [("POST", "/v1/revisions", "*"), ("POST", "/v1/deployments", "*")]);
    }
}
