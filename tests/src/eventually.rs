//! Waits for changes that a host makes by itself.

use std::time::{Duration, Instant};

use stead_common::testing::PATIENCE;

const LOOK_EVERY: Duration = Duration::from_millis(10);

/// Repeats `look` until it succeeds. An error describes the present state.
pub async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match look().await {
            Ok(found) => return found,
            Err(instead) => assert!(start.elapsed() < PATIENCE, "{what}: {instead}"),
        }
        tokio::time::sleep(LOOK_EVERY).await;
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
