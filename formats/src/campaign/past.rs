//! What the campaigns of one name have found so far: since when a failure is there, and what became of those that are gone.
//!
//! A failure that no run had is *flaky* if the same build ran with the same options. It is *fixed* if the build is another one, and
//! so many runs passed in a row that chance explains them in less than one of twenty cases. Otherwise nothing is known of it but that
//! it was not seen.

use std::collections::BTreeMap;

use checker::RunOutcome;
use checker::run_health::NOT_STARTED;
use jiff::ToSpan;
use jiff::civil::Date;
use serde::{Deserialize, Serialize};

use super::build::{Build, Change};
use super::plan::Earlier;
use super::summary::{Row, Status, by_cell};
use crate::text::{plural, share};

/// For how many days after its last appearance a failure is remembered, and its runs are repeated.
pub const REMEMBERED_DAYS: i64 = 14;
/// For how many days the last passing campaign of a cell is remembered.
const PASSED_DAYS: i64 = 60;
/// Chance explains less than this.
const RARE: f64 = 0.05;
/// The most runs that a failure is said to need before it counts as fixed.
const MOST_RUNS: u32 = 1000;
/// The kind of failure of a run whose expected violation did not appear.
pub const UNEXPECTED_PASS: &str = "unexpected pass";

/// What earlier campaigns found. In a summary this includes the campaign itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Past {
    /// The failures of the last weeks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<Failure>,
    /// The date of the last campaign in which a cell passed, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub passed: BTreeMap<String, Date>,
    /// The last build of which nodes started, by the name of the target.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub started: BTreeMap<String, Started>,
}

/// A kind of failure of a cell.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    pub cell: String,
    /// The kind of the anomaly.
    pub kind: String,
    /// The same in words, if it is known.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub title: String,
    /// The date of the first campaign that had it.
    pub since: Date,
    /// The date of the last one.
    pub last: Date,
    /// On how many dates it appeared.
    pub nights: u32,
    /// Whether the last campaign was the first that had it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
    /// Whether the last campaign that tested its cell had it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_gone: bool,
    /// How many runs had it, of those with the failing build.
    pub failed: u32,
    /// The runs with the failing build.
    pub runs: u32,
    /// How many runs in a row have passed with other builds since.
    #[serde(default)]
    pub passed: u32,
    /// Since when it counts as fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed: Option<Date>,
    /// When it had counted as fixed before it came back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed_before: Option<Date>,
    /// The build that had it last.
    pub build: Build,
}

/// A build of which nodes started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    /// The date of the campaign.
    pub date: Date,
    pub build: Build,
}

/// The campaign of a run, as `run.json` names it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CampaignLink {
    pub name: String,
    /// Its page, relative to the report of the run.
    pub page: String,
    /// The last build of the run's target of which nodes started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Started>,
    /// The kinds of anomalies that it tolerates in the cell of the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<String>,
    /// Whether an exploration has chosen the faults of the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub explores: bool,
}

/// What became of a failure that no run of a campaign had.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Gone {
    /// Another build passed so often that chance does not explain it.
    Fixed,
    /// The same build passed with the same options.
    Flaky,
    /// Neither is known.
    #[strum(to_string = "not seen this time")]
    NotSeen,
}

impl Gone {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Started {
    /// Whether a build that did not start is the one that had started. `today` is the date of the campaign.
    pub fn compared_with(&self, build: &Build, today: Option<Date>) -> String {
        let when = match today == Some(self.date) {
            true => "in other runs of this campaign".to_owned(),
            false => format!("on {}", self.date),
        };
        match (self.build.change_of_build(build), self.build.name()) {
            (Change::Nothing, _) => format!("Same build {when}: started."),
            (Change::Build, Some(name)) => format!("Build {name} {when}: started."),
            (Change::Build, None) => format!("Another build {when}: started."),
            (Change::Unknown(why), _) => format!("Nodes started {when}, but {why}."),
        }
    }
}

impl Past {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds a campaign.
    pub fn add(&mut self, date: Date, commit: &str, runs: &[Row]) {
        let cells = by_cell(runs);
        for failure in &mut self.failures {
            failure.is_new = false;
            if let Some(rows) = cells.get(failure.cell.as_str()) {
                failure.follow(date, commit, rows);
            }
        }
        for (cell, rows) in cells {
            let kinds: Vec<&str> = rows.iter().flat_map(|row| kinds(row)).collect();
            for kind in &kinds {
                if self.failure(cell, kind).is_none() {
                    let mut failure = Failure::new(cell, kind, date);
                    failure.follow(date, commit, &rows);
                    self.failures.push(failure);
                }
            }
            if kinds.is_empty() && rows.iter().any(|row| row.status == Status::Passed) {
                self.passed.insert(cell.to_owned(), date);
            }
        }
        for row in runs.iter().filter(|row| has_started(row)) {
            let started = Started { date, build: row.build(commit).unwrap_or_default() };
            self.started.insert(row.planned.cell.target.clone(), started);
        }
        let is_recent = |then: Date, days: i64| then.checked_add(days.days()).is_ok_and(|end| date <= end);
        self.failures.retain(|failure| is_recent(failure.last, REMEMBERED_DAYS));
        self.passed.retain(|_, then| is_recent(*then, PASSED_DAYS));
        self.started.retain(|_, started| is_recent(started.date, PASSED_DAYS));
    }

    /// The failures that no run of the last campaign had although their cells were tested, and what became of them.
    pub fn gone<'a>(&'a self, commit: &str, runs: &[Row]) -> Vec<(&'a Failure, Gone, String)> {
        let cells = by_cell(runs);
        let gone = self.failures.iter().filter_map(|failure| {
            let (gone, words) = failure.gone(commit, cells.get(failure.cell.as_str())?)?;
            Some((failure, gone, words))
        });
        gone.collect()
    }

    /// What is known of a kind of failure in a cell.
    pub fn failure(&self, cell: &str, kind: &str) -> Option<&Failure> {
        self.failures.iter().find(|failure| failure.cell == cell && failure.kind == kind)
    }

    /// The oldest failure of a target that has one of these kinds, and is not fixed.
    pub fn oldest(&self, target: &str, kinds: &[&str]) -> Option<&Failure> {
        let is_meant = |failure: &&Failure| failure.is_of(target, kinds) && failure.fixed.is_none();
        self.failures.iter().filter(is_meant).min_by_key(|failure| (failure.is_new, failure.since))
    }

    /// Of each bug, an exploration repeats only one run. When that is fixed, so is the bug in all other cells.
    pub fn spread_fixes(&mut self, date: Date, runs: &[Row]) {
        for (name, rows) in by_cell(runs) {
            let target = &rows[0].planned.cell.target;
            let fixed = self.failures.iter().filter(|one| one.cell == name && one.fixed == Some(date));
            let kinds = Vec::from_iter(fixed.map(|failure| failure.kind.clone()));
            let kinds = Vec::from_iter(kinds.iter().map(String::as_str));

            let is_failing = |one: &Failure| one.last == date && !one.is_gone;
            self.failures.retain(|one| one.fixed.is_some() || is_failing(one) || !one.is_of(target, &kinds));
        }
    }
}

fn has_started(row: &Row) -> bool {
    let result = row.result.as_ref().filter(|result| result.outcome != RunOutcome::Infrastructure);
    result.is_some_and(|result| result.kind.as_deref() != Some(NOT_STARTED))
}

/// The kinds of a run's failures that are remembered.
fn kinds(row: &Row) -> Vec<&str> {
    let Some(result) = &row.result else { return Vec::new() };
    match row.status {
        Status::Failed if result.kinds.is_empty() => vec![UNEXPECTED_PASS],
        Status::Failed | Status::Known => {
            let shown = result.kind.iter().filter(|kind| !result.kinds.contains(kind));
            result.kinds.iter().chain(shown).map(String::as_str).collect()
        }
        // What else fails on a test machine has no history of its own.
        Status::Infrastructure => result.kind.iter().map(String::as_str).collect(),
        Status::NotRun | Status::Unknown | Status::LowCoverage | Status::Passed => Vec::new(),
    }
}

impl Failure {
    fn new(cell: &str, kind: &str, date: Date) -> Self {
        Self {
            cell: cell.into(),
            kind: kind.into(),
            since: date,
            last: date,
            is_new: true,
            ..Self::default()
        }
    }

    pub fn is_of(&self, target: &str, kinds: &[&str]) -> bool {
        let is_of_target = self.cell.strip_prefix(target).is_some_and(|rest| rest.starts_with('/'));
        is_of_target && kinds.contains(&self.kind.as_str())
    }

    /// Its kind, in words if they are known.
    pub fn name(&self) -> &str {
        if self.title.is_empty() { &self.kind } else { &self.title }
    }

    /// Adds the runs of a later campaign in its cell.
    fn follow(&mut self, date: Date, commit: &str, rows: &[&Row]) {
        let failed: Vec<&&Row> = rows.iter().filter(|row| kinds(row).contains(&self.kind.as_str())).collect();
        let passed = rows.iter().filter(|row| self.is_passed_by(row)).count() as u32;
        if let Some(row) = failed.first() {
            self.appear(date, row);
            let failed = failed.len() as u32;
            (self.failed, self.runs) = (self.failed + failed, self.runs + failed + passed);
            self.build = row.build(commit).unwrap_or_default();
        } else if passed > 0 {
            self.is_gone = true;
            match self.change(commit, rows) {
                Change::Nothing => self.runs += passed,
                Change::Build => {
                    self.passed += passed;
                    let is_fixed = self.chance(self.passed) < RARE;
                    self.fixed = self.fixed.or(is_fixed.then_some(date));
                }
                Change::Unknown(_) => {}
            }
        }
    }

    fn appear(&mut self, date: Date, row: &Row) {
        if let Some(fixed) = self.fixed.take() {
            *self = Self { fixed_before: Some(fixed), ..Self::new(&self.cell, &self.kind, date) };
        }
        // Campaigns of older versions remember only which runs had failed before.
        let is_first = self.nights == 0 && self.fixed_before.is_none();
        if let Some(earlier) = self.repeated_by(row).filter(|earlier| is_first && earlier.date < date) {
            (self.since, self.last, self.nights, self.is_new) = (earlier.date, earlier.date, 1, false);
        }
        if let Some(title) = row.result.as_ref().and_then(|result| result.title_of(&self.kind)) {
            title.clone_into(&mut self.title);
        }
        self.nights += u32::from(self.nights == 0 || self.last != date);
        (self.last, self.is_gone, self.passed) = (date, false, 0);
    }

    /// The earlier run with this failure whose seed a run has.
    pub fn repeated_by<'a>(&self, row: &'a Row) -> Option<&'a Earlier> {
        row.planned.earlier.as_ref().filter(|earlier| earlier.kinds.contains(&self.kind))
    }

    /// Whether a run shows that this failure does not always appear.
    fn is_passed_by(&self, row: &Row) -> bool {
        row.status == Status::Passed || self.kind == NOT_STARTED && has_started(row)
    }

    /// What is different in the runs of a campaign.
    fn change(&self, commit: &str, rows: &[&Row]) -> Change {
        let tested = rows.iter().find_map(|row| row.build(commit));
        tested.map_or(Change::Unknown("there is no result"), |build| self.build.change(&build))
    }

    /// The chance that so many runs in a row pass although runs fail as often as before (Laplace's rule of succession).
    fn chance(&self, passed: u32) -> f64 {
        let passes = self.runs.saturating_sub(self.failed);
        (0..passed).map(|n| f64::from(passes + 1 + n) / f64::from(self.runs + 2 + n)).product()
    }

    /// What became of it, if the runs of the last campaign did not have it.
    fn gone(&self, commit: &str, rows: &[&Row]) -> Option<(Gone, String)> {
        if !self.is_gone || !rows.iter().any(|row| self.is_passed_by(row)) {
            return None;
        }
        let before = format!("before: {}", share(self.failed as usize, self.runs as usize));
        let passed = plural(self.passed as usize, "run");
        let (gone, since) = match self.change(commit, rows) {
            _ if self.fixed.is_some() => {
                (Gone::Fixed, format!("; since then {passed} of other builds passed"))
            }
            Change::Nothing => (Gone::Flaky, ", with the same build and options".to_owned()),
            Change::Unknown(why) => (Gone::NotSeen, format!("; the builds cannot be compared: {why}")),
            Change::Build => {
                let missing = (self.passed..MOST_RUNS).position(|passed| self.chance(passed) < RARE);
                let more = missing
                    .map(|runs| format!("; it counts as fixed after {}", plural(runs, "more passing run")));
                (Gone::NotSeen, format!("; another build passed {passed}{}", more.unwrap_or_default()))
            }
        };
        Some((gone, before + &since))
    }
}
