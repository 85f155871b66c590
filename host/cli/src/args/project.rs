//! The commands for projects: `new`, `dev`, `build` and `generate`.

use std::path::PathBuf;

use clap::{Arg, Args};

use super::ServeArgs;
use crate::project::Language;
use stead_common::config::SETTING_KEYS;

const NEW_HELP: &str = "\
The project holds a .proto with its API, one entity, a test and a README. The last part of NAME becomes the name \
of the package, the service and the journal. The SDK is copied to sdk/; commit it with the project.

JSON: {dir}

Examples:
  stead new cart --lang ts
  cd cart && stead dev";

#[derive(Debug, Args)]
#[command(after_help = NEW_HELP)]
pub struct NewArgs {
    /// Folder to create, or an empty one (`.` is this one). Its name has lower-case letters, digits and hyphens.
    pub name: PathBuf,

    /// Language: ts, python, rust or go. Without it, a terminal is asked.
    #[arg(long, value_enum, value_name = "LANGUAGE", hide_possible_values = true)]
    pub lang: Option<Language>,

    /// Use the SDK in this folder, by its absolute path: `target/dist` after `cargo xtask dist`, or `guest-sdk` of a
    /// clone.
    #[arg(long, value_name = "DIR", env = "STEAD_PACKAGES")]
    pub packages: Option<PathBuf>,
}

const DEV_HELP: &str = "\
Installs missing packages, builds the project, deploys it to a host of its own, and does so again after every \
change. Shows each call, what functions print, errors, and all that `stead deploy` would warn of or refuse. If a build fails, the code from before still serves.

Grants and settings come from stead.project.toml, with its stage `dev`. The flags add to them.

The data is in .stead, which git ignores. It stays from run to run.

It takes the flags of `stead serve` too, except those of the log, and the project's stead.toml. Variables such as \
STEAD_BROKERS count, but none that names a store, a port or a cluster. Without --jwt-keys, only methods with a rule need a \
token, and `stead token` prints one.

Examples:
  stead dev
  stead dev cart --listen 127.0.0.1:8080
  stead dev --reset                              start with an empty store";

#[derive(Debug, Args)]
#[command(after_help = DEV_HELP, mut_args = for_dev)]
pub struct DevArgs {
    /// Folder of the project.
    #[arg(default_value = ".")]
    pub dir: PathBuf,

    /// Delete the data of earlier runs first.
    #[arg(long)]
    pub reset: bool,

    /// Let actions send HTTP requests to an origin, as in `api.example.com` or `http://localhost:9000`. Repeat the
    /// flag, or separate several by commas.
    #[arg(long, value_name = "ORIGIN", value_delimiter = ',')]
    pub allow: Vec<String>,

    /// Let actions read a secret; see `stead secret`. Repeat the flag, or separate several by commas.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[arg(help_heading = "Grants and settings")]
    pub secret: Vec<String>,

    /// Let the module subscribe or publish to a topic: `readings`, or with its place in a broker `readings=main/plant.readings`.
    /// Repeat the flag, or separate several by commas.
    #[arg(long, value_name = "[NAME=][CONNECTION/]TOPIC", value_delimiter = ',')]
    #[arg(help_heading = "Grants and settings")]
    pub topic: Vec<String>,

    /// Take grants and settings from this stage of stead.project.toml [default: dev, if the file has it].
    #[arg(long, value_name = "NAME")]
    pub stage: Option<String>,

    /// Give functions a setting, or override one of stead.project.toml. Repeat the flag for several.
    #[arg(long, value_name = "NAME=VALUE", help_heading = "Grants and settings")]
    pub setting: Vec<String>,

    #[command(flatten)]
    pub host: ServeArgs,
}

/// The help shows only the usual flags of `stead serve`.
fn for_dev(flag: Arg) -> Arg {
    let id = flag.get_id().to_string();
    match &*id {
        "listen" => flag
            .help("Address of the services; port 0 picks a free one")
            .default_value("127.0.0.1:7832"),
        "admin" => flag.help("Address of the admin API").default_value("127.0.0.1:7833"),
        "brokers" | "jwt_keys" | "cors_allowed_origins" => flag.help_heading("As for serve"),
        "config" | "strict" => flag.hide(true),
        _ if SETTING_KEYS.iter().any(|key| key.replace('.', "_") == id) => flag.hide(true),
        _ => flag,
    }
}

const TOKEN_HELP: &str = "\
Only the project's `stead dev` accepts the token, and not with --jwt-keys. Without a claim exp, it does not expire.

JSON: {token}

Example:
  curl localhost:7832/wallets/ada -H \"authorization: Bearer $(stead token ada --claim roles=staff)\"";

#[derive(Debug, Args)]
#[command(after_help = TOKEN_HELP)]
pub struct TokenArgs {
    /// The caller's id: the claim sub.
    pub subject: String,

    /// A further claim. Repeat the flag for several, or with one name for a list.
    #[arg(long, value_name = "NAME=VALUE")]
    pub claim: Vec<String>,

    /// Folder of the project.
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub project: PathBuf,
}

/// Which settings and grants the modules of a command get.
#[derive(Debug, Default, Args)]
pub struct StageArgs {
    /// The stage of stead.project.toml; needed if the file has stages.
    #[arg(long, value_name = "NAME")]
    pub stage: Option<String>,

    /// Give functions a setting, or override one of stead.project.toml. Repeat the flag for several.
    #[arg(long, value_name = "NAME=VALUE", help_heading = "Grants and settings")]
    pub setting: Vec<String>,

    /// The folder whose stead.project.toml applies to components [default: the project in which `stead build` has
    /// left them; else, with --stage, this folder].
    #[arg(long, value_name = "DIR", help_heading = "Grants and settings")]
    pub project: Option<PathBuf>,
}

const BUILD_HELP: &str = "\
The folder has a Cargo.toml, a package.json, a pyproject.toml or a go.mod. Except in Rust, the .proto files must be in proto/; protoc is \
not needed. The static folder that stead.project.toml names becomes a part of the component. \
Checks the component as `stead check` does, and prints its path. Ends with exit code 1 if the source does not \
compile, and with 3 if a host would refuse the component.

JSON: {file, bytes, digest}

Examples:
  stead build examples/shopping-cart
  stead deploy $(stead build)";

#[derive(Debug, Args)]
#[command(after_help = BUILD_HELP)]
pub struct BuildArgs {
    /// Folder of the project.
    #[arg(default_value = ".")]
    pub dir: PathBuf,

    /// File to write [default: target/stead/PACKAGE.wasm for Rust, else .stead/NAME.wasm]
    #[arg(long, short, value_name = "FILE")]
    pub out: Option<PathBuf>,

    /// Features of a Rust package to enable, separated by commas.
    #[arg(long, value_name = "FEATURES", value_delimiter = ',')]
    pub features: Vec<String>,

    /// Do not check whether a host would take the component.
    #[arg(long)]
    pub no_check: bool,

    /// First replace the SDK in the project's folder `sdk` with that of this Stead.
    #[arg(long)]
    pub update_sdk: bool,
}

const GENERATE_HELP: &str = "\
Editors and tests need the types. `stead build` and `stead dev` write them too. A Rust package does it in its build.rs.";

#[derive(Debug, Args)]
#[command(after_help = GENERATE_HELP)]
pub struct GenerateArgs {
    /// Folder of the project.
    #[arg(default_value = ".")]
    pub dir: PathBuf,
}
