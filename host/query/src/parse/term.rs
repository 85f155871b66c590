//! Expressions that have a value, and their types.

use sqlparser::ast::{self, BinaryOperator, DataType, Expr, Spanned, UnaryOperator};

use crate::decimal::SqlDecimal;
use crate::limits::{QUERY_DEPTH_MAX, QUERY_EXPRESSIONS_MAX};
use crate::parse::scope::{QueryScope, comparable, fault_at};
use crate::parse::tokens::excerpt;
use crate::tree::{Arithmetic, Comparator, Constant, SqlEdition, Term, TermForm};
use crate::value::{SqlType, SqlValue};
use stead_common::names;

impl QueryScope<'_> {
    pub fn term(&mut self, expr: &Expr) -> Result<Term, String> {
        self.deeper(|scope| scope.read_term(expr))
    }

    pub fn deeper<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, String>,
    ) -> Result<T, String> {
        if self.depth == QUERY_DEPTH_MAX {
            return Err(format!("an expression is more than {QUERY_DEPTH_MAX} levels deep"));
        }
        self.expressions += 1;
        if self.expressions > QUERY_EXPRESSIONS_MAX {
            return Err(
                "BETWEEN and CASE repeat their operands too often; nest fewer of them".into()
            );
        }
        self.depth += 1;
        let read = read(self);
        self.depth -= 1;
        read
    }

    fn read_term(&mut self, expr: &Expr) -> Result<Term, String> {
        let fault = |fault: &str| fault_at(expr.span(), fault);
        if let Some(condition) = self.condition_as_term(expr)? {
            return Ok(condition);
        }
        match expr {
            Expr::Nested(inner) => self.term(inner),
            Expr::Identifier(name) => self.column(std::slice::from_ref(name), expr),
            Expr::CompoundIdentifier(path) => self.column(path, expr),
            Expr::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(name), span }) => {
                let field = self.field(name, *span)?;
                let (kind, is_nullable) = (field.kind, field.is_nullable);
                let enumeration = field.enumeration.clone();
                let form = TermForm::Constant(Constant::Field(field));
                comparable(Term { form, kind, is_nullable, enumeration }, expr)
            }
            Expr::Value(value) => literal(&value.value, "", self.edition).map_err(|it| fault(&it)),
            Expr::UnaryOp { op: UnaryOperator::Minus, expr: inner } => match &**inner {
                Expr::Value(ast::ValueWithSpan {
                    value: number @ ast::Value::Number(..), ..
                }) => literal(number, "-", self.edition).map_err(|it| fault(&it)),
                _ => {
                    let both = [Term::literal(SqlValue::Int(0), SqlType::Int), self.term(inner)?];
                    self.arithmetic(Arithmetic::Subtract, both, expr)
                }
            },
            Expr::TypedString(typed)
                if matches!(typed.data_type, DataType::Timestamp(..) | DataType::Date) =>
            {
                match &typed.value.value {
                    ast::Value::SingleQuotedString(text) => self.time(text, Some(&typed.data_type)),
                    other => literal(other, "", self.edition),
                }
                .map_err(|it| fault(&it))
            }
            Expr::BinaryOp { left, op, right } => {
                let operator = match op {
                    BinaryOperator::Plus => Arithmetic::Add,
                    BinaryOperator::Minus => Arithmetic::Subtract,
                    BinaryOperator::Multiply => Arithmetic::Multiply,
                    BinaryOperator::Divide => Arithmetic::Divide,
                    _ => {
                        return Err(fault(&format!(
                            "`{op}` gives no value here; there are + - * and /"
                        )));
                    }
                };
                match (&**left, &**right) {
                    (time, Expr::Interval(interval)) => self.shifted(time, operator, interval),
                    _ => {
                        let both = [self.term(left)?, self.term(right)?];
                        self.arithmetic(operator, both, expr)
                    }
                }
            }
            Expr::Function(call) => self.function(call),
            Expr::Subquery(_) => Err(fault("only EXISTS takes a subquery; use JOIN")),
            Expr::Interval(_) => {
                Err(fault("an interval follows a timestamp, as in now() - INTERVAL '7 days'"))
            }
            Expr::Case { operand, conditions, else_result, .. } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            _ => Err(fault(&format!(
                "queries of views have no value like {}",
                excerpt(&expr.to_string())
            ))),
        }
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        branches: &[ast::CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<Term, String> {
        self.second_edition()?;
        let mut conditions = Vec::new();
        for ast::CaseWhen { condition, .. } in branches {
            conditions.push(match operand {
                Some(operand) => self.compare(Comparator::Equal, operand, condition)?,
                None => self.condition_without_search(condition)?,
            });
        }
        let is_value =
            |expr: &&Expr| !matches!(expr, Expr::Value(it) if it.value == ast::Value::Null);
        let written = branches.iter().map(|it| Some(&it.result)).chain([otherwise]);
        let written: Vec<Option<&Expr>> = written.map(|it| it.filter(is_value)).collect();
        let (values, null) =
            self.alternatives(&written.iter().flatten().copied().collect::<Vec<_>>())?;
        let mut values = values.into_iter();
        let result =
            |it: &Option<&Expr>| it.and_then(|_| values.next()).unwrap_or_else(|| null.clone());
        let results: Vec<Term> = written.iter().map(result).collect();
        let is_nullable = results.iter().any(|it| it.is_nullable);
        Ok(Term { form: TermForm::Case(conditions, results), is_nullable, ..null })
    }

    /// Gives expressions one type, and returns them with the null of that type.
    pub fn alternatives(&mut self, written: &[&Expr]) -> Result<(Vec<Term>, Term), String> {
        let mut all: Vec<Term> = Vec::new();
        for expr in written {
            let mut next = comparable(self.term(expr)?, expr)?;
            for before in &mut all {
                let both = self.unify([before.clone(), next]);
                [*before, next] = both.map_err(|fault| fault_at(expr.span(), &fault))?;
            }
            all.push(next);
        }
        let kind =
            all.iter().map(|it| it.kind).max().ok_or("CASE needs a result that is not NULL")?;
        let enumeration = all[0].enumeration.clone();
        Ok((all, Term { is_nullable: true, enumeration, ..Term::literal(SqlValue::Null, kind) }))
    }

    /// Gives two expressions the same type.
    pub fn unify(&self, [one, other]: [Term; 2]) -> Result<[Term; 2], String> {
        let one = self.adapt(one, &other)?;
        let other = self.adapt(other, &one)?;
        let is_same = one.kind == other.kind || one.kind.is_integer() && other.kind.is_integer();
        let enumerations = one.enumeration.as_ref().zip(other.enumeration.as_ref());
        if !is_same || enumerations.is_some_and(|(one, other)| one != other) {
            return Err(format!("{} does not go with {}", type_name(&one), type_name(&other)));
        }
        Ok([one, other])
    }

    /// Converts an expression to the type of another, if there is a conversion.
    fn adapt(&self, term: Term, to: &Term) -> Result<Term, String> {
        let converted =
            |value| Term { enumeration: to.enumeration.clone(), ..Term::literal(value, to.kind) };
        Ok(match (&term.form, term.kind, to.kind) {
            (TermForm::Constant(Constant::Literal(SqlValue::Text(name))), _, SqlType::Int)
                if to.enumeration.is_some() =>
            {
                let values: Vec<_> = to.enumeration.iter().flat_map(|it| it.values()).collect();
                let Some(value) = values.iter().find(|value| value.name() == name) else {
                    let what = format!("{} has no value {name}", type_name(to));
                    return Err(names::unknown(&what, name, values.iter().map(|it| it.name())));
                };
                converted(SqlValue::Int(value.number().into()))
            }
            (TermForm::Constant(Constant::Literal(SqlValue::Text(text))), _, SqlType::Time) => {
                self.time(text, None)?
            }
            (
                TermForm::Constant(Constant::Claim(_) | Constant::OptionalClaim(_)),
                SqlType::Text,
                SqlType::Int | SqlType::Wide | SqlType::Bool,
            ) => Term { kind: to.kind, ..term },
            (
                _,
                SqlType::Int | SqlType::Wide | SqlType::Decimal,
                SqlType::Decimal | SqlType::Float,
            ) => term.converted(to.kind),
            _ => term,
        })
    }

    fn column(&mut self, path: &[ast::Ident], expr: &Expr) -> Result<Term, String> {
        let (name, mut columns) = self.columns(path)?;
        match columns.swap_remove(0) {
            (end, term) if end.is_empty() => Ok(term),
            (end, _) => {
                let fault =
                    format!("{name} is a message; name one of its fields, like {name}{end}");
                Err(fault_at(expr.span(), &fault))
            }
        }
    }
}

fn literal(value: &ast::Value, sign: &str, edition: SqlEdition) -> Result<Term, String> {
    Ok(match value {
        ast::Value::Number(digits, _) if digits.contains(['.', 'e', 'E']) => {
            let text = format!("{sign}{digits}");
            match SqlDecimal::parse(&text).filter(|_| edition == SqlEdition::Second) {
                Some(number) => Term::literal(SqlValue::decimal(number), SqlType::Decimal),
                None => {
                    let number = text.parse().map_err(|_| "this is no number")?;
                    Term::literal(SqlValue::float(number), SqlType::Float)
                }
            }
        }
        ast::Value::Number(digits, _) => {
            let number = format!("{sign}{digits}").parse().ok();
            let number = number.filter(|it| (i64::MIN.into()..=u64::MAX.into()).contains(it));
            let number = SqlValue::Int(number.ok_or("an integer has at most 64 bits")?);
            let kind = if number.fits(SqlType::Int) { SqlType::Int } else { SqlType::Wide };
            Term::literal(number, kind)
        }
        ast::Value::SingleQuotedString(text) => Term::literal(SqlValue::text(text), SqlType::Text),
        ast::Value::Boolean(value) => Term::literal(SqlValue::Bool(*value), SqlType::Bool),
        ast::Value::Null => return Err("nothing equals NULL; write IS NULL or IS NOT NULL".into()),
        _ => return Err("a literal is a number, TRUE, FALSE, or text in single quotes".into()),
    })
}

pub(super) fn type_name(term: &Term) -> &str {
    term.enumeration.as_ref().map_or(term.kind.name(), |it| it.name())
}
