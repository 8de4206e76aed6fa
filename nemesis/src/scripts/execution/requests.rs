//! The steps that leave their work to others: to the client of scenarios, or to another fault.

use std::slice::from_ref;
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
use crate::faults::members::operation::ONCE;
use crate::terms::lists::{list, words};
use crate::terms::quorum::reaches_majority;
use crate::terms::skip::Skip;
use crate::terms::timing::Quorum;
use crate::{KeyStep, Kind, Nemesis};

/// The pause of one writer of `write N times` after a refusal.
const WRITE_BACK_OFF: Duration = Duration::from_millis(50);
/// A generated script waits for an operation that may fail as long as for so many requests.
const OPERATION_REQUESTS: u32 = 2;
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
            lasts = self.activity.lasts(self.pace.short_unit / TRY_SHARE) => {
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
    pub(super) async fn nodes_to_ask(&self, mut named: Vec<NodeId>) -> Vec<NodeId> {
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

    /// A system that is too slow for the number gets as many writes as fit into the limit. That begins with the first
    /// acknowledgement, because a client program may need all of it to start.
    pub(super) async fn fill(&mut self, writes: usize, limit: Duration) -> Observed {
        let nodes = self.nodes_to_ask(Vec::new()).await;
        require(!nodes.is_empty(), "no node can be asked")?;
        if !self.cluster.can_overwrite() {
            return self.let_load_write(&nodes[0], limit).await;
        }

        let opening = Instant::now();
        let mut first = 0;
        while !self.cluster.accepts_write(&nodes[first]).await {
            first = (first + 1) % nodes.len();
            self.back_off("no write was acknowledged").await?;
        }
        self.activity.extend(opening.elapsed());

        let begun = AtomicUsize::new(1);
        let acknowledged = AtomicUsize::new(1);
        let writer = async || {
            let mut at = first;
            while begun.fetch_add(1, Ordering::Relaxed) < writes {
                while !self.cluster.accepts_write(&nodes[at]).await {
                    at = (at + 1) % nodes.len();
                    tokio::time::sleep(WRITE_BACK_OFF).await;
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

    /// A generated script cannot know that the system has no registers, so its pause of the clients is interrupted.
    async fn let_load_write(&mut self, node: &NodeId, length: Duration) -> Observed {
        let were_paused = self.state.paused_clients.is_some();
        let may_write = !were_paused || self.pace.is_generated;
        require(may_write, "the system has no registers, and the clients are paused")?;

        let before = self.cluster.applied(node).await;
        self.state.paused_clients = None;
        self.sleep(length).await?;
        if were_paused {
            self.pause_clients().await?;
        }

        let is_unchanged = before.is_some() && self.cluster.applied(node).await == before;
        require(
            !is_unchanged,
            &format!("the system has no registers, and {node} applied no write of the load"),
        )?;
        Ok(format!("the system has no registers, so only the load wrote for {length:.0?}"))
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
            seen.push(match nemesis.kind() {
                Kind::Operation if self.pace.is_generated => self.operate_in_time(nemesis, node).await?,
                _ => self.inject_at(nemesis, variant, &[node]).await?,
            });
        }
        Ok(list(seen))
    }

    /// Repeats an operation until it succeeds, or the step reaches its limit.
    async fn operate_in_time(&mut self, operation: &Nemesis, node: NodeId) -> Observed {
        self.renew_limit();
        loop {
            match self.operate_once(operation, &node).await? {
                Ok(seen) => return Ok(seen),
                Err(reason) => self.back_off(&reason).await?,
            }
        }
    }

    /// A node that is cut off may never answer, so a generated script does not wait for the operation's own timeout.
    pub(super) async fn try_operation(&mut self, operation: &Nemesis, nodes: Vec<NodeId>) -> Observed {
        let activity = self.activity;
        let patience = self.cluster.request_timeout() * OPERATION_REQUESTS;
        let is_generated = self.pace.is_generated;

        let mut seen = Vec::new();
        for node in nodes {
            seen.push(tokio::select! {
                result = self.operate_once(operation, &node) => {
                    result?.unwrap_or_else(|reason| format!("it failed at {node} ({reason})"))
                }
                lasts = activity.lasts(patience), if is_generated => {
                    require(lasts, "the time was over")?;
                    format!("{node} has not answered yet")
                }
            });
        }
        Ok(list(seen))
    }

    /// What the operation did, or why it failed. An error if it could not even be requested.
    async fn operate_once(
        &mut self,
        operation: &Nemesis,
        node: &NodeId,
    ) -> Result<Result<String, String>, FaultError> {
        require(self.cluster.processes().is_active(node), &format!("{node} is not running"))?;
        match self.inject_at(operation, ONCE, from_ref(node)).await {
            Err(NotApplicable(reason)) => Ok(Err(reason)),
            done => done.map(Ok),
        }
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
}
