//! Looks many entities up in one statement.

use crate::error::{StoreError, damaged};
use crate::sqlite::readers::{get, json_list};
use sqlx::sqlite::SqliteRow;
use stead_common::Address;

/// The list in the first parameter as `k`, each of its addresses with its row of `entity` as `e`.
macro_rules! listed_entities {
    () => {
        "json_each(?1) k CROSS JOIN entity e \
         ON e.journal = CAST(unhex(k.value ->> 0) AS TEXT) AND e.id = unhex(k.value ->> 1)"
    };
}
pub(super) use listed_entities;

pub fn address_list<'a>(addresses: impl IntoIterator<Item = &'a Address>) -> String {
    json_list(addresses.into_iter().map(|Address { journal, id }| {
        format!(r#"["{}","{}"]"#, hex::encode(journal.as_str()), hex::encode(id.as_str()))
    }))
}

/// The result for the address whose place in the list is the first column of a row.
pub fn place<'a, T>(results: &'a mut [T], row: &SqliteRow) -> Result<&'a mut T, StoreError> {
    results.get_mut(get::<u32>(row, 0)? as usize).ok_or_else(|| damaged("a row for no key"))
}
