//! The record that the campaigns of one name carry from night to night. Only [`Past::after`] adds a night to it.
//!
//! Guarantees: a symptom that no open bug has starts a new bug. A bug leaves only after it was reported as fixed, flaky or no
//! longer tested.

use std::collections::{BTreeMap, BTreeSet};

use checker::RunOutcome;
use checker::assertions::{self, covers};
use internal::lists::Order;
use jiff::ToSpan;
use jiff::civil::Date;
use judge::build::Change;
use judge::campaign_link::Started;
use judge::run_health::{NOT_RECOVERED, NOT_STARTED};
use serde::{Deserialize, Serialize};

use super::bug::{Bug, Gone, Pass};
use super::by_cell::ByCell;
use super::crash_time::CrashTime;
use super::outline::may_be;
use super::plan::{PlanHeader, PlannedRun};
use super::summary::{Row, Status, by_cell};
use super::symptom::{RunSymptom, Symptom};

/// For how many days a closed bug is remembered, and every failed run is repeated.
pub const REMEMBERED_DAYS: i64 = 14;
/// For how many days the last passing campaign of a cell is remembered.
const PASSED_DAYS: i64 = 60;
/// For how many days the time that a crash test needs is remembered.
const CRASH_TIME_DAYS: i64 = 7;

/// What earlier campaigns found. In a summary this includes the campaign itself.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Past {
    #[serde(rename = "failures", skip_serializing_if = "Vec::is_empty")]
    pub bugs: Vec<Bug>,
    /// The date of the last campaign in which a cell passed, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub passed: BTreeMap<String, Date>,
    /// The commit of that campaign.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub passed_commits: BTreeMap<String, String>,
    /// The last build of which nodes started, by the name of the target.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub started: BTreeMap<String, Started>,
    /// The workloads, faults and variations that have run on that build, by the name of the target.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tested: BTreeMap<String, BTreeSet<String>>,
    /// By the name of the target and the number of nodes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub crash_times: BTreeMap<String, CrashTime>,
}

impl Past {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The record of a plan with its campaign added. `runs` includes those without a result.
    pub fn after(plan: &PlanHeader, runs: &[Row]) -> Self {
        let mut past = plan.past.clone();
        past.bugs = plan.past.parts().cloned().collect();
        past.forget(plan.date);
        for bug in &mut past.bugs {
            bug.is_new = false;
            bug.remark.clear();
        }

        let mut found = RunSymptom::all(plan, runs);
        found.retain(RunSymptom::is_recorded);
        past.fill_outlines(plan, &found);
        past.assign(plan, &found);
        past.bugs = past.bugs.into_iter().flat_map(|part| part.split(&found, runs)).collect();

        let by_cell = ByCell::of(runs);
        for bug in &mut past.bugs {
            let own = Vec::from_iter(found.iter().filter(|one| bug.has(one)));
            if own.is_empty() {
                bug.miss(plan, &by_cell);
            } else {
                bug.appear(plan, &own, &by_cell);
            }
            if bug.is_new {
                bug.remark = plan.past.on_same_build(bug, &own).unwrap_or_default();
            }
        }

        past.bugs = Bug::joined(past.bugs);
        past.add_builds(plan, runs);
        past.add_crash_times(plan, runs);
        past
    }

    /// Adds the open symptoms that only another record has. The next campaign retests them.
    pub fn add_open_bugs_of(&mut self, other: &Self) {
        let lacking = other.parts().filter(|part| part.closed.is_none()).filter_map(|part| {
            let symptoms = part.symptoms.iter().filter(|one| self.bug_with(&part.target, one).is_none());
            let symptoms = Vec::from_iter(symptoms.cloned());
            let state = part.state.or(Some(Gone::NotRetested));
            (!symptoms.is_empty()).then(|| Bug { state, ..part.with_symptoms(symptoms) })
        });
        self.bugs = Bug::joined(self.parts().cloned().chain(lacking).collect());
    }

    /// The part of a bug that has the symptom.
    pub fn bug_of(&self, one: &RunSymptom<'_>) -> Option<&Bug> {
        self.bug_with(&one.cell().target, &one.symptom).filter(|_| !one.is_doubt())
    }

    pub fn bug_with(&self, target: &str, symptom: &Symptom) -> Option<&Bug> {
        let own = || self.parts().filter(|part| part.target == target);
        own().find(|part| part.symptoms.contains(symptom)).or_else(|| own().find(|part| part.covers(symptom)))
    }

    /// The parts of the bugs with their smallest runs: first those that were not retested, and last the closed ones.
    pub fn to_repeat(&self) -> Vec<(&Bug, &PlannedRun)> {
        let mut all = Vec::from_iter(self.parts().filter_map(|bug| Some((bug, bug.run.as_ref()?))));
        all.order_by_key(|(bug, _)| {
            (bug.state != Some(Gone::NotRetested), bug.closed.is_some(), bug.retests)
        });
        all
    }

    /// Gives each symptom to a bug. New symptoms are one bug if they resemble each other, or have the same smallest run. Its retests count
    /// as that run. A crash and a wrong result in one run are two bugs, because accepting one must not accept the other.
    fn assign(&mut self, plan: &PlanHeader, found: &[RunSymptom<'_>]) {
        let has_returned = |bug: &mut Bug| bug.fixed.is_some() && found.iter().any(|one| bug.has(one));
        let returned = Vec::from_iter(self.bugs.extract_if(.., has_returned));

        // With the status of their first symptom, because a known bug must not absorb another one.
        let mut new: Vec<(Status, Bug)> = Vec::new();
        for one in found {
            let mut all = self.bugs.iter_mut().chain(new.iter_mut().map(|(_, bug)| bug));
            if let Some(bug) = all.find(|bug| bug.has(one)) {
                bug.add_symptom(&one.symptom);
                continue;
            }

            let fixed = returned.iter().find(|old| old.has(one));
            let is_same = |(status, bug): &&mut (Status, Bug)| {
                let is_beside = bug
                    .run
                    .as_ref()
                    .is_some_and(|run| plan.origin_of(run) == plan.origin_of(&one.row.planned));
                let resembles = |own: &Symptom| {
                    own.resembles(&one.symptom) || may_be(own, &one.symptom) || may_be(&one.symptom, own)
                };
                let is_alike = || bug.symptoms.iter().any(resembles);
                let keeps_id = fixed.is_none_or(|fixed| fixed.id == bug.id);
                *status == one.status
                    && bug.target == one.cell().target
                    && keeps_id
                    && !bug.symptoms.iter().any(|own| are_independent(own, &one.symptom))
                    && (is_beside || is_alike())
            };
            if let Some((_, bug)) = new.iter_mut().find(is_same) {
                bug.add_symptom(&one.symptom);
                continue;
            }

            let mut bug = Bug::new(plan, one);
            if let Some(fixed) = fixed {
                bug.id.clone_from(&fixed.id);
                bug.fixed_before = fixed.fixed;
            }
            new.push((one.status, bug));
        }
        self.bugs.extend(new.into_iter().map(|(_, bug)| bug));
    }

    /// Why a new bug was not found before, if an earlier campaign has tested its build.
    fn on_same_build(&self, bug: &Bug, found: &[&RunSymptom<'_>]) -> Option<String> {
        let tested = self.tested.get(&bug.target)?;
        if self.started.get(&bug.target)?.build.change_of_build(&bug.build) != Change::Nothing {
            return None;
        }

        let untested = |one: &&RunSymptom<'_>| {
            let parts = one.cell().ingredients().into_iter().filter(|part| !tested.contains(*part));
            Vec::from_iter(parts.map(|part| format!("`{part}`")))
        };
        Some(match found.iter().map(untested).min_by_key(Vec::len)? {
            parts if parts.is_empty() => "The last campaign tested the same build.".to_owned(),
            parts => format!("The build is the same, but {} had not run on it before.", parts.join(", ")),
        })
    }

    fn add_builds(&mut self, plan: &PlanHeader, runs: &[Row]) {
        for (cell, rows) in by_cell(runs) {
            let has_bug = rows
                .iter()
                .flat_map(|row| RunSymptom::of_run(plan, row))
                .any(|one| one.is_recorded() || one.is_doubt());
            if !has_bug && rows.iter().any(|row| row.status == Status::Passed) {
                self.passed.insert(cell.to_owned(), plan.date);
                self.passed_commits.insert(cell.to_owned(), plan.commit().to_owned());
            }
        }

        for row in runs.iter().filter(|row| has_started(row)) {
            let cell = &row.planned.cell;
            let build = row.build(plan.commit()).unwrap_or_default();
            let tested = self.tested.entry(cell.target.clone()).or_default();

            let before = self.started.get(&cell.target);
            if before.is_some_and(|before| before.build.change_of_build(&build) != Change::Nothing) {
                tested.clear();
            }
            tested.extend(cell.ingredients().into_iter().map(str::to_owned));
            self.started.insert(cell.target.clone(), Started { date: plan.date, build });
        }
    }

    fn add_crash_times(&mut self, plan: &PlanHeader, runs: &[Row]) {
        let cells = runs.iter().map(|row| (CrashTime::key(&row.planned.cell), &row.planned.cell));
        for (key, cell) in BTreeMap::from_iter(cells) {
            self.crash_times.extend(CrashTime::after(plan, runs, cell).map(|time| (key, time)));
        }

        let oldest = plan.date.saturating_sub(CRASH_TIME_DAYS.days());
        self.crash_times.retain(|_, time| time.date > oldest);
    }

    fn forget(&mut self, today: Date) {
        self.bugs.retain(|bug| bug.closed.is_none_or(|closed| is_within(closed, REMEMBERED_DAYS, today)));
        self.passed.retain(|_, then| is_within(*then, PASSED_DAYS, today));
        self.passed_commits.retain(|cell, _| self.passed.contains_key(cell));
        self.started.retain(|_, started| is_within(started.date, PASSED_DAYS, today));
        self.tested.retain(|target, _| self.started.contains_key(target));
    }
}

impl Bug {
    /// Whether this symptom is a crash that a stored record has joined with an anomaly of the history. It keeps its id, but is
    /// accepted separately.
    pub fn has_apart(&self, symptom: &Symptom) -> bool {
        is_crash(symptom) && self.symptoms.iter().any(is_of_history)
    }
}

impl PlanHeader {
    /// The last campaign before this plan in which a cell passed.
    pub(super) fn last_pass(&self, cell: &str) -> Option<Pass> {
        let date = *self.past.passed.get(cell)?;
        let commit = self.past.passed_commits.get(cell);
        Some(Pass { date, commit: commit.cloned().unwrap_or_default() })
    }
}

/// Whether one symptom is a crash, and the other an anomaly of the history.
fn are_independent(one: &Symptom, other: &Symptom) -> bool {
    is_crash(one) && is_of_history(other) || is_crash(other) && is_of_history(one)
}

fn is_crash(symptom: &Symptom) -> bool {
    matches!(symptom.kind.as_str(), "crash" | "restart-failed" | NOT_STARTED)
}

/// Checks of the user name their own kinds, so this lists the others: what a node says, and what its crash does to the cluster.
fn is_of_history(symptom: &Symptom) -> bool {
    let is_report = symptom.kind == "forbidden-log" || covers(assertions::FAILED, &symptom.kind);
    let is_outage = symptom.rank() == Symptom::of_kind(NOT_RECOVERED).rank();
    !is_crash(symptom) && !is_report && !is_outage
}

pub(super) fn is_within(then: Date, days: i64, today: Date) -> bool {
    then.checked_add(days.days()).is_ok_and(|end| today <= end)
}

pub(super) fn has_started(row: &Row) -> bool {
    let result = row.result.as_ref().filter(|result| result.outcome != RunOutcome::Infrastructure);
    result.is_some_and(|result| result.kind.as_deref() != Some(NOT_STARTED))
}
