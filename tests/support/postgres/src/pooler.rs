//! PgBouncer in front of a server.

use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use stead_test_fixtures::program;

use crate::{Reaper, Server, free_port, wait_for};

/// Runs its arguments until the process that holds its input ends.
const KEEPER: &str = r#""$@" </dev/null & cat >/dev/null; kill -KILL $!"#;

/// A running PgBouncer for all databases of a server. Dropping it stops it.
pub struct Pooler {
    port: u16,
    _keeper: Reaper,
}

impl Pooler {
    /// Starts a pooler for the server at `server_port`, with its defaults and these settings
    /// (`name=value`). Its files are in the directory of `beside`.
    pub fn start(beside: &Server, server_port: u16, settings: &[&str]) -> Pooler {
        let port = free_port();
        let file = |suffix: &str| beside.dir.join(format!("pooler-{port}.{suffix}"));
        std::fs::write(file("users"), "\"postgres\" \"\"\n").expect("the pooler's users");
        let configuration = format!(
            "[databases]\n* = host=127.0.0.1 port={server_port}\n[pgbouncer]\n\
             listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n\
             auth_type = trust\nauth_file = {}\n{}\n",
            file("users").display(),
            settings.join("\n")
        );
        std::fs::write(file("ini"), configuration).expect("the pooler's settings");
        let log = std::fs::File::create(file("log")).expect("a log for the pooler");
        let mut command = Command::new("sh");
        command.args(["-c", KEEPER, "keeper"]).arg(program("pgbouncer")).arg(file("ini"));
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).process_group(0);
        if let Some((uid, gid)) = beside.user {
            command.uid(uid).gid(gid);
        }
        let keeper = Reaper(command.spawn().expect("sh"));
        wait_for("the pooler to listen", || TcpStream::connect(("127.0.0.1", port)).is_ok());
        Pooler { port, _keeper: keeper }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    pub fn url(&self, database: &str) -> String {
        format!("postgres://postgres@127.0.0.1:{}/{database}", self.port)
    }
}
