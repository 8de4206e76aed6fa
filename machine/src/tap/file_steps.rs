//! Which file operations belong to steady operation, and how often a run has interrupted each of the others.
//!
//! The kind of an operation is its call and its file name without numbers. A *step* is an unusual kind together with the
//! one before it if that was of another file, because the same fsync of a directory ends many different procedures.

use std::collections::HashMap;
use std::path::Path;

use history::NodeId;
use internal::crash::Call;

use crate::disk::recording::without_numbers;

/// A kind is steady once it was seen so often, and while it is one in so many operations.
const STEADY_TIMES: u64 = 16;
const STEADY_ONE_IN: u64 = 16;
/// Random names would add kinds for ever.
const MOST_KINDS: usize = 4096;

type Kind = (Call, String);
type Step = (Option<Kind>, Kind);

#[derive(Debug, Default)]
pub struct FileSteps {
    seen: HashMap<Kind, u64>,
    seen_in_all: u64,
    last: HashMap<NodeId, Step>,
    /// For each step that was hit, how many of its next occurrences are passed over, and how often it was hit.
    hits: HashMap<Step, (u32, u32)>,
}

impl FileSteps {
    /// Counts an operation, and returns whether it is unusual.
    pub fn add(&mut self, node: &NodeId, call: Call, name: &Path) -> bool {
        if self.seen.len() >= MOST_KINDS {
            self.seen.retain(|_, times| *times >= STEADY_TIMES);
        }

        let kind = (call, without_numbers(&name.to_string_lossy()));
        let times = self.seen.entry(kind.clone()).or_default();
        *times += 1;
        self.seen_in_all += 1;
        if *times >= STEADY_TIMES.max(self.seen_in_all / STEADY_ONE_IN) {
            return false;
        }

        let file_name = |(_, name): &Kind| name.rsplit('/').next().map(str::to_owned);
        let before = self.last.remove(node).map(|(_, before)| before);
        let before = before.filter(|before| file_name(before) != file_name(&kind));
        self.last.insert(node.clone(), (before, kind));
        true
    }

    /// Whether a fault may take the last step of a node. The more often that was hit, the longer it has to wait.
    pub fn has_turn(&mut self, node: &NodeId) -> bool {
        let Some((waits, _)) = self.last.get(node).and_then(|step| self.hits.get_mut(step)) else {
            return true;
        };
        let has_turn = *waits == 0;
        *waits = waits.saturating_sub(1);
        has_turn
    }

    /// A fault takes the last step of a node.
    pub fn hit(&mut self, node: &NodeId) {
        /// A few more than one case interrupts a procedure.
        const WAITS_PER_HIT: u32 = 8;

        let Some(step) = self.last.remove(node) else { return };
        let (waits, hits) = self.hits.entry(step).or_default();
        *hits += 1;
        *waits = *hits * WAITS_PER_HIT;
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
            let position = procedure
                .iter()
                .position(|(call, name)| steps.add(&node, *call, name.as_ref()) && steps.has_turn(&node));
            steps.hit(&node);
            position
        };
        assert_eq!([(); 5].map(|()| interrupt()), [Some(1), Some(2), Some(3), Some(4), None]);
    }
}
