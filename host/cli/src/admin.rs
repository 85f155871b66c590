//! A connection to the admin API, with the admin token.

mod client;

use std::error::Error as _;

use stead_proto::admin::v1 as api;

use crate::args::AdminPort;
use crate::failed::Failed;
use crate::limits;
use crate::remote::{self, Remote};
use stead_common::Code;
use stead_common::names;

pub use client::AdminApi;

pub struct AdminConnection {
    pub client: AdminApi,
    remote: Remote,
    has_token: bool,
}

/// Asks for pages until there are `limit` items. Returns them with the token of the next page, which is empty at the
/// end. `page` gets the size of a page and its token.
pub async fn pages<T>(
    limit: u32,
    mut token: String,
    mut page: impl AsyncFnMut(i32, String) -> Result<(Vec<T>, String), Failed>,
) -> Result<(Vec<T>, String), Failed> {
    let limit = limit as usize;
    let mut all = Vec::new();
    loop {
        let size = (limit - all.len()).min(limits::LIST_PAGE_MAX) as i32;
        let (items, next) = page(size, token).await?;
        all.extend(items);
        token = next;
        if token.is_empty() || all.len() >= limit {
            return Ok((all, token));
        }
    }
}

impl AdminConnection {
    pub async fn connect(port: &AdminPort) -> Result<Self, Failed> {
        let given = port.admin_token.as_deref().filter(|token| !token.is_empty());
        let token = given.map(remote::bearer).transpose()?;
        let remote = Remote::admin(port).await?;
        let client = AdminApi::new(remote.channel.clone(), token);
        Ok(Self { client, remote, has_token: given.is_some() })
    }

    /// Calls a method, such as `AdminApi::get_node`.
    pub async fn call<Q, A>(
        &mut self,
        method: impl AsyncFnOnce(&mut AdminApi, Q) -> tonic::Result<tonic::Response<A>>,
        request: Q,
    ) -> Result<A, Failed> {
        let answer = method(&mut self.client, request).await;
        answer.map(tonic::Response::into_inner).map_err(|status| self.failed(status))
    }

    pub fn failed(&self, status: tonic::Status) -> Failed {
        if status.code() == tonic::Code::Unauthenticated {
            let message = match self.has_token {
                true => format!(
                    "the host at {} refuses this admin token; it must be the STEAD_ADMIN_TOKEN that the host was started with, or the token of a role",
                    self.remote.url
                ),
                false => format!(
                    "the host at {} wants an admin token; set STEAD_ADMIN_TOKEN or pass --admin-token",
                    self.remote.url
                ),
            };
            return Failed::status(Code::Unauthenticated, message);
        }
        if status.code() == tonic::Code::Unimplemented && status.source().is_none() {
            return Failed::status(
                Code::Unimplemented,
                format!(
                    "the server at {} has no such admin API; name the admin port of a stead of this version with --admin-url",
                    self.remote.url
                ),
            );
        }
        self.remote.failed(&status)
    }

    pub async fn services(&mut self) -> Result<api::ListServicesResponse, Failed> {
        self.call(AdminApi::list_services, api::ListServicesRequest {}).await
    }

    /// An entity type as typed: a journal, a service, or the end of a service's name. Other names are passed
    /// on, because a service that is no longer deployed may still have entities.
    pub async fn entity_type(&mut self, typed: &str) -> Result<String, Failed> {
        let services = self.services().await?.services;
        if services.iter().any(|service| service.journal == typed) {
            return Ok(typed.into());
        }
        Ok(full_name(&services, typed)?.unwrap_or(typed).into())
    }
}

/// The name of the service that is called `typed`, or whose name ends in it.
pub fn full_name<'a>(services: &'a [api::Service], typed: &str) -> Result<Option<&'a str>, Failed> {
    let names = services.iter().map(|service| &*service.name);
    names::by_end(typed, names).map_err(|status| Failed::refused(status.message))
}
