//! Commands whose reader has gone, as in `stead logs --follow | head -1`.

use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Output, Stdio};

use serde_json::json;
use stead_common::testing::PATIENCE;
use stead_tests::model::EVERY_KIND;
use stead_tests::{Host, files};
use tokio::process::Command;

/// Every write fails with EPIPE. The child of another test could keep a real pipe open for a moment.
fn closed_pipe() -> Stdio {
    let (writer, _reader) = UnixStream::pair().expect("a pair of sockets");
    writer.shutdown(Shutdown::Write).expect("it shuts down");
    OwnedFd::from(writer).into()
}

async fn run_unread(host: &Host, arguments: &[&str]) -> Output {
    let process = Command::new(files::binary())
        .args(arguments)
        .env("STEAD_URL", host.services.base())
        .env("STEAD_ADMIN_URL", host.admin.base())
        .stdout(closed_pipe())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("it starts");
    let ended = tokio::time::timeout(PATIENCE, process.wait_with_output()).await;
    ended.expect("it ends").expect("its output")
}

#[tokio::test]
async fn following_the_logs_ends_without_a_reader() {
    let host = Host::with_guest("chatty").await;
    host.services.post("/chatty.v1.Diary/Write", &json!({"id": "ada", "text": "one"})).await.ok();
    let ended = run_unread(&host, &["logs", "--follow"]).await;
    assert!(ended.status.success() && ended.stderr.is_empty(), "{ended:?}");
}

#[tokio::test]
async fn a_streamed_call_warns_once_and_still_reports_its_failure() {
    let host = Host::with_guest(EVERY_KIND).await;
    let request = json!({"groups": [
        {"steps": [{"reply": {"message": "one"}}]},
        {"steps": [{"reply": {"message": "two"}}]},
        {"steps": [{"fail": {"message": "enough"}}]},
    ]});
    let request = request.to_string();
    let ended = run_unread(&host, &["call", "ActionModel/ProcessStreamedOut", &request]).await;
    let stderr = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(3), "{stderr}");
    assert_eq!(stderr.matches("the call goes on").count(), 1, "{stderr}");
}

#[tokio::test]
async fn a_usage_error_that_hides_a_password_keeps_its_exit_code() {
    let mut command = Command::new(files::binary());
    command.args(["logs", "postgres://ada:secret@127.0.0.1/shop"]).stderr(closed_pipe());
    let status = command.status().await.expect("it runs");
    assert_eq!(status.code(), Some(2));
}
