//! Slows a view down while its rows are slow to read.
//!
//! Beside an open snapshot, PostgreSQL keeps every version of a row, and each read or write passes them all. A view that
//! rests writes one version for several events, so it leaves the database's time to commands and queries.

use std::time::Duration;

use parking_lot::Mutex;

use crate::limits::{VIEW_PACE_ROWS_MIN, VIEW_REST_MAX, VIEW_ROW_READ_SLOW};

#[derive(Default)]
pub struct ViewPace {
    /// A moving average.
    row_read: Mutex<Duration>,
}

impl ViewPace {
    pub fn note_read(&self, rows: usize, took: Duration) {
        let each = if rows < VIEW_PACE_ROWS_MIN { Duration::ZERO } else { took / rows as u32 };
        let mut average = self.row_read.lock();
        // The cap keeps a single stall from causing a rest.
        *average = (*average * 7 + each.min(VIEW_ROW_READ_SLOW * 4)) / 8;
    }

    /// The time between two steps in a shard that is not behind.
    pub fn rest(&self) -> Duration {
        let slowness = self.row_read.lock().div_duration_f64(VIEW_ROW_READ_SLOW);
        VIEW_REST_MAX.mul_f64((slowness - 1.0).clamp(0.0, 1.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_rests_only_while_many_rows_are_slow_to_read() {
        let pace = ViewPace::default();
        let after = |reads, rows, ms| {
            (0..reads).for_each(|_| pace.note_read(rows, Duration::from_millis(ms)));
            pace.rest()
        };
        assert_eq!(after(50, 500, 10), Duration::ZERO);
        assert_eq!(after(1, 500, 5_000), Duration::ZERO);
        assert_eq!(after(10, 500, 100), VIEW_REST_MAX);
        assert_eq!(after(12, 3, 100), Duration::ZERO);
    }
}
