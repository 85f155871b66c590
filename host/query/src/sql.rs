//! Writes the statement for one page of a query. It is written for each call, because what is known by then, such as a
//! filter that is not given, changes which index serves it.

mod condition;
mod keyset;
mod writer;

use crate::dialect::SqlDialect;
use crate::input::QueryInput;
use crate::limits::QUERY_PARAMETERS_MAX;
use crate::tree::{SelectQuery, Term, TermForm};
use crate::value::{SqlType, SqlValue};
use stead_common::Status;
pub(crate) use writer::SqlWriter;

#[derive(Clone, Debug, Default)]
pub struct SqlStatement {
    pub text: String,
    /// The text need not name them all.
    pub parameters: Vec<SqlValue>,
    /// Of the result.
    pub columns: Vec<SqlType>,
}

/// Where a page begins.
#[derive(Clone, Debug, Default)]
pub(crate) struct PageStart {
    /// The values by which a row before the page was ordered. Empty for the beginning of the list.
    pub after: Vec<SqlValue>,
    /// The rows between that place and the page.
    pub offset: usize,
    /// The time of the first page, if the order depends on it.
    pub now_ms: Option<u64>,
}

/// The rows have the outputs, then the values by which they are ordered, and then the columns of [`with_total`]. `ids` name
/// the tables of the sources.
pub(crate) fn statement(
    query: &SelectQuery,
    (dialect, ids): (SqlDialect, &[u64]),
    input: &QueryInput,
    start: &PageStart,
    limit: usize,
) -> Result<SqlStatement, Status> {
    let earlier = start.now_ms.map(|now_ms| QueryInput { now_ms, ..input.clone() });
    let mut writer = SqlWriter::new(query, dialect, ids, input);
    writer.order_input = earlier.as_ref();
    let keys = || query.order.iter().map(|key| &key.term);
    let outputs = input.outdated.outputs(query);
    let has_strict_groups = query.group.is_some() && dialect != SqlDialect::Sqlite;
    let terms: Vec<&Term> = outputs.iter().chain(keys()).collect();
    let mut selected = Vec::new();
    for (at, term) in terms.iter().enumerate() {
        let mut text = writer.term(term)?;
        if has_strict_groups && query.outputs.get(at).is_some_and(|it| it != *term) {
            // Any message of a group can replace its outdated JSON.
            text = format!("(array_agg({text}))[1]");
        }
        selected.push(format!("{text} AS o{at}"));
    }
    if query.group.as_ref().is_some_and(Vec::is_empty) {
        // SQLite makes one group of all rows only if it selects an aggregate, and the call may have decided the others away.
        selected.push("count(*)".into());
    }
    // A caller can forge the time in a token, so it never decides which rows match.
    writer.order_input = None;
    let (from, filter) = (writer.sources(None)?, writer.optional_condition(query.filter.as_ref())?);
    writer.order_input = earlier.as_ref();
    let select = format!("SELECT {} FROM {from}", selected.join(", "));
    let order = order_by(query, dialect);
    let end = match start.offset {
        0 => format!("{order} LIMIT {limit}"),
        rows => format!("{order} LIMIT {limit} OFFSET {rows}"),
    };
    let ranges = match &start.after[..] {
        [] => vec!["TRUE".into()],
        after => keyset::ranges_after(&mut writer, after)?,
    };
    let groups = query.group.as_ref().map(|group| group_by(&mut writer, group)).transpose()?;
    let mut text = match (&groups, &ranges[..]) {
        (Some(groups), _) => {
            format!("{select} WHERE {filter}{groups} AND ({}){end}", ranges.join(" OR "))
        }
        (None, [range]) => format!("{select} WHERE {filter} AND {range}{end}"),
        // An index finds the beginning of each range, but not that of their disjunction.
        (None, ranges) => {
            let each = format!("{order} LIMIT {}", start.offset + limit);
            let part = |range| {
                format!("SELECT * FROM ({select} WHERE {filter} AND {range}{each}) AS part")
            };
            format!("{}{end}", ranges.iter().map(part).collect::<Vec<_>>().join(" UNION ALL "))
        }
    };
    let mut columns: Vec<SqlType> = terms.iter().map(|term| term.kind).collect();
    if query.has_total {
        let mut count = format!("SELECT count(*) AS n FROM {from} WHERE {filter}");
        if let Some(groups) = groups {
            count = format!("SELECT count(*) AS n FROM ({count}{groups}) AS counted");
        }
        text = with_total(&terms, &text, &count) + &order;
        columns.extend([SqlType::Bool, SqlType::Int]);
    }
    let parameters = writer.parameters;
    if parameters.len() > QUERY_PARAMETERS_MAX {
        return Err(Status::invalid_argument(format!(
            "the lists of this request have more than {QUERY_PARAMETERS_MAX} values together"
        )));
    }
    if dialect != SqlDialect::Sqlite {
        // Prepared statements are kept by their text, which lacks the parameters of conditions that the call has decided.
        text += &format!(" /* {} */", parameters.iter().map(type_letter).collect::<String>());
    }
    Ok(SqlStatement { text, parameters, columns })
}

fn type_letter(value: &SqlValue) -> char {
    match value {
        SqlValue::Null => 'n',
        SqlValue::Bool(_) => 'b',
        SqlValue::Int(_) if value.fits(SqlType::Int) => 'i',
        SqlValue::Int(_) | SqlValue::Decimal(_) => 'w',
        SqlValue::Float(_) => 'f',
        SqlValue::Text(_) => 't',
        SqlValue::Bytes(_) => 'y',
        SqlValue::Time(_) => 'm',
    }
}

/// One statement reads one snapshot. Each row ends with TRUE and the total. An empty page has one row, with only the total.
fn with_total(terms: &[&Term], page: &str, count: &str) -> String {
    let column = |(at, term): (usize, &&Term)| match term.form {
        TermForm::Total => "n".into(),
        _ => format!("o{at}"),
    };
    let columns = terms.iter().enumerate().map(column).collect::<Vec<_>>().join(", ");
    format!(
        "SELECT {columns}, is_row, n FROM ({count}) AS total \
         LEFT JOIN (SELECT *, TRUE AS is_row FROM ({page}) AS found) AS page ON TRUE"
    )
}

fn order_by(query: &SelectQuery, dialect: SqlDialect) -> String {
    let mut text = String::new();
    for (key, at) in query.order.iter().zip(query.outputs.len()..) {
        let direction = match (key.is_null_greatest && key.term.is_nullable, key.is_descending) {
            (true, false) => " NULLS LAST",
            (true, true) => " DESC NULLS FIRST",
            (false, is_descending) => dialect.direction(is_descending, key.term.is_nullable),
        };
        text += &format!("{} o{at}{direction}", if text.is_empty() { " ORDER BY" } else { "," });
    }
    text
}

/// With HAVING.
fn group_by(writer: &mut SqlWriter, group: &[Term]) -> Result<String, Status> {
    let query = writer.query;
    let mut parts: Vec<Term> = group
        .iter()
        .flat_map(|term| term.halves().map_or_else(|| vec![term.clone()], Vec::from))
        .collect();
    if writer.dialect == SqlDialect::PostgresBytes {
        // There `lower` is a subquery, in which PostgreSQL does not recognise a grouped expression.
        let mut open: Vec<&Term> =
            query.outputs.iter().chain(query.order.iter().map(|key| &key.term)).collect();
        open.extend(query.having.iter().flat_map(|it| it.terms()));
        while let Some(term) = open.pop() {
            match term.form {
                TermForm::Aggregate(_) => {}
                _ if group.contains(term) => {}
                TermForm::Cased(..) if term.has_column() && !term.has_aggregate() => {
                    parts.push(term.clone())
                }
                _ => open.extend(term.parts()),
            }
        }
    }
    let parts = writer.terms(&parts)?.join(", ");
    let having = writer.optional_condition(query.having.as_ref())?;
    Ok(format!("{}{parts} HAVING {having}", if parts.is_empty() { "" } else { " GROUP BY " }))
}

/// Whether a later page needs the time of the first.
pub(crate) fn is_ordered_by_clock(query: &SelectQuery, input: &QueryInput) -> Result<bool, Status> {
    let mut writer = SqlWriter::new(query, SqlDialect::Sqlite, &[], input);
    for key in query.order.iter().filter(|key| key.term.as_column().is_none()) {
        writer.term(&key.term)?;
    }
    Ok(writer.has_read_clock)
}
