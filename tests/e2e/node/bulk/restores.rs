//! A run notices that a restore has taken its lines away.

use std::process::Stdio;

use serde_json::json;
use stead_tests::endings::GUEST;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::postgres::free_port;
use stead_tests::{Host, cli};

use super::interruptions::{PROGRESS, RUN, state, write_lines};
use super::{bulk, command, counts, says};

async fn back_up(host: &Host, file: &str) {
    cli::run(&mut command(host, &format!("store backup {file} --data data"))).await.ok();
}

async fn restore(host: Host, file: &str) -> Host {
    let mut restore = command(&host, &format!("store restore {file} --data data"));
    let stopped = host.kill();
    std::fs::remove_dir_all(stopped.data()).unwrap();
    cli::run(&mut restore).await.ok();
    stopped.start().await
}

#[tokio::test]
async fn lost_lines_are_sent_again_once_and_in_order() {
    let host = Options::default().admin(&format!("127.0.0.1:{}", free_port())).start().await;
    host.deploy(GUEST).await;
    write_lines(&host, "a,emit:1 b,crash");
    assert_eq!(counts(&bulk(&host, &format!("{RUN} --attempts 1")).await), [1, 0, 1, 0]);
    back_up(&host, "during").await;

    // The crashing line keeps the command running through the restore.
    write_lines(&host, "a,emit:1 b,crash a,emit:2 a,emit:3");
    let words = format!("bulk {RUN} --attempts 100 --concurrency 1");
    let mut running = command(&host, &words).stdout(Stdio::null()).spawn().unwrap();
    becomes("the new lines", true, async || state(&host, "a").await == "123").await;
    let host = restore(host, "during").await;
    becomes("the lost lines", true, async || state(&host, "a").await == "123").await;
    running.kill().await.unwrap();

    let words = format!("{RUN} --attempts 1 --skip-failed");
    assert_eq!(counts(&bulk(&host, &words).await), [3, 1, 0, 0]);
    let host = restore(host, "during").await;
    assert_eq!(counts(&bulk(&host, &format!("{RUN} --dry-run")).await), [1, 1, 0, 2]);
    let report = bulk(&host, RUN).await.json();
    assert!(report["warnings"].to_string().contains("send 2 lines again"), "{report}");
    assert_eq!(state(&host, "a").await, "123");
}

#[tokio::test]
async fn overlapping_jobs_of_one_method_both_finish_and_notice_a_restore() {
    let host = Host::with_guest(GUEST).await;
    write_lines(&host, "a,emit:0 b,emit:0");
    bulk(&host, RUN).await.ok();
    let job = |mark: &str| format!("Ledgers/Run --entities --set steps=emit:{mark}");
    let states = async |host: &Host| [state(host, "a").await, state(host, "b").await];
    for mark in ["1", "2"] {
        let words = format!("bulk {} --again --rate 1/h --concurrency 1", job(mark));
        let mut running = command(&host, &words).spawn().unwrap();
        becomes("the first line", true, async || states(&host).await.concat().contains(mark)).await;
        running.kill().await.unwrap();
    }
    back_up(&host, "during").await;
    let finish = async |host: &Host| {
        for mark in ["1", "2"] {
            bulk(host, &job(mark)).await.ok();
        }
        assert_eq!(states(host).await, ["012", "012"]);
    };
    finish(&host).await;
    finish(&restore(host, "during").await).await;
}

#[tokio::test]
async fn abandoned_runs_neither_pile_up_nor_block_later_ones() {
    let host = Options::default().start().await;
    let update = async |change: &str, run: u64, job: u64| {
        let description = format!("job {job}, at checkpoint {run:x}-1");
        let request = json!({"change": change, "task": "7", "description": description});
        host.admin.post(&format!("/v1/bulk-runs/{run}:update"), &request).await.ok()
    };
    let is_open = async |run: u64| update("NONE", run, 0).await["open"] == true;
    for (run, job) in [(1, 1), (2, 2), (3, 1)] {
        update("OPEN", run, job).await;
    }
    assert_eq!([is_open(1).await, is_open(2).await], [false, true]);
    for run in 4..=103 {
        update("OPEN", run, run).await;
    }
    assert_eq!([is_open(2).await, is_open(3).await], [false, true]);
    assert!(update("CLOSE", 103, 103).await["rival"].is_null());
}

#[tokio::test]
async fn a_run_stops_where_it_cannot_repeat_lost_lines_safely() {
    let host = Host::with_guest(GUEST).await;
    host.admin.post("/v1/bulk-runs/1:update", &json!({"change": "OPEN"})).await.ok();
    let outdated = json!({"change": "CLOSE", "replaces": "another description"});
    host.admin.post("/v1/bulk-runs/1:update", &outdated).await.refused(409, "aborted");

    let replicated = "Boards/Run in.csv";
    write_lines(&host, "a,emit:1 b,crash");
    let words = format!("bulk {replicated} --rate 1/h --concurrency 1");
    let mut running = command(&host, &words).spawn().unwrap();
    becomes("the first line", json!("1"), async || {
        host.services.post("/endings.v1.Boards/Run", &json!({"id": "a"})).await.ok()["text"].clone()
    })
    .await;
    running.kill().await.unwrap();
    back_up(&host, "backup").await;
    bulk(&host, replicated).await.ok();
    assert_eq!(counts(&bulk(&host, &format!("{RUN} --attempts 1")).await), [1, 0, 1, 0]);

    let host = restore(host, "backup").await;
    says(&bulk(&host, replicated).await, 3, "would run a second time");
    assert_eq!(counts(&bulk(&host, replicated).await), [2, 0, 0, 0]);
    says(&bulk(&host, &format!("{RUN} --skip-failed")).await, 3, &format!("delete {PROGRESS}"));
}
