//! Finds the method that an operator names. The services port cannot, because it hides internal ones.

use prost_reflect::{DescriptorPool, MethodDescriptor};
use stead_proto::admin::v1 as api;

use crate::admin::{AdminApi, AdminConnection, full_name};
use crate::failed::Failed;
use stead_common::names;

pub struct OperatorMethod {
    pub service: api::Service,
    pub method: api::Method,
    pub descriptor: MethodDescriptor,
}

impl OperatorMethod {
    pub async fn find(admin: &mut AdminConnection, typed: &str) -> Result<Self, Failed> {
        let typed = typed.trim().trim_matches('/');
        let Some((service, name)) = typed.rsplit_once(['/', '.']) else {
            return Err(Failed::usage("name a method, as in shop.ShoppingCart/AddItem"));
        };
        let services = admin.services().await?.services;
        let full = full_name(&services, service)?;
        let Some(service) = services.iter().find(|it| Some(&*it.name) == full) else {
            let what = format!("the host has no service {service}");
            return Err(Failed::refused(match services.is_empty() {
                true => format!("{what}: nothing is deployed yet"),
                false => names::unknown(&what, service, services.iter().map(|it| &*it.name)),
            }));
        };
        if !service.http_prefix.is_empty() {
            return Err(Failed::usage(format!(
                "{} is an HTTP handler; send requests to {} at the services port",
                service.name, service.http_prefix
            )));
        }
        let methods = || service.methods.iter();
        let exact = methods().find(|it| it.name == name);
        let Some(method) =
            exact.or_else(|| methods().find(|it| it.name.eq_ignore_ascii_case(name)))
        else {
            let what = format!("{} has no method {name}", service.name);
            return Err(Failed::refused(names::unknown(
                &what,
                name,
                methods().map(|it| &*it.name),
            )));
        };
        if method.client_streams || method.server_streams {
            let sentence = format!("{typed} streams; an operator can call only unary methods");
            return Err(Failed::usage(sentence));
        }
        let request = api::GetDescriptorsRequest { service: service.name.clone() };
        let modules = admin.call(AdminApi::get_descriptors, request).await?.modules;
        let descriptor = modules.first().and_then(|module| {
            let pool = DescriptorPool::decode(&*module.file_descriptor_set).ok()?;
            pool.get_service_by_name(&service.name)?.methods().find(|it| it.name() == method.name)
        });
        let descriptor = descriptor
            .ok_or_else(|| Failed::refused(format!("the host does not describe {typed}")))?;
        Ok(Self { service: service.clone(), method: method.clone(), descriptor })
    }

    pub fn name(&self) -> String {
        format!("{}/{}", self.service.name, self.method.name)
    }
}
