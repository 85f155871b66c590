//! The settings for callers' tokens: whose keys sign them, and for whom they must be.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::config::error::ConfigError;
use crate::config::layers::{Layers, NEVER_EMPTY, RawSetting};
use crate::config::value;
use crate::{limits, url};

/// Before a file that has a secret, however its content looks.
const SECRET_PREFIX: &str = "secret:";

/// Callers show who they are with JSON Web Tokens.
#[derive(Clone, Debug)]
pub struct JwtConfig {
    /// At least one.
    pub providers: Vec<TokenProvider>,
    /// Tokens must be for one of these; empty: for anybody.
    pub audiences: Vec<String>,
}

/// Keys, and the issuers for which they may sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenProvider {
    pub keys: KeySource,
    /// Empty: the issuer that a discovery document names, or else any.
    pub issuers: Vec<String>,
}

/// The place of the keys that sign tokens. It is shown without a password.
#[derive(Clone, PartialEq, Eq)]
pub enum KeySource {
    /// Public keys in any usual form, or a secret that cannot be taken for public text.
    File(PathBuf),
    /// A secret, because the operator says so.
    SecretFile(PathBuf),
    /// A key set, or a discovery document that names one.
    Url(http::Uri),
}

impl fmt::Display for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) | Self::SecretFile(path) => path.display().fmt(f),
            Self::Url(address) => f.write_str(&url::shown(address)),
        }
    }
}

impl fmt::Debug for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

pub(super) fn resolve(layers: &Layers) -> Result<Option<JwtConfig>, ConfigError> {
    let Some(sources) = layers.get("jwt.keys", key_sources)? else {
        let is_set = |key: &&str| layers.get(key, names).is_ok_and(|names| names.is_some());
        return match NEVER_EMPTY.into_iter().find(is_set).and_then(|key| layers.origin(key)) {
            Some(present) => Err(ConfigError::NoJwtKeys { present }),
            None => Ok(None),
        };
    };
    let issuers = layers.get("jwt.issuer", names)?.unwrap_or_default();
    let audiences = layers.get("jwt.audience", names)?.unwrap_or_default();
    let providers = providers(sources, issuers).map_err(|reason| ConfigError::Invalid {
        origin: layers.origin("jwt.keys").unwrap_or_default(),
        reason,
    })?;
    Ok(Some(JwtConfig { providers, audiences }))
}

/// One source signs for all issuers. Of several, each signs for its own, so that no provider can pose as another.
fn providers(sources: Vec<KeySource>, issuers: Vec<String>) -> Result<Vec<TokenProvider>, String> {
    let may_be_discovered = sources.iter().all(|source| matches!(source, KeySource::Url(_)));
    if sources.len() == 1 || issuers.is_empty() && may_be_discovered {
        let provider = |keys| TokenProvider { keys, issuers: issuers.clone() };
        return Ok(sources.into_iter().map(provider).collect());
    }
    if sources.len() != issuers.len() {
        return Err(format!(
            "there are {} sources of keys and {} of --jwt-issuer; name one issuer for each source, in the same order",
            sources.len(),
            issuers.len()
        ));
    }
    let provider = |(keys, issuer)| TokenProvider { keys, issuers: vec![issuer] };
    Ok(sources.into_iter().zip(issuers).map(provider).collect())
}

fn names(setting: &RawSetting) -> Result<Vec<String>, String> {
    let names = value::texts(setting, "texts")?;
    if names.is_empty() || names.iter().any(|name| name.trim().is_empty()) {
        return Err(empty());
    }
    Ok(names)
}

fn empty() -> String {
    "it is empty, which would switch a check of tokens off; give it a value, or remove it".into()
}

fn key_sources(setting: &RawSetting) -> Result<Vec<KeySource>, String> {
    let base = setting.base.as_deref().unwrap_or(Path::new(""));
    let texts = match setting.value.as_str() {
        Some(text) => split(text.trim(), base),
        None => names(setting)?,
    };
    if texts.len() > limits::TOKEN_PROVIDERS_MAX {
        return Err(format!("the limit is {} sources of keys", limits::TOKEN_PROVIDERS_MAX));
    }
    texts.iter().map(|text| key_source(text, base)).collect()
}

/// Commas separate sources, but a URL or the name of a file may have one too. No URL has a space after it.
fn split(text: &str, base: &Path) -> Vec<String> {
    if base.join(text).exists() || value::has_key(text) {
        return vec![text.into()];
    }
    let mut sources: Vec<String> = Vec::new();
    for part in text.split(',') {
        let name = part.trim();
        let stands_alone = part != name
            || is_url(name)
            || name.starts_with(SECRET_PREFIX)
            || base.join(name).is_file();
        match sources.last_mut() {
            Some(last) if is_url(last) && !stands_alone => *last = format!("{last},{part}"),
            _ => sources.push(name.into()),
        }
    }
    sources
}

fn is_url(text: &str) -> bool {
    text.split_once("://")
        .is_some_and(|(scheme, _)| scheme.bytes().all(|b| b.is_ascii_alphabetic()))
}

fn key_source(text: &str, base: &Path) -> Result<KeySource, String> {
    if is_url(text) {
        return url::parse(text).map(KeySource::Url);
    }
    let secret = text.strip_prefix(SECRET_PREFIX);
    let name = secret.unwrap_or(text);
    let path = base.join(name);
    if name.is_empty() {
        return Err(empty());
    }
    // The name is not shown unless it is in a directory, because it may be the secret itself.
    let in_directory = name.contains('/') && path.parent().is_some_and(Path::is_dir);
    let may_be_secret = name.len() >= limits::TOKEN_SECRET_BYTES_MIN && !in_directory;
    if value::has_key(name) || may_be_secret && !path.exists() {
        return Err(
            "there is no such file; name the file that has the key, not the key itself".into()
        );
    }
    Ok(if secret.is_some() { KeySource::SecretFile(path) } else { KeySource::File(path) })
}
