//! The event log of a node: one JSON object per line on standard error, for rare events only.

use std::fmt::Display;
use std::io::Write;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::raft::NodeId;

/// `EX_IOERR` of sysexits.h.
const EXIT_STORAGE_FAILED: i32 = 74;

/// Writes event lines that name this node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EventLog(pub(crate) NodeId);

impl EventLog {
    /// Logs a normal event; `fields` is a JSON object.
    pub(crate) fn info(&self, event: &str, fields: Value) {
        self.line("info", event, fields);
    }

    /// Logs an unexpected event that the node can handle.
    pub(crate) fn warn(&self, event: &str, fields: Value) {
        self.line("warn", event, fields);
    }

    /// Logs an error of the disk and ends the process.
    pub(crate) fn storage_failed(&self, error: &dyn Display) -> ! {
        self.line("fatal", "storage-failed", json!({ "error": error.to_string() }));
        std::process::exit(EXIT_STORAGE_FAILED)
    }

    fn line(&self, level: &str, event: &str, fields: Value) {
        let ts_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let mut line = json!({ "ts_ms": ts_ms, "node": self.0, "level": level, "event": event });
        fields.as_object().into_iter().flatten().for_each(|(name, value)| line[name] = value.clone());
        let text = format!("{line}\n");
        // A closed standard error must not stop the node.
        let _ = std::io::stderr().write_all(text.as_bytes());
    }
}

/// Rate limit for events: one per [`Throttle::PAUSE`], so that a flapping connection does not fill the disk.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    last: Option<Instant>,
}

impl Throttle {
    const PAUSE: Duration = Duration::from_secs(1);

    pub(crate) fn allows(&mut self) -> bool {
        let allowed = self.last.is_none_or(|last| last.elapsed() >= Self::PAUSE);
        if allowed {
            self.last = Some(Instant::now());
        }
        allowed
    }
}
