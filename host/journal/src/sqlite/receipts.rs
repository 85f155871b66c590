//! Reads of receipts, whether they are new or sorted in.

use sqlx::sqlite::SqliteRow;

use crate::error::{StoreError, damaged};
use crate::sqlite::inner::Inner;
use crate::sqlite::lookup::receipt_keys;
use crate::sqlite::readers::get;
use crate::sqlite::segment::unseal;
use crate::store::{Receipt, ReceiptOwner};
use crate::stored_row::{StoredRow, number};
use stead_common::{Address, Repeater, Seq};

const ONE: &str = "SELECT request_hash, reply, expires_at_ms, owner, repeater, last_event, origin, key, 0 \
    FROM new_receipt WHERE no IN (?4, ?5) \
    UNION ALL SELECT request_hash, reply, expires_at_ms, owner, repeater, last_event, origin, key, 1 \
    FROM receipt WHERE entity = ?1 AND key IN (?2, ?3)";

macro_rules! listed {
    ($from:literal, $condition:literal) => {
        concat!(
            "SELECT * FROM (SELECT r.request_hash, r.reply, r.expires_at_ms, r.owner, r.repeater, r.last_event, r.origin, \
             e.journal, e.id, r.key, e.no FROM ",
            $from,
            " ON r.entity = e.no WHERE r.expires_at_ms > ?1 AND (e.journal, e.id) >= (?3, ?4) \
             AND (?2 OR (e.journal, e.id, r.key) > (?3, ?4, ?5)) ",
            $condition,
            " ORDER BY e.journal, e.id, r.key LIMIT ?6 + 0)"
        )
    };
}

/// The columns beside `max` are those of its row. With a pair in place of one text, `NOT IN` would go through all rows.
const ALL: &str = concat!(
    listed!(
        "entity e CROSS JOIN receipt r",
        "AND r.entity || ' ' || r.key NOT IN (SELECT entity || ' ' || key FROM new_receipt)"
    ),
    " UNION ALL ",
    listed!("(SELECT *, max(no) FROM new_receipt GROUP BY entity, key) r CROSS JOIN entity e", ""),
    " ORDER BY 8, 9, 10 LIMIT ?6 + 0"
);

impl Inner {
    /// `no` is the number of the entity at `address`.
    pub async fn receipt(
        &self,
        (address, no): (&Address, i64),
        keys: [&str; 2],
        now_ms: u64,
    ) -> Result<Option<Receipt>, StoreError> {
        let new = keys.map(|key| self.new_receipts.lock().number(no, key));
        let query = sqlx::query(ONE).bind(no).bind(keys[0]).bind(keys[1]).bind(new[0]).bind(new[1]);
        let mut rows = self.readers.all(query).await?;
        rows.sort_by_key(|row| get::<bool>(row, 8).ok());
        for key in keys {
            let row = rows.iter().find(|row| get::<&str>(row, 7).is_ok_and(|found| found == key));
            if let Some(row) = row
                && get::<i64>(row, 2)? as u64 > now_ms
            {
                return receipt_row(row, no, key, address).map(Some);
            }
        }
        Ok(None)
    }

    pub async fn receipt_keys(
        &self,
        no: i64,
        limit: usize,
    ) -> Result<Option<Vec<String>>, StoreError> {
        let new = self.new_keys(no, limit);
        let query = sqlx::query(concat!("SELECT ", receipt_keys!("?1", "?2")));
        let row = self.readers.one(query.bind(no).bind(number(limit as u64 + 1))).await?;
        Ok(all_keys(new, get(&row, 0)?, limit))
    }

    /// One more than `limit` at most.
    pub fn new_keys(&self, no: i64, limit: usize) -> Vec<String> {
        self.new_receipts.lock().of(no).take(limit + 1).map(|(it, _)| it.key.to_string()).collect()
    }

    pub async fn receipts(
        &self,
        after: Option<(&Address, &str)>,
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, Receipt)>, StoreError> {
        let (of, key) = after.unzip();
        let query = sqlx::query(ALL)
            .bind(number(now_ms))
            .bind(after.is_none())
            .bind(of.map_or("", |of| of.journal.as_str()))
            .bind(of.map_or("", |of| of.id.as_str()).as_bytes())
            .bind(key.unwrap_or(""))
            .bind(limit as i64);
        let rows = self.listers.all(query).await?;
        let found = |row: &SqliteRow| {
            let address = row.address(7)?;
            let receipt = receipt_row(row, get(row, 10)?, get(row, 9)?, &address)?;
            Ok((address, receipt))
        };
        rows.iter().map(found).collect()
    }
}

/// Adds those that `receipt_keys!` has listed. None if they are more than `limit`, or if one is damaged.
pub fn all_keys(mut keys: Vec<String>, listed: Option<&str>, limit: usize) -> Option<Vec<String>> {
    for key in listed.into_iter().flat_map(|listed| listed.split(',')) {
        keys.push(String::from_utf8(hex::decode(key).ok()?).ok()?);
    }
    (keys.len() <= limit).then_some(keys)
}

fn receipt_row(
    row: &SqliteRow,
    no: i64,
    key: &str,
    address: &Address,
) -> Result<Receipt, StoreError> {
    let wrong = || damaged(format!("the record of the idempotency key {key} of {address}"));
    let request_hash = get::<Vec<u8>>(row, 0)?.try_into().map_err(|_| wrong())?;
    let expires_at_ms = get::<i64>(row, 2)? as u64;
    let reply = unseal(&[no as u64, expires_at_ms], get(row, 1)?).map_err(|_| wrong())?;
    let owner = get::<Option<&[u8]>>(row, 3)?;
    let owner = owner.map(|it| ReceiptOwner::decode(it).ok_or_else(wrong)).transpose()?;
    let repeater = get::<Option<&[u8]>>(row, 4)?.and_then(Repeater::decode);
    let last_event = get::<Option<i64>>(row, 5)?.map(|seq| Seq(seq as u64));
    let origin = get::<Option<i64>>(row, 6)?.unwrap_or(0) as u32;
    Ok(Receipt {
        key: key.into(),
        request_hash,
        reply,
        expires_at_ms,
        owner,
        repeater,
        last_event,
        origin,
    })
}
