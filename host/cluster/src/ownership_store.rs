//! Every statement on the tables of nodes and shards in PostgreSQL.
//!
//! All statements lock rows in the same order: nodes before shards, and shards by number. Each
//! change of a shard's owner steps its epoch in the same statement.

use std::sync::Arc;
use std::time::Duration;

use sqlx::postgres::{PgArguments, PgConnection, PgRow};
use sqlx::query::Query;
use sqlx::{Postgres, Row};

use crate::identity::NodeIdentity;
use crate::limits::{LEASE_BACKOFF_MAX, LEASE_BACKOFF_MIN};
use crate::ownership::observer::Expired;
use crate::ownership::{NodeRow, NodeState, Process, ShardRow};
use stead_common::clock::{self, Instant};
use stead_common::{Epoch, Incarnation, NodeId, Revision, Shard, backoff};
use stead_journal::postgres::{self, ConnectionSlot, Database};
use stead_journal::{NodeLevel, StoreError};

type Statement<'q> = Query<'q, Postgres, PgArguments>;
type Timed<T> = Result<Result<T, sqlx::Error>, tokio::time::error::Elapsed>;

/// One connection, which runs one statement at a time. Each has a time limit: `statement_max`, or
/// three times that if it may touch every shard. After an error or a timeout the next statement
/// connects again. Dropping a future closes its connection.
pub struct OwnershipStore {
    slot: ConnectionSlot,
    statement_max: Duration,
    /// The next attempt to connect waits until then.
    retry_at: Option<Instant>,
    /// Number of failures since the last success.
    failures: u32,
    /// Whether the last poll found that the server syncs its files.
    syncs: bool,
}

/// What a node stores about itself when it registers.
#[derive(Clone, Debug)]
pub struct NodeInfo {
    pub peer_addr: String,
    pub zone: String,
    pub capacity: u32,
    pub version: String,
    pub started_at_ms: u64,
    pub lease: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    pub incarnation: Incarnation,
    /// The shards of the last incarnation, if its process is known to be dead.
    pub shards: Vec<(Shard, Epoch)>,
}

#[derive(Clone, Debug)]
pub struct PollAnswer {
    /// All nodes except those that left.
    pub nodes: Vec<NodeRow>,
    /// Changes whenever any shard changes its owner.
    pub tally: Tally,
    /// The newest revision, or 0.
    pub revision: Revision,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    epochs: i64,
    halted: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fencing {
    /// False if the row had changed, or another node was faster.
    pub is_ours: bool,
    pub freed: usize,
}

/// Takes over the shards of the last incarnation if it ran in this process, or in the same place,
/// whose lock this process holds. Earlier incarnations may have run elsewhere and still be alive.
const REGISTER: &str = "
    WITH old AS (SELECT incarnation, process, place FROM node WHERE node_id = $1 FOR UPDATE),
    me AS (
        INSERT INTO node (node_id, incarnation, hb, state, process, place, peer_addr, zone, capacity,
                          version, revision, broken, started_at_ms, lease_ms, schema_version)
        SELECT $1, 1, 1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12, $13
        FROM (SELECT 1) one LEFT JOIN old ON true
        ON CONFLICT (node_id) DO UPDATE SET
            incarnation = node.incarnation + 1, hb = node.hb + 1, state = excluded.state,
            process = excluded.process, place = excluded.place, peer_addr = excluded.peer_addr,
            zone = excluded.zone, capacity = excluded.capacity, version = excluded.version,
            revision = excluded.revision, broken = excluded.broken,
            started_at_ms = excluded.started_at_ms, lease_ms = excluded.lease_ms,
            schema_version = excluded.schema_version
        RETURNING incarnation),
    held AS (
        SELECT shard_id FROM shard, me, old
        WHERE owner = $1 AND owner_inc = old.incarnation AND (old.process = $3 OR old.place = $4)
        ORDER BY shard_id FOR UPDATE OF shard),
    mine AS (
        UPDATE shard SET owner_inc = me.incarnation, epoch = epoch + 1 FROM me, held
        WHERE shard.shard_id = held.shard_id RETURNING shard.shard_id, epoch)
    SELECT me.incarnation, mine.shard_id, mine.epoch FROM me LEFT JOIN mine ON true";

const LEVEL_IN_USE: &str = "SELECT min(level) AS level FROM admitted_level";

const RENEW: &str = "
    UPDATE node SET hb = hb + 1, revision = $4, broken = $5
    WHERE node_id = $1 AND incarnation = $2 AND process = $3 AND state IN ('active', 'draining')
    RETURNING state";

const POLL: &str = "
    SELECT tally.epochs, tally.halted, tally.revision, node.*,
           current_setting('transaction_read_only') AS read_only,
           current_setting('fsync', true) IS DISTINCT FROM 'off' AS syncs
    FROM (SELECT coalesce(sum(epoch), 0)::bigint AS epochs,
                 count(*) FILTER (WHERE halted IS NOT NULL OR has_unchecked_loss) AS halted,
                 (SELECT coalesce(max(revision), 0) FROM deployment) AS revision FROM shard) tally
    LEFT JOIN (SELECT node_id, incarnation, hb, state, process, peer_addr, zone, capacity, version,
                      revision AS served, broken, started_at_ms, lease_ms
               FROM node WHERE state <> 'gone') node
    ON true";

const SHARDS: &str = "
    SELECT shard_id, owner, owner_inc, epoch, (halted IS NOT NULL OR has_unchecked_loss) AS halted
    FROM shard ORDER BY shard_id";

const NODE: &str = "
    SELECT node_id, incarnation, hb, state, process, peer_addr, zone, capacity, version,
           revision AS served, broken, started_at_ms, lease_ms FROM node WHERE node_id = $1";

/// Also frees shards of earlier incarnations, which the node had not adopted yet.
const FENCE: &str = "
    WITH dead AS (
        UPDATE node SET state = 'fenced', incarnation = incarnation + 1
        WHERE node_id = $1 AND incarnation = $2 AND hb = $3 AND state IN ('active', 'draining')
        RETURNING node_id),
    held AS (
        SELECT shard_id FROM shard, dead WHERE owner = dead.node_id AND owner_inc <= $2
        ORDER BY shard_id FOR UPDATE OF shard),
    freed AS (
        UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1 FROM held
        WHERE shard.shard_id = held.shard_id RETURNING 1)
    SELECT (SELECT count(*) FROM dead) AS dead, (SELECT count(*) FROM freed) AS freed";

/// Keeps the row, so that the node's next registration does not use an incarnation again.
const FORGET: &str = "
    UPDATE node SET state = 'gone'
    WHERE node_id = $1 AND incarnation = $2 AND hb = $3 AND state = 'fenced'
      AND NOT EXISTS (SELECT 1 FROM shard WHERE owner = $1)";

/// Frees shards that fenced nodes own, because a claim or a hand-over committed while the node was
/// being fenced.
const FREE_ORPHANS: &str = "
    WITH orphan AS (
        SELECT shard_id FROM shard, node
        WHERE owner = node_id AND owner_inc <= incarnation AND state IN ('fenced', 'gone')
        ORDER BY shard_id FOR UPDATE OF shard)
    UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1 FROM orphan, node
    WHERE shard.shard_id = orphan.shard_id AND owner = node_id
      AND owner_inc <= incarnation AND state IN ('fenced', 'gone')";

const CLAIM: &str = "
    WITH me AS (
        SELECT node_id, incarnation FROM node
        WHERE node_id = $1 AND incarnation = $2 AND state = 'active' FOR SHARE),
    free AS (
        SELECT shard_id FROM shard, me
        WHERE shard_id = ANY($3) AND owner IS NULL AND halted IS NULL AND NOT has_unchecked_loss
        ORDER BY shard_id FOR UPDATE OF shard SKIP LOCKED)
    UPDATE shard SET owner = me.node_id, owner_inc = me.incarnation, epoch = epoch + 1 FROM free, me
    WHERE shard.shard_id = free.shard_id RETURNING shard.shard_id, shard.epoch";

/// Takes over shards of this node's earlier incarnations, whose leases must have run out.
const ADOPT: &str = "
    WITH me AS (
        SELECT node_id, incarnation FROM node
        WHERE node_id = $1 AND incarnation = $2 AND state IN ('active', 'draining') FOR SHARE),
    old AS (
        SELECT shard_id FROM shard, me WHERE owner = me.node_id AND owner_inc < me.incarnation
        ORDER BY shard_id FOR UPDATE OF shard)
    UPDATE shard SET owner_inc = me.incarnation, epoch = epoch + 1 FROM old, me
    WHERE shard.shard_id = old.shard_id RETURNING shard.shard_id, shard.epoch";

/// A shard that lacks events stays until its owner has halted it: no other node knows of the loss.
const HAND_OVER: &str = "
    WITH target AS (
        SELECT node_id, incarnation FROM node
        WHERE node_id = $4 AND incarnation = $5 AND state = 'active' FOR SHARE)
    UPDATE shard SET owner = target.node_id, owner_inc = target.incarnation, epoch = epoch + 1 FROM target
    WHERE shard_id = $1 AND owner = $2 AND epoch = $3 AND halted IS NULL
      AND (SELECT end_off FROM shard_feed WHERE shard_id = $1) >= $6 RETURNING epoch";

const RELEASE: &str = "
    UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1
    WHERE shard_id = $1 AND owner = $2 AND epoch = $3
      AND (SELECT end_off FROM shard_feed WHERE shard_id = $1) >= $4 RETURNING epoch";

const OWNED: &str = "
    SELECT shard_id, epoch FROM shard WHERE shard_id = ANY($3) AND owner = $1 AND owner_inc = $2";

const SET_DRAINING: &str = "
    UPDATE node SET state = $2 WHERE node_id = $1 AND state IN ('active', 'draining')";

/// Frees the shards of all incarnations. Has no effect while an earlier incarnation may still hold
/// a lease: other nodes declare the node dead later.
const LEAVE: &str = "
    WITH me AS (
        UPDATE node SET state = 'gone'
        WHERE node_id = $1 AND incarnation = $2 AND process = $3 AND state IN ('active', 'draining')
          AND ($4 OR NOT EXISTS (SELECT 1 FROM shard WHERE owner = $1 AND owner_inc < $2))
        RETURNING node_id),
    held AS (
        SELECT shard_id FROM shard, me WHERE owner = me.node_id ORDER BY shard_id FOR UPDATE OF shard)
    UPDATE shard SET owner = NULL, owner_inc = NULL, epoch = epoch + 1 FROM held
    WHERE shard.shard_id = held.shard_id";

impl OwnershipStore {
    /// Connects with the first statement. The database shows `name` for the connection, with the
    /// application's name of the store's URL in place of `stead`.
    pub fn new(database: Database, name: &str, statement_max: Duration) -> Self {
        let slot = ConnectionSlot::new(database.named(name.trim_start_matches("stead ")));
        Self { slot, statement_max, retry_at: None, failures: 0, syncs: false }
    }

    /// Registers a node with its next incarnation. Statements of earlier incarnations have no
    /// effect from then on. Counts as a renewal of the lease.
    pub async fn register(
        &mut self,
        identity: &NodeIdentity,
        about: &NodeInfo,
        state: NodeState,
        serving: &(Revision, Option<String>),
    ) -> Result<Registration, StoreError> {
        let query = sqlx::query(REGISTER)
            .bind(identity.node.0)
            .bind(state.name())
            .bind(identity.process.0)
            .bind(identity.place)
            .bind(about.peer_addr.clone())
            .bind(about.zone.clone())
            .bind(about.capacity as i32)
            .bind(about.version.clone())
            .bind(serving.0.0 as i64)
            .bind(self.broken(serving))
            .bind(about.started_at_ms as i64)
            .bind(about.lease.as_millis() as i64)
            .bind(i64::from(NodeLevel::OURS));
        let rows = self.many(query).await?;
        let first = rows.first().ok_or_else(|| unavailable("no answer to the registration"))?;
        let mut shards = Vec::new();
        for row in &rows {
            if get::<Option<i32>>(row, "shard_id")?.is_some() {
                shards.push(shard_epoch(row)?);
            }
        }
        Ok(Registration {
            incarnation: Incarnation(get::<i64>(first, "incarnation")? as u64),
            shards,
        })
    }

    /// The database refuses to register a node below this level.
    pub async fn level_in_use(&mut self) -> Result<NodeLevel, StoreError> {
        let rows = self.rows(sqlx::query(LEVEL_IN_USE)).await?;
        let row = rows.first().ok_or_else(|| unavailable("no answer about the level"))?;
        Ok(NodeLevel(u8::try_from(get::<i64>(row, "level")?).unwrap_or(u8::MAX)))
    }

    /// Returns none if this process may not renew under this incarnation.
    pub async fn renew(
        &mut self,
        identity: &NodeIdentity,
        incarnation: Incarnation,
        serving: &(Revision, Option<String>),
    ) -> Result<Option<NodeState>, StoreError> {
        let query = sqlx::query(RENEW)
            .bind(identity.node.0)
            .bind(incarnation.0 as i64)
            .bind(identity.process.0)
            .bind(serving.0.0 as i64)
            .bind(self.broken(serving));
        self.regular(query).await?.first().map(state).transpose()
    }

    pub async fn poll(&mut self) -> Result<PollAnswer, StoreError> {
        let rows = self.regular(sqlx::query(POLL)).await?;
        let first = rows.first().ok_or_else(|| unavailable("no answer to the poll"))?;
        if get::<&str>(first, "read_only")? != "off" {
            self.slot.close().await;
            return Err(unavailable("it takes no writes, so it may not be the primary any more"));
        }
        // No session can set `fsync`, and a reload of the server's files may turn it off.
        if std::mem::replace(&mut self.syncs, get(first, "syncs")?) && !self.syncs {
            tracing::warn!(
                "the database now runs with fsync=off: what it acknowledges does not survive a loss of power"
            );
        }
        let tally = Tally { epochs: get(first, "epochs")?, halted: get(first, "halted")? };
        let revision = Revision(get::<i64>(first, "revision")? as u64);
        let mut nodes = Vec::with_capacity(rows.len());
        for row in &rows {
            if get::<Option<Vec<u8>>>(row, "node_id")?.is_some() {
                nodes.push(node(row)?);
            }
        }
        Ok(PollAnswer { nodes, tally, revision })
    }

    /// Every shard, by number.
    pub async fn shards(&mut self) -> Result<Vec<ShardRow>, StoreError> {
        self.many(sqlx::query(SHARDS)).await?.iter().map(shard).collect()
    }

    pub async fn node(&mut self, id: NodeId) -> Result<Option<NodeRow>, StoreError> {
        let rows = self.rows(sqlx::query(NODE).bind(id.0)).await?;
        rows.first().map(node).transpose()
    }

    /// Declares a node dead and frees its shards, unless its row has changed.
    pub async fn fence(&mut self, expired: &Expired) -> Result<Fencing, StoreError> {
        let rows = self.many(unless_changed(FENCE, expired)).await?;
        let row = rows.first().ok_or_else(|| unavailable("no answer to the fencing"))?;
        Ok(Fencing {
            is_ours: get::<i64>(row, "dead")? > 0,
            freed: get::<i64>(row, "freed")? as usize,
        })
    }

    /// Removes a fenced node from the list, unless its row has changed or it owns a shard.
    pub async fn forget(&mut self, fenced: &Expired) -> Result<bool, StoreError> {
        Ok(self.affected(unless_changed(FORGET, fenced)).await? > 0)
    }

    /// Frees shards that fenced nodes own.
    pub async fn free_orphans(&mut self) -> Result<(), StoreError> {
        self.many(sqlx::query(FREE_ORPHANS)).await.map(drop)
    }

    /// Claims the shards that are free and not halted, and returns them.
    pub async fn claim(
        &mut self,
        me: NodeId,
        incarnation: Incarnation,
        shards: &[Shard],
    ) -> Result<Vec<(Shard, Epoch)>, StoreError> {
        let query = sqlx::query(CLAIM).bind(me.0).bind(incarnation.0 as i64).bind(numbers(shards));
        self.many(query).await?.iter().map(shard_epoch).collect()
    }

    /// Takes over and returns the shards of earlier incarnations of this node.
    pub async fn adopt(
        &mut self,
        me: NodeId,
        incarnation: Incarnation,
    ) -> Result<Vec<(Shard, Epoch)>, StoreError> {
        let query = sqlx::query(ADOPT).bind(me.0).bind(incarnation.0 as i64);
        self.many(query).await?.iter().map(shard_epoch).collect()
    }

    /// Makes `to` the owner if `me` owns the shard under `epoch` and `to` is active under that
    /// incarnation. Returns the new epoch, or none if nothing was changed.
    pub async fn hand_over(
        &mut self,
        me: NodeId,
        shard: Shard,
        epoch: Epoch,
        to: (NodeId, Incarnation),
        stored_end: i64,
    ) -> Result<Option<Epoch>, StoreError> {
        let query = sqlx::query(HAND_OVER)
            .bind(shard.0 as i32)
            .bind(me.0)
            .bind(epoch.0 as i64)
            .bind(to.0.0)
            .bind(to.1.0 as i64)
            .bind(stored_end);
        self.rows(query).await?.first().map(epoch_of).transpose()
    }

    /// Frees a shard if `me` owns it under `epoch`. Returns the new epoch, or none if nothing was
    /// changed.
    pub async fn release(
        &mut self,
        me: NodeId,
        shard: Shard,
        epoch: Epoch,
        stored_end: i64,
    ) -> Result<Option<Epoch>, StoreError> {
        let query = sqlx::query(RELEASE)
            .bind(shard.0 as i32)
            .bind(me.0)
            .bind(epoch.0 as i64)
            .bind(stored_end);
        self.rows(query).await?.first().map(epoch_of).transpose()
    }

    /// Those of the shards that this incarnation of `me` owns, with their epochs.
    pub async fn owned(
        &mut self,
        me: NodeId,
        incarnation: Incarnation,
        shards: &[Shard],
    ) -> Result<Vec<(Shard, Epoch)>, StoreError> {
        let query = sqlx::query(OWNED).bind(me.0).bind(incarnation.0 as i64).bind(numbers(shards));
        self.rows(query).await?.iter().map(shard_epoch).collect()
    }

    /// Returns false if the store knows no such member.
    pub async fn set_draining(&mut self, node: NodeId, is: bool) -> Result<bool, StoreError> {
        let state = if is { NodeState::Draining } else { NodeState::Active };
        let query = sqlx::query(SET_DRAINING).bind(node.0).bind(state.name());
        Ok(self.affected(query).await? > 0)
    }

    /// Frees all shards of the node and marks it as gone. If earlier incarnations own shards and
    /// their leases may still run, changes nothing.
    pub async fn leave(
        &mut self,
        identity: &NodeIdentity,
        incarnation: Incarnation,
        earlier_are_over: bool,
    ) -> Result<(), StoreError> {
        let query = sqlx::query(LEAVE)
            .bind(identity.node.0)
            .bind(incarnation.0 as i64)
            .bind(identity.process.0)
            .bind(earlier_are_over);
        self.affected(query).await.map(drop)
    }

    /// A character that the database cannot store must not cost the node its lease.
    fn broken(&self, serving: &(Revision, Option<String>)) -> String {
        self.slot.database().storable(serving.1.as_deref().unwrap_or_default())
    }

    async fn rows(&mut self, query: Statement<'_>) -> Result<Vec<PgRow>, StoreError> {
        self.rows_within(query, self.statement_max, Duration::ZERO).await
    }

    /// Runs a statement that is soon repeated anyway, and so needs no check of its connection.
    async fn regular(&mut self, query: Statement<'_>) -> Result<Vec<PgRow>, StoreError> {
        self.rows_within(query, self.statement_max, Duration::MAX).await
    }

    /// Runs a statement that may touch every shard.
    async fn many(&mut self, query: Statement<'_>) -> Result<Vec<PgRow>, StoreError> {
        self.rows_within(query, self.statement_max * 3, Duration::ZERO).await
    }

    async fn rows_within(
        &mut self,
        query: Statement<'_>,
        max: Duration,
        checked_within: Duration,
    ) -> Result<Vec<PgRow>, StoreError> {
        let mut connection = self.connection(checked_within).await?;
        let answer = query.fetch_all(&mut connection);
        let answer = tokio::time::timeout(max, answer).await;
        self.settle(connection, answer)
    }

    async fn affected(&mut self, query: Statement<'_>) -> Result<u64, StoreError> {
        let mut connection = self.connection(Duration::ZERO).await?;
        let answer = query.execute(&mut connection);
        let answer = tokio::time::timeout(self.statement_max * 3, answer).await;
        Ok(self.settle(connection, answer)?.rows_affected())
    }

    /// Removes the connection from `self`, so that a statement whose future is dropped closes it.
    async fn connection(&mut self, checked_within: Duration) -> Result<PgConnection, StoreError> {
        if let Some(connection) = self.slot.reuse(checked_within).await {
            return Ok(connection);
        }
        if let Some(at) = self.retry_at {
            tokio::time::sleep_until(at).await;
        }
        let connected = tokio::time::timeout(self.statement_max, self.slot.connect()).await;
        self.in_time(connected)
    }

    fn settle<T>(&mut self, connection: PgConnection, answer: Timed<T>) -> Result<T, StoreError> {
        let answer = self.in_time(answer)?;
        self.slot.put_back(connection);
        self.retry_at = None;
        self.failures = 0;
        Ok(answer)
    }

    /// Backs off after an error or a timeout.
    fn in_time<T>(&mut self, answer: Timed<T>) -> Result<T, StoreError> {
        let error = match answer {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => failed(error),
            Err(_) => unavailable("it does not answer in time"),
        };
        self.failures = self.failures.saturating_add(1);
        let wait = backoff(self.failures, LEASE_BACKOFF_MIN, LEASE_BACKOFF_MAX);
        self.retry_at = Some(clock::now() + wait);
        Err(error)
    }
}

/// A statement about a node that takes effect only if the node's row is still as it was seen.
fn unless_changed(sql: &'static str, seen: &Expired) -> Statement<'static> {
    sqlx::query(sql).bind(seen.node.0).bind(seen.incarnation.0 as i64).bind(seen.hb as i64)
}

fn numbers(shards: &[Shard]) -> Vec<i32> {
    shards.iter().map(|shard| shard.0 as i32).collect()
}

fn failed(error: sqlx::Error) -> StoreError {
    unavailable(&postgres::reason(&error))
}

fn unavailable(reason: &str) -> StoreError {
    StoreError::Unavailable { reason: reason.into() }
}

fn get<'r, T>(row: &'r PgRow, column: &'static str) -> Result<T, StoreError>
where
    T: sqlx::Decode<'r, Postgres> + sqlx::Type<Postgres>,
{
    row.try_get(column).map_err(failed)
}

fn bytes16(row: &PgRow, column: &'static str) -> Result<[u8; 16], StoreError> {
    let bytes: &[u8] = get(row, column)?;
    bytes.try_into().map_err(|_| unavailable("a row holds a malformed id"))
}

fn state(row: &PgRow) -> Result<NodeState, StoreError> {
    NodeState::parse(get(row, "state")?).ok_or_else(|| unavailable("a node's state is unknown"))
}

fn node(row: &PgRow) -> Result<NodeRow, StoreError> {
    let broken: Arc<str> = get::<&str>(row, "broken")?.into();
    let lease_ms: Option<i64> = get(row, "lease_ms")?;
    Ok(NodeRow {
        id: NodeId(bytes16(row, "node_id")?),
        incarnation: Incarnation(get::<i64>(row, "incarnation")? as u64),
        hb: get::<i64>(row, "hb")? as u64,
        state: state(row)?,
        process: Process(bytes16(row, "process")?),
        peer_addr: get::<&str>(row, "peer_addr")?.parse().ok(),
        zone: get::<&str>(row, "zone")?.into(),
        capacity: get::<i32>(row, "capacity")?.max(0) as u32,
        version: get::<&str>(row, "version")?.into(),
        revision: Revision(get::<i64>(row, "served")? as u64),
        broken: (!broken.is_empty()).then_some(broken),
        started_at_ms: get::<i64>(row, "started_at_ms")? as u64,
        lease: lease_ms.map(|ms| Duration::from_millis(ms.max(0) as u64)),
    })
}

fn shard(row: &PgRow) -> Result<ShardRow, StoreError> {
    let owner = match get::<Option<&[u8]>>(row, "owner")? {
        Some(_) => {
            let by = Incarnation(get::<i64>(row, "owner_inc")? as u64);
            Some((NodeId(bytes16(row, "owner")?), by))
        }
        None => None,
    };
    let (shard, epoch) = shard_epoch(row)?;
    Ok(ShardRow { shard, owner, epoch, is_halted: get(row, "halted")? })
}

fn shard_epoch(row: &PgRow) -> Result<(Shard, Epoch), StoreError> {
    Ok((Shard(get::<i32>(row, "shard_id")? as u32), epoch_of(row)?))
}

fn epoch_of(row: &PgRow) -> Result<Epoch, StoreError> {
    Ok(Epoch(get::<i64>(row, "epoch")? as u64))
}
