//! A NATS server of the test's own, and a client that shares no code with the host's.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};

use crate::eventually::eventually;
use crate::postgres::free_port;
use crate::skipped;
use stead_common::testing::PATIENCE;

pub const STREAM: &str = "tests";

/// Dropping it kills it.
pub struct NatsServer {
    program: PathBuf,
    dir: TempDir,
    pub address: SocketAddr,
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
        let path = format!("{}:/usr/sbin", std::env::var("PATH").unwrap_or_default());
        let mut programs = std::env::split_paths(&path).map(|dir| dir.join("nats-server"));
        let Some(program) = programs.find(|program| program.exists()) else {
            skipped("this test needs a NATS server: `apt-get install nats-server`");
            return None;
        };
        let dir = tempfile::tempdir().expect("a directory");
        let mut server = Self { program, dir, address: ([127, 0, 0, 1], 0).into(), process: None };
        server.start_with("").await;
        server.client().create_stream(&json!({ "subjects": subjects }));
        Some(server)
    }

    /// Starts it again, at its address and with its streams. `settings` are lines of its configuration.
    pub async fn start_with(&mut self, settings: &str) {
        self.kill().await;
        let port = Some(self.address.port()).filter(|port| *port > 0).unwrap_or_else(free_port);
        let conf = format!(
            "host: 127.0.0.1\nport: {port}\nmax_payload: 6MB\nports_file_dir: \".\"\njetstream {{ store_dir: \"store\" }}\n{settings}"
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

    pub fn client(&self) -> NatsClient {
        let stream = TcpStream::connect(self.address).expect("the NATS server listens");
        stream.set_read_timeout(Some(PATIENCE)).and(stream.set_nodelay(true)).expect("options");
        let mut client = NatsClient(BufReader::new(stream));
        client.write(b"CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\nSUB inbox 1\r\n");
        client
    }
}

pub struct NatsClient(BufReader<TcpStream>);

impl NatsClient {
    pub fn create_stream(&mut self, config: &Value) {
        let mut config = config.clone();
        config["name"] = STREAM.into();
        self.api(&format!("STREAM.CREATE.{STREAM}"), &config);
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
        // The consumer of an earlier reading lives on for seconds, and would deliver to the same inbox.
        static READINGS: AtomicU64 = AtomicU64::new(0);
        let inbox = format!("inbox.{}", READINGS.fetch_add(1, Ordering::Relaxed));
        let config =
            json!({"filter_subject": subject, "ack_policy": "none", "deliver_subject": inbox});
        let config = json!({"stream_name": STREAM, "config": config});
        let created = self.api(&format!("CONSUMER.CREATE.{STREAM}"), &config);
        self.write(format!("SUB {inbox} 2\r\n").as_bytes());
        (0..created["num_pending"].as_u64().expect("a number")).map(|_| self.message()).collect()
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
        let start = match format!("NATS/1.0\r\n{lines}\r\n") {
            _ if headers.is_empty() => format!("PUB {subject} inbox {}\r\n", data.len()),
            head => {
                format!("HPUB {subject} inbox {} {}\r\n{head}", head.len(), head.len() + data.len())
            }
        };
        self.write(&[start.as_bytes(), data, b"\r\n"].concat());
    }

    fn response(&mut self) -> Value {
        let message = self.message();
        let response: Value = serde_json::from_slice(&message.data).expect("JetStream responds");
        assert!(response["error"].is_null(), "{response}");
        response
    }

    fn message(&mut self) -> SeenMessage {
        loop {
            let mut line = String::new();
            self.0.read_line(&mut line).expect("the NATS server responds");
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
            self.0.read_exact(&mut all).expect("a message");
            let head = String::from_utf8_lossy(&all[..head_bytes]);
            let headers = head.lines().filter_map(|line| line.split_once(':'));
            let headers = headers
                .map(|(name, value)| (name.to_lowercase(), value.trim().to_owned()))
                .collect();
            return SeenMessage { headers, data: all[head_bytes..all.len() - 2].to_vec() };
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0.get_mut().write_all(bytes).expect("the NATS server reads");
    }
}
