//! The admin port: `stead.admin.v1.Admin` behind the same edge as the services, and what is not a
//! unary call: uploads, probes, metrics and the console.
//!
//! `GET /live`, `GET /ready` and the files of the console are open to everybody. All else, `/metrics` included, wants an
//! admin token if the host has one.

mod auth;
mod bulk;
mod calls;
mod console;
mod probe;
mod upload;

use std::sync::Arc;

use anyhow::Context as _;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{ACCEPT, CONTENT_TYPE};
use http::{HeaderValue, Method, Request, Response};
use prost::Message as _;
use prost_reflect::DescriptorPool;

use crate::backend::{Backend, CallContext, Streamed};
use crate::body::Body;
use crate::call_log::LoggedCall;
use crate::health::Health;
use crate::host_services::HostServices;
use crate::incoming::RequestContent;
use crate::route::{Callee, Endpoint, Routes};
use crate::{dispatch, error};
use stead_admin::reflection::Reflection;
use stead_admin::{Admin, AdminMethod, EventFeed, GatewayMethod, SERVICE, Uploads, request};
use stead_common::Status;
use stead_common::config::{AdminRole, Secret};
use stead_registry::descriptor::HOST_POOL;

pub use calls::OperatorCalls;

const ELSEWHERE: &str =
    "this is the admin port; deployed services are on the other one (7832 by default)";

/// The admin port's side of the edge.
pub struct AdminBackend {
    admin: Admin,
    calls: OperatorCalls,
    gate: auth::Gate,
    uploads: Uploads,
    feed: EventFeed,
    host: HostServices,
    routes: Arc<Routes>,
}

impl AdminBackend {
    pub fn new(
        admin: Admin,
        calls: OperatorCalls,
        tokens: &[(AdminRole, Secret)],
    ) -> anyhow::Result<Self> {
        let pool = HOST_POOL.as_ref().context("the admin API has no descriptors")?;
        Ok(Self {
            uploads: Uploads::new(admin.registry.clone()),
            feed: EventFeed::new(admin.clone()),
            gate: auth::Gate::new(tokens),
            host: HostServices {
                health: Health::new(admin.registry.clone(), admin.readiness.draining()),
                reflection: Reflection::one(SERVICE, pool.clone()),
            },
            routes: Arc::new(routes(pool)),
            admin,
            calls,
        })
    }
}

fn routes(pool: &DescriptorPool) -> Routes {
    let service = pool.get_service_by_name(SERVICE).into_iter();
    let methods = service.flat_map(|service| service.methods().collect::<Vec<_>>());
    let endpoints = methods.map(|method| Endpoint::new(method, Callee::Admin));
    let mut routes = Routes::new(endpoints.chain(HostServices::endpoints()));
    routes.elsewhere = Some(ELSEWHERE);
    routes
}

/// The method, if the caller's role may call it.
fn allowed(endpoint: &Endpoint, context: &CallContext) -> Result<&'static AdminMethod, Status> {
    let method = AdminMethod::named(&endpoint.method)?;
    auth::demand(method.role, context.role, method.name).map(|()| method)
}

impl Backend for AdminBackend {
    fn routes(&self) -> Arc<Routes> {
        self.routes.clone()
    }

    fn call<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        payload: Bytes,
        context: CallContext,
    ) -> BoxFuture<'a, Result<Bytes, Status>> {
        Box::pin(async move {
            if !matches!(endpoint.callee, Callee::Admin) {
                return self.host.call(endpoint, payload);
            }
            let logged = LoggedCall::begin(endpoint, &payload, &context);
            logged.end(match allowed(endpoint, &context) {
                Ok(method) if method.of_gateway() == Some(GatewayMethod::Call) => {
                    Box::pin(self.calls.call(&self.admin, payload, context)).await
                }
                Ok(method) if method.of_gateway() == Some(GatewayMethod::CallInBulk) => {
                    Box::pin(bulk::call(&self.admin, &self.calls.services, payload, context)).await
                }
                Ok(method) => self.admin.call(method, payload).await,
                Err(status) => Err(status),
            })
        })
    }

    fn stream(
        &self,
        endpoint: &Endpoint,
        call: Streamed,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Bytes, Status>> {
        if !matches!(endpoint.callee, Callee::Admin) {
            return self.host.stream(endpoint, call);
        }
        let logged = LoggedCall::begin(endpoint, &call.payload, &context);
        let method = allowed(endpoint, &context);
        let (admin, calls) = (self.admin.clone(), self.calls.clone());
        let (uploads, feed) = (self.uploads.clone(), self.feed.clone());
        let running = async move {
            let (method, Streamed { payload, input, replies }) = (method?, call);
            match (method.of_gateway(), input, replies) {
                (Some(GatewayMethod::Upload), Some(messages), _) => {
                    return Ok(uploads.stream(messages).await?.encode_to_vec().into());
                }
                (Some(GatewayMethod::Feed), _, Some(replies)) => {
                    feed.watch(payload, context.metadata, replies).await?;
                }
                (Some(GatewayMethod::CallStreamed), _, Some(replies)) => {
                    calls.stream(request(payload)?, context, replies).await?;
                }
                (_, _, Some(replies)) => admin.stream(method, payload, replies).await?,
                (_, _, None) => return Err(Status::internal("the call has no stream")),
            }
            Ok(Bytes::new())
        };
        Box::pin(async move { logged.end(running.await) })
    }

    fn wants(&self, _path: &str) -> bool {
        true
    }

    fn intercept(
        &self,
        mut request: Request<RequestContent>,
    ) -> BoxFuture<'_, Result<Response<Body>, Request<RequestContent>>> {
        Box::pin(async move {
            let reads = matches!(*request.method(), Method::GET | Method::HEAD);
            match request.uri().path() {
                "/live" if reads => return Ok(probe::live()),
                "/ready" if reads => return Ok(probe::ready(&self.admin)),
                path if reads => {
                    if let Some(file) = console::file(path) {
                        return Ok(file.answer(request.headers()));
                    }
                }
                _ => {}
            }
            let role = match self.gate.admit(&request).await {
                Ok(role) => role,
                Err(status) => {
                    return Ok(dispatch::refused(request.headers().get(CONTENT_TYPE), &status));
                }
            };
            request.extensions_mut().insert(role);
            match request.uri().path() {
                "/metrics" if reads => Ok(probe::metrics(&self.admin.metrics)),
                "/v1/modules" if request.method() == Method::PUT => {
                    let put = upload::put(&self.uploads, role, request).await;
                    Ok(put.unwrap_or_else(|status| error::json(&status)))
                }
                "/v1/feed" | "/v1/output" => {
                    // Also for clients that do not say so, like curl.
                    let events = HeaderValue::from_static("text/event-stream");
                    request.headers_mut().insert(ACCEPT, events);
                    Err(request)
                }
                _ => Err(request),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_method_has_a_route_and_all_but_uploads_an_http_binding() {
        let pool = DescriptorPool::decode(stead_proto::DESCRIPTORS).unwrap();
        let routes = routes(&pool);
        assert_eq!(routes.faults(), <[String; 0]>::default());
        let service = pool.get_service_by_name(SERVICE).unwrap();
        for method in service.methods() {
            let path = format!("/{SERVICE}/{}", method.name());
            assert!(routes.by_path.contains_key(&*path), "{path}");
            let rule = stead_registry::descriptor::http_rule(&method);
            assert_eq!(rule.is_some(), method.name() != "UploadModule", "{path}");
        }
    }
}
