//! Reads from a guest's source which services belong to entities, and which handlers those have.
//!
//! A .proto does not say whether an action or an entity serves it, and a streamed response means something else for each.
//! The compiler cannot warn of a handler that replaces a trait's default. So this reads tokens, and resolves no names: it
//! misses a service that is imported under another name, or exported by another crate.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::Path;

use proc_macro2::{Delimiter, TokenStream, TokenTree};

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ExportedAs {
    Action,
    Replicated,
    OtherEntity,
}

/// All names are those of Rust, without their modules.
#[derive(Default)]
pub struct Exports {
    /// None if services of several kinds have the name.
    kinds: HashMap<String, Option<ExportedAs>>,
    /// Each trait that is implemented, with one of its functions.
    handlers: HashSet<(String, String)>,
    /// The traits whose implementation names `ConnectionTurn`.
    with_turns: HashSet<String>,
}

impl Exports {
    /// Skips a file that cannot be read, because the compiler reports that.
    pub fn read_folder(&mut self, folder: &Path) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.read_folder(&path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                self.read_text(&fs::read_to_string(path).unwrap_or_default());
            }
        }
    }

    pub fn read_text(&mut self, text: &str) {
        self.read_tokens(text.parse().unwrap_or_default());
    }

    pub fn kind(&self, service: &str) -> Option<ExportedAs> {
        self.kinds.get(service).copied().flatten()
    }

    /// Whether its methods with two streams are connections. If no export tells, the handlers do.
    pub fn has_connections(&self, service: &str) -> bool {
        match self.kind(service) {
            Some(kind) => kind == ExportedAs::OtherEntity,
            None => self.with_turns.contains(service),
        }
    }

    pub fn has_handler(&self, service: &str, method: &str) -> bool {
        self.handlers.contains(&(service.to_owned(), method.to_owned()))
    }

    fn read_tokens(&mut self, tokens: TokenStream) {
        let mut head: Vec<String> = Vec::new();
        for token in tokens {
            let TokenTree::Group(group) = token else {
                head.push(token.to_string());
                continue;
            };
            if matches!(&head[..], [.., name, mark] if name == "export" && mark == "!") {
                self.read_export(&words(group.stream()));
            } else if let Some(service) = word_before(&head, "for") {
                if group.to_string().contains("ConnectionTurn") {
                    self.with_turns.insert(service.clone());
                }
                let body = words(group.stream());
                for pair in body.windows(2).filter(|pair| pair[0] == "fn") {
                    self.handlers.insert((service.clone(), pair[1].clone()));
                }
            } else if group.delimiter() == Delimiter::Brace {
                self.read_tokens(group.stream());
            }
            head.clear();
        }
    }

    fn read_export(&mut self, words: &[String]) {
        for line in words.split(|word| word == ";") {
            let (kind, service) = match line.first().map(String::as_str) {
                Some("action") => (ExportedAs::Action, word_before(line, ",").or(line.last())),
                Some("replicated") => (ExportedAs::Replicated, entity_service(line)),
                _ => (ExportedAs::OtherEntity, entity_service(line)),
            };
            let Some(service) = service else { continue };
            let known = self.kinds.entry(service.clone()).or_insert(Some(kind));
            if *known != Some(kind) {
                *known = None;
            }
        }
    }
}

fn entity_service(line: &[String]) -> Option<&String> {
    line.windows(3).find(|words| words[1] == "," && words[2] == "journal")?.first()
}

fn word_before<'a>(words: &'a [String], next: &str) -> Option<&'a String> {
    words.windows(2).find(|pair| pair[1] == next)?.first()
}

/// Leaves out all that stands in brackets.
fn words(tokens: TokenStream) -> Vec<String> {
    let outer = tokens.into_iter().filter(|token| !matches!(token, TokenTree::Group(_)));
    outer.map(|token| token.to_string()).collect()
}
