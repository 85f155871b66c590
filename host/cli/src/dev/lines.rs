//! The host's log, in a form for developers: a line for each call, and what functions print.

use std::time::Duration;

use serde_json::Value;

use crate::output::{Printer, Tone, printable};

/// What the host logs. The call's own line says why it failed.
pub const FILTER: &str = "warn,stead_node::banner=info,stead_calls=debug,stead::output=debug,\
                          stead_gateway::exchange=off,stead_runtime::retention::beyond_reach=off,\
                          stead_runtime::retention::outdated_log=off";

/// Fields of every line, and those that say nothing in the log of one project.
const ROUTINE: [&str; 7] =
    ["timestamp", "level", "target", "message", "span", "request_id", "left_out"];

/// The URLs of the services port and the admin port, if this line has them.
pub fn ready(line: &str) -> Option<(String, String)> {
    let line: Value = serde_json::from_str(line).ok()?;
    Some((line["services"].as_str()?.to_owned(), line["admin"].as_str()?.to_owned()))
}

pub fn show(line: &Value, out: &Printer) {
    match of_call(line, |tone, text| out.paint(tone, text)) {
        Some(lines) => lines.iter().for_each(|line| out.text(line)),
        None if matches!(line["level"].as_str(), Some("WARN" | "ERROR")) => {
            out.warn(&warning(line))
        }
        None => {}
    }
}

/// None unless the line is about a call, or has what a function printed.
pub fn of_call(line: &Value, paint: impl Fn(Tone, &str) -> String) -> Option<Vec<String>> {
    let text = |field: &str| line[field].as_str().unwrap_or_default();
    match text("target") {
        "stead_calls" => {
            let took = Duration::from_micros(line["took_us"].as_u64().unwrap_or_default());
            let (tone, result) = match (text("code"), text("reason")) {
                ("ok", _) => (Tone::Good, "ok".into()),
                (status, "") if status.starts_with(['2', '3']) => (Tone::Good, status.to_owned()),
                (code, "") => (Tone::Fail, code.to_owned()),
                (code, reason) => (Tone::Fail, format!("{code}: {}", printable(reason))),
            };
            let call = call(text("method"), text("entity"), took);
            Some(vec![format!("{call}  {}", paint(tone, &result))])
        }
        "stead::output" => {
            let entity = printable(text("entity"));
            let printed = text("message").lines();
            Some(printed.map(|printed| format!("  {entity} | {}", printable(printed))).collect())
        }
        _ => None,
    }
}

/// `Cart/AddItem  ada  1.2 ms`, in columns.
fn call(method: &str, entity: &str, took: Duration) -> String {
    // A request for a handler or a file, such as `GET /app.js`, has no package to leave out.
    let short = method.rsplit('.').next().filter(|_| !method.contains(' '));
    let method = printable(short.unwrap_or(method));
    let took = format!("{:.1} ms", took.as_secs_f64() * 1_000.0);
    format!("{method:<28} {:<12} {took:>9}", printable(entity))
}

/// The message, with the fields below it.
pub fn warning(line: &Value) -> String {
    let mut text = line["message"].as_str().unwrap_or_default().to_owned();
    for (name, value) in line.as_object().into_iter().flatten() {
        if !ROUTINE.contains(&name.as_str()) && !value.is_null() {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            if !value.is_empty() {
                text.push_str(&format!("\n  {name}: {}", value.trim_end().replace('\n', "\n    ")));
            }
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_host_that_is_ready_says_where() {
        let line = json!({"message": "ready", "services": "http://a", "admin": "http://b"});
        assert_eq!(ready(&line.to_string()), Some(("http://a".into(), "http://b".into())));
        assert_eq!(ready("error: port 7832 is in use"), None);
    }

    #[test]
    fn a_call_has_columns() {
        let line = call("com.shop.Cart/AddItem", "ada", Duration::from_micros(1_234));
        assert_eq!(line, format!("{:<28} {:<12} {:>9}", "Cart/AddItem", "ada", "1.2 ms"));
        assert!(call("GET /v1.2/app.js", "", Duration::ZERO).starts_with("GET /v1.2/app.js "));
    }

    #[test]
    fn a_warning_has_its_fields_below() {
        let line = json!({
            "timestamp": "..", "level": "WARN", "target": "stead_runtime::entity",
            "message": "a function crashed", "address": "cart/ada", "reason": "boom\nat cart.ts:3",
        });
        assert_eq!(
            warning(&line),
            "a function crashed\n  address: cart/ada\n  reason: boom\n    at cart.ts:3"
        );
    }
}
