//! A NATS server of the test's own, and a client that shares no code with the host's.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::eventually::eventually;
use crate::postgres::free_port;
use crate::{files, skipped};
use stead_common::testing::PATIENCE;

pub const STREAM: &str = "tests";

/// Dropping it kills it.
pub struct NatsServer {
    program: PathBuf,
    dir: TempDir,
    pub address: SocketAddr,
    /// These lines of its configuration hold at every start.
    settings: String,
    process: Option<Child>,
}

/// With the names of its headers in lower case.
#[derive(Clone, Debug, Default)]
pub struct SeenMessage {
    pub headers: BTreeMap<String, String>,
    pub data: Vec<u8>,
}

impl NatsServer {
    /// With a stream for `subjects`. None if the server is not installed.
    pub async fn start(subjects: &[&str]) -> Option<Self> {
        let server = Self::without_stream("").await?;
        server.client().create_stream(&json!({ "subjects": subjects }));
        Some(server)
    }

    /// `STEAD_TEST_NATS` names the fixture of another version.
    pub async fn without_stream(settings: &str) -> Option<Self> {
        let fixture = std::env::var("STEAD_TEST_NATS").unwrap_or("nats".into());
        files::prepare(&fixture);
        let program = files::target_dir().join("nats").join(fixture).join("nats-server");
        if !program.exists() {
            skipped("this test needs a NATS server, which `cargo xtask test` fetches");
            return None;
        }
        let (dir, address) =
            (tempfile::tempdir().expect("a directory"), ([127, 0, 0, 1], 0).into());
        let mut server = Self { program, dir, address, settings: settings.into(), process: None };
        server.start_with("").await;
        Some(server)
    }

    /// Starts three servers, with a stream on all of them.
    pub async fn cluster(subjects: &[&str]) -> Option<Vec<Self>> {
        let (ports, mut servers) = ([(); 3].map(|()| free_port()), Vec::new());
        let routes = ports.map(|port| format!("nats://127.0.0.1:{port}"));
        for port in ports {
            let settings =
                format!("cluster {{ name: tests, listen: 127.0.0.1:{port}, routes: {routes:?} }}");
            servers.push(Self::without_stream(&settings).await?);
        }
        let config = json!({"name": STREAM, "subjects": subjects, "num_replicas": 3});
        servers[0]
            .insist(&format!("$JS.API.STREAM.CREATE.{STREAM}"), &[], &config.to_string())
            .await;
        Some(servers)
    }

    /// Repeats a request until it succeeds. A cluster drops requests while it elects a leader.
    pub async fn insist(&self, subject: &str, headers: &[(&str, &str)], data: &str) -> Value {
        let mut patience = Duration::from_millis(500);
        eventually(subject, async || {
            let mut client = self.client();
            patience += patience / 4;
            client.0.get_ref().set_read_timeout(Some(patience)).expect("an option");
            client.send(subject, headers, data.as_bytes());
            client.try_response()
        })
        .await
    }

    /// Its cluster knows it by this.
    pub fn name(&self) -> String {
        format!("n{}", self.address.port())
    }

    pub fn signal(&self, signal: libc::c_int) {
        let pid = self.process.as_ref().and_then(Child::id).expect("it runs");
        // SAFETY: the process is our child and has not been waited for.
        assert_eq!(unsafe { libc::kill(pid as libc::pid_t, signal) }, 0);
    }

    /// Starts it again, at its address and with its streams. `settings` are lines of its configuration.
    pub async fn start_with(&mut self, settings: &str) {
        self.kill().await;
        let port = Some(self.address.port()).filter(|port| *port > 0).unwrap_or_else(free_port);
        let conf = format!(
            "host: 127.0.0.1\nport: {port}\nmax_payload: 6MB\nports_file_dir: \".\"\nserver_name: n{port}\njetstream {{ store_dir: \"store\" }}\n{}\n{settings}",
            self.settings
        );
        std::fs::write(self.dir.path().join("conf"), conf).expect("a file");
        let mut command = Command::new(&self.program);
        command.args(["-c", "conf", "-l", "log"]).current_dir(self.dir.path()).stdin(Stdio::null());
        let process = self.process.insert(command.kill_on_drop(true).spawn().expect("it runs"));
        let ports =
            self.dir.path().join(format!("nats-server_{}.ports", process.id().expect("it runs")));
        let port = eventually("the NATS server listens", async || {
            let log = || std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
            let ports =
                std::fs::read(&ports).ok().and_then(|it| serde_json::from_slice::<Value>(&it).ok());
            ports
                .and_then(|it| it["nats"][0].as_str()?.rsplit(':').next()?.parse().ok())
                .ok_or_else(log)
        });
        let port = port.await;
        self.address.set_port(port);
    }

    /// The server writes its messages at once, so the system keeps them.
    pub async fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().await.expect("it ends");
        }
    }

    /// The folder with its streams and consumers.
    pub fn store(&self) -> PathBuf {
        self.dir.path().join("store")
    }

    pub fn client(&self) -> NatsClient {
        let stream = TcpStream::connect(self.address).expect("the NATS server listens");
        stream.set_read_timeout(Some(PATIENCE)).and(stream.set_nodelay(true)).expect("options");
        let (inbox, options) =
            (new_inbox(), json!({"verbose": false, "headers": true, "no_responders": true}));
        let mut client = NatsClient(BufReader::new(stream), inbox.clone());
        client.write(format!("CONNECT {options}\r\nSUB {inbox} 1\r\n").as_bytes());
        client
    }
}

/// A late response, or the consumer of an earlier reading, must not reach a later client.
fn new_inbox() -> String {
    static INBOXES: AtomicU64 = AtomicU64::new(0);
    format!("_INBOX.{}", INBOXES.fetch_add(1, Ordering::Relaxed))
}

/// It has a connection and an inbox.
pub struct NatsClient(BufReader<TcpStream>, String);

impl NatsClient {
    /// Its name is [`STREAM`], unless `config` has one.
    pub fn create_stream(&mut self, config: &Value) {
        let mut config = config.clone();
        let name = config["name"].as_str().unwrap_or(STREAM).to_owned();
        config["name"] = name.clone().into();
        self.api(&format!("STREAM.CREATE.{name}"), &config);
    }

    /// A request to JetStream that must succeed.
    pub fn api(&mut self, what: &str, request: &Value) -> Value {
        let body = if request.is_null() { String::new() } else { request.to_string() };
        self.send(&format!("$JS.API.{what}"), &[], body.as_bytes());
        self.response()
    }

    /// Returns once all are stored.
    pub fn publish<'a>(
        &mut self,
        subject: &str,
        headers: &[(&str, &str)],
        all: impl IntoIterator<Item = &'a [u8]>,
    ) {
        for some in all.into_iter().collect::<Vec<_>>().chunks(256) {
            some.iter().for_each(|data| self.send(subject, headers, data));
            some.iter().for_each(|_| _ = self.response());
        }
    }

    /// All messages that the stream has for a subject.
    pub fn read(&mut self, subject: &str) -> Vec<SeenMessage> {
        let inbox = new_inbox();
        let config =
            json!({"filter_subject": subject, "ack_policy": "none", "deliver_subject": inbox});
        let config = json!({"stream_name": STREAM, "config": config});
        let created = self.api(&format!("CONSUMER.CREATE.{STREAM}"), &config);
        self.write(format!("SUB {inbox} 2\r\n").as_bytes());
        (0..created["num_pending"].as_u64().expect("a number"))
            .map(|_| self.message().expect("a message"))
            .collect()
    }

    /// The durable consumer that reads a subject. Null if there is none.
    pub fn consumer(&mut self, subject: &str) -> Value {
        let list = self.api(&format!("CONSUMER.LIST.{STREAM}"), &Value::Null);
        let is_it = |it: &&Value| {
            it["config"]["filter_subject"] == subject && it["config"]["durable_name"].is_string()
        };
        list["consumers"].as_array().into_iter().flatten().find(is_it).cloned().unwrap_or_default()
    }

    fn send(&mut self, subject: &str, headers: &[(&str, &str)], data: &[u8]) {
        let lines: String =
            headers.iter().flat_map(|(name, value)| [name, ": ", value, "\r\n"]).collect();
        let inbox = &self.1;
        let start = match format!("NATS/1.0\r\n{lines}\r\n") {
            _ if headers.is_empty() => format!("PUB {subject} {inbox} {}\r\n", data.len()),
            head => {
                format!(
                    "HPUB {subject} {inbox} {} {}\r\n{head}",
                    head.len(),
                    head.len() + data.len()
                )
            }
        };
        self.write(&[start.as_bytes(), data, b"\r\n"].concat());
    }

    fn response(&mut self) -> Value {
        self.try_response().expect("JetStream responds")
    }

    fn try_response(&mut self) -> Result<Value, String> {
        let message = self.message().map_err(|error| error.to_string())?;
        let response: Value = serde_json::from_slice(&message.data).map_err(|_| "no responders")?;
        if response["error"].is_null() { Ok(response) } else { Err(response.to_string()) }
    }

    fn message(&mut self) -> std::io::Result<SeenMessage> {
        loop {
            let mut line = String::new();
            self.0.read_line(&mut line)?;
            let words: Vec<&str> = line.split_whitespace().collect();
            let number =
                |from_end: usize| words[words.len() - from_end].parse::<usize>().expect("a length");
            let head_bytes = match words.first().copied() {
                Some("MSG") => 0,
                Some("HMSG") => number(2),
                Some("INFO") => continue,
                Some("PING") => {
                    self.write(b"PONG\r\n");
                    continue;
                }
                _ => panic!("the NATS server says {line:?}"),
            };
            let mut all = vec![0; number(1) + 2];
            self.0.read_exact(&mut all)?;
            let head = String::from_utf8_lossy(&all[..head_bytes]);
            let headers = head.lines().filter_map(|line| line.split_once(':'));
            let headers = headers
                .map(|(name, value)| (name.to_lowercase(), value.trim().to_owned()))
                .collect();
            return Ok(SeenMessage { headers, data: all[head_bytes..all.len() - 2].to_vec() });
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).expect("the NATS server reads");
    }
}
