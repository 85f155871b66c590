//! Reads the headers and the body of a write.

use stead_sdk::durable_stream::Chunk;
use stead_sdk::prost_types::Timestamp;
use stead_sdk::{Context, Rejection, reject};

use crate::Log;
use crate::google::api::HttpBody;
use crate::streams::{Created, Producer, Written};

/// A write is one event, which has less than 1 MiB.
pub const BYTES_MAX: usize = 1_000_000;

pub fn created(ctx: &Context<Log>, body: &HttpBody) -> Result<Created, Rejection> {
    let (ttl_seconds, expires_at) =
        (number(ctx, "stream-ttl")?, ctx.metadata().get("stream-expires-at"));
    if expires_at.is_some_and(|time| ttl_seconds.is_some() || unix_ms(time).is_none()) {
        reject!(
            InvalidArgument,
            "stream-expires-at must be a time as in RFC 3339, without stream-ttl"
        );
    }
    if ctx.metadata().get("stream-forked-from").is_some() {
        reject!(Unimplemented, "this server does not fork streams");
    }
    let content_type = media_type(body);
    if !content_type.contains('/') {
        reject!(InvalidArgument, "content-type must be a media type, such as text/plain");
    }
    let (expires_at, owner) = (expires_at.map(Into::into), ctx.caller().map(Into::into));
    Ok(Created { content_type, ttl_seconds, expires_at, owner })
}

pub fn written(ctx: &Context<Log>) -> Result<Written, Rejection> {
    let header = |name| ctx.metadata().get(name);
    let (epoch, seq) = (number(ctx, "producer-epoch")?, number(ctx, "producer-seq")?);
    let producer = match (header("producer-id"), epoch, seq) {
        (None, None, None) => None,
        (Some(id), Some(epoch), Some(seq)) if !id.is_empty() => {
            Some(Producer { id: id.into(), epoch, seq })
        }
        _ => reject!(InvalidArgument, "send producer-id, producer-epoch and producer-seq together"),
    };
    let closes = header("stream-closed").is_some_and(|text| text.eq_ignore_ascii_case("true"));
    Ok(Written { at_ms: ctx.now_ms(), seq: header("stream-seq").map(Into::into), producer, closes })
}

/// None if the body has no data. A JSON array is several messages.
pub fn chunk(body: &HttpBody) -> Result<Option<Chunk>, Rejection> {
    let mut data = &body.data[..];
    if !data.is_empty() && media_type(body) == "application/json" {
        if let Err(error) = serde_json::from_slice::<serde_json::Value>(data) {
            reject!(InvalidArgument, "the body is not JSON: {error}");
        }
        if let [b'[', values @ .., b']'] = data.trim_ascii() {
            data = values.trim_ascii();
        }
    }
    Ok((!data.is_empty()).then(|| Chunk { data: data.to_vec() }))
}

pub fn media_type(body: &HttpBody) -> String {
    body.content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

pub fn unix_ms(time: &str) -> Option<u64> {
    let time: Timestamp = time.parse().ok()?;
    let seconds = u64::try_from(time.seconds).ok()?;
    seconds.checked_mul(1_000)?.checked_add(time.nanos as u64 / 1_000_000)
}

fn number(ctx: &Context<Log>, name: &str) -> Result<Option<u64>, Rejection> {
    let Some(text) = ctx.metadata().get(name) else { return Ok(None) };
    match text.parse::<u64>() {
        Ok(number) if number < 1 << 53 && number.to_string() == text => Ok(Some(number)),
        _ => reject!(InvalidArgument, "{name} must be a plain decimal number below 2^53"),
    }
}
