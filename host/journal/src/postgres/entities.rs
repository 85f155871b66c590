//! Reads of entities.

use std::cmp::Reverse;

use async_trait::async_trait;
use bytes::Bytes;
use sqlx::postgres::PgRow;

use crate::error::{StoreError, damaged};
use crate::limits::SNAPSHOTS_KEPT;
use crate::postgres::activations::ActivatedEntity;
use crate::postgres::inner::PgStore;
use crate::postgres::query::{get, is_deleted, message, rows, slow_rows, text};
use crate::postgres::receipt_periods::{entity_hash, key_hash};
use crate::store::{
    ActivationRows, EntityFilter, EntityPage, EntityStore, EntitySummary, EventPage, LoadedEntity,
    Receipt, ReceiptOwner, Snapshot, StoredEvent,
};
use crate::stored_row::{StoredRow, number};
use stead_common::{Address, JournalName, Repeater, Seq};

/// Greater than every id: no UTF-8 text has this byte.
const AFTER_ALL_IDS: u8 = 0xff;

/// The number of the newest event of the entity `e`.
macro_rules! head {
    () => {
        "coalesce((SELECT j.seq FROM journal j WHERE j.shard_id = e.shard_id \
         AND j.journal = e.journal AND j.id = e.id ORDER BY j.seq DESC LIMIT 1), 0)"
    };
}

/// The number `$4`, or the first event from there on if that number was forgotten. The entity is
/// `n`.
macro_rules! first {
    () => {
        "coalesce((SELECT (SELECT m.seq FROM journal m WHERE m.shard_id = n.shard_id \
         AND m.journal = n.journal AND m.id = n.id AND m.seq >= $4 ORDER BY m.seq LIMIT 1) \
         FROM forgotten f WHERE f.shard_id = n.shard_id AND f.journal = n.journal AND f.id = n.id \
         AND f.before > $4), $4)"
    };
}

#[async_trait]
impl EntityStore for PgStore {
    async fn load(&self, address: &Address, at: Option<Seq>) -> Result<LoadedEntity, StoreError> {
        // Older snapshots may be deleted at any time, so they do not count.
        let statement = concat!(
            "SELECT ",
            head!(),
            ", s.seq, s.type, s.data FROM (SELECT $1::int AS shard_id, $2::bytea AS journal, \
             $3::bytea AS id) e LEFT JOIN LATERAL (SELECT k.seq, k.type, k.data FROM ( \
                SELECT * FROM snapshot n WHERE n.shard_id = e.shard_id AND n.journal = e.journal \
                AND n.id = e.id ORDER BY n.seq DESC LIMIT $5) k \
             WHERE k.seq <= $4 ORDER BY k.seq DESC LIMIT 1) s ON TRUE",
        );
        let query = self.0.about(address, statement);
        let query = query.bind(at.map_or(i64::MAX, |at| number(at.0))).bind(SNAPSHOTS_KEPT as i64);
        let rows = rows(&self.0.readers, query).await?;
        let row = rows.first().ok_or_else(|| damaged("a row that is always there"))?;
        let seq = Seq(get::<i64>(row, 0)? as u64);
        let Some(snapshot) = get::<Option<i64>>(row, 1)? else {
            return Ok(LoadedEntity { snapshot: None, seq });
        };
        let state = message(row, 2)?;
        Ok(LoadedEntity { snapshot: Some(Snapshot { seq: Seq(snapshot as u64), state }), seq })
    }

    async fn activation(
        &self,
        address: &Address,
        events: usize,
    ) -> Result<ActivationRows, StoreError> {
        let shard = self.0.owned_shards.shard_of(address);
        if self.0.known_entities.lacks(shard, address) {
            return Ok(ActivationRows { receipt_keys: Some(Vec::new()), ..Default::default() });
        }
        let entity = ActivatedEntity {
            shard,
            epoch: self.0.owned_shards.epoch(shard).unwrap_or_default(),
            stored_end: self.0.owned_shards.stored_end(shard),
            address: address.clone(),
            events: events.max(1),
        };
        if let Some(found) = self.0.activations.read(entity).await? {
            if found.entity.seq == Seq::ZERO && found.receipt_keys == Some(Vec::new()) {
                self.0.known_entities.looked_in_vain(shard);
            }
            return Ok(found);
        }
        Ok(ActivationRows { entity: self.load(address, None).await?, ..ActivationRows::default() })
    }

    async fn events(
        &self,
        address: &Address,
        from: Seq,
        limit: usize,
        bytes_max: usize,
    ) -> Result<EventPage, StoreError> {
        let from = from.0.max(1);
        // The database adds up the bytes, so that it sends only the events of the page.
        let statement = concat!(
            "SELECT p.seq, p.at_ms, p.type, p.data, ",
            head!(),
            ", e.first FROM (SELECT n.*, ",
            first!(),
            " AS first FROM (SELECT $1::int AS shard_id, $2::bytea AS journal, $3::bytea AS id) n) e, \
             LATERAL (SELECT seq, at_ms, type, data, sum(octet_length(type) + octet_length(data)) \
                OVER (ORDER BY seq ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before \
                FROM journal r WHERE r.shard_id = e.shard_id AND r.journal = e.journal \
                AND r.id = e.id AND r.seq >= e.first ORDER BY r.seq LIMIT $5) p \
             WHERE p.before IS NULL OR p.before < $6 ORDER BY p.seq",
        );
        let query = self.0.about(address, statement);
        let query = query
            .bind(number(from))
            .bind(number(limit.max(1) as u64))
            .bind(number(bytes_max as u64));
        let rows = rows(&self.0.readers, query).await?;
        let mut page = EventPage { events: Vec::with_capacity(rows.len()), more: false };
        let first = rows.first().map_or(Ok(0), |row| get::<i64>(row, 5))? as u64;
        for (next, row) in (first..).zip(rows) {
            let seq = get::<i64>(&row, 0)? as u64;
            if seq != next {
                return Err(damaged(format!("event {next} of {address} is missing")));
            }
            let at_ms = get::<i64>(&row, 1)? as u64;
            page.events.push(StoredEvent { seq: Seq(seq), at_ms, event: message(&row, 2)? });
            page.more = seq < get::<i64>(&row, 4)? as u64;
        }
        Ok(page)
    }

    async fn first_events(
        &self,
        addresses: &[Address],
        limit: usize,
        bytes_max: usize,
    ) -> Result<Vec<EventPage>, StoreError> {
        let statement = concat!(
            "SELECT p.seq, p.at_ms, p.type, p.data, p.place FROM (SELECT n.place, r.*, \
                sum(octet_length(r.type) + octet_length(r.data)) \
                OVER (ORDER BY n.place, r.seq ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before \
             FROM unnest($1::int[], $2::bytea[], $3::bytea[]) WITH ORDINALITY AS n (shard_id, journal, id, place), \
             LATERAL (SELECT ",
            first!(),
            " AS first OFFSET 0) e, LATERAL (SELECT j.seq, j.at_ms, j.type, j.data FROM journal j \
                WHERE j.shard_id = n.shard_id AND j.journal = n.journal AND j.id = n.id AND j.seq >= e.first \
                ORDER BY j.seq LIMIT $5) r \
             ) p WHERE p.before IS NULL OR p.before < $6 ORDER BY p.place, p.seq",
        );
        let shard_of = |address: &Address| self.0.owned_shards.shard_of(address).0 as i32;
        let query = sqlx::query(statement)
            .bind(addresses.iter().map(shard_of).collect::<Vec<_>>())
            .bind(
                addresses
                    .iter()
                    .map(|address| address.journal.as_str().as_bytes())
                    .collect::<Vec<_>>(),
            )
            .bind(
                addresses.iter().map(|address| address.id.as_str().as_bytes()).collect::<Vec<_>>(),
            )
            .bind(1i64)
            .bind(number(limit.max(1) as u64))
            .bind(number(bytes_max as u64));
        let mut pages = vec![EventPage { events: Vec::new(), more: false }; addresses.len()];
        let mut bytes = 0;
        for row in rows(&self.0.listers, query).await? {
            let place = get::<i64>(&row, 4)? as usize;
            let Some(page) = pages.get_mut(place - 1) else { break };
            let seq = Seq(get::<i64>(&row, 0)? as u64);
            let at_ms = get::<i64>(&row, 1)? as u64;
            let event = message(&row, 2)?;
            bytes += event.size();
            page.events.push(StoredEvent { seq, at_ms, event });
            page.more = page.events.len() >= limit || bytes >= bytes_max;
            if bytes >= bytes_max {
                pages.truncate(place);
                break;
            }
        }
        Ok(pages)
    }

    async fn receipt(
        &self,
        address: &Address,
        keys: [&str; 2],
        now_ms: u64,
    ) -> Result<Option<Receipt>, StoreError> {
        // A look-up for each key. With the expiry or a list of keys in the condition, or without `OFFSET`, a plan that
        // was made for a small table would read other rows too.
        let statement = "SELECT r.* FROM (SELECT unnest($4::bytea[]), unnest($5::bigint[])) k (key, hash), LATERAL ( \
             SELECT request_hash, reply, expires_at_ms, owner, repeater, last_event, origin, key FROM receipt \
             WHERE shard_id = $1 AND journal = $2 AND id = $3 AND key = k.key \
             UNION ALL SELECT request_hash, reply, expires_at_ms, owner, NULL, last_event, origin, key FROM period_receipt \
             WHERE shard_id = $1 AND entity_hash = $6 AND key_hash = k.hash AND journal = $2 AND id = $3 AND key = k.key \
             OFFSET 0) r";
        let distinct = if keys[0] == keys[1] { 1 } else { 2 };
        let query = self
            .0
            .about(address, statement)
            .bind(&keys.map(str::as_bytes)[..distinct])
            .bind(&keys.map(key_hash)[..distinct])
            .bind(entity_hash(address));
        let rows = rows(&self.0.readers, query).await?;
        let found = rows.iter().map(|row| receipt_row(row, text(row, 7)?, address));
        let mut found = found.collect::<Result<Vec<_>, _>>()?;
        found.retain(|receipt| receipt.expires_at_ms > now_ms);
        Ok(found
            .into_iter()
            .min_by_key(|receipt| (receipt.key != keys[0], Reverse(receipt.expires_at_ms))))
    }

    async fn receipt_keys(
        &self,
        address: &Address,
        limit: usize,
    ) -> Result<Option<Vec<String>>, StoreError> {
        let statement = "(SELECT key FROM receipt WHERE shard_id = $1 AND journal = $2 AND id = $3 ORDER BY key LIMIT $4) \
            UNION ALL SELECT key FROM period_receipt WHERE shard_id = $1 AND entity_hash = $5 AND journal = $2 AND id = $3 \
            LIMIT $4";
        let query = self.0.about(address, statement).bind(number(limit as u64 + 1));
        let query = query.bind(entity_hash(address));
        let rows = rows(&self.0.readers, query).await?;
        let keys = || rows.iter().map(|row| row.guest_text(0)).collect();
        (rows.len() <= limit).then(keys).transpose()
    }

    async fn receipts(
        &self,
        after: Option<(&Address, &str)>,
        now_ms: u64,
        limit: usize,
    ) -> Result<Vec<(Address, Receipt)>, StoreError> {
        let mut page: Vec<(Address, Receipt)> = Vec::new();
        loop {
            let last = page.last().map(|(address, receipt)| (address, receipt.key.as_str()));
            let wanted = limit - page.len();
            let mut found = receipts_with_replaced(self, last.or(after), now_ms, wanted).await?;
            let is_end = found.len() < wanted;
            // With `DISTINCT ON`, the server would sort all rows for each page.
            found.dedup_by(|(one, older), (other, newer)| one == other && older.key == newer.key);
            page.append(&mut found);
            if is_end || page.len() == limit {
                return Ok(page);
            }
        }
    }

    async fn entities(&self, filter: &EntityFilter) -> Result<EntityPage, StoreError> {
        let prefix = filter.id_prefix.as_bytes();
        let mut from = Vec::new();
        if let Some(after) = &filter.after {
            from.extend_from_slice(after.id.as_str().as_bytes());
            // The smallest text that is greater.
            from.push(0);
        }
        let limit = number(filter.limit as u64).saturating_add(1);
        let query = match &filter.journal {
            Some(journal) => {
                match filter.after.as_ref().map(|after| after.journal.cmp(journal)) {
                    Some(std::cmp::Ordering::Greater) => return Ok(EntityPage::default()),
                    Some(std::cmp::Ordering::Less) => from.clear(),
                    Some(std::cmp::Ordering::Equal) | None => {}
                }
                let mut end = prefix.to_vec();
                end.push(AFTER_ALL_IDS);
                sqlx::query(concat!(
                    "SELECT e.journal, e.id, ",
                    head!(),
                    " FROM entity e WHERE e.journal = $1 AND e.id >= $2 AND e.id < $3 AND ",
                    is_deleted!(),
                    " = ANY($5) ORDER BY e.journal, e.id LIMIT $4"
                ))
                .bind(journal.as_str().as_bytes())
                .bind(if &from[..] > prefix { from } else { prefix.to_vec() })
                .bind(end)
                .bind(limit)
            }
            None => sqlx::query(concat!(
                "SELECT e.journal, e.id, ",
                head!(),
                " FROM entity e WHERE (e.journal, e.id) >= ($1, $2) \
                 AND ($3 = 0 OR substring(e.id, 1, $3) = $4) AND ",
                is_deleted!(),
                " = ANY($6) ORDER BY e.journal, e.id LIMIT $5"
            ))
            .bind(filter.after.as_ref().map_or("", |after| after.journal.as_str()).as_bytes())
            .bind(from)
            .bind(prefix.len() as i32)
            .bind(prefix)
            .bind(limit),
        };
        let taken: Vec<bool> =
            [false, true].into_iter().filter(|it| filter.deleted.takes(*it)).collect();
        let rows = slow_rows(&self.0.listers, query.bind(taken)).await?;
        let more = rows.len() > filter.limit;
        let entities = rows.iter().take(filter.limit).map(summary).collect::<Result<_, _>>()?;
        Ok(EntityPage { entities, more })
    }

    async fn last_entity(&self, journal: &JournalName) -> Result<Option<Address>, StoreError> {
        let query = sqlx::query(
            "SELECT journal, id FROM entity WHERE journal = $1 ORDER BY id DESC LIMIT 1",
        );
        let found = rows(&self.0.listers, query.bind(journal.as_str().as_bytes())).await?;
        found.first().map(|row| row.address(0)).transpose()
    }

    async fn count_entities(
        &self,
        journal: &JournalName,
        limit: usize,
    ) -> Result<usize, StoreError> {
        let query = sqlx::query(concat!(
            "SELECT count(*) FROM (SELECT 1 FROM entity e WHERE journal = $1 AND NOT ",
            is_deleted!(),
            " LIMIT $2) AS counted"
        ))
        .bind(journal.as_str().as_bytes())
        .bind(number(limit as u64));
        let rows = slow_rows(&self.0.listers, query).await?;
        rows.first().map_or(Ok(0), |row| Ok(get::<i64>(row, 0)? as usize))
    }
}

/// A page of receipts, in which each is followed by those that it has replaced.
async fn receipts_with_replaced(
    store: &PgStore,
    after: Option<(&Address, &str)>,
    now_ms: u64,
    limit: usize,
) -> Result<Vec<(Address, Receipt)>, StoreError> {
    let (of, key) = after.unzip();
    let query = sqlx::query(
        "SELECT * FROM ( \
            SELECT request_hash, reply, expires_at_ms, owner, repeater, last_event, origin, journal, id, key FROM receipt \
            UNION ALL SELECT request_hash, reply, expires_at_ms, owner, NULL::bytea, last_event, origin, journal, id, key \
            FROM period_receipt) r \
         WHERE expires_at_ms > $1 AND ($2 OR (journal, id, key) > ($3, $4, $5)) \
         ORDER BY journal, id, key, expires_at_ms DESC LIMIT $6",
    )
    .bind(number(now_ms))
    .bind(after.is_none())
    .bind(of.map_or("", |of| of.journal.as_str()).as_bytes())
    .bind(of.map_or("", |of| of.id.as_str()).as_bytes())
    .bind(key.unwrap_or("").as_bytes())
    .bind(number(limit as u64));
    let rows = rows(&store.0.listers, query).await?;
    let found = |row: &PgRow| {
        let address = row.address(7)?;
        let receipt = receipt_row(row, text(row, 9)?, &address)?;
        Ok((address, receipt))
    };
    rows.iter().map(found).collect()
}

fn receipt_row(row: &PgRow, key: &str, address: &Address) -> Result<Receipt, StoreError> {
    let wrong = || damaged(format!("the record of the idempotency key {key} of {address}"));
    let request_hash = get::<Vec<u8>>(row, 0)?.try_into().map_err(|_| wrong())?;
    let reply = Bytes::from(get::<Vec<u8>>(row, 1)?);
    let expires_at_ms = get::<i64>(row, 2)? as u64;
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

fn summary(row: &PgRow) -> Result<EntitySummary, StoreError> {
    Ok(EntitySummary { address: row.address(0)?, seq: Seq(get::<i64>(row, 2)? as u64) })
}
