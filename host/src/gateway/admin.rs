//! The admin port: `stead.admin.v1.Admin` behind the same edge as the services, and what is not a
//! unary call: uploads, probes, metrics and the console.
//!
//! `GET /live`, `GET /ready` and the files of the console are open to everybody. All else, `/metrics` included, wants the
//! admin token if there is one.

mod auth;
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

use crate::gateway::backend::{Backend, CallContext, Streamed};
use crate::gateway::body::Body;
use crate::gateway::call_log::LoggedCall;
use crate::gateway::health::Health;
use crate::gateway::host_services::HostServices;
use crate::gateway::incoming::RequestContent;
use crate::gateway::route::{Callee, Endpoint, Routes};
use crate::gateway::{dispatch, error};
use stead_admin::reflection::Reflection;
use stead_admin::{Admin, EventFeed, SERVICE, Uploads, request};
use stead_common::Status;
use stead_common::config::Secret;
use stead_runtime::registry::descriptor::HOST_POOL;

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
    pub fn new(admin: Admin, calls: OperatorCalls, token: Option<&Secret>) -> anyhow::Result<Self> {
        let pool = HOST_POOL.as_ref().context("the admin API has no descriptors")?;
        Ok(Self {
            uploads: Uploads::new(admin.registry.clone()),
            feed: EventFeed::new(admin.clone()),
            gate: auth::Gate::new(token),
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
            match &endpoint.callee {
                Callee::Host => self.host.call(endpoint, payload),
                Callee::Admin if &*endpoint.method == "CallMethod" => {
                    Box::pin(self.calls.call(&self.admin, payload, context)).await
                }
                Callee::Admin | Callee::Function { .. } => {
                    let logged = LoggedCall::begin(endpoint, &payload, &context);
                    logged.end(self.admin.call(&endpoint.method, payload).await)
                }
            }
        })
    }

    fn stream(
        &self,
        endpoint: &Endpoint,
        call: Streamed,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Bytes, Status>> {
        let logged = LoggedCall::begin(endpoint, &call.payload, &context);
        let running: BoxFuture<'static, _> = match (&*endpoint.method, call) {
            ("UploadModule", Streamed { input: Some(messages), .. }) => {
                let uploads = self.uploads.clone();
                Box::pin(async move { Ok(uploads.stream(messages).await?.encode_to_vec().into()) })
            }
            (_, Streamed { payload, replies: Some(replies), .. })
                if matches!(endpoint.callee, Callee::Admin) =>
            {
                let (admin, calls, feed) =
                    (self.admin.clone(), self.calls.clone(), self.feed.clone());
                let method = endpoint.method.clone();
                Box::pin(async move {
                    match &*method {
                        "WatchEvents" => feed.watch(payload, context.metadata, replies).await?,
                        "StreamMethod" => calls.stream(request(payload)?, context, replies).await?,
                        other => admin.stream(other, payload, replies).await?,
                    }
                    Ok(Bytes::new())
                })
            }
            (_, call) => self.host.stream(endpoint, call),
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
            if let Err(status) = self.gate.admit(&request).await {
                return Ok(dispatch::refused(request.headers().get(CONTENT_TYPE), &status));
            }
            match request.uri().path() {
                "/metrics" if reads => Ok(probe::metrics(&self.admin.metrics)),
                "/v1/modules" if request.method() == Method::PUT => {
                    let put = upload::put(&self.uploads, request).await;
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
            let rule = stead_runtime::registry::descriptor::http_rule(&method);
            assert_eq!(rule.is_some(), method.name() != "UploadModule", "{path}");
        }
    }
}
