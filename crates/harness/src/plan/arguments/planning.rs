//! The plan of merged options: names are resolved, the defaults that depend on other options are filled in, and
//! combinations that cannot run are rejected.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use anyhow::ensure;
use history::MissingFault;
use nemesis::{Kind, Nemesis};
use targets::Node;
use workloads::availability::Availability;
use workloads::register::Register;
use workloads::sessions::Sessions;
use workloads::{Promised, Workload};

use super::{Arguments, Merged};
use crate::availability::Limits;
use crate::durations::typed_time;
use crate::exit::usage;
use crate::plan::faults::{self, every_fault, wants_all};
use crate::plan::machine::Mechanism;
use crate::plan::missing::{self, Origin};
use crate::plan::nodes::client_names;
use crate::plan::situations::{self, Open};
use crate::plan::sweep::{self, SweepArguments};
use crate::plan::{
    CONCURRENCY_LIMIT, Named, Net, Options, Plan, ScheduleKind, TypedOptions, addresses, aims, applicable,
    commands, limits, prefers_switch, separated,
};
use crate::store::SweepOptions;

/// The longest run; longer ones belong into several.
const TIME_LIMIT: Duration = Duration::from_secs(24 * 3600);
/// Operations per second that one machine can record.
const RATE_LIMIT: f64 = 1e6;
const LEAST_RATE: f64 = 0.001;

/// The faults that each can be the only one of a run, and those that this machine cannot apply.
#[derive(Debug, Default)]
pub(crate) struct SingleFaults {
    pub(crate) possible: Vec<Nemesis>,
    pub(crate) left_out: Vec<MissingFault>,
}

/// Sorts some faults, or else those of `--faults all`, for runs with these arguments.
pub(crate) fn single_faults(given: &Arguments, among: Option<Vec<Nemesis>>) -> anyhow::Result<SingleFaults> {
    let drafted = draft(given.and(&Arguments::of_faults(["all"]))?.merged()?)?;

    let nemesis = among.map_or_else(|| every_fault(&drafted), Ok)?;
    let mut plan = Plan { nemesis, ..drafted.clone() };
    missing::leave_out(&mut plan, Origin::Defaults)?;

    let alone = |fault: &Nemesis| Plan { nemesis: vec![fault.clone()], ..drafted.clone() };
    plan.nemesis.retain(|fault| applicable::check(&alone(fault)).is_ok());
    Ok(SingleFaults { possible: plan.nemesis, left_out: plan.left_out })
}

impl Merged {
    pub fn plan(self) -> anyhow::Result<Plan> {
        let given = self.given.clone();
        let plan = plan(self)?;
        limits::check(&plan).map_err(usage)?;
        Ok(Plan { typed: TypedOptions::of(&given, &plan), ..plan })
    }
}

fn plan(merged: Merged) -> anyhow::Result<Plan> {
    let Merged { target, given, all } = &merged;
    let may_load = all.yes || all.dry_run;
    let has_all = wants_all(&all.nemesis);
    let has_default = all.nemesis.is_empty();
    let origin = match given.nemesis.is_empty() {
        _ if has_default || has_all => Origin::Defaults,
        false if !all.options.as_defaults => Origin::Typed,
        _ => Origin::Options,
    };

    let written = match origin {
        Origin::Defaults => target.faults().listed(),
        _ => all.nemesis.clone(),
    };

    // The runs of an ordinary campaign have to fit into its budget, which their time limits were chosen for.
    let has_fixed_time = all.labels.campaign.as_ref().is_some_and(|campaign| !campaign.explores);
    let has_open_time = given.time_limit.is_none() && !has_fixed_time;

    // An upgrade decides a release, so it gets the time for the long outage in any campaign.
    let has_time_for_outage = has_open_time || given.time_limit.is_none() && all.options.baseline.is_some();

    // An exploration types the faults of its variants itself.
    let is_explored = all.labels.campaign.as_ref().is_some_and(|campaign| campaign.explores);
    let are_named = match origin {
        Origin::Defaults => has_default && target.faults().is_users_choice && !written.is_empty(),
        Origin::Options => given.nemesis.is_empty(),
        Origin::Typed => !is_explored,
    };
    let has_default_faults = origin == Origin::Defaults || given.nemesis.is_empty();
    let open = Open {
        faults: origin == Origin::Defaults,
        time_limit: has_open_time,
        // An exploration limits the extension to what its budget has left, and the load must not make up for that.
        time_for_faults: has_open_time && are_named && !(is_explored && all.extend.is_some()),
        extension: all.extend.is_none(),
    };

    let mut plan = draft(merged)?;
    aims::check(&plan, &written, origin != Origin::Typed)?;
    if plan.sweep.is_some() {
        addresses::check_compose(&plan, may_load)?;
        return sweep::plan(plan, origin == Origin::Typed);
    }
    if has_default {
        plan.nemesis = faults::default_faults(&plan)?;
    }
    addresses::check(&plan, may_load)?;
    let name = plan.workload.name();
    if plan.own_workload().is_some() && workloads::find(name).is_some() {
        eprintln!("{:>12} the workload `{name}` is the one of {}", "note:", plan.target.origin());
    }
    for hint in plan.nemesis.iter().filter_map(|nemesis| aims::hint(&plan, nemesis)) {
        eprintln!("{:>12} {hint}", "note:");
    }
    if has_all {
        plan.nemesis = every_fault(&plan)?;
        faults::add_late_acknowledgements(&mut plan)?;
    }
    if plan.options.baseline.is_some() && !plan.upgrades_once() {
        plan.nemesis.push(Kind::Upgrade.into());
    }
    missing::leave_out(&mut plan, origin)?;
    if has_all {
        faults::add_kill_between_writes(&mut plan)?;
        let names: Vec<String> = plan.nemesis.iter().map(Nemesis::to_string).collect();
        eprintln!("{:>12} {}", "Faults", names.join(", "));
    }
    plan.chosen_faults = missing::chosen(&plan, origin);
    plan.options.as_defaults = !plan.nemesis.is_empty() && (origin != Origin::Typed || is_explored);
    applicable::check(&plan)?;
    if has_default_faults {
        plan.add_outage(has_time_for_outage)?;
    }
    if has_time_for_outage && !has_open_time && plan.own_outage().is_some() {
        plan.take_needed_time()?;
    }
    situations::scheduled(plan, open)
}

/// The plan without its schedule, and without the default faults or those of `--faults all`.
fn draft(Merged { target, all: mut args, given: typed }: Merged) -> anyhow::Result<Plan> {
    let sweep = sweep_options(&args)?;
    let given = target.provider().executable().given();
    let seed = args.seed.unwrap_or_else(draw_seed);
    let (workload, commands) = args.workload(&*target, seed)?;

    let counted = args.nodes.map(|counts| counts.nodes(&*target));
    let counted = counted.or_else(|| sweep.map(|_| sweep::fewest_nodes(&*target)));
    let nodes = counted.unwrap_or_else(|| target.nodes(None)).map_err(usage)?;
    let roles = target.roles(&nodes);
    let clients = client_names(separated(&args.options.clients), &roles).map_err(usage)?;

    let serving = roles.serving_nodes().len();
    let usual_workers = match &commands {
        Some(commands) => commands::usual_workers(commands),
        None if target.is_replicated() => "3n",
        None => "15n",
    };
    if args.options.net.is_none() {
        args.options.net = network(&nodes)?;
    }

    if args.options.settle.is_none()
        && let Some(time) = target.configuration().settle(workload.name())
    {
        args.options.settle = Some(typed_time(milliseconds("settle", time)?).parse().map_err(usage)?);
    }

    let most_rate = match target.properties().promises.level {
        _ if sweep.is_some() => sweep::MOST_DEFAULT_RATE,
        // The proof of a violation needs memory for each pair of an operation and a process.
        Some(checker::Claim::Sequential) if workload.name() == Sessions.name() => Register.default_rate(),
        _ => RATE_LIMIT,
    };
    let rate = args.rate.as_deref().copied().unwrap_or(workload.default_rate().min(most_rate));
    if rate != 0.0 && !(LEAST_RATE..=RATE_LIMIT).contains(&rate) {
        return Err(usage(format!(
            "--rate {rate}: must be between {LEAST_RATE} and {RATE_LIMIT} operations per second, or 0 for no limit"
        )));
    }

    let time_limit = args.time_limit.expect("invariant: it has a default").0;
    let extend = args.extend.map_or(time_limit, |extend| extend.0);
    ensure!(time_limit.as_millis() > 0, usage("--time-limit: must be at least 1ms"));

    // Unless the user says how available the system has to be, this workload checks what the target promises.
    let promised = || Limits(Promised::Limits(target.availability())).into();
    let promised = (workload.name() == Availability.name()).then(promised);
    let mut plan = Plan {
        roles_with_shards: Vec::new(),
        nemesis: faults::named(&args.nemesis, &*target)?,
        left_out: Vec::new(),
        chosen_faults: Vec::new(),
        rotated_out: Vec::new(),
        concurrency: concurrency(args.concurrency.as_deref().unwrap_or(usual_workers), serving)?,
        nodes,
        rate,
        time_limit_ms: milliseconds("--time-limit", time_limit)?,
        extend_ms: milliseconds("--extend", extend)?,
        extended_ms: 0,
        seed,
        options: Options {
            accept_missing: separated(&args.options.accept_missing),
            keys: separated(&args.options.keys),
            clients,
            availability: args.options.availability.or(promised),
            ..args.options
        },
        target,
        workload,
        commands,
        sweep,
        schedule: Vec::new(),
        schedule_kind: ScheduleKind::Forecast,
        binary: args.binary.or(given),
        upgrade_to: args.upgrade_to,
        expect: args.expect.expect("invariant: it has a default"),
        fail_fast: args.fail_fast,
        sought_kind: None,
        is_bisected: false,
        site_aims: Default::default(),
        labels: args.labels,
        typed: TypedOptions::default(),
    };

    if let Some(obstacle) = plan.kept_keys_obstacle().filter(|_| typed.options.kept_keys > Some(0)) {
        return Err(usage(format!("--kept-keys: {obstacle}")));
    }
    plan.forget_usual_kept_keys();
    if args.concurrency.is_none() {
        plan.concurrency = CONCURRENCY_LIMIT.min(plan.concurrency + plan.most_keepers());
    }
    Ok(plan)
}

fn sweep_options(args: &Arguments) -> anyhow::Result<Option<SweepOptions>> {
    let SweepArguments { crashes, budget, jobs, states } = &args.sweep;
    if !crashes {
        let message = "--budget, --jobs and --states are options of `shakedown crashes`";
        ensure!(args.sweep == SweepArguments::default(), usage(message));
        return Ok(None);
    }

    let budget_ms = milliseconds("--budget", budget.as_ref().map_or(sweep::DEFAULT_BUDGET, |time| time.0))?;
    ensure!(budget_ms > 0, usage("--budget: must be at least 1ms"));
    Ok(Some(SweepOptions {
        budget_ms,
        jobs: *jobs,
        states: *states,
        first_start: args.options.first_start == Some(true),
        has_guessed_nodes: args.nodes.is_none(),
    }))
}

/// What connects nodes that cannot be told the ports of proxies: a switch, where the machine allows it. `None`
/// for other nodes.
pub fn network(nodes: &[Node]) -> anyhow::Result<Option<Named<Net>>> {
    if !prefers_switch(nodes) {
        return Ok(None);
    }
    let name = if Mechanism::Switch.works()? { "switch" } else { "links" };
    Ok(Some(name.parse().expect("invariant: both are networks")))
}

fn milliseconds(option: &str, time: Duration) -> anyhow::Result<u64> {
    let hours = TIME_LIMIT.as_secs() / 3600;
    ensure!(time <= TIME_LIMIT, usage(format!("{option}: must be at most {hours} h")));
    Ok(u64::try_from(time.as_millis()).expect("invariant: within the limit"))
}

/// A number of workers, or a multiple of the nodes.
fn concurrency(text: &str, nodes: usize) -> anyhow::Result<u32> {
    let number = |digits: &str| digits.parse::<u32>().ok().filter(|n| *n > 0);
    let workers = match text.strip_suffix('n') {
        Some("") => u32::try_from(nodes).ok(),
        Some(times) => number(times).and_then(|times| times.checked_mul(u32::try_from(nodes).ok()?)),
        None => number(text),
    };
    workers.filter(|workers| *workers <= CONCURRENCY_LIMIT).ok_or_else(|| {
        usage(format!(
            "--concurrency {text}: a number of clients such as 10, or a multiple of the nodes such as 2n; at most {CONCURRENCY_LIMIT}"
        ))
    })
}

pub fn draw_seed() -> u64 {
    // Short enough to be typed again.
    RandomState::new().hash_one(std::process::id()) >> 32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::arguments::tests::{description, plan_of};

    #[test]
    fn faults_by_default_are_possible_with_any_number_of_nodes() {
        for (arguments, nemesis) in [
            ("raft --nodes=1", "kill,pause,power@acked,clock"),
            ("raft --nodes=2", "kill,pause,partition,power@acked,clock"),
            ("raft --nodes=9", "kill,pause,partition,idle,black-hole,power@acked,clock"),
            ("raft --time-limit=5s", "kill,pause,partition,power@acked"),
            ("raft --quorum=never", "kill,pause,partition,power@acked"),
            ("etcd --nodes=1", "kill,pause,power@acked,operation:compact,operation:defragment"),
            ("postgres --nodes=1", "kill,pause,power@acked,operation:checkpoint,operation:vacuum"),
        ] {
            assert_eq!(faults::joined(&plan_of(arguments).unwrap().nemesis), nemesis, "{arguments}");
        }
    }

    #[test]
    fn all_faults_are_those_that_the_target_survives() {
        let all = |line: &str| {
            faults::joined(&plan_of(&format!("{line} --faults all --time-limit 3m")).unwrap().nemesis)
        };
        let has = |faults: &str, name: &str| faults.split(',').any(|fault| fault == name);
        let (raft, late) = (all("raft"), "scenario:late-acknowledgements");
        let survived = ["kill", "partition", "wipe", "message", "clock", "power@acked", late];
        assert!(survived.iter().all(|name| has(&raft, name)), "{raft}");
        let never = ["damage", "clock-monotonic", "command", "scenario", "upgrade", "packet"];
        assert!(!never.iter().any(|name| has(&raft, name)), "{raft}");
        assert!(!has(&all("raft --nodes=2"), late));
        assert_eq!(all("raft --disk strict"), raft);
        let with_upgrade = all("raft --upgrade-to /other/build");
        assert!(has(&with_upgrade, "upgrade") && has(&with_upgrade, "kill"), "{with_upgrade}");
        assert!(has(&all("etcd"), "operation:compact"));
        assert!(has(&all("etcd --net switch"), "packet"));
        assert!(!has(&all("postgres"), "partition"));
        let program = "../../examples/maelstrom/broadcast.py --workload broadcast";
        assert_eq!(all(program), "partition,latency,pause", "it keeps its state in memory");
    }

    #[test]
    fn weaker_claim_is_checked_with_unique_values() {
        let dir = tempfile::tempdir().unwrap();
        for (claim, workload) in
            [("linearizable", "register"), ("sequential", "sessions"), ("monotonic-reads", "sessions")]
        {
            let file =
                description(dir.path(), &format!("command = ['true']\nport = 8001\nclaim = '{claim}'"));
            let plan = plan_of(&format!("{} --faults=none --net=links", file.display())).unwrap();
            assert_eq!((plan.claim(), plan.workload.name()), (claim, workload));
        }
    }

    #[test]
    fn settle_comes_from_the_option_or_the_workload_or_the_description() {
        let dir = tempfile::tempdir().unwrap();
        let keys = "command = ['true']\nport = 8001\nsettle = '3s'\n\
            [workload.own]\nabout = ''\ncheck = ['true']\nkeys = 1\nsettle = '2s'\noperations = [{ f = 'read' }]";
        let file = description(dir.path(), keys);

        for (option, seconds) in [("--workload=register", 3), ("--workload=own", 2), ("--settle=0", 0)] {
            let plan = plan_of(&format!("{} --faults=none --net=links {option}", file.display())).unwrap();
            assert_eq!(plan.settle(), Some(Duration::from_secs(seconds)), "{option}");
        }
    }

    #[test]
    fn concurrency_is_a_number_or_a_multiple_of_the_nodes() {
        assert_eq!(concurrency("2n", 5).unwrap(), 10);
        assert_eq!(concurrency("n", 3).unwrap(), 3);
        assert_eq!(concurrency("7", 5).unwrap(), 7);
    }
}
