//! Who has opened a connection, and the commands that are made of its later messages.
//!
//! It names its method instead of holding it, so an open connection keeps no old module in memory.

use std::sync::Arc;

use bytes::Bytes;

use crate::entity::connections::roster::{decode_claims, encode_claims};
use crate::limits::CONNECTION_CALLER_BYTES_MAX;
use crate::request::{ConnectionTurn, Consistency, Request, SentBy};
use stead_common::{Address, Status};
use stead_registry::{Access, Live, Method, Service};
use stead_wasm::connection_calls::ConnectionId;

pub(super) struct ConnectionCaller {
    pub(super) id: ConnectionId,
    pub(super) address: Address,
    pub(super) service: Arc<str>,
    pub(super) method: Arc<str>,
    pub(super) consistency: Consistency,
    /// The rule that the opening has passed.
    access: Arc<Access>,
    checks_tokens: bool,
    claims: Bytes,
    lasting_fields: Box<[u8]>,
    request_id: Arc<str>,
}

impl ConnectionCaller {
    pub(super) fn new(
        id: ConnectionId,
        opening: &Request,
        checks_tokens: bool,
    ) -> Result<Self, Status> {
        let address = opening.address()?;
        let claims = encode_claims(&opening.metadata);
        let lasting_fields = opening.method.lasting_fields(&opening.payload);
        let bytes = claims.len() + lasting_fields.len();
        if bytes > CONNECTION_CALLER_BYTES_MAX {
            return Err(Status::invalid_argument(format!(
                "the claims and the key of the connection have {bytes} bytes; the limit is {CONNECTION_CALLER_BYTES_MAX}"
            )));
        }
        // Only the owner can run a turn of a connection.
        let consistency = match opening.consistency {
            Consistency::Stale => Consistency::Leased,
            other => other,
        };
        Ok(Self {
            id,
            address,
            service: opening.service.name.to_arc(),
            method: opening.method.name.clone(),
            consistency,
            access: opening.method.access.clone(),
            checks_tokens,
            claims,
            lasting_fields: lasting_fields.into(),
            request_id: opening.request_id.clone(),
        })
    }

    /// The method as it is deployed now. An error ends the connection.
    pub(super) fn target<'a>(
        &self,
        live: &'a Live,
    ) -> Result<(&'a Arc<Service>, &'a Arc<Method>), Status> {
        let undeployed = || {
            Status::unimplemented(format!(
                "{}/{} is not deployed any more",
                self.service, self.method
            ))
        };
        let (service, method) = live.method(&self.service, &self.method).ok_or_else(undeployed)?;
        let entity_has_it = live
            .of_entity(&self.address)
            .is_some_and(|code| code.connection(&self.method).is_some());
        if !method.is_connection() || !entity_has_it || service.journal != self.address.journal {
            return Err(undeployed());
        }
        if method.access != self.access && !self.passes(method) {
            return Err(Status::unauthenticated(
                "a deployment has changed who may call this method; connect again",
            ));
        }
        Ok((service, method))
    }

    pub(super) fn request(&self, live: &Live, message: &[u8]) -> Result<Request, Status> {
        let (service, method) = self.target(live)?;
        let payload = [&self.lasting_fields[..], message].concat();
        let mut metadata = decode_claims(&self.claims);
        method.access.check(&method.path, &metadata, &payload, self.checks_tokens)?;
        ConnectionTurn::Message.name_in(&mut metadata, &self.id);
        let request = Request {
            metadata,
            request_id: self.request_id.clone(),
            consistency: self.consistency,
            sent_by: SentBy::Client,
            ..Request::new(service.clone(), method.clone(), payload.into())
        };
        if request.address()? != self.address {
            return Err(Status::invalid_argument(
                "the message names another entity than its connection; leave the key out, or open another connection",
            ));
        }
        Ok(request)
    }

    fn passes(&self, method: &Method) -> bool {
        let became_internal = method.access.is_internal && !self.access.is_internal;
        let claims = decode_claims(&self.claims);
        !became_internal
            && method
                .access
                .check(&method.path, &claims, &self.lasting_fields, self.checks_tokens)
                .is_ok()
    }
}
