//! How a run compares with the requirements of its plan.

use checker::Requirements;
use history::{Caveat, Operations, RunEvent, RunInfo};

use crate::Measured;
use crate::coverage::measure_with_caveats;
use crate::requirement::Requirement;

/// What the facts say about one requirement. Only [`Self::Met`] allows the outcome `valid`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Assessed {
    /// With the requirement, as a clause.
    Met(String),
    /// The facts show why it was not met. With sentences on the cause and the fix.
    Unmet(String),
    /// The facts say nothing about it, usually as a consequence of something else. With a clause.
    Unseen(String),
}

/// The requirements of a run: those that are counted, and the results of all others.
#[derive(Debug, Clone, Default)]
pub struct Assessment {
    /// The numbers of operations, and what else a workload needs.
    pub counts: Requirements,
    /// The faults that need an effect even if they wait for an event.
    pub named_faults: Vec<String>,
    /// In the order of the plan. A requirement can have several causes.
    pub others: Vec<(Requirement, Assessed)>,
}

impl Assessment {
    /// Counts in a run, or in its part so far.
    pub fn measure(
        &self,
        info: &RunInfo,
        operations: &Operations,
        events: &[RunEvent],
        caveats: &[Caveat],
    ) -> Vec<Measured> {
        measure_with_caveats(info, operations, events, &self.counts, &self.named_faults, caveats)
    }
}
