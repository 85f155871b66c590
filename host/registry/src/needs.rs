//! Whether a deploy grants what the actions of its modules need.
//!
//! A module declares that by `(stead.needs)`. Without the option, its imports say whether it sends requests or reads
//! secrets, and a grant counts as needed until the module gives evidence to the contrary.

use prost::Message as _;

use crate::Kind;
use crate::error::DeployError;
use crate::limits::GRANTS_MAX;
use crate::modules::{LoadedModule, Modules};
use crate::rule::{Break, Rule};
use crate::static_folder::without_section;
use stead_common::text::shell_word;
use stead_common::{Digest, ModuleGrants, Origin};

/// The pool need not know the option.
#[derive(Clone, PartialEq, prost::Message)]
struct NeedsOption {
    #[prost(message, optional, tag = "50820")]
    needs: Option<Needs>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Needs {
    #[prost(string, repeated, tag = "1")]
    origins: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    secrets: Vec<String>,
    #[prost(bool, tag = "3")]
    other_origins: bool,
}

/// What the services of actions in a module declare together.
#[derive(Default)]
struct Declared {
    grants: ModuleGrants,
    other_origins: bool,
    /// Each of them has the option. True if there are none.
    is_complete: bool,
}

impl Declared {
    fn of(loaded: &LoadedModule) -> Result<Self, DeployError> {
        let mut declared = Self { is_complete: true, ..Self::default() };
        for service in loaded.services.iter().filter(|it| it.kind == Kind::Action) {
            let invalid = |fault: String| {
                DeployError::invalid(format!("{}: in its (stead.needs), {fault}", service.name))
            };
            let described = loaded.module.pool.get_service_by_name(service.name.as_str());
            let options = described.map(|it| it.options().encode_to_vec()).unwrap_or_default();
            // Another option may have the number.
            let Some(needs) = NeedsOption::decode(&*options).ok().and_then(|it| it.needs) else {
                declared.is_complete = false;
                continue;
            };
            if needs.origins.len() + needs.secrets.len() > GRANTS_MAX {
                return Err(invalid(format!(
                    "there are more than {GRANTS_MAX} origins and secrets"
                )));
            }
            declared.other_origins |= needs.other_origins;
            let origins = needs.origins.iter().map(|origin| format!("http={origin}"));
            for grant in origins.chain(needs.secrets.iter().map(|name| format!("secret={name}"))) {
                declared.grants.add(&grant).map_err(invalid)?;
            }
        }
        Ok(declared)
    }
}

/// One thing that can be granted.
#[derive(PartialEq)]
enum Grant<'a> {
    Origin(&'a Origin),
    Secret(&'a str),
    Setting(&'a str),
}

impl<'a> Grant<'a> {
    /// Those of `grants` that `others` lacks.
    fn without(grants: &'a ModuleGrants, others: &ModuleGrants) -> Vec<Self> {
        let origins = grants.origins.iter().filter(|it| !others.origins.contains(it));
        let secrets = grants.secrets.iter().filter(|it| !others.secrets.contains(it));
        let settings = grants.settings.names().filter(|name| !others.settings.has(name));
        let secrets = secrets.map(|name| Self::Secret(name));
        origins.map(Self::Origin).chain(secrets).chain(settings.map(Self::Setting)).collect()
    }

    fn flag(&self) -> String {
        match self {
            Self::Origin(origin) => format!("--allow {}", shell_word(&origin.to_string())),
            Self::Secret(name) => format!("--secret {}", shell_word(name)),
            Self::Setting(name) => format!("--setting {name}"),
        }
    }

    /// Whether each module contains the name. An origin goes by its host and port if the first module has both.
    fn is_named_in(&self, modules: [&[u8]; 2]) -> [bool; 2] {
        let find =
            |name: &str| modules.map(|it| memchr::memmem::find(it, name.as_bytes()).is_some());
        match self {
            Self::Origin(origin) => {
                let whole = origin.to_string();
                let with_port = find(whole.split_once("://").map_or(origin.host(), |it| it.1));
                if with_port[0] { with_port } else { find(origin.host()) }
            }
            Self::Secret(name) | Self::Setting(name) => find(name),
        }
    }
}

/// What `allow` lacks for a new module. `replaced` are the modules whose place it takes, with their grants. Grants that
/// end without harm are added to `notes`, and likely mistakes to `warnings`.
pub async fn unmet(
    uploads: &Modules,
    new: &LoadedModule,
    replaced: &[(Digest, ModuleGrants)],
    allow: &ModuleGrants,
    notes: &mut Vec<String>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Break>, DeployError> {
    // A name in a static file says nothing about the code.
    let bytes = async |digest| uploads.read(digest).await.map(|(_, bytes)| without_section(&bytes));
    let (name, component) = (&new.module.name, &new.module.component);
    let declared = Declared::of(new)?;
    let missing = Grant::without(&declared.grants, allow);
    let declares = |grant: &Grant| format!("{name} declares that it needs {}", grant.flag());
    let mut found: Vec<_> =
        missing.iter().map(|it| Break::new(Rule::GrantMissing, declares(it))).collect();
    let chooses_origins =
        component.needs_origins() && (declared.other_origins || !declared.is_complete);
    let chooses_secrets = component.reads_secrets() && !declared.is_complete;
    let mut drops_origin = false;
    for (old, granted) in replaced {
        let mut code = None;
        for grant in Grant::without(granted, allow).into_iter().filter(|it| !missing.contains(it)) {
            let is_origin = matches!(grant, Grant::Origin(_));
            let mut is_needed = match grant {
                Grant::Origin(_) => chooses_origins,
                Grant::Secret(_) => chooses_secrets,
                Grant::Setting(_) => true,
            };
            if is_needed {
                let (before, now) = match &code {
                    Some(code) => code,
                    None => code.insert((bytes(*old).await?, bytes(new.module.digest).await?)),
                };
                // A name that neither module contains is computed, or comes with a request. Such an origin may
                // move, as to another server of a provider.
                let has_moved = is_origin && allow.origins.len() >= granted.origins.len();
                let [was_named, is_named] = grant.is_named_in([&before[..], &now[..]]);
                is_needed = is_named || !(has_moved || was_named);
            }
            let flag = grant.flag();
            if is_needed {
                drops_origin |= is_origin;
                let what = format!(
                    "the live module has {flag}, which {name} may still need; pass it again"
                );
                found.push(Break::new(Rule::GrantDropped, what));
            } else {
                notes.push(format!("{name} no longer has {flag}"));
            }
        }
    }
    let is_new = |setting: &&str| !replaced.iter().any(|(_, had)| had.settings.has(setting));
    let added: Vec<&str> = allow.settings.names().filter(is_new).collect();
    if !added.is_empty() {
        let code = bytes(new.module.digest).await?;
        let unnamed =
            added.iter().filter(|it| memchr::memmem::find(&code, it.as_bytes()).is_none());
        warnings.extend(unnamed.map(|setting| {
            format!("the code of {name} does not name the setting {setting}; is one of the two misspelt?")
        }));
    }
    if chooses_secrets && allow.secrets.is_empty() {
        notes.push(format!("{name} may read secrets, and has none; --secret NAME grants one"));
    }
    if chooses_origins && allow.origins.is_empty() && !drops_origin {
        let is_certain = declared.other_origins
            || !stead_wasm::is_http_optional(&bytes(new.module.digest).await?);
        if is_certain {
            let what = format!(
                "{name} can send HTTP requests, and nothing is granted to it; say which origins its actions may \
                 send them to: --allow https://api.example.com"
            );
            found.push(Break::new(Rule::GrantMissing, what));
        }
    }
    Ok(found)
}

/// A grant that no module can use is more likely a mistake.
pub fn check_usable(new: &[&LoadedModule], allow: &ModuleGrants) -> Result<(), DeployError> {
    let components = || new.iter().map(|loaded| &loaded.module.component);
    let granted = allow.origins.len() + allow.secrets.len();
    let fault = if !allow.origins.is_empty() && !components().any(|it| it.needs_origins()) {
        let rules = Rule::ALL.map(Rule::name).join(", ");
        format!(
            "--allow was given, but none of the modules can send HTTP requests; if you meant a rule, those are {rules}"
        )
    } else if !allow.secrets.is_empty() && !components().any(|it| it.reads_secrets()) {
        "--secret was given, but none of the modules reads secrets".to_owned()
    } else if granted > GRANTS_MAX {
        format!("{granted} origins and secrets are granted; the limit is {GRANTS_MAX}")
    } else {
        return Ok(());
    };
    Err(DeployError::invalid(fault))
}
