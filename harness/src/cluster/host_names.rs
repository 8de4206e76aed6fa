//! The names by which the nodes on a switch find each other. There is no DNS server, only a file `/etc/hosts`.

use std::collections::BTreeMap;
use std::net::IpAddr;

use history::NodeId;
use internal::lists::distinct;
use targets::Node;

/// The lines of that file. A node has the names of its container, its own, and that of its role.
pub(super) fn lines(nodes: &[Node], addresses: &BTreeMap<NodeId, IpAddr>) -> String {
    let of_container =
        |node: &Node| Vec::from_iter(node.container().into_iter().flat_map(|one| one.names()).cloned());

    // A service `db1` keeps its name beside a role `db`.
    let taken = Vec::from_iter(nodes.iter().flat_map(of_container));
    let line = |node: &Node| {
        let ours = [node.id.to_string(), node.role.clone()].into_iter().filter(|name| !taken.contains(name));
        let names = of_container(node).into_iter().chain(ours).filter(|name| is_host_name(name));
        format!("{} {}\n", addresses[&node.id], distinct(names).join(" "))
    };
    nodes.iter().map(line).collect()
}

fn is_host_name(name: &str) -> bool {
    !name.is_empty()
        && name != "localhost"
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}
