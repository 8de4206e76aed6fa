//! The faults of the roles that only use other roles, such as workers.
//!
//! Their bugs lie between two of their own requests, as when a job is acknowledged before it is done, so they need several kills.
//! But a restart also repairs a worker that an earlier fault has left stuck, and makes a queue hand out its jobs again. So these
//! kills open the load, and every other fault is judged on the processes that have met it.

use std::time::Duration;

use history::{Role, Roles};
use internal::lists::Order;

use super::rounds::Placed;
use super::steps::Step;
use crate::faults::fault::NODES_PREFIX;
use crate::setting::{Setting, Visit};
use crate::{Aim, HitCounts, Kind, Nemesis};

/// How often each role is killed.
const KILLS: usize = 3;
/// The lengths in election timeouts. A pause has to outlast a lock or a lease.
const KILL_UNITS: f64 = 0.5;
const PAUSE_UNITS: f64 = 3.0;
/// What a restart and the wait for the next step add, in election timeouts.
const RETURN_UNITS: f64 = 1.0;
/// After these parts of the load, further kills of a role and the pauses are left out.
const KILLS_SHARE: f64 = 0.4;
const PAUSES_SHARE: f64 = 0.7;

/// The kills and pauses, each with the part of the load after which it is left out.
pub(super) fn first_steps(nemeses: &[Nemesis], setting: &Setting) -> Vec<(Placed, f64)> {
    let mut steps = Vec::new();
    for turn in 0..KILLS {
        for (role, kill) in offered(Kind::Kill, nemeses, setting) {
            let until = if turn == 0 { f64::INFINITY } else { KILLS_SHARE };
            steps.push((step_at(role, turn, kill, KILL_UNITS), until));
        }
    }

    for (role, pause) in offered(Kind::Pause, nemeses, setting) {
        steps.extend(
            (0..role.nodes.len()).map(|node| (step_at(role, node, pause, PAUSE_UNITS), PAUSES_SHARE)),
        );
    }
    steps
}

/// The time that these steps usually take.
pub fn dependents_time(nemeses: &[Nemesis], setting: &Setting) -> Duration {
    let kills = offered(Kind::Kill, nemeses, setting).len() * KILLS;
    let pauses: usize = offered(Kind::Pause, nemeses, setting).iter().map(|(role, _)| role.nodes.len()).sum();

    let units = kills as f64 * (KILL_UNITS + RETURN_UNITS) + pauses as f64 * (PAUSE_UNITS + RETURN_UNITS);
    setting.election_timeout.mul_f64(units)
}

/// The dependent roles that were meant to get a kill or a pause, and that `hits` does not show with one.
pub fn missed_dependents(nemeses: &[Nemesis], setting: &Setting, hits: &[HitCounts]) -> Vec<(String, Kind)> {
    let mut missed = Vec::new();
    for kind in [Kind::Kill, Kind::Pause] {
        for (role, _) in offered(kind, nemeses, setting) {
            let mut faults =
                hits.iter().filter(|(name, _)| *name == role.name).flat_map(|(_, counts)| counts.keys());
            missed.extend(
                (!faults.any(|name| Kind::find(name) == Some(kind))).then(|| (role.name.clone(), kind)),
            );
        }
    }
    missed
}

/// The dependent roles that the run may hit with this kind, the workers first, each with the fault that does so.
fn offered<'a>(kind: Kind, nemeses: &'a [Nemesis], setting: &'a Setting) -> Vec<(&'a Role, &'a Nemesis)> {
    let roles = &setting.roles;
    let is_plain = |nemesis: &&Nemesis| nemesis.without_aim() == kind.into();
    let reaches = |nemesis: &Nemesis, role: &Role| match nemesis.aim() {
        None => setting.visits_role(nemesis, role),
        Some(aim) => *aim == Aim::Nodes(role.name.clone()) && setting.allows(nemesis),
    };

    // A lock or a lease passes to another node only if there is one.
    let is_meant = |role: &&Role| roles.is_dependent(role) && (kind != Kind::Pause || role.nodes.len() > 1);
    let with_fault =
        |role| Some((role, nemeses.iter().filter(is_plain).find(|nemesis| reaches(nemesis, role))?));

    let mut offered = Vec::from_iter(roles.all().iter().filter(is_meant).filter_map(with_fault));
    offered.order_by_key(|(role, _)| !roles.is_worker(role));
    offered
}

/// The nodes of a role take turns.
fn step_at(role: &Role, turn: usize, nemesis: &Nemesis, units: f64) -> Placed {
    let node = &role.nodes[turn % role.nodes.len()];
    let visit = nemesis.aim().is_none().then(|| Visit::Role(role.name.clone()));
    (Step::Exact(nemesis.clone(), format!("{NODES_PREFIX}{node}"), units), visit)
}

/// Whether a scheduled fault gives nodes of a [dependent](Roles::is_dependent) role a new process.
pub fn restarts_dependent(kind: &str, selector: &str, roles: &Roles) -> bool {
    if roles.is_uniform() {
        return false;
    }
    let Some(nemesis) = kind.parse().ok().filter(|nemesis: &Nemesis| nemesis.kind().restarts_nodes()) else {
        return false;
    };

    let aim = match Visit::split(selector).1 {
        Some(Visit::Role(name)) => Some(Aim::Nodes(name)),
        _ => nemesis.aim().cloned(),
    };
    aim.and_then(|aim| aim.role(roles)).is_some_and(|role| roles.is_dependent(role))
}
