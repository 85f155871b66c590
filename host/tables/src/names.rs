//! The names under which other programs read a view: SQL views over the tables that are served.
//!
//! Only these statements have names from a module. Those are quoted, and protobuf allows nothing but letters, digits and `_`.

use crate::backend::WriteKind;
use crate::catalogue::ViewTable;
use crate::changes::{ChangeList, OwnRow, blob, int};
use crate::database::QueryDatabase;
use crate::error::{TableError, damaged};
use stead_query::SqlType::{Bytes, Int};
use stead_query::{
    ENTITY_ID, POSITION, RowColumn, SqlDialect, SqlType, StoredColumn, TableLayout, TableSchema,
    ViewTables, table_name,
};

/// PostgreSQL cuts longer names.
const NAME_BYTES: usize = 63;

/// The schema with the names, and whether it exists. It has nothing else, so it can be granted as a whole.
const SCHEMA: &str = "SELECT convert_to(name, 'UTF8'), (SELECT count(*) FROM pg_namespace WHERE nspname = name::name) \
    FROM (SELECT CASE current_schema() WHEN 'public' THEN 'stead' ELSE current_schema()::text END || '_views') s (name)";

fn quoted(name: &str) -> String {
    let mut name = name.to_owned();
    if name.len() > NAME_BYTES {
        let hash = format!("_{:08x}", xxhash_rust::xxh3::xxh3_64(name.as_bytes()) as u32);
        name.truncate(name.floor_char_boundary(NAME_BYTES - hash.len()));
        name += &hash;
    }
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A column as people expect it.
fn shown(dialect: SqlDialect, column: &RowColumn, name: &str) -> String {
    if let Some(enumeration) = &column.enumeration {
        let plain = enumeration
            .values()
            .filter(|it| it.name().chars().all(|it| it.is_ascii_alphanumeric() || it == '_'));
        let cases: String =
            plain.map(|it| format!(" WHEN {} THEN '{}'", it.number(), it.name())).collect();
        return format!("CASE {name} WHEN NULL THEN NULL{cases} ELSE CAST({name} AS text) END");
    }
    match (dialect, column.kind) {
        (_, kind) if kind.is_long() => dialect.joined(name, &format!("{name}_rest"), kind),
        (SqlDialect::Postgres, SqlType::Json) => format!("{name}::json"),
        (SqlDialect::Sqlite, SqlType::Time) => {
            let micros = format!("(({name} % 1000000 + 1000000) % 1000000)");
            let second = format!(
                "strftime('%Y-%m-%dT%H:%M:%S', ({name} - {micros}) / 1000000, 'unixepoch')"
            );
            format!("{second} || printf('.%06dZ', {micros})")
        }
        (SqlDialect::Sqlite, SqlType::Wide) => {
            format!("iif(typeof({name}) = 'text', ltrim({name}, '0'), {name})")
        }
        _ => name.into(),
    }
}

fn select_of(dialect: SqlDialect, id: u64, schema: &TableSchema, layout: &TableLayout) -> String {
    let own = [ENTITY_ID, POSITION].into_iter().take(if layout.field == 0 { 1 } else { 2 });
    let mut columns: Vec<String> =
        own.map(|name| format!("{name} AS {}", quoted(&schema.own_name(name)))).collect();
    for column in &schema.columns {
        let stored = StoredColumn::of(column);
        if layout.columns.contains(&stored) {
            columns.push(format!(
                "{} AS {}",
                shown(dialect, column, &stored.name()),
                quoted(&column.name)
            ));
        }
    }
    format!("SELECT {} FROM {}", columns.join(", "), table_name(id, layout.field))
}

impl QueryDatabase {
    /// Points the names of a view's tables at these rows, except the names that `is_own` denies it. Fails if the columns
    /// change in another way than by additions while a user's own SQL view depends on one.
    pub async fn publish(
        &self,
        view: &ViewTables,
        table: &ViewTable,
        is_own: impl Fn(&str) -> bool,
    ) -> Result<(), TableError> {
        let dialect = self.0.dialect().await?;
        let known = self.names().await?;
        let mut wanted = Vec::new();
        for schema in view.tables.iter().filter(|it| it.has_free_name() && is_own(&it.name)) {
            let Some(layout) = table.layout.table(schema.field()) else { continue };
            let select = select_of(dialect, table.id, schema, layout);
            wanted.push((&schema.name, xxhash_rust::xxh3::xxh3_64(select.as_bytes()), select));
        }
        for (name, ..) in known
            .iter()
            .filter(|(name, id, _)| *id == table.id && !wanted.iter().any(|it| it.0 == name))
        {
            let mut changes = self.changes().await?;
            changes.run(format!("DROP VIEW IF EXISTS {}{}", self.schema().await?.0, quoted(name)));
            changes.delete("stead_name", &[("name =", Bytes)], vec![vec![blob(name)]]);
            self.write(WriteKind::Durable, changes).await?;
        }
        wanted.retain(|(name, hash, _)| !known.iter().any(|it| it.0 == **name && it.2 == *hash));
        for (name, hash, select) in wanted {
            let full_name = self.created_schema().await? + &quoted(name);
            let write = |statements: Vec<String>| {
                let mut changes = ChangeList::new(dialect, Default::default());
                let entry = vec![blob(name), int(table.id), int(hash)];
                changes.upsert(
                    "stead_name",
                    &[("name", Bytes), ("id", Int), ("hash", Int)],
                    1,
                    vec![entry],
                );
                statements.into_iter().for_each(|text| changes.run(text));
                self.write(WriteKind::Durable, changes)
            };
            // That keeps what depends on it.
            let replace = vec![format!("CREATE OR REPLACE VIEW {full_name} AS {select}")];
            if dialect == SqlDialect::Sqlite || write(replace).await.is_err() {
                write(vec![
                    format!("DROP VIEW IF EXISTS {full_name}"),
                    format!("CREATE VIEW {full_name} AS {select}"),
                ])
                .await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn drop_names(
        &self,
        changes: &mut ChangeList,
        id: u64,
    ) -> Result<(), TableError> {
        for (name, ..) in self.names().await?.into_iter().filter(|(_, of, _)| *of == id) {
            // It may have been given to another table since.
            changes.delete(
                "stead_name",
                &[("name =", Bytes), ("id =", Int)],
                vec![vec![blob(&name), int(id)]],
            );
            changes.check();
            changes.run(format!("DROP VIEW IF EXISTS {}{}", self.schema().await?.0, quoted(&name)));
        }
        Ok(())
    }

    /// Each with its table and the hash of its statement.
    async fn names(&self) -> Result<Vec<(String, u64, u64)>, TableError> {
        let rows = self
            .select("SELECT name, id, hash FROM stead_name", Vec::new(), &[Bytes, Int, Int])
            .await?;
        rows.map(|mut row: OwnRow| Ok((row.name()?, row.int()?, row.int()?))).collect()
    }

    /// What goes before a name, and whether that exists.
    async fn schema(&self) -> Result<(String, bool), TableError> {
        if self.0.dialect().await? == SqlDialect::Sqlite {
            return Ok((String::new(), true));
        }
        let mut row = self
            .select(SCHEMA, Vec::new(), &[Bytes, Int])
            .await?
            .next()
            .ok_or_else(|| damaged("the schema"))?;
        Ok((quoted(&row.name()?) + ".", row.int()? > 0))
    }

    async fn created_schema(&self) -> Result<String, TableError> {
        let (prefix, exists) = self.schema().await?;
        if !exists {
            let (mut changes, name) = (self.changes().await?, prefix.trim_end_matches('.'));
            changes.run(format!("CREATE SCHEMA IF NOT EXISTS {name}"));
            self.write(WriteKind::Durable, changes).await.map_err(|error| {
                TableError::Unavailable(format!(
                    "create the schema {name}, with the host's user as its owner ({error})"
                ))
            })?;
        }
        Ok(prefix)
    }
}
