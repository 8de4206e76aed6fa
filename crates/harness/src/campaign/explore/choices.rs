//! The values and sizes with which a system keeps its promises. An exploration uses no others.

use std::collections::BTreeMap;

use internal::lists::distinct;

use crate::campaign::cells::PlannedCell;
use crate::campaign::plan::number;
use crate::plan::arguments::Arguments;
use crate::plan::{Assignment, Named, NodeCounts, Plan};

/// The smallest cluster that survives a fault. Each of its nodes decides more often than one of five.
pub(super) const FEW_NODES: usize = 3;

pub(super) struct Choices {
    /// Each list begins with the usual value.
    values: BTreeMap<String, Vec<String>>,
    /// The numbers of nodes, in ascending order.
    sizes: Vec<usize>,
    usual_size: usize,
}

impl Choices {
    /// Without what the campaign sets.
    pub(super) fn of(base: &PlannedCell, plan: &Plan) -> Self {
        let mut explored = plan.target.configuration().explored();
        let usual_size = plan.roles().serving_nodes().len();

        if is_built_in(plan) && usual_size > FEW_NODES {
            explored.nodes.push(FEW_NODES);
        }
        if base.arguments.nodes.is_some() {
            explored.nodes.clear();
        }

        // One layer of options replaces all values of a lower one.
        if !plan.options.chosen_values.is_empty() {
            explored.values.clear();
        }

        let sizes = distinct(explored.nodes.into_iter().chain([usual_size]));
        Self { values: explored.values, sizes, usual_size }
    }

    /// The options for each size, the smallest first. There is at least one.
    pub(super) fn sizes(&self) -> Vec<Arguments> {
        self.sizes.iter().map(|size| self.with_size(*size)).collect()
    }

    /// The size of one run of a series. Each size has other scripts, so all take turns, beginning with the usual one.
    pub(super) fn size(&self, position: usize) -> Arguments {
        let usual = self.sizes.partition_point(|size| *size < self.usual_size);

        // Each pass begins with another one, or an entry could have the same size in all nights.
        let pass = position / self.sizes.len();
        let first = if pass == 0 { usual } else { number(&[&pass.to_string()]) as usize };
        self.with_size(self.sizes[(first + position) % self.sizes.len()])
    }

    fn with_size(&self, size: usize) -> Arguments {
        Arguments {
            nodes: (size != self.usual_size).then(|| NodeCounts::Main(size).into()),
            ..Arguments::default()
        }
    }

    /// The unusual values of one run of a series. Each value comes once before any is repeated, in other company.
    pub(super) fn values(&self, series: &[&str], position: usize) -> Vec<Named<Assignment>> {
        let chosen = |(name, values): (&String, &Vec<String>)| {
            let pass = (position / values.len()).to_string();
            let first = number(&[series, &[name, &pass]].concat()) % values.len() as u64;

            let at = Some((first as usize + position) % values.len()).filter(|at| *at > 0)?;
            format!("{name}={}", values[at]).parse().ok()
        };
        self.values.iter().filter_map(chosen).collect()
    }

    /// All that differ from a default run: `snapshot_entries=50`, `nodes=5`.
    pub(super) fn names(&self) -> impl Iterator<Item = String> + use<> {
        let mut names = Vec::new();
        for (name, values) in &self.values {
            names.extend(values.iter().skip(1).map(|value| format!("{name}={value}")));
        }

        let sizes = self.sizes.iter().filter(|size| **size != self.usual_size);
        names.extend(sizes.map(|size| format!("nodes={size}")));
        names.into_iter()
    }
}

pub(super) fn is_built_in(plan: &Plan) -> bool {
    plan.target.configuration().folder().is_none() && plan.starts_nodes()
}
