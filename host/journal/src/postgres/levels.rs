//! Keeps nodes out of a cluster that uses a feature which they lack.

use crate::error::StoreError;
use crate::level::NodeLevel;
use crate::postgres::pool::ConnectionPool;
use crate::postgres::query::{get, rows};

/// While one node is behind, the update is not over, and others like it may come back.
const REQUIRE: &str = "\
WITH behind AS (SELECT peer_addr FROM node WHERE member_level < $1), \
closed AS (DELETE FROM admitted_level WHERE level < $1 AND NOT EXISTS (SELECT 1 FROM behind)) \
SELECT peer_addr FROM behind ORDER BY peer_addr";

/// The addresses of the members below `level`. If there are none, the database refuses such nodes from now on. Fails if
/// one registers at the same moment.
pub(super) async fn require(
    pool: &ConnectionPool,
    level: NodeLevel,
) -> Result<Vec<String>, StoreError> {
    let behind = rows(pool, sqlx::query(REQUIRE).bind(i64::from(level))).await?;
    behind.iter().map(|row| get::<String>(row, 0)).collect()
}
