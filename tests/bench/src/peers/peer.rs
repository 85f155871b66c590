//! A server of `tests/bench/peers`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::Context;
use serde_json::Value;
use stead_tests::files;
use stead_tests::postgres::Server;
use tempfile::TempDir;

pub struct Peer {
    /// Its name and its version.
    pub version: String,
    pub address: String,
    /// The paths that read a cart and add an item, if it has carts.
    pub paths: Option<[String; 2]>,
    launcher: Launcher,
    command: Command,
    data: TempDir,
}

/// The parent of a peer's processes. When its input ends, it kills them with SIGKILL.
struct Launcher(Child);

impl Drop for Launcher {
    fn drop(&mut self) {
        // Waiting closes its input first.
        _ = self.0.wait();
    }
}

impl Peer {
    /// `name` is its folder. It gets a new database of the server.
    pub fn start(name: &str, server: Option<&Server>) -> anyhow::Result<Self> {
        let (data, mut node) = (tempfile::tempdir()?, Command::new("node"));
        node.args(["serve.mjs", name]).arg(data.path()).args(server.map(Server::database));
        node.current_dir(files::peers()).stdin(Stdio::piped()).stdout(Stdio::piped());
        Self::launch(node, data).with_context(|| format!("{name} did not start"))
    }

    /// It keeps its data, and gets another address.
    pub fn kill_and_restart(self) -> anyhow::Result<Self> {
        drop(self.launcher);
        Self::launch(self.command, self.data).context("it did not start again")
    }

    /// Of the parent of its processes, which is no part of it.
    pub fn pid(&self) -> u32 {
        self.launcher.0.id()
    }

    fn launch(mut command: Command, data: TempDir) -> anyhow::Result<Self> {
        let child = command.spawn().context("`cargo xtask bench` installs the peers")?;
        let (mut launcher, mut line) = (Launcher(child), String::new());
        BufReader::new(launcher.0.stdout.take().context("no output")?).read_line(&mut line)?;
        let ready: Value = serde_json::from_str(&line)?;
        let text = |pointer| ready.pointer(pointer).and_then(Value::as_str).map(String::from);
        Ok(Self {
            version: text("/version").context("no version")?,
            address: text("/address").context("no address")?,
            paths: text("/read/path").zip(text("/write/path")).map(Into::into),
            launcher,
            command,
            data,
        })
    }
}
