//! The `sometimes` and `reachable` assertions of a run, and their sums over a campaign.

use std::collections::BTreeMap;

use checker::assertions::tally;
use history::RunPaths;
use history::assertions::{self, State};
use internal::lists::Order;
use serde::{Deserialize, Serialize};

/// How many of the runs that know an assertion have reached it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Goal {
    pub message: String,
    pub reached: u32,
    /// The runs in which it was declared or evaluated.
    pub runs: u32,
}

impl Goal {
    /// Those of one run. Its report says if they cannot be read.
    pub fn of_run(dir: &RunPaths) -> Vec<Self> {
        let entries = assertions::read(dir).unwrap_or_default();

        let mut is_reached = BTreeMap::new();
        for row in tally(&entries).iter().map(|assertion| &assertion.report).filter(|row| row.kind.is_goal())
        {
            *is_reached.entry(row.message.clone()).or_insert(false) |= row.state >= State::Satisfied;
        }

        let goal =
            |(message, is_reached): (String, bool)| Self { message, reached: is_reached.into(), runs: 1 };
        is_reached.into_iter().map(goal).collect()
    }

    /// One sum for each message, the rarest first.
    pub fn sums(goals: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut sums: BTreeMap<String, Self> = BTreeMap::new();
        for goal in goals {
            let sum = sums.entry(goal.message.clone()).or_insert(Self { reached: 0, runs: 0, ..goal });
            sum.reached = sum.reached.saturating_add(goal.reached);
            sum.runs = sum.runs.saturating_add(goal.runs);
        }

        let mut sums = Vec::from_iter(sums.into_values());
        sums.order_by_key(|goal| goal.reached);
        sums
    }
}
