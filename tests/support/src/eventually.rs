//! Waits for changes that a host makes by itself.

use std::time::{Duration, Instant};

use stead_common::testing::PATIENCE;

/// Waits between two looks: the longer since `start`, the longer. A look often starts a process, and
/// takes processor time from what it waits for.
pub async fn back_off(start: Instant) {
    let pause = (start.elapsed() / 8).clamp(Duration::from_millis(10), Duration::from_millis(400));
    tokio::time::sleep(pause).await;
}

/// Repeats `look` until it succeeds. An error describes the present state.
pub async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match look().await {
            Ok(found) => return found,
            Err(instead) => assert!(start.elapsed() < PATIENCE, "{what}: {instead}"),
        }
        back_off(start).await;
    }
}

/// Repeats `look` until it returns the wanted value.
pub async fn becomes<T: PartialEq + std::fmt::Debug>(
    what: &str,
    wanted: T,
    mut look: impl AsyncFnMut() -> T,
) {
    eventually(what, async || match look().await {
        found if found == wanted => Ok(()),
        found => Err(format!("it is {found:?}, not {wanted:?}")),
    })
    .await;
}
