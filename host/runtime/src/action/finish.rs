//! What follows a command of a replicated entity, whose effects and forwards go the way of an action's.

use std::sync::Arc;

use bytes::Bytes;

use crate::action::Actions;
use crate::request::Request;
use stead_common::{Status, clock};
use stead_registry::Registry;
use stead_wasm::{Answer, Effect, Failure};

impl Actions {
    /// Calls the functions of the effects, and returns the answer, which another function may have to
    /// give.
    pub async fn finish(
        &self,
        request: &Request,
        answer: Answer,
        effects: Vec<Effect>,
    ) -> Result<Bytes, Status> {
        let chain = request.chain.clone().caused_by(Some((&request.address()?, clock::now())));
        let request = &Request { chain, ..request.clone() };
        self.inner.perform(request, effects, Arc::default()).await?;
        match answer {
            Answer::Reply(reply) => Ok(reply),
            Answer::None => Ok(Bytes::new()),
            Answer::Forward(call) => self.inner.forward(request, call, true).await,
        }
    }

    pub fn registry(&self) -> &Registry {
        &self.inner.registry
    }

    /// Reports a crash, and returns what the caller gets.
    pub fn crashed(&self, request: &Request, entity_id: &str, failure: &Failure) -> Status {
        self.inner.crashed(request, entity_id, failure)
    }
}
