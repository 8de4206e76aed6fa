//! Tolerated failures: exits and log messages of nodes under a fault that they need not survive, and of nodes that refuse
//! to return to an older version after an upgrade.
//!
//! Some systems cannot be downgraded once the whole cluster runs a version. The older version then exits with a certain
//! log message. Such an exit is expected, and the node is started with the newer version from then on. An exit without
//! this message is judged like any other.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use history::NodeId;

use super::{Age, NodeState, Processes};

#[derive(Debug, Clone, Default)]
pub(super) enum Downgrade {
    /// It was never upgraded, or is still.
    #[default]
    None,
    /// The older version was started again, and may still refuse.
    Tried {
        /// The lengths of the logs when it was started.
        begins: [u64; 2],
    },
    /// The older version refused: the node keeps the newer one.
    Refused,
}

pub(super) type Refusal = Vec<(PathBuf, Range<u64>)>;

impl Processes {
    /// Tolerates exits and log messages of a node from now on.
    pub fn tolerate_failures(&self, node: &NodeId) {
        if let Some(logs) = self.logs_of(node) {
            logs.set_tolerated(true);
            self.modify(node, |state| state.mark_tolerance());
        }
        self.modify(node, |state| state.tolerated = state.tolerated.or(Some(state.logs().map(length))));
    }

    pub fn stop_tolerating_failures(&self, node: &NodeId) {
        if let Some(logs) = self.logs_of(node) {
            logs.set_tolerated(false);
        }
        self.modify(node, |state| {
            let Some(begins) = state.tolerated.take() else { return };
            let parts = state.logs().map(|log| (log.to_owned(), length(log)));
            let parts = parts.into_iter().zip(begins);
            state.tolerated_logs.extend(parts.map(|((log, end), begin)| (log, begin..end)));
        });
    }

    /// The tolerated parts of a log, in bytes. While failures are tolerated, and for good when the fault cannot be
    /// healed, this includes everything since.
    pub fn tolerated_log_parts(&self, log: &Path) -> Vec<Range<u64>> {
        let state = self.state.borrow();
        let over = state.nodes.values().flat_map(|node| &node.tolerated_logs);
        let over = over.filter(|(file, _)| file == log).map(|(_, part)| part.clone());
        let since = |node: &NodeState| {
            let own = node.logs().iter().position(|own| *own == log)?;
            Some(node.tolerated?[own]..u64::MAX)
        };
        over.chain(state.nodes.values().filter_map(since)).collect()
    }

    /// Whether a node keeps the newer version because the older one refused the downgrade.
    pub fn keeps_upgrade(&self, node: &NodeId) -> bool {
        self.get(node, |state| matches!(state.downgrade, Downgrade::Refused)).unwrap_or(false)
    }
}

impl NodeState {
    /// The parts of the logs in which an exited node refuses the downgrade; `None` when it exited for another reason.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        let Downgrade::Tried { begins } = &self.downgrade else { return None };
        let refusals = self.builds.as_ref()?.upgrade.refusals;
        let part = |(log, begin): (&Path, u64)| {
            Some((log.to_owned(), refusal_in(log, begin, refusals).ok()??..length(log)))
        };
        let said: Refusal = self.logs().into_iter().zip(*begins).filter_map(part).collect();
        (!said.is_empty()).then_some(said)
    }

    /// Sets the newer version for all further starts, and tolerates the messages of the refusal.
    pub(super) fn keep_newer(&mut self, refusal: Refusal) {
        // If a file cannot be written, the next start fails and says so.
        _ = self.set_age(Age::New);
        self.downgrade = Downgrade::Refused;
        self.tolerated_logs.extend(refusal);
        self.mark_tolerance();
    }

    /// The search of a killed run needs the mark. A full disk is reported elsewhere.
    fn mark_tolerance(&self) {
        _ = internal::output::mark_tolerance(&self.command.stderr);
    }
}

/// The position of the first line, after `begin`, that contains one of some texts.
fn refusal_in(log: &Path, begin: u64, refusals: &[&str]) -> io::Result<Option<u64>> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::Start(begin))?;
    let mut said = Vec::new();
    file.read_to_end(&mut said)?;
    let mut position = begin;
    for line in said.split_inclusive(|byte| *byte == b'\n') {
        let text = String::from_utf8_lossy(line);
        if refusals.iter().any(|refusal| text.contains(refusal)) {
            return Ok(Some(position));
        }
        position += line.len() as u64;
    }
    Ok(None)
}

fn length(file: &Path) -> u64 {
    std::fs::metadata(file).map_or(0, |metadata| metadata.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_is_found_only_after_the_downgrade() {
        const EARLIER: &str = "{\"msg\":\"invalid downgrade\"}\nstarted\n";
        let begin = EARLIER.len() as u64;
        let table = [
            ("{\"level\":\"fatal\",\"msg\":\"invalid downgrade\"}\n", Some(begin)),
            ("ready\n{\"msg\":\"invalid downgrade\"}\npanic: it\n", Some(begin + 6)),
            ("panic: invalid downgrade; 3.4 is lower than 3.5", Some(begin)),
            ("\u{fffd}\nthe storage is of a later version\n", Some(begin + 4)),
            ("ready\n", None),
            ("invalid\ndowngrade\n", None),
            ("", None),
        ];
        let directory = tempfile::tempdir().unwrap();
        let log = directory.path().join("stderr.log");
        for (said, expected) in table {
            std::fs::write(&log, format!("{EARLIER}{said}")).unwrap();
            let refusals = ["invalid downgrade", "of a later version"];
            assert_eq!(refusal_in(&log, begin, &refusals).unwrap(), expected, "{said:?}");
        }
    }
}
