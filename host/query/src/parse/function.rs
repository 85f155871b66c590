//! Calls of functions that have a value.

use sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Spanned,
};

use crate::bucket::{TimeUnit, is_abbreviation, zone_name};
use crate::letter_case::LetterCase;
use crate::parse::scope::{QueryScope, comparable, fault_at};
use crate::parse::term::type_name;
use crate::tree::{AggregateCall, AggregateFunction, Constant, SqlEdition, Term, TermForm};
use crate::value::{SqlType, SqlValue};
use stead_common::names;

const FUNCTIONS: [&str; 17] = [
    "avg",
    "caller",
    "claim",
    "claims",
    "coalesce",
    "count",
    "date_trunc",
    "lower",
    "matches",
    "max",
    "min",
    "now",
    "optional_caller",
    "round",
    "starts_with",
    "sum",
    "upper",
];

/// A call without the clauses that the subset lacks.
pub(super) struct PlainCall<'e> {
    pub name: String,
    pub arguments: Vec<&'e Expr>,
    has_star: bool,
    is_distinct: bool,
}

impl<'e> PlainCall<'e> {
    pub fn of(call: &'e Function) -> Result<Self, String> {
        let name = call.name.to_string().to_ascii_lowercase();
        let fault = |fault: &str| fault_at(call.name.span(), fault);
        if !FUNCTIONS.contains(&name.as_str()) {
            let what = format!("the subset of SQL has no function {name}");
            return Err(fault(&names::unknown(&what, &name, FUNCTIONS.into_iter())));
        }
        let FunctionArguments::List(list) = &call.args else {
            return Err(fault("a function takes expressions in parentheses"));
        };
        let is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
        let mut plain = Self { name, arguments: Vec::new(), has_star: false, is_distinct };
        for argument in &list.args {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => plain.arguments.push(expr),
                FunctionArg::Unnamed(FunctionArgExpr::Wildcard) if plain.name == "count" => {
                    plain.has_star = true;
                }
                _ => return Err(fault("a function takes expressions without names")),
            }
        }
        let is_aggregate = plain.aggregate().is_some();
        let is_plain = list.clauses.is_empty()
            && call.parameters == FunctionArguments::None
            && call.within_group.is_empty()
            && call.null_treatment.is_none()
            && call.over.is_none()
            && (is_aggregate || call.filter.is_none())
            && (plain.name == "count" && !plain.has_star || !is_distinct);
        match is_plain {
            true => Ok(plain),
            false => Err(fault(
                "a call has no clauses, except DISTINCT in count and FILTER after an aggregate; count(*) OVER () is a column of its own",
            )),
        }
    }

    fn aggregate(&self) -> Option<AggregateFunction> {
        Some(match self.name.as_str() {
            "count" => AggregateFunction::Count,
            "sum" => AggregateFunction::Sum,
            "min" => AggregateFunction::Min,
            "max" => AggregateFunction::Max,
            "avg" => AggregateFunction::Avg,
            _ => return None,
        })
    }
}

impl QueryScope<'_> {
    pub fn function(&mut self, call: &Function) -> Result<Term, String> {
        let plain = PlainCall::of(call)?;
        let fault = |fault: &str| fault_at(call.name.span(), fault);
        let constant = |constant, kind| Ok(Term::new(TermForm::Constant(constant), kind, false));
        if let Some(function) = plain.aggregate() {
            return self.aggregate(function, &plain, call);
        }
        match (plain.name.as_str(), &plain.arguments[..]) {
            ("now", []) => {
                self.uses.clock = true;
                constant(Constant::Now, SqlType::Time)
            }
            ("caller", []) => {
                self.uses.claims.insert("sub".into());
                self.uses.token = true;
                constant(Constant::Claim("sub".into()), SqlType::Text)
            }
            ("claim", [name]) => constant(Constant::Claim(self.claim_name(name)?), SqlType::Text),
            ("optional_caller", []) => {
                self.second_edition()?;
                self.uses.claims.insert("sub".into());
                let form = TermForm::Constant(Constant::OptionalClaim("sub".into()));
                Ok(Term::new(form, SqlType::Text, true))
            }
            ("coalesce", written @ [_, _, ..]) => {
                let (all, null) = self.alternatives(written)?;
                let is_nullable = all.iter().all(|it| it.is_nullable);
                Ok(Term { form: TermForm::Coalesce(all), is_nullable, ..null })
            }
            ("lower", [text]) => self.cased(LetterCase::Lower, text),
            ("upper", [text]) => self.cased(LetterCase::Upper, text),
            ("round", [number, digits @ ..]) if digits.len() < 2 => {
                self.round(number, digits.first().copied())
            }
            ("date_trunc", [unit, time, zone @ ..]) if zone.len() < 2 => {
                self.bucket(unit, time, zone.first().copied())
            }
            ("claims", _) => Err(fault("claims gives a list, as in `team IN (claims('teams'))`")),
            _ => Err(fault(
                "the forms are now(), caller(), optional_caller(), claim('name'), coalesce(a, b), lower(text), upper(text), \
                 round(x), round(x, 2) and date_trunc('day', time, 'Europe/Berlin')",
            )),
        }
    }

    pub fn claim_name(&mut self, name: &Expr) -> Result<String, String> {
        let text = self.literal_text(name)?.filter(|it| !it.is_empty());
        self.uses.token = true;
        self.uses.claims.extend(text.clone());
        text.ok_or_else(|| fault_at(name.span(), "the name of a claim is text in single quotes"))
    }

    pub fn literal_text(&mut self, expr: &Expr) -> Result<Option<String>, String> {
        Ok(match self.term(expr)?.form {
            TermForm::Constant(Constant::Literal(value)) => value.into_text(),
            _ => None,
        })
    }

    /// Text that is the same for all rows.
    pub fn constant_text(&mut self, expr: &Expr) -> Result<Constant, String> {
        match self.term(expr)? {
            Term { form: TermForm::Constant(constant), kind: SqlType::Text, .. } => Ok(constant),
            _ => Err(fault_at(
                expr.span(),
                "this must be text in single quotes, or a string of the request",
            )),
        }
    }

    fn cased(&mut self, case: LetterCase, expr: &Expr) -> Result<Term, String> {
        self.second_edition()?;
        let text = self.term(expr)?;
        if text.kind != SqlType::Text {
            let fault = format!("{} takes text, not {}", case.name(), type_name(&text));
            return Err(fault_at(expr.span(), &fault));
        }
        let is_nullable = text.is_nullable;
        let form = match text.form {
            TermForm::Constant(text) => TermForm::Constant(Constant::Cased(case, Box::new(text))),
            _ => TermForm::Cased(case, Box::new(text)),
        };
        Ok(Term::new(form, SqlType::Text, is_nullable))
    }

    fn bucket(&mut self, unit: &Expr, time: &Expr, zone: Option<&Expr>) -> Result<Term, String> {
        let Some(unit) = self.literal_text(unit)?.as_deref().and_then(TimeUnit::parse) else {
            let units = TimeUnit::ALL.map(|(_, name)| format!("'{name}'")).join(", ");
            return Err(fault_at(unit.span(), &format!("the unit is one of {units}")));
        };
        let of = self.term(time)?;
        if of.kind != SqlType::Time {
            let fault =
                format!("date_trunc takes a google.protobuf.Timestamp, not {}", type_name(&of));
            return Err(fault_at(time.span(), &fault));
        }
        let mut constant = Constant::Literal(SqlValue::text("UTC"));
        if let Some(zone) = zone {
            constant = self.constant_text(zone)?;
            if let Constant::Literal(SqlValue::Text(name)) = &constant {
                zone_name(name).map_err(|fault| fault_at(zone.span(), &fault))?;
                if is_abbreviation(name) {
                    let hint = format!(
                        "'{name}' has no summer time; name a place such as 'Europe/Berlin', or a fixed zone such as 'Etc/GMT-1'"
                    );
                    self.uses.hints.push(fault_at(zone.span(), &hint));
                }
            }
        }
        let is_nullable = of.is_nullable;
        Ok(Term::new(TermForm::Bucket(unit, Box::new(of), constant), SqlType::Time, is_nullable))
    }

    fn aggregate(
        &mut self,
        function: AggregateFunction,
        plain: &PlainCall,
        call: &Function,
    ) -> Result<Term, String> {
        let fault = |fault: &str| fault_at(call.name.span(), &format!("{} {fault}", plain.name));
        let of = match (&plain.arguments[..], plain.has_star) {
            ([], true) => None,
            ([expr], false) => Some(comparable(self.term(expr)?, expr)?),
            _ => return Err(fault("takes one expression")),
        };
        if of.as_ref().is_some_and(Term::has_aggregate) {
            return Err(fault("cannot take another aggregate"));
        }
        let filter = call.filter.as_ref().map(|it| self.row_condition(it, "FILTER")).transpose()?;
        let (kind, enumeration) = match (function, &of) {
            (AggregateFunction::Count, _) | (_, None) => (SqlType::Int, None),
            (AggregateFunction::Sum, Some(of)) if of.is_amount() => {
                (of.kind.max(SqlType::Wide), None)
            }
            (AggregateFunction::Avg, Some(of)) if of.is_amount() => {
                let is_exact = of.kind != SqlType::Float && self.edition == SqlEdition::Second;
                (if is_exact { SqlType::Decimal } else { SqlType::Float }, None)
            }
            (AggregateFunction::Min | AggregateFunction::Max, Some(of))
                if !matches!(of.kind, SqlType::Bool | SqlType::Bytes) =>
            {
                (of.kind, of.enumeration.clone())
            }
            (_, Some(of)) => return Err(fault(&format!("cannot take {}", type_name(of)))),
        };
        let call = AggregateCall { function, of, is_distinct: plain.is_distinct, filter };
        let is_nullable = function != AggregateFunction::Count;
        Ok(Term { form: TermForm::Aggregate(Box::new(call)), kind, is_nullable, enumeration })
    }
}
