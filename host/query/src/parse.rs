//! Reads a query, and checks its names and types. Whatever the subset lacks is refused, never ignored.

mod condition;
mod doubts;
mod function;
mod number;
mod scope;
mod source;
mod term;
mod time;
mod tokens;

use std::mem::{replace, take};
use std::sync::Arc;

use sqlparser::ast::{
    self, Distinct, Expr, GroupByExpr, LimitClause, OrderByKind, OrderBySort, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, Spanned,
};

use crate::column::RowColumn;
use crate::limits::{
    QUERY_OFFSET_ROWS_MAX, QUERY_ORDER_TERMS_MAX, QUERY_PARSER_STACK_BYTES, QUERY_SUBQUERIES_MAX,
    VIEW_COLUMNS_MAX,
};
use crate::schema::ViewTables;
use crate::tree::{Constant, OrderKey, QueryCondition, SelectQuery, SqlEdition, Term, TermForm};
use crate::value::{SqlType, SqlValue};
use scope::{QueryScope, fault_at, heading_of, name_of};
use source::add_sources;

pub(crate) use scope::QueryUses;

/// A query without outputs, and what it selects.
pub(crate) struct ParsedQuery {
    pub query: SelectQuery,
    pub selected: Vec<Selected>,
    pub uses: QueryUses,
}

pub(crate) enum Selected {
    /// An expression without a name has its text as one.
    Named(String, Term),
    /// `*` of a source.
    All(usize),
}

/// The query that `read` makes in the newest edition that accepts its text.
pub(crate) fn in_editions<T>(
    read: impl Fn(SqlEdition) -> Result<(SelectQuery, T), String>,
) -> Result<(SelectQuery, T), String> {
    read(SqlEdition::Second).or_else(|fault| read(SqlEdition::First).map_err(|_| fault))
}

/// `fields` are those of the request. An error is a sentence that begins with the place in the text.
pub(crate) fn parse(
    text: &str,
    views: &[Arc<ViewTables>],
    fields: &[RowColumn],
    edition: SqlEdition,
) -> Result<ParsedQuery, String> {
    // The parser's library recurses once for each operator of a chain.
    let thread = std::thread::Builder::new().stack_size(QUERY_PARSER_STACK_BYTES);
    std::thread::scope(|threads| {
        let read = || {
            let tokens = tokens::tokens_of(text)?;
            let mut scope = QueryScope::new(views, fields, edition);
            scope.uses.doubts = doubts::of_tokens(&tokens);
            read(*tokens::syntax_of(tokens)?, scope)
        };
        let thread = thread.spawn_scoped(threads, read).map_err(|error| error.to_string())?;
        thread.join().unwrap_or_else(|_| Err("the query cannot be read".into()))
    })
}

fn read(mut query: ast::Query, mut scope: QueryScope) -> Result<ParsedQuery, String> {
    let (order_by, limit) = (query.order_by.take(), query.limit_clause.take());
    let SetExpr::Select(select) = &mut *query.body else {
        return Err("a query is one SELECT, without UNION or parentheses around it".into());
    };
    let (projection, from) = (take(&mut select.projection), take(&mut select.from));
    let (filter, having) = (select.selection.take(), select.having.take());
    let group_by = replace(&mut select.group_by, GroupByExpr::Expressions(vec![], vec![]));
    let is_distinct = select.distinct.take_if(|it| *it == Distinct::Distinct).is_some();
    let left = query.to_string().replacen("SELECT", "", 1);
    if !left.trim().is_empty() {
        return Err(format!("queries of views have no {}", tokens::excerpt(left.trim())));
    }
    add_sources(&mut scope, &from)?;
    let filter = filter.map(|it| scope.row_condition(&it, "WHERE")).transpose()?;
    let mut selected = Vec::new();
    for item in &projection {
        selected.extend(select_item(&mut scope, item)?);
    }
    if selected.len() > VIEW_COLUMNS_MAX {
        return Err(format!("a query selects at most {VIEW_COLUMNS_MAX} columns"));
    }
    let group = group_of(&mut scope, &group_by, &selected)?;
    scope.aliases =
        selected.iter().filter(|it| it.total().is_none()).filter_map(Selected::named).collect();
    let having = having.map(|it| scope.condition_without_search(&it)).transpose()?;
    let order = order_by.map(|it| order_of(&mut scope, it, &selected)).transpose()?;
    let [limit, offset] =
        limit.map(|it| limit_and_offset(&mut scope, &it)).transpose()?.unwrap_or_default();
    let mut query = SelectQuery {
        sources: take(&mut scope.sources),
        subqueries: take(&mut scope.subqueries),
        filter,
        group,
        having,
        order: order.unwrap_or_default(),
        limit,
        offset,
        has_total: selected.iter().any(|it| it.total().is_some()),
        edition: scope.edition,
        ..SelectQuery::default()
    };
    check_groups(&mut query, &selected, is_distinct, &scope)?;
    query.complete_order();
    Ok(ParsedQuery { query, selected, uses: scope.uses })
}

impl QueryScope<'_> {
    fn exists(&mut self, query: &ast::Query) -> Result<QueryCondition, String> {
        self.second_edition()?;
        let fault = |fault: &str| fault_at(query.span(), fault);
        let unfit = || {
            fault("EXISTS takes SELECT 1 FROM .. WHERE .., without aggregates or further clauses")
        };
        let SetExpr::Select(select) = &*query.body else { return Err(unfit()) };
        let items: Vec<String> = select.projection.iter().map(ToString::to_string).collect();
        let from = select.from.first().ok_or_else(unfit)?;
        let filter = select.selection.as_ref().map_or(String::new(), |it| format!(" WHERE {it}"));
        let plain = format!("SELECT {} FROM {from}{filter}", items.join(", "));
        if !matches!(query.to_string().strip_prefix(&plain), Some("" | " LIMIT 1")) {
            return Err(unfit());
        }
        let (number, first, mentioned) =
            (self.subqueries.len(), self.sources.len(), self.mentions.len());
        if number == QUERY_SUBQUERIES_MAX {
            return Err(fault(&format!("a query has at most {QUERY_SUBQUERIES_MAX} subqueries")));
        }
        self.subqueries.push(None);
        self.open.push(number);
        let aliases = take(&mut self.aliases);
        add_sources(self, &select.from)?;
        for item in &select.projection {
            if select_item(self, item)?
                .iter()
                .filter_map(Selected::named)
                .any(|it| it.1.has_aggregate())
            {
                return Err(unfit());
            }
        }
        self.subqueries[number] =
            select.selection.as_ref().map(|it| self.row_condition(it, "WHERE")).transpose()?;
        self.aliases = aliases;
        self.open.pop();
        let named = self.mentions[mentioned..].iter().map(|(term, ..)| term);
        let outer = named.filter(|term| term.as_column().is_some_and(|it| it.source < first));
        Ok(QueryCondition::Exists(number, outer.cloned().collect()))
    }
}

impl Selected {
    /// The name of `count(*) OVER ()`.
    pub fn total(&self) -> Option<&str> {
        match self {
            Self::Named(name, Term { form: TermForm::Total, .. }) => Some(name),
            _ => None,
        }
    }

    fn named(&self) -> Option<(String, Term)> {
        if let Self::Named(name, term) = self { Some((name.clone(), term.clone())) } else { None }
    }
}

fn select_item(scope: &mut QueryScope, item: &SelectItem) -> Result<Vec<Selected>, String> {
    let (expr, alias) = match item {
        SelectItem::UnnamedExpr(expr) => (expr, None),
        SelectItem::ExprWithAlias { expr, alias } => {
            scope.check_alias(alias);
            (expr, Some(heading_of(alias)))
        }
        SelectItem::Wildcard(_) if item.to_string() == "*" => {
            return Ok(scope.own_sources().into_iter().map(Selected::All).collect());
        }
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _)
            if item.to_string() == format!("{name}.*") =>
        {
            let alias = name.0.iter().filter_map(|it| it.as_ident()).map(name_of);
            let source = scope.source(&alias.collect::<Vec<_>>().join("."));
            return Ok(vec![Selected::All(source.map_err(|it| fault_at(item.span(), &it))?)]);
        }
        _ => return Err(fault_at(item.span(), "SELECT takes expressions, `*` and `table.*`")),
    };
    let path = match expr {
        Expr::Identifier(name) => std::slice::from_ref(name),
        Expr::CompoundIdentifier(path) => path,
        _ => &[],
    };
    let named = |name: &str| alias.clone().unwrap_or_else(|| name.to_owned());
    if path.is_empty() {
        let name = match expr {
            Expr::Function(call) => call.name.to_string().to_ascii_lowercase(),
            other => other.to_string(),
        };
        let term = if expr.to_string().eq_ignore_ascii_case("count(*) OVER ()") {
            scope.second_edition()?;
            Term::new(TermForm::Total, SqlType::Int, false)
        } else {
            scope.term(expr)?
        };
        return Ok(vec![Selected::Named(named(&name), term)]);
    }
    let (name, columns) = scope.columns(path)?;
    let selected = |(end, term): (String, Term)| Selected::Named(named(&name) + &end, term);
    Ok(columns.into_iter().map(selected).collect())
}

/// The selected expression that a name or a number stands for.
fn selected_by(
    scope: &mut QueryScope,
    expr: &Expr,
    selected: &[Selected],
) -> Result<Option<Term>, String> {
    let is_second = scope.edition == SqlEdition::Second;
    match expr {
        Expr::Nested(inner) if is_second => selected_by(scope, inner, selected),
        Expr::Identifier(name) => {
            let named = || selected.iter().filter_map(Selected::named);
            let mut found = named().find(|(found, _)| is_second && *found == heading_of(name));
            // A column goes before a name that has another case.
            if found.is_none() && !(is_second && scope.term(expr).is_ok()) {
                found = named().find(|(found, _)| found.eq_ignore_ascii_case(&name.value));
            }
            if let Some((heading, term)) = &found
                && named().any(|other| other.0 == *heading && other.1 != *term)
            {
                let doubt = format!("two selected columns are named {heading}; rename one with AS");
                scope.doubt(name.span, &doubt);
            }
            Ok(found.map(|(_, term)| term))
        }
        Expr::Value(ast::ValueWithSpan { value: ast::Value::Number(number, _), span }) => {
            let named: Vec<_> = selected.iter().map_while(Selected::named).collect();
            let found = number.parse::<usize>().ok().and_then(|it| named.get(it.checked_sub(1)?));
            let unknown =
                || fault_at(*span, "no selected expression has this number; use its name");
            found.map(|(_, term)| Some(term.clone())).ok_or_else(unknown)
        }
        _ => Ok(None),
    }
}

/// An expression by which rows are grouped or ordered.
fn key_of(term: Term, expr: &Expr) -> Result<Term, String> {
    if !term.has_column() && !term.has_aggregate() {
        return Err(fault_at(expr.span(), "this is the same for all rows; name a column"));
    }
    scope::comparable(term, expr)
}

fn group_of(
    scope: &mut QueryScope,
    group_by: &GroupByExpr,
    selected: &[Selected],
) -> Result<Option<Vec<Term>>, String> {
    let all = match group_by {
        GroupByExpr::Expressions(all, modifiers) if modifiers.is_empty() => all,
        _ => return Err("GROUP BY takes a list of expressions".into()),
    };
    let mut group = Vec::new();
    for expr in all {
        // As in PostgreSQL, a column goes before a selected name.
        let term = match scope.term(expr) {
            Ok(term) if term.has_column() => term,
            other => match selected_by(scope, expr, selected)? {
                Some(term) => term,
                None => other?,
            },
        };
        if term.has_aggregate() {
            return Err(fault_at(expr.span(), "GROUP BY cannot have an aggregate"));
        }
        group.push(key_of(term, expr)?);
    }
    Ok(Some(group).filter(|it| !it.is_empty()))
}

fn order_of(
    scope: &mut QueryScope,
    order_by: ast::OrderBy,
    selected: &[Selected],
) -> Result<Vec<OrderKey>, String> {
    let (OrderByKind::Expressions(all), None) = (order_by.kind, order_by.interpolate) else {
        return Err("ORDER BY takes a list of expressions".into());
    };
    let mut order = Vec::new();
    for ast::OrderByExpr { expr, options, with_fill } in all {
        let is_descending = match (options.sort, with_fill) {
            (None | Some(OrderBySort::Asc), None) => false,
            (Some(OrderBySort::Desc), None) => true,
            _ => return Err(fault_at(expr.span(), "an order is ASC or DESC")),
        };
        let is_null_greatest = options.nulls_first == Some(is_descending);
        if is_null_greatest {
            scope.second_edition()?;
        }
        let term = match selected_by(scope, &expr, selected)? {
            Some(term) => term,
            None => scope.term(&expr)?,
        };
        order.push(OrderKey { term: key_of(term, &expr)?, is_descending, is_null_greatest });
    }
    Ok(order)
}

fn limit_and_offset(
    scope: &mut QueryScope,
    clause: &LimitClause,
) -> Result<[Option<Constant>; 2], String> {
    let (limit, offset) = match clause {
        LimitClause::LimitOffset { limit, offset, limit_by } if limit_by.is_empty() => {
            (limit, offset)
        }
        _ => return Err("write LIMIT n OFFSET m".into()),
    };
    if offset.is_some() {
        scope.second_edition()?;
    }
    let mut count = |expr: Option<&Expr>, range: std::ops::RangeInclusive<i128>, rule: &str| {
        let Some(expr) = expr else { return Ok(None) };
        let term = scope.term(expr)?;
        match term.as_constant() {
            Some(count @ Constant::Literal(SqlValue::Int(it))) if range.contains(it) => {
                Ok(Some(count.clone()))
            }
            Some(count @ Constant::Field(_)) if term.kind.is_integer() => Ok(Some(count.clone())),
            _ => Err(fault_at(expr.span(), &format!("{rule}, or an integer of the request"))),
        }
    };
    let rule = format!("OFFSET takes a number from 0 to {QUERY_OFFSET_ROWS_MAX}");
    Ok([
        count(limit.as_ref(), 1..=i128::MAX, "LIMIT takes a number above 0")?,
        count(offset.as_ref().map(|it| &it.value), 0..=QUERY_OFFSET_ROWS_MAX as i128, &rule)?,
    ])
}

/// Decides whether the query has groups, and refuses a column that has no single value in a group.
fn check_groups(
    query: &mut SelectQuery,
    selected: &[Selected],
    is_distinct: bool,
    scope: &QueryScope,
) -> Result<(), String> {
    let named: Vec<Term> = selected.iter().filter_map(Selected::named).map(|it| it.1).collect();
    let ordered = query.order.iter().map(|key| &key.term);
    let tested = query.having.iter().flat_map(QueryCondition::terms);
    let terms: Vec<&Term> = named.iter().chain(ordered).chain(tested).collect();
    let has_totals = query.having.is_some() || terms.iter().any(|term| term.has_aggregate());
    if is_distinct && (has_totals || query.group.is_some()) {
        return Err("DISTINCT does not go with GROUP BY or aggregates".into());
    }
    if is_distinct && query.has_total {
        return Err(
            "count(*) OVER () would count the rows before DISTINCT; use GROUP BY instead".into()
        );
    }
    let sources = &query.sources;
    let key = |at: usize| sources[at].key().iter().map(move |name| sources[at].own(at, name));
    let starred =
        selected.iter().filter_map(|it| if let Selected::All(at) = it { Some(*at) } else { None });
    if is_distinct {
        let varying = named.iter().filter(|term| term.has_column()).cloned();
        query.group = Some(starred.clone().flat_map(key).chain(varying).collect());
    } else if has_totals {
        query.group.get_or_insert_default();
    }
    let Some(group) = &query.group else { return check_order_count(query) };
    // Both databases know that a table's key determines its other columns.
    let has_key =
        |at: usize| scope.edition == SqlEdition::Second && key(at).all(|it| group.contains(&it));
    if let Some(source) = starred.clone().find(|at| !has_key(*at)).map(|at| &sources[at]) {
        let alias = &source.alias;
        let names =
            source.key().iter().map(|it| format!("{alias}.{}", source.schema().own_name(it)));
        let names = names.collect::<Vec<_>>().join(", ");
        return Err(format!(
            "{alias}.* differs within a group; add {names} to GROUP BY, or name the columns"
        ));
    }
    if group.is_empty() && !terms.iter().any(|term| term.has_aggregate()) {
        return Err("HAVING and DISTINCT need a column to group by, or an aggregate".into());
    }
    let mut open = terms;
    while let Some(term) = open.pop() {
        if group.contains(term) || matches!(term.form, TermForm::Aggregate(_)) {
            continue;
        }
        if term.as_column().is_some_and(|column| !has_key(column.source)) {
            let (at, name) = scope.mention_of(term);
            let fault = format!(
                "{name} differs within a group; add it to GROUP BY (with DISTINCT, select it), or take its min or max"
            );
            return Err(fault_at(at, &fault));
        }
        open.extend(term.parts());
    }
    check_order_count(query)
}

fn check_order_count(query: &SelectQuery) -> Result<(), String> {
    match query.order.len().max(query.group.as_ref().map_or(0, Vec::len)) > QUERY_ORDER_TERMS_MAX {
        true => Err(format!(
            "rows are grouped and ordered by at most {QUERY_ORDER_TERMS_MAX} expressions"
        )),
        false => Ok(()),
    }
}

impl SelectQuery {
    /// Orders by the heads of long columns, and then by whatever tells the rows apart.
    pub(crate) fn complete_order(&mut self) {
        let is_descending = self.order.first().is_some_and(|key| key.is_descending);
        let mut last = Vec::new();
        for term in self.group.iter().flatten() {
            last.extend(term.halves().map_or_else(|| vec![term.clone()], Vec::from));
        }
        for (at, source) in self.sources_of(None).filter(|_| self.group.is_none()) {
            let conjuncts = source.on.iter().flat_map(QueryCondition::conjuncts);
            let joined = conjuncts.filter_map(QueryCondition::equated);
            let joined = joined.filter(|[one, other]| one.source != other.source).flatten();
            let joined: Vec<_> = joined.filter(|it| it.source == at).map(|it| &*it.name).collect();
            let open = source.key().iter().filter(|name| !joined.contains(name));
            last.extend(open.map(|name| source.own(at, name)));
        }
        let given =
            take(&mut self.order).into_iter().map(|key| OrderKey { term: key.term.head(), ..key });
        for key in given.chain(last.into_iter().map(|term| OrderKey::new(term, is_descending))) {
            if !self.order.iter().any(|known| known.term == key.term) {
                self.order.push(key);
            }
        }
    }
}
