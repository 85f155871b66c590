//! The services port: routes calls to the deployed functions.
//!
//! A GET checks access and looks for a remembered response before it becomes a call, unless it is
//! logged, traced or has an idempotency key.

use std::future::ready;
use std::net::IpAddr;
use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Method as HttpMethod, Request as HttpRequest, Response};
use tokio::sync::watch;

use crate::backend::{Backend, CallContext, Streamed};
use crate::body::Body;
use crate::call_log::LoggedCall;
use crate::client_rates::ClientRates;
use crate::head::Head;
use crate::health::Health;
use crate::host_services::HostServices;
use crate::incoming::RequestContent;
use crate::journal_pages::JournalPages;
use crate::mounts;
use crate::openapi::OpenApi;
use crate::route::{Callee, Endpoint, Routes};
use crate::stream::connection::{ConnectionOpener, EntityConnector};
use stead_admin::reflection::Reflection;
use stead_admin::{Admin, OPENAPI_PATH};
use stead_common::clock::Instant;
use stead_common::{CallChain, Status};
use stead_registry::{DocumentMethod, Kind, Live, Method, Registry, Service};
use stead_runtime::action::Actions;
use stead_runtime::action::Replies;
use stead_runtime::document::DocumentSession;
use stead_runtime::entity::RememberedAnswer;
use stead_runtime::live_query::{LiveCaller, LiveQueries};
use stead_runtime::request::{AnswerId, Consistency, Request, SentBy};
use stead_runtime::router::Router;
use stead_runtime::view::Views;

pub struct Services {
    registry: Registry,
    router: Router,
    actions: Actions,
    views: Views,
    live_queries: LiveQueries,
    /// Turns true once, when the node is about to stop.
    draining: watch::Receiver<bool>,
    journal_pages: JournalPages,
    client_rates: Arc<ClientRates>,
    host: HostServices,
    /// The routes of the live revision. The first request after a deployment replaces them.
    routes: ArcSwap<Routes>,
    checks_tokens: bool,
    tokens_are_optional: bool,
    openapi: Option<Arc<OpenApi>>,
}

impl Services {
    pub fn new(node: &Admin, router: Router, views: Views, live_queries: LiveQueries) -> Self {
        let (registry, draining) = (node.registry.clone(), node.readiness.draining());
        let routes = ArcSwap::from_pointee(routes_of(&registry.live()));
        let host = HostServices {
            health: Health::new(registry.clone(), draining.clone()),
            reflection: Reflection::live(registry.clone()),
        };
        Self {
            client_rates: Arc::new(ClientRates::new(node.journal.metrics().clone())),
            journal_pages: JournalPages::new(node.journal.clone(), registry.clone()),
            registry,
            router,
            actions: node.actions.clone(),
            views,
            live_queries,
            draining,
            host,
            routes,
            checks_tokens: false,
            tokens_are_optional: false,
            openapi: None,
        }
    }

    /// Whether the port checks the tokens of callers. Then methods may demand them.
    pub fn checking_tokens(self, checks_tokens: bool) -> Self {
        Self { checks_tokens, ..self }
    }

    /// Whether methods without a rule stay open although the port checks tokens.
    pub fn with_optional_tokens(self, tokens_are_optional: bool) -> Self {
        Self { tokens_are_optional, ..self }
    }

    fn checks_tokens_of(&self, endpoint: &Endpoint, method: &Method) -> bool {
        if endpoint.is_handed_over {
            return method.access.has_rule();
        }
        self.checks_tokens && (!self.tokens_are_optional || method.access.has_rule())
    }

    /// Whether the port tells everybody what it serves, as OpenAPI.
    pub fn describing_itself(self, is_described: bool) -> Self {
        Self { openapi: is_described.then(Arc::default), ..self }
    }

    /// Any unary method, also an internal one.
    pub(super) fn endpoint_for_operator(
        &self,
        service: &str,
        method: &str,
    ) -> Result<Endpoint, Status> {
        let (live, name) = (self.registry.live(), format!("{service}/{method}"));
        let Some((service, method)) = live.method(service, method) else {
            return Err(Status::not_found(format!("{name} is not deployed")));
        };
        if let Some(handler) = service.handler() {
            let sentence = format!(
                "{} is an HTTP handler; send it a request at {}",
                service.name, handler.prefix
            );
            return Err(Status::failed_precondition(sentence));
        }
        if method.streams() {
            let sentence = format!("{name} streams; an operator can call only unary methods");
            return Err(Status::failed_precondition(sentence));
        }
        let callee = Callee::Function { service: service.clone(), method: method.clone() };
        Ok(Endpoint::new(method.descriptor.clone(), callee))
    }

    /// No access rule applies, so the caller must have checked the operator's role.
    pub(super) async fn call_as_operator(
        &self,
        endpoint: &Endpoint,
        payload: Bytes,
        context: CallContext,
        chain: CallChain,
    ) -> Result<Bytes, Status> {
        let Callee::Function { service, method } = &endpoint.callee else {
            return self.host.call(endpoint, payload);
        };
        let logged = LoggedCall::begin(endpoint, &payload, &context);
        let mut request = request(endpoint, service, method, payload, context);
        request.chain = chain;
        logged.end(match service.kind {
            Kind::View => Box::pin(async move { self.views.call(&request).await }).await,
            Kind::Action => self.actions.call(request, None).await,
            _ => self.router.call(request).await,
        })
    }

    /// Checks the caller's access. A refusal ends the call in the log.
    fn admit(
        &self,
        logged: LoggedCall,
        endpoint: &Endpoint,
        method: &Method,
        payload: &[u8],
        context: &CallContext,
    ) -> Result<LoggedCall, Status> {
        let checks_tokens = self.checks_tokens_of(endpoint, method);
        match method.access.check(&method.path, &context.metadata, payload, checks_tokens) {
            Ok(()) => Ok(logged),
            Err(status) => logged.end(Err(status)),
        }
    }
}

fn routes_of(live: &Live) -> Routes {
    let endpoints = live.services.values().flat_map(|service| {
        service.methods.values().filter(|method| !method.access.is_internal).map(|method| {
            let (service, method) = (service.clone(), method.clone());
            let descriptor = method.descriptor.clone();
            Endpoint::new(descriptor, Callee::Function { service, method })
        })
    });
    let mut routes = Routes::new(endpoints.chain(HostServices::endpoints()));
    let mut services = live.services.values().chain(live.canary_services());
    routes.with_answer_metadata =
        services.any(|service| service.module.component.sets_answer_metadata());
    routes.with_views = live.services.values().any(|service| service.kind == Kind::View);
    for fault in routes.faults() {
        tracing::warn!(revision = %live.revision, "not served by HTTP template: {fault}");
    }
    routes.mounts = mounts::of(live);
    routes.generation = live.generation;
    routes
}

fn request(
    endpoint: &Endpoint,
    service: &Arc<Service>,
    method: &Arc<Method>,
    payload: Bytes,
    context: CallContext,
) -> Request {
    Request {
        service: service.clone(),
        method: method.clone(),
        payload,
        metadata: context.metadata,
        idempotency_key: context.idempotency_key.map(Into::into),
        deadline: context.deadline,
        request_id: context.request_id,
        trace: context.trace,
        consistency: context.consistency.or(endpoint.consistency).unwrap_or_default(),
        chain: CallChain::default(),
        has_timeout: context.has_timeout,
        answer_metadata: context.answer_metadata,
        writes: context.writes,
        sent_by: SentBy::Client,
        live: None,
        fresh: None,
    }
}

impl Backend for Services {
    fn routes(&self) -> Arc<Routes> {
        let known = self.routes.load_full();
        if known.generation == self.registry.generation() {
            return known;
        }
        // After a deployment several requests may build the routes at the same time. If an older value is stored
        // last, the next request replaces it.
        let known = Arc::new(routes_of(&self.registry.live()));
        self.routes.store(known.clone());
        known
    }

    fn call<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        payload: Bytes,
        context: CallContext,
    ) -> BoxFuture<'a, Result<Bytes, Status>> {
        Box::pin(async move {
            let Callee::Function { service, method } = &endpoint.callee else {
                return self.host.call(endpoint, payload);
            };
            let logged = self.admit(
                LoggedCall::begin(endpoint, &payload, &context),
                endpoint,
                method,
                &payload,
                &context,
            )?;
            let request = request(endpoint, service, method, payload, context);
            let answer = match service.kind {
                Kind::View => Box::pin(async move { self.views.call(&request).await }).await,
                Kind::Action => self.actions.call(request, None).await,
                _ => self.router.call(request).await,
            };
            logged.end(answer)
        })
    }

    fn remembered(
        &self,
        endpoint: &Endpoint,
        payload: &[u8],
        head: &Head<'_>,
        generation: u64,
        arrived: Instant,
    ) -> Option<Arc<RememberedAnswer>> {
        let Callee::Function { service, method } = &endpoint.callee else { return None };
        let consistency = head.consistency.or(endpoint.consistency).unwrap_or_default();
        if consistency != Consistency::Leased
            || head.idempotency_key.is_some()
            || LoggedCall::is_wanted()
        {
            return None;
        }
        let checks_tokens = self.checks_tokens_of(endpoint, method);
        method.access.check(&method.path, &head.metadata, payload, checks_tokens).ok()?;
        self.router.entities().remembered(service, method, payload, generation, arrived)
    }

    fn live(
        &self,
        endpoint: &Endpoint,
        payload: Bytes,
        context: CallContext,
        seen: Option<AnswerId>,
    ) -> BoxFuture<'static, Result<LiveCaller, Status>> {
        let Callee::Function { service, method } = &endpoint.callee else {
            return Box::pin(ready(Err(Status::internal("a method of the host is not live"))));
        };
        // A reader of a durable stream waits after a call, which is logged.
        let logged = match method.is_durable_stream() {
            true => LoggedCall::default(),
            false => LoggedCall::begin(endpoint, &payload, &context),
        };
        let admitted = self.admit(logged, endpoint, method, &payload, &context);
        let connection = context.connection;
        let request = request(endpoint, service, method, payload, context);
        let live_queries = self.live_queries.clone();
        Box::pin(async move {
            let logged = admitted?;
            logged.end(live_queries.call(&request, seen, connection).await)
        })
    }

    fn connect(
        &self,
        endpoint: &Endpoint,
        context: CallContext,
        address: Option<IpAddr>,
    ) -> Result<ConnectionOpener, Status> {
        let Callee::Function { service, method } = &endpoint.callee else {
            return Err(Status::internal("a method of the host is no connection"));
        };
        let checks_tokens = self.checks_tokens_of(endpoint, method);
        let connector = EntityConnector {
            live_queries: self.live_queries.clone(),
            registry: self.registry.clone(),
            rates: self.client_rates.clone(),
            address,
            checks_tokens,
        };
        let service = service.clone();
        let method = method.clone();
        Ok(Box::new(move |payload: Bytes| -> BoxFuture<'static, _> {
            Box::pin(async move {
                let callee = Callee::Function { service: service.clone(), method: method.clone() };
                let endpoint = Endpoint::new(method.descriptor.clone(), callee);
                let logged = LoggedCall::begin(&endpoint, &payload, &context);
                let admitted =
                    method.access.check(&method.path, &context.metadata, &payload, checks_tokens);
                if let Err(status) = admitted {
                    return logged.end(Err(status));
                }
                let opening = request(&endpoint, &service, &method, payload, context);
                logged.end(connector.open(opening).await)
            })
        }))
    }

    fn document(
        &self,
        endpoint: &Endpoint,
        document: DocumentMethod,
        payload: Bytes,
        context: CallContext,
    ) -> Result<BoxFuture<'static, Result<DocumentSession, Status>>, Status> {
        let Callee::Function { service, method } = &endpoint.callee else {
            return Err(Status::internal("a method of the host has no document"));
        };
        let logged = self.admit(
            LoggedCall::begin(endpoint, &payload, &context),
            endpoint,
            method,
            &payload,
            &context,
        )?;
        let request = request(endpoint, service, method, payload, context);
        let (router, registry) = (self.router.clone(), self.registry.clone());
        let draining = self.draining.clone();
        Ok(Box::pin(async move {
            logged.end(DocumentSession::open(router, registry, draining, request, document).await)
        }))
    }

    fn stream(
        &self,
        endpoint: &Endpoint,
        call: Streamed,
        context: CallContext,
    ) -> BoxFuture<'static, Result<Bytes, Status>> {
        let Callee::Function { service, method } = &endpoint.callee else {
            return self.host.stream(endpoint, call);
        };
        let Streamed { payload, input, replies } = call;
        let logged = LoggedCall::begin(endpoint, &payload, &context);
        let logged = match self.admit(logged, endpoint, method, &payload, &context) {
            Ok(logged) => logged,
            Err(status) => return Box::pin(ready(Err(status))),
        };
        let output = replies.map(Replies::open);
        let request = request(endpoint, service, method, payload, context);
        let (actions, router) = (self.actions.clone(), self.router.clone());
        Box::pin(async move {
            let answer = match output {
                Some(output) if request.method.is_streamed_command() => {
                    router.stream(request, output).await.map(|()| Bytes::new())
                }
                Some(output) => actions.stream(request, input, output).await.map(|()| Bytes::new()),
                None => actions.call(request, input).await,
            };
            logged.end(answer)
        })
    }

    fn actions(&self) -> Option<&Actions> {
        Some(&self.actions)
    }

    fn client_rates(&self) -> Option<&ClientRates> {
        Some(&self.client_rates)
    }

    fn journal_pages(&self) -> Option<&JournalPages> {
        Some(&self.journal_pages)
    }

    fn wants(&self, path: &str) -> bool {
        path == OPENAPI_PATH && self.openapi.is_some()
    }

    /// A function that has this path comes first.
    fn intercept(
        &self,
        request: HttpRequest<RequestContent>,
    ) -> BoxFuture<'_, Result<Response<Body>, HttpRequest<RequestContent>>> {
        Box::pin(async move {
            // Before the routes: if a deployment comes between the two, the next request makes a new document.
            let live = self.registry.live();
            let routes = self.routes();
            let is_taken = || routes.templates.find("GET", &[&OPENAPI_PATH[1..]]).is_some();
            match &self.openapi {
                Some(openapi)
                    if matches!(*request.method(), HttpMethod::GET | HttpMethod::HEAD)
                        && !is_taken() =>
                {
                    Ok(openapi
                        .answer(
                            live,
                            routes.clone(),
                            self.checks_tokens && !self.tokens_are_optional,
                            request.headers(),
                        )
                        .await)
                }
                _ => Err(request),
            }
        })
    }
}
