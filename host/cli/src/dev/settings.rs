//! The flags and variables that the host of `stead dev` gets.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context;
use clap::{ArgMatches, Args as _};
use tokio::process::Command;

use crate::args::{DevArgs, ServeArgs};
use crate::dev::lines;
use crate::failed::Failed;
use crate::output::Printer;
use crate::project::Project;
use crate::sdk;
use crate::token_signer::SECRET_FILE;
use stead_common::log::PANICS_FILE;

/// How the variables begin that the host gets, after `STEAD_`. Others may be meant for another host, and every change of the
/// source is deployed by force.
const TAKEN: [&str; 13] = [
    "BROKERS",
    "JWT_",
    "CORS_",
    "ALLOWED_HOSTS",
    "TRUSTED_PROXIES",
    "OUTGOING_CA",
    "COLLECTOR",
    "OPENAPI",
    "HOT_",
    "EFFECT_TRIES",
    "LIVE_EVERY",
    "PURGE_AFTER",
    "CLOCK_PATIENCE",
];

pub struct DevSettings {
    /// What a reset deletes. None if flags name other places.
    pub own_data: Option<PathBuf>,
    pub cache: PathBuf,
    /// The developer's file of settings for the host. It need not exist.
    pub config: PathBuf,
    pub token_secret: PathBuf,
    /// By their long names. A switch has no values.
    flags: BTreeMap<String, Vec<OsString>>,
    withheld: Vec<String>,
}

impl DevSettings {
    pub fn new(
        project: &Project,
        args: &DevArgs,
        typed: &ArgMatches,
        out: &Printer,
    ) -> Result<Self, Failed> {
        let host = &args.host;
        if host.log_format.is_some() || host.log_filter.is_some() {
            return Err(Failed::usage(
                "`stead dev` shows the log in its own way; leave out --log-format and --log-filter",
            ));
        }
        let is_elsewhere =
            host.data.is_some() || host.store.is_some() || host.query_store.is_some();
        if args.reset && is_elsewhere {
            return Err(Failed::usage(
                "--reset deletes only the data in .stead; leave it out with --data, --store and --query-store",
            ));
        }
        let dir = project.private_dir()?;
        let (data, token_secret) = (dir.join("data"), dir.join(SECRET_FILE));
        let cache = host.cache.clone().map(PathBuf::from).or_else(sdk::compiled_dir);
        let cache = cache.unwrap_or_else(|| data.join("compiled"));
        let mut config = project.dir.join("stead.toml");
        let own_config = host.config.as_ref().map_or_else(|| config.clone(), PathBuf::from);
        if !config.exists() {
            // Otherwise the host would read the file of the working directory.
            config = dir.join("empty.toml");
            std::fs::write(&config, "")
                .with_context(|| format!("{} cannot be written", config.display()))?;
        }
        let mut flags = serve_flags(typed);
        let mut default = |name: &str, value: Option<OsString>| {
            flags.entry(name.to_owned()).or_insert_with(|| Vec::from_iter(value));
        };
        for (name, path) in [
            ("data", &data),
            ("cache", &cache),
            ("config", &config),
            ("dev-token-secret", &token_secret),
        ] {
            default(name, Some(path.into()));
        }
        default("log-format", Some("json".into()));
        default("log-filter", Some(lines::FILTER.into()));
        default("strict", None);
        default("until-stdin-ends", None);
        if std::env::var_os("STEAD_CLOCK_PATIENCE").is_none_or(|it| it.is_empty()) {
            // Every start follows an outage, and a developer should not wait for an expiry because of that.
            default("clock-patience", Some("0s".into()));
        }
        let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        let names = names.filter(|name| name.starts_with("STEAD_") && name != PANICS_FILE);
        let (taken, withheld): (Vec<_>, Vec<_>) = names.partition(|name| is_taken(name, host));
        if !taken.is_empty() {
            out.say(&format!("the host gets {}", taken.join(", ")));
        }
        warn_of_withheld(&withheld, typed, out);
        Ok(Self {
            own_data: (!is_elsewhere).then_some(data),
            cache,
            config: own_config,
            token_secret,
            flags,
            withheld,
        })
    }

    pub fn give_to(&self, serve: &mut Command) {
        for (name, values) in &self.flags {
            serve.args(values.is_empty().then(|| format!("--{name}")));
            for value in values {
                serve.arg(OsString::from_iter([format!("--{name}=").into(), value.clone()]));
            }
        }
        for name in &self.withheld {
            serve.env_remove(name);
        }
    }
}

fn serve_command() -> clap::Command {
    ServeArgs::augment_args(clap::Command::new("serve"))
}

fn serve_flags(typed: &ArgMatches) -> BTreeMap<String, Vec<OsString>> {
    let given = |flag: &clap::Arg| {
        let id = flag.get_id().as_str();
        let values = match flag.get_action().takes_values() {
            true => typed.get_raw(id)?.map(OsString::from).collect(),
            false => typed.get_flag(id).then(Vec::new)?,
        };
        Some((flag.get_long()?.to_owned(), values))
    };
    serve_command().get_arguments().filter_map(given).collect()
}

/// Secrets have no flags, so their variables count if a flag needs them.
fn is_taken(variable: &str, host: &ServeArgs) -> bool {
    let admin = host.admin.as_ref().and_then(|it| it.parse::<SocketAddr>().ok());
    match variable.trim_start_matches("STEAD_") {
        "CLUSTER_KEY" | "CLUSTER_KEY_PREVIOUS" => host.store.is_some() || host.config.is_some(),
        "ADMIN_TOKEN" | "ADMIN_DEPLOY_TOKEN" | "ADMIN_READ_TOKEN" => {
            admin.is_some_and(|it| !it.ip().is_loopback())
        }
        name => TAKEN.iter().any(|start| name.starts_with(start)),
    }
}

fn warn_of_withheld(withheld: &[String], typed: &ArgMatches, out: &Printer) {
    for id in serve_command().get_arguments().map(|flag| flag.get_id().as_str()) {
        let name = format!("STEAD_{}", id.to_uppercase());
        let is_typed = typed.value_source(id) == Some(clap::parser::ValueSource::CommandLine);
        if withheld.contains(&name) && !is_typed && id != "cache" && !id.starts_with("log_") {
            out.warn(&format!(
                "`stead dev` ignores {name}; pass --{} if you mean it",
                id.replace('_', "-")
            ));
        }
    }
}
