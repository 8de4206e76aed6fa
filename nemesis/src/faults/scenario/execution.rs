//! Performs the steps of a script on a cluster, verifies each, and undoes them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::NodeId;
use tokio::sync::OwnedMutexGuard;

use super::script::{LinkChange, MemberChange, ProcessChange, Script, Side, Span, Step, Way};
use crate::cluster::operate;
use crate::fault::{Activity, FaultError, POLL_INTERVAL, list};
use crate::links::{FaultId, Rule};
use crate::members::reconfiguration::Member;
use crate::network::affected_links::all_links;
use crate::network::grudges;
use crate::network::link_probes::{self, Timed};
use crate::process::kill::End;
use crate::process::procfs::Identity;
use crate::process::restart::{all_stopped, bring_up, bring_up_all, resume, start};
use crate::rng::SeededRng;
use crate::trigger::{Powerless, Trap};
use crate::{Cluster, Endpoint, Link, Operation, Trigger};

/// The cluster of a step, and the time that is left for it.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) cluster: &'a dyn Cluster,
    pub(super) activity: &'a Activity,
}

/// The named nodes, and the active changes.
pub(super) struct Execution {
    id: FaultId,
    nodes_by_name: BTreeMap<String, Vec<NodeId>>,
    /// The leader of the last wait.
    leader: Option<NodeId>,
    /// The changed links that are not healed yet.
    changed: BTreeSet<Link>,
    down: BTreeSet<NodeId>,
    paused: BTreeMap<NodeId, Identity>,
    /// The nodes that are or may be removed, with their locks.
    away: BTreeMap<NodeId, OwnedMutexGuard<()>>,
    /// Holds the event of the last wait until the next change.
    held: Option<Trap>,
    rng: SeededRng,
}

impl Execution {
    pub(super) fn new(id: FaultId, seed: u64) -> Self {
        Self {
            id,
            nodes_by_name: BTreeMap::new(),
            leader: None,
            changed: BTreeSet::new(),
            down: BTreeSet::new(),
            paused: BTreeMap::new(),
            away: BTreeMap::new(),
            held: None,
            rng: SeededRng::new(seed),
        }
    }

    /// The named nodes: `L is n3, R is n1 n2`.
    pub(super) fn named_nodes(&self) -> String {
        list(self.nodes_by_name.iter().map(|(name, nodes)| {
            let nodes: Vec<&str> = nodes.iter().map(|node| node.0.as_str()).collect();
            format!("{name} is {}", nodes.join(" "))
        }))
    }

    /// Connects a probe over every link that the script may change, because new connections cannot be established over
    /// a held link.
    pub(super) async fn prepare(&self, cluster: &dyn Cluster, script: &Script) -> Result<(), FaultError> {
        let nodes = cluster.processes().nodes();
        let mut links = all_links(&nodes);
        if script.steps.iter().any(|line| line.step.is_about_clients()) {
            links.extend(nodes.iter().flat_map(|node| Link::both(Endpoint::Clients, node)));
        }
        link_probes::all_pass(cluster.links(), &links).await.map(|_| ())
    }

    /// Performs a step and describes what was observed. An event that a script has waited for is held until the next change is
    /// made.
    pub(super) async fn perform(&mut self, step: &Step, context: Context<'_>) -> Result<String, FaultError> {
        if step.is_instant() {
            return self.act(step, context).await;
        }
        let Some(held) = self.held.take().filter(|_| step.changes()) else {
            return self.act(step, context).await;
        };
        let (seen, caught) = held.hold_while(context.cluster, self.act(step, context)).await;
        let held = caught
            .map_or_else(String::new, |caught| format!("; {} was held for {:.0?}", caught, caught.lasted));
        Ok(format!("{}{held}", seen?))
    }

    async fn act(&mut self, step: &Step, context: Context<'_>) -> Result<String, FaultError> {
        let cluster = context.cluster;
        match step {
            Step::WaitLeader { new, name } => self.wait_leader(*new, name, context).await,
            Step::WaitLeads(name) => self.wait_leads(name, context).await,
            Step::WaitUncommitted(name) => self.wait_uncommitted(name, context).await,
            Step::WaitEvent(trigger, name) => self.wait_event(*trigger, name, context).await,
            Step::Pick(names) => self.pick(cluster, names),
            Step::Others(name) => self.others(cluster, name),
            Step::Links(change, ways) => self.change_links(cluster, *change, ways).await,
            Step::Isolate(names) => self.isolate(cluster, names).await,
            Step::Process(change, names) => self.change_processes(*change, names, context).await,
            Step::Members(change) => self.change_members(change, context).await,
            Step::Sleep(span) => self.sleep(*span, context).await,
            Step::HealLinks => self.heal_links(cluster).await,
            Step::Heal => self.heal(cluster).await,
        }
    }

    async fn wait_leader(
        &mut self,
        new: bool,
        name: &str,
        context: Context<'_>,
    ) -> Result<String, FaultError> {
        let cluster = context.cluster;
        loop {
            let leader = cluster.leader().await.filter(|leader| cluster.processes().is_active(leader));
            if let Some(leader) = leader.filter(|leader| !new || self.leader.as_ref() != Some(leader)) {
                self.leader = Some(leader.clone());
                self.nodes_by_name.insert(name.to_owned(), vec![leader.clone()]);
                return Ok(format!("{leader} leads"));
            }
            let what = if new { "there is no other leader" } else { "there is no leader" };
            context.wait(|| what.to_owned()).await?;
        }
    }

    async fn wait_leads(&mut self, name: &str, context: Context<'_>) -> Result<String, FaultError> {
        let node = self.only(name)?.clone();
        while !context.cluster.status(&node).await.is_some_and(|status| status.leads) {
            context.wait(|| format!("{node} does not lead")).await?;
        }
        self.leader = Some(node.clone());
        Ok(format!("{node} leads"))
    }

    async fn wait_uncommitted(&mut self, name: &str, context: Context<'_>) -> Result<String, FaultError> {
        let node = self.only(name)?.clone();
        loop {
            if let Some(status) = context.cluster.status(&node).await {
                match status.uncommitted {
                    Some(0) => {}
                    Some(entries) => {
                        return Ok(format!("{node} holds {entries} entries that may not be committed"));
                    }
                    None => {
                        return Err(FaultError::NotApplicable(
                            "the target does not report uncommitted entries".into(),
                        ));
                    }
                }
            }
            context.wait(|| format!("{node} has no uncommitted entries")).await?;
        }
    }

    async fn wait_event(
        &mut self,
        trigger: Trigger,
        name: &str,
        context: Context<'_>,
    ) -> Result<String, FaultError> {
        let cluster = context.cluster;
        let trap = Trap::set(trigger, self.id.0, cluster);
        let processes = cluster.processes();
        let node = loop {
            let down = processes.nodes().into_iter().filter(|node| processes.identity(node).is_none());
            // The next step may be a power failure of any nodes.
            trap.aim(Powerless::These(processes.nodes()), down);
            let lasts = tokio::select! {
                () = trap.holds() => true,
                lasts = context.activity.lasts(cluster.election_timeout()) => lasts,
            };
            match trap.lower() {
                Some(place) => break place.node,
                None if lasts => {}
                None => {
                    let what = format!("the event `{trigger}` did not come, and the time was over");
                    return Err(FaultError::NotApplicable(what));
                }
            }
        };
        self.nodes_by_name.insert(name.to_owned(), vec![node.clone()]);
        self.held = Some(trap);
        Ok(format!("the event came from {node}"))
    }

    fn pick(&mut self, cluster: &dyn Cluster, names: &[String]) -> Result<String, FaultError> {
        let free: Vec<NodeId> =
            self.unnamed(cluster).into_iter().filter(|node| self.leader.as_ref() != Some(node)).collect();
        let picked = self.rng.shuffled(&free);
        if picked.len() < names.len() {
            return Err(FaultError::NotApplicable(format!(
                "{} followers are needed, but there are {}",
                names.len(),
                picked.len()
            )));
        }
        self.nodes_by_name.extend(names.iter().cloned().zip(picked.into_iter().map(|node| vec![node])));
        Ok(self.named_nodes())
    }

    fn others(&mut self, cluster: &dyn Cluster, name: &str) -> Result<String, FaultError> {
        let rest = self.unnamed(cluster);
        if rest.is_empty() {
            return Err(FaultError::NotApplicable("every node has a name already".into()));
        }
        self.nodes_by_name.insert(name.to_owned(), rest);
        Ok(self.named_nodes())
    }

    async fn isolate(&mut self, cluster: &dyn Cluster, names: &[String]) -> Result<String, FaultError> {
        let nodes = cluster.processes().nodes();
        let isolated = self.nodes(names)?;
        let links: BTreeSet<Link> = isolated.iter().flat_map(|node| grudges::isolate(node, &nodes)).collect();
        self.cut(cluster, links.into_iter().collect()).await
    }

    async fn change_links(
        &mut self,
        cluster: &dyn Cluster,
        change: LinkChange,
        ways: &[Way],
    ) -> Result<String, FaultError> {
        let links = self.links(ways)?;
        match change {
            LinkChange::Cut => self.cut(cluster, links).await,
            LinkChange::Slow(span) => self.slow(cluster, links, span).await,
            LinkChange::Reset => reset(cluster, &links).await,
            LinkChange::Heal => {
                for link in &links {
                    cluster.links().impose(self.id, link, Rule::default());
                    self.changed.remove(link);
                }
                let passed = link_probes::all_pass(cluster.links(), &links).await?;
                Ok(format!("{passed} probes passed"))
            }
        }
    }

    async fn cut(&mut self, cluster: &dyn Cluster, links: Vec<Link>) -> Result<String, FaultError> {
        for link in &links {
            cluster.links().impose(self.id, link, Rule::HOLD);
        }
        self.changed.extend(links.iter().cloned());
        let stopped = link_probes::none_passes(cluster.links(), &links).await?;
        Ok(format!("{stopped} probes were stopped"))
    }

    async fn slow(
        &mut self,
        cluster: &dyn Cluster,
        links: Vec<Link>,
        span: Span,
    ) -> Result<String, FaultError> {
        let delay = span.length(cluster.election_timeout(), self.rng.fraction());
        let rule = Rule::late(delay, Duration::ZERO);
        for link in &links {
            cluster.links().impose(self.id, link, rule);
        }
        self.changed.extend(links.iter().cloned());
        let times = link_probes::take_at_least(cluster.links(), &links, Timed::Probe, delay).await?;
        Ok(times.to_string())
    }

    async fn change_processes(
        &mut self,
        change: ProcessChange,
        names: &[String],
        context: Context<'_>,
    ) -> Result<String, FaultError> {
        let cluster = context.cluster;
        let nodes = self.nodes(names)?;
        if let Some(node) = nodes.iter().find(|node| self.away.contains_key(node)) {
            return Err(FaultError::NotApplicable(format!("{node} is not a member, or may not be one")));
        }
        // A node may need the others to answer, so all are started before the first is waited for.
        for node in nodes.iter().filter(|_| matches!(change, ProcessChange::Start)) {
            let _lock = context.lock(node).await?;
            start(cluster, node).await?;
        }
        let mut seen = Vec::new();
        for node in nodes {
            let _lock = context.lock(&node).await?;
            seen.push(match change {
                ProcessChange::Kill => self.end(cluster, &node, End::Killed).await?,
                ProcessChange::Power => self.fail_power(cluster, &node).await?,
                ProcessChange::Term => self.end(cluster, &node, End::Orderly).await?,
                ProcessChange::Start => {
                    let identity = bring_up(cluster, &node).await?;
                    self.down.remove(&node);
                    format!("{node} ({identity}) answers")
                }
                // It stays among the nodes that are down, so the heal waits for its answer.
                ProcessChange::TryStart => format!("{node} ({}) runs", start(cluster, &node).await?),
                ProcessChange::Pause => self.pause(cluster, &node).await?,
                ProcessChange::Resume => match self.paused.remove(&node) {
                    Some(identity) => resume(cluster.processes(), &node, identity).await?,
                    None => {
                        return Err(FaultError::NotApplicable(format!(
                            "{node} was not paused by an earlier step"
                        )));
                    }
                },
            });
        }
        Ok(list(seen))
    }

    async fn end(&mut self, cluster: &dyn Cluster, node: &NodeId, end: End) -> Result<String, FaultError> {
        let processes = cluster.processes();
        let can_end =
            if end != End::Orderly { processes.identity(node).is_some() } else { processes.is_active(node) };
        if !can_end {
            return Err(FaultError::NotApplicable(format!("{node} is not running")));
        }
        self.down.insert(node.clone());
        self.paused.remove(node);
        end.apply(cluster, node).await
    }

    async fn fail_power(&mut self, cluster: &dyn Cluster, node: &NodeId) -> Result<String, FaultError> {
        if cluster.processes().disk(node).is_none() {
            return Err(FaultError::NotApplicable(format!("{node} has no simulated disk")));
        }
        let ended = self.end(cluster, node, End::Powerless).await?;
        // The steps lead to one state, which a part of the unsaved data could prevent.
        let loss = cluster.processes().cut_power(node, None::<u64>).await?;
        Ok(format!("{ended}, the disk: {loss}"))
    }

    async fn pause(&mut self, cluster: &dyn Cluster, node: &NodeId) -> Result<String, FaultError> {
        let processes = cluster.processes();
        let running = processes.identity(node).filter(|_| processes.is_active(node));
        let identity = running.ok_or_else(|| FaultError::NotApplicable(format!("{node} is not running")))?;
        self.paused.insert(node.clone(), identity);
        processes.pause(node).await?;
        match all_stopped(processes, node).await? {
            Some(count) => Ok(format!("{node} ({} tasks) is paused", count.stopped)),
            None => Err(FaultError::NotApplicable(format!("{node} ended by itself"))),
        }
    }

    async fn sleep(&mut self, span: Span, context: Context<'_>) -> Result<String, FaultError> {
        let length = span.length(context.cluster.election_timeout(), self.rng.fraction());
        if context.activity.lasts(length).await {
            Ok(format!("{length:.0?}"))
        } else {
            Err(FaultError::NotApplicable("the time was over".into()))
        }
    }

    async fn heal_links(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        cluster.links().lift(self.id);
        let links: Vec<Link> = std::mem::take(&mut self.changed).into_iter().collect();
        let passed = link_probes::all_pass(cluster.links(), &links).await?;
        Ok(format!("{passed} probes passed"))
    }

    /// Undoes everything. Idempotent.
    pub(super) async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut healed = vec![self.heal_links(cluster).await?];
        let processes = cluster.processes();
        for (node, identity) in std::mem::take(&mut self.paused) {
            let _lock = processes.lock(&node).await?;
            healed.push(resume(processes, &node, identity).await?);
        }
        // Removed nodes come first: a majority may need some of the nodes that were only requested to be removed.
        let (removed, tried): (Vec<NodeId>, Vec<NodeId>) =
            self.away.keys().cloned().partition(|node| processes.identity(node).is_none());
        for node in removed.iter().chain(&tried) {
            healed.push(Member { cluster, node }.rejoin(None).await?);
            self.away.remove(node);
        }
        let down = Vec::from_iter(std::mem::take(&mut self.down));
        if !down.is_empty() {
            healed.push(bring_up_all(cluster, &down).await?);
        }
        Ok(list(healed))
    }

    fn unnamed(&self, cluster: &dyn Cluster) -> Vec<NodeId> {
        let named: BTreeSet<&NodeId> = self.nodes_by_name.values().flatten().collect();
        cluster.processes().nodes().into_iter().filter(|node| !named.contains(node)).collect()
    }

    /// The node of a name that must name exactly one.
    fn only(&self, name: &str) -> Result<&NodeId, FaultError> {
        match self.nodes_by_name.get(name).map(Vec::as_slice) {
            Some([node]) => Ok(node),
            _ => Err(FaultError::NotApplicable(format!("{name} is not a single node"))),
        }
    }

    fn nodes(&self, names: &[String]) -> Result<Vec<NodeId>, FaultError> {
        let of = |name: &String| {
            self.nodes_by_name
                .get(name)
                .ok_or_else(|| FaultError::NotApplicable(format!("{name} names no node")))
        };
        let nodes: BTreeSet<NodeId> =
            names.iter().map(of).collect::<Result<Vec<_>, _>>()?.into_iter().flatten().cloned().collect();
        Ok(nodes.into_iter().collect())
    }

    fn links(&self, ways: &[Way]) -> Result<Vec<Link>, FaultError> {
        let ends = |sides: &[Side]| -> Result<Vec<Endpoint>, FaultError> {
            let mut ends = Vec::new();
            for side in sides {
                match side {
                    Side::Clients => ends.push(Endpoint::Clients),
                    Side::Named(name) => {
                        ends.extend(self.nodes(std::slice::from_ref(name))?.into_iter().map(Endpoint::Node))
                    }
                }
            }
            Ok(ends)
        };
        let mut links = BTreeSet::new();
        for way in ways {
            for from in ends(&way.from)? {
                let others = ends(&way.to)?.into_iter().filter(|to| *to != from);
                links.extend(others.map(|to| Link::new(from.clone(), to)));
            }
        }
        if links.is_empty() {
            Err(FaultError::NotApplicable("there is no link between them".into()))
        } else {
            Ok(links.into_iter().collect())
        }
    }
}

impl Context<'_> {
    /// Locks the process of a node. Another script may hold the lock until its heal, and wait for a node that this one
    /// has locked.
    async fn lock(self, node: &NodeId) -> Result<OwnedMutexGuard<()>, FaultError> {
        loop {
            if let Some(lock) = self.cluster.processes().try_lock(node) {
                return Ok(lock);
            }
            self.wait(|| format!("another fault has locked {node}")).await?;
        }
    }

    /// Waits for the next poll; an error with the reason for it when the time is over.
    async fn wait(self, reason: impl FnOnce() -> String) -> Result<(), FaultError> {
        if self.activity.lasts(POLL_INTERVAL).await {
            Ok(())
        } else {
            Err(FaultError::NotApplicable(format!("{}, and the time was over", reason())))
        }
    }
}

/// Resets connections; evidence is the reset of existing probes.
async fn reset(cluster: &dyn Cluster, over: &[Link]) -> Result<String, FaultError> {
    if cluster.links().lose_what_is_held() {
        return Err(FaultError::NotApplicable("there are no connections to reset; use --net links".into()));
    }
    let links = cluster.links();
    let probes = link_probes::connections(links, over).await;
    over.iter().for_each(|link| links.reset(link));
    link_probes::are_reset(links, &probes).await
}

/// How long to wait for the answer to a `try` request, in election timeouts.
const TRY_SHARE: u32 = 4;

impl Execution {
    async fn change_members(
        &mut self,
        change: &MemberChange,
        context: Context<'_>,
    ) -> Result<String, FaultError> {
        let cluster = context.cluster;
        if !cluster.offers_membership() {
            return Err(FaultError::NotApplicable("the target offers no changes of members".into()));
        }
        let node = self.only(&change.node)?.clone();
        let at = change.at.as_ref().map(|at| self.only(at).cloned()).transpose()?;
        if change.adds && !self.away.contains_key(&node) {
            return Err(FaultError::NotApplicable(format!("{node} was not removed by an earlier step")));
        }
        match (change, at) {
            (MemberChange { only_tried: true, adds, .. }, Some(at)) => {
                let operation = if *adds {
                    Operation::Add { node: node.clone() }
                } else {
                    self.takes(&node, context).await?;
                    Member { cluster, node: &node }.may_leave();
                    Operation::Remove { node: node.clone() }
                };
                try_once(&operation, &at, context).await
            }
            (MemberChange { adds: true, .. }, at) => {
                let back = Member { cluster, node: &node }.rejoin(at.as_ref()).await?;
                self.away.remove(&node);
                Ok(back)
            }
            (_, at) => {
                self.takes(&node, context).await?;
                let change = Member { cluster, node: &node }.leave(at.as_ref()).await?;
                Member { cluster, node: &node }.gone(&change).await
            }
        }
    }

    /// Locks the process of a node until the node is a member again.
    async fn takes(&mut self, node: &NodeId, context: Context<'_>) -> Result<(), FaultError> {
        if !self.away.contains_key(node) {
            let lock = context.lock(node).await?;
            if !context.cluster.processes().is_active(node) {
                return Err(FaultError::NotApplicable(format!("{node} is not running")));
            }
            self.away.insert(node.clone(), lock);
        }
        Ok(())
    }
}

/// Requests a change of members, and waits only briefly for the answer, which may never come.
async fn try_once(operation: &Operation, at: &NodeId, context: Context<'_>) -> Result<String, FaultError> {
    let Context { cluster, activity } = context;
    let answer = tokio::select! {
        answer = operate(cluster, operation, at) => answer,
        lasts = activity.lasts(cluster.election_timeout() / TRY_SHARE) => match lasts {
            true => return Ok(format!("{at} has not answered the request yet")),
            false => return Err(FaultError::NotApplicable("the time was over".into())),
        },
    };
    Ok(answer.unwrap_or_else(|error| format!("{at} refused the request: {error}")))
}
