//! A run continues after signals, kills, failures, edits and days.

use std::path::Path;
use std::process::Stdio;

use serde_json::json;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions as _, Connection as _};
use stead_common::testing::PATIENCE;
use stead_tests::Host;
use stead_tests::cluster::{with_clock, write_clock};
use stead_tests::endings::GUEST;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::postgres::free_port;

use super::{bulk, command, counts, read, says, write};

pub(super) const RUN: &str = "Ledgers/Run in.csv";
pub(super) const PROGRESS: &str = "in.csv.Ledgers.Run.progress";

pub(super) async fn state(host: &Host, id: &str) -> String {
    let reply = host.services.post("/endings.v1.Ledgers/Run", &json!({"id": id})).await.ok();
    reply["text"].as_str().unwrap().into()
}

/// Each word is a line.
pub(super) fn write_lines(host: &Host, lines: &str) {
    write(host, "in.csv", format!("id,steps {lines}").replace(' ', "\n"));
}

/// The statement must change something.
async fn sql(file: &Path, statement: &'static str) {
    let mut database = SqliteConnectOptions::new().filename(file).connect().await.unwrap();
    assert!(sqlx::query(statement).execute(&mut database).await.unwrap().rows_affected() > 0);
    database.close().await.unwrap();
}

#[tokio::test]
async fn lines_take_effect_once_and_in_order_through_kills() {
    let host = Options::default().admin(&format!("127.0.0.1:{}", free_port())).start().await;
    host.deploy(GUEST).await;
    let lines = (0..100).flat_map(|at| (0..6).map(move |id| format!("{id},emit:{at}. ")));
    write_lines(&host, &lines.collect::<String>());
    let begin = async |options: &str| {
        let before = state(&host, "0").await;
        let running =
            command(&host, &format!("bulk {RUN} {options}")).stdout(Stdio::null()).spawn().unwrap();
        becomes("progress", true, async || state(&host, "0").await != before).await;
        running
    };
    let mut running = begin("--rate 1/h --concurrency 1").await;
    // SAFETY: the process is a child that has not been waited for.
    unsafe { libc::kill(running.id().unwrap() as i32, libc::SIGINT) };
    assert_eq!(running.wait().await.unwrap().code(), Some(1));
    assert_eq!(counts(&bulk(&host, &format!("{RUN} --dry-run")).await), [1, 0, 0, 599]);
    begin("--rate 8 --again").await.kill().await.unwrap();
    let mut running = begin("--rate 200 --attempts 100").await;
    let host = host.kill_and_restart().await;
    assert!(running.wait().await.unwrap().success());
    for id in 0..6 {
        assert_eq!(
            state(&host, &id.to_string()).await,
            (0..100).map(|at| format!("{at}.")).collect::<String>()
        );
    }
}

#[tokio::test]
async fn a_failed_line_holds_back_its_entity_and_the_file_may_be_edited() {
    let host = Host::with_guest(GUEST).await;
    write_lines(&host, "a,emit:1 a,crash a,emit:2 b,need:x b,emit:x b,emit:x");
    let ended = bulk(&host, &format!("{RUN} --attempts 2")).await;
    says(&ended, 3, "--skip-failed");
    assert_eq!(counts(&ended), [3, 1, 1, 1]);
    assert!(!read(&host, "in.rejected.csv").contains("crash"));

    write(&host, "mended.csv", read(&host, "in.csv").replace("need:x", "emit:z"));
    says(&bulk(&host, "Ledgers/Run mended.csv").await, 3, &format!("--progress {PROGRESS}"));
    bulk(&host, "Ledgers/Run in.rejected.csv --dry-run").await.ok();

    write_lines(&host, "a,emit:1 a,crash a,emit:2 b,emit:x b,emit:y");
    says(&bulk(&host, RUN).await, 2, "what was line 7");
    write_lines(&host, "c,emit:new b,emit:x b,emit:x b,emit:x \"a\",emit:1 a,crash a,emit:3");
    assert_eq!(
        counts(&bulk(&host, &format!("{RUN} --attempts 1 --skip-failed")).await),
        [6, 1, 0, 0]
    );
    assert!(read(&host, "in.rejected-2.csv").contains("may have taken effect"));
    assert_eq!(
        [state(&host, "a").await, state(&host, "b").await, state(&host, "c").await],
        ["13", "xxx", "new"]
    );
}

#[tokio::test]
async fn a_call_whose_response_was_lost_is_not_repeated_days_later() {
    let dir = tempfile::tempdir().unwrap();
    let clock = dir.path().join("clock");
    let mut host = with_clock(Options::default(), &clock).start().await;
    host.deploy(GUEST).await;
    write_lines(&host, "a,emit:paid b,crash");
    let words = format!("{RUN} --attempts 1");
    assert_eq!(counts(&bulk(&host, &words).await), [1, 0, 1, 0]);
    for days in [3, 40] {
        sql(&host.dir().join(PROGRESS), "UPDATE outcome SET state = 'sent'").await;
        let stopped = host.terminate(PATIENCE).await;
        write_clock(&clock, days * 24 * 60 * 60);
        let stopped = stopped.start().await.terminate(PATIENCE).await;
        // As if the node had run all the time.
        let store = stopped.data().join(stead_journal::sqlite::FILE);
        sql(&store, "UPDATE store_clock SET confirmed_us = time_us, receipts_us = time_us").await;
        host = stopped.start().await;
        if days == 3 {
            becomes("held receipts", 1.0, async || host.metric("stead_receipts_held").await).await;
            assert_eq!(counts(&bulk(&host, &words).await), [1, 0, 1, 0]);
        } else {
            says(&bulk(&host, &words).await, 3, "unknown whether 2 lines took effect");
            assert_eq!(counts(&bulk(&host, &format!("{words} --skip-failed")).await), [0, 2, 0, 0]);
        }
        assert_eq!(state(&host, "a").await, "paid");
    }
}

#[tokio::test]
async fn a_line_for_an_erased_entity_is_dropped_and_is_not_offered_for_mending() {
    let host = Host::with_guest(GUEST).await;
    let words = format!("{RUN} --attempts 1");
    write_lines(&host, "a,emit:1 b,crash");
    assert_eq!(counts(&bulk(&host, &words).await), [1, 0, 1, 0]);
    host.stead(&["entity", "erase", "Ledgers", "a", "--yes"]).await.ok();
    write_lines(&host, "a,emit:1 b,crash a,emit:2 a,emit:3 c,emit:4");
    let ended = bulk(&host, &format!("{words} --skip-failed")).await;
    says(&ended, 3, "erased after the run began");
    assert_eq!(counts(&ended), [2, 1, 0, 0]);
    assert_eq!(ended.json()["dropped"], 2);
    assert_eq!(ended.json()["dropped_lines"], serde_json::json!([{"first": 4, "last": 5}]));
    assert!(!read(&host, "in.rejected.csv").contains("emit"));
    let text =
        host.stead(&["bulk", "Ledgers/Run", host.dir().join("in.csv").to_str().unwrap()]).await;
    assert_eq!(text.stdout.trim(), "5 lines, 2 succeeded (2 earlier), 1 rejected, 2 dropped");
    for words in ["all dropped lines: 4-5", "restored after the last of them succeeded, at 2"] {
        assert!(text.stderr.contains(words), "{text:?}");
    }
    assert_eq!(state(&host, "a").await, "");
}

#[tokio::test]
async fn runs_of_different_files_in_one_folder_do_not_lock_each_other() {
    let host = Host::with_guest(GUEST).await;
    let run = async |id: usize| {
        write(&host, &format!("{id}.csv"), format!("id,steps\n{id},emit:x\n"));
        bulk(&host, &format!("Ledgers/Run {id}.csv")).await.ok();
    };
    // This run has made its file and not yet locked it. Any write there would need the lock, and a journal.
    write(&host, PROGRESS, "");
    let journal = format!("{PROGRESS}-journal");
    write(&host, &journal, "");
    futures_util::future::join_all((0..8).map(run)).await;
    assert!(host.dir().join(journal).exists());
}
