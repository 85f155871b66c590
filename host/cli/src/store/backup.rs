//! `stead store backup` and `restore`.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::{Value, json};

use crate::args::{StoreBackupArgs, StoreRestoreArgs};
use crate::failed::Failed;
use crate::output::{Printer, printable};
use crate::store::detach::PAUSED;
use crate::store::erasures::{self, FoundLogs, RepeatedErasures};
use crate::store::location::{default_directory, not_opened, pause_failed, require_database};
use crate::units::{self, counted};
use stead_common::signals::Signals;
use stead_journal::sqlite::{self, BackupContents, BackupError, PendingRestore, pause_file};
use stead_runtime::secrets::SECRETS_KEY_FILE;
use stead_runtime::secrets::keys::SecretKeys;

const RESTORED_PAUSED: &str = "the store was restored with --paused";

pub async fn back_up(args: StoreBackupArgs, out: &Printer) -> Result<(), Failed> {
    let dir = args.data.map_or_else(default_directory, Ok)?;
    refuse_cluster(&dir)?;
    require_database(&dir)?;
    let contents = until_a_signal(sqlite::back_up(&dir, &args.file)).await?;
    let bytes = fs::metadata(&args.file).map_or(0, |file| file.len());
    let file = args.file.display().to_string();
    out.json(&with_counts(json!({ "file": file, "bytes": bytes }), &contents));
    out.text(&printable(&format!(
        "wrote and checked {file} ({}) from {}: {}",
        units::size(bytes),
        dir.display(),
        summary(&contents)
    )));
    if !contents.secrets.is_empty() {
        out.say(&format!(
            "the backup does not have the key of its {}; keep {} in another place",
            counted(contents.secrets.len() as u64, "secret"),
            dir.join(SECRETS_KEY_FILE).display()
        ));
    }
    Ok(())
}

pub async fn restore(args: StoreRestoreArgs, out: &Printer) -> Result<(), Failed> {
    let dir = args.data.map_or_else(default_directory, Ok)?;
    refuse_cluster(&dir)?;
    let mut pending = until_a_signal(PendingRestore::prepare(&args.file, &dir)).await?;
    let logs = FoundLogs::read(&args.erasures, &dir, pending.dir()).await?;
    let repeated = if logs.entries.is_empty() {
        RepeatedErasures::default()
    } else {
        erasures::apply_in(pending.dir(), &logs.entries).await?
    };
    // The database comes last, so a node never finds it without its pause or its key.
    let mut added = AddedFiles::default();
    let key_file = dir.join(SECRETS_KEY_FILE);
    if let Some(given) = &args.secrets_key {
        add_key(given, &key_file, &pending.contents, &mut added)?;
    }
    let unreadable = unreadable_secrets(&key_file, &pending.contents)?;
    let no_pause = |error| pause_failed(&dir, &error);
    let was_paused = pause_file::read(&dir).map_err(no_pause)?.is_some();
    if args.paused && !was_paused {
        added.0.push(dir.join(pause_file::FILE));
        pause_file::write(&dir, RESTORED_PAUSED).map_err(no_pause)?;
    }
    pending.finish().map_err(not_done)?;
    added.0.clear();
    let contents = &pending.contents;

    let (data, paused) = (dir.display().to_string(), args.paused || was_paused);
    let facts = json!({
        "data": data, "unreadable_secrets": unreadable, "paused": paused,
        "erasure_logs": logs.files, "missing_erasure_log": logs.missing, "erased": repeated.erased,
        "dropped": repeated.dropped,
    });
    out.json(&with_counts(facts, contents));
    out.text(&printable(&format!("checked and restored into {data}: {}", summary(contents))));
    if repeated.new > 0 {
        out.text(&erasures::summary(&repeated));
        out.warn(erasures::REUSE_WARNING);
    }
    for file in &logs.files {
        out.text(&printable(&format!("read the erasure log {}", file.display())));
    }
    if !args.erasures.is_empty() && logs.entries.is_empty() {
        out.warn("--erasures names no log with entries; if entities were erased, check the file");
    }
    for unread in logs.unread_beside(&dir) {
        out.warn(&format!(
            "the erasures of {} were not repeated; if they are of this store, run `stead erasures apply` with that file \
             before a node starts",
            unread.display()
        ));
    }
    if let Some(missing) = &logs.missing {
        out.warn(&format!(
            "the erasure log {} is not there, so no erasure since the backup was repeated; before a node starts, run \
             `stead erasures apply` with that file from where it is now",
            missing.display()
        ));
    }
    if paused {
        out.text(PAUSED);
    }
    if contents.has_topics {
        out.text(
            "a subscription that has read Kafka since the backup will wait; `stead consumers list` names each, and \
             `stead consumers move SUBSCRIPTION --to stored` lets it read those messages again",
        );
    }
    if !pending.had_checksum {
        out.warn(
            "the file is a plain database: only its structure, events and modules were checked; views are rebuilt unless \
             you put the views.db of the same moment beside the restored stead.db",
        );
    }
    if !unreadable.is_empty() {
        out.warn(&format!(
            "functions cannot read {} until {} has the node's key: {}",
            counted(unreadable.len() as u64, "secret"),
            key_file.display(),
            unreadable.join(", ")
        ));
    }
    Ok(())
}

/// The directory of a cluster's node may still have the database from before its move, which is out of date.
pub fn refuse_cluster(data: &Path) -> Result<(), Failed> {
    let cause = if data.to_string_lossy().contains("://") {
        "--data is a URL"
    } else if std::env::var("STEAD_STORE").is_ok_and(|store| store.starts_with("postgres")) {
        "STEAD_STORE names a cluster"
    } else {
        return Ok(());
    };
    Err(Failed::usage(format!(
        "{cause}, but this command is for the data directory of a single node; for a cluster, use the tools \
         of PostgreSQL"
    )))
}

/// They are removed at the end.
#[derive(Default)]
struct AddedFiles(Vec<PathBuf>);

impl Drop for AddedFiles {
    fn drop(&mut self) {
        for file in &self.0 {
            // The error that led here is the one to report.
            let _ = fs::remove_file(file);
        }
    }
}

fn add_key(
    given: &Path,
    target: &Path,
    contents: &BackupContents,
    added: &mut AddedFiles,
) -> Result<(), Failed> {
    let key = fs::read(given).with_context(|| format!("{} cannot be read", given.display()))?;
    let secrets = contents.secrets.len();
    if secrets > 0 && unreadable_secrets(given, contents)?.len() == secrets {
        return Err(Failed::refused(format!(
            "{} is not the key of any secret in the backup; name the right file, or none",
            given.display()
        )));
    }
    if fs::read(target).is_ok_and(|present| present == key) {
        return Ok(());
    }
    let mut write = || {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(target)?;
        added.0.push(target.into());
        file.write_all(&key)?;
        file.sync_all()
    };
    write().map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => not_done(BackupError::Exists { path: target.into() }),
        _ => Failed::local(format!("{} cannot be written: {error}", target.display())),
    })
}

fn unreadable_secrets(key_file: &Path, contents: &BackupContents) -> Result<Vec<String>, Failed> {
    let keys = SecretKeys::of_file(key_file.into())
        .with_context(|| format!("{} cannot be read", key_file.display()))?;
    let secrets = contents.secrets.iter();
    let unreadable = secrets.filter(|secret| keys.unseal(&secret.name, &secret.sealed).is_err());
    Ok(unreadable.map(|secret| secret.name.clone()).collect())
}

/// A signal that ended the process would leave the temporary files behind.
async fn until_a_signal<T>(
    work: impl Future<Output = Result<T, BackupError>>,
) -> Result<T, Failed> {
    let mut signals = Signals::listen().context("signals cannot be received")?;
    tokio::select! {
        done = work => done.map_err(not_done),
        name = signals.next() => Err(Failed::local(format!("{name}: stopped; nothing was changed"))),
    }
}

fn with_counts(mut facts: Value, contents: &BackupContents) -> Value {
    facts["entities"] = contents.entities.into();
    facts["events"] = contents.events.into();
    facts["modules"] = contents.modules.into();
    facts["revision"] = contents.revision.0.into();
    facts["secrets"] = contents.secrets.len().into();
    facts
}

fn summary(contents: &BackupContents) -> String {
    format!(
        "{} {} with {}, {}, revision {}",
        contents.entities,
        if contents.entities == 1 { "entity" } else { "entities" },
        counted(contents.events, "event"),
        counted(contents.modules, "module"),
        contents.revision
    )
}

fn not_done(error: BackupError) -> Failed {
    match error {
        BackupError::Open(error) => not_opened(error),
        BackupError::Exists { .. } | BackupError::Newer { .. } => {
            Failed::refused(error.to_string())
        }
        _ => Failed::local(error.to_string()),
    }
}
