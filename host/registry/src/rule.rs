//! The rules by which a deploy or a rollback is refused, and which of them an operator has allowed it to break.

use std::fmt;

use crate::descriptor::shorten;
use crate::error::DeployError;

macro_rules! rules {
    ($($(#[$doc:meta])* $rule:ident = $name:literal,)*) => {
        /// What must not change by accident. An operator can allow a rule's changes in one deployment.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $($(#[$doc])* $rule,)*
        }

        impl Rule {
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$rule),*];

            /// As `--allow` takes it.
            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$rule => $name,)*
                }
            }
        }
    };
}

// The table in docs/reference/deploy-rules.md is generated from these comments.
rules! {
    // Services.
    /// A method is removed.
    MethodRemoved = "method-removed",
    /// A request or a response starts or stops streaming.
    MethodStreams = "method-streams",
    /// Another field becomes the entity key.
    KeyMoved = "key-moved",
    /// More clients can call a method or a route, or a query no longer uses a claim.
    AccessLoosened = "access-loosened",
    /// An HTTP route, the prefix of a handler or a static folder is no longer served.
    RouteRemoved = "route-removed",
    /// Another service takes over a journal.
    ServiceRenamed = "service-renamed",
    /// Stored entities are left without a service, or their kind changes.
    EntitiesOrphaned = "entities-orphaned",
    // Messages.
    /// A field gets another number.
    FieldRenumbered = "field-renumbered",
    /// A field gets a type that does not keep every value: a narrower one, another sign, or another message or enum.
    /// This includes maps and replicated fields.
    FieldType = "field-type",
    /// Two fields that could both be set move into one `oneof`, or a field leaves a `oneof` and is not `optional`.
    FieldOneof = "field-oneof",
    /// In proto2, a field gets another default or becomes `required`.
    FieldDefault = "field-default",
    /// A new field or enum value has a number that an earlier revision reserved or used for another one.
    NumberReused = "number-reused",
    /// An enum value gets another number.
    EnumRenumbered = "enum-renumbered",
    /// An enum value is removed, and its number is not `reserved`.
    EnumValueRemoved = "enum-value-removed",
    // Verification, views and consumers.
    /// The new code lacks an event type of the live code, and the deploy has no `--verify all`.
    EventRemoved = "event-removed",
    /// A stored event or state is no longer a valid message, after an allowed change of its type.
    EventUndecodable = "event-undecodable",
    /// The state after restoring a snapshot differs from the state after a full replay.
    SnapshotDiffers = "snapshot-differs",
    /// A view fails on a stored event on which no live view fails, or lacks an event type that its entity begins to
    /// emit.
    ViewFails = "view-fails",
    /// An entity stops emitting an event that a live consumer handles, and the consumer does not handle its
    /// replacement. Or a live consumer or view is left with a journal that no entity type writes. Or a consumer would
    /// miss the new events of a canary.
    ConsumerStarved = "consumer-starved",
    /// A subscription to a broker gets another group, and so loses its position.
    GroupChanged = "group-changed",
    // Grants.
    /// A module sends HTTP requests and is granted no origin, or lacks a grant that it declares.
    GrantMissing = "grant-missing",
    /// The deploy leaves out a grant or a setting of the live module that the new one may still need.
    GrantDropped = "grant-dropped",
    /// The deploy leaves out a `--handler` option of the live `wasi:http` component.
    OptionDropped = "option-dropped",
    // Workflows.
    /// The new code adds a step, sleep or `within` at the point where a running workflow waits.
    WorkflowAsksMore = "workflow-asks-more",
    /// A marker is deleted while a running workflow still needs its old branch.
    MarkerNeeded = "marker-needed",
    /// A step that a running workflow has called loses its compensation, or both its request and its compensation change.
    CompensationChanged = "compensation-changed",
    // Expiry and trimming.
    /// An entity type that has entities gets a new or shorter expiry.
    EntitiesExpire = "entities-expire",
    /// An entity type that has entities gets new or stricter trimming.
    EventsTrimmed = "events-trimmed",
    /// A view or consumer would have to begin at the first event of a journal that is trimmed.
    JournalTrimmed = "journal-trimmed",
    // Clusters.
    /// A module needs a feature that a running node of an earlier release lacks.
    NodesOutdated = "nodes-outdated",
}

impl Rule {
    /// Those that stored data can break at any time. Each step of a canary checks them again.
    pub const OF_JOURNALS: [Self; 6] = [
        Self::EventUndecodable,
        Self::SnapshotDiffers,
        Self::ViewFails,
        Self::WorkflowAsksMore,
        Self::CompensationChanged,
        Self::JournalTrimmed,
    ];

    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|rule| rule.name() == name)
    }
}

const ALLOWED: &str = "allowed: ";

/// A change that breaks a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Break {
    pub rule: Rule,
    pub what: String,
}

impl Break {
    /// For the operator of a deploy that was allowed to break the rule, perhaps by `--force` and unawares.
    pub fn note(&self) -> String {
        format!("{ALLOWED}{self}")
    }

    /// Whether a note of a deploy is one from [`note`](Self::note).
    pub fn is_note(note: &str) -> bool {
        note.starts_with(ALLOWED)
    }

    /// `what` is a sentence without a full stop.
    pub fn new(rule: Rule, what: impl Into<String>) -> Self {
        Self { rule, what: shorten(what.into()) }
    }
}

impl fmt::Display for Break {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.what, self.rule.name())
    }
}

const NOTED: &str = "[allows ";

/// The rules that one deploy or rollback may break. By default none.
#[derive(Clone, Debug, Default)]
pub struct Allowed {
    rules: Vec<Rule>,
    is_forced: bool,
}

impl Allowed {
    /// As with `--force`.
    pub const ALL: Self = Self { rules: Vec::new(), is_forced: true };

    pub fn new(rules: Vec<Rule>, is_forced: bool) -> Self {
        Self { rules, is_forced }
    }

    pub fn is_forced(&self) -> bool {
        self.is_forced
    }

    pub fn has(&self, rule: Rule) -> bool {
        self.is_forced || self.rules.contains(&rule)
    }

    /// Adds what the steps of a canary may break to the note of its first revision. The record of a rollout has no room
    /// for that, because hosts of earlier releases refuse one with a line that they do not know.
    pub fn noted(&self, note: &str) -> String {
        let names: Vec<_> =
            Rule::OF_JOURNALS.into_iter().filter(|it| self.has(*it)).map(Rule::name).collect();
        match names.is_empty() {
            true => note.to_owned(),
            false => format!("{note} {NOTED}{}]", names.join(",")).trim_start().to_owned(),
        }
    }

    /// Reads what [`noted`](Self::noted) has added.
    pub fn of_note(note: &str) -> Self {
        let names =
            note.strip_suffix(']').and_then(|it| it.rsplit_once(NOTED)).map_or("", |it| it.1);
        Self::new(names.split(',').filter_map(Rule::parse).collect(), false)
    }

    /// Fails with the changes that are not allowed, each once.
    pub fn check(&self, breaks: impl IntoIterator<Item = Break>) -> Result<(), DeployError> {
        let mut refused: Vec<Break> = breaks.into_iter().filter(|it| !self.has(it.rule)).collect();
        refused.sort_by(|one, other| (one.rule, &one.what).cmp(&(other.rule, &other.what)));
        refused.dedup();
        if refused.is_empty() { Ok(()) } else { Err(DeployError::Incompatible(refused)) }
    }
}
