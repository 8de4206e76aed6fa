//! Which lines the nodes of a crash test have survived. It keeps no times of lines, so it notes the lengths of the logs instead.

use std::collections::BTreeMap;
use std::path::PathBuf;

use history::{NodeId, RunPaths};
use internal::output;

use crate::logs::last_words::{self, Ending, Output, Routine};
use crate::logs::{Quote, lines_within};

/// From how many starts of a node its usual messages are learned. The logs are deleted after each state.
const LEARNED_STARTS: usize = 20;

#[derive(Default)]
pub(crate) struct Served(BTreeMap<NodeId, NodeLogs>);

#[derive(Default)]
struct NodeLogs {
    /// In bytes, when the node last began to start or to serve.
    lengths: BTreeMap<PathBuf, u64>,
    routine: Routine,
    starts: usize,
}

impl Served {
    /// All that the logs have is of earlier processes.
    pub(crate) fn skip_present(&mut self, node: &NodeId, logs: &[PathBuf]) {
        let length = |log: &PathBuf| Some((log.clone(), log.metadata().ok()?.len()));
        self.0.entry(node.clone()).or_default().lengths = logs.iter().filter_map(length).collect();
    }

    /// The node serves, so it has survived what it has logged since its start.
    pub(crate) fn note(&mut self, node: &NodeId, logs: &[PathBuf]) {
        let own = self.0.entry(node.clone()).or_default();
        own.starts += 1;

        for log in logs.iter().filter(|_| own.starts <= LEARNED_STARTS) {
            let start = lines_within(log, own.lengths.get(log).copied().unwrap_or(0));
            own.routine.learn(last_words::first_lines(log, start).iter());
        }
        self.skip_present(node, logs);
    }

    /// Those of the last process of a node that has ended.
    pub(crate) fn last_words(
        &self,
        paths: &RunPaths,
        node: &NodeId,
        logs: &[PathBuf],
        status: &str,
    ) -> Option<Quote> {
        let unknown = NodeLogs::default();
        let own = self.0.get(node).unwrap_or(&unknown);

        let output = |log: &PathBuf| {
            let process = output::of_process(log, None);
            let survived = process.start..lines_within(log, own.lengths.get(log).copied().unwrap_or(0));
            Output { log: log.clone(), process, survived: vec![survived], recent_from: 0 }
        };
        let mut outputs = Vec::from_iter(logs.iter().map(output));

        // As in a run, standard error comes first.
        let [_, stderr] = crate::logs::output(paths, node);
        if let Some(at) = outputs.iter().position(|output| output.log == stderr) {
            outputs[..=at].rotate_right(1);
        }
        last_words::find(paths, &outputs, &own.routine, Ending::of(status))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_lines_of_a_start_name_no_crash_of_a_later_state() {
        let dir = tempfile::tempdir().unwrap();
        let paths = RunPaths::new(dir.path());
        let node = NodeId::numbered(1);
        let logs = [paths.node(&node).join("stderr.log")];

        let mut served = Served::default();
        crate::files::write(&logs[0], "replayed 3 records\n").unwrap();
        served.note(&node, &logs);

        let mut words = |text| {
            crate::files::write(&logs[0], "").unwrap();
            served.skip_present(&node, &logs);
            crate::files::write(&logs[0], text).unwrap();
            served.last_words(&paths, &node, &logs, "signal 6").map(|quote| quote.whole)
        };
        assert_eq!(words("replayed 7 records\n"), None);
        assert_eq!(words("replayed 7 records\nno root\n").as_deref(), Some("no root"));
    }
}
