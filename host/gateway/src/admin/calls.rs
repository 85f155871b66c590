//! Calls of deployed functions by operators.
//!
//! They take the way of a client's call, with its access rules, unless the caller asks to call as an operator.

use std::future::poll_fn;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, header};
use prost::Message as _;
use stead_proto::admin::v1 as api;

use crate::admin::auth;
use crate::backend::{Backend, CallContext};
use crate::route::{Callee, Endpoint};
use crate::services::Services;
use crate::stream::source::AnswerSource;
use stead_admin::{Admin, decoded_message};
use stead_codec::transcode;
use stead_common::config::AdminRole;
use stead_common::{Address, CallChain, Code, Seq, Status};
use stead_registry::Kind;
use stead_runtime::action::Replies;
use stead_runtime::action::stream::Messages;
use stead_tokens::TokenVerifier;

/// The functions of the services port, and the check of their callers' tokens.
#[derive(Clone)]
pub struct OperatorCalls {
    pub services: Arc<Services>,
    pub tokens: Option<Arc<TokenVerifier>>,
}

impl OperatorCalls {
    /// `CallMethod`
    pub(super) async fn call(
        &self,
        admin: &Admin,
        payload: Bytes,
        context: CallContext,
    ) -> Result<Bytes, Status> {
        let request: api::CallMethodRequest = stead_admin::request(payload)?;
        let name = format!("{}/{}", request.service, request.method);
        let endpoint = if request.as_operator {
            auth::demand(AdminRole::Everything, context.role, "a call as an operator")?;
            Arc::new(self.services.endpoint_for_operator(&request.service, &request.method)?)
        } else {
            self.services.routes().by_short_name(&name).map_err(missing)?
        };
        let Callee::Function { service, .. } = &endpoint.callee else {
            return Err(Status::not_found(format!("{name} is no function")));
        };
        check_role(&endpoint, &context)?;
        if endpoint.streams() {
            return Err(Status::failed_precondition(format!(
                "{name} streams, which this method cannot; use StreamMethod or `stead call {name}`"
            )));
        }
        let context = CallContext { metadata: self.claims(&request.token).await?, ..context };
        let input = transcode::to_proto(&endpoint.input, request.request_json.as_bytes())?;

        let address = endpoint.address(&input);
        let before = match &address {
            Some(address) => admin.newest(address).await?,
            None => Seq::ZERO,
        };
        let reply = if request.as_operator {
            let (entity, request_id) =
                (address.as_ref().map(Address::to_string), &*context.request_id);
            tracing::info!(method = name, entity, request_id, "an operator calls a method");
            self.services.call_as_operator(&endpoint, input, context, CallChain::default()).await?
        } else {
            self.services.call(&endpoint, input, context).await?
        };
        let events = match &address {
            Some(address) => admin.events_after(service, address, before).await,
            None => Vec::new(),
        };
        let address = address.unwrap_or_else(|| Address::new("", ""));
        let response = api::CallMethodResponse {
            reply: Some(decoded_message(&endpoint.output, reply)),
            journal: address.journal.to_string(),
            entity_id: address.id.to_string(),
            events,
        };
        Ok(response.encode_to_vec().into())
    }

    /// `StreamMethod`
    pub(super) async fn stream(
        &self,
        request: api::StreamMethodRequest,
        context: CallContext,
        replies: Replies,
    ) -> Result<(), Status> {
        let name = format!("{}/{}", request.service, request.method);
        let endpoint = self.services.routes().by_short_name(&name).map_err(missing)?;
        check_role(&endpoint, &context)?;
        if !endpoint.streams() {
            return Err(Status::failed_precondition(format!(
                "{name} does not stream; use CallMethod"
            )));
        }
        let context = CallContext { metadata: self.claims(&request.token).await?, ..context };
        let messages = request.requests_json.iter().map(String::as_bytes);
        let messages = messages.map(|json| transcode::to_proto(&endpoint.input, json));
        let messages: Vec<_> = messages.collect::<Result<_, _>>()?;
        let (payload, input) = match &messages[..] {
            _ if endpoint.client_streams => {
                (Bytes::new(), Some(Box::new(GivenMessages(messages.into_iter())) as _))
            }
            [only] => (only.clone(), None),
            _ => {
                let sentence =
                    format!("{name} takes one message, and requests_json has {}", messages.len());
                return Err(Status::invalid_argument(sentence));
            }
        };
        let output = replies.open();
        let mut source =
            AnswerSource::open(&*self.services, &endpoint, payload, input, context, None).await?;
        while let Some(sent) = poll_fn(|cx| source.poll_next(cx)).await? {
            let reply = decoded_message(&endpoint.output, sent.reply().clone());
            if output.send(reply.encode_to_vec().into()).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// The claims of the caller's token, as the function gets them.
    async fn claims(&self, token: &str) -> Result<Vec<(String, String)>, Status> {
        let Some(tokens) = self.tokens.as_ref().filter(|_| !token.is_empty()) else {
            return Ok(Vec::new());
        };
        let value = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|_| Status::invalid_argument("token is not a JSON Web Token"))?;
        tokens.claims(&HeaderMap::from_iter([(header::AUTHORIZATION, value)]), None).await
    }
}

/// A query of a view runs no code, so it only reads. Every other function may change something.
fn check_role(endpoint: &Endpoint, context: &CallContext) -> Result<(), Status> {
    match &endpoint.callee {
        Callee::Function { service, .. } if service.kind == Kind::View => Ok(()),
        _ => auth::demand(AdminRole::Everything, context.role, "a call of a function"),
    }
}

/// A streamed request that is there as a whole.
struct GivenMessages(std::vec::IntoIter<Bytes>);

impl Messages for GivenMessages {
    fn next(&mut self) -> BoxFuture<'_, Option<Result<Bytes, Status>>> {
        Box::pin(async { self.0.next().map(Ok) })
    }
}

/// The method is missing at the services port, not here.
fn missing(status: Status) -> Status {
    match status.code {
        Code::Unimplemented => Status::not_found(status.message),
        _ => status,
    }
}
