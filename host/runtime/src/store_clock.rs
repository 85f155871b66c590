//! Keeps the node's time with that of its store, and reports clocks that disagree.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

use crate::limits::CLOCK_STEP_MAX;
use crate::limits::{CLOCK_READ_EVERY, CLOCK_STORED_EVERY};
use stead_common::clock::{self, BootTime, ClockRecord, ClockSteering};
use stead_journal::{Journal, StoreError};

/// When it returns, [`clock::unix_ms`] is the store's time. A test host keeps its standing clock.
pub fn start(
    journal: &Journal,
    patience: Duration,
) -> BoxFuture<'_, Result<Option<AbortOnDropHandle<()>>, StoreError>> {
    Box::pin(async move {
        if clock::stands_still() {
            return Ok(None);
        }
        let stored = journal.clock_record().await?;
        let machine = ClockReading::of_machine();
        let reading = machine.next(journal).await?;
        let record = match stored {
            Some(record) => record,
            None if journal.newest_revision().await?.is_none() => {
                ClockRecord::first(reading.time_us, false)
            }
            // Its times are those of nodes, so a database that is ahead of them must wait like after an outage.
            None => ClockRecord::first(reading.time_us.min(machine.time_us), true),
        };
        let steering = ClockSteering::resume(record, reading.time_us, patience);
        let mut keeper = ClockKeeper {
            journal: journal.clone(),
            steering,
            reading,
            patience,
            stored_at: None,
            unconfirmed: 0.0,
            is_skewed: false,
        };
        keeper.publish();
        Ok(Some(AbortOnDropHandle::new(stead_common::spawn_essential("clock", keeper.run()))))
    })
}

#[derive(Clone, Copy)]
struct ClockReading {
    time_us: i64,
    at: BootTime,
}

impl ClockReading {
    fn of_machine() -> Self {
        Self { at: clock::boot_time(), time_us: (clock::unix_nanos() / 1_000) as i64 }
    }

    /// The store reads its clock at some moment of the request. Of the times that fit, this takes the one nearest to the
    /// expected time, so a slow response moves nothing.
    async fn next(self, journal: &Journal) -> Result<Self, StoreError> {
        let asked = clock::boot_time();
        let told_us = journal.reference_us().await?;
        let at = clock::boot_time();
        let expected_us = self.time_us + at.micros() - self.at.micros();
        Ok(Self {
            time_us: expected_us.min(told_us + at.micros() - asked.micros()).max(told_us),
            at,
        })
    }
}

struct ClockKeeper {
    journal: Journal,
    steering: ClockSteering,
    reading: ClockReading,
    patience: Duration,
    stored_at: Option<BootTime>,
    /// As last logged, in seconds.
    unconfirmed: f64,
    is_skewed: bool,
}

impl ClockKeeper {
    /// While the store is away, the time goes on by the boot clock. Other parts of the node warn of that.
    async fn run(mut self) {
        loop {
            if self.stored_at.is_none_or(|at| self.reading.at.since(at) >= CLOCK_STORED_EVERY)
                && let Err(error) = self.store().await
            {
                tracing::debug!(%error, "the store's time was not stored");
            }
            tokio::time::sleep(CLOCK_READ_EVERY).await;
            match self.reading.next(&self.journal).await {
                Ok(reading) => {
                    self.steering.advance(reading.time_us, reading.at.since(self.reading.at));
                    self.reading = reading;
                    self.publish();
                }
                Err(error) => tracing::debug!(%error, "the store's clock was not read"),
            }
        }
    }

    async fn store(&mut self) -> Result<(), StoreError> {
        self.stored_at = Some(self.reading.at);
        if let Some(stored) = self.journal.clock_record().await? {
            self.steering.learn(&stored);
            if has_missed_time(self.steering.record(), &stored) {
                self.steering = ClockSteering::resume(stored, self.reading.time_us, self.patience);
                self.publish();
            }
        }
        self.journal.put_clock_record(self.steering.record()).await
    }

    fn publish(&mut self) {
        let (record, metrics) = (self.steering.record(), self.journal.metrics());
        clock::steer(record, self.reading.at);
        let unconfirmed = (record.unconfirmed_us() / 1_000_000) as f64;
        let skew = ((clock::machine_ms() as i64 - clock::unix_ms() as i64) / 1_000) as f64;
        metrics.clock_unconfirmed_seconds.set(unconfirmed);
        metrics.clock_skew_seconds.set(skew);

        let (step, patience) = (CLOCK_STEP_MAX.as_secs_f64(), self.patience);
        if (unconfirmed - self.unconfirmed).abs() >= step {
            // A node that starts now must learn of it.
            (self.unconfirmed, self.stored_at) = (unconfirmed, None);
            if unconfirmed == 0.0 {
                tracing::info!("the store's time is confirmed");
            } else if record.time_us == record.reference_us {
                tracing::info!(
                    seconds = unconfirmed,
                    ?patience,
                    "deletions count this outage once --clock-patience is over"
                );
            } else {
                tracing::warn!(
                    seconds = unconfirmed,
                    ?patience,
                    "the store's clock has jumped; if it is wrong, set it before --clock-patience is over"
                );
            }
        }
        let is_skewed = skew.abs() > step && record.time_us == record.reference_us;
        if is_skewed && !self.is_skewed {
            tracing::warn!(
                seconds = skew,
                "this machine's clock differs from the store's, which the node uses; set the one that is wrong"
            );
        }
        self.is_skewed = is_skewed;
    }
}

/// Whether another node has confirmed what this one takes for a jump. The boot clock of a paused virtual machine may
/// stand still.
fn has_missed_time(own: &ClockRecord, stored: &ClockRecord) -> bool {
    let step_us = CLOCK_STEP_MAX.as_micros() as i64;
    (own.confirmed.at_us + step_us..own.reference_us + step_us).contains(&stored.confirmed.at_us)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jump_is_a_pause_of_this_node_only_if_another_has_confirmed_it() {
        let at = |hours: i64| ClockRecord::first(hours * 3_600_000_000, false);
        let jumped = ClockRecord { reference_us: at(2).reference_us, ..at(1) };
        assert!(has_missed_time(&jumped, &at(2)));
        for (own, stored) in [(jumped, jumped), (jumped, at(1)), (jumped, at(3)), (at(1), at(2))] {
            assert!(!has_missed_time(&own, &stored), "{own:?} {stored:?}");
        }
    }
}
