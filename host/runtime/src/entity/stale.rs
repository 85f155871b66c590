//! Reads that may be old: answered from the store by a node that does not hold the entity.

use bytes::Bytes;

use crate::entity::change::TurnOutcome;
use crate::entity::entities::Entities;
use crate::entity::load::Home;
use crate::request::{CallError, Request};
use stead_common::{Address, Status, clock};
use stead_wasm::{Answer, Failure};

impl Entities {
    /// Runs a command on a fresh instance with all that is in the store, and forgets the instance.
    /// The command must not store anything, nor call other functions: otherwise it fails with
    /// FAILED_PRECONDITION.
    ///
    /// Costs a replay each time. Nothing is kept in memory, and no shard needs to be held.
    pub async fn stale(&self, request: &Request) -> Result<Bytes, Status> {
        let started = clock::now();
        let result = self.run_stale(request).await.map_err(CallError::from);
        let result = self.inner.commands.counted(request, started, result);
        result.map_err(CallError::into_status)
    }

    async fn run_stale(&self, request: &Request) -> Result<Bytes, Status> {
        let (commands, loader) = (&self.inner.commands, &self.inner.loader);
        let _permit = commands.admission.admit(
            Some(&request.service),
            request.payload.len(),
            &request.sent_by,
        )?;
        let address = request.address()?;
        let load = async {
            let _permit = loader.permit(&address).await;
            loader.load(&request.service, &address, None, Home::Alone).await
        };
        let mut loaded =
            tokio::time::timeout_at(request.deadline, load).await.map_err(|_| {
                Status::deadline_exceeded("the deadline passed before the entity was read")
            })??;
        let mut roster = self.stored_roster(request, &address).await?;
        match self
            .unstored_turn(request, &address, &mut loaded, roster.as_mut(), &mut clock::now())
            .run()
        {
            TurnOutcome::Answered(Ok(Answer::Reply(reply))) => Ok(reply),
            TurnOutcome::Answered(Ok(Answer::None)) => Ok(Bytes::new()),
            TurnOutcome::Answered(Err(status)) => Err(status),
            TurnOutcome::Answered(Ok(Answer::Forward(_)))
            | TurnOutcome::Sent(..)
            | TurnOutcome::Changed(_)
            | TurnOutcome::Outdated => Err(Status::failed_precondition(format!(
                "{} changes the entity or calls other functions, which a stale read must not; call it without \
                 stead-consistency: stale",
                request.method.path
            ))),
            TurnOutcome::Crashed(failure) => Err(self.crashed_stale(request, &address, &failure)),
        }
    }

    fn crashed_stale(&self, request: &Request, address: &Address, failure: &Failure) -> Status {
        let warnings = &self.inner.commands.runner.crashes.warnings;
        if let Some(left_out) = warnings.admit(&request.service.name.to_arc(), clock::now()) {
            tracing::warn!(
                %address, method = %request.method.path, reason = %failure,
                request_id = &*request.request_id, left_out, "an instance for a stale read crashed"
            );
        }
        failure.to_status(|| {
            let method = &request.method.name;
            format!("the entity crashed while it handled {method}; nothing was changed")
        })
    }
}
