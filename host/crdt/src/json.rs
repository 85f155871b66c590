//! Data as operators see them.

use serde_json::{Map, Value, json};

use crate::data::Data;
use crate::entries::Entries;
use crate::node::{Node, saturated};

impl Data {
    /// The fields with their present values. Bytes that are not text are written in hexadecimal, with `0x`.
    pub fn to_json(&self) -> Value {
        object(&self.unpacked().fields)
    }
}

fn object(entries: &Entries) -> Value {
    let mut object = Map::new();
    for entry in entries.iter() {
        let mut key = text(&entry.key);
        // A field has data of several types if a newer version of the function has changed its type.
        while object.contains_key(&key) {
            key.push('\'');
        }
        object.insert(key, value(&entry.node));
    }
    Value::Object(object)
}

fn value(node: &Node) -> Value {
    match node {
        Node::Flag(_) => true.into(),
        Node::Counter(dots) => saturated(dots.newest().map(|(_, n)| i128::from(*n)).sum()).into(),
        Node::Votes(dots) => {
            let votes = dots.iter().map(|(dot, vote)| (dot.replica.0.to_string(), json!(vote)));
            Value::Object(votes.collect())
        }
        Node::Register(dots) => {
            Node::present(dots).map_or(Value::Null, |(_, stamped)| text(&stamped.value).into())
        }
        Node::Set(elements) => elements.iter().map(|entry| text(&entry.key)).collect(),
        Node::Map(entries) => object(entries),
    }
}

fn text(bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) if !text.chars().any(char::is_control) => text.to_owned(),
        _ => bytes.iter().fold("0x".to_owned(), |hex, byte| format!("{hex}{byte:02x}")),
    }
}
