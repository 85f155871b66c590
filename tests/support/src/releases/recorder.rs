//! Has a release run the script, and writes its recording.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use super::questions::ask;
use super::stores::{Store, StoreKind, output, pack};
use super::subjects::{Subject, atomic, rooms};
use super::surface::{self, Surface};
use super::{Build, script};
use crate::endings::start;
use crate::host::{Host, Options};
use crate::nats::NatsServer;
use crate::together::hooks::Hooks;

const STOP_WITHIN: Duration = Duration::from_secs(60);
const FAKETIME: &str = "/usr/$LIB/faketime/libfaketimeMT.so.1";
/// The folder in which NATS keeps the consumers of a stream. Without it, only the store knows the positions.
const NATS_CONSUMERS: &str = "obs";

/// The offsets of the wall clock in the two runs of the host, as faketime writes them.
type Clocks = [&'static str; 2];
const RECORDING: Clocks = ["+100y", "-2d"];

struct Played {
    store: Store,
    /// Lines of JSON.
    answers: String,
    /// The names that the running host has shown.
    names: Surface,
    /// What other programs than the host have stored, packed, with the names of its files.
    archives: Vec<(&'static str, Vec<u8>)>,
}

pub async fn record(build: &Build, recording: &Path) {
    for guest in &build.guests {
        check_for_this_machine(guest, &std::fs::read(guest).expect("a module"), build);
    }
    let mut files = Vec::new();
    let mut names = surface::at_rest(build).await;
    for kind in StoreKind::BOTH {
        let played = play(build, kind, Some(RECORDING)).await;
        files.extend(played.files(recording));
        names.extend(played.names);
    }
    files.push(file_of_names(recording, names));
    for subject in Subject::ALL.into_iter().filter(|it| build.guest(it.guest()).is_some()) {
        let folder = recording.join(subject.guest());
        let mut shown = Vec::new();
        for kind in subject.stores() {
            let played = play_subject(build, *kind, subject).await;
            files.extend(played.files(&folder));
            shown.push(played.names);
        }
        let common = shown.into_iter().reduce(|common, names| &common & &names);
        files.push(file_of_names(&folder, common.unwrap_or_default()));
    }
    for (file, bytes) in &files {
        check_for_this_machine(file, bytes, build);
    }
    for (file, bytes) in files {
        std::fs::create_dir_all(file.with_file_name("")).expect("a folder");
        let is_compressed = file.extension().is_some_and(|it| it == "gz");
        let plain = if is_compressed { file.with_extension("") } else { file };
        std::fs::write(&plain, bytes).expect("the recording can be written");
        if is_compressed {
            output(Command::new("gzip").args(["--best", "--no-name"]).arg(plain));
        }
    }
}

impl Played {
    fn files(&self, folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
        let kind = self.store.kind();
        let mut files = vec![
            (folder.join(kind.store_file()), self.store.packed()),
            (folder.join(kind.answers_file()), self.answers.clone().into_bytes()),
        ];
        files.extend(self.archives.iter().map(|(file, bytes)| (folder.join(file), bytes.clone())));
        files
    }
}

fn file_of_names(folder: &Path, names: Surface) -> (PathBuf, Vec<u8>) {
    let lines = names.into_iter().flat_map(|name| (name + "\n").into_bytes());
    (folder.join(surface::FILE), lines.collect())
}

/// The names of a build, as its recording would list them.
pub async fn surface_of(build: &Build) -> Surface {
    let mut names = surface::at_rest(build).await;
    // A member of a cluster shows all that a single node shows.
    names.extend(play(build, StoreKind::Postgres, None).await.names);
    names
}

async fn play(build: &Build, kind: StoreKind, clocks: Option<Clocks>) -> Played {
    let store = Store::empty(kind);
    let options = async |run: usize| match clocks {
        Some(clocks) => recording_options(build, &store, clocks[run]).await,
        None => store.options().binary(&build.binary),
    };
    let host = options(0).await.env("STEAD_EFFECT_TRIES", "1").start().await;
    script::lasting(build, &host).await;
    let mut names = surface::metrics(&host).await;
    host.terminate(STOP_WITHIN).await;

    let host = options(1).await.start().await;
    let answers = answers(&host, script::at_rest(build, &host).await).await;
    names.extend(surface::of_host(build, &host).await);
    script::under_way(&host).await;
    names.extend(surface::metrics(&host).await);
    stop(host, kind).await;
    Played { store, answers, names, archives: Vec::new() }
}

async fn play_subject(build: &Build, kind: StoreKind, subject: Subject) -> Played {
    let store = Store::empty(kind);
    let [first, second] = subject.clocks();
    let first = recording_options(build, &store, first).await;
    let mut broker = NatsServer::start(&["t.>"]).await.expect("nats-server is installed");
    let host = start(first.env("STEAD_BROKERS", &format!("nats://{}", broker.address))).await;
    subject.lasting(build, &host, &broker).await;
    let mut archives = Vec::new();
    if subject == Subject::Rooms {
        archives.push((kind.bulk_file(), rooms::begin_bulk_run(build, &host).await));
    }
    host.terminate(STOP_WITHIN).await;
    broker.kill().await;
    if subject == Subject::Topics {
        archives.push((kind.stream_file(), pack(&broker.store(), &[NATS_CONSUMERS])));
    }

    let hooks = Hooks::default();
    let host = start(hooks.steer(recording_options(build, &store, second).await)).await;
    let answers = answers(&host, subject.overdue(&host).await).await;
    let names = surface::of_commands(build, &host, subject.commands()).await;
    if subject == Subject::Atomic {
        atomic::kill_after_a_commit(host, &store, &hooks).await;
    } else if subject == Subject::Rooms {
        rooms::kill_with_a_connection(host, &store).await;
    } else {
        stop(host, kind).await;
    }
    Played { store, answers, names, archives }
}

async fn answers(host: &Host, requests: Vec<Value>) -> String {
    let mut answers = String::new();
    for request in requests {
        let response = ask(host, &request).await;
        answers += &format!("{}\n", json!({"request": request, "response": response}));
    }
    answers
}

async fn stop(host: Host, kind: StoreKind) {
    match kind {
        // So the store has packed events from the first run, and others in its log.
        StoreKind::Sqlite => host.kill(),
        // So no lease has to run out.
        StoreKind::Postgres => host.terminate(STOP_WITHIN).await,
    };
}

async fn recording_options(build: &Build, store: &Store, offset: &str) -> Options {
    store.move_clock(offset).await;
    let mut options = store.options().binary(&build.binary);
    if script::has_admin_method(build, "EraseEntity") {
        // The store keeps the absolute path of this file. It stays in the data directory, under a neutral name.
        options = options
            .under(&["env", "-C", store.data().to_str().expect("a plain path")])
            .env("STEAD_ERASURE_LOG", "/proc/self/cwd/erasures.jsonl");
    }
    options
        .env("LD_PRELOAD", FAKETIME)
        .env("FAKETIME", offset)
        .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
}

fn check_for_this_machine(file: &Path, bytes: &[u8], build: &Build) {
    let folders = [Some(build.source.clone()), Some(std::env::temp_dir()), std::env::home_dir()];
    let repository = crate::files::source("tests").parent().map(Path::to_owned);
    let folders = folders.into_iter().chain([repository]).flatten();
    // Cargo names the folders in there after the hosts of registries.
    for folder in folders.chain(["registry/src".into()]) {
        let folder = format!("{}/", folder.display());
        // A dump has bytes as hexadecimal digits.
        let digits: String = folder.bytes().map(|byte| format!("{byte:02x}")).collect();
        for text in [&folder, &digits] {
            let found = memchr::memmem::find(bytes, text.as_bytes());
            assert!(found.is_none(), "{} names {folder}", file.display());
        }
    }
}
