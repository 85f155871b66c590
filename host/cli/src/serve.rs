//! `stead serve`: runs a node with the settings from flags, environment and file.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use clap::parser::ValueSource;
use clap::{ArgMatches, Id};
use tokio::runtime::{Builder, Runtime};

use crate::RunNode;
use crate::args::ServeArgs;
use crate::failed::Failed;
use crate::token_signer::TokenSigner;
use stead_common::clock::skipping;
use stead_common::config::{Config, Overrides};
use stead_common::log;
use stead_journal::OpenError;

pub fn run(args: ServeArgs, typed: &ArgMatches, run_node: RunNode) -> Result<(), Failed> {
    if args.until_stdin_ends {
        let watch = std::thread::Builder::new().name("stdin".into());
        watch.spawn(stop_at_the_end_of_stdin).context("cannot start threads")?;
    }
    let (strict, token_secret) = (args.strict, args.dev_token_secret.clone());
    let config = Config::resolve(overrides(args, typed))
        .map_err(|error| Failed::usage(error.to_string()))?;
    let mut config = Config { strict, ..config };
    if let Some(file) = token_secret {
        accept_dev_tokens(&mut config, &file)?;
    }
    let runtime = runtime()?;
    let ended = runtime.block_on(run_node(config, None));
    // Does not wait for guests in the middle of a turn.
    log::end_runtime(runtime, Duration::ZERO);
    let ended = ended.map_err(|error| match error.downcast_ref() {
        Some(OpenError::StoreUrl { .. }) => Failed::usage(error.to_string()),
        _ => error.into(),
    });
    if !log::flush() {
        // Nobody reads stderr, so the reason of a failure cannot be written there either.
        std::process::exit(ended.map_or_else(|failed| i32::from(failed.exit.number()), |()| 0));
    }
    ended
}

fn runtime() -> anyhow::Result<Runtime> {
    if let Some(runtime) = skipping::runtime().context("the test's clock cannot start")? {
        return Ok(runtime);
    }
    let runtime = Builder::new_multi_thread().enable_all().thread_name("stead").build();
    runtime.context("cannot start threads")
}

/// The file exists only if its tokens count. That tells `stead dev` and `stead token` whether the host has other keys.
fn accept_dev_tokens(config: &mut Config, file: &Path) -> anyhow::Result<()> {
    if config.jwt.is_none() {
        let signer = TokenSigner::read(file).map_or_else(|| TokenSigner::create(file), Ok)?;
        (config.jwt, config.tokens_are_optional) = (Some(signer.config()), true);
    } else if file.exists() {
        std::fs::remove_file(file)
            .with_context(|| format!("{} cannot be deleted", file.display()))?;
    }
    Ok(())
}

/// Sends this process the signal that stops a node.
fn stop_at_the_end_of_stdin() {
    let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
    let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM);
}

/// The flags that were typed. The configuration finds each by the key of its setting, and parses it.
fn overrides(args: ServeArgs, typed: &ArgMatches) -> Overrides {
    let names = typed.ids().map(Id::as_str);
    let given = names.filter(|name| typed.value_source(name) == Some(ValueSource::CommandLine));
    let flags = given.filter_map(|name| {
        let values: Vec<_> = typed.get_raw(name)?.map(OsStr::to_string_lossy).collect();
        // A URL may have a comma, but no space.
        Some((name.to_owned(), values.join(if name == "jwt_keys" { ", " } else { "," })))
    });
    let ServeArgs { config, version_for_tests, .. } = args;
    Overrides { config, version_for_tests, flags: flags.collect() }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use clap::{Args, CommandFactory, FromArgMatches};

    use super::*;
    use crate::args::Cli;
    use stead_common::config::SETTING_KEYS;

    fn parsed(line: &str) -> HashMap<String, String> {
        let matches = Cli::command().get_matches_from(line.split(' '));
        let typed = matches.subcommand_matches("serve").unwrap();
        overrides(ServeArgs::from_arg_matches(typed).unwrap(), typed).flags
    }

    #[test]
    fn every_flag_has_a_setting_and_only_secrets_have_no_flag() {
        let serve = ServeArgs::augment_args(clap::Command::new("serve"));
        let mut flags: Vec<_> = serve.get_arguments().map(|flag| flag.get_id().as_str()).collect();
        flags.retain(|flag| {
            !["config", "strict", "until_stdin_ends", "dev_token_secret", "version_for_tests"]
                .contains(flag)
        });
        flags.extend(["admin_token", "admin_deploy_token", "admin_read_token"]);
        flags.extend(["cluster_key", "cluster_key_previous"]);
        flags.sort_unstable();
        let mut keys = SETTING_KEYS.map(|key| key.replace('.', "_"));
        keys.sort_unstable();
        assert_eq!(keys[..], flags[..]);
    }

    #[test]
    fn no_flag_overrides_nothing() {
        assert_eq!(parsed("stead serve"), HashMap::new());
    }

    #[test]
    fn a_flag_without_a_value_is_true() {
        assert_eq!(parsed("stead serve --fast-failover")["fast_failover"], "true");
    }

    #[test]
    fn repeated_origins_become_one_list() {
        let flags = parsed("stead serve --cors-origin https://a --cors-origin https://b");
        assert_eq!(flags["cors_allowed_origins"], "https://a,https://b");
    }

    #[test]
    fn short_spellings_of_flags_are_taken() {
        let line = "stead serve --tls-cert c --tls-key k --hot-entities-max 5 --hot-bytes-max 1GiB --log debug";
        let flags = parsed(line);
        assert_eq!(flags["tls_certificate"], "c");
        assert_eq!(flags["hot_entities"], "5");
        assert_eq!(flags["hot_memory"], "1GiB");
        assert_eq!(flags["log_filter"], "debug");
    }
}
