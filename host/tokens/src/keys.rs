//! The keys that sign tokens, from a file or a URL. They are read again if a token names an unknown one.

use std::path::Path;
use std::sync::Arc;

use arc_swap::ArcSwap;
use jsonwebtoken::jwk::{JwkSet, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header};
use tokio::sync::Mutex;

use crate::fetch;
use stead_common::clock::{self, Instant};
use stead_common::config::KeySource;
use stead_common::{Status, limits};

pub(super) struct TokenKeys {
    source: KeySource,
    known: ArcSwap<Vec<TokenKey>>,
    /// When they were last read. Who holds it reads them.
    read: Mutex<Option<Instant>>,
}

struct TokenKey {
    id: Option<String>,
    key: DecodingKey,
}

impl TokenKeys {
    pub(super) async fn open(source: &KeySource) -> anyhow::Result<Arc<Self>> {
        let known = match source {
            KeySource::File(path) => from_file(path).await.map_err(anyhow::Error::msg)?,
            // The server may start later than the node.
            KeySource::Url(_) => Vec::new(),
        };
        let known = ArcSwap::from_pointee(known);
        let keys = Arc::new(Self { source: source.clone(), known, read: Mutex::default() });
        stead_common::spawn(read_for_ever(Arc::downgrade(&keys)));
        Ok(keys)
    }

    /// The keys that may have signed a token with this header.
    pub(super) async fn find(&self, header: &Header) -> Result<Vec<DecodingKey>, Status> {
        let found = self.known_for(header);
        if !found.is_empty() {
            return Ok(found);
        }
        self.read().await;
        if self.known.load().is_empty() {
            return Err(Status::unavailable(
                "the keys that check tokens could not be fetched yet; try again later",
            ));
        }
        Ok(self.known_for(header))
    }

    fn known_for(&self, header: &Header) -> Vec<DecodingKey> {
        let may_be = |key: &&TokenKey| {
            let is_named = match (&key.id, &header.kid) {
                (Some(id), Some(named)) => id == named,
                _ => true,
            };
            is_named && key.key.family() == header.alg.family()
        };
        self.known.load().iter().filter(may_be).map(|key| key.key.clone()).collect()
    }

    /// Strangers can cause it, so it is limited.
    async fn read(&self) {
        let mut read = self.read.lock().await;
        if read.is_some_and(|at| at.elapsed() < limits::TOKEN_KEYS_READ_EVERY_MIN) {
            return;
        }
        let result = match &self.source {
            KeySource::File(path) => from_file(path).await,
            KeySource::Url(url) => {
                let keys = fetch::get(url).await.and_then(|text| parse(&text));
                keys.map_err(|reason| format!("{url}: {reason}"))
            }
        };
        match result {
            Ok(keys) => self.known.store(Arc::new(keys)),
            Err(reason) => {
                tracing::warn!(reason, "the keys for tokens cannot be read; the known ones stay")
            }
        }
        *read = Some(clock::now());
    }
}

/// So that a key which was withdrawn does not stay.
async fn read_for_ever(keys: std::sync::Weak<TokenKeys>) {
    while let Some(keys) = keys.upgrade() {
        keys.read().await;
        drop(keys);
        tokio::time::sleep(limits::TOKEN_KEYS_READ_EVERY).await;
    }
}

async fn from_file(path: &Path) -> Result<Vec<TokenKey>, String> {
    let text = tokio::fs::read(path).await;
    let text = text.map_err(|error| format!("the file with keys {}: {error}", path.display()))?;
    parse(&text).map_err(|reason| format!("the file with keys {}: {reason}", path.display()))
}

/// A JWKS, a public key in PEM, or a secret.
fn parse(text: &[u8]) -> Result<Vec<TokenKey>, String> {
    let text = text.trim_ascii();
    if text.starts_with(b"{") {
        return parse_set(text);
    }
    let key = if text.starts_with(b"-----BEGIN") {
        let key = DecodingKey::from_rsa_pem(text)
            .or_else(|_| DecodingKey::from_ec_pem(text))
            .or_else(|_| DecodingKey::from_ed_pem(text));
        key.map_err(|_| "it must have a public key (RSA, P-256, P-384 or Ed25519) in PEM")?
    } else if text.len() < limits::TOKEN_SECRET_BYTES_MIN {
        return Err(format!(
            "it has neither a JWKS nor a PEM key, and as a secret it must have {} bytes; `openssl rand -hex 32` makes a good one",
            limits::TOKEN_SECRET_BYTES_MIN
        ));
    } else {
        DecodingKey::from_secret(text).map_err(|error| error.to_string())?
    };
    Ok(vec![TokenKey { id: None, key }])
}

fn parse_set(text: &[u8]) -> Result<Vec<TokenKey>, String> {
    let set: JwkSet = serde_json::from_slice(text)
        .map_err(|error| format!("it is not a valid JSON Web Key Set: {error}"))?;
    let signing = set
        .keys
        .iter()
        .filter(|jwk| !matches!(jwk.common.public_key_use, Some(PublicKeyUse::Encryption)));
    // Kinds of keys that the host does not know are left out.
    let keys = signing.filter_map(|jwk| {
        Some(TokenKey { id: jwk.common.key_id.clone(), key: DecodingKey::from_jwk(jwk).ok()? })
    });
    let keys: Vec<_> = keys.take(limits::TOKEN_KEYS_MAX).collect();
    match keys.is_empty() {
        true => Err("its JSON Web Key Set has no key for signatures that the host knows".into()),
        false => Ok(keys),
    }
}
