//! How the selected columns become a message.

use bytes::Bytes;
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use crate::column::RowColumn;
use crate::layout::ROW;
use crate::options::ChildMode;
use crate::parse::Selected;
use crate::tree::{
    AggregateFunction, Arithmetic, Constant, QuerySource, SelectQuery, Term, TermForm,
};
use crate::value::{SqlType, SqlValue};
use stead_common::{Code, Status, names};

#[derive(Clone, Debug)]
pub(crate) struct AnswerShape {
    message: MessageDescriptor,
    /// One for each output of the query.
    targets: Vec<OutputTarget>,
}

#[derive(Clone, Debug)]
enum OutputTarget {
    /// The stored row is the message.
    Whole,
    /// The stored row is a field of it.
    Field(FieldDescriptor),
    Column(RowColumn),
}

impl AnswerShape {
    /// Gives the query its outputs. Every field of the message must get a value, and every value a field.
    pub fn of(
        query: &mut SelectQuery,
        selected: Vec<Selected>,
        message: MessageDescriptor,
    ) -> Result<Self, String> {
        let mut open = RowColumn::all_of(&message);
        let all = open.clone();
        let mut outputs: Vec<(OutputTarget, Term)> = Vec::new();
        let (mut starred, is_alone) = (Vec::new(), selected.len() == 1);
        for item in selected {
            let (name, term) = match item {
                Selected::Named(name, term) => (name.to_ascii_lowercase(), term),
                Selected::All(source) => {
                    starred.push((source, &query.sources[source]));
                    continue;
                }
            };
            let Some(at) = open.iter().position(|column| column.name == name) else {
                return Err(no_field(&message, &name, &all));
            };
            outputs.push(filled(open.remove(at), term)?);
        }
        // First those that a field takes as a whole.
        starred.retain(|(at, source)| {
            let target = match source.schema().row.as_ref() {
                Some(row) if *row == message && is_alone => Some(OutputTarget::Whole),
                Some(row) => only_field(&message, row, &outputs).map(OutputTarget::Field),
                None => None,
            };
            let Some(target) = target else { return true };
            open.retain(|column| matches!(&target, OutputTarget::Field(it) if column.path.first() != Some(it)));
            outputs.push((target, source.own(*at, ROW)));
            false
        });
        for column in open {
            let term = from_star(&starred, &column)?.ok_or_else(|| {
                let field = column.path.first().map_or("", FieldDescriptor::full_name);
                format!("the query selects nothing for {field}; select a column AS {}, or remove the field", column.name)
            })?;
            outputs.push(filled(column, term)?);
        }
        let is_whole = outputs.iter().any(|(target, _)| matches!(target, OutputTarget::Whole));
        if let Some(child) = message.fields().find(|it| ChildMode::of(it).is_some() && !is_whole) {
            return Err(format!(
                "only the `*` of its table, alone, can fill {}",
                child.full_name()
            ));
        }
        let targets;
        (targets, query.outputs) = outputs.into_iter().unzip();
        match query.outputs.is_empty() {
            true => Err(format!("{} has no field that the query could fill", message.full_name())),
            false => Ok(Self { message, targets }),
        }
    }

    /// For the field beside a list that takes `count(*) OVER ()`.
    pub fn of_total(field: &FieldDescriptor) -> Result<Self, String> {
        let kind = Some(field.kind()).filter(|_| !field.is_list());
        let column = RowColumn::new(field.name().into(), vec![field.clone()], kind);
        let (target, _) = filled(column, Term::new(TermForm::Total, SqlType::Int, false))?;
        Ok(Self { message: field.parent_message().clone(), targets: vec![target] })
    }

    pub fn encode(&self, values: Vec<SqlValue>) -> Result<Bytes, Status> {
        let (mut message, mut encoded) = (DynamicMessage::new(self.message.clone()), Vec::new());
        for (target, value) in self.targets.iter().zip(values) {
            match (target, value) {
                (OutputTarget::Whole, value) => return Ok(value.into_bytes().unwrap_or_default()),
                (OutputTarget::Field(field), SqlValue::Bytes(row)) => {
                    prost::encoding::bytes::encode(field.number(), &row, &mut encoded);
                }
                (OutputTarget::Field(_), _) => {}
                (OutputTarget::Column(column), value) => {
                    let number = value.as_int();
                    if !column.write(&mut message, value) {
                        let field = column.path.last().map_or("", FieldDescriptor::full_name);
                        let value = number.map_or("the value".into(), |it| it.to_string());
                        let fault =
                            format!("{value} does not fit the field {field}; give it a wider type");
                        return Err(Status::new(Code::OutOfRange, fault));
                    }
                }
            }
        }
        encoded.extend(message.encode_to_vec());
        Ok(encoded.into())
    }
}

fn no_field(message: &MessageDescriptor, name: &str, all: &[RowColumn]) -> String {
    let message = message.full_name();
    if all.iter().any(|column| column.name == name) {
        return format!("the query selects {name} twice");
    }
    let what = format!("{message} has no field for the selected {name}, which AS can rename");
    names::unknown(&what, name, all.iter().map(|column| column.name.as_str()))
}

/// The one field of a message that has the type of a row, and is not filled yet.
fn only_field(
    message: &MessageDescriptor,
    row: &MessageDescriptor,
    outputs: &[(OutputTarget, Term)],
) -> Option<FieldDescriptor> {
    let is_filled = |field: &FieldDescriptor| {
        outputs.iter().any(|(target, _)| match target {
            OutputTarget::Column(column) => column.path.first() == Some(field),
            OutputTarget::Field(filled) => filled == field,
            OutputTarget::Whole => true,
        })
    };
    let mut fit =
        message.fields().filter(|it| !it.is_list() && it.kind().as_message() == Some(row));
    fit.next().filter(|field| fit.next().is_none() && !is_filled(field))
}

/// The column of this name, among the tables whose `*` is selected.
fn from_star(
    starred: &[(usize, &QuerySource)],
    wanted: &RowColumn,
) -> Result<Option<Term>, String> {
    let name = &wanted.name;
    let mut found = starred.iter().filter_map(|(at, source)| {
        let own = source.key().iter().find(|own| source.schema().own_name(own) == *name);
        let column = source.schema().column(name).map(|column| source.column(*at, column));
        Some((&source.alias, column.or_else(|| Some(source.own(*at, own?)))?))
    });
    match (found.next(), found.next()) {
        (Some((one, _)), Some((other, _))) => Err(format!(
            "{one} and {other} both have {name}; select {one}.{name} or {other}.{name} as well"
        )),
        (found, _) => Ok(found.map(|(_, term)| term)),
    }
}

/// The same expression with divisions of integers, if it has a fraction only because it divides a sum.
fn in_integers(term: &Term) -> Option<Term> {
    let each = |all: &[Term]| all.iter().map(in_integers).collect::<Option<Vec<_>>>();
    let form = match &term.form {
        _ if term.kind != SqlType::Decimal => return None,
        TermForm::Converted(integer) => return Some((**integer).clone()),
        TermForm::Constant(Constant::Literal(SqlValue::Decimal(_))) => return None,
        TermForm::Constant(_) => term.form.clone(),
        TermForm::Arithmetic(operator, both) => {
            TermForm::Arithmetic(*operator, each(&both[..])?.try_into().ok()?)
        }
        TermForm::Coalesce(all) => TermForm::Coalesce(each(all)?),
        TermForm::Case(conditions, all) => TermForm::Case(conditions.clone(), each(all)?),
        _ => return None,
    };
    Some(Term::new(form, SqlType::Wide, term.is_nullable))
}

/// Whether a number never has a fraction.
fn is_whole(term: &Term) -> bool {
    match &term.form {
        _ if !matches!(term.kind, SqlType::Decimal | SqlType::Float) => term.kind.is_integer(),
        TermForm::Round(_, digits) => *digits <= 0,
        TermForm::Constant(Constant::Literal(SqlValue::Int(_) | SqlValue::Null)) => true,
        TermForm::Constant(Constant::Field(field)) => field.kind.is_integer(),
        TermForm::Constant(_)
        | TermForm::Column(_)
        | TermForm::Arithmetic(Arithmetic::Divide, _) => false,
        TermForm::Aggregate(call) if call.function == AggregateFunction::Avg => false,
        _ => term.operands().iter().all(is_whole),
    }
}

fn filled(column: RowColumn, term: Term) -> Result<(OutputTarget, Term), String> {
    let term = in_integers(&term).filter(|_| column.kind.is_integer()).unwrap_or(term);
    let is_fit = match (&column.enumeration, column.kind) {
        (Some(_), _) => term.enumeration == column.enumeration,
        (None, SqlType::Int | SqlType::Wide) => is_whole(&term),
        (None, SqlType::Float) => term.kind.is_number(),
        (None, kind) => term.kind == kind,
    };
    if is_fit {
        return Ok((OutputTarget::Column(column), term));
    }
    let found = term.enumeration.as_ref().map_or(term.kind.name(), |it| it.name());
    let (field, kind) = column.path.last().map(|it| (it.full_name(), it.kind())).unzip();
    let kind = match kind {
        Some(Kind::Message(kind)) => kind.full_name().to_owned(),
        Some(Kind::Enum(kind)) => kind.full_name().to_owned(),
        other => other.map(|it| format!("{it:?}").to_ascii_lowercase()).unwrap_or_default(),
    };
    let can_round = term.is_amount() && column.kind.is_integer() && column.enumeration.is_none();
    let advice = if can_round { "; use round(..)" } else { "" };
    Err(format!(
        "the selected {} is {found}, which does not fit {} ({kind}){advice}",
        column.name,
        field.unwrap_or_default()
    ))
}
