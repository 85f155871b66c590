//! The process of a test host. Requests are lines of JSON on its stdin, and it ends when that does: also if this process
//! is killed.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::{Mutex, PoisonError};

use serde_json::Value;

pub struct HostProcess(Mutex<(Child, BufReader<ChildStdout>)>);

impl HostProcess {
    #[track_caller]
    pub fn start() -> Self {
        let binary = crate::testing::calendar::binary();
        let mut command = Command::new(&binary);
        let mut child =
            match command.arg("test-host").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn() {
                Ok(child) => child,
                Err(error) => panic!(
                    "{binary:?} cannot be started ({error}); install Stead, or set STEAD_BINARY"
                ),
            };
        let stdout = BufReader::new(child.stdout.take().expect("a pipe"));
        Self(Mutex::new((child, stdout)))
    }

    #[track_caller]
    pub fn ask(&self, request: &Value) -> String {
        let (child, stdout) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // A host that has ended gives no line.
        let _ =
            child.stdin.as_mut().map(|stdin| stdin.write_all(format!("{request}\n").as_bytes()));
        let mut line = String::new();
        let _ = stdout.read_line(&mut line);
        match line.trim_end_matches('\n').split_once(' ') {
            Some(("ok", text)) => percent_decoded(text),
            Some(("error", text)) => panic!("{}", percent_decoded(text)),
            Some((_, log)) => panic!("the test host has ended\n{}", percent_decoded(log)),
            None => {
                panic!("the test host has ended; if `stead` does not know `test-host`, update it")
            }
        }
    }
}

impl Drop for HostProcess {
    fn drop(&mut self) {
        let (child, stdout) = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        drop(child.stdin.take());
        for line in stdout.lines().map_while(Result::ok) {
            // `cargo test` shows it only if the test fails, which may be by returning an error.
            if let Some(log) = line.strip_prefix("end ").filter(|log| !log.is_empty()) {
                std::eprintln!("The log of the test host:\n{}", percent_decoded(log));
            }
        }
        let _ = child.wait();
    }
}

pub fn percent_decoded(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let (digits, rest) = part.split_at_checked(2).unwrap_or(("", part));
        bytes.extend(u8::from_str_radix(digits, 16).into_iter().chain(rest.bytes()));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
