//! Starts and stops the `stead serve` processes of the demo.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};

use crate::{steps, tools};

const READY_WITHIN: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(5);

/// A running host. Dropping it kills the process, unless `leave_running` was called.
pub struct Host {
    child: Option<Child>,
    binary: PathBuf,
    pub services: String,
    pub admin: String,
    /// The address for other nodes; empty unless the host is a member of a cluster.
    pub peer: String,
    pub log: PathBuf,
}

impl Host {
    /// Starts a host as a step of a demo. `more` adds settings to its command.
    pub fn start(
        binary: &Path,
        dir: &Path,
        what: &str,
        more: impl FnOnce(&mut Command),
    ) -> anyhow::Result<Self> {
        steps::short("serve", what, |text| {
            let host = Self::spawn(binary, dir, more)?;
            *text = format!("{what}: {} (pid {})", host.services, host.pid());
            Ok(host)
        })
    }

    /// Starts a host on free ports and waits until it has written its addresses.
    fn spawn(binary: &Path, dir: &Path, more: impl FnOnce(&mut Command)) -> anyhow::Result<Self> {
        let ports = dir.join("ports.json");
        let log = dir.join("stead.log");
        match std::fs::remove_file(&ports) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        let stderr = File::options().create(true).append(true).open(&log)?;
        let mut command = Command::new(binary);
        command
            .args(["serve", "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"])
            .arg("--data")
            .arg(dir.join("data"))
            .arg("--ports-file")
            .arg(&ports)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(stderr);
        more(&mut command);
        let child =
            command.spawn().with_context(|| format!("cannot start {}", binary.display()))?;
        let mut host = Self {
            child: Some(child),
            binary: binary.to_owned(),
            services: String::new(),
            admin: String::new(),
            peer: String::new(),
            log,
        };
        let deadline = Instant::now() + READY_WITHIN;
        loop {
            if let Some(addresses) = read_ports(&ports) {
                (host.services, host.admin, host.peer) = addresses;
                return Ok(host);
            }
            if let Some(status) = host.child.as_mut().and_then(|c| c.try_wait().transpose()) {
                bail!("the host ended with {} before it was ready\n{}", status?, host.last_words());
            }
            if Instant::now() > deadline {
                bail!("the host was not ready within a minute\n{}", host.last_words());
            }
            std::thread::sleep(POLL_EVERY);
        }
    }

    /// The command line, directed at this host.
    pub fn client(&self) -> Command {
        let mut command = Command::new(&self.binary);
        command.env("STEAD_URL", &self.services).env("STEAD_ADMIN_URL", &self.admin);
        command
    }

    pub fn deploy(&self, component: &Path) -> anyhow::Result<()> {
        let mut deploy = self.client();
        deploy.arg("deploy").arg(component).arg("--yes");
        steps::short("deploy", &tools::show(&deploy), |_| tools::output(&mut deploy).map(drop))
    }

    pub fn pid(&self) -> u32 {
        self.child.as_ref().map_or(0, Child::id)
    }

    /// Sends SIGKILL: the host cannot write, close or hand over anything.
    pub fn kill(mut self) -> anyhow::Result<String> {
        let mut child = self.child.take().context("the host is not running")?;
        child.kill()?;
        Ok(child.wait()?.to_string())
    }

    /// Sends SIGTERM and waits: the host hands its shards over first.
    pub fn terminate(mut self) -> anyhow::Result<()> {
        let mut child = self.child.take().context("the host is not running")?;
        // SAFETY: kill takes two numbers. The pid is still ours: nobody has waited for the child.
        unsafe { libc::kill(child.id() as libc::pid_t, libc::SIGTERM) };
        let status = child.wait()?;
        anyhow::ensure!(status.success(), "the host ended with {status} after SIGTERM");
        Ok(())
    }

    pub fn leave_running(mut self) {
        self.child = None;
    }

    fn last_words(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = log.lines().rev().take(20).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join("\n")
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn read_ports(path: &Path) -> Option<(String, String, String)> {
    let text = std::fs::read(path).ok()?;
    let ports: serde_json::Value = serde_json::from_slice(&text).ok()?;
    let peer = ports["peer"].as_str().unwrap_or_default();
    Some((
        ports["services"].as_str()?.to_owned(),
        ports["admin"].as_str()?.to_owned(),
        peer.to_owned(),
    ))
}
