//! Finds the values that a row must have to matter for a query, so that a live query can sleep through other changes.
//!
//! A row matters only as part of a joined row that fulfils the conditions, before or after its change. So the equalities
//! among those conditions hold for it. All other conditions are ignored, which can only wake a query in vain.

use std::collections::BTreeSet;

use xxhash_rust::xxh3::xxh3_64;

use crate::dialect::SqlDialect;
use crate::input::QueryInput;
use crate::layout::{ENTITY_ID, RowCells, TableLayout, ViewLayout};
use crate::limits::{LIVE_KEYS_MAX, VIEW_VALUE_BYTES_MAX};
use crate::options::ChildMode;
use crate::sql::SqlWriter;
use crate::tree::{Comparator, Constant, ListItem, QueryCondition, SelectQuery, Term};
use crate::value::{SqlType, SqlValue};

/// Stands for the rows of a table that have certain values.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LiveKey {
    /// The number of a child table's field, or 0.
    pub table: u32,
    /// Places among [`TableLayout::hashes`], with the hash in each. Without any, every change of the view matters.
    pub cells: Vec<(usize, u32)>,
}

/// A source, and the name of one of its columns in the database.
type SourceColumn<'q> = (usize, &'q str);

/// One way in which the conditions can hold. Each branch of an OR and each value of an IN makes another.
#[derive(Clone, Default)]
struct Equalities<'q> {
    pairs: Vec<[SourceColumn<'q>; 2]>,
    values: Vec<DemandedValue<'q>>,
    /// The conditions that are not taken in yet. Those that branch wait for the others.
    plain: Vec<&'q QueryCondition>,
    branching: Vec<&'q QueryCondition>,
    /// The sources that have a row, and the subqueries whose conditions hold.
    sources: BTreeSet<usize>,
    scopes: BTreeSet<Option<usize>>,
}

#[derive(Clone, Copy)]
struct DemandedValue<'q> {
    column: SourceColumn<'q>,
    hash: u32,
    origin: ValueOrigin,
}

/// The later ones tell callers apart better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ValueOrigin {
    Literal,
    Request,
    Claim,
}

struct KeySearch<'q> {
    query: &'q SelectQuery,
    /// None before any call. Then each list has one value, and no condition is decided.
    input: Option<&'q QueryInput>,
}

impl TableLayout {
    /// A hash of the entity's id, and then one for each column.
    pub fn hashes(&self, entity_id: &str, row: Option<&RowCells>) -> Vec<u32> {
        let mut hashes = vec![hash(&SqlValue::text(entity_id))];
        let mut values = row.into_iter().flat_map(|row| &row.values);
        for column in &self.columns {
            hashes.extend(values.next().map(hash));
            if column.kind().is_long() {
                values.next();
            }
        }
        hashes
    }

    fn place_of(&self, name: &str) -> Option<usize> {
        if name == ENTITY_ID {
            return Some(0);
        }
        Some(1 + self.columns.iter().position(|column| column.name() == name)?)
    }
}

impl LiveKey {
    pub fn of_entity(id: &str) -> Self {
        Self { table: 0, cells: vec![(0, hash(&SqlValue::text(id)))] }
    }
}

impl SelectQuery {
    /// The tables of which a live query may have to follow the rows of all callers.
    pub fn unkeyed_tables(&self) -> BTreeSet<&str> {
        let search = KeySearch { query: self, input: None };
        let mut tables = BTreeSet::new();
        for (number, source) in self.sources.iter().enumerate() {
            for equalities in search.alternatives(number) {
                let values = equalities.best_values(self, number);
                if values.iter().all(|value| value.origin == ValueOrigin::Literal) {
                    tables.insert(&*source.schema().name);
                }
            }
        }
        tables
    }

    /// A change of the source's view matters only if the entity has a row with one of these keys, before or after it.
    pub(crate) fn live_keys(
        &self,
        input: &QueryInput,
        source: usize,
        layout: &ViewLayout,
    ) -> BTreeSet<LiveKey> {
        let mut keys = BTreeSet::new();
        for equalities in (KeySearch { query: self, input: Some(input) }).alternatives(source) {
            let mut key = LiveKey::default();
            for value in equalities.best_values(self, source) {
                let (keyed, name) = value.column;
                let field = self.sources[keyed].schema().field();
                if let Some(place) = layout.table(field).and_then(|table| table.place_of(name)) {
                    key.table = field;
                    key.cells.push((place, value.hash));
                }
            }
            key.cells.sort_unstable();
            key.cells.dedup();
            keys.insert(key);
        }
        keys
    }
}

impl<'q> KeySearch<'q> {
    /// One of them holds for each row of the source that matters.
    fn alternatives(&self, source: usize) -> Vec<Equalities<'q>> {
        let mut first = Equalities::default();
        first.add_source(self.query, source);
        let mut open = vec![first];
        let mut complete = Vec::new();
        while let Some(mut equalities) = open.pop() {
            while let Some(condition) = equalities.plain.pop() {
                self.take_in(&mut equalities, condition);
            }
            let Some(condition) = equalities.branching.pop() else {
                complete.push(equalities);
                continue;
            };
            let room = LIVE_KEYS_MAX - open.len() - complete.len();
            match self.branches(&equalities, condition, room) {
                Some(branches) => open.extend(branches),
                None => open.push(equalities),
            }
        }
        complete
    }

    fn take_in(&self, equalities: &mut Equalities<'q>, condition: &'q QueryCondition) {
        match condition {
            QueryCondition::And(all) => equalities.plain.extend(all),
            QueryCondition::Or(_) | QueryCondition::In(..) => equalities.branching.push(condition),
            QueryCondition::Exists(subquery, _) => {
                equalities.add_scope(self.query, Some(*subquery))
            }
            QueryCondition::Compare(Comparator::Equal, both) => {
                let Some(column) = keyed_column(&both[0]) else { return };
                if let Some(other) = keyed_column(&both[1]) {
                    equalities.pairs.push([column, other]);
                    equalities.add_source(self.query, column.0);
                    equalities.add_source(self.query, other.0);
                } else if let Some(constant) = both[1].as_constant()
                    && let Some(values) =
                        self.values(column, &ListItem::One(constant.clone()), both[1].kind)
                {
                    equalities.values.extend(values);
                    equalities.add_source(self.query, column.0);
                }
            }
            QueryCondition::Compare(..)
            | QueryCondition::Not(_)
            | QueryCondition::IsNull(_)
            | QueryCondition::StartsWith(..)
            | QueryCondition::Matches(..) => {}
        }
    }

    /// None if the condition gives no keys, or more than `room`.
    fn branches(
        &self,
        equalities: &Equalities<'q>,
        condition: &'q QueryCondition,
        room: usize,
    ) -> Option<Vec<Equalities<'q>>> {
        let mut branches = Vec::new();
        if let QueryCondition::Or(all) = condition {
            if self.decided(condition) == Some(true) {
                return None;
            }
            for part in all.iter().filter(|part| self.decided(part) != Some(false)).take(room + 1) {
                let mut branch = equalities.clone();
                branch.plain.push(part);
                branches.push(branch);
            }
        } else if let QueryCondition::In(term, items) = condition {
            let column = keyed_column(term)?;
            let mut values = Vec::new();
            for item in items {
                values.extend(self.values(column, item, term.kind)?);
            }
            for value in values.into_iter().take(room + 1) {
                let mut branch = equalities.clone();
                branch.values.push(value);
                branch.add_source(self.query, column.0);
                branches.push(branch);
            }
        }
        (branches.len() <= room).then_some(branches)
    }

    /// Whether the condition holds, if the call decides that for all rows and all times.
    fn decided(&self, condition: &QueryCondition) -> Option<bool> {
        let mut writer = SqlWriter::new(self.query, SqlDialect::Sqlite, &[], self.input?);
        let decided = writer.decided(condition).ok()?;
        if writer.has_read_clock { None } else { decided }
    }

    fn values(
        &self,
        column: SourceColumn<'q>,
        item: &ListItem,
        kind: SqlType,
    ) -> Option<Vec<DemandedValue<'q>>> {
        let origin = match item {
            ListItem::One(constant) => origin(constant)?,
            ListItem::Field(_) => ValueOrigin::Request,
            ListItem::Claims(_) => ValueOrigin::Claim,
        };
        let values = match self.input {
            Some(input) => input.list(std::slice::from_ref(item), kind).ok()?,
            None => vec![SqlValue::Null],
        };
        if values.iter().any(|value| matches!(value, SqlValue::Float(_) | SqlValue::Decimal(_))) {
            return None;
        }
        Some(
            values
                .iter()
                .map(|value| DemandedValue { column, hash: hash(value), origin })
                .collect(),
        )
    }
}

impl<'q> Equalities<'q> {
    /// No equality holds for null. So a source that one names has a row, and its ON holds, also in a left join.
    fn add_source(&mut self, query: &'q SelectQuery, number: usize) {
        if self.sources.insert(number) {
            let source = &query.sources[number];
            self.plain.extend(&source.on);
            self.add_scope(query, source.subquery);
        }
    }

    fn add_scope(&mut self, query: &'q SelectQuery, subquery: Option<usize>) {
        if !self.scopes.insert(subquery) {
            return;
        }
        self.plain.extend(subquery.map_or(&query.filter, |number| &query.subqueries[number]));
        for (number, source) in query.sources_of(subquery) {
            if !source.is_left_joined {
                self.add_source(query, number);
            }
        }
    }

    /// The column itself, and all that are equal to it.
    fn equal_to(&self, column: SourceColumn<'q>) -> BTreeSet<SourceColumn<'q>> {
        let mut equal = BTreeSet::new();
        let mut open = vec![column];
        while let Some(next) = open.pop() {
            if equal.insert(next) {
                open.extend(self.pairs.iter().filter(|pair| pair.contains(&next)).flatten());
            }
        }
        equal
    }

    fn values_of(&self, source: usize) -> Vec<DemandedValue<'q>> {
        let mut values = Vec::new();
        for value in &self.values {
            let own = self.equal_to(value.column).into_iter().filter(|column| column.0 == source);
            values.extend(own.map(|column| DemandedValue { column, ..*value }));
        }
        values
    }

    /// Those of the source, or of another row of the same entity. A change announces all of these but the appended ones.
    fn best_values(&self, query: &SelectQuery, source: usize) -> Vec<DemandedValue<'q>> {
        let mut candidates = vec![source];
        for (number, name) in self.equal_to((source, ENTITY_ID)) {
            let other = &query.sources[number];
            let is_appended = matches!(other.schema().child, Some((_, ChildMode::Append)));
            if name == ENTITY_ID
                && other.view.service == query.sources[source].view.service
                && !is_appended
            {
                candidates.push(number);
            }
        }
        let precision = |(number, values): &(usize, Vec<DemandedValue>)| {
            let origin = values.iter().map(|value| value.origin).max();
            (origin, query.sources[*number].table == 0, values.len())
        };
        let all = candidates.into_iter().map(|number| (number, self.values_of(number)));
        all.max_by_key(precision).map(|(_, values)| values).unwrap_or_default()
    }
}

/// A double can equal a number of another type, whose hash differs.
fn keyed_column(term: &Term) -> Option<SourceColumn<'_>> {
    let column = term.as_column()?;
    let is_exact = !matches!(term.kind, SqlType::Float | SqlType::Decimal | SqlType::Json);
    is_exact.then_some((column.source, &column.name))
}

/// None if the value changes with time.
fn origin(constant: &Constant) -> Option<ValueOrigin> {
    match constant {
        Constant::Literal(_) => Some(ValueOrigin::Literal),
        Constant::Field(_) => Some(ValueOrigin::Request),
        Constant::Claim(_) | Constant::OptionalClaim(_) => Some(ValueOrigin::Claim),
        Constant::Shifted(inner, _) | Constant::Cased(_, inner) => origin(inner),
        Constant::Now => None,
    }
}

/// Nodes send these to each other. Null has the hash of every type's zero, which a list takes it for. A long value has
/// that of its head.
fn hash(value: &SqlValue) -> u32 {
    let of_bytes = |bytes: &[u8]| {
        if bytes.is_empty() {
            0
        } else {
            xxh3_64(&bytes[..bytes.len().min(VIEW_VALUE_BYTES_MAX)]) as u32
        }
    };
    let of_number = |number: i128| if number == 0 { 0 } else { of_bytes(&number.to_le_bytes()) };
    match value {
        SqlValue::Null | SqlValue::Float(_) | SqlValue::Decimal(_) => 0,
        SqlValue::Bool(value) => u32::from(*value),
        SqlValue::Int(number) => of_number(*number),
        SqlValue::Time(micros) => of_number((*micros).into()),
        SqlValue::Text(text) => of_bytes(text.as_bytes()),
        SqlValue::Bytes(bytes) => of_bytes(bytes),
    }
}
