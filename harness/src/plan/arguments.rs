//! The arguments of `shakedown run`, and the plan that they make: names are resolved, defaults filled in, and combinations that
//! cannot run are rejected.

mod workload;

use std::collections::BTreeMap;
use std::error::Error;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use checker::Expect;
use clap::Parser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use history::MissingFault;
use nemesis::Nemesis;
use targets::{Node, Target};
use workloads::availability::Availability;
use workloads::register::Register;
use workloads::sessions::Sessions;
use workloads::{Promised, Workload};

use super::about::Labels;
use super::faults::{self, every_fault, wants_all};
use super::machine::Mechanism;
use super::missing::{self, Origin};
use super::nodes::{NodeCounts, client_names};
use super::situations::{self, Open};
use super::sweep::{self, SweepArguments};
use super::{
    CONCURRENCY_LIMIT, Named, Net, Options, Plan, addresses, applicable, binary, commands, prefers_switch,
    separated,
};
use crate::availability::Limits;
use crate::durations::{duration, typed_time};
use crate::exit::usage;
use crate::store::SweepOptions;

/// The longest run; longer ones belong into several.
const TIME_LIMIT: Duration = Duration::from_secs(24 * 3600);
/// Operations per second that one machine can record.
const RATE_LIMIT: f64 = 1e6;
const LEAST_RATE: f64 = 0.001;

/// The options of `run`. Those whose value the plan takes as it is are [`Options`]; the defaults of the others depend on each
/// other.
#[derive(Debug, Parser)]
pub struct Arguments {
    /// The system under test: a name of `shakedown list targets`, or the path of a file that describes your own
    #[arg(default_value = "raft")]
    target: Named<dyn Target>,
    /// The operations of the clients and the checks of the history (see `shakedown list workloads`) [default: mixed, or the
    /// first that the target supports; of your own system the first that its file defines]
    #[arg(long)]
    workload: Option<String>,
    // No documentation, which would take the default for a link.
    #[arg(
        long,
        visible_alias = "faults",
        value_name = "FAULTS",
        value_delimiter = ',',
        help = "The faults, separated by commas (see `shakedown list faults`), `none`, or `all` that the target survives. A node, a role or a link may follow: 'kill n3,partition api -> db' [default: kill,pause,partition,idle,black-hole,power@acked, and maintenance operations; fewer for small clusters and short runs; what the file of your own system says]"
    )]
    nemesis: Vec<String>,
    /// Whether `nemesis` comes from the `options` of a description.
    #[arg(skip)]
    is_nemesis_described: bool,
    /// The number of nodes. With roles, that of the role that serves clients, or of each: `db=3,api=2`
    /// [default: 5; 1 for systems without replication]
    #[arg(long)]
    nodes: Option<NodeCounts>,
    /// How long the load lasts, such as 20s, 500ms or 2m
    #[arg(long, default_value = "30s", value_parser = duration, value_name = "TIME")]
    time_limit: Duration,
    /// Whether it is the default, or that of a description.
    #[arg(skip)]
    is_time_limit_default: bool,
    /// How much longer the load may last if the run has not covered enough by then; 0 = not at all [default: as long as
    /// --time-limit; with --min-cases up to 3m for slow systems]
    #[arg(long, value_parser = duration, value_name = "TIME")]
    extend: Option<Duration>,
    /// Operations per second of all clients together; 0 = as fast as possible [default: depends on the workload]
    #[arg(long)]
    rate: Option<f64>,
    /// The number of clients; `2n` means twice the number of nodes [default: 3n; 15n for systems without replication]
    #[arg(long)]
    concurrency: Option<String>,
    /// The seed of operations and faults [default: random; it is printed]
    #[arg(long)]
    seed: Option<u64>,
    /// The directory for run directories
    #[arg(long, default_value = "store", value_name = "STORE")]
    pub out: PathBuf,
    /// The expected outcome: `valid`, `violation` or `violation:KIND`. The exit code is 0 if it occurs
    #[arg(long, default_value = "valid", value_name = "OUTCOME")]
    expect: Named<Expect>,
    /// The executable of the target, or the folder of its programs [default: the one in PATH]
    #[arg(long, value_name = "PATH", conflicts_with = "image")]
    pub binary: Option<PathBuf>,
    /// Another build or image of the target for the fault `upgrade`, which restarts nodes into it one by one, and back
    #[arg(long, value_name = "PATH")]
    upgrade_to: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
    /// Check the history during the run and end the load at the first violation. With few cores this slows the cluster down
    #[arg(long)]
    fail_fast: bool,
    /// Load an existing cluster on other machines. Without it, a run accepts only addresses of this machine
    #[arg(long)]
    yes: bool,
    /// Print what would be run, and which events faults can wait for. Nothing is started
    #[arg(long)]
    pub dry_run: bool,
    /// Print more before the verdict: further proofs, and the tables of checks and faults
    #[arg(short, long)]
    pub verbose: bool,
    #[command(flatten)]
    labels: Labels,
    #[command(flatten)]
    sweep: SweepArguments,
}

impl Arguments {
    pub fn with_chosen_target(self) -> anyhow::Result<Self> {
        Ok(Self { target: self.chosen_target()?, ..self })
    }

    /// The target with the setting and the server that the options choose.
    pub fn chosen_target(&self) -> anyhow::Result<Named<dyn Target>> {
        let target = self.target.with_choice(self.options.setting.as_deref(), self.binary.as_deref());
        let target = target.and_then(|target| target.reached_by(&self.options.access));
        let target = target.and_then(|target| target.swept(self.sweep.crashes));
        target.and_then(|target| target.loaded(self.options.image.as_deref(), BTreeMap::new())).map_err(usage)
    }

    fn sweep_options(&self) -> anyhow::Result<Option<SweepOptions>> {
        let SweepArguments { crashes, budget, jobs, states, first_start } = self.sweep;
        if !crashes {
            let message = "--budget, --jobs, --states and --first-start are options of `shakedown crashes`";
            ensure!(self.sweep == SweepArguments::default(), usage(message));
            return Ok(None);
        }

        let budget_ms = milliseconds("--budget", budget.unwrap_or(sweep::DEFAULT_BUDGET))?;
        ensure!(budget_ms > 0, usage("--budget: must be at least 1ms"));
        Ok(Some(SweepOptions {
            budget_ms,
            jobs,
            states,
            first_start,
            has_guessed_nodes: self.nodes.is_none(),
        }))
    }
}

/// The arguments together with the options that the description of a system has.
pub fn completed(args: Arguments, typed: &[String]) -> anyhow::Result<Arguments> {
    let is_time_limit = |word: &String| word.split('=').next() == Some("--time-limit");
    Ok(Arguments { is_time_limit_default: !typed.iter().any(is_time_limit), ..with_described(args, typed)? })
}

fn with_described(args: Arguments, typed: &[String]) -> anyhow::Result<Arguments> {
    if args.sweep.crashes {
        sweep::check_typed(typed)?;
    }

    let target = args.chosen_target()?;
    let mut words = target.configuration().with_options(typed);
    if args.options.commands.test.is_some() {
        let described = &words[..words.len() - typed.len()];
        words = [&targets::system::without(described, commands::OPTIONS_OF_OPERATIONS), typed].concat();
    }
    if args.sweep.crashes {
        words = targets::system::over(&sweep::DEFAULTS.map(str::to_owned), &words);
    }
    if words == typed {
        binary::installed(&*target)?;
        return Ok(Arguments { target, ..args });
    }

    let all = parsed(&words).with_context(|| format!("the options in {}", target.origin()))?;
    if let Some(setting) = all.options.setting.as_ref().filter(|_| args.options.setting.is_none()) {
        let typed = [&[format!("--setting={setting}")], typed].concat();
        return completed(parsed(&typed)?, &typed);
    }
    let is_same = all.binary == args.binary
        && all.options.image == args.options.image
        && all.options.access == args.options.access;
    let target = if is_same { target } else { all.chosen_target()? };
    binary::installed(&*target)?;
    let mut all = Arguments { target, is_nemesis_described: args.nemesis.is_empty(), ..all };
    if matches!(&separated(&all.nemesis)[..], [none] if none == "none") {
        // Without faults these have no effect. If they were typed, that is an error.
        let Options { nemesis_interval, quiet, quorum, .. } = &args.options;
        (all.options.nemesis_interval, all.options.quiet, all.options.quorum) =
            (nemesis_interval.clone(), quiet.clone(), quorum.clone());
    }
    Ok(all)
}

pub fn parsed(arguments: &[String]) -> anyhow::Result<Arguments> {
    let words = std::iter::once("run").chain(arguments.iter().map(String::as_str));
    Arguments::try_parse_from(words).map_err(|error| explained(&error))
}

/// The error of a command line that was not typed as it is.
pub fn explained(error: &clap::Error) -> anyhow::Error {
    let text = error.to_string();
    let first = text.lines().next().unwrap_or_default().trim_start_matches("error: ").to_owned();
    usage(wrong_value(error).unwrap_or(first))
}

/// The message about an invalid value, in the form of all messages about options: `--option: reason`.
pub fn wrong_value(error: &clap::Error) -> Option<String> {
    if error.kind() != ErrorKind::ValueValidation {
        return None;
    }
    let reason = error.source()?.to_string();
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => text.as_str(),
        _ => "",
    };
    let (option, value) = (context(ContextKind::InvalidArg), context(ContextKind::InvalidValue));
    let option = option.split(' ').next().filter(|option| option.starts_with('-'));
    Some(match option {
        Some(option) if reason.contains(value) => format!("{option}: {reason}"),
        Some(option) => format!("{option} {value}: {reason}"),
        None => reason,
    })
}

pub fn planned(arguments: &[String]) -> anyhow::Result<Plan> {
    plan(completed(parsed(arguments)?, arguments)?)
}

/// The faults that each can be the only one of a run, and those that this machine cannot apply.
#[derive(Debug, Default)]
pub(crate) struct SingleFaults {
    pub(crate) possible: Vec<Nemesis>,
    pub(crate) left_out: Vec<MissingFault>,
}

/// Sorts some faults, or else those of `--nemesis all`, for runs with these arguments.
pub(crate) fn single_faults(
    arguments: &[String],
    among: Option<Vec<Nemesis>>,
) -> anyhow::Result<SingleFaults> {
    let arguments = [arguments, &["--nemesis=all".to_owned()]].concat();
    let drafted = draft(completed(parsed(&arguments)?, &arguments)?)?;

    let nemesis = among.map_or_else(|| every_fault(&drafted), Ok)?;
    let mut plan = Plan { nemesis, ..drafted.clone() };
    missing::leave_out(&mut plan, Origin::Defaults)?;

    let alone = |fault: &Nemesis| Plan { nemesis: vec![fault.clone()], ..drafted.clone() };
    plan.nemesis.retain(|fault| applicable::check(&alone(fault)).is_ok());
    Ok(SingleFaults { possible: plan.nemesis, left_out: plan.left_out })
}

pub fn plan(args: Arguments) -> anyhow::Result<Plan> {
    let (has_all, may_load) = (wants_all(&args.nemesis), args.yes || args.dry_run);
    let has_default = args.nemesis.is_empty();
    let origin = match args.is_nemesis_described {
        _ if has_default || has_all => Origin::Defaults,
        true => Origin::Options,
        false => Origin::Typed,
    };

    let written = match origin {
        Origin::Defaults => args.target.faults().survived.unwrap_or_default(),
        _ => args.nemesis.clone(),
    };

    // The runs of an ordinary campaign have to fit into its budget, which their time limits were chosen for.
    let has_fixed_time = args.labels.campaign.as_ref().is_some_and(|campaign| !campaign.explores);
    let open = Open {
        faults: origin == Origin::Defaults,
        time_limit: args.is_time_limit_default && !has_fixed_time,
        extension: args.extend.is_none(),
    };

    let mut plan = draft(args)?;
    super::aims::check(&plan, &written, origin != Origin::Typed)?;
    if plan.sweep.is_some() {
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
    for hint in plan.nemesis.iter().filter_map(|nemesis| super::aims::hint(&plan, nemesis)) {
        eprintln!("{:>12} {hint}", "note:");
    }
    if has_all {
        plan.nemesis = every_fault(&plan)?;
        faults::add_late_acknowledgements(&mut plan)?;
    }
    missing::leave_out(&mut plan, origin)?;
    if has_all {
        faults::add_kill_between_writes(&mut plan)?;
        let names: Vec<String> = plan.nemesis.iter().map(Nemesis::to_string).collect();
        eprintln!("{:>12} {}", "Faults", names.join(", "));
    }
    plan.chosen_faults = missing::chosen(&plan, origin);
    applicable::check(&plan)?;
    situations::scheduled(plan, open)
}

/// The plan without its schedule, and without the default faults or those of `--nemesis all`.
fn draft(mut args: Arguments) -> anyhow::Result<Plan> {
    let sweep = args.sweep_options()?;
    let given = args.target.provider().executable().given();
    let seed = args.seed.unwrap_or_else(draw_seed);
    let (workload, commands) = args.workload(seed)?;

    let counted = args.nodes.map(|counts| counts.nodes(&*args.target));
    let counted = counted.or_else(|| sweep.map(|_| sweep::fewest_nodes(&*args.target)));
    let nodes = counted.unwrap_or_else(|| args.target.nodes(None)).map_err(usage)?;
    let roles = args.target.roles(&nodes);
    let clients = client_names(separated(&args.options.clients), &roles).map_err(usage)?;

    let serving = roles.serving_nodes().len();
    let usual_workers = match &commands {
        Some(commands) => commands::usual_workers(commands),
        None if args.target.is_replicated() => "3n",
        None => "15n",
    };
    if args.options.net.is_none() {
        args.options.net = network(&nodes)?;
    }

    if args.options.settle.is_none()
        && let Some(time) = args.target.configuration().settle(workload.name())
    {
        args.options.settle = Some(typed_time(milliseconds("settle", time)?).parse().map_err(usage)?);
    }

    let most_rate = match args.target.properties().claim {
        _ if sweep.is_some() => sweep::MOST_DEFAULT_RATE,
        // The proof of a violation needs memory for each pair of an operation and a process.
        Some(checker::Claim::Sequential) if workload.name() == Sessions.name() => Register.default_rate(),
        _ => RATE_LIMIT,
    };
    let rate = args.rate.unwrap_or(workload.default_rate().min(most_rate));
    if rate != 0.0 && !(LEAST_RATE..=RATE_LIMIT).contains(&rate) {
        return Err(usage(format!(
            "--rate {rate}: must be between {LEAST_RATE} and {RATE_LIMIT} operations per second, or 0 for no limit"
        )));
    }
    ensure!(!args.time_limit.is_zero(), usage("--time-limit: must be at least 1ms"));
    // Unless the user says how available the system has to be, this workload checks what the target promises.
    let promised = || Limits(Promised::Limits(args.target.availability())).into();
    let promised = (workload.name() == Availability.name()).then(promised);
    Ok(Plan {
        nemesis: faults::named(&args.nemesis, &*args.target)?,
        left_out: Vec::new(),
        chosen_faults: Vec::new(),
        concurrency: concurrency(args.concurrency.as_deref().unwrap_or(usual_workers), serving)?,
        nodes,
        rate,
        time_limit_ms: milliseconds("--time-limit", args.time_limit)?,
        extend_ms: milliseconds("--extend", args.extend.unwrap_or(args.time_limit))?,
        extended_ms: 0,
        repeated_cases: Vec::new(),
        seed,
        options: Options {
            accept_missing: separated(&args.options.accept_missing),
            keys: separated(&args.options.keys),
            clients,
            availability: args.options.availability.or(promised),
            ..args.options
        },
        target: args.target,
        workload,
        commands,
        sweep,
        schedule: Vec::new(),
        binary: args.binary.or(given),
        upgrade_to: args.upgrade_to,
        expect: args.expect,
        fail_fast: args.fail_fast,
        sought_kind: None,
        labels: args.labels,
    })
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
pub(crate) mod tests {
    use std::path::Path;

    use super::*;

    /// Writes the description of a system with these keys to a folder.
    pub(crate) fn description(folder: &Path, keys: &str) -> PathBuf {
        let client = "[client.redis]\nread = 'GET {key}'\nwrite = 'SET {key} {value}'";
        std::fs::write(folder.join("kv.toml"), format!("name = 'kv'\n{keys}\n{client}")).unwrap();
        folder.join("kv.toml")
    }

    /// The plan of arguments that are separated by blanks.
    pub(crate) fn plan_of(line: &str) -> anyhow::Result<Plan> {
        planned(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn shell_takes_the_command_that_repeats_a_run_for_the_same_plan() {
        let typed = [
            ["", "etcd"],
            ["--nemesis", "kill:(lost|won) .*$,bit-flip:wal$"],
            ["--node-arg", "--name=it's $HOME"],
            ["--binary", "/a b/etcd"],
            ["--keys", "k1,*"],
            ["--quiet", "1s/5s"],
            ["--seed", "7"],
        ];
        let first = plan(Arguments::parse_from(typed.concat())).unwrap();
        let script = format!("shakedown() {{ printf '%s\\n' \"$@\"; }}; {}", first.repro());
        let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
        let words = String::from_utf8(output.stdout).unwrap();
        assert_eq!(plan(Arguments::parse_from(words.lines())).unwrap(), first, "{script}");
    }

    #[test]
    fn command_names_a_scenario_of_a_system_by_its_place_beside_the_description() {
        let dir = tempfile::tempdir().unwrap();
        let keys = "command = ['true']\nport = 8001\npeers.each = '{peer.ip}:8002'\npeer_ports = [8002]";
        let file = description(dir.path(), keys);
        std::fs::write(dir.path().join("own.scenario"), "pick follower as F\nkill F\nsleep 1 unit\n")
            .unwrap();
        let scenario = "scenario:{here}/own.scenario";
        let typed = ["", file.to_str().unwrap(), "--net", "links", "--nodes", "1", "--nemesis", scenario];
        let planned = plan(Arguments::parse_from(typed)).unwrap();
        assert!(!planned.nemesis[0].to_string().contains("{here}"));
        let command = planned.repro();
        assert!(command.contains(" --nemesis 'scenario:{here}/own.scenario' "), "{command}");
    }

    #[test]
    fn command_of_a_run_that_was_shrunk_to_no_fault_is_accepted() {
        let typed = "--nemesis power,upgrade --disk strict --upgrade-to /other/build --seed 7";
        let mut smaller = plan_of(typed).unwrap();
        smaller.schedule.clear();
        smaller.forget_unused_nemeses(false);
        let command = smaller.repro();
        let again = plan(Arguments::parse_from(command.split(' ').skip(1)));
        assert_eq!(again.map_err(|error| format!("{command}: {error}")), Ok(smaller));
    }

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
            faults::joined(&plan_of(&format!("{line} --nemesis all --time-limit 3m")).unwrap().nemesis)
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
        let program = "../examples/maelstrom/broadcast.py --workload broadcast";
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
            let plan = plan_of(&format!("{} --nemesis=none --net=links", file.display())).unwrap();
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
            let plan = plan_of(&format!("{} --nemesis=none --net=links {option}", file.display())).unwrap();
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
