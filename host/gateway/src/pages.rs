//! Keeps the web pages of others from a port.
//!
//! A browser sends the requests of any page to every address that it reaches, those of the developer's own machine
//! included. It says where a request comes from. Programs that are no browsers do not, and notice nothing of this.
//!
//! A proxy must pass on the name that the browser called. Without it, a WebSocket of the proxy's
//! own page differs from another site's only in `origin`, so the host refuses both and names the
//! setting.

use std::net::IpAddr;

use http::header::{
    AUTHORIZATION, CONTENT_TYPE, COOKIE, FORWARDED, HOST, HeaderName, ORIGIN, REFERER,
    SEC_WEBSOCKET_KEY,
};
use http::{HeaderMap, Method, Request};

use crate::cors::Cors;
use crate::remote::X_FORWARDED_HOST;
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
    /// `localhost`, every IP address, names without a dot, and these, which may have a port.
    Local(Vec<String>),
}

impl AllowedHosts {
    /// `names` are those that the configuration allows; `*` stands for all.
    pub fn new(is_local: bool, names: &[String]) -> Self {
        let is_open = names.iter().any(|name| name == "*") || names.is_empty() && !is_local;
        if is_open { Self::Any } else { Self::Local(names.to_vec()) }
    }

    fn allows(&self, name: &str) -> bool {
        matches!(self, Self::Any) || is_own(name) || self.lists(name)
    }

    fn lists(&self, name: &str) -> bool {
        self.entries().iter().any(|entry| split_port(entry).0.eq_ignore_ascii_case(name))
    }

    pub fn entries(&self) -> &[String] {
        match self {
            Self::Any => &[],
            Self::Local(entries) => entries,
        }
    }

    /// Whether a handler may see the name of `host`, whatever its port is.
    pub fn shows_name_of(&self, host: &str) -> bool {
        self.entries().is_empty() || self.lists(split_port(host).0)
    }

    /// The host that a handler sees in place of `host`, if hosts are listed and this is none of them. An IP address or
    /// another port is harmless to the node, and probes use them, but in a link they may lead to a client's own server.
    ///
    /// A name that is listed without a port may have `own_port`.
    pub fn stand_in_for(&self, host: &str, own_port: Option<u16>) -> Option<&str> {
        let first = self.entries().first()?;
        let (name, port) = split_port(host);
        let mut namesake = None;
        for entry in self.entries() {
            let (listed_name, listed_port) = split_port(entry);
            if listed_name.eq_ignore_ascii_case(name) {
                if port == listed_port || listed_port.is_none() && port == own_port {
                    return None;
                }
                namesake = namesake.or(Some(entry));
            }
        }
        Some(namesake.unwrap_or(first).as_str())
    }

    pub fn check(&self, host: &str) -> Result<(), Status> {
        if matches!(self, Self::Any) || self.allows(name_of(host)) {
            return Ok(());
        }
        let name = text::printable(name_of(host), 100);
        Err(Status::permission_denied(format!(
            "this port may not be called as {name:?}; use localhost or an IP address, or start the host with --allowed-hosts {}",
            text::shell_word(&name)
        )))
    }

    /// Whether a page is of the origin that was called as `host`.
    fn has_page(&self, host: &str, origin: &str) -> bool {
        let Some((scheme, of_page)) = origin.split_once("://") else { return false };
        let usual_port = if scheme == "https" { ":443" } else { ":80" };
        let name = name_of(of_page);
        // nginx's `$host` has no port. Only for a name that the operator has listed is any port taken for the proxy's.
        host.strip_suffix(usual_port).unwrap_or(host).eq_ignore_ascii_case(of_page)
            || host.eq_ignore_ascii_case(of_page)
            || host.eq_ignore_ascii_case(name) && self.lists(name)
    }
}

/// Unlike [`name_of`], this leaves all that is no port in the name, which then matches no listed one.
pub fn split_port(host: &str) -> (&str, Option<u16>) {
    if let Some((name, port)) = host.rsplit_once(':')
        && let Ok(port) = port.parse()
    {
        return (name.trim_end_matches('.'), Some(port));
    }
    (host.trim_end_matches('.'), None)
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
    host(request).map_or(Ok(()), |host| hosts.check(host))?;
    let is_allowed = |origin: &str| cors.is_some_and(|cors| cors.allows(origin.as_bytes()));
    let Some(origin) = other_page(hosts, request, is_allowed) else { return Ok(()) };
    let (headers, origin) = (request.headers(), text::printable(origin, 100));
    let site = headers.get(SEC_FETCH_SITE);
    let mut sentence = format!(
        "web pages of {origin} may not call this port; to allow them, start the host with --cors-allowed-origins"
    );
    if let (None, Some((_, of_page))) = (site, origin.split_once("://")) {
        sentence.push_str(&hint_for_proxies(hosts, name_of(of_page)));
    }
    if headers.contains_key(SEC_WEBSOCKET_KEY) {
        // Browsers do not show the body of this response.
        tracing::warn!(reason = sentence, "a WebSocket was refused");
    }
    Err(Status::permission_denied(sentence))
}

/// The origin of the page that has sent a request, unless it is the port's own or allowed.
fn other_page<'a, B>(
    hosts: &AllowedHosts,
    request: &'a Request<B>,
    is_allowed: impl Fn(&str) -> bool,
) -> Option<&'a str> {
    let headers = request.headers();
    let (site, origin) = (headers.get(SEC_FETCH_SITE), headers.get(ORIGIN));
    match site {
        None if origin.is_none() => return None,
        Some(site) if site == "same-origin" || site == "none" => return None,
        _ => {}
    }
    // Browsers send no origin for images and the like.
    let origin = origin.map(|origin| origin.to_str().unwrap_or("?")).or_else(|| referer(headers));
    let is_same = |origin: &str| {
        let forwarded = forwarded_host(headers).filter(|host| hosts.allows(name_of(host)));
        let mut called = host(request).into_iter().chain(forwarded);
        site.is_none() && called.any(|host| hosts.has_page(host, origin))
    };
    if is_link(request) || origin.is_some_and(|origin| is_same(origin) || is_allowed(origin)) {
        return None;
    }
    Some(origin.unwrap_or("another origin"))
}

/// Whether a request comes from a page that may not act with the user's cookies.
fn is_of_stranger<B>(hosts: &AllowedHosts, cors: Option<&Cors>, request: &Request<B>) -> bool {
    let is_named = |origin: &str| cors.is_some_and(|cors| cors.names(origin.as_bytes()));
    other_page(hosts, request, is_named).is_some()
}

/// `*` lets every page call a method, and a browser sends its cookies with any page's form or WebSocket.
pub fn withhold_cookies<B>(hosts: &AllowedHosts, cors: &Cors, request: &mut Request<B>) {
    if cors.allows_any() && is_of_stranger(hosts, Some(cors), request) {
        request.headers_mut().remove(COOKIE);
    }
}

/// The sender of a request for an HTTP handler or a static folder. A site may be linked and embedded, and answers preflights
/// itself. That leaves the requests which change something, and which a browser sends with its cookies without asking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SiteSender {
    /// A program, one of the site's own pages, or a page whose origin the host's settings name.
    Trusted,
    OtherPage,
    /// Another page, with a POST that may have had no preflight.
    OtherForm,
}

pub fn check_for_site<B>(
    hosts: &AllowedHosts,
    cors: Option<&Cors>,
    request: &Request<B>,
) -> Result<SiteSender, Status> {
    host(request).map_or(Ok(()), |host| hosts.check(host))?;
    if !is_of_stranger(hosts, cors, request) {
        return Ok(SiteSender::Trusted);
    }
    let is_form = request.method() == Method::POST && !needs_preflight(request.headers());
    Ok(if is_form { SiteSender::OtherForm } else { SiteSender::OtherPage })
}

pub fn refusal_of_form(headers: &HeaderMap) -> Status {
    let is_hidden = headers.get(ORIGIN).is_some_and(|origin| origin == "null");
    if is_hidden && !headers.contains_key(SEC_FETCH_SITE) {
        return Status::permission_denied(
            "the browser hides the origin of this form, so it may be another site's; if the page has `referrer-policy: \
             no-referrer`, change that to `same-origin`, or serve the page over HTTPS",
        );
    }
    Status::permission_denied(
        "pages of another origin may not post forms to this handler; for a script, name the origin in the handler's CORS, \
         and allow credentials if it sends cookies; for any form, give the handler the option for cross-site forms, or name \
         the origin in --cors-allowed-origins",
    )
}

/// Whether CORS may apply to a request. Over plain HTTP, browsers do not tell.
pub fn may_be_of_script(headers: &HeaderMap) -> bool {
    headers.get(SEC_FETCH_MODE).is_none_or(|mode| mode == "cors")
}

/// Other headers prove no preflight, because a proxy may have added them.
fn needs_preflight(headers: &HeaderMap) -> bool {
    let begins = |text: &str, word: &str| {
        text.get(..word.len()).is_some_and(|it| it.eq_ignore_ascii_case(word))
    };
    let is_other = |text: Option<&str>, unasked: &[&str]| {
        text.is_some_and(|text| !text.is_empty() && !unasked.iter().any(|word| begins(text, word)))
    };
    // Links with `ping` and reports of a page's policy are sent without asking too.
    let types = [
        "application/x-www-form-urlencoded",
        "multipart/form-data",
        "text/plain",
        "text/ping",
        "application/csp-report",
    ];
    let credentials = headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok());
    may_be_of_script(headers)
        && (is_other(media_type(headers), &types)
            || is_other(credentials, &["basic", "digest", "negotiate", "ntlm"]))
}

/// The content type without its parameters.
pub fn media_type(headers: &HeaderMap) -> Option<&str> {
    headers.get(CONTENT_TYPE)?.to_str().ok()?.split(';').next().map(str::trim)
}

/// Behind a proxy that replaces the header `host`, the proxy's own pages look like those of any other site.
fn hint_for_proxies(hosts: &AllowedHosts, name: &str) -> String {
    let hint = ". If a proxy serves both the page and this port, have it pass on the header host with its port (nginx: \
                `proxy_set_header Host $http_host;`)";
    match hosts.allows(name) {
        true => hint.to_owned(),
        false => {
            format!("{hint}, and start the host with --allowed-hosts {}", text::shell_word(name))
        }
    }
}

/// The name that the browser has called, as a proxy tells it. A page of another origin cannot send these headers.
fn forwarded_host(headers: &HeaderMap) -> Option<&str> {
    let first = |name| headers.get(name)?.to_str().ok()?.split(',').next();
    let standard = || {
        let mut pairs = first(FORWARDED)?.split(';').filter_map(|pair| pair.split_once('='));
        pairs.find(|(name, _)| name.trim().eq_ignore_ascii_case("host")).map(|(_, host)| host)
    };
    first(X_FORWARDED_HOST).or_else(standard).map(|host| host.trim().trim_matches('"'))
}

/// HTTP/2 has it in the target.
fn host<B>(request: &Request<B>) -> Option<&str> {
    let header = || request.headers().get(HOST)?.to_str().ok();
    request.uri().authority().map(|authority| authority.as_str()).or_else(header)
}

/// The origin of the page that the browser names as the source of a request.
pub fn referer(headers: &HeaderMap) -> Option<&str> {
    let page = headers.get(REFERER)?.to_str().ok()?;
    let host = page.find("://")? + "://".len();
    let end = page[host..].find('/').map_or(page.len(), |end| host + end);
    Some(&page[..end])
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

    #[test]
    fn a_site_is_kept_only_from_what_other_pages_post_without_asking() {
        let any = Cors::new(&CorsConfig { allowed_origins: vec!["*".into()], max_age_seconds: 1 });
        for (method, name, value, passes) in [
            ("GET", "sec-fetch-site", "cross-site", true),
            ("DELETE", "sec-fetch-site", "cross-site", true),
            ("POST", "content-type", "application/json", true),
            ("POST", "authorization", "Token 1", true),
            ("POST", "sec-fetch-site", "same-origin", true),
            ("POST", "sec-fetch-site", "cross-site", false),
            ("POST", "content-type", "Text/Plain; application/json", false),
            ("POST", "authorization", "Basic 1", false),
        ] {
            let request = Request::builder().method(method).header("origin", "http://evil.example");
            let request = request.header(name, value).body(()).unwrap();
            let sender = check_for_site(&AllowedHosts::Any, any.as_ref(), &request).unwrap();
            assert_eq!(sender != SiteSender::OtherForm, passes, "{request:?}");
        }
    }

    #[test]
    fn a_page_that_only_the_star_allows_calls_without_cookies() {
        let allowed_origins = vec!["*".to_owned(), "https://shop.example".to_owned()];
        let cors = Cors::new(&CorsConfig { allowed_origins, max_age_seconds: 1 }).unwrap();
        for (origin, has_cookies) in [
            ("http://127.0.0.1:7832", true),
            ("https://shop.example", true),
            ("http://evil.example", false),
        ] {
            let request = Request::builder().header(OWN.0, OWN.1).header("origin", origin);
            let mut request = request.header("cookie", "session=1").body(()).unwrap();
            withhold_cookies(&AllowedHosts::Any, &cors, &mut request);
            assert_eq!(request.headers().contains_key(COOKIE), has_cookies, "{origin}");
        }
    }

    #[test]
    fn a_proxy_tells_the_name_of_its_pages() {
        let (page, names) = (("origin", "http://shop.test:8080"), &["shop.test"][..]);
        for headers in [
            &[page, ("host", "shop.test:8080")][..],
            &[page, ("host", "shop.test")],
            &[("origin", "https://shop.test"), ("host", "shop.test:443")],
            &[page, OWN, ("x-forwarded-host", "shop.test:8080, inner")],
            &[page, OWN, ("forwarded", "for=192.0.2.1; Host=\"shop.test:8080\";proto=http")],
        ] {
            assert_eq!(refused(names, headers), 0, "{headers:?}");
            // The name may be that of a stranger, which leads to the proxy.
            assert_eq!(refused(&[], headers), 403, "{headers:?}");
        }
        for headers in [
            &[page, OWN][..],
            &[page, ("host", "shop.test:9090")],
            &[("origin", "http://shop.test"), ("host", "shop.test:443")],
            &[("origin", "http://localhost:3000"), ("host", "localhost")],
            &[("origin", "http://evil.test"), OWN, ("x-forwarded-host", "shop.test")],
            &[page, ("host", "shop.test"), ("sec-fetch-site", "same-site")],
        ] {
            assert_eq!(refused(names, headers), 403, "{headers:?}");
        }
    }
}
