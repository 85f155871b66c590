//! A query whose names and types are checked.

use std::sync::Arc;

use prost_reflect::EnumDescriptor;

use crate::bucket::TimeUnit;
use crate::column::RowColumn;
use crate::interval::SqlInterval;
use crate::layout::{ENTITY_ID, POSITION, ROW, StoredColumn, ViewLayout, table_name, words_name};
use crate::letter_case::LetterCase;
use crate::schema::{TableSchema, ViewTables};
use crate::value::{SqlType, SqlValue};

#[derive(Clone, Debug, Default)]
pub struct SelectQuery {
    /// Also those of the subqueries.
    pub(crate) sources: Vec<QuerySource>,
    /// The WHERE of each subquery.
    pub(crate) subqueries: Vec<Option<QueryCondition>>,
    pub(crate) filter: Option<QueryCondition>,
    /// Empty for totals of all rows.
    pub(crate) group: Option<Vec<Term>>,
    pub(crate) having: Option<QueryCondition>,
    /// No two rows of the result agree in all of them.
    pub(crate) order: Vec<OrderKey>,
    pub(crate) limit: Option<Constant>,
    pub(crate) offset: Option<Constant>,
    /// Whether it selects `count(*) OVER ()`.
    pub(crate) has_total: bool,
    pub(crate) outputs: Vec<Term>,
    pub(crate) edition: SqlEdition,
}

/// The rules by which a text is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum SqlEdition {
    /// That of the release 69c1b509: a smaller subset, with doubles instead of decimals and other rules for names. It
    /// reads only the texts that the second refuses, so that the modules of that release keep working.
    First,
    #[default]
    Second,
}

#[derive(Clone, Debug)]
pub(crate) struct OrderKey {
    pub term: Term,
    pub is_descending: bool,
    /// Unless the query says so, null is the least value.
    pub is_null_greatest: bool,
}

/// A table after FROM or JOIN.
#[derive(Clone, Debug)]
pub(crate) struct QuerySource {
    pub view: Arc<ViewTables>,
    pub table: usize,
    pub alias: String,
    pub is_left_joined: bool,
    pub on: Option<QueryCondition>,
    /// The number of the subquery whose table it is.
    pub subquery: Option<usize>,
}

/// An expression with its type.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Term {
    pub form: TermForm,
    pub kind: SqlType,
    pub is_nullable: bool,
    pub enumeration: Option<EnumDescriptor>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TermForm {
    Column(ColumnRef),
    Constant(Constant),
    Aggregate(Box<AggregateCall>),
    Bucket(TimeUnit, Box<Term>, Constant),
    Arithmetic(Arithmetic, Box<[Term; 2]>),
    Coalesce(Vec<Term>),
    /// A number, to the type of this term.
    Converted(Box<Term>),
    /// To so many digits after the point.
    Round(Box<Term>, i16),
    Cased(LetterCase, Box<Term>),
    Shifted(Box<Term>, SqlInterval),
    /// A result for each condition, and then that of ELSE.
    Case(Vec<QueryCondition>, Vec<Term>),
    Condition(Box<QueryCondition>),
    /// `count(*) OVER ()`, which is never part of another term.
    Total,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ColumnRef {
    pub source: usize,
    /// In the database.
    pub name: String,
    /// Whether the value continues in a second column.
    pub has_rest: bool,
    /// Whether null counts as the type's zero.
    pub is_defaulted: bool,
}

/// A value that is known before the database is asked.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Constant {
    Literal(SqlValue),
    /// Of the request.
    Field(RowColumn),
    Claim(String),
    Now,
    /// Null for a call without a token.
    OptionalClaim(String),
    Shifted(Box<Constant>, SqlInterval),
    Cased(LetterCase, Box<Constant>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct AggregateCall {
    pub function: AggregateFunction,
    /// None for `count(*)`.
    pub of: Option<Term>,
    pub is_distinct: bool,
    pub filter: Option<QueryCondition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AggregateFunction {
    Count,
    Sum,
    Min,
    Max,
    Avg,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparator {
    Equal,
    NotEqual,
    Less,
    AtMost,
    Greater,
    AtLeast,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum QueryCondition {
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Box<Self>),
    /// If only one side is a column, it is the first.
    Compare(Comparator, Box<[Term; 2]>),
    IsNull(Term),
    In(Term, Vec<ListItem>),
    StartsWith(Term, Constant),
    /// A source, the names of its columns in the database, and the search.
    Matches(usize, Vec<String>, Constant),
    /// The number of a subquery, and the columns that it reads of the queries around it.
    Exists(usize, Vec<Term>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ListItem {
    One(Constant),
    /// A repeated field of the request.
    Field(RowColumn),
    /// All values of a claim.
    Claims(String),
}

impl SelectQuery {
    /// The service of each table that it reads.
    pub fn services(&self) -> impl Iterator<Item = &Arc<str>> {
        self.sources.iter().map(|source| &source.view.service)
    }

    /// Whether rows of a view that are stored like this have all that the query may read of them.
    pub fn can_read(&self, service: &str, layout: &ViewLayout) -> bool {
        self.missing_names(service, layout).is_empty()
    }

    /// The columns and tables that such rows lack, as a statement names them if each table's id is its source's number.
    pub(crate) fn missing_names(&self, service: &str, layout: &ViewLayout) -> Vec<String> {
        let mut missing = Vec::new();
        for (number, source) in self.sources.iter().enumerate() {
            if *source.view.service != *service {
                continue;
            }
            let field = source.schema().field();
            let Some(table) = layout.table(field) else {
                missing.push(table_name(number as u64, field));
                continue;
            };
            self.visit(&mut |term| {
                if let Some(ColumnRef { source, name, .. }) = term.as_column()
                    && *source == number
                    && name != ROW
                    && !table.has(name)
                {
                    missing.push(format!("t{number}.{name}"));
                }
            });
            let lacks_words = |(searched, column): (&QuerySource, &String)| {
                std::ptr::eq(searched, source) && !table.searched.contains(column)
            };
            if self.searched().any(lacks_words) {
                missing.push(words_name(number as u64, field));
            }
        }
        missing
    }

    /// The columns whose words it needs.
    pub(crate) fn searched(&self) -> impl Iterator<Item = (&QuerySource, &String)> {
        let mut found = Vec::new();
        let mut open: Vec<&QueryCondition> = self.conditions().collect();
        while let Some(condition) = open.pop() {
            match condition {
                QueryCondition::And(all) | QueryCondition::Or(all) => open.extend(all),
                QueryCondition::Not(inner) => open.push(inner),
                QueryCondition::Matches(source, columns, _) => {
                    found.extend(columns.iter().map(|column| (&self.sources[*source], column)));
                }
                _ => {}
            }
        }
        found.into_iter()
    }

    /// Those of each WHERE and of the joins.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = &QueryCondition> {
        let joins = self.sources.iter().flat_map(|source| &source.on);
        self.filter.iter().chain(joins).chain(self.subqueries.iter().flatten())
    }

    /// The sources of a subquery or of the query itself, with their numbers.
    pub(crate) fn sources_of(
        &self,
        subquery: Option<usize>,
    ) -> impl Iterator<Item = (usize, &QuerySource)> {
        self.sources.iter().enumerate().filter(move |(_, source)| source.subquery == subquery)
    }

    fn visit(&self, each: &mut dyn FnMut(&Term)) {
        let ordered = self.order.iter().map(|key| &key.term);
        for term in self.outputs.iter().chain(self.group.iter().flatten()).chain(ordered) {
            term.visit(each);
        }
        for condition in self.conditions().chain(&self.having) {
            condition.terms().into_iter().for_each(|term| term.visit(each));
        }
    }
}

impl OrderKey {
    pub fn new(term: Term, is_descending: bool) -> Self {
        Self { term, is_descending, is_null_greatest: false }
    }

    /// Whether nulls follow the values.
    pub fn ends_with_nulls(&self) -> bool {
        self.term.is_nullable && self.is_descending != self.is_null_greatest
    }
}

impl QuerySource {
    pub fn new(view: Arc<ViewTables>, table: usize, alias: String) -> Self {
        Self { view, table, alias, is_left_joined: false, on: None, subquery: None }
    }

    pub fn schema(&self) -> &TableSchema {
        &self.view.tables[self.table]
    }

    /// `at` is the number of this source.
    pub fn column(&self, at: usize, column: &RowColumn) -> Term {
        let name = StoredColumn::of(column).name();
        let has_rest = column.kind.is_long();
        Term {
            form: TermForm::Column(ColumnRef { source: at, name, has_rest, is_defaulted: false }),
            kind: column.kind,
            is_nullable: column.is_nullable || self.is_left_joined,
            enumeration: column.enumeration.clone(),
        }
    }

    /// One of the columns that the host adds.
    pub fn own(&self, at: usize, name: &str) -> Term {
        let kind = match name {
            ENTITY_ID => SqlType::Text,
            ROW => SqlType::Bytes,
            _ => SqlType::Int,
        };
        let column =
            ColumnRef { source: at, name: name.into(), has_rest: false, is_defaulted: false };
        Term::new(TermForm::Column(column), kind, self.is_left_joined)
    }

    /// The columns that tell its rows apart.
    pub fn key(&self) -> &'static [&'static str] {
        if self.table == 0 { &[ENTITY_ID] } else { &[ENTITY_ID, POSITION] }
    }
}

impl Term {
    pub fn new(form: TermForm, kind: SqlType, is_nullable: bool) -> Self {
        Self { form, kind, is_nullable, enumeration: None }
    }

    pub fn literal(value: SqlValue, kind: SqlType) -> Self {
        Self::new(TermForm::Constant(Constant::Literal(value)), kind, false)
    }

    pub fn as_column(&self) -> Option<&ColumnRef> {
        if let TermForm::Column(column) = &self.form { Some(column) } else { None }
    }

    pub fn as_constant(&self) -> Option<&Constant> {
        if let TermForm::Constant(constant) = &self.form { Some(constant) } else { None }
    }

    /// For a column that may continue: its head and its rest.
    pub fn halves(&self) -> Option<[Self; 2]> {
        let column = self.as_column().filter(|column| column.has_rest)?;
        Some(["", "_rest"].map(|end| {
            let name = format!("{}{end}", column.name);
            let form = TermForm::Column(ColumnRef { name, has_rest: false, ..column.clone() });
            Self { form, ..self.clone() }
        }))
    }

    /// The part by which rows are ordered.
    pub fn head(&self) -> Self {
        self.halves().map_or_else(|| self.clone(), |[head, _]| head)
    }

    pub fn is_amount(&self) -> bool {
        self.kind.is_number() && self.enumeration.is_none()
    }

    /// A number as a decimal or a double.
    pub fn converted(self, kind: SqlType) -> Self {
        if self.kind == kind || self.as_constant().is_some() {
            return Self { kind, ..self };
        }
        let is_nullable = self.is_nullable;
        Self::new(TermForm::Converted(Box::new(self)), kind, is_nullable)
    }

    /// The terms that its value is made of.
    pub fn operands(&self) -> &[Self] {
        match &self.form {
            TermForm::Column(_)
            | TermForm::Constant(_)
            | TermForm::Condition(_)
            | TermForm::Total => &[],
            TermForm::Aggregate(call) => call.of.as_slice(),
            TermForm::Bucket(_, inner, _)
            | TermForm::Converted(inner)
            | TermForm::Round(inner, _)
            | TermForm::Cased(_, inner)
            | TermForm::Shifted(inner, _) => std::slice::from_ref(&**inner),
            TermForm::Arithmetic(_, both) => &both[..],
            TermForm::Coalesce(all) | TermForm::Case(_, all) => all,
        }
    }

    fn conditions(&self) -> &[QueryCondition] {
        match &self.form {
            TermForm::Aggregate(call) => call.filter.as_slice(),
            TermForm::Case(conditions, _) => conditions,
            TermForm::Condition(condition) => std::slice::from_ref(&**condition),
            _ => &[],
        }
    }

    /// Its operands, and the terms of its conditions.
    pub fn parts(&self) -> Vec<&Self> {
        self.operands()
            .iter()
            .chain(self.conditions().iter().flat_map(QueryCondition::terms))
            .collect()
    }

    pub fn visit(&self, each: &mut dyn FnMut(&Self)) {
        each(self);
        self.parts().into_iter().for_each(|part| part.visit(each));
    }

    pub fn has_aggregate(&self) -> bool {
        matches!(self.form, TermForm::Aggregate(_))
            || self.parts().into_iter().any(Self::has_aggregate)
    }

    pub fn has_column(&self) -> bool {
        self.as_column().is_some() || self.parts().into_iter().any(Self::has_column)
    }
}

impl Constant {
    pub fn is_clock(&self) -> bool {
        match self {
            Self::Shifted(time, _) => time.is_clock(),
            other => *other == Self::Now,
        }
    }
}

impl QueryCondition {
    pub fn terms(&self) -> Vec<&Term> {
        match self {
            Self::And(all) | Self::Or(all) => all.iter().flat_map(Self::terms).collect(),
            Self::Not(inner) => inner.terms(),
            Self::Compare(_, both) => both.iter().collect(),
            Self::IsNull(term) | Self::In(term, _) | Self::StartsWith(term, _) => vec![term],
            Self::Matches(..) => Vec::new(),
            Self::Exists(_, outer) => outer.iter().collect(),
        }
    }

    /// The conditions that all must hold.
    pub fn conjuncts(&self) -> Vec<&Self> {
        match self {
            Self::And(all) => all.iter().flat_map(Self::conjuncts).collect(),
            other => vec![other],
        }
    }

    /// The two columns that it says are equal.
    pub fn equated(&self) -> Option<[&ColumnRef; 2]> {
        let Self::Compare(Comparator::Equal, both) = self else { return None };
        Some([both[0].as_column()?, both[1].as_column()?])
    }
}

impl Comparator {
    pub fn sign(self) -> &'static str {
        ["=", "<>", "<", "<=", ">", ">="][self as usize]
    }

    /// With its sides exchanged.
    pub fn mirrored(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::AtMost => Self::AtLeast,
            Self::Greater => Self::Less,
            Self::AtLeast => Self::AtMost,
            symmetric => symmetric,
        }
    }

    pub fn holds(self, order: std::cmp::Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::AtMost => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::AtLeast => order.is_ge(),
        }
    }
}

impl Arithmetic {
    pub const ALL: [Self; 4] = [Self::Add, Self::Subtract, Self::Multiply, Self::Divide];

    /// The function that SQLite is given for it, because its own operators lose digits.
    pub fn function(self) -> &'static str {
        ["stead_add", "stead_subtract", "stead_multiply", "stead_divide"][self as usize]
    }

    /// As PostgreSQL computes it, except that a division by zero is null. None if the result is out of range.
    pub fn apply(self, one: &SqlValue, other: &SqlValue) -> Option<SqlValue> {
        Some(match (one, other) {
            (_, SqlValue::Int(0) | SqlValue::Float(0.0)) if self == Self::Divide => SqlValue::Null,
            (&SqlValue::Int(one), &SqlValue::Int(other)) => SqlValue::Int(match self {
                Self::Add => one.checked_add(other)?,
                Self::Subtract => one.checked_sub(other)?,
                Self::Multiply => one.checked_mul(other)?,
                Self::Divide => one.checked_div(other)?,
            }),
            (&SqlValue::Float(one), &SqlValue::Float(other)) => {
                let (result, is_never_zero) = match self {
                    Self::Add => (one + other, false),
                    Self::Subtract => (one - other, false),
                    Self::Multiply => (one * other, one != 0.0 && other != 0.0),
                    Self::Divide => (one / other, one != 0.0 && other.is_finite()),
                };
                let overflows = result.is_infinite() && one.is_finite() && other.is_finite();
                if overflows || is_never_zero && result == 0.0 {
                    return None;
                }
                SqlValue::float(result)
            }
            (SqlValue::Decimal(one), SqlValue::Decimal(other)) => SqlValue::decimal(match self {
                Self::Add => one.plus(other)?,
                Self::Subtract => one.minus(other)?,
                Self::Multiply => one.times(other)?,
                Self::Divide if other.is_zero() => return Some(SqlValue::Null),
                Self::Divide => one.divided_by(other)?,
            }),
            (SqlValue::Null, _) | (_, SqlValue::Null) => SqlValue::Null,
            // SQLite has only a double for a sum below 64 bits.
            _ => return None,
        })
    }
}
