//! Runs `stead dev`, whose output is read as it comes.

use std::fs::File;
use std::io::Write as _;
use std::os::fd::FromRawFd as _;
use std::path::Path;
use std::process::Stdio;
use std::ptr::null_mut;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

use crate::client::Client;
use stead_common::testing::PATIENCE;

/// A first build compiles the SDK and its dependencies.
const BUILT_WITHIN: Duration = Duration::from_secs(600);

/// The running command. Dropping it kills the process.
pub struct Dev {
    child: Child,
    keyboard: File,
    lines: mpsc::UnboundedReceiver<String>,
    seen: String,
}

impl Dev {
    pub fn start(mut command: Command, dir: &Path, arguments: &[&str]) -> Self {
        command.arg("dev").arg(dir).args(["--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"]);
        // A terminal sends signals to a whole process group.
        command.args(arguments).process_group(0).kill_on_drop(true);
        let (keyboard, terminal) = pseudo_terminal();
        let command = command.stdin(terminal).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("stead dev starts");
        let (sender, lines) = mpsc::unbounded_channel();
        read(child.stdout.take().expect("stdout"), sender.clone());
        read(child.stderr.take().expect("stderr"), sender);
        Self { child, keyboard, lines, seen: String::new() }
    }

    /// Returns the first new line with this text.
    pub async fn says(&mut self, text: &str) -> String {
        let found = async {
            while let Some(line) = self.lines.recv().await {
                self.seen.push_str(&line);
                self.seen.push('\n');
                if line.contains(text) {
                    return Some(line);
                }
            }
            None
        };
        let found = tokio::time::timeout(BUILT_WITHIN, found).await.ok().flatten();
        found.unwrap_or_else(|| panic!("it never says {text:?}:\n{}", self.seen))
    }

    pub fn pid(&self) -> u32 {
        self.child.id().expect("it runs")
    }

    pub fn type_line(&mut self, line: &str) {
        writeln!(self.keyboard, "{line}").expect("the terminal takes the line");
    }

    /// Waits until the project is live.
    pub async fn client(&mut self) -> Client {
        let line = self.says(" is live at ").await;
        let url = line.split(" is live at ").nth(1).and_then(|rest| rest.split(',').next());
        Client::new(url.expect("a URL"))
    }

    /// As Ctrl-C does.
    pub async fn interrupt(mut self) {
        let pid = self.child.id().expect("it runs") as libc::pid_t;
        // SAFETY: the process is our child and has not been waited for, and leads its group.
        assert_eq!(unsafe { libc::kill(-pid, libc::SIGINT) }, 0);
        let ended = tokio::time::timeout(PATIENCE, self.child.wait()).await;
        let status = ended.expect("it ends").expect("it can be waited for");
        assert!(status.success(), "{status}");
    }
}

fn pseudo_terminal() -> (File, File) {
    let (mut keyboard, mut terminal) = (0, 0);
    // SAFETY: openpty writes two new descriptors, which nothing else owns.
    unsafe {
        assert_eq!(
            libc::openpty(&mut keyboard, &mut terminal, null_mut(), null_mut(), null_mut()),
            0
        );
        (File::from_raw_fd(keyboard), File::from_raw_fd(terminal))
    }
}

fn read(from: impl AsyncRead + Unpin + Send + 'static, to: mpsc::UnboundedSender<String>) {
    tokio::spawn(async move {
        let mut lines = BufReader::new(from).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            let _ = to.send(line);
        }
    });
}
