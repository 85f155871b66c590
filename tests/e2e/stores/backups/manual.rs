//! The drills of docs/operate/backups.md, word for word.

use std::process::Stdio;
use std::time::Duration;

use stead_tests::cart::GUEST;
use stead_tests::cluster::KEY;
use stead_tests::host::Options;
use stead_tests::postgres::Server;
use stead_tests::{Host, files};
use tokio::process::Command;

const DRILL_WITHIN: Duration = Duration::from_secs(180);

/// Runs the commands under a heading until one fails, and returns all that they print. Only the
/// addresses differ from the defaults, because tests run side by side.
async fn follow(heading: &str, number: u8, given: (&str, &str)) -> String {
    let page = std::fs::read_to_string(files::source("docs/operate/backups.md")).unwrap();
    let section = page.split_once(&format!("\n### {heading}\n")).expect("the heading").1;
    let commands = section.split_once("```sh\n").unwrap().1.split_once("```").unwrap().0;
    let dir = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(files::binary(), dir.path().join("stead")).unwrap();
    let output = dir.path().join("output");
    let file = std::fs::File::create(&output).unwrap();
    let [.., high, low] = std::process::id().to_be_bytes();
    let own = format!("127.{}.{high}.{low}", 252 + number);
    let mut shell = Command::new("bash")
        .args(["-e", "-c", commands])
        .current_dir(dir.path())
        .env("PATH", format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap()))
        .env(given.0, given.1)
        .env("STEAD_CACHE", files::cache())
        .env("STEAD_LISTEN", format!("{own}:7832"))
        .env("STEAD_ADMIN", format!("{own}:7833"))
        .envs(commands.contains("STEAD_STORE").then(|| ("STEAD_PEER", format!("{own}:7834"))))
        .env("STEAD_URL", format!("http://{own}:7832"))
        .env("STEAD_ADMIN_URL", format!("http://{own}:7833"))
        .stdin(Stdio::null())
        .stdout(file.try_clone().unwrap())
        .stderr(file)
        .process_group(0)
        .spawn()
        .unwrap();
    let group = shell.id().unwrap() as i32;
    let ended = tokio::time::timeout(DRILL_WITHIN, shell.wait()).await;
    let is_done = matches!(ended, Ok(Ok(status)) if status.success());
    if !is_done {
        // SAFETY: kill takes two numbers. The group is the shell's, with the node that it started.
        unsafe { libc::kill(-group, libc::SIGKILL) };
    }
    let output = std::fs::read_to_string(output).unwrap();
    assert!(is_done, "{output}");
    output
}

#[tokio::test]
async fn the_drill_for_a_single_node_shows_its_entities() {
    let host = Host::with_guest(GUEST).await;
    host.add("lovelace", "kettle", 1).await.ok();
    let data = host.data().display().to_string();
    let output = follow("Drill for a single node", 0, ("DATA", &data)).await;
    assert!(output.contains("lovelace") && output.contains("restored with --paused"), "{output}");
    host.add("lovelace", "kettle", 1).await.ok();
}

#[tokio::test]
async fn the_drill_for_a_cluster_shows_its_entities_and_leaves_it_alone() {
    let server = Server::start(&["fsync=off"]);
    server.sql("postgres", "CREATE DATABASE stead");
    let options = Options::default().env("STEAD_STORE", &server.url("stead"));
    let options = options.env("STEAD_CLUSTER_KEY", KEY).env("STEAD_PEER", "127.0.0.1:0");
    let host = options.env("STEAD_SHARDS", "16").start().await;
    host.deploy(GUEST).await;
    host.add("lovelace", "kettle", 1).await.ok();
    let id = server.sql("stead", "SELECT encode(cluster_id, 'hex') FROM cluster");

    let url = server.url("");
    let output = follow("Drill for a cluster", 1, ("SERVER", url.trim_end_matches('/'))).await;
    assert!(output.contains("lovelace") && !output.contains(&id), "{output}");
    assert!(output.contains("`stead store resume`: the store is a detached copy"), "{output}");
    host.add("lovelace", "kettle", 1).await.ok();
    for metric in ["stead_peer_handshakes_refused_total", "stead_gossip_packets_refused_total"] {
        assert_eq!(host.metric(metric).await, 0.0, "{metric}");
    }
}
