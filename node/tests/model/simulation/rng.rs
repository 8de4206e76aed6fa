//! The seeded random number generator.

use node::hash::{SPLITMIX_GAMMA, splitmix};
use node::raft::Jitter;

/// A splitmix64 generator.
#[derive(Debug, Default)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// An independent generator with a seed from this one.
    pub(crate) fn split(&mut self) -> Self {
        Self(self.next_u64())
    }

    pub(crate) fn next_u64(&mut self) -> u64 {
        let output = splitmix(self.0);
        self.0 = self.0.wrapping_add(SPLITMIX_GAMMA);
        output
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        (self.next_u64() % limit as u64) as usize
    }

    pub(crate) fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    pub(crate) fn jitter(&mut self) -> Jitter {
        Jitter(self.next_u64() as u16)
    }
}
