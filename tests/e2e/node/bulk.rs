//! `stead bulk` and `stead call --as-operator`.

mod exports;
mod inputs;
mod interruptions;
mod restores;

use serde_json::{Value, json};
use stead_tests::cli::{self, Ended};
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::{Host, cart, files};
use tokio::process::Command;

/// Runs in the host's folder.
fn command(host: &Host, words: &str) -> Command {
    let mut command = Command::new(files::binary());
    command.args(words.split_whitespace()).args(["--format", "json"]).current_dir(host.dir());
    command.env("STEAD_URL", host.services.base()).env("STEAD_ADMIN_URL", host.admin.base());
    command.kill_on_drop(true);
    command
}

async fn bulk(host: &Host, words: &str) -> Ended {
    cli::run(&mut command(host, &format!("bulk {words}"))).await
}

fn write(host: &Host, name: &str, content: impl AsRef<[u8]>) {
    std::fs::write(host.dir().join(name), content).unwrap();
}

fn read(host: &Host, name: &str) -> String {
    std::fs::read_to_string(host.dir().join(name)).unwrap()
}

#[track_caller]
fn counts(ended: &Ended) -> [Value; 4] {
    let report = ended.json();
    ["succeeded", "rejected", "failed", "left"].map(|name| report[name].clone())
}

#[track_caller]
fn says(ended: &Ended, code: i32, words: &str) {
    assert!(ended.code == code && ended.stderr.contains(words), "{words}: {ended:?}");
}

#[tokio::test]
async fn only_the_highest_role_calls_internal_methods_and_the_log_says_so() {
    let (all, deploy) = ("all-0123456789abcdef", "deploy-0123456789abcdef");
    let host =
        Options::default().admin_token(all).env("STEAD_ADMIN_DEPLOY_TOKEN", deploy).start().await;
    host.deploy("fraud-check").await;
    let payment = r#"{"paymentId":"one","card":"visa","cents":5}"#;
    write(&host, "in.jsonl", payment.replace("one", "two"));
    let run = async |token, words: &str| {
        cli::run(command(&host, words).env("STEAD_ADMIN_TOKEN", token)).await
    };
    let one = format!("call Card/Paid {payment} --as-operator --idempotency-key k");
    says(&run(all, &format!("call Card/Paid {payment}")).await, 3, "no method Paid");
    for words in [&*one, "bulk Card/Paid in.jsonl"] {
        says(&run(deploy, words).await, 3, "needs the role");
        run(all, words).await.ok();
    }
    assert_eq!(run(all, &one).await.json()["payments"], 1);
    assert_eq!(host.services.get("/cards/visa/window").await.ok()["payments"], 2);
    host.logs("an operator calls a method").await;
    host.logs("an operator began a bulk run").await;

    let lesser = stead_tests::Client::new(host.admin.base())
        .with_header("authorization", &format!("Bearer {deploy}"));
    lesser.post("/v1/bulk-runs/1:call", &json!({})).await.refused(403, "permission_denied");
    for (body, words) in [
        (json!({"calls": vec![json!({}); 1_001]}), "the limit is 1000"),
        (json!({"timeout": "-1s"}), "negative"),
    ] {
        let message =
            host.admin.post("/v1/bulk-runs/1:call", &body).await.refused(400, "invalid_argument");
        assert!(message.contains(words), "{message}");
    }
    says(&run(all, "bulk FraudCheck/Check in.jsonl").await, 2, "streams");
    says(&run(all, "bulk Card/Pad in.jsonl").await, 3, "no method Pad");
}

#[tokio::test]
async fn each_entity_gets_one_call_in_each_run() {
    let host = Host::with_guest(cart::GUEST).await;
    for user in ["ada", "bob"] {
        host.add(user, "tea", 1).await.ok();
    }
    assert!(host.cart("only-read").await.is_empty());
    for (more, tea) in
        [("--dry-run", 1), ("", 3), ("", 3), ("--again --dry-run", 3), ("--again", 5)]
    {
        let words =
            format!("ShoppingCart/AddItem --entities --set productId=tea --set quantity=2 {more}");
        assert_eq!(bulk(&host, &words).await.ok().json()["lines"], 2);
        assert_eq!([host.cart("ada").await["tea"], host.cart("bob").await["tea"]], [tea; 2]);
    }
}

#[tokio::test]
async fn a_query_keeps_its_rows_although_the_calls_change_them() {
    let host = Host::with_guest("queries").await;
    write(&host, "lots.csv", "id\na\nb\nc\n");
    bulk(&host, "Lot/Offer lots.csv").await.ok();
    let count = async |what: &str| {
        let query = format!("SELECT id FROM lots WHERE {what}");
        host.admin.post("/stead.admin.v1.Admin/RunQuery", &json!({"query": query})).await.json()["rowCount"].clone()
    };
    becomes("the lots", json!(3), async || count("bid_count = 0").await).await;
    let raise = |more: &str| {
        let mut raise = command(&host, &format!("bulk Lot/Raise {more}"));
        raise.args(["--query", "SELECT id, top_cents + 5 AS cents FROM lots ORDER BY top_cents"]);
        raise
    };
    let mut slow = raise("--rate 1/h").spawn().unwrap();
    becomes("the first bid", json!(1), async || count("bid_count = 1").await).await;
    says(&cli::run(&mut raise("")).await, 1, "another `stead bulk`");
    slow.kill().await.unwrap();
    says(&cli::run(&mut raise("--progress elsewhere")).await, 3, "an unfinished run");
    assert_eq!(counts(&cli::run(&mut raise("")).await), [3, 0, 0, 0]);
    becomes("all bids", json!(3), async || count("bid_count = 1 AND top_cents = 5").await).await;
}
