//! Stores an effect of an action or a replicated entity, and takes it over after its first attempt.

use std::hash::BuildHasher;
use std::sync::Arc;

use crate::entity::endings::erasures::{CauseErasedBy, eraser_since};
use crate::entity::entities::Entities;
use crate::entity::store_errors::{unconfirmed, unreadable};
use crate::limits::{ACTION_EFFECT_SOURCES_MIN, RECENT_ERASURES_MAX};
use crate::outbox::deliver::failed;
use crate::outbox::effect::PendingEffect;
use crate::outbox::erased_cause;
use crate::outbox::lanes;
use crate::outbox::memory::Outbox;
use crate::request::Request;
use stead_common::{Address, Fence, Seq, Status, clock};
use stead_journal::{EffectId, EntityWrite, NewEffect, ShardChange, ShardWrite};
use stead_registry::kind::call::ACTIONS_JOURNAL;

/// A stored effect that the outbox leaves alone until its first attempt has ended.
pub(crate) struct AdoptedEffect {
    outbox: Arc<Outbox>,
    effect: PendingEffect,
    has_room: bool,
}

/// What has become of an effect that was to be stored.
pub(crate) enum Adoption {
    Stored(Box<AdoptedEffect>),
    /// An earlier call has stored it, so the outbox delivers it.
    StoredBefore,
    /// Another request has erased the entity for which the action runs.
    CauseErased,
}

impl Entities {
    /// Stores an effect of `request`. `is_repeat`: an earlier call may have stored it.
    pub(crate) async fn adopt_effect(
        &self,
        request: &Request,
        new: &NewEffect,
        is_repeat: bool,
    ) -> Result<Adoption, Status> {
        let outbox = &self.inner.outbox;
        let journal = &outbox.commands.runner.journal;
        let NewEffect { id, mut call } = new.clone();
        let earlier = if is_repeat { journal.effect(id).await.map_err(unreadable)? } else { None };
        match cause_erased_by(outbox, request).await? {
            CauseErasedBy::Nobody | CauseErasedBy::Unsure => {}
            CauseErasedBy::SameRequest => call.cause = None,
            CauseErasedBy::Other => {
                if let Some(row) = earlier {
                    journal.erase_effect(row.shard, id).await.map_err(unreadable)?;
                }
                return Ok(Adoption::CauseErased);
            }
        }
        if earlier.is_some() {
            return Ok(Adoption::StoredBefore);
        }
        let (source, fence) = own_address(outbox, request.service.name.as_str(), id)
            .ok_or_else(|| Status::unavailable("this node has no shard"))?;
        let mut write = EntityWrite::new(source.clone(), fence, Seq::ZERO, clock::unix_ms());
        write.effects.push(NewEffect { id, call: call.clone() });
        let mut effect =
            PendingEffect { is_new: false, ..PendingEffect::new(source, fence, id, call) };
        outbox.join_line(&mut effect);
        // It is known before it is stored, so that no reading of the shard takes it too.
        let has_room = {
            let mut state = outbox.state.lock();
            let has_room = state.has_room_for(&effect.source.journal, 1, outbox.effects_max);
            state.remember(&effect);
            outbox.count_known(&state);
            has_room
        };
        if let Err(error) = journal.append(write).wait().await {
            outbox.release([effect.to_ref()]);
            return Err(unconfirmed(error).into_status());
        }
        let adopted = AdoptedEffect { outbox: outbox.clone(), effect, has_room };
        // The erasure may have searched the store before this write.
        match cause_erased_by(outbox, request).await {
            Ok(CauseErasedBy::Nobody | CauseErasedBy::SameRequest) => {
                Ok(Adoption::Stored(Box::new(adopted)))
            }
            Ok(CauseErasedBy::Unsure) => {
                erased_cause::warn_of_doubt(&adopted.effect);
                Ok(Adoption::Stored(Box::new(adopted)))
            }
            Ok(CauseErasedBy::Other) => {
                adopted.delete().await;
                Ok(Adoption::CauseErased)
            }
            Err(status) => {
                outbox.release([adopted.effect.to_ref()]);
                Err(status)
            }
        }
    }

    /// From now on, the actions that already run for this entity store no effects, unless they belong to the request
    /// that has erased it. An operator's erasure has an empty `request_id`.
    pub(crate) fn note_erasure(&self, entity: &Address, request_id: &str) {
        let outbox = &self.inner.outbox;
        let hasher = &outbox.erased_hasher;
        let mut erasures = outbox.recent_erasures.lock();
        erasures.push_front((hasher.hash_one(entity), clock::now()));
        if !request_id.is_empty() {
            erasures.push_front((hasher.hash_one((entity, request_id)), clock::now()));
        }
        erasures.truncate(RECENT_ERASURES_MAX);
    }

    pub(crate) fn are_effects_paused(&self) -> bool {
        self.inner.outbox.is_paused()
    }
}

impl AdoptedEffect {
    /// An error means that the effect is not over.
    pub(crate) async fn attempted(self, result: Result<(), Status>) {
        let Err(status) = result else { return self.delete().await };
        let Self { outbox, effect, has_room } = self;
        if outbox.drop_if_cancelled(&effect) {
            return;
        }
        // If it were released, it would lose its place in its workflow's line.
        if has_room && status.is_wait() && effect.places.is_some() && !outbox.is_paused() {
            return lanes::start(&outbox, effect);
        }
        match has_room && !status.is_wait() && !outbox.is_paused() {
            true => failed(&outbox, effect, status).await,
            false => outbox.release([effect.to_ref()]),
        }
    }

    /// It does not wait for the loop that deletes other effects, because the row may have erased data.
    async fn delete(self) {
        let Self { outbox, effect, .. } = self;
        let write =
            ShardWrite { fence: effect.fence, change: ShardChange::EffectDone(vec![effect.id]) };
        if outbox.commands.runner.journal.shard_write(write).wait().await.is_ok() {
            return outbox.forget([effect.to_ref()]);
        }
        outbox.delivered.lock().push(effect.to_ref());
        outbox.signals.delivered.notify_one();
    }
}

async fn cause_erased_by(outbox: &Outbox, request: &Request) -> Result<CauseErasedBy, Status> {
    let Some((entity, since)) = request.chain.cause() else { return Ok(CauseErasedBy::Nobody) };
    let journal = &outbox.commands.runner.journal;
    let here = cause_erased_here_by(outbox, request);
    if here != CauseErasedBy::Nobody || journal.owned_shards().is_alone() {
        return Ok(here);
    }
    // Even a shard that this node holds now may have been elsewhere meanwhile.
    let age = clock::now() - *since;
    let since_ms = clock::unix_ms().saturating_sub(age.as_millis() as u64);
    eraser_since(journal, entity, since_ms, &request.request_id).await.map_err(unreadable)
}

fn cause_erased_here_by(outbox: &Outbox, request: &Request) -> CauseErasedBy {
    let Some((entity, since)) = request.chain.cause() else { return CauseErasedBy::Nobody };
    let hasher = &outbox.erased_hasher;
    let erasures = outbox.recent_erasures.lock();
    let is_noted = |hash: u64| {
        erasures.iter().take_while(|(_, at)| at > since).any(|(erased, _)| *erased == hash)
    };
    if !is_noted(hasher.hash_one(entity)) {
        CauseErasedBy::Nobody
    } else if is_noted(hasher.hash_one((entity, &*request.request_id))) {
        CauseErasedBy::SameRequest
    } else {
        CauseErasedBy::Other
    }
}

/// An address in a shard of this node. There are many, because the effects of one source wait for each other. Their
/// number is bounded, because SQLite keeps a row for each.
fn own_address(outbox: &Outbox, service: &str, id: EffectId) -> Option<(Address, Fence)> {
    let shards = &outbox.commands.runner.owned_shards;
    if shards.held_count() == 0 {
        return None;
    }
    let sources = ACTION_EFFECT_SOURCES_MIN.max(16 * shards.shards());
    (0..sources).find_map(|draw| {
        let number = (id.random() as u32 % sources + draw) % sources;
        let address = Address::new(ACTIONS_JOURNAL, &*format!("{service}/{number:08x}"));
        let shard = shards.shard_of(&address);
        Some((address, Fence { shard, epoch: shards.served(shard)? }))
    })
}
