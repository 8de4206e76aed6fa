//! The neighbours that the workload `broadcast` proposes to each node. Every node can also reach all others.

use std::collections::BTreeMap;
use std::str::FromStr;

use history::NodeId;
use internal::lists::Order;

/// How the nodes are arranged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Topology {
    /// Each has one before and one behind it.
    Line,
    /// In a square, each beside up to four others.
    #[default]
    Grid,
    /// Each has a parent and up to so many children.
    Tree(usize),
    /// Each is beside all others.
    Total,
}

impl Topology {
    /// All topologies by their names in Maelstrom.
    pub const ALL: [(&str, Self); 7] = [
        ("grid", Self::Grid),
        ("line", Self::Line),
        ("total", Self::Total),
        ("tree", Self::Tree(2)),
        ("tree2", Self::Tree(2)),
        ("tree3", Self::Tree(3)),
        ("tree4", Self::Tree(4)),
    ];

    /// The neighbours of each node.
    pub fn neighbours(self, nodes: &[NodeId]) -> BTreeMap<NodeId, Vec<NodeId>> {
        let side = (1..).find(|side| side * side >= nodes.len()).expect("invariant: few nodes");
        let follows = |first: usize, second: usize| match self {
            Self::Line => second == first + 1,
            Self::Grid => second == first + side || second == first + 1 && !second.is_multiple_of(side),
            Self::Tree(children) => second > 0 && first == (second - 1) / children,
            Self::Total => first < second,
        };
        let beside = |at: usize| {
            let mut others: Vec<usize> =
                (0..nodes.len()).filter(|other| follows(at, *other) || follows(*other, at)).collect();
            if self == Self::Grid {
                // Maelstrom's order: below, above, right, left.
                others.order_by_key(|other| (other.abs_diff(at) == 1, *other < at));
            }
            others.into_iter().map(|other| &nodes[other])
        };
        nodes.iter().enumerate().map(|(at, node)| (node.clone(), beside(at).cloned().collect())).collect()
    }
}

impl FromStr for Topology {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let known = Self::ALL.iter().find(|(known, _)| *known == name);
        known.map(|(_, topology)| *topology).ok_or_else(|| {
            let names = Self::ALL.map(|(name, _)| name).join(", ");
            format!("unknown topology `{name}`; known are {names}")
        })
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    /// The neighbours of all nodes, as digits.
    fn neighbours(name: &str, nodes: usize) -> String {
        let nodes: Vec<NodeId> = (0..nodes).map(|at| NodeId(format!("n{at}"))).collect();
        let all = name.parse::<Topology>().unwrap().neighbours(&nodes);
        let digits = |beside: &Vec<NodeId>| beside.iter().map(|node| &node.0[1..]).collect::<String>();
        all.values().map(digits).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn nodes_have_the_neighbours_of_their_topology() {
        assert_eq!(neighbours("grid", 5), "31 420 1 04 13");
        assert_eq!(neighbours("line", 4), "1 02 13 2");
        assert_eq!(neighbours("tree", 6), "12 034 05 1 1 2");
        assert_eq!(neighbours("tree3", 6), "123 045 0 0 1 1");
        assert_eq!(neighbours("total", 3), "12 02 01");
        assert_eq!((neighbours("grid", 1), neighbours("line", 1)), (String::new(), String::new()));
        expect!["unknown topology `ring`; known are grid, line, total, tree, tree2, tree3, tree4"]
            .assert_eq(&"ring".parse::<Topology>().unwrap_err());
    }
}
