//! The indexes that a query needs, and whether it reads a whole table even so.

use crate::dialect::SqlDialect;
use crate::layout::{ENTITY_ID, POSITION, TableLayout};
use crate::limits::{VIEW_INDEX_COLUMNS_MAX, VIEW_INDEX_LONG_COLUMNS_MAX};
use crate::tree::{Comparator, QueryCondition, SelectQuery, Term};
use crate::value::SqlType;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TableIndex {
    /// The number of a child table's field, or 0.
    pub field: u32,
    pub parts: Vec<IndexPart>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IndexPart {
    column: String,
    kind: SqlType,
    is_nullable: bool,
    is_defaulted: bool,
    is_descending: bool,
}

/// What conditions say about the columns of one table.
#[derive(Clone, Default)]
struct ColumnBounds {
    equal: Vec<IndexPart>,
    /// By a list, a range or a prefix.
    ranged: Vec<IndexPart>,
    is_searched: bool,
}

impl TableIndex {
    /// What `CREATE INDEX` has in parentheses.
    pub fn columns(&self, dialect: SqlDialect) -> String {
        let part = |part: &IndexPart| {
            let direction = dialect.direction(part.is_descending, part.is_nullable);
            match part.is_defaulted {
                true => format!("({}){direction}", dialect.defaulted(&part.column, part.kind)),
                false => format!("{}{direction}", part.column),
            }
        };
        self.parts.iter().map(part).collect::<Vec<_>>().join(", ")
    }

    pub fn fits(&self, table: &TableLayout) -> bool {
        table.field == self.field && self.parts.iter().all(|part| table.has(&part.column))
    }

    /// Whether it finds all that the other does.
    pub fn covers(&self, other: &Self) -> bool {
        self.field == other.field && self.parts.starts_with(&other.parts)
    }

    /// Without those that another one covers.
    pub fn distinct(mut all: Vec<Self>) -> Vec<Self> {
        all.sort_by_key(|index| std::cmp::Reverse(index.parts.len()));
        let mut kept: Vec<Self> = Vec::new();
        for index in all {
            if !kept.iter().any(|longer| longer.covers(&index)) {
                kept.push(index);
            }
        }
        kept
    }

    /// None if the table's key does as well. An entry of PostgreSQL's has room for only a few long values.
    fn new(field: u32, equal: &[IndexPart], then: &[IndexPart]) -> Option<Self> {
        let is_key = |part: &IndexPart| part.column == ENTITY_ID;
        let mut equal = equal.to_vec();
        equal.sort_by_key(|part| (!is_key(part), part.column.clone()));
        equal.dedup();
        let mut then = then.to_vec();
        then.retain(|part| !equal.iter().any(|it| it.column == part.column));
        // An index is read in both directions.
        let is_mirrored = then.first().is_some_and(|part| part.is_descending);
        then.iter_mut().for_each(|part| part.is_descending ^= is_mirrored);
        let mut room = VIEW_INDEX_LONG_COLUMNS_MAX;
        let kept =
            usize::from(then.first().is_some_and(|part| part.kind.is_long() && !is_key(part)));
        let mut fits = |part: &IndexPart, kept: usize| {
            let fits = !part.kind.is_long() || room > kept;
            room -= usize::from(fits && part.kind.is_long());
            fits
        };
        equal.retain(|part| fits(part, kept));
        equal.extend(then.into_iter().take_while(|part| fits(part, 0)));
        equal.truncate(VIEW_INDEX_COLUMNS_MAX);
        let is_by_key = is_key(equal.first()?)
            && (field == 0 || equal.get(1).is_none_or(|it| it.column == POSITION));
        (!is_by_key).then_some(Self { field, parts: equal })
    }
}

impl IndexPart {
    /// None unless the expression is a column of this source.
    fn of(term: &Term, source: usize) -> Option<Self> {
        let column = term.as_column().filter(|column| column.source == source)?;
        Some(Self {
            column: column.name.clone(),
            kind: term.kind,
            is_nullable: column.name.ends_with("_null") && !column.is_defaulted,
            is_defaulted: column.is_defaulted,
            is_descending: false,
        })
    }
}

impl ColumnBounds {
    fn is_selective(&self) -> bool {
        self.is_searched || !self.equal.is_empty() || !self.ranged.is_empty()
    }

    fn with(&self, condition: &QueryCondition, source: usize) -> Self {
        let mut bounds = self.clone();
        for condition in condition.conjuncts() {
            let (term, is_equal) = match condition {
                QueryCondition::Compare(Comparator::NotEqual, _) => continue,
                QueryCondition::Compare(comparator, both) if !both[1].has_column() => {
                    (&both[0], *comparator == Comparator::Equal)
                }
                QueryCondition::IsNull(term) => (term, true),
                QueryCondition::In(term, _) | QueryCondition::StartsWith(term, _) => (term, false),
                QueryCondition::Matches(searched, ..) => {
                    bounds.is_searched |= *searched == source;
                    continue;
                }
                _ => continue,
            };
            let list = if is_equal { &mut bounds.equal } else { &mut bounds.ranged };
            list.extend(IndexPart::of(term, source));
        }
        bounds
    }
}

impl SelectQuery {
    /// Those of one view's tables.
    pub fn indexes(&self, service: &str) -> Vec<TableIndex> {
        let mut indexes = Vec::new();
        for (at, source) in
            self.sources.iter().enumerate().filter(|(_, it)| *it.view.service == *service)
        {
            if source.subquery.is_some() {
                indexes.extend(self.subquery_indexes(at));
                continue;
            }
            let (field, order) = (source.schema().field(), self.order_in(at));
            for bounds in self.cases(at).into_iter().filter(|_| self.may_lead(at)) {
                // The rows that a search finds are sorted.
                let is_ordered =
                    !bounds.is_searched && (bounds.ranged.is_empty() || self.has_own_order());
                indexes
                    .extend(TableIndex::new(field, &bounds.equal, &order).filter(|_| is_ordered));
                let leads_order = |part: &IndexPart| {
                    is_ordered && order.first().is_some_and(|it| it.column == part.column)
                };
                if let Some(ranged) =
                    bounds.ranged.first().filter(|_| !bounds.ranged.iter().any(leads_order))
                {
                    indexes.extend(TableIndex::new(
                        field,
                        &bounds.equal,
                        std::slice::from_ref(ranged),
                    ));
                }
            }
            indexes
                .extend(self.joined_by(at).filter_map(|part| TableIndex::new(field, &[part], &[])));
        }
        indexes
    }

    /// Why its time grows with the size of a table, if it does.
    pub fn scan(&self) -> Option<String> {
        let first = &self.sources.first()?.schema().name;
        for subquery in 0..self.subqueries.len() {
            let (at, source) = self.sources_of(Some(subquery)).next()?;
            let is_found = |(own, _): (usize, _)| {
                let (bounds, linked) = self.subquery_bounds(own, at);
                bounds.is_selective() || !linked.is_empty()
            };
            if !self.sources_of(Some(subquery)).any(is_found) {
                let table = &source.schema().name;
                return Some(format!(
                    "it reads all rows of {table}, because no index can serve its EXISTS"
                ));
            }
        }
        let leading =
            || self.sources_of(None).filter(|(_, it)| !it.is_left_joined).map(|(at, _)| at);
        if leading().any(|at| self.cases(at).iter().all(ColumnBounds::is_selective)) {
            return None;
        }
        // A filter that no index serves, also with the order of one, may have to look at every row.
        let is_served = |condition: &&QueryCondition| {
            let alternatives = match condition {
                QueryCondition::Or(all) => all.iter().collect(),
                other => vec![*other],
            };
            let is_bound = |it: &QueryCondition| {
                leading().any(|at| ColumnBounds::default().with(it, at).is_selective())
            };
            alternatives.into_iter().all(|it| !depends_on_rows(it) || is_bound(it))
        };
        let reason = if !self
            .filter
            .iter()
            .flat_map(QueryCondition::conjuncts)
            .all(|it| is_served(&it))
        {
            "no index can serve its WHERE; compare a column itself by =, <, >, IN, starts_with or matches"
        } else if self.group.is_some() || self.has_total {
            "it computes totals, and no condition limits the rows"
        } else if leading().all(|at| self.order_in(at).is_empty()) {
            "no index can serve its order; order by columns of one table"
        } else {
            return None;
        };
        Some(format!("it reads all rows of {first}, because {reason}"))
    }

    /// What a subquery says about one of its sources: the bounds, and the columns that equal those of sources below `before`.
    fn subquery_bounds(&self, source: usize, before: usize) -> (ColumnBounds, Vec<IndexPart>) {
        let subquery = self.sources[source].subquery;
        let filter = subquery.and_then(|it| self.subqueries[it].as_ref());
        let joins = self.sources_of(subquery).flat_map(|(_, it)| &it.on);
        let (mut bounds, mut linked) = (ColumnBounds::default(), Vec::new());
        for condition in joins.chain(filter).flat_map(QueryCondition::conjuncts) {
            bounds = bounds.with(condition, source);
            if condition
                .equated()
                .into_iter()
                .flatten()
                .any(|it| it.source != source && it.source < before)
            {
                linked.extend(
                    condition.terms().into_iter().filter_map(|it| IndexPart::of(it, source)),
                );
            }
        }
        (bounds, linked)
    }

    /// The given value comes first, so that one index finds both an article's tag and the articles with that tag.
    fn subquery_indexes(&self, source: usize) -> Vec<TableIndex> {
        let field = self.sources[source].schema().field();
        let (mut bounds, linked) = self.subquery_bounds(source, usize::MAX);
        if linked.is_empty() {
            bounds.ranged.truncate(1);
            return Vec::from_iter(TableIndex::new(field, &bounds.equal, &bounds.ranged));
        }
        bounds.equal.truncate(1);
        let index = |part| TableIndex::new(field, &bounds.equal, &[part]);
        linked.into_iter().filter_map(index).collect()
    }

    /// The bounds for each way in which the conditions can come out: with each filter that a request may leave out, and
    /// with each alternative.
    fn cases(&self, source: usize) -> Vec<ColumnBounds> {
        let inner =
            self.sources_of(None).filter(|(_, it)| !it.is_left_joined).flat_map(|(_, it)| &it.on);
        let conditions: Vec<_> =
            self.filter.iter().chain(inner).flat_map(QueryCondition::conjuncts).collect();
        let always =
            conditions.iter().fold(ColumnBounds::default(), |bounds, it| bounds.with(it, source));
        let (mut cases, mut is_plain_possible) = (Vec::new(), true);
        for condition in conditions {
            let QueryCondition::Or(alternatives) = condition else { continue };
            let is_bound =
                |it: &&QueryCondition| ColumnBounds::default().with(it, source).is_selective();
            if alternatives.iter().all(|it| is_bound(&it) || !depends_on_rows(it)) {
                cases
                    .extend(alternatives.iter().filter(is_bound).map(|it| always.with(it, source)));
                is_plain_possible &= !alternatives.iter().all(|it| is_bound(&it));
            }
        }
        cases.extend(is_plain_possible.then_some(always));
        cases
    }

    /// The columns of a source with which the order begins.
    fn order_in(&self, source: usize) -> Vec<IndexPart> {
        let order = self.order.iter().filter(|_| self.group.is_none());
        order
            .map_while(|key| {
                let part = IndexPart::of(&key.term, source)?;
                // PostgreSQL's plain index has null as the greatest value.
                let is_nullable = part.is_nullable && !key.is_null_greatest;
                Some(IndexPart { is_descending: key.is_descending, is_nullable, ..part })
            })
            .collect()
    }

    fn has_own_order(&self) -> bool {
        self.order
            .first()
            .is_some_and(|key| key.term.as_column().is_none_or(|it| it.name != ENTITY_ID))
    }

    /// Whether a database may begin with this table.
    fn may_lead(&self, source: usize) -> bool {
        !self.sources[source].is_left_joined
            && (!self.order_in(source).is_empty()
                || self.cases(source).iter().any(ColumnBounds::is_selective))
    }

    /// The columns by which rows of a source are found from those of another.
    fn joined_by(&self, source: usize) -> impl Iterator<Item = IndexPart> {
        self.sources_of(None).filter_map(move |(at, joined)| {
            let is_found =
                at == source || (at..self.sources.len()).any(|later| self.may_lead(later));
            let conjuncts =
                joined.on.iter().filter(|_| is_found).flat_map(QueryCondition::conjuncts);
            let equated =
                conjuncts.filter(|it| it.equated().is_some()).flat_map(QueryCondition::terms);
            equated
                .filter_map(|term| IndexPart::of(term, source))
                .min_by_key(|part| part.column != ENTITY_ID)
        })
    }
}

fn depends_on_rows(condition: &QueryCondition) -> bool {
    condition.has_search() || condition.terms().into_iter().any(Term::has_column)
}
