//! The one rule for calls that fail: only the code's own rejection is final. Every other failure is retried,
//! and then kept where an operator sees it. docs/build/failures.md states it for users.
//!
//! If an action catches a fault and rejects with a longer message, the failure stays a fault if it keeps the code and
//! contains the old message. With another code, it becomes the action's own rejection.
//!
//! Effects, schedules and steps keep a delay that the target has asked for across a restart, a shard's move or a
//! deploy. Timers, consumers and messages of brokers may then be retried earlier.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use crate::limits::RETRY_AFTER_MAX;
use crate::status::{Code, FailureOrigin, Status};
use crate::{Message, backoff, jittered, retry_info};

/// What follows a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The target has said no.
    Final,
    /// Another attempt may succeed.
    Retry,
    /// The host refuses the request itself, and would do so again. It is kept for an operator at once.
    Keep,
}

/// How the rejections begin that an SDK makes in the code's place. The contract has no field to say so, and modules
/// keep the SDK that they were built with.
pub const SDK_FAULTS: [(Code, &str); 6] = [
    (Code::Cancelled, "the caller went away"),
    (Code::DeadlineExceeded, "the caller's deadline has passed"),
    (Code::Internal, "there is no setting "),
    (Code::Internal, "another service answered with "),
    (Code::Internal, UNREADABLE_REPLY),
    (Code::ResourceExhausted, "1000 signals wait for the workflow "),
];

/// Only these words tell the rejection apart once it has come through an action or another node.
const OVERTAKEN_BY_ERASURE: &str = "its entity was erased after the work behind the call arose";

/// `SERVICE/METHOD` follows.
const UNREADABLE_REPLY: &str = "the reply of ";

/// Code may have put words of its own around the message.
fn has_sdk_fault(message: &str, beginning: &str) -> bool {
    let is_method = |rest: &str| rest.split(' ').next().is_some_and(|word| word.contains('/'));
    message.split(beginning).skip(1).any(|rest| beginning != UNREADABLE_REPLY || is_method(rest))
}

/// An SDK says `SERVICE has no method METHOD` if the entity has other code than the call was made for, as during a canary
/// or just after a rollback.
fn is_missing_method(code: Code, message: &str) -> bool {
    if code != Code::Unimplemented {
        return false;
    }
    let Some((service, method)) = message.split_once(" has no method ") else { return false };
    !service.contains(' ') && !method.contains([' ', '.'])
}

impl Status {
    /// The error that a function has returned.
    pub fn of_function(code: Code, message: String, details: Vec<Message>) -> Self {
        let is_passed_on = is_missing_method(code, &message)
            || SDK_FAULTS.iter().any(|it| it.0 == code && has_sdk_fault(&message, it.1));
        let origin = if is_passed_on { FailureOrigin::PassedOn } else { FailureOrigin::Rejection };
        Self { details, origin, ..Self::new(code, message) }
    }

    /// The method has not run, and its limit has room after this time.
    pub fn wait(message: impl Into<String>, after: Duration) -> Self {
        Self::resource_exhausted(message).with_retry_after(after).with_origin(FailureOrigin::Wait)
    }

    /// The rejection of a call that is older than the erasure of its entity. Logs keep it, so it has no id.
    pub fn overtaken_by_erasure(path: &str) -> Self {
        let message = format!(
            "{path} has stored nothing, because {OVERTAKEN_BY_ERASURE}; only new work can use that id again"
        );
        Self::failed_precondition(message).with_origin(FailureOrigin::Rejection)
    }

    /// No retry can succeed, and the entity's node has counted the work as dropped.
    pub fn is_overtaken_by_erasure(&self) -> bool {
        self.code == Code::FailedPrecondition && self.message.contains(OVERTAKEN_BY_ERASURE)
    }

    pub fn verdict(&self) -> Verdict {
        match self.code {
            // With these, a rejection says "not now".
            Code::Unavailable | Code::Aborted => Verdict::Retry,
            _ if self.retry_after().is_some() => Verdict::Retry,
            _ if self.is_rejection() => Verdict::Final,
            // The host responds for a view that lacks a row, and for an entity that is gone for ever.
            Code::Ok | Code::NotFound => Verdict::Final,
            // Such as a URL, which another secret or setting may correct.
            Code::InvalidArgument if self.is_passed_on() => Verdict::Retry,
            Code::InvalidArgument
            | Code::AlreadyExists
            | Code::FailedPrecondition
            | Code::OutOfRange
            | Code::Unauthenticated => Verdict::Keep,
            // Time, a deploy, a grant or a restore mends these.
            Code::Cancelled
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::PermissionDenied
            | Code::ResourceExhausted
            | Code::Unimplemented
            | Code::Internal
            | Code::DataLoss => Verdict::Retry,
        }
    }

    /// Whether the same call may succeed later.
    pub fn may_pass(&self) -> bool {
        self.verdict() == Verdict::Retry
    }

    /// How long the target wants to be left alone.
    pub fn retry_after(&self) -> Option<Duration> {
        let info = self.details.iter().find(|detail| &*detail.type_name == retry_info::NAME)?;
        let delay = retry_info::decode(&info.data).unwrap_or_default();
        Some(if self.is_wait() { delay } else { delay.min(RETRY_AFTER_MAX) })
    }

    pub fn with_retry_after(mut self, delay: Duration) -> Self {
        self.details.push(Message::new(retry_info::NAME, retry_info::encode(delay)));
        self
    }

    /// The [`retry_pause`] after this failure.
    pub fn retry_pause(&self, failures: u32, first: Duration, longest: Duration) -> Duration {
        retry_pause(failures, first, longest, self.retry_after())
    }
}

/// The time until the next attempt: half to all of the backoff, or the delay that the target has `asked` for and up
/// to a tenth more, whichever is longer.
pub fn retry_pause(
    failures: u32,
    first: Duration,
    longest: Duration,
    asked: Option<Duration>,
) -> Duration {
    let (random, asked) = (RandomState::new().hash_one(failures), asked.unwrap_or_default());
    let spread = (asked / 10).mul_f64(random as f64 / u64::MAX as f64);
    jittered(backoff(failures, first, longest), random).max(asked.saturating_add(spread))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_rejection_is_final_unless_it_says_later() {
        for code in (1..).map_while(Code::from_u32) {
            let rejection = Status::of_function(code, "no".into(), Vec::new());
            let is_later = [Code::Unavailable, Code::Aborted].contains(&code);
            assert_eq!(rejection.verdict(), if is_later { Verdict::Retry } else { Verdict::Final });
            assert!(rejection.with_retry_after(Duration::ZERO).may_pass());
            assert_eq!(Status::new(code, "").verdict() == Verdict::Final, code == Code::NotFound);
        }
    }

    #[test]
    fn a_method_that_the_code_lacks_has_rejected_nothing() {
        let of = |text: &str| Status::of_function(Code::Unimplemented, text.into(), Vec::new());
        assert_eq!(of("shop.Cart has no method Clear").verdict(), Verdict::Retry);
        assert_eq!(of("the customer has no method of payment").verdict(), Verdict::Final);
    }

    #[test]
    fn a_fault_of_an_sdk_is_known_within_other_words() {
        for (message, verdict) in [
            ("not sent: there is no setting URL; the module has none.", Verdict::Retry),
            ("not paid: the reply of shop.Bank/Pay cannot be read", Verdict::Retry),
            ("the reply of the bank lacks a/c numbers", Verdict::Final),
        ] {
            let status = Status::of_function(Code::Internal, message.into(), Vec::new());
            assert_eq!(status.verdict(), verdict, "{message}");
        }
    }

    #[test]
    fn pauses_differ_and_none_is_shorter_than_the_target_asks() {
        let plain = Status::unavailable("");
        for (status, range) in [
            (plain.clone(), 2 * SECOND..=4 * SECOND),
            (plain.clone().with_retry_after(100 * SECOND), 100 * SECOND..=110 * SECOND),
            (plain.with_retry_after(9 * RETRY_AFTER_MAX), RETRY_AFTER_MAX..=2 * RETRY_AFTER_MAX),
        ] {
            let pauses: BTreeSet<_> =
                (0..50).map(|_| status.retry_pause(3, SECOND, 9 * SECOND)).collect();
            assert!(
                pauses.len() > 40 && pauses.iter().all(|pause| range.contains(pause)),
                "{pauses:?}"
            );
        }
    }
}
