//! Connections to the primary that many tasks share.
//!
//! A caller waits for whichever comes first, a connection that another caller returns or a new one.
//! So a pool goes on with fewer connections if the server, or a pooler, grants no more.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use sqlx::postgres::{PgArguments, PgRow};
use sqlx::{Connection, Execute, PgConnection, Postgres};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout_at};

use crate::limits::{
    STORE_POOL_IDLE_MAX, STORE_READ_CHECKED_WITHIN, STORE_TOLD_READ_CHECKED_WITHIN,
};
use crate::postgres::database::{Database, pause};
use crate::postgres::fault::{self, Unusable};
use crate::postgres::slot::ConnectionSlot;
use stead_common::clock::{self, Instant};

pub type PgQuery<'q> = sqlx::query::Query<'q, Postgres, PgArguments>;

/// Cheap to clone.
#[derive(Clone)]
pub struct ConnectionPool(Arc<Inner>);

struct Inner {
    state: Mutex<State>,
    /// A permit for each idle slot.
    ready: Semaphore,
}

#[derive(Default)]
struct State {
    /// Slots with a connection, and since when they are idle. The newest is last, and used first.
    idle: VecDeque<(ConnectionSlot, Instant)>,
    /// Slots without one.
    vacant: VecDeque<ConnectionSlot>,
    /// Callers that wait for a connection.
    waiting: usize,
    /// Why the last attempt to connect failed, if it did.
    problem: Option<String>,
}

/// Returns its slot to the pool when it is dropped.
struct SlotLoan<'a> {
    pool: &'a ConnectionPool,
    slot: Option<ConnectionSlot>,
}

impl SlotLoan<'_> {
    async fn answered<T>(
        &self,
        deadline: Instant,
        statement: impl Future<Output = Result<T, sqlx::Error>>,
    ) -> Result<T, sqlx::Error> {
        let slot = self.slot.as_ref().ok_or(sqlx::Error::PoolClosed)?;
        slot.answered(deadline, statement).await.unwrap_or_else(|| Err(fault::no_answer()))
    }

    /// Whether the server has turned out to be no primary any more, so that its response may be outdated.
    fn is_demoted(&self) -> bool {
        self.slot.as_ref().is_some_and(ConnectionSlot::is_read_only)
    }

    fn put_back(mut self, connection: PgConnection) {
        if let Some(slot) = &mut self.slot {
            slot.put_back_answered(connection);
        }
    }
}

impl Drop for SlotLoan<'_> {
    fn drop(&mut self) {
        if let Some(slot) = self.slot.take() {
            self.pool.take_back(slot);
        }
    }
}

impl ConnectionPool {
    pub fn new(database: &Database, connections: u32) -> Self {
        let vacant = (0..connections).map(|_| ConnectionSlot::new(database.clone())).collect();
        let state = Mutex::new(State { vacant, ..State::default() });
        let inner = Arc::new(Inner { state, ready: Semaphore::new(0) });
        stead_common::spawn(trim(Arc::downgrade(&inner)));
        Self(inner)
    }

    /// The rows of a query. Fails if it takes longer than `most`, with the wait for a connection.
    ///
    /// The query must be safe to repeat: if another server becomes the primary meanwhile, it is sent there.
    pub async fn fetch(
        &self,
        mut query: PgQuery<'_>,
        most: Duration,
    ) -> Result<Vec<PgRow>, sqlx::Error> {
        let deadline = clock::now() + most;
        let arguments = query.take_arguments().map_err(sqlx::Error::Encode)?.unwrap_or_default();
        let text = query.sql();
        loop {
            let (loan, mut connection) =
                self.lend(deadline, STORE_TOLD_READ_CHECKED_WITHIN).await?;
            let query: PgQuery<'_> = sqlx::query_with(text.clone(), arguments.clone());
            match loan.answered(deadline, query.fetch_all(&mut connection)).await {
                _ if loan.is_demoted() => {}
                Ok(rows) => {
                    loan.put_back(connection);
                    return Ok(rows);
                }
                Err(_) if loan.slot.as_ref().is_some_and(ConnectionSlot::is_superseded) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// The rows of a query that sends or gets a module. The connection would keep buffers of that size.
    pub async fn fetch_large(
        &self,
        query: PgQuery<'_>,
        most: Duration,
    ) -> Result<Vec<PgRow>, sqlx::Error> {
        let deadline = clock::now() + most;
        let (loan, mut connection) = self.lend(deadline, STORE_READ_CHECKED_WITHIN).await?;
        let rows = loan.answered(deadline, query.fetch_all(&mut connection)).await?;
        connection.shrink_buffers();
        loan.put_back(connection);
        Ok(rows)
    }

    /// The number of rows that a statement has changed.
    pub async fn execute(&self, query: PgQuery<'_>, most: Duration) -> Result<u64, sqlx::Error> {
        let deadline = clock::now() + most;
        let (loan, mut connection) = self.lend(deadline, STORE_READ_CHECKED_WITHIN).await?;
        let done = loan.answered(deadline, query.execute(&mut connection)).await?;
        loan.put_back(connection);
        Ok(done.rows_affected())
    }

    /// Lends a connection for several statements, which must leave no transaction open. An error of the database keeps the
    /// connection. Fails if the server says meanwhile that it takes no more writes.
    pub async fn run<T>(
        &self,
        wait_max: Duration,
        work_max: Duration,
        work: impl for<'c> FnOnce(&'c mut PgConnection) -> BoxFuture<'c, Result<T, sqlx::Error>>,
    ) -> Result<T, sqlx::Error> {
        let (loan, mut connection) =
            self.lend(clock::now() + wait_max, STORE_TOLD_READ_CHECKED_WITHIN).await?;
        let done = loan.answered(clock::now() + work_max, work(&mut connection)).await;
        if loan.is_demoted() {
            self.close_idle(0, Duration::ZERO).await;
            return Err(Unusable::lasting(fault::TAKES_NO_WRITES));
        }
        if !done.as_ref().is_err_and(|error| fault::of(error) == fault::PgFault::Unknown) {
            loan.put_back(connection);
        }
        done
    }

    pub fn is_closed(&self) -> bool {
        self.0.ready.is_closed()
    }

    /// Connections that are in use end after their statements.
    pub async fn close(&self) {
        self.0.ready.close();
        let idle = std::mem::take(&mut self.0.state.lock().idle);
        for (mut slot, _) in idle {
            slot.close().await;
        }
    }

    /// `told_within` is for a connection whose responses show whether the server takes writes.
    fn lend(
        &self,
        deadline: Instant,
        told_within: Duration,
    ) -> BoxFuture<'_, Result<(SlotLoan<'_>, PgConnection), sqlx::Error>> {
        let working = async move {
            loop {
                let mut loan = SlotLoan { pool: self, slot: Some(self.idle_slot().await?) };
                let is_told = loan.slot.as_ref().is_some_and(ConnectionSlot::tells_read_only);
                let within = if is_told { told_within } else { STORE_READ_CHECKED_WITHIN };
                if let Some(slot) = &mut loan.slot
                    && let Some(connection) = slot.reuse(within).await
                {
                    return Ok((loan, connection));
                }
                // The others are older. If they are dead too, each would cost another wait.
                self.close_idle(0, Duration::ZERO).await;
            }
        };
        Box::pin(async move {
            timeout_at(deadline, working).await.unwrap_or_else(|_| {
                let problem = self.0.state.lock().problem.clone();
                Err(Unusable::passing(problem.as_deref().unwrap_or("did not answer in time")))
            })
        })
    }

    async fn idle_slot(&self) -> Result<ConnectionSlot, sqlx::Error> {
        let permit = match self.0.ready.try_acquire() {
            Ok(permit) => permit,
            Err(_) => {
                self.0.state.lock().waiting += 1;
                scopeguard::defer!(self.0.state.lock().waiting -= 1);
                self.grow();
                self.0.ready.acquire().await.map_err(|_| sqlx::Error::PoolClosed)?
            }
        };
        permit.forget();
        let newest = self.0.state.lock().idle.pop_back();
        newest.map(|(slot, _)| slot).ok_or(sqlx::Error::PoolClosed)
    }

    fn take_back(&self, slot: ConnectionSlot) {
        if self.is_closed() {
            return;
        }
        if slot.is_connected() {
            self.0.state.lock().idle.push_back((slot, clock::now()));
            self.0.ready.add_permits(1);
        } else {
            // Last in line, because its abandoned statement may still be running.
            self.0.state.lock().vacant.push_back(slot);
            self.grow();
        }
    }

    /// Connects a vacant slot if somebody waits.
    fn grow(&self) {
        let mut state = self.0.state.lock();
        if state.waiting > 0
            && !self.is_closed()
            && let Some(slot) = state.vacant.pop_front()
        {
            drop(state);
            stead_common::spawn(self.clone().connect(slot));
        }
    }

    /// Tries for as long as somebody waits.
    fn connect(self, mut slot: ConnectionSlot) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            for attempt in 0.. {
                let connected = slot.connect().await;
                self.0.state.lock().problem = connected.as_ref().err().map(fault::problem);
                if let Ok(connection) = connected {
                    slot.put_back(connection);
                    break;
                }
                // Another vacant slot may not have this one's problem.
                self.grow();
                sleep(pause(attempt)).await;
                if self.is_closed() || self.0.state.lock().waiting == 0 {
                    break;
                }
            }
            self.take_back(slot);
        })
    }

    /// Closes the connections that have been idle for this long, except the `kept` newest.
    async fn close_idle(&self, kept: usize, idle_for: Duration) {
        while let Some(slot) = self.oldest_idle(kept, idle_for) {
            let mut loan = SlotLoan { pool: self, slot: Some(slot) };
            if let Some(slot) = &mut loan.slot {
                slot.close().await;
            }
        }
    }

    fn oldest_idle(&self, kept: usize, idle_for: Duration) -> Option<ConnectionSlot> {
        let mut state = self.0.state.lock();
        if state.idle.len() <= kept || state.idle.front()?.1.elapsed() < idle_for {
            return None;
        }
        self.0.ready.try_acquire().ok()?.forget();
        state.idle.pop_front().map(|(slot, _)| slot)
    }
}

async fn trim(pool: Weak<Inner>) {
    loop {
        sleep(STORE_POOL_IDLE_MAX / 2).await;
        let Some(pool) = pool.upgrade() else { return };
        ConnectionPool(pool).close_idle(1, STORE_POOL_IDLE_MAX).await;
    }
}
