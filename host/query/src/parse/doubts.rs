//! Finds text that the parser's library accepts, but that PostgreSQL refuses or reads in another way.
//!
//! An operator's query with a doubt is refused. A method's query gets a warning, because deployed modules must keep loading.

use sqlparser::ast::Ident;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan, Whitespace};

use crate::parse::scope::{QueryScope, fault_at};

pub(super) fn of_tokens(tokens: &[TokenWithSpan]) -> Vec<String> {
    let mut doubts = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        let next = tokens.get(index + 1).map(|next| &next.token);
        if let Some(doubt) = of_token(&token.token, next) {
            doubts.push(fault_at(token.span, doubt));
        }
    }
    doubts
}

fn of_token(token: &Token, next: Option<&Token>) -> Option<&'static str> {
    let letters_follow = matches!(next, Some(Token::Word(word)) if word.quote_style.is_none());
    match token {
        Token::Number(_, has_suffix) if *has_suffix || letters_follow => Some(
            "letters follow this number; write it in decimal digits, with a space before the next word",
        ),
        Token::Whitespace(Whitespace::MultiLineComment(comment))
            if comment.contains("/*") || comment.ends_with('/') =>
        {
            Some("this comment has another /*, so PostgreSQL would end it later; remove that")
        }
        Token::Whitespace(Whitespace::SingleLineComment { comment, .. })
            if comment.trim_end().contains('\r') =>
        {
            Some("this comment hides the text after a carriage return; end its line with \\n")
        }
        _ => None,
    }
}

impl QueryScope<'_> {
    pub fn doubt(&mut self, at: Span, doubt: &str) {
        let doubt = fault_at(at, doubt);
        if !self.uses.doubts.contains(&doubt) {
            self.uses.doubts.push(doubt);
        }
    }

    pub fn check_alias(&mut self, alias: &Ident) {
        if alias.quote_style == Some('\'') {
            let doubt = format!(
                "the text {alias} is taken for the name of the column before it; add the missing comma or operator, \
                 or write AS and a name without single quotes"
            );
            self.doubt(alias.span, &doubt);
        }
    }
}
