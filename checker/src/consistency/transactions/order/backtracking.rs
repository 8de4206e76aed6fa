//! Backtracking: resolves a contradiction by undoing the latest choice that caused it.

use rustc_hash::FxHashSet;

use super::Stop;
use super::search::{Reason, Search};
use super::sequence::NONE;

impl Search<'_> {
    /// Undoes the latest choice that caused a contradiction, and takes its other option.
    pub(super) fn backtrack(&mut self, mut contradiction: Vec<u32>) -> Result<(), Stop> {
        loop {
            let behind = self.behind(&contradiction);
            let is_choice = |at: &u32| self.reasons[*at as usize].other.is_some();
            let mut choices: Vec<u32> = behind.iter().copied().filter(is_choice).collect();
            let Some(latest) = choices.pop() else {
                self.is_exhausted |= behind.iter().any(|at| self.reasons[*at as usize].is_second_option);
                self.contradiction = behind;
                return Err(Stop::Impossible);
            };
            let Reason { constraint, other, .. } = self.reasons[latest as usize];
            let other = other.expect("invariant: a choice has another side");
            self.remove(latest);
            let Err(refuted) = self.sequence.put(other) else {
                self.record_path(None);
                self.add(other, constraint, None, choices);
                self.reasons.last_mut().expect("invariant: one was added").is_second_option = true;
                self.is_exhausted = false;
                return Ok(());
            };
            self.is_exhausted = true;
            contradiction = [choices, refuted].concat();
        }
    }

    /// Some relations and all relations that they depend on, ascending.
    fn behind(&self, relations: &[u32]) -> Vec<u32> {
        let mut open = relations.to_vec();
        let mut seen = FxHashSet::default();
        while let Some(relation) = open.pop() {
            if seen.insert(relation) {
                open.extend(&self.reasons[relation as usize].implied_by);
            }
        }
        let mut behind: Vec<u32> = seen.into_iter().collect();
        behind.sort_unstable();
        behind
    }

    /// Removes a relation and all relations that depend on it.
    fn remove(&mut self, relation: u32) {
        let mut open = vec![relation];
        while let Some(relation) = open.pop() {
            let Reason { relation: [first, _], is_removed, mut dependent, .. } =
                self.reasons[relation as usize];
            if is_removed {
                continue;
            }
            self.reasons[relation as usize].is_removed = true;
            self.sequence.remove(relation, first);
            while dependent != NONE {
                let (other, older) = self.dependents[dependent as usize];
                open.push(other);
                dependent = older;
            }
        }
    }
}
