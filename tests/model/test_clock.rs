//! Skips the time in which both the test and a single node would only wait.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use stead_common::testing::PATIENCE;

use crate::clock::Stopwatch;

/// The connection to the clock of one process.
pub struct TestClock {
    socket: UnixStream,
    threads: PathBuf,
    stopwatch: Stopwatch,
}

impl TestClock {
    pub fn connect(socket: &Path, pid: u32, stopwatch: Stopwatch) -> Self {
        let socket = UnixStream::connect(socket)
            .expect("only a debug build has a test clock; for another, set STEAD_MODEL_CLOCK=real");
        socket.set_read_timeout(Some(PATIENCE)).expect("an option");
        Self { socket, threads: format!("/proc/{pid}/task").into(), stopwatch }
    }

    /// No thread of the node runs, or waits for a processor or the disk. A skip at another moment is like a stall.
    pub fn is_node_idle(&self) -> bool {
        let Ok(threads) = std::fs::read_dir(&self.threads) else { return false };
        threads.flatten().all(|thread| {
            let stat = std::fs::read_to_string(thread.path().join("stat"));
            stat.is_ok_and(|stat| stat.contains(") S "))
        })
    }

    pub fn skip(&self, time: Duration) {
        let ms = time.as_millis() as u64;
        self.stopwatch.skip(ms);
        // If the node has just stopped, the next one starts at the new time.
        let mut socket = &self.socket;
        if socket.write_all(&ms.to_be_bytes()).is_ok() {
            let _ = socket.read_exact(&mut [0]);
        }
    }
}
