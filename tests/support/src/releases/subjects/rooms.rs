//! What clients have left unfinished: a connection, a reading of the feed, and a run of `stead bulk`.

use std::path::Path;

use serde_json::{Value, json};

use crate::cli::run;
use crate::host::Host;
use crate::releases::Build;
use crate::releases::questions::post;
use crate::releases::script::{send, wait_for};
use crate::releases::stores::{Store, pack};

/// The room whose connection is open when the host dies.
pub const JOINED: &str = "joined";
/// The room whose notes are positions of the feed: one of an era that has ended, and one of the open era.
pub const POSITIONS: &str = "positions";
/// The room of the bulk run's line that has succeeded.
pub const BULK: &str = "bulk";

pub const DO: &str = "/rooms.v1.Rooms/Do";

/// The second line keeps the run open.
const LINES: &str = "room,order,text\nbulk,say,once\nbroken,crash,never\n";

pub fn status(room: &str) -> Value {
    post(DO, json!({"room": room}))
}

/// The event with the note is the first one after the position.
pub(super) async fn note_feed_position(host: &Host) {
    let feed = host.admin.lines("/v1/feed", &[]).await;
    let position = feed.headers["stead-feed-position"].to_str().expect("text");
    send(host, post(DO, json!({"room": POSITIONS, "order": "say", "text": position}))).await;
}

/// Runs `stead bulk` on the lines in this folder, and returns its report.
pub async fn bulk(build: &Build, host: &Host, folder: &Path, flags: &[&str]) -> Value {
    let mut stead = build.command();
    // The store keeps the absolute path of the progress file, so the folder gets a neutral name.
    let lines = "/proc/self/cwd/lines.csv";
    stead.args(["bulk", "rooms.v1.Rooms/Do", lines, "--attempts=1", "--format=json"]);
    stead.env("STEAD_ADMIN_URL", host.admin.base()).env("STEAD_URL", host.services.base());
    run(stead.args(flags).current_dir(folder)).await.json()
}

/// Returns the packed folder with the run's lines and its progress file.
pub(in crate::releases) async fn begin_bulk_run(build: &Build, host: &Host) -> Vec<u8> {
    let folder = tempfile::tempdir().expect("a directory");
    std::fs::write(folder.path().join("lines.csv"), LINES).expect("a file");
    let report = bulk(build, host, folder.path(), &[]).await;
    assert!(report["succeeded"] == 1 && report["failed"] == 1, "{report}");
    pack(folder.path(), &[])
}

pub(in crate::releases) async fn kill_with_a_connection(host: Host, store: &Store) {
    let services = host.services.clone();
    let listener = tokio::spawn(async move {
        let opening = json!({"room": JOINED, "name": "ada"});
        services.try_post("/rooms.v1.Rooms/Join", &opening).await.is_ok()
    });
    wait_for(&host, status(JOINED), "/names", json!(["ada"])).await;
    host.kill();
    assert!(!listener.await.expect("the listener ends"), "the connection was closed in order");
    store.forget_nodes().await;
}
