//! The rule for failures, for every kind of caller and every kind of failure.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use stead_common::failure_rule::SDK_FAULTS;
use stead_tests::eventually::{becomes, eventually};
use stead_tests::{Host, files};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::brokers::rig::{Broker, options};

const CALLERS: [&str; 8] =
    ["schedule", "effect", "action", "timer", "step", "subscription", "compensation", "consumer"];
const WAYS: [&str; 3] = ["", "call", "forward"];
const FINAL: [&str; 4] = ["rejects", "exhausted", "callee-rejects", "handled"];
const RETRIED: [&str; 10] = [
    "unavailable",
    "too-many",
    "crashes",
    "callee-crashes",
    "timeout",
    "secret",
    "setting",
    "undeployed",
    "not-granted",
    "garbled",
];
/// These ask for two seconds.
const DELAYED: [&str; 2] = ["delay", "throttled"];
const ATTEMPTS: usize = 3;

#[derive(Clone, Copy)]
struct Job {
    caller: &'static str,
    way: &'static str,
    failure: &'static str,
}

impl Job {
    fn id(self) -> String {
        format!("{}.{}.{}", self.caller, self.way, self.failure)
    }

    fn json(self) -> Value {
        json!({"id": self.id(), "caller": self.caller, "way": self.way, "failure": self.failure})
    }

    fn is_final(self) -> bool {
        FINAL.contains(&self.failure)
    }

    fn is_endless(self) -> bool {
        matches!(self.caller, "compensation" | "consumer")
    }

    fn is_dead_letter(self) -> bool {
        self.caller == "subscription"
            || !self.is_final() && matches!(self.caller, "effect" | "action" | "timer")
    }
}

/// Returns its origin. It ends with the runtime.
async fn server() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let origin = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut lines, mut status) = (BufReader::new(stream).lines(), "200 OK");
            while let Some(line) =
                lines.next_line().await.ok().flatten().filter(|it| !it.is_empty())
            {
                if line.starts_with("GET /throttled") {
                    status = "429 Too Many Requests\r\nretry-after: 2";
                } else if line.starts_with("GET /too-many") {
                    status = "429 Too Many Requests";
                }
            }
            let head = format!("HTTP/1.1 {status}\r\ncontent-length: 1\r\n\r\n");
            let _ = lines.get_mut().write_all(&[head.as_bytes(), &[0xff]].concat()).await;
        }
    });
    origin
}

struct Rig {
    host: Host,
    broker: Broker,
}

impl Rig {
    async fn start() -> Option<Self> {
        let broker = Broker::nats().await?;
        let host =
            options(&broker.url()).argument(&format!("--effect-tries={ATTEMPTS}")).start().await;
        let rig = Self { host, broker };
        rig.deploy("BROKEN=yes").await;
        Some(rig)
    }

    async fn deploy(&self, setting: &str) {
        let (granted, stranger, module) = (server().await, server().await, files::guest("failing"));
        let flags = format!(
            "--topic jobs=t.jobs --allow grant-dropped --allow {granted} --setting SERVER={granted} --setting STRANGER={stranger} --setting {setting}"
        );
        let mut arguments = vec!["deploy", module.to_str().expect("a plain path")];
        arguments.extend(flags.split(' '));
        self.host.stead(&arguments).await.ok();
    }

    async fn call(&self, method: &str, request: Value) -> Value {
        self.host.services.post(&format!("/failing.v1.{method}"), &request).await.ok()
    }

    async fn get(&self, path: &str) -> Value {
        self.host.admin.get(&format!("/v1/{path}")).await.ok()
    }

    async fn post(&self, path: &str, request: Value) {
        self.host.admin.post(&format!("/v1/{path}"), &request).await.ok();
    }

    async fn shows(&self, path: &str, text: &str) {
        eventually(text, async || {
            let shown = self.get(path).await.to_string();
            if shown.contains(text) { Ok(()) } else { Err(shown) }
        })
        .await;
    }

    async fn begin(&self, job: Job) {
        match job.caller {
            "schedule" => self.run_schedule(job).await,
            "subscription" => self.broker.send("jobs", &[], &[job.json().to_string()]).await,
            "action" => _ = self.call("Work/Cause", job.json()).await,
            "step" | "compensation" => _ = self.call("Flows/Start", job.json()).await,
            _ => _ = self.call("Desks/Begin", job.json()).await,
        }
    }

    /// The schedule has one run at a time, so this waits for its end.
    async fn run_schedule(&self, job: Job) {
        self.call("Desks/Begin", json!({"id": "planned", "way": job.way, "failure": job.failure}))
            .await;
        self.post("schedules:run", json!({"name": "failing.v1.Work/Planned"})).await;
        let state = json!(if job.is_final() { "REJECTED" } else { "DEAD_LETTER" });
        becomes(&job.id(), state, async || {
            self.get("schedules").await["schedules"][0]["lastRun"]["state"].clone()
        })
        .await;
    }

    /// The times of the attempts that have failed.
    async fn attempts(&self, job: Job) -> Vec<u64> {
        let tally = self.call("Tallies/Get", job.json()).await;
        let times = tally["failedMs"].as_array().expect("a list").iter();
        times.map(|ms| ms.as_str().and_then(|ms| ms.parse().ok()).expect("a time")).collect()
    }

    async fn is_done(&self, job: Job, times: u32) {
        becomes(&job.id(), json!(times), async || {
            self.call("Tallies/Get", job.json()).await["done"].clone()
        })
        .await;
    }

    async fn workflow(&self, job: Job, state: &str) -> Value {
        eventually(&job.id(), async || {
            let status = self.call("Flows/Get", job.json()).await;
            if status["state"] == state { Ok(status) } else { Err(status.to_string()) }
        })
        .await
    }

    /// Waits for so many beside those of the schedule. Returns their ids by those of their jobs.
    async fn dead_letters(&self, count: usize) -> BTreeMap<String, String> {
        let text = |value: &Value| value.as_str().expect("a text").to_owned();
        let ids = eventually("the dead letters", async || {
            let list = self.get("deadLetters?pageSize=1000").await;
            let all = list["deadLetters"].as_array().into_iter().flatten();
            let ids: Vec<_> =
                all.filter(|it| it["method"] != "Planned").map(|it| text(&it["id"])).collect();
            if ids.len() == count { Ok(ids) } else { Err(format!("{} of {count}", ids.len())) }
        })
        .await;
        let mut letters = BTreeMap::new();
        for id in ids {
            letters.insert(
                text(&self.get(&format!("deadLetters/{id}")).await["request"]["json"]["id"]),
                id,
            );
        }
        letters
    }

    async fn retry(&self, letters: BTreeMap<String, String>) {
        for id in letters.values() {
            self.post(&format!("deadLetters/{id}:retry"), json!({})).await;
        }
    }
}

#[tokio::test]
async fn only_a_rejection_is_final_for_every_caller_and_every_failure() {
    let Some(mut rig) = Rig::start().await else { return };
    let mut jobs = Vec::new();
    for (row, caller) in CALLERS.into_iter().enumerate() {
        for (column, failure) in FINAL.into_iter().chain(RETRIED).chain(DELAYED).enumerate() {
            // Each way meets each caller and each failure.
            let job = Job { caller, way: WAYS[(row + column) % WAYS.len()], failure };
            rig.begin(job).await;
            jobs.push(job);
        }
    }
    let letters = rig.dead_letters(jobs.iter().filter(|job| job.is_dead_letter()).count()).await;
    for &job in &jobs {
        let id = job.id();
        assert_eq!(letters.contains_key(&id), job.is_dead_letter(), "{id}");
        match job.caller {
            "step" => _ = rig.workflow(job, "FAILED").await,
            "compensation" => _ = rig.workflow(job, "COMPENSATING").await,
            "consumer" => rig.shows("consumers", &id).await,
            "effect" | "timer" if job.is_final() => {
                rig.shows(&format!("output:list?newest=9&entityId={id}"), "rejected the effect")
                    .await;
            }
            "effect" if job.failure == "unavailable" => {
                let output = format!("output:list?newest=99&entityId={id}");
                rig.shows(&output, "failed at attempt 1, and is retried").await;
            }
            _ => {}
        }
        match job.is_endless() {
            true => becomes(&id, true, async || rig.attempts(job).await.len() > 1).await,
            false => assert_eq!(
                rig.attempts(job).await.len(),
                if job.is_final() { 1 } else { ATTEMPTS },
                "{id}"
            ),
        }
        if DELAYED.contains(&job.failure) {
            let times = rig.attempts(job).await;
            assert!(
                times.windows(2).all(|pair| pair[1] - pair[0] >= 1_990),
                "{id} came early: {times:?}"
            );
        }
    }

    rig.deploy("MENDED=yes").await;
    rig.host = rig.host.kill_and_restart().await;
    rig.retry(letters).await;
    for job in jobs {
        rig.is_done(job, (job.is_dead_letter() || job.is_endless()).into()).await;
        if job.way == "forward" && matches!(job.caller, "action" | "step" | "compensation") {
            assert_eq!(rig.call("Tallies/Get", job.json()).await["forwarded"], 1, "{}", job.id());
        }
    }
}

#[tokio::test]
async fn a_timer_stays_set_unless_its_own_command_is_rejected_for_good() {
    let Some(rig) = Rig::start().await else { return };
    let jobs = ["rejects", "unavailable", "exhausted", "delay", "setting", "crashes"]
        .map(|failure| Job { caller: "timer", way: "", failure });
    for job in jobs {
        rig.call("Tallies/FinishLater", job.json()).await;
        let path = format!("entities/tally/{}", job.id());
        let has_failed =
            async || rig.get(&path).await["timers"][0]["tries"].as_u64().map(|tries| tries > 0);
        becomes(&job.id(), (!job.is_final()).then_some(true), has_failed).await;
    }
    rig.shows("output:list?newest=9&entityId=timer..rejects", "was rejected").await;
    rig.deploy("MENDED=yes").await;
    for job in jobs {
        rig.is_done(job, (!job.is_final()).into()).await;
    }
}

#[tokio::test]
async fn a_step_whose_forward_is_rejected_is_compensated_if_it_has_changed_something() {
    let Some(rig) = Rig::start().await else { return };
    for (way, compensated) in [("forward", json!(["job"])), ("route", json!([])), ("", json!([]))] {
        let job = Job { caller: "step", way, failure: "rejects" };
        rig.begin(job).await;
        assert_eq!(rig.workflow(job, "FAILED").await["compensated"], compensated, "{way}");
    }
}

#[tokio::test]
async fn a_chain_that_is_too_long_is_a_dead_letter_which_an_operator_continues() {
    let Some(rig) = Rig::start().await else { return };
    let job = Job { caller: "effect", way: "", failure: "" };
    rig.call("Tallies/Page", job.json()).await;
    let letters = rig.dead_letters(1).await;
    rig.is_done(job, 17).await;
    rig.shows("output:list?newest=9", "is the dead letter").await;
    rig.retry(letters).await;
    rig.is_done(job, 20).await;
}

#[tokio::test]
async fn a_client_is_told_the_delay_and_finds_nothing_that_another_call_has_left() {
    let Some(rig) = Rig::start().await else { return };
    let request = json!({"id": "a", "failure": "delay"});
    let response = rig.host.services.post("/failing.v1.Work/Run", &request).await;
    assert_eq!(response.header("retry-after"), Some("2"));
    for (failure, calls) in [("", 1), ("leaves", 2), ("", 1), ("", 2)] {
        assert_eq!(rig.call("Work/Leave", json!({"failure": failure})).await["done"], calls);
    }
    rig.shows("output:list?newest=9", "may not have arrived: 1 to failing.v1.Work/Wait").await;
}

#[test]
fn every_sdk_words_its_own_faults_as_the_host_knows_them() {
    for (folder, names) in [
        ("src", ["rejection.rs", "call.rs", "http.rs", "context.rs"]),
        ("python/src/stead", ["rejection.py", "call.py", "http.py", "context/actions.py"]),
        ("typescript/src", ["loop/task.ts", "setting.ts", "http.ts", "context.ts"]),
    ] {
        let read =
            |name| std::fs::read_to_string(files::source(&format!("guest-sdk/{folder}/{name}")));
        let source = names.map(|name| read(name).expect("it is there")).concat().replace('`', "\"");
        // Only earlier SDKs need the one about signals: today it has a delay.
        for (_, beginning) in SDK_FAULTS.into_iter().filter(|it| !it.1.contains("signals")) {
            assert!(source.contains(&format!("\"{beginning}")), "{folder} lacks {beginning:?}");
        }
    }
}
