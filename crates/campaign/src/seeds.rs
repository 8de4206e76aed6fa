//! Bugs whose seed gives other faults than it did when they appeared.
//!
//! Each run records its *seed version*: a number for the way in which its seed became faults. A rate that was measured by repeating one
//! seed holds only within one version. In another, the bug counts as one that has never repeated, each seed counts once, and its
//! retests have new seeds. That ends when the bug appears again.

use std::collections::BTreeSet;

use judge::run_health::NOT_STARTED;
use serde::{Deserialize, Serialize};

use super::bug::Bug;
use super::past::Past;
use super::plan::{Cell, PlannedRun};
use super::summary::Row;

/// Raise it with each change that makes a seed give other faults: another order, other victims, lengths or scenarios.
const SEED_VERSION: u32 = 1;

/// The seed version of a run that this program makes. Runs that record none have 0.
pub fn seed_version(has_faults: bool, is_crash_test: bool) -> u32 {
    if has_faults && !is_crash_test { SEED_VERSION } else { 0 }
}

/// The seeds that have passed in a seed version in which a bug has not appeared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OtherSeeds {
    pub version: u32,
    /// On the build that had the bug.
    pub same_build: BTreeSet<u64>,
    pub other_builds: BTreeSet<u64>,
}

impl Cell {
    /// The seed version of the runs that this program makes of it.
    pub fn seed_version(&self) -> u32 {
        seed_version(!self.nemesis.is_empty(), self.is_sweep)
    }
}

impl Row {
    pub(super) fn seed_version(&self) -> u32 {
        self.result.as_ref().map_or(0, |result| result.seed_version)
    }
}

impl PlannedRun {
    /// Whether each of its retests has a seed of its own.
    pub(super) fn needs_other_seeds(&self) -> bool {
        self.earlier.as_ref().is_some_and(|earlier| earlier.needs_other_seeds)
    }

    /// The same run with a seed that follows from a text.
    #[must_use]
    pub fn with_seed_from(&self, text: &str) -> Self {
        let seed = u64::from(checker::assertions::fnv1a(text));

        let mut arguments = self.arguments.clone();
        arguments.retain(|word| !word.starts_with("--seed="));
        arguments.push(format!("--seed={seed}"));
        Self { seed, arguments, ..self.clone() }
    }
}

impl Past {
    /// Notes in a run of a new plan whether it repeats a bug whose seed gives other faults.
    pub fn choose_seeds(&self, run: &mut PlannedRun) {
        let version = run.cell.seed_version();
        let has_lost_seed = |bug: &Bug| {
            bug.other_seeds.is_some() || bug.build.seed_version < version && bug.has_other_faults_in(version)
        };
        let is_needed = self.parts().any(|bug| bug.is_repeated_by(run) && has_lost_seed(bug));

        if let Some(earlier) = &mut run.earlier {
            earlier.needs_other_seeds = is_needed;
        }
    }
}

impl Bug {
    /// Whether its rate says nothing about runs of this seed version. A node that does not start has seen no fault.
    pub fn has_other_faults_in(&self, version: u32) -> bool {
        version != self.build.seed_version && self.kind != NOT_STARTED
    }

    /// Starts the count of passing runs again if these have a seed version that it has not counted in.
    pub(super) fn follow_seed_version(&mut self, passing: &[&Row]) {
        let Some(version) = passing.iter().map(|row| row.seed_version()).max() else { return };
        let is_new = match &self.other_seeds {
            Some(seeds) => seeds.version != version,
            None => self.has_other_faults_in(version),
        };

        if is_new && self.fixed.is_none() {
            self.other_seeds = Some(OtherSeeds { version, ..OtherSeeds::default() });
            self.passed = 0;
            self.passing_nights = 0;
        }
    }

    /// Keeps only the counts of this seed version, in which it has appeared.
    pub(super) fn appear_in_seed_version(&mut self, version: u32) {
        let counted = self.other_seeds.take();
        if counted.is_none() && !self.has_other_faults_in(version) {
            return;
        }

        let seeds = counted.filter(|seeds| seeds.version == version).unwrap_or_default();
        self.failed = 0;
        self.runs = seeds.same_build.len() as u32;
        self.passed = seeds.other_builds.len() as u32;
    }
}

impl OtherSeeds {
    /// The seeds of those runs that have its version.
    pub(super) fn among(&self, rows: &[&Row]) -> Vec<u64> {
        let own = rows.iter().filter(|row| row.seed_version() == self.version);
        own.map(|row| row.planned.seed).collect()
    }
}
