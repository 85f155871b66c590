//! An nginx of the test's own.

use std::process::Stdio;

use stead_tests::eventually::eventually;
use stead_tests::postgres::free_port;
use stead_tests::{Client, files};
use tempfile::TempDir;
use tokio::process::{Child, Command};

/// Dropping it kills the process.
pub struct Nginx<const PORTS: usize> {
    pub ports: [u16; PORTS],
    dir: TempDir,
    _process: Child,
}

impl<const PORTS: usize> Nginx<PORTS> {
    /// `http` gives the content of that block for free ports.
    pub async fn start(http: impl Fn([u16; PORTS]) -> String) -> Self {
        let program = files::program("nginx");
        let ports = [(); PORTS].map(|()| free_port());
        let dir = tempfile::tempdir().expect("a directory");
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
        let temporary = temporary.map(|name| format!("{name}_temp_path {name};")).join(" ");
        let settings = format!(
            "daemon off; master_process off; pid pid; error_log log; events {{}}\n\
             http {{ access_log off; {temporary}\n{}\n}}",
            http(ports)
        );
        std::fs::write(dir.path().join("conf"), settings).expect("a file");
        let mut command = Command::new(program);
        command.arg("-p").arg(dir.path()).args(["-c", "conf", "-e", "log"]);
        let mut process =
            command.stderr(Stdio::null()).kill_on_drop(true).spawn().expect("it runs");
        // It writes this file when it has its ports.
        let has_started = eventually("nginx listens or ends", async || {
            let has_ended = process.try_wait().expect("it can be asked").is_some();
            let listens = dir.path().join("pid").exists();
            (has_ended || listens).then_some(!has_ended).ok_or_else(String::new)
        });
        let has_started = has_started.await;
        let nginx = Self { ports, dir, _process: process };
        assert!(has_started, "nginx does not start: {}", nginx.log());
        nginx
    }

    pub fn client(&self, port: usize) -> Client {
        Client::new(&format!("http://127.0.0.1:{}", self.ports[port]))
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }
}
