//! Times and durations as protobuf writes them.

use std::time::Duration;

pub fn timestamp(unix_ms: u64) -> prost_types::Timestamp {
    prost_types::Timestamp {
        seconds: i64::try_from(unix_ms / 1_000).unwrap_or(i64::MAX),
        nanos: (unix_ms % 1_000) as i32 * 1_000_000,
    }
}

pub fn duration(duration: Duration) -> prost_types::Duration {
    prost_types::Duration {
        seconds: i64::try_from(duration.as_secs()).unwrap_or(i64::MAX),
        nanos: duration.subsec_nanos() as i32,
    }
}

/// Whether a `google.protobuf.Timestamp` is valid: from the year 1 to the year 9999.
pub fn is_timestamp(seconds: i64, nanos: i32) -> bool {
    (-62_135_596_800..=253_402_300_799).contains(&seconds) && (0..1_000_000_000).contains(&nanos)
}

/// Whether a `google.protobuf.Duration` is valid: at most 10,000 years, and both parts have the same
/// sign.
pub fn is_duration(seconds: i64, nanos: i32) -> bool {
    let is_one_sign = seconds == 0 || nanos == 0 || (seconds > 0) == (nanos > 0);
    seconds.unsigned_abs() <= 315_576_000_000 && nanos.unsigned_abs() < 1_000_000_000 && is_one_sign
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn milliseconds_become_nanoseconds() {
        let time = timestamp(1_700_000_000_123);
        assert_eq!((time.seconds, time.nanos), (1_700_000_000, 123_000_000));
        let short = duration(Duration::from_millis(1_500));
        assert_eq!((short.seconds, short.nanos), (1, 500_000_000));
    }
}
