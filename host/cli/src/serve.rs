//! `stead serve`: runs a node with the settings from flags, environment and file.

use crate::RunNode;
use crate::args::ServeArgs;
use crate::failed::Failed;
use stead_common::config::{Config, Overrides};
use stead_common::log;
use stead_journal::OpenError;

pub fn run(args: ServeArgs, run_node: RunNode) -> Result<(), Failed> {
    if args.until_stdin_ends {
        let watch = std::thread::Builder::new().name("stdin".into());
        watch
            .spawn(stop_at_the_end_of_stdin)
            .map_err(|error| Failed::local(format!("cannot start threads: {error}")))?;
    }
    let config =
        Config::resolve(overrides(args)).map_err(|error| Failed::usage(error.to_string()))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .thread_name("stead")
        .build()
        .map_err(|error| Failed::local(format!("cannot start threads: {error}")))?;
    let ended = runtime.block_on(run_node(config));
    // Does not wait for guests in the middle of a turn.
    runtime.shutdown_background();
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

/// Sends this process the signal that stops a node.
fn stop_at_the_end_of_stdin() {
    let _ = std::io::copy(&mut std::io::stdin(), &mut std::io::sink());
    let _ = rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM);
}

fn overrides(args: ServeArgs) -> Overrides {
    let access = args.access;
    let list = |values: Vec<String>| (!values.is_empty()).then(|| values.join(","));
    Overrides {
        config: args.config,
        data: args.data,
        cache: args.cache,
        listen: args.listen,
        admin: args.admin,
        ports_file: args.ports_file,
        tls_certificate: args.tls_certificate,
        tls_key: args.tls_key,
        cors_allowed_origins: list(access.cors_allowed_origins),
        cors_max_age: access.cors_max_age,
        allowed_hosts: list(access.allowed_hosts),
        jwt_keys: access.jwt_keys,
        jwt_issuer: list(access.jwt_issuer),
        jwt_audience: list(access.jwt_audience),
        openapi: access.openapi,
        hot_entities: args.hot_entities,
        hot_memory: args.hot_memory,
        effect_tries: args.effect_tries,
        live_every: args.live_every,
        store: args.store,
        peer: args.peer,
        advertise: args.advertise,
        join: list(args.join),
        zone: args.zone,
        capacity: args.capacity,
        shards: args.shards,
        fast_failover: args.fast_failover.then(|| "true".into()),
        peer_tls_certificate: args.peer_tls_certificate,
        peer_tls_key: args.peer_tls_key,
        peer_tls_ca: args.peer_tls_ca,
        version_for_tests: args.version_for_tests,
        log_format: args.log_format,
        log_filter: args.log_filter,
        collector: args.collector,
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Cli, CliCommand};

    fn parsed(line: &str) -> Overrides {
        match Cli::parse_from(line.split(' ')).command {
            CliCommand::Serve(args) => overrides(*args),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn no_flag_overrides_nothing() {
        let overrides = parsed("stead serve");
        assert_eq!(overrides.cors_allowed_origins, None);
        assert_eq!((overrides.data, overrides.listen), (None, None));
    }

    #[test]
    fn repeated_origins_become_one_list() {
        let overrides = parsed("stead serve --cors-origin https://a --cors-origin https://b");
        assert_eq!(overrides.cors_allowed_origins.as_deref(), Some("https://a,https://b"));
    }

    #[test]
    fn short_spellings_of_flags_are_taken() {
        let line = "stead serve --tls-cert c --tls-key k --hot-entities-max 5 --hot-bytes-max 1GiB --log debug";
        let overrides = parsed(line);
        assert_eq!(overrides.tls_certificate.as_deref(), Some("c"));
        assert_eq!(overrides.hot_entities.as_deref(), Some("5"));
        assert_eq!(overrides.hot_memory.as_deref(), Some("1GiB"));
        assert_eq!(overrides.log_filter.as_deref(), Some("debug"));
    }
}
