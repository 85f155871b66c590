//! The types of arithmetic and of `round`, which are those that PostgreSQL chooses.

use prost_reflect::Kind;
use sqlparser::ast::{Expr, Spanned};

use crate::layout::StoredColumn;
use crate::limits::QUERY_DECIMAL_DIGITS_MAX;
use crate::parse::scope::{QueryScope, fault_at};
use crate::parse::term::type_name;
use crate::tree::{AggregateFunction, Arithmetic, Constant, SqlEdition, Term, TermForm};
use crate::value::{SqlType, SqlValue};

/// The type that an integer has in PostgreSQL. A sum has the next one, and a quotient of the last has a fraction.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum IntegerWidth {
    Integer,
    Bigint,
    Numeric,
}

impl QueryScope<'_> {
    pub fn arithmetic(
        &self,
        operator: Arithmetic,
        both: [Term; 2],
        expr: &Expr,
    ) -> Result<Term, String> {
        if let Some(other) = both.iter().find(|it| !it.is_amount()) {
            let fault = format!("arithmetic takes numbers, not {}", type_name(other));
            return Err(fault_at(expr.span(), &fault));
        }
        let mut both = self.unify(both).map_err(|fault| fault_at(expr.span(), &fault))?;
        if operator == Arithmetic::Divide
            && self.edition == SqlEdition::Second
            && both.iter().any(|it| self.is_numeric(it))
        {
            both = both.map(|it| it.converted(SqlType::Decimal));
        }
        let kind = both[0].kind.max(SqlType::Wide);
        let is_nullable = operator == Arithmetic::Divide || both.iter().any(|it| it.is_nullable);
        Ok(Term::new(TermForm::Arithmetic(operator, Box::new(both)), kind, is_nullable))
    }

    pub fn round(&mut self, expr: &Expr, digits: Option<&Expr>) -> Result<Term, String> {
        self.second_edition()?;
        let (number, fault) = (self.term(expr)?, |fault: &str| fault_at(expr.span(), fault));
        if !number.is_amount() {
            return Err(fault(&format!("round takes a number, not {}", type_name(&number))));
        }
        let (kind, digits) = match digits.map(|it| self.term(it)).transpose()?.map(|it| it.form) {
            None if self.is_numeric(&number) => (SqlType::Decimal, 0),
            None => (SqlType::Float, 0),
            Some(_) if number.kind == SqlType::Float => {
                return Err(fault("a double has no exact digits; write round(x * 100) / 100"));
            }
            Some(TermForm::Constant(Constant::Literal(SqlValue::Int(digits))))
                if digits.abs() <= QUERY_DECIMAL_DIGITS_MAX as i128 =>
            {
                (SqlType::Decimal, digits as i16)
            }
            Some(_) => {
                return Err(fault(&format!(
                    "round takes up to {QUERY_DECIMAL_DIGITS_MAX} digits as a literal, as in round(x, 2)"
                )));
            }
        };
        let is_nullable = number.is_nullable;
        Ok(Term::new(TermForm::Round(Box::new(number.converted(kind)), digits), kind, is_nullable))
    }

    fn is_numeric(&self, term: &Term) -> bool {
        term.kind == SqlType::Decimal
            || term.kind.is_integer() && self.width(term) == IntegerWidth::Numeric
    }

    fn width(&self, term: &Term) -> IntegerWidth {
        let field = match &term.form {
            TermForm::Column(column) => {
                let table = self.sources[column.source].schema();
                let found =
                    table.columns.iter().find(|it| StoredColumn::of(it).name() == column.name);
                found.and_then(|it| it.path.last().or(table.child.as_ref().map(|(list, _)| list)))
            }
            TermForm::Constant(Constant::Field(field)) => field.path.last(),
            TermForm::Constant(Constant::Literal(SqlValue::Int(number)))
                if i32::try_from(*number).is_err() =>
            {
                let is_bigint = i64::try_from(*number).is_ok();
                return if is_bigint { IntegerWidth::Bigint } else { IntegerWidth::Numeric };
            }
            TermForm::Aggregate(call) => {
                return match (call.function, call.of.as_ref().map(|it| self.width(it))) {
                    (AggregateFunction::Count, _)
                    | (AggregateFunction::Sum, Some(IntegerWidth::Integer))
                    | (_, None) => IntegerWidth::Bigint,
                    (AggregateFunction::Sum, _) => IntegerWidth::Numeric,
                    (_, Some(width)) => width,
                };
            }
            _ => {
                let widths = term.operands().iter().map(|it| self.width(it));
                return widths.max().unwrap_or(IntegerWidth::Integer);
            }
        };
        match field.map(|it| it.kind()) {
            Some(Kind::Int32 | Kind::Sint32 | Kind::Sfixed32) => IntegerWidth::Integer,
            _ => IntegerWidth::Bigint,
        }
    }
}
