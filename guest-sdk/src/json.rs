//! Writes the little JSON that the host asks for. A library would add much to each module.

/// Each name comes once, with what `value` makes of the name and all its texts.
pub(crate) fn object(entries: &[(String, String)], value: fn(&str, &[&str]) -> String) -> String {
    let mut fields = Vec::new();
    for (at, (name, _)) in entries.iter().enumerate() {
        if entries[..at].iter().all(|(earlier, _)| earlier != name) {
            let texts: Vec<_> =
                entries.iter().filter(|it| it.0 == *name).map(|it| &*it.1).collect();
            fields.push(format!("{}:{}", string(name), value(name, &texts)));
        }
    }
    format!("{{{}}}", fields.join(","))
}

pub(crate) fn list(texts: &[&str]) -> String {
    format!("[{}]", texts.iter().copied().map(string).collect::<Vec<_>>().join(","))
}

pub(crate) fn string(text: &str) -> String {
    let mut json = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' | ..' ' => json.push_str(&format!("\\u{:04x}", u32::from(c))),
            _ => json.push(c),
        }
    }
    json + "\""
}
