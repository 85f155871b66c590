//! Why a module cannot be uploaded, or a revision not be deployed.

use std::collections::BTreeSet;

use crate::limits::FAULTS_TOLD_MAX;
use crate::rule::{Break, Rule};
use crate::verify_report::VerifyReport;
use stead_common::{Digest, JournalName, Revision};
use stead_journal::StoreError;
use stead_wasm::{Failure, ModuleError};

/// What is live has not changed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum DeployError {
    #[error("{0}")]
    Refused(#[from] ModuleError),
    /// One sentence per fault, naming service, method and field.
    #[error("{}", .0.join("\n"))]
    Invalid(Vec<String>),
    #[error("the module failed to describe itself: {0}")]
    Describe(Failure),
    #[error("no module {0} was uploaded")]
    UnknownModule(Digest),
    #[error("there is no revision {0}")]
    UnknownRevision(Revision),
    #[error("there is no earlier revision to go back to")]
    NoEarlierRevision,
    #[error(
        "{journal} has entities, and the new revision {change}; pass --force if you mean it, or for this alone --allow entities-orphaned"
    )]
    WouldOrphan { journal: JournalName, change: String },
    #[error(
        "the journal {journal} belongs to a live service, and the new revision {change}; pass --force if that is its new name, or for this alone --allow service-renamed"
    )]
    JournalTaken { journal: JournalName, change: String },
    #[error("{0}")]
    Unreadable(VerifyReport),
    #[error("{}", incompatible(.0))]
    Incompatible(Vec<Break>),
    #[error(
        "revision {revision} gives {percent}% of the entities to other modules, and one canary runs at a time; take \
         its next step with `stead deploy --next`, or undo it with `stead rollback`"
    )]
    CanaryRuns { revision: Revision, percent: u8 },
    #[error("another shadow runs on this node; wait for its end")]
    ShadowRuns,
    #[error(
        "too many verifications run on this node; `stead deploy --status` shows them, wait for the end of one"
    )]
    VerificationsRun,
    #[error("no canary runs; `stead revisions` shows what is live")]
    NoCanary,
    #[error("another node deployed revision {0} at the same time; look at it, and try again")]
    Overtaken(Revision),
    #[error("{0}")]
    Journal(String),
    /// The journal can be read, but its content is not what was written.
    #[error("{0}")]
    Damaged(String),
}

impl DeployError {
    pub(crate) fn stopped() -> Self {
        Self::Journal("this node cannot deploy any longer; restart it".into())
    }

    pub fn invalid(fault: impl Into<String>) -> Self {
        Self::Invalid(vec![fault.into()])
    }

    /// The same error, for code that comes back.
    pub(super) fn of_rollback(mut self) -> Self {
        if let Self::Unreadable(report) = &mut self {
            report.is_of_rollback = true;
        }
        self
    }

    /// Fails if there is a fault.
    pub(super) fn if_any(faults: Vec<String>) -> Result<(), Self> {
        if faults.is_empty() { Ok(()) } else { Err(Self::Invalid(faults)) }
    }

    /// Whether the same may succeed later without anybody changing anything.
    pub(super) fn may_pass(&self) -> bool {
        match self {
            Self::Refused(refusal) => refusal.may_pass(),
            Self::Describe(failure) => failure.may_pass(),
            Self::Journal(_) => true,
            Self::Invalid(_)
            | Self::UnknownModule(_)
            | Self::UnknownRevision(_)
            | Self::NoEarlierRevision
            | Self::WouldOrphan { .. }
            | Self::JournalTaken { .. }
            | Self::Unreadable(_)
            | Self::Incompatible(_)
            | Self::Overtaken(_)
            | Self::CanaryRuns { .. }
            | Self::NoCanary
            | Self::ShadowRuns
            | Self::VerificationsRun
            | Self::Damaged(_) => false,
        }
    }
}

/// One line for each change, and how to allow them.
fn incompatible(breaks: &[Break]) -> String {
    let rules: BTreeSet<&str> = breaks.iter().map(|found| found.rule.name()).collect();
    let rules: Vec<&str> = rules.into_iter().collect();
    let told = breaks.iter().take(FAULTS_TOLD_MAX);
    let mut lines: String = told.map(|found| format!("\n  {found}")).collect();
    if breaks.len() > FAULTS_TOLD_MAX {
        lines.push_str(&format!("\n  and {} more", breaks.len() - FAULTS_TOLD_MAX));
    }
    let is_of_grants = |it: &Break| matches!(it.rule, Rule::GrantMissing | Rule::GrantDropped);
    let rules = rules.join(",");
    if breaks.iter().all(is_of_grants) {
        return format!(
            "functions would fail for lack of grants:{lines}\ngrant them, or deploy without them with --allow {rules}"
        );
    }
    if breaks.iter().all(|found| is_of_grants(found) || found.rule == Rule::OptionDropped) {
        return format!(
            "each deploy must repeat its options:{lines}\npass them again, or deploy without them with --allow {rules}"
        );
    }
    let is_of_reach = |it: &Break| {
        is_of_grants(it) || matches!(it.rule, Rule::AccessLoosened | Rule::RouteRemoved)
    };
    let harm = match breaks.iter().all(is_of_reach) {
        true => "clients would gain or lose access",
        false => "clients and stored data would be read wrongly",
    };
    format!(
        "{harm}, because of these changes:{lines}\nundo them, or allow them with --allow {rules}"
    )
}

impl From<StoreError> for DeployError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Corrupt { .. } => Self::Damaged(error.to_string()),
            error => Self::Journal(error.to_string()),
        }
    }
}
