//! What the nodes know together about the calls that count against one limit, and who may begin the next.
//!
//! After a deploy has changed a limit, earlier calls still count if the method's name, the period and the field `by`
//! stay the same.
//!
//! The permit of an atomic command may have a *booking*: calls that count against the rates, but not against the
//! concurrency. They count while the permit is held, and afterwards only if it was used. So they can be given back, even
//! with `from_start`.

use std::time::Duration;

use crate::limits::{
    LIMIT_CLOCK_SETBACK_MAX, LIMIT_LEASE, LIMIT_LEASE_RENEWED_EVERY, LIMIT_POLL_MAX,
    LIMIT_POLL_MIN, LIMIT_RETRY_MAX, LIMIT_TURN_AFTER, LIMIT_TURN_KEPT, RATE_PERIOD_PARTS,
};
use stead_registry::{CallRate, DeclaredLimit};

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct LimitRecord {
    #[prost(message, repeated, tag = "1")]
    counted: Vec<CountedCalls>,
    #[prost(message, repeated, tag = "2")]
    running: Vec<ProcessCalls>,
    /// In the order of their turns.
    #[prost(message, repeated, tag = "3")]
    waiting: Vec<ProcessCalls>,
    /// From then on the record says no more than a missing one.
    #[prost(uint64, tag = "4")]
    pub(super) expires_ms: u64,
}

/// Calls that count against the rate with this period.
#[derive(Clone, PartialEq, prost::Message)]
struct CountedCalls {
    #[prost(uint64, tag = "1")]
    period_ms: u64,
    #[prost(uint64, tag = "2")]
    until_ms: u64,
    #[prost(uint64, tag = "3")]
    calls: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ProcessCalls {
    #[prost(fixed64, tag = "1")]
    process: u64,
    #[prost(uint64, tag = "2")]
    calls: u64,
    #[prost(uint64, tag = "3")]
    since_ms: u64,
    /// The process counts as dead if it has not written again by then.
    #[prost(uint64, tag = "4")]
    until_ms: u64,
    #[prost(uint64, tag = "5")]
    booked: u64,
}

/// The calls of one process. If a write with an unknown outcome is repeated, calls count twice at worst.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LimitDemand {
    pub(super) running: u64,
    /// Since its last write.
    pub(super) ended: u64,
    pub(super) wanted: u64,
    /// The bookings of the running permits.
    pub(super) booked: u64,
    /// The bookings of the ended permits.
    pub(super) booked_ended: u64,
    /// The booking of each wanted permit.
    pub(super) booking: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct LimitDecision {
    pub(super) granted: u64,
    /// The rates allow no further call before this time.
    pub(super) free_ms: u64,
    /// The same for a permit with the wanted booking.
    pub(super) fits_ms: u64,
    /// When to ask again, unless a call of this process comes or ends before.
    pub(super) look_ms: u64,
}

pub(super) const fn millis(duration: Duration) -> u64 {
    duration.as_millis() as u64
}

/// The booking of a permit for so many calls. Without `from_start`, the permit itself stands for one.
pub(super) fn booking_for(limit: &DeclaredLimit, calls: u64) -> u64 {
    calls.saturating_sub(u64::from(!limit.from_start))
}

/// The reverse of [`booking_for`].
fn calls_of_permit(limit: &DeclaredLimit, booking: u64) -> u64 {
    (booking + u64::from(!limit.from_start)).max(1)
}

impl LimitRecord {
    /// Changes the record only if it must be stored. Where a process `is_alone`, all others are dead.
    pub(super) fn decide(
        &mut self,
        limit: &DeclaredLimit,
        (process, is_alone): (u64, bool),
        demand: LimitDemand,
        now: u64,
    ) -> LimitDecision {
        self.follow_setback(now);
        let is_dead =
            |it: &mut ProcessCalls| it.process != process && (is_alone || it.until_ms <= now);
        let dead: Vec<_> = self.running.extract_if(.., is_dead).collect();
        self.waiting.retain_mut(|it| !is_dead(it));
        if !limit.from_start {
            dead.iter().for_each(|it| self.count(limit, it.calls, it.until_ms.min(now)));
            self.count(limit, demand.ended, now);
        }
        for calls in &dead {
            self.count(limit, calls.booked, calls.until_ms.min(now));
        }
        self.count(limit, demand.booked_ended, now);
        self.counted.retain(|it| it.until_ms > now);

        let others = self.running.iter().filter(|it| it.process != process);
        let booked_by_others: u64 = others.clone().map(|calls| calls.booked).sum();
        let others: u64 = others.map(|it| it.calls).sum();
        let ahead = self.waiting.iter().take_while(|it| it.process != process);
        let ahead = ahead.filter(|it| it.since_ms + millis(LIMIT_TURN_AFTER) <= now);
        let reserved: u64 = ahead.map(|it| it.calls).sum();
        let calls_each = calls_of_permit(limit, demand.booking);
        let room =
            self.room(limit, others + demand.running, booked_by_others + demand.booked, calls_each);
        let granted = room.saturating_sub(reserved).min(demand.wanted);
        if limit.from_start && demand.booking == 0 {
            self.count(limit, granted, now);
        }
        let running = demand.running + granted;
        let booked = demand.booked + granted * demand.booking;
        let mut look_ms = self.note_running(process, running, booked, now);
        let uncounted = uncounted(limit, others + running, booked_by_others + booked);
        let free_ms = self.fits_ms(limit, uncounted, 1, now);
        let fits_ms = self.fits_ms(limit, uncounted, calls_each, now);

        let left = demand.wanted - granted;
        if granted > 0 || left == 0 {
            self.waiting.retain(|it| it.process != process);
        }
        if left > 0 {
            let own = self.waiting.iter().find(|it| it.process == process);
            let waited = own.map_or(0, |it| now.saturating_sub(it.since_ms));
            look_ms = look_ms.min(match (fits_ms > now, others + reserved > 0) {
                (true, false) => fits_ms,
                // Another node may give back a permit that it has not used.
                (true, true) => fits_ms.min(now + millis(LIMIT_RETRY_MAX)),
                (false, true) => {
                    now + (waited / 8).clamp(millis(LIMIT_POLL_MIN), millis(LIMIT_POLL_MAX))
                }
                (false, false) => u64::MAX,
            });
            if !is_alone {
                self.note_waiting(process, left * calls_each, now, look_ms);
            }
        }
        let longest = limit.rates.iter().map(|rate| rate.period_ms).max().unwrap_or_default();
        let ends = self.counted.iter().map(|it| it.until_ms);
        let ends = ends.chain(self.running.iter().map(|it| it.until_ms + longest));
        self.expires_ms = ends.max().unwrap_or_default();
        LimitDecision { granted, free_ms, fits_ms, look_ms }
    }

    /// What was written while the clock was ahead must not block calls until that time comes again.
    fn follow_setback(&mut self, now: u64) {
        let latest = now + millis(LIMIT_CLOCK_SETBACK_MAX);
        for counted in &mut self.counted {
            counted.until_ms = counted.until_ms.min(latest + counted.period_ms);
        }
        for running in self.running.iter_mut().filter(|it| it.since_ms > latest) {
            (running.since_ms, running.until_ms) = (now, now + millis(LIMIT_LEASE));
        }
        self.waiting.retain(|it| it.since_ms <= latest);
    }

    fn count(&mut self, limit: &DeclaredLimit, calls: u64, from_ms: u64) {
        if calls == 0 {
            return;
        }
        for &CallRate { period_ms, .. } in &limit.rates {
            let until_ms = from_ms + period_ms;
            let part = |ms: u64| ms / period_ms.div_ceil(RATE_PERIOD_PARTS);
            let mut counted = self.counted.iter_mut();
            match counted
                .find(|it| it.period_ms == period_ms && part(it.until_ms) == part(until_ms))
            {
                Some(it) => (it.calls, it.until_ms) = (it.calls + calls, it.until_ms.max(until_ms)),
                None => self.counted.push(CountedCalls { period_ms, until_ms, calls }),
            }
        }
        self.counted.sort_by_key(|it| it.until_ms);
    }

    fn counted_for(&self, rate: CallRate) -> impl DoubleEndedIterator<Item = &CountedCalls> {
        self.counted.iter().filter(move |it| it.period_ms == rate.period_ms)
    }

    /// How many permits for `calls_each` calls fit beside those that run.
    fn room(&self, limit: &DeclaredLimit, running: u64, booked: u64, calls_each: u64) -> u64 {
        let uncounted = uncounted(limit, running, booked);
        let of_rates = limit.rates.iter().map(|rate| {
            let counted: u64 = self.counted_for(*rate).map(|it| it.calls).sum();
            u64::from(rate.calls).saturating_sub(counted + uncounted) / calls_each
        });
        let at_once = limit.concurrency.map(|most| u64::from(most).saturating_sub(running));
        of_rates.chain(at_once).min().unwrap_or(u64::MAX)
    }

    /// When all rates have room for so many calls together.
    fn fits_ms(&self, limit: &DeclaredLimit, uncounted: u64, calls: u64, now: u64) -> u64 {
        let of_rates =
            limit.rates.iter().map(|rate| self.free_ms(*rate, uncounted + calls - 1, now));
        of_rates.max().unwrap_or_default()
    }

    /// 0 if the rate has room.
    fn free_ms(&self, rate: CallRate, uncounted: u64, now: u64) -> u64 {
        let newest_first = self.counted_for(rate).rev().map(|it| (it.calls, it.until_ms));
        let mut sum = 0;
        for (calls, until_ms) in [(uncounted, now + rate.period_ms)].into_iter().chain(newest_first)
        {
            sum += calls;
            if sum >= u64::from(rate.calls) {
                return until_ms;
            }
        }
        0
    }

    /// Returns when the lease must be renewed.
    fn note_running(&mut self, process: u64, calls: u64, booked: u64, now: u64) -> u64 {
        let own = self
            .running
            .iter()
            .find(|own| own.process == process && own.calls == calls && own.booked == booked);
        let renewal = own.map_or(0, |it| it.since_ms + millis(LIMIT_LEASE_RENEWED_EVERY));
        if renewal > now {
            return renewal;
        }
        self.running.retain(|it| it.process != process);
        if calls == 0 {
            return u64::MAX;
        }
        let until_ms = now + millis(LIMIT_LEASE);
        self.running.push(ProcessCalls { process, calls, since_ms: now, until_ms, booked });
        now + millis(LIMIT_LEASE_RENEWED_EVERY)
    }

    fn note_waiting(&mut self, process: u64, calls: u64, now: u64, look_ms: u64) {
        // The turn of a node that has died must end soon, because a deploy may raise the limit at any time.
        if look_ms > now + millis(LIMIT_RETRY_MAX) {
            return self.waiting.retain(|it| it.process != process);
        }
        let until_ms = look_ms + millis(LIMIT_TURN_KEPT);
        match self.waiting.iter_mut().find(|it| it.process == process) {
            Some(own) if own.until_ms >= look_ms + millis(LIMIT_POLL_MAX) => {}
            Some(own) => (own.calls, own.until_ms) = (calls, until_ms),
            None => self.waiting.push(ProcessCalls {
                process,
                calls,
                since_ms: now,
                until_ms,
                booked: 0,
            }),
        }
    }
}

/// The calls that count against the rates, although their periods have not begun.
fn uncounted(limit: &DeclaredLimit, running: u64, booked: u64) -> u64 {
    if limit.from_start { booked } else { running + booked }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stead_common::random::Seeds;

    const DAY_MS: u64 = 86_400_000;

    fn limit(rates: &[(u32, u64)], concurrency: Option<u32>) -> DeclaredLimit {
        let rates = rates.iter().map(|&(calls, period_ms)| CallRate { calls, period_ms }).collect();
        DeclaredLimit { rates, concurrency, ..DeclaredLimit::default() }
    }

    fn wants(wanted: u64) -> LimitDemand {
        LimitDemand { wanted, ..LimitDemand::default() }
    }

    #[test]
    fn nodes_take_turns_and_no_period_sees_more_calls_than_its_rate_allows() {
        for limit in [limit(&[(5, 1_000), (40, 10_000)], Some(3)), limit(&[], Some(1))] {
            let (mut record, seeds) = (LimitRecord::default(), Seeds::new(7));
            let mut nodes = [1, 2, 3].map(|process| (process, 0, Vec::new(), 0));
            let mut calls = Vec::new();
            for now in 1..100_000 {
                for (process, look_ms, ends, served) in &mut nodes {
                    let ended = ends.extract_if(.., |end| *end <= now).count() as u64;
                    if ended > 0 || *look_ms <= now {
                        let demand = LimitDemand { running: ends.len() as u64, ended, ..wants(9) };
                        let decision = record.decide(&limit, (*process, false), demand, now);
                        (*look_ms, *served) = (decision.look_ms, *served + decision.granted);
                        for _ in 0..decision.granted {
                            let end = now + 1 + seeds.next_u64() % 300;
                            ends.push(end);
                            calls.push((now, end));
                        }
                    }
                }
            }
            let at_once = limit.concurrency.map(|calls| CallRate { calls, period_ms: 0 });
            for rate in limit.rates.iter().chain(&at_once) {
                for (now, _) in &calls {
                    let seen = calls
                        .iter()
                        .filter(|(start, end)| start <= now && end + rate.period_ms > *now);
                    assert!(seen.count() <= rate.calls as usize, "{limit} at {now}");
                }
            }
            assert!(nodes.iter().all(|(.., served)| *served >= 100), "{limit}: {nodes:?}");
        }
    }

    #[test]
    fn the_calls_of_a_dead_node_end_with_its_lease_and_count_from_then_on() {
        let (limit, mut record) = (limit(&[(3, DAY_MS)], Some(2)), LimitRecord::default());
        let lease = millis(LIMIT_LEASE);
        assert_eq!(record.decide(&limit, (1, false), wants(9), 0).granted, 2);
        assert_eq!(record.expires_ms, lease + DAY_MS);
        assert_eq!(record.clone().decide(&limit, (2, true), wants(9), 1).granted, 1);
        assert_eq!(record.decide(&limit, (2, false), wants(9), lease - 1).granted, 0);
        let later = record.decide(&limit, (2, false), wants(9), lease + 5);
        assert_eq!((later.granted, later.free_ms), (1, lease + DAY_MS));
    }

    #[test]
    fn booked_calls_fit_together_take_one_place_and_count_only_if_they_were_used() {
        for from_start in [false, true] {
            let limit = DeclaredLimit { from_start, ..limit(&[(5, DAY_MS)], Some(2)) };
            let booking = booking_for(&limit, 3);
            let threes = LimitDemand { booking, ..wants(2) };
            let mut record = LimitRecord::default();
            let first = record.decide(&limit, (1, false), threes, 0);
            assert_eq!((first.granted, first.free_ms, first.fits_ms), (1, 0, DAY_MS));

            let granted = |asker, demand| record.clone().decide(&limit, asker, demand, 1).granted;
            assert_eq!(granted((2, false), threes), 0);
            assert_eq!(granted((2, false), wants(9)), 1);
            assert_eq!(granted((2, true), threes), 0, "a dead node may have used them");
            assert_eq!(granted((1, false), threes), 1, "they were given back");
            assert_eq!(
                granted((1, false), LimitDemand { ended: 1, booked_ended: booking, ..threes }),
                0
            );
        }
    }

    #[test]
    fn a_record_stays_small_and_follows_a_clock_that_goes_back() {
        let limit = DeclaredLimit { from_start: true, ..limit(&[(1_000, DAY_MS)], None) };
        let mut record = LimitRecord::default();
        for running in 0..1_000 {
            let (demand, now) =
                (LimitDemand { running, ..wants(1) }, 9 * DAY_MS + running * 86_000);
            assert_eq!(record.decide(&limit, (1, true), demand, now).granted, 1);
        }
        assert!(record.counted.len() as u64 <= RATE_PERIOD_PARTS + 1);
        let back = record.decide(&limit, (1, true), wants(1), 0);
        assert_eq!((back.granted, back.look_ms), (0, DAY_MS + millis(LIMIT_CLOCK_SETBACK_MAX)));
    }
}
