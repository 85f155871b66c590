//! The load of this node in the last minutes, for the plots of the console.

use futures_util::future::BoxFuture;

use stead_proto::admin::v1 as api;
use stead_proto::time;

use crate::Admin;
use crate::limits::{LOAD_SAMPLED_EVERY, LOAD_SAMPLES_MAX};
use stead_common::{Status, clock};

impl Admin {
    /// Takes samples until the future is dropped.
    pub fn sample_load(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (mut since, mut before) = (clock::now(), self.metrics.node_totals());
            loop {
                tokio::time::sleep(LOAD_SAMPLED_EVERY).await;
                let (now, totals) = (clock::now(), self.metrics.node_totals());
                let done = totals.since(&before);
                let sample = api::LoadSample {
                    time: Some(time::timestamp(clock::unix_ms())),
                    window: Some(time::duration(now - since)),
                    calls: done.calls,
                    refused: done.refused,
                    failed: done.failed,
                    commits: done.commits,
                    median_time: done.call_time(0.5).map(time::duration),
                    p99_time: done.call_time(0.99).map(time::duration),
                    hot_entities: self.metrics.hot_entities.get().max(0) as u64,
                    memory_bytes: self.metrics.hot_bytes.get().max(0) as u64,
                };
                (since, before) = (now, totals);
                let mut samples = self.usage.load.lock();
                if samples.len() == LOAD_SAMPLES_MAX {
                    samples.pop_front();
                }
                samples.push_back(sample);
            }
        })
    }

    pub(crate) async fn get_load(&self) -> Result<api::Load, Status> {
        Ok(api::Load { samples: self.usage.load.lock().iter().copied().collect() })
    }
}
