//! Errors: of modules, and of calls into a guest.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use stead_common::{FailureOrigin, Status};

/// Why a module was refused. Each text is a sentence for the person who uploaded it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ModuleError {
    #[error("the module is empty")]
    Empty,
    #[error("the module has {bytes} bytes; the limit is {max}")]
    TooLarge { bytes: usize, max: usize },
    #[error("this is not a WebAssembly file: {reason}")]
    NotWasm { reason: String },
    #[error(
        "this is a core WebAssembly module, not a component; build it with `stead build`, or encode it with `wasm-tools component new`"
    )]
    CoreModule,
    #[error("this is a precompiled module; upload the .wasm file")]
    Precompiled,
    #[error("the component is invalid: {reason}")]
    Invalid { reason: String },
    #[error(
        "the component does not export {missing}; it must implement one of the worlds of stead:function@0.1.0: `function`, `acting`, `viewing` or `functions`, or export wasi:http/incoming-handler@0.2.x"
    )]
    WrongWorld { missing: String },
    #[error("the component exports other types than stead:function@0.1.0 has: {reason}")]
    OtherTypes { reason: String },
    #[error("the component implements stead:function@{found}; this host accepts 0.1.x")]
    WrongVersion { found: String },
    #[error(
        "the component imports {import}, which is not granted: a function may import only the interfaces of stead:function that this host has, the closed WASI 0.2 and, with a grant, wasi:http; was it built with a newer SDK?"
    )]
    ImportNotGranted { import: String },
    #[error("{reason}")]
    NeedsNewerHost { reason: String },
    #[error("the component is too costly: {what} (limit {max})")]
    TooCostly { what: String, max: String },
    #[error("the component could not be validated within {limit}")]
    ValidationLimit { limit: String },
    #[error("the component could not be compiled within {limit}")]
    CompileLimit { limit: String },
    #[error("the component could not be compiled: {reason}")]
    CompileFailed { reason: String },
    /// The machine is at fault, not the module: it cannot run the compiler, or use the compiled
    /// code.
    #[error("the compiler could not do its work: {reason}")]
    NoCompiler { reason: String },
}

impl ModuleError {
    /// Whether the same module may be accepted later, when the machine has more resources.
    pub fn may_pass(&self) -> bool {
        matches!(
            self,
            ModuleError::ValidationLimit { .. }
                | ModuleError::CompileLimit { .. }
                | ModuleError::NoCompiler { .. }
        )
    }
}

/// Why a call into a guest gave no answer. The instance must not be used again.
///
/// The texts are for logs and operators, not for callers.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    #[error("trap: {reason}")]
    Trap { reason: String, backtrace: String },
    #[error("the call took longer than its deadline of {deadline:?}; see the option deadline_ms")]
    Deadline { deadline: Duration },
    #[error(
        "the instance wanted more memory than its limit of {max_bytes} bytes; see the option memory_max_mib"
    )]
    Memory { max_bytes: usize },
    /// The command has run, but the entity might not load again if it were stored.
    #[error(
        "the entity is full: this command would take it beyond its {max_mib} MiB of memory, so nothing was changed; remove data from it, divide its data among entities, or deploy it with a higher memory_max_mib"
    )]
    Full { max_mib: usize },
    #[error("malformed answer: {reason}")]
    Malformed { reason: String },
    /// An event or a state is too large to store. The request may be the cause, so the caller learns the limit.
    #[error("{reason}")]
    Oversized { reason: String },
    /// No fault of the code: the entity can do without snapshots.
    #[error("the state is too large for a snapshot: {reason}")]
    LargeState { reason: String },
    /// The guest cannot read its own state or events.
    #[error("the module cannot read the stored {what}: {reason}")]
    Refused { what: &'static str, reason: String },
    /// The state of an entity is not what a replay gives.
    #[error("the state does not follow from what is stored: {reason}")]
    Diverged { reason: String },
    /// The host is at fault, not the guest: it had no memory for an instance, or no thread for a
    /// long call.
    #[error("no room for the instance: {reason}")]
    NoRoom { reason: String },
    /// Nobody's fault but a neighbour's: the call did not run.
    #[error("another entity of the same instance failed")]
    Lost,
    /// The instance holds or held other entities, which may be the cause. Only an instance of its own shows what the
    /// call needs. A nearly full entity also fails with this if only a fresh instance shows that.
    #[error("the memory that the entity shares with others is full")]
    Crowded,
}

impl Failure {
    /// For a call to an instance that failed before.
    pub(crate) fn spent() -> Self {
        Self::Trap {
            reason: "the instance failed before and must not be used again".into(),
            backtrace: String::new(),
        }
    }

    pub(crate) fn too_large_to_copy() -> Self {
        let reason = "it is too large to be copied; return and store less in one call";
        Self::Malformed { reason: reason.into() }
    }

    /// The word for it in metrics and in the CLI.
    pub fn label(&self) -> &'static str {
        match self {
            Failure::Trap { .. } => "trap",
            Failure::Deadline { .. } => "deadline",
            Failure::Memory { .. } | Failure::Full { .. } => "memory",
            Failure::Malformed { .. } | Failure::Oversized { .. } => "malformed",
            Failure::LargeState { .. } => "large_state",
            Failure::Refused { .. } => "refused",
            Failure::Diverged { .. } => "diverged",
            Failure::NoRoom { .. } => "no_room",
            Failure::Lost => "lost",
            Failure::Crowded => "crowded",
        }
    }

    /// Whether it cannot happen to an entity in a fresh instance of its own.
    pub fn comes_from_sharing(&self) -> bool {
        matches!(self, Failure::Lost | Failure::Crowded)
    }

    /// Whether the call ran out of the memory or the time that its options allow.
    pub fn is_at_limit(&self) -> bool {
        matches!(self, Failure::Memory { .. } | Failure::Deadline { .. })
    }

    pub fn is_stack_overflow(&self) -> bool {
        let words = wasmtime::Trap::StackOverflow.to_string();
        matches!(self, Failure::Trap { reason, .. } if reason.starts_with(&words))
    }

    /// Whether the same call may succeed later, when the machine has more resources.
    pub fn may_pass(&self) -> bool {
        match self {
            Failure::Deadline { .. } | Failure::NoRoom { .. } => true,
            Failure::Lost | Failure::Crowded => true,
            Failure::Trap { .. }
            | Failure::Memory { .. }
            | Failure::Malformed { .. }
            | Failure::Full { .. }
            | Failure::Oversized { .. }
            | Failure::LargeState { .. }
            | Failure::Diverged { .. }
            | Failure::Refused { .. } => false,
        }
    }

    /// The error for the caller. Its text comes from `crashed` if the guest is at fault.
    pub fn to_status(&self, crashed: impl FnOnce() -> String) -> Status {
        let crash = |message| Status::internal(message).with_origin(FailureOrigin::Crash);
        match self {
            Failure::NoRoom { .. } | Failure::Lost | Failure::Crowded => {
                Status::unavailable("the node has no room for this call; try again later")
            }
            Failure::Trap { .. }
            | Failure::Deadline { .. }
            | Failure::Memory { .. }
            | Failure::Malformed { .. }
            | Failure::LargeState { .. }
            | Failure::Refused { .. } => crash(crashed()),
            Failure::Oversized { .. } => crash(format!(
                "{self}, so nothing was changed; send less, or have the function divide the data among events or entities"
            )),
            Failure::Full { .. } => {
                Status::resource_exhausted(self.to_string()).with_origin(FailureOrigin::Crash)
            }
            // Only a strict host fails a command for it.
            Failure::Diverged { .. } => crash(format!("{self}; nothing was changed")),
        }
    }
}

/// Why the host ended a call, as an error that passes through wasmtime.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Interrupt {
    #[error("the call took too long")]
    Deadline,
    #[error("as many calls as may already take long")]
    TooManyLongCalls,
    #[error("the function called exit")]
    Exit,
    /// The guest did something that no function may do.
    #[error("{0}")]
    Forbidden(&'static str),
    /// The guest passed a value that breaks the contract.
    #[error("{0}")]
    Malformed(String),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_of_the_machine_may_pass_and_faults_of_the_module_may_not() {
        let reason = || "why".to_owned();
        let refusals = [
            (ModuleError::CompileLimit { limit: "60 seconds".into() }, true),
            (ModuleError::NoCompiler { reason: reason() }, true),
            (ModuleError::CompileFailed { reason: reason() }, false),
            (ModuleError::Invalid { reason: reason() }, false),
            (ModuleError::CoreModule, false),
        ];
        for (refusal, may_pass) in refusals {
            assert_eq!(refusal.may_pass(), may_pass, "{refusal}");
        }
        let failures = [
            (Failure::Deadline { deadline: Duration::from_secs(1) }, true),
            (Failure::NoRoom { reason: reason() }, true),
            (Failure::Trap { reason: reason(), backtrace: String::new() }, false),
            (Failure::Memory { max_bytes: 1 }, false),
            (Failure::Malformed { reason: reason() }, false),
        ];
        for (failure, may_pass) in failures {
            assert_eq!(failure.may_pass(), may_pass, "{failure}");
        }
    }
}
