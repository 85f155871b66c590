//! The requests of listeners, from this node or another.

use std::sync::Arc;

use stead_proto::peer::v1::listen::Step;
use stead_proto::peer::v1::{Heard, Listen};

use crate::entity::connections::hub::Hub;
use crate::entity::connections::hubs::Hubs;
use crate::entity::connections::switchboard::NoticesLost;
use crate::entity::entities::Entities;
use crate::entity::store_errors::unreadable;
use crate::limits;
use crate::request::CallError;
use stead_common::{Address, Fence, Status, clock};

impl Entities {
    /// The future may be dropped, and the request repeated. A request with a position is also answered after the shard
    /// has left.
    pub(crate) async fn listen(
        &self,
        address: &Address,
        listen: &Listen,
    ) -> Result<Heard, CallError> {
        let listener = listen.listener;
        let mut until = clock::now();
        let (hub, position) = match &listen.step {
            Some(Step::Position(position)) => {
                until += limits::LIVE_READ_MAX;
                (self.hubs().find(address).ok_or(NoticesLost)?, *position)
            }
            Some(Step::Arrival(arrival)) => {
                let hub = Box::pin(self.hub(address)).await?;
                if hub.fence.epoch.0 <= arrival.epoch {
                    return Err(CallError::NotHere);
                }
                let position =
                    hub.with_board(|board| board.arrive(listener, arrival, clock::now()))?;
                (hub, position)
            }
            Some(Step::Farewell(())) => {
                let hub = Box::pin(self.hub(address)).await?;
                hub.with_board(|board| board.drop_listener(listener));
                return if hub.has_moved() {
                    Err(CallError::NotHere)
                } else {
                    Ok(Heard::default())
                };
            }
            None => {
                return Err(Status::unimplemented(
                    "nodes of this version do not know this request",
                )
                .into());
            }
        };
        hub.with_board(|board| board.leave(listener, &listen.left));
        Ok(hub.read(listener, position, until).await?)
    }

    pub(crate) fn hubs(&self) -> &Hubs {
        &self.inner.commands.runner.activator.hubs
    }

    /// The entity's hub under the present epoch. None of its code runs for that.
    pub(super) async fn hub(&self, address: &Address) -> Result<Arc<Hub>, CallError> {
        let owned_shards = self.journal().owned_shards();
        let shard = owned_shards.shard_of(address);
        let epoch = owned_shards.epoch(shard).ok_or(CallError::NotHere)?;
        if let Some(hub) = self.hubs().under(address, Fence { shard, epoch }) {
            return Ok(hub);
        }
        // A hand-over must find the hub.
        let mut permit = self.inner.commands.admission.count(None, 0);
        permit.enter(shard)?;
        let held = self.hold(address).await?;
        let loaded = self.hubs().load(address, held.fence).await.map_err(unreadable)?;
        Ok(loaded.hub)
    }
}

impl From<NoticesLost> for CallError {
    fn from(lost: NoticesLost) -> Self {
        Self::Status(lost.into())
    }
}
