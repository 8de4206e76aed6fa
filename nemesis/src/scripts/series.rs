//! A *series* is many faults at [sites] of one node, one after the other: the walk, the sweep, or holds.
//!
//! Like a script it ends by itself, and it uses the steps of generated scripts to stop, start and ask the node. Each hit is recorded
//! with the name of its site. docs/design/sites.md has the reasons for the three.

mod control;
mod holds;
mod new_keys;
mod sweep;
mod walk;

use std::time::Duration;

use async_trait::async_trait;
use history::{FaultScope, NodeId};
use internal::text::count;
use machine::SeededRng;
use machine::links::FaultId;
use machine::process::{Program, SiteWatch};
use tokio::time::Instant;

use super::execution::{Execution, State};
use super::pace::Pace;
use super::script::{Script, Step};
use crate::faults::fault::FaultError::{self, NotApplicable};
use crate::faults::fault::{Activity, Fault, NODES_PREFIX, Request, Resolved, Scope, SiteHit};
use crate::faults::network::affected_links::all_links;
use crate::faults::network::link_probes;
use crate::faults::selection::chosen;
use crate::faults::trigger::{SiteChoice, aim_at};
use crate::terms::quorum::{leader_beside, members_beside, minority};
use crate::terms::skip::Skip;
use crate::terms::timing::Quorum;
use crate::{Cluster, Kind, Nemesis};

/// A shorter series would spend all its time on finding out which sites run.
const SHORTEST: Duration = Duration::from_secs(1);

/// Its name is the selector of its fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum SeriesKind {
    /// The walk through a catch-up.
    Walk,
    StartWalk,
    Sweep,
    Holds,
}

/// What a series gets beside its request.
pub(crate) struct SeriesOrder<'a> {
    pub(crate) kind: SeriesKind,
    pub(crate) length: Duration,
    pub(crate) choice: SiteChoice,
    /// Those of the run. It uses their maintenance operations, their transfer and their pause.
    pub(crate) faults: &'a [Nemesis],
}

pub(crate) struct Series {
    id: FaultId,
    kind: SeriesKind,
    node: NodeId,
    length: Duration,
    choice: SiteChoice,
    operations: Vec<String>,
    may_transfer: bool,
    may_pause: bool,
    /// Whether the names `N` and `B` stand for two sides, of which each has a majority only with the node.
    has_sides: bool,
    rng: SeededRng,
    state: State,
    /// Taken while the series is active.
    watch: Option<SiteWatch>,
    /// The aim of each hit.
    hits: Vec<String>,
    halted: Option<String>,
}

/// A series that is active, and the time at which it begins no further hit.
struct Playing<'a> {
    series: &'a mut Series,
    cluster: &'a dyn Cluster,
    activity: &'a Activity,
    end: Instant,
}

impl Series {
    /// A kill needs no election at a follower, and most races need the node that handles the requests.
    pub(crate) async fn choose(
        request: &Request<'_>,
        order: SeriesOrder<'_>,
        cluster: &dyn Cluster,
    ) -> Resolved {
        let processes = cluster.processes();
        let active = |node: &NodeId| processes.is_active(node) && !processes.restarting().contains(node);
        let nodes = chosen(&Request { selector: "all", ..*request }, cluster, &active).await?;
        let mut nodes = SeededRng::new(request.seed).shuffled(&nodes);
        let pool = request.pool(cluster).await?;
        nodes.retain(|node| pool.contains(node));

        let leader =
            leader_beside(cluster, nodes.first().ok_or_else(|| Skip("no node is up".to_owned()))?).await;
        let is_hold = order.kind == SeriesKind::Holds;
        nodes.sort_by_key(|node| (Some(node) == leader.as_ref()) != is_hold);
        let node = nodes.swap_remove(0);

        let watch = processes.watch_sites(&node).await.map_err(|why| Skip(format!("{node}: {why}")))?;
        let gone = if is_hold { Vec::new() } else { vec![node.clone()] };
        let named =
            Request { variant: order.kind.into(), selector: &format!("{NODES_PREFIX}{node}"), ..*request };
        let mut scope = Scope::of_nodes(&named, cluster, std::slice::from_ref(&node), &gone);

        // A fault with an aim does not say that the system survives it anywhere else.
        let offered =
            || order.faults.iter().filter(|fault| fault.aim().is_none() && fault.trigger().is_none());
        let operations =
            offered().filter(|fault| fault.kind() == Kind::Operation && fault.program().is_none());

        let mut state = State::new(request.seed, Vec::new());
        state.names_hosts = true;
        state.names.insert("V".to_owned(), vec![node.clone()]);

        let may_cut = order.kind == SeriesKind::StartWalk
            && request.quorum != Quorum::Never
            && offered().any(|fault| fault.kind() == Kind::Partition);
        let sides = sides(cluster, &node, leader).filter(|_| may_cut);
        let has_sides = sides.is_some();
        if has_sides {
            state.names.extend(["N", "B"].map(str::to_owned).into_iter().zip(sides.into_iter().flatten()));
            scope = Scope { leaves_quorum: false, ..scope }.with(state.named_nodes());
        }

        let series = Self {
            id: request.id,
            kind: order.kind,
            length: order.length.max(SHORTEST),
            choice: order.choice,
            operations: operations.filter_map(|fault| Some(fault.argument()?.to_owned())).collect(),
            may_transfer: offered().any(|fault| fault.kind() == Kind::Transfer)
                && cluster.offers_transfer(&node),
            may_pause: offered().any(|fault| fault.kind() == Kind::Pause),
            rng: request.rng(),
            state,
            has_sides,
            watch: Some(watch),
            hits: Vec::new(),
            halted: None,
            node,
        };
        Ok((scope, Box::new(series)))
    }
}

/// The other members of an odd cluster in two halves. The first has the leader.
fn sides(cluster: &dyn Cluster, node: &NodeId, leader: Option<NodeId>) -> Option<[Vec<NodeId>; 2]> {
    let mut near = members_beside(cluster, node);
    let size = minority(near.len());
    near.retain(|other| other != node && cluster.processes().is_active(other));
    near.sort_by_key(|other| Some(other) != leader.as_ref());

    let has_majorities =
        cluster.roles().of(node).is_some_and(|role| role.min_up.is_none() && !role.has_shards);
    let behind = near.split_off(size.min(near.len()));
    (has_majorities && size > 0 && behind.len() == size && cluster.has_keys()).then_some([near, behind])
}

#[async_trait]
impl Fault for Series {
    async fn resolve(request: &Request<'_>, _cluster: &dyn Cluster) -> Resolved {
        Err(request.unknown_selector())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        // No probe can be established over a link that is held already.
        if self.has_sides {
            link_probes::all_pass(cluster.links(), &all_links(&cluster.processes().nodes())).await?;
        }

        let Some(watch) = &self.watch else { return Err(NotApplicable("it has ended".to_owned())) };
        let Program { name, sites, .. } = &*watch.program;
        match watch.arm(Vec::new(), Vec::new()).await.map_err(NotApplicable)? {
            true => {
                Ok(format!("{} is traced, and `{name}` has {}", self.node, count(sites.sites.len(), "site")))
            }
            false => Err(NotApplicable(format!("{} is not running", self.node))),
        }
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let Some(watch) = self.watch.take() else { return Ok(()) };
        activity.extend(self.length);

        let end = Instant::now() + self.length;
        let kind = self.kind;
        let mut playing = Playing { series: self, cluster, activity, end };
        let played = match kind {
            SeriesKind::Walk => playing.walk_catch_up(watch).await,
            SeriesKind::StartWalk => playing.walk_starts(watch).await,
            SeriesKind::Sweep => playing.sweep(watch).await,
            SeriesKind::Holds => playing.holds(watch).await,
        };

        match played {
            Err(error) if error.is_lost_precondition() => self.halted = Some(error.to_string()),
            other => return other,
        }
        Ok(())
    }

    fn effect(&self, _cluster: &dyn Cluster) -> Option<String> {
        let noun = if self.kind == SeriesKind::Holds { "hold" } else { "kill" };
        let sites = internal::lists::distinct(&self.hits).len();
        (sites > 0).then(|| format!("{} at {}", count(self.hits.len(), noun), count(sites, "site")))
    }

    fn unfinished(&self) -> Option<String> {
        Some(format!("the rest of the {}: {}", self.kind, self.halted.as_ref()?))
    }

    fn aims(&self) -> Vec<String> {
        self.hits.clone()
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        self.watch = None;
        let pace = Pace::of(cluster, true);
        Execution::new(self.id, &mut self.state, cluster, &super::opening(cluster), pace).heal().await
    }
}

impl Playing<'_> {
    /// Performs steps of a script, in which `V` is the node.
    async fn perform(&mut self, steps: &str) -> Result<(), FaultError> {
        // The first steps only satisfy the parser, which wants the names and a change.
        let text = format!("pick 2 followers as N B; others as V; kill V; {steps}");
        let script = Script::parse("", &text).map_err(NotApplicable)?;

        for line in &script.steps[3..] {
            let Series { id, state, .. } = &mut *self.series;
            let pace = Pace::of(self.cluster, true);
            let seen = Execution::new(*id, state, self.cluster, self.activity, pace).perform(line).await?;

            // Kills and starts have events of their own.
            if matches!(line.step, Step::Links(..) | Step::HealLinks | Step::Transfer(_)) {
                self.activity.record(None, format!("{}: {seen}", line.text)).await;
            }
        }
        Ok(())
    }

    /// The result of some work, unless the time of the series or the load is over before.
    async fn in_time<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.activity.extend(self.end - Instant::now());
        tokio::select! {
            biased;
            _ = self.activity.lasts(self.end - Instant::now()) => None,
            result = work => Some(result),
        }
    }

    /// `detail` is a sentence with the name of the site.
    async fn record(&mut self, program: &Program, site: usize, since: Instant, detail: String) {
        self.series.hits.push(aim_at(program, site));
        let is_kill = self.series.kind != SeriesKind::Holds;
        let step = is_kill.then(|| FaultScope::Step { step: format!("kill {}", self.series.node) });

        let hit = SiteHit { node: self.series.node.clone(), since, number: self.series.hits.len() as u32 };
        self.activity.record_hit(hit, step, detail).await;
    }
}
