//! Public methods that ask for the header `authorization`, and judge it themselves.

use http::Method;
use http::request::Parts;

use crate::route::{Callee, Routes};
use crate::{socket, template};
use stead_common::{Code, Status};

/// Whether a request whose credentials the host has `refused` goes on without claims, because its method is public and checks
/// them itself. The call passes the method's rule later, like every other.
pub fn checks_credentials(routes: &Routes, parts: &Parts, refused: &Status) -> bool {
    let path = parts.uri.path();
    let segments = template::segments(path);
    let by_route = |verb| routes.templates.find(verb, &segments).map(|it| it.endpoint.clone());
    let endpoint = routes.by_path.get(path).cloned().or_else(|| by_route(parts.method.as_str()));
    let endpoint = endpoint.or_else(|| match parts.method {
        Method::HEAD => by_route("GET"),
        Method::POST => routes.by_short_name(path).ok(),
        _ => by_route("POST").filter(|_| socket::is_asked(parts)),
    });
    let Some(Callee::Function { service, method }) = endpoint.as_ref().map(|it| &it.callee) else {
        return false;
    };
    // An idempotency key belongs to its caller, so a retry that has lost its caller would take effect again.
    let may_repeat = service.kind.has_entities()
        && parts.headers.contains_key("idempotency-key")
        && stead_tokens::has_expired(refused);
    refused.code == Code::Unauthenticated
        && !may_repeat
        && method.access.wanted_claims(true).is_none()
        && method.edge.iter().flat_map(|it| &it.headers).any(|name| name == "authorization")
}
