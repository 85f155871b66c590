//! JSON whose members keep the order in which people want to read them.

use std::fmt;

use serde_json::Value;

/// The text of a JSON object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectText(String);

impl ObjectText {
    pub fn new() -> Self {
        Self::default()
    }

    /// The value must be displayed as JSON.
    pub fn with(mut self, name: &str, value: impl fmt::Display) -> Self {
        self.set(name, value);
        self
    }

    /// Leaves out an empty text.
    pub fn with_text(self, name: &str, text: &str) -> Self {
        if text.is_empty() { self } else { self.with(name, Value::from(text)) }
    }

    pub fn with_some(self, name: &str, value: Option<impl fmt::Display>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self,
        }
    }

    pub fn set(&mut self, name: &str, value: impl fmt::Display) {
        let comma = if self.0.is_empty() { "" } else { "," };
        self.0.push_str(&format!("{comma}{}:{value}", Value::from(name)));
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.0.len()
    }
}

impl<N: AsRef<str>, V: fmt::Display> FromIterator<(N, V)> for ObjectText {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(members: I) -> Self {
        members.into_iter().fold(Self::new(), |all, (name, value)| all.with(name.as_ref(), value))
    }
}

impl fmt::Display for ObjectText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.0)
    }
}

/// The text of a JSON list.
pub fn list(items: impl IntoIterator<Item = impl fmt::Display>) -> String {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    format!("[{}]", items.join(","))
}
