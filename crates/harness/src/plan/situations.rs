//! The time that generated scenarios get, and why a run cannot reach a situation.

use std::time::Duration;

use anyhow::ensure;
use internal::lists::distinct;
use judge::scenarios::{Cause, PlannedSituation, Reason};
use nemesis::situations::{self, INTERRUPTED_RECOVERY, Obstacle, RECOVERY_STEP};
use nemesis::{Kind, Nemesis, queue};

use super::faults::every_fault;
use super::machine::Mechanism;
use super::{Net, Plan};
use crate::exit::usage;
use crate::spelling;

/// A shorter load needs all its time to cover the random faults.
const SHORTEST_LOAD: Duration = Duration::from_secs(20);
/// The default share in percent, and that of one or two nodes, which have few cases.
const SHARE: u32 = 50;
const SHARE_OF_FEW_NODES: u32 = 20;
/// The cases that a run completes if the user has not limited its time.
const MIN_CASES: u32 = 3;
/// The default extension of such a run, in election timeouts for each role. It is cut to this time, but not below the
/// election timeouts that six faults and three scenarios take.
const EXTENSION_UNITS: u32 = 100;
const EXTENSION_LIMIT: Duration = Duration::from_secs(180);
const LEAST_EXTENSION_UNITS: u32 = 25;

/// What the user has left to the defaults.
#[derive(Clone, Copy)]
pub(super) struct Open {
    pub(super) faults: bool,
    pub(super) time_limit: bool,
    /// Whether the time limit also grows until all faults fit.
    pub(super) time_for_faults: bool,
    pub(super) extension: bool,
}

/// The plan with its schedule, and with the defaults for generated scenarios.
pub(super) fn scheduled(mut plan: Plan, open: Open) -> anyhow::Result<Plan> {
    let typed = plan.options.clone();
    for (option, value) in [("--situations", typed.situations), ("--min-cases", typed.min_cases)] {
        let message = format!("{option}: generated scenarios need nodes that the run starts");
        ensure!(value.unwrap_or(0) == 0 || plan.starts_nodes(), usage(message));
    }
    let is_demanded = typed.min_cases > Some(0);
    let message = "--min-cases: a scenario that has to be completed cannot end for --quiet; use --situations";
    ensure!(!is_demanded || typed.quiet.is_none(), usage(message));

    let default_share = default_share(&plan).filter(|_| open.faults);
    plan.options.situations = typed.situations.or(default_share).or(is_demanded.then_some(0));

    // Timing options say when the system bears faults, and cases that have to be completed would ignore them.
    let wants_cases = typed.situations.map_or(default_share.is_some(), |share| share > 0);
    if wants_cases && open.time_limit && plan.extend_ms > 0 && plan.fault_timing().is_free() {
        plan.options.min_cases.get_or_insert(MIN_CASES);
    }

    if open.time_limit {
        plan.take_needed_time()?;
    }
    let mut plan = with_default_times(plan, open)?;
    check_only_situation(&plan).map_err(usage)?;
    if plan.has_cases() {
        return Ok(plan);
    }

    // A default that yields nothing deserves no warning. The report says why there is no case.
    let defaults = (plan.options.situations, plan.options.min_cases);
    plan.options.situations = typed.situations.or(plan.options.situations.map(|_| 0));
    plan.options.min_cases = typed.min_cases;
    if defaults == (plan.options.situations, plan.options.min_cases) {
        Ok(plan)
    } else {
        with_default_times(plan, open)
    }
}

/// The plan with its forecast, and with the time limit and the extension that the user has left open.
fn with_default_times(mut plan: Plan, open: Open) -> anyhow::Result<Plan> {
    let extend = |plan: &mut Plan| {
        let for_commands = if open.time_limit { plan.extension_for_commands() } else { Duration::ZERO };
        if open.extension {
            plan.extend_ms = plan.default_extend_ms().max(for_commands.as_millis() as u64);
        }
    };

    extend(&mut plan);
    if open.time_for_faults {
        plan.time_limit_ms = plan.time_for_all_faults()?.as_millis() as u64;
        extend(&mut plan);
    }
    plan.with_schedule()
}

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    situations::ALL.iter().map(|situation| situation.name)
}

fn check_only_situation(plan: &Plan) -> anyhow::Result<()> {
    let Some(name) = plan.options.only_situation.as_deref() else { return Ok(()) };
    let known = Vec::from_iter(names());
    ensure!(known.contains(&name), "--only-situation: {}", spelling::unknown("kind", name, &known, None));

    let obstacle = family(plan).into_iter().find(|one| one.name == name).and_then(|one| one.obstacle);
    let why = obstacle
        .map_or_else(|| "the run has no time for it; use --min-cases".to_owned(), |reason| reason.detail);
    ensure!(plan.has_cases(), "--only-situation {name}: {why}");
    Ok(())
}

impl Plan {
    pub fn min_cases(&self) -> usize {
        self.options.min_cases.unwrap_or(0) as usize
    }

    /// Whether the servers that have sites get the walk, the sweep and holds.
    pub(crate) fn has_series(&self) -> bool {
        self.allows_series()
            && self.options.as_defaults
            && default_share(self).is_some_and(|usual| self.options.situations <= Some(usual))
            && self.schedule_kind == super::ScheduleKind::Forecast
            && self.options.only_situation.is_none()
    }

    /// A test command could not tell the errors of a series from bugs.
    pub(crate) fn allows_series(&self) -> bool {
        self.starts_nodes()
            && self.sweep.is_none()
            && self.fault_timing().is_free()
            && self.commands.is_none()
            && self.upgrade_fault().is_none()
    }

    /// The default of `--extend`.
    pub(super) fn default_extend_ms(&self) -> u64 {
        // After an election, the other roles have to find the new leader before the system serves.
        let units = EXTENSION_UNITS * self.roles().all().len() as u32;
        let unit = self.target.election_timeout();
        let for_cases = (unit * units).min(EXTENSION_LIMIT).max(unit * LEAST_EXTENSION_UNITS);
        let usual_ms =
            self.time_limit_ms.max(if self.min_cases() > 0 { for_cases.as_secs() * 1000 } else { 0 });
        usual_ms + self.extension_for_upgrade().as_secs() * 1000
    }

    /// Whether generated scenarios are to wait for file steps even if no fault needs a simulated disk.
    pub(super) fn asks_for_steps(&self) -> bool {
        let is_about_steps = |name: &str| [INTERRUPTED_RECOVERY.name, RECOVERY_STEP.name].contains(&name);
        self.starts_nodes() && self.options.only_situation.as_deref().is_some_and(is_about_steps)
    }

    pub(super) fn has_disks_for_steps(&self) -> bool {
        self.asks_for_steps() && self.needs_disks() && !self.nemesis.iter().any(Nemesis::needs_disks)
    }

    pub(super) fn no_steps_warning(&self) -> Option<String> {
        let disks = Mechanism::Disks;
        let are_hidden =
            self.asks_for_steps() && !self.needs_disks() && disks.works().is_ok_and(|works| !works);
        are_hidden.then(|| {
            format!("No recovery is interrupted at a file step, because {}; {}.", disks.cause(), disks.fix())
        })
    }

    /// Why the run has no case, if its options ask for some.
    pub(super) fn no_case_warning(&self) -> Option<String> {
        let option = match (self.options.situations, self.options.min_cases) {
            _ if self.has_cases() => return None,
            (Some(share @ 1..), _) => format!("--situations {share}"),
            (_, Some(least @ 1..)) => format!("--min-cases {least}"),
            _ => return None,
        };

        let obstacles: Option<Vec<Reason>> = family(self).into_iter().map(|one| one.obstacle).collect();
        let why = match obstacles {
            _ if self.nemesis.is_empty() => {
                "scenarios use only the faults of the run, and it has none".to_owned()
            }
            Some(reasons) => {
                let details = distinct(reasons.into_iter().map(|reason| reason.detail));
                format!("every kind of scenario has an obstacle ({})", details.join("; "))
            }
            None => {
                let usual = situations::usual_duration(self.target.election_timeout(), &self.roles());
                let (time, fix) = match self.fault_timing().is_free() {
                    true => ("its share of the load", "a longer --time-limit, or --min-cases"),
                    false => ("what --nemesis-interval and --quiet leave of its share", "other times"),
                };
                format!(
                    "a scenario takes about {:.1} s, which is more than {time}; use {fix}",
                    usual.as_secs_f64()
                )
            }
        };
        Some(format!("`{option}` yields no generated scenario: {why}."))
    }
}

/// `None` for runs that are not meant to have situations.
fn default_share(plan: &Plan) -> Option<u32> {
    // Cases do not wait for executions, so an ordinary test could judge none of them. With few nodes they add little.
    let suits_load =
        plan.commands.as_ref().is_none_or(|commands| commands.expects_faults && plan.nodes.len() > 2);

    // Cases take the service away on purpose, which would spoil a measurement of availability.
    let is_meant = suits_load
        && plan.starts_nodes()
        && plan.net() != Net::Router
        && !plan.nemesis.is_empty()
        && plan.options.availability.is_none()
        && plan.time_limit() >= SHORTEST_LOAD;

    let nodes = plan.setting().map_or(plan.nodes.len(), |setting| situations::role(&setting).nodes.len());
    let share = match nodes {
        // An explicit interval means that the system needs this time between two faults.
        _ if plan.options.nemesis_interval.is_some() => 0,
        ..3 => SHARE_OF_FEW_NODES,
        _ => SHARE,
    };
    is_meant.then_some(share)
}

/// Every situation with the number of its cases, for the report.
pub(super) fn family(plan: &Plan) -> Vec<PlannedSituation> {
    let Some(Ok(setting)) = plan.options.situations.map(|_| plan.setting()) else { return Vec::new() };
    let survived = every_fault(plan).unwrap_or_default();

    let planned = situations::ALL.iter().map(|situation| {
        let cases = situation.cases(&plan.nemesis, &setting);
        let other = plan.options.only_situation.as_ref().filter(|only| *only != situation.name);
        let left_out = other.map(|only| Reason {
            cause: Cause::NotRequested,
            detail: format!("the run has `--only-situation {only}`"),
        });
        PlannedSituation {
            name: situation.name.to_owned(),
            summary: situation.summary.to_owned(),
            cases: cases.as_ref().map_or(0, Vec::len),
            obstacle: cases.err().map(|obstacle| reason(obstacle, plan, &setting, &survived)).or(left_out),
        }
    });
    planned.collect()
}

impl Plan {
    /// Corrects the [`family`] of a run in which writes have not shown a leader.
    pub(crate) fn rule_out_leader(&self, family: &mut [PlannedSituation]) {
        let lacks_one_leader = |setting: &queue::Setting| {
            situations::may_lack_leader(setting) || situations::role(setting).has_shards
        };
        let Some(setting) = self.setting().ok().filter(lacks_one_leader) else { return };
        for (planned, situation) in family.iter_mut().zip(situations::ALL) {
            if planned.obstacle.is_none() && situation.needs_leader(&self.nemesis, &setting) {
                planned.cases = 0;
                planned.obstacle = Some(reason(Obstacle::Leader, self, &setting, &[]));
            }
        }
    }
}

fn reason(obstacle: Obstacle, plan: &Plan, setting: &queue::Setting, survived: &[Nemesis]) -> Reason {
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
        Obstacle::Steps if !role.keeps_data => format!("{subject} keeps no data"),
        Obstacle::Steps if plan.asks_for_steps() => Mechanism::Disks.cause().to_owned(),
        Obstacle::Steps => {
            let detail = format!("it needs `--only-situation {}`", RECOVERY_STEP.name);
            return Reason { cause: Cause::NotRequested, detail };
        }
        Obstacle::TooFewNodes(least) => format!("it needs {least} nodes, and {subject} has {nodes}"),
        Obstacle::TooManyNodes(most) => {
            format!("it works with at most {most} nodes, and {subject} has {nodes}")
        }
        Obstacle::Leader if role.has_shards => format!("it needs one leader, and {subject} has shards"),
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
            (Cause::NotRequested, format!("it needs `{kind}`, which `--faults all` has"))
        }
        None => (Cause::NotPromised, format!("`{kind}` is not among the faults of this system")),
    };
    Reason { cause, detail }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use internal::situations::is_case;

    use super::*;
    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn only_long_runs_with_default_faults_have_cases_unless_the_user_asks() {
        for (line, has_cases) in [
            ("raft", true),
            ("raft --faults all", true),
            ("raft --quorum never", true),
            ("raft --faults kill --situations 60", true),
            ("raft --faults kill", false),
            ("raft --situations 0", false),
            ("raft --time-limit 10s", false),
            ("raft --workload availability", false),
            ("etcd --at 127.0.0.1:1", false),
        ] {
            assert_eq!(plan_of(line).unwrap().has_cases(), has_cases, "{line}");
        }
    }

    /// The plan of three nodes with an election timeout of 2 s.
    fn slow_plan(keys: &str, options: &str) -> Plan {
        let dir = tempfile::tempdir().unwrap();
        let keys = format!(
            "command = ['true']\nport = 1\nnodes = 3\nelection_timeout = '2s'\nfaults = ['kill']\n{keys}"
        );
        plan_of(&format!("{} --net links {options}", description(dir.path(), &keys).display())).unwrap()
    }

    #[test]
    fn slow_system_gets_time_for_three_cases_unless_the_user_limits_it() {
        for (keys, options, expected) in [
            ("", "", (3, 180)),
            ("options = ['--time-limit', '40s']", "", (3, 180)),
            ("", "--extend 1m", (3, 60)),
            ("", "--faults kill --situations 10", (3, 180)),
            ("", "--time-limit 30s --min-cases 5", (5, 180)),
            ("", "--time-limit 30s", (0, 30)),
            ("", "--time-limit=30s", (0, 30)),
            ("", "--extend 0", (0, 0)),
            ("", "--situations 0", (0, 30)),
            ("", "--min-cases 0", (0, 30)),
            ("", "--faults kill", (0, 30)),
            ("", "--quiet 1s/20s", (0, 30)),
        ] {
            let plan = slow_plan(keys, options);
            assert_eq!((plan.min_cases(), plan.extension().as_secs()), expected, "{keys} {options}");
            assert!(plan.has_cases() || expected.0 == 0, "{options}");
            assert_eq!(plan.no_case_warning(), None, "{options}");
        }
    }

    #[test]
    fn option_that_yields_no_case_gets_the_reason() {
        let warning = |options: &str| slow_plan("", options).no_case_warning().unwrap() + "\n";
        assert!(warning("--nodes 2 --situations 80").contains("it needs 3 nodes"));

        let options = [
            "--time-limit 30s --situations 20",
            "--quiet 1s/9s --situations 80",
            "--faults none --min-cases 1",
        ];
        expect![[r#"
            `--situations 20` yields no generated scenario: a scenario takes about 10.3 s, which is more than its share of the load; use a longer --time-limit, or --min-cases.
            `--situations 80` yields no generated scenario: a scenario takes about 10.3 s, which is more than what --nemesis-interval and --quiet leave of its share; use other times.
            `--min-cases 1` yields no generated scenario: scenarios use only the faults of the run, and it has none.
        "#]].assert_eq(&options.map(warning).concat());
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
        for target in ["raft", "etcd", "etcd --extend 30s"] {
            let plan = plan_of(&format!("{target} --seed 7")).unwrap();
            let command = plan.repro().replace('\'', "");
            let again = plan_of(command.trim_start_matches("shakedown run")).unwrap();

            assert_eq!((again.min_cases(), again.extension()), (3, plan.extension()), "{command}");
            assert_eq!(again.schedule, plan.schedule);
        }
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
