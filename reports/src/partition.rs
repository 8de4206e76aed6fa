//! Describes a partition by its groups, `n1 n3 | n2 n4 n5`, or by the nodes that cannot receive from others.

use history::sorting::distinct;

use crate::text::joined;

/// Precedes the list of blocked links in the details of a fault.
const LINKS: &str = "links ";
/// The name of the clients as an end of a link.
const CLIENTS: &str = "clients";

/// The blocked links: sender and receiver.
type Cut<'a> = [(&'a str, &'a str)];

/// The details of a fault, with the groups of a partition in place of its blocked links.
pub fn fault_words(kind: &str, detail: &str) -> String {
    let Some((links, shape)) = links(detail).zip(partition_shape(kind, detail)) else {
        return detail.to_owned();
    };
    detail.replace(&format!("{LINKS}{links}"), &shape)
}

/// The groups of a partition, from the details of the fault; `None` for other faults.
pub fn partition_shape(kind: &str, detail: &str) -> Option<String> {
    let links = links(detail).filter(|_| matches!(kind, "partition" | "black-hole"))?;
    let cut: Option<Vec<_>> = links.split(' ').map(|link| link.split_once('→')).collect();
    cut.map(|cut| shape(&cut))
}

/// The list of blocked links: `n1→n2 n2→n1`.
fn links(detail: &str) -> Option<&str> {
    detail.split_once(LINKS)?.1.split(';').next()
}

fn shape(cut: &Cut<'_>) -> String {
    let (of_clients, between_nodes): (Vec<_>, Vec<_>) =
        cut.iter().partition(|(from, to)| *from == CLIENTS || *to == CLIENTS);
    let nodes = groups(&between_nodes).unwrap_or_else(|| one_way(&between_nodes));
    joined(&[&nodes, &one_way(&of_clients)], ", ")
}

/// The groups without connection to each other; `None` when the blocked links do not separate groups. A node without blocked
/// links belongs to no group.
fn groups(cut: &Cut<'_>) -> Option<String> {
    let nodes = distinct(cut.iter().flat_map(|(from, to)| [*from, *to]));
    // If there are groups, the group of a node consists of the nodes from which it receives.
    let group_of =
        |node| nodes.iter().copied().filter(move |from| *from == node || !cut.contains(&(from, node)));
    let groups: Vec<Vec<&str>> = distinct(nodes.iter().map(|node| group_of(*node).collect()));
    let is_split = groups.iter().map(Vec::len).sum::<usize>() == nodes.len() && groups.len() > 1;
    is_split.then(|| groups.iter().map(|group| group.join(" ")).collect::<Vec<_>>().join(" | "))
}

/// `n1 cannot receive from n2 n3`. Receivers with the same blocked senders are combined.
fn one_way(cut: &Cut<'_>) -> String {
    let receivers = distinct(cut.iter().map(|(_, to)| *to));
    let senders = |to: &str| distinct(cut.iter().filter(|link| link.1 == to).map(|link| link.0));
    let parts = distinct(receivers.iter().map(|to| senders(to))).into_iter().map(|from| {
        let to: Vec<&str> = receivers.iter().copied().filter(|to| senders(to) == from).collect();
        format!("{} cannot receive from {}", to.join(" "), from.join(" "))
    });
    parts.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_is_described_by_groups_or_by_blocked_senders() {
        for (detail, description) in [
            ("halves: links n1→n2 n2→n1; holds bytes", "halves: n1 | n2; holds bytes"),
            (
                "links n1→n2 n1→n4 n2→n1 n2→n3 n3→n2 n3→n4 n4→n1 n4→n3; drops packets",
                "n1 n3 | n2 n4; drops packets",
            ),
            ("isolate-one: links n1→n2 n1→n3 n2→n1 n3→n1", "isolate-one: n1 | n2 n3"),
            (
                "deaf-one: links n2→n1 n3→n1; holds bytes",
                "deaf-one: n1 cannot receive from n2 n3; holds bytes",
            ),
            (
                "mute-one: links n1→n2 n1→n3; holds bytes",
                "mute-one: n2 n3 cannot receive from n1; holds bytes",
            ),
            (
                "majorities-ring: links n1→n3 n2→n1 n3→n2; x",
                "majorities-ring: n3 cannot receive from n1, n1 cannot receive from n2, n2 cannot receive from n3; x",
            ),
            (
                "strand-leader: links n1→n2 n2→n1 n1→clients; resets connections",
                "strand-leader: n1 | n2, clients cannot receive from n1; resets connections",
            ),
            (
                "clients-one: links clients→n1 n1→clients; x",
                "clients-one: n1 cannot receive from clients, clients cannot receive from n1; x",
            ),
            ("an unknown format", "an unknown format"),
        ] {
            assert_eq!(fault_words("partition", detail), description);
        }
        assert_eq!(fault_words("latency", "all: links n1→n2 n2→n1"), "all: links n1→n2 n2→n1");
    }
}
