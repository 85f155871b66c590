//! Keeps the web pages of others from a port.
//!
//! A browser sends the requests of any page to every address that it reaches, those of the developer's own machine
//! included. It says where a request comes from. Programs that are no browsers do not, and notice nothing of this.

use std::net::IpAddr;

use http::header::{HOST, HeaderName, ORIGIN, REFERER};
use http::{HeaderMap, Method, Request};

use crate::gateway::cors::Cors;
use stead_common::{Status, text};

const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");
const SEC_FETCH_DEST: HeaderName = HeaderName::from_static("sec-fetch-dest");

/// The names under which a port may be called. A page whose name leads to this machine (DNS rebinding) would otherwise
/// be of the same origin as the port.
#[derive(Clone, Debug, Default)]
pub enum AllowedHosts {
    #[default]
    Any,
    /// `localhost`, every IP address, names without a dot, and these.
    Local(Vec<String>),
}

impl AllowedHosts {
    /// `names` are those that the configuration allows; `*` stands for all.
    pub fn new(is_local: bool, names: &[String]) -> Self {
        let is_open = names.iter().any(|name| name == "*") || names.is_empty() && !is_local;
        if is_open { Self::Any } else { Self::Local(names.to_vec()) }
    }

    fn check(&self, host: &str) -> Result<(), Status> {
        let Self::Local(names) = self else { return Ok(()) };
        let name = name_of(host);
        if is_own(name) || names.iter().any(|allowed| allowed.eq_ignore_ascii_case(name)) {
            return Ok(());
        }
        let name = text::printable(name, 100);
        Err(Status::permission_denied(format!(
            "this port may not be called as {name:?}; use localhost or an IP address, or start the host with --allowed-hosts {name}"
        )))
    }
}

/// Without user and port.
pub fn name_of(host: &str) -> &str {
    // For texts as short as these, a loop over bytes is several times faster than `split`.
    let host = host.bytes().rposition(|byte| byte == b'@').map_or(host, |at| &host[at + 1..]);
    let (name, end) = host.strip_prefix('[').map_or((host, b':'), |address| (address, b']'));
    name.bytes().position(|byte| byte == end).map_or(name, |at| &name[..at]).trim_end_matches('.')
}

/// The name of a page on the Internet has a dot.
fn is_own(name: &str) -> bool {
    match name.bytes().rposition(|byte| byte == b'.').map(|dot| &name[dot + 1..]) {
        None => !name.is_empty(),
        Some(last) => last.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok(),
    }
}

/// Refuses requests of pages that may not call the port.
pub fn check<B>(
    hosts: &AllowedHosts,
    cors: Option<&Cors>,
    request: &Request<B>,
) -> Result<(), Status> {
    let headers = request.headers();
    let host = host(request);
    if let Some(host) = host {
        hosts.check(host)?;
    }
    let (site, origin) = (headers.get(SEC_FETCH_SITE), headers.get(ORIGIN));
    match site {
        None if origin.is_none() => return Ok(()),
        Some(site) if site == "same-origin" || site == "none" => return Ok(()),
        _ => {}
    }
    // Browsers send no origin for images and the like.
    let origin = origin.map(|origin| origin.to_str().unwrap_or("?")).or_else(|| referer(headers));
    let is_same = |origin: &str| site.is_none() && host.is_some_and(|host| is_at(origin, host));
    let is_allowed = |origin: &str| cors.is_some_and(|cors| cors.allows(origin.as_bytes()));
    if is_link(request) || origin.is_some_and(|origin| is_same(origin) || is_allowed(origin)) {
        return Ok(());
    }
    let origin = text::printable(origin.unwrap_or("another origin"), 100);
    Err(Status::permission_denied(format!(
        "web pages of {origin} may not call this port; to allow them, start the host with --cors-allowed-origins"
    )))
}

/// HTTP/2 has it in the target.
fn host<B>(request: &Request<B>) -> Option<&str> {
    let header = || request.headers().get(HOST)?.to_str().ok();
    request.uri().authority().map(|authority| authority.as_str()).or_else(header)
}

/// The origin of the page that the browser names as the source of a request.
fn referer(headers: &HeaderMap) -> Option<&str> {
    let page = headers.get(REFERER)?.to_str().ok()?;
    let host = page.find("://")? + "://".len();
    let end = page[host..].find('/').map_or(page.len(), |end| host + end);
    Some(&page[..end])
}

fn is_at(origin: &str, host: &str) -> bool {
    origin.split_once("://").is_some_and(|(_, of_origin)| of_origin.eq_ignore_ascii_case(host))
}

/// The user follows a link: the answer becomes a page of its own, which the linking page cannot read.
fn is_link<B>(request: &Request<B>) -> bool {
    let is = |name, value| request.headers().get(name).is_some_and(|found| found == value);
    request.method() == Method::GET
        && is(SEC_FETCH_MODE, "navigate")
        && is(SEC_FETCH_DEST, "document")
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::config::CorsConfig;

    const OWN: (&str, &str) = ("host", "127.0.0.1:7832");

    /// The HTTP status of a refusal, or 0.
    fn refused(names: &[&str], headers: &[(&str, &str)]) -> u16 {
        let mut request = Request::builder().uri("/carts/ada");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let names: Vec<_> = names.iter().map(ToString::to_string).collect();
        let origins = vec!["https://shop.example".to_owned()];
        let cors = Cors::new(&CorsConfig { allowed_origins: origins, max_age_seconds: 1 });
        let hosts = AllowedHosts::new(true, &names);
        let result = check(&hosts, cors.as_ref(), &request.body(()).unwrap());
        result.err().map_or(0, |status| status.http_status())
    }

    #[test]
    fn a_local_port_is_called_by_address_or_local_name() {
        for own in [
            "127.0.0.1:7832",
            "LOCALHOST",
            "shop.localhost:80",
            "[::1]:7832",
            "stead",
            "localhost.",
        ] {
            assert_eq!(refused(&[], &[("host", own)]), 0, "{own}");
        }
        for other in [
            "evil.example",
            "localhost.evil.example",
            "127.0.0.1.evil.example:7832",
            "127.0.0.1@evil.example",
            "",
        ] {
            assert_eq!(refused(&[], &[("host", other)]), 403, "{other}");
        }
        assert_eq!(refused(&["shop.example"], &[("host", "Shop.example:443")]), 0);
        assert_eq!(refused(&["*"], &[("host", "any.example")]), 0);
    }

    #[test]
    fn pages_of_others_are_refused_and_their_links_followed() {
        let site = |site| ("sec-fetch-site", site);
        let evil = ("origin", "http://evil.example");
        for headers in [
            &[OWN, evil][..],
            &[OWN, ("origin", "null")],
            &[OWN, ("origin", "http://127.0.0.1:1")],
            &[OWN, site("cross-site")],
            &[OWN, site("same-site"), ("origin", "http://127.0.0.1:3000")],
            &[OWN, site("cross-site"), ("referer", "http://evil.example/https://shop.example/")],
            &[
                OWN,
                site("cross-site"),
                ("sec-fetch-mode", "navigate"),
                ("sec-fetch-dest", "iframe"),
            ],
        ] {
            assert_eq!(refused(&[], headers), 403, "{headers:?}");
        }
        for headers in [
            &[OWN][..],
            &[OWN, ("origin", "http://127.0.0.1:7832")],
            &[OWN, ("origin", "https://shop.example"), site("cross-site")],
            &[OWN, site("cross-site"), ("referer", "https://shop.example/a")],
            &[OWN, site("same-origin"), ("origin", "https://behind.a.proxy")],
            &[OWN, site("none")],
            &[
                OWN,
                site("cross-site"),
                ("sec-fetch-mode", "navigate"),
                ("sec-fetch-dest", "document"),
            ],
        ] {
            assert_eq!(refused(&[], headers), 0, "{headers:?}");
        }
    }
}
