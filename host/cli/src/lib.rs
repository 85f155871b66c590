//! The command line of the `stead` binary. The node that `stead serve` runs is given to [`main`], so this crate does not
//! depend on a node.
//!
//! Data goes to stdout, messages and progress to stderr. Exit codes are stable: 0 done, 1 failed,
//! 2 usage, 3 refused by the host, 4 host not reachable. docs/reference/cli.md is the reference.

mod act_on_all;
mod admin;
mod args;
mod build;
mod bulk;
mod call;
mod canary;
mod check;
mod cluster;
mod confirm;
mod consumers;
mod dead_letters;
mod deploy;
mod dev;
mod doctor;
mod entity;
mod examples;
mod failed;
mod fixtures;
mod hidden_arguments;
mod jq;
mod json_diff;
mod limits;
mod logs;
mod module_file;
mod new;
mod operator_method;
mod output;
mod overview;
mod project;
mod project_file;
mod remote;
mod render;
mod schedules;
mod sdk;
mod secret;
mod serve;
mod served_paths;
mod services;
mod shadow;
mod sql;
mod stage;
mod static_files;
mod status;
mod store;
mod test_host;
mod token;
mod token_signer;
mod top;
mod trial;
mod units;
mod verification;
mod verify;
mod verify_data;
mod wasi_handler;
mod workflows;

use std::future::Future;
use std::io::Write;
use std::pin::Pin;
use std::process::ExitCode;

use anyhow::Context;
use clap::error::ErrorKind;
use clap::{ArgMatches, CommandFactory, FromArgMatches};
use futures_util::future::LocalBoxFuture;
use tokio::sync::oneshot;

use crate::args::{Cli, CliCommand};
use crate::failed::Failed;
use crate::output::Printer;
use stead_common::config::{Config, without_passwords};
use stead_runtime::test_clock::StartedNode;
use stead_wasm::compile;

pub use crate::sdk::Sdks;

/// Runs a node until it has a reason to stop. The sender learns when it serves.
pub type RunNode = fn(
    Config,
    Option<oneshot::Sender<StartedNode>>,
) -> Pin<Box<dyn Future<Output = anyhow::Result<()>>>>;

/// # Safety
///
/// No other thread may run yet.
pub unsafe fn main(run_node: RunNode, sdks: &Sdks) -> ExitCode {
    // SAFETY: the caller's promise.
    let arguments = unsafe { hidden_arguments::hide() };
    let matches = Cli::command()
        .try_get_matches_from(&arguments)
        .unwrap_or_else(|error| exit(&with_help_laid_out(error, &arguments), &arguments));
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let typed = matches.subcommand().map_or(&matches, |(_, typed)| typed);
    match cli.command {
        CliCommand::InternalValidate => return compile::validate_main(),
        CliCommand::InternalCompile => return compile::compile_main(),
        CliCommand::InternalCondition => return jq::condition_main(),
        _ => {}
    }
    let out = Printer::new(cli.format);
    match run(cli.command, typed, run_node, sdks, &out).and_then(|()| out.finish()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(mut failed) => {
            failed.message = without_passwords(&failed.message);
            out.fail(&failed);
            ExitCode::from(failed.exit.number())
        }
    }
}

/// Clap reports a request for help as an error.
fn with_help_laid_out(error: clap::Error, arguments: &[std::ffi::OsString]) -> clap::Error {
    let is_help = matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    );
    if !is_help {
        return error;
    }
    let stead = args::help::laid_out(Cli::command(), arguments);
    stead.try_get_matches_from(arguments).err().unwrap_or(error)
}

/// Errors of clap repeat the argument that is wrong, which may be a URL with a password.
fn exit(error: &clap::Error, arguments: &[std::ffi::OsString]) -> ! {
    let text = error.to_string();
    let masked = hidden_arguments::masked(&text, arguments);
    if masked == text || !error.use_stderr() {
        error.exit();
    }
    let _ = write!(std::io::stderr(), "{masked}");
    std::process::exit(error.exit_code())
}

fn run(
    command: CliCommand,
    typed: &ArgMatches,
    run_node: RunNode,
    sdks: &Sdks,
    out: &Printer,
) -> Result<(), Failed> {
    if out.format().is_export() && !matches!(command, CliCommand::Sql(_)) {
        return Err(Failed::usage(
            "only `stead sql` has jsonl and csv; pass --format text or json",
        ));
    }
    match command {
        CliCommand::Serve(args) => serve::run(*args, typed, run_node),
        CliCommand::TestHost => test_host::run(run_node),
        CliCommand::New(args) => on_runtime(new::run(&args, sdks, out)),
        CliCommand::Dev(args) => on_runtime(dev::run(*args, typed, out)),
        CliCommand::Token(args) => token::run(&args, out),
        CliCommand::Build(args) => on_runtime(build::run(args, sdks, out)),
        CliCommand::Generate(args) => on_runtime(build::generate(args, out)),
        CliCommand::Check(args) => on_runtime(check::run(args, out)),
        CliCommand::Verify(args) => on_runtime(verify::run(args, out)),
        CliCommand::Deploy(args) => on_runtime(deploy::run(args, out)),
        CliCommand::Revisions(args) => on_runtime(deploy::revisions(args, out)),
        CliCommand::Rollback(args) => on_runtime(deploy::roll_back(args, out)),
        CliCommand::Services(args) => on_runtime(services::run(args, out)),
        CliCommand::Call(args) => on_runtime(call::run(args, out)),
        CliCommand::Bulk(args) => on_runtime(bulk::run(args, out)),
        CliCommand::Try(args) => on_runtime(trial::run(args, out)),
        CliCommand::Fixtures(args) => on_runtime(fixtures::run(args, out)),
        CliCommand::Status(port) => on_runtime(overview::run(&port, out)),
        CliCommand::Logs(args) => on_runtime(logs::run(args, out)),
        CliCommand::Top(args) => on_runtime(top::run(args, out)),
        CliCommand::Entity(command) => on_runtime(entity::run(command, out)),
        CliCommand::Sql(args) => on_runtime(sql::run(args, out)),
        CliCommand::Consumers(command) => on_runtime(consumers::run(command, out)),
        CliCommand::Workflows(command) => on_runtime(workflows::run(command, out)),
        CliCommand::Schedules(command) => on_runtime(schedules::run(command, out)),
        CliCommand::DeadLetters(command) => on_runtime(dead_letters::run(command, out)),
        CliCommand::Secret(command) => on_runtime(secret::run(command, out)),
        CliCommand::Cluster(command) => on_runtime(cluster::run(command, out)),
        CliCommand::Erasures(command) => on_runtime(store::erasures::run(command, out)),
        CliCommand::Store(command) => on_runtime(store::run(command, out)),
        CliCommand::Doctor(args) => on_runtime(doctor::run(args, out)),
        CliCommand::Completions { shell } => {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Cli::command(), "stead", &mut script);
            out.print(String::from_utf8_lossy(&script).trim_end());
            Ok(())
        }
        // `main` handles them, because they have exit codes of their own.
        CliCommand::InternalValidate
        | CliCommand::InternalCompile
        | CliCommand::InternalCondition => Ok(()),
    }
}

/// Two threads are enough, because clients mostly wait.
fn on_runtime(work: impl Future<Output = Result<(), Failed>>) -> Result<(), Failed> {
    block_on(Box::pin(work))
}

/// Not generic, or tokio's scheduler would be compiled again for each command.
fn block_on(work: LocalBoxFuture<'_, Result<(), Failed>>) -> Result<(), Failed> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("cannot start threads")?
        .block_on(work)
}
