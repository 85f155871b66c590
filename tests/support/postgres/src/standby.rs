//! Standbys and physical copies of a server, and changes of their roles.

use crate::{Server, check, wait_for};

impl Server {
    /// Starts a standby that replicates this server and answers reads. If it is synchronous,
    /// commits wait for it from now on.
    pub fn standby(&self, synchronous: bool) -> Server {
        let standby = self.base_backup(&["-R"]);
        if synchronous {
            self.set("synchronous_standby_names", "*");
            let is_sync =
                || self.sql("postgres", "SELECT sync_state FROM pg_stat_replication") == "sync";
            wait_for("the standby to be synchronous", is_sync);
        }
        standby
    }

    /// Starts a primary of its own from a base backup of this server.
    pub fn copy(&self) -> Server {
        self.base_backup(&[])
    }

    fn base_backup(&self, arguments: &[&str]) -> Server {
        // A standby does not start if its limits are lower than those of the primary.
        let settings: Vec<&str> = self.settings.iter().map(String::as_str).collect();
        let copy = Self::prepare(&settings);
        let mut backup = copy.command("pg_basebackup");
        backup.args(["-h", "127.0.0.1", "-U", "postgres", "-c", "fast", "--no-sync", "-D"]);
        backup.arg(copy.data()).arg("-p").arg(self.port.to_string()).args(arguments);
        check("pg_basebackup", backup.output());
        copy.launch();
        copy
    }

    /// Promotes the standby.
    pub fn promote(&self) {
        let promote =
            self.command("pg_ctl").args(["promote", "-w", "-D"]).arg(self.data()).output();
        check("pg_ctl promote", promote);
    }

    /// Changes the roles of this primary and its standby, and loses nothing.
    pub fn switch_over_to(&self, standby: &Server) {
        standby.catch_up_with(self);
        self.stop();
        standby.promote();
        let mut settings = std::fs::read_to_string(self.data().join("postgresql.auto.conf"))
            .expect("the server's settings");
        let primary = format!("host=127.0.0.1 port={} user=postgres", standby.port);
        settings.push_str(&format!("primary_conninfo = '{primary}'\n"));
        self.write("postgresql.auto.conf", settings);
        self.write("standby.signal", "");
        self.launch();
    }

    /// Waits until this standby streams, and has replayed all that its primary has written so far.
    pub fn catch_up_with(&self, primary: &Server) {
        let written = primary.sql("postgres", "SELECT pg_current_wal_flush_lsn()");
        let has_all = format!(
            "SELECT pg_last_wal_replay_lsn() >= '{written}' \
             FROM pg_stat_wal_receiver WHERE status = 'streaming'"
        );
        wait_for("the standby to catch up", || self.sql("postgres", &has_all) == "t");
    }

    /// Makes this standby stop receiving, so that its promotion loses what is written from now on.
    pub fn fall_behind(&self) {
        self.set("primary_conninfo", "");
        let receivers = || self.sql("postgres", "SELECT count(*) FROM pg_stat_wal_receiver");
        wait_for("the standby to stop receiving", || receivers() == "0");
    }
}
