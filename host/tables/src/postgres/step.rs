//! Sends all changes of a view's step as one statement, which takes one round trip.
//!
//! PostgreSQL runs the parts of a WITH in no given order. So each part counts the rows of the one before it, and gets rows
//! of its own only if the first has changed all that it must.

use sqlx::postgres::PgArguments;
use sqlx::{Arguments, AssertSqlSafe, PgConnection, Row};

use crate::backend::TableChange;
use crate::changes::arrays;
use crate::postgres::values;
use stead_query::SqlDialect;

/// Only an error undoes a statement that has moved some of its positions. Plain SQL raises one by a cast of this text.
const PARTLY_MOVED: &str = "stead repeats this step, because another writer was faster";

/// False if the first change has not changed the rows that it must. Then nothing is stored.
pub(super) async fn write(
    connection: &mut PgConnection,
    dialect: SqlDialect,
    changes: Vec<TableChange>,
) -> Result<bool, sqlx::Error> {
    let mut arguments = PgArguments::default();
    let mut parts = Vec::new();
    for (number, TableChange { mut text, kinds, rows, .. }) in changes.into_iter().enumerate() {
        if let Some(before) = number.checked_sub(1) {
            let gated = format!(
                "(SELECT * FROM {} WHERE (SELECT count(*) FROM c0) = cardinality($1) \
                 AND (SELECT count(*) FROM c{before}) >= 0) AS e",
                arrays(dialect, &kinds, arguments.len() + 1)
            );
            text = text.replace(&arrays(dialect, &kinds, 1), &gated);
        }
        parts.push(format!("c{number} AS ({text} RETURNING 1)"));
        values::add_arrays(&mut arguments, dialect, &kinds, rows).map_err(sqlx::Error::Encode)?;
    }
    let text = format!(
        "WITH {} SELECT CASE count(*) WHEN cardinality($1) THEN 'true' WHEN 0 THEN 'false' \
         ELSE '{PARTLY_MOVED}' END::boolean FROM c0",
        parts.join(", ")
    );
    // Only the end of the response says that the statement is committed.
    match sqlx::query_with(AssertSqlSafe(text), arguments).fetch_all(connection).await {
        Ok(rows) => rows.first().ok_or(sqlx::Error::RowNotFound)?.try_get(0),
        Err(sqlx::Error::Database(error)) if error.message().contains(PARTLY_MOVED) => Ok(false),
        Err(error) => Err(error),
    }
}
