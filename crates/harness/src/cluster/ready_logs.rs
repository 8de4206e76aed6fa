//! Finds the line with which the present process of a node says that it is ready, and none of an earlier one.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use history::NodeId;
use machine::procfs::Identity;
use parking_lot::Mutex;

use crate::logs;

/// The processes whose logs had the text that says that a node is ready, and what was in these logs then.
#[derive(Debug, Default)]
pub(super) struct ReadyLogs(Mutex<BTreeMap<NodeId, Found>>);

/// The process of a node that has written the text, and its logs then.
type Found = (Option<Identity>, Vec<Beginning>);

/// A log as it was at some time.
struct Log {
    bytes: Vec<u8>,
    modified: Option<SystemTime>,
}

impl Log {
    fn read(path: &Path) -> Self {
        // In this order, a line that is written meanwhile makes the log longer than what was read.
        let bytes = fs::read(path).unwrap_or_default();
        Self { bytes, modified: fs::metadata(path).and_then(|about| about.modified()).ok() }
    }
}

/// What a log began with. Servers empty or rename the logs of earlier processes, so its length alone does not identify it.
#[derive(Debug)]
struct Beginning {
    length: usize,
    hash: u64,
    modified: Option<SystemTime>,
}

impl Beginning {
    fn of(log: &Log) -> Self {
        Self { length: log.bytes.len(), hash: hash(&log.bytes), modified: log.modified }
    }

    /// Whether it is still there. A log that has the same length after a change was written anew, perhaps with the same text.
    fn is_in(&self, log: &Log) -> bool {
        let is_longer = log.bytes.len() > self.length;
        log.bytes.get(..self.length).is_some_and(|beginning| hash(beginning) == self.hash)
            && (is_longer || log.modified == self.modified)
    }
}

fn hash(bytes: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(bytes)
}

impl ReadyLogs {
    /// Ignores what the logs of a node have now.
    pub(super) fn skip_present(&self, node: &NodeId, files: &[PathBuf]) {
        let present = files.iter().map(|file| Beginning::of(&Log::read(file))).collect();
        self.0.lock().insert(node.clone(), (None, present));
    }

    /// Whether a process has written the text, behind the place where that of an earlier process was found.
    pub(super) fn found(&self, node: &NodeId, process: Identity, files: &[PathBuf], text: &str) -> bool {
        let mut found = self.0.lock();
        let (known, earlier) = found.entry(node.clone()).or_default();
        if *known == Some(process) {
            return true;
        }
        let logs: Vec<Log> = files.iter().map(|file| Log::read(file)).collect();
        earlier.retain(|beginning| logs.iter().any(|log| beginning.is_in(log)));
        let text = logs::plain(text.as_bytes());
        let has_text = |log: &Log| {
            let beginnings = earlier.iter().filter(|beginning| beginning.is_in(log));
            let from = beginnings.map(|beginning| beginning.length).max().unwrap_or(0);
            logs::plain(&log.bytes[from..]).contains(&text)
        };
        let is_found = logs.iter().any(has_text);
        if is_found {
            (*known, *earlier) = (Some(process), logs.iter().map(Beginning::of).collect());
        }
        is_found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a process is ready by what its log has.
    fn is_ready(logs: &ReadyLogs, pid: i32, files: &[PathBuf]) -> bool {
        logs.found(&NodeId::numbered(1), Identity { pid, start_time: 1 }, files, "listening on 80")
    }

    #[test]
    fn text_of_an_earlier_process_does_not_count() {
        let dir = tempfile::tempdir().unwrap();
        let log = [dir.path().join("stdout.log")];
        let logs = ReadyLogs::default();
        let found = |pid| is_ready(&logs, pid, &log);
        assert!(!found(1));
        fs::write(&log[0], "starting\nlistening on 80\n").unwrap();
        assert!(found(1) && found(1) && !found(2));
        fs::write(&log[0], "starting\nlistening on 80\nstarting\nlistening on 80\n").unwrap();
        assert!(found(2));
    }

    #[test]
    fn text_is_found_in_colours_and_after_a_log_was_renamed_or_emptied() {
        let dir = tempfile::tempdir().unwrap();
        let (files, logs) =
            (["server.log", "server.log.1"].map(|file| dir.path().join(file)), ReadyLogs::default());
        let found = |pid| is_ready(&logs, pid, &files);
        fs::write(&files[0], "\x1b[2m12:00\x1b[0m \x1b[32mlistening\x1b[0m on \x1b[1m80\x1b[0m, first\n")
            .unwrap();
        assert!(found(1));
        fs::rename(&files[0], &files[1]).unwrap();
        assert!(!found(2));
        fs::write(&files[0], "listening on 80, second\n").unwrap();
        assert!(found(2));
        fs::write(&files[0], "starting\n").unwrap();
        assert!(!found(3));
        fs::write(&files[0], "listening on 80, second\nand more\n").unwrap();
        assert!(found(3));
        // The same text again.
        let log = fs::File::options().append(true).open(&files[0]).unwrap();
        assert!(!found(4));
        log.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert!(found(4));
    }
}
