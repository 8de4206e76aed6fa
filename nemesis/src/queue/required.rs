//! The faults that a verdict depends on. Each gets a step of its full length, or the caller learns why it has none.
//!
//! These steps come first and alone, so that no other fault can explain or prevent what they cause.

use std::collections::BTreeMap;
use std::time::Duration;

use history::NodeId;
use machine::links::{Endpoint, Link};

use super::rounds::Placed;
use super::steps::{ELECTION_UNITS, Step};
use super::times::{QUIET_HEAD, QUIET_TAIL, quiet_ends};
use crate::faults::fault::{LINKS_PREFIX, NODES_PREFIX};
use crate::setting::{Setting, Visit};
use crate::terms::lists::words;
use crate::terms::timing::{Quorum, Timing};
use crate::{Kind, Nemesis};

/// The length of a long fault as a multiple of the limit, so that an outage until its end clearly exceeds the limit.
const LIMIT_FACTOR: f64 = 1.5;
/// The fault-free time after a long fault, in election timeouts, so that its recovery is measured alone.
const REST_UNITS: f64 = 4.0;
/// The other required faults have no limit of their own for the recovery, and get at most this time.
const LONGEST_REST: Duration = Duration::from_secs(4);
/// The shapes of long partitions that the seeds choose in turn, for systems with and without a known leader.
const SHAPES: [(&str, &str); 3] =
    [("isolate-leader", "isolate-one"), ("deaf-one", "deaf-one"), ("deaf-leader", "mute-one")];

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequiredFault {
    /// Stops the leader of the main role for the time of an election.
    Failover,
    /// One of the faults with these names that leaves a quorum, and outlasts the limit.
    Long { faults: Vec<String>, victim: Victim, limit: Duration },
    /// Takes these nodes away from all others and from the clients, for the length that the fault has.
    Outage { fault: Nemesis, nodes: Vec<NodeId> },
}

impl RequiredFault {
    pub(super) fn is_outage_by(&self, nemesis: &Nemesis) -> bool {
        matches!(self, Self::Outage { fault, .. } if fault == nemesis)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Victim {
    Any,
    Leader,
    Node(NodeId),
}

/// Why a queue lacks a required fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// None of its kinds of faults can do that.
    Kinds,
    /// It is longer than the time between two fault-free times.
    Quiet,
    /// The load is too short.
    Time,
}

/// A step for a required fault.
struct Candidate {
    nemesis: Nemesis,
    selector: String,
    visit: Option<Visit>,
    length: Duration,
    /// The fault-free time after it, in election timeouts.
    rest_units: f64,
}

impl Candidate {
    fn placed(self, setting: &Setting) -> Placed {
        let units = self.length.div_duration_f64(setting.election_timeout);
        (Step::Required(self.nemesis, self.selector, units, self.rest_units), self.visit)
    }

    /// The most that it takes from the load, with the recovery after it.
    fn time(&self, setting: &Setting) -> Duration {
        // It may have to wait for the end of a fault-free time.
        let wait = setting.timing.quiet.map_or(Duration::ZERO, |quiet| quiet.quiet + self.length);
        wait + self.length + setting.election_timeout.mul_f64(self.rest_units)
    }
}

/// The shortest load that is certain to have room for the required faults, as far as they are possible. Zero if none is.
pub fn required_time(nemeses: &[Nemesis], setting: &Setting, required: &[RequiredFault]) -> Duration {
    let nemeses = super::possible(nemeses, setting);
    let candidates = required.iter().filter_map(|fault| candidate(fault, &nemeses, setting).ok());

    let time: Duration = candidates.map(|candidate| candidate.time(setting)).sum();
    if time.is_zero() { time } else { QUIET_HEAD + time + QUIET_TAIL }
}

/// The required faults that a queue lacks, by their positions.
pub fn unplaced(
    nemeses: &[Nemesis],
    setting: &Setting,
    required: &[RequiredFault],
) -> BTreeMap<usize, Obstacle> {
    choose(required, &super::possible(nemeses, setting), setting).1
}

/// The steps that fit into the load, and the obstacles of the others by their positions.
pub(super) fn choose(
    required: &[RequiredFault],
    nemeses: &[Nemesis],
    setting: &Setting,
) -> (Vec<Placed>, BTreeMap<usize, Obstacle>) {
    let (head, tail) = quiet_ends(setting.time_limit);
    let mut left = setting.time_limit - head - tail;

    let mut steps = Vec::new();
    let mut unplaced = BTreeMap::new();
    for (position, fault) in required.iter().enumerate() {
        match candidate(fault, nemeses, setting) {
            Ok(candidate) if candidate.time(setting) < left => {
                left -= candidate.time(setting);
                steps.push(candidate.placed(setting));
            }
            Ok(_) => _ = unplaced.insert(position, Obstacle::Time),
            Err(obstacle) => _ = unplaced.insert(position, obstacle),
        }
    }
    (steps, unplaced)
}

/// The steps for required faults that did not count the first time. The long outage is never repeated.
pub(super) fn again(required: &[RequiredFault], nemeses: &[Nemesis], setting: &Setting) -> Vec<Placed> {
    let repeatable = required.iter().filter(|fault| !matches!(fault, RequiredFault::Outage { .. }));
    let candidates = repeatable.filter_map(|fault| candidate(fault, nemeses, setting).ok());
    candidates.map(|candidate| candidate.placed(setting)).collect()
}

fn candidate(fault: &RequiredFault, nemeses: &[Nemesis], setting: &Setting) -> Result<Candidate, Obstacle> {
    let election = setting.election_timeout.mul_f64(ELECTION_UNITS);
    let length = match fault {
        RequiredFault::Failover => election,
        RequiredFault::Long { limit, .. } => limit.mul_f64(LIMIT_FACTOR).max(*limit + election),
        RequiredFault::Outage { fault, .. } => fault.length().unwrap_or_default(),
    };

    let rest_units = match fault {
        RequiredFault::Long { .. } => REST_UNITS,
        _ => REST_UNITS.min(LONGEST_REST.div_duration_f64(setting.election_timeout)),
    };

    let of_kind = |nemesis: &Nemesis| {
        let (selector, visit) = match fault {
            RequiredFault::Failover => for_failover(nemesis, setting)?,
            RequiredFault::Long { faults, .. } if !faults.contains(&nemesis.to_string()) => return None,
            RequiredFault::Long { victim, .. } => for_long_fault(nemesis, victim, setting)?,
            RequiredFault::Outage { fault, .. } if fault != nemesis => return None,
            RequiredFault::Outage { nodes, .. } => (for_outage(nemesis, nodes, setting), None),
        };
        Some(Candidate { nemesis: nemesis.clone(), selector, visit, length, rest_units })
    };
    let mut candidates = Vec::from_iter(nemeses.iter().filter_map(of_kind));
    let chosen = setting.seed.checked_rem(candidates.len() as u64).ok_or(Obstacle::Kinds)?;

    if setting.timing.quiet.is_some_and(|quiet| quiet.period - quiet.quiet < length) {
        return Err(Obstacle::Quiet);
    }
    Ok(candidates.swap_remove(chosen as usize))
}

fn for_failover(nemesis: &Nemesis, setting: &Setting) -> Option<(String, Option<Visit>)> {
    let main = setting.roles.main().filter(|main| setting.elects(main) && !main.is_spared)?;
    let visit = setting.visits(nemesis).then(|| Visit::Role(main.name.clone()));

    let stops = [Kind::Kill, Kind::Pause].map(Nemesis::from).contains(nemesis);
    (stops && selectors(nemesis, visit.as_ref(), setting).contains(&"leader"))
        .then(|| ("leader".to_owned(), visit))
}

fn for_outage(nemesis: &Nemesis, nodes: &[NodeId], setting: &Setting) -> String {
    if !nemesis.kind().affects_links() {
        return format!("{NODES_PREFIX}{}", words(nodes));
    }

    let all = setting.roles.all().iter().flat_map(|role| &role.nodes);
    let others = all.filter(|node| !nodes.contains(node) && !nemesis.concerns_only_clients());
    let ends = others.map(Endpoint::from).chain([Endpoint::Clients]);
    let links = ends.flat_map(|end| nodes.iter().flat_map(move |node| Link::both(end.clone(), node)));
    format!("{LINKS_PREFIX}{}", words(links))
}

fn for_long_fault(nemesis: &Nemesis, victim: &Victim, setting: &Setting) -> Option<(String, Option<Visit>)> {
    // A script has its own times, and an event may come at any time.
    let has_own_times = setting.scripts.get(nemesis).is_some() || nemesis.length().is_some();
    if has_own_times || nemesis.trigger().is_some() || nemesis.waits_long() {
        return None;
    }

    let role = match victim {
        Victim::Leader => setting.roles.main(),
        Victim::Node(node) => setting.roles.of(node),
        Victim::Any => setting.roles.all().iter().find(|role| role.spare() > 0 && !role.is_spared),
    }?;
    let visit = setting.visits(nemesis).then(|| Visit::Role(role.name.clone()));

    let sparing = Setting { timing: Timing { quorum: Quorum::Never, ..setting.timing }, ..setting.clone() };
    let selector = match victim {
        _ if selectors(nemesis, visit.as_ref(), setting).is_empty() => return None,
        Victim::Leader => "leader".to_owned(),
        Victim::Node(node) => format!("{NODES_PREFIX}{node}"),
        Victim::Any => {
            let allowed = selectors(nemesis, visit.as_ref(), &sparing);
            let (of_leader, of_any) = SHAPES[(setting.seed % SHAPES.len() as u64) as usize];
            let shape = [of_leader, of_any].into_iter().find(|shape| allowed.contains(shape));
            shape.or(allowed.first().copied())?.to_owned()
        }
    };
    Some((selector, visit))
}

fn selectors(nemesis: &Nemesis, visit: Option<&Visit>, setting: &Setting) -> Vec<&'static str> {
    visit.map_or_else(|| setting.selectors(nemesis), |visit| setting.selectors_of_visit(nemesis, visit))
}
