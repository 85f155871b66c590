//! OAuth's client credentials grant (RFC 6749, 4.4). The one in krafka refuses the responses of Microsoft's first endpoint.

use anyhow::{Context, anyhow, bail};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::{Request, Response, header};
use krafka::KrafkaError;
use krafka::auth::OAuthBearerToken;
use serde_json::Value as Json;
use url::form_urlencoded;

use crate::limits::{BROKER_RESPONSE_MAX, KAFKA_TOKEN_RESPONSE_BYTES_MAX};
use stead_common::config::OAuthClient;
use stead_common::{clock, text, text_file};
use stead_outgoing::Outgoing;

pub struct TokenEndpoint {
    client: OAuthClient,
    /// Like the connection to the broker, it uses no proxy.
    outgoing: Outgoing,
}

impl TokenEndpoint {
    pub fn new(client: &OAuthClient) -> krafka::Result<Self> {
        let outgoing = Outgoing::default()
            .with_tls_files(client.ca.as_deref(), None)
            .map_err(|error| KrafkaError::config(format!("token-ca: {error}")))?;
        Ok(Self { client: client.clone(), outgoing })
    }

    pub async fn token(&self) -> anyhow::Result<OAuthBearerToken> {
        let sent = self.outgoing.send(self.request()?, KAFKA_TOKEN_RESPONSE_BYTES_MAX);
        let response = tokio::time::timeout(BROKER_RESPONSE_MAX, sent)
            .await
            .context("the server did not respond in time")??;
        let mut token = token_in(&response, clock::machine_ms())?;
        for (name, value) in &self.client.extensions {
            token = token.with_extension(name, value);
        }
        token.validate()?;
        Ok(token)
    }

    fn request(&self) -> http::Result<Request<Bytes>> {
        let OAuthClient { id, secret, token_url, form, .. } = &self.client;
        let login = BASE64_STANDARD.encode(format!("{}:{}", encoded(id), encoded(secret.expose())));
        let body = form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", "client_credentials")
            .extend_pairs(form)
            .finish();
        Request::post(token_url)
            .header(header::AUTHORIZATION, format!("Basic {login}"))
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::ACCEPT, "application/json")
            .body(body.into())
    }
}

/// Some servers do not decode a login, and generated secrets often have a tilde, which needs no escape.
fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace("%7E", "~")
}

fn token_in(response: &Response<Bytes>, now_ms: u64) -> anyhow::Result<OAuthBearerToken> {
    let body = text_file::decode(response.body()).ok();
    let json: Json = body.and_then(|body| serde_json::from_str(&body).ok()).unwrap_or_default();
    let access_token = json["access_token"].as_str().unwrap_or_default();
    if !response.status().is_success() || access_token.is_empty() {
        let error = json["error"].as_str().unwrap_or("it sent no JSON with an access_token");
        let reason = format!("{error} {}", json["error_description"].as_str().unwrap_or_default());
        bail!("the server responded {}: {}", response.status(), text::clip(reason.trim(), 400));
    }
    let token = OAuthBearerToken::new(access_token);
    let seconds = match &json["expires_in"] {
        Json::Null => return Ok(token),
        Json::String(digits) => digits.parse().ok(),
        number => number.as_f64(),
    };
    let seconds = seconds.ok_or_else(|| anyhow!("its expires_in is no number of seconds"))?;
    // Servers send 0 or a huge number for a token without an end. krafka renews those at its own pace.
    if (1.0..=f64::from(u32::MAX)).contains(&seconds) {
        return Ok(token.with_lifetime_ms(now_ms as i64 + seconds as i64 * 1_000));
    }
    Ok(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expiry_ms(body: &str) -> anyhow::Result<Option<i64>> {
        let response = Response::new(Bytes::from(body.to_owned()));
        Ok(token_in(&response, 5)?.lifetime_ms())
    }

    #[test]
    fn a_lifetime_is_a_number_or_its_text() {
        let with =
            |seconds| expiry_ms(&format!(r#"{{"access_token":"t","expires_in":{seconds}}}"#));
        for seconds in ["3599", "3599.0", r#""3599""#] {
            assert_eq!(with(seconds).unwrap(), Some(3_599_005));
        }
        for endless in ["null", "0", "-1", "1e30"] {
            assert_eq!(with(endless).unwrap(), None);
        }
        assert!(with(r#""soon""#).unwrap_err().to_string().contains("expires_in"));
    }

    #[test]
    fn a_response_without_a_token_gives_its_reason() {
        let reason = |body| expiry_ms(body).unwrap_err().to_string();
        assert!(reason(r#"{"error":"invalid_scope"}"#).ends_with("invalid_scope"));
        assert!(reason("<html>").contains("no JSON"));
    }
}
