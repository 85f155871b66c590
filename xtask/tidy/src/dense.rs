//! Finds the dense forms of Rust: those that save a line, and have to be read twice.

use proc_macro2::{TokenStream, TokenTree};
use syn::parse::Parser;
use syn::punctuated::Punctuated;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Expr, GenericArgument, Lit, Pat, PathArguments, Token, Type};

/// A way of writing that new files must not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DenseForm {
    TupleAssignment,
    MatchOnBoolean,
    FilterAsCondition,
    StringAsError,
    ArgumentNamedIt,
}

impl DenseForm {
    /// What to write instead.
    pub fn advice(self) -> &'static str {
        match self {
            Self::TupleAssignment => "write one statement for each value, not `(a, b) = (x, y)`",
            Self::MatchOnBoolean => "write `if` and `else`, not `match` on a boolean",
            Self::FilterAsCondition => "write `if`, not `.filter(|_| condition)`",
            Self::StringAsError => {
                "give the error a type, or use `anyhow::Result`, not `Result<_, String>`"
            }
            Self::ArgumentNamedIt => "name the closure's argument after the thing, not `it`",
        }
    }
}

/// The dense forms in the text of a file, each with the number of its line.
pub fn dense_forms(text: &str) -> syn::Result<Vec<(usize, DenseForm)>> {
    let mut finder = Finder::default();
    finder.visit_file(&syn::parse_file(text)?);
    finder.found.sort();
    Ok(finder.found)
}

#[derive(Default)]
struct Finder {
    found: Vec<(usize, DenseForm)>,
}

impl Finder {
    fn report(&mut self, place: impl Spanned, form: DenseForm) {
        self.found.push((place.span().start().line, form));
    }

    /// A macro with a syntax of its own, such as `select!`, may still have Rust between its brackets.
    fn visit_tokens(&mut self, tokens: &TokenStream) {
        if let Ok(list) = Punctuated::<Expr, Token![,]>::parse_terminated.parse2(tokens.clone()) {
            for expression in &list {
                self.visit_expr(expression);
            }
        } else if let Ok(statements) = syn::Block::parse_within.parse2(tokens.clone()) {
            for statement in &statements {
                self.visit_stmt(statement);
            }
        } else {
            for token in tokens.clone() {
                if let TokenTree::Group(group) = token {
                    self.visit_tokens(&group.stream());
                }
            }
        }
    }
}

impl Visit<'_> for Finder {
    fn visit_local(&mut self, local: &syn::Local) {
        // With `else`, the tuple is one condition.
        if let Some(init) = &local.init
            && init.diverge.is_none()
            && matches!(without_type(&local.pat), Pat::Tuple(_))
            && matches!(*init.expr, Expr::Tuple(_))
        {
            self.report(local.let_token, DenseForm::TupleAssignment);
        }
        visit::visit_local(self, local);
    }

    fn visit_expr_assign(&mut self, assign: &syn::ExprAssign) {
        if matches!(*assign.left, Expr::Tuple(_)) && matches!(*assign.right, Expr::Tuple(_)) {
            self.report(assign.eq_token, DenseForm::TupleAssignment);
        }
        visit::visit_expr_assign(self, assign);
    }

    fn visit_expr_match(&mut self, expression: &syn::ExprMatch) {
        if expression.arms.iter().any(|arm| is_boolean(&arm.pat)) {
            self.report(expression.match_token, DenseForm::MatchOnBoolean);
        }
        visit::visit_expr_match(self, expression);
    }

    fn visit_expr_method_call(&mut self, call: &syn::ExprMethodCall) {
        if call.method == "filter" && call.args.first().is_some_and(ignores_its_argument) {
            self.report(&call.method, DenseForm::FilterAsCondition);
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_closure(&mut self, closure: &syn::ExprClosure) {
        let mut names = BoundNames::default();
        for input in &closure.inputs {
            names.visit_pat(input);
        }
        for name in names.0.iter().filter(|name| *name == "it") {
            self.report(name, DenseForm::ArgumentNamedIt);
        }
        visit::visit_expr_closure(self, closure);
    }

    fn visit_path_segment(&mut self, segment: &syn::PathSegment) {
        if segment.ident == "Result"
            && let PathArguments::AngleBracketed(generics) = &segment.arguments
            && let Some(GenericArgument::Type(error)) = generics.args.iter().nth(1)
            && is_string(error)
        {
            self.report(&segment.ident, DenseForm::StringAsError);
        }
        visit::visit_path_segment(self, segment);
    }

    fn visit_item_impl(&mut self, block: &syn::ItemImpl) {
        for item in &block.items {
            match item {
                // The trait has chosen the signature, and it may be generated or released.
                syn::ImplItem::Fn(method) if block.trait_.is_some() => {
                    self.visit_block(&method.block);
                }
                _ => self.visit_impl_item(item),
            }
        }
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        self.visit_tokens(&call.tokens);
    }
}

/// The names that a pattern binds.
#[derive(Default)]
struct BoundNames(Vec<syn::Ident>);

impl Visit<'_> for BoundNames {
    fn visit_pat_ident(&mut self, pattern: &syn::PatIdent) {
        self.0.push(pattern.ident.clone());
        visit::visit_pat_ident(self, pattern);
    }
}

fn without_type(pattern: &Pat) -> &Pat {
    match pattern {
        Pat::Type(typed) => &typed.pat,
        _ => pattern,
    }
}

fn is_boolean(pattern: &Pat) -> bool {
    matches!(pattern, Pat::Lit(literal) if matches!(literal.lit, Lit::Bool(_)))
}

fn ignores_its_argument(function: &Expr) -> bool {
    let Expr::Closure(closure) = function else { return false };
    matches!(closure.inputs.first().map(without_type), Some(Pat::Wild(_)))
}

fn is_string(kind: &Type) -> bool {
    let Type::Path(kind) = kind else { return false };
    kind.path.segments.last().is_some_and(|segment| segment.ident == "String")
}
