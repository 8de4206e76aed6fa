//! The sequences of operations that lead from configurations to the next return, by length.
//!
//! Once the returning operation is optional, a sequence matters only if that operation ends it: the others can
//! as well take effect after the return.

use super::antichain::{Antichain, projected_bytes};
use super::bits::Bits;
use super::window::{Candidate, Configuration, Window};

/// The sequences that are tried at one return.
#[derive(Default)]
pub(super) struct Successors<B> {
    seen: Antichain<B>,
    /// The configurations in which the longest sequences end.
    frontier: Vec<Configuration<B>>,
    /// Those that are being extended, in reverse order.
    sources: Vec<Configuration<B>>,
    /// The configurations in which the operation may return.
    pub survivors: Vec<Configuration<B>>,
}

impl<B: Bits> Successors<B> {
    /// Starts with the sequences of another return.
    pub(super) fn begin(&mut self) {
        self.seen.clear();
        self.survivors.clear();
        self.frontier.clear();
        self.sources.clear();
    }

    /// Adds a configuration in which the operation of `target` has not taken effect.
    pub(super) fn add_source(&mut self, window: &Window<'_, B>, target: u32, from: Configuration<B>) {
        if from.masks.optional.has(target) {
            self.survivors.push(from.clone());
        }
        if self.seen.insert(window, &from) {
            self.frontier.push(from);
        }
    }

    /// Begins to extend the longest sequences.
    pub(super) fn lengthen(&mut self) {
        std::mem::swap(&mut self.frontier, &mut self.sources);
        self.sources.reverse();
    }

    /// Takes the next configuration to extend.
    pub(super) fn next_source(&mut self) -> Option<Configuration<B>> {
        self.sources.pop()
    }

    /// Whether there are longer sequences.
    pub(super) fn has_frontier(&self) -> bool {
        !self.frontier.is_empty()
    }

    /// Extends the sequences that end in a configuration by one operation; returns the number of attempts.
    pub(super) fn step_from(
        &mut self,
        window: &Window<'_, B>,
        target: u32,
        configuration: &Configuration<B>,
    ) -> u64 {
        let mut tried = 0;
        for candidate in window.candidates(configuration) {
            tried += 1;
            if let Some(next) = window.linearize(configuration, candidate) {
                self.reach(window, target, next, configuration.masks.optional.has(target));
            }
        }
        tried + self.seen.take_compared()
    }

    /// Ends the sequences that end in a configuration with the returning operation; returns whether there are longer ones.
    pub(super) fn end_with(
        &mut self,
        window: &Window<'_, B>,
        target: u32,
        configuration: &Configuration<B>,
    ) -> bool {
        let target = Candidate::Slot(target);
        self.survivors.extend(window.linearize(configuration, target));
        window.candidates(configuration).any(|candidate| candidate != target)
    }

    fn reach(&mut self, window: &Window<'_, B>, target: u32, next: Configuration<B>, was_optional: bool) {
        if next.masks.linearized.has(target) {
            self.survivors.push(next);
            return;
        }
        if next.masks.optional.has(target) && !was_optional {
            self.survivors.push(next.clone());
        }
        if self.seen.insert(window, &next) {
            self.frontier.push(next);
        }
    }

    /// The size after `more` further insertions, in bytes, at the peak of a reallocation.
    pub(super) fn projected_bytes(&self, more: usize, heap: usize) -> u64 {
        let lists = [&self.frontier, &self.sources, &self.survivors];
        let lists = lists.map(|list| {
            projected_bytes::<Configuration<B>>(list.len(), list.capacity(), more)
                + (2 * heap * (list.len() + more)) as u64
        });
        lists.iter().sum::<u64>() + self.seen.projected_bytes(more, heap)
    }
}
