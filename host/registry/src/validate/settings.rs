//! Checks the settings of an entity type that only some kinds have.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use super::Faults;
use crate::function_kind::Kind;
use crate::http_handler::{HttpHandler, LIMIT, NEEDS, PREFIX};
use crate::lifetime::{Keep, Lifetime};
use crate::limits::{
    CALL_DEADLINE_DEFAULT, CALL_DEADLINE_MAX, GUEST_DEADLINE_DEFAULT, GUEST_DEADLINE_MAX,
    GUEST_MEMORY_BYTES_DEFAULT, GUEST_MEMORY_BYTES_MAX, HANDLER_BODY_BYTES_DEFAULT,
    HANDLER_BODY_BYTES_MAX, HISTORY_DEFAULT, HISTORY_MAX, KEEP_EVENTS_MAX, MIB, RETENTION_MAX,
    SHARE_MAX, VIEW_VERSION_MAX,
};
use crate::path_prefix::PathPrefix;
use stead_common::{InFlight, JournalName};
use stead_wasm::{EntityType, InstanceLimits, Setting};

const MEMORY_MAX_MIB: &str = "memory-max-mib";
const DEADLINE_MS: &str = "deadline-ms";

/// For entities.
const SHARE: &str = "share";

/// For value entities.
const HISTORY: &str = "history";
/// For entities and workflows.
const EXPIRE_AFTER_MS: &str = "expire-after-ms";
const PURGE_AFTER_MS: &str = "purge-after-ms";
/// For event-sourced entities.
const KEEP_EVENTS: &str = "keep-events";
const KEEP_FOR_MS: &str = "keep-for-ms";
/// For replicated entities.
const DURABILITY: &str = "durability";
/// For views.
const JOURNAL: &str = "journal";
/// What older modules call [`JOURNAL`].
const SOURCE: &str = "source";
const VERSION: &str = "version";
/// For HTTP handlers.
const BODY_MAX_BYTES: &str = "body-max-bytes";
const TIMEOUT_MS: &str = "timeout-ms";
const CROSS_SITE_FORMS: &str = "cross-site-forms";
const USER_CLAIM: &str = "user-claim";

pub(super) struct Settings {
    pub(super) limits: InstanceLimits,
    /// How many entities may live in one instance.
    pub(super) share: u32,
    pub(super) history: u32,
    pub(super) lifetime: Lifetime,
    pub(super) is_durable: bool,
    /// The journal that a view reads.
    pub(super) journal: Option<JournalName>,
    pub(super) version: u32,
    pub(super) handler: Option<Arc<HttpHandler>>,
}

/// If `kind` is none, the host does not know the kind, and every setting is allowed.
pub(super) fn settings(
    entity_type: &EntityType,
    kind: Option<Kind>,
    faults: &mut Faults,
) -> Settings {
    let mut limits = InstanceLimits {
        memory_bytes_max: GUEST_MEMORY_BYTES_DEFAULT,
        deadline: GUEST_DEADLINE_DEFAULT,
    };
    let mut share = 1;
    let mut history = HISTORY_DEFAULT;
    let mut lifetime = Lifetime::default();
    let mut is_durable = true;
    let mut journal = None;
    let mut version = 1;
    let (mut prefix, mut takes_cross_site_forms) = (None, false);
    let (mut body_bytes_max, mut timeout) = (HANDLER_BODY_BYTES_DEFAULT, CALL_DEADLINE_DEFAULT);
    let mut user_claim = None;
    let is_handler = kind.is_none_or(|kind| kind == Kind::Action)
        && entity_type.settings.iter().any(|setting| setting.name == PREFIX);
    let is_view = kind.is_none_or(|kind| kind == Kind::View);
    let service = &entity_type.service;
    let mut seen = Vec::new();
    for setting in &entity_type.settings {
        let name = match setting.name.as_str() {
            SOURCE => JOURNAL,
            name => name,
        };
        if seen.contains(&name) {
            faults.add(format!("{service}: the setting {name} is given twice"));
            continue;
        }
        let result = match name {
            MEMORY_MAX_MIB => number(setting, 1..=(GUEST_MEMORY_BYTES_MAX / MIB) as u64)
                .map(|mib| limits.memory_bytes_max = mib as usize * MIB),
            DEADLINE_MS => number(setting, 1..=GUEST_DEADLINE_MAX.as_millis() as u64)
                .map(|ms| limits.deadline = Duration::from_millis(ms)),
            SHARE if kind.is_none_or(Kind::folds_journals) => {
                number(setting, 1..=SHARE_MAX.into()).map(|entities| share = entities as u32)
            }
            SHARE => Err(format!("the setting {SHARE} is for entities alone")),
            HISTORY if kind.is_none_or(|kind| kind == Kind::Value) => {
                number(setting, 1..=HISTORY_MAX.into()).map(|states| history = states as u32)
            }
            HISTORY => Err(format!("the setting {HISTORY} is for value entities alone")),
            EXPIRE_AFTER_MS if kind.is_none_or(Kind::folds_journals) => {
                duration(setting, 1).map(|after| lifetime.expire_after = Some(after))
            }
            PURGE_AFTER_MS if kind.is_none_or(Kind::folds_journals) => {
                duration(setting, 0).map(|after| lifetime.purge_after = Some(after))
            }
            EXPIRE_AFTER_MS | PURGE_AFTER_MS => Err(format!(
                "the setting {name} is for event-sourced entities, value entities and workflows alone"
            )),
            KEEP_EVENTS | KEEP_FOR_MS if kind.is_some_and(|kind| kind != Kind::EventSourced) => {
                Err(format!("the setting {name} is for event-sourced entities alone"))
            }
            KEEP_EVENTS | KEEP_FOR_MS if lifetime.keep.is_some() => {
                Err(format!("it has both {KEEP_EVENTS} and {KEEP_FOR_MS}; keep one of them"))
            }
            KEEP_EVENTS => number(setting, 1..=KEEP_EVENTS_MAX)
                .map(|count| lifetime.keep = Some(Keep::Newest(count))),
            KEEP_FOR_MS => duration(setting, 1).map(|age| lifetime.keep = Some(Keep::For(age))),
            DURABILITY if kind.is_none_or(|kind| kind == Kind::Replicated) => {
                match setting.value.as_str() {
                    "durable" => Ok(()),
                    "memory" => {
                        is_durable = false;
                        Ok(())
                    }
                    value => Err(format!(
                        "the setting {DURABILITY} is {value:?}; it must be durable or memory"
                    )),
                }
            }
            DURABILITY => Err(format!("the setting {DURABILITY} is for replicated entities alone")),
            JOURNAL if is_view => match super::is_journal_name(&setting.value) {
                true => {
                    journal = Some(setting.value.as_str().into());
                    Ok(())
                }
                false => Err(format!(
                    "the setting {JOURNAL} is {:?}; it must be a journal name",
                    setting.value
                )),
            },
            VERSION if is_view => {
                number(setting, 1..=VIEW_VERSION_MAX.into()).map(|number| version = number as u32)
            }
            JOURNAL | VERSION => Err(format!("the setting {name} is for views alone")),
            PREFIX | BODY_MAX_BYTES | TIMEOUT_MS | CROSS_SITE_FORMS | USER_CLAIM | NEEDS
            | LIMIT
                if !is_handler =>
            {
                Err(format!("the setting {name} is for HTTP handlers alone: actions with {PREFIX}"))
            }
            PREFIX => PathPrefix::parse(&setting.value).map(|parsed| prefix = Some(parsed)),
            BODY_MAX_BYTES => {
                number(setting, 0..=HANDLER_BODY_BYTES_MAX).map(|bytes| body_bytes_max = bytes)
            }
            TIMEOUT_MS => number(setting, 1..=CALL_DEADLINE_MAX.as_millis() as u64)
                .map(|ms| timeout = Duration::from_millis(ms)),
            CROSS_SITE_FORMS => (setting.value.parse().map(|takes| takes_cross_site_forms = takes))
                .map_err(|_| format!("the setting {name} must be true or false")),
            USER_CLAIM if setting.value.trim().is_empty() => {
                Err(format!("the setting {name} is empty; name a claim, such as user_id"))
            }
            USER_CLAIM => {
                user_claim = Some(setting.value.clone());
                Ok(())
            }
            // The handler's descriptor has them as options.
            NEEDS | LIMIT => Ok(()),
            unknown => {
                faults.unknown.get_or_insert_with(|| format!("has the setting {unknown:?}"));
                Err(format!(
                    "this host has no setting {unknown:?}; those it knows: {MEMORY_MAX_MIB}, \
                     {DEADLINE_MS}, {SHARE}, {HISTORY}, {DURABILITY}, {JOURNAL}, {VERSION}, \
                     {EXPIRE_AFTER_MS}, {PURGE_AFTER_MS}, {KEEP_EVENTS}, {KEEP_FOR_MS}, {PREFIX}, \
                     {BODY_MAX_BYTES}, {TIMEOUT_MS}, {CROSS_SITE_FORMS}, {USER_CLAIM}, {NEEDS}, {LIMIT}"
                ))
            }
        };
        match result {
            Ok(()) => seen.push(name),
            Err(fault) => faults.add(format!("{service}: {fault}")),
        }
    }
    if kind == Some(Kind::View) && journal.is_none() {
        faults.add(format!(
            "{service}: a view needs the setting {JOURNAL}, the name of the journal that it reads"
        ));
    }
    let handler = prefix.map(|prefix| {
        let streams = InFlight::default();
        Arc::new(HttpHandler {
            prefix,
            body_bytes_max,
            timeout,
            takes_cross_site_forms,
            user_claim,
            streams,
        })
    });
    Settings { limits, share, history, lifetime, is_durable, journal, version, handler }
}

fn duration(setting: &Setting, least_ms: u64) -> Result<Duration, String> {
    number(setting, least_ms..=RETENTION_MAX.as_millis() as u64).map(Duration::from_millis)
}

fn number(setting: &Setting, range: RangeInclusive<u64>) -> Result<u64, String> {
    let Setting { name, value } = setting;
    match value.parse() {
        Ok(number) if range.contains(&number) => Ok(number),
        _ => Err(format!(
            "the setting {name} is {value:?}; it must be a number from {} to {}",
            range.start(),
            range.end()
        )),
    }
}
