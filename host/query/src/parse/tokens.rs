//! From text to syntax, within bounds.

use sqlparser::ast::{Expr, Query};
use sqlparser::dialect::{AnsiDialect, Dialect, Precedence};
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

use crate::limits::{QUERY_BYTES_MAX, QUERY_NESTING_MAX, QUERY_TOKENS_MAX};
use crate::parse::scope::fault_at;

/// Reserves fewer words than a database does, so that fields like `user` need no quotes.
#[derive(Debug)]
struct ViewDialect;

impl Dialect for ViewDialect {
    fn is_identifier_start(&self, character: char) -> bool {
        character.is_ascii_alphabetic() || character == '_'
    }

    fn is_identifier_part(&self, character: char) -> bool {
        character.is_ascii_alphanumeric() || character == '_'
    }

    /// In PostgreSQL, `a = b IN (..)` is `a = (b IN (..))`, and likewise with BETWEEN and LIKE.
    fn prec_value(&self, precedence: Precedence) -> u8 {
        match precedence {
            Precedence::Eq => AnsiDialect {}.prec_value(Precedence::Is) + 1,
            other => AnsiDialect {}.prec_value(other),
        }
    }

    fn supports_filter_during_aggregation(&self) -> bool {
        true
    }

    fn supports_numeric_literal_underscores(&self) -> bool {
        true
    }

    fn supports_notnull_operator(&self) -> bool {
        true
    }

    fn get_next_precedence(&self, parser: &Parser) -> Option<Result<u8, ParserError>> {
        is_before_isnull(parser).then(|| Ok(self.prec_value(Precedence::Is)))
    }

    fn parse_infix(
        &self,
        parser: &mut Parser,
        operand: &Expr,
        _precedence: u8,
    ) -> Option<Result<Expr, ParserError>> {
        if !is_before_isnull(parser) {
            return None;
        }
        parser.advance_token();
        Some(Ok(Expr::IsNull(Box::new(operand.clone()))))
    }
}

/// The library does not know this operator, and would take it for an alias.
fn is_before_isnull(parser: &Parser) -> bool {
    let Token::Word(word) = &parser.peek_token_ref().token else { return false };
    word.quote_style.is_none() && word.value.eq_ignore_ascii_case("isnull")
}

pub(super) fn tokens_of(text: &str) -> Result<Vec<TokenWithSpan>, String> {
    if text.len() > QUERY_BYTES_MAX {
        return Err(format!("the query has {} bytes; the limit is {QUERY_BYTES_MAX}", text.len()));
    }
    let mut tokens =
        Tokenizer::new(&ViewDialect, text).tokenize_with_location().map_err(|error| {
            format!(
                "line {}, column {}: {}",
                error.location.line, error.location.column, error.message
            )
        })?;
    let mut words = tokens.iter().filter(|it| !matches!(it.token, Token::Whitespace(_)));
    if !words.next().is_some_and(|first| first.to_string().eq_ignore_ascii_case("select")) {
        return Err("a query begins with SELECT; it only reads".into());
    }
    if words.count() >= QUERY_TOKENS_MAX {
        return Err(format!("the query has more than {QUERY_TOKENS_MAX} words and signs"));
    }
    for token in &mut tokens {
        if let Token::Number(digits, _) = &mut token.token {
            digits.retain(|digit| digit != '_');
        }
    }
    Ok(tokens)
}

pub(super) fn syntax_of(tokens: Vec<TokenWithSpan>) -> Result<Box<Query>, String> {
    let parser = Parser::new(&ViewDialect).with_recursion_limit(QUERY_NESTING_MAX);
    let mut parser = parser.with_tokens_with_locations(tokens);
    let query = parser.parse_query().map_err(reason)?;
    let has_ended = parser.consume_token(&Token::SemiColon);
    match parser.next_token() {
        next if next.token == Token::EOF => Ok(query),
        next if has_ended => {
            Err(fault_at(next.span, "a query is one statement; nothing may follow its semicolon"))
        }
        next => Err(fault_at(
            next.span,
            &format!(
                "{} is not expected here; if the query is several strings, each must end with a space",
                excerpt(&next.to_string())
            ),
        )),
    }
}

fn reason(error: ParserError) -> String {
    let (ParserError::ParserError(text) | ParserError::TokenizerError(text)) = error else {
        return "the query is nested too deeply".into();
    };
    let text = text.replace("Expected: ", "expected ");
    let text = text.replace("expected (, found: :", "a list is in parentheses, as in IN (:ids)");
    if let Some((expected, _)) = text.split_once(", found: EOF") {
        return format!("the query ends too early: {expected}");
    }
    match text.rsplit_once(" at Line: ") {
        Some((what, at)) => format!("line {}: {what}", at.replace("Column:", "column")),
        None => text,
    }
}

/// The beginning of a part of the query, in quotes.
pub(super) fn excerpt(text: &str) -> String {
    let shown: String = text.chars().take(40).collect();
    format!("`{shown}{}`", if shown.len() < text.len() { ".." } else { "" })
}
