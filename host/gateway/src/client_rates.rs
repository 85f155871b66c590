//! Counts the calls of each caller and address in this node's memory, so a flood costs the store nothing.
//!
//! No count is dropped before its period ends, or a flood of new clients could reset it. Once the table is full, further clients
//! share a fixed number of counts. They may then be refused too early, but never too late.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limits::{
    CLIENT_COUNT_STEPS, CLIENT_COUNTS_MAX, CLIENT_COUNTS_SHARED_MAX, CLIENT_COUNTS_SWEPT_EVERY_MS,
    MISTAKEN_PREFLIGHTS_PER_MINUTE_MAX, PREFLIGHTS_PER_REQUEST_MAX,
    SPARE_PREFLIGHTS_PER_MINUTE_MAX,
};
use stead_common::telemetry::{LimitLabels, Metrics};
use stead_common::{CLAIM, Status, clock};
use stead_registry::{CallRate, ClientKind, ClientLimit};

pub struct ClientRates {
    metrics: Metrics,
    counts: Arc<Mutex<ClientCounts>>,
}

/// A preflight at a handler with a limit. It uses up none of that limit. But a handler that ignores the method would do its
/// work without any limit, so such preflights have a count of their own, which this joins when it is dropped.
pub struct PendingPreflight {
    counts: Arc<Mutex<ClientCounts>>,
    limits: Vec<ClientLimit>,
    allowance: ClientLimit,
    address: IpAddr,
    _turn: OwnedSemaphorePermit,
}

#[derive(Default)]
struct ClientCounts {
    /// Its key is secret, so no client can choose whose count it shares.
    hasher: RandomState,
    own: HashMap<u64, CallsOfClient, foldhash::fast::RandomState>,
    shared: HashMap<u64, CallsOfClient, foldhash::fast::RandomState>,
    /// By handler and address.
    preflight_turns: HashMap<u64, Arc<Semaphore>, foldhash::fast::RandomState>,
    swept_ms: u64,
}

/// Groups of calls, the oldest first: until when they count, and how many they are.
#[derive(Clone, Default)]
struct CallsOfClient(Vec<(u64, u32)>);

impl ClientRates {
    pub fn new(metrics: Metrics) -> Self {
        Self { metrics, counts: Arc::default() }
    }

    /// Counts a call for all of the limits, or refuses it and counts nothing. `metadata` has the claims of the caller.
    pub fn admit(
        &self,
        limits: &[ClientLimit],
        metadata: &[(String, String)],
        address: IpAddr,
    ) -> Result<(), Status> {
        if limits.is_empty() {
            return Ok(());
        }
        let claim = |wanted| {
            let found = metadata.iter().find(|(name, _)| name.strip_prefix(CLAIM) == Some(wanted));
            found.map(|(_, value)| value.as_str())
        };
        let caller = claim("sub").map(|subject| (claim("iss").unwrap_or_default(), subject));
        let refusal = self.counts.lock().count(limits, caller, address, clock::unix_ms());
        self.refuse(refusal)
    }

    /// The preflights of one address take turns, or a whole burst would run before the first is counted.
    ///
    /// None if the preflight has to pass the limit of all clients, as an ordinary request does. A handler without `limits`
    /// has not asked to refuse an address, which may be a proxy's.
    pub async fn admit_preflight(
        &self,
        handler: &str,
        limits: &[ClientLimit],
        address: IpAddr,
    ) -> Result<Option<PendingPreflight>, Status> {
        let limit_of = |rate| ClientLimit {
            name: format!("{handler}/OPTIONS").into(),
            per: ClientKind::Address,
            rate,
        };
        let mut limits: Vec<_> = limits
            .iter()
            .map(|limit| ClientLimit { per: limit.per, ..limit_of(limit.rate) })
            .collect();
        let is_only_global = limits.is_empty();
        if is_only_global {
            limits.push(limit_of(CallRate {
                calls: MISTAKEN_PREFLIGHTS_PER_MINUTE_MAX,
                period_ms: 60_000,
            }));
        }
        let turns = self.counts.lock().turns_of(&limits[0], address);
        let turn =
            turns.acquire_owned().await.map_err(|error| Status::internal(error.to_string()))?;
        let mut counts = self.counts.lock();
        let keyed: Vec<_> =
            limits.iter().map(|limit| (limit, counts.keys(limit, None, address))).collect();
        let refusal = counts.refusal(&keyed, clock::unix_ms());
        drop(counts);
        if is_only_global && refusal.is_some() {
            return Ok(None);
        }
        self.refuse(refusal)?;
        Ok(Some(PendingPreflight {
            counts: self.counts.clone(),
            limits,
            allowance: preflight_allowance(handler),
            address,
            _turn: turn,
        }))
    }

    /// A request that has passed the limits justifies its preflights, so the many users of one proxy never run out of them.
    pub fn refund_preflights(&self, handler: &str, address: IpAddr) {
        let allowance = preflight_allowance(handler);
        let counts = &mut *self.counts.lock();
        let [own, shared] = counts.keys(&allowance, None, address);
        if let Some(calls) = counts.own.get_mut(&own).or(counts.shared.get_mut(&shared)) {
            calls.take_back(PREFLIGHTS_PER_REQUEST_MAX);
        }
    }

    fn refuse(&self, refusal: Option<(&ClientLimit, u64)>) -> Result<(), Status> {
        let Some((ClientLimit { name, per, rate }, wait_ms)) = refusal else { return Ok(()) };
        self.metrics.limit_deferred.get_or_create(&LimitLabels { limit: name.clone() }).inc();
        let (per, seconds) = (per.name(), wait_ms.div_ceil(1_000));
        let sentence = format!(
            "{name} is at its limit ({rate} for each {per}), and has not run; try again in {seconds} s"
        );
        Err(Status::wait(sentence, Duration::from_millis(wait_ms)))
    }
}

impl PendingPreflight {
    /// The handler has responded as to a preflight, and has done no work that the host can see. It may still have
    /// computed, so only an allowance of such preflights is free.
    pub fn waive(mut self) {
        let allowance = std::slice::from_ref(&self.allowance);
        let is_free =
            self.counts.lock().count(allowance, None, self.address, clock::unix_ms()).is_none();
        if is_free {
            self.limits.clear();
        }
    }
}

fn preflight_allowance(handler: &str) -> ClientLimit {
    ClientLimit {
        name: format!("{handler}/OPTIONS/free").into(),
        per: ClientKind::Address,
        rate: CallRate { calls: SPARE_PREFLIGHTS_PER_MINUTE_MAX, period_ms: 60_000 },
    }
}

impl Drop for PendingPreflight {
    fn drop(&mut self) {
        self.counts.lock().count(&self.limits, None, self.address, clock::unix_ms());
    }
}

impl ClientCounts {
    /// Returns the limit that refuses the call for the longest, with that time.
    fn count<'a>(
        &mut self,
        limits: &'a [ClientLimit],
        caller: Option<(&str, &str)>,
        address: IpAddr,
        now_ms: u64,
    ) -> Option<(&'a ClientLimit, u64)> {
        self.sweep(now_ms);
        let keyed: Vec<_> = limits.iter().map(|it| (it, self.keys(it, caller, address))).collect();
        if let Some(refusal) = self.refusal(&keyed, now_ms) {
            return Some(refusal);
        }
        for (limit, [own, shared]) in keyed {
            let calls = if self.own.len() < CLIENT_COUNTS_MAX || self.own.contains_key(&own) {
                // The client's earlier calls may be in the shared count.
                let earlier = || self.shared.get(&shared).cloned().unwrap_or_default();
                self.own.entry(own).or_insert_with(earlier)
            } else {
                self.shared.entry(shared).or_default()
            };
            calls.add(limit.rate, now_ms);
        }
        None
    }

    fn turns_of(&mut self, limit: &ClientLimit, address: IpAddr) -> Arc<Semaphore> {
        self.sweep(clock::unix_ms());
        let [own, _] = self.keys(limit, None, address);
        self.preflight_turns.entry(own).or_insert_with(|| Arc::new(Semaphore::new(1))).clone()
    }

    fn refusal<'a>(
        &mut self,
        keyed: &[(&'a ClientLimit, [u64; 2])],
        now_ms: u64,
    ) -> Option<(&'a ClientLimit, u64)> {
        let waits = keyed.iter().filter_map(|(limit, [own, shared])| {
            let calls = self.own.get_mut(own).or(self.shared.get_mut(shared))?;
            Some((*limit, calls.wait_ms(limit.rate, now_ms)?))
        });
        waits.max_by_key(|(_, wait_ms)| *wait_ms)
    }

    /// The keys of the client's own count, and of the one that it shares. A deploy that changes only the number of calls keeps them.
    fn keys(&self, limit: &ClientLimit, caller: Option<(&str, &str)>, address: IpAddr) -> [u64; 2] {
        let hasher = &self.hasher;
        let [client, group] = match (limit.per, caller, address.to_canonical()) {
            (ClientKind::Caller, Some(caller), _) => [hasher.hash_one(caller); 2],
            (_, _, IpAddr::V4(address)) => [hasher.hash_one(address); 2],
            // A machine can use any address of its /64, and a site any of its /48.
            (_, _, IpAddr::V6(address)) => {
                [64, 48].map(|bits| hasher.hash_one(address.to_bits() >> (128 - bits)))
            }
        };
        [client, group % CLIENT_COUNTS_SHARED_MAX]
            .map(|it| hasher.hash_one((&limit.name, limit.per, limit.rate.period_ms, it)))
    }

    fn sweep(&mut self, now_ms: u64) {
        if now_ms.abs_diff(self.swept_ms) < CLIENT_COUNTS_SWEPT_EVERY_MS {
            return;
        }
        self.swept_ms = now_ms;
        self.preflight_turns.retain(|_, turns| Arc::strong_count(turns) > 1);
        for counts in [&mut self.own, &mut self.shared] {
            counts
                .retain(|_, calls| calls.0.last().is_some_and(|(until_ms, _)| *until_ms > now_ms));
            counts.shrink_to(2 * counts.len());
        }
    }
}

impl CallsOfClient {
    /// None if the rate has room for a call.
    fn wait_ms(&mut self, rate: CallRate, now_ms: u64) -> Option<u64> {
        self.0.retain_mut(|(until_ms, _)| {
            // The clock may have been set back.
            *until_ms = (*until_ms).min(now_ms + rate.period_ms);
            *until_ms > now_ms
        });
        let mut room = rate.calls;
        self.0.iter().rev().find_map(|(until_ms, calls)| {
            room = room.saturating_sub(*calls);
            (room == 0).then(|| until_ms - now_ms)
        })
    }

    fn take_back(&mut self, mut count: u32) {
        for (_, calls) in self.0.iter_mut().rev() {
            let taken = count.min(*calls);
            *calls -= taken;
            count -= taken;
        }
    }

    /// The calls of one step count for as long as the last of them.
    fn add(&mut self, rate: CallRate, now_ms: u64) {
        let (until_ms, step_ms) =
            (now_ms + rate.period_ms, rate.period_ms.div_ceil(CLIENT_COUNT_STEPS));
        match self.0.last_mut() {
            Some(last) if last.0 / step_ms == until_ms / step_ms => *last = (until_ms, last.1 + 1),
            _ => {
                self.0.reserve_exact(1);
                self.0.push((until_ms, 1));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;

    use super::*;

    /// Returns the wait of a call that two a minute do not allow.
    fn call(counts: &mut ClientCounts, address: IpAddr, now_ms: u64) -> Option<u64> {
        let rate = CallRate { calls: 2, period_ms: 60_000 };
        let limits = [ClientLimit { name: "S/M".into(), per: ClientKind::Address, rate }];
        counts.count(&limits, None, address, now_ms).map(|(_, wait_ms)| wait_ms)
    }

    #[test]
    fn no_period_has_more_calls_than_the_rate_and_refused_ones_do_not_count() {
        let (mut counts, ada) = (ClientCounts::default(), IpAddr::from([192, 0, 2, 1]));
        let waits =
            [0, 50_000, 59_999, 60_000, 61_000, 110_000, 5].map(|ms| call(&mut counts, ada, ms));
        assert_eq!(waits, [None, None, Some(1), None, Some(49_000), None, Some(60_000)]);
    }

    #[tokio::test]
    async fn a_burst_of_preflights_is_free_only_if_the_handler_understands_them() {
        let rates = ClientRates::new(Metrics::default());
        let rate = CallRate { calls: 2, period_ms: 60_000 };
        let limits = [ClientLimit { name: "S/M".into(), per: ClientKind::Address, rate }];
        let ada = IpAddr::from([192, 0, 2, 1]);
        for (is_understood, wanted) in [(true, 10), (false, 2)] {
            let burst = (0..10).map(|_| async {
                let Ok(pending) = rates.admit_preflight("S", &limits, ada).await else { return 0 };
                tokio::task::yield_now().await;
                if is_understood {
                    pending.unwrap().waive();
                }
                1
            });
            let runs: Vec<u32> = futures_util::future::join_all(burst).await;
            assert_eq!(runs.iter().sum::<u32>(), wanted);
        }
    }

    #[tokio::test]
    async fn free_preflights_run_out_unless_requests_follow_them() {
        let rate = CallRate { calls: 2, period_ms: 60_000 };
        let limits = [ClientLimit { name: "S/M".into(), per: ClientKind::Caller, rate }];
        let proxy = IpAddr::from([192, 0, 2, 1]);
        let sent = 2 * SPARE_PREFLIGHTS_PER_MINUTE_MAX;
        for (is_followed, wanted) in [(true, sent), (false, SPARE_PREFLIGHTS_PER_MINUTE_MAX + 2)] {
            let rates = ClientRates::new(Metrics::default());
            let mut runs = 0;
            for _ in 0..sent {
                let Ok(pending) = rates.admit_preflight("S", &limits, proxy).await else { break };
                pending.unwrap().waive();
                runs += 1;
                if is_followed {
                    rates.refund_preflights("S", proxy);
                }
            }
            assert_eq!(runs, wanted);
            rates.admit(&limits, &[], proxy).unwrap();
        }
    }

    #[tokio::test]
    async fn further_mistaken_preflights_are_left_to_the_global_limit() {
        let rates = ClientRates::new(Metrics::default());
        let proxy = IpAddr::from([192, 0, 2, 1]);
        for _ in 0..MISTAKEN_PREFLIGHTS_PER_MINUTE_MAX {
            assert!(rates.admit_preflight("S", &[], proxy).await.unwrap().is_some());
        }
        assert!(rates.admit_preflight("S", &[], proxy).await.unwrap().is_none());
    }

    #[test]
    fn a_flood_of_new_clients_is_bounded_and_resets_nobody() {
        let mut counts = ClientCounts::default();
        let (ada, bob) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        assert_eq!([0; 2].map(|ms| call(&mut counts, ada, ms)), [None; 2]);
        counts.own.extend(
            (1..CLIENT_COUNTS_MAX as u64).map(|key| (key, CallsOfClient(vec![(30_000, 1)]))),
        );
        assert_eq!([0; 3].map(|ms| call(&mut counts, bob, ms)), [None, None, Some(60_000)]);
        let site = (0..1_000).map(|network| Ipv6Addr::new(0x2001, 0xdb8, 1, network, 0, 0, 0, 1));
        assert!(site.filter(|it| call(&mut counts, (*it).into(), 0).is_none()).count() <= 2);
        assert!(counts.own.len() == CLIENT_COUNTS_MAX && counts.shared.len() <= 2);
        assert_eq!([ada, bob].map(|it| call(&mut counts, it, 40_000)), [Some(20_000); 2]);
        assert_eq!(call(&mut counts, bob, 60_000), None);
        assert_eq!((counts.own.len(), counts.shared.len()), (1, 0));
    }
}
