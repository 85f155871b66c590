//! Expressions that are true or false.

use sqlparser::ast::{self, BinaryOperator, Expr, InTarget, Spanned, UnaryOperator};

use crate::parse::function::PlainCall;
use crate::parse::scope::{QueryScope, comparable, fault_at};
use crate::parse::term::type_name;
use crate::tree::{Comparator, Constant, ListItem, QueryCondition, Term, TermForm};
use crate::value::{SqlType, SqlValue};

const NO_PATTERNS: &str = "there are no patterns, except LIKE 'text%'; use starts_with(column, :text), or \
     matches(column, :words), which ignores case";

impl QueryScope<'_> {
    /// A condition about one row, in the clause of this name.
    pub fn row_condition(&mut self, expr: &Expr, clause: &str) -> Result<QueryCondition, String> {
        let condition = self.condition(expr)?;
        if condition.terms().into_iter().any(Term::has_aggregate) {
            let fault = format!("{clause} cannot have an aggregate; use HAVING");
            return Err(fault_at(expr.span(), &fault));
        }
        if clause == "FILTER" && condition.has_search() {
            return Err(fault_at(expr.span(), "matches belongs into WHERE or ON"));
        }
        Ok(condition)
    }

    pub fn condition(&mut self, expr: &Expr) -> Result<QueryCondition, String> {
        self.deeper(|scope| scope.read_condition(expr))
    }

    pub fn condition_without_search(&mut self, expr: &Expr) -> Result<QueryCondition, String> {
        let condition = Some(self.condition(expr)?).filter(|it| !it.has_search());
        condition.ok_or_else(|| fault_at(expr.span(), "matches belongs into WHERE or ON"))
    }

    /// None unless the expression has the form of a condition.
    pub fn condition_as_term(&mut self, expr: &Expr) -> Result<Option<Term>, String> {
        let is_nullable = match expr {
            Expr::IsNull(_) | Expr::IsNotNull(_) | Expr::Exists { .. } => false,
            Expr::UnaryOp { op: UnaryOperator::Not, .. }
            | Expr::BinaryOp { op: BinaryOperator::And | BinaryOperator::Or, .. }
            | Expr::Between { .. }
            | Expr::In { .. }
            | Expr::Like { .. } => true,
            Expr::BinaryOp { op, .. } if comparator(op).is_some() => true,
            Expr::Function(call)
                if matches!(&*PlainCall::of(call)?.name, "starts_with" | "matches") =>
            {
                true
            }
            _ => return Ok(None),
        };
        self.second_edition()?;
        let form = TermForm::Condition(Box::new(self.condition_without_search(expr)?));
        Ok(Some(Term::new(form, SqlType::Bool, is_nullable)))
    }

    fn read_condition(&mut self, expr: &Expr) -> Result<QueryCondition, String> {
        let fault = |fault: &str| fault_at(expr.span(), fault);
        let negated = |is_negated: bool, condition| match is_negated {
            true => QueryCondition::Not(Box::new(condition)),
            false => condition,
        };
        Ok(match expr {
            Expr::Nested(inner) => self.condition(inner)?,
            Expr::UnaryOp { op: UnaryOperator::Not, expr } => negated(true, self.condition(expr)?),
            Expr::BinaryOp { op: op @ (BinaryOperator::And | BinaryOperator::Or), .. } => {
                let all = chain(expr, op).into_iter().map(|part| self.condition(part));
                let all = all.collect::<Result<_, _>>()?;
                if *op == BinaryOperator::And {
                    QueryCondition::And(all)
                } else {
                    QueryCondition::Or(all)
                }
            }
            Expr::BinaryOp { left, op, right } => {
                let comparator =
                    comparator(op).ok_or_else(|| fault(&format!("`{op}` is no comparison")))?;
                if is_comparison(left) {
                    self.doubt(expr.span(), "comparisons form no chain; use AND, or parentheses");
                }
                self.compare(comparator, left, right)?
            }
            Expr::Between { expr, negated: is_negated, low, high } => {
                let from = self.compare(Comparator::AtLeast, expr, low)?;
                let to = self.compare(Comparator::AtMost, expr, high)?;
                negated(*is_negated, QueryCondition::And(vec![from, to]))
            }
            Expr::Exists { subquery, negated: is_negated } => {
                negated(*is_negated, self.exists(subquery)?)
            }
            Expr::IsNull(inner) => self.is_null(inner)?,
            Expr::IsNotNull(inner) => negated(true, self.is_null(inner)?),
            Expr::In { expr, target: InTarget::List(list), negated: is_negated, global: false } => {
                negated(*is_negated, self.is_in(expr, list)?)
            }
            Expr::In { .. } => {
                return Err(fault(
                    "IN takes a list, as in (1, 2) or (:ids); for a subquery, use JOIN or EXISTS",
                ));
            }
            Expr::Like { negated: is_negated, any: false, expr, pattern, escape_char: None } => {
                let pattern = self.literal_text(pattern).ok().flatten().unwrap_or_default();
                let prefix = pattern.strip_suffix('%').filter(|it| !it.contains(['%', '_', '\\']));
                let prefix =
                    Constant::Literal(SqlValue::text(prefix.ok_or_else(|| fault(NO_PATTERNS))?));
                negated(*is_negated, QueryCondition::StartsWith(self.text_column(expr)?, prefix))
            }
            Expr::Like { .. }
            | Expr::ILike { .. }
            | Expr::SimilarTo { .. }
            | Expr::RLike { .. } => {
                return Err(fault(NO_PATTERNS));
            }
            Expr::Function(call) => {
                match (&*PlainCall::of(call)?.name, &PlainCall::of(call)?.arguments[..]) {
                    ("starts_with", [column, prefix]) => QueryCondition::StartsWith(
                        self.text_column(column)?,
                        self.constant_text(prefix)?,
                    ),
                    ("matches", [first, others @ .., search]) => {
                        self.matches(first, others, search)?
                    }
                    ("starts_with" | "matches", _) => {
                        return Err(fault("this takes a column and a text"));
                    }
                    _ => self.is_true(expr)?,
                }
            }
            _ => self.is_true(expr)?,
        })
    }

    fn is_true(&mut self, expr: &Expr) -> Result<QueryCondition, String> {
        let term = self.term(expr)?;
        if term.kind != SqlType::Bool {
            let fault = format!("a condition is expected here, not {}", type_name(&term));
            return Err(fault_at(expr.span(), &fault));
        }
        let both = [term, Term::literal(SqlValue::Bool(true), SqlType::Bool)];
        Ok(QueryCondition::Compare(Comparator::Equal, Box::new(both)))
    }

    fn is_null(&mut self, expr: &Expr) -> Result<QueryCondition, String> {
        if let Some((ListItem::Field(list), _)) = self.list(expr)? {
            let form = TermForm::Constant(Constant::Field(list));
            return Ok(QueryCondition::IsNull(Term::new(form, SqlType::Json, true)));
        }
        let term = self.term(expr)?;
        let is_field =
            matches!(term.form, TermForm::Column(_) | TermForm::Constant(Constant::Field(_)));
        if is_field && !term.is_nullable {
            let fault = format!(
                "{expr} is never null; declare it `optional`, or compare it with its default"
            );
            return Err(fault_at(expr.span(), &fault));
        }
        Ok(QueryCondition::IsNull(term))
    }

    pub fn compare(
        &mut self,
        comparator: Comparator,
        left: &Expr,
        right: &Expr,
    ) -> Result<QueryCondition, String> {
        let both = [comparable(self.term(left)?, left)?, comparable(self.term(right)?, right)?];
        let both = self
            .unify(both)
            .map_err(|it| fault_at(left.span(), &format!("in this comparison, {it}")));
        let [one, other] = both?;
        if one == other && one.as_column().is_some() {
            let fault = "this compares a column with itself; a field of the request is written with a colon before it";
            return Err(fault_at(right.span(), fault));
        }
        Ok(match one.as_column().is_none() && other.as_column().is_some() {
            true => QueryCondition::Compare(comparator.mirrored(), Box::new([other, one])),
            false => QueryCondition::Compare(comparator, Box::new([one, other])),
        })
    }

    fn is_in(&mut self, expr: &Expr, list: &[Expr]) -> Result<QueryCondition, String> {
        let mut term = comparable(self.term(expr)?, expr)?;
        let mut items = Vec::new();
        for expr in list {
            let (many, like) = match self.list(expr)? {
                Some((many, like)) => (Some(many), like),
                None => (None, self.term(expr)?),
            };
            let both = self
                .unify([term, like])
                .map_err(|it| fault_at(expr.span(), &format!("in this list, {it}")));
            let like;
            [term, like] = both?;
            let item = many.or_else(|| like.as_constant().cloned().map(ListItem::One));
            let unfit =
                || fault_at(expr.span(), "a list has literals, fields of the request and claims");
            items.push(item.ok_or_else(unfit)?);
        }
        Ok(QueryCondition::In(term, items))
    }

    /// An item with many values, and an expression with the type of one.
    fn list(&mut self, expr: &Expr) -> Result<Option<(ListItem, Term)>, String> {
        match expr {
            Expr::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(name), span }) => {
                let field = self.field(name, *span)?;
                let kind = field.path.last().filter(|it| it.is_list()).map(|it| it.kind());
                let Some((kind, of)) = kind.and_then(|it| Some((SqlType::of(&it)?, it))) else {
                    return Ok(None);
                };
                let like = Term {
                    enumeration: of.as_enum().cloned(),
                    ..Term::literal(SqlValue::Null, kind)
                };
                Ok(Some((ListItem::Field(field), like)))
            }
            Expr::Function(call) => {
                match (&*PlainCall::of(call)?.name, &PlainCall::of(call)?.arguments[..]) {
                    ("claims", [name]) => {
                        let name = self.claim_name(name)?;
                        let like = Term::new(
                            TermForm::Constant(Constant::Claim(name.clone())),
                            SqlType::Text,
                            false,
                        );
                        Ok(Some((ListItem::Claims(name), like)))
                    }
                    _ => Ok(None),
                }
            }
            _ => Ok(None),
        }
    }

    fn text_column(&mut self, expr: &Expr) -> Result<Term, String> {
        let term = self.term(expr)?;
        if term.as_column().is_none() {
            self.second_edition()?;
        }
        let is_fit = term.kind == SqlType::Text && term.has_column();
        is_fit.then_some(term).ok_or_else(|| fault_at(expr.span(), "this must be a column of text"))
    }

    fn matches(
        &mut self,
        first: &Expr,
        others: &[&Expr],
        search: &Expr,
    ) -> Result<QueryCondition, String> {
        let (mut source, mut columns) = (None, Vec::new());
        for expr in [first].iter().chain(others) {
            let term = self.text_column(expr)?;
            let column = term
                .as_column()
                .filter(|it| self.own_sources().contains(&it.source))
                .filter(|it| it.has_rest && *source.get_or_insert(it.source) == it.source);
            let unfit = || {
                fault_at(expr.span(), "matches searches string fields of one table of its own FROM")
            };
            columns.push(column.ok_or_else(unfit)?.name.clone());
        }
        Ok(QueryCondition::Matches(source.unwrap_or(0), columns, self.constant_text(search)?))
    }
}

impl QueryCondition {
    pub(crate) fn has_search(&self) -> bool {
        match self {
            Self::And(all) | Self::Or(all) => all.iter().any(Self::has_search),
            Self::Not(inner) => inner.has_search(),
            other => matches!(other, Self::Matches(..)),
        }
    }
}

/// The operands of `a AND b AND c`.
fn chain<'e>(mut expr: &'e Expr, operator: &BinaryOperator) -> Vec<&'e Expr> {
    let mut parts = Vec::new();
    while let Expr::BinaryOp { left, op, right } = expr
        && op == operator
    {
        parts.push(&**right);
        expr = left;
    }
    parts.push(expr);
    parts.reverse();
    parts
}

fn is_comparison(expr: &Expr) -> bool {
    matches!(expr, Expr::BinaryOp { op, .. } if comparator(op).is_some())
}

fn comparator(operator: &BinaryOperator) -> Option<Comparator> {
    Some(match operator {
        BinaryOperator::Eq => Comparator::Equal,
        BinaryOperator::NotEq => Comparator::NotEqual,
        BinaryOperator::Lt => Comparator::Less,
        BinaryOperator::LtEq => Comparator::AtMost,
        BinaryOperator::Gt => Comparator::Greater,
        BinaryOperator::GtEq => Comparator::AtLeast,
        _ => return None,
    })
}
