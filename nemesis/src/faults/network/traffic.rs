//! Which roles talk to each other, as observed on the links since the load began.
//!
//! A description does not say that: a node may learn addresses from other nodes, or never use one that it has.

use std::collections::BTreeMap;

use history::Roles;
use machine::SeededRng;
use machine::links::{Endpoint, Link, Links};

use crate::terms::skip::Skip;
use crate::{Aim, Cluster, Kind};

/// One in so many cuts of a busy link affects only one direction.
const ONE_WAY_ONE_IN: usize = 3;

/// The links in both directions between two roles, or within one.
pub(crate) struct BusyLink {
    /// The side that sends the requests, if only one does.
    from: String,
    to: String,
    has_direction: bool,
    has_replies: bool,
    pub(crate) links: Vec<Link>,
}

impl BusyLink {
    pub(crate) fn aim(&self) -> Aim {
        Aim::Links { from: self.from.clone(), to: self.to.clone(), and_back: !self.has_direction }
    }
}

/// The name of the role of an end. In a system without roles each node stands for itself.
pub(crate) fn group_name(end: &Endpoint, roles: &Roles) -> String {
    let role = end.node().and_then(|node| roles.of(node)).filter(|role| !role.name.is_empty());
    role.map_or_else(|| end.to_string(), |role| role.name.clone())
}

/// Whether a link gets only the faults that name it, or one of its ends.
pub(crate) fn is_spared(link: &Link, roles: &Roles) -> bool {
    let nodes = [&link.source, &link.destination].into_iter().filter_map(Endpoint::node);
    nodes.filter_map(|node| roles.of(node)).any(|role| role.has_spared_links)
}

/// All that carry traffic, in the order of their names.
pub(crate) fn busy_links(links: &Links, roles: &Roles) -> Vec<BusyLink> {
    let names = |link: &Link| [&link.source, &link.destination].map(|end| group_name(end, roles));
    let answered: Vec<[String; 2]> = links.answered().iter().map(names).collect();

    let mut pairs: BTreeMap<[String; 2], Vec<Link>> = BTreeMap::new();
    for link in links.busy() {
        let mut pair = names(&link);
        pair.sort();
        pairs.entry(pair).or_default().extend([link.reversed(), link]);
    }

    let busy_link = |([one, other], links): ([String; 2], Vec<Link>)| {
        let one_asks = answered.contains(&[one.clone(), other.clone()]);
        let other_asks = answered.contains(&[other.clone(), one.clone()]);
        let [from, to] = if other_asks && !one_asks { [other, one] } else { [one, other] };
        BusyLink {
            from,
            to,
            has_direction: one_asks != other_asks,
            has_replies: one_asks || other_asks,
            links,
        }
    };
    pairs.into_iter().map(busy_link).collect()
}

/// The aim of a fault at the busy link with this number. The numbers wrap around, so faults with consecutive
/// numbers visit all of them.
pub(crate) async fn visit(number: usize, kind: Kind, seed: u64, cluster: &dyn Cluster) -> Result<Aim, Skip> {
    let roles = cluster.roles();
    let mut busy = busy_links(cluster.links(), &roles);
    let reached = cluster.client_nodes();
    let is_used = |link: &Link| link.destination.node().is_some_and(|node| reached.contains(node));
    busy.retain(|busy| match busy.aim().concerns_clients() {
        true => busy.links.iter().any(is_used),
        false => !busy.aim().possible_links(&roles).is_empty(),
    });
    busy.retain(|busy| !busy.links.iter().any(|link| is_spared(link, &roles)));
    busy.retain(|link| link.has_replies || !kind.affects_replies());
    busy.retain(|link| kind.affects_client_links() || !link.aim().concerns_clients());

    let position = number.checked_rem(busy.len());
    let link = &busy[position.ok_or_else(|| Skip("no link has carried such traffic so far".into()))?];
    if kind.affects_replies() {
        return Ok(link.aim());
    }

    // One node that loses a service while its peers keep it is another case than an outage for all.
    let mut rng = SeededRng::new(seed);
    let mut sides = [link.from.clone(), link.to.clone()];
    let is_one_node = link.from == link.to || link.aim().concerns_clients() || rng.one_in(2);
    let first_role = sides.iter_mut().find_map(|side| Some((roles.named(side)?, side)));
    if let Some((role, side)) = first_role.filter(|_| is_one_node) {
        let mut nodes = role.nodes.clone();
        nodes.retain(|node| link.links.iter().any(|link| link.source.node() == Some(node)));
        let leader = cluster.leader_of(&role.name).await.filter(|leader| nodes.contains(leader));
        if let Some(node) = leader.as_ref().or(rng.pick(&nodes)) {
            side.clone_from(&node.0);
        }
    }

    let is_one_way = kind == Kind::HalfOpen || kind.cuts_links() && rng.one_in(ONE_WAY_ONE_IN);
    if is_one_way && link.has_replies && rng.one_in(2) {
        sides.reverse();
    }
    let [from, to] = sides;
    Ok(Aim::Links { from, to, and_back: !is_one_way })
}
