//! Which file operations belong to steady operation, and how often a run has interrupted each of the others.
//!
//! The kind of an operation is its call and its file name without numbers. A *step* is an unusual kind together with the
//! one before it if that was of another file, because the same fsync of a directory ends many different procedures.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

use history::NodeId;
use internal::crash::Call;

use crate::disk::recording::without_numbers;

/// A kind is steady once it was seen so often, and while it is one in so many operations.
const STEADY_TIMES: u64 = 16;
const STEADY_ONE_IN: u64 = 16;
/// Random names would add kinds for ever.
const MOST_KINDS: usize = 4096;

/// The most steps that are listed for reports.
const MOST_LISTED: usize = 200;

type Kind = (Call, String);

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct FileStep {
    before: Option<Kind>,
    kind: Kind,
}

impl FileStep {
    /// `rename ./snap/#.tmp`.
    pub fn name(&self) -> String {
        format!("{} ./{}", self.kind.0, self.kind.1)
    }
}

#[derive(Debug, Default)]
pub struct FileSteps {
    seen: HashMap<Kind, u64>,
    seen_in_all: u64,
    last: HashMap<NodeId, Kind>,
    /// For each step that was hit, how many of its next occurrences are passed over, and how often it was hit.
    hits: HashMap<FileStep, (u32, u32)>,
    /// The names of the steps that came while a trigger waited for one, each with what was done at it.
    listed: BTreeMap<String, BTreeSet<String>>,
}

impl FileSteps {
    /// Counts an operation, and returns its step if it is unusual.
    pub(crate) fn add(&mut self, node: &NodeId, call: Call, name: &Path) -> Option<FileStep> {
        if self.seen.len() >= MOST_KINDS {
            self.seen.retain(|_, times| *times >= STEADY_TIMES);
        }

        let kind = (call, without_numbers(&name.to_string_lossy()));
        let times = self.seen.entry(kind.clone()).or_default();
        *times += 1;
        self.seen_in_all += 1;
        if *times >= STEADY_TIMES.max(self.seen_in_all / STEADY_ONE_IN) {
            return None;
        }

        let file_name = |(_, name): &Kind| name.rsplit('/').next().map(str::to_owned);
        let before = self.last.insert(node.clone(), kind.clone());
        Some(FileStep { before: before.filter(|before| file_name(before) != file_name(&kind)), kind })
    }

    /// Whether a fault may take a step. The more often that was hit, the longer it has to wait.
    pub fn has_turn(&mut self, step: &FileStep) -> bool {
        let Some((waits, _)) = self.hits.get_mut(step) else { return true };
        let has_turn = *waits == 0;
        *waits = waits.saturating_sub(1);
        has_turn
    }

    /// A fault takes the last step of a node.
    pub fn hit(&mut self, node: &NodeId, step: &FileStep) {
        /// A few more than one case interrupts a procedure.
        const WAITS_PER_HIT: u32 = 8;

        self.last.remove(node);
        let (waits, hits) = self.hits.entry(step.clone()).or_default();
        *hits += 1;
        *waits = *hits * WAITS_PER_HIT;
    }

    pub fn list(&mut self, step: &FileStep) {
        if self.listed.len() < MOST_LISTED {
            self.listed.entry(step.name()).or_default();
        }
    }

    /// Notes what was done at the listed step with this name.
    pub fn interrupted(&mut self, name: &str, interruption: String) {
        if let Some(done) = self.listed.get_mut(name) {
            done.insert(interruption);
        }
    }

    pub fn listed(&self) -> &BTreeMap<String, BTreeSet<String>> {
        &self.listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_pass_over_steady_operations_and_take_each_other_step_once_before_any_twice() {
        let mut steps = FileSteps::default();
        let node = NodeId::numbered(1);
        for number in 0..100 {
            steps.add(&NodeId::numbered(2), Call::Fsync, format!("{number}.log").as_ref());
        }

        let procedure = [
            (Call::Fsync, "7.log"),
            (Call::Create, "new"),
            (Call::Fsync, ""),
            (Call::Rename, "new"),
            (Call::Fsync, ""),
        ];
        let mut interrupt = || {
            procedure.iter().position(|(call, name)| {
                let step = steps.add(&node, *call, name.as_ref()).filter(|step| steps.has_turn(step));
                step.inspect(|step| steps.hit(&node, step)).is_some()
            })
        };
        assert_eq!([(); 5].map(|()| interrupt()), [Some(1), Some(2), Some(3), Some(4), None]);
    }
}
