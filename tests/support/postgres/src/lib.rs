//! A private PostgreSQL server on a free port of 127.0.0.1. It runs as an unprivileged user with
//! its own directory, and is deleted when this process ends, however it ends.

mod pooler;
mod ports;
mod standby;

use std::fs::Permissions;
use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

pub use pooler::Pooler;
pub use ports::free_port;

/// Names the directory of the server that all processes of a run share.
pub const SHARED_VARIABLE: &str = "STEAD_TEST_POSTGRES";

/// Autovacuum would visit the databases of all tests that have ended, once a minute.
const SHARED_SETTINGS: [&str; 3] = ["fsync=off", "max_connections=1000", "autovacuum_naptime=1h"];
const START_WITHIN: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(20);
/// The free memory that a server with its files in memory needs.
const MEMORY_MIN: u64 = 4 << 30;

/// Waits until the process that holds its input ends. Then stops the server in the directory, and
/// deletes the directory.
const REAPER: &str = r#"
cat >/dev/null
pid=$(head -n 1 "$1/data/postmaster.pid" 2>/dev/null)
[ -n "$pid" ] && kill -QUIT "$pid" 2>/dev/null
sleep 0.2
rm -rf "$1" || { sleep 2; rm -rf "$1"; }
"#;

/// A running server. Dropping it stops and deletes it.
pub struct Server {
    programs: PathBuf,
    dir: PathBuf,
    port: u16,
    user: Option<(u32, u32)>,
    settings: Vec<String>,
    postmaster: Mutex<Option<Child>>,
    /// None if another process has started the server.
    _reaper: Option<Reaper>,
}

struct Reaper(Child);

impl Drop for Reaper {
    fn drop(&mut self) {
        // The reaper starts when its input is closed.
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}

/// Chooses where the server has its files. If it does not sync, they are in memory, if there is
/// room, so that other writes to the disk do not slow it down.
fn place(settings: &[&str]) -> PathBuf {
    let memory = Path::new("/dev/shm");
    if settings.contains(&"fsync=off") && free_bytes(memory) >= MEMORY_MIN {
        return memory.to_owned();
    }
    std::env::temp_dir()
}

fn free_bytes(dir: &Path) -> u64 {
    let path = std::ffi::CString::new(dir.as_os_str().as_encoded_bytes()).expect("no NUL");
    // SAFETY: statvfs is a plain struct of numbers, which the call fills in.
    let mut room: libc::statvfs = unsafe { std::mem::zeroed() };
    // SAFETY: statvfs takes a string that ends with NUL, and a struct for the answer.
    match unsafe { libc::statvfs(path.as_ptr(), &mut room) } {
        0 => room.f_bavail * room.f_frsize,
        _ => 0,
    }
}

impl Server {
    /// The server that all tests share; it does not sync. Each test creates its own database.
    pub fn shared() -> &'static Server {
        static SHARED: OnceLock<Server> = OnceLock::new();
        SHARED.get_or_init(|| match std::env::var_os(SHARED_VARIABLE) {
            Some(dir) => Self::of_another_process(dir.into()),
            None => Self::start(&SHARED_SETTINGS),
        })
    }

    fn of_another_process(dir: PathBuf) -> Server {
        let facts = std::fs::read_to_string(dir.join("data/postmaster.pid"));
        let port = facts.ok().and_then(|facts| facts.lines().nth(3)?.parse().ok());
        Server {
            programs: programs(),
            dir,
            port: port.expect("the shared server runs"),
            user: unprivileged(),
            settings: SHARED_SETTINGS.map(String::from).into(),
            postmaster: Mutex::new(None),
            _reaper: None,
        }
    }

    /// Starts a new server with these settings (`name=value`).
    pub fn start(settings: &[&str]) -> Server {
        let server = Self::prepare(settings);
        let mut initdb = server.command("initdb");
        initdb.args(["-U", "postgres", "-A", "trust", "--encoding=UTF8", "--no-locale"]);
        check("initdb", initdb.args(["--no-sync", "-D"]).arg(server.data()).output());
        server.launch();
        server
    }

    fn prepare(settings: &[&str]) -> Server {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let programs = programs();
        let user = unprivileged();
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let name = format!("stead-postgres-{}-{count}", std::process::id());
        let dir = place(settings).join(name);
        // An earlier process with the same pid may have left the directory.
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir(&dir).expect("a directory for PostgreSQL");
        if let Some((uid, gid)) = user {
            std::os::unix::fs::chown(&dir, Some(uid), Some(gid)).expect("giving a directory away");
        }
        let reaper = Command::new("sh")
            .args(["-c", REAPER, "reaper"])
            .arg(&dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .expect("sh");
        Server {
            programs,
            dir,
            port: free_port(),
            user,
            settings: settings.iter().map(|setting| (*setting).to_owned()).collect(),
            postmaster: Mutex::new(None),
            _reaper: Some(Reaper(reaper)),
        }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn url(&self, database: &str) -> String {
        format!("postgres://postgres@127.0.0.1:{}/{database}", self.port)
    }

    /// Creates a database and returns its URL.
    pub fn database(&self) -> String {
        // Process ids repeat in a long run.
        let name = format!("test_{:016x}", RandomState::new().hash_one(()));
        self.sql("postgres", &format!("CREATE DATABASE {name}"));
        self.url(&name)
    }

    /// Runs SQL and returns the rows, unaligned, with `|` between columns.
    pub fn sql(&self, database: &str, sql: &str) -> String {
        let mut psql = self.command("psql");
        psql.args(["-X", "-q", "-t", "-A", "-v", "ON_ERROR_STOP=1", "-h", "127.0.0.1"]);
        psql.args(["-U", "postgres", "-d", database, "-c", sql]);
        let output = check("psql", psql.arg("-p").arg(self.port.to_string()).output());
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Kills the server and its backends with SIGKILL.
    pub fn stop_immediate(&self) {
        let mut postmaster = self.postmaster.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(mut child) = postmaster.take() else { return };
        // Each backend has its own process group.
        let backends = children(child.id());
        let _ = child.kill();
        for backend in backends {
            // SAFETY: kill takes two numbers. The process is a child of one that has not been
            // waited for.
            unsafe { libc::kill(backend, libc::SIGKILL) };
        }
        let _ = child.wait();
    }

    /// Kills the server if it runs, and starts it again on the same port.
    pub fn restart(&self) {
        self.stop_immediate();
        self.launch();
    }

    /// Shuts the server down, and starts it with these variables, such as those of libfaketime.
    pub fn restart_with(&self, environment: &[(&str, String)]) {
        self.stop();
        self.launch_with(environment);
    }

    /// Shuts the server down in order. Its standbys receive all that it has written.
    pub fn stop(&self) {
        let mut postmaster = self.postmaster.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(mut child) = postmaster.take() else { return };
        // SAFETY: kill takes two numbers. The process is a child that has not been waited for.
        unsafe { libc::kill(child.id() as i32, libc::SIGINT) };
        let _ = child.wait();
    }

    /// Changes a setting with `ALTER SYSTEM`, and waits until the server has reloaded its files.
    /// The settings of [`Server::start`] cannot be changed.
    pub fn set(&self, name: &str, value: &str) {
        let loaded = || self.sql("postgres", "SELECT pg_conf_load_time()");
        let before = loaded();
        self.sql("postgres", &format!("ALTER SYSTEM SET {name} = '{value}'"));
        self.sql("postgres", "SELECT pg_reload_conf()");
        wait_for("the server to reload its settings", || loaded() != before);
    }

    /// A client program such as `pg_dump`, which connects to this server unless it is given a URL.
    /// It runs as the user of this process.
    pub fn client(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.env_remove("PGPASSWORD").env_remove("PGOPTIONS").env("PGUSER", "postgres");
        command.env("PGHOST", "127.0.0.1").env("PGPORT", self.port.to_string());
        command
    }

    /// Writes a file of the data directory, such as `pg_hba.conf` or `server.key`.
    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let file = self.data().join(name);
        std::fs::write(&file, content).expect("a file for PostgreSQL");
        std::fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("a private file");
        if let Some((uid, gid)) = self.user {
            std::os::unix::fs::chown(&file, Some(uid), Some(gid)).expect("giving a file away");
        }
    }

    /// The directory of the server's Unix socket.
    pub fn socket_dir(&self) -> &Path {
        &self.dir
    }

    fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.current_dir(&self.dir).stdin(Stdio::null());
        command.env_remove("PGPASSWORD").env_remove("PGHOST").env_remove("PGOPTIONS");
        if let Some((uid, gid)) = self.user {
            command.uid(uid).gid(gid);
        }
        command
    }

    fn launch(&self) {
        self.launch_with(&[]);
    }

    fn launch_with(&self, environment: &[(&str, String)]) {
        let mut postmaster = self.postmaster.lock().unwrap_or_else(PoisonError::into_inner);
        let log = std::fs::OpenOptions::new().create(true).append(true).open(self.dir.join("log"));
        let log = log.expect("a log for PostgreSQL");
        let mut command = self.command("postgres");
        command.envs(environment.iter().cloned());
        command.arg("-D").arg(self.data()).arg("-p").arg(self.port.to_string());
        command.args(["-h", "127.0.0.1", "-k"]).arg(&self.dir);
        // With mmap, the shared memory of a killed server is a file in its directory, and is
        // deleted with it.
        command.args(["-c", "dynamic_shared_memory_type=mmap"]);
        for setting in &self.settings {
            command.arg("-c").arg(setting);
        }
        command.stdout(Stdio::null()).stderr(log).process_group(0);
        let deadline = Instant::now() + START_WITHIN;
        // After a kill, the shared memory of the old server may be in use for a moment.
        loop {
            let mut child = command.spawn().expect("postgres");
            while child.try_wait().expect("postgres").is_none() {
                if self.is_ready() {
                    *postmaster = Some(child);
                    return;
                }
                assert!(Instant::now() < deadline, "PostgreSQL is not ready: {}", self.log());
                sleep(POLL_EVERY);
            }
            assert!(Instant::now() < deadline, "PostgreSQL does not start: {}", self.log());
            sleep(POLL_EVERY);
        }
    }

    fn is_ready(&self) -> bool {
        let mut ready = self.command("pg_isready");
        ready.args(["-q", "-h", "127.0.0.1", "-p"]).arg(self.port.to_string());
        ready.status().is_ok_and(|status| status.success())
    }

    pub fn log(&self) -> String {
        let log = std::fs::read(self.dir.join("log")).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop_immediate();
    }
}

pub fn wait_for(what: &str, mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + START_WITHIN;
    while !is_so() {
        assert!(Instant::now() < deadline, "waited too long for {what}");
        sleep(POLL_EVERY);
    }
}

/// The child processes of a process.
fn children(parent: u32) -> Vec<i32> {
    let is_child = |pid: &i32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // The state and the parent follow after the name in parentheses.
        let rest = stat.rsplit_once(") ").map_or("", |(_, rest)| rest);
        rest.split(' ').nth(1) == Some(&parent.to_string())
    };
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_child).collect()
}

fn programs() -> PathBuf {
    if find_programs().is_none() {
        stead_test_fixtures::prepare("postgresql");
    }
    find_programs().unwrap_or_else(|| panic!("{}postgresql", stead_test_fixtures::MISSING))
}

/// Finds the directory of `initdb` and the other programs. Debian keeps them out of PATH.
pub fn find_programs() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut places: Vec<PathBuf> = std::env::split_paths(&path).collect();
    for root in ["/usr/lib/postgresql", "/usr/local/pgsql", "/opt/homebrew/opt"] {
        let mut versions: Vec<PathBuf> = std::fs::read_dir(root)
            .map(|entries| entries.flatten().map(|entry| entry.path().join("bin")).collect())
            .unwrap_or_default();
        versions.sort();
        places.extend(versions.into_iter().rev());
    }
    let has_server = |place: &PathBuf| {
        ["initdb", "postgres", "psql"].iter().all(|program| place.join(program).exists())
    };
    places.into_iter().find(has_server)
}

/// The user to run as, if this process is root: PostgreSQL refuses to run as root.
fn unprivileged() -> Option<(u32, u32)> {
    // SAFETY: geteuid takes nothing and cannot fail.
    if unsafe { libc::geteuid() } != 0 {
        return None;
    }
    let user = ["postgres", "nobody"].iter().find_map(|name| look_up(name));
    Some(user.expect("a user `postgres` or `nobody` to run PostgreSQL as"))
}

/// The ids of a user and of its group.
fn look_up(name: &str) -> Option<(u32, u32)> {
    let users = std::fs::read_to_string(Path::new("/etc/passwd")).ok()?;
    let line = users.lines().find(|line| line.split(':').next() == Some(name))?;
    let mut fields = line.split(':').skip(2);
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}

fn check(program: &str, output: std::io::Result<Output>) -> Output {
    let output = output.unwrap_or_else(|error| panic!("{program}: {error}"));
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program} failed: {complaint}");
    output
}
