//! Gives an entity the closes of its connections. As with a timer, a close that fails is tried again, and one that is
//! rejected for good is done.

use bytes::Bytes;
use futures_util::future::join_all;

use crate::entity::connections::hub::{Hub, count_closes};
use crate::entity::connections::roster::{Roster, row_update};
use crate::entity::connections::switchboard::OwedClose;
use crate::entity::entities::Entities;
use crate::entity::store_errors::unreadable;
use crate::request::{CallError, ConnectionTurn, Request};
use stead_common::{Address, FailureOrigin, clock};
use stead_wasm::connection_calls::{ConnectionId, EntityConnection};

/// How an attempt to close has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CloseEnd {
    /// Its turn has removed the row.
    Stored,
    /// The host removes the row.
    Rejected,
    /// Likewise, because a deployment has removed the method.
    Undeployed,
    /// The entity's code has failed, and may do so for long. Meanwhile it must not list the connection.
    Crashed,
    NotRun,
}

impl Entities {
    /// This node's entities whose closes keep failing, each with the number of those.
    pub fn failing_closes(&self) -> Vec<(Address, usize)> {
        let mut failing = Vec::new();
        for (shard, _) in self.journal().owned_shards().held() {
            for hub in self.hubs().of_shard(shard) {
                let count = hub.with_board(|board| board.failing_closes());
                if count > 0 && hub.is_owned() {
                    failing.push((hub.address.clone(), count));
                }
            }
        }
        failing
    }

    pub(super) async fn run_closes(&self, hub: &Hub, due: Vec<(ConnectionId, OwedClose)>) {
        let attempts: Vec<_> =
            due.iter().map(|(id, close)| self.run_close(&hub.address, id, &close.method)).collect();
        let ends = join_all(attempts).await;
        let ends: Vec<_> = due.into_iter().map(|(id, _)| id).zip(ends).collect();
        let are_rows_right = self.correct_rows(&hub.address, &ends).await.is_ok();
        let metrics = self.journal().metrics();
        for (id, end) in ends {
            let is_done = match end {
                CloseEnd::Stored => true,
                CloseEnd::Rejected | CloseEnd::Undeployed => are_rows_right,
                CloseEnd::Crashed | CloseEnd::NotRun => false,
            };
            if is_done {
                hub.with_board(|board| board.close_done(&id));
                if end == CloseEnd::Undeployed {
                    hub.note_undeployed_close();
                } else {
                    count_closes(metrics, "done", 1);
                }
            } else {
                hub.with_board(|board| board.close_failed(&id, clock::now()));
                count_closes(metrics, "failed", 1);
            }
        }
    }

    async fn run_close(&self, address: &Address, id: &str, method: &str) -> CloseEnd {
        let commands = &self.inner.commands;
        let live = commands.runner.registry.live();
        let service = live.of_entity(address);
        if service.is_none() && !live.broken.is_empty() {
            return CloseEnd::NotRun;
        }
        let Some((service, method)) =
            service.zip(service.and_then(|service| service.connection(method)))
        else {
            tracing::warn!(%address, method, "the close of a connection was dropped, because its method is no longer deployed");
            return CloseEnd::Undeployed;
        };
        let mut request = Request::new(service.clone(), method.clone(), Bytes::new());
        request.request_id = format!("close-{id}").into();
        ConnectionTurn::Closed.name_in(&mut request.metadata, id);
        let status = match commands.deliver(&request, address).await {
            Ok(_) => return CloseEnd::Stored,
            Err(CallError::NotHere) => return CloseEnd::NotRun,
            Err(CallError::Status(status)) => status,
        };
        let (end, fate) = match status.origin {
            FailureOrigin::Rejection if !status.may_pass() => (CloseEnd::Rejected, "was rejected"),
            FailureOrigin::Host | FailureOrigin::Wait => (CloseEnd::NotRun, "is tried again"),
            FailureOrigin::Rejection | FailureOrigin::Crash | FailureOrigin::PassedOn => {
                (CloseEnd::Crashed, "failed, and is tried again")
            }
        };
        request.add_output(
            address.id.as_str(),
            Some(format!("the close of the connection {id} {fate}: {status}\n")),
        );
        end
    }

    /// Stores what the turns of these closes could not.
    async fn correct_rows(
        &self,
        address: &Address,
        ends: &[(ConnectionId, CloseEnd)],
    ) -> Result<(), CallError> {
        if ends.iter().all(|(_, end)| matches!(end, CloseEnd::Stored | CloseEnd::NotRun)) {
            return Ok(());
        }
        let held = self.hold(address).await?;
        let roster = Roster::read(self.journal(), address).await.map_err(unreadable)?;
        let mut write = held.next_write().await?;
        for (id, end) in ends {
            let Some(connection) = roster.table().get(id) else { continue };
            match end {
                CloseEnd::Rejected | CloseEnd::Undeployed => {
                    write.timers.push(row_update(id, None))
                }
                CloseEnd::Crashed if !connection.has_ended => {
                    let ended = EntityConnection { has_ended: true, ..connection.clone() };
                    write.timers.push(row_update(id, Some(ended)));
                }
                CloseEnd::Crashed | CloseEnd::Stored | CloseEnd::NotRun => {}
            }
        }
        if !write.timers.is_empty() {
            held.store(write).await?;
        }
        Ok(())
    }
}
