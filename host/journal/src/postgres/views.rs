//! Rows of views.

use async_trait::async_trait;
use futures_util::stream::{self, StreamExt};
use sqlx::PgConnection;
use sqlx::postgres::PgRow;
use tokio::time::timeout;

use crate::postgres::pool::PgQuery;

use crate::error::StoreError;
use crate::limits::{ROWS_READ_BYTES_MAX, STORE_STATEMENT_MAX, VIEW_COPY_ROWS, VIEW_DELETE_ROWS};
use crate::postgres::fault;
use crate::postgres::feed::POSITIONS;
use crate::postgres::inner::PgStore;
use crate::postgres::query::{changed, message, rows, text};
use crate::store::{OldViewRows, RowChange, ViewStore};
use crate::stored_row::{laggard, number, position};
use stead_common::Message;

#[async_trait]
impl ViewStore for PgStore {
    /// All is read in one transaction, so that the rows fit their positions.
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
        let positions = read(&mut connection, of_group(POSITIONS)).await?;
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

    async fn view_row(&self, view: &str, key: &str) -> Result<Option<Message>, StoreError> {
        let query = sqlx::query("SELECT type, data FROM view_row WHERE view = $1 AND key = $2");
        let query = query.bind(view.as_bytes()).bind(key.as_bytes());
        let rows = rows(&self.0.readers, query).await?;
        rows.first().map(|row| message(row, 0)).transpose()
    }

    async fn list_view(
        &self,
        view: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RowChange>, StoreError> {
        let listed = |row: &PgRow| {
            let key = text(row, 0)?.into();
            Ok(RowChange { view: view.into(), key, row: Some(message(row, 1)?) })
        };
        let query = page(view, after.unwrap_or_default(), limit);
        rows(&self.0.feeders, query).await?.iter().map(listed).collect()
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

    async fn remove_view_row(
        &self,
        view: &str,
        key: &str,
        expected: &Message,
    ) -> Result<(), StoreError> {
        let query = sqlx::query("DELETE FROM view_row WHERE view = $1 AND key = $2 AND data = $3");
        let query = query.bind(view.as_bytes()).bind(key.as_bytes()).bind(&expected.data[..]);
        changed(&self.0.listers, query).await.map(drop)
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

fn bytes(text: &str) -> Vec<u8> {
    text.as_bytes().to_vec()
}
