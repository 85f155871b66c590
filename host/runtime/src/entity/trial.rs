//! Commands that are only tried: nothing is stored, and nobody is called.

use crate::entity::change::{EntityChange, TurnOutcome};
use crate::entity::connections::roster::Roster;
use crate::entity::crash::CrashReport;
use crate::entity::entities::Entities;
use crate::entity::inspect::check_reached;
use crate::entity::load::{Home, LoadError, LoadedInstance};
use crate::entity::store_errors::unreadable;
use crate::entity::turn::Turn;
use crate::limits;
use crate::request::Request;
use stead_common::{Address, EntityId, Epoch, Fence, Message, ModuleSettings, Seq, Status, clock};
use stead_journal::{CONNECTION_ROW, NewEffect, TimerUpdate};
use stead_wasm::{Answer, Call, TimedEvent, slips};

/// The outcome of a command that was only tried.
#[derive(Clone, Debug)]
pub struct Trial {
    /// The number of the newest event that the command found.
    pub seq: Seq,
    pub end: TrialEnd,
    /// The text that the function printed.
    pub output: Option<String>,
    pub events: Vec<Message>,
    /// Each with whether the command waits for it.
    pub effects: Vec<(NewEffect, bool)>,
    pub timers: Vec<TimerUpdate>,
    /// These calls were not run, and may reject the command.
    pub together: Vec<Call>,
}

#[derive(Clone, Debug)]
pub enum TrialEnd {
    Answered(Answer),
    Rejected(Status),
    Crashed(CrashReport),
}

impl Entities {
    /// Runs a command on a fresh instance with the state after event `at` (the newest, if none), and forgets the
    /// instance. The service of the request need not be live.
    pub async fn attempt(
        &self,
        request: &Request,
        id: &EntityId,
        at: Option<Seq>,
        settings: &ModuleSettings,
    ) -> Result<Trial, Status> {
        self.attempt_after(request, id, at, &[], settings).await
    }

    /// As [`Self::attempt`], as if the `assumed` events had followed event `at`.
    pub(super) async fn attempt_after(
        &self,
        request: &Request,
        id: &EntityId,
        at: Option<Seq>,
        assumed: &[Message],
        settings: &ModuleSettings,
    ) -> Result<Trial, Status> {
        let (service, loader) = (&request.service, &self.inner.loader);
        let address = Address { journal: service.journal.clone(), id: id.clone() };
        self.journal().until_complete(&address).await.map_err(unreadable)?;
        let _permit = loader.permit(&address).await;
        let mut loaded = loader.load(service, &address, at, Home::Alone).await?;
        check_reached(loaded.seq, at)?;
        if !assumed.is_empty() {
            let assumed = TimedEvent::all_at(clock::unix_ms(), assumed);
            loaded.apply(service, &assumed).await.map_err(LoadError::Guest)?;
        }
        let mut next_snapshot = clock::now() + limits::CALL_DEADLINE_MAX;
        let mut roster = self.stored_roster(request, &address).await?;
        let mut turn =
            self.unstored_turn(request, &address, &mut loaded, roster.as_mut(), &mut next_snapshot);
        if turn.view_connections().is_err() {
            return Err(Status::invalid_argument(
                "the turns of a connection cannot be tried; try a unary method",
            ));
        }
        let handled = turn.handle(settings);
        let printed = turn.instance.take_output();
        let output = printed.map(|text| text.replace(slips::MARK, "warning: "));
        let mut together = Vec::new();
        let (mut events, mut effects, mut timers) = (Vec::new(), Vec::new(), Vec::new());
        let end = match turn.conclude(handled, None) {
            TurnOutcome::Answered(Ok(answer)) | TurnOutcome::Sent(answer, _) => {
                TrialEnd::Answered(answer)
            }
            TurnOutcome::Answered(Err(status)) => TrialEnd::Rejected(status),
            TurnOutcome::Changed(change) => {
                let EntityChange { write, answer, synchronous, atomic, .. } = *change;
                together.extend(atomic.iter().flat_map(|it| it.together.kept()).cloned());
                (events, timers) = (write.events, write.timers);
                timers.retain(|update| !update.name.starts_with(CONNECTION_ROW));
                for effect in write.effects {
                    let is_synchronous = synchronous.contains(&effect.id);
                    effects.push((effect, is_synchronous));
                }
                TrialEnd::Answered(answer)
            }
            TurnOutcome::Crashed(failure) => {
                let during = format!("handle {}", request.method.name);
                TrialEnd::Crashed(CrashReport::of(&failure, during))
            }
            TurnOutcome::Outdated => {
                return Err(Status::internal("a command that is tried has no epoch"));
            }
        };
        Ok(Trial { seq: loaded.seq, end, output, events, effects, timers, together })
    }

    /// None if the service has no connections.
    pub(super) async fn stored_roster(
        &self,
        request: &Request,
        address: &Address,
    ) -> Result<Option<Roster>, Status> {
        if !request.service.has_connections() {
            return Ok(None);
        }
        Roster::read(self.journal(), address).await.map(Some).map_err(unreadable)
    }

    /// A turn whose write is never stored, so its fence has no epoch.
    pub(super) fn unstored_turn<'a>(
        &'a self,
        request: &'a Request,
        address: &'a Address,
        loaded: &'a mut LoadedInstance,
        roster: Option<&'a mut Roster>,
        next_snapshot: &'a mut clock::Instant,
    ) -> Turn<'a> {
        let runner = &self.inner.commands.runner;
        Turn {
            request,
            trace: request.trace.clone(),
            address,
            instance: &mut loaded.instance,
            service: &request.service,
            seq: loaded.seq,
            life: &mut loaded.life,
            purge_after: runner.endings.purge_after,
            fence: Fence { shard: runner.owned_shards.shard_of(address), epoch: Epoch(0) },
            ids: &runner.ids,
            now_ms: clock::unix_ms(),
            next_snapshot,
            shadow: None,
            further_key: None,
            is_participant: false,
            roster,
            connections: None,
            notice_budget: &runner.activator.hubs.budget,
        }
    }
}
