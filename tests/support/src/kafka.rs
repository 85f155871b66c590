//! Apache Kafka, and librdkafka as a client that shares no code with the host's. `tests/support/kafka` runs both.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{ChildStdin, ChildStdout};
use tokio::sync::Mutex;

use crate::files;

/// The fixture with the jars of the current version.
pub const CURRENT: &str = "kafka";
/// The fixture with the oldest version that the manual names.
pub const OLDEST: &str = "kafka-oldest";

/// Each has topics of its own, which its calls name without their prefix.
pub struct KafkaClient {
    facts: Value,
    pipes: Mutex<(ChildStdin, Lines<BufReader<ChildStdout>>)>,
    /// It is dropped after the pipes, whose end makes it stop its brokers.
    _process: Awaited,
}

struct Awaited(Child);

impl Drop for Awaited {
    fn drop(&mut self) {
        _ = self.0.wait();
    }
}

impl KafkaClient {
    /// Uses the one broker that all tests of a run share.
    pub async fn shared() -> Self {
        files::prepare(CURRENT);
        let run = files::run_dir().unwrap_or_else(files::target_dir);
        Self::start(CURRENT, "shared", run).await
    }

    /// Starts brokers that the test may stop.
    pub async fn own(version: &str, brokers: usize) -> Self {
        files::prepare(version);
        Self::start(version, "own", brokers.to_string()).await
    }

    async fn start(version: &str, kind: &str, argument: impl AsRef<OsStr>) -> Self {
        let jars = files::target_dir().join(version);
        assert!(jars.exists(), "{} is missing: `cargo xtask test` fetches it", jars.display());
        let mut python = Command::new(files::clients().join("venv/bin/python"));
        python
            .arg("-B")
            .arg(files::source("tests/support/kafka/client.py"))
            .arg(jars)
            .arg(kind)
            .arg(argument);
        python.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Awaited(python.spawn().expect("Python starts"));
        let input = ChildStdin::from_std(process.0.stdin.take().expect("a pipe")).expect("a pipe");
        let output = ChildStdout::from_std(process.0.stdout.take().expect("a pipe"));
        let mut output = BufReader::new(output.expect("a pipe")).lines();
        let facts = response(&mut output, "the start").await;
        Self { facts, pipes: Mutex::new((input, output)), _process: process }
    }

    /// Calls a method of `Client` in `tests/support/kafka/client.py`.
    pub async fn call(&self, method: &str, arguments: Value) -> Value {
        let (input, output) = &mut *self.pipes.lock().await;
        let line = format!("{}\n", json!([method, arguments]));
        input.write_all(line.as_bytes()).await.expect("the client reads");
        response(output, method).await
    }

    /// Creates topics, with only the permissions that the manual names. Spaces separate the names.
    pub async fn provide(&self, read: &str, written: &str, groups: &str) {
        self.call("allow", json!({"operation": "read", "names": read})).await;
        self.call("allow", json!({"operation": "write", "names": written})).await;
        self.call("allow", json!({"operation": "read", "names": groups, "kind": "group"})).await;
        self.call("create", json!({"topic": format!("{read} {written}")})).await;
        // The first request for a group has Kafka create its topic for offsets.
        self.call("committed", json!({"topic": read.split(' ').next()})).await;
    }

    pub fn topic(&self, name: &str) -> String {
        format!("{}{name}", self.fact("prefix"))
    }

    /// Has the login that costs the least processor time.
    pub fn url(&self) -> String {
        format!("kafka://stead:right@{}", self.fact("SASL_PLAINTEXT"))
    }

    /// `user` is empty or ends with `@`. The user `stead` has the password `right`.
    pub fn tls_url(&self, user: &str, sasl: &str) -> String {
        let (servers, ca) = (self.fact("SASL_SSL"), self.file("ca.pem"));
        format!("kafka+tls://{user}{servers}?sasl={sasl}&ca={}", ca.display())
    }

    /// The file in which the first broker begins a partition.
    pub fn first_segment(&self, topic: &str, partition: u32) -> PathBuf {
        self.file(&format!("0/{}-{partition}/{:020}.log", self.topic(topic), 0))
    }

    /// A file in the cluster's folder.
    pub fn file(&self, name: &str) -> PathBuf {
        PathBuf::from(self.fact("folder")).join(name)
    }

    fn fact(&self, name: &str) -> &str {
        self.facts[name].as_str().expect("the client has told it")
    }
}

async fn response(output: &mut Lines<BufReader<ChildStdout>>, to: &str) -> Value {
    let line = output.next_line().await.expect("the pipe can be read");
    let line = line.unwrap_or_else(|| panic!("the client of Kafka has failed in {to}; see above"));
    serde_json::from_str(&line).expect("JSON")
}
