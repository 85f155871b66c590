//! Parses the values of settings. An error is half a sentence on what is wrong with the value.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use toml::Value;
use tracing_subscriber::EnvFilter;

use crate::config::layers::RawSetting;
use crate::config::otlp;
use crate::config::secret::Secret;
use crate::limits::{CLUSTER_KEY_BYTES_MIN, ZONE_BYTES_MAX};
use crate::text::is_plain_name;

pub(super) fn path(setting: &RawSetting) -> Result<PathBuf, String> {
    let text = text(setting)?;
    if text.is_empty() {
        return Err("a path must not be empty".into());
    }
    if text.contains("://") {
        return Err("expected a path, found a URL; a database is named by --store".into());
    }
    if has_key(text) {
        return Err("expected the name of a file, found the content of one".into());
    }
    Ok(setting.base.as_deref().unwrap_or(Path::new("")).join(text))
}

/// Whether a text is PEM or JSON, perhaps in base64. Errors must not repeat it.
pub(super) fn has_key(text: &str) -> bool {
    text.contains("-----BEGIN") || text.contains("\"kty\"") || text.starts_with("LS0tLS1CRUdJTi")
}

pub(super) fn address(setting: &RawSetting) -> Result<SocketAddr, String> {
    let text = text(setting)?;
    let parsed = match text.strip_prefix("localhost:") {
        Some(port) => port.parse().ok().map(|port: u16| (Ipv4Addr::LOCALHOST, port).into()),
        None => text.parse().ok(),
    };
    parsed.ok_or_else(|| {
        format!("{text:?} is not an address; write it like 127.0.0.1:7832 or [::1]:7832")
    })
}

pub(super) fn token(setting: &RawSetting) -> Result<Secret, String> {
    let text = text(setting)?;
    let printable = text.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
    if text.is_empty() || !printable || text.trim() != text {
        return Err(
            "a token must be printable ASCII, without spaces around it; `openssl rand -hex 32` makes a good one"
                .into(),
        );
    }
    Ok(Secret::new(text))
}

/// The URL of a PostgreSQL database.
pub(super) fn store(setting: &RawSetting) -> Result<Secret, String> {
    let text = text(setting)?;
    if text.starts_with("postgres://") || text.starts_with("postgresql://") {
        return Ok(Secret::new(text));
    }
    // Not shown: it may contain a password.
    Err("the store must be postgres://user@host/database; without one, the journal is kept in the data directory".into())
}

pub(super) fn cluster_key(setting: &RawSetting) -> Result<Secret, String> {
    let key = token(setting)?;
    if key.expose().len() < CLUSTER_KEY_BYTES_MIN {
        return Err(format!(
            "a cluster key has at least {CLUSTER_KEY_BYTES_MIN} characters; `openssl rand -hex 32` makes a good one"
        ));
    }
    Ok(key)
}

/// `host:port`, several with commas.
pub(super) fn join(setting: &RawSetting) -> Result<Vec<String>, String> {
    let seeds = list(setting, "addresses")?;
    for seed in &seeds {
        let port = seed.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        if port.is_none_or(|port| port == 0) {
            return Err(format!(
                "{seed:?} is not the address of a node; write it like 10.0.0.7:7834 or stead.internal:7834"
            ));
        }
    }
    Ok(seeds)
}

pub(super) fn zone(setting: &RawSetting) -> Result<String, String> {
    let text = text(setting)?;
    if !text.is_empty() && !is_plain_name(text, ZONE_BYTES_MAX) {
        return Err(format!(
            "a zone has at most {ZONE_BYTES_MAX} letters, digits, `-`, `_` and `.`"
        ));
    }
    Ok(text.into())
}

pub(super) fn switch(setting: &RawSetting) -> Result<bool, String> {
    match &setting.value {
        Value::Boolean(on) => Ok(*on),
        Value::String(text) if text == "true" => Ok(true),
        Value::String(text) if text == "false" => Ok(false),
        other => Err(format!("expected true or false, found {other}")),
    }
}

/// For items that never have a comma. Each text in a file's list is read like the value of a repeated flag.
pub(super) fn list(setting: &RawSetting, of: &str) -> Result<Vec<String>, String> {
    let texts = texts(setting, of)?;
    let items: Vec<String> = texts.iter().flat_map(|text| between_commas(text)).collect();
    if items.is_empty() && !texts.is_empty() {
        return Err(format!("the list has only empty texts; name {of}, or remove it"));
    }
    Ok(items)
}

fn between_commas(text: &str) -> Vec<String> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(Into::into).collect()
}

/// For items that may have a comma, such as an issuer's name. Only a file's list can give those.
pub(super) fn texts(setting: &RawSetting, of: &str) -> Result<Vec<String>, String> {
    match &setting.value {
        Value::String(text) => Ok(between_commas(text)),
        Value::Array(values) => values
            .iter()
            .map(|value| value.as_str().map(Into::into).ok_or(format!("{of} must be texts")))
            .collect(),
        other => Err(format!("expected a list of {of}, found {}", kind(other))),
    }
}

/// The URL of a collector of OpenTelemetry.
pub(super) fn collector(setting: &RawSetting) -> Result<http::Uri, String> {
    otlp::url(text(setting)?)
}

pub(super) fn count(min: usize, max: usize) -> impl Fn(&RawSetting) -> Result<usize, String> {
    move |setting| {
        let number = match &setting.value {
            Value::Integer(number) => usize::try_from(*number).ok(),
            Value::String(text) => text.trim().replace('_', "").parse().ok(),
            other => return Err(format!("expected a number, found {}", kind(other))),
        };
        number
            .filter(|number| (min..=max).contains(number))
            .ok_or_else(|| format!("expected a whole number from {min} to {max}"))
    }
}

pub(super) fn bytes(min: usize) -> impl Fn(&RawSetting) -> Result<usize, String> {
    const UNITS: [(&str, u64); 14] = [
        ("", 1),
        ("b", 1),
        ("k", 1 << 10),
        ("kb", 1_000),
        ("kib", 1 << 10),
        ("m", 1 << 20),
        ("mb", 1_000_000),
        ("mib", 1 << 20),
        ("g", 1 << 30),
        ("gb", 1_000_000_000),
        ("gib", 1 << 30),
        ("t", 1 << 40),
        ("tb", 1_000_000_000_000),
        ("tib", 1 << 40),
    ];
    move |setting| {
        let bytes = match &setting.value {
            Value::Integer(number) => usize::try_from(*number).ok(),
            Value::String(text) => scaled(text, &UNITS).and_then(|bytes| bytes.try_into().ok()),
            other => {
                return Err(format!("expected a size such as \"64MiB\", found {}", kind(other)));
            }
        };
        match bytes {
            Some(bytes) if bytes >= min => Ok(bytes),
            Some(bytes) => Err(format!("{bytes} bytes are too few; at least {min} are needed")),
            None => Err(format!("{} is not a size; write it like 64MiB or 4GiB", setting.value)),
        }
    }
}

/// A bare number means seconds.
pub(super) fn duration(max: Duration) -> impl Fn(&RawSetting) -> Result<Duration, String> {
    const UNITS_MS: [(&str, u64); 6] =
        [("", 1_000), ("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
    move |setting| {
        let ms = match &setting.value {
            Value::Integer(number) => {
                u64::try_from(*number).ok().and_then(|seconds| seconds.checked_mul(1_000))
            }
            Value::String(text) => scaled(text, &UNITS_MS),
            other => return Err(format!("expected a time such as \"30s\", found {}", kind(other))),
        };
        match ms.map(Duration::from_millis) {
            Some(duration) if duration <= max => Ok(duration),
            Some(_) => Err(format!("{} is too long; at most {max:?}", setting.value)),
            None => {
                Err(format!("{} is not a time; write it like 500ms, 30s or 10m", setting.value))
            }
        }
    }
}

/// For a time that people would as soon mean in days as in seconds.
pub(super) fn duration_with_unit(
    max: Duration,
) -> impl Fn(&RawSetting) -> Result<Duration, String> {
    move |setting| {
        let time = duration(max)(setting)?;
        let is_bare = setting.value.as_str().is_none_or(|it| scaled(it, &[("", 1)]).is_some());
        if is_bare && !time.is_zero() {
            let number = time.as_secs();
            return Err(format!("{number} has no unit; write it like {number}d or {number}s"));
        }
        Ok(time)
    }
}

/// True for JSON.
pub(super) fn log_format(setting: &RawSetting) -> Result<bool, String> {
    match text(setting)? {
        "text" => Ok(false),
        "json" => Ok(true),
        other => Err(format!("{other:?} is not a log format; it is text or json")),
    }
}

pub(super) fn log_filter(setting: &RawSetting) -> Result<String, String> {
    let text = text(setting)?;
    EnvFilter::builder().parse(text).map_err(|error| {
        format!("{text:?} is not a log filter ({error}); write it like info or info,stead=debug")
    })?;
    Ok(text.to_owned())
}

fn text(setting: &RawSetting) -> Result<&str, String> {
    setting.value.as_str().ok_or_else(|| format!("expected a text, found {}", kind(&setting.value)))
}

fn kind(value: &Value) -> &'static str {
    match value {
        Value::String(_) => "a text",
        Value::Integer(_) | Value::Float(_) => "a number",
        Value::Boolean(_) => "true or false",
        Value::Datetime(_) => "a date",
        Value::Array(_) => "a list",
        Value::Table(_) => "a table",
    }
}

/// A whole number times the value of the unit behind it.
fn scaled(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '_').unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.replace('_', "").parse().ok()?;
    let unit = unit.trim().to_lowercase();
    let (_, scale) = units.iter().find(|(name, _)| *name == unit)?;
    number.checked_mul(*scale)
}
