//! A port of the gateway while it serves.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub struct ServingPort {
    pub(crate) stop: CancellationToken,
    serving: JoinHandle<()>,
}

impl ServingPort {
    /// Runs what `serve` returns, which must end after the token is cancelled.
    pub fn start(serve: impl FnOnce(CancellationToken) -> BoxFuture<'static, ()>) -> Self {
        let stop = CancellationToken::new();
        Self { serving: stead_common::spawn(serve(stop.clone())), stop }
    }

    /// Waits until the port ends although nobody has stopped it, and returns the reason.
    pub(crate) async fn ended(&mut self) -> String {
        match (&mut self.serving).await {
            Ok(()) => "it ended".into(),
            Err(error) => error.to_string(),
        }
    }

    /// Waits for the connections of a port that was stopped.
    pub(crate) async fn end(self, wait_max: Duration) {
        // `ended` may have taken the task's result.
        if self.serving.is_finished() {
            return;
        }
        if tokio::time::timeout(wait_max, self.serving).await.is_err() {
            tracing::warn!("some connections did not end within {wait_max:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_port_that_panics_is_noticed_and_can_still_be_ended() {
        // Without the message of `panic!`, which would fail the run.
        let serving = tokio::spawn(async { std::panic::resume_unwind(Box::new("no more")) });
        let mut port = ServingPort { stop: CancellationToken::new(), serving };
        assert!(port.ended().await.contains("no more"));
        port.end(Duration::from_secs(1)).await;
    }
}
