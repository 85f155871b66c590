//! Rows of views.

use std::ops::Bound;

use async_trait::async_trait;
use sqlx::sqlite::{SqliteArguments, SqliteRow};
use sqlx::{Arguments, AssertSqlSafe};

use crate::error::{StoreError, damaged};
use crate::sqlite::fault;
use crate::sqlite::inner::SqliteStore;
use crate::sqlite::readers::get;
use crate::sqlite::segment::{seal, unseal};
use crate::store::views::{behind, indexed, order_by};
use crate::store::{NewRow, RowChange, ViewQuery, ViewRow, ViewStore};
use stead_common::Message;
use stead_common::limits::{ROWS_READ_BYTES_MAX, VIEW_DELETE_ROWS};

#[async_trait]
impl ViewStore for SqliteStore {
    async fn view_row(&self, view: &str, key: &str) -> Result<Option<ViewRow>, StoreError> {
        let query =
            sqlx::query("SELECT key, x'', type, data FROM view_row WHERE view = ? AND key = ?")
                .bind(view)
                .bind(key);
        let row = self.0.readers.optional(query).await?;
        row.map(|row| view_row(&row, view, 0)).transpose()
    }

    async fn view_rows(&self, view: &str, query: &ViewQuery) -> Result<Vec<ViewRow>, StoreError> {
        let (text, arguments) =
            statement(view, query).map_err(sqlx::Error::Encode).map_err(fault::read)?;
        let ordered = query.index.as_ref().map_or(0, |_| 1 + query.then_by.len());
        let read = |row: &SqliteRow| {
            let row = view_row(row, view, ordered)?;
            let bytes = row.message.size();
            Ok(Some((row, bytes)))
        };
        let query = sqlx::query_with(AssertSqlSafe(text), arguments);
        self.0.listers.page(query, ROWS_READ_BYTES_MAX, read).await
    }

    async fn list_view(
        &self,
        view: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RowChange>, StoreError> {
        let after = after.map(|key| (Vec::new(), key.to_owned()));
        let query = ViewQuery { after, limit, ..ViewQuery::default() };
        let mut listed = Vec::new();
        for ViewRow { key, message, .. } in self.view_rows(view, &query).await? {
            let query = sqlx::query(
                "SELECT field, value FROM view_value WHERE view = ? AND key = ? ORDER BY field",
            );
            let values = self.0.listers.all(query.bind(view).bind(&key)).await?;
            let value = |row: &SqliteRow| Ok((get(row, 0)?, get(row, 1)?));
            let index = values.iter().map(value).collect::<Result<_, StoreError>>()?;
            listed.push(RowChange { view: view.into(), key, row: Some(NewRow { message, index }) });
        }
        Ok(listed)
    }

    async fn views(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError> {
        let mut names: Vec<String> = Vec::new();
        while names.len() < limit {
            let after = names.last().map(String::as_str).or(after).unwrap_or_default();
            let query = sqlx::query("SELECT min(view) FROM view_row WHERE view > ?").bind(after);
            let Some(name) = get(&self.0.listers.one(query).await?, 0)? else { break };
            names.push(name);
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
                "UPDATE view_row SET type = ?3, data = ?4 WHERE view = ?1 AND key = ?2 AND data = ?5"
            }
            None => {
                "INSERT OR IGNORE INTO view_row (view, key, type, data) VALUES (?1, ?2, ?3, ?4)"
            }
        };
        let mut query =
            sqlx::query(text).bind(view).bind(key).bind(&*new.type_name).bind(seal(&[], &new.data));
        if let Some(expected) = expected {
            query = query.bind(seal(&[], &expected.data));
        }
        Ok(self.0.write_one(query).await? > 0)
    }

    async fn delete_view(&self, view: &str) -> Result<(), StoreError> {
        // Rows go last: `views` names the view for as long as it has any.
        for slice in [
            "DELETE FROM view_value WHERE (view, key, field) IN \
             (SELECT view, key, field FROM view_value WHERE view = ? LIMIT ? + 0)",
            "DELETE FROM view_row WHERE (view, key) IN (SELECT view, key FROM view_row WHERE view = ? LIMIT ? + 0)",
        ] {
            let delete = || sqlx::query(slice).bind(view).bind(VIEW_DELETE_ROWS);
            while self.0.write_one(delete()).await? == VIEW_DELETE_ROWS as u64 {}
        }
        Ok(())
    }
}

/// `ordered` is the number of fields that order the list.
fn view_row(row: &SqliteRow, view: &str, ordered: usize) -> Result<ViewRow, StoreError> {
    let key: String = get(row, 0)?;
    let data = unseal(&[], get(row, 3)?)
        .map_err(|_| damaged(format!("the row {key} of the view {view}")))?;
    let message = Message::new(get::<String>(row, 2)?, data);
    let columns = std::iter::once(1).chain(4..).take(ordered);
    let values = columns.map(|column| get(row, column)).collect::<Result<_, StoreError>>()?;
    Ok(ViewRow { key, message, values })
}

/// The statement that lists rows. Nothing that a caller chose is part of its text.
fn statement(
    view: &str,
    query: &ViewQuery,
) -> Result<(String, SqliteArguments), sqlx::error::BoxDynError> {
    let mut arguments = SqliteArguments::default();
    let mut text: String;
    if let Some((field, range)) = &query.index {
        let then = |at: usize| format!("coalesce(t{at}.value, x'')");
        text = "SELECT v.key, v.value, r.type, r.data".into();
        (0..query.then_by.len()).for_each(|at| text += &format!(", {}", then(at)));
        text += " FROM view_value v CROSS JOIN view_row r ON r.view = v.view AND r.key = v.key";
        for (at, (field, _)) in query.then_by.iter().enumerate() {
            text += &format!(
                " LEFT JOIN view_value t{at} ON t{at}.view = v.view AND t{at}.key = v.key \
                 AND t{at}.field = ?"
            );
            arguments.add(field.clone())?;
        }
        text += " WHERE v.view = ? AND v.field = ?";
        arguments.add(view.to_owned())?;
        arguments.add(field.clone())?;
        for (bound, included, excluded) in [
            (&range.from, " AND v.value >= ?", " AND v.value > ?"),
            (&range.to, " AND v.value <= ?", " AND v.value < ?"),
        ] {
            let (condition, value) = match bound {
                Bound::Included(value) => (included, value),
                Bound::Excluded(value) => (excluded, value),
                Bound::Unbounded => continue,
            };
            text += condition;
            arguments.add(indexed(value).to_vec())?;
        }
        let order = query.order(then);
        if let Some((values, key)) = &query.after {
            let (condition, columns) = behind(&order);
            text += &condition;
            for column in columns {
                match values.get(column) {
                    Some(value) => arguments.add(indexed(value).to_vec())?,
                    None => arguments.add(key.clone())?,
                }
            }
        }
        text += &format!(" ORDER BY {} LIMIT ? + 0", order_by(&order));
    } else {
        let (direction, beyond) = if query.descending { ("DESC", "<") } else { ("ASC", ">") };
        text = "SELECT key, x'', type, data FROM view_row WHERE view = ?".into();
        arguments.add(view.to_owned())?;
        if let Some((_, key)) = &query.after {
            text += &format!(" AND key {beyond} ?");
            arguments.add(key.clone())?;
        }
        text += &format!(" ORDER BY key {direction} LIMIT ? + 0");
    }
    arguments.add(i64::try_from(query.limit).unwrap_or(i64::MAX))?;
    Ok((text, arguments))
}
