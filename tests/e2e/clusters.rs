//! Clusters from the view of users and operators.

mod broken;
mod calls;
mod canary;
mod certificates;
mod collectors;
mod connections;
mod deploy;
mod drain;
mod entities;
pub mod functions;
mod identity;
mod live;
mod outsider;
mod postgresql;
mod replicas;
mod replicated;
mod settings;
mod start;
mod status;
mod stop;
mod verification;
mod versions;

use std::time::{Duration, Instant};

/// Waits until the condition holds. If it does not, fails with the last state.
pub async fn until<S: std::fmt::Debug>(
    what: &str,
    within: Duration,
    mut look: impl AsyncFnMut() -> S,
    is_so: impl Fn(&S) -> bool,
) -> S {
    let start = Instant::now();
    loop {
        let seen = look().await;
        if is_so(&seen) {
            return seen;
        }
        assert!(start.elapsed() < within, "{what}: not within {within:?}, but {seen:?}");
        stead_tests::eventually::back_off(start).await;
    }
}
