//! Work on the input of users, such as a module, in a child process under limits.
//!
//! The child is this binary with a hidden command. It reads the module from its standard input and
//! writes the result to its standard output. It ends when nobody waits for it any more.

use std::io::{Read, Write};
use std::path::Path;
use std::process::{ExitCode, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use crate::limits;
use stead_common::{os, text};

/// The exit status if the module is at fault.
const REFUSED: u8 = 1;
/// The exit status if the machine or the host is at fault.
const UNABLE: u8 = 2;
/// Tells the child how many bytes of memory it may take.
const MEMORY: &str = "STEAD_CHILD_MEMORY";

#[derive(Clone, Copy)]
pub struct ChildTask {
    /// The hidden command of `stead`.
    pub command: &'static str,
    pub cpu_seconds_max: u64,
    pub memory_bytes_max: u64,
    pub wall_max: Duration,
    pub input_bytes_max: usize,
}

pub enum ChildFailure {
    /// The module is at fault. The text is what the child says about it.
    Refused(String),
    /// The work took more than this.
    Limit(String),
    /// The machine or the host is at fault.
    Unable(String),
}

impl ChildTask {
    /// The same task with at most so much memory.
    pub(crate) fn within(self, memory_bytes: u64) -> Self {
        Self { memory_bytes_max: self.memory_bytes_max.min(memory_bytes), ..self }
    }

    /// Runs the task in a child process, which reads `input`. Dropping the future ends the child.
    pub async fn run(&self, program: &Path, input: &[u8]) -> Result<Vec<u8>, ChildFailure> {
        let processors = std::thread::available_parallelism().map_or(1, |count| count.get() as u64);
        let threads = (self.memory_bytes_max / limits::COMPILE_THREAD_BYTES).clamp(1, processors);
        let child = Command::new(program)
            .arg(self.command)
            .env_clear()
            .env("RAYON_NUM_THREADS", threads.to_string())
            .env(MEMORY, self.memory_bytes_max.to_string())
            // The allocator would reserve a gigabyte at its start, which counts against that limit.
            .env("MIMALLOC_ARENA_RESERVE", "0")
            .envs(std::env::var_os(os::PORTABLE).map(|value| (os::PORTABLE, value)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| {
                ChildFailure::Unable(format!("cannot start {}: {error}", program.display()))
            })?;
        let finished = tokio::time::timeout(self.wall_max, finish(child, input)).await;
        let (status, result, report) = finished
            .map_err(|_| ChildFailure::Limit(format!("{} seconds", self.wall_max.as_secs())))?
            .map_err(|error| ChildFailure::Unable(format!("it cannot be reached: {error}")))?;
        match status.code() {
            Some(0) => Ok(result),
            Some(code) => {
                let reason = text::printable(&report, limits::COMPILE_REPORT_BYTES_MAX);
                Err(match code == i32::from(REFUSED) {
                    true => ChildFailure::Refused(reason),
                    false => ChildFailure::Unable(reason),
                })
            }
            // A signal ended it: it ran out of CPU time, memory or stack.
            None => Err(ChildFailure::Limit(format!(
                "{} seconds of CPU time and {} MiB of memory",
                self.cpu_seconds_max,
                self.memory_bytes_max / limits::MIB as u64
            ))),
        }
    }

    /// Does the work in this process, which is the child.
    pub fn serve(&self, work: impl FnOnce(&[u8]) -> Result<Vec<u8>, String>) -> ExitCode {
        let (error, code) = match self.serve_stdin(work) {
            Ok(Ok(())) => return ExitCode::SUCCESS,
            Ok(Err(error)) => (error, REFUSED),
            Err(error) => (error.to_string(), UNABLE),
        };
        eprintln!("{error}");
        ExitCode::from(code)
    }

    /// The outer error is the machine's fault, the inner one the module's.
    fn serve_stdin(
        &self,
        work: impl FnOnce(&[u8]) -> Result<Vec<u8>, String>,
    ) -> std::io::Result<Result<(), String>> {
        // Calls to entities go first.
        rustix::process::nice(limits::COMPILE_NICE)?;
        limit(Resource::Core, 0)?;
        limit(Resource::Cpu, self.cpu_seconds_max)?;
        let bytes = std::env::var(MEMORY).ok().and_then(|bytes| bytes.parse().ok());
        os::system()
            .limit_own_memory(bytes.unwrap_or(self.memory_bytes_max), self.memory_bytes_max)?;
        std::thread::Builder::new().name("orphaned".into()).spawn(end_when_nobody_reads)?;
        let mut input = Vec::new();
        std::io::stdin().take(self.input_bytes_max as u64).read_to_end(&mut input)?;
        let result = match work(&input) {
            Ok(result) => result,
            Err(error) => return Ok(Err(error)),
        };
        let mut stdout = std::io::stdout();
        stdout.write_all(&result)?;
        stdout.flush()?;
        Ok(Ok(()))
    }
}

async fn finish(mut child: Child, input: &[u8]) -> std::io::Result<(ExitStatus, Vec<u8>, String)> {
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let send = async {
        if let Some(mut stdin) = stdin {
            // This fails if the compiler gave up early. Its exit status says why.
            let _ = stdin.write_all(input).await;
        }
    };
    let receive = read_all(stdout, limits::COMPILED_BYTES_MAX + limits::FUNCTION_CACHE_BYTES_MAX);
    let listen = read_all(stderr, limits::COMPILE_REPORT_BYTES_MAX);
    let ((), compiled, report) = tokio::join!(send, receive, listen);
    Ok((child.wait().await?, compiled?, String::from_utf8_lossy(&report?).into_owned()))
}

async fn read_all(pipe: Option<impl AsyncRead + Unpin>, max: usize) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(max as u64).read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}

/// Ends this process when the host dies.
fn end_when_nobody_reads() {
    if os::system().wait_until_orphaned() {
        std::process::exit(1);
    }
}

fn limit(resource: Resource, max: u64) -> std::io::Result<()> {
    setrlimit(resource, Rlimit { current: Some(max), maximum: Some(max) })?;
    Ok(())
}
