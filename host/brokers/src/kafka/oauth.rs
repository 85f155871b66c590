//! Gets the tokens for SASL OAUTHBEARER.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use krafka::KrafkaError;
use krafka::auth::{AuthConfig, OAuthBearerToken};
use parking_lot::Mutex;

use crate::kafka::token_endpoint::TokenEndpoint;
use crate::limits::{KAFKA_TOKEN_BYTES_MAX, KAFKA_TOKEN_FILE_KEPT_FOR};
use stead_common::config::BrokerLogin;
use stead_common::{clock, text_file};

pub enum KafkaTokens {
    Endpoint(Box<TokenEndpoint>),
    File(PathBuf),
}

impl KafkaTokens {
    pub fn of(login: &BrokerLogin) -> krafka::Result<Option<Self>> {
        Ok(match login {
            BrokerLogin::OAuth(client) => {
                Some(Self::Endpoint(Box::new(TokenEndpoint::new(client)?)))
            }
            BrokerLogin::TokenFile(file) => Some(Self::File(file.clone())),
            _ => None,
        })
    }

    pub async fn fetch(&self) -> krafka::Result<OAuthBearerToken> {
        let token = match self {
            Self::Endpoint(endpoint) => endpoint
                .token()
                .await
                .map_err(|error| KrafkaError::auth(format!("token-url gives no token: {error}")))?,
            Self::File(file) => read(file).await.map_err(|error| {
                KrafkaError::auth(format!("cannot read the token in {}: {error}", file.display()))
            })?,
        };
        // krafka would ask for the next one without a pause.
        if token.needs_refresh() {
            return Err(KrafkaError::auth(
                "the tokens of token-url must last more than 30 seconds",
            ));
        }
        Ok(token)
    }

    /// A login that begins with `first`, and fetches further tokens until `self` is dropped.
    pub fn renewing(self: &Arc<Self>, first: OAuthBearerToken) -> AuthConfig {
        let (tokens, first) = (Arc::downgrade(self), Mutex::new(Some(first)));
        AuthConfig::sasl_oauthbearer_provider(move || {
            let (tokens, first) = (tokens.upgrade(), first.lock().take());
            async move {
                match (first, tokens) {
                    (Some(first), _) => Ok(first),
                    (None, Some(tokens)) => tokens.fetch().await,
                    (None, None) => std::future::pending().await,
                }
            }
        })
    }
}

async fn read(file: &Path) -> std::io::Result<OAuthBearerToken> {
    let file = file.to_owned();
    let text = tokio::task::spawn_blocking(move || text_file::read(&file, KAFKA_TOKEN_BYTES_MAX))
        .await??;
    let until_ms = clock::machine_ms() + KAFKA_TOKEN_FILE_KEPT_FOR.as_millis() as u64;
    Ok(OAuthBearerToken::new(text.trim()).with_lifetime_ms(until_ms as i64))
}
