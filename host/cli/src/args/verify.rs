//! Arguments of `stead verify`, and of the verification before a deployment.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use stead_proto::admin::v1::verify_modules_request::Scope;

use super::deploy::percent;
use super::{AdminPort, DeployTerms};

const VERIFY_HELP: &str = "\
The host makes every check of `stead deploy`, beside the traffic. Ends with exit code 3 if a deploy with the same flags \
would be refused, or if a module that is live already cannot read a journal.

With --data, no host is needed: this command reads a restored backup, or the data directory of a stopped node, and leaves it as \
it is.

JSON: {journals, events, complete, unreadable_count, unreadable: [{journal, id, seq, event_type, reason}], notes, warnings}

Examples:
  stead verify cart.wasm
  stead verify cart --verify all
  stead verify cart.wasm --data backups/monday --verify all";

#[derive(Debug, Args)]
#[command(after_help = VERIFY_HELP)]
pub struct VerifyArgs {
    /// Components made by `stead build`, or folders of projects, which are built first [default: .].
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,

    /// Which journals to read: those that were written `newest` (10,000 of each type, or 30 s), or `all`.
    #[arg(
        long,
        value_enum,
        value_name = "SCOPE",
        default_value = "newest",
        hide_possible_values = true
    )]
    pub verify: Verify,

    /// Read this data directory instead of asking a host. No node may use it.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,

    #[command(flatten)]
    pub terms: DeployTerms,

    /// Judge it as a canary with these shares, as in `5%,25%,100%`.
    #[arg(long, value_name = "PERCENTS", value_delimiter = ',', value_parser = percent)]
    pub canary: Vec<u32>,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Verify {
    Newest,
    All,
    None,
}

impl From<Verify> for Scope {
    fn from(verify: Verify) -> Self {
        match verify {
            Verify::Newest => Scope::Newest,
            Verify::All => Scope::All,
            Verify::None => Scope::None,
        }
    }
}
