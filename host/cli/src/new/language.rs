//! Asks for the language of a new project.

use std::io::{BufRead, IsTerminal, Write};

use crate::failed::Failed;
use crate::project::Language;

pub fn ask() -> Result<Language, Failed> {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return Err(Failed::usage(
            "which language? pass --lang ts, --lang python, --lang rust or --lang go",
        ));
    }
    let mut stderr = std::io::stderr().lock();
    loop {
        let _ = write!(stderr, "Which language: ts, python, rust or go? [ts] ");
        let _ = stderr.flush();
        let mut answer = String::new();
        let read = std::io::stdin().lock().read_line(&mut answer);
        match (read, answered(&answer)) {
            (Ok(1..), Some(language)) => return Ok(language),
            (Ok(1..), None) => {}
            (Ok(0) | Err(_), _) => return Err(Failed::local("nothing was created")),
        }
    }
}

fn answered(typed: &str) -> Option<Language> {
    match typed.trim().to_lowercase().as_str() {
        "" | "t" | "ts" | "typescript" | "js" | "javascript" => Some(Language::TypeScript),
        "p" | "py" | "python" => Some(Language::Python),
        "r" | "rs" | "rust" => Some(Language::Rust),
        "g" | "go" | "golang" => Some(Language::Go),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_may_be_short_or_absent() {
        assert_eq!(answered("\n"), Some(Language::TypeScript));
        assert_eq!(answered("Python\n"), Some(Language::Python));
        assert_eq!(answered("r"), Some(Language::Rust));
        assert_eq!(answered("cobol"), None);
    }
}
