//! `campaign --explore`: a plan that spends its time on variants of the cells.
//!
//! A night repeats the runs of its bugs, and then draws from one list, the least tried first. `space` says which variants are
//! possible, `list` orders them, and `scripts` chooses their generated scenarios. The plan is a pure function of the cells, the
//! night before, the seed and the [`Length`]. It is far longer than the budget, so that it suits any machine, and so that the
//! runner can pass over runs that do not fit or would only repeat a bug.

mod choices;
mod list;
pub(super) mod scripts;
mod space;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use campaign::{Approach, Cell, Exploration, ListRecord, PlannedRun, Step, Summary};
use internal::lists::Order;
use nemesis::situations::POSITIONS;

use self::list::Series;
use self::scripts::{Cycle, Scripts};
use self::space::Space;
use super::cells::{MOST_RUNS, PlannedCell};
use super::plan::{CampaignPlan, Inputs, number, planned};
use super::timing;
use crate::plan::arguments::Arguments;

/// The share of the budget that a default run may plan to take, and that the load of another run may.
const DEFAULT_RUN_SHARE: f64 = 0.75;
const VARIANT_SHARE: f64 = 1.0 / 3.0;
/// No load is shortened below the first time. That of a variant only goes below the second if that of the default run does.
const SHORTEST_LOAD: Duration = Duration::from_secs(5);
const USUAL_LOAD: Duration = Duration::from_secs(30);

/// The loads of the runs that fill the end of a night, and how many each shard has of each.
const LAST_LOADS: [Duration; 2] = [Duration::from_secs(16), Duration::from_secs(6)];
const LAST_RUNS: usize = 8;

/// A plan has enough runs for machines that make so many at once. One of more than [`MANY_RUNS`] is content with the second number.
const MOST_AT_ONCE: u32 = 256;
const LEAST_AT_ONCE: u32 = 32;
const MANY_RUNS: usize = 10_000;

/// How long a plan is.
#[derive(Debug, Clone, Copy)]
pub enum Length {
    /// Enough to keep so many machines busy for this time.
    Budget {
        budget: Duration,
        shards: u32,
    },
    Rounds(u32),
}

/// `previous` is the night before; the header of `inputs` already has what it found.
pub fn plan(mut inputs: Inputs, previous: Option<&Summary>, length: Length) -> anyhow::Result<CampaignPlan> {
    let (controls, bases): (Vec<&PlannedCell>, Vec<&PlannedCell>) =
        inputs.cells.iter().partition(|cell| cell.is_control);
    let spaces = bases.into_iter().map(Space::of).collect::<anyhow::Result<Vec<_>>>()?;

    let earlier = previous.and_then(|summary| summary.plan.exploration.as_ref());
    let origin = earlier.map_or(inputs.header.seed, |night| night.origin);
    let ended =
        previous.into_iter().flat_map(Summary::results).filter_map(|(row, _)| row.planned.step.as_ref());
    let first_turn =
        ended.map(|step| step.turn.saturating_add(1)).chain(earlier.map(|night| night.first_turn));
    let first_turn = first_turn.max().unwrap_or_default();

    let entries = previous.map(|summary| summary.entries.clone()).unwrap_or_default();
    let series = list::all_series(&spaces, &entries);
    let mut planner = Planner {
        spaces: &spaces,
        seed: inputs.header.seed,
        origin,
        length,
        entries: &entries,
        variants: BTreeMap::new(),
        scripts: Scripts::default(),
    };

    let record = previous.map(|summary| summary.plan.past.clone()).unwrap_or_default();
    let mut runs: Vec<PlannedRun> = Vec::new();
    for (bug, smallest) in record.to_repeat() {
        let Some(run) = planner.again(smallest).filter(|_| bug.fixed.is_none()) else { continue };
        if runs.iter().all(|other| other.arguments != run.arguments) {
            runs.push(PlannedRun {
                earlier: Some(bug.earlier()),
                site_aims: smallest.site_aims.clone(),
                ..run
            });
        }
    }
    for control in controls {
        let seed = number(&[&inputs.header.seed.to_string(), &control.cell.name]);
        runs.push(planned((control, seed, None)));
    }
    runs.extend(planner.new_runs(&series, first_turn));

    // The record forgets what is not on the list any more, so it never outgrows the list.
    let names = planner.names(&series);
    let mut earlier_entries = entries.clone();
    earlier_entries.retain(|target, own| {
        own.retain(|name, _| names.get(target).is_some_and(|names| names.contains(name)));
        !own.is_empty()
    });

    let exploration = Exploration {
        origin,
        first_turn,
        is_open_ended: matches!(length, Length::Budget { .. }),
        aspects: space::aspects(&spaces),
        earlier_steps: earlier
            .zip(previous)
            .map(|(night, summary)| night.all_steps(&summary.runs))
            .unwrap_or_default(),
        earlier_hits: earlier
            .zip(previous)
            .map(|(night, summary)| night.all_hits(&summary.runs))
            .unwrap_or_default(),
        earlier_entries,
        list_sizes: names.into_iter().map(|(target, names)| (target, names.len())).collect(),
    };
    for space in &spaces {
        inputs.header.missing_faults.extend(space.missing_faults().iter().cloned());
    }
    inputs.header.exploration = Some(exploration);
    Ok(CampaignPlan::of_planned(&inputs, runs))
}

struct Variant {
    cell: PlannedCell,
    cycle: Option<Cycle>,
}

struct Planner<'a> {
    spaces: &'a [Space<'a>],
    seed: u64,
    origin: u64,
    length: Length,
    entries: &'a ListRecord,
    /// The variants that were planned, by base and options; `None` for those that cannot run.
    variants: BTreeMap<(String, Vec<String>), Option<Variant>>,
    scripts: Scripts,
}

impl Planner<'_> {
    fn new_runs(&mut self, all: &[Series<'_>], first_turn: u64) -> Vec<PlannedRun> {
        // Each shard gets one of the runs that follow each other, so all have the kinds in the same order.
        let shards = match self.length {
            Length::Budget { shards, .. } => shards.max(1) as usize,
            Length::Rounds(_) => 1,
        };
        let round = list::round(all);

        let mut runs: Vec<(usize, PlannedRun)> = Vec::new();
        let mut draws = vec![0; all.len()];
        let mut time = Duration::ZERO;
        for rounds in 0.. {
            let before = runs.len();
            if self.is_long_enough(rounds, before, time) {
                break;
            }

            let places = round.iter().flat_map(|index| std::iter::repeat_n(*index, shards));
            for index in places.take(MOST_RUNS as usize - before) {
                let turn = first_turn.saturating_add(runs.len() as u64);
                let Some(run) = self.next_of(&all[index], &mut draws[index], turn) else { continue };
                time += self.time_of(&run);
                runs.push((index, run));
            }
            if runs.len() == before {
                break;
            }
        }

        if matches!(self.length, Length::Budget { .. }) {
            runs.extend(self.last_runs(all, first_turn.saturating_add(runs.len() as u64), shards));
        }

        let mut by_kind = Vec::from_iter(&mut runs);
        by_kind.order_by_key(|(index, _)| *index);
        for (position, step) in (0..).zip(by_kind.into_iter().filter_map(|(_, run)| run.step.as_mut())) {
            step.position_by_kind = Some(position);
        }
        runs.into_iter().map(|(_, run)| run).collect()
    }

    /// Short runs, for the end of the night. The run of scenarios comes first, because a short night may have had no time for a
    /// whole one. Each sweep goes on where the one before has stopped.
    fn last_runs(&mut self, all: &[Series<'_>], first_turn: u64, shards: usize) -> Vec<(usize, PlannedRun)> {
        let of_kind =
            |approach| Vec::from_iter(all.iter().enumerate().filter(|(_, one)| one.approach == approach));
        let scenarios = of_kind(Approach::Scenarios).into_iter().map(|series| (LAST_LOADS[0], series));
        let sweeps = of_kind(Approach::Sites);
        let places = scenarios.chain(LAST_LOADS.iter().flat_map(|load| {
            sweeps.iter().cycle().take(LAST_RUNS * shards).map(move |sweep| (*load, *sweep))
        }));

        let run = |(turn, (load, (index, series))): (u64, (Duration, (usize, &Series<'_>)))| {
            let mut options = series.space.with_load(&series.draw(0, self.origin).options, load)?;
            options.options.min_cases = options.options.min_cases.map(|cases| cases.min(1));

            let base = series.space.base.cell.name.clone();
            let step =
                Step { turn, approach: series.approach, base, options: options.words(), ..Step::default() };

            let seed = number(&[&self.seed.to_string(), &turn.to_string()]);
            Some((index, self.exactly(step, &options, seed)?))
        };
        (first_turn..).zip(places).filter_map(run).collect()
    }

    fn is_long_enough(&self, rounds: u32, runs: usize, time: Duration) -> bool {
        match self.length {
            Length::Rounds(wanted) => rounds >= wanted,
            Length::Budget { budget, shards } => {
                let at_once = if runs < MANY_RUNS { MOST_AT_ONCE } else { LEAST_AT_ONCE };
                time > budget.saturating_mul(at_once).saturating_mul(shards)
            }
        }
    }

    /// A run that is longer than the budget never starts, and so keeps no machine busy.
    fn time_of(&self, run: &PlannedRun) -> Duration {
        let usual = timing::usual(run);
        match self.length {
            Length::Budget { budget, .. } if usual > budget => timing::OVERHEAD,
            _ => usual + timing::OVERHEAD,
        }
    }

    /// The next entry of a series that can run. `draws` counts those that this night has drawn from it.
    fn next_of(&mut self, series: &Series<'_>, draws: &mut usize, turn: u64) -> Option<PlannedRun> {
        let drawn = number(&[&self.seed.to_string(), &turn.to_string()]);
        let mut run = (0..series.runs_per_pass()).find_map(|_| {
            *draws += 1;
            self.of_draw(series, *draws - 1, turn, drawn)
        })?;

        let step = run.step.as_mut()?;
        let Variant { cell, cycle } = self.variants[&(step.base.clone(), step.options.clone())].as_ref()?;
        let Some(cycle) = cycle else { return Some(run) };

        let start = number(&[&self.origin.to_string(), &step.approach.to_string()]);
        let (position, first) = self.scripts.take(cycle, start);
        step.first_scenario = Some(first);
        Some(PlannedRun { step: run.step, ..planned((cell, drawn - drawn % POSITIONS + position, None)) })
    }

    fn of_draw(&mut self, series: &Series<'_>, before: usize, turn: u64, seed: u64) -> Option<PlannedRun> {
        let draw = series.draw(before, self.origin);
        let step = Step {
            turn,
            approach: series.approach,
            base: series.space.base.cell.name.clone(),
            options: draw.options.words(),
            entries: draw.entries,
            ..Step::default()
        };
        self.run(step, &draw.options, seed)
    }

    /// The names of all entries, by target.
    fn names(&mut self, all: &[Series<'_>]) -> BTreeMap<String, BTreeSet<String>> {
        // A short plan lacks some variants, and their scripts are on the list all the same.
        for series in all.iter().filter(|series| series.approach.is_for_scenarios()) {
            for before in 0..series.runs_per_pass() {
                self.of_draw(series, before, 0, 0);
            }
        }

        let of_runs = all
            .iter()
            .flat_map(|series| series.names().map(|name| (series.space.base.cell.target.as_str(), name)));
        let mut names: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (target, name) in of_runs.chain(self.scripts.names()) {
            names.entry(target.to_owned()).or_default().insert(name.to_owned());
        }
        names
    }

    /// A run of an earlier night, with the present options of its cell, and without faults that are no longer promised.
    fn again(&mut self, run: &PlannedRun) -> Option<PlannedRun> {
        let ordinary = || Step { base: run.cell.name.clone(), ..Step::default() };
        let step = run.step.clone().unwrap_or_else(ordinary);

        // The faults are part of the name of a cell.
        let is_same = |space: &&Space<'_>| space.base.cell.name == step.base;
        let is_alike = |space: &&Space<'_>| {
            let Cell { target, workload, .. } = &space.base.cell;
            run.step.is_some() && step.base.starts_with(&format!("{target}/{workload}/"))
        };

        // So is the workload, whose default can change.
        let names_workload = |words: &[String]| words.iter().any(|word| word.starts_with("--workload="));
        let had_default = !names_workload(&run.arguments) || names_workload(&step.options);
        let has_default = |space: &&Space<'_>| {
            let base = space.base;
            let is_of_base = run.step.is_some() || planned((base, 0, None)).options() == run.options();
            had_default
                && is_of_base
                && base.cell.target == run.cell.target
                && base.arguments.workload.is_none()
        };

        let all = || self.spaces.iter();
        let space =
            all().find(is_same).or_else(|| all().find(is_alike)).or_else(|| all().find(has_default))?;

        let options = space.promised(Arguments::parse_options(&step.options).ok()?)?;
        let step = Step {
            turn: step.turn,
            approach: step.approach,
            base: space.base.cell.name.clone(),
            options: options.words(),
            ..Step::default()
        };
        self.run(step, &options, run.seed)
    }

    /// A load that is too long for the night is shortened. Its faults then rotate with the seeds.
    fn run(&mut self, step: Step, options: &Arguments, seed: u64) -> Option<PlannedRun> {
        let whole = self.exactly(step.clone(), options, seed)?;
        let space = self.spaces.iter().find(|space| space.base.cell.name == step.base)?;

        let is_too_long =
            |most: &Duration| whole.sweep.is_none() && Duration::from_millis(whole.time_limit_ms) > *most;
        let shorter = self
            .longest_load(step.approach)
            .filter(is_too_long)
            .and_then(|most| space.with_load(options, most));
        let shorter = shorter
            .and_then(|options| self.exactly(Step { options: options.words(), ..step }, &options, seed));
        shorter.or(Some(whole))
    }

    fn longest_load(&self, approach: Approach) -> Option<Duration> {
        let Length::Budget { budget, .. } = self.length else { return None };
        let of_default_run =
            budget.mul_f64(DEFAULT_RUN_SHARE).saturating_sub(timing::OVERHEAD).max(SHORTEST_LOAD);
        let of_variant = budget.mul_f64(VARIANT_SHARE).max(USUAL_LOAD).min(of_default_run);

        Some(if approach == Approach::Default { of_default_run } else { of_variant })
    }

    fn exactly(&mut self, step: Step, options: &Arguments, seed: u64) -> Option<PlannedRun> {
        let space = self.spaces.iter().find(|space| space.base.cell.name == step.base)?;
        let key = (step.base.clone(), step.options.clone());
        let variant = self.variants.entry(key).or_insert_with(|| {
            let (cell, plan) = space.planned(options).ok()?;
            let cycle = self.scripts.add(&cell.cell.target, &plan, self.entries);
            Some(Variant { cell, cycle })
        });

        Some(PlannedRun { step: Some(step), ..planned((&variant.as_ref()?.cell, seed, None)) })
    }
}
