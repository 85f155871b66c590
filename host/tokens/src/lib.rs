//! Who calls: the claims of JSON Web Tokens, which reach functions as metadata.
//!
//! The futures are boxed, so that they are compiled here and not in each crate that polls them.

mod fetch;
mod keys;
mod signatures;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use http::{HeaderMap, header};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Validation, decode, decode_header};
use serde_json::{Map, Value};

use crate::keys::TokenKeys;
use stead_common::config::JwtConfig;
use stead_common::{CLAIM, Status, text};

/// Checks the tokens of callers.
pub struct TokenVerifier {
    keys: Arc<TokenKeys>,
    issuers: Vec<String>,
    audiences: Vec<String>,
}

impl TokenVerifier {
    /// Fails if the keys are in a file that cannot be read.
    pub fn open(config: &JwtConfig) -> BoxFuture<'_, anyhow::Result<Self>> {
        Box::pin(async move {
            signatures::install();
            Ok(Self {
                keys: TokenKeys::open(&config.keys).await?,
                issuers: config.issuers.clone(),
                audiences: config.audiences.clone(),
            })
        })
    }

    /// The claims of the caller's token, as metadata. None if there is no token; a token that is not valid is refused.
    ///
    /// `offered` is a token that came in another way. It counts if there is no header `authorization`.
    pub fn claims<'a>(
        &'a self,
        headers: &'a HeaderMap,
        offered: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, Status>> {
        Box::pin(self.read(headers, offered))
    }

    async fn read(
        &self,
        headers: &HeaderMap,
        offered: Option<&str>,
    ) -> Result<Vec<(String, String)>, Status> {
        let token = match headers.get(header::AUTHORIZATION) {
            Some(value) => bearer(value.as_bytes()).ok_or_else(|| {
                Status::unauthenticated(
                    "header authorization must be `Bearer` and a token; the host knows no other scheme",
                )
            })?,
            None => match offered {
                Some(token) => token.as_bytes(),
                None => return Ok(Vec::new()),
            },
        };
        let mut metadata = Vec::new();
        for (name, value) in self.verified(token).await? {
            flatten(format!("{CLAIM}{name}"), value, &mut metadata);
        }
        Ok(metadata)
    }

    async fn verified(&self, token: &[u8]) -> Result<Map<String, Value>, Status> {
        let Ok(header) = decode_header(token) else {
            return Err(Status::unauthenticated("the token is not a JSON Web Token"));
        };
        let keys = self.keys.find(&header).await?;
        for key in &keys {
            match decode::<Map<String, Value>>(token, key, &self.validation(key.family())) {
                Ok(token) => return Ok(token.claims),
                Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {}
                Err(error) => return Err(Status::unauthenticated(self.fault(error.kind()))),
            }
        }
        let id = header.kid.map_or_else(String::new, |id| {
            format!("; the token names the key {:?}", text::printable(&id, 100))
        });
        Err(Status::unauthenticated(format!("no key of the host has signed the token{id}")))
    }

    fn validation(&self, family: jsonwebtoken::AlgorithmFamily) -> Validation {
        let mut validation = Validation::new(family.algorithms()[0]);
        validation.algorithms.extend_from_slice(&family.algorithms()[1..]);
        validation.validate_nbf = true;
        validation.validate_aud = !self.audiences.is_empty();
        let mut required = vec!["exp"];
        if !self.issuers.is_empty() {
            validation.set_issuer(&self.issuers);
            required.push("iss");
        }
        if !self.audiences.is_empty() {
            validation.set_audience(&self.audiences);
            required.push("aud");
        }
        validation.set_required_spec_claims(&required);
        validation
    }

    fn fault(&self, kind: &ErrorKind) -> String {
        match kind {
            ErrorKind::ExpiredSignature => "the token has expired".into(),
            ErrorKind::ImmatureSignature => "the token is not valid yet".into(),
            ErrorKind::InvalidIssuer => {
                format!("the token's issuer is not {}", self.issuers.join(" or "))
            }
            ErrorKind::InvalidAudience => {
                format!("the token's audience is not {}", self.audiences.join(" or "))
            }
            ErrorKind::MissingRequiredClaim(claim) => format!("the token has no claim {claim}"),
            _ => "the token is not valid".into(),
        }
    }
}

/// The scheme's name is case-insensitive.
pub fn bearer(value: &[u8]) -> Option<&[u8]> {
    let (scheme, token) = value.split_at_checked("bearer ".len())?;
    scheme.eq_ignore_ascii_case(b"bearer ").then(|| token.trim_ascii())
}

/// An object becomes an entry for each of its fields, and a list one for each of its values.
fn flatten(name: String, value: Value, out: &mut Vec<(String, String)>) {
    match value {
        Value::Null => {}
        Value::String(text) => out.push((name, text)),
        Value::Object(fields) => {
            for (field, value) in fields {
                flatten(format!("{name}.{field}"), value, out);
            }
        }
        Value::Array(values) => {
            for value in values {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                out.push((name.clone(), value));
            }
        }
        Value::Bool(_) | Value::Number(_) => out.push((name, value.to_string())),
    }
}

#[cfg(test)]
mod tests;
