//! What a revision gives to a module: what its actions may use of the world outside, and its settings.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use crate::broker::{BrokerTopic, DEFAULT_CONNECTION};
use crate::{Digest, ModuleSettings, limits, text, url};

/// Scheme, host and port, as in `https://api.example.com` or `http://127.0.0.1:8080`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    https: bool,
    /// In lower case.
    host: String,
    port: u16,
}

impl Origin {
    /// Reads an origin as people type it: with or without a slash at its end, and without a scheme. Then
    /// a name with a dot means `https`, and `localhost`, an IP address or another plain name `http`,
    /// because no public authority certifies these. The error is a sentence that says what is wrong.
    pub fn parse(text: &str) -> Result<Self, String> {
        let shown = url::shown(text);
        let fault = |why: &str| {
            format!("{shown:?} is not an origin: {why}; write it like https://api.example.com")
        };
        if text.len() > limits::ORIGIN_BYTES_MAX {
            return Err(fault("it is too long"));
        }
        let text = text.trim();
        let whole = match text.contains("://") {
            true => text.to_owned(),
            false => format!("{}://{text}", if is_public(text) { "https" } else { "http" }),
        };
        let uri: http::Uri = whole.parse().map_err(|_| fault("it cannot be read"))?;
        let origin =
            Self::of(&uri).ok_or_else(|| fault("it needs http:// or https:// and a host"))?;
        if uri.authority().is_some_and(|authority| authority.as_str().contains('@')) {
            return Err(fault("it must not have a user"));
        }
        if origin.host.contains('*') {
            return Err(fault("each host must be named"));
        }
        if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
            return Err(format!(
                "{shown:?} has a path, but only whole origins can be granted; write {origin}"
            ));
        }
        Ok(origin)
    }

    pub fn host(&self) -> &str {
        &self.host
    }

    /// None if the URI has no host, or is neither HTTP nor HTTPS.
    pub fn of(uri: &http::Uri) -> Option<Self> {
        let https = match uri.scheme_str()? {
            "https" => true,
            "http" => false,
            _ => return None,
        };
        let host = uri.host().filter(|host| !host.is_empty())?.to_ascii_lowercase();
        let port = uri.port_u16().unwrap_or(if https { 443 } else { 80 });
        Some(Self { https, host, port })
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (scheme, usual) = if self.https { ("https", 443) } else { ("http", 80) };
        write!(f, "{scheme}://{}", self.host)?;
        if self.port == usual { Ok(()) } else { write!(f, ":{}", self.port) }
    }
}

/// Whether an origin without a scheme is a name that a public authority may certify.
fn is_public(text: &str) -> bool {
    let authority = text.split('/').next().unwrap_or_default();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    };
    host.contains('.') && host.parse::<IpAddr>().is_err() && !host.ends_with(".localhost")
}

/// What a revision grants to one module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ModuleGrants {
    /// Where its actions may send HTTP requests.
    pub origins: Vec<Origin>,
    /// The names of the secrets that they may read.
    pub secrets: Vec<String>,
    /// By their names in the module.
    pub topics: BTreeMap<String, BrokerTopic>,
    pub settings: ModuleSettings,
}

impl ModuleGrants {
    /// Adds `http=ORIGIN`, `secret=NAME`, `topic=TOPIC` or `setting=NAME=VALUE`, once. The error is a sentence.
    pub fn add(&mut self, text: &str) -> Result<(), String> {
        match text.split_once('=') {
            Some(("http", origin)) => {
                let origin = Origin::parse(origin)?;
                if !self.origins.contains(&origin) {
                    self.origins.push(origin);
                }
            }
            Some(("secret", name)) => {
                check_secret_name(name)?;
                if !self.secrets.iter().any(|known| known == name) {
                    self.secrets.push(name.to_owned());
                }
            }
            Some(("topic", topic)) => {
                let (name, topic) = granted_topic(topic)?;
                self.topics.insert(name, topic);
            }
            Some(("setting", setting)) => self.settings.add(setting)?,
            _ => {
                let shown = url::shown(text);
                return Err(format!(
                    "{shown:?} cannot be granted; write http=https://api.example.com, secret=NAME, \
                     topic=NAME or setting=NAME=VALUE"
                ));
            }
        }
        Ok(())
    }

    /// As [`add`](Self::add) takes them.
    pub fn texts(&self) -> impl Iterator<Item = String> {
        self.without_settings().chain(self.settings.texts().map(|text| format!("setting={text}")))
    }

    fn without_settings(&self) -> impl Iterator<Item = String> {
        let origins = self.origins.iter().map(|origin| format!("http={origin}"));
        let topics = self.topics.iter().map(|(name, topic)| format!("topic={name}={topic}"));
        origins.chain(self.secrets.iter().map(|name| format!("secret={name}"))).chain(topics)
    }
}

/// Reads `[NAME=][CONNECTION/]TOPIC`. The name in the module is that in the broker, unless it is given.
fn granted_topic(given: &str) -> Result<(String, BrokerTopic), String> {
    let (name, place) = given
        .trim()
        .split_once('=')
        .map_or((None, given.trim()), |(name, place)| (Some(name), place));
    let (connection, topic) = place.split_once('/').unwrap_or((DEFAULT_CONNECTION, place));
    let name = name.unwrap_or(topic);
    let is_name = |name| text::is_plain_name(name, limits::TOPIC_NAME_BYTES_MAX);
    // NATS has wildcards, and no empty part between dots.
    let is_part = |part: &str| {
        matches!(part, "*" | ">") || text::is_plain_name(part, limits::BROKER_TOPIC_BYTES_MAX)
    };
    if !(is_name(name)
        && is_name(connection)
        && topic.len() <= limits::BROKER_TOPIC_BYTES_MAX
        && topic.split('.').all(is_part))
    {
        return Err(format!(
            "{:?} is not a topic; write its name in the module, as in readings, or also its place in a broker, as in \
             readings=main/plant.readings",
            text::printable(&url::shown(given), limits::BROKER_TOPIC_BYTES_MAX)
        ));
    }
    Ok((name.into(), BrokerTopic { connection: connection.into(), name: topic.into() }))
}

/// The error is a sentence.
pub fn check_secret_name(name: &str) -> Result<(), String> {
    if text::is_plain_name(name, limits::SECRET_NAME_BYTES_MAX) {
        return Ok(());
    }
    Err(format!(
        "{:?} cannot be the name of a secret; use 1 to {} of the characters A-Z, a-z, 0-9, `_`, `-` and `.`",
        text::printable(name, 100),
        limits::SECRET_NAME_BYTES_MAX
    ))
}

/// The grants of a revision, by module.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants(pub BTreeMap<Digest, ModuleGrants>);

impl Grants {
    pub fn of(&self, module: &Digest) -> ModuleGrants {
        self.0.get(module).cloned().unwrap_or_default()
    }

    /// The stored form: a line for each grant, such as `DIGEST http=ORIGIN`. The settings are stored
    /// apart, because nodes of earlier releases refuse a line that they do not know.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        for (module, grants) in &self.0 {
            for grant in grants.without_settings() {
                text.push_str(&format!("{module} {grant}\n"));
            }
        }
        text
    }

    /// None if the text does not come from [`encode`](Self::encode).
    pub fn decode(text: &str) -> Option<Self> {
        let mut grants = Self::default();
        for line in text.lines() {
            let (module, grant) = line.split_once(' ')?;
            grants.0.entry(Digest::parse(module)?).or_default().add(grant).ok()?;
        }
        Some(grants)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(text: &str) -> Origin {
        Origin::parse(text).expect("an origin")
    }

    #[test]
    fn an_origin_is_scheme_host_and_port() {
        let granted = origin("https://API.example.com");
        let is = |uri: &str| Origin::of(&uri.parse().expect("a URI")).as_ref() == Some(&granted);
        assert!(is("https://api.example.com/v1?x=1"));
        assert!(is("https://api.example.com:443/"));
        for other in [
            "http://api.example.com/",
            "https://api.example.com:8443/",
            "https://example.com/",
            "https://api.example.com.evil.test/",
            "https://api.example.com@evil.test/",
        ] {
            assert!(!is(other), "{other}");
        }
        assert_eq!(granted.to_string(), "https://api.example.com");
        assert_eq!(origin("http://127.0.0.1:8080/").to_string(), "http://127.0.0.1:8080");
        assert_eq!(origin("http://[::1]:8080").to_string(), "http://[::1]:8080");
    }

    #[test]
    fn an_origin_is_read_as_people_type_it() {
        for (typed, meant) in [
            ("api.example.com", "https://api.example.com"),
            ("API.example.com:8443/", "https://api.example.com:8443"),
            ("https://api.example.com:443/", "https://api.example.com"),
            ("http://localhost:9000/", "http://localhost:9000"),
            ("localhost:9000", "http://localhost:9000"),
            ("shop.localhost", "http://shop.localhost"),
            ("10.0.0.7:8080", "http://10.0.0.7:8080"),
            ("[::1]:8080", "http://[::1]:8080"),
            ("prices:8080", "http://prices:8080"),
            (" api.example.com ", "https://api.example.com"),
        ] {
            assert_eq!(Origin::parse(typed).map(|origin| origin.to_string()).as_deref(), Ok(meant));
        }
    }

    #[test]
    fn what_is_no_origin_is_refused_with_a_reason() {
        for wrong in
            ["", "*", "https://*.example.com", "ftp://x", "https://", "https://user@x", "a b"]
        {
            let sentence = Origin::parse(wrong).expect_err("refused");
            assert!(sentence.contains("https://api.example.com"), "{sentence}");
        }
        for wrong in ["https://x.test/path", "x.test/?q"] {
            let sentence = Origin::parse(wrong).expect_err("refused");
            assert!(sentence.ends_with("write https://x.test"), "{sentence}");
        }
    }

    #[test]
    fn grants_are_read_as_they_were_written() {
        let mut grants = Grants::default();
        assert_eq!(Grants::decode(&grants.encode()), Some(Grants::default()));
        let of = |texts: &[&str]| {
            let mut grants = ModuleGrants::default();
            texts.iter().for_each(|text| grants.add(text).expect("a grant"));
            grants
        };
        let one = of(&["http=https://a.test", "http=http://[::1]:8080", "secret=KEY"]);
        grants.0.insert(Digest::of(b"one"), one);
        grants.0.insert(Digest::of(b"two"), of(&["http=https://b.test:8443"]));
        assert_eq!(Grants::decode(&grants.encode()), Some(grants));
        assert_eq!(Grants::decode("anything"), None);
    }

    #[test]
    fn a_topic_has_a_name_in_the_module_and_a_place_in_a_broker() {
        let text = |given: &str| {
            let mut grants = ModuleGrants::default();
            grants.add(&format!("topic={given}")).map(|()| grants.texts().collect::<String>())
        };
        assert_eq!(text("a.b").unwrap(), "topic=a.b=default/a.b");
        assert_eq!(text("log/a").unwrap(), "topic=a=log/a");
        assert_eq!(text("a=plant.*.>").unwrap(), "topic=a=default/plant.*.>");
        assert_eq!(text("a=log/b").unwrap(), "topic=a=log/b");
        for wrong in ["", "a.>", "a=", "a=b c", "a=b..c", "a=b\nc", "nats://host/a"] {
            assert!(text(wrong).unwrap_err().contains("is not a topic"), "{wrong}");
        }
    }

    #[test]
    fn what_cannot_be_granted_is_refused() {
        let mut grants = ModuleGrants::default();
        for (wrong, reason) in [
            ("file=/etc", "cannot be granted"),
            ("secret=a b", "name of a secret"),
            ("secret=", "1 to"),
        ] {
            let sentence = grants.add(wrong).expect_err("refused");
            assert!(sentence.contains(reason), "{sentence}");
        }
        grants.add("secret=KEY").expect("a grant");
        grants.add("secret=KEY").expect("the same again");
        assert_eq!(grants.secrets, ["KEY"]);
    }
}
