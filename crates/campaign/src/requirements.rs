//! What the ledger of a run leaves open besides its failures, and which other runs make up for that.
//!
//! **A run makes up for another one only by showing the same requirement.** A known failure excuses only itself.

use checker::RunOutcome;
use checker::assertions::covers;
use checker::symptom::TORN_WRITE_REFUSAL;
use judge::ledger::{Entry, Lack, State, Subject};
use judge::requirement::{Requirement, Step};
use judge::run_health::NOT_STARTED;

use super::baseline::Purpose;
use super::exploration::Approach;
use super::past::has_started;
use super::plan::{PlanHeader, RunResult};
use super::retests::MOST_IN_VAIN;
use super::summary::{Row, Status, group_by};
use super::symptom::IncidentSummary;

impl RunResult {
    /// The worst entry that counts against it even if all its failures are known.
    pub fn unexplained_lack(&self) -> Option<&Entry> {
        self.ledger.unexplained().next()
    }

    /// The open entries of its ledger. A command that fails lacks its success, but has tested as much as one that passes.
    pub fn lacks(&self) -> impl Iterator<Item = &Entry> {
        let is_lack = |entry: &&Entry| match (entry.lack(), &entry.subject) {
            (
                Some(Lack::Blocked { by, anomaly: Some(_), .. }),
                Subject::Requirement { requirement: Requirement::Command { .. } },
            ) => !covers(checker::commands::FAILED, by),
            (lack, _) => lack.is_some(),
        };
        self.ledger.entries.iter().filter(is_lack)
    }

    /// A check that is violated has examined enough too.
    fn has_shown(&self, subject: &Subject) -> bool {
        let mut own = self.ledger.entries.iter().filter(|entry| entry.subject == *subject).peekable();
        own.peek().is_some() && own.all(|entry| !matches!(entry.state, State::Open { .. }))
    }

    /// Whether it is an upgrade that has run its course, and has read the data of the baseline.
    pub(super) fn has_met_old_data(&self) -> bool {
        [Step::Upgrade.into(), Requirement::OldData]
            .into_iter()
            .all(|requirement| self.has_shown(&requirement.into()))
    }

    /// Whether it may have had a symptom of this kind that it does not name.
    pub(super) fn may_omit(&self, kind: &str) -> bool {
        let mut symptoms = self.anomalies.iter().map(|one| &one.symptom);
        symptoms.any(|symptom| symptom.is_unlisted() || symptom.is_unnamed_test() && symptom.kind == kind)
    }

    /// A crash test calls the same exit a refusal or a crash, depending on whether the state fails in another way too.
    fn has_exit_in_place_of(&self, kind: &str) -> bool {
        let has = |kind: &str| self.kinds.iter().any(|own| own == kind);
        match kind {
            "crash" => has(TORN_WRITE_REFUSAL) && !has(kind),
            TORN_WRITE_REFUSAL => has("crash") && !has(kind),
            _ => false,
        }
    }

    /// Whether a function has been tried, and has never worked. No budget and no choice of a workload explains that.
    fn has_never_served(&self, entry: &Entry) -> bool {
        let Subject::Function { name, under_faults: false } = &entry.subject else { return false };
        let requests = self.figures.failed_requests.as_ref().and_then(|all| all.get(name));

        matches!(entry.lack(), Some(Lack::TooFew { found: 0, .. }))
            && requests.is_some_and(|requests| requests.fails_more_than(Default::default()))
    }
}

/// Whether more of the same test could close the entry.
pub(super) fn is_low_coverage(entry: &Entry) -> bool {
    match entry.lack() {
        Some(Lack::Unseen | Lack::TooFew { .. } | Lack::Unmet | Lack::Idle | Lack::Blocked { .. }) => true,
        Some(Lack::Interrupted) | None => true,
        Some(
            Lack::Untested
            | Lack::Unanswered
            | Lack::MissingFault
            | Lack::Undecided
            | Lack::Starved
            | Lack::Unfinished
            | Lack::FailedFast
            | Lack::Broken,
        ) => false,
    }
}

/// A clause.
pub fn name_of(subject: &Subject) -> String {
    match subject {
        Subject::Requirement { requirement } => requirement.to_string(),
        Subject::Function { name, under_faults: false } => format!("enough `{name}` succeed"),
        Subject::Function { name, under_faults: true } => format!("enough `{name}` succeed under faults"),
        Subject::Fault { name } => format!("`{name}` is verified"),
        Subject::Check { name } => format!("the check `{name}` has a result"),
        Subject::Stated | Subject::Wait | Subject::Harness | Subject::End => "the run is complete".to_owned(),
    }
}

impl Row {
    /// Whether it has met all its requirements, and has no failure but known ones.
    pub fn is_green(&self) -> bool {
        match (self.status, &self.result) {
            (Status::Known, Some(result)) => result.lacks().all(|entry| self.labels.forgives(result, entry)),
            (status, _) => status == Status::Passed,
        }
    }

    /// Whether it has tested enough to show a symptom of this kind. Other violations do not keep it from that.
    pub(super) fn could_show(&self, kind: &str) -> bool {
        if kind == NOT_STARTED {
            return has_started(self);
        }
        let Some(result) = &self.result else { return false };
        if Status::of_code(result.code) == Status::Passed && result.doubts.is_empty() {
            return true;
        }

        // A doubt with a symptom hides only its own kind, unless it fails the run.
        let is_harmless = |doubt: &IncidentSummary| {
            doubt.has_symptom() && self.status >= Status::Known && doubt.symptom.kind != kind
        };
        let has_failed = result.outcome == RunOutcome::Violation || !result.doubts.is_empty();
        has_failed
            && result.lacks().next().is_none()
            && result.doubts.iter().all(is_harmless)
            && !result.may_omit(kind)
            && !(self.status == Status::Failed && result.has_exit_in_place_of(kind))
    }

    /// Its result, if its figures say something about its build.
    pub(super) fn measured(&self) -> Option<&RunResult> {
        self.result.as_ref().filter(|_| has_started(self) && !self.is_cut_off())
    }

    /// Whether the user has asked for its requirements. Those of a variant are only the choice of an exploration.
    pub(super) fn is_as_described(&self) -> bool {
        self.planned.step.as_ref().is_none_or(|step| step.approach == Approach::Default)
    }

    fn shows(&self, other: &Row, entry: &Entry) -> bool {
        let Some(result) = &self.result else { return false };

        // A run without the fault that causes a known failure says nothing about what that failure hides.
        let has_faults =
            || other.planned.cell.nemesis.iter().all(|fault| self.planned.cell.nemesis.contains(fault));
        let is_comparable = match &entry.subject {
            _ if matches!(entry.lack(), Some(Lack::Blocked { .. })) && !has_faults() => false,
            Subject::Stated => false,
            Subject::Requirement { requirement: Requirement::Workload | Requirement::Results } => {
                self.planned.cell.workload == other.planned.cell.workload
            }
            _ => true,
        };

        // Some entries name what a seed has chosen, such as the nodes of an outage.
        let is_same_test = self.planned.cell.name == other.planned.cell.name;
        is_comparable && result.has_shown(&entry.subject)
            || is_same_test && self.status.is_decided() && result.lacks().next().is_none()
    }
}

/// An entry that no run of its target has closed.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Unshown<'a> {
    pub row: &'a Row,
    pub entry: &'a Entry,
}

impl<'a> Unshown<'a> {
    /// Joins the ledgers of the runs of one target. It has each subject once.
    pub(super) fn among(rows: &[&'a Row]) -> Vec<Self> {
        let is_planned_test = |row: &&Row| row.is_as_described() && row.planned.purpose.is_none();
        let has_had_its_time =
            rows.iter().any(|row| is_planned_test(row) && row.result.is_some() && !row.is_cut_off());

        let mut all: Vec<Self> = Vec::new();
        for &row in rows.iter().filter(|row| matches!(row.status, Status::LowCoverage | Status::Known)) {
            let Some(result) = row.result.as_ref().filter(|_| row.planned.purpose != Some(Purpose::Speed))
            else {
                continue;
            };

            // The budget always ends in some run, which matters only if the target has no other default run.
            let is_owed =
                row.is_as_described() && (!row.is_cut_off() || is_planned_test(&row) && !has_had_its_time);
            for entry in result.lacks().filter(|entry| !row.labels.forgives(result, entry)) {
                let one = Self { row, entry };
                let is_listed = |other: &Self| {
                    other.entry.subject == entry.subject
                        && other.blocker().is_some() == one.blocker().is_some()
                };

                let counts = is_owed || result.has_never_served(entry);
                if counts && !all.iter().any(is_listed) && !rows.iter().any(|other| other.shows(row, entry)) {
                    all.push(one);
                }
            }
        }
        all
    }

    /// Those that a known failure has blocked, among the runs of the tested build.
    pub(super) fn blocked(rows: impl IntoIterator<Item = &'a Row>) -> Vec<Self> {
        let own = rows.into_iter().filter(|row| !row.planned.on_baseline);
        let by_target = group_by(own, |row| &row.planned.cell.target);
        by_target.values().flat_map(|rows| Self::among(rows)).filter(|one| one.blocker().is_some()).collect()
    }

    /// How many more repeats of its run a release check makes, in case the failure does not come every time.
    pub(super) fn repeats_left<'r>(
        &self,
        plan: &PlanHeader,
        rows: impl IntoIterator<Item = &'r Row>,
    ) -> usize {
        let is_repeat =
            |row: &&Row| plan.repeats(&row.planned, &self.row.planned, false) && row.result.is_some();
        MOST_IN_VAIN.saturating_sub(rows.into_iter().filter(is_repeat).count())
    }

    /// The known failure that has blocked it.
    pub fn blocker(&self) -> Option<&'a IncidentSummary> {
        let Some(Lack::Blocked { by, anomaly, .. }) = self.entry.lack() else { return None };
        let all = &self.row.result.as_ref()?.anomalies;
        all.iter()
            .find(|one| Some(&one.id) == anomaly.as_ref())
            .or_else(|| all.iter().find(|one| one.symptom.kind == *by))
    }

    /// Whether the end of the budget may be its cause.
    pub(super) fn lacks_time(&self) -> bool {
        self.row.is_cut_off() && !self.row.result.iter().any(|result| result.has_never_served(self.entry))
    }
}
