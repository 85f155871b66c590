//! Arguments of `stead deploy`, `revisions` and `rollback`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::{AdminPort, ServicesUrl, StageArgs, Verify};
use crate::units;
use stead_registry::Rule;

const DEPLOY_HELP: &str = "\
Replaces every live module that has a service or a journal in common with one of the files. Services \
that only the replaced module has are removed. Other modules stay. Entities in memory switch to the new \
module between two commands.

A project's stead.project.toml says which origins, secrets, topics and settings its module gets in each stage. --allow, \
--secret and --topic add to that, and --setting overrides it.

JSON: {revision, plan, modules: [{file, name, digest, bytes, sdk, already_present}],
       changes: [{action: added|replaced|removed|unchanged, service, kind, journal, module_digest}],
       methods_added: [SERVICE/METHOD], methods_removed: [SERVICE/METHOD], grants: [{module, allow}], notes, warnings}
       A warning of the host is also among the notes.
With --status: {revision, from_revision, percent, percents, every_ms, modules, next_step_time, broken,
                new_code: {commands, entities, crashed, rejected: {CODE: entities}, median_us}, old_code: {..},
                verifications: [{purpose: verify|deploy|rollback|canary, asked_by, modules, start_time, journals,
                                 journals_expected, events, events_per_second, time_left_ms, unreadable_count, node_id}]}

Examples:
  stead deploy                                   build the project in this folder, and deploy it
  stead deploy --stage production                the same, with that stage of stead.project.toml
  stead deploy cart.wasm
  stead deploy bridge.wasm --allow https://api.example.com
  stead deploy proxy.wasm --prefix /api          a component for wasi:http
  stead deploy cart.wasm chat.wasm --plan
  stead deploy cart.wasm --shadow 5m             compare it with the live code first, on live commands
  stead deploy cart.wasm --canary 5%,25%,100% --every 10m
  stead deploy --status                          who deploys now, and how the canary does
  stead deploy --next                            take its next step now; `stead rollback` undoes it";

// What a deployment grants and may break. `stead verify` takes the same.
#[derive(Debug, Args)]
pub struct DeployTerms {
    /// Let this deployment break every rule. That includes expiring entities, trimming events, loosening access and
    /// leaving entities without a service. Prefer --allow RULE; docs/reference/deploy-rules.md lists the rules.
    #[arg(long)]
    pub force: bool,

    /// Remove services and rename fields without asking.
    #[arg(long, short)]
    pub yes: bool,

    /// Let actions of these modules send HTTP requests to an origin, as in `api.example.com` or
    /// `http://localhost:9000`; or let this deployment break a rule, as in `method-removed`. Repeat the flag, or
    /// separate several by commas.
    #[arg(long, value_name = "ORIGIN | RULE", value_delimiter = ',')]
    pub allow: Vec<String>,

    /// Let actions of these modules read a secret; see `stead secret`. Repeat the flag, or separate several by
    /// commas.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[arg(help_heading = "Grants and settings")]
    pub secret: Vec<String>,

    /// Let these modules subscribe or publish to a topic: `readings`, or with its place in a broker `readings=main/plant.readings`.
    /// Repeat the flag, or separate several by commas.
    #[arg(long, value_name = "[NAME=][CONNECTION/]TOPIC", value_delimiter = ',')]
    #[arg(help_heading = "Grants and settings")]
    pub topic: Vec<String>,

    /// The path under which a component that exports wasi:http/incoming-handler gets requests [default: /]. Such a
    /// component replaces the one that was deployed under the same file name.
    #[arg(long, value_name = "PATH", help_heading = "Components for wasi:http")]
    pub prefix: Option<String>,

    /// An option of such a component, as in `memory-max-mib=256`, `body-max-bytes=1000000` or `timeout-ms=60000`.
    /// Repeat the flag for several.
    #[arg(long, value_name = "NAME=VALUE", value_parser = handler_option)]
    #[arg(help_heading = "Components for wasi:http")]
    pub handler: Vec<(String, String)>,

    #[command(flatten)]
    pub staged: StageArgs,
}

fn handler_option(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, as in memory-max-mib=256")?;
    Ok((name.into(), value.into()))
}

#[derive(Debug, Args)]
#[command(after_help = DEPLOY_HELP)]
pub struct DeployArgs {
    /// Components made by `stead build`, or folders of projects, which are built first [default: .].
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,

    /// Upload the files and show what a deployment would change, but do not deploy.
    #[arg(long)]
    pub plan: bool,

    #[command(flatten)]
    pub terms: DeployTerms,

    /// Which journals the new code has to read before it is live: those that were written `newest` (10,000 of each
    /// type, or 30 s), `all`, or `none`.
    #[arg(
        long,
        value_enum,
        value_name = "SCOPE",
        default_value = "newest",
        hide_possible_values = true
    )]
    pub verify: Verify,

    /// Before the deployment, give live commands to the new code too, for a time (`5m`) or until a number of them
    /// (`10000`) was compared. The live code answers. If the outcomes differ, nothing is deployed.
    #[arg(long, value_name = "DURATION | COUNT", help_heading = "Step by step")]
    #[arg(value_parser = ShadowLength::parse)]
    pub shadow: Option<ShadowLength>,

    /// A field that may differ, as in `reply.total`. Repeat the flag, or separate several by commas.
    #[arg(long, value_name = "FIELD", value_delimiter = ',', requires = "shadow")]
    #[arg(help_heading = "Step by step")]
    pub ignore: Vec<String>,

    /// Give the new code to a share of the entities first, and then to more of them, as in `5%,25%,100%`. The host
    /// undoes the canary if it is worse than the old code.
    #[arg(long, value_name = "PERCENTS", value_delimiter = ',', value_parser = percent)]
    #[arg(help_heading = "Step by step")]
    pub canary: Vec<u32>,

    /// How long each step of the canary takes. Then the host takes the next one by itself. Without this, `--next` takes
    /// each step.
    #[arg(long, value_name = "DURATION", value_parser = units::parse_duration)]
    #[arg(requires = "canary", help_heading = "Step by step")]
    pub every: Option<Duration>,

    /// Wait until all entities have the new code. Ends with exit code 3 if the canary was undone.
    #[arg(long, requires = "every", help_heading = "Step by step")]
    pub wait: bool,

    /// Show who deploys now, how far the verification is, and how the canary does.
    #[arg(long, conflicts_with = "files", help_heading = "Step by step")]
    pub status: bool,

    /// Take the next step of the canary now.
    #[arg(long, conflicts_with_all = ["files", "status"], help_heading = "Step by step")]
    pub next: bool,

    /// A comment stored with the revision.
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub note: String,

    #[command(flatten)]
    pub port: AdminPort,

    #[command(flatten)]
    pub services: ServicesUrl,
}

#[derive(Debug, Args)]
#[command(
    after_help = "JSON: {revisions: [{revision, live, create_time, note, modules: [{digest, name, bytes, upload_time}], grants: [{module, allow}]}]}"
)]
pub struct RevisionsArgs {
    /// Maximum number of revisions to list.
    #[arg(long, value_name = "COUNT", default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,

    #[command(flatten)]
    pub port: AdminPort,
}

#[derive(Debug, Args)]
#[command(
    after_help = "JSON: {revision, changes: [{action, service, kind, journal, module_digest}], notes}"
)]
pub struct RollbackArgs {
    /// The revision whose modules become live again [default: the one before the live revision].
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub revision: Option<u64>,

    /// Roll back even if an entity type that has entities is removed or changes its kind, or if the old code cannot
    /// read what was stored since.
    #[arg(long)]
    pub force: bool,

    /// Let this rollback break a rule, as in `field-type`. Repeat the flag, or separate several by commas.
    #[arg(long, value_name = "RULE", value_delimiter = ',', value_parser = rule)]
    pub allow: Vec<Rule>,

    #[command(flatten)]
    pub port: AdminPort,
}

/// How long new code runs beside the live one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShadowLength {
    Lasts(Duration),
    Commands(u64),
}

impl ShadowLength {
    fn parse(text: &str) -> Result<Self, String> {
        if let Ok(commands) = text.parse() {
            return match commands {
                0 => Err("compare at least one command".into()),
                commands => Ok(Self::Commands(commands)),
            };
        }
        let lasts = units::parse_duration(text);
        lasts
            .map(Self::Lasts)
            .map_err(|_| format!("{text:?} is neither a time, as in 5m, nor a number"))
    }
}

fn rule(text: &str) -> Result<Rule, String> {
    Rule::parse(text).ok_or_else(|| {
        let rules = Rule::ALL.map(Rule::name).join(", ");
        format!(
            "a rollback restores the grants of its revision, and takes only these rules: {rules}"
        )
    })
}

pub(super) fn percent(text: &str) -> Result<u32, String> {
    let percent = text.trim().trim_end_matches('%').parse().ok();
    let percent = percent.filter(|percent| (1..=100).contains(percent));
    percent.ok_or_else(|| format!("{text:?} is not a whole percentage from 1% to 100%"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shadow_lasts_a_time_or_a_number_of_commands() {
        assert_eq!(ShadowLength::parse("5m"), Ok(ShadowLength::Lasts(Duration::from_secs(300))));
        assert_eq!(ShadowLength::parse("10000"), Ok(ShadowLength::Commands(10_000)));
        assert!(ShadowLength::parse("0").is_err() && ShadowLength::parse("long").is_err());
    }

    #[test]
    fn a_share_is_a_percentage() {
        assert_eq!((percent("5%"), percent("100")), (Ok(5), Ok(100)));
        for wrong in ["", "0%", "101%", "5.5%", "half"] {
            assert!(percent(wrong).unwrap_err().contains("1% to 100%"), "{wrong}");
        }
    }
}
