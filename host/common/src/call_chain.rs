//! The functions that a call came through.

use std::fmt;
use std::sync::Arc;

use crate::clock::Instant;
use crate::limits::{CALL_CHAIN_BYTES_MAX, CALL_HOPS_MAX};
use crate::{Address, Repeater, Status, text};

/// The number of functions that a call came through, and the newest of their names. Cheap to create
/// and to clone for a client's call, which came through none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CallChain {
    hops: u32,
    /// Oldest first, at most [`CALL_HOPS_MAX`] + 1 names and [`CALL_CHAIN_BYTES_MAX`] bytes.
    names: Vec<Arc<str>>,
    /// Shared, because requests are moved often and most have none.
    repeater: Option<Arc<Repeater>>,
    /// 0 for new work, such as a client's call.
    origin_ms: u64,
    is_compensation: bool,
    /// Only actions use it. They run where they are called, so it is not sent to other nodes.
    cause: Option<Arc<(Address, Instant)>>,
}

impl CallChain {
    /// From another node or from the store. Names may be missing.
    pub fn of(hops: u32, names: impl IntoIterator<Item = String>) -> Self {
        let names: Vec<Arc<str>> = names.into_iter().map(Arc::from).collect();
        let mut chain = Self { hops, names, ..Self::default() };
        chain.bound(hops as usize);
        chain
    }

    /// The chain of a call that the function `path` makes.
    pub fn through(&self, path: &Arc<str>) -> Self {
        let mut names = Vec::with_capacity(self.names.len() + 1);
        names.extend_from_slice(&self.names);
        names.push(path.clone());
        let mut chain = Self {
            hops: self.hops.saturating_add(1),
            names,
            repeater: self.repeater.clone(),
            origin_ms: self.origin_ms,
            is_compensation: self.is_compensation,
            cause: self.cause.clone(),
        };
        chain.bound(CALL_HOPS_MAX as usize + 1);
        chain
    }

    /// Names the work that has begun the chain.
    pub fn repeated_by(self, repeater: Option<Repeater>) -> Self {
        Self { repeater: repeater.map(Arc::new), ..self }
    }

    pub fn repeater(&self) -> Option<Repeater> {
        self.repeater.as_deref().copied()
    }

    /// Names the entity whose data the call may have, and when they were read.
    pub fn caused_by(self, cause: Option<(&Address, Instant)>) -> Self {
        Self { cause: cause.map(|(entity, since)| Arc::new((entity.clone(), since))), ..self }
    }

    pub fn cause(&self) -> Option<&(Address, Instant)> {
        self.cause.as_deref()
    }

    /// Says when the work arose that has begun the chain. It stores nothing in an entity that was erased later.
    pub fn with_origin(self, origin_ms: u64) -> Self {
        Self { origin_ms, ..self }
    }

    #[inline]
    pub fn origin_ms(&self) -> Option<u64> {
        (self.origin_ms > 0).then_some(self.origin_ms)
    }

    /// Says whether the step that has begun the chain undoes another one.
    pub fn compensating(self, is_compensation: bool) -> Self {
        Self { is_compensation, ..self }
    }

    pub fn is_compensation(&self) -> bool {
        self.is_compensation
    }

    pub fn hops(&self) -> u32 {
        self.hops
    }

    /// Oldest first. There are fewer names than hops if the oldest are not known.
    pub fn names(&self) -> &[Arc<str>] {
        &self.names
    }

    /// Refuses a call to `path` that came through too many functions. The error
    /// (FAILED_PRECONDITION) names them.
    pub fn check(&self, path: &str) -> Result<(), Status> {
        if self.hops <= CALL_HOPS_MAX {
            return Ok(());
        }
        let path = text::clip(path, CALL_CHAIN_BYTES_MAX);
        Err(Status::failed_precondition(format!(
            "the call went through {} functions, perhaps in a circle, and no more than {CALL_HOPS_MAX} may be \
             chained: {self} -> {path}",
            self.hops
        )))
    }

    /// Drops the oldest names: the newest ones suffice to see a circle.
    fn bound(&mut self, most: usize) {
        let most = most.min(CALL_HOPS_MAX as usize + 1);
        let mut bytes = 0;
        let fits = |name: &&Arc<str>| {
            bytes += name.len();
            bytes <= CALL_CHAIN_BYTES_MAX
        };
        let kept = self.names.iter().rev().take(most).take_while(fits).count();
        self.names.drain(..self.names.len() - kept);
    }
}

impl fmt::Display for CallChain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if (self.names.len() as u64) < u64::from(self.hops) {
            f.write_str("..")?;
            if !self.names.is_empty() {
                f.write_str(" -> ")?;
            }
        }
        f.write_str(&self.names.join(" -> "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_names_its_functions_in_order() {
        let chain = CallChain::default().through(&"/t.A/Do".into()).through(&"/t.B/Do".into());
        assert_eq!((chain.hops(), &*chain.to_string()), (2, "/t.A/Do -> /t.B/Do"));
        let names = chain.names().iter().map(|name| name.to_string());
        assert_eq!(CallChain::of(chain.hops(), names), chain);
    }

    #[test]
    fn a_chain_is_refused_one_function_above_the_limit_and_named() {
        let mut chain = CallChain::default();
        for hop in 0..CALL_HOPS_MAX {
            chain = chain.through(&format!("/t.S/M{hop}").into());
        }
        assert_eq!(chain.check("/t.S/Last"), Ok(()));
        chain = chain.through(&"/t.S/Over".into());
        let message = chain.check("/t.S/Last").unwrap_err().message;
        assert!(message.contains(": /t.S/M0 -> /t.S/M1 -> "), "{message}");
        assert!(message.ends_with("/t.S/M15 -> /t.S/Over -> /t.S/Last"), "{message}");
    }

    #[test]
    fn names_that_are_not_known_are_left_out_and_shown_as_such() {
        let chain = CallChain::of(3, []);
        assert_eq!(chain.to_string(), "..");
        assert_eq!(chain.through(&"/t.B/Do".into()).to_string(), ".. -> /t.B/Do");
    }

    #[test]
    fn nobody_can_make_a_chain_long() {
        let long = "x".repeat(CALL_CHAIN_BYTES_MAX / 3);
        let chain =
            CallChain::of(9, std::iter::repeat_n(long.clone(), 9)).through(&long.clone().into());
        assert_eq!((chain.hops(), chain.names().len()), (10, 3));
        let too_long = "x".repeat(CALL_CHAIN_BYTES_MAX + 1);
        assert_eq!(CallChain::of(1, [too_long]).to_string(), "..");
        let many = CallChain::of(u32::MAX, std::iter::repeat_n("x".to_owned(), 1_000));
        assert_eq!(many.names().len(), CALL_HOPS_MAX as usize + 1);
        assert_eq!(many.through(&"y".into()).hops(), u32::MAX);
        assert_eq!(CallChain::of(0, ["x".to_owned()]).names().len(), 0);
    }
}
