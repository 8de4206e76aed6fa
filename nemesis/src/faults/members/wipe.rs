//! Deletes all data of a node: it is killed, its data directory is emptied, and it starts again.
//!
//! **With membership** the dead member is removed, and the node joins as a new one. This is the documented procedure
//! for operators, and a correct system loses nothing.
//!
//! **In place**, if the target offers no membership, the node restarts under its old name without its acknowledged
//! writes and its votes. Raft and Paxos make no promises for that: two of three nodes acknowledge a write, one of them
//! forgets it, and elects the third. So the directory is emptied only when this loss cannot matter:
//!
//! 1. all others are up and connected, and the node is killed;
//! 2. a write is acknowledged and **all others** have applied it. So each of them has everything that was acknowledged
//!    before, and no quorum needs the node for it; and each of them follows a leader of the last term in which a vote
//!    of the node counted, or of a later one;
//! 3. the leader is restarted, because a leader remembers the progress of the node and never sends old entries again (a
//!    follower of etcd or of our server exits with a failed assertion when it must commit an entry that it does not
//!    have);
//! 4. the directory is emptied. No other node is wiped until this one has applied every acknowledged write.
//!
//! Systems that rely on more than log and vote remain at risk: leases, sessions, sequence numbers that a member keeps
//! for itself. A violation may then be caused by the fault alone, so it is never chosen by default.
//!
//! Evidence: the exit status from `waitpid`; the directory contained files and is empty; with membership also that of
//! [`Member::gone`]. Healed: the node has caught up.

use async_trait::async_trait;
use history::NodeId;
use machine::links::Link;
use machine::process::{Place, READY_LIMIT};
use machine::wait::retry;

use crate::Cluster;
use crate::faults::description::{Description, Need, Removes, resolve};
use crate::faults::fault::{Fault, FaultError, Request, Resolved, Scope};
use crate::faults::members::Member;
use crate::faults::members::data_directory::Contents;
use crate::faults::members::membership::{PATIENCE_UNITS, all_are_settled};
use crate::faults::process::kill::End;
use crate::faults::process::restart::bring_up;
use crate::faults::selection::Victims;
use crate::terms::quorum::{minority, peers_of};
use crate::terms::skip::Skip;

pub(crate) const WIPE: Description = Description {
    needs: &[Need::Other("nothing; safe where the target offers membership")],
    selectors: &["leader", "one"],
    min_nodes: |_| 3,
    removes: Removes::One,
    details: "If the target can change its members, the node is replaced as a member. Otherwise it returns \
              under its old identity, although it forgot what it acknowledged; shakedown first waits until \
              no majority needs that node. A description needs `applied`. Verified by the exit status and \
              the empty directory.",
    ..Description::new(
        "wipe",
        "kills a node and empties its data directory; where the target offers no membership it comes back in place, \
         and a violation may be caused by the fault alone",
        resolve::<Wipe>,
    )
};

struct Wipe {
    /// Keeps the node locked.
    _victims: Victims,
    node: NodeId,
    lost: Contents,
}

#[async_trait]
impl Fault for Wipe {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        retry(cluster.election_timeout() * PATIENCE_UNITS, || Self::choose(request, cluster)).await
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let node = &self.node;
        let member = Member { cluster, node };
        let ended = End::Killed.apply(cluster, node).await?;
        let removal = if cluster.can_remove(node) {
            Some(member.leave(None).await?)
        } else {
            make_dispensable(cluster, node).await?;
            cluster.processes().set_place(node, Place::Returning);
            // Whichever fault starts it next, it must not create a second cluster.
            member.prepare_return().await;
            None
        };
        self.lost = member.empty().await?;
        let evidence = format!("ended: {ended}; its data directory held {} and is empty", self.lost);
        match removal {
            _ if self.lost.files == 0 => {
                Err(FaultError::NotApplicable(format!("{node} had written nothing")))
            }
            Some(removal) => Ok(format!("{evidence}; {}", member.gone(&removal).await?)),
            None => Ok(evidence),
        }
    }

    fn effect(&self, _cluster: &dyn Cluster) -> Option<String> {
        (self.lost.files > 0).then(|| format!("{} lost {}", self.node, self.lost))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let node = &self.node;
        if cluster.can_remove(node) {
            return Member { cluster, node }.rejoin(None).await;
        }

        // The leader may have changed since the node was emptied.
        let member = Member { cluster, node };
        if !cluster.processes().is_settled(node) {
            member.prepare_return().await;
        }
        let identity = bring_up(cluster, node).await?;
        member.request_join().await?;

        cluster.settle(std::slice::from_ref(node), READY_LIMIT).await.map_err(FaultError::NotVerified)?;
        cluster.processes().set_place(node, Place::Settled);
        cluster.complete_join(node);
        Ok(format!("{node} ({identity}) answers and has caught up"))
    }
}

impl Wipe {
    async fn choose(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        all_are_settled(cluster).await?;
        let victims = Victims::active(request, cluster).await?;
        let node = victims.only_one()?;
        if minority(peers_of(cluster, &node).len()) == 0 {
            return Err(Skip(format!("no majority of its role has the data of {node}")));
        }

        let mut scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes);
        let how = if cluster.can_remove(&node) {
            if !scope.leaves_quorum {
                return Err(Skip(format!("no majority would be left without {node}")));
            }
            "comes back as a new member"
        } else {
            others_are_whole(cluster, &node)?;
            // The leader is restarted meanwhile.
            scope.leaves_quorum &= minority(peers_of(cluster, &node).len()) > 1;
            "comes back in place"
        };
        Ok((scope.with(how), Box::new(Self { _victims: victims, node, lost: Contents::default() })))
    }
}

/// Makes sure that the others do not need a stopped node: steps 2 and 3 above.
async fn make_dispensable(cluster: &dyn Cluster, node: &NodeId) -> Result<(), FaultError> {
    let others = others(cluster, node);
    cluster.settle(&others, READY_LIMIT).await.map_err(FaultError::NotApplicable)?;
    for other in &others {
        let silent = || FaultError::NotApplicable(format!("{other} does not report whether it leads"));
        if cluster.status(other).await.ok_or_else(silent)?.leads {
            let _lock = cluster.processes().lock(other).await?;
            End::Killed.apply(cluster, other).await?;
            bring_up(cluster, other).await?;
        }
    }
    Ok(())
}

pub(crate) fn others_are_whole(cluster: &dyn Cluster, node: &NodeId) -> Result<(), Skip> {
    let others = others(cluster, node);
    let skip = |what| Err(Skip(format!("{what}, and only a node that all others can do without is wiped")));
    if let Some(down) = others.iter().find(|other| !cluster.processes().is_active(other)) {
        return skip(format!("{down} is down or paused"));
    }
    let held = |one: &NodeId| {
        let to_others = others.iter().filter(|other| *other != one);
        to_others.flat_map(|other| Link::both(one, other)).find(|link| cluster.links().rule(link).held)
    };
    others.iter().find_map(held).map_or(Ok(()), |link| skip(format!("{link} is cut")))
}

pub(crate) fn others(cluster: &dyn Cluster, node: &NodeId) -> Vec<NodeId> {
    peers_of(cluster, node).into_iter().filter(|other| other != node).collect()
}
