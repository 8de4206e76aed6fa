//! Merges histories that different programs recorded at the same time.
//!
//! Processes of different histories are always different. If process numbers occur twice, those of the later history are shifted.
//! Times are compared without conversion, so the caller must ensure that the clocks agree. Equal times are concurrent. Operations
//! keep the order in which they are added, with new indices. Only the result and the added history are in memory.

use rustc_hash::FxHashSet;

use crate::{History, Operation, Process};

/// Merges histories one by one.
#[derive(Debug, Default)]
pub struct Merger {
    history: History,
    processes: FxHashSet<Process>,
    next_index: u64,
}

/// Why a history cannot be added.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    /// The headers name different workloads.
    #[error("its workload is `{0}`, but the workload of the previous histories is `{1}`")]
    OtherWorkload(String, String),
    /// The processes cannot be renumbered.
    #[error("its processes cannot be renumbered, because process number {0} is too large")]
    NoNumber(Process),
}

impl Merger {
    /// Adds a history. Returns the offset that was added to its process numbers.
    ///
    /// # Errors
    /// When the history has another workload, or its processes cannot be renumbered.
    pub fn add(&mut self, added: History) -> Result<u32, MergeError> {
        if let Some(header) = added.header {
            let first = self.history.header.get_or_insert_with(|| header.clone());
            if first.workload != header.workload {
                return Err(MergeError::OtherWorkload(header.workload, first.workload.clone()));
            }
        }
        let own: FxHashSet<Process> =
            (0..added.operations.len()).map(|at| added.operations.process(at)).collect();
        let shift = self.shift(&own)?;
        self.processes.extend(own.into_iter().map(|process| Process(process.0 + shift)));
        let first = self.next_index;
        for row in added.operations.iter() {
            let process = Process(row.process.0 + shift);
            self.next_index = first + row.index + 1;
            self.history.operations.push(&Operation { index: first + row.index, process, ..row });
        }
        Ok(shift)
    }

    /// The merged history.
    pub fn finish(self) -> History {
        self.history
    }

    fn shift(&self, own: &FxHashSet<Process>) -> Result<u32, MergeError> {
        if self.processes.is_disjoint(own) {
            return Ok(0);
        }
        let highest = |processes: &FxHashSet<Process>| processes.iter().copied().max().unwrap_or(Process(0));
        let (taken, wanted) = (highest(&self.processes), highest(own));
        let shift = taken.0.checked_add(1).filter(|shift| wanted.0.checked_add(*shift).is_some());
        shift.ok_or(MergeError::NoNumber(wanted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Header;

    fn history(processes: &[u32], workload: Option<&str>) -> History {
        let row = |(index, process)| Operation { index, process, ..Operation::default() };
        let header = workload.map(|workload| Header::linearizable(workload, "any"));
        History { header, operations: (0..).zip(processes.iter().copied().map(Process)).map(row).collect() }
    }

    #[test]
    fn processes_of_different_histories_are_different() {
        let mut merger = Merger::default();
        assert_eq!(merger.add(history(&[0, 4], None)), Ok(0));
        assert_eq!(merger.add(history(&[1, 0], Some("kv"))), Ok(5));
        assert_eq!(merger.add(history(&[2, 3], None)), Ok(0));
        let merged = merger.finish();
        let rows: Vec<_> = merged.operations.iter().map(|row| (row.index, row.process.0)).collect();
        assert_eq!(rows, [(0, 0), (1, 4), (2, 6), (3, 5), (4, 2), (5, 3)]);
        assert_eq!(merged.header.unwrap().workload, "kv");
    }

    #[test]
    fn history_of_another_workload_is_rejected() {
        let mut merger = Merger::default();
        merger.add(history(&[0], Some("kv"))).unwrap();
        assert!(matches!(merger.add(history(&[0], Some("set"))), Err(MergeError::OtherWorkload(..))));
        assert_eq!(merger.add(history(&[0, u32::MAX], None)), Err(MergeError::NoNumber(Process(u32::MAX))));
    }
}
