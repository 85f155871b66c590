//! `google.api.HttpBody`: a raw body with its content type.

use http::HeaderValue;
use stead_proto::google::api::HttpBody;

pub fn content_type(body: &HttpBody) -> HeaderValue {
    let content_type = HeaderValue::try_from(body.content_type.as_str());
    let content_type = content_type.ok().filter(|value| !value.is_empty());
    content_type.unwrap_or(HeaderValue::from_static("application/octet-stream"))
}
