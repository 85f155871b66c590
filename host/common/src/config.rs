//! The settings of a node. A flag overrides an environment variable, which overrides `stead.toml`.
//!
//! | flag                     | environment                | `stead.toml`           |
//! |--------------------------|----------------------------|------------------------|
//! | `--data`                 | `STEAD_DATA`               | `data`                 |
//! | `--cache`                | `STEAD_CACHE`              | `cache`                |
//! | `--listen`               | `STEAD_LISTEN`             | `listen`               |
//! | `--admin`                | `STEAD_ADMIN`              | `admin`                |
//! | `--ports-file`           | `STEAD_PORTS_FILE`         | `ports_file`           |
//! |                          | `STEAD_ADMIN_TOKEN`        | `admin_token`          |
//! |                          | `STEAD_ADMIN_DEPLOY_TOKEN` | `admin_deploy_token`   |
//! |                          | `STEAD_ADMIN_READ_TOKEN`   | `admin_read_token`     |
//! | `--admin-tls-certificate` | `STEAD_ADMIN_TLS_CERTIFICATE` | `admin_tls.certificate` |
//! | `--admin-tls-key`        | `STEAD_ADMIN_TLS_KEY`      | `admin_tls.key`        |
//! | `--tls-certificate`      | `STEAD_TLS_CERTIFICATE`    | `tls.certificate`      |
//! | `--tls-key`              | `STEAD_TLS_KEY`            | `tls.key`              |
//! | `--cors-allowed-origins` | `STEAD_CORS_ALLOWED_ORIGINS` | `cors.allowed_origins` |
//! | `--cors-max-age`         | `STEAD_CORS_MAX_AGE`       | `cors.max_age`         |
//! | `--allowed-hosts`        | `STEAD_ALLOWED_HOSTS`      | `allowed_hosts`        |
//! | `--trusted-proxies`      | `STEAD_TRUSTED_PROXIES`    | `trusted_proxies`      |
//! | `--jwt-keys`             | `STEAD_JWT_KEYS`           | `jwt.keys`             |
//! | `--jwt-issuer`           | `STEAD_JWT_ISSUER`         | `jwt.issuer`           |
//! | `--jwt-audience`         | `STEAD_JWT_AUDIENCE`       | `jwt.audience`         |
//! | `--openapi`              | `STEAD_OPENAPI`            | `openapi`              |
//! | `--hot-entities`         | `STEAD_HOT_ENTITIES`       | `hot.entities`         |
//! | `--hot-memory`           | `STEAD_HOT_MEMORY`         | `hot.memory`           |
//! | `--effect-tries`         | `STEAD_EFFECT_TRIES`       | `effect_tries`         |
//! | `--live-every`           | `STEAD_LIVE_EVERY`         | `live_every`           |
//! | `--purge-after`          | `STEAD_PURGE_AFTER`        | `purge_after`          |
//! | `--clear-gaps`           | `STEAD_CLEAR_GAPS`         | `clear_gaps`           |
//! | `--clock-patience`       | `STEAD_CLOCK_PATIENCE`     | `clock_patience`       |
//! | `--erasure-log`          | `STEAD_ERASURE_LOG`        | `erasure_log`          |
//! | `--query-store`          | `STEAD_QUERY_STORE`        | `query_store`          |
//! | `--brokers`              | `STEAD_BROKERS`            | `brokers`              |
//! | `--store`                | `STEAD_STORE`              | `store`                |
//! | `--peer`                 | `STEAD_PEER`               | `peer`                 |
//! | `--advertise`            | `STEAD_ADVERTISE`          | `advertise`            |
//! | `--join`                 | `STEAD_JOIN`               | `join`                 |
//! | `--zone`                 | `STEAD_ZONE`               | `zone`                 |
//! | `--capacity`             | `STEAD_CAPACITY`           | `capacity`             |
//! | `--shards`               | `STEAD_SHARDS`             | `shards`               |
//! | `--fast-failover`        | `STEAD_FAST_FAILOVER`      | `fast_failover`        |
//! |                          | `STEAD_CLUSTER_KEY`        | `cluster_key`          |
//! |                          | `STEAD_CLUSTER_KEY_PREVIOUS` | `cluster_key_previous` |
//! | `--peer-tls-certificate` | `STEAD_PEER_TLS_CERTIFICATE` | `peer_tls.certificate` |
//! | `--peer-tls-key`         | `STEAD_PEER_TLS_KEY`       | `peer_tls.key`         |
//! | `--peer-tls-ca`          | `STEAD_PEER_TLS_CA`        | `peer_tls.ca`          |
//! | `--log-format`           | `STEAD_LOG_FORMAT`         | `log.format`           |
//! | `--log-filter`           | `STEAD_LOG_FILTER`         | `log.filter`           |
//! | `--outgoing-ca`          | `STEAD_OUTGOING_CA`        | `outgoing_ca`          |
//! | `--collector`            | `STEAD_COLLECTOR`          | `collector`            |
//!
//! The collector also has the variables that OpenTelemetry defines (`otlp.rs`).
//!
//! The file is the one that `--config` or `STEAD_CONFIG` names, or else `./stead.toml` if it
//! exists. Paths in it are relative to its directory. The admin tokens and the cluster keys have no
//! flag, because every user of the machine can see flags. An empty variable counts as unset, unless that
//! would switch a check of tokens off.

mod admin;
mod brokers;
mod error;
mod jwt;
mod layers;
mod memory;
mod origin;
mod otlp;
mod oversights;
mod proxies;
mod secret;
mod tls_files;
mod value;

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::config::layers::Layers;
use crate::{limits, text_file};

pub use admin::AdminRole;
pub use brokers::{BrokerConfig, BrokerKind, BrokerLogin, OAuthClient, SaslMechanism};
pub use error::ConfigError;
pub use jwt::{JwtConfig, KeySource, TokenProvider};
pub use layers::SETTING_KEYS;
pub use memory::MemoryLimit;
pub use otlp::{OtlpBatches, OtlpConfig, OtlpProtocol, OtlpSignal, OtlpTarget};
pub use proxies::TrustedProxies;
pub use secret::{Secret, without_passwords};
pub use tls_files::TlsFiles;

/// The settings of `stead serve`, with defaults.
#[derive(Clone, Debug)]
pub struct Config {
    pub data_dir: PathBuf,
    /// Whether a state or row that does not follow from its events is an error at once.
    pub strict: bool,
    /// For compiled modules. Hosts of the same user may share it.
    pub cache_dir: PathBuf,
    pub listen: SocketAddr,
    pub admin: SocketAddr,
    /// The node writes the addresses of its ports into this file, as JSON.
    pub ports_file: Option<PathBuf>,
    /// Empty if the admin port is open to everybody who reaches it.
    pub admin_tokens: Vec<(AdminRole, Secret)>,
    pub admin_tls: Option<TlsFiles>,
    pub tls: Option<TlsFiles>,
    pub cors: CorsConfig,
    /// Names under which clients may call the node, besides those of this machine. `*` stands for all.
    pub allowed_hosts: Vec<String>,
    pub trusted_proxies: TrustedProxies,
    /// None if the node does not check who calls.
    pub jwt: Option<JwtConfig>,
    /// Whether only methods with `(stead.allow)` need a token, although the node has keys. Only a test host sets it.
    pub tokens_are_optional: bool,
    /// Whether the node describes its services at `/openapi.json`.
    pub openapi: bool,
    /// Whether a single node overwrites the unused parts of SQLite's pages.
    pub clears_gaps: bool,
    /// None if the node runs alone, with its journal in the data directory.
    pub cluster: Option<ClusterConfig>,
    pub hot_entities_max: usize,
    pub hot_bytes_max: usize,
    /// After this many failed tries, an effect becomes a dead letter.
    pub effect_tries_max: u32,
    /// A live method is evaluated once in this time at most.
    pub live_every: Duration,
    /// For types that do not say when the data of their deleted entities is purged.
    pub purge_after: Duration,
    /// How long a jump of the clock must last until it is believed.
    pub clock_patience: Duration,
    /// None: the file is in the data directory.
    pub erasure_log: Option<PathBuf>,
    /// None: the tables of views are in the data directory, or in the cluster's database.
    pub query_store: Option<Secret>,
    /// By the names of the connections.
    pub brokers: BTreeMap<String, BrokerConfig>,
    /// Whether every topic takes what is published and has no messages. Only a test host sets it.
    pub topics_are_void: bool,
    pub log_json: bool,
    /// A `tracing` filter.
    pub log_filter: String,
    pub otlp: OtlpConfig,
    /// Certificates of further authorities that the host trusts when it calls other servers.
    pub outgoing_ca: Option<PathBuf>,
    /// Sentences for the log about settings that are probably mistakes.
    pub warnings: Vec<String>,
}

/// A node that shares its journal, in PostgreSQL, with others.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// `postgres://..`; may contain a password.
    pub store: Secret,
    /// This node listens here for others: TCP for calls, UDP for gossip.
    pub peer: SocketAddr,
    /// The address that other nodes use instead of `peer`. Port 0 stands for the port of `peer`.
    pub advertise: Option<SocketAddr>,
    /// Other members: `address:port`, or a DNS name that resolves to all of them, with a port.
    pub join: Vec<String>,
    /// The same on every node.
    pub key: Secret,
    /// Accepted too, while the key is being replaced.
    pub key_previous: Option<Secret>,
    pub zone: String,
    /// The node's share of the shards, relative to other nodes.
    pub capacity: u32,
    /// Applies only when the cluster is created.
    pub shards: u32,
    /// Short leases: other nodes take over within 3 s. This costs more statements, and slow nodes
    /// lose their shards sooner.
    pub fast_failover: bool,
    pub peer_tls: Option<PeerTls>,
    /// The version of Stead that this node reports to others.
    pub version: String,
}

/// Certificates for mutual TLS between nodes. Without them, nodes use keys that follow from the
/// cluster key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerTls {
    pub files: TlsFiles,
    /// Certificates of the authorities that sign nodes' certificates.
    pub ca: PathBuf,
}

#[derive(Clone, Debug, Default)]
pub struct CorsConfig {
    /// `*` or origins such as `https://shop.example`. Empty: no CORS headers at all.
    pub allowed_origins: Vec<String>,
    pub max_age_seconds: u32,
}

/// The flags, as they were typed.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// `--config`
    pub config: Option<PathBuf>,
    /// Tests of updates pretend to be another version of Stead.
    pub version_for_tests: Option<String>,
    /// By the name of the flag with `_` for `-`, as in `tls_key`. Lists are separated by commas.
    pub flags: HashMap<String, String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            data_dir: "stead-data".into(),
            strict: false,
            cache_dir: "stead-data/compiled".into(),
            listen: SocketAddr::from(([127, 0, 0, 1], 7832)),
            admin: SocketAddr::from(([127, 0, 0, 1], 7833)),
            ports_file: None,
            admin_tokens: Vec::new(),
            admin_tls: None,
            tls: None,
            cors: CorsConfig { allowed_origins: Vec::new(), max_age_seconds: 600 },
            allowed_hosts: Vec::new(),
            trusted_proxies: TrustedProxies::default(),
            jwt: None,
            tokens_are_optional: false,
            openapi: true,
            clears_gaps: true,
            cluster: None,
            hot_entities_max: limits::HOT_ENTITIES_DEFAULT,
            hot_bytes_max: limits::HOT_BYTES_DEFAULT,
            effect_tries_max: limits::EFFECT_TRIES_DEFAULT,
            live_every: limits::LIVE_EVERY_DEFAULT,
            purge_after: limits::PURGE_AFTER_DEFAULT,
            clock_patience: limits::CLOCK_PATIENCE_DEFAULT,
            erasure_log: None,
            query_store: None,
            brokers: BTreeMap::new(),
            topics_are_void: false,
            log_json: false,
            log_filter: "info".into(),
            otlp: OtlpConfig::default(),
            outgoing_ca: None,
            warnings: Vec::new(),
        }
    }
}

impl Config {
    /// Reads the environment and the configuration file of this process.
    pub fn resolve(overrides: Overrides) -> Result<Self, ConfigError> {
        let environment = |name: &str| std::env::var_os(name);
        let named = overrides.config.or_else(|| {
            environment("STEAD_CONFIG").filter(|path| !path.is_empty()).map(PathBuf::from)
        });
        let file = match named {
            Some(path) => Some((read(&path)?, path)),
            None => {
                let path = PathBuf::from("stead.toml");
                path.exists().then(|| Ok((read(&path)?, path))).transpose()?
            }
        };
        let file = file.as_ref().map(|(text, path)| (path.as_path(), text.as_str()));
        let layers = Layers::new(overrides.flags, &environment, file)?;
        let mut config = Self::from_layers(&layers)?;
        let collector = layers.get("collector", value::collector)?;
        config.otlp = otlp::resolve(collector, &environment)
            .map_err(|wrong| ConfigError::Invalid { origin: wrong.name, reason: wrong.reason })?;
        let set = std::env::vars_os().filter(|(_, value)| !value.is_empty());
        let set: Vec<_> = set.filter_map(|(name, _)| name.into_string().ok()).collect();
        config.warnings = oversights::find(&set, config.cluster.is_none());
        if let (Some(cluster), Some(version)) = (&mut config.cluster, overrides.version_for_tests) {
            cluster.version = version;
        }
        Ok(config)
    }

    fn from_layers(layers: &Layers) -> Result<Self, ConfigError> {
        let default = Self::default();
        let data_dir = layers.get("data", value::path)?.unwrap_or(default.data_dir);
        let config = Self {
            strict: default.strict,
            tokens_are_optional: default.tokens_are_optional,
            cache_dir: layers
                .get("cache", value::path)?
                .unwrap_or_else(|| data_dir.join("compiled")),
            data_dir,
            listen: layers.get("listen", value::address)?.unwrap_or(default.listen),
            admin: layers.get("admin", value::address)?.unwrap_or(default.admin),
            ports_file: layers.get("ports_file", value::path)?,
            admin_tokens: admin::tokens(layers)?,
            admin_tls: tls_files(layers, "admin_tls.certificate", "admin_tls.key")?,
            tls: tls_files(layers, "tls.certificate", "tls.key")?,
            cors: CorsConfig {
                allowed_origins: layers
                    .get("cors.allowed_origins", origin::origins)?
                    .unwrap_or_default(),
                max_age_seconds: layers
                    .get("cors.max_age", value::duration(limits::CORS_MAX_AGE_MAX))?
                    .as_ref()
                    .map_or(default.cors.max_age_seconds, whole_seconds),
            },
            allowed_hosts: layers.get("allowed_hosts", origin::hosts)?.unwrap_or_default(),
            trusted_proxies: layers.get("trusted_proxies", proxies::trusted)?.unwrap_or_default(),
            jwt: jwt::resolve(layers)?,
            openapi: layers.get("openapi", value::switch)?.unwrap_or(default.openapi),
            clears_gaps: layers.get("clear_gaps", value::switch)?.unwrap_or(default.clears_gaps),
            cluster: cluster(layers)?,
            hot_entities_max: layers
                .get("hot.entities", value::count(1, limits::HOT_ENTITIES_MAX))?
                .unwrap_or(default.hot_entities_max),
            hot_bytes_max: layers
                .get("hot.memory", value::bytes(limits::HOT_BYTES_MIN))?
                .unwrap_or_else(|| MemoryLimit::read().hot_bytes_default()),
            effect_tries_max: layers
                .get("effect_tries", value::count(1, limits::EFFECT_TRIES_MOST as usize))?
                .map_or(default.effect_tries_max, |tries| tries as u32),
            live_every: layers
                .get("live_every", value::duration(limits::LIVE_EVERY_MAX))?
                .unwrap_or(default.live_every),
            purge_after: layers
                .get("purge_after", value::duration_with_unit(limits::RETENTION_MAX))?
                .unwrap_or(default.purge_after),
            clock_patience: layers
                .get("clock_patience", value::duration_with_unit(limits::CLOCK_PATIENCE_MAX))?
                .unwrap_or(default.clock_patience),
            erasure_log: layers.get("erasure_log", value::path)?,
            query_store: layers.get("query_store", value::store)?,
            brokers: layers.get("brokers", brokers::brokers)?.unwrap_or_default(),
            topics_are_void: default.topics_are_void,
            log_json: layers.get("log.format", value::log_format)?.unwrap_or(default.log_json),
            log_filter: layers.get("log.filter", value::log_filter)?.unwrap_or(default.log_filter),
            otlp: OtlpConfig::default(),
            outgoing_ca: layers.get("outgoing_ca", value::path)?,
            warnings: Vec::new(),
        };
        if config.admin_tokens.is_empty() && !config.admin.ip().is_loopback() {
            let origin = layers.origin("admin").unwrap_or_default();
            return Err(ConfigError::OpenAdmin { origin, admin: config.admin });
        }
        if overlap(config.listen, config.admin) {
            return Err(ConfigError::SameAddress { address: config.listen });
        }
        Ok(config)
    }
}

/// Whether a process that listens on one address cannot listen on the other.
fn overlap(a: SocketAddr, b: SocketAddr) -> bool {
    // The unspecified address of IPv6 includes IPv4.
    let covers =
        |all: IpAddr, one: IpAddr| all.is_unspecified() && (all.is_ipv6() || one.is_ipv4());
    let meet = a == b || covers(a.ip(), b.ip()) || covers(b.ip(), a.ip());
    meet && a.port() == b.port() && a.port() != 0
}

fn tls_files(
    layers: &Layers,
    certificate_key: &'static str,
    key_key: &'static str,
) -> Result<Option<TlsFiles>, ConfigError> {
    let certificate = (certificate_key, layers.get(certificate_key, value::path)?);
    let files = both(layers, certificate, (key_key, layers.get(key_key, value::path)?))?;
    Ok(files.map(|(certificate, key)| TlsFiles { certificate, key }))
}

/// Two settings of TLS that need each other, each with its key.
fn both<A, B>(
    layers: &Layers,
    (a_key, a): (&'static str, Option<A>),
    (b_key, b): (&'static str, Option<B>),
) -> Result<Option<(A, B)>, ConfigError> {
    let (present, missing) = match (&a, &b) {
        (Some(_), None) => (a_key, b_key),
        (None, Some(_)) => (b_key, a_key),
        _ => return Ok(a.zip(b)),
    };
    Err(ConfigError::HalfTls { present: layers.origin(present).unwrap_or_default(), missing })
}

/// Settings that need `store`.
const CLUSTER_ONLY: [&str; 9] = [
    "peer",
    "advertise",
    "join",
    "zone",
    "capacity",
    "shards",
    "fast_failover",
    "peer_tls.certificate",
    "peer_tls.ca",
];

fn cluster(layers: &Layers) -> Result<Option<ClusterConfig>, ConfigError> {
    let Some(store) = layers.get("store", value::store)? else {
        return match CLUSTER_ONLY.iter().find_map(|key| layers.origin(key)) {
            Some(present) => Err(ConfigError::NoCluster { present }),
            None => Ok(None),
        };
    };
    let key = layers.get("cluster_key", value::cluster_key)?.ok_or(ConfigError::NoClusterKey)?;
    let peer = layers
        .get("peer", value::address)?
        .unwrap_or(SocketAddr::from(([127, 0, 0, 1], limits::PEER_PORT_DEFAULT)));
    let advertise = layers.get("advertise", value::address)?;
    if peer.ip().is_unspecified() && advertise.is_none() {
        let origin = layers.origin("peer").unwrap_or_default();
        return Err(ConfigError::NoAdvertise { origin, peer });
    }
    let files = tls_files(layers, "peer_tls.certificate", "peer_tls.key")?;
    let ca = layers.get("peer_tls.ca", value::path)?;
    let peer_tls = both(layers, ("peer_tls.certificate", files), ("peer_tls.ca", ca))?;
    Ok(Some(ClusterConfig {
        store,
        peer,
        advertise,
        join: layers.get("join", value::join)?.unwrap_or_default(),
        key,
        key_previous: layers.get("cluster_key_previous", value::cluster_key)?,
        zone: layers.get("zone", value::zone)?.unwrap_or_default(),
        capacity: layers
            .get("capacity", value::count(1, limits::NODE_CAPACITY_MAX))?
            .map_or(limits::NODE_CAPACITY_DEFAULT, |capacity| capacity as u32),
        shards: layers
            .get("shards", value::count(1, limits::SHARDS_MAX))?
            .map_or(limits::SHARDS_DEFAULT, |shards| shards as u32),
        fast_failover: layers.get("fast_failover", value::switch)?.unwrap_or(false),
        peer_tls: peer_tls.map(|(files, ca)| PeerTls { files, ca }),
        version: env!("CARGO_PKG_VERSION").into(),
    }))
}

fn whole_seconds(duration: &Duration) -> u32 {
    duration.as_secs().try_into().unwrap_or(u32::MAX)
}

fn read(path: &Path) -> Result<String, ConfigError> {
    text_file::read(path, limits::TEXT_FILE_BYTES_MAX).map_err(|error| ConfigError::Unreadable {
        path: path.to_owned(),
        reason: error.to_string(),
    })
}

#[cfg(test)]
mod tests;
