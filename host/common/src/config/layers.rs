//! Finds each setting: in its flag, else in its variable, else in the file.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use toml::{Table, Value};

use crate::config::{ConfigError, Overrides};

/// A setting before it is parsed.
pub(super) struct RawSetting {
    pub(super) value: Value,
    /// Relative paths start here, or in the working directory if there is none.
    pub(super) base: Option<PathBuf>,
    origin: String,
}

/// The key of a setting in `stead.toml`, and the value of its flag. The name of the variable
/// follows from the key.
type KeyAndFlag = (&'static str, Option<String>);

pub(super) struct Layers {
    settings: Vec<(&'static str, RawSetting)>,
}

impl Layers {
    pub(super) fn new(
        flags: Overrides,
        environment: &dyn Fn(&str) -> Option<OsString>,
        file: Option<(&Path, &str)>,
    ) -> Result<Self, ConfigError> {
        let rows: [KeyAndFlag; 35] = [
            ("data", flags.data),
            ("cache", flags.cache),
            ("listen", flags.listen),
            ("admin", flags.admin),
            ("ports_file", flags.ports_file),
            ("admin_token", None),
            ("tls.certificate", flags.tls_certificate),
            ("tls.key", flags.tls_key),
            ("cors.allowed_origins", flags.cors_allowed_origins),
            ("cors.max_age", flags.cors_max_age),
            ("allowed_hosts", flags.allowed_hosts),
            ("jwt.keys", flags.jwt_keys),
            ("jwt.issuer", flags.jwt_issuer),
            ("jwt.audience", flags.jwt_audience),
            ("openapi", flags.openapi),
            ("hot.entities", flags.hot_entities),
            ("hot.memory", flags.hot_memory),
            ("effect_tries", flags.effect_tries),
            ("live_every", flags.live_every),
            ("store", flags.store),
            ("peer", flags.peer),
            ("advertise", flags.advertise),
            ("join", flags.join),
            ("zone", flags.zone),
            ("capacity", flags.capacity),
            ("shards", flags.shards),
            ("fast_failover", flags.fast_failover),
            ("cluster_key", None),
            ("cluster_key_previous", None),
            ("peer_tls.certificate", flags.peer_tls_certificate),
            ("peer_tls.key", flags.peer_tls_key),
            ("peer_tls.ca", flags.peer_tls_ca),
            ("log.format", flags.log_format),
            ("log.filter", flags.log_filter),
            ("collector", flags.collector),
        ];
        let mut in_file = match file {
            Some((path, text)) => parse(path, text, &rows)?,
            None => Vec::new(),
        };
        let mut settings = Vec::new();
        for (key, flag) in rows {
            let found = match (flag, variable(key, environment)?) {
                (Some(text), _) => Some(RawSetting {
                    value: Value::String(text),
                    base: None,
                    origin: format!("--{}", key.replace(['.', '_'], "-")),
                }),
                (None, Some(setting)) => Some(setting),
                (None, None) => in_file
                    .iter()
                    .position(|(name, _)| name == key)
                    .map(|index| in_file.swap_remove(index).1),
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
        let Some(setting) = self.find(key) else { return Ok(None) };
        parse(setting)
            .map(Some)
            .map_err(|reason| ConfigError::Invalid { origin: setting.origin.clone(), reason })
    }

    /// The flag, the variable, or the file and key that a setting comes from.
    pub(super) fn origin(&self, key: &str) -> Option<String> {
        self.find(key).map(|setting| setting.origin.clone())
    }

    fn find(&self, key: &str) -> Option<&RawSetting> {
        self.settings.iter().find(|(name, _)| *name == key).map(|(_, setting)| setting)
    }
}

fn variable(
    key: &str,
    environment: &dyn Fn(&str) -> Option<OsString>,
) -> Result<Option<RawSetting>, ConfigError> {
    let name = format!("STEAD_{}", key.replace('.', "_").to_uppercase());
    let Some(value) = environment(&name).filter(|value| !value.is_empty()) else {
        return Ok(None);
    };
    match value.into_string() {
        Ok(text) => Ok(Some(RawSetting { value: Value::String(text), base: None, origin: name })),
        Err(_) => Err(ConfigError::Invalid {
            origin: name,
            reason: "the value is not valid UTF-8".into(),
        }),
    }
}

/// The settings of a file with their full keys.
fn parse(
    path: &Path,
    text: &str,
    rows: &[KeyAndFlag],
) -> Result<Vec<(String, RawSetting)>, ConfigError> {
    let table: Table = text.parse().map_err(|error: toml::de::Error| ConfigError::Syntax {
        path: path.to_owned(),
        reason: error.to_string(),
    })?;
    let mut flat = Vec::new();
    flatten("", table, rows, &mut flat);
    let base = path.parent();
    flat.into_iter()
        .map(|(key, value)| {
            if !rows.iter().any(|(known, _)| *known == key) {
                let known: Vec<&str> = rows.iter().map(|(known, _)| *known).collect();
                return Err(ConfigError::UnknownKey {
                    path: path.to_owned(),
                    key,
                    known: known.join(", "),
                });
            }
            let origin = format!("{}, key `{key}`", path.display());
            Ok((key, RawSetting { value, base: base.map(Path::to_owned), origin }))
        })
        .collect()
}

fn flatten(prefix: &str, table: Table, rows: &[KeyAndFlag], into: &mut Vec<(String, Value)>) {
    for (name, value) in table {
        let key = format!("{prefix}{name}");
        match value {
            // If a setting is a table, it stays one, so that parsing it fails.
            Value::Table(inner) if !rows.iter().any(|(known, _)| *known == key) => {
                flatten(&format!("{key}."), inner, rows, into);
            }
            value => into.push((key, value)),
        }
    }
}
