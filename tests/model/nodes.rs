//! The processes of one run: nodes, their store, and their clocks.

mod waiting;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use http_body_util::Full;
use serde_json::Value;
use stead_common::clock::skipping;
use stead_common::testing::PATIENCE;
use stead_test_postgres::Server;
use stead_tests::cluster::{KEY, write_clock};
use stead_tests::host::Options;
use stead_tests::releases::stores::StoreKind;
use stead_tests::{Host, files};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use crate::clock::Clock;
use crate::test_clock::TestClock;
use crate::tokens::{SECRET, USUAL_CALLER, bearer};

#[derive(Clone)]
pub struct Request {
    pub method: &'static str,
    /// Paths below `/v1` go to the admin port.
    pub path: String,
    pub body: Value,
    pub key: Option<String>,
    /// None for the usual one.
    pub caller: Option<String>,
}

impl Request {
    pub fn new(method: &'static str, path: &str, body: Value) -> Self {
        Self { method, path: path.into(), body, key: None, caller: None }
    }

    /// Calls a method of the guest, such as `Sinks/Get`.
    pub fn call(method: &str, body: Value) -> Self {
        Self::new("POST", &format!("/everything.v1.{method}"), body)
    }
}

#[derive(Default)]
pub struct Response {
    /// 0 if none came.
    pub status: u16,
    pub headers: http::HeaderMap,
    pub body: Value,
    /// An earlier attempt failed, and may have taken effect.
    pub is_repeated: bool,
}

impl Response {
    pub fn is_ok(&self) -> bool {
        self.status == 200
    }

    pub fn is_transient(&self) -> bool {
        let codes = ["unavailable", "aborted", "unknown", "deadline_exceeded"];
        matches!(self.status, 0 | 503) || codes.iter().any(|code| self.body["code"] == *code)
    }
}

pub struct Node {
    host: Option<Host>,
    pub data: PathBuf,
    skew_ms: i64,
}

impl Node {
    fn kill(&mut self) {
        let Some(host) = self.host.take() else { return };
        // Only a process that exits removes libfaketime's files.
        for name in ["faketime_shm", "sem.faketime_sem"] {
            let _ = std::fs::remove_file(format!("/dev/shm/{name}_{}", host.pid()));
        }
        drop(host);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The end of a process.
pub struct Stop {
    pub pid: u32,
    pub is_kill: bool,
}

pub struct Nodes {
    /// The oldest comes first.
    pub all: Vec<Node>,
    /// The server, and the URL of the database. An outage moves its clock, so it is not shared.
    pub postgres: Option<(Server, String)>,
    pub clock: Clock,
    /// A single node has started at a time that it cannot confirm while the test waits.
    pub is_time_unconfirmed: bool,
    /// Such a time was too early. The node takes a correction for a jump, and remembers that over restarts.
    pub is_time_behind: bool,
    pub runtime: Runtime,
    /// The metrics that each process has shown last, by its id.
    pub metrics: BTreeMap<u32, String>,
    pub stops: Vec<Stop>,
    pub has_test_clock: bool,
    test_clock: Option<TestClock>,
    settings: Vec<(String, String)>,
    /// The clock of a single node jumps in this history.
    has_jumps: bool,
    /// The extremes of that clock's error so far.
    skews_ms: (i64, i64),
    outages_ms: i64,
    dir: TempDir,
    paths: u32,
    log: PathBuf,
    /// Selects the node that gets requests.
    turn: std::cell::Cell<usize>,
}

impl Nodes {
    pub fn new(
        runtime: Runtime,
        store: StoreKind,
        settings: Vec<(String, String)>,
        has_jumps: bool,
        logs: &Path,
    ) -> Self {
        let postgres = (store == StoreKind::Postgres).then(|| {
            let server = Server::start(&["fsync=off", "autovacuum=off", "max_connections=300"]);
            let url = server.url("postgres");
            (server, url)
        });
        let is_real = std::env::var("STEAD_MODEL_CLOCK").is_ok_and(|clock| clock == "real");
        let mut nodes = Self {
            all: Vec::new(),
            metrics: BTreeMap::new(),
            has_test_clock: postgres.is_none() && !has_jumps && !is_real,
            stops: Vec::new(),
            test_clock: None,
            has_jumps: has_jumps && postgres.is_none(),
            postgres,
            clock: Clock::start(),
            is_time_unconfirmed: false,
            is_time_behind: false,
            runtime,
            settings,
            skews_ms: (0, 0),
            outages_ms: 0,
            dir: tempfile::Builder::new().prefix("stead-model-").tempdir().expect("a directory"),
            paths: 0,
            log: logs.join("nodes.log"),
            turn: 0.into(),
        };
        let secret = nodes.new_path();
        std::fs::write(&secret, SECRET).expect("the secret is written");
        nodes.settings.push(("STEAD_JWT_KEYS".into(), format!("secret:{}", secret.display())));
        nodes.add(0);
        nodes
    }

    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.iter().find(|it| it.0 == name).map(|it| it.1.as_str())
    }

    pub fn new_path(&mut self) -> PathBuf {
        self.paths += 1;
        self.dir.path().join(self.paths.to_string())
    }

    /// Adds a line to the log that all nodes write.
    pub fn note(&self, text: &str) {
        let mut log = File::options().create(true).append(true).open(&self.log).expect("a log");
        let line = format!("MODEL {:.2?} {text}\n", self.elapsed());
        log.write_all(line.as_bytes()).expect("the log is written");
    }

    pub fn log(&self) -> String {
        String::from_utf8_lossy(&std::fs::read(&self.log).expect("a log")).into_owned()
    }

    /// Adds a node that does not run yet.
    pub fn add(&mut self, skew_ms: i64) {
        let data = self.new_path();
        self.all.push(Node { host: None, data, skew_ms });
    }

    /// Sets the clock in `file`, and returns the variables of a process that follows it.
    fn faketime(&self, file: &Path, skew_ms: i64) -> Vec<(&'static str, String)> {
        let mut all = vec![
            ("LD_PRELOAD", files::faketime()),
            ("FAKETIME_CACHE_DURATION", "1".into()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()),
            ("NO_FAKE_STAT", "1".into()),
        ];
        if self.has_test_clock {
            // The node adds later skips itself, so it must not follow a file.
            all.push(("FAKETIME", format!("+{:.3}", self.ahead_ms() as f64 / 1_000.0)));
        } else {
            write_clock(file, (self.outages_ms + skew_ms) / 1_000);
            all.push(("FAKETIME_TIMESTAMP_FILE", file.display().to_string()));
        }
        all
    }

    /// How far a right clock is ahead of the machine's.
    fn ahead_ms(&self) -> u64 {
        self.outages_ms as u64 + self.clock.stopwatch.skipped_ms()
    }

    fn environment(&self, node: &Node) -> Vec<(&str, String)> {
        let mut all = self.faketime(&node.data.with_extension("clock"), node.skew_ms);
        // A jump must end within the patience. Without jumps, the test waits it out after an outage.
        all.push(("STEAD_CLOCK_PATIENCE", if self.has_jumps { "1h" } else { "2s" }.into()));
        if let Some((_, url)) = &self.postgres {
            all.extend([("STEAD_STORE", url.clone()), ("STEAD_CLUSTER_KEY", KEY.into())]);
            all.extend([("STEAD_PEER", "127.0.0.1:0".into()), ("STEAD_SHARDS", "4".into())]);
        }
        all.extend(self.settings.iter().map(|(name, value)| (name.as_str(), value.clone())));
        all
    }

    /// Starts the nodes that do not run.
    pub fn start(&mut self) {
        if self.has_jumps && (self.skews_ms != (0, 0) || self.outages_ms > 0) {
            // At its start, a single node cannot tell a wrong clock from an outage.
            self.clock.skip(0, self.all[0].skew_ms.abs_diff(self.skews_ms.0));
            self.is_time_unconfirmed = true;
            self.is_time_behind |= self.all[0].skew_ms < 0;
        }
        for index in 0..self.all.len() {
            if self.all[index].host.is_none() {
                self.start_node(index);
            }
        }
    }

    fn start_node(&mut self, index: usize) {
        let socket = self.new_path();
        let node = &self.all[index];
        let mut options = Options::default().data(&node.data).log(&self.log);
        for (name, value) in self.environment(node) {
            options = options.env(name, &value);
        }
        if self.has_test_clock {
            options = options.env(skipping::VARIABLE, &socket.display().to_string());
        }
        let mut host = self.runtime.block_on(options.start());
        host.services = host.services.with_header("authorization", &bearer(USUAL_CALLER));
        if self.has_test_clock {
            let stopwatch = self.clock.stopwatch.clone();
            self.test_clock = Some(TestClock::connect(&socket, host.pid(), stopwatch));
        }
        self.all[index].host = Some(host);
    }

    /// Call it before a node stops, since its counters end with it.
    pub fn read_metrics(&mut self) {
        for host in self.all.iter().filter_map(|node| node.host.as_ref()) {
            self.metrics.insert(host.pid(), self.runtime.block_on(host.metrics()));
        }
    }

    /// `how` is `kill` or `term`.
    pub fn stop(&mut self, node: usize, how: &str) {
        let node = &mut self.all[node];
        assert!(node.host.as_mut().is_some_and(Host::running), "a node has ended by itself");
        self.stops.extend(
            node.host.as_ref().map(|host| Stop { pid: host.pid(), is_kill: how != "term" }),
        );
        match node.host.take_if(|_| how == "term") {
            Some(host) => drop(self.finish(host.terminate(PATIENCE))),
            None => node.kill(),
        }
    }

    pub fn stop_all(&mut self, how: &str) {
        self.read_metrics();
        (0..self.all.len()).for_each(|node| self.stop(node, how));
    }

    /// Moves all clocks ahead, while no node runs.
    pub fn skip(&mut self, ms: u64) {
        self.outages_ms += ms as i64;
        let is_certain = !self.has_jumps || self.skews_ms == (0, 0);
        self.clock.skip(if is_certain { ms } else { 0 }, ms);
        if let Some((server, _)) = &self.postgres {
            server.restart_with(&self.faketime(&server.socket_dir().join("clock"), 0));
        }
    }

    /// What a right clock shows.
    pub fn unix_ms(&self) -> u64 {
        SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_millis() as u64
            + self.ahead_ms()
    }

    pub fn set_skew(&mut self, node: usize, ms: i64) {
        if std::mem::replace(&mut self.all[node].skew_ms, ms) == ms {
            return;
        }
        self.skews_ms = (self.skews_ms.0.min(ms), self.skews_ms.1.max(ms));
        self.faketime(&self.all[node].data.with_extension("clock"), ms);
        // libfaketime caches the file this long. Reading it for each call would slow the node down.
        std::thread::sleep(Duration::from_secs(2));
    }

    /// A `stead` command for the store, on the first node's machine.
    pub fn stead(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(files::binary());
        command.args(arguments).envs(self.environment(&self.all[0])).current_dir(self.dir.path());
        if self.postgres.is_none() {
            command.env("STEAD_DATA", &self.all[0].data);
        }
        command
    }

    /// The nodes take turns.
    pub fn host(&self) -> &Host {
        let turn = self.turn.replace(self.turn.get() + 1);
        self.all[turn % self.all.len()].host.as_ref().expect("all nodes run between steps")
    }

    /// Sends a request once, and does not wait.
    pub fn launch(&self, request: &Request) -> JoinHandle<Response> {
        let host = self.host();
        let client = if request.path.starts_with("/v1/") { &host.admin } else { &host.services };
        let mut head = http::Request::builder()
            .method(request.method)
            .uri(format!("{}{}", client.base(), request.path))
            .header("content-type", "application/json");
        if let Some(key) = &request.key {
            head = head.header("idempotency-key", key);
        }
        let body = if request.body.is_null() { String::new() } else { request.body.to_string() };
        let client = match &request.caller {
            Some(caller) => client.with_header("authorization", &bearer(caller)),
            None => client.clone(),
        };
        let request = head.body(Full::from(body)).expect("a request");
        self.runtime.spawn(async move {
            let answer = tokio::time::timeout(PATIENCE, client.try_send(request)).await;
            let Ok(Ok(answer)) = answer else { return Response::default() };
            let body =
                serde_json::from_slice(&answer.body).unwrap_or_else(|_| answer.text().into());
            let (status, headers) = (answer.status.as_u16(), answer.headers);
            Response { status, headers, body, is_repeated: false }
        })
    }

    pub fn attempt(&self, request: &Request) -> Response {
        self.finish(self.launch(request)).expect("the client does not panic")
    }

    /// Repeats a request until it succeeds or is refused.
    pub fn send(&self, request: &Request) -> Response {
        let response = self.send_for(PATIENCE, request);
        assert!(!response.is_transient(), "{} keeps getting {}", request.path, response.body);
        response
    }

    pub fn send_for(&self, patience: Duration, request: &Request) -> Response {
        let (start, mut is_repeated) = (Instant::now(), false);
        loop {
            let response = self.attempt(request);
            let Response { status, body, .. } = &response;
            if !response.is_ok() && request.method != "GET" {
                self.note(&format!("{} got {status} {body}", request.path));
            }
            if !response.is_transient() || start.elapsed() > patience {
                return Response { is_repeated, ..response };
            }
            is_repeated = true;
            self.wait(Duration::from_millis(100) + start.elapsed() / 10);
        }
    }

    pub fn get(&self, path: &str) -> Response {
        self.send(&Request::new("GET", path, Value::Null))
    }

    pub fn post(&self, path: &str, body: Value) -> Response {
        self.send(&Request::new("POST", path, body))
    }

    /// A list from the admin API.
    pub fn list(&self, path: &str, field: &str) -> Vec<Value> {
        let response = self.get(path);
        assert!(matches!(response.status, 200 | 404), "{path} got {}", response.body);
        items(&response.body[field]).to_vec()
    }
}

/// Runs a command that must succeed.
pub fn output(command: &mut Command) -> Vec<u8> {
    let output = command.output().expect("the command starts");
    let (arguments, error) = (command.get_args(), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{:?} fails: {error}", arguments.collect::<Vec<_>>());
    output.stdout
}

pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub fn words(value: &Value) -> Vec<String> {
    text(value).split_whitespace().map(String::from).collect()
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Protobuf's JSON has 64-bit integers as strings, and leaves out zeros.
pub fn number(value: &Value) -> u64 {
    value.as_u64().or_else(|| text(value).parse().ok()).unwrap_or_default()
}
