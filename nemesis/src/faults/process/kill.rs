//! Ends the processes of nodes by `SIGKILL`, `SIGTERM` or a power failure, and restarts them.
//!
//! Evidence: the parent of the processes saw them exit by signal 9, or in order, with nothing of their process trees
//! left. Healed: every node has a new process that answers. Paused nodes can be killed but not terminated, because they
//! would not handle the signal. A process that does not exit in time after `SIGTERM` is killed, as by a service
//! manager. Written data is kept, so this is a crash of a process, not of a machine. A power failure also loses the
//! data that was written since the last fsync (see [`machine::disk`]); the processes are always killed before the disk
//! loses its data.
//!
//! A *crash loop* kills the nodes again after each start, before or soon after they are ready. This interrupts the steps
//! of a restart (reading the log, truncating it, joining the peers) at arbitrary points, which a single kill rarely does.
//! Its evidence is that of the first round, and its effect that a node was killed while it started. A node that exits by
//! itself meanwhile has crashed.

use async_trait::async_trait;
use history::NodeId;
use internal::lists::Order;
use internal::text::count;
use machine::SeededRng;
use machine::disk::Loss;
use machine::guardian::ExitStatus;
use machine::links::Link;
use machine::process::{ProcessError, Running, unless_ended};
use machine::procfs::Identity;
use machine::wait::retry;

use crate::faults::description::{Argument, Description, Need, Removes, resolve};
use crate::faults::fault::{Activity, Fault, FaultError, Request, Resolved, Scope, any_left};
use crate::faults::process::pause::interrupted_work;
use crate::faults::process::restart::{bring_up_all, start, start_all};
use crate::faults::process::start_order::{for_stop, may_start, wait_for_starting_roles};
use crate::faults::selection::Victims;
use crate::terms::lists::list;
use crate::terms::quorum::{leader_beside, majority, members_beside};
use crate::{Cluster, Event, Kind};

pub(crate) const KILL: Description = Description {
    argument: Argument::Pattern,
    selectors: &["leader", "leader", "leader", "one", "one", "minority", "majority", "all"],
    removes: Removes::Chosen,
    is_fast: true,
    details: "Data that the process has written is kept. With REGEX the signal follows a few milliseconds \
              after the line; if no line ever matches, the run is `unknown`. Verified by the exit status.",
    ..Description::new(
        "kill",
        "kills the processes of nodes (SIGKILL), at any time or when a line of their output matches, and restarts them",
        resolve::<Kill>,
    )
};

pub(crate) const TERM: Description = Description {
    name: "term",
    phrase: Some("clean shutdown"),
    summary: "terminates the processes of nodes (SIGTERM), and restarts them",
    argument: Argument::None,
    is_fast: false,
    details: "A node that panics or gets a fatal signal meanwhile counts as crashed. A process that takes too long is \
              killed, as by a service manager; reports call that a forced stop. Verified by the exit status.",
    ..KILL
};

pub(crate) const POWER: Description = Description {
    name: "power",
    phrase: Some("power failure"),
    summary: "cuts the power of nodes: processes are killed, and writes without fsync are lost",
    argument: Argument::None,
    needs: &[Need::Disks],
    details: "Unsynced writes and unsynced changes of file names are lost, whole or in part; `--disk` \
              selects the rules. Verified by the exit status and the list of lost pages.",
    ..KILL
};

pub(crate) const CRASH_LOOP: Description = Description {
    name: "crash-loop",
    phrase: None,
    summary: "kills the processes of nodes repeatedly while they start",
    selectors: &["leader", "leader", "one", "minority", "all"],
    details: "It interrupts the steps of a restart, such as reading the log and joining the peers. Verified \
              by the exit status.",
    ..TERM
};

/// How long a node runs after its start in a crash loop, in election timeouts.
const LIFE_UNITS: (f64, f64) = (0.02, 1.0);
/// How long it stays down, in election timeouts.
const DOWN_UNITS: (f64, f64) = (0.01, 0.2);
/// How long the nodes that saved least have for an election before the others restart.
const ELECTION_UNITS: u32 = 4;

struct Kill {
    end: End,
    victims: Victims,
    killed: Running,
    ended_before: usize,
    client_traffic_before: usize,
    /// Decides the losses of the disks in a power failure, and the times of a crash loop.
    rng: SeededRng,
    /// In a crash loop: the number of kills after the first round.
    again: Option<u32>,
    lost: Loss,
    event: Option<Event>,
}

#[async_trait]
impl Fault for Kill {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let end = match request.kind {
            Kind::Term => End::Orderly,
            Kind::Power => End::Powerless,
            _ => End::Killed,
        };
        let victims = Victims::choose(request, cluster, &|node| end.is_possible(cluster, node)).await?;
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes);

        let ended_before = ended_connections(cluster, &victims.nodes);
        let client_traffic_before = cluster.links().client_traffic_to(&victims.nodes);
        let fault = Self {
            end,
            victims,
            killed: Vec::new(),
            ended_before,
            client_traffic_before,
            rng: request.rng(),
            again: (request.kind == Kind::CrashLoop).then_some(0),
            lost: Loss::default(),
            event: request.event,
        };
        Ok((scope, Box::new(fault)))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        for node in &for_stop(cluster, &self.victims.nodes) {
            let asked = unless_ended(self.end.ask(cluster, node).await)?;
            self.killed.extend(asked.map(|identity| (node.clone(), identity)));
        }
        any_left(&self.killed, &self.victims.nodes)
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut ends = Vec::new();
        let mut others = Vec::new();
        for (node, identity) in &self.killed {
            match self.end.seen(cluster, node, *identity).await {
                Err(FaultError::NotApplicable(reason)) => others.push(reason),
                seen => ends.push(seen?),
            }
        }
        if ends.is_empty() {
            return Err(FaultError::NotApplicable(list(others)));
        }

        if self.end == End::Powerless {
            for node in &self.victims.nodes {
                // What a message promises may be in any unsaved page, so all are lost. At an event of the disk
                // a write is in flight, which may be torn.
                let seed = self.event.is_none_or(Event::needs_disks).then_some(self.rng.seed());
                let loss = cluster.processes().cut_power(node, seed).await?;
                ends.push(format!("the disk of {node}: {loss}"));
                self.lost += loss;
            }
        }

        self.victims.locks.clear();
        Ok(format!("ended: {}", list(ends)))
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let Some(again) = &mut self.again else { return Ok(()) };
        for node in self.victims.nodes.iter().cycle() {
            if !activity.lasts(self.rng.time(cluster.election_timeout(), DOWN_UNITS)).await {
                break;
            }
            wait_for_starting_roles(cluster, node).await;
            if !may_start(cluster, node) {
                continue;
            }
            let _lock = cluster.processes().lock(node).await?;
            start(cluster, node).await?;
            tokio::time::sleep(self.rng.time(cluster.election_timeout(), LIFE_UNITS)).await;
            match End::Killed.apply(cluster, node).await {
                // A node that exited by itself has crashed, which is recorded; it is started again.
                Err(error) if error.is_lost_precondition() => {}
                seen => *again += seen.map(|_| 1)?,
            }
        }
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let nodes = list(&self.victims.nodes);
        if let Some(again) = self.again {
            return (again > 0)
                .then(|| format!("killed {} more while starting: {nodes}", count(again as usize, "time")));
        }
        if !self.lost.is_none() {
            return Some(format!("the disks: {}", self.lost));
        }

        // A client that connects anew for each request may have had no connection at that moment.
        let was_wanted = cluster.links().client_traffic_to(&self.victims.nodes) > self.client_traffic_before;
        let ended = ended_connections(cluster, &self.victims.nodes) - self.ended_before;
        (ended > 0)
            .then(|| format!("{} of {nodes} broke", count(ended, "connection")))
            .or_else(|| interrupted_work(cluster, &self.killed))
            .or_else(|| was_wanted.then(|| format!("clients tried to reach {nodes}")))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        self.victims.locks.clear();

        if self.event.is_some() && self.end == End::Powerless {
            for role in cluster.roles().all() {
                let mut nodes = self.victims.nodes.clone();
                nodes.retain(|node| role.nodes.contains(node));
                start_least_saved(cluster, nodes.clone()).await?;
                start_all(cluster, &nodes).await?;
            }
        }
        bring_up_all(cluster, &self.victims.nodes).await
    }
}

/// If more than a majority of a role lost its power, starts the majority that had saved least. That can lead
/// without the other nodes, so nothing that was promised may be missing there.
async fn start_least_saved(cluster: &dyn Cluster, mut damaged: Vec<NodeId>) -> Result<(), FaultError> {
    let needed = damaged.first().map_or(0, |node| majority(members_beside(cluster, node).len()));
    if damaged.len() <= needed {
        return Ok(());
    }

    damaged.order_by_key(|node| cluster.processes().disk(node)?.failures.saved_until());
    damaged.truncate(needed);
    match bring_up_all(cluster, &damaged).await {
        // The role may need more than a majority.
        Err(FaultError::Alone(..)) => return Ok(()),
        answering => answering?,
    };

    // A system that names no leader gets this time to choose one.
    let leads = || async {
        leader_beside(cluster, &damaged[0]).await.filter(|leader| damaged.contains(leader)).ok_or(())
    };
    let _ = retry(cluster.election_timeout() * ELECTION_UNITS, leads).await;
    Ok(())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// `SIGKILL`.
    Killed,
    /// `SIGKILL`, after which the disk saves nothing more.
    Powerless,
    /// `SIGTERM`, and `SIGKILL` after a time limit.
    Orderly,
}

impl End {
    /// Whether a node can be ended like this at the moment.
    pub(crate) fn is_possible(self, cluster: &dyn Cluster, node: &NodeId) -> bool {
        let processes = cluster.processes();
        match self {
            Self::Killed => processes.identity(node).is_some(),
            Self::Powerless => processes.identity(node).is_some() && processes.disk(node).is_some(),
            Self::Orderly => processes.is_active(node),
        }
    }

    /// Sends the signal; the caller holds the lock.
    async fn ask(self, cluster: &dyn Cluster, node: &NodeId) -> Result<Identity, ProcessError> {
        match self {
            Self::Killed => cluster.processes().kill(node).await,
            Self::Powerless => cluster.processes().kill_powerless(node).await,
            Self::Orderly => cluster.processes().terminate(node).await,
        }
    }

    /// Ends the process of a node, and describes its end; the caller holds the lock.
    pub(crate) async fn apply(self, cluster: &dyn Cluster, node: &NodeId) -> Result<String, FaultError> {
        let identity = self.ask(cluster, node).await?;
        self.seen(cluster, node, identity).await
    }

    /// Waits until the whole process tree has exited, and describes its end.
    async fn seen(self, cluster: &dyn Cluster, node: &NodeId, main: Identity) -> Result<String, FaultError> {
        let processes = cluster.processes();
        let pid = main.pid;
        if self == Self::Orderly {
            // If the response to the signal is a crash, that is recorded with the exit.
            let status = processes.stopped(node, main).await?;
            processes.cancel_restart(node);
            return Ok(match status {
                Some(status) => format!("{node} (pid {pid}) with {status}"),
                None => format!("{node} (pid {pid}) ignored its stop signal and was killed"),
            });
        }

        match processes.ended(node, main).await {
            Ok(ExitStatus::KILLED) => Ok(format!("{node} (pid {pid}) by signal 9")),
            Ok(status) if processes.cancel_restart(node) => Ok(format!("{node} (pid {pid}) with {status}")),
            // The process exited by itself at the same time, which is recorded.
            ended => {
                let reason = format!("{node} ({main}) ended with {}, which was not requested", ended?);
                Err(FaultError::NotApplicable(reason))
            }
        }
    }
}

fn ended_connections(cluster: &dyn Cluster, nodes: &[NodeId]) -> usize {
    let concerns = |node: Option<&NodeId>| node.is_some_and(|node| nodes.contains(node));
    let of_nodes = |link: &Link| concerns(link.source.node()) || concerns(link.destination.node());
    cluster.links().total(&of_nodes, |stats| stats.ended)
}
