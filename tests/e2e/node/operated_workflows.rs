//! Operators find workflows and act on them, and callers wait for their ends.

mod callers;
mod parents;

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::cli::{Ended, stead};
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::releases::stores::{Store, StoreKind};
use stead_tests::{Host, files};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

const GUEST: &str = "sagas";

async fn call(host: &Host, method: &str, request: Value) -> Value {
    host.services.post(&format!("/sagas.v1.{method}"), &request).await.ok()
}

async fn start(host: &Host, id: &str, orders: &[&str]) {
    call(host, "Sagas/Start", json!({"id": id, "orders": orders})).await;
}

async fn set_gate(host: &Host, id: &str, closed: bool) {
    call(host, "Gates/Set", json!({"id": id, "closed": closed})).await;
}

async fn outcome(host: &Host, id: &str) -> Value {
    call(host, "Sagas/Outcome", json!({"id": id})).await
}

async fn workflows(host: &Host, line: &str) -> Ended {
    let words = ["--format=json", "workflows"].into_iter().chain(line.split(' '));
    host.stead(&words.collect::<Vec<_>>()).await
}

/// Sorted, as `ID:STATE`.
fn states(list: &Value) -> String {
    let all = list["workflows"].as_array().expect("workflows").iter();
    let mut all: Vec<_> = all.map(|it| format!("{}:{}", it["id"], it["state"])).collect();
    all.sort();
    all.join(" ").replace('"', "").to_lowercase()
}

async fn lists(host: &Host, query: &str, expected: &str) {
    let look = async || states(&host.admin.get(&format!("/v1/workflows?{query}")).await.ok());
    becomes("the list", expected.to_owned(), look).await;
}

async fn dropped(host: &Host, work: &str, reason: &str, count: u64) {
    let name = format!("stead_dropped_work_total{{work=\"{work}\",reason=\"{reason}\"}} ");
    let look = async || -> Option<u64> {
        host.metrics().await.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok())
    };
    becomes(&name, Some(count), look).await;
}

/// The gate in the request of each step, as a replay gives it.
async fn requests(host: &Host, id: &str) -> Vec<Value> {
    let listed = host.admin.get(&format!("/v1/entities/saga/{id}/events")).await.ok();
    let mut gates = Vec::new();
    for event in listed["events"].as_array().expect("events") {
        if event["type"] == "stead.workflow.v1.StepScheduled" && event["json"]["attempt"] == 1 {
            let seq = event["seq"].as_str().expect("a number");
            let step =
                host.admin.get(&format!("/v1/workflows/saga/{id}/requests/{seq}")).await.ok();
            assert_eq!(step["changed"], false, "{step}");
            gates.push(step["request"]["json"]["id"].clone());
        }
    }
    gates
}

#[tokio::test]
async fn an_operator_finds_workflows_and_brings_each_to_its_end() {
    let host = &Host::with_guest(GUEST).await;
    set_gate(host, "undo-charge", true).await;
    set_gate(host, "ship", true).await;
    start(host, "a", &["pass reserve", "pass charge", "fail"]).await;
    start(host, "b", &["pass ship"]).await;
    start(host, "c", &["commit", "pass ship"]).await;
    start(host, "d", &["pass reserve", "crash"]).await;
    start(host, "e", &["sleep"]).await;
    lists(host, "", "a:stuck b:retrying c:retrying d:crashed e:running").await;
    host.problems_become("crashed_workflows:1 stuck_workflows:1").await;
    let status = host.stead(&["status"]).await.stdout;
    assert!(status.contains("stead workflows list sagas.v1.Sagas --state stuck"), "{status}");
    assert!(status.contains(r#"workflow "a", at the step ""#), "{status}");
    let counted = host.admin.get("/v1/workflows:count?entityType=saga").await.ok();
    let retrying = json!({"state": "RETRYING", "count": 2, "countIsMinimum": false});
    assert!(counted["counts"].as_array().expect("counts").contains(&retrying), "{counted}");
    for (line, expected) in [
        ("list Sagas --state compensating,paused", "a:stuck"),
        ("list --step ship --newer-than 1d", "b:retrying c:retrying"),
        ("list --older-than 1d", ""),
    ] {
        assert_eq!(states(&workflows(host, line).await.ok().json()), expected);
    }
    let stuck = host.stead(&["workflows", "show", "saga/a"]).await.ok().stdout;
    let words = stuck.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("charge (undo) Gates/Pass undo-charge retrying 1"), "{stuck}");
    for (line, code, words) in [
        ("skip Sagas", 2, "--all"),
        ("terminate Sagas --all --older-than 30 --yes", 2, "no unit"),
        ("skip Sagas --all", 2, "--yes"),
        ("terminate Sagas a --dry-run", 2, "needs --all"),
        ("skip Sagas a --step reserve", 3, "failed_precondition"),
        ("resume Sagas a", 3, "its state is stuck"),
        ("cancel Sagas a", 3, "being undone already"),
        ("terminate Sagas none", 3, "not been started"),
        ("list Gates", 3, "no deployed workflow"),
        ("list --page-token 1.x", 3, "page_token"),
    ] {
        let ended = workflows(host, line).await;
        assert!(ended.code == code && ended.stderr.contains(words), "{line}: {ended:?}");
    }

    assert_eq!(workflows(host, "terminate Sagas --all --dry-run").await.ok().json()["matched"], 5);
    assert_eq!(workflows(host, "retry Sagas --all --step ship").await.ok().json()["changed"], 2);
    lists(host, "step=ship", "b:failed c:paused").await;
    host.problems_become("crashed_workflows:1 paused_workflows:1 stuck_workflows:1").await;
    set_gate(host, "ship", false).await;
    call(host, "Sagas/Nudge", json!({"id": "e"})).await;
    for line in [
        "resume Sagas --all",
        "skip Sagas a --reason refunded",
        "terminate Sagas d",
        "cancel saga/e",
    ] {
        workflows(host, line).await.ok();
    }
    lists(host, "", "a:failed b:failed c:completed d:terminated e:cancelled").await;
    assert!(host.findings("notice").await.contains(&"failed_workflows:2".to_owned()));
    assert_eq!(requests(host, "a").await, ["reserve", "charge", "undo-charge", "undo-reserve"]);
    for seq in [0, 1, u64::MAX] {
        let path = format!("/v1/workflows/saga/a/requests/{seq}");
        host.admin.get(&path).await.refused(404, "not_found");
    }
    assert_eq!(workflows(host, "show saga a").await.ok().json()["acts"][0]["reason"], "refunded");
    let failed = host.stead(&["workflows", "list", "--state=failed"]).await.ok().stdout;
    assert!(failed.contains("1 skipped compensation"), "{failed}");
    becomes("the ends", 5.0, async || host.metric("stead_workflow_ends_total").await).await;
    for words in
        ["is stuck", "is paused", "ended as failed", "1 skipped compensation", "1 unread signal"]
    {
        host.logs(words).await;
    }
    // One was skipped, and the termination has left one undone.
    dropped(host, "compensation", "operator", 2).await;
    dropped(host, "step", "operator", 1).await;
    dropped(host, "signal", "cancellation", 1).await;
    let status = outcome(host, "a").await;
    assert_eq!(status["compensated"], json!(["reserve"]));
    host.passivate("saga", "a").await;
    assert_eq!(outcome(host, "a").await, status);

    assert_eq!(requests(host, "b").await[0], "ship");
    host.stead(&["entity", "delete", "saga", "b"]).await.ok();
    for seq in 1..=3 {
        let path = format!("/v1/workflows/saga/b/requests/{seq}");
        host.admin.get(&path).await.refused(404, "not_found");
    }
    host.stead(&["entity", "erase", "saga", "a", "--yes"]).await.ok();
    lists(host, "states=FAILED", "").await;
    host.admin.post("/v1/entities/saga/b:restore", &json!({})).await.ok();
    lists(host, "states=FAILED", "b:failed").await;
}

#[tokio::test]
async fn the_log_says_that_an_erasure_may_have_dropped_signals() {
    let host = &Host::with_guest(GUEST).await;
    start(host, "a", &["sleep"]).await;
    call(host, "Sagas/Nudge", json!({"id": "a"})).await;
    host.admin.post("/v1/entities/saga/a:erase", &json!({})).await.ok();
    host.logs("an erased workflow may have had unread signals").await;
}

#[tokio::test]
async fn a_workflow_is_found_at_each_of_its_paused_steps() {
    let host = &Host::with_guest(GUEST).await;
    set_gate(host, "mail", true).await;
    set_gate(host, "credit", true).await;
    start(host, "a", &["commit", "all mail credit"]).await;
    start(host, "b", &["commit", "all mail"]).await;
    lists(host, "states=PAUSED&step=mail", "a:paused b:paused").await;
    lists(host, "states=PAUSED&step=credit", "a:paused").await;
    set_gate(host, "credit", false).await;
    assert_eq!(workflows(host, "resume Sagas --all --step credit").await.ok().json()["changed"], 1);
    lists(host, "step=credit", "").await;
    lists(host, "step=mail", "a:paused b:paused").await;
}

#[tokio::test]
async fn during_a_canary_the_request_of_a_step_comes_from_the_workflows_own_module() {
    let host = &Host::with_guest(GUEST).await;
    let changed = files::renamed(GUEST, "undo-", "back-");
    let module = changed.path().display().to_string();
    host.stead(&["deploy", &module, "--canary", "99%"]).await.ok();
    start(host, "a", &["pass charge", "fail"]).await;
    outcome(host, "a").await;
    assert_eq!(requests(host, "a").await, ["charge", "back-charge"]);
}

#[tokio::test]
async fn a_cancellation_compensates_a_step_whose_result_is_a_dead_letter() {
    let host = stead_tests::host::Options::default().argument("--effect-tries=1").start().await;
    host.deploy(GUEST).await;
    start(&host, "a", &["pass charge", "crash"]).await;
    let crashed =
        async || host.admin.get("/v1/deadLetters").await.ok()["deadLetters"][0]["crashed"].clone();
    for line in ["retry saga a", "cancel saga a"] {
        becomes("the dead letter", json!(true), crashed).await;
        workflows(&host, line).await.ok();
    }
    assert_eq!(outcome(&host, "a").await["compensated"], json!(["charge"]));
    assert_eq!(acts(&host, "a").await, ["retried", "cancelled"]);

    start(&host, "b", &["nap", "crash"]).await;
    becomes("the timer has failed", true, async || {
        host.entity("saga", "b").await["timers"][0]["tries"].as_u64() > Some(0)
    })
    .await;
    assert_eq!(workflows(&host, "retry saga --all").await.ok().json()["changed"], 1);
    assert_eq!(acts(&host, "b").await, ["retried"]);
    lists(&host, "", "a:cancelled b:crashed").await;

    start(&host, "c", &["pass charge", "crash"]).await;
    becomes("the dead letter", json!(true), crashed).await;
    workflows(&host, "terminate saga c").await.ok();
    assert_eq!(crashed().await, Value::Null);
}

#[tokio::test]
#[ignore = "long"]
async fn a_workflow_that_cannot_be_loaded_is_listed_as_crashed_until_it_continues() {
    let host = &stead_tests::host::Options::default().argument("--effect-tries=1").start().await;
    host.deploy(GUEST).await;
    start(host, "a", &["child b", "sleep"]).await;
    lists(host, "", "a:running b:running").await;
    let changed = files::renamed(GUEST, "Execute", "Perform");
    host.stead(&["deploy", changed.path().to_str().expect("a path"), "--force", "--verify=none"])
        .await
        .ok();
    workflows(host, "cancel child b").await.ok();
    lists(host, "", "a:crashed b:cancelled").await;
    let letters = async || host.admin.get("/v1/deadLetters").await.ok()["deadLetters"] != json!([]);
    becomes("the dead letter", true, letters).await;
    host.stead(&["rollback", "--force"]).await.ok();
    becomes("the retry", 0, async || workflows(host, "retry saga a").await.code).await;
    lists(host, "states=RUNNING", "").await;
}

#[tokio::test]
async fn a_waiting_workflow_that_cannot_be_loaded_is_crashed_until_a_retry_or_a_signal() {
    let host = &Host::with_guest(GUEST).await;
    for id in ["a", "b"] {
        start(host, id, &["pass charge", "signal", "sleep"]).await;
        becomes("the step", json!("SUCCEEDED"), async || {
            host.admin.get(&format!("/v1/workflows/saga/{id}")).await.ok()["steps"][0]["state"]
                .clone()
        })
        .await;
    }
    let changed = files::renamed(GUEST, "Pass", "Walk");
    let module = changed.path().display().to_string();
    host.stead(&["deploy", &module, "--force", "--verify=none"]).await.ok();
    let nudge =
        async |id: &str| host.services.post("/sagas.v1.Sagas/Nudge", &json!({"id": id})).await;
    for id in ["a", "b"] {
        nudge(id).await.refused(503, "unavailable");
    }
    host.problems_become("crashed_workflows:2").await;

    host.stead(&["rollback", "--force"]).await.ok();
    becomes("the retry", 0, async || workflows(host, "retry saga a").await.code).await;
    becomes("the signal", true, async || nudge("b").await.status == 200).await;
    lists(host, "entityType=saga", "a:running b:running").await;
    host.problems_become("").await;
}

async fn acts(host: &Host, id: &str) -> Vec<Value> {
    let shown = host.admin.get(&format!("/v1/workflows/saga/{id}")).await.ok();
    shown["acts"].as_array().expect("acts").iter().map(|it| it["act"].clone()).collect()
}

#[tokio::test]
async fn cancelling_a_child_compensates_unless_its_work_stands() {
    let host = &Host::with_guest(GUEST).await;
    for (id, orders) in
        [("failed", &["fail"][..]), ("done", &[]), ("committed", &["commit", "fail"])]
    {
        call(host, "Children/Execute", json!({"id": id, "orders": orders})).await;
    }
    for id in ["failed", "done", "committed", "none"] {
        start(host, id, &[&format!("adopt {id}"), "fail"]).await;
    }
    start(host, "step", &["abort failed"]).await;
    lists(
        host,
        "entityType=saga",
        "committed:stuck done:stuck failed:failed none:failed step:failed",
    )
    .await;
    assert_eq!(outcome(host, "failed").await["compensated"], json!(["adopt"]));
    let stuck = workflows(host, "show saga done").await.ok().stdout;
    assert!(stuck.contains("it has completed, so no retry can undo it"), "{stuck}");
}

#[tokio::test]
async fn earlier_runs_are_trimmed_after_the_retention_and_the_workflow_continues() {
    for kind in [StoreKind::Sqlite, StoreKind::Postgres] {
        let store = Store::empty(kind);
        let host = &store.options().start().await;
        host.deploy(GUEST).await;
        let plan =
            json!({"id": "a", "orders": ["pass one", "anew", "anew", "signal", "anew", "signal"]});
        let oldest = async |journal: &str| {
            host.admin.get(&format!("/v1/entities/{journal}/a/events")).await.ok()["events"][0]
                .clone()
        };
        call(host, "Sagas/Start", plan.clone()).await;
        call(host, "Rounds/Start", plan).await;
        for (run, state) in [(2, "RUNNING"), (3, "COMPLETED")] {
            becomes("the oldest run", json!(run), async || {
                oldest("round").await["json"]["run"].clone()
            })
            .await;
            host.passivate("round", "a").await;
            assert_eq!(call(host, "Rounds/Nudge", json!({"id": "a"})).await["state"], state);
        }
        assert_eq!(oldest("saga").await["seq"], "1");

        // The id's next workflow is loaded by way of the trimmed one.
        lists(host, "entityType=round", "").await;
        assert_eq!(
            call(host, "Rounds/Start", json!({"id": "a", "orders": ["signal"]})).await["run"],
            0
        );
        host.passivate("round", "a").await;
        assert_eq!(call(host, "Rounds/Nudge", json!({"id": "a"})).await["state"], "COMPLETED");
    }
}

#[tokio::test]
async fn a_schedule_has_not_succeeded_while_its_workflow_has_not() {
    let host = Host::with_guest(GUEST).await;
    let state = async || {
        host.admin.get("/v1/schedules").await.ok()["schedules"][0]["lastRun"]["state"].clone()
    };
    host.stead(&["schedules", "run", "Night"]).await.ok();
    becomes("the run", json!("WORKFLOW_RUNNING"), state).await;
    // An effect does not wait for the end.
    becomes("the effects", json!([]), async || {
        let gate = host.admin.get("/v1/entities/gate/night").await.json();
        gate.get("effects").cloned().unwrap_or_else(|| json!([]))
    })
    .await;
    host.passivate("child", "night").await;
    workflows(&host, "cancel child night").await.ok();
    becomes("the run", json!("WORKFLOW_FAILED"), state).await;
}

#[tokio::test]
async fn a_copied_store_gets_its_list_and_a_workflow_loads_only_its_present_run() {
    let host = Host::with_guest(GUEST).await;
    start(&host, "a", &["pass one", "anew", "pass two", "anew", "pass three", "signal"]).await;
    start(&host, "b", &["child c", "fail"]).await;
    assert_eq!(outcome(&host, "b").await["result"]["id"], "FAILED");
    let step = async || {
        host.admin.get("/v1/workflows?step=three").await.ok()["workflows"][0]["step"]["state"]
            .clone()
    };
    becomes("the last step", json!("SUCCEEDED"), step).await;
    let before = host.admin.get("/v1/workflows").await.ok()["workflows"].clone();
    let (stopped, target) = (host.terminate(PATIENCE).await, Store::empty(StoreKind::Postgres));
    let source = format!("sqlite:{}", stopped.data().display());
    stead(&["store", "copy", "--from", &source, "--to", &target.location(), "--shards=4"])
        .await
        .ok();

    let host = target.options().start().await;
    let page = async |token: &str| {
        host.admin.get(&format!("/v1/workflows?pageSize=1&pageToken={token}")).await.ok()
    };
    becomes("the list", json!(false), async || page("").await["incomplete"].clone()).await;
    let mut token = String::new();
    for expected in before.as_array().expect("workflows") {
        let page = page(&token).await;
        assert_eq!(page["workflows"], json!([expected]));
        token = page["nextPageToken"].as_str().expect("a token").into();
    }
    assert_eq!(token, "");
    host.passivate("saga", "a").await;
    let replayed = host.metric("stead_replayed_events_total").await;
    assert_eq!(call(&host, "Sagas/Nudge", json!({"id": "a"})).await["run"], 2);
    // Continued, Started, and one step.
    assert_eq!(host.metric("stead_replayed_events_total").await - replayed, 4.0);
}

#[tokio::test]
async fn clients_and_steps_wait_for_an_end_while_a_node_dies() {
    let mut cluster = Setup::nodes(0).prepare();
    cluster.add().await;
    cluster.host(0).deploy(GUEST).await;
    cluster.add().await;
    becomes("shards at the second node", true, async || cluster.owned(1) > 0).await;
    cluster.all_owned(PATIENCE).await;
    let (host, ids) = (cluster.host(0), ["a", "b", "c", "d", "e", "f"]);
    host.services
        .post("/sagas.v1.Sagas/Outcome", &json!({"id": "a"}))
        .await
        .refused(404, "not_found");
    set_gate(host, "ship", true).await;
    let mut waiting = Vec::new();
    for id in ids {
        start(host, id, &[&format!("child {id}"), "pass ship"]).await;
        let client = host.services.with_header("connect-timeout-ms", "600000");
        waiting.push(tokio::spawn(async move {
            client.post("/sagas.v1.Sagas/Outcome", &json!({"id": id})).await.ok()
        }));
    }
    lists(host, "entityType=child", &ids.map(|id| format!("{id}:retrying")).join(" ")).await;
    let hasty = host.services.with_header("connect-timeout-ms", "100");
    hasty
        .post("/sagas.v1.Children/Execute", &json!({"id": "a", "orders": ["pass ship"]}))
        .await
        .refused(504, "deadline_exceeded");
    workflows(host, "cancel saga a").await.ok();
    assert_eq!(waiting.remove(0).await.unwrap()["compensated"], json!(["child"]));

    cluster.kill(1);
    cluster.all_owned(PATIENCE).await;
    let host = cluster.host(0);
    set_gate(host, "ship", false).await;
    assert_eq!(workflows(host, "retry child --all").await.ok().json()["changed"], 6);
    for client in waiting {
        assert_eq!(client.await.unwrap()["result"]["id"], "COMPLETED");
    }
}

#[tokio::test]
async fn the_clock_of_a_test_host_moves_while_a_step_waits() {
    let mut command = tokio::process::Command::new(files::binary());
    command.arg("test-host").env("STEAD_CACHE", files::cache()).kill_on_drop(true);
    let piped = std::process::Stdio::piped;
    let mut process = command.stdin(piped()).stdout(piped()).spawn().expect("it starts");
    let mut stdin = process.stdin.take().expect("stdin");
    let mut lines = BufReader::new(process.stdout.take().expect("stdout")).lines();
    let mut ask = async |request: Value| {
        stdin.write_all(format!("{request}\n").as_bytes()).await.expect("it reads");
        let line = lines.next_line().await.expect("it writes").expect("a line");
        line.strip_prefix("ok ").expect(&line).replace("%3A", ":").replace("%2F", "/")
    };
    let urls = ask(json!({"start": {"module": files::guest(GUEST), "now": 5_000}})).await;
    let client = stead_tests::client::Client::new(
        &urls.split("%20").next().expect("a URL").replace("%2E", "."),
    );
    client
        .post("/sagas.v1.Sagas/Start", &json!({"id": "a", "orders": ["child b", "sleep"]}))
        .await
        .ok();
    ask(json!({"advance": 3_600_000})).await;
    assert_eq!(
        client.post("/sagas.v1.Sagas/Get", &json!({"id": "a"})).await.ok()["state"],
        "COMPLETED"
    );
    drop(stdin);
    process.wait().await.expect("it ends");
}

#[tokio::test]
async fn a_workflow_shows_the_compensation_that_an_erasure_has_dropped() {
    let host = &Host::with_guest(GUEST).await;
    set_gate(host, "undo-charge", true).await;
    start(host, "a", &["pass charge", "fail"]).await;
    lists(host, "", "a:stuck").await;
    host.admin.post("/v1/entities/gate/undo-charge:erase", &json!({})).await.ok();
    set_gate(host, "undo-charge", true).await;
    workflows(host, "retry saga/a").await.ok();
    lists(host, "", "a:failed").await;
    dropped(host, "compensation", "erasure", 1).await;
    let shown = host.admin.get("/v1/workflows/saga/a").await.ok();
    assert_eq!(shown["workflow"]["dropped"], "1 compensation \"charge\"");
    assert_eq!(shown["steps"][1]["error"], "its target was erased");
}
