//! Secrets that operators give to actions: stored encrypted, and handed to the modules of this node.

pub mod keys;

use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::limits::{SECRET_BYTES_MAX, SECRETS_MAX, SECRETS_READ_EVERY};
use crate::secrets::keys::SecretKeys;
use stead_common::config::Secret;
use stead_common::{Status, check_secret_name, clock};
use stead_journal::{Journal, SecretRecord, StoreError};
use stead_wasm::{Outside, SecretValues};

/// The keys of a node that runs alone, in its data directory.
pub const SECRETS_KEY_FILE: &str = "secrets.key";

/// Cheap to clone.
#[derive(Clone)]
pub struct Secrets(Arc<Inner>);

struct Inner {
    journal: Journal,
    keys: SecretKeys,
    outside: Outside,
    /// Held while secrets are read and handed over, so that an older state never replaces a newer one.
    reading: tokio::sync::Mutex<()>,
}

/// What operators may know of a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretInfo {
    pub name: String,
    pub changed_at_ms: u64,
    /// Why functions cannot read it.
    pub fault: Option<String>,
}

impl Secrets {
    pub fn new(journal: Journal, keys: SecretKeys, outside: Outside) -> Self {
        Self(Arc::new(Inner { journal, keys, outside, reading: Default::default() }))
    }

    /// Gives the stored secrets to the modules, and encrypts those anew that have an earlier key.
    pub fn start(&self) -> BoxFuture<'_, Result<(), StoreError>> {
        Box::pin(async move {
            for record in self.0.journal.secrets().await? {
                let SecretRecord { name, sealed, .. } = &record;
                match self.0.keys.unseal(name, sealed) {
                    Ok((_, false)) => {}
                    Ok((value, true)) => match self.0.keys.seal(name, value.expose()) {
                        Ok(sealed) => _ = self.0.journal.reseal_secret(&record, &sealed).await?,
                        Err(error) => {
                            tracing::warn!(name, %error, "a secret keeps its earlier key")
                        }
                    },
                    Err(error) => tracing::warn!(
                        name,
                        "functions cannot read a secret: {error}; start the node with that key, or set the \
                         secret again"
                    ),
                }
            }
            self.list().await.map(drop)
        })
    }

    /// Reads the secrets again and again: another node may have changed them. Never ends.
    pub fn follow(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                tokio::time::sleep(SECRETS_READ_EVERY).await;
                if let Err(error) = self.list().await {
                    tracing::debug!(%error, "the secrets could not be read; functions keep the old ones");
                }
            }
        })
    }

    /// Lists the stored secrets, and gives their present values to the modules.
    pub async fn list(&self) -> Result<Vec<SecretInfo>, StoreError> {
        let _reading = self.0.reading.lock().await;
        let mut values = SecretValues::new();
        let mut list = Vec::new();
        for SecretRecord { name, sealed, changed_at_ms } in self.0.journal.secrets().await? {
            let value = self.0.keys.unseal(&name, &sealed).map(|(value, _)| value);
            let value = value.map_err(|error| {
                format!("the secret {name} cannot be read: {error}; set it again, or start the node with its key")
            });
            let fault = value.as_ref().err().cloned();
            list.push(SecretInfo { name: name.clone(), changed_at_ms, fault });
            values.insert(name, value);
        }
        self.0.outside.set_secrets(values);
        Ok(list)
    }

    /// Stores a secret, or replaces its value.
    pub async fn set(&self, name: String, value: &Secret) -> Result<(), Status> {
        check_secret_name(&name).map_err(Status::invalid_argument)?;
        let bytes = value.expose().len();
        if bytes == 0 || bytes > SECRET_BYTES_MAX {
            return Err(Status::invalid_argument(format!(
                "the value has {bytes} bytes; it must have 1 to {SECRET_BYTES_MAX}"
            )));
        }
        let known = self.0.journal.secrets().await.map_err(not_stored)?;
        if known.len() >= SECRETS_MAX && known.iter().all(|record| record.name != name) {
            return Err(Status::resource_exhausted(format!(
                "there are {SECRETS_MAX} secrets, and there may be no more; delete one first"
            )));
        }
        let sealed = self.0.keys.seal(&name, value.expose()).map_err(|error| {
            Status::failed_precondition(format!("the secret cannot be encrypted: {error}"))
        })?;
        let record = SecretRecord { name, sealed, changed_at_ms: clock::unix_ms() };
        self.0.journal.put_secret(&record).await.map_err(not_stored)?;
        self.list().await.map(drop).map_err(not_stored)
    }

    /// Returns whether there was a secret with this name.
    pub async fn delete(&self, name: &str) -> Result<bool, Status> {
        let was_there = self.0.journal.delete_secret(name).await.map_err(not_stored)?;
        self.list().await.map_err(not_stored)?;
        Ok(was_there)
    }
}

fn not_stored(error: StoreError) -> Status {
    Status::unavailable(format!("the secrets cannot be stored or read; a retry is safe: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::telemetry::Metrics;
    use stead_journal::OwnedShards;
    use stead_journal::memory::MemoryStore;

    fn secrets(store: &MemoryStore, key: &str, previous: Option<&str>) -> Secrets {
        let journal = Journal::start(store.clone(), OwnedShards::alone(), Metrics::default());
        let previous = previous.map(Secret::new);
        let keys = SecretKeys::of_cluster(&Secret::new(key), previous.as_ref());
        Secrets::new(journal, keys, Outside::default())
    }

    async fn faults(secrets: &Secrets) -> Vec<(String, bool)> {
        let list = secrets.list().await.unwrap();
        list.into_iter().map(|info| (info.name, info.fault.is_some())).collect()
    }

    #[tokio::test]
    async fn a_start_encrypts_anew_what_has_an_earlier_key() {
        let store = MemoryStore::default();
        let old = secrets(&store, "old", None);
        old.set("A".into(), &Secret::new("1")).await.unwrap();
        let new = secrets(&store, "new", None);
        new.start().await.unwrap();
        assert_eq!(faults(&new).await, [("A".to_owned(), true)]);
        secrets(&store, "new", Some("old")).start().await.unwrap();
        assert_eq!(faults(&new).await, [("A".to_owned(), false)]);
        assert_eq!(faults(&old).await, [("A".to_owned(), true)]);
    }

    #[tokio::test]
    async fn names_values_and_their_number_are_bounded() {
        let secrets = secrets(&MemoryStore::default(), "key", None);
        let long = "x".repeat(SECRET_BYTES_MAX + 1);
        for (name, value) in [("a b", "1"), ("", "1"), ("A", ""), ("A", &long)] {
            let refused = secrets.set(name.into(), &Secret::new(value)).await.unwrap_err();
            assert_eq!(refused.http_status(), 400, "{refused}");
            assert!(!refused.message.contains("xxx"));
        }
        for number in 0..SECRETS_MAX {
            secrets.set(format!("A{number}"), &Secret::new("1")).await.unwrap();
        }
        let refused = secrets.set("B".into(), &Secret::new("1")).await.unwrap_err();
        assert!(refused.message.contains("delete one first"));
        secrets.set("A0".into(), &Secret::new("2")).await.unwrap();
        assert!(secrets.delete("A0").await.unwrap());
        assert!(!secrets.delete("A0").await.unwrap());
        secrets.set("B".into(), &Secret::new("1")).await.unwrap();
    }
}
