//! The paths under which an HTTP handler or a folder of static files is served.

use std::fmt;
use std::sync::Arc;

use percent_encoding::percent_decode_str;

use crate::limits::PATH_PREFIX_BYTES_MAX;
use stead_common::text;

/// `/`, or segments without a slash at the end. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PathPrefix(Arc<str>);

impl PathPrefix {
    /// The error is a sentence.
    pub fn parse(typed: &str) -> Result<Self, String> {
        let prefix = typed.strip_suffix('/').unwrap_or(typed);
        let is_segment = |segment: &str| {
            !matches!(segment, "" | "." | "..")
                && !segment.starts_with(':')
                && segment.bytes().all(|it| it.is_ascii_alphanumeric() || b"-._~@+:".contains(&it))
        };
        let fault = if !typed.starts_with('/') || !prefix.split('/').skip(1).all(is_segment) {
            "is no plain path; write `/`, or segments of A-Za-z0-9-._~@+: without patterns, such as /api/v1".into()
        } else if prefix.len() > PATH_PREFIX_BYTES_MAX {
            format!("has more than {PATH_PREFIX_BYTES_MAX} bytes; choose a shorter one")
        } else if prefix == "/openapi.json" || prefix.starts_with("/grpc.") {
            "belongs to the host; choose another one".into()
        } else {
            return Ok(Self(if prefix.is_empty() { "/" } else { prefix }.into()));
        };
        Err(format!("the prefix {:?} {fault}", text::clip(typed, PATH_PREFIX_BYTES_MAX)))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn to_arc(&self) -> Arc<str> {
        self.0.clone()
    }

    pub fn is_root(&self) -> bool {
        self.0.len() == 1
    }

    pub fn segments(&self) -> impl Iterator<Item = &str> {
        self.0[1..].split_terminator('/')
    }

    /// The rest of a path that lies under the prefix. It is empty, or begins with a slash.
    pub fn strip<'a>(&self, path: &'a str) -> Option<&'a str> {
        self.segments().try_fold(path, |rest, segment| {
            let rest = rest.strip_prefix('/')?;
            let (found, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
            percent_decode_str(found).eq(segment.bytes()).then_some(rest)
        })
    }

    /// Whether a route, written as `GET /carts/*`, takes paths that the prefix claims. `/` claims only what is left, so
    /// only a route for every path does.
    pub(crate) fn is_hidden_by(&self, route: &str) -> bool {
        let path = route.split_once(" /").map_or("", |(_, path)| path);
        let mut of_route = path.split('/');
        for segment in self.segments() {
            match of_route.next() {
                Some(found) if found.starts_with("**") => return true,
                Some(found) if found == "*" || found == segment => {}
                _ => return false,
            }
        }
        !self.is_root() || path == "**"
    }
}

impl fmt::Display for PathPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefix(typed: &str) -> PathPrefix {
        PathPrefix::parse(typed).unwrap()
    }

    #[test]
    fn a_prefix_is_a_plain_path() {
        assert_eq!(prefix("/api/v1/").as_str(), "/api/v1");
        for wrong in ["", "api", "//", "/a//b", "/a/..", "/a/*", "/:id", "/a?b", "/%61", "/grpc.x"]
        {
            assert!(PathPrefix::parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_prefix_matches_whole_segments_in_any_encoding() {
        let rests = ["/api", "/api/", "/%61pi/a%20b", "/apis", "/api%2Fa", "//api", "/"];
        assert_eq!(
            rests.map(|path| prefix("/api").strip(path)),
            [Some(""), Some("/"), Some("/a%20b"), None, None, None, None]
        );
        assert_eq!(prefix("/").strip("/a"), Some("/a"));
    }

    #[test]
    fn a_route_hides_the_prefixes_under_which_it_takes_paths() {
        let routes = ["GET /a/b", "PUT /a/*/c", "GET /**", "GET /a", "GET /a/c/**"];
        let hides = |typed| routes.map(|route| prefix(typed).is_hidden_by(route));
        assert_eq!(hides("/a/b"), [true, true, true, false, false]);
        assert_eq!(hides("/"), [false, false, true, false, false]);
    }
}
