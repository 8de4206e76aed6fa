//! The sides of a cut in a system with roles. A real network does not split along roles, so a cut that names none puts every
//! node on one of its sides, and keeps the nodes of a host together.

use history::{NodeId, Role, Roles};
use machine::SeededRng;
use machine::links::Link;

use super::grudges::{self, Grudges};
use crate::Cluster;
use crate::faults::fault::Request;
use crate::terms::timing::Quorum;

/// The roles that may take part in choosing the leader of a role: all others but the spared ones, and those through which
/// clients reach it.
pub(crate) fn coordinators<'a>(role: &Role, roles: &'a Roles) -> Vec<&'a Role> {
    let behind_clients = roles.main().map(|main| roles.needed_by(main)).unwrap_or_default();
    let is_gateway = |other: &Role| {
        other.serves_clients || behind_clients.contains(&other) && roles.needed_by(other).contains(&role)
    };
    let takes_part = |other: &&Role| {
        other.name != role.name && !other.is_spared && !other.has_spared_links && !is_gateway(other)
    };
    roles.all().iter().filter(takes_part).collect()
}

/// A node, and those that share its host.
fn host(node: &NodeId, cluster: &dyn Cluster) -> Vec<NodeId> {
    let of_main = |main: NodeId| [cluster.colocated(&main), vec![main]].concat();
    let mut hosts = cluster.roles().serving_nodes().into_iter().map(of_main);
    hosts.find(|host| host.contains(node)).unwrap_or_else(|| vec![node.clone()])
}

/// A node against all others. Unless the fault names it or its role, it takes its host along.
pub(crate) fn isolated(node: &NodeId, request: &Request<'_>, cluster: &dyn Cluster) -> Grudges {
    let side = if request.is_aimed { vec![node.clone()] } else { host(node, cluster) };
    let mut others = cluster.processes().nodes();
    others.retain(|other| !side.contains(other));

    grudges::split(&side, &others)
}

/// Extends a cut that divides the nodes of one role into two groups. The seed chooses the side of each further host.
pub(crate) fn across_roles(
    cut: Grudges,
    divided: &[NodeId],
    request: &Request<'_>,
    cluster: &dyn Cluster,
) -> Grudges {
    let Some(first) = divided.first().filter(|_| !request.is_aimed && !cut.is_empty()) else { return cut };
    let mut sides: [Vec<NodeId>; 2] = Default::default();
    for node in divided {
        sides[usize::from(cut.contains(&Link::new(first, node)))].extend(host(node, cluster));
    }

    let larger = usize::from(sides[1].len() > sides[0].len());
    // The generator of the request also decides whether connections are reset.
    let mut rng = SeededRng::new(request.rng().seed());
    let roles = cluster.roles();
    for node in roles.all().iter().filter(|role| !role.is_spared).flat_map(|role| &role.nodes) {
        if sides.iter().all(|side| !side.contains(node)) {
            let side = if request.quorum == Quorum::Never { larger } else { rng.below(sides.len()) };
            sides[side].extend(host(node, cluster));
        }
    }
    grudges::split(&sides[0], &sides[1])
}
