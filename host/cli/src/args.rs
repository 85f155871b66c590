//! The commands and their flags, as clap reads them. No behaviour lives here.

use std::path::PathBuf;
use std::time::Duration;

use crate::limits::{EFFECT_TRIES_DEFAULT, HOT_ENTITIES_DEFAULT};
use clap::builder::styling::{AnsiColor, Styles};
use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;

use crate::output::Format;
use crate::units;

const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

const ROOT_HELP: &str = "\
Getting started:
  stead new cart                               begin a project
  cd cart && stead dev                         run it, and again after every change

On a server:
  stead serve                                  run a node, data in ./stead-data
  stead deploy cart                            build a project and make it live

Exit codes:
  0 done   1 failed   2 usage   3 refused by the host   4 host not reachable";

/// Run and manage Stead, a host for stateful WebAssembly functions.
#[derive(Debug, Parser)]
#[command(name = "stead", version, styles = STYLES, after_help = ROOT_HELP)]
#[command(disable_help_subcommand = true, max_term_width = 100)]
pub struct Cli {
    /// Output format: text for people, or json with stable fields for programs. `stead sql` also has jsonl and csv.
    #[arg(long, global = true, value_enum, default_value_t, value_name = "FORMAT")]
    #[arg(hide_possible_values = true, display_order = 900)]
    pub format: Format,

    #[command(subcommand)]
    pub command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Begin a project in TypeScript, Python, Rust or Go.
    New(NewArgs),
    /// Run a project, and build and deploy it after every change.
    Dev(Box<DevArgs>),
    /// Print a caller's token for the host of `stead dev`.
    Token(TokenArgs),
    /// Compile a project to a component that can be deployed.
    Build(BuildArgs),
    /// Write the types of a project's .proto files.
    Generate(GenerateArgs),
    /// Run a node.
    Serve(Box<ServeArgs>),
    /// Inspect a module and report its errors; needs no running host.
    Check(CheckArgs),
    /// Find out whether a deploy would be refused; deploys nothing.
    Verify(VerifyArgs),
    /// Upload modules and make their services live.
    Deploy(DeployArgs),
    /// List the revisions, newest first.
    #[command(alias = "versions")]
    Revisions(RevisionsArgs),
    /// Make an earlier revision live again.
    Rollback(RollbackArgs),
    /// List the live services.
    Services(ServicesArgs),
    /// Call a method with JSON; needs no .proto.
    Call(CallArgs),
    /// Import, back-fill or repair: call a method for each line, row or entity.
    Bulk(BulkArgs),
    /// Run a command with new code on an entity's history; changes nothing.
    Try(TryArgs),
    /// Write histories of real entities to files, for unit tests.
    Fixtures(FixturesArgs),
    /// Say whether anything is wrong, and which work waits or was dropped.
    #[command(after_help = STATUS_HELP)]
    Status(AdminPort),
    /// Show what functions print, and why they crash.
    Logs(LogsArgs),
    /// Show the busiest services, methods and entities.
    Top(TopArgs),
    /// Inspect, repair, delete or erase entities; cancel workflows.
    #[command(subcommand)]
    Entity(EntityCommand),
    /// Query the tables of views with SQL, and export the rows.
    Sql(SqlArgs),
    /// Show the progress of each consumer group and view; reset, skip or delete.
    #[command(subcommand)]
    Consumers(ConsumersCommand),
    /// Find workflows by state, age and step; retry, skip, resume or end them.
    #[command(subcommand)]
    Workflows(WorkflowsCommand),
    /// Show the last and next runs of schedules; run, pause or resume one.
    #[command(subcommand)]
    Schedules(SchedulesCommand),
    /// List effects and brokers' messages that used up their attempts; retry or drop them.
    #[command(subcommand, name = "dead-letters")]
    DeadLetters(DeadLettersCommand),
    /// Store secrets for functions; list or delete them.
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Show the nodes of a cluster, or drain one.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Export the erasure log, or repeat its erasures in a restored store.
    #[command(subcommand)]
    Erasures(ErasuresCommand),
    /// Back up, restore, detach, copy or compact a store, or show what takes its space.
    #[command(subcommand)]
    Store(StoreCommand),
    /// Check this machine and the host, and suggest fixes.
    Doctor(DoctorArgs),
    /// Print a completion script for a shell.
    #[command(
        after_help = "Example:\n  stead completions bash > ~/.local/share/bash-completion/completions/stead"
    )]
    Completions {
        /// The shell.
        shell: Shell,
    },
    /// Run a host for one test. The test kits of the SDKs start it, and talk to it on stdin and stdout.
    #[command(hide = true)]
    TestHost,
    /// Validate the module on stdin. A host does it in a process of its own.
    #[command(hide = true)]
    InternalValidate,
    /// Compile the module on stdin. A host does it in a process of its own.
    #[command(hide = true)]
    InternalCompile,
    /// Evaluate the expression on stdin. `entity bisect` does it in a process of its own.
    #[command(hide = true)]
    InternalCondition,
}

const STATUS_HELP: &str = "\
Exit codes:
  0 nothing needs an operator   1 something does   3 refused by the host   4 host not reachable";

const SERVE_HELP: &str = "\
Each setting can also come from the environment or from stead.toml. Flags override the environment, \
which overrides the file. The admin tokens have no flag, because other users of the machine can read \
flags: set STEAD_ADMIN_TOKEN for everything, STEAD_ADMIN_DEPLOY_TOKEN to deploy and STEAD_ADMIN_READ_TOKEN to \
read, or put them into the file.

Examples:
  stead serve                                    services on 7832, admin on 7833, data in ./stead-data
  stead serve --listen 127.0.0.1:0 --admin 127.0.0.1:0 --ports-file ports.json
  stead serve --listen 0.0.0.0:443 --tls-certificate cert.pem --tls-key key.pem";

// A field is named as the key of its setting, with `_` for `.`: the configuration finds it by that name.
#[derive(Debug, Args)]
#[command(after_help = SERVE_HELP)]
pub struct ServeArgs {
    /// Data directory [default: ./stead-data] [env: STEAD_DATA]
    #[arg(long, value_name = "DIR")]
    pub data: Option<String>,

    /// Directory for compiled modules, which hosts of the same user may share [default: compiled in the data directory]
    /// [env: STEAD_CACHE]
    #[arg(long, value_name = "DIR")]
    pub cache: Option<String>,

    /// Address of the services; port 0 picks a free one [default: 127.0.0.1:7832] [env: STEAD_LISTEN]
    #[arg(long, value_name = "ADDR")]
    pub listen: Option<String>,

    /// Address of the admin API [default: 127.0.0.1:7833] [env: STEAD_ADMIN]
    #[arg(long, value_name = "ADDR")]
    pub admin: Option<String>,

    /// Write the addresses in use to this file, as JSON [env: STEAD_PORTS_FILE]
    #[arg(long, value_name = "FILE")]
    pub ports_file: Option<String>,

    /// Configuration file [default: ./stead.toml if it exists] [env: STEAD_CONFIG]
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,

    /// Certificate chain of the services port, PEM [env: STEAD_TLS_CERTIFICATE]
    #[arg(long, value_name = "FILE", alias = "tls-cert", help_heading = "Browsers and TLS")]
    pub tls_certificate: Option<String>,

    /// Private key of that certificate, PEM [env: STEAD_TLS_KEY]
    #[arg(long, value_name = "FILE", help_heading = "Browsers and TLS")]
    pub tls_key: Option<String>,

    /// CA bundle, PEM. The host also trusts these CAs when it calls other servers: for actions,
    /// key sets and collectors [env: STEAD_OUTGOING_CA]
    #[arg(long, value_name = "FILE", help_heading = "Browsers and TLS")]
    pub outgoing_ca: Option<String>,

    #[command(flatten)]
    pub access: AccessArgs,

    #[arg(help = format!("Maximum number of entities in memory [default: {HOT_ENTITIES_DEFAULT}] [env: STEAD_HOT_ENTITIES]"))]
    #[arg(long, value_name = "COUNT", alias = "hot-entities-max", help_heading = "Limits")]
    pub hot_entities: Option<String>,

    /// Maximum memory of all instances together, such as 4GiB [default: half of the container's limit; without
    /// one, half of the machine's memory, at most 4GiB] [env: STEAD_HOT_MEMORY]
    #[arg(long, value_name = "SIZE", alias = "hot-bytes-max", help_heading = "Limits")]
    pub hot_memory: Option<String>,

    #[arg(help = format!("How often an effect is tried before it becomes a dead letter [default: {EFFECT_TRIES_DEFAULT}] [env: STEAD_EFFECT_TRIES]"))]
    #[arg(long, value_name = "COUNT", help_heading = "Limits")]
    pub effect_tries: Option<String>,

    /// How often a live method is evaluated at most while its entity changes [env: STEAD_LIVE_EVERY] [default: 20ms]
    #[arg(long, value_name = "TIME", help_heading = "Limits")]
    pub live_every: Option<String>,

    /// How long a deleted entity can be restored before its data is purged, unless its type says otherwise [env: STEAD_PURGE_AFTER] [default: 7d]
    #[arg(long, value_name = "TIME", help_heading = "Limits")]
    pub purge_after: Option<String>,

    /// Whether a single node overwrites the unused parts of SQLite's pages, where erased data could stay: true or false [env: STEAD_CLEAR_GAPS] [default: true]
    #[arg(long, value_name = "BOOL", help_heading = "Limits")]
    pub clear_gaps: Option<String>,

    /// How long a jump of the clock must last until it is followed, and how long deletions wait after an outage [env: STEAD_CLOCK_PATIENCE] [default: 10m]
    #[arg(long, value_name = "TIME", help_heading = "Limits")]
    pub clock_patience: Option<String>,

    /// File in which the node keeps a copy of the erasure log, for restores; best on another disk [env: STEAD_ERASURE_LOG] [default: erasures.jsonl in the data directory]
    #[arg(long, value_name = "FILE", help_heading = "Limits")]
    pub erasure_log: Option<String>,

    /// Another PostgreSQL for the tables of views, the same for all nodes. If it has a password, use the environment [env: STEAD_QUERY_STORE] [default: views.db in the data directory, or the cluster's database]
    #[arg(long, value_name = "URL", help_heading = "Limits")]
    pub query_store: Option<String>,

    /// Connections to NATS JetStream and Kafka, the same for all nodes: main=nats://host:4222,log=kafka://host:9092. One without a name is `default`. If one has a password, use the environment [env: STEAD_BROKERS]
    #[arg(long, value_name = "[NAME=]URL,..", help_heading = "Brokers")]
    pub brokers: Option<String>,

    /// Database that the nodes of a cluster share: postgres://user@host/database. If it has a password, use
    /// the environment [env: STEAD_STORE]
    #[arg(long, value_name = "URL", help_heading = "Cluster")]
    pub store: Option<String>,

    /// Address that other nodes connect to, TCP and UDP [default: 127.0.0.1:7834] [env: STEAD_PEER]
    #[arg(long, value_name = "ADDR", help_heading = "Cluster")]
    pub peer: Option<String>,

    /// Address that other nodes use, if it differs from --peer [env: STEAD_ADVERTISE]
    #[arg(long, value_name = "ADDR", help_heading = "Cluster")]
    pub advertise: Option<String>,

    /// Members of the cluster, by which a node notices that its store is a copy; repeatable [env: STEAD_JOIN]
    #[arg(long, value_name = "HOST:PORT", help_heading = "Cluster")]
    pub join: Vec<String>,

    /// Location of this node, shown by `cluster status` [env: STEAD_ZONE]
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    pub zone: Option<String>,

    /// This node's share of the shards, relative to other nodes [default: 100] [env: STEAD_CAPACITY]
    #[arg(long, value_name = "WEIGHT", help_heading = "Cluster")]
    pub capacity: Option<String>,

    /// Number of shards of a new cluster; it can never change [default: 1024] [env: STEAD_SHARDS]
    #[arg(long, value_name = "COUNT", help_heading = "Cluster")]
    pub shards: Option<String>,

    /// Replace a dead node within 3 s instead of 8, but also declare slow nodes dead sooner. Must be the same
    /// on every node [env: STEAD_FAST_FAILOVER]
    #[arg(long, help_heading = "Cluster")]
    pub fast_failover: bool,

    /// Certificate chain of this node, PEM, for mutual TLS between nodes
    /// [env: STEAD_PEER_TLS_CERTIFICATE]
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub peer_tls_certificate: Option<String>,

    /// Private key of that certificate, PEM [env: STEAD_PEER_TLS_KEY]
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub peer_tls_key: Option<String>,

    /// Certificates of the CA that signs the nodes' certificates, PEM [env: STEAD_PEER_TLS_CA]
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    pub peer_tls_ca: Option<String>,

    /// Check after every command that the state follows from what is stored, as `stead dev` does; slow, for tests
    #[arg(long)]
    pub strict: bool,

    /// Stop when stdin ends; `stead dev` holds the other end
    #[arg(long, hide = true)]
    pub until_stdin_ends: bool,

    /// Without --jwt-keys, keep the secret of `stead token` in this file; `stead dev` passes it
    #[arg(long, value_name = "FILE", hide = true)]
    pub dev_token_secret: Option<PathBuf>,

    /// The version of Stead that other nodes are told; only for tests of updates
    #[arg(long, value_name = "VERSION", hide = true)]
    pub version_for_tests: Option<String>,

    /// Format of the log on stderr: text or json [default: text] [env: STEAD_LOG_FORMAT]
    #[arg(long, value_name = "FORMAT", help_heading = "Logs")]
    pub log_format: Option<String>,

    /// Log filter, such as info or stead::entity=debug,warn [default: info]
    /// [env: STEAD_LOG_FILTER]
    #[arg(long, value_name = "FILTER", alias = "log", help_heading = "Logs")]
    pub log_filter: Option<String>,

    /// Send traces and metrics to this collector of OpenTelemetry, such as http://localhost:4318. The
    /// variables OTEL_* apply [env: STEAD_COLLECTOR, OTEL_EXPORTER_OTLP_ENDPOINT]
    #[arg(long, value_name = "URL", help_heading = "OpenTelemetry")]
    pub collector: Option<String>,
}

#[derive(Debug, Args)]
#[command(
    after_help = "JSON: {file, digest, bytes, sdk, services: [{name, kind, journal, module_digest, module_name, http_prefix, snapshot_every, passivate_after_ms, memory_bytes_max, deadline_ms, expire_after_ms, purge_after_ms, keep_events, keep_for_ms, last_crash: {time, what, during, reason, backtrace, consecutive, retry_time}, methods: [{name, input, output, http: [{method, path, body}]}]}], static_folders: [{prefix, module_digest, module_name, files, bytes, fallback}]}"
)]
pub struct CheckArgs {
    /// The component.
    pub file: PathBuf,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  stead services --proto proto && buf generate proto\n\nJSON: {revision, services: [{name, kind, journal, module_digest, module_name, http_prefix, snapshot_every, passivate_after_ms, memory_bytes_max, deadline_ms, expire_after_ms, purge_after_ms, keep_events, keep_for_ms, last_crash: {time, what, during, reason, backtrace, consecutive, retry_time}, methods: [{name, input, output, http: [{method, path, body}]}]}], static_folders: [{prefix, module_digest, module_name, files, bytes, fallback}], broken_modules: [{digest, name, reason}]}; with --proto: {dir, files}"
)]
pub struct ServicesArgs {
    /// Show the methods of each service and their HTTP paths.
    #[arg(long, short)]
    pub methods: bool,

    /// Only this service. The package may be left out if the name is unique.
    #[arg(value_name = "SERVICE")]
    pub service: Option<String>,

    /// Write the .proto files, from which clients can be generated, to this directory.
    #[arg(long, value_name = "DIR", conflicts_with = "methods")]
    pub proto: Option<PathBuf>,

    /// Overwrite files there that this command has not written.
    #[arg(long, requires = "proto")]
    pub force: bool,

    #[command(flatten)]
    pub port: AdminPort,
}

const CALL_HELP: &str = "\
Prints the reply as JSON, on one line with --format json. If the reply is a stream, prints each \
message as it arrives. If the request is a stream, give its messages one after the other. An error \
from the host ends the command with exit code 3 and its gRPC code on stderr.

Examples:
  stead call shop.ShoppingCart/GetCart '{\"userId\":\"ada\"}'
  stead call ShoppingCart/AddItem - < item.json --idempotency-key 7f3a
  stead call ShoppingCart                        lists the methods";

#[derive(Debug, Args)]
#[command(after_help = CALL_HELP)]
pub struct CallArgs {
    /// The method: package.Service/Method. The package may be left out if the service's name is unique.
    #[arg(value_name = "SERVICE/METHOD")]
    pub method: String,

    /// The request [default: {}]; - reads stdin.
    #[arg(value_name = "JSON | -")]
    pub json: Option<String>,

    /// Key for safe retries: a command that is sent again with the same key takes effect once.
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,

    /// Header to send; repeatable.
    #[arg(long = "header", short = 'H', value_name = "NAME:VALUE", value_parser = Header::parse)]
    pub headers: Vec<Header>,

    /// How long to wait for the reply [default: 30s, a day for streams].
    #[arg(long, value_name = "DURATION", value_parser = units::parse_duration)]
    pub timeout: Option<Duration>,

    /// Call through the admin port, with its token. That reaches internal methods, and no access rule applies.
    #[arg(long, conflicts_with = "headers")]
    pub as_operator: bool,

    #[command(flatten)]
    pub services: ServicesUrl,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    pub name: String,
    pub value: String,
}

impl Header {
    fn parse(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some((name, value)) if !name.trim().is_empty() => {
                Ok(Self { name: name.trim().to_ascii_lowercase(), value: value.trim().to_string() })
            }
            _ => Err("write it as NAME:VALUE".into()),
        }
    }
}

#[derive(Debug, Subcommand)]
pub enum ClusterCommand {
    /// List the nodes with their state and their shards.
    #[command(
        after_help = "JSON: {cluster_id, node_id, revision, shards: {total, owned, free, halted, moving}, lease_remaining_ms, read_ago_ms, store_silent, paused, members: [{node_id, address, zone, capacity, version, state, gossip, incarnation, shards, lease_age_ms, revision, broken, start_time}], disagreements}"
    )]
    Status(AdminPort),
    /// Move all shards of a node to other nodes, before you stop it.
    Drain(ClusterDrainArgs),
}

#[derive(Debug, Args)]
#[command(after_help = "JSON: {node_id, draining, shards}")]
pub struct ClusterDrainArgs {
    /// Id of the node, the first digits of it, or its address.
    #[arg(value_name = "NODE")]
    pub node: String,

    /// Stop draining: let the node take shards again.
    #[arg(long)]
    pub cancel: bool,

    /// Return at once instead of waiting until the node owns no shard.
    #[arg(long)]
    pub no_wait: bool,

    #[command(flatten)]
    pub port: AdminPort,
}

mod access;
mod bulk;
mod deploy;
mod entity;
mod erasures;
mod functions;
pub mod help;
mod host;
mod logs;
#[cfg(test)]
mod manual;
mod project;
mod schedules;
mod secret;
mod sql;
mod store;
mod top;
mod trial;
mod verify;
mod workflows;

pub use access::AccessArgs;
pub use bulk::{BulkArgs, DateOrder, DecimalMark, ExactFormat, SpellingArgs};
pub use deploy::{DeployArgs, DeployTerms, RevisionsArgs, RollbackArgs, ShadowLength};
pub use entity::{
    EndWorkflowArgs, EntityArgs, EntityBisectArgs, EntityCommand, EntityDeleteArgs, EntityDiffArgs,
    EntityEraseArgs, EntityEventsArgs, EntityForkArgs, EntityListArgs, EntityName,
    EntityRestoreArgs, EntityStateArgs,
};
pub use erasures::{ErasuresApplyArgs, ErasuresCommand, ErasuresExportArgs};
pub use functions::{
    ConsumeFrom, ConsumersAcceptGapsArgs, ConsumersCommand, ConsumersDeleteArgs, ConsumersMoveArgs,
    ConsumersResetArgs, ConsumersSkipArgs, DeadLetterArgs, DeadLettersCommand, DeadLettersListArgs,
};
pub use host::{AdminPort, ServicesUrl, TrustedCertificates};
pub use logs::LogsArgs;
pub use project::{BuildArgs, DevArgs, GenerateArgs, NewArgs, StageArgs, TokenArgs};
pub use schedules::{ScheduleArgs, ScheduleTimesArgs, SchedulesCommand};
pub use secret::{SecretCommand, SecretDeleteArgs, SecretSetArgs};
pub use sql::SqlArgs;
pub use store::{
    StoreArgs, StoreBackupArgs, StoreCommand, StoreCompactArgs, StoreCopyArgs, StoreRestoreArgs,
};
pub use top::{TopArgs, TopOrder};
pub use trial::{FixturesArgs, TryArgs};
pub use verify::{Verify, VerifyArgs};
pub use workflows::{WorkflowActArgs, WorkflowChoice, WorkflowListArgs, WorkflowsCommand};

#[derive(Debug, Args)]
#[command(
    after_help = "Ends with exit code 1 if a check fails.\n\nJSON: {checks: [{name, result: ok|warn|fail, message}]}"
)]
pub struct DoctorArgs {
    /// Data directory of `stead serve`.
    #[arg(long, value_name = "DIR", env = "STEAD_DATA", default_value = "stead-data")]
    pub data: PathBuf,

    #[command(flatten)]
    pub services: ServicesUrl,

    #[command(flatten)]
    pub port: AdminPort,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parse(line: &str) -> Result<CliCommand, clap::Error> {
        Cli::try_parse_from(line.split(' ')).map(|cli| cli.command)
    }

    #[test]
    fn the_definition_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_explains_itself() {
        fn visit(command: &clap::Command) {
            assert!(command.get_about().is_some(), "{} has no help", command.get_name());
            for argument in command.get_arguments() {
                let help = argument.get_help().is_some();
                assert!(help, "{} {} has no help", command.get_name(), argument.get_id());
            }
            command.get_subcommands().for_each(visit);
        }
        visit(&Cli::command());
    }

    #[test]
    fn format_can_stand_anywhere() {
        for line in ["stead --format json revisions", "stead versions --format json"] {
            let cli = Cli::try_parse_from(line.split(' ')).unwrap();
            assert_eq!(cli.format, Format::Json);
        }
    }

    #[test]
    fn usage_errors_have_exit_code_2() {
        for line in [
            "stead nonsense",
            "stead deploy cart --status",
            "stead rollback x",
            "stead rollback 0",
            "stead dead-letters retry",
            "stead dead-letters drop 7f --all",
            "stead dead-letters drop 7f --dry-run",
        ] {
            assert_eq!(parse(line).unwrap_err().exit_code(), 2, "{line}");
        }
        assert_eq!(parse("stead --help").unwrap_err().exit_code(), 0);
    }

    #[test]
    fn headers_are_split_at_the_first_colon() {
        let header = Header::parse("X-Trace: a:b").unwrap();
        assert_eq!(header, Header { name: "x-trace".into(), value: "a:b".into() });
        assert!(Header::parse("no colon").is_err());
        assert!(Header::parse(": value").is_err());
    }

    #[test]
    fn a_negative_or_json_argument_is_taken_as_it_is() {
        let CliCommand::Call(call) = parse("stead call Cart/Get -").unwrap() else { panic!() };
        assert_eq!(call.json.as_deref(), Some("-"));
        assert_eq!(call.timeout, None);
        let timeout = parse("stead call Cart/Get --timeout 5s").unwrap();
        let CliCommand::Call(call) = timeout else { panic!() };
        assert_eq!(call.timeout, Some(Duration::from_secs(5)));
    }
}
