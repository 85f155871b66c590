//! Splits JavaScript into tokens, so that a sample in a string or a comment is not taken for code. It is no parser.

pub struct ScriptToken<'a> {
    /// A word, a sign, or a string with its quotes.
    pub text: &'a str,
    /// The number of open braces.
    pub depth: usize,
}

impl<'a> ScriptToken<'a> {
    pub fn string(&self) -> Option<&'a str> {
        self.text.strip_prefix(['"', '\''])?.strip_suffix(['"', '\''])
    }
}

pub fn tokens(mut rest: &str) -> Vec<ScriptToken<'_>> {
    let mut tokens: Vec<ScriptToken<'_>> = Vec::new();
    // For each open brace, whether a template goes on after it.
    let mut braces = Vec::new();
    loop {
        rest = skip_blanks(rest);
        let Some(first) = rest.chars().next() else { return tokens };
        let is_template = first == '`' || (first == '}' && braces.pop() == Some(true));
        let length = match first {
            _ if is_template => literal_length(rest, b'`'),
            '"' => literal_length(rest, b'"'),
            '\'' => literal_length(rest, b'\''),
            '/' if !tokens.last().is_some_and(ends_operand) => literal_length(rest, b'/'),
            _ if is_of_word(first) => rest.find(|next| !is_of_word(next)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        let (text, after) = rest.split_at(length);
        tokens.push(ScriptToken { text, depth: braces.len() });
        if text == "{" || (is_template && text.ends_with("${")) {
            braces.push(is_template);
        }
        rest = after;
    }
}

/// The first tokens. Texts beyond the end are empty.
pub fn texts<'a, const N: usize>(tokens: &[ScriptToken<'a>]) -> [&'a str; N] {
    std::array::from_fn(|at| tokens.get(at).map_or("", |token| token.text))
}

fn skip_blanks(mut rest: &str) -> &str {
    loop {
        rest = rest.trim_start();
        let end = match rest.get(..2) {
            Some("//" | "#!") => "\n",
            Some("/*") => "*/",
            _ => return rest,
        };
        rest = rest[2..].split_once(end).map_or("", |(_, after)| after);
    }
}

fn is_of_word(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '$')
}

/// After an operand, a slash divides. Elsewhere it begins a regular expression.
fn ends_operand(token: &ScriptToken<'_>) -> bool {
    !matches!(token.text, "return" | "case" | "else")
        && token.text.ends_with(|last| is_of_word(last) || ")]\"'`".contains(last))
}

/// Only a template goes beyond its line, so a misjudged sign spoils no more than that line.
fn literal_length(text: &str, end: u8) -> usize {
    let mut is_in_class = false;
    let mut bytes = text.bytes().enumerate().skip(1);
    while let Some((at, byte)) = bytes.next() {
        match byte {
            b'\\' => {
                bytes.next();
            }
            b'[' | b']' if end == b'/' => is_in_class = byte == b'[',
            b'$' if end == b'`' && text[at..].starts_with("${") => return at + 2,
            b'\n' if end != b'`' => return at,
            _ if byte == end && !is_in_class => return at + 1,
            _ => {}
        }
    }
    text.len()
}
