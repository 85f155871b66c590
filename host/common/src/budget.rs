//! Limits the memory that the requests of a port take all together, and that of its answers.
//!
//! The limits of the entities do not suffice: they count a command from when its body is complete
//! until it is answered. But a body may arrive slowly, and a client may read its answer slowly or
//! not at all.

use std::net::{IpAddr, Ipv6Addr};
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

use crate::{Code, Status, limits};

/// On cache lines of its own: every request with a body writes to it.
#[repr(align(128))]
pub struct Budget {
    bytes: AtomicUsize,
    bytes_max: usize,
    /// A reservation of so many bytes is never refused.
    small_bytes: usize,
    /// The budget of which this is a part.
    whole: Option<Arc<Budget>>,
}

impl Budget {
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes: AtomicUsize::new(0), bytes_max, small_bytes: 0, whole: None }
    }

    /// Its bytes also count against `whole`.
    pub fn within(self, whole: Arc<Self>) -> Self {
        Self { whole: Some(whole), ..self }
    }

    /// Never refuses a small body, so that others' large ones do not keep it away.
    pub fn admitting_small(self) -> Self {
        Self { small_bytes: limits::SMALL_BODY_BYTES, ..self }
    }

    /// Then reads that are only useful, not needed, should wait.
    pub fn is_half_full(&self) -> bool {
        self.bytes.load(Relaxed) > self.bytes_max / 2
            || self.whole.as_deref().is_some_and(Self::is_half_full)
    }

    /// Empty at first.
    pub fn reserve(&self) -> Reservation<&Self> {
        Reservation::new(self)
    }

    /// Counts the bytes in any case. False if there was no room for them.
    fn take(&self, bytes: usize) -> bool {
        let fits = self.bytes.fetch_add(bytes, Relaxed).saturating_add(bytes) <= self.bytes_max;
        let fits_whole = self.whole.as_ref().is_none_or(|whole| whole.take(bytes));
        fits && fits_whole
    }

    fn give_back(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes, Relaxed);
        if let Some(whole) = &self.whole {
            whole.give_back(bytes);
        }
    }
}

/// Bytes that count against a budget until this is dropped. The budget is borrowed or shared.
pub struct Reservation<B: Deref<Target = Budget> = Arc<Budget>> {
    budget: B,
    bytes: usize,
}

impl<B: Deref<Target = Budget>> Reservation<B> {
    /// Empty at first.
    pub fn new(budget: B) -> Self {
        Self { budget, bytes: 0 }
    }

    /// Counts more bytes. If the budget has no room for them, this releases all bytes of the
    /// reservation.
    pub fn add(&mut self, bytes: usize) -> Result<(), Status> {
        if self.overdraw(bytes) || self.bytes <= self.budget.small_bytes {
            return Ok(());
        }
        self.release();
        Err(Status::resource_exhausted(
            "the requests that are arriving now are too large for the host to hold; try again later",
        ))
    }

    /// Counts more bytes, even if the budget has no room for them. False if it had none.
    pub fn overdraw(&mut self, bytes: usize) -> bool {
        self.bytes += bytes;
        self.budget.take(bytes)
    }

    /// Counts this many bytes instead of those before, like [`add`](Self::add).
    pub fn resize(&mut self, bytes: usize) -> Result<(), Status> {
        if bytes > self.bytes {
            return self.add(bytes - self.bytes);
        }
        self.budget.give_back(self.bytes - bytes);
        self.bytes = bytes;
        Ok(())
    }

    pub fn release(&mut self) {
        match std::mem::take(&mut self.bytes) {
            0 => {}
            bytes => self.budget.give_back(bytes),
        }
    }
}

impl<B: Deref<Target = Budget>> Drop for Reservation<B> {
    fn drop(&mut self) {
        self.release();
    }
}

/// An answer that counts for as long as anybody holds a part of it, hyper's buffers included.
struct ReservedBytes<R> {
    bytes: Bytes,
    _reservation: R,
}

impl<R> AsRef<[u8]> for ReservedBytes<R> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Counts an answer until it has been sent, or refuses it if the budget has no room. Small answers
/// do not count: the limits of connections and streams suffice for them.
pub fn cover(budget: &Arc<Budget>, bytes: Bytes) -> Result<Bytes, Status> {
    if bytes.len() < limits::SMALL_ANSWER_BYTES {
        return Ok(bytes);
    }
    let mut reservation = Reservation::new(budget.clone());
    reservation.add(bytes.len()).map_err(|_| too_many_answers())?;
    Ok(keeping(bytes, reservation))
}

/// The same bytes, which keep a reservation for as long as anybody holds a part of them.
pub fn keeping(bytes: Bytes, reservation: impl Send + 'static) -> Bytes {
    Bytes::from_owner(ReservedBytes { bytes, _reservation: reservation })
}

/// The addresses that have one share together. A machine can use any address of its /64.
pub fn network_of(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}

/// Not RESOURCE_EXHAUSTED, which promises that nothing was stored.
pub fn too_many_answers() -> Status {
    Status::new(
        Code::Unknown,
        "too many answers wait to be read; the command was run, so retry it only with its idempotency \
         key",
    )
    .with_http(503)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_counts_until_its_last_holder_lets_go() {
        let size = limits::SMALL_ANSWER_BYTES;
        let budget = Arc::new(Budget::new(size));
        let answer = || Bytes::from(vec![0; size]);
        let held = cover(&budget, answer()).unwrap();
        let part = held.slice(1..2);
        drop(held);
        assert_eq!(cover(&budget, answer()).unwrap_err().http_status(), 503);
        cover(&budget, Bytes::from_static(b"small")).unwrap();
        drop(part);
        cover(&budget, answer()).unwrap();
    }

    #[test]
    fn a_small_body_has_room_beside_large_ones() {
        let budget = Budget::new(limits::MIB).admitting_small();
        let mut large = budget.reserve();
        large.add(limits::MIB).unwrap();
        let mut small = budget.reserve();
        small.add(limits::SMALL_BODY_BYTES).unwrap();
        assert!(small.add(1).is_err());
    }

    #[test]
    fn reserved_bytes_come_back() {
        let budget = Budget::new(10);
        let mut first = budget.reserve();
        first.add(4).unwrap();
        first.add(4).unwrap();
        let mut second = budget.reserve();
        second.add(2).unwrap();
        assert_eq!(second.add(1).unwrap_err().http_status(), 429);
        drop(second);
        first.add(2).unwrap();
        drop(first);
        budget.reserve().add(10).unwrap();
    }
}
