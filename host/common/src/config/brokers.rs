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
            let entry = |(name, url): (&String, &Value)| Some(format!("{name}={}", url.as_str()?));
            table.iter().map(entry).collect::<Option<_>>().ok_or("each URL needs quotes")?
        }
        _ => value::list(setting, "connections")?,
    };
    let mut entries: Vec<String> = Vec::new();
    for part in parts {
        match entries.last_mut().filter(|_| !part.contains("://")) {
            Some(last) => last.extend([",", &part]),
            None => entries.push(part),
        }
    }
    if entries.len() > BROKERS_MAX {
        return Err(format!("there are {} connections; the limit is {BROKERS_MAX}", entries.len()));
    }
    let mut all = BTreeMap::new();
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
        if all.insert(name.to_owned(), config).is_some() {
            return Err(format!(
                "two connections are named {name}; give each a name, and write further servers of one without a scheme, \
                 as in nats://a:4222,b:4222"
            ));
        }
    }
    Ok(all)
}

fn connection(scheme: &str, rest: &str, base: Option<&Path>) -> Result<BrokerConfig, String> {
    let (kind, has_tls) = match scheme {
        "nats" => (BrokerKind::Nats, false),
        "nats+tls" | "tls" => (BrokerKind::Nats, true),
        "kafka" => (BrokerKind::Kafka, false),
        "kafka+tls" => (BrokerKind::Kafka, true),
        _ => {
            return Err(
                "the URL must begin with nats://, nats+tls://, kafka:// or kafka+tls://".into()
            );
        }
    };
    let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (user_part, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
    let servers = hosts.trim_end_matches('/').split(',').map(|host| server(host.trim(), kind));
    let servers = servers.collect::<Option<_>>().ok_or(
        "a server is not HOST or HOST:PORT; in a password, write `,` as %2C, `?` as %3F and `%` as %25",
    )?;
    let known: &[&str] = match kind {
        BrokerKind::Nats => &["ca", "certificate", "key", "credentials", "nkey"],
        BrokerKind::Kafka => &["ca", "certificate", "key", "sasl"],
    };
    let mut parameters = BTreeMap::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        if !known.contains(&name) {
            return Err(names::unknown("a parameter is unknown", name, known.iter().copied()));
        }
        parameters.insert(name, decoded(value));
    }
    let file = |name| parameters.get(name).map(|path| base.unwrap_or(Path::new("")).join(path));
    let identity = match (file("certificate"), file("key")) {
        (Some(certificate), Some(key)) => Some(TlsFiles { certificate, key }),
        (None, None) => None,
        _ => return Err("certificate and key need each other".into()),
    };
    let mechanism = match parameters.get("sasl").map(|name| name.to_ascii_lowercase()).as_deref() {
        None | Some("plain") => SaslMechanism::Plain,
        Some("scram-sha-256") => SaslMechanism::ScramSha256,
        Some("scram-sha-512") => SaslMechanism::ScramSha512,
        Some(_) => return Err("sasl must be plain, scram-sha-256 or scram-sha-512".into()),
    };
    let mut logins = Vec::from_iter(match user_part.split_once(':') {
        Some((user, password)) => {
            let password = Secret::new(decoded(password));
            Some(BrokerLogin::Password { user: decoded(user), password, mechanism })
        }
        None if kind == BrokerKind::Kafka
            && (!user_part.is_empty() || parameters.contains_key("sasl")) =>
        {
            return Err("the login needs both parts, as in kafka://USER:PASSWORD@host".into());
        }
        None => {
            (!user_part.is_empty()).then(|| BrokerLogin::Token(Secret::new(decoded(user_part))))
        }
    });
    logins.extend(file("credentials").map(BrokerLogin::Credentials));
    logins.extend(file("nkey").map(BrokerLogin::Nkey));
    if logins.len() > 1 {
        return Err("there are two logins; keep one".into());
    }
    let (ca, login) = (file("ca"), logins.pop().unwrap_or(BrokerLogin::None));
    // Nobody who names a certificate means plain text.
    let has_tls = has_tls || ca.is_some() || identity.is_some();
    Ok(BrokerConfig { kind, servers, login, has_tls, ca, identity })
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
            ("a b=nats://h", "name of a connection"),
        ] {
            let fault = of(&format!("brokers = '{wrong}'")).unwrap_err();
            assert!(fault.contains(reason) && !fault.contains("sword@"), "{wrong}: {fault}");
        }
    }
}
