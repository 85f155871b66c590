//! gRPC health checking, for load balancers and probes.
//!
//! The empty service name stands for the node. Everything stops serving when the node drains.

use std::sync::Arc;

use prost::Message as _;
use stead_proto::grpc::health::v1::health_check_response::ServingStatus;
use stead_proto::grpc::health::v1::{HealthCheckRequest, HealthCheckResponse};
use tokio::sync::watch;

use stead_common::{Revision, Status};
use stead_registry::Registry;
use stead_runtime::action::Replies;

#[derive(Clone)]
pub struct Health {
    is_live: Arc<dyn Fn(&str) -> bool + Send + Sync>,
    revision: watch::Receiver<Revision>,
    draining: watch::Receiver<bool>,
}

impl Health {
    /// `draining` turns true once.
    pub fn new(registry: Registry, draining: watch::Receiver<bool>) -> Self {
        let revision = registry.watch();
        let is_live = move |service: &str| registry.live().services.contains_key(service);
        Self { is_live: Arc::new(is_live), revision, draining }
    }

    /// Of a node with these services, that never changes.
    #[cfg(test)]
    pub fn of(services: &'static [&'static str]) -> Self {
        let is_live = |service: &str| services.contains(&service);
        let (revision, draining) = (watch::channel(Revision(1)).1, watch::channel(false).1);
        Self { is_live: Arc::new(is_live), revision, draining }
    }

    pub fn check(&self, request: &HealthCheckRequest) -> Result<HealthCheckResponse, Status> {
        match self.status(&request.service) {
            ServingStatus::ServiceUnknown => {
                Err(Status::not_found(format!("no service {} is deployed", request.service)))
            }
            status => Ok(response(status)),
        }
    }

    /// Sends the present status, then each change. Ends when the node drains.
    pub async fn watch(
        mut self,
        request: HealthCheckRequest,
        replies: Replies,
    ) -> Result<(), Status> {
        self.revision.mark_unchanged();
        self.draining.mark_unchanged();
        let output = replies.open();
        let mut last = None;
        loop {
            let status = self.status(&request.service);
            if last.replace(status) != Some(status)
                && output.send(response(status).encode_to_vec().into()).await.is_err()
            {
                return Ok(());
            }
            if !self.changed().await {
                return Ok(());
            }
        }
    }

    fn status(&self, service: &str) -> ServingStatus {
        if !service.is_empty() && !(self.is_live)(service) {
            ServingStatus::ServiceUnknown
        } else if *self.draining.borrow() {
            ServingStatus::NotServing
        } else {
            ServingStatus::Serving
        }
    }

    /// False when nothing will ever change again.
    async fn changed(&mut self) -> bool {
        if *self.draining.borrow() {
            return false;
        }
        tokio::select! {
            result = self.revision.changed() => result.is_ok(),
            result = self.draining.changed() => result.is_ok(),
        }
    }
}

fn response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

#[cfg(test)]
mod tests;
