//! Notices a change of the host's file of settings, which the host reads only when it starts.

use std::convert::Infallible;
use std::fs;
use std::path::PathBuf;

use crate::limits;
use crate::output::Printer;

pub struct WatchedConfig {
    path: PathBuf,
    /// Empty if there is no file.
    seen: Vec<u8>,
}

impl WatchedConfig {
    pub fn new(path: PathBuf) -> Self {
        let mut config = Self { path, seen: Vec::new() };
        config.seen = config.read();
        config
    }

    pub async fn warn_of_changes(&mut self, out: &Printer) -> Infallible {
        loop {
            tokio::time::sleep(limits::SOURCE_LOOKED_AT_EVERY).await;
            if let Some(warning) = self.warning() {
                out.warn(&warning);
            }
        }
    }

    fn warning(&mut self) -> Option<String> {
        let now = self.read();
        if now == self.seen {
            return None;
        }
        self.seen = now;
        Some(format!("{} changed; restart `stead dev` to apply it", self.path.display()))
    }

    /// Reading a pipe would take its content from the host.
    fn read(&self) -> Vec<u8> {
        if self.path.is_file() { fs::read(&self.path).unwrap_or_default() } else { Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_of_the_settings_asks_for_a_restart_once() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("stead.toml");
        let mut config = WatchedConfig::new(path.clone());
        for text in ["strict = true", "strict = false"] {
            assert_eq!(config.warning(), None);
            fs::write(&path, text).unwrap();
            assert!(config.warning().unwrap().contains("stead.toml changed; restart"));
        }
        fs::remove_file(&path).unwrap();
        assert!(config.warning().is_some());
    }
}
