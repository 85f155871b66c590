//! Schedules, and timers with a calendar. The examples `manual` and `jobs` test them with a standing clock.

use std::time::SystemTime;

use serde_json::{Value, json};
use stead_common::testing::PATIENCE;
use stead_tests::cluster::Setup;
use stead_tests::eventually::becomes;
use stead_tests::host::Options;
use stead_tests::postgres::Server;
use stead_tests::{Host, cli, cluster, files};
use tempfile::NamedTempFile;

const GUEST: &str = "calendars";

fn seconds(time: &str) -> i64 {
    time.parse::<prost_types::Timestamp>().expect("RFC 3339").seconds
}

async fn call(host: &Host, method: &str, request: Value) -> Value {
    host.services.post(&format!("/calendars.v1.Logs/{method}"), &request).await.ok()
}

/// The times for which the calls of a log were planned.
async fn planned(host: &Host, id: &str) -> Vec<i64> {
    let log = call(host, "Get", json!({ "id": id })).await;
    log["planned"].as_array().into_iter().flatten().filter_map(Value::as_i64).collect()
}

/// Null if it is not listed.
async fn schedule(host: &Host, method: &str) -> Value {
    let list = host.admin.get("/v1/schedules").await.ok();
    let mut schedules = list["schedules"].as_array().into_iter().flatten();
    let found = schedules.find(|it| it["name"].as_str().is_some_and(|name| name.ends_with(method)));
    found.cloned().unwrap_or_default()
}

async fn last_run_is(host: &Host, method: &str, state: &str) {
    let look = async || schedule(host, method).await["lastRun"]["state"].clone();
    becomes(method, json!(state), look).await;
}

async fn order(host: &Host, order: &str, name: &str) -> Value {
    host.stead(&["schedules", order, name, "--format", "json"]).await.ok().json()
}

/// Waits for two further calls of a log.
async fn goes_on(host: &Host, id: &str) {
    let wanted = planned(host, id).await.len() + 2;
    becomes(id, true, async || planned(host, id).await.len() >= wanted).await;
}

fn variant(name: &str) -> NamedTempFile {
    files::renamed(GUEST, "variant=-------", &format!("variant={name:-<7}"))
}

/// When a node starts, the time for which it then runs 02:30 in Berlin, and its next time.
const STARTS: [[&str; 3]; 3] = [
    // The clocks skip 02:30.
    ["2027-03-28T00:59:59Z", "2027-03-28T01:00:00Z", "2027-03-29T00:30:00Z"],
    // It was down all summer.
    ["2027-10-30T12:00:00Z", "2027-10-30T00:30:00Z", "2027-10-31T00:30:00Z"],
    // It was down during the first 02:30 and the change, and the second 02:30 is about to come.
    ["2027-10-31T01:29:59Z", "2027-10-31T00:30:00Z", "2027-11-01T01:30:00Z"],
];
const FIRST_START: &str = "2027-03-27T12:00:00Z";

/// The seconds from now until then.
fn offset(time: &str) -> i64 {
    seconds(time) - prost_types::Timestamp::from(SystemTime::now()).seconds
}

async fn set_up_nights(host: &Host) {
    host.deploy(GUEST).await;
    let repeat = json!({"id": "timer", "cron": "30 2 * * *", "zone": "Europe/Berlin"});
    call(host, "Repeat", repeat).await;
    // An order stores the schedule, if the deploy has not done that yet.
    assert_eq!(order(host, "resume", "Nightly").await["next_time"], STARTS[0][1]);
}

async fn has_run_nights(host: &Host, starts: &[[&str; 3]]) {
    let wanted: Vec<_> = starts.iter().map(|[_, planned, _]| seconds(planned)).collect();
    for id in ["nightly", "timer"] {
        becomes(id, wanted.clone(), async || planned(host, id).await).await;
    }
    let next = starts[starts.len() - 1][2];
    assert_eq!(schedule(host, "Nightly").await["nextTime"], next);
    assert_eq!(host.entity("log", "timer").await["timers"][0]["dueTime"], next);
    last_run_is(host, "Nightly", "SUCCEEDED").await;
}

#[tokio::test]
async fn a_night_has_one_run_when_the_clocks_change_or_the_node_is_down_with_sqlite() {
    let dir = tempfile::tempdir().expect("a directory");
    let clock = dir.path().join("clock");
    let options = cluster::with_clock(Options::default(), &clock);
    cluster::write_clock(&clock, offset(FIRST_START));
    let mut host = options.start().await;
    set_up_nights(&host).await;
    for (number, [start, ..]) in STARTS.iter().enumerate() {
        let stopped = host.kill();
        cluster::write_clock(&clock, offset(start));
        host = stopped.start().await;
        has_run_nights(&host, &STARTS[..=number]).await;
    }
}

#[tokio::test]
async fn a_night_has_one_run_when_the_clocks_change_or_the_node_is_down_with_postgresql() {
    let mut cluster = Setup::nodes(0).with_clocks().prepare();
    let clock_at = |time| stead_tests::database_clock::moved_by(&format!("{}s", offset(time)));
    cluster.sql(&clock_at(FIRST_START));
    cluster.add().await;
    cluster.all_owned(PATIENCE).await;
    set_up_nights(cluster.host(0)).await;
    for (number, [start, ..]) in STARTS.iter().enumerate() {
        cluster.terminate(0, PATIENCE).await;
        cluster.sql(&clock_at(start));
        cluster.move_clock(0, offset(start));
        cluster.restart(0).await;
        cluster.all_owned(PATIENCE).await;
        has_run_nights(cluster.host(0), &STARTS[..=number]).await;
    }
}

#[tokio::test]
async fn a_timer_that_is_set_again_keeps_the_run_that_is_due() {
    let dir = tempfile::tempdir().expect("a directory");
    let clock = dir.path().join("clock");
    let options = cluster::with_clock(Options::default(), &clock);
    cluster::write_clock(&clock, offset(FIRST_START));
    let mut host = options.start().await;
    set_up_nights(&host).await;
    let ([start, due, _], data) = (STARTS[1], host.data().display().to_string());
    // The timer cannot fire while the store is paused.
    for order in ["detach", "resume"] {
        let stopped = host.kill();
        cli::stead(&["store", order, "--data", &data]).await.ok();
        cluster::write_clock(&clock, offset(start));
        host = stopped.start().await;
        let repeat = json!({"id": "timer", "cron": "30 2 * * *", "zone": "Europe/Berlin"});
        call(&host, "Repeat", repeat).await;
    }
    becomes("the run", vec![seconds(due)], async || planned(&host, "timer").await).await;
}

#[tokio::test]
async fn a_busy_entity_that_sets_its_timer_with_each_command_gets_each_run_once() {
    let mut cluster = Setup::nodes(0).prepare();
    cluster.add().await;
    cluster.all_owned(PATIENCE).await;
    let host = cluster.host(0);
    host.deploy(GUEST).await;
    let busy = |tag: &'static str| async move {
        loop {
            call(host, "Repeat", json!({"id": "busy", "cron": "* * * * * *", "tag": tag})).await;
        }
    };
    tokio::select! {
        _ = futures_util::future::join_all(["a", "b", "c", "d"].map(busy)) => {}
        () = goes_on(host, "busy") => {}
    }
    let runs = planned(host, "busy").await;
    assert!(runs.is_sorted_by(|one, next| one < next), "{runs:?}");
}

#[tokio::test]
async fn calendars_go_on_after_a_clock_that_was_a_year_ahead() {
    const YEAR: i64 = 365 * 86_400;
    let dir = tempfile::tempdir().expect("a directory");
    let clock = dir.path().join("clock");
    let options = cluster::with_clock(Options::default(), &clock).env("STEAD_CLOCK_PATIENCE", "0s");
    cluster::write_clock(&clock, YEAR);
    let host = options.start().await;
    host.deploy(GUEST).await;
    call(&host, "Repeat", json!({"id": "timer", "cron": "* * * * * *"})).await;
    becomes("a run", false, async || planned(&host, "tick").await.is_empty()).await;
    let halfway = planned(&host, "tick").await[0] - YEAR / 2;
    cluster::write_clock(&clock, 0);
    for id in ["tick", "timer"] {
        let runs = async || planned(&host, id).await.iter().filter(|time| **time < halfway).count();
        becomes(id, true, async || runs().await >= 2).await;
    }
}

#[tokio::test]
async fn each_time_has_one_run_in_a_cluster_whose_shards_move() {
    let mut cluster = Setup::nodes(0).prepare();
    cluster.add().await;
    cluster.add().await;
    cluster.all_owned(PATIENCE).await;
    let hosts = [cluster.host(0), cluster.host(1)];
    for host in hosts {
        host.deploy(GUEST).await;
    }
    call(hosts[0], "Repeat", json!({"id": "timer", "cron": "* * * * * *"})).await;
    for (node, host) in hosts.iter().enumerate() {
        let id = cluster.node_id(node);
        host.stead(&["cluster", "drain", &id]).await.ok();
        tokio::join!(goes_on(host, "tick"), goes_on(host, "timer"));
        // The node owns nothing, so it passes orders on.
        assert_eq!(order(host, "pause", "Nightly").await["paused"], true);
        host.stead(&["cluster", "drain", &id, "--cancel"]).await.ok();
    }
    order(hosts[0], "pause", "Tick").await;
    last_run_is(hosts[1], "Tick", "SUCCEEDED").await;
    for id in ["tick", "timer"] {
        let times = planned(hosts[0], id).await;
        assert!(times.len() > 1 && times[0] > 0 && times.is_sorted_by(|a, b| a < b), "{times:?}");
    }
    let mut started = Vec::new();
    for host in hosts {
        let metrics = host.metrics().await;
        let line = metrics.lines().find(|line| line.contains(r#"method="Tick",result="started""#));
        let count = line.and_then(|line| line.rsplit(' ').next()?.parse::<usize>().ok());
        started.push(count.expect("each node has started runs"));
    }
    assert_eq!(started.iter().sum::<usize>(), planned(hosts[0], "tick").await.len());
}

#[tokio::test]
async fn a_busy_run_skips_times_and_a_failed_one_does_not() {
    let host = Options::default().argument("--effect-tries=1").start().await;
    host.deploy(GUEST).await;
    let tell = async |order: &str| call(&host, "Tell", json!({"id": "work", "order": order})).await;
    tell("wait").await;
    let skipped = async || schedule(&host, "Work").await["skipped"].as_u64().expect("a number");
    let before = skipped().await;
    becomes("times are skipped", true, async || skipped().await > before + 1).await;
    last_run_is(&host, "Work", "RUNNING").await;
    let refused = host.stead(&["schedules", "run", "Work"]).await;
    assert!(refused.code != 0 && refused.stderr.contains("has not ended"), "{}", refused.stderr);

    order(&host, "pause", "Work").await;
    tell("reject").await;
    last_run_is(&host, "Work", "REJECTED").await;
    let list = host.stead(&["schedules", "list"]).await.ok();
    assert!(list.stdout.contains("rejected") && list.stderr.contains("not tonight"));

    tell("crash").await;
    let run = order(&host, "run", "Work").await;
    assert_eq!((&run["paused"], &run["last_run"]["manual"]), (&json!(true), &json!(true)));
    last_run_is(&host, "Work", "DEAD_LETTER").await;
    let id = run["last_run"]["effect_id"].as_str().expect("an id");
    host.stead(&["dead-letters", "drop", id]).await.ok();
    last_run_is(&host, "Work", "DROPPED").await;
    order(&host, "run", "Work").await;
    last_run_is(&host, "Work", "DEAD_LETTER").await;
    tell("").await;
    order(&host, "resume", "Work").await;
    last_run_is(&host, "Work", "SUCCEEDED").await;
}

async fn copied_there_and_back(host: Host) -> Host {
    let (sqlite, database) =
        (format!("sqlite:{}", host.data().display()), Server::shared().database());
    let copy = async |from: &str, to: &str| {
        cli::stead(&["store", "copy", "--from", from, "--to", to, "--shards=4"]).await.ok()
    };
    let stopped = host.terminate(PATIENCE).await;
    copy(&sqlite, &database).await;
    std::fs::remove_dir_all(stopped.data()).expect("the data directory");
    copy(&database, &sqlite).await;
    stopped.start().await
}

#[tokio::test]
async fn deploys_start_change_and_end_schedules_and_a_pause_outlasts_them_and_a_copy() {
    let host = Host::with_guest(GUEST).await;
    goes_on(&host, "tick").await;
    order(&host, "pause", "calendars.v1.Logs/Nightly").await;
    host.deploy_file(variant("later").path()).await;
    let host = copied_there_and_back(host).await;
    let nightly = schedule(&host, "Nightly").await;
    assert_eq!((&nightly["cron"], &nightly["paused"]), (&json!("45 4 * * *"), &json!(true)));
    assert!(nightly["nextTime"].is_null(), "{nightly}");
    let next = order(&host, "resume", "Logs/Nightly").await["next_time"].clone();
    assert!(next.as_str().is_some_and(|next| next.ends_with(":45:00Z")), "{next}");
    let usage = async || host.admin.get("/v1/store/usage").await.text();
    assert!(usage().await.contains("stead.schedules"));
    let entities = host.admin.get("/v1/entities").await.text();
    assert!(!entities.contains("stead.schedules"), "{entities}");

    host.deploy_file(variant("without").path()).await;
    assert_eq!(host.admin.get("/v1/schedules").await.ok()["schedules"], json!([]));
    let refused = host.stead(&["schedules", "pause", "Tick"]).await;
    assert!(refused.stderr.contains("no deployed schedule"), "{}", refused.stderr);
    becomes("schedules are stored", false, async || usage().await.contains("stead.schedules"))
        .await;

    host.stead(&["rollback"]).await.ok();
    goes_on(&host, "tick").await;
}

#[tokio::test]
async fn a_wrong_calendar_is_refused_and_a_client_cannot_claim_a_planned_time() {
    let file = variant("never");
    let checked = cli::stead(&["check", &file.path().to_string_lossy()]).await;
    let reason =
        "Logs.Nightly: in (stead.cron), the cron expression \"0 2 31 4 *\" matches no time";
    assert!(checked.code != 0 && checked.stderr.contains(reason), "{}", checked.stderr);

    let host = Host::with_guest(GUEST).await;
    call(&host, "Repeat", json!({"id": "t", "cron": "@yearly"})).await;
    let wrong = json!({"id": "t", "cron": "@daily", "zone": "Berlin"});
    host.services.post("/calendars.v1.Logs/Repeat", &wrong).await.refused(500, "internal");
    let entity = host.entity("log", "t").await;
    assert_eq!(entity["timers"][0]["cron"], "@yearly");
    assert!(entity["lastCrash"].to_string().contains("is unknown; write a name"), "{entity}");

    let header = ["--header", "stead-planned-ms: 5000"];
    host.stead(&[&["call", "Logs/Note", r#"{"id": "forged"}"#], &header[..]].concat()).await.ok();
    assert_eq!(planned(&host, "forged").await, [0]);
}

#[tokio::test]
async fn the_times_of_an_expression_are_printed_without_a_host() {
    let options = ["--zone=Europe/Berlin", "--after=2027-03-27T12:00:00Z", "--count=2"];
    let times = cli::stead(&[&["schedules", "times", "30 2 * * *"], &options[..]].concat()).await;
    assert_eq!(times.ok().stdout, "2027-03-28T03:00:00+02:00\n2027-03-29T02:30:00+02:00\n");
    for (wrong, reason) in [
        ("--zone=Berlin", "is unknown"),
        ("--after=soon", "write a time since 1970"),
        ("--count=0", "--count"),
    ] {
        let refused = cli::stead(&["schedules", "times", "@daily", wrong]).await;
        assert!(refused.code == 2 && refused.stderr.contains(reason), "{}", refused.stderr);
    }
}
