//! Connections to brokers: `NAME=URL`. No error repeats a URL, because it may have a password.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use toml::Value;

use crate::broker::DEFAULT_CONNECTION;
use crate::config::layers::RawSetting;
use crate::config::{Secret, TlsFiles, value};
use crate::limits::{BROKERS_MAX, TOPIC_NAME_BYTES_MAX};
use crate::{names, text};

const FORM: &str = "write NAME=nats://host:4222 or NAME=kafka://host:9092";
const TLS_PARAMETERS: [&str; 3] = ["ca", "certificate", "key"];
const OAUTH_PARAMETERS: [&str; 5] = ["token-url", "token-ca", "scope", "audience", "extension"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerKind {
    Nats,
    Kafka,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerConfig {
    pub kind: BrokerKind,
    /// Each is `host:port`.
    pub servers: Vec<String>,
    pub login: BrokerLogin,
    pub has_tls: bool,
    /// The only authorities that are trusted.
    pub ca: Option<PathBuf>,
    pub identity: Option<TlsFiles>,
    /// The domain of JetStream.
    pub domain: Option<String>,
    /// The stream of NATS that subscriptions read, in place of the one that listens on their subject.
    pub stream: Option<String>,
}

impl BrokerConfig {
    /// All files that it names.
    pub fn files(&self) -> impl Iterator<Item = &PathBuf> {
        let identity = self.identity.iter().flat_map(|files| [&files.certificate, &files.key]);
        let login = match &self.login {
            BrokerLogin::Credentials(file)
            | BrokerLogin::Nkey(file)
            | BrokerLogin::TokenFile(file) => Some(file),
            BrokerLogin::OAuth(client) => client.ca.as_ref(),
            _ => None,
        };
        identity.chain(&self.ca).chain(login)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BrokerLogin {
    None,
    Password {
        user: String,
        password: Secret,
        mechanism: SaslMechanism,
    },
    Token(Secret),
    /// A `.creds` file of NATS.
    Credentials(PathBuf),
    /// A file with the seed of an NKey.
    Nkey(PathBuf),
    OAuth(Box<OAuthClient>),
    /// A file with a bearer token for Kafka, which another program renews.
    TokenFile(PathBuf),
}

/// Gets tokens for Kafka by OAuth's client credentials grant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OAuthClient {
    pub id: String,
    pub secret: Secret,
    pub token_url: String,
    /// The only authorities that are trusted for `token_url`.
    pub ca: Option<PathBuf>,
    /// Further fields of the request for a token.
    pub form: Vec<(String, String)>,
    /// The SASL extensions that the broker gets with the token.
    pub extensions: Vec<(String, String)>,
}

/// Only Kafka has a choice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    Plain,
    ScramSha256,
    ScramSha512,
}

/// Commas separate connections, and the servers of one. In the file, this may also be a list or a table.
pub(super) fn brokers(setting: &RawSetting) -> Result<BTreeMap<String, BrokerConfig>, String> {
    let parts = match &setting.value {
        Value::Table(table) => {
            let mut parts = Vec::new();
            for (name, url) in table {
                let url = url.as_str().ok_or("each URL needs quotes")?;
                if !has_scheme(url) {
                    return Err(format!("a connection has no URL; {FORM}"));
                }
                parts.push(format!("{name}={url}"));
            }
            parts
        }
        _ => value::texts(setting, "connections")?,
    };
    let mut entries: Vec<String> = Vec::new();
    for part in parts {
        let part = part.trim();
        match entries.last_mut() {
            Some(last) if !has_scheme(part) => last.extend([",", part]),
            _ => entries.push(part.into()),
        }
    }
    if entries.len() > BROKERS_MAX {
        return Err(format!("there are {} connections; the limit is {BROKERS_MAX}", entries.len()));
    }
    let (mut all, mut previous) = (BTreeMap::new(), None);
    for entry in &entries {
        let (start, rest) =
            entry.split_once("://").ok_or(format!("a connection has no URL; {FORM}"))?;
        let (name, scheme) = start.split_once('=').unwrap_or((DEFAULT_CONNECTION, start));
        let name = name.trim();
        if !text::is_plain_name(name, TOPIC_NAME_BYTES_MAX) {
            return Err(format!(
                "the name of a connection has only A-Z, a-z, 0-9, `_`, `-` and `.`; {FORM}"
            ));
        }
        let config = connection(scheme.trim(), rest, setting.base.as_deref())
            .map_err(|fault| format!("in the connection {name}, {fault}"))?;
        // The clients of NATS list the servers of one connection in this way.
        let access = Some((config.kind, config.login.clone()));
        if setting.value.is_str() && !start.contains('=') && previous == access {
            return Err(
                "a URL without a name follows a connection with the same login; write further servers without a \
                 scheme, as in nats://a:4222,b:4222, or name the connection, as in default=URL"
                    .into(),
            );
        }
        previous = access;
        if all.insert(name.to_owned(), config).is_some() {
            return Err(format!(
                "two connections are named {name}; give each a name, and write further servers of one without a scheme, \
                 as in nats://a:4222,b:4222"
            ));
        }
    }
    Ok(all)
}

/// A URL after the `?` is the value of a parameter.
fn has_scheme(part: &str) -> bool {
    part.split_once("://").is_some_and(|(start, _)| !start.contains('?'))
}

/// The kind of broker, and whether the connection has TLS.
fn of_scheme(scheme: &str) -> Option<(BrokerKind, bool)> {
    match scheme {
        "nats" => Some((BrokerKind::Nats, false)),
        "nats+tls" | "tls" => Some((BrokerKind::Nats, true)),
        "kafka" => Some((BrokerKind::Kafka, false)),
        "kafka+tls" => Some((BrokerKind::Kafka, true)),
        _ => None,
    }
}

/// Whether a further server has its own scheme or login. All before it would count as a password or a parameter.
fn repeats_scheme_or_login(rest: &str) -> bool {
    let login = rest.split_once('@').map(|(login, _)| format!("{login}@"));
    rest.split(',').skip(1).map(str::trim).any(|part| {
        let start = part.split_once("://").map(|(start, _)| start);
        let scheme = start.and_then(|start| start.rsplit('=').next());
        let has_login = login.as_ref().is_some_and(|login| part.starts_with(login));
        has_login || scheme.and_then(of_scheme).is_some()
    })
}

fn connection(scheme: &str, rest: &str, base: Option<&Path>) -> Result<BrokerConfig, String> {
    let (kind, has_tls) = of_scheme(scheme)
        .ok_or("the URL must begin with nats://, nats+tls://, kafka:// or kafka+tls://")?;
    if repeats_scheme_or_login(rest) {
        return Err(
            "a scheme or login follows a comma; write further servers without a scheme and login, as in \
             nats://USER:PASSWORD@a:4222,b:4222, and give another connection an entry of its own"
                .into(),
        );
    }
    let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (user_part, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let servers = hosts.trim_end_matches('/').split(',').map(|host| server(host.trim(), kind));
    let servers = servers.collect::<Option<_>>().ok_or(
        "a server is not HOST or HOST:PORT; in a password, write `,` as %2C, `?` as %3F and `%` as %25",
    )?;
    let parameters = UrlParameters::new(query, kind, base)?;
    let identity = match (parameters.file("certificate"), parameters.file("key")) {
        (Some(certificate), Some(key)) => Some(TlsFiles { certificate, key }),
        (None, None) => None,
        _ => return Err("certificate and key need each other".into()),
    };
    let (domain, stream) = (parameters.nats_name("domain")?, parameters.nats_name("stream")?);
    let (ca, login) = (parameters.file("ca"), login(kind, user_part, &parameters)?);
    // Nobody who names a certificate means plain text.
    let has_tls = has_tls || ca.is_some() || identity.is_some();
    Ok(BrokerConfig { kind, servers, login, has_tls, ca, identity, domain, stream })
}

struct UrlParameters<'a> {
    pairs: Vec<(&'a str, String)>,
    /// The folder that the names of files are relative to.
    base: &'a Path,
}

impl<'a> UrlParameters<'a> {
    fn new(query: &'a str, kind: BrokerKind, base: Option<&'a Path>) -> Result<Self, String> {
        let known = match kind {
            BrokerKind::Nats => {
                [&TLS_PARAMETERS[..], &["credentials", "nkey", "domain", "stream"]].concat()
            }
            BrokerKind::Kafka => {
                [&TLS_PARAMETERS[..], &["sasl", "token-file"], &OAUTH_PARAMETERS].concat()
            }
        };
        let mut pairs = Vec::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            if !known.contains(&name) {
                return Err(names::unknown("a parameter is unknown", name, known.iter().copied()));
            }
            pairs.push((name, decoded(value)));
        }
        Ok(Self { pairs, base: base.unwrap_or(Path::new("")) })
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.pairs.iter().rfind(|(found, _)| *found == name).map(|(_, value)| value.as_str())
    }

    fn nats_name(&self, parameter: &str) -> Result<Option<String>, String> {
        let is_special = |it: char| it.is_whitespace() || it.is_control() || ".*>/\\".contains(it);
        match self.get(parameter) {
            Some(name)
                if !(1..=TOPIC_NAME_BYTES_MAX).contains(&name.len())
                    || name.contains(is_special) =>
            {
                Err(format!(
                    "{parameter} must be a name of at most {TOPIC_NAME_BYTES_MAX} bytes, without spaces, slashes, `.`, `*` or `>`"
                ))
            }
            name => Ok(name.map(String::from)),
        }
    }

    fn file(&self, name: &str) -> Option<PathBuf> {
        self.get(name).map(|path| self.base.join(path))
    }
}

fn login(
    kind: BrokerKind,
    user_part: &str,
    parameters: &UrlParameters,
) -> Result<BrokerLogin, String> {
    let sasl = parameters.get("sasl").map(str::to_ascii_lowercase);
    let mechanism = match sasl.as_deref() {
        None | Some("plain") => SaslMechanism::Plain,
        Some("scram-sha-256") => SaslMechanism::ScramSha256,
        Some("scram-sha-512") => SaslMechanism::ScramSha512,
        Some("oauthbearer") => return oauth_login(user_part, parameters),
        Some(_) => {
            return Err("sasl must be plain, scram-sha-256, scram-sha-512 or oauthbearer".into());
        }
    };
    let mut of_oauth = OAUTH_PARAMETERS.into_iter().chain(["token-file"]);
    if let Some(name) = of_oauth.find(|name| parameters.get(name).is_some()) {
        return Err(format!("{name} needs sasl=oauthbearer"));
    }
    let mut logins = Vec::from_iter(match user_part.split_once(':') {
        Some((user, password)) => {
            let password = Secret::new(decoded(password));
            Some(BrokerLogin::Password { user: decoded(user), password, mechanism })
        }
        None if kind == BrokerKind::Kafka && (!user_part.is_empty() || sasl.is_some()) => {
            return Err("the login needs both parts, as in kafka://USER:PASSWORD@host".into());
        }
        None => {
            (!user_part.is_empty()).then(|| BrokerLogin::Token(Secret::new(decoded(user_part))))
        }
    });
    logins.extend(parameters.file("credentials").map(BrokerLogin::Credentials));
    logins.extend(parameters.file("nkey").map(BrokerLogin::Nkey));
    if logins.len() > 1 {
        return Err("there are two logins; keep one".into());
    }
    Ok(logins.pop().unwrap_or(BrokerLogin::None))
}

fn oauth_login(user_part: &str, parameters: &UrlParameters) -> Result<BrokerLogin, String> {
    if let Some(file) = parameters.file("token-file") {
        let other = OAUTH_PARAMETERS.into_iter().find(|name| parameters.get(name).is_some());
        return match other.or((!user_part.is_empty()).then_some("the user")) {
            Some(other) => Err(format!("token-file does not go with {other}; keep one")),
            None => Ok(BrokerLogin::TokenFile(file)),
        };
    }
    let ((id, secret), token_url) = user_part.split_once(':').zip(parameters.get("token-url")).ok_or(
        "sasl=oauthbearer needs token-file=FILE, or token-url=URL and kafka+tls://CLIENT_ID:SECRET@host",
    )?;
    let is_safe = |url: &url::Url| url.scheme() == "https" && !url.authority().contains('@');
    let token_url = url::Url::parse(token_url).ok().filter(is_safe);
    let token_url = token_url.ok_or("token-url must begin with https:// and have no user")?;
    let field = |name: &str| Some((name.to_owned(), parameters.get(name)?.to_owned()));
    let extensions = parameters.pairs.iter().filter(|(name, _)| *name == "extension");
    let extensions = extensions.map(|(_, pair)| extension(pair)).collect::<Option<_>>();
    Ok(BrokerLogin::OAuth(Box::new(OAuthClient {
        id: decoded(id),
        secret: Secret::new(decoded(secret)),
        token_url: token_url.into(),
        ca: parameters.file("token-ca"),
        form: ["scope", "audience"].into_iter().filter_map(field).collect(),
        extensions: extensions.ok_or("write extension=NAME=VALUE, with a name of letters other than `auth`, and a value in ASCII")?,
    })))
}

fn extension(pair: &str) -> Option<(String, String)> {
    let (name, value) = pair.split_once('=')?;
    let is_name = !["", "auth"].contains(&name) && name.bytes().all(|it| it.is_ascii_alphabetic());
    let is_value = !value.is_empty() && value.bytes().all(|it| matches!(it, b' '..=b'~'));
    (is_name && is_value).then(|| (name.into(), value.into()))
}

fn server(text: &str, kind: BrokerKind) -> Option<String> {
    let usual = if kind == BrokerKind::Nats { 4222 } else { 9092 };
    let (host, port) = match text.rsplit_once(':').filter(|_| !text.ends_with(']')) {
        Some((host, port)) => (host, port.parse::<u16>().ok().filter(|port| *port > 0)?),
        None => (text, usual),
    };
    url::Host::parse(host).ok().map(|_| format!("{host}:{port}"))
}

fn decoded(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::layers::Layers;

    fn of(file: &str) -> Result<BTreeMap<String, BrokerConfig>, String> {
        let file = Some((Path::new("/etc/stead/stead.toml"), file));
        let layers = Layers::new(Default::default(), &|_| None, file).unwrap();
        layers.get("brokers", brokers).map(Option::unwrap).map_err(|error| error.to_string())
    }

    #[test]
    fn connections_are_read_as_people_write_them() {
        let all = of("brokers = 'nats://s3cret@a, b:1/ , log=kafka://ada:p%2Cw@rd@[::1],k:2?sasl=SCRAM-SHA-512&ca=ca.pem'").unwrap();
        assert_eq!(all["default"].servers, ["a:4222", "b:1"]);
        assert_eq!(all["default"].login, BrokerLogin::Token(Secret::new("s3cret")));
        let (log, password) = (&all["log"], Secret::new("p,w@rd"));
        assert_eq!(log.servers, ["[::1]:9092", "k:2"]);
        let mechanism = SaslMechanism::ScramSha512;
        assert_eq!(log.login, BrokerLogin::Password { user: "ada".into(), password, mechanism });
        assert!(log.has_tls && log.ca == Some("/etc/stead/ca.pem".into()));
        assert_eq!(of("[brokers]\na = 'tls://x'"), of("brokers = ['a=nats+tls://x:4222']"));
    }

    #[test]
    fn a_further_server_never_becomes_a_part_of_the_password_or_a_parameter() {
        for servers in [
            "nats://u:sword@a,nats://u:sword@b",
            "nats://u:sword@a, u:sword@b",
            "tls://a?ca=ca.pem,tls://b",
        ] {
            for file in [
                format!("brokers = 'main={servers}'"),
                format!("brokers = ['main={servers}']"),
                format!("[brokers]\nmain = '{servers}'"),
            ] {
                let fault = of(&file).unwrap_err();
                assert!(fault.contains("without a scheme") && !fault.contains("sword@"), "{fault}");
            }
        }
        assert!(of("[brokers]\na = 'nats://a'\nb = 'b:4222'").unwrap_err().contains("has no URL"));
    }

    #[test]
    fn the_url_of_a_token_endpoint_begins_no_connection() {
        let all = of("brokers = 'kafka://id:s@a,b?sasl=OAUTHBEARER&token-url=https://idp/t&scope=api://k&extension=x=1&extension=y=2'").unwrap();
        let BrokerLogin::OAuth(client) = &all["default"].login else { panic!("{all:?}") };
        assert_eq!(all["default"].servers, ["a:9092", "b:9092"]);
        assert_eq!(client.token_url, "https://idp/t");
        assert_eq!(client.form, [("scope".into(), "api://k".into())]);
        assert_eq!(client.extensions, [("x".into(), "1".into()), ("y".into(), "2".into())]);
    }

    #[test]
    fn what_is_no_connection_is_refused_without_its_password() {
        for (wrong, reason) in [
            ("localhost:4222", "has no URL"),
            ("amqp://u:sword@h", "must begin with"),
            ("nats://u:sword@h:x", "HOST:PORT"),
            ("nats://u:sword?@h", "%3F"),
            ("nats://u:sword@h?cert=c", "parameter is unknown"),
            ("nats://u:sword@h?nkey=seed", "two logins"),
            ("nats://u:sword@h?key=k", "need each other"),
            ("kafka://sword@h", "both parts"),
            ("kafka://u:sword@h?sasl=gssapi", "scram-sha-256"),
            ("nats://a,nats://u:sword@b", "without a scheme"),
            ("main=nats://u:sword@a,nats://u:sword@b", "default=URL"),
            ("nats://h?domain=a.b", "domain must be"),
            ("kafka://u:sword@h?token-url=https://i", "needs sasl=oauthbearer"),
            ("kafka://u:sword@h?sasl=oauthbearer", "token-url=URL"),
            ("kafka://u:sword@h?sasl=oauthbearer&token-file=t", "does not go with the user"),
            ("kafka://u:sword@h?sasl=oauthbearer&token-url=http://i", "https://"),
            ("kafka://u:s@h?sasl=oauthbearer&token-url=https://u:sword@i", "no user"),
            ("kafka://u:s@h?sasl=oauthbearer&token-url=https://i&extension=x", "NAME=VALUE"),
            ("a b=nats://h", "name of a connection"),
        ] {
            let fault = of(&format!("brokers = '{wrong}'")).unwrap_err();
            assert!(fault.contains(reason) && !fault.contains("sword@"), "{wrong}: {fault}");
        }
    }
}
