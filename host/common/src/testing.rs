//! Keeps tests independent of how busy the machine is.

use std::sync::mpsc;
use std::time::Duration;

/// How long a test waits for something that must happen. It only ends a hang, and says nothing about speed.
pub const PATIENCE: Duration = Duration::from_secs(120);

/// Stops the clock of a runtime with one thread, until it is dropped. tokio's own paused clock jumps to the next timer
/// whenever all tasks wait, also if they wait for a socket. This one moves only when the test says so.
pub struct HeldClock {
    _ends_blocking_task: mpsc::Sender<()>,
}

impl HeldClock {
    pub fn hold() -> Self {
        tokio::time::pause();
        let (sender, receiver) = mpsc::channel();
        // tokio does not move its clock while a blocking task runs.
        tokio::task::spawn_blocking(move || receiver.recv());
        Self { _ends_blocking_task: sender }
    }

    /// Other tasks run before and after the step.
    pub async fn advance(&self, step: Duration) {
        let_others_run().await;
        tokio::time::advance(step).await;
        let_others_run().await;
    }
}

impl Drop for HeldClock {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            tokio::time::resume();
        }
    }
}

/// In each round, a runtime with one thread polls its sockets and timers and runs the tasks that are ready.
async fn let_others_run() {
    for _ in 0..100 {
        tokio::task::yield_now().await;
    }
}
