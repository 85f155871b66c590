//! Sums of the metrics over all services, for the plots of the console.

use std::time::Duration;

use prometheus_client::registry::Registry;

use super::Metrics;
use crate::Code;
use crate::limits::{TIME_BUCKET_FIRST, TIME_BUCKETS};

/// The calls and commits of a node since it started, or between two moments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeTotals {
    pub calls: u64,
    /// By the function, or because the request was wrong.
    pub refused: u64,
    /// The host could not do what it was asked.
    pub failed: u64,
    pub commits: u64,
    /// Calls that took at most the time of each bucket. The last one has no bound.
    within: [u64; TIME_BUCKETS as usize + 1],
}

impl Metrics {
    pub fn node_totals(&self) -> NodeTotals {
        // The library shows the members of a family and the buckets of a histogram only as text.
        let mut registry = Registry::default();
        registry.register("calls", "", self.commands.clone());
        registry.register("time", "", self.command_seconds.clone());
        registry.register("commits", "", self.commit_rows.clone());
        let (mut totals, mut bucket) = (NodeTotals::default(), 0);
        for line in super::render(&registry).lines() {
            let Some((series, value)) = line.rsplit_once(' ') else { continue };
            let Ok(count) = value.parse::<u64>() else { continue };
            if series.starts_with("time_bucket") {
                totals.within[bucket] += count;
                bucket = (bucket + 1) % totals.within.len();
            } else if series == "commits_count" {
                totals.commits = count;
            } else if series.starts_with("calls_total") {
                let result = series.rsplit('"').nth(1);
                totals.calls += count;
                match result.and_then(Code::from_name) {
                    Some(Code::Ok) => {}
                    Some(code) if !code.is_failure() => totals.refused += count,
                    _ => totals.failed += count,
                }
            }
        }
        totals
    }
}

impl NodeTotals {
    pub fn since(&self, before: &Self) -> Self {
        Self {
            calls: self.calls.saturating_sub(before.calls),
            refused: self.refused.saturating_sub(before.refused),
            failed: self.failed.saturating_sub(before.failed),
            commits: self.commits.saturating_sub(before.commits),
            within: std::array::from_fn(|at| self.within[at].saturating_sub(before.within[at])),
        }
    }

    /// The time within which this share of the calls ended, interpolated as by Prometheus' `histogram_quantile`.
    /// None without calls.
    pub fn call_time(&self, share: f64) -> Option<Duration> {
        let (all, bounded) = self.within.split_last().filter(|(all, _)| **all > 0)?;
        let rank = *all as f64 * share;
        let (mut low, mut high, mut below) = (Duration::ZERO, TIME_BUCKET_FIRST, 0.0);
        for count in bounded.iter().map(|count| *count as f64) {
            if count >= rank && count > below {
                return Some(low + (high - low).mul_f64((rank - below) / (count - below)));
            }
            (low, high, below) = (high, high * 2, count);
        }
        Some(low)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_add_all_services_and_leave_out_what_came_before() {
        let metrics = Metrics::default();
        let answer = |service: &str, code, ms| {
            metrics
                .command(&service.into(), &"Do".into())
                .answered(code, Duration::from_millis(ms));
        };
        answer("a.Cart", Code::Ok, 60_000);
        let before = metrics.node_totals();
        answer("a.Cart", Code::Ok, 1);
        answer("a.Room", Code::Ok, 1);
        answer("a.Room", Code::NotFound, 1);
        answer("a.Room", Code::Unavailable, 100);
        metrics.commit_rows.observe(7.0);
        let totals = metrics.node_totals().since(&before);
        assert_eq!((totals.calls, totals.refused, totals.failed, totals.commits), (4, 1, 1, 1));
        let ms = |totals: NodeTotals, share| totals.call_time(share).map(|time| time.as_millis());
        assert_eq!((ms(totals, 0.5), ms(totals, 0.99)), (Some(1), Some(100)));
        assert_eq!((ms(before, 0.5), ms(before.since(&before), 0.5)), (Some(6_553), None));
    }
}
