//! The tables after FROM and JOIN.

use sqlparser::ast::{self, JoinConstraint, JoinOperator, Spanned, TableFactor};

use crate::limits::QUERY_TABLES_MAX;
use crate::parse::scope::{QueryScope, fault_at, name_of};
use crate::tree::{QueryCondition, QuerySource};

pub(super) fn add_sources(
    scope: &mut QueryScope,
    from: &[ast::TableWithJoins],
) -> Result<(), String> {
    let first = from.first().filter(|_| from.len() == 1);
    let first = first.ok_or("a query reads FROM one table; add others with JOIN .. ON")?;
    if first.joins.len() >= QUERY_TABLES_MAX {
        return Err(format!("a query reads at most {QUERY_TABLES_MAX} tables"));
    }
    add_source(scope, &first.relation, false)?;
    for join in &first.joins {
        let at = || join.relation.span();
        let (constraint, is_left) = match &join.join_operator {
            JoinOperator::Join(on) | JoinOperator::Inner(on) if !join.global => (on, false),
            JoinOperator::Left(on) | JoinOperator::LeftOuter(on) if !join.global => (on, true),
            _ => return Err(fault_at(at(), "only JOIN and LEFT JOIN join tables")),
        };
        let JoinConstraint::On(on) = constraint else {
            return Err(fault_at(at(), "a join needs ON"));
        };
        add_source(scope, &join.relation, is_left)?;
        let (new, on) = (scope.sources.len() - 1, scope.row_condition(on, "ON")?);
        let mut equated = on.conjuncts().into_iter().filter_map(QueryCondition::equated);
        if !equated.any(|[one, other]| (one.source == new) != (other.source == new)) {
            let fault = "ON must say that a column of this table equals one of a table before it";
            return Err(fault_at(at(), fault));
        }
        scope.sources[new].on = Some(on);
    }
    Ok(())
}

fn add_source(scope: &mut QueryScope, table: &TableFactor, is_left: bool) -> Result<(), String> {
    let plain = match table {
        TableFactor::Table { name, alias, .. } => {
            let written = alias.as_ref().map_or(name.to_string(), |it| format!("{name} {it}"));
            let alias = alias.as_ref().filter(|it| it.columns.is_empty() && it.at.is_none());
            let has_no_more =
                table.to_string() == written && (alias.is_some() || written == name.to_string());
            has_no_more.then_some((name, alias))
        }
        _ => None,
    };
    let Some((name, alias)) = plain else {
        return Err(fault_at(
            table.span(),
            "FROM and JOIN take the name of a view's table, and an alias",
        ));
    };
    let parts: Vec<String> = name.0.iter().filter_map(|it| it.as_ident()).map(name_of).collect();
    let name = parts.join(".");
    let (view, at) = scope.table(&name).map_err(|fault| fault_at(table.span(), &fault))?;
    let alias = alias.map_or(name, |alias| name_of(&alias.name));
    if scope.own_sources().into_iter().any(|at| scope.sources[at].alias == alias) {
        return Err(fault_at(
            table.span(),
            &format!("{alias} names two tables; give one an alias"),
        ));
    }
    let (source, subquery) = (QuerySource::new(view, at, alias), scope.open.last().copied());
    scope.sources.push(QuerySource { is_left_joined: is_left, subquery, ..source });
    Ok(())
}
