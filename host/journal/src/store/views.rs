//! Rows of views, computed from events. Queries find them by key or in the order of an indexed
//! field.

use std::ops::Bound;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt};

use crate::error::StoreError;
use crate::store::feed::{FeedStore, GroupPosition, Laggard};
use stead_common::limits::{LAGGARDS_MAX, VIEW_COPY_ROWS, VIEW_VALUE_BYTES_MAX};
use stead_common::{Message, Shard};

/// The name under which the host keeps a row about each view. No view has it.
pub const VIEW_RECORDS: &str = "stead.views";

/// Replaces a row of a view, or deletes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowChange {
    /// Names the view and its rebuild: 1 to 256 bytes.
    pub view: String,
    /// The entity's id.
    pub key: String,
    pub row: Option<NewRow>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewRow {
    pub message: Message,
    /// Names of indexed fields, with their values as bytes in the order of the values. A field
    /// without a value has no entry. Only the first [`VIEW_VALUE_BYTES_MAX`] bytes of a value are
    /// indexed.
    pub index: Vec<(String, Vec<u8>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewRow {
    pub key: String,
    pub message: Message,
    /// The values of the fields that order the list; none for a list by key.
    pub values: Vec<Vec<u8>>,
}

/// Which rows of a view, and in which order.
#[derive(Clone, Debug, Default)]
pub struct ViewQuery {
    /// The field that orders the rows, then their keys do. Rows without a value are left out. None
    /// lists all rows by key (bytewise).
    pub index: Option<(String, ViewRange)>,
    pub descending: bool,
    /// Further fields that order rows with equal values, each with whether the greatest comes first.
    pub then_by: Vec<(String, bool)>,
    /// The values and the key of the last row of the page before.
    pub after: Option<(Vec<Vec<u8>>, String)>,
    pub limit: usize,
}

/// Values of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViewRange {
    pub from: Bound<Vec<u8>>,
    pub to: Bound<Vec<u8>>,
}

impl ViewQuery {
    /// The expressions by which an SQL statement orders the rows, with their directions. `then` makes
    /// the expression of a further field.
    pub(crate) fn order(&self, then: impl Fn(usize) -> String) -> Vec<(String, bool)> {
        let further = self.then_by.iter().enumerate().map(|(at, (_, down))| (then(at), *down));
        let value = ("v.value".to_owned(), self.descending);
        let key = ("v.key".to_owned(), self.descending);
        std::iter::once(value).chain(further).chain([key]).collect()
    }
}

/// `v.value DESC, v.key DESC`
pub(crate) fn order_by(order: &[(String, bool)]) -> String {
    let direction = |down: &bool| if *down { "DESC" } else { "ASC" };
    let columns = order.iter().map(|(column, down)| format!("{column} {}", direction(down)));
    columns.collect::<Vec<_>>().join(", ")
}

/// A condition for the rows behind a place in this order, and the column that each `?` in it stands
/// for. The index finds the first of these rows.
pub(crate) fn behind(order: &[(String, bool)]) -> (String, Vec<usize>) {
    let mut alternatives = Vec::new();
    let mut columns = vec![0];
    for (at, (column, down)) in order.iter().enumerate() {
        let equal: String =
            order[..at].iter().map(|(column, _)| format!("{column} = ? AND ")).collect();
        alternatives.push(format!("{equal}{column} {} ?", if *down { "<" } else { ">" }));
        columns.extend(0..=at);
    }
    let (first, down) = &order[0];
    let from = if *down { "<=" } else { ">=" };
    (format!(" AND {first} {from} ? AND ({})", alternatives.join(" OR ")), columns)
}

impl ViewRange {
    pub const ALL: ViewRange = ViewRange { from: Bound::Unbounded, to: Bound::Unbounded };

    pub fn equal(value: impl Into<Vec<u8>>) -> Self {
        let value = value.into();
        Self { from: Bound::Included(value.clone()), to: Bound::Included(value) }
    }
}

impl RowChange {
    pub(super) fn rows(&self) -> usize {
        1 + self.row.as_ref().map_or(0, |row| row.index.len())
    }

    pub(crate) fn size(&self) -> usize {
        let index = |row: &NewRow| {
            row.index.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
        };
        let row = self.row.as_ref().map_or(0, |row| row.message.size() + index(row));
        self.view.len() + self.key.len() + row
    }
}

/// The part of a value that is indexed.
pub(crate) fn indexed(value: &[u8]) -> &[u8] {
    &value[..value.len().min(VIEW_VALUE_BYTES_MAX)]
}

/// What an earlier release has stored of a view, at one moment.
pub struct OldViewRows<'s> {
    pub positions: Vec<GroupPosition>,
    pub laggards: Vec<Laggard>,
    /// Keys with their encoded rows.
    pub pages: BoxStream<'s, Result<Vec<(String, Bytes)>, StoreError>>,
}

#[async_trait]
pub trait ViewStore: FeedStore + Sync {
    /// As it is, it serves a store in which no earlier release can write meanwhile.
    async fn old_rows<'s>(&'s self, view: &'s str) -> Result<OldViewRows<'s>, StoreError> {
        let shards: Vec<Shard> = (0..self.feeds()).map(Shard).collect();
        let pages = stream::try_unfold(None, move |after: Option<String>| async move {
            let page = self.list_view(view, after.as_deref(), VIEW_COPY_ROWS).await?;
            let last = page.last().map(|row| row.key.clone());
            let page =
                page.into_iter().filter_map(|it| Some((it.key, it.row?.message.data))).collect();
            Ok(last.map(|last| (page, Some(last))))
        });
        Ok(OldViewRows {
            positions: self.group_positions(view).await?,
            laggards: self.laggards(view, &shards, shards.len() * LAGGARDS_MAX * 2).await?,
            pages: pages.boxed(),
        })
    }

    async fn view_row(&self, view: &str, key: &str) -> Result<Option<ViewRow>, StoreError>;

    /// At most `query.limit` rows. Fewer if they have [`ROWS_READ_BYTES_MAX`](stead_common::limits::ROWS_READ_BYTES_MAX)
    /// or more, counted by [`Message::size`].
    async fn view_rows(&self, view: &str, query: &ViewQuery) -> Result<Vec<ViewRow>, StoreError>;

    /// Rows of a view with all of their indexed fields, ordered by key (bytewise): at most `limit`,
    /// beginning after `after`.
    async fn list_view(
        &self,
        view: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<RowChange>, StoreError>;

    /// Names of views that have rows, ordered (bytewise): at most `limit`, beginning after `after`.
    async fn views(&self, after: Option<&str>, limit: usize) -> Result<Vec<String>, StoreError>;

    /// Stores a row without indexed fields and without a fence, if it has the expected data, or is missing as
    /// expected. Returns whether it did.
    async fn swap_view_row(
        &self,
        view: &str,
        key: &str,
        expected: Option<&Message>,
        new: &Message,
    ) -> Result<bool, StoreError>;

    /// Deletes the rows of a view in several steps. Nothing may write to the view meanwhile.
    async fn delete_view(&self, view: &str) -> Result<(), StoreError>;
}
