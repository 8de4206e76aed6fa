//! The runs that a baseline adds to a campaign: pairs that measure speed, and upgrades.
//!
//! More pairs are planned than their time allows for most systems. [`super::pairs`] says when they run.

use std::path::Path;

use anyhow::{Context, ensure};
use campaign::{Baseline, MOST_PAIRS, PlannedRun, Purpose};
use nemesis::Kind;

use super::blocks::Campaign;
use super::cells::{Cells, PlannedCell};
use super::plan::{Inputs, number, planned};
use crate::exit::usage;
use crate::plan::Plan;
use crate::plan::arguments::Arguments;
use crate::plan::upgrade::{BuildOptions, TwoBuilds};

/// Many short runs are worth more than few long ones, because the machine changes less within a pair.
/// `settle` stays, because a repeat of such a run makes the final checks.
const SPEED_OPTIONS: [&str; 2] = ["--time-limit=1s", "--extend=0"];

impl Cells {
    /// Adds the upgrade of a cell. The first cell of a target also gives the speed, and an upgrade without other faults.
    pub(super) fn add_baseline(
        &mut self,
        named: &Path,
        base: &PlannedCell,
        plan: &Plan,
    ) -> anyhow::Result<()> {
        let target = &base.cell.target;
        ensure!(plan.starts_nodes(), usage(format!("--baseline: `{target}` is an existing cluster")));

        let name = named.display().to_string();
        if !self.baselines.contains_key(target) {
            self.baselines.insert(target.clone(), described(named, plan)?);
        }
        let other = format!("--baseline: `{target}` has two; give one of its blocks a `label`");
        ensure!(self.baselines[target].name == name, usage(other));
        if base.sweep.is_some() || base.is_control {
            return Ok(());
        }

        let is_first = self.compared.iter().all(|(_, cell)| cell.cell.target != *target);
        if is_first {
            let options = Arguments::parse_options(&SPEED_OPTIONS).expect("invariant: they are options");
            self.add_compared(Purpose::Speed, base, options.over(&with_only(&base.arguments, "none")))?;
        }
        let baseline = &self.baselines[target];
        if baseline.skips_upgrade || baseline.differences.lacks_migration() {
            return Ok(());
        }

        // The builds may differ in a file that their comparison has missed. So one upgrade runs anyway, and can still fail.
        let can_pass = baseline.differences.obstacle().is_none();

        let mut upgrade = base.arguments.clone();
        upgrade.options.baseline = Some(named.to_owned());
        if is_first {
            self.add_compared(Purpose::Upgrade, base, with_only(&upgrade, Kind::Upgrade.name()))?;
        }
        if can_pass {
            self.add_compared(Purpose::Upgrade, base, upgrade)?;
        }
        Ok(())
    }

    /// With a baseline, `-- --faults upgrade` leaves each target only its upgrade without other faults. `None` for any other campaign.
    pub(super) fn of_upgrades_alone(campaign: &Campaign) -> anyhow::Result<Option<Self>> {
        let typed = &campaign.typed;
        let is_asked = typed.nemesis.last().is_some_and(|fault| fault == Kind::Upgrade.name());
        if !is_asked || typed.options.baseline.is_none() {
            return Ok(None);
        }

        let typed = Arguments { nemesis: Vec::new(), ..typed.clone() };
        let all = Self::of(&Campaign { typed, ..campaign.clone() })?;

        let mut cells = Self { builds: all.builds, baselines: all.baselines, ..Self::default() };
        for (purpose, cell) in all.compared {
            let is_first = cells.compared.iter().all(|(_, other)| other.cell.target != cell.cell.target);
            if purpose == Purpose::Upgrade && is_first {
                cells.compared.push((purpose, PlannedCell { seeds: 1, ..cell }));
            }
        }
        Ok(Some(cells))
    }

    fn add_compared(
        &mut self,
        purpose: Purpose,
        base: &PlannedCell,
        arguments: Arguments,
    ) -> anyhow::Result<()> {
        let (mut cell, _) = PlannedCell::of(Some(&base.cell.target), arguments).context("--baseline")?;
        cell.seeds = base.seeds;
        if purpose == Purpose::Speed {
            cell.cell = cell.cell.varied(["short".to_owned()]);
        }

        if self.compared.iter().all(|(_, other)| other.cell.name != cell.cell.name) {
            self.compared.push((purpose, cell));
        }
        Ok(())
    }
}

fn described(named: &Path, plan: &Plan) -> anyhow::Result<Baseline> {
    let BuildOptions { binary, image } = plan.build_options(named, "--baseline")?;
    let mut options = Arguments { binary, ..Arguments::default() };
    options.options.image = image;

    let TwoBuilds { old: build, differences, .. } = TwoBuilds::with_baseline(plan, named)?;
    let digest = build.binaries.described_digest(&*build.target)?;
    Ok(Baseline {
        name: named.display().to_string(),
        options: options.words(),
        skips_upgrade: plan.options.accept_missing.iter().any(|fault| fault == Kind::Upgrade.name()),
        differences,
        digest: digest.map_or_else(|| build.binaries.tested_digest(), Ok)?,
        ..Baseline::default()
    })
}

/// The arguments with one fault or `none`, and without the options that are about the others.
fn with_only(arguments: &Arguments, fault: &str) -> Arguments {
    let mut arguments = Arguments { upgrade_to: None, ..Arguments::of_faults([fault]).over(arguments) };
    let options = &mut arguments.options;

    options.disk = None;
    options.situations = None;
    options.min_cases = None;
    options.only_situation = None;
    options.nemesis_interval = None;
    options.quiet = None;
    options.quorum.take_if(|_| fault == "none");
    arguments
}

/// The first runs of a plan, without their numbers.
pub(super) fn runs(Inputs { header, compared, .. }: &Inputs) -> Vec<PlannedRun> {
    let mut pairs = Vec::new();
    let mut upgrades = Vec::new();
    for (purpose, cell) in compared {
        let run = |position: u32| {
            let seed = number(&[&header.seed.to_string(), &cell.cell.name, &position.to_string()]);
            PlannedRun { purpose: Some(*purpose), ..planned((cell, seed, None)) }
        };
        if *purpose == Purpose::Upgrade {
            upgrades.extend((0..if header.explores() { 1 } else { cell.seeds }).map(run));
            continue;
        }

        // Each build goes first in every other pair.
        for position in 0..MOST_PAIRS as u32 {
            let here = run(position);
            let mut pair = [header.on_baseline(&here).expect("invariant: the target has a baseline"), here];
            pair.rotate_left(position as usize % 2);
            pairs.extend(pair);
        }
    }
    [pairs, upgrades].concat()
}

pub(super) fn measures_speed(run: &PlannedRun) -> bool {
    run.purpose == Some(Purpose::Speed)
}
