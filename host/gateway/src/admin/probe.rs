//! `/live`, `/ready` and `/metrics`.

use http::{HeaderValue, Response, StatusCode, header};

use crate::body::Body;
use stead_admin::Admin;
use stead_common::telemetry::Metrics;

pub fn live() -> Response<Body> {
    text(StatusCode::OK, "live\n".into())
}

pub fn ready(admin: &Admin) -> Response<Body> {
    let obstacle = admin.readiness.obstacle(admin.journal.stopped());
    match obstacle.or_else(|| admin.giving_away()) {
        None => text(StatusCode::OK, "ready\n".into()),
        Some(obstacle) => text(StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {obstacle}\n")),
    }
}

pub fn metrics(metrics: &Metrics) -> Response<Body> {
    const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let mut response = Response::new(Body::full(metrics.render()));
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(OPEN_METRICS));
    response
}

fn text(status: StatusCode, text: String) -> Response<Body> {
    let mut response = Response::new(Body::full(text));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
