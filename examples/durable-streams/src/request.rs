//! Reads the headers and the body of a write.

use percent_encoding::percent_decode_str;
use serde_json::Value;
use stead_sdk::durable_stream::Chunk;
use stead_sdk::prost_types::Timestamp;
use stead_sdk::{Context, Rejection, reject};

use crate::Log;
use crate::google::api::HttpBody;
use crate::streams::{Created, Origin, Producer, Written};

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
    let origin = origin(ctx)?;
    let mut content_type = media_type(body);
    // A fork without a type inherits it.
    if content_type.is_empty() && origin.is_none() {
        content_type = "application/octet-stream".into();
    }
    if !content_type.is_empty() && !content_type.contains('/') {
        reject!(InvalidArgument, "content-type must be a media type, such as text/plain");
    }
    let (expires_at, owner) = (expires_at.map(Into::into), ctx.caller().map(Into::into));
    Ok(Created { content_type, ttl_seconds, expires_at, owner, origin, ..Created::default() })
}

fn origin(ctx: &Context<Log>) -> Result<Option<Origin>, Rejection> {
    let (offset, sub_offset) =
        (ctx.metadata().get("stream-fork-offset"), number(ctx, "stream-fork-sub-offset")?);
    let Some(path) = ctx.metadata().get("stream-forked-from") else {
        if offset.is_some() || sub_offset.is_some() {
            reject!(InvalidArgument, "the offsets of a fork need stream-forked-from");
        }
        return Ok(None);
    };
    let name = path.strip_prefix("/v1/stream/").map(|name| percent_decode_str(name).decode_utf8());
    let Some(Ok(source)) = name else {
        reject!(InvalidArgument, "stream-forked-from must be a path, such as /v1/stream/notes");
    };
    // Clients write the beginning as two groups of zeros, with an underscore between them.
    let offset = offset.map(|text| text.trim_start_matches(['0', '_']));
    let offset = offset.map(|digits| if digits.is_empty() { Ok(0) } else { digits.parse() });
    let Ok(offset) = offset.transpose() else {
        reject!(InvalidArgument, "stream-fork-offset must be an offset of the source");
    };
    let sub_offset = u32::try_from(sub_offset.unwrap_or_default()).unwrap_or(u32::MAX);
    if sub_offset > 0 && offset.is_none() {
        reject!(InvalidArgument, "stream-fork-sub-offset needs stream-fork-offset");
    }
    Ok(Some(Origin { source: source.into(), offset, sub_offset }))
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
    let seq = header("stream-seq").map(Into::into);
    Ok(Written { at_ms: ctx.now_ms(), seq, producer, closes, size: 0 })
}

/// The chunk and its size in bytes or JSON values; none if the body has no data. A JSON array is several values.
pub fn chunk(content_type: &str, mut data: &[u8]) -> Result<Option<(Chunk, u32)>, Rejection> {
    let mut size = data.len();
    if !data.is_empty() && content_type == "application/json" {
        size = match serde_json::from_slice(data) {
            Ok(Value::Array(values)) => values.len(),
            Ok(_) => 1,
            Err(error) => reject!(InvalidArgument, "the body is not JSON: {error}"),
        };
        if let [b'[', values @ .., b']'] = data.trim_ascii() {
            data = values.trim_ascii();
        }
    }
    Ok((size > 0).then(|| (Chunk { data: data.to_vec() }, size as u32)))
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
