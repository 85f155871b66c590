//! Deletes expired receipts. The table `receipt` is swept page by page, so that no statement goes over all that are held.

use async_trait::async_trait;

use crate::error::{StoreError, damaged};
use crate::limits::RECEIPT_SWEEP_ROWS;
use crate::postgres::inner::PgStore;
use crate::postgres::query::{get, slow_rows};
use crate::postgres::receipt_periods::empty_expired;
use crate::store::{EffectId, ReceiptHold, ReceiptStore};
use crate::stored_row::number;
use stead_common::Repeater;

/// A page ends with a whole millisecond.
const PAGE: &str = "SELECT expires_at_ms, repeater FROM receipt WHERE expires_at_ms > $1 AND expires_at_ms <= ( \
    SELECT max(expires_at_ms) FROM (SELECT expires_at_ms FROM receipt \
        WHERE expires_at_ms > $1 AND expires_at_ms <= $2 ORDER BY expires_at_ms LIMIT $3) page)";

const DELETE: &str = "DELETE FROM receipt WHERE ctid = ANY(ARRAY(SELECT ctid FROM receipt \
    WHERE expires_at_ms > $1 AND expires_at_ms <= $2 AND (repeater IS NULL OR repeater <> ALL($3)) \
    FOR UPDATE SKIP LOCKED))";

#[async_trait]
impl ReceiptStore for PgStore {
    async fn forget_receipts(
        &self,
        after_ms: u64,
        until_ms: u64,
        is_held: ReceiptHold<'_>,
    ) -> Result<u64, StoreError> {
        let (pool, mut after_ms, mut count) = (&self.0.listers, number(after_ms), 0);
        loop {
            let page =
                sqlx::query(PAGE).bind(after_ms).bind(number(until_ms)).bind(RECEIPT_SWEEP_ROWS);
            let page = slow_rows(pool, page).await?;
            let (mut held, mut last_ms) = (Vec::new(), after_ms);
            for row in &page {
                let expires_at_ms: i64 = get(row, 0)?;
                let repeater = get::<Option<&[u8]>>(row, 1)?.and_then(Repeater::decode);
                held.extend(
                    repeater.filter(|it| is_held(*it, expires_at_ms as u64)).map(Repeater::encode),
                );
                last_ms = last_ms.max(expires_at_ms);
            }
            count += held.len() as u64;
            if held.len() < page.len() {
                slow_rows(pool, sqlx::query(DELETE).bind(after_ms).bind(last_ms).bind(held))
                    .await?;
            }
            if page.len() < RECEIPT_SWEEP_ROWS as usize {
                empty_expired(pool, until_ms).await?;
                return Ok(count);
            }
            after_ms = last_ms;
        }
    }

    async fn effect_ids(&self, limit: usize) -> Result<Vec<EffectId>, StoreError> {
        let query = sqlx::query("SELECT effect FROM outbox LIMIT $1").bind(number(limit as u64));
        let found = slow_rows(&self.0.listers, query).await?;
        let id = |bytes: &[u8]| {
            bytes.try_into().map(EffectId).map_err(|_| damaged("the id of an effect"))
        };
        found.iter().map(|row| id(get(row, 0)?)).collect()
    }
}
