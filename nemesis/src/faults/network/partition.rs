//! Cuts links between nodes, or between clients and a node, by holding their bytes.
//!
//! Guarantees: after `heal` every link that no other fault holds passes bytes again, and no byte was dropped from a
//! stream that was not reset. Half of all partitions reset the connections of the separated nodes, and `strand-leader`
//! always does. In a *black hole* the bytes never arrive: connections seem to be established while it is active, and
//! the heal resets them with everything that waited in them. Clients can reach separated nodes, unless the partition is
//! between clients and nodes. Packets are not reordered. If the clients expect faults, some of their waiting connections
//! stay silent after a partition, as if the server had gone.
//!
//! With a switch the packets are dropped and the sender retransmits them, so a black hole equals any other cut, except
//! for clients.
//!
//! Evidence: probes in the name of the source, which passed before, do not arrive. Healed: they arrive.

use async_trait::async_trait;
use history::NodeId;
use internal::faults::Shape;
use internal::text::count;
use machine::SeededRng;
use machine::links::Rule;

use crate::faults::description::{Description, ForCommands, Need, Removes, resolve};
use crate::faults::fault::{Fault, FaultError, LINKS_PREFIX, Request, Resolved, Scope};
use crate::faults::network::affected_links::{AffectedLinks, by_name, without_spared};
use crate::faults::network::grudges::{self, Grudges};
use crate::faults::network::{link_probes, sides};
use crate::terms::quorum::minority;
use crate::terms::skip::Skip;
use crate::{Cluster, Kind};

pub(crate) const PARTITION: Description = Description {
    needs: &[Need::NETWORK],
    selectors: &[
        "isolate-leader",
        "isolate-leader",
        "isolate-leader",
        "random-halves",
        "random-halves",
        "halves",
        "leader-minority",
        "follower-minority",
        "strand-leader",
        "isolate-one",
        "majorities-ring",
        "bridge",
        "deaf-leader",
        "mute-leader",
        "deaf-one",
        "mute-one",
        "clients-leader",
        "clients-one",
    ],
    min_nodes: |selector| match selector {
        "bridge" | "majorities-ring" | "leader-minority" | "follower-minority" => 3,
        _ => 2,
    },
    removes: Removes::By(|selector, nodes| match selector {
        "majorities-ring" => nodes,
        "halves" | "random-halves" => nodes / 2,
        "leader-minority" | "follower-minority" => minority(nodes),
        "bridge" | "clients-leader" | "clients-one" => 0,
        _ => 1,
    }),
    is_fast: true,
    for_commands: ForCommands::Default,
    shape: Some(Shape::Groups),
    details: "Half of all partitions also reset the connections. With `--net switch`, packets between nodes \
              are dropped, and TCP sends them again. For commands that expect faults, every second connection that \
              waits for a reply at the heal stays silent, until its client sends again or closes. Verified by probes that do not arrive.",
    ..Description::new(
        "partition",
        "cuts the network between nodes, or between clients and a node; what was sent is delivered after the heal",
        resolve::<Partition>,
    )
};

pub(crate) const BLACK_HOLE: Description = Description {
    name: "black-hole",
    summary: "drops bytes and connections without notice between nodes, or between clients and a node",
    details: "It cuts the same links as `partition`, but the held bytes are lost with their connections. \
              Between nodes on `--net switch`, the two faults are the same. Verified by probes that do not \
              arrive.",
    for_commands: ForCommands::Nothing,
    ..PARTITION
};

pub(crate) const IDLE: Description = Description {
    selectors: &[ALL_CLIENTS],
    stops_service: true,
    removes: Removes::By(|_, nodes| nodes),
    details: "The nodes get no work, so no operation can succeed meanwhile. Verified by probes that do not \
              arrive.",
    ..Description::new(
        "idle",
        "holds all requests of clients; with kill and partition, a new leader writes less than the old one has left uncommitted",
        resolve::<Partition>,
    )
};

/// The selector of the links between clients and all nodes.
pub(crate) const ALL_CLIENTS: &str = "clients-all";

/// One in so many partitions resets connections.
const RESETS_ONE_IN: usize = 2;
/// One in so many connections of clients that wait at the heal stays silent. The others show what a client does when bytes flow again.
const SILENT_ONE_IN: usize = 2;

#[derive(Debug)]
pub(crate) struct Partition {
    links: AffectedLinks,
    resets: Resets,
    silences: bool,
    /// The number of probes that passed before the cut.
    passed_before: usize,
}

/// When a cut resets connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Resets {
    Never,
    AtCut,
    /// The bytes that have waited are lost.
    AtHeal,
}

#[async_trait]
impl Fault for Partition {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let nodes = cluster.processes().nodes();
        let grudges = shape(request, cluster, &nodes).await?;
        let cut = without_spared(grudges.into_iter().collect(), request, cluster);
        if cut.is_empty() {
            return Err(Skip(format!("a cluster of {} nodes cannot be partitioned like that", nodes.len())));
        }
        let may_reset = request.selector == "strand-leader" || request.rng().one_in(RESETS_ONE_IN);
        let (resets, words) = match request.kind {
            Kind::BlackHole => (Resets::AtHeal, "loses bytes"),
            _ if cluster.links().lose_what_is_held() => (Resets::Never, "drops what is sent"),
            Kind::Partition if may_reset => (Resets::AtCut, "resets connections"),
            _ => (Resets::Never, "holds bytes"),
        };
        let mut scope = Scope::of_links(request, cluster, &cut, &cut).with(words);
        // No client can expect an answer.
        scope.leaves_quorum &= request.kind != Kind::Idle;

        let links = AffectedLinks::new(request, cluster, cut);
        let fault = Self { links, resets, silences: request.kind == Kind::Partition, passed_before: 0 };
        Ok((scope, Box::new(fault)))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        let links = cluster.links();
        self.passed_before = link_probes::all_pass(links, &self.links.all).await?;
        self.links.impose(links, Rule::HOLD);
        if self.resets == Resets::AtCut {
            let between_nodes = self.links.all.iter().filter(|link| link.is_between_nodes());
            between_nodes.for_each(|link| links.reset(link));
        }
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let stopped = link_probes::none_passes(cluster.links(), &self.links.all).await?;
        Ok(format!("{stopped} probes were stopped; {} had passed before", self.passed_before))
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let grown = |counter| self.links.grown(cluster, counter);
        let (bytes, waited) = (grown(|stats| stats.bytes_held), grown(|stats| stats.waited));
        let resets = grown(|stats| stats.resets);
        let links = cluster.links();
        // Programs that send each other nothing are separated all the same.
        (bytes + waited + resets > 0 || links.are_routed()).then(|| {
            let outcome = if links.lose_what_is_held() { "held or dropped" } else { "held" };
            let waited = count(waited, "new connection");
            let were = if resets == 1 { "connection was" } else { "connections were" };
            format!("{bytes} bytes were {outcome}, {waited} had to wait, {resets} {were} reset")
        })
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        if self.resets == Resets::AtHeal {
            // A connection checks for resets before its rule, so nothing that waited is sent.
            self.links.all.iter().for_each(|link| cluster.links().reset(link));
        }
        let silent = if self.silences { self.links.silence(cluster, SILENT_ONE_IN) } else { String::new() };
        Ok(self.links.reopen(cluster).await? + &silent)
    }
}

/// The selector chooses within one role. The shapes with two [`sides`] then extend to the others.
async fn shape(request: &Request<'_>, cluster: &dyn Cluster, nodes: &[NodeId]) -> Result<Grudges, Skip> {
    if request.selector.starts_with(LINKS_PREFIX) {
        return Ok(by_name(request, &cluster.roles())?.into_iter().collect());
    }
    if let Some(aim) = request.aim.filter(|aim| aim.names_links()) {
        return Ok(aim.links(cluster).await?.into_iter().collect());
    }

    let pool = request.pool(cluster).await?;
    let order = SeededRng::new(request.seed).shuffled(&pool);
    let one = order.first().ok_or_else(|| Skip("there are no nodes".into()))?;
    let divided = |cut| sides::across_roles(cut, &pool, request, cluster);
    let isolated = |node: &NodeId| sides::isolated(node, request, cluster);

    Ok(match request.selector {
        "halves" => divided(grudges::halves(&pool)),
        "random-halves" => divided(grudges::halves(&order)),
        "isolate-one" => isolated(one),
        "isolate-leader" => isolated(&request.leader(cluster).await?),
        "strand-leader" => {
            let leader = request.leader(cluster).await?;
            grudges::strand(&leader, isolated(&leader))
        }
        "follower-minority" => divided(grudges::minority_without(&request.leader(cluster).await?, &order)),
        "leader-minority" => divided(grudges::minority_of(&request.leader(cluster).await?, &order)),
        "majorities-ring" => grudges::majorities_ring(&order),
        "bridge" => grudges::bridge(&order),
        "deaf-one" => grudges::deaf(one, nodes),
        "deaf-leader" => grudges::deaf(&request.leader(cluster).await?, nodes),
        "mute-one" => grudges::mute(one, nodes),
        "mute-leader" => grudges::mute(&request.leader(cluster).await?, nodes),
        "clients-one" => grudges::cut_clients(one),
        "clients-leader" => grudges::cut_clients(&request.leader(cluster).await?),
        ALL_CLIENTS => pool.iter().flat_map(grudges::cut_clients).collect(),
        _ => return Err(request.unknown_selector()),
    })
}
