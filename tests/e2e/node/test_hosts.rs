//! The process that the test kits start. The examples `manual` test its clock through each kit.

use std::process::Stdio;

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::files;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::Command;

#[tokio::test]
async fn a_test_host_ends_with_its_test_and_leaves_nothing() {
    let temporary = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(files::binary());
    command.arg("test-host").env("TMPDIR", temporary.path()).env("STEAD_CACHE", files::cache());
    // It is meant for another host.
    command.env("STEAD_STORE", "postgres://127.0.0.1:9/none");
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut host = command.spawn().expect("it starts");
    let (mut stdin, stdout) =
        (host.stdin.take().expect("stdin"), host.stdout.take().expect("stdout"));
    let mut lines = BufReader::new(stdout).lines();
    let mut ask = async |request: String| {
        stdin.write_all(format!("{request}\n").as_bytes()).await.expect("it reads");
        lines.next_line().await.expect("it writes").expect("a line")
    };
    let start = json!({"start": {"module": files::guest("shopping-cart"), "now": 5_000}});
    let started = ask(start.to_string()).await;
    assert!(started.starts_with("ok http") && started.ends_with("%205000"), "{started}");
    for wrong in ["no JSON".into(), json!({"advance": u64::MAX}).to_string()] {
        assert!(ask(wrong).await.starts_with("error "));
    }
    assert_eq!(ask(json!({"advance": 1_000}).to_string()).await, "ok 6000");
    let left = || std::fs::read_dir(temporary.path()).expect("a folder").count();
    assert_eq!(left(), 1);

    // All that the host sees of a test that is killed.
    drop((stdin, lines));
    let ended = tokio::time::timeout(PATIENCE, host.wait()).await;
    assert!(ended.expect("it ends").expect("a status").success());
    assert_eq!(left(), 0);
}
