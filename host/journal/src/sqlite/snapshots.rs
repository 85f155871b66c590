//! Large snapshots, each in a file of its own: in the database, they would delay the commits of all
//! entities.
//!
//! The row of such a snapshot has the file's name, which is random. So a database that was restored
//! from a backup finds the very file that belongs to it, or none, and replays events.

use std::collections::HashSet;

use tokio::task::spawn_blocking;

use crate::error::StoreError;
use crate::sqlite::entities::resolve;
use crate::sqlite::index::type_and_data;
use crate::sqlite::inner::Inner;
use crate::sqlite::readers::get;
use crate::sqlite::segment::seal;
use crate::sqlite::snapshot_files::in_file;
use crate::store::Snapshot;
use stead_common::Address;

impl Inner {
    pub async fn put_snapshot(
        &self,
        address: &Address,
        snapshot: &Snapshot,
    ) -> Result<(), StoreError> {
        let _writing = self.snapshot_writing.lock().await;
        let head = resolve(self, address).await?;
        let no = head.no;
        let purged = sqlx::query("SELECT 1 FROM forgotten WHERE entity = ? AND before > ?");
        let purged = self.readers.optional(purged.bind(no).bind(snapshot.seq.0 as i64)).await?;
        if purged.is_some() || head.seq < snapshot.seq.0 {
            return Ok(());
        }
        let number = self.types().number(&snapshot.state.type_name);
        let (type_no, data) = type_and_data(number, &snapshot.state);
        let key = [no as u64, snapshot.seq.0, type_no as u64];
        let mut name = [0; 16];
        getrandom::fill(&mut name).map_err(|error| failed(&error))?;
        let name = hex::encode(name);
        let (files, new) = (self.snapshot_files.clone(), name.clone());
        let written = spawn_blocking(move || files.write(&new, &seal(&key, &data))).await;
        written
            .map_err(|error| failed(&error))?
            .map_err(|error| failed(&format!("snapshots/{name}: {error}")))?;
        let before = self.snapshot_names(Some(no)).await?;
        let insert = sqlx::query(
            "INSERT OR REPLACE INTO snapshot (entity, seq, type, data) SELECT no, ?2, ?3, ?4 FROM entity \
             WHERE no = ?1 AND NOT EXISTS (SELECT 1 FROM forgotten WHERE entity = ?1 AND before > ?2)",
        );
        let insert = insert.bind(no).bind(snapshot.seq.0 as i64).bind(in_file(type_no));
        let inserted = self.write_one(insert.bind(name.as_bytes())).await;
        if let Err(error) = inserted {
            self.snapshot_files.remove([name]);
            return Err(error);
        }
        let after = self.snapshot_names(Some(no)).await?;
        let old = before.into_iter().chain([name]).filter(|name| !after.contains(name));
        self.snapshot_files.remove(old);
        Ok(())
    }

    /// The files of one entity's snapshots, or of all.
    async fn snapshot_names(&self, no: Option<i64>) -> Result<HashSet<String>, StoreError> {
        let query = match no {
            Some(no) => {
                sqlx::query("SELECT data FROM snapshot WHERE entity = ? AND type < 0").bind(no)
            }
            None => sqlx::query("SELECT data FROM snapshot WHERE type < 0"),
        };
        let rows = self.listers.all(query).await?;
        let name = |row| Ok(String::from_utf8_lossy(&get::<Vec<u8>>(row, 0)?).into_owned());
        rows.iter().map(name).collect()
    }

    /// Deletes all files that no row names, as after a smaller snapshot.
    pub async fn remove_unused_snapshots(&self) -> Result<(), StoreError> {
        let _writing = self.snapshot_writing.lock().await;
        let (used, files) = (self.snapshot_names(None).await?, self.snapshot_files.clone());
        let remove = move || files.remove(files.list().filter(|name| !used.contains(name)));
        spawn_blocking(remove).await.map_err(|error| failed(&error))
    }

    /// Deletes files that a crash, or a smaller snapshot after them, has left behind.
    pub async fn sweep_snapshots(&self) -> Result<(), StoreError> {
        let files = &self.snapshot_files;
        if files.found.is_empty() {
            return Ok(());
        }
        let used = self.snapshot_names(None).await?;
        files.remove(files.found.iter().filter(|name| !used.contains(*name)).cloned());
        Ok(())
    }
}

fn failed(error: &dyn std::fmt::Display) -> StoreError {
    StoreError::Read { reason: error.to_string().into() }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;
    use crate::conformance::{open, write};
    use crate::sqlite::SqliteStore;
    use crate::sqlite::snapshot_files::DIRECTORY;
    use crate::store::{EntityStore, Store};
    use stead_common::{Message, Seq};

    fn files(dir: &Path) -> usize {
        fs::read_dir(dir.join(DIRECTORY)).map_or(0, Iterator::count)
    }

    async fn loaded(store: &SqliteStore) -> Option<u64> {
        let loaded = store.load(&Address::new("carts", "a"), None).await.unwrap();
        loaded.snapshot.map(|snapshot| snapshot.seq.0)
    }

    #[tokio::test]
    async fn files_go_with_their_snapshots_and_a_missing_one_costs_only_time() {
        let dir = tempfile::tempdir().unwrap();
        let store = open(dir.path()).await;
        store.commit(&[write("a", 0, 5)], &[]).await.unwrap();
        let a = Address::new("carts", "a");
        for seq in 1..=4 {
            let state = Message::new("test.State", vec![seq as u8; 100_000]);
            store.put_snapshot(&a, &Snapshot { seq: Seq(seq), state }).await.unwrap();
        }
        assert_eq!((files(dir.path()), loaded(&store).await), (2, Some(4)));
        fs::write(dir.path().join(DIRECTORY).join("replaced"), "by smaller ones").unwrap();
        store.0.overwrite_deleted().await.unwrap();
        assert_eq!((files(dir.path()), loaded(&store).await), (2, Some(4)));
        store.close().await;

        fs::write(dir.path().join(DIRECTORY).join("left"), "by a crash").unwrap();
        let store = open(dir.path()).await;
        store.0.sweep_snapshots().await.unwrap();
        assert_eq!((files(dir.path()), loaded(&store).await), (2, Some(4)));
        fs::remove_dir_all(dir.path().join(DIRECTORY)).unwrap();
        assert_eq!(loaded(&store).await, None);
    }
}
