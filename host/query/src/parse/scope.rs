//! The names that a query can use: tables of views, their columns, and fields of the request.

use std::collections::BTreeSet;
use std::sync::Arc;

use sqlparser::ast::{Expr, Ident, Spanned};
use sqlparser::tokenizer::Span;

use crate::column::RowColumn;
use crate::schema::ViewTables;
use crate::tree::{QueryCondition, QuerySource, SqlEdition, Term};
use crate::value::SqlType;
use stead_common::names;

/// What a query's answer depends on besides its tables.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueryUses {
    /// Of the request, by their names as columns.
    pub fields: BTreeSet<String>,
    pub claims: BTreeSet<String>,
    /// Whether a call without a token is refused.
    pub token: bool,
    pub clock: bool,
    /// The places where the answer depends on a guess at the text, as sentences for its author.
    pub doubts: Vec<String>,
    /// The places that are read as in PostgreSQL, but that few authors mean in that way.
    pub hints: Vec<String>,
}

#[derive(Default)]
pub(super) struct QueryScope<'a> {
    views: &'a [Arc<ViewTables>],
    fields: &'a [RowColumn],
    pub edition: SqlEdition,
    pub sources: Vec<QuerySource>,
    pub subqueries: Vec<Option<QueryCondition>>,
    /// The numbers of the subqueries that are being read, the innermost last.
    pub open: Vec<usize>,
    /// Selected expressions by name, for the clauses after SELECT.
    pub aliases: Vec<(String, Term)>,
    pub uses: QueryUses,
    /// Of the expression that is being read.
    pub depth: usize,
    /// How many expressions have been read.
    pub expressions: usize,
    /// Where each column was named, and how.
    pub mentions: Vec<(Term, Span, String)>,
}

pub(super) fn fault_at(span: Span, fault: &str) -> String {
    match span.start.line {
        0 => fault.to_owned(),
        line => format!("line {line}, column {}: {fault}", span.start.column),
    }
}

pub(super) fn name_of(name: &Ident) -> String {
    name.value.to_ascii_lowercase()
}

/// The name of a selected column keeps its case in quotes.
pub(super) fn heading_of(name: &Ident) -> String {
    if name.quote_style.is_some() { name.value.clone() } else { name_of(name) }
}

pub(super) fn comparable(term: Term, expr: &Expr) -> Result<Term, String> {
    if term.kind != SqlType::Json {
        return Ok(term);
    }
    let fault = format!(
        "{expr} is a list, a map or the like, and has no order; a repeated field of the row can become a table by \
         (stead.child_table), and one of the request goes into IN (..)"
    );
    Err(fault_at(expr.span(), &fault))
}

impl<'a> QueryScope<'a> {
    pub fn new(views: &'a [Arc<ViewTables>], fields: &'a [RowColumn], edition: SqlEdition) -> Self {
        Self { views, fields, edition, ..Self::default() }
    }

    /// Marks SQL that the first edition lacks.
    pub fn second_edition(&self) -> Result<(), String> {
        match self.edition {
            SqlEdition::First => Err("the first edition lacks this".into()),
            SqlEdition::Second => Ok(()),
        }
    }

    /// The sources of the SELECT that is being read.
    pub fn own_sources(&self) -> Vec<usize> {
        self.sources_of(self.open.last().copied())
    }

    fn sources_of(&self, subquery: Option<usize>) -> Vec<usize> {
        (0..self.sources.len()).filter(|at| self.sources[*at].subquery == subquery).collect()
    }

    /// The sources that can be named here, from the inside out.
    fn visible(&self) -> Vec<usize> {
        let levels = self.open.iter().rev().copied().map(Some).chain([None]);
        levels.flat_map(|level| self.sources_of(level)).collect()
    }

    /// A view, and the number of its table.
    pub fn table(&self, name: &str) -> Result<(Arc<ViewTables>, usize), String> {
        let numbered = |view: &'a Arc<ViewTables>| (0..view.tables.len()).map(move |at| (view, at));
        let all = || self.views.iter().flat_map(numbered);
        let mut found = all().filter(|(view, at)| view.tables[*at].name == name);
        match (found.next(), found.next()) {
            (Some((view, at)), None) => return Ok((view.clone(), at)),
            (Some((one, _)), Some((other, _))) => {
                return Err(format!(
                    "{} and {} both have a table {name}; name one differently by (stead.table)",
                    one.service, other.service
                ));
            }
            _ => {}
        }
        for view in self.views {
            let named = |field: &str| format!("{}_{field}", view.tables[0].name);
            if let Some(field) =
                view.row.fields().find(|it| it.is_list() && named(it.name()) == name)
            {
                let field = field.full_name();
                return Err(format!(
                    "{name} is no table until {field} has the option (stead.child_table)"
                ));
            }
        }
        let known = all().map(|(view, at)| view.tables[at].name.as_str());
        Err(names::unknown(&format!("no view has a table {name}"), name, known))
    }

    pub fn source(&self, alias: &str) -> Result<usize, String> {
        self.visible().into_iter().find(|at| self.sources[*at].alias == alias).ok_or_else(|| {
            let known = self.visible().into_iter().map(|at| self.sources[at].alias.as_str());
            names::unknown(&format!("the query has no table {alias}"), alias, known)
        })
    }

    /// The name that `[table.]field[.field]` has, and its column. For a message these are all of its columns, each with
    /// what follows that name in its own.
    pub fn columns(&mut self, path: &[Ident]) -> Result<(String, Vec<(String, Term)>), String> {
        let at = path.first().map_or(Span::empty(), |first| first.span);
        let mut parts: Vec<String> = path.iter().map(name_of).collect();
        let written = parts.join(".");
        let mut sources = self.visible();
        if let Some(Ok(source)) =
            parts.first().filter(|_| parts.len() > 1).map(|it| self.source(it))
        {
            parts.remove(0);
            sources = vec![source];
        }
        let name = parts.join("_");
        let found = sources.iter().map(|&source| (source, self.columns_in(source, &name)));
        let mut found = found.filter(|(_, columns)| !columns.is_empty());
        let columns = match (found.next(), found.next()) {
            (Some((one, _)), Some((other, _)))
                if self.sources[one].subquery == self.sources[other].subquery =>
            {
                let (one, other) = (&self.sources[one].alias, &self.sources[other].alias);
                let fault = format!(
                    "{one} and {other} both have {name}; write {one}.{name} or {other}.{name}"
                );
                return Err(fault_at(at, &fault));
            }
            (Some((_, columns)), _) => columns,
            _ => {
                match self.aliases.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(&written)) {
                    Some((_, term)) => vec![(String::new(), term.clone())],
                    None => return Err(fault_at(at, &self.unknown(&sources, &parts, path))),
                }
            }
        };
        self.mentions.extend(columns.iter().map(|(_, term)| (term.clone(), at, written.clone())));
        Ok((name, columns))
    }

    fn columns_in(&self, at: usize, name: &str) -> Vec<(String, Term)> {
        let source = &self.sources[at];
        let table = source.schema();
        if let Some(column) = table.column(name) {
            return vec![(String::new(), source.column(at, column))];
        }
        if let Some(own) = source.key().iter().find(|own| table.own_name(own) == name) {
            return vec![(String::new(), source.own(at, own))];
        }
        let is_inside = |column: &&RowColumn| {
            (1..column.path.len()).any(|count| {
                let parents: Vec<&str> = column.path[..count].iter().map(|it| it.name()).collect();
                parents.join("_").eq_ignore_ascii_case(name)
            })
        };
        let inside = table.columns.iter().filter(is_inside);
        inside.map(|it| (it.name[name.len()..].to_owned(), source.column(at, it))).collect()
    }

    fn unknown(&self, sources: &[usize], parts: &[String], path: &[Ident]) -> String {
        let sources: Vec<&QuerySource> = sources.iter().map(|at| &self.sources[*at]).collect();
        let name = parts.join("_");
        let tables = || sources.iter().map(|source| source.schema());
        let child = tables().map(|table| format!("{}_{name}", table.name));
        if let Some(child) = child.into_iter().find(|child| self.table(child).is_ok()) {
            return format!("{name} is the table {child}; join it ON entity_id");
        }
        if self.fields.iter().any(|field| field.name == name) {
            return format!(
                "there is no column {name}; the field of the request is written :{name}"
            );
        }
        if path.iter().any(|part| part.quote_style.is_some()) {
            return format!("there is no column {name}; text is written in single quotes");
        }
        let written = path.last().map_or("", |it| it.value.as_str());
        let mut enums = tables().flat_map(|table| &table.columns).flat_map(|it| &it.enumeration);
        if let Some(of) = enums.find(|it| it.get_value_by_name(written).is_some()) {
            return format!("a value of {} is written in single quotes: '{written}'", of.name());
        }
        let own =
            sources.iter().flat_map(|it| it.key().iter().map(|own| it.schema().own_name(own)));
        let known = tables().flat_map(|table| &table.columns).map(|column| column.name.clone());
        let known: BTreeSet<String> = known.chain(own).collect();
        let tables: Vec<&str> = tables().map(|table| table.name.as_str()).collect();
        let what = format!("there is no column {} in {}", parts.join("."), tables.join(" or "));
        names::unknown(&what, &name, known.iter().map(String::as_str))
    }

    /// The field of the request that `:name` stands for.
    pub fn field(&mut self, written: &str, at: Span) -> Result<RowColumn, String> {
        let Some(name) = written.strip_prefix(':').map(str::to_ascii_lowercase) else {
            return Err(fault_at(
                at,
                "a parameter is a field of the request, written like :seller",
            ));
        };
        if self.fields.is_empty() {
            let fault = format!(
                "a parameter is a field of a method's request, and this query has none; write a value instead of {written}"
            );
            return Err(fault_at(at, &fault));
        }
        let Some(field) = self.fields.iter().find(|field| field.name == name) else {
            let known = self.fields.iter().map(|field| field.name.as_str());
            let what = format!("the request has no parameter {name}");
            return Err(fault_at(at, &names::unknown(&what, &name, known)));
        };
        self.uses.fields.insert(name);
        Ok(field.clone())
    }

    pub fn mention_of(&self, column: &Term) -> (Span, &str) {
        let found = self.mentions.iter().find(|(named, ..)| named == column);
        found.map_or((Span::empty(), "a column"), |(_, at, name)| (*at, name))
    }
}
