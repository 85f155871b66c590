//! One `stead serve` process.

use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use stead_common::testing::PATIENCE;
use tempfile::TempDir;

use crate::client::Client;
use crate::eventually::eventually;
use crate::files;

const POLL_EVERY: Duration = Duration::from_millis(2);
/// The number of log lines that a failed test shows.
const LOG_LINES_SHOWN: usize = 60;

/// A running host. Dropping it kills the process. Its directory is deleted with its last user.
pub struct Host {
    child: Child,
    dir: Arc<TempDir>,
    options: Options,
    /// Calls the deployed services.
    pub services: Client,
    /// Calls the admin API.
    pub admin: Client,
}

/// The options of a host.
#[derive(Clone, Default)]
pub struct Options {
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    data: Option<PathBuf>,
    admin: Option<String>,
    listen: Option<String>,
    admin_token: Option<String>,
    binary: Option<PathBuf>,
    /// A program that runs the host, with its arguments.
    under: Vec<String>,
    log: Option<PathBuf>,
    ready_within: Option<Duration>,
}

impl Options {
    pub fn argument(mut self, argument: &str) -> Self {
        self.arguments.push(argument.into());
        self
    }

    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.into(), value.into()));
        self
    }

    /// Sets the data directory; the default is `data` in a temporary directory.
    pub fn data(mut self, path: &Path) -> Self {
        self.data = Some(path.into());
        self
    }

    /// Sets the address of the admin API; the default is a free port of loopback.
    pub fn admin(mut self, address: &str) -> Self {
        self.admin = Some(address.into());
        self
    }

    /// Sets the address of the services; the default is a free port of loopback.
    pub fn listen(mut self, address: &str) -> Self {
        self.listen = Some(address.into());
        self
    }

    /// Sets the admin token, which the client `admin` then sends.
    pub fn admin_token(mut self, token: &str) -> Self {
        self.admin_token = Some(token.into());
        self
    }

    /// Runs the host in this network namespace.
    pub fn network(self, namespace: &str) -> Self {
        self.under(&["ip", "netns", "exec", namespace])
    }

    /// Has a program run the host. It must do so in its own process, so that the pid is the host's.
    pub fn under(mut self, command: &[&str]) -> Self {
        self.under = command.iter().map(ToString::to_string).collect();
        self
    }

    /// Runs another build of the host.
    pub fn binary(mut self, path: &Path) -> Self {
        self.binary = Some(path.into());
        self
    }

    /// Writes the log to this file instead of the one that [`Host::log`] reads.
    pub fn log(mut self, path: &Path) -> Self {
        self.log = Some(path.into());
        self
    }

    /// Gives the host longer to start, for example to compile the modules of its store.
    pub fn ready_within(mut self, time: Duration) -> Self {
        self.ready_within = Some(time);
        self
    }

    pub async fn start(self) -> Host {
        self.try_start().await.unwrap_or_else(|failed| panic!("the host did not start: {failed}"))
    }

    /// Starts the host, which may refuse to start.
    pub async fn try_start(self) -> Result<Host, Refused> {
        self.start_in(temporary_dir()).await
    }

    async fn start_in(self, dir: Arc<TempDir>) -> Result<Host, Refused> {
        let ports = dir.path().join("ports.json");
        let _ = std::fs::remove_file(&ports);
        let log = self.log.clone().unwrap_or_else(|| dir.path().join("stead.log"));
        let log = File::options().create(true).append(true).open(log);
        let log = log.expect("the log can be opened");
        let data = self.data.clone().unwrap_or_else(|| dir.path().join("data"));
        let child = self
            .command()
            .args(["serve", "--listen", self.listen.as_deref().unwrap_or("127.0.0.1:0")])
            .args(["--admin", self.admin.as_deref().unwrap_or("127.0.0.1:0")])
            .arg("--ports-file")
            .arg(&ports)
            .arg("--data")
            .arg(data)
            .args(&self.arguments)
            .env("STEAD_CACHE", files::cache())
            .envs(self.admin_token.iter().map(|token| ("STEAD_ADMIN_TOKEN", token)))
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            // A child process of the host must not find the developer's configuration.
            .current_dir(dir.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("the host can be started");
        // From here on, dropping `host` kills the process.
        let mut host = Host {
            child,
            dir,
            options: self,
            services: Client::new("http://127.0.0.1:0"),
            admin: Client::new("http://127.0.0.1:0"),
        };
        let start = Instant::now();
        loop {
            if let Some((services, admin)) = read_ports(&ports) {
                host.services = Client::new(&services);
                host.admin = Client::new(&admin);
                if let Some(token) = &host.options.admin_token {
                    let value = format!("Bearer {token}");
                    host.admin = host.admin.with_header("authorization", &value);
                }
                return Ok(host);
            }
            if let Some(status) = host.child.try_wait().expect("the process can be asked") {
                let log = host.log();
                return Err(Refused { status, log });
            }
            assert!(
                start.elapsed() < host.options.ready_within.unwrap_or(PATIENCE),
                "not ready in time; its log:\n{}",
                host.log()
            );
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    fn command(&self) -> Command {
        let binary = self.binary.clone().unwrap_or_else(files::binary);
        let mut command = match self.under.split_first() {
            None => Command::new(binary),
            Some((program, arguments)) => {
                let mut command = Command::new(program);
                command.args(arguments).arg(binary);
                command
            }
        };
        // The parent of the tests may ignore SIGHUP, and the host would inherit that.
        // SAFETY: signal() may be called between fork and exec.
        unsafe {
            command.pre_exec(|| {
                libc::signal(libc::SIGHUP, libc::SIG_DFL);
                Ok(())
            });
        }
        command
    }
}

fn temporary_dir() -> Arc<TempDir> {
    let dir = tempfile::Builder::new().prefix("stead-test-").tempdir();
    Arc::new(dir.expect("a directory"))
}

/// The host ended before it was ready.
#[derive(Debug)]
pub struct Refused {
    pub status: ExitStatus,
    pub log: String,
}

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}\n{}", self.status, self.log)
    }
}

impl Host {
    pub async fn start() -> Self {
        Options::default().start().await
    }

    /// Starts a host on an empty directory, and deploys a guest.
    pub async fn with_guest(name: &str) -> Self {
        let host = Self::start().await;
        host.deploy(name).await;
        host
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The processor time that the process has used.
    pub fn processor_time(&self) -> Duration {
        let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
        // SAFETY: both functions only write to the variable that they get.
        let is_read = unsafe {
            libc::clock_getcpuclockid(self.pid() as libc::pid_t, &mut clock) == 0
                && libc::clock_gettime(clock, &mut time) == 0
        };
        assert!(is_read, "the host has ended");
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    }

    /// The directory that holds data, log and ports file.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub fn data(&self) -> PathBuf {
        self.options.data.clone().unwrap_or_else(|| self.dir().join("data"))
    }

    /// Everything that the host has written to stderr, including earlier processes.
    pub fn log(&self) -> String {
        let bytes = std::fs::read(self.dir().join("stead.log")).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Returns once the log contains this. The host writes its log a little after it answers.
    pub async fn logs(&self, text: &str) {
        eventually(&format!("the log says {text:?}"), async || {
            let log = self.log();
            if log.contains(text) { Ok(()) } else { Err(format!("it says\n{log}")) }
        })
        .await;
    }

    /// Sets the limit of `ulimit -f` for the running process.
    pub fn limit_files(&self, bytes: u64) {
        let limit = libc::rlimit { rlim_cur: bytes, rlim_max: libc::RLIM_INFINITY };
        // SAFETY: the limit lives until the call returns.
        let result = unsafe {
            let pid = self.pid() as libc::pid_t;
            libc::prlimit(pid, libc::RLIMIT_FSIZE, &limit, std::ptr::null_mut())
        };
        assert_eq!(result, 0, "the limit cannot be set");
    }

    pub fn signal(&self, signal: libc::c_int) {
        // SAFETY: the process is our child and has not been waited for.
        let result = unsafe { libc::kill(self.pid() as libc::pid_t, signal) };
        assert_eq!(result, 0, "the host cannot be signalled: is it running?");
    }

    pub fn running(&mut self) -> bool {
        self.child.try_wait().expect("the process can be asked").is_none()
    }

    /// Waits until the host ends by itself.
    pub async fn ended(&mut self, within: Duration) -> ExitStatus {
        let start = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().expect("the process can be asked") {
                return status;
            }
            assert!(start.elapsed() < within, "still running after {within:?}\n{}", self.log());
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Waits until the host fails by itself, and returns its data.
    pub async fn failed(mut self, within: Duration) -> Stopped {
        let status = self.ended(within).await;
        assert!(!status.success() && status.code().is_some(), "{status}\n{}", self.log());
        Stopped { dir: self.dir.clone(), options: self.options.clone() }
    }

    /// Kills the host with SIGKILL and starts it again on the same directory.
    pub async fn kill_and_restart(self) -> Self {
        let stopped = self.kill();
        stopped.start().await
    }

    /// Kills the host with SIGKILL.
    pub fn kill(mut self) -> Stopped {
        self.child.kill().expect("the host can be killed");
        let status = self.child.wait().expect("the host can be waited for");
        assert_eq!(status.signal(), Some(libc::SIGKILL), "it was dead already\n{}", self.log());
        Stopped { dir: self.dir.clone(), options: self.options.clone() }
    }

    /// Sends SIGTERM, and checks that the host exits with code 0.
    pub async fn terminate(self, within: Duration) -> Stopped {
        self.stop_by(libc::SIGTERM, within).await
    }

    /// Checks that a host that has had its signal exits with code 0.
    pub async fn stopped(self, within: Duration) -> Stopped {
        // The signal 0 does nothing.
        self.stop_by(0, within).await
    }

    /// Sends a signal, and checks that the host exits with code 0.
    pub async fn stop_by(mut self, signal: i32, within: Duration) -> Stopped {
        self.signal(signal);
        let status = self.ended(within).await;
        assert!(status.success(), "ended with {status}\n{}", self.log());
        Stopped { dir: self.dir.clone(), options: self.options.clone() }
    }

    /// The metrics in the Prometheus format.
    pub async fn metrics(&self) -> String {
        self.admin.get("/metrics").await.text()
    }

    /// The sum of a metric over all its labels.
    pub async fn metric(&self, name: &str) -> f64 {
        let text = self.metrics().await;
        text.lines()
            .filter(|line| line.split(['{', ' ']).next() == Some(name))
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
            .sum()
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        // A host that is built for profile-guided optimisation writes its counters when it ends by itself.
        if std::env::var_os("LLVM_PROFILE_FILE").is_some() && self.running() {
            self.signal(libc::SIGTERM);
            let until = std::time::Instant::now() + stead_common::limits::SHUTDOWN_MAX;
            while self.running() && std::time::Instant::now() < until {
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<_> = log.lines().rev().take(LOG_LINES_SHOWN).collect();
            eprintln!("the end of the host's log:");
            for line in lines.iter().rev() {
                eprintln!("  | {line}");
            }
        }
    }
}

/// A stopped host with its data.
#[derive(Clone)]
pub struct Stopped {
    dir: Arc<TempDir>,
    pub options: Options,
}

impl Stopped {
    pub fn data(&self) -> PathBuf {
        self.options.data.clone().unwrap_or_else(|| self.dir.path().join("data"))
    }

    pub async fn start(self) -> Host {
        self.try_start().await.unwrap_or_else(|failed| panic!("the host did not start: {failed}"))
    }

    pub async fn try_start(self) -> Result<Host, Refused> {
        self.options.start_in(self.dir).await
    }
}

fn read_ports(path: &Path) -> Option<(String, String)> {
    let text = std::fs::read(path).ok()?;
    let ports: serde_json::Value = serde_json::from_slice(&text).ok()?;
    Some((ports["services"].as_str()?.to_owned(), ports["admin"].as_str()?.to_owned()))
}
