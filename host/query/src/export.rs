//! A page of an operator's query as part of a file: JSON lines, or CSV.

use std::fmt::Write as _;

use serde_json::Value as Json;

use crate::ad_hoc::AdHocPage;
use crate::value::SqlType;
use stead_common::text::printable_json;

/// A spreadsheet computes a cell that begins with one of these, even in quotes. In East Asia, also with the wide forms.
const FORMULA_SIGNS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
/// Without it, Excel reads a file in the code page of its system.
const BYTE_ORDER_MARK: char = '\u{feff}';

impl AdHocPage {
    /// An object for each row, with the columns in their order.
    pub fn json_lines(&self, columns: &[(String, &str)]) -> String {
        let names: Vec<Json> = columns.iter().map(|(name, _)| name.as_str().into()).collect();
        let mut text = String::new();
        for row in &self.rows {
            let fields = names.iter().zip(row).map(|(name, value)| format!("{name}:{value}"));
            let _ = writeln!(text, "{{{}}}", fields.collect::<Vec<_>>().join(","));
        }
        printable_json(&text).into_owned()
    }

    /// The first page of a file begins with the names of the columns.
    pub fn csv(&self, columns: &[(String, &str)], is_first: bool) -> String {
        let mut text = String::new();
        if is_first {
            text.push(BYTE_ORDER_MARK);
            text += &record(columns.iter().map(|(name, _)| quoted(name)));
        }
        for row in &self.rows {
            text += &record(columns.iter().zip(row).map(|((_, kind), json)| field(json, kind)));
        }
        text
    }
}

fn record(fields: impl Iterator<Item = String>) -> String {
    let line = fields.collect::<Vec<_>>().join(",");
    // Readers skip an empty line.
    if line.is_empty() { "\"\"\r\n".into() } else { line + "\r\n" }
}

/// Texts always have quotes, which tell an empty one from null.
fn field(json: &str, kind: &str) -> String {
    let is_bare = [SqlType::Bool, SqlType::Int, SqlType::Float].map(SqlType::name).contains(&kind);
    match json {
        "null" => String::new(),
        _ if is_bare => json.trim_matches('"').into(),
        _ if kind == SqlType::Json.name() => quoted(json),
        _ => quoted(&serde_json::from_str::<String>(json).unwrap_or_else(|_| json.into())),
    }
}

fn quoted(text: &str) -> String {
    // `'=1` gets another apostrophe, or `stead bulk` could not tell it from `=1`.
    let rest = text.trim_start_matches('\'');
    // Some spreadsheets drop white space and control characters before they look for a formula.
    let visible = rest.trim_start_matches(|it: char| it.is_whitespace() || it.is_control());
    let is_formula = visible.starts_with(FORMULA_SIGNS) || rest.starts_with(['\t', '\r', '\n']);
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page(row: &[&str]) -> AdHocPage {
        AdHocPage { rows: vec![row.iter().map(|it| (*it).into()).collect()], next_page_token: None }
    }

    #[test]
    fn a_text_never_becomes_a_formula() {
        for text in ["=1+1", "+1", "-1", "@A1", "\tx", "\rx", "\nx", "  =1", "\0=1", "＝1"] {
            assert_eq!(field(&Json::from(text).to_string(), "text"), format!("\"'{text}\""));
        }
        assert_eq!(field(r#""+/8=""#, "bytes"), r#""'+/8=""#);
        assert_eq!(field(r#""a=\"b\",\n""#, "text"), "\"a=\"\"b\"\",\n\"");
    }

    #[test]
    fn other_values_keep_their_type_in_csv() {
        for (json, kind, expected) in [
            ("-5", "integer", "-5"),
            (r#""-9223372036854775808""#, "integer", "-9223372036854775808"),
            ("-1.5e-7", "double", "-1.5e-7"),
            (r#""NaN""#, "double", "NaN"),
            ("true", "bool", "true"),
            ("null", "text", ""),
            (r#""""#, "text", r#""""#),
            (r#""null""#, "text", r#""null""#),
            (r#"["a"]"#, "json", r#""[""a""]""#),
            ("7", "enum", r#""7""#),
        ] {
            assert_eq!(field(json, kind), expected);
        }
    }

    #[test]
    fn only_the_first_page_has_a_header_and_no_line_is_empty() {
        let columns = [("-a".to_owned(), "integer")];
        assert_eq!(page(&["1"]).csv(&columns, true), "\u{feff}\"'-a\"\r\n1\r\n");
        assert_eq!(page(&["null"]).csv(&columns, false), "\"\"\r\n");
    }

    #[test]
    fn a_json_line_keeps_the_order_of_the_columns_and_has_no_other_line_end() {
        let columns = [("z\"".to_owned(), "text"), ("a".to_owned(), "integer")];
        let text = page(&["\"\u{2028}\"", "1"]).json_lines(&columns);
        assert_eq!(text, "{\"z\\\"\":\"\\u2028\",\"a\":1}\n");
    }
}
