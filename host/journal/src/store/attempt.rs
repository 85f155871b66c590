//! Why the last attempt of an effect or a timer failed.

use crate::limits;
use stead_common::{FailureOrigin, Status, text};

/// The numbers are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailureKind {
    #[default]
    Other = 0,
    /// The entity crashed on its own timer, or on the result of its own effect.
    Crash = 1,
    /// The target of an effect has said when to try again. Earlier releases read it as `Other`.
    RetryAfter = 2,
}

/// The default stands for no failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AttemptError {
    pub kind: FailureKind,
    /// For people.
    pub text: String,
}

/// Earlier releases stored no kind. Their errors have these words after a crash.
const CRASHED: &str = "the entity crashed while it handled";

impl AttemptError {
    /// Of a command for the entity that has the timer or the effect.
    pub fn of(status: &Status) -> Self {
        let is_crash = status.origin == FailureOrigin::Crash;
        let kind = if is_crash { FailureKind::Crash } else { FailureKind::Other };
        Self { kind, text: text::clip(&status.to_string(), limits::EFFECT_ERROR_BYTES_MAX).into() }
    }

    pub fn is_crash(&self) -> bool {
        self.kind == FailureKind::Crash
    }

    /// `is_own`: the error is that of a command for the row's entity, and not that of an effect's target.
    pub(crate) fn read(kind: Option<i64>, text: String, is_own: bool) -> Self {
        let kind = match kind {
            Some(kind) if kind == FailureKind::Crash as i64 => FailureKind::Crash,
            Some(kind) if kind == FailureKind::RetryAfter as i64 => FailureKind::RetryAfter,
            None if is_own && text.contains(CRASHED) => FailureKind::Crash,
            Some(_) | None => FailureKind::Other,
        };
        Self { kind, text }
    }
}

impl From<String> for AttemptError {
    fn from(text: String) -> Self {
        Self { kind: FailureKind::Other, text }
    }
}

impl From<&str> for AttemptError {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}
