//! PostgreSQL.

use std::time::Duration;

/// Batches that are sent to the database at the same time, each on its own connection: as many as
/// the node has processors. Fewer lanes make larger batches, which cost less for each write.
pub const STORE_LANES_MIN: usize = 2;
pub const STORE_LANES_MAX: usize = 4;
/// A node with at most so many processors has one lane if the database is on its machine.
pub const STORE_ONE_LANE_PROCESSORS_MAX: usize = 2;
/// It is there only if one of so many round trips is so quick.
pub const STORE_LOCAL_TRIPS: usize = 16;
pub const STORE_LOCAL_TRIP_MAX: Duration = Duration::from_micros(300);
pub const STORE_READERS: u32 = 8;
/// The filters that know the entities of all shards, and that of one. It errs for one in 25 new entities when it has a
/// byte for each old one.
pub const KNOWN_ENTITIES_BYTES_MAX: usize = 8 << 20;
pub const KNOWN_ENTITIES_PER_SHARD_BYTES_MAX: usize = 4 << 10;
/// A shard's entities are read after so many look-ups in vain. If they are too many, then after so many times as many.
pub const KNOWN_ENTITIES_READ_AFTER: usize = 4;
/// The rows that are read for each of these look-ups, and at most.
pub const KNOWN_ENTITIES_READ_PER_LOOKUP: usize = 4;
pub const KNOWN_ENTITIES_READ_ROWS_MAX: usize = 16_384;
/// The entities whose newest numbers a node remembers from its commits, at 8 bytes each.
pub const KNOWN_HEADS_MAX: usize = 65_536;
/// The receipts that expire within one period share a partition. A day touches three periods, so the fourth partition has
/// a whole period in which to be emptied. More partitions would free space sooner, but each costs every reader a look-up.
pub const RECEIPT_PERIOD_MS: u64 = 12 * 60 * 60 * 1_000;
/// As many as the migration creates.
pub const RECEIPT_PARTITIONS: u64 = 4;
/// How long the sweep waits for the lock of a partition. Readers wait behind it.
pub const RECEIPT_PARTITION_WAIT_MAX: Duration = Duration::from_millis(100);
/// How often a lane asks again for a partition that it did not get.
pub const RECEIPT_PARTITION_ASKED_EVERY: Duration = Duration::from_secs(10);
/// `stead store usage` doubles the shards of a statement while it takes less than this, up to so many.
pub const USAGE_STATEMENT_QUICK: Duration = Duration::from_millis(500);
pub const USAGE_SHARDS_AT_ONCE_MAX: i32 = 64;
/// Readers only for lists and modules: they must not delay the activation of an entity.
pub const STORE_LIST_READERS: u32 = 2;
/// Readers only for consumers and views.
pub const STORE_FEED_READERS: u32 = 4;
pub const STORE_READ_MAX: Duration = Duration::from_secs(10);
/// For modules, which are large.
pub const STORE_MODULE_MAX: Duration = Duration::from_secs(60);
/// A commit without an answer for this long counts as lost with its connection. Another connection
/// then looks up its outcome.
pub const STORE_COMMIT_MAX: Duration = Duration::from_secs(10);
/// The database itself ends a statement that takes longer.
pub const STORE_STATEMENT_MAX: Duration = Duration::from_secs(120);
/// How long the check of a connection may take.
pub const STORE_TRY_MAX: Duration = Duration::from_secs(1);
/// How often a node checks whether the store still has the events that it acknowledged.
pub const STORE_LOSSES_LOOKED_FOR_EVERY: Duration = Duration::from_secs(5);
/// How often it asks for the dead rows of the table `shard`.
pub const STORE_DEAD_ROWS_COUNTED_EVERY: Duration = Duration::from_secs(10);
/// It warns of more than both of these. The alert `SteadStoreKeepsDeadRows` has the same numbers.
pub const STORE_DEAD_ROWS_HARMLESS: i64 = 10_000;
pub const STORE_DEAD_ROWS_HARMLESS_PER_SHARD: i64 = 100;
/// A member that is too old for a migration counts as dead if it renews no lease for this long. That is two leases,
/// because it can never come back, and well below `STORE_OPEN_MAX`.
pub const OLDER_MEMBER_SILENT_FOR: Duration = Duration::from_secs(10);
pub const STORE_BACKOFF_MIN: Duration = Duration::from_millis(20);
pub const STORE_BACKOFF_MAX: Duration = Duration::from_secs(1);
/// How often a statement is repeated that the database ended because of a conflict with another.
pub const STORE_RETRIES_MAX: u32 = 8;
/// Checks whether shards are still owned wait this long, so that one query serves many.
pub const STORE_FENCE_GATHER: Duration = Duration::from_millis(1);
pub const STORE_FENCES_AT_ONCE_MAX: usize = 4_096;
pub const STORE_CLOSE_MAX: Duration = Duration::from_secs(1);
/// Entities whose old snapshots or events wait to be deleted. If there are more, they wait for
/// their next write.
pub const STORE_PRUNE_QUEUE_MAX: usize = 8_192;
pub const STORE_PRUNE_AT_ONCE_MAX: usize = 256;
/// How long after the last check of a connection a read, and a commit, may use it without another.
/// A commit fails by itself on a server that takes no writes; its check only finds a dead
/// connection sooner.
pub const STORE_READ_CHECKED_WITHIN: Duration = Duration::from_millis(10);
pub const STORE_COMMIT_CHECKED_WITHIN: Duration = Duration::from_millis(500);
/// The same for a read whose response will show whether the server takes writes.
pub const STORE_TOLD_READ_CHECKED_WITHIN: Duration = Duration::from_secs(2);
/// A pool closes connections that were idle for this long, except its last. A pooler can then give
/// them to other nodes.
pub const STORE_POOL_IDLE_MAX: Duration = Duration::from_secs(10);
/// Connections that replace abandoned ones are opened in turn. Each waits this long for its turn.
pub const STORE_REPLACEMENT_WAIT_MAX: Duration = Duration::from_millis(250);
/// An attempt to connect that is given up after this long counts as a failure of the server.
pub const STORE_CONNECT_SLOW: Duration = Duration::from_millis(500);
/// Hosts and addresses whose failures are remembered.
pub const STORE_FAILED_SERVERS_MAX: usize = 256;
/// A file of certificates, a key, a revocation list or a password file.
pub const STORE_FILE_BYTES_MAX: usize = 16 << 20;
/// How much is read from a connection at once.
pub const STORE_WIRE_BUFFER_BYTES: usize = 32 << 10;
/// Longer notices of the server are passed on without a look at them.
pub const STORE_NOTICE_BYTES_MAX: usize = 8 << 10;
/// Pending writes of atomic commands that a new owner reads at once.
pub const PENDING_READ_ROWS: i64 = 64;
/// A node raises the floor of the pending writes each time that it has applied so many. A search passes the ones since then.
pub const PENDING_FLOOR_EVERY_ROWS: usize = 256;
/// How long a verification, an export or an operator's read waits for pending writes, and its first pause between two looks.
pub const PENDING_WAIT_MAX: Duration = Duration::from_secs(20);
pub const PENDING_LOOK_PAUSE: Duration = Duration::from_millis(2);
