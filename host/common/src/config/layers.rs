//! Finds each setting: in its flag, else in its variable, else in the file.

use std::collections::HashMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::config::error::ConfigError;

/// A setting before it is parsed.
pub(super) struct RawSetting {
    pub(super) value: Value,
    /// Relative paths start here, or in the working directory if there is none.
    pub(super) base: Option<PathBuf>,
    origin: String,
}

/// The keys of all settings in `stead.toml`. The names of flag and variable follow from the key.
pub const SETTING_KEYS: [&str; 47] = [
    "data",
    "cache",
    "listen",
    "admin",
    "ports_file",
    "admin_token",
    "admin_deploy_token",
    "admin_read_token",
    "admin_tls.certificate",
    "admin_tls.key",
    "tls.certificate",
    "tls.key",
    "cors.allowed_origins",
    "cors.max_age",
    "allowed_hosts",
    "trusted_proxies",
    "jwt.keys",
    "jwt.issuer",
    "jwt.audience",
    "openapi",
    "hot.entities",
    "hot.memory",
    "effect_tries",
    "live_every",
    "purge_after",
    "clear_gaps",
    "clock_patience",
    "erasure_log",
    "query_store",
    "brokers",
    "store",
    "peer",
    "advertise",
    "join",
    "zone",
    "capacity",
    "shards",
    "fast_failover",
    "cluster_key",
    "cluster_key_previous",
    "peer_tls.certificate",
    "peer_tls.key",
    "peer_tls.ca",
    "log.format",
    "log.filter",
    "collector",
    "outgoing_ca",
];

/// An empty value of one of these would switch a check off, so it does not count as unset.
pub(super) const NEVER_EMPTY: [&str; 3] = ["jwt.keys", "jwt.issuer", "jwt.audience"];

pub(super) struct Layers {
    settings: HashMap<&'static str, RawSetting>,
}

impl Layers {
    pub(super) fn new(
        mut flags: HashMap<String, String>,
        environment: &dyn Fn(&str) -> Option<OsString>,
        file: Option<(&Path, &str)>,
    ) -> Result<Self, ConfigError> {
        let mut in_file = match file {
            Some((path, text)) => parse(path, text)?,
            None => Vec::new(),
        };
        let mut settings = HashMap::new();
        for key in SETTING_KEYS {
            let flag = flags.remove(&key.replace('.', "_"));
            let (empty, variable) = match variable(key, environment)? {
                Some(setting) if setting.value.as_str() == Some("") => (Some(setting), None),
                variable => (None, variable),
            };
            let found = match (flag, variable) {
                (Some(text), _) => Some(RawSetting {
                    value: Value::String(text),
                    base: None,
                    origin: format!("--{}", key.replace(['.', '_'], "-")),
                }),
                (None, Some(setting)) => Some(setting),
                (None, None) => in_file
                    .iter()
                    .position(|(name, _)| name == key)
                    .map(|index| in_file.swap_remove(index).1)
                    .or(empty.filter(|_| NEVER_EMPTY.contains(&key))),
            };
            settings.extend(found.map(|found| (key, found)));
        }
        Ok(Self { settings })
    }

    /// Parses the setting `key`. The error of `parse` is half a sentence on what is wrong with it.
    pub(super) fn get<T>(
        &self,
        key: &str,
        parse: impl FnOnce(&RawSetting) -> Result<T, String>,
    ) -> Result<Option<T>, ConfigError> {
        let Some(setting) = self.settings.get(key) else { return Ok(None) };
        parse(setting)
            .map(Some)
            .map_err(|reason| ConfigError::Invalid { origin: setting.origin.clone(), reason })
    }

    /// The flag, the variable, or the file and key that a setting comes from.
    pub(super) fn origin(&self, key: &str) -> Option<String> {
        self.settings.get(key).map(|setting| setting.origin.clone())
    }
}

pub(super) fn variable_name(key: &str) -> String {
    format!("STEAD_{}", key.replace('.', "_").to_uppercase())
}

fn variable(
    key: &str,
    environment: &dyn Fn(&str) -> Option<OsString>,
) -> Result<Option<RawSetting>, ConfigError> {
    let name = variable_name(key);
    let Some(value) = environment(&name) else { return Ok(None) };
    match value.into_string() {
        Ok(text) => Ok(Some(RawSetting { value: Value::String(text), base: None, origin: name })),
        Err(_) => Err(ConfigError::Invalid {
            origin: name,
            reason: "the value is not valid UTF-8".into(),
        }),
    }
}

/// The settings of a file with their full keys.
fn parse(path: &Path, text: &str) -> Result<Vec<(String, RawSetting)>, ConfigError> {
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        // The error's own text quotes the line, which may have a token.
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or(text);
        let reason = format!(
            "line {}: {} (a text needs quotes)",
            before.split('\n').count(),
            error.message()
        );
        ConfigError::Syntax { path: path.to_owned(), reason }
    })?;
    let mut flat = Vec::new();
    flatten("", table, &mut flat);
    let base = path.parent();
    flat.into_iter()
        .map(|(key, value)| {
            if !SETTING_KEYS.contains(&key.as_str()) {
                let known = SETTING_KEYS.join(", ");
                return Err(ConfigError::UnknownKey { path: path.to_owned(), key, known });
            }
            let origin = format!("{}, key `{key}`", path.display());
            Ok((key, RawSetting { value, base: base.map(Path::to_owned), origin }))
        })
        .collect()
}

fn flatten(prefix: &str, table: Table, into: &mut Vec<(String, Value)>) {
    for (name, value) in table {
        let key = format!("{prefix}{name}");
        match value {
            // If a setting is a table, it stays one, so that parsing it fails.
            Value::Table(inner) if !SETTING_KEYS.contains(&key.as_str()) => {
                flatten(&format!("{key}."), inner, into);
            }
            value => into.push((key, value)),
        }
    }
}
