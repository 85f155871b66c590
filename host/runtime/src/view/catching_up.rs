//! Whether new rows of a view have read far enough to be served. Pure.
//!
//! While events keep coming, no group stands at the very end of the feeds. So the new rows need all events from before
//! the rebuild, and all that the served rows had at the check before. A view that is slower than the writes never gets
//! there. It is not served then, because its rows would be older than the served ones, and older with every second.

use std::collections::HashMap;

use crate::limits;
use crate::reader::shard_position::{FEED_START, behind};
use stead_common::Shard;
use stead_common::clock::Instant;
use stead_journal::GroupPosition;

type Offsets = HashMap<Shard, u64>;

pub struct CatchingUp {
    pub group: String,
    /// The ends of the feeds at the first check.
    first: Offsets,
    /// What the next check demands.
    goal: Vec<GroupPosition>,
    sample: FeedSample,
    /// Events a second that the group read and that were written, if it did not gain between the last two samples.
    losing: Option<(u64, u64)>,
}

#[derive(Clone, Copy)]
struct FeedSample {
    at: Instant,
    written: u64,
    read: u64,
}

impl FeedSample {
    fn of(at: Instant, ends: &[GroupPosition], positions: &Offsets) -> Self {
        let written: u64 = ends.iter().map(|end| end.offset).sum();
        Self { at, written, read: written.saturating_sub(behind(ends, positions)) }
    }
}

impl CatchingUp {
    pub fn new(group: String, now: Instant, ends: &[GroupPosition], positions: &Offsets) -> Self {
        let first = ends.iter().map(|end| (end.shard, end.offset)).collect();
        let sample = FeedSample::of(now, ends, positions);
        Self { group, first, goal: ends.to_vec(), sample, losing: None }
    }

    /// Why the rows are not ready, if they are not. `served` are the positions of the rows that they replace.
    pub fn check(
        &mut self,
        now: Instant,
        ends: &[GroupPosition],
        positions: &Offsets,
        served: Option<&Offsets>,
    ) -> Option<String> {
        let is_ready = behind(&self.goal, positions) == 0;
        let of = |offsets: &Offsets, shard| offsets.get(&shard).copied().unwrap_or(FEED_START);
        let goal = ends.iter().map(|&GroupPosition { shard, offset }| {
            let offset = served.map_or(offset, |it| of(it, shard).max(of(&self.first, shard)));
            GroupPosition { shard, offset }
        });
        self.goal = goal.collect();
        self.measure(FeedSample::of(now, ends, positions));
        let left = behind(ends, positions);
        (!is_ready).then(|| match self.losing {
            None => format!("it has {left} more events to read"),
            Some((read, written)) => format!(
                "it does not catch up: it is {left} events behind, and reads {read} a second while {written} are \
                 written; make its `update` faster, add nodes, or wait for a quieter time"
            ),
        })
    }

    fn measure(&mut self, sample: FeedSample) {
        let took = sample.at.saturating_duration_since(self.sample.at);
        if took < limits::VIEW_LOOK_EVERY {
            return;
        }
        let read = sample.read.saturating_sub(self.sample.read);
        let written = sample.written.saturating_sub(self.sample.written);
        let rate = |events: u64| events.div_ceil(took.as_secs());
        self.losing = (written > 0 && read <= written).then(|| (rate(read), rate(written)));
        self.sample = sample;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use stead_common::clock;

    /// The verdicts of checks every 30 s, each at the feed's end, the position of the new rows and that of the served ones.
    fn checks(states: &[(u64, u64, Option<u64>)]) -> Vec<Option<String>> {
        let ends = |offset| [GroupPosition { shard: Shard(0), offset }];
        let at = |offset| Offsets::from([(Shard(0), offset)]);
        let (start, (end, position, _)) = (clock::now(), states[0]);
        let mut rows = CatchingUp::new("view:V@2".into(), start, &ends(end), &at(position));
        let check = |(count, &(end, position, served)): (u64, &(u64, u64, Option<u64>))| {
            let now = start + Duration::from_secs(30 * count);
            rows.check(now, &ends(end), &at(position), served.map(at).as_ref())
        };
        (0..).zip(states).map(check).collect()
    }

    fn are_ready(states: &[(u64, u64, Option<u64>)]) -> Vec<bool> {
        checks(states).iter().map(Option::is_none).collect()
    }

    #[test]
    fn new_rows_need_not_be_more_current_than_the_served_ones() {
        let both_lag = [(100, 1, Some(90)), (500, 99, Some(200)), (900, 200, Some(300))];
        assert_eq!(are_ready(&both_lag), [false, false, true]);
        let served_is_current = [(100, 1, Some(100)), (500, 99, Some(500)), (900, 200, Some(900))];
        assert_eq!(are_ready(&served_is_current), [false; 3]);
    }

    #[test]
    fn new_rows_need_all_events_from_before_the_rebuild() {
        let served_is_stuck = [(100, 1, Some(5)), (100, 99, Some(5)), (100, 100, Some(5))];
        assert_eq!(are_ready(&served_is_stuck), [false, false, true]);
        let first_rows = [(100, 1, None), (200, 99, None), (300, 150, None), (400, 300, None)];
        assert_eq!(are_ready(&first_rows), [false, false, false, true]);
    }

    #[test]
    fn a_view_that_is_slower_than_the_writes_says_so() {
        let told = checks(&[(1_000, 1, None), (4_000, 601, None), (4_100, 1_201, None)]);
        let told: Vec<String> = told.into_iter().flatten().collect();
        assert_eq!(told[0], "it has 999 more events to read");
        assert!(told[1].contains("3399 events behind, and reads 20 a second while 100 are"));
        assert_eq!(told[2], "it has 2899 more events to read");
    }
}
