//! The stored state of a schedule, which is the payload of its timer.

use prost::Message;

use crate::limits::CLOCK_SETBACK_AWAITED_MAX;
use stead_common::{Address, Revision, Status};
use stead_journal::{EffectId, TimerRow};
use stead_registry::SCHEDULES_JOURNAL;
use stead_registry::calendar::Calendar;
use stead_registry::kind::timer::is_far_ahead;

/// The name of a schedule's only timer.
pub(super) const TIMER: &str = "next";
/// A time that no clock reaches, and that both stores can hold.
pub(super) const NEVER_MS: u64 = i64::MAX as u64;

/// All times are milliseconds since 1970.
#[derive(Clone, PartialEq, Message)]
pub struct ScheduleState {
    #[prost(string, tag = "1")]
    pub expression: String,
    #[prost(string, tag = "2")]
    pub zone: String,
    /// The revision that brought this calendar. A node with an older one leaves the schedule alone.
    #[prost(uint64, tag = "3")]
    pub revision: u64,
    #[prost(bool, tag = "4")]
    pub is_paused: bool,
    /// None while it is paused.
    #[prost(uint64, optional, tag = "5")]
    pub next_ms: Option<u64>,
    #[prost(message, optional, tag = "6")]
    pub last_run: Option<StoredRun>,
    /// Times at which the last run had not ended.
    #[prost(uint32, tag = "7")]
    pub skipped: u32,
}

#[derive(Clone, PartialEq, Message)]
pub struct StoredRun {
    #[prost(bytes = "vec", tag = "1")]
    pub effect: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub planned_ms: u64,
    #[prost(uint64, tag = "3")]
    pub start_ms: u64,
    #[prost(bool, tag = "4")]
    pub is_manual: bool,
    /// When the method has responded.
    #[prost(uint64, optional, tag = "5")]
    pub end_ms: Option<u64>,
    #[prost(string, optional, tag = "6")]
    pub rejection: Option<String>,
}

/// Where the schedule `package.Service/Method` is stored. So it belongs to one shard, and has one owner.
pub fn schedule_address(name: &str) -> Address {
    Address::new(SCHEDULES_JOURNAL, name)
}

impl ScheduleState {
    pub(super) fn of(row: &TimerRow) -> Result<Self, Status> {
        Self::decode(row.timer.payload.clone()).map_err(|error| {
            Status::internal(format!("the schedule {} cannot be read: {error}", row.address.id))
        })
    }

    /// Takes the calendar of a revision. A pause and the last run outlast that.
    /// Plans again if the clock has gone far back.
    pub(super) fn follow(&mut self, calendar: &Calendar, revision: Revision, now_ms: u64) {
        let awaited_ms = now_ms + CLOCK_SETBACK_AWAITED_MAX.as_millis() as u64;
        if self.expression != calendar.expression() || self.zone != calendar.zone() {
            calendar.expression().clone_into(&mut self.expression);
            calendar.zone().clone_into(&mut self.zone);
            self.revision = revision.0;
            self.plan(calendar, now_ms);
        } else if let (Some(next_ms), Ok(right_ms)) = (self.next_ms, calendar.next(awaited_ms))
            && next_ms > right_ms
        {
            self.plan(calendar, now_ms);
        }
    }

    pub(super) fn plan(&mut self, calendar: &Calendar, after_ms: u64) {
        // The clock may have been set back since the last run.
        let last_run = self.last_run.as_ref().filter(|run| !is_far_ahead(run.planned_ms, after_ms));
        let after_ms = last_run.map_or(after_ms, |run| after_ms.max(run.planned_ms));
        self.next_ms = if self.is_paused { None } else { calendar.next(after_ms).ok() };
    }

    /// The effect of the last run, unless the method has responded to it.
    pub(super) fn open_run(&self) -> Option<EffectId> {
        self.last_run.as_ref().filter(|run| run.end_ms.is_none()).map(StoredRun::effect_id)
    }
}

impl StoredRun {
    pub fn effect_id(&self) -> EffectId {
        EffectId(self.effect.as_slice().try_into().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_that_has_had_its_run_is_not_planned_again() {
        let (hourly, hour_ms) = (Calendar::parse("@hourly", "").unwrap(), 3_600_000);
        let last_run = Some(StoredRun { planned_ms: 6 * hour_ms, ..StoredRun::default() });
        let mut state = ScheduleState { last_run, ..ScheduleState::default() };
        state.plan(&hourly, 6 * hour_ms - 120_000);
        assert_eq!(state.next_ms, Some(7 * hour_ms));
    }

    #[test]
    fn a_schedule_plans_again_only_if_the_clock_goes_far_back() {
        let (hourly, hour_ms) = (Calendar::parse("@hourly", "").unwrap(), 3_600_000);
        let last_run = Some(StoredRun { planned_ms: 9_000 * hour_ms, ..StoredRun::default() });
        let mut state = ScheduleState { last_run, ..ScheduleState::default() };
        for (now, next) in [(9_000, 9_001), (8_997, 9_001), (8_996, 8_997), (5, 6), (7, 6)] {
            state.follow(&hourly, Revision(1), now * hour_ms);
            assert_eq!(state.next_ms, Some(next * hour_ms), "at hour {now}");
        }
    }
}
