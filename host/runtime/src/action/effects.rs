//! The effects of actions and replicated entities.
//!
//! A response waits until each effect has ended or is stored. The first attempt begins at once, so a quick effect costs
//! no write, and works on a node that has no shard or no store. While the store is paused, there is no attempt.
//!
//! A stored effect lies in a shard of the node that ran the action. It names the entities whose erasure deletes it.

use std::collections::{BTreeSet, HashMap};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{timeout, timeout_at};

use crate::action::Inner;
use crate::action::calls::may_pass_on;
use crate::entity::key_owner::KeyOwner;
use crate::limits::{
    ACTION_EFFECT_STORED_AFTER, EFFECT_BACKOFF_MAX, EFFECT_BACKOFF_MIN, EFFECT_ERROR_BYTES_MAX,
    EFFECT_TIMEOUT_DEFAULT,
};
use crate::outbox::Adoption;
use crate::request::{Consistency, Request};
use stead_common::account::{DropReason, DroppedWork, OwedWork, note_dropped};
use stead_common::telemetry::EffectLabels;
use stead_common::{Address, Code, Repeater, Status, Verdict, clock, text};
use stead_journal::{EffectId, NewEffect, StoredCall};
use stead_registry::kind::call::{IdempotencyKey, KEY, RESERVED, TIMEOUT, to_stored};
use stead_registry::kind::workflow::WITHOUT_WAIT;
use stead_registry::{Kind, Live};
use stead_wasm::{Call, Effect};

/// The response waits while one exists, and fails with what one sends.
type ResponseHold = mpsc::Sender<Status>;

/// For each workflow, a receiver that ends when the action's last effect for it has ended, or is with the outbox.
type LastEffects = HashMap<Address, oneshot::Receiver<()>>;

struct StartedEffect {
    call: Call,
    called: Arc<[Address]>,
    /// Why it gets no attempt before it is stored.
    refusal: Option<Status>,
    /// With one, it stays in memory while the store is away or the node has no shard.
    permit: Option<OwnedSemaphorePermit>,
    hold: Option<ResponseHold>,
    /// Dropped after the first attempt.
    untried: oneshot::Sender<()>,
}

impl Inner {
    /// Calls the functions in order, and waits for the synchronous ones. Their replies are dropped. After an error
    /// the call must not be acknowledged. `called` has the entities that the action has called.
    pub(super) async fn perform(
        self: &Arc<Self>,
        request: &Request,
        effects: Vec<Effect>,
        called: Arc<[Address]>,
    ) -> Result<(), Status> {
        if effects.is_empty() {
            return Ok(());
        }
        let mut losses = self.start_all(request, effects, called);
        match Box::pin(timeout_at(request.deadline, losses.recv())).await {
            Ok(loss) => loss.map_or(Ok(()), Err),
            Err(_) => Err(Status::deadline_exceeded(
                "the deadline passed while the call waited for its effects; it has run, and they may follow",
            )),
        }
    }

    /// The receiver ends when the response may leave.
    pub(super) fn start_all(
        self: &Arc<Self>,
        request: &Request,
        effects: Vec<Effect>,
        called: Arc<[Address]>,
    ) -> mpsc::Receiver<Status> {
        let actions = self.clone();
        let shared = Arc::new(request.clone());
        let guest = self.in_flight.enter();
        let (hold, losses) = mpsc::channel(1);
        // On a task of its own, so that a caller that goes away takes no effect with it.
        stead_common::spawn(async move {
            let _guest = guest;
            let mut last = LastEffects::new();
            for effect in effects {
                actions.start(&shared, effect, called.clone(), &hold, &mut last).await;
            }
        });
        losses
    }

    async fn start(
        self: &Arc<Self>,
        request: &Arc<Request>,
        effect: Effect,
        called: Arc<[Address]>,
        hold: &ResponseHold,
        last: &mut LastEffects,
    ) {
        let Effect { call, synchronous } = effect;
        let workflow =
            self.entities.upgrade().and_then(|entities| entities.workflow_called_by(&call));
        let (unfinished, finished) = oneshot::channel();
        let earlier = workflow.and_then(|workflow| last.insert(workflow, finished));
        let permits = self.started_effects.clone();
        let (permit, refusal) = if synchronous {
            (permits.try_acquire_owned().ok(), None)
        } else {
            // Waits while too many started effects have not ended.
            match timeout_at(request.deadline, permits.acquire_owned()).await {
                Ok(Ok(permit)) => (Some(permit), self.wait_for_limit(&call)),
                _ => (None, Some(Status::deadline_exceeded("it was not started in time"))),
            }
        };
        // At the level `local`, a replicated entity does not wait for the store with its change either.
        let is_promised = request.service.kind == Kind::Action
            || matches!(
                request.consistency,
                Consistency::Stored | Consistency::Majority | Consistency::All
            );
        let (has_room, (untried, tried)) = (permit.is_some(), oneshot::channel());
        let effect = StartedEffect {
            call,
            called,
            refusal,
            permit,
            hold: is_promised.then(|| hold.clone()),
            untried,
        };
        let (actions, request, guest) = (self.clone(), request.clone(), self.in_flight.enter());
        let task = stead_common::spawn(async move {
            let _guest = guest;
            if let Some(earlier) = earlier {
                let _ = earlier.await;
            }
            actions.follow(&request, effect).await;
            drop(unfinished);
        });
        if !has_room {
            let _ = task.await;
        } else if synchronous {
            let _ = tried.await;
        }
    }

    /// An effect for a method with a declared limit waits for its turn in the store.
    fn wait_for_limit(&self, call: &Call) -> Option<Status> {
        let live = self.registry.live();
        let (_, method) = live.method(&call.service, &call.method)?;
        method.limit.as_ref().map(|_| Status::wait("its method has a limit", Duration::ZERO))
    }

    /// An attempt, with the key that the outbox gives the later ones. An error means that the effect is not over.
    async fn attempt(&self, request: &Request, id: EffectId, call: &Call) -> Result<(), Status> {
        let called = async {
            if let Some(entities) = self.entities.upgrade() {
                if entities.are_effects_paused() {
                    return Err(Status::wait("the store is paused", Duration::ZERO));
                }
                entities.check_effect_order(call)?;
            }
            let until = clock::now() + EFFECT_TIMEOUT_DEFAULT;
            let mut target = self.request_for(request, call.clone(), false, until)?;
            // A key that the action has chosen comes again when its own caller is repeated.
            if target.idempotency_key.is_none() || target.chain.repeater().is_none() {
                target.chain =
                    target.chain.repeated_by(Some(Repeater::Effect { effect: id.random() }));
            }
            target.idempotency_key.get_or_insert_with(|| IdempotencyKey::of_effect(id));
            if target.method.until_ended() {
                target.metadata.push((WITHOUT_WAIT.into(), String::new()));
            }
            self.send(target).await
        };
        let Err(status) = called.await else {
            self.counted(request, "ok");
            return Ok(());
        };
        let status = match self.entities.upgrade() {
            Some(entities) => entities.failure_of_first_attempt(call, status),
            None => status,
        };
        self.counted(request, if status.is_wait() { "waits" } else { status.code.name() });
        if status.verdict() != Verdict::Final {
            return Err(status);
        }
        name_loss(
            request,
            format!("{}/{} rejected the effect: {status}", call.service, call.method),
        );
        Ok(())
    }

    /// Returns when the effect has ended, or the outbox has taken it over.
    async fn follow(&self, request: &Request, effect: StartedEffect) {
        let StartedEffect { call, called, refusal, permit, mut hold, untried } = effect;
        // The calls of a workflow leave in the order of their ids. A node that stops stores none.
        let id = match self.entities.upgrade() {
            Some(entities) => entities.next_effect_id(),
            None => EffectId::new(0, self.seeds.next_u64()),
        };
        let first = async {
            let result = match refusal {
                Some(status) => Err(status),
                None => self.attempt(request, id, &call).await,
            };
            drop(untried);
            result
        };
        let mut attempt = first.boxed().shared();
        if let Ok(Ok(())) = timeout(ACTION_EFFECT_STORED_AFTER, attempt.clone()).await {
            return;
        }
        let mut effect =
            NewEffect { id, call: stored(&self.registry.live(), request, call.clone()) };
        effect.call.called = called.to_vec();
        let mut failures = 0;
        let refusal = loop {
            let Some(entities) = self.entities.upgrade() else {
                break "the node is stopping".to_owned();
            };
            // A write that has begun must be followed to its end, but the response need not wait for that.
            let meanwhile = async {
                if attempt.clone().await.is_ok() {
                    drop(hold.take());
                }
                std::future::pending::<Infallible>().await
            };
            let kept = tokio::select! {
                kept = Box::pin(entities.adopt_effect(request, &effect, failures > 0)) => kept,
                never = meanwhile => match never {},
            };
            let refusal = match kept {
                Ok(adoption) => {
                    drop(hold);
                    let result = attempt.await;
                    match adoption {
                        Adoption::Stored(adopted) => Box::pin(adopted.attempted(result)).await,
                        Adoption::CauseErased if result.is_err() => {
                            self.note_erased(request, &call);
                        }
                        Adoption::CauseErased | Adoption::StoredBefore => {}
                    }
                    return;
                }
                Err(refusal) => refusal,
            };
            failures += 1;
            let pause = refusal.retry_pause(failures, EFFECT_BACKOFF_MIN, EFFECT_BACKOFF_MAX);
            if let Some(Err(status)) = attempt.peek().cloned() {
                if permit.is_none() || self.stop.is_cancelled() {
                    break refusal.message;
                }
                let has_paused = timeout(pause, self.stop.cancelled()).await.is_err();
                if has_paused && status.may_pass() && status.retry_after() <= Some(pause) {
                    attempt = self.attempt(request, id, &call).boxed().shared();
                }
            } else if let Ok(Ok(())) = timeout(pause, attempt.clone()).await {
                return;
            }
        };
        let Err(status) = attempt.await else { return };
        self.counted(request, "dropped");
        let StoredCall { service, method, .. } = &effect.call;
        name_loss(
            request,
            format!(
                "the effect {service}/{method} is dropped: it failed with {status}, and cannot be stored: {refusal}"
            ),
        );
        if let Some(hold) = hold {
            let reason = "the call has run, but one of its effects has failed and cannot be stored; a retry runs it again";
            let _ = hold.try_send(Status::new(Code::Unknown, reason));
        }
    }

    fn note_erased(&self, request: &Request, call: &Call) {
        let Call { service, method, .. } = call;
        let dropped = DroppedWork {
            work: OwedWork::Effect,
            reason: DropReason::Erasure,
            count: 1,
            owner: &format!("{} -> {service}/{method}", request.service.name),
        };
        note_dropped(&self.metrics, dropped);
        let line = format!(
            "the effect {service}/{method} is dropped, because the entity for which the call ran was erased\n"
        );
        request.add_output("", Some(line));
    }

    fn counted(&self, request: &Request, result: &'static str) {
        let labels = EffectLabels { service: request.service.name.to_arc(), result };
        self.metrics.action_effects.get_or_create(&labels).inc();
    }
}

/// Names the effects of a call that has failed. Nothing was acknowledged, so the account of work does not have them.
pub(crate) fn name_unstarted(request: &Request, effects: &[Effect], cause: &str) {
    if effects.is_empty() {
        return;
    }
    let name = |effect: &Effect| format!("{}/{}", effect.call.service, effect.call.method);
    let targets: BTreeSet<_> = effects.iter().map(name).collect();
    let targets = Vec::from_iter(targets).join(", ");
    let targets = text::clip(&targets, EFFECT_ERROR_BYTES_MAX);
    name_loss(request, format!("{cause}, so its effects for {targets} are dropped"));
}

pub(super) fn name_loss(request: &Request, reason: String) {
    let (request_id, path) = (&*request.request_id, &*request.method.path);
    tracing::warn!(request_id, path, reason, "an effect of an action failed");
    request.add_output("", Some(reason + "\n"));
}

fn target(live: &Live, call: &Call) -> Option<Arc<Address>> {
    let (service, method) = live.method(&call.service, &call.method)?;
    let id = method.key.as_ref()?.read(&call.payload).ok()?;
    Some(Arc::new(Address { journal: service.journal.clone(), id }))
}

fn stored(live: &Live, request: &Request, mut call: Call) -> StoredCall {
    let option = |wanted| call.metadata.iter().rfind(|(name, _)| name == wanted).cloned();
    let longest_ms = EFFECT_TIMEOUT_DEFAULT.as_millis() as u64;
    let timeout_ms = option(TIMEOUT).and_then(|(_, ms)| ms.parse().ok()).unwrap_or(longest_ms);
    let key = option(KEY);
    let owner = key.as_ref().and_then(|(_, key)| KeyOwner::metadata_for(request, key));
    call.metadata.retain(|(name, _)| !name.starts_with(RESERVED) && may_pass_on(request, name));
    call.metadata.extend(key.into_iter().chain(owner));
    request.trace.name_in(&mut call.metadata);
    let chain = request.chain.through(&request.method.path);
    StoredCall {
        timeout_ms: timeout_ms.min(longest_ms),
        hops: chain.hops(),
        through: chain.names().iter().map(|name| name.to_string()).collect(),
        request_id: request.request_id.to_string(),
        created_ms: clock::unix_ms(),
        origin_ms: chain.origin_ms(),
        cause: chain.cause().map(|(entity, _)| Arc::new(entity.clone())),
        target: target(live, &call),
        ..to_stored(call)
    }
}
