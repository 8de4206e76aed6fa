//! Chooses the links of a fault: `all`, `some`, `one`, `leader`, `from-leader`, `to-leader`, or `links n1→n2 n2→n1`.
//! A fault with an aim chooses among the links of the aim.

use std::collections::BTreeMap;

use history::{NodeId, Roles};
use internal::lists::distinct;
use machine::SeededRng;
use machine::links::{Endpoint, FaultId, Link, LinkStats, Links, Rule};

use crate::faults::fault::{FaultError, LINKS_PREFIX, Request};
use crate::faults::network::{link_probes, traffic};
use crate::terms::aim::node_named;
use crate::terms::skip::Skip;
use crate::{Aim, Cluster};

#[derive(Debug)]
pub(crate) struct AffectedLinks {
    pub(crate) fault: FaultId,
    pub(crate) all: Vec<Link>,
    /// The counters when they were chosen.
    before: BTreeMap<Link, LinkStats>,
}

impl AffectedLinks {
    pub(crate) fn new(request: &Request<'_>, cluster: &dyn Cluster, all: Vec<Link>) -> Self {
        Self { fault: request.id, all, before: cluster.links().stats() }
    }

    /// The links of a selector, unless other faults have cut all of them.
    pub(crate) async fn choose(request: &Request<'_>, cluster: &dyn Cluster) -> Result<Self, Skip> {
        let links = by_selector(request, cluster).await?;
        if link_probes::open_ones(cluster.links(), &links).is_empty() {
            return Err(Skip("there are no links, or other faults have cut all of them".into()));
        }
        Ok(Self::new(request, cluster, links))
    }

    /// Adds a rule to all of them.
    pub(crate) fn impose(&self, links: &Links, rule: Rule) {
        self.all.iter().for_each(|link| links.impose(self.fault, link, rule));
    }

    /// Lets the first of every so many waiting connections of clients stay silent, if these have to give up by themselves.
    /// Returns a clause for the evidence.
    pub(crate) fn silence(&self, cluster: &dyn Cluster, one_in: usize) -> String {
        let nodes =
            nodes_of(&Vec::from_iter(self.all.iter().filter(|link| !link.is_between_nodes()).cloned()));
        let silence = |node: &NodeId| cluster.links().silence(&Link::new(Endpoint::Clients, node), one_in);

        match nodes.iter().filter(|_| cluster.expects_timeouts()).map(silence).sum() {
            0 => String::new(),
            1 => "; 1 connection stays silent".to_owned(),
            silent => format!("; {silent} connections stay silent"),
        }
    }

    /// How much a counter has grown since they were chosen.
    pub(crate) fn grown(&self, cluster: &dyn Cluster, counter: fn(&LinkStats) -> usize) -> usize {
        let after = cluster.links().stats();
        let count = |stats: &BTreeMap<Link, LinkStats>, link: &Link| stats.get(link).map_or(0, counter);
        self.all.iter().map(|link| count(&after, link) - count(&self.before, link)).sum()
    }

    /// Removes the rules of the fault, and verifies that bytes pass.
    pub(crate) async fn reopen(&self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        cluster.links().lift(self.fault);
        let passed = link_probes::all_pass(cluster.links(), &self.all).await?;
        let held = self.all.len().saturating_sub(passed);
        let others =
            if held > 0 { format!("; {held} links are still held by other faults") } else { String::new() };
        Ok(format!("{passed} probes passed{others}"))
    }
}

pub(crate) async fn by_selector(request: &Request<'_>, cluster: &dyn Cluster) -> Result<Vec<Link>, Skip> {
    if request.selector.starts_with(LINKS_PREFIX) {
        return by_name(request, &cluster.roles());
    }

    let all = candidates(request, cluster).await?;
    match request.selector {
        "all" => Ok(all),
        "some" => {
            let mut some = SeededRng::new(request.seed).shuffled(&all);
            some.truncate(all.len().div_ceil(2));
            some.sort();
            Ok(some)
        }
        "one" => Ok(SeededRng::new(request.seed).pick(&all).cloned().into_iter().collect()),
        side @ ("leader" | "from-leader" | "to-leader") => {
            let leader = request.leader(cluster).await?.into();
            let from = |link: &Link| side != "to-leader" && link.source == leader;
            let to = |link: &Link| side != "from-leader" && link.destination == leader;
            Ok(all.into_iter().filter(|link| from(link) || to(link)).collect())
        }
        _ => Err(request.unknown_selector()),
    }
}

/// The links that a selector chooses among.
pub(crate) async fn candidates(request: &Request<'_>, cluster: &dyn Cluster) -> Result<Vec<Link>, Skip> {
    let Some(aim) = request.aim else { return Ok(all_links(&cluster.processes().nodes())) };
    let mut links = without_spared(aim.links(cluster).await?, request, cluster);

    // Most pairs of a system with roles never talk, and a few random links would miss the others.
    let busy = cluster.links().busy();
    if request.selector != "all" && links.iter().any(|link| busy.contains(link)) {
        links.retain(|link| busy.contains(link) || busy.contains(&link.reversed()));
    }
    Ok(links)
}

/// Leaves out the links to spared roles, unless the fault is aimed at them.
pub(crate) fn without_spared(
    mut links: Vec<Link>,
    request: &Request<'_>,
    cluster: &dyn Cluster,
) -> Vec<Link> {
    let roles = cluster.roles();
    let is_named =
        |aim: &Aim| aim.names_links() || aim.role(&roles).is_some_and(|role| role.has_spared_links);
    if !request.aim.is_some_and(is_named) && !request.selector.starts_with(LINKS_PREFIX) {
        links.retain(|link| !traffic::is_spared(link, &roles));
    }
    links
}

/// The links of a selector that names links.
pub(crate) fn by_name(request: &Request<'_>, roles: &Roles) -> Result<Vec<Link>, Skip> {
    let end = |end: Endpoint| match end {
        Endpoint::Node(name) => node_named(&name.0, roles).map(Endpoint::from),
        Endpoint::Clients => Some(end),
    };
    let link = |name: &str| {
        let Link { source, destination } = name.parse().ok()?;
        Some(Link::new(end(source)?, end(destination)?))
    };

    let names = request.selector.strip_prefix(LINKS_PREFIX);
    names.and_then(|names| names.split(' ').map(link).collect()).ok_or_else(|| request.unknown_selector())
}

/// All ordered pairs.
pub(crate) fn all_links(nodes: &[NodeId]) -> Vec<Link> {
    let pairs = nodes.iter().flat_map(|source| nodes.iter().map(move |destination| (source, destination)));
    pairs.filter(|(from, to)| from != to).map(|(from, to)| Link::new(from, to)).collect()
}

/// The nodes at both ends of some links.
pub(crate) fn nodes_of(links: &[Link]) -> Vec<NodeId> {
    let ends = links.iter().flat_map(|link| [link.source.node(), link.destination.node()]);
    distinct(ends.flatten().cloned())
}
