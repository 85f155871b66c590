//! Writes expressions, and collects their parameters.

use std::collections::HashMap;

use crate::bucket::zone_name;
use crate::dialect::SqlDialect;
use crate::input::QueryInput;
use crate::letter_case::LetterCase;
use crate::limits::QUERY_EXPANDED_BYTES_MAX;
use crate::sql::condition::decision;
use crate::tree::{AggregateCall, AggregateFunction, Arithmetic, SelectQuery, Term, TermForm};
use crate::value::{SqlType, SqlValue};
use stead_common::Status;

pub(crate) struct SqlWriter<'a> {
    pub query: &'a SelectQuery,
    pub dialect: SqlDialect,
    pub input: &'a QueryInput,
    /// Replaces `input` in the expressions by which rows are ordered.
    pub order_input: Option<&'a QueryInput>,
    pub has_read_clock: bool,
    /// Whether a condition that is null must not be written as one that is false.
    pub keeps_nulls: bool,
    pub parameters: Vec<SqlValue>,
    ids: &'a [u64],
    /// Equal values are one parameter, or PostgreSQL would not know a selected expression for a grouped one.
    numbers: HashMap<String, usize>,
    expanded_bytes: usize,
}

impl<'a> SqlWriter<'a> {
    pub fn new(
        query: &'a SelectQuery,
        dialect: SqlDialect,
        ids: &'a [u64],
        input: &'a QueryInput,
    ) -> Self {
        let (parameters, numbers) = Default::default();
        Self {
            query,
            dialect,
            input,
            parameters,
            ids,
            numbers,
            expanded_bytes: 0,
            order_input: None,
            has_read_clock: false,
            keeps_nulls: false,
        }
    }

    pub fn id_of(&self, source: usize) -> u64 {
        self.ids.get(source).copied().unwrap_or_default()
    }

    pub fn value(&mut self, value: SqlValue, kind: SqlType) -> String {
        // An index of small integers serves only a small integer.
        let kind = match kind {
            SqlType::Int | SqlType::Wide if value.fits(SqlType::Int) => SqlType::Int,
            SqlType::Int => SqlType::Wide,
            other => other,
        };
        let parameter = match value {
            SqlValue::Null => "NULL".into(),
            value => {
                let number = self.numbers.entry(format!("{value:?}")).or_insert_with(|| {
                    self.parameters.push(value);
                    self.parameters.len()
                });
                self.dialect.parameter(*number)
            }
        };
        match self.dialect {
            SqlDialect::Sqlite => parameter,
            dialect => format!("{parameter}::{}", dialect.type_name(kind)),
        }
    }

    /// The value of an expression that the call decides.
    pub fn known(&mut self, term: &Term) -> Result<Option<SqlValue>, Status> {
        self.has_read_clock |= term.as_constant().is_some_and(|it| it.is_clock());
        term.as_constant().map(|constant| self.input.value(constant, term.kind)).transpose()
    }

    pub fn terms(&mut self, all: &[Term]) -> Result<Vec<String>, Status> {
        all.iter().map(|term| self.term(term)).collect()
    }

    pub fn term(&mut self, term: &Term) -> Result<String, Status> {
        let input = self.input;
        let earlier =
            self.order_input.filter(|_| self.query.order.iter().any(|key| key.term == *term));
        self.input = earlier.unwrap_or(input);
        let text = self.expression(term)?;
        self.input = input;
        if matches!(
            term.form,
            TermForm::Bucket(..)
                | TermForm::Cased(..)
                | TermForm::Case(..)
                | TermForm::Condition(_)
        ) {
            self.expanded_bytes += text.len();
            if self.expanded_bytes > QUERY_EXPANDED_BYTES_MAX {
                return Err(Status::invalid_argument(
                    "the query uses CASE, lower, upper or date_trunc in a zone too often",
                ));
            }
        }
        let collation = match (self.dialect, term.kind, &term.form) {
            (SqlDialect::Sqlite, SqlType::Decimal, _) => "stead_decimal",
            // It would inherit the collation of a decimal in its conditions.
            (SqlDialect::Sqlite, SqlType::Text, TermForm::Case(..)) => "BINARY",
            // Text that comes from no column would have the database's collation.
            (SqlDialect::Postgres, SqlType::Text, _) if !term.operands().is_empty() => "\"C\"",
            _ => return Ok(text),
        };
        Ok(format!("({text} COLLATE {collation})"))
    }

    fn expression(&mut self, term: &Term) -> Result<String, Status> {
        let (dialect, is_sqlite) = (self.dialect, self.dialect == SqlDialect::Sqlite);
        if let Some([head, rest]) = term.halves() {
            return Ok(dialect.joined(&self.term(&head)?, &self.term(&rest)?, term.kind));
        }
        Ok(match &term.form {
            TermForm::Column(column) => {
                let name = format!("t{}.{}", column.source, column.name);
                if column.is_defaulted { dialect.defaulted(&name, term.kind) } else { name }
            }
            TermForm::Constant(constant) => {
                self.has_read_clock |= constant.is_clock();
                self.value(self.input.value(constant, term.kind)?, term.kind)
            }
            TermForm::Aggregate(call) => self.aggregate(call, term.kind)?,
            TermForm::Bucket(unit, time, zone) => {
                let zone =
                    self.input.value(zone, SqlType::Text)?.into_text().filter(|it| !it.is_empty());
                let zone = zone_name(zone.as_deref().unwrap_or("UTC"))
                    .map_err(Status::invalid_argument)?;
                let time = self.term(time)?;
                if is_sqlite {
                    let zone = self.value(SqlValue::Text(zone), SqlType::Text);
                    return Ok(format!("date_trunc('{}', {time}, {zone})", unit.name()));
                }
                unit.sql(&time, &zone).ok_or_else(|| Status::internal("a zone has no rules"))?
            }
            TermForm::Arithmetic(operator, both) => {
                let (one, other) = (self.term(&both[0])?, self.term(&both[1])?);
                let exact = dialect.type_name(term.kind);
                match (dialect, operator, term.kind) {
                    (SqlDialect::Sqlite, ..) => format!("{}({one}, {other})", operator.function()),
                    (_, Arithmetic::Add, _) => format!("({one}::{exact} + {other})"),
                    (_, Arithmetic::Subtract, _) => format!("({one}::{exact} - {other})"),
                    (_, Arithmetic::Multiply, _) => format!("({one}::{exact} * {other})"),
                    (_, Arithmetic::Divide, SqlType::Float | SqlType::Decimal) => {
                        format!("({one} / nullif({other}, 0))")
                    }
                    (_, Arithmetic::Divide, _) => {
                        format!("div({one}::{exact}, nullif({other}, 0))")
                    }
                }
            }
            TermForm::Coalesce(all) => format!("coalesce({})", self.terms(all)?.join(", ")),
            TermForm::Converted(inner) => match (self.term(inner)?, inner.kind, term.kind) {
                (number, _, SqlType::Decimal) if is_sqlite => format!("stead_decimal({number})"),
                (number, SqlType::Decimal, _) if is_sqlite => format!("stead_float({number})"),
                (number, _, kind) => self.cast(&number, kind),
            },
            TermForm::Round(inner, digits) => match self.term(inner)? {
                number if is_sqlite => format!("stead_round({number}, {digits})"),
                number if term.kind == SqlType::Float => format!("round({number})"),
                number => format!("round({number}, {digits})"),
            },
            TermForm::Cased(case, inner) => self.cased(*case, inner)?,
            TermForm::Shifted(inner, by) => match self.term(inner)? {
                time if is_sqlite => format!("stead_shift({time}, {}, {})", by.months, by.micros),
                time => by.sql(&time),
            },
            TermForm::Case(conditions, results) => {
                let mut text = String::from("CASE");
                let mut is_taken = false;
                for (at, mut result) in self.terms(results)?.into_iter().enumerate() {
                    let when = self.optional_condition(conditions.get(at))?;
                    // A result that the call rules out may be a column that the table lacks yet.
                    if is_taken || decision(&when) == Some(false) {
                        result = self.value(SqlValue::Null, term.kind);
                    }
                    is_taken |= decision(&when) == Some(true);
                    if at < conditions.len() {
                        text += &format!(" WHEN {when} THEN {result}");
                    } else {
                        text += &format!(" ELSE {result} END");
                    }
                }
                text
            }
            TermForm::Condition(condition) => {
                let condition = self.exact_condition(condition)?;
                self.cast(&condition, SqlType::Bool)
            }
            // The statement around the page has its value.
            TermForm::Total => "NULL".into(),
        })
    }

    fn cast(&self, value: &str, kind: SqlType) -> String {
        format!("CAST({value} AS {})", self.dialect.type_name(kind))
    }

    fn cased(&mut self, case: LetterCase, of: &Term) -> Result<String, Status> {
        let (text, name, dialect) = (self.term(of)?, case.name(), self.dialect);
        let mut value = |text: &String| self.value(SqlValue::Text(text.clone()), SqlType::Text);
        Ok(match dialect {
            SqlDialect::Sqlite => format!("stead_{name}({text})"),
            SqlDialect::Postgres => {
                let changes = case.changes();
                let [common, all] = [&changes.common, &changes.all]
                    .map(|[from, to]| format!("{}, {}", value(from), value(to)));
                let (rare, ascii) = (value(&changes.rare), format!("{name}({text} COLLATE \"C\")"));
                format!(
                    "CASE WHEN octet_length({text}) = length({text}) THEN {ascii} \
                     WHEN {text} ~ {rare} THEN translate({ascii}, {all}) ELSE translate({ascii}, {common}) END"
                )
            }
            // The empty part at the end keeps null from becoming an empty text.
            SqlDialect::PostgresBytes => format!(
                "((SELECT decode(coalesce(string_agg(coalesce((SELECT encode({}, 'escape')::jsonb) ->> m[1], m[1]), '' ORDER BY i), ''), 'hex') \
                 FROM regexp_matches(encode({text}, 'hex'), '..(?:[89ab].)*', 'g') WITH ORDINALITY AS letter (m, i)) \
                 || substr({text}, 1, 0))",
                value(&case.changes().by_bytes)
            ),
        })
    }

    fn aggregate(&mut self, call: &AggregateCall, result: SqlType) -> Result<String, Status> {
        let kind = call.of.as_ref().map(|it| it.kind);
        let of = call.of.as_ref().map_or(Ok("*".into()), |it| self.term(it))?;
        let filter = match &call.filter {
            Some(filter) => format!(" FILTER (WHERE {})", self.optional_condition(Some(filter))?),
            None => String::new(),
        };
        // SQLite's own sum fails beyond 64 bits, and does not know the NaN that is stored.
        let is_sqlite = self.dialect == SqlDialect::Sqlite;
        let sum = format!("{}({of}){filter}", if is_sqlite { "stead_sum" } else { "sum" });
        let count =
            format!("count({}{of}){filter}", if call.is_distinct { "DISTINCT " } else { "" });
        let extreme = if call.function == AggregateFunction::Min { "min" } else { "max" };
        Ok(match call.function {
            AggregateFunction::Count => count,
            AggregateFunction::Sum => sum,
            AggregateFunction::Avg if result == SqlType::Decimal => match is_sqlite {
                true => {
                    format!("stead_divide(stead_decimal_sum({of}){filter}, stead_decimal({count}))")
                }
                false => format!("avg({of}){filter}"),
            },
            AggregateFunction::Avg => {
                let sum = if kind == Some(SqlType::Float) { sum } else { self.cast(&sum, result) };
                let count = self.cast(&count, result);
                match is_sqlite {
                    true => format!("{}({sum}, {count})", Arithmetic::Divide.function()),
                    false => format!("({sum} / nullif({count}, 0))"),
                }
            }
            _ if self.dialect == SqlDialect::PostgresBytes && kind == Some(SqlType::Text) => {
                format!("decode({extreme}(encode({of}, 'hex') COLLATE \"C\"){filter}, 'hex')")
            }
            _ => format!("{extreme}({of}){filter}"),
        })
    }
}
