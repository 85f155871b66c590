//! The query of a list whose request says by which fields it is filtered and ordered.

use std::sync::Arc;

use prost_reflect::Value;

use crate::layout::ROW;
use crate::schema::ViewTables;
use crate::tree::{Comparator, OrderKey, QueryCondition, QuerySource, SelectQuery, Term, TermForm};
use crate::value::SqlValue;
use stead_common::Status;

/// Fields are named by their numbers in the row. One that is not set counts as its type's zero.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListShape {
    /// The values that fields must have.
    pub filters: Vec<(u32, Value)>,
    /// Each with whether the greatest comes first.
    pub order: Vec<(u32, bool)>,
}

impl ListShape {
    pub fn query(&self, view: &Arc<ViewTables>) -> Result<SelectQuery, Status> {
        let alias = view.tables[0].name.clone();
        let source = QuerySource::new(view.clone(), 0, alias);
        let column = |number: u32| {
            let column = source.schema().columns.iter().find(|it| it.numbers() == [number]);
            let column = column
                .ok_or_else(|| Status::internal(format!("the field {number} has no column")))?;
            let mut term = source.column(0, column);
            if let TermForm::Column(stored) = &mut term.form {
                stored.is_defaulted = std::mem::take(&mut term.is_nullable);
            }
            Ok::<_, Status>(term)
        };
        let mut query = SelectQuery { outputs: vec![source.own(0, ROW)], ..SelectQuery::default() };
        let mut filters = Vec::new();
        for (number, value) in &self.filters {
            let column = column(*number)?;
            let value =
                Term::literal(SqlValue::of(value).map_err(Status::invalid_argument)?, column.kind);
            filters.push(QueryCondition::Compare(Comparator::Equal, Box::new([column, value])));
        }
        query.filter = Some(QueryCondition::And(filters));
        for (number, is_descending) in &self.order {
            query.order.push(OrderKey::new(column(*number)?, *is_descending));
        }
        query.sources = vec![source];
        query.complete_order();
        Ok(query)
    }
}
