//! The crash tests among the variants of a cell, with their budgets and sizes.

use std::time::Duration;

use campaign::Approach;
use nemesis::Kind;
use workloads::Variation;

use super::{Space, vary};
use crate::campaign::explore::choices::{FEW_NODES, is_built_in};
use crate::durations::typed_time;
use crate::plan::NodeCounts;
use crate::plan::arguments::Arguments;

/// The first sweeps are short, so that a night of two minutes has both sizes. Later ones get to more kinds of states.
const FIRST_SWEEP_BUDGET: Duration = Duration::from_secs(28);
const SWEEP_BUDGET: Duration = Duration::from_secs(48);
/// A verdict needs ten crash states. In a cluster, each takes about a second and so many election timeouts.
const STATE_UNITS: u32 = 5;
const LEAST_STATES: u32 = 10;
/// Its recording and the controls take this time, and as long as so many states.
const RECORDING: Duration = Duration::from_secs(12);
const RECORDING_STATES: u32 = 4;

impl Space<'_> {
    /// Only a cluster receives snapshots, and one node tries the most states, so they take turns. Records that cross a page
    /// come first, but not in a cluster, which they would leave only a few states.
    pub(super) fn add_crashes(&mut self, workloads: &[Arguments]) {
        // `shakedown crashes` would fall back to kills, and to nodes of its own.
        if !self.faults.iter().any(|fault| [Kind::Kill, Kind::Power].contains(&fault.kind())) {
            return self.add_list(
                Approach::Crashes,
                Vec::new(),
                "neither `kill` nor `power` is among the faults",
            );
        }

        let sweep = |budget: Duration| {
            let mut options = Arguments::default();
            options.sweep.crashes = true;
            options.sweep.budget = typed_time(budget.as_secs() * 1000).parse().ok();
            options.sweep.jobs = Some(1);
            options
        };
        let of_state = Duration::from_secs(1) + self.plan.target.election_timeout() * STATE_UNITS;
        let for_verdict = RECORDING + of_state * (RECORDING_STATES + LEAST_STATES);
        let cluster = self.cluster();
        let of_cluster = |budget: Duration| Some(cluster.as_ref()?.over(&sweep(budget.max(for_verdict))));
        let varied =
            self.unvaried(&self.plan, Variation::Values).is_none().then(|| vary(&[Variation::Values]));

        let mut sweeps = Vec::new();
        for (in_cluster, alone) in workloads.iter().chain(&varied).zip(varied.iter().chain(workloads)) {
            let budget = if sweeps.is_empty() { FIRST_SWEEP_BUDGET } else { SWEEP_BUDGET };
            sweeps.extend(of_cluster(budget).map(|sweep| in_cluster.over(&sweep)));
            sweeps.push(alone.over(&sweep(budget)));
        }
        sweeps.extend(of_cluster(SWEEP_BUDGET).into_iter().chain([sweep(SWEEP_BUDGET)]));
        self.add_list(Approach::Crashes, sweeps, "");
    }

    /// The options that give a sweep the nodes of a run, unless that has only one of each role.
    fn cluster(&self) -> Option<Arguments> {
        let roles = self.plan.roles();
        let nodes = self.base.cell.nodes;
        if roles.all().iter().all(|role| role.nodes.len() == 1) {
            return None;
        }
        if self.base.arguments.nodes.is_some() {
            return Some(Arguments::default());
        }

        let nodes = if is_built_in(&self.plan) { nodes.min(FEW_NODES) } else { nodes };
        Some(Arguments { nodes: Some(NodeCounts::of(&roles, nodes).into()), ..Arguments::default() })
    }
}
