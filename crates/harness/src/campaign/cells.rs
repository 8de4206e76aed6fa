//! Which combinations of a campaign can run, and with which arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use campaign::{Baseline, Cell, PlannedSweep, Purpose};
use checker::Expect;
use history::{MissingFault, RunInfo};
use nemesis::scripts::SHIPPED;
use nemesis::{Kind, Nemesis};
use targets::Target;
use targets::system::is_path;

use super::blocks::{Block, Campaign, faults};
use crate::exit::{self, usage};
use crate::plan::arguments::{Arguments, described, network, single_faults};
use crate::plan::binary::Binaries;
use crate::plan::missing::{self, Refused};
use crate::plan::{Named, NodeCounts, Plan, build_digest, own_workload, separated};
use crate::{digest, print};

/// The default target, as of `run`.
const TARGET: &str = "raft";

/// The most runs of a campaign. With the default load they take one processor more than a month.
pub(super) const MOST_RUNS: u128 = 100_000;

/// A cell that can run.
#[derive(Debug, Clone, PartialEq)]
pub struct PlannedCell {
    pub cell: Cell,
    /// The arguments of `run`, without the seed.
    pub(crate) arguments: Arguments,
    pub(crate) time_limit_ms: u64,
    pub(crate) extend_ms: u64,
    pub(crate) sweep: Option<PlannedSweep>,
    /// Whether its runs walk through the generated scenarios.
    pub(crate) walks: bool,
    pub(crate) expect: String,
    /// Whether the campaign itself says that its runs expect a violation.
    pub(crate) is_control: bool,
    pub(crate) seeds: u32,
    pub(crate) weight: u32,
}

impl PlannedCell {
    /// The cell of `shakedown run` with these arguments, with one run. The label stands for its target.
    pub fn of(label: Option<&str>, arguments: Arguments) -> anyhow::Result<(Self, Plan)> {
        let plan = planned(&arguments)?;
        let nemesis = faults_in_name(&plan, &arguments)?;
        let cell =
            Cell::new(label.unwrap_or(plan.target.name()), plan.workload.name(), nemesis, plan.nodes.len());
        let cell = if plan.sweep.is_some() { cell.swept() } else { cell };
        let cell = cell.varied(plan.options.vary.iter().map(ToString::to_string));
        let cell = cell.varied(
            plan.options.chosen_values.iter().map(|value| super::stand_ins::in_name(&value.to_string())),
        );

        let sweep = plan.sweep.map(|options| PlannedSweep {
            budget_ms: options.budget_ms,
            start_timeout_ms: start_timeout(&plan).as_millis() as u64,
            jobs: options.jobs,
        });

        let time_limit_ms = plan.time_limit_ms;
        let extend_ms = if sweep.is_some() { 0 } else { plan.extend_ms };
        let walks = plan.has_cases();
        let expect = plan.expect.to_string();
        let is_control = *plan.expect != Expect::Valid && arguments.expect.is_some();
        Ok((
            Self {
                cell,
                arguments,
                time_limit_ms,
                extend_ms,
                sweep,
                walks,
                expect,
                is_control,
                seeds: 1,
                weight: 1,
            },
            plan,
        ))
    }
}

/// Whether a cell can run does not depend on its seed. It must not have one, because each run gets its own.
fn planned(arguments: &Arguments) -> anyhow::Result<Plan> {
    arguments.and(&Arguments { seed: Some(1), ..Arguments::default() })?.plan()
}

/// Maintenance and faults of clients that the user has not asked for are left out: known failures and trends refer to the name of
/// a cell, which must not change when such a default is added.
fn faults_in_name(plan: &Plan, arguments: &Arguments) -> anyhow::Result<Vec<String>> {
    let policy = plan.target.faults();
    let are_chosen = !arguments.over(&described(&*plan.target)?).nemesis.is_empty()
        || policy.is_users_choice && policy.survived.is_some();

    let is_added = |fault: &Nemesis| {
        matches!(fault.kind(), Kind::Operation | Kind::Transfer)
            || fault.concerns_only_clients() && plan.chosen_faults.contains(&fault.to_string())
    };
    let named = plan.nemesis.iter().filter(|fault| are_chosen || !is_added(fault));
    Ok(named.map(Nemesis::to_string).collect())
}

/// The longest time limit that a sweep can have for a start. The version of the server is not known yet.
fn start_timeout(plan: &Plan) -> Duration {
    let of_roles = plan.target.parts().into_iter().map(|(_, part)| part.start_timeout());
    let of_sweeps = plan.target.crash_policy(RunInfo::UNKNOWN_VERSION).start_timeout;

    of_roles.chain(of_sweeps).fold(plan.target.start_timeout(), Duration::max)
}

#[derive(Debug, Clone, Default)]
pub struct Cells {
    pub all: Vec<PlannedCell>,
    /// Combinations that cannot run, with the reason.
    pub left_out: Vec<String>,
    /// The faults of `all` that this machine cannot apply.
    pub missing_faults: Vec<MissingFault>,
    /// The faults that this machine cannot apply, and without which a run of a combination is not valid.
    pub required_faults: Vec<MissingFault>,
    /// Why one of the cells can run only on another machine.
    pub refusal: Option<String>,
    /// The digests of the builds on this machine, by target.
    pub builds: BTreeMap<String, String>,
    pub baselines: BTreeMap<String, Baseline>,
    /// The cells that these add.
    pub compared: Vec<(Purpose, PlannedCell)>,
}

/// The names of a combination: target, workload, faults, number of nodes.
type Names = [String; 4];

impl Cells {
    /// Tries every combination. A name that is part of no possible one is an error.
    pub fn of(campaign: &Campaign) -> anyhow::Result<Self> {
        if let Some(cells) = Self::of_upgrades_alone(campaign)? {
            return Ok(cells);
        }

        let mut cells = Self::default();
        for block in &campaign.cells {
            cells.add(campaign, block)?;
        }
        if let ([], [reason, ..]) = (&cells.all[..], &cells.left_out[..]) {
            return Err(exit::with(exit::INFRASTRUCTURE, format!("no combination can run here: {reason}")));
        }

        let mut names = BTreeSet::new();
        if let Some(twice) = cells.all.iter().find(|cell| !names.insert(&cell.cell.name)) {
            let name = &twice.cell.name;
            return Err(usage(format!(
                "the combination {name} is there twice; give one of its blocks a `label`"
            )));
        }

        let runs: u128 = cells.all.iter().map(|cell| u128::from(cell.seeds) * u128::from(cell.weight)).sum();
        if runs > MOST_RUNS {
            return Err(usage(format!(
                "the campaign would have {runs} runs, and at most {MOST_RUNS} are possible; \
                 `seeds` is the number of runs per combination, and --seed sets the random seed"
            )));
        }
        Ok(cells)
    }

    /// Gives each family of functions that a default workload leaves out a combination of its own, unless there is one. An exploration
    /// tries all workloads anyway.
    pub fn add_unsent_families(&mut self) -> anyhow::Result<()> {
        for base in self.all.clone() {
            let plan = planned(&base.arguments)?;
            let is_named = base.arguments.over(&described(&*plan.target)?).workload.is_some();
            if is_named || plan.own_workload().is_some() || *plan.expect != Expect::Valid {
                continue;
            }

            for workload in plan.further_workloads() {
                let arguments = Arguments { workload: Some(workload.to_owned()), ..base.arguments.clone() };
                match PlannedCell::of(Some(&base.cell.target), arguments).map(|planned| planned.0) {
                    Ok(own) if self.all.iter().any(|other| other.cell.name == own.cell.name) => {}
                    Ok(own) => self.all.push(PlannedCell { seeds: base.seeds, weight: base.weight, ..own }),
                    Err(error) => {
                        let reason = print::with_causes(&error);
                        self.left_out.push(format!("{} {workload}: {reason}", base.cell.target));
                    }
                }
            }
        }
        Ok(())
    }

    fn add(&mut self, campaign: &Campaign, block: &Block) -> anyhow::Result<()> {
        let (seeds, weight) = (block.seeds.or(campaign.seeds).unwrap_or(1), block.weight.unwrap_or(1));
        ensure!(seeds > 0 && weight > 0, usage("`seeds` and `weight` must be at least 1"));
        ensure!(
            block.crashes || block.budget.is_none(),
            usage("`budget` needs `crashes = true` in its block; the time of the whole campaign is --budget")
        );

        let mut tried: Vec<(Names, Option<String>)> = Vec::new();
        let mut added = BTreeSet::new();
        for (names, arguments) in combinations(campaign, block, &mut self.missing_faults)? {
            let reason = match PlannedCell::of(block.label.as_deref(), arguments) {
                // `all` includes faults that are also named.
                Ok((cell, _)) if !added.insert(cell.arguments.words()) => None,
                Ok((cell, plan)) => {
                    self.add_cell(campaign, block, PlannedCell { seeds, weight, ..cell }, &plan)?;
                    None
                }
                // That another target gets this fault is no reason to test this one without it.
                Err(error) if error.is::<Refused>() => return Err(error.context(names[0].clone())),
                Err(error) => Some(print::with_causes(&error)),
            };
            tried.push((names, reason));
        }
        for (names, reason) in &tried {
            let Some(reason) = reason else { continue };
            let is_possible = |axis: usize| {
                tried.iter().any(|(other, reason)| reason.is_none() && other[axis] == names[axis])
            };
            ensure!((0..names.len()).all(is_possible), usage(with_line(campaign, names, reason)));
            self.left_out.push(format!("{}: {reason}", names.join(" ").trim_end()));
        }
        Ok(())
    }

    fn add_cell(
        &mut self,
        campaign: &Campaign,
        block: &Block,
        cell: PlannedCell,
        plan: &Plan,
    ) -> anyhow::Result<()> {
        if let Err(error) = missing::check(plan) {
            let mut reason = print::with_causes(&error);

            // Every sweep needs the disks of `power`, and nothing remains of it without them.
            let accepted = separated(&block.further_options(campaign)?.options.accept_missing);
            if block.crashes && accepted.iter().any(|name| name == Kind::Power.name()) {
                self.left_out.push(format!("{}: {reason}", cell.cell.name));
                return Ok(());
            }
            if block.crashes {
                reason += ". To leave crash tests out, add `--accept-missing power`";
            }
            self.refusal.get_or_insert(reason);
        }

        self.required_faults.extend(plan.left_out.iter().filter(|missing| missing.required).cloned());

        if let Some(baseline) = block.arguments(campaign)?.options.baseline {
            self.add_baseline(&baseline, &cell, plan)?;
        }
        self.all.push(cell);
        self.find_build(block, plan)
    }

    /// Notes which build is tested, if this machine has it.
    fn find_build(&mut self, block: &Block, plan: &Plan) -> anyhow::Result<()> {
        let target = block.label.as_deref().unwrap_or(plan.target.name());
        if !self.builds.contains_key(target)
            && let Ok(binaries) = Binaries::find(plan)
        {
            let named = binaries.described_digest(&*plan.target)?;
            let digest = match (named, build_digest::system_files(&*plan.target)?) {
                (Some(named), _) => named,
                (None, None) => binaries.tested_digest()?,
                // The program may be a tool that builds the server, and then only the description shows a change.
                (None, Some(files)) => digest::of_texts([&*binaries.tested_digest()?, &files.digest()]),
            };
            self.builds.insert(target.to_owned(), digest);
        }
        Ok(())
    }
}

/// The reason why a combination is impossible; if its faults name nodes, after their line in the file.
fn with_line(campaign: &Campaign, [_, _, set, _]: &Names, reason: &str) -> String {
    let mut parsed = faults(set).into_iter().flat_map(|text| Nemesis::parse_each(&text).unwrap_or_default());
    let file = campaign.file.as_ref().filter(|_| parsed.any(|nemesis| nemesis.aim().is_some()));
    let place = file.and_then(|file| crate::plan::aims::line_with(file, set));
    place.map_or_else(|| reason.to_owned(), |place| format!("{place}: {reason}"))
}

/// All combinations of a block, with their arguments.
fn combinations(
    campaign: &Campaign,
    block: &Block,
    missing: &mut Vec<MissingFault>,
) -> anyhow::Result<Vec<(Names, Arguments)>> {
    // With this option every run would be an upgrade.
    let mut of_block = block.arguments(campaign)?;
    of_block.options.baseline = None;

    let mut all = Vec::new();
    for target in or_default(&block.target) {
        let target = target.map_or(TARGET, String::as_str);
        let common = with_target(&of_block, target)?;
        let workloads = match &block.workload[..] {
            [all] if all == "all" => possible_workloads(&common, target)?,
            named => named.to_vec(),
        };
        for nodes in or_default(&block.nodes) {
            for workload in or_default(&workloads) {
                let base = common.and(&Arguments {
                    workload: workload.cloned(),
                    nodes: nodes.map(|count| NodeCounts::Main(*count).into()),
                    ..Arguments::default()
                })?;
                for set in or_default(&block.faults) {
                    let names = [
                        Some(target.to_owned()),
                        workload.cloned(),
                        set.cloned(),
                        nodes.map(usize::to_string),
                    ];
                    let names = names.map(Option::unwrap_or_default);

                    // One sweep has all crashes that the target survives.
                    let set = set.map(String::as_str).filter(|set| !(block.crashes && set.trim() == "all"));
                    for faults in sets(&base, set, missing) {
                        let faults = Arguments::of_faults(faults.iter().flat_map(|list| list.split(',')));
                        all.push((names.clone(), base.and(&faults)?));
                    }
                }
            }
        }
    }
    Ok(all)
}

/// The values, or a single `None` for the default of `run`.
fn or_default<T>(values: &[T]) -> Vec<Option<&T>> {
    if values.is_empty() { vec![None] } else { values.iter().map(Some).collect() }
}

/// The arguments of all runs of a block with a target.
fn with_target(of_block: &Arguments, target: &str) -> anyhow::Result<Arguments> {
    let mut arguments = Arguments { target: Some(target.to_owned()), ..of_block.clone() };
    let options = &mut arguments.options;

    // Every run with a system of the user would find out again what the machine allows.
    if is_path(target)
        && options.net.is_none()
        && options.access.at.is_empty()
        // A file with mistakes is reported with the cells.
        && let Ok(described) = target.parse::<Named<dyn Target>>()
    {
        options.net =
            network(&described.nodes(None).unwrap_or_default()).context("cannot choose a network")?;
    }
    Ok(arguments)
}

fn possible_workloads(common: &Arguments, target: &str) -> anyhow::Result<Vec<String>> {
    let target: Named<dyn Target> = target.parse().map_err(usage)?;
    let mut names = Vec::from_iter(own_workload::all_of(&*target).iter().map(|one| one.name().to_owned()));

    names.retain(|name| {
        is_possible(common, &Arguments { workload: Some(name.clone()), ..Arguments::default() })
    });
    Ok(names)
}

/// Whether a run can have further arguments, on a machine that can apply every fault.
fn is_possible(arguments: &Arguments, further: &Arguments) -> bool {
    let plan = arguments.and(further).and_then(|all| planned(&all));
    plan.err().is_none_or(|error| error.is::<Refused>())
}

/// The sets of faults that an entry means: itself, one per fault for `all`, or one per scenario for `scenario:all`.
/// What this machine cannot apply of the latter two is added to `missing`.
fn sets(base: &Arguments, set: Option<&str>, missing: &mut Vec<MissingFault>) -> Vec<Option<String>> {
    let Some(set) = set else { return vec![None] };
    let among = match set.trim() {
        "all" => None,
        "scenario:all" => {
            let names = SHIPPED.iter().map(|scenario| format!("{}:{}", Kind::Scenario, scenario.name));
            let possible = names.filter(|name| is_possible(base, &Arguments::of_faults([name])));
            Some(possible.filter_map(|name| name.parse().ok()).collect())
        }
        _ => return vec![Some(faults(set).join(","))],
    };

    let is_all = among.is_none();
    let single = single_faults(base, among).unwrap_or_default();
    if is_all && single.possible.is_empty() {
        // Its plan or its verdict says why there is no fault.
        return vec![Some("all".to_owned())];
    }
    for fault in single.left_out {
        if !missing.contains(&fault) {
            missing.push(fault);
        }
    }
    single.possible.iter().map(|fault| Some(fault.to_string())).collect()
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;
    use crate::plan::arguments::tests::arguments;

    fn cells(text: &str) -> anyhow::Result<Cells> {
        Cells::of(&toml::from_str(text).unwrap())
    }

    fn names(cells: &Cells) -> Vec<&str> {
        cells.all.iter().map(|cell| cell.cell.name.as_str()).collect()
    }

    #[test]
    fn block_is_the_product_of_its_names() {
        let block = "workload = ['register', 'set']\nfaults = ['kill+pause', 'none']\nnodes = 3";
        let found = cells(&format!("seeds = 3\n[[cells]]\n{block}")).unwrap();
        expect!["raft/register/kill+pause/3 raft/register/none/3 raft/set/kill+pause/3 raft/set/none/3"]
            .assert_eq(&names(&found).join(" "));
        assert!(found.all.iter().all(|cell| cell.seeds == 3 && cell.time_limit_ms == 30_000));
        assert_eq!(found.builds.len(), 1);
    }

    #[test]
    fn all_faults_are_cells_of_their_own() {
        let found = cells("[[cells]]\nfaults = 'all'\nnodes = 3").unwrap();
        assert!(found.all.len() > 5, "{:?}", names(&found));
        assert!(found.all.iter().all(|cell| cell.cell.nemesis.len() == 1));
        let overlapping = cells("[[cells]]\nfaults = ['all', 'kill']\nnodes = 3").unwrap();
        assert_eq!(names(&overlapping), names(&found));
        let of_disks = cells("[[cells]]\nfaults = 'all'\noptions.disk = 'strict'").unwrap();
        assert!(of_disks.all.len() > 1 && of_disks.left_out.is_empty(), "{:?}", of_disks.left_out);
    }

    #[test]
    fn added_defaults_are_not_in_the_name_of_a_cell() {
        let name = |line: &str| PlannedCell::of(None, arguments(line)).unwrap().0.cell.name;
        assert_eq!(name("etcd --nodes=1"), "etcd/mixed/kill+pause+power@acked/1");
        assert_eq!(name("etcd --nodes=1 --faults=operation:compact"), "etcd/mixed/operation:compact/1");
        assert!(!name("etcd --nodes=1 --test=true").contains("clients"));
    }

    #[test]
    fn all_workloads_and_scenarios_are_those_that_are_possible() {
        let found = cells("[[cells]]\nworkload = 'all'\ntarget = ['raft', 'postgres']").unwrap();
        let has = |name: &str| names(&found).iter().any(|cell| cell.starts_with(name));
        assert!(has("raft/exactly-once/") && has("postgres/bank/") && !has("postgres/exactly-once/"));
        let found = cells("[[cells]]\nfaults = 'scenario:all'").unwrap();
        assert_eq!(found.all.len(), SHIPPED.len(), "{:?}", names(&found));
    }

    #[test]
    fn impossible_combinations_are_left_out_but_not_names_without_any() {
        let found = cells("[[cells]]\nfaults = ['kill', 'partition']\nnodes = [1, 3]").unwrap();
        assert_eq!(found.all.len(), 3);
        expect!["raft  partition 1: --faults partition: this fault is impossible with --nodes 1; it needs at least 2 nodes. 'partition clients' affects the links of clients"].assert_eq(&found.left_out[0]);
        let error = cells("[[cells]]\nfaults = ['kill', 'partition']\nnodes = 1").unwrap_err();
        expect!["--faults partition: this fault is impossible with --nodes 1; it needs at least 2 nodes. 'partition clients' affects the links of clients"]
            .assert_eq(&error.to_string());
        expect!["--workload: unknown workload `regster`; did you mean `register`?"]
            .assert_eq(&cells("[[cells]]\nworkload = 'regster'").unwrap_err().to_string());
    }

    #[test]
    fn sweep_is_another_cell_than_the_run_with_its_faults() {
        let block = "[[cells]]\nworkload = 'set'\nfaults = 'kill'\nnodes = 1\n";
        let found = cells(&format!("{block}{block}crashes = true")).unwrap();
        assert_eq!(names(&found), ["raft/set/kill/1", "raft/set/crashes:kill/1"]);

        assert_eq!(cells("[[cells]]\ncrashes = true\nfaults = 'all'").unwrap().all.len(), 1);
        expect!["`budget` needs `crashes = true` in its block; the time of the whole campaign is --budget"]
            .assert_eq(&cells(&format!("{block}budget = '1m'")).unwrap_err().to_string());
    }

    #[test]
    fn cells_of_one_name_need_a_label() {
        let block = "[[cells]]\nfaults = 'kill'\n";
        expect!["the combination raft/mixed/kill/5 is there twice; give one of its blocks a `label`"]
            .assert_eq(&cells(&block.repeat(2)).unwrap_err().to_string());
        let found = cells(&format!("{block}{block}label = 'raft-fast'\noptions.rate = 10")).unwrap();
        assert_eq!(names(&found), ["raft/mixed/kill/5", "raft-fast/mixed/kill/5"]);
    }
}
