//! The share of a load that generated scenarios get, and why a run cannot reach a situation.

use std::time::Duration;

use anyhow::ensure;
use history::ScheduledFault;
use internal::situations::is_case;
use nemesis::situations::{self, Obstacle};
use nemesis::{Kind, Nemesis, schedule};
use reports::situations::{Cause, PlannedSituation, Reason};

use super::faults::every_fault;
use super::long_fault::LongFault;
use super::{Net, Plan, failover};
use crate::exit::usage;

/// A shorter load needs all its time to cover the random faults.
const SHORTEST_LOAD: Duration = Duration::from_secs(20);
/// The default shares in percent, each for loads of at least so many election timeouts.
const SHARES: &[(u32, u32)] = &[(50, 100), (35, 25)];
/// The same with roles, where the random faults have to visit every role and link.
const SHARES_WITH_ROLES: &[(u32, u32)] = &[(35, 300)];
/// The same for one or two nodes, which have few cases.
const SHARES_OF_FEW_NODES: &[(u32, u32)] = &[(20, 25)];

/// Gives a part of the schedule to generated scenarios, if the user or the defaults ask for it.
pub(super) fn add(mut plan: Plan, has_default_faults: bool) -> anyhow::Result<Plan> {
    if plan.options.situations.is_none() && has_default_faults {
        plan.options.situations = default_share(&plan);
    }
    let Some(percent @ 1..) = plan.options.situations else { return Ok(plan) };
    ensure!(plan.starts_nodes(), usage("--situations: generated scenarios need nodes that the run starts"));

    // The report says why there is no case.
    let Some(schedule) = with_cases(&plan, percent)? else { return Ok(plan) };

    // With a fixed interval, the rest of the load may be too short for a fault of every kind. Coverage needs these.
    let is_planned = |nemesis: &Nemesis| schedule.iter().any(|fault| fault.kind == nemesis.to_string());
    if plan.nemesis.iter().all(is_planned) {
        plan.schedule = schedule;
    }
    Ok(plan)
}

/// A schedule with cases that keeps what [`Plan::with_schedule`] guarantees: the long fault, and a failover.
fn with_cases(plan: &Plan, percent: u32) -> anyhow::Result<Option<Vec<ScheduledFault>>> {
    let mut setting = plan.setting()?;
    let long_fault = LongFault::of(plan, &setting);
    setting.time_limit -= long_fault.as_ref().map_or(Duration::ZERO, LongFault::end);
    let Some(mut schedule) = situations::plan(&plan.nemesis, &setting, percent) else { return Ok(None) };

    if plan.target.properties().needs_failover
        && let Some(first_case) = schedule.iter().position(|fault| is_case(&fault.kind))
    {
        let end = schedule[first_case].at.into();
        match failover::schedule(&setting, |setting| schedule::plan_before(&plan.nemesis, setting, end)) {
            Some(random) => _ = schedule.splice(..first_case, random),
            None if setting.roles.is_uniform() => {}
            None => return Ok(None),
        }
    }
    Ok(Some(match long_fault {
        Some(long_fault) => long_fault.followed_by(schedule),
        None => schedule,
    }))
}

/// `None` for runs that are not meant to have situations.
fn default_share(plan: &Plan) -> Option<u32> {
    // Cases take the service away on purpose, which would spoil a measurement of availability.
    let is_meant = plan.starts_nodes()
        && plan.net() != Net::Router
        && !plan.nemesis.is_empty()
        && plan.options.availability.is_none()
        && plan.time_limit() >= SHORTEST_LOAD;

    let shares = match plan.nodes.len() {
        // An explicit interval means that the system needs this time between two faults.
        _ if plan.options.nemesis_interval.is_some() => &[],
        _ if !plan.roles().is_uniform() => SHARES_WITH_ROLES,
        ..3 => SHARES_OF_FEW_NODES,
        _ => SHARES,
    };
    let fitting =
        shares.iter().find(|(_, units)| plan.time_limit() >= plan.target.election_timeout() * *units);
    is_meant.then(|| fitting.map_or(0, |(percent, _)| *percent))
}

/// Every situation with the number of its cases, for the report.
pub(super) fn family(plan: &Plan) -> Vec<PlannedSituation> {
    let Some(Ok(setting)) = plan.options.situations.map(|_| plan.setting()) else { return Vec::new() };
    let survived = every_fault(plan).unwrap_or_default();

    let planned = situations::ALL.iter().map(|situation| {
        let cases = situation.cases(&plan.nemesis, &setting);
        PlannedSituation {
            name: situation.name.to_owned(),
            summary: situation.summary.to_owned(),
            cases: cases.as_ref().map_or(0, Vec::len),
            obstacle: cases.err().map(|obstacle| reason(obstacle, plan, &setting, &survived)),
        }
    });
    planned.collect()
}

impl Plan {
    /// Corrects the [`family`] of a run in which writes have not shown a leader.
    pub(crate) fn rule_out_leader(&self, family: &mut [PlannedSituation]) {
        let Some(setting) = self.setting().ok().filter(situations::may_lack_leader) else { return };
        for (planned, situation) in family.iter_mut().zip(situations::ALL) {
            if planned.obstacle.is_none() && situation.needs_leader(&self.nemesis, &setting) {
                planned.cases = 0;
                planned.obstacle = Some(reason(Obstacle::Leader, self, &setting, &[]));
            }
        }
    }
}

fn reason(obstacle: Obstacle, plan: &Plan, setting: &schedule::Setting, survived: &[Nemesis]) -> Reason {
    let role = situations::role(setting);
    let nodes = role.nodes.len();
    let subject = match role.name.as_str() {
        "" => "the system".to_owned(),
        name => format!("the role `{name}`"),
    };

    let detail = match obstacle {
        Obstacle::Fault(kind) if plan.nemesis.contains(&kind.into()) => {
            format!("it needs `{kind}`, which does not apply to {subject}")
        }
        Obstacle::Fault(kind) => return without_fault(kind, plan, survived),
        Obstacle::Quorum => {
            let detail = "it breaks the quorum (`--quorum never`)".to_owned();
            return Reason { cause: Cause::NotPromised, detail };
        }
        Obstacle::TooFewNodes(least) => format!("it needs {least} nodes, and {subject} has {nodes}"),
        Obstacle::TooManyNodes(most) => {
            format!("it works with at most {most} nodes, and {subject} has {nodes}")
        }
        Obstacle::Leader if situations::may_lack_leader(setting) => {
            format!("{subject} reports no leader (see `[status]`), and writes do not show one")
        }
        Obstacle::Leader => format!("{subject} reports no leader (see `[status]`)"),
        Obstacle::Role => format!("{subject} has no elections"),
    };
    Reason { cause: Cause::NotPossible, detail }
}

fn without_fault(kind: Kind, plan: &Plan, survived: &[Nemesis]) -> Reason {
    let left_out = plan.left_out.iter().find(|missing| Kind::find(&missing.fault) == Some(kind));
    let (cause, detail) = match left_out {
        Some(missing) => (Cause::NotPossible, format!("it needs `{kind}`, but {}", missing.cause)),
        None if survived.iter().any(|fault| fault.kind() == kind && fault.aim().is_none()) => {
            (Cause::NotRequested, format!("it needs `{kind}`, which `--nemesis all` has"))
        }
        None => (Cause::NotPromised, format!("`{kind}` is not among the faults of this system")),
    };
    Reason { cause, detail }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::arguments::tests::plan_of;

    #[test]
    fn only_long_runs_with_default_faults_have_cases_unless_the_user_asks() {
        for (line, has_cases) in [
            ("raft", true),
            ("raft --nemesis all", true),
            ("raft --quorum never", true),
            ("raft --nemesis kill --situations 60", true),
            ("raft --nemesis kill", false),
            ("raft --situations 0", false),
            ("raft --time-limit 10s", false),
            ("raft --workload availability", false),
            ("etcd --at 127.0.0.1:1", false),
        ] {
            assert_eq!(plan_of(line).unwrap().has_cases(), has_cases, "{line}");
        }
    }

    #[test]
    fn cases_keep_the_long_fault_of_availability() {
        let longest = |percent: u32| {
            let line = format!(
                "raft --nodes 3 --workload availability --time-limit 60s --seed 1 --situations {percent}"
            );
            let schedule = plan_of(&line).unwrap().schedule;
            schedule.iter().filter(|fault| !is_case(&fault.kind)).map(|fault| fault.duration).max()
        };
        assert_eq!(longest(30), longest(0));
    }

    #[test]
    fn command_of_a_default_run_has_the_same_cases() {
        let plan = plan_of("raft --seed 7").unwrap();
        let command = plan.repro().replace('\'', "");
        assert_eq!(plan_of(command.trim_start_matches("shakedown run")).unwrap().schedule, plan.schedule);
    }

    #[test]
    fn situation_without_a_case_has_a_cause() {
        let cause = |line: &str, name: &str| {
            let situation = family(&plan_of(line).unwrap()).into_iter().find(|one| one.name == name);
            situation.unwrap().obstacle.map(|reason| reason.cause)
        };
        assert_eq!(cause("raft", "rivals"), None);
        assert_eq!(cause("raft", "handover"), Some(Cause::NotRequested));
        assert_eq!(cause("raft --nodes 2", "rivals"), Some(Cause::NotPossible));
        assert_eq!(cause("raft --quorum never", "late-restart"), Some(Cause::NotPromised));
    }
}
