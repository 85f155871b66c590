//! Calls of other functions.

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use prost::Message;

use crate::rejection::{Code, Rejection};

/// Metadata for the host: how long one try of an effect may take. From the host: how long the caller
/// waits.
pub(crate) const TIMEOUT_MS: &str = "stead-timeout-ms";
/// Metadata for the host: calls of an entity with the same key take effect once.
pub(crate) const IDEMPOTENCY_KEY: &str = "stead-idempotency-key";
/// Metadata for the host: the token with which the result of an effect comes back.
pub(crate) const RESULT_TO: &str = "stead-result-to";
/// Metadata from the host: a claim of the caller's token.
pub(crate) const CLAIM: &str = "stead-claim-";
/// Metadata from the host: a setting of the module.
pub(crate) const SETTING: &str = "stead-setting-";
/// Metadata from the host: which turn of a streamed command this is.
pub(crate) const STREAM_TURN: &str = "stead-stream-turn";
/// Metadata from the host: the id of the connection whose turn this is.
pub(crate) const CONNECTION: &str = "stead-connection";
/// Metadata from the host: the name of the timer whose command this is.
pub(crate) const TIMER: &str = "stead-timer";
/// Metadata from the host: the time of a calendar for which this call was planned.
pub(crate) const PLANNED_MS: &str = "stead-planned-ms";

/// A call of a method that answers `R`. Making one calls nothing: forward to it, give it to an
/// effect or a timer, await it as a workflow's step, or call it from an action. Generated clients
/// make them: `StockClient::reserve(Reserve { .. })`.
#[must_use = "a call is sent only as an effect, a forward, a step or a timer, or by `ctx.call` or `ctx.together`"]
pub struct Call<R> {
    call: UntypedCall,
    reply: PhantomData<fn() -> R>,
}

/// A call without the type of its reply.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct UntypedCall {
    pub service: Cow<'static, str>,
    pub method: Cow<'static, str>,
    pub payload: Vec<u8>,
    pub metadata: Metadata,
    /// A failed test shows this instead of the payload.
    #[cfg(not(target_arch = "wasm32"))]
    request: String,
}

impl fmt::Debug for UntypedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}(", self.service, self.method)?;
        #[cfg(not(target_arch = "wasm32"))]
        f.write_str(&self.request)?;
        f.write_str(")")?;
        match self.metadata.iter().next() {
            Some(_) => write!(f, " with {:?}", self.metadata.0),
            None => Ok(()),
        }
    }
}

impl<R> Call<R> {
    /// `service` is the full name of a protobuf service that this module or another one of the live
    /// revision serves.
    pub fn new(
        service: impl Into<Cow<'static, str>>,
        method: impl Into<Cow<'static, str>>,
        request: &(impl Message + fmt::Debug),
    ) -> Self {
        let call = UntypedCall {
            service: service.into(),
            method: method.into(),
            payload: request.encode_to_vec(),
            metadata: Metadata::default(),
            #[cfg(not(target_arch = "wasm32"))]
            request: format!("{request:?}"),
        };
        Self { call, reply: PhantomData }
    }

    /// Adds metadata. `name` is in lower case and does not begin with `stead-`; if it ends in
    /// `-bin`, the value is in base64.
    pub fn with_metadata(mut self, name: &str, value: &str) -> Self {
        self.call.metadata.push(name, value);
        self
    }

    /// Limits each try of an effect, in whole milliseconds; the default is 30 s. It has no effect
    /// on a forward, which has the deadline of its caller.
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.call.metadata.push(TIMEOUT_MS, &timeout.as_millis().to_string());
        self
    }

    /// Calls that an action makes of one entity with the same key, of 1 to 200 bytes, take effect
    /// once within 24 hours. Effects of entities and workflows have keys of their own, and an
    /// entity's forward has the key of its caller. The forward of an action or a replicated entity
    /// has none: make one of `ctx.caller()` and `ctx.command_id()`.
    pub fn with_idempotency_key(mut self, key: &str) -> Self {
        self.call.metadata.push(IDEMPOTENCY_KEY, key);
        self
    }

    pub(crate) fn into_untyped(self) -> UntypedCall {
        self.call
    }
}

impl<R> Clone for Call<R> {
    fn clone(&self) -> Self {
        Self { call: self.call.clone(), reply: PhantomData }
    }
}

/// The metadata of a call, in the order in which it was sent. Names are in lower case; values of
/// names that end in `-bin` are in base64.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata(Vec<(String, String)>);

impl Metadata {
    pub(crate) fn new(entries: Vec<(String, String)>) -> Self {
        Self(entries)
    }

    pub(crate) fn push(&mut self, name: &str, value: &str) {
        self.0.push((name.to_owned(), value.to_owned()));
    }

    /// The first value under this name, in upper or lower case.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.iter().find(|entry| entry.0.eq_ignore_ascii_case(name)).map(|entry| entry.1)
    }

    pub(crate) fn setting(&self, name: &str) -> Result<String, Rejection> {
        let settings =
            || self.iter().filter_map(|(key, value)| Some((key.strip_prefix(SETTING)?, value)));
        if let Some((_, value)) = settings().find(|(key, _)| *key == name) {
            return Ok(value.to_owned());
        }
        let has = settings().map(|(key, _)| key).collect::<Vec<_>>().join(", ");
        let has = if has.is_empty() { "none" } else { &has };
        let advice = "Write it into stead.project.toml, and deploy again";
        let sentence = format!("there is no setting {name}; the module has {has}. {advice}");
        Err(Rejection::new(Code::Internal, sentence))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_shown_with_its_request() {
        let request = prost_types::Duration { seconds: 2, nanos: 0 };
        let call = Call::<()>::new("shop.Stock", "Wait", &request).with_metadata("a", "1");
        let shown = format!("{:?}", call.into_untyped());
        assert_eq!(
            shown,
            r#"shop.Stock/Wait(Duration { seconds: 2, nanos: 0 }) with [("a", "1")]"#
        );
    }

    #[test]
    fn the_first_value_of_a_metadata_name_is_found() {
        let entry = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let metadata = Metadata::new(vec![entry("a", "1"), entry("b", "2"), entry("a", "3")]);
        assert_eq!(metadata.get("a"), Some("1"));
        assert_eq!(metadata.get("B"), Some("2"));
        assert_eq!(metadata.get("c"), None);
    }
}
