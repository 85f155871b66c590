//! Rows of views.

use std::collections::HashMap;
use std::ops::Bound;

use async_trait::async_trait;
use futures_util::stream::{self, StreamExt};
use sqlx::postgres::{PgArguments, PgRow};
use sqlx::{Arguments, AssertSqlSafe, PgConnection};
use tokio::time::timeout;

use crate::postgres::pool::PgQuery;

use crate::error::StoreError;
use crate::postgres::fault;
use crate::postgres::inner::PgStore;
use crate::postgres::query::{changed, get, message, rows, text};
use crate::store::views::{behind, indexed, order_by};
use crate::store::{NewRow, OldViewRows, RowChange, ViewQuery, ViewRow, ViewStore};
use crate::stored_row::{laggard, number, position};
use stead_common::Message;
use stead_common::limits::{
    ROWS_READ_BYTES_MAX, STORE_STATEMENT_MAX, VIEW_COPY_ROWS, VIEW_DELETE_ROWS,
};

#[async_trait]
impl ViewStore for PgStore {
    /// Nodes of an earlier release may still write them, so all is read in one transaction.
    async fn old_rows<'s>(&'s self, view: &'s str) -> Result<OldViewRows<'s>, StoreError> {
        async fn read(
            connection: &mut PgConnection,
            query: PgQuery<'_>,
        ) -> Result<Vec<PgRow>, StoreError> {
            let rows = timeout(STORE_STATEMENT_MAX, query.fetch_all(connection)).await;
            rows.unwrap_or_else(|_| Err(fault::no_answer())).map_err(fault::read)
        }
        let mut connection = self.connection().await.map_err(fault::read)?;
        read(&mut connection, sqlx::query("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"))
            .await?;
        let of_group = |text| sqlx::query(text).bind(view.as_bytes());
        let positions =
            read(&mut connection, of_group("SELECT shard_id, off FROM consumed WHERE grp = $1"))
                .await?;
        let laggards = of_group(
            "SELECT shard_id, journal, id, seq, tries, due_ms, error FROM laggard WHERE grp = $1",
        );
        let laggards = read(&mut connection, laggards).await?;
        let pages = stream::try_unfold(
            (connection, String::new()),
            move |(mut connection, after)| async move {
                let rows = read(&mut connection, page(view, &after, VIEW_COPY_ROWS)).await?;
                let row = |row: &PgRow| Ok((text(row, 0)?.to_owned(), message(row, 1)?.data));
                let rows: Vec<_> = rows.iter().map(row).collect::<Result<_, StoreError>>()?;
                let last = rows.last().map(|(key, _)| key.clone());
                Ok(last.map(|last| (rows, (connection, last))))
            },
        );
        Ok(OldViewRows {
            positions: positions.iter().map(position).collect::<Result<_, _>>()?,
            laggards: laggards.iter().map(laggard).collect::<Result<_, _>>()?,
            pages: pages.boxed(),
        })
    }

    async fn view_row(&self, view: &str, key: &str) -> Result<Option<ViewRow>, StoreError> {
        let query = sqlx::query(
            "SELECT key, ''::bytea, type, data FROM view_row WHERE view = $1 AND key = $2",
        );
        let query = query.bind(view.as_bytes()).bind(key.as_bytes());
        let rows = rows(&self.0.readers, query).await?;
        rows.first().map(|row| view_row(row, 0)).transpose()
    }

    async fn view_rows(&self, view: &str, query: &ViewQuery) -> Result<Vec<ViewRow>, StoreError> {
        let ordered = query.index.as_ref().map_or(0, |_| 1 + query.then_by.len());
        let (sql, arguments) =
            statement(view, query).map_err(sqlx::Error::Encode).map_err(fault::read)?;
        let query = sqlx::query_with(AssertSqlSafe(sql), arguments);
        let rows = rows(&self.0.feeders, query).await?;
        rows.iter().map(|row| view_row(row, ordered)).collect()
    }

    async fn list_view(
        &self,
        view: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RowChange>, StoreError> {
        let after = after.map(|key| (Vec::new(), key.to_owned()));
        let query = ViewQuery { after, limit, ..ViewQuery::default() };
        let found = self.view_rows(view, &query).await?;
        let keys: Vec<Vec<u8>> = found.iter().map(|row| bytes(&row.key)).collect();
        let select = sqlx::query(
            "SELECT v.key, v.field, v.value FROM unnest($2::bytea[]) AS k (key), \
             LATERAL (SELECT * FROM view_value w WHERE w.view = $1 \
                AND w.key BETWEEN k.key AND k.key ORDER BY w.key, w.field) v",
        );
        let select = select.bind(bytes(view)).bind(keys);
        let mut values: HashMap<String, Vec<(String, Vec<u8>)>> = HashMap::new();
        for row in rows(&self.0.listers, select).await? {
            let of = values.entry(text(&row, 0)?.into()).or_default();
            of.push((text(&row, 1)?.into(), get(&row, 2)?));
        }
        let listed = |row: ViewRow| {
            let index = values.remove(&row.key).unwrap_or_default();
            let content = NewRow { message: row.message, index };
            RowChange { view: view.into(), key: row.key, row: Some(content) }
        };
        Ok(found.into_iter().map(listed).collect())
    }

    // There are few names and many rows, so each name is found by a query of its own.
    async fn views(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError> {
        let mut names: Vec<String> = Vec::new();
        while names.len() < limit {
            let after = names.last().map(String::as_str).or(after).unwrap_or_default();
            let query =
                sqlx::query("SELECT view FROM view_row WHERE view > $1 ORDER BY view LIMIT 1");
            let rows = rows(&self.0.listers, query.bind(after.as_bytes())).await?;
            let Some(row) = rows.first() else { break };
            names.push(text(row, 0)?.into());
        }
        Ok(names)
    }

    async fn swap_view_row(
        &self,
        view: &str,
        key: &str,
        expected: Option<&Message>,
        new: &Message,
    ) -> Result<bool, StoreError> {
        let text = match expected {
            Some(_) => {
                "UPDATE view_row SET type = $3, data = $4 WHERE view = $1 AND key = $2 AND data = $5"
            }
            None => {
                "INSERT INTO view_row (view, key, type, data) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING"
            }
        };
        let query = sqlx::query(text).bind(view.as_bytes()).bind(key.as_bytes());
        let mut query = query.bind(new.type_name.as_bytes()).bind(&new.data[..]);
        if let Some(expected) = expected {
            query = query.bind(&expected.data[..]);
        }
        Ok(changed(&self.0.listers, query).await? > 0)
    }

    async fn delete_view(&self, view: &str) -> Result<(), StoreError> {
        // Rows go last: `views` names the view for as long as it has any.
        for slice in [
            "DELETE FROM view_value WHERE ctid = ANY(ARRAY( \
             SELECT ctid FROM view_value WHERE view = $1 LIMIT $2))",
            "DELETE FROM view_row WHERE ctid = ANY(ARRAY( \
             SELECT ctid FROM view_row WHERE view = $1 LIMIT $2))",
        ] {
            loop {
                let delete = sqlx::query(slice).bind(view.as_bytes()).bind(VIEW_DELETE_ROWS);
                if changed(&self.0.listers, delete).await? < VIEW_DELETE_ROWS as u64 {
                    break;
                }
            }
        }
        Ok(())
    }
}

/// The key, the type and the data of the rows after a key. The database adds up the bytes, so that it sends only a page.
fn page(view: &str, after: &str, limit: usize) -> PgQuery<'static> {
    let query = sqlx::query(
        "SELECT key, type, data FROM (SELECT r.*, sum(octet_length(r.data)) \
            OVER (ORDER BY r.key ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before \
            FROM view_row r WHERE r.view = $1 AND r.key > $2 ORDER BY r.key LIMIT $3) p \
         WHERE before IS NULL OR before < $4 ORDER BY key",
    );
    query
        .bind(bytes(view))
        .bind(bytes(after))
        .bind(number(limit as u64))
        .bind(number(ROWS_READ_BYTES_MAX as u64))
}

/// `ordered` is the number of fields that order the list.
fn view_row(row: &PgRow, ordered: usize) -> Result<ViewRow, StoreError> {
    let columns = std::iter::once(1).chain(4..).take(ordered);
    let values = columns.map(|column| get(row, column)).collect::<Result<_, StoreError>>()?;
    Ok(ViewRow { key: text(row, 0)?.into(), values, message: message(row, 2)? })
}

/// A statement that is put together. Nothing that a caller chose is part of its text.
struct ViewStatement {
    sql: String,
    arguments: PgArguments,
}

impl ViewStatement {
    /// Adds text in which `?` stands for the argument.
    fn add<T>(&mut self, words: &str, argument: T) -> Result<(), sqlx::error::BoxDynError>
    where
        T: for<'q> sqlx::Encode<'q, sqlx::Postgres> + sqlx::Type<sqlx::Postgres>,
    {
        self.arguments.add(argument)?;
        self.sql += &words.replace('?', &format!("${}", self.arguments.len()));
        Ok(())
    }
}

/// The database adds up the bytes, so that it sends only the rows of the page.
fn statement(
    view: &str,
    query: &ViewQuery,
) -> Result<(String, PgArguments), sqlx::error::BoxDynError> {
    let then = |at: usize| format!("coalesce(t{at}.value, ''::bytea)");
    let further = |of: &str| -> String {
        (0..query.then_by.len()).map(|at| format!(", {of}.then{at}")).collect()
    };
    // The same order as in the inner select, by the names that it gives.
    let named = |of: &str| {
        let mut order = query.order(|at| format!("v.then{at}"));
        order.iter_mut().for_each(|(column, _)| *column = column.replace("v.", &format!("{of}.")));
        order_by(&order)
    };
    let mut text = ViewStatement { sql: String::new(), arguments: PgArguments::default() };
    text.sql += &format!(
        "SELECT p.key, p.value, p.type, p.data{} FROM (SELECT o.key, o.value, r.type, r.data{}, \
         sum(octet_length(r.type) + octet_length(r.data)) OVER (ORDER BY {} \
            ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS before FROM (",
        further("p"),
        further("o"),
        named("o"),
    );
    match &query.index {
        Some((field, range)) => {
            text.sql += "SELECT v.view, v.key, v.value";
            for at in 0..query.then_by.len() {
                text.sql += &format!(", {} AS then{at}", then(at));
            }
            text.sql += " FROM view_value v";
            for (at, (field, _)) in query.then_by.iter().enumerate() {
                let join = format!(
                    " LEFT JOIN LATERAL (SELECT w.value FROM view_value w WHERE w.view = v.view \
                     AND w.key BETWEEN v.key AND v.key AND w.field = ? ORDER BY w.key LIMIT 1) \
                     t{at} ON TRUE"
                );
                text.add(&join, bytes(field))?;
            }
            text.add(" WHERE v.view = ?", bytes(view))?;
            text.add(" AND v.field = ?", bytes(field))?;
            for (bound, included, excluded) in [
                (&range.from, " AND v.value >= ?", " AND v.value > ?"),
                (&range.to, " AND v.value <= ?", " AND v.value < ?"),
            ] {
                match bound {
                    Bound::Included(value) => text.add(included, indexed(value).to_vec())?,
                    Bound::Excluded(value) => text.add(excluded, indexed(value).to_vec())?,
                    Bound::Unbounded => {}
                }
            }
            let order = query.order(then);
            if let Some((values, key)) = &query.after {
                let (condition, columns) = behind(&order);
                let mut parts = condition.split_inclusive('?');
                for (part, column) in parts.by_ref().zip(columns) {
                    let value = values.get(column).map(|value| indexed(value).to_vec());
                    text.add(part, value.unwrap_or_else(|| bytes(key)))?;
                }
                text.sql += ")";
            }
            text.sql += &format!(" ORDER BY {}", order_by(&order));
        }
        None => {
            let (direction, beyond) = if query.descending { ("DESC", "<") } else { ("ASC", ">") };
            let select = "SELECT view, key, ''::bytea AS value FROM view_row WHERE view = ?";
            text.add(select, bytes(view))?;
            if let Some((_, key)) = &query.after {
                text.add(&format!(" AND key {beyond} ?"), bytes(key))?;
            }
            text.sql += &format!(" ORDER BY key {direction}");
        }
    }
    text.add(" LIMIT ?", number(query.limit as u64))?;
    text.add(
        ") o, LATERAL (SELECT * FROM view_row w WHERE w.view = o.view AND w.key = o.key LIMIT 1) r) p \
         WHERE p.before IS NULL OR p.before < ?",
        number(ROWS_READ_BYTES_MAX as u64),
    )?;
    text.sql += &format!(" ORDER BY {}", named("p"));
    Ok((text.sql, text.arguments))
}

fn bytes(text: &str) -> Vec<u8> {
    text.as_bytes().to_vec()
}
