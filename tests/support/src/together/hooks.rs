//! The test's side of `stead_common::test_hooks`.

use stead_common::test_hooks::{AtomicStep, Safeguard, VARIABLE, file, reached_file};
use tempfile::TempDir;

use crate::eventually::becomes;
use crate::host::Options;

/// Steers all nodes that were started with it.
pub struct Hooks(TempDir);

impl Default for Hooks {
    fn default() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }
}

impl Hooks {
    pub fn steer(&self, options: Options) -> Options {
        options.env(VARIABLE, self.0.path().to_str().expect("text"))
    }

    /// Stops commands after this step, and forgets that any has reached it.
    pub fn stop_after(&self, step: AtomicStep) {
        let _ = std::fs::remove_file(reached_file(self.0.path(), step));
        std::fs::write(file(self.0.path(), &step), "").expect("a file");
    }

    pub async fn reached(&self, step: AtomicStep) {
        let file = reached_file(self.0.path(), step);
        becomes(&format!("whether {step:?} is reached"), true, async || file.exists()).await;
    }

    pub fn release(&self, step: AtomicStep) {
        std::fs::remove_file(file(self.0.path(), &step)).expect("commands were stopped there");
    }

    pub fn remove(&self, safeguard: Safeguard) {
        std::fs::write(file(self.0.path(), &safeguard), "").expect("a file");
    }

    pub fn put_back(&self, safeguard: Safeguard) {
        std::fs::remove_file(file(self.0.path(), &safeguard)).expect("it was removed");
    }
}
