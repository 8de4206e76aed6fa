//! The steps that leave their work to others: to the client of scenarios, or to another fault.

use std::time::Duration;

use history::NodeId;
use internal::text::count;

use super::{Execution, Observed, TRY_SHARE, require};
use crate::clock::wrong_clock;
use crate::fault::FaultError::{self, NotApplicable};
use crate::fault::{NODES_PREFIX, Request, Skip};
use crate::quorum::reaches_majority;
use crate::schedule::Quorum;
use crate::{KeyStep, Kind, Nemesis};

/// How often a refused request is repeated in one election timeout.
const ATTEMPTS_PER_UNIT: u32 = 10;

impl Execution<'_> {
    /// Tries the named nodes in turn, until one serves all operations of the step.
    pub(super) async fn use_keys(&self, step: KeyStep, names: &[String]) -> Observed {
        let mut refusal = None;
        loop {
            for node in self.nodes_to_ask(names).await {
                tokio::select! {
                    served = self.cluster.use_keys(step, &node) => match served {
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
        tokio::select! {
            served = self.cluster.use_keys(step, &node) => Ok(match served {
                Ok(operations) => format!("{node} served {}", count(operations, "operation")),
                Err(error) => format!("{node} did not serve it ({error})"),
            }),
            lasts = self.activity.lasts(self.cluster.election_timeout() / TRY_SHARE) => {
                require(lasts, "the time was over")?;
                Ok(format!("{node} has not served it yet"))
            }
        }
    }

    async fn nodes_to_ask(&self, names: &[String]) -> Vec<NodeId> {
        if !names.is_empty() {
            return names.iter().flat_map(|name| self.named(name)).collect();
        }

        let leader = self.cluster.leader().await;
        let mut nodes = self.cluster.roles().serving_nodes();
        nodes.retain(|node| reaches_majority(self.cluster, node));
        nodes.sort_by_key(|node| Some(node) != leader.as_ref());
        nodes
    }

    /// Injects and verifies a fault, which lasts until everything is healed.
    pub(super) async fn inject(&mut self, nemesis: &Nemesis, node: NodeId) -> Observed {
        let request = Request {
            id: self.id,
            kind: nemesis.kind(),
            argument: nemesis.argument(),
            variant: if nemesis.kind() == Kind::Clock { wrong_clock::BACK } else { "" },
            selector: &format!("{NODES_PREFIX}{node}"),
            aim: None,
            seed: self.state.rng.seed(),
            event: None,
            quorum: Quorum::AtMost,
        };
        let resolved = (request.kind.description().resolve)(&request, self.cluster).await;
        let (_, mut fault) = resolved.map_err(|Skip(reason)| NotApplicable(reason))?;
        self.state.touched.nodes.push(node);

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
