//! `PUT /v1/modules?name=cart.wasm`, with the module as the body.

use futures_util::StreamExt;
use http::request::Parts;
use http::{Request, Response, header};
use http_body_util::BodyExt;
use prost::Message as _;
use stead_proto::admin::v1 as api;

use crate::admin::auth;
use crate::body::Body;
use crate::incoming::RequestContent;
use crate::{error, query};
use stead_admin::Uploads;
use stead_codec::transcode;
use stead_common::Status;
use stead_common::config::AdminRole;
use stead_registry::descriptor::HOST_POOL;

pub async fn put(
    uploads: &Uploads,
    role: AdminRole,
    request: Request<RequestContent>,
) -> Result<Response<Body>, Status> {
    auth::demand(AdminRole::Deploy, Some(role), "an upload")?;
    let (parts, body) = request.into_parts();
    let pieces = body.into_data_stream().map(|piece| {
        piece.map_err(|error| Status::invalid_argument(format!("the upload broke off: {error}")))
    });
    let uploaded = uploads.put(header_of(&parts)?, pieces.boxed()).await?;
    let descriptor = HOST_POOL
        .as_ref()
        .and_then(|pool| pool.get_message_by_name("stead.admin.v1.UploadModuleResponse"))
        .ok_or_else(|| Status::internal("the admin API has no descriptor of its answer"))?;
    let json = transcode::to_json(&descriptor, uploaded.encode_to_vec().into())?;
    let mut response = Response::new(Body::full(json));
    response.headers_mut().insert(header::CONTENT_TYPE, error::JSON);
    Ok(response)
}

/// The module's header, from the query and the headers of a PUT.
fn header_of(parts: &Parts) -> Result<api::UploadModuleHeader, Status> {
    let mut header = api::UploadModuleHeader::default();
    for pair in query::pairs(parts.uri.query().unwrap_or_default()) {
        let (key, value) = pair?;
        match key.as_str() {
            "name" => header.name = value,
            "digest" => header.digest = value,
            other => {
                return Err(Status::invalid_argument(format!(
                    "unknown query parameter {other:?}; there are name and digest"
                )));
            }
        }
    }
    if header.name.is_empty() {
        return Err(Status::invalid_argument(
            "the query parameter name is missing: PUT /v1/modules?name=cart.wasm",
        ));
    }
    let length = parts.headers.get(header::CONTENT_LENGTH);
    header.bytes =
        length.and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(header.bytes);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_put_takes_name_and_digest_from_the_query_and_nothing_else() {
        let put = |uri: &str| {
            let request = Request::put(uri).header("content-length", "7").body(()).unwrap();
            header_of(&request.into_parts().0)
        };
        let header = put("/v1/modules?name=my%20cart.wasm").unwrap();
        assert_eq!((header.name.as_str(), header.bytes), ("my cart.wasm", 7));
        assert!(put("/v1/modules").unwrap_err().message.contains("name is missing"));
        assert!(put("/v1/modules?nmae=x").unwrap_err().message.contains("unknown query"));
    }
}
