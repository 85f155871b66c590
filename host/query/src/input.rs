//! What one call gives a query: the request, the caller's claims and the time.

use prost_reflect::{DynamicMessage, Value};

use crate::column::{self, RowColumn};
use crate::limits::QUERY_LIST_VALUES_MAX;
use crate::outdated::OutdatedCells;
use crate::tree::{Constant, ListItem};
use crate::value::{SqlType, SqlValue};
use stead_common::{CLAIM, Status};

#[derive(Clone, Debug, Default)]
pub struct QueryInput {
    pub(crate) request: Option<DynamicMessage>,
    /// As entries of metadata.
    pub(crate) claims: Vec<(String, String)>,
    pub(crate) now_ms: u64,
    pub(crate) outdated: OutdatedCells,
    /// Whether the query is run again when rows change.
    pub(crate) is_live: bool,
}

impl QueryInput {
    /// The constant as a value of this type.
    pub(crate) fn value(&self, constant: &Constant, kind: SqlType) -> Result<SqlValue, Status> {
        let value = match constant {
            Constant::Literal(value) => value.clone(),
            // Only IS NULL asks for a list.
            Constant::Field(field) if field.path.last().is_some_and(|it| it.is_list()) => {
                if self.elements(field)?.is_empty() { SqlValue::Null } else { SqlValue::Bool(true) }
            }
            Constant::Field(field) => match &self.request {
                Some(request) => column::read(request, &field.numbers(), field.kind)
                    .map_err(Status::invalid_argument)?,
                None => SqlValue::Null,
            },
            Constant::OptionalClaim(_) if self.claims.is_empty() => SqlValue::Null,
            Constant::Claim(name) | Constant::OptionalClaim(name) => {
                match &self.claims(name, kind)?[..] {
                    [value] => value.clone(),
                    [] => return Err(refused(name, "the token lacks it")),
                    _ => return Err(refused(name, "the token has several values for it")),
                }
            }
            Constant::Cased(case, text) => match self.value(text, SqlType::Text)? {
                SqlValue::Text(text) => SqlValue::Text(case.apply(&text)),
                _ => SqlValue::Null,
            },
            Constant::Now => SqlValue::Time(self.now_ms as i64 * 1_000),
            Constant::Shifted(time, by) => match self.value(time, SqlType::Time)? {
                SqlValue::Time(time) => by.after(time).map(SqlValue::Time).ok_or_else(|| {
                    Status::invalid_argument("an interval leads to a time that is out of range")
                })?,
                _ => SqlValue::Null,
            },
        };
        Ok(value.converted(kind))
    }

    pub(crate) fn list(&self, items: &[ListItem], kind: SqlType) -> Result<Vec<SqlValue>, Status> {
        let mut values = Vec::new();
        for item in items {
            match item {
                ListItem::One(constant) => values.push(self.value(constant, kind)?),
                ListItem::Claims(name) => values.extend(self.claims(name, kind)?),
                ListItem::Field(field) => {
                    values.extend(self.elements(field)?.into_iter().map(|it| it.converted(kind)));
                }
            }
        }
        Ok(values)
    }

    fn elements(&self, column: &RowColumn) -> Result<Vec<SqlValue>, Status> {
        let (mut message, mut list) = (self.request.as_ref(), &[][..]);
        for field in &column.path {
            let set = message.and_then(|it| it.fields().find(|(found, _)| found == field));
            message = set.as_ref().and_then(|(_, value)| value.as_message());
            list = set.and_then(|(_, value)| Value::as_list(value)).unwrap_or_default();
        }
        if list.len() > QUERY_LIST_VALUES_MAX {
            return Err(Status::invalid_argument(format!(
                "{} has {} values; the limit is {QUERY_LIST_VALUES_MAX}",
                column.name,
                list.len()
            )));
        }
        list.iter().map(|it| SqlValue::of(it).map_err(Status::invalid_argument)).collect()
    }

    /// A query that uses claims never runs for a caller without a token.
    fn claims(&self, name: &str, kind: SqlType) -> Result<Vec<SqlValue>, Status> {
        if self.claims.is_empty() {
            return Err(Status::unauthenticated(format!(
                "this query uses the claim {name:?}, so it needs a caller with a token, or a function that calls on behalf of a user"
            )));
        }
        let found = self.claims.iter().filter(|(found, _)| found.strip_prefix(CLAIM) == Some(name));
        let value = |(_, text): &(String, String)| {
            let value = match kind {
                SqlType::Bool => text.parse().ok().map(SqlValue::Bool),
                // Otherwise 007 and 7 would be the same caller.
                _ if kind.is_number() => text
                    .parse::<i128>()
                    .ok()
                    .filter(|it| it.to_string() == *text)
                    .map(|it| SqlValue::Int(it).converted(kind)),
                _ => Some(SqlValue::text(text)).filter(|_| !text.is_empty()),
            };
            let unfit = || refused(name, &format!("its value is empty, or no {}", kind.name()));
            value.filter(|it| it.fits(kind) || it.fits(SqlType::Wide)).ok_or_else(unfit)
        };
        found.map(value).collect()
    }
}

fn refused(claim: &str, reason: &str) -> Status {
    Status::permission_denied(format!("this query uses the claim {claim:?}, but {reason}"))
}
