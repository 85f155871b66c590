//! What functions print, and why they crash.

use std::process::Stdio;

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::eventually::eventually;
use stead_tests::{Host, files};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

const GUEST: &str = "chatty";
const DIARY: &str = "/chatty.v1.Diary/Write";

fn words(id: &str, text: &str) -> Value {
    json!({"id": id, "text": text})
}

/// Everything that functions have printed, as `(source, text)`.
async fn printed(host: &Host, arguments: &[&str]) -> Vec<(String, String)> {
    let arguments = [&["logs", "--format", "json"], arguments].concat();
    let ended = host.stead(&arguments).await.ok();
    let text = |entry: &Value, field: &str| entry[field].as_str().unwrap_or_default().to_owned();
    let entry = |line: &str| {
        let entry: Value = serde_json::from_str(line).expect("JSON");
        let crash = text(&entry, "crash");
        let source = [text(&entry, "entity_id"), text(&entry, "during"), crash];
        (source.join(" ").trim().to_owned(), text(&entry, "text"))
    };
    ended.stdout.lines().map(entry).collect()
}

#[tokio::test]
async fn what_a_function_prints_is_shown_with_its_source_and_not_again_at_a_replay() {
    let host = Host::with_guest(GUEST).await;
    host.services.post(DIARY, &words("ada", "one")).await.ok();
    host.services.post(DIARY, &words("bob", "two")).await.ok();
    host.stead(&["entity", "passivate", "Diary/ada"]).await.ok();
    host.services.post(DIARY, &words("ada", "three")).await.ok();
    let said = |id: &str, text: &str| {
        (format!("{id} Write"), format!("writing {text:?}\napplied {text:?}"))
    };
    let all = [said("ada", "one"), said("bob", "two"), said("ada", "three")];
    assert_eq!(printed(&host, &[]).await, all);
    assert_eq!(printed(&host, &["--newest", "1"]).await, all[2..]);
    let of_ada = printed(&host, &["--service", "Diary", "--entity", "ada"]).await;
    assert_eq!(of_ada, [all[0].clone(), all[2].clone()]);
    assert_eq!(printed(&host, &["--service", "Radio"]).await, []);
    let text = host.stead(&["logs"]).await.ok().stdout;
    assert!(text.contains("Diary/ada Write  writing \"one\"\n    applied \"one\"\n"), "{text}");
}

#[tokio::test]
async fn a_panic_is_told_everywhere_with_its_message_and_its_place() {
    let host = Host::with_guest(GUEST).await;
    host.services.post(DIARY, &words("ada", "panic")).await.refused(500, "internal");
    let shown = printed(&host, &[]).await;
    assert_eq!(shown[0], ("ada Write".to_owned(), "writing \"panic\"".to_owned()));
    let (source, reason) = &shown[1];
    assert!(source.starts_with("ada ") && source.ends_with(" trap"), "{source}");
    let place = "panicked at tests/guests/chatty/src/lib.rs:";
    assert!(reason.contains(place) && reason.contains("as told"), "{reason}");
    let entity = host.stead(&["entity", "get", "Diary/ada"]).await.ok().stdout;
    assert!(entity.contains(place) && entity.contains("as told"), "{entity}");
    host.logs(place).await;
}

#[tokio::test]
async fn output_is_followed_while_an_action_still_waits() {
    let host = Host::with_guest(GUEST).await;
    let mut following = Command::new(files::binary())
        .args(["logs", "--follow"])
        .env("STEAD_ADMIN_URL", host.admin.base())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .expect("it starts");
    let mut lines = BufReader::new(following.stdout.take().expect("a pipe")).lines();
    let hello = words("", "hello");
    let call = host.services.post("/chatty.v1.Radio/Say", &hello);
    let line = tokio::select! {
        line = lines.next_line() => line.expect("readable").expect("a line"),
        answer = call => panic!("the action has ended: {answer:?}"),
        () = tokio::time::sleep(PATIENCE) => panic!("nothing is shown"),
    };
    assert!(line.ends_with("Radio Say  hello"), "{line}");
}

#[tokio::test]
async fn the_feed_of_output_can_be_read_over_http_and_is_bounded() {
    let host = Host::with_guest(GUEST).await;
    let long = "x".repeat(100_000);
    host.services.post(DIARY, &words("ada", &long)).await.ok();
    let answer = host.admin.get("/v1/output").await;
    assert!(answer.text().starts_with("data:"), "{}", answer.text());
    let text = eventually("the output", async || {
        let shown = printed(&host, &[]).await;
        shown.into_iter().next().map(|(_, text)| text).ok_or_else(|| "nothing".to_owned())
    })
    .await;
    assert!(text.len() < 17_000 && text.starts_with('['), "{} bytes", text.len());
    assert!(text.ends_with("x\""));
    let refused = host.admin.get("/v1/output?newest=1001").await.refused(400, "invalid_argument");
    assert!(refused.contains("the limit is 1000"), "{refused}");
}
