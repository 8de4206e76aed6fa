//! The plan of `shakedown crashes`. It is that of a run without a schedule: its faults say which crashes the
//! system has to survive, and its load is what gets recorded.

use std::time::Duration;

use anyhow::{bail, ensure};
use checker::{Claim, Expect};
use clap::Arg;
use internal::crash::Crash;
use machine::disk::Promises;
use nemesis::queue::Quorum;
use nemesis::{Kind, Nemesis};
use targets::{Node, Target};
use workloads::{Feature, Workload};

use super::arguments::{Arguments, Scope, described};
use super::machine::Mechanism;
use super::options::Span;
use super::{Named, Net, Plan, applicable, faults};
use crate::exit::{self, usage};
use crate::store::SweepOptions;

/// Every state replays and checks the recorded load, so that is small.
const DEFAULT_TIME_LIMIT: &str = "4s";
const DEFAULT_CONCURRENCY: &str = "6";
pub(super) const MOST_DEFAULT_RATE: f64 = 250.0;
pub(super) const DEFAULT_BUDGET: Duration = Duration::from_secs(60);

/// The options that only a sweep has.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
pub struct SweepArguments {
    // Makes a sweep of a run. Campaigns and `shakedown crashes` set it.
    #[arg(long, hide = true)]
    pub crashes: bool,
    /// The time for recording and trying states [default: 60s]
    #[arg(long, hide = true, value_name = "TIME")]
    pub budget: Option<Named<Span>>,
    /// The number of clusters that try states side by side [default: enough to use all cores]
    #[arg(long, hide = true, value_parser = clap::value_parser!(u32).range(1..=i64::from(SweepOptions::MOST_JOBS)))]
    pub jobs: Option<u32>,
    /// Stop after so many distinct states, also before the end of the budget
    #[arg(long, hide = true, value_parser = clap::value_parser!(u64).range(1..=1_000_000_000))]
    pub(crate) states: Option<u64>,
}

/// An option of `run` as `crashes --help` shows it.
pub fn for_help(option: Arg) -> Arg {
    let is_foreign = |scope: &Scope| matches!(scope, Scope::RunOnly | Scope::Commands);
    match option.get_long().unwrap_or_default() {
        "budget" | "jobs" | "states" => option.hide(false).display_order(0),
        "faults" => {
            option.help("The crashes: `kill`, or `power` too [default: those among the faults of a run]")
        }
        "nodes" => option.help("The number of nodes, as for `run` [default: 1, if the system can run alone]"),
        "time-limit" => option.help("How much load is recorded").default_value(DEFAULT_TIME_LIMIT),
        "concurrency" => option.help("The number of clients during the recording [default: 6]"),
        "seed" => option.help("The seed of the operations and of the order of states [default: random]"),
        "fail-fast" => option.help("Stop at the first violation"),
        "dry-run" => option.help("Print what would be recorded and tried. Nothing is started"),
        name if Arguments::scopes(name).iter().any(is_foreign) => option.hide(true),
        _ => option,
    }
}

/// The layer between the defaults of a run and a description.
pub(super) fn defaults() -> Arguments {
    Arguments {
        time_limit: Some(DEFAULT_TIME_LIMIT.parse().expect("invariant: it is a duration")),
        concurrency: Some(DEFAULT_CONCURRENCY.to_owned()),
        ..Arguments::default()
    }
}

/// One node of each role, or as many as must be up.
pub(super) fn fewest_nodes(target: &dyn Target) -> Result<Vec<Node>, String> {
    let usual = target.nodes(None)?;
    let roles = target.roles(&usual);
    let least = roles.all().iter().map(|role| (role.name.clone(), role.min_up.unwrap_or(1).max(1))).collect();

    // A placeholder may name a later node.
    Ok(target.nodes_of_roles(&least).unwrap_or_else(|| target.nodes(Some(1))).unwrap_or(usual))
}

/// A claim without real-time order lets a new client read any old state, and so hides every loss.
pub(super) fn noticing_losses(target: &dyn Target, usual: Named<dyn Workload>) -> Named<dyn Workload> {
    let is_weak = target
        .properties()
        .promises
        .level
        .is_some_and(|claim| !matches!(claim, Claim::Linearizable | Claim::Regular));
    let is_own = target.configuration().own_workload(usual.name()).is_some();

    let durability = Named::of_target(target, checker::durability::NAME).ok();
    durability.filter(|workload| is_weak && !is_own && target.lacks(&**workload).is_empty()).unwrap_or(usual)
}

/// Completes a draft. `is_typed` is whether the user has named its faults.
pub(super) fn plan(mut plan: Plan, is_typed: bool) -> anyhow::Result<Plan> {
    check_target(&plan).map_err(usage)?;

    let has_other_faults = plan.has_faults(|kind| ![Kind::Kill, Kind::Power].contains(&kind));
    plan.nemesis = crashes(&plan, is_typed).map_err(usage)?;

    // What a setting expects may be the result of its other faults.
    if has_other_faults && described(&*plan.target)?.expect.as_ref() == Some(&plan.expect) {
        plan.expect = Expect::Valid.into();
    }

    let is_useless = plan.options.disk.is_some() && plan.strongest_crash() == Crash::Kill;
    ensure!(!is_useless, usage("--disk: only power failures use it; add `--faults power`"));

    plan.options.quorum = None;
    plan.options.situations = None;
    plan.options.only_situation = None;
    plan.options.min_cases = None;
    plan.options.availability = None;
    applicable::check(&plan)?;
    Ok(plan)
}

fn check_target(plan: &Plan) -> anyhow::Result<()> {
    let target = plan.target.name();
    ensure!(
        plan.nodes.iter().all(|node| node.server.is_some()),
        "`{target}` is an existing cluster; `crashes` has to start the nodes on its simulated disks"
    );
    ensure!(plan.net() != Net::Router, "`{target}` is a Maelstrom program, which has no data directory");
    ensure!(
        !plan.workload.needs().contains(&Feature::Leases),
        "--workload {}: a state is restored long after its crash, when all leases have ended",
        plan.workload.name()
    );
    Ok(())
}

/// `kill`, and `power` if the system has to survive that too.
fn crashes(plan: &Plan, is_typed: bool) -> anyhow::Result<Vec<Nemesis>> {
    let is_crash = |nemesis: &Nemesis| [Kind::Kill, Kind::Power].contains(&nemesis.kind());
    if is_typed && (plan.nemesis.is_empty() || !plan.nemesis.iter().all(is_crash)) {
        bail!("--faults: `crashes` has only `kill` and `power`");
    }
    let named =
        if plan.nemesis.iter().any(is_crash) { &plan.nemesis } else { &faults::default_faults(plan)? };

    // A fault that is aimed at some nodes promises nothing about the others.
    let roles = plan.roles();
    let hits_all = |kinds: &[Kind]| {
        roles.all().iter().filter(|role| role.keeps_data).all(|role| {
            let mut faults = named.iter().filter(|nemesis| kinds.contains(&nemesis.kind()));
            faults.any(|nemesis| nemesis.aim().is_none_or(|aim| aim.names() == [&role.name]))
        })
    };

    let target = plan.target.name();
    let refusal = format!("`{target}` does not promise to survive a crash of all its nodes");
    let way_out = "to test that anyway, use `--faults kill`";
    ensure!(hits_all(&[Kind::Kill, Kind::Power]), "{refusal}: no `kill` or `power` hits them all; {way_out}");
    ensure!(
        is_typed || plan.nodes.len() == 1 || plan.fault_timing().quorum != Quorum::Never,
        "{refusal} (`--quorum never`); {way_out}"
    );

    let power = hits_all(&[Kind::Power]).then_some(Kind::Power);
    Ok([Kind::Kill].into_iter().chain(power).map(Nemesis::from).collect())
}

/// Also a kill state is built from what the simulated disk has seen.
pub(super) fn check_machine() -> anyhow::Result<()> {
    let disks = Mechanism::Disks;
    let message = format!("`crashes` records file operations, but {}; {}", disks.cause(), disks.fix());
    ensure!(disks.works()?, exit::with(exit::INFRASTRUCTURE, message));
    Ok(())
}

impl Plan {
    pub fn strongest_crash(&self) -> Crash {
        match self.options.disk.as_deref() {
            _ if !self.has_faults(|kind| kind == Kind::Power) => Crash::Kill,
            Some(Promises::Strict) => Crash::StrictSomeNames,
            None if self.is_explored() => Crash::StrictSomeNames,
            _ => Crash::SomeNames,
        }
    }

    /// Whether a failure after this kind of crash can be a violation.
    pub(crate) fn promises(&self, crash: Crash) -> bool {
        !crash.is_strict() || self.options.disk.as_deref() == Some(&Promises::Strict)
    }

    pub(crate) fn is_explored(&self) -> bool {
        self.labels.campaign.as_ref().is_some_and(|campaign| campaign.explores)
    }

    /// What is left of the budget of its campaign, once this run has taken some time.
    pub(crate) fn time_left(&self, taken: Duration) -> Duration {
        let at_start = self.labels.campaign.as_ref().and_then(|campaign| campaign.time_left_ms);
        at_start.map_or(Duration::MAX, Duration::from_millis).saturating_sub(taken)
    }

    /// The same sweep with the usual number of nodes, if it was only a guess that the system can run with fewer.
    pub(crate) fn with_usual_nodes(&self) -> Option<Self> {
        let is_guess = self.sweep?.has_guessed_nodes && self.target.faults().is_users_choice;
        let nodes =
            self.target.nodes(None).ok().filter(|usual| is_guess && usual.len() > self.nodes.len())?;
        Some(Self { nodes, ..self.clone() })
    }
}

#[cfg(test)]
mod tests {
    use history::RunPaths;

    use super::*;
    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn crashes_are_those_that_the_system_promises_to_survive() {
        let setting = "settings.s = { about = '', options = ['--faults', 'power', '--time-limit', '9m'] }";
        for (keys, options, expected) in [
            ("", "", Some(Crash::Kill)),
            ("", "--faults=power --disk=strict", Some(Crash::StrictSomeNames)),
            (setting, "--setting=s", Some(Crash::SomeNames)),
            ("faults = ['pause', 'power@acked']", "", Some(Crash::SomeNames)),
            ("faults = ['kill', 'power']", "--faults=kill", Some(Crash::Kill)),
            ("faults = ['pause']", "", None),
            ("faults = ['kill n2']", "--nodes=3", None),
            ("options = ['--quorum=never']", "", Some(Crash::Kill)),
            ("options = ['--quorum=never']", "--nodes=3", None),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let file = description(folder.path(), &format!("command = ['true']\nport = 1\n{keys}"));
            let plan = plan_of(&format!("{} --crashes {options}", file.display())).ok();

            assert_eq!(plan.as_ref().map(Plan::strongest_crash), expected, "{keys} {options}");
            assert!(plan.is_none_or(|plan| plan.nodes.len() == 1 && plan.time_limit_ms == 4000));
        }
    }

    #[test]
    fn sweep_is_repeated_by_its_record_and_by_its_command() {
        let plan = plan_of("--crashes --nodes=3 --budget=2m --jobs=3 --states=9 --first-start --disk=strict")
            .unwrap();

        let again = Plan::of_run(&plan.to_record(), &RunPaths::new("run")).unwrap();
        assert_eq!(Plan { schedule_kind: plan.schedule_kind, ..again }, plan);
        assert_eq!(plan_of(&plan.repro().replace("shakedown crashes", "--crashes")).unwrap(), plan);
    }
}
