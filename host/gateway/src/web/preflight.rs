//! The preflights of HTTP handlers.
//!
//! A handler's CORS middleware has the only list of its origins. The host reads that list as a browser does, with a
//! preflight of its own: before it refuses a script's POST, and before it sends the script an error.

use bytes::Bytes;
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_REQUEST_METHOD,
    AUTHORIZATION, CACHE_CONTROL, COOKIE, HOST, ORIGIN, VARY,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode};

use crate::client_rates::PendingPreflight;
use crate::limits::PREFLIGHT_BODY_BYTES_MAX;
use crate::pages;
use stead_common::Status;
use stead_runtime::action::{HandlerBody, IdlePreflight};

/// A handler's permission for the origin of one request.
pub struct OriginGrant {
    /// The origin, or `*`.
    origin: HeaderValue,
    has_credentials: bool,
}

impl OriginGrant {
    pub fn of<B>(response: &Response<B>, request: &HeaderMap) -> Option<Self> {
        let headers = response.headers();
        let origin = single(headers, ACCESS_CONTROL_ALLOW_ORIGIN)?;
        let fits = origin == "*" || Some(origin) == request.get(ORIGIN);
        let has_credentials =
            single(headers, ACCESS_CONTROL_ALLOW_CREDENTIALS).is_some_and(|value| value == "true");
        (fits && response.status().is_success())
            .then(|| Self { origin: origin.clone(), has_credentials })
    }

    /// Every page can have the origin `null`.
    pub fn admits_form(&self, request: &HeaderMap) -> bool {
        let is_named = self.origin != "*" && self.origin != "null";
        is_named && (self.has_credentials || !has_credentials(request))
    }

    /// Lets the page read an error of the host.
    pub fn decorate(self, response: &mut HeaderMap) {
        response.append(VARY, HeaderValue::from_static("origin"));
        response.insert(ACCESS_CONTROL_ALLOW_ORIGIN, self.origin);
        response.insert(
            ACCESS_CONTROL_EXPOSE_HEADERS,
            HeaderValue::from_static("retry-after,x-request-id"),
        );
        if self.has_credentials {
            response.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
        }
    }
}

/// A browser sends no credentials with a preflight.
pub fn is_preflight(Parts { method, headers, .. }: &Parts) -> bool {
    *method == Method::OPTIONS
        && headers.contains_key(ORIGIN)
        && headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD)
        && !has_credentials(headers)
}

/// Waives a preflight that has done no work. This takes a task, because the handler goes on when its client leaves.
pub async fn settle(
    pending: PendingPreflight,
    handled: impl Future<Output = Result<Response<HandlerBody>, Status>> + Send + 'static,
) -> Result<Response<HandlerBody>, Status> {
    let settled = stead_common::spawn(async move {
        let response = handled.await?;
        if is_understood(&response) && response.extensions().get::<IdlePreflight>().is_some() {
            pending.waive();
        }
        Ok::<_, Status>(permission_of(&response))
    });
    settled.await.map_err(|_| Status::internal("the host failed while it ran a preflight"))?
}

/// A browser reads no more than this of the response. The rest could be a result that the handler's limit guards.
fn permission_of(response: &Response<HandlerBody>) -> Response<HandlerBody> {
    let mut permission = Response::new(HandlerBody::Whole(Bytes::new()));
    *permission.status_mut() = response.status();
    for (name, value) in response.headers() {
        if name.as_str().starts_with("access-control-") || name == VARY || name == CACHE_CONTROL {
            permission.headers_mut().append(name, value.clone());
        }
    }
    permission
}

/// Whether the handler has taken a preflight for one. Code that ignores the method has done its usual work instead.
fn is_understood(response: &Response<HandlerBody>) -> bool {
    let headers = response.headers();
    let has_result = matches!(response.body(), HandlerBody::Whole(body) if body.len() > PREFLIGHT_BODY_BYTES_MAX);
    let accepts = response.status().is_success() && !has_result;
    // Starlette does so. Any other error may be a verdict, such as that on a password.
    let refuses_origin = response.status() == StatusCode::BAD_REQUEST
        && !headers.contains_key(ACCESS_CONTROL_ALLOW_ORIGIN);
    if !(accepts || refuses_origin) {
        return false;
    }
    headers.contains_key(ACCESS_CONTROL_ALLOW_METHODS)
        || headers.contains_key(ACCESS_CONTROL_ALLOW_HEADERS)
        || response.status() == StatusCode::NO_CONTENT
            && headers.contains_key(ACCESS_CONTROL_ALLOW_ORIGIN)
}

/// The preflight for a script's request. It lacks the query, so that code which ignores the method has nothing to act on.
pub fn before(request: &Parts) -> Option<Parts> {
    let is_of_script =
        request.headers.contains_key(ORIGIN) && pages::may_be_of_script(&request.headers);
    if !is_of_script || request.method == Method::OPTIONS {
        return None;
    }
    let mut uri = request.uri.clone().into_parts();
    uri.path_and_query = request.uri.path().parse().ok();
    let mut preflight = Request::options(uri)
        .version(request.version)
        .header("accept", "*/*")
        .header(ACCESS_CONTROL_REQUEST_METHOD, request.method.as_str());
    for (name, value) in &request.headers {
        if name == HOST || name == ORIGIN || name.as_str().starts_with("x-forwarded-") {
            preflight = preflight.header(name, value);
        }
    }
    Some(preflight.body(()).ok()?.into_parts().0)
}

/// A browser joins the values of a repeated header, which then match nothing.
fn single(headers: &HeaderMap, name: HeaderName) -> Option<&HeaderValue> {
    let mut values = headers.get_all(name).into_iter();
    let first = values.next();
    if values.next().is_some() { None } else { first }
}

fn has_credentials(request: &HeaderMap) -> bool {
    request.contains_key(COOKIE) || request.contains_key(AUTHORIZATION)
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::client_rates::ClientRates;
    use stead_common::telemetry::Metrics;

    #[test]
    fn a_repeated_origin_grants_nothing() {
        let mut response = Response::new(());
        for is_granted in [true, false] {
            let any = HeaderValue::from_static("*");
            response.headers_mut().append(ACCESS_CONTROL_ALLOW_ORIGIN, any);
            assert_eq!(OriginGrant::of(&response, &HeaderMap::new()).is_some(), is_granted);
        }
    }

    #[tokio::test]
    async fn a_cancelled_preflight_is_waived_like_any_other() {
        let rates = ClientRates::new(Metrics::default());
        for _ in 0..=crate::limits::MISTAKEN_PREFLIGHTS_PER_MINUTE_MAX {
            let pending = rates.admit_preflight("S", &[], [192, 0, 2, 1].into()).await.unwrap();
            let handled = async {
                tokio::task::yield_now().await;
                let head = Response::builder().header(ACCESS_CONTROL_ALLOW_METHODS, "PUT");
                Ok(head.extension(IdlePreflight).body(HandlerBody::Whole("".into())).unwrap())
            };
            assert!(settle(pending.expect("it is free"), handled).now_or_never().is_none());
        }
    }
}
