//! The steps that leave their work to others: to the client of scenarios, or to another fault.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use history::NodeId;
use internal::lists::Order;
use internal::text::count;
use tokio::time::Instant;

use super::{Execution, Observed, TRY_SHARE, require};
use crate::faults::clock::wrong_clock;
use crate::faults::disk::disk_fault;
use crate::faults::fault::FaultError::{self, NotApplicable};
use crate::faults::fault::{NODES_PREFIX, Request};
use crate::terms::lists::{list, words};
use crate::terms::quorum::reaches_majority;
use crate::terms::skip::Skip;
use crate::terms::timing::Quorum;
use crate::{KeyStep, Kind, Nemesis};

/// How often a refused request is repeated in one election timeout.
const ATTEMPTS_PER_UNIT: u32 = 10;
/// The concurrent writes of `write N times`. Most systems commit these with one fsync.
const WRITERS: usize = 16;

impl Execution<'_> {
    /// Tries the named nodes in turn, until all operations of the step are served. Only one that failed is repeated.
    pub(super) async fn use_keys(&self, step: KeyStep, names: &[String]) -> Observed {
        let mut refusal = None;
        loop {
            for node in self.nodes_to_ask(self.named_in_order(names)).await {
                tokio::select! {
                    served = self.cluster.use_keys(step, &node, refusal.is_some()) => match served {
                        Ok(operations) => return Ok(format!("{node} served {}", count(operations, "operation"))),
                        Err(error) => refusal = Some(format!("{node} did not serve it ({error})")),
                    },
                    _ = self.activity.lasts(Duration::MAX) => {
                        let reason = refusal.unwrap_or_else(|| format!("{node} has not responded"));
                        return Err(NotApplicable(format!("{reason}, and the time was over")));
                    }
                }
            }
            self.back_off(refusal.as_deref().unwrap_or("no node can be asked")).await?;
        }
    }

    /// A node that is cut off need not respond. If it does so later, the history has the response.
    pub(super) async fn try_keys(&self, step: KeyStep, node: NodeId) -> Observed {
        let asked = self.nodes_to_ask(vec![node]).await.into_iter().next();
        let node = asked.ok_or_else(|| NotApplicable("no node can be asked".to_owned()))?;
        tokio::select! {
            served = self.cluster.use_keys(step, &node, false) => Ok(match served {
                Ok(operations) => format!("{node} served {}", count(operations, "operation")),
                Err(error) => format!("{node} did not serve it ({error})"),
            }),
            lasts = self.activity.lasts(self.cluster.election_timeout() / TRY_SHARE) => {
                require(lasts, "the time was over")?;
                Ok(format!("{node} has not served it yet"))
            }
        }
    }

    fn named_in_order(&self, names: &[String]) -> Vec<NodeId> {
        names.iter().flat_map(|name| self.named(name)).collect()
    }

    /// Those of the named nodes that serve clients. Without any, all that can be expected to serve, the leader first:
    /// nodes behind a gateway get their requests through it.
    async fn nodes_to_ask(&self, mut named: Vec<NodeId>) -> Vec<NodeId> {
        let mut nodes = self.cluster.roles().serving_nodes();
        named.retain(|node| nodes.contains(node));
        if !named.is_empty() {
            return named;
        }

        // A gateway may serve although it does not reach every node that it needs.
        nodes.retain(|node| self.cluster.processes().is_active(node));
        if nodes.iter().any(|node| reaches_majority(self.cluster, node)) {
            nodes.retain(|node| reaches_majority(self.cluster, node));
        }

        let reported = self.cluster.leader().await;
        let is_leader = |node: &NodeId| match &reported {
            Some(leader) => leader == node,
            None => self.state.leaders.values().any(|leader| leader == node),
        };
        nodes.order_by_key(|node| !is_leader(node));
        nodes
    }

    /// A system that is too slow for the number gets as many writes as fit into the limit.
    pub(super) async fn fill(&self, writes: usize, limit: Duration) -> Observed {
        if !self.cluster.can_overwrite() {
            self.sleep(limit).await?;
            return Ok(format!("the system has no registers, so only the load wrote for {limit:.0?}"));
        }

        let nodes = self.nodes_to_ask(Vec::new()).await;
        require(!nodes.is_empty(), "no node can be asked")?;

        let begun = AtomicUsize::new(0);
        let acknowledged = AtomicUsize::new(0);
        let writer = async || {
            let mut at = 0;
            while begun.fetch_add(1, Ordering::Relaxed) < writes {
                while !self.cluster.accepts_write(&nodes[at]).await {
                    at = (at + 1) % nodes.len();
                    tokio::time::sleep(self.cluster.election_timeout() / ATTEMPTS_PER_UNIT).await;
                }
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
        };

        let begin = Instant::now();
        tokio::select! {
            _ = join_all([(); WRITERS].map(|()| writer())) => {}
            slept = self.sleep(limit) => slept?,
        }
        Ok(format!("{} in {:.0?}", count(acknowledged.load(Ordering::Relaxed), "write"), begin.elapsed()))
    }

    pub(super) async fn pause_clients(&mut self) -> Observed {
        if self.state.paused_clients.is_none() {
            let paused = tokio::select! {
                paused = self.cluster.links().operations().pause() => paused,
                _ = self.activity.lasts(Duration::MAX) => {
                    return Err(NotApplicable("an operation is open, and the time was over".to_owned()));
                }
            };
            self.state.paused_clients = Some(paused);
        }
        Ok("no operation is open".to_owned())
    }

    /// Injects and verifies a fault, which lasts until a step heals it.
    pub(super) async fn inject(&mut self, nemesis: &Nemesis, nodes: Vec<NodeId>) -> Observed {
        // One fault for all failing disks: when it heals, a node may need the others to become ready.
        if nemesis.kind() == Kind::DiskError {
            return self.inject_at(nemesis, disk_fault::ALWAYS, &nodes).await;
        }

        let variant = if nemesis.kind() == Kind::Clock { wrong_clock::BACK } else { "" };
        let mut seen = Vec::new();
        for node in nodes {
            seen.push(self.inject_at(nemesis, variant, &[node]).await?);
        }
        Ok(list(seen))
    }

    async fn inject_at(&mut self, nemesis: &Nemesis, variant: &str, nodes: &[NodeId]) -> Observed {
        let request = Request {
            id: self.id,
            kind: nemesis.kind(),
            argument: nemesis.argument(),
            size: nemesis.size(),
            variant,
            selector: &format!("{NODES_PREFIX}{}", words(nodes)),
            aim: None,
            is_aimed: false,
            seed: self.state.rng.seed(),
            event: None,
            quorum: Quorum::AtMost,
        };
        let resolved = crate::scripts::resolve(&request, self.cluster).await;
        let (_, mut fault) = resolved.map_err(|Skip(reason)| NotApplicable(reason))?;
        self.state.touched.nodes.extend_from_slice(nodes);

        let evidence = match fault.inject(self.cluster).await {
            Ok(()) => fault.evidence(self.cluster).await,
            Err(error) => Err(error),
        };
        if evidence.is_ok() {
            self.state.injected.get_mut().push(fault);
        } else {
            // It still has the lock of its node, which the heal of the script needs.
            fault.heal(self.cluster).await?;
        }
        evidence
    }

    /// Like [`Self::wait`], between attempts that cost the system some work.
    pub(super) async fn back_off(&self, reason: &str) -> Result<(), FaultError> {
        let pause = self.cluster.election_timeout() / ATTEMPTS_PER_UNIT;
        require(self.activity.lasts(pause).await, &format!("{reason}, and the time was over"))
    }
}
