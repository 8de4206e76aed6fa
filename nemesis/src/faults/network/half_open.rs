//! Half-open connections: the destination sees a reset, the source sees nothing.
//!
//! This happens when a peer restarts or a firewall loses its state: the source believes that the connection is
//! established, but what it sends is lost, until the heal resets its end. New connections work meanwhile, so a node
//! that detects the problem can reconnect. No byte is dropped from a connection that survives.
//!
//! Evidence: probes that were connected at both ends are connected at the source only. Effect: connections of nodes
//! lost an end. Healed: new probes pass, and no old one is left.

use async_trait::async_trait;
use internal::text::count;
use machine::SeededRng;
use machine::links::{Link, Rule};
use machine::wait::Deadline;

use crate::Cluster;
use crate::faults::description::{Description, Need, Removes, resolve};
use crate::faults::fault::{EVIDENCE_LIMIT, Fault, FaultError, HEAL_LIMIT, Request, Resolved, Scope};
use crate::faults::network::affected_links::{AffectedLinks, by_selector, candidates};
use crate::faults::network::link_probes::{self, wait_while};
use crate::terms::skip::Skip;

pub(crate) const HALF_OPEN: Description = Description {
    needs: &[Need::Links, Need::PEER_ADDRESSES],
    selectors: &["from-leader", "from-leader", "to-leader", "some"],
    min_nodes: |_| 2,
    removes: Removes::One,
    details: "The receiving end of a connection is reset, and the sending end is not told. Verified by \
              probes that are connected at one end only.",
    ..Description::new(
        "half-open",
        "closes one end of the connections between nodes; the other end learns of it at the heal",
        resolve::<HalfOpen>,
    )
};

/// Connections with one end.
#[derive(Debug)]
pub(crate) struct HalfOpen {
    links: AffectedLinks,
    /// The probe connections that existed before.
    probes: Vec<(Link, u64)>,
}

#[async_trait]
impl Fault for HalfOpen {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let links = match request.selector {
            "some" => some(candidates(request, cluster).await?, &mut SeededRng::new(request.seed)),
            "all" if request.aim.is_some() => {
                one_way(&candidates(request, cluster).await?, &mut request.rng())
            }
            // These have both directions, so no end would be left.
            "all" | "leader" => return Err(request.unknown_selector()),
            _ => by_selector(request, cluster).await?,
        };
        let is_new = |link: &Link| !cluster.links().rule(link).half_open;
        let links: Vec<Link> =
            link_probes::open_ones(cluster.links(), &links).into_iter().filter(is_new).collect();
        if links.is_empty() {
            return Err(Skip("all links are already half-open, or cut by other faults".into()));
        }
        // Bytes that are sent into existing connections are lost, and no node has to notice.
        let scope = Scope::of_links(request, cluster, &links, &links);
        let links = AffectedLinks::new(request, cluster, links);
        Ok((scope, Box::new(Self { links, probes: Vec::new() })))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        let links = cluster.links();
        link_probes::all_pass(links, &self.links.all).await?;
        self.probes = link_probes::connections(links, &self.links.all).await;
        self.links.impose(links, Rule::HALF_OPEN);
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let deadline = &Deadline::after(EVIDENCE_LIMIT);
        loop {
            let (links, failure) = (cluster.links(), "kept both ends");
            let verified = wait_while(links, &self.probes, |ends| ends.received, failure, deadline).await?;
            if verified > 0 {
                return Ok(format!("{verified} probes are connected at their sources only"));
            }
            if link_probes::open_ones(cluster.links(), &self.links.all).is_empty() {
                return Err(FaultError::links_are_cut());
            }
            let reason = "no probe was connected at its source only";
            deadline.wait_or(FaultError::NotVerified(reason.into())).await?;
            // Another fault has reset the probes, and the connections with them.
            links.lift(self.links.fault);
            self.inject(cluster).await?;
        }
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let halved = self.links.grown(cluster, |stats| stats.halved);
        let lost = self.links.grown(cluster, |stats| stats.bytes_lost);
        (halved > 0).then(|| format!("{} lost an end, and {lost} bytes", count(halved, "connection")))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let passed = self.links.reopen(cluster).await?;
        // Where the reverse direction is held, no probe has passed, and nothing else waits for the resets.
        let (links, deadline) = (cluster.links(), &Deadline::after(HEAL_LIMIT));
        wait_while(links, &self.probes, |ends| !ends.received, "still has one end", deadline).await?;
        Ok(passed)
    }
}

/// The links, with only one direction of the pairs that have both.
fn one_way(links: &[Link], rng: &mut SeededRng) -> Vec<Link> {
    let ascends = rng.one_in(2);
    let is_kept =
        |link: &&Link| !links.contains(&link.reversed()) || (link.source < link.destination) == ascends;
    links.iter().filter(is_kept).cloned().collect()
}

/// One direction of half of the pairs.
fn some(links: Vec<Link>, rng: &mut SeededRng) -> Vec<Link> {
    let pairs: Vec<Link> = links.into_iter().filter(|link| link.source < link.destination).collect();
    let mut chosen = rng.shuffled(&pairs);
    chosen.truncate(pairs.len().div_ceil(2));
    chosen.iter().map(|link| if rng.one_in(2) { link.reversed() } else { link.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use history::NodeId;

    use super::*;
    use crate::faults::network::affected_links::all_links;

    #[test]
    fn half_of_the_pairs_lose_one_end_each() {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId::numbered).collect();
        for seed in 0..50 {
            let links = some(all_links(&nodes), &mut SeededRng::new(seed));
            assert_eq!(links.len(), 5);
            assert!(links.iter().all(|link| !links.contains(&link.reversed())));
        }
    }
}
