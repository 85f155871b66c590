//! Lets a test skip the time for which a single node would wait. A release build cannot.
//!
//! A skip moves every clock of the node: the time of day, the boot clock and tokio's timers. So the node runs the same
//! backoffs, rates and timeouts as in production. That is not so on a [`StandingClock`](super::StandingClock), which ends no
//! sleep. Tokio can move only the clock of a runtime with one thread.
//!
//! The test connects to a Unix socket. It sends milliseconds in eight bytes, and gets one byte once they have passed.

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio::runtime::{Builder, Runtime};

/// Names the socket, which the node creates.
pub const VARIABLE: &str = "STEAD_TEST_CLOCK";

static SKIPPED_MS: AtomicU64 = AtomicU64::new(0);

/// A runtime whose time a test can skip, if a test has asked for one.
pub fn runtime() -> io::Result<Option<Runtime>> {
    if !cfg!(debug_assertions) {
        return Ok(None);
    }
    let Some(socket) = std::env::var_os(VARIABLE) else { return Ok(None) };
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let listener = {
        let _entered = runtime.enter();
        UnixListener::bind(socket)?
    };
    runtime.spawn(serve(listener));
    Ok(Some(runtime))
}

pub(super) fn skipped_nanos() -> u64 {
    if cfg!(debug_assertions) {
        SKIPPED_MS.load(Ordering::Acquire).saturating_mul(1_000_000)
    } else {
        0
    }
}

async fn serve(listener: UnixListener) -> io::Result<()> {
    let (mut test, _) = listener.accept().await?;
    loop {
        skip(test.read_u64().await?);
        test.write_u8(0).await?;
    }
}

fn skip(ms: u64) {
    SKIPPED_MS.fetch_add(ms, Ordering::AcqRel);
    tokio::time::pause();
    // The first poll moves the clock. If this task yielded, tokio could move the paused clock further by itself.
    let advance = pin!(tokio::time::advance(Duration::from_millis(ms)));
    let _ = advance.poll(&mut Context::from_waker(Waker::noop()));
    tokio::time::resume();
}
