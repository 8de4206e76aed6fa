//! Counts the faults that have hit each role and each link with traffic.
//!
//! A role is hit by a verified fault of one of its nodes. A link is hit only if its counters show that a fault
//! has disturbed traffic of the system: a cut during which nothing was sent has tested nothing.

use std::collections::BTreeMap;

use history::{FaultScope, NodeId};
use machine::links::{Endpoint, Link, LinkStats, Links};
use machine::process::Disturbance;

use crate::Cluster;
use crate::faults::network::traffic::{busy_links, group_name};

/// The nodes and links that one fault has changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Touched {
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) links: Vec<Link>,
}

impl Touched {
    pub(crate) fn of(scope: &FaultScope) -> Self {
        match scope {
            FaultScope::Nodes { nodes, .. } => Self { nodes: nodes.clone(), links: Vec::new() },
            FaultScope::Links { links, .. } => {
                let links =
                    links.iter().map(|(from, to)| Link::new(Endpoint::named(from), Endpoint::named(to)));
                Self { nodes: Vec::new(), links: links.collect() }
            }
            _ => Self::default(),
        }
    }

    pub(crate) fn disturbances(&self) -> impl Iterator<Item = Disturbance> {
        let links = self.links.iter().cloned().map(Disturbance::Link);
        self.nodes.iter().cloned().map(Disturbance::Node).chain(links)
    }

    /// Leaves out the links whose traffic was not disturbed since they had these counters.
    pub(crate) fn disturbed_since(mut self, before: &BTreeMap<Link, LinkStats>, links: &Links) -> Self {
        let after = links.stats();
        let count = |stats: &BTreeMap<Link, LinkStats>, link: &Link| stats.get(link).map_or(0, disturbances);
        let has_grown = |link: &Link| count(&after, link) > count(before, link);

        // A connection counts for the direction in which it was opened.
        self.links.retain(|link| has_grown(link) || has_grown(&link.reversed()));
        self
    }
}

fn disturbances(of: &LinkStats) -> usize {
    let connections = of.waited + of.resets + of.halved + of.late_ends + of.replies_lost;
    connections + of.bytes_held + of.bytes_delayed + of.bytes_slowed + of.messages + of.packets_hit
}

/// The name of a role or a link, and the number of faults of each kind that have hit it.
pub type HitCounts = (String, BTreeMap<String, usize>);

/// What the faults of a run have hit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hits(Vec<(String, Touched)>);

impl Hits {
    pub(crate) fn add(&mut self, kind: String, touched: Touched) {
        self.0.push((kind, touched));
    }

    /// Adds the hits of another part of the schedule.
    pub fn append(&mut self, later: Self) {
        self.0.extend(later.0);
    }

    /// For each role; in a system without roles, for each node.
    pub fn of_roles(&self, cluster: &dyn Cluster) -> Vec<HitCounts> {
        let roles = cluster.roles();
        let name_of = |node: &NodeId| group_name(&node.into(), &roles);
        let mut names: Vec<String> = roles.all().iter().flat_map(|role| &role.nodes).map(name_of).collect();
        names.dedup();

        let counts = |name: &String| self.count(&|hit| hit.nodes.iter().any(|node| name_of(node) == *name));
        let all = names.iter().map(|name| (name.clone(), counts(name)));

        // It is no gap that a role was not hit which only holds commands.
        let is_spared = |name: &str| roles.named(name).is_some_and(|role| role.is_spared);
        all.filter(|(name, counts)| !counts.is_empty() || !is_spared(name)).collect()
    }

    /// For each link between them that has carried traffic during the load.
    pub fn of_links(&self, cluster: &dyn Cluster) -> Vec<HitCounts> {
        let counts = |links: &[Link]| self.count(&|hit| hit.links.iter().any(|link| links.contains(link)));
        let busy = busy_links(cluster.links(), &cluster.roles());
        busy.iter().map(|link| (link.aim().to_string(), counts(&link.links))).collect()
    }

    fn count(&self, has_hit: &dyn Fn(&Touched) -> bool) -> BTreeMap<String, usize> {
        let mut counts = BTreeMap::new();
        for (kind, _) in self.0.iter().filter(|(_, touched)| has_hit(touched)) {
            *counts.entry(kind.clone()).or_default() += 1;
        }
        counts
    }
}
