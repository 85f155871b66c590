//! Writes conditions. Those that the call decides are left out.

use crate::dialect::SqlDialect;
use crate::layout::{ENTITY_ID, POSITION, table_name, words_name};
use crate::limits::{QUERY_SEARCH_BYTES_MAX, QUERY_SEARCH_WORDS_MAX};
use crate::sql::writer::SqlWriter;
use crate::tree::{Comparator, Constant, ListItem, QueryCondition, SqlEdition, Term};
use crate::value::{SqlType, SqlValue, after_prefix};
use stead_common::Status;

const TRUE: &str = "TRUE";
const FALSE: &str = "FALSE";

/// None is unknown, as the comparison with null.
fn truth(value: Option<bool>) -> String {
    value.map_or("NULL", |it| if it { TRUE } else { FALSE }).into()
}

/// Whether a written condition holds, if that depends on no row.
pub(super) fn decision(written: &str) -> Option<bool> {
    match written {
        TRUE => Some(true),
        FALSE | "NULL" => Some(false),
        _ => None,
    }
}

pub(super) fn all_of(parts: Vec<String>) -> String {
    combined(parts, " AND ", TRUE, FALSE)
}

fn combined(mut parts: Vec<String>, operator: &str, neutral: &str, deciding: &str) -> String {
    parts.retain(|part| part != neutral);
    parts.dedup();
    match &parts[..] {
        _ if parts.iter().any(|part| part == deciding) => deciding.into(),
        [] => neutral.into(),
        [one] => one.clone(),
        _ => format!("({})", parts.join(operator)),
    }
}

impl SqlWriter<'_> {
    pub fn optional_condition(
        &mut self,
        condition: Option<&QueryCondition>,
    ) -> Result<String, Status> {
        condition.map_or(Ok(TRUE.into()), |it| self.condition(it))
    }

    /// Whether the condition holds, if the call decides that.
    pub fn decided(&mut self, condition: &QueryCondition) -> Result<Option<bool>, Status> {
        Ok(decision(&self.condition(condition)?))
    }

    /// For a place where null differs from false.
    pub fn exact_condition(&mut self, condition: &QueryCondition) -> Result<String, Status> {
        let before =
            std::mem::replace(&mut self.keeps_nulls, self.query.edition == SqlEdition::Second);
        let text = self.condition(condition);
        self.keeps_nulls = before;
        text
    }

    /// What follows FROM in a subquery or in the query itself.
    pub fn sources(&mut self, subquery: Option<usize>) -> Result<String, Status> {
        let mut text = String::new();
        for (at, source) in self.query.sources_of(subquery) {
            let table = table_name(self.id_of(at), source.schema().field());
            let left = if source.is_left_joined { " LEFT" } else { "" };
            text += &match &source.on {
                None => format!("{table} t{at}"),
                Some(on) => format!("{left} JOIN {table} t{at} ON {}", self.condition(on)?),
            };
        }
        Ok(text)
    }

    fn exists(&mut self, subquery: usize) -> Result<String, Status> {
        let before = std::mem::take(&mut self.keeps_nulls);
        let from = self.sources(Some(subquery))?;
        let filter = self.optional_condition(self.query.subqueries[subquery].as_ref())?;
        self.keeps_nulls = before;
        // The sign keeps SQLite from making a join of it, for whose rows OFFSET would count.
        let sign = if self.dialect == SqlDialect::Sqlite { "+" } else { "" };
        Ok(format!("{sign}EXISTS (SELECT 1 FROM {from} WHERE {filter})"))
    }

    fn condition(&mut self, condition: &QueryCondition) -> Result<String, Status> {
        let mut each = |all: &[QueryCondition]| {
            all.iter().map(|it| self.condition(it)).collect::<Result<_, _>>()
        };
        Ok(match condition {
            QueryCondition::And(all) => all_of(each(all)?),
            QueryCondition::Or(all) => combined(each(all)?, " OR ", FALSE, TRUE),
            QueryCondition::Not(inner) => match self.exact_condition(inner)?.as_str() {
                TRUE => FALSE.into(),
                FALSE => TRUE.into(),
                inner => format!("(NOT ({inner}))"),
            },
            QueryCondition::Compare(comparator, both) => {
                self.compare(*comparator, &both[0], &both[1])?
            }
            QueryCondition::IsNull(term) => match self.known(term)? {
                Some(value) => truth(Some(value == SqlValue::Null)),
                None => format!("{} IS NULL", self.term(&term.head())?),
            },
            QueryCondition::Exists(subquery, _) => self.exists(*subquery)?,
            QueryCondition::In(term, items) => self.is_in(term, items)?,
            QueryCondition::StartsWith(term, prefix) => {
                let prefix = self.input.value(prefix, SqlType::Text)?;
                self.starts_with(term, prefix)?
            }
            QueryCondition::Matches(source, columns, search) => {
                self.matches(*source, columns, search)?
            }
        })
    }

    fn compare(
        &mut self,
        comparator: Comparator,
        one: &Term,
        other: &Term,
    ) -> Result<String, Status> {
        let known = self.known(other)?;
        if let (Some(one), Some(other)) = (self.known(one)?, &known) {
            return Ok(truth(one.compare(other).map(|order| comparator.holds(order))));
        }
        if known.as_ref().is_some_and(SqlValue::is_short) {
            return self.plain(comparator, &one.head(), other);
        }
        // Only heads are in indexes.
        let halves = |term: &Term, known: Option<SqlValue>| match known {
            Some(value) => Some(value.split().map(|half| Term::literal(half, term.kind))),
            None => term.halves(),
        };
        match (comparator, one.halves(), halves(other, known)) {
            (Comparator::Equal, Some([head, rest]), Some([other_head, other_rest])) => {
                let heads = self.plain(comparator, &head, &other_head)?;
                Ok(all_of(vec![heads, self.plain(comparator, &rest, &other_rest)?]))
            }
            (Comparator::Equal, Some(_), None) if other.as_column().is_some() => {
                self.equals_id(one, other)
            }
            (Comparator::Equal, None, Some(_))
                if one.as_column().is_some() && other.as_column().is_some() =>
            {
                self.equals_id(other, one)
            }
            _ => self.plain(comparator, one, other),
        }
    }

    /// Lets the index of either column serve a join.
    fn equals_id(&mut self, long: &Term, id: &Term) -> Result<String, Status> {
        let Some([head, rest]) = long.halves().filter(|_| !(self.keeps_nulls && id.is_nullable))
        else {
            return self.plain(Comparator::Equal, long, id);
        };
        let empty = Term::literal(long.kind.zero(), long.kind);
        let heads = self.plain(Comparator::Equal, &head, id)?;
        Ok(all_of(vec![heads, self.plain(Comparator::Equal, &rest, &empty)?]))
    }

    fn plain(
        &mut self,
        comparator: Comparator,
        one: &Term,
        other: &Term,
    ) -> Result<String, Status> {
        Ok(format!("{} {} {}", self.term(one)?, comparator.sign(), self.term(other)?))
    }

    fn is_in(&mut self, term: &Term, items: &[ListItem]) -> Result<String, Status> {
        self.has_read_clock |=
            items.iter().any(|it| matches!(it, ListItem::One(one) if one.is_clock()));
        let (values, known) = (self.input.list(items, term.kind)?, self.known(term)?);
        if values.is_empty() {
            return Ok(FALSE.into());
        }
        if let Some(known) = known {
            let equal = values.iter().map(|it| truth(known.compare(it).map(|order| order.is_eq())));
            return Ok(combined(equal.collect(), " OR ", FALSE, TRUE));
        }
        let is_short = values.iter().all(SqlValue::is_short);
        let left = self.term(&if is_short { term.head() } else { term.clone() })?;
        let values: Vec<String> = values.into_iter().map(|it| self.value(it, term.kind)).collect();
        Ok(format!("{left} IN ({})", values.join(", ")))
    }

    fn starts_with(&mut self, term: &Term, prefix: SqlValue) -> Result<String, Status> {
        let mut bounds = Vec::new();
        for (comparator, bound) in prefix_bounds(prefix) {
            bounds.push(self.compare(comparator, term, &Term::literal(bound, SqlType::Text))?);
        }
        Ok(all_of(bounds))
    }

    fn matches(
        &mut self,
        source: usize,
        columns: &[String],
        search: &Constant,
    ) -> Result<String, Status> {
        let search = self.input.value(search, SqlType::Text)?.into_text().unwrap_or_default();
        let words = if search.len() <= QUERY_SEARCH_BYTES_MAX {
            self.input.outdated.word_rules(source).searched(&search)
        } else {
            Vec::new()
        };
        if search.len() > QUERY_SEARCH_BYTES_MAX || words.len() > QUERY_SEARCH_WORDS_MAX {
            return Err(Status::invalid_argument(format!(
                "a search has at most {QUERY_SEARCH_WORDS_MAX} words and {QUERY_SEARCH_BYTES_MAX} bytes"
            )));
        }
        if words.is_empty() {
            return Ok(FALSE.into());
        }
        let field = self.query.sources[source].schema().field();
        let table = words_name(self.id_of(source), field);
        let columns = columns.iter().map(|it| self.value(SqlValue::text(it), SqlType::Text));
        let columns = columns.collect::<Vec<_>>().join(", ");
        let (key, own) = match field {
            0 => (ENTITY_ID.to_owned(), format!("t{source}.{ENTITY_ID}")),
            _ => (
                format!("{ENTITY_ID}, {POSITION}"),
                format!("(t{source}.{ENTITY_ID}, t{source}.{POSITION})"),
            ),
        };
        // A row that a left join lacks has no words.
        let mut all = vec![format!("t{source}.{ENTITY_ID} IS NOT NULL")];
        for (word, is_prefix) in words {
            let word = SqlValue::Text(word);
            let bounds =
                if is_prefix { prefix_bounds(word) } else { vec![(Comparator::Equal, word)] };
            let bounds = bounds.into_iter().map(|(comparator, bound)| {
                format!("word {} {}", comparator.sign(), self.value(bound, SqlType::Text))
            });
            let bounds = all_of(bounds.collect());
            all.push(format!(
                "{own} IN (SELECT {key} FROM {table} WHERE {bounds} AND cell IN ({columns}))"
            ));
        }
        Ok(all_of(all))
    }
}

/// Text has a prefix if it lies in a range.
fn prefix_bounds(prefix: SqlValue) -> Vec<(Comparator, SqlValue)> {
    let end = match &prefix {
        SqlValue::Text(prefix) => after_prefix(prefix).map(SqlValue::Text),
        _ => None,
    };
    [(Comparator::AtLeast, prefix)]
        .into_iter()
        .chain(end.map(|it| (Comparator::Less, it)))
        .collect()
}
