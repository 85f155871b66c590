//! `stead store detach` and `resume`.

use anyhow::Context;
use serde_json::json;

use crate::args::StoreArgs;
use crate::failed::Failed;
use crate::output::{Printer, printable};
use crate::store::location::{StoreLocation, not_opened, pause_failed};
use crate::units::counted;
use stead_journal::directory;
use stead_journal::postgres::{ClusterHome, DETACHED, Detachment};
use stead_journal::sqlite::id_file;
use stead_journal::sqlite::pause_file;

pub const PAUSED: &str = "effects, timers and consumers are paused until `stead store resume`";

/// A database cannot tell that it was restored, but every restore of a cluster runs `resume`.
const ERASED_MAY_BE_BACK: &str = "if this database comes from a backup, it still has the entities that were erased \
    since; unless you have done so, run `stead erasures apply FILE --store URL` before a node starts";

pub async fn detach(args: StoreArgs, out: &Printer) -> Result<(), Failed> {
    let store = StoreLocation::of(args)?;
    match &store {
        StoreLocation::Directory(dir) => {
            let _no_node = directory::lock_to_read(dir).map_err(not_opened)?;
            id_file::remove(dir).map_err(not_opened)?;
            store.pause(DETACHED).await?;
            out.json(&json!({ "cluster_id": null, "secrets": null }));
        }
        StoreLocation::Database(url) => {
            let detachment = Detachment::new().context("the system gives no random bytes")?;
            let secrets = detachment.apply(url).await.map_err(not_opened)?;
            let cluster_id = format!("{:032x}", u128::from_be_bytes(detachment.cluster_id));
            out.json(&json!({ "cluster_id": cluster_id, "secrets": secrets }));
            out.text(&format!(
                "the database has the new cluster {cluster_id}; start its nodes with a new cluster key"
            ));
            if secrets > 0 {
                out.say(&format!(
                    "with a new key, functions cannot read {}; set values for this copy with \
                     `stead secret set`",
                    counted(secrets, "secret")
                ));
            }
        }
    }
    out.text(PAUSED);
    Ok(())
}

pub async fn resume(args: StoreArgs, out: &Printer) -> Result<(), Failed> {
    let (was_paused, store) = match StoreLocation::of(args)? {
        StoreLocation::Directory(dir) => {
            let removed = pause_file::remove(&dir).map_err(|error| pause_failed(&dir, &error))?;
            (removed, format!("the data directory {}", dir.display()))
        }
        StoreLocation::Database(url) => {
            let mut home = ClusterHome::connect(&url).await.map_err(not_opened)?;
            let was_paused = home.resume().await.map_err(not_opened)?;
            out.warn(ERASED_MAY_BE_BACK);
            (was_paused, "the cluster's database".into())
        }
    };
    out.json(&json!({ "was_paused": was_paused }));
    let state = if was_paused { "are resumed" } else { "were not paused" };
    out.text(&printable(&format!("effects, timers and consumers {state} in {store}")));
    Ok(())
}
