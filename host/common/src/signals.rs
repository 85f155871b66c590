//! The signals that end a process of Stead.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals that stop a node.
pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// SIGHUP stops the node when its terminal closes; it does not reload anything. None if the
    /// node was started to outlive the terminal, by nohup for example.
    hang_up: Option<Signal>,
}

impl Signals {
    pub fn listen() -> io::Result<Self> {
        // The default ends the process when a file reaches the limit of `ulimit -f`. While there is
        // a handler, the write fails instead, and the journal says that the disk is full.
        drop(signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()))?);
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: match is_ignored(SignalKind::hangup()) {
                true => None,
                false => Some(signal(SignalKind::hangup())?),
            },
        })
    }

    /// Returns the name of the next signal.
    pub async fn next(&mut self) -> &'static str {
        tokio::select! {
            Some(()) = self.terminate.recv() => "SIGTERM",
            Some(()) = self.interrupt.recv() => "SIGINT",
            Some(()) = hung_up(&mut self.hang_up) => "SIGHUP",
            else => std::future::pending().await,
        }
    }
}

async fn hung_up(signal: &mut Option<Signal>) -> Option<()> {
    match signal {
        Some(signal) => signal.recv().await,
        None => std::future::pending().await,
    }
}

/// Whether the process was started with this signal ignored. False if the system does not say.
fn is_ignored(signal: SignalKind) -> bool {
    // SAFETY: zeros are a valid `sigaction`. Without a new action, the kernel only reports the present one.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal.as_raw_value(), std::ptr::null(), &mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}
