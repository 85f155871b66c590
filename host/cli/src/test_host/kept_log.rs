//! The log of a test host, as `stead dev` shows it. It stays in memory until the test asks for it.

use std::io::{self, Write};
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;

use crate::dev::lines;
use crate::limits::TEST_LOG_BYTES_MAX;
use stead_common::log;

/// Cheap to clone; clones share.
#[derive(Clone, Default)]
pub struct KeptLog(Arc<Mutex<KeptText>>);

#[derive(Default)]
struct KeptText {
    text: String,
    /// So many bytes at its end came after the last call of `news`.
    new_bytes: usize,
}

impl KeptLog {
    /// Takes the log of this process.
    pub fn begin() -> Self {
        let kept = Self::default();
        let filter = format!("{},stead_node=error,stead_runtime::outbox=info", lines::FILTER);
        log::init_into(true, &filter, kept.clone());
        kept
    }

    /// Adds a line behind all that was logged.
    pub fn add(&self, line: &str) {
        log::flush();
        self.push(line);
    }

    pub fn text(&self) -> String {
        log::flush();
        self.0.lock().text.clone()
    }

    /// What was added since the last call.
    pub fn news(&self) -> String {
        log::flush();
        let KeptText { text, new_bytes } = &mut *self.0.lock();
        let start = text.floor_char_boundary(text.len().saturating_sub(std::mem::take(new_bytes)));
        text[start..].to_owned()
    }

    fn push(&self, line: &str) {
        let KeptText { text, new_bytes } = &mut *self.0.lock();
        *new_bytes += line.len() + 1;
        text.extend([line, "\n"]);
        if text.len() > TEST_LOG_BYTES_MAX {
            let half = text.floor_char_boundary(text.len() - TEST_LOG_BYTES_MAX / 2);
            text.replace_range(..half, "(earlier lines are left out)\n");
        }
    }
}

/// The log writes whole lines of JSON.
impl Write for KeptLog {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let logged = bytes.split(|byte| *byte == b'\n');
        for line in logged.filter_map(|line| serde_json::from_slice::<Value>(line).ok()) {
            match lines::of_call(&line, |_, text| text.to_owned()) {
                Some(lines) => lines.iter().for_each(|line| self.push(line)),
                None if line["message"] == "ready" => {}
                None => self.push(&lines::warning(&line)),
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
