//! Who calls: the claims of JSON Web Tokens, which reach functions as metadata.
//!
//! The futures are boxed, so that they are compiled here and not in each crate that polls them.

#![forbid(unsafe_code)]

mod checked;
mod der;
mod fetch;
mod key;
mod key_file;
mod key_set;
mod limits;
mod provider;
mod signatures;

use std::sync::Arc;

use futures_util::future::{BoxFuture, try_join_all};
use http::{HeaderMap, header};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, Header, Validation, decode, decode_header};
use serde_json::{Map, Value};

use crate::checked::{CheckedToken, CheckedTokens};
use crate::key::shown;
use crate::provider::{Provider, ProviderKeys};
use stead_common::config::{JwtConfig, KeySource};
use stead_common::{Status, claims_as_metadata, clock, url};
use stead_outgoing::Outgoing;

const ALGORITHMS: &str = "RS256 to RS512, PS256 to PS512, ES256, ES384, EdDSA and HS256 to HS512";

type TokenClaims = Map<String, Value>;

/// Checks the tokens of callers.
pub struct TokenVerifier {
    providers: Vec<Arc<Provider>>,
    audiences: Vec<String>,
    checked: CheckedTokens,
    ignores_foreign: bool,
}

impl TokenVerifier {
    /// Reads the keys, and logs which they are. Fails if a file has none.
    pub fn open<'a>(
        config: &'a JwtConfig,
        outgoing: &'a Outgoing,
    ) -> BoxFuture<'a, anyhow::Result<Self>> {
        Box::pin(async move {
            signatures::install();
            let are_several = config.providers.len() > 1;
            let open = config.providers.iter().map(|it| Provider::open(it, are_several, outgoing));
            let providers = try_join_all(open).await?;
            warn_of_gaps(config);
            Ok(Self {
                providers,
                audiences: config.audiences.clone(),
                checked: CheckedTokens::default(),
                ignores_foreign: false,
            })
        })
    }

    /// Whether credentials that no key has signed count as no token. In development they may be for the function itself.
    pub fn ignoring_foreign(self, ignores_foreign: bool) -> Self {
        Self { ignores_foreign, ..self }
    }

    fn is_own(&self, token: &[u8]) -> bool {
        decode_header(token).is_ok_and(|header| !matches!(self.signed(token, &header), Ok(None)))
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
        let given = headers.get(header::AUTHORIZATION);
        if self.ignores_foreign {
            let token = given.map_or(offered.map(str::as_bytes), |it| bearer(it.as_bytes()));
            if !token.is_some_and(|token| self.is_own(token)) {
                return Ok(Vec::new());
            }
        }
        let token = match given {
            Some(value) => bearer(value.as_bytes()).ok_or_else(|| {
                Status::unauthenticated(
                    "header authorization must be `Bearer` and a token; the host knows no other scheme, and passes one on only to a \
                     method for ANYONE that asks for the header in (stead.http)",
                )
            })?,
            None => match offered {
                Some(token) => token.as_bytes(),
                None => return Ok(Vec::new()),
            },
        };
        if let Some(checked) = self.checked.find(token) {
            return Ok(checked.metadata.clone());
        }
        let checked = Arc::new(Box::pin(self.verified(token)).await?);
        self.checked.remember(token, checked.clone());
        Ok(checked.metadata.clone())
    }

    async fn verified(&self, token: &[u8]) -> Result<CheckedToken, Status> {
        let header = decode_header(token).map_err(|_| unreadable(token))?;
        if let Some(checked) = self.signed(token, &header)? {
            return Ok(checked);
        }
        let issuer = unverified(token, 1).and_then(|claims| claims.get("iss").cloned());
        let mut has_no_keys = false;
        for provider in &self.providers {
            // A provider is asked only for its own tokens, so that one that is away delays no other's.
            if check_issuer(provider, &provider.known(), issuer.as_ref()).is_ok() {
                provider.read_again().await;
                has_no_keys |= provider.known().keys.is_empty();
            }
        }
        if let Some(checked) = self.signed(token, &header)? {
            return Ok(checked);
        }
        if has_no_keys {
            return Err(Status::unavailable(
                "the host could not fetch the keys that check tokens, and its log says why; try again later",
            ));
        }
        let id = header.kid.map(|id| format!("; the token names the key {:?}", shown(&id)));
        let id = id.unwrap_or_default();
        Err(Status::unauthenticated(format!("no key of the host has signed the token{id}")))
    }

    /// None if no known key has signed the token.
    fn signed(&self, token: &[u8], header: &Header) -> Result<Option<CheckedToken>, Status> {
        let mut validation = Validation::new(header.alg);
        validation.leeway = limits::TOKEN_BEGIN_LEEWAY.as_secs();
        (validation.validate_nbf, validation.validate_aud) = (true, false);
        let mut refusal = None;
        for provider in &self.providers {
            let known = provider.known();
            for key in known.keys.iter().filter(|key| key.may_have_signed(header)) {
                let claims = match decode::<TokenClaims>(token, &key.key, &validation) {
                    Ok(token) => token.claims,
                    Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => continue,
                    Err(error) => return Err(Status::unauthenticated(fault(error.kind()))),
                };
                // The tenants of a provider may share its keys.
                match check_issuer(provider, &known, claims.get("iss")) {
                    Ok(()) => {
                        let ends_at_ms = self.check(&claims).map_err(Status::unauthenticated)?;
                        let metadata = claims_as_metadata(claims);
                        let (provider, keys) = (provider.clone(), known.clone());
                        return Ok(Some(CheckedToken { metadata, ends_at_ms, provider, keys }));
                    }
                    Err(reason) => refusal = Some(Status::unauthenticated(reason)),
                }
            }
        }
        refusal.map_or(Ok(None), Err)
    }

    /// Returns when the token ends, in milliseconds since 1970.
    fn check(&self, claims: &TokenClaims) -> Result<u64, String> {
        let end = claims.get("exp").and_then(Value::as_f64).unwrap_or_default();
        // Some issuers write milliseconds by mistake, and their tokens would never end.
        let end = if end > 1e12 { end / 1000.0 } else { end };
        if end + limits::TOKEN_END_LEEWAY.as_secs_f64() < clock::machine_ms() as f64 / 1000.0 {
            return Err(fault(&ErrorKind::ExpiredSignature));
        }
        let ends_at_ms = (end * 1000.0) as u64;
        if self.audiences.is_empty() {
            return Ok(ends_at_ms);
        }
        // The access tokens of Cognito name the application in no other way.
        match claims.get("aud").or_else(|| claims.get("client_id")) {
            Some(audience) if is_one_of(audience, &self.audiences) => Ok(ends_at_ms),
            Some(_) => Err(format!("the token's audience is not {}", self.audiences.join(" or "))),
            None => Err("the token has no claim aud".into()),
        }
    }
}

fn warn_of_gaps(config: &JwtConfig) {
    for provider in &config.providers {
        let KeySource::Url(address) = &provider.keys else { continue };
        let source = url::shown(address);
        let is_local = matches!(address.host(), Some("localhost" | "127.0.0.1" | "[::1]"));
        if address.scheme_str() == Some("http") && !is_local {
            tracing::warn!(source, "the keys for tokens come without TLS; use https://");
        }
        if config.audiences.is_empty() {
            tracing::warn!(
                source,
                "the provider's tokens for other services count too; name this one with --jwt-audience"
            );
        }
    }
}

fn check_issuer(
    provider: &Provider,
    known: &ProviderKeys,
    issuer: Option<&Value>,
) -> Result<(), String> {
    match issuer {
        // In a list, one provider could name another beside itself.
        Some(issuer) if !issuer.is_string() => Err("the token's claim iss is not a text".into()),
        _ if known.issuers.is_empty() => Ok(()),
        None if provider.demands_issuer() => Err("the token has no claim iss".into()),
        Some(issuer) if !is_one_of(issuer, &known.issuers) => Err(format!(
            "the token's issuer is not {}, but {}",
            shown(&known.issuers.join(" or ")),
            shown(&issuer.to_string())
        )),
        _ => Ok(()),
    }
}

/// A claim is a text or a list of texts.
fn is_one_of(claim: &Value, wanted: &[String]) -> bool {
    let values = claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice);
    values.iter().any(|value| wanted.iter().any(|wanted| value == wanted))
}

/// Whether the token was refused although the host may have accepted it earlier.
pub fn has_expired(refusal: &Status) -> bool {
    refusal.message == fault(&ErrorKind::ExpiredSignature)
}

fn fault(kind: &ErrorKind) -> String {
    match kind {
        ErrorKind::ExpiredSignature => "the token has expired".into(),
        ErrorKind::ImmatureSignature => "the token is not valid yet".into(),
        ErrorKind::MissingRequiredClaim(claim) => format!("the token has no claim {claim}"),
        _ => "the token is not valid".into(),
    }
}

/// The header or the claims of a token that nobody has checked.
fn unverified(token: &[u8], part: usize) -> Option<TokenClaims> {
    let part = std::str::from_utf8(token).ok()?.split('.').nth(part)?;
    serde_json::from_slice(&key::from_base64(part)?).ok()
}

fn unreadable(token: &[u8]) -> Status {
    let header = unverified(token, 0).unwrap_or_default();
    let algorithm = header.get("alg").and_then(Value::as_str);
    Status::unauthenticated(match algorithm.filter(|name| name.parse::<Algorithm>().is_err()) {
        _ if header.contains_key("enc") => {
            "the token is encrypted; ask the provider for a signed one, for this service's audience"
                .into()
        }
        Some(name) => {
            format!("the token has the algorithm {:?}; the host knows {ALGORITHMS}", shown(name))
        }
        None => "the token is not a JSON Web Token".into(),
    })
}

/// The scheme's name is case-insensitive.
pub fn bearer(value: &[u8]) -> Option<&[u8]> {
    let (scheme, token) = value.split_at_checked("bearer ".len())?;
    scheme.eq_ignore_ascii_case(b"bearer ").then(|| token.trim_ascii())
}

#[cfg(test)]
mod tests;
