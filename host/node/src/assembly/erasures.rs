//! Keeps a node from serving entities that were erased, and that a restored backup has brought back.

use std::path::Path;

use stead_common::config::Config;
use stead_journal::Journal;
use stead_runtime::retention::lost_erasures::{self, LostErasures};
use stead_runtime::retention::{ErasureFile, log};

/// A node's erasure log, compared with the store's.
pub struct CheckedErasures {
    pub file: ErasureFile,
    pub lost: Option<LostErasures>,
}

impl CheckedErasures {
    /// Only the first node refuses to start. While others serve the store, a refusal would hide nothing.
    pub async fn open(
        config: &Config,
        data_dir: &Path,
        journal: &Journal,
        is_first_node: bool,
    ) -> anyhow::Result<Self> {
        let path = config.erasure_log.clone().unwrap_or_else(|| data_dir.join(log::FILE));
        let store_dir = config.cluster.is_none().then(|| data_dir.to_owned());
        let file = ErasureFile::new(std::path::absolute(path)?, store_dir);
        if is_first_node && lost_erasures::is_new_to_store(journal, &file).await.unwrap_or(true) {
            let name = file.path().display();
            file.note_doubt(&format!("the erasure log {name} is new or a copy"));
        }
        let lost = LostErasures::find(journal, &file, data_dir).await.unwrap_or_else(|status| {
            file.note_doubt(&status.message);
            None
        });
        if let Some(lost) = &lost {
            let message = format!("{}; {}", lost.summary(), lost.advice());
            if is_first_node && lost.entities > 0 {
                anyhow::bail!(message);
            }
            tracing::warn!("{message}");
        }
        Ok(Self { file, lost })
    }
}
