//! What has detected a bug, and whether a later run has executed that: its test, its assertion or its check.
//!
//! A run in which that is skipped, renamed or removed cannot pass for the bug. A suite can have thousands of tests, so a result
//! does not list what has run. It names the symptoms of the record that it has [`Missed`], and the [`Detector`]s of its own.

mod test_names;

use std::collections::BTreeMap;

use checker::assertions::{self, covers};
use checker::commands::cases::TestCount;
use checker::symptom::{MIGRATION_FAILED, REFUSED_FUNCTION};
use history::assertions::{Entry, Kind, State};
use judge::executed::{CommandTests, Executed};
use judge::incident::Incident;
use judge::ledger::{self, Ledger, Subject};
use judge::run_health;
use serde::{Deserialize, Serialize};

use self::test_names::PassedTests;
use super::bug::Bug;
use super::plan::PlannedRun;
use super::summary::Row;
use super::symptom::Symptom;

/// So many symptoms of one kind are listed. A run that misses more has missed the whole kind.
const MOST_LISTED: usize = 20;

/// The kinds whose checks can have an entry in the ledger only if they fail.
const SILENT_KINDS: [&str; 3] = [MIGRATION_FAILED, REFUSED_FUNCTION, checker::wrong_bytes::KIND];

/// What has reported the symptoms of one kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detector {
    pub kind: String,
    #[serde(flatten)]
    pub source: Source,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "by", rename_all = "kebab-case")]
pub enum Source {
    Check {
        name: String,
    },
    Assertion {
        /// What a run without the failure reports of it. `None` if it is reported only when it fails.
        least: Option<State>,
    },
    Command {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        count: Option<TestCount>,
        /// Those that are named after a message of the command, and not after a test.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        symptoms: Vec<Symptom>,
    },
}

/// Symptoms of the record that a run could not have had.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missed {
    pub kind: String,
    /// Empty for all of the kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub symptoms: Vec<Symptom>,
    pub because: Absence,
}

/// What a run lacks for a symptom. It is displayed as a clause about the bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum Absence {
    #[strum(to_string = "its test did not run: it is not among the passed tests")]
    Test,
    #[strum(to_string = "its test did not run: its command was removed, or has never passed")]
    Command,
    #[strum(
        to_string = "its test did not run, or another one that the numbers of tests cannot tell from it. \
                         Let the runner name its passed tests, with `-v` or in a JUnit file"
    )]
    Count,
    #[strum(to_string = "its test did not run, or the runner does not show it. \
                         Let the runner name its passed tests, with `-v` or in a JUnit file")]
    Names,
    #[strum(to_string = "its assertion was not evaluated")]
    Assertion,
    #[strum(to_string = "its check did not run")]
    Check,
}

/// What one run has executed.
pub struct Exercised {
    ledger: Ledger,
    /// By the kind of their failures.
    commands: BTreeMap<String, (CommandTests, PassedTests)>,
    assertions: BTreeMap<String, Reported>,
}

/// What a run has reported of the assertions with one kind of failure.
#[derive(Clone, Copy)]
struct Reported {
    must_be_hit: bool,
    least: State,
    greatest: State,
}

impl Exercised {
    /// `aliases` gives the other forms that a kind or a name can have in the record, where its secrets may be hidden.
    pub fn new(
        ledger: Ledger,
        executed: Executed,
        entries: &[Entry],
        aliases: &dyn Fn(&str) -> Vec<String>,
    ) -> Self {
        let forms = |text: &str| aliases(text).into_iter().chain([text.to_owned()]);

        let mut commands = BTreeMap::new();
        for (name, tests) in executed.commands {
            let passed = PassedTests::new(tests.passed.iter().flat_map(|test| forms(test)));
            commands.insert(format!("{}:{name}", checker::commands::FAILED), (tests, passed));
        }

        let mut by_kind = BTreeMap::new();
        for entry in entries {
            let Entry::Assertion(report) = entry else { continue };
            if report.kind.is_goal() {
                continue;
            }

            for kind in forms(&assertions::anomaly_kind(&report.id)) {
                let first = Reported { must_be_hit: false, least: report.state, greatest: report.state };
                let all = by_kind.entry(kind).or_insert(first);
                all.must_be_hit |= report.kind == Kind::Always;
                all.least = all.least.min(report.state);
                all.greatest = all.greatest.max(report.state);
            }
        }
        Self { ledger, commands, assertions: by_kind }
    }

    /// Those of the violations of this run.
    pub fn detectors(&self, incidents: &[Incident]) -> Vec<Detector> {
        let mut by_kind: BTreeMap<&str, Vec<&Incident>> = BTreeMap::new();
        for incident in incidents.iter().filter(|incident| !incident.id.is_empty()) {
            by_kind.entry(&incident.symptom.kind).or_default().push(incident);
        }

        let mut all = Vec::new();
        for (kind, own) in by_kind {
            let sources = self.sources(kind, &own).into_iter();
            all.extend(sources.map(|source| Detector { kind: kind.to_owned(), source }));
        }
        all
    }

    fn sources(&self, kind: &str, incidents: &[&Incident]) -> Vec<Source> {
        if covers(checker::commands::FAILED, kind) {
            let Some((tests, _)) = self.commands.get(kind) else { return Vec::new() };
            let symptoms = incidents.iter().map(|incident| &incident.symptom);
            let messages = symptoms.filter(|one| !one.name.is_empty() && !tests.failed.contains(&one.name));
            let symptoms = internal::lists::distinct(messages.cloned());
            return vec![Source::Command { count: tests.count, symptoms }];
        }

        if let Some(reported) = self.assertions.get(kind) {
            // A repaired program does not reach an `unreachable`, and only some SDKs declare it.
            let declared = (reported.least == State::Declared).then_some(State::Declared);
            let least = if reported.must_be_hit { Some(State::Satisfied) } else { declared };
            return vec![Source::Assertion { least }];
        }

        let has_found = |entry: &&ledger::Entry| match &entry.state {
            ledger::State::Violated { anomalies } => incidents.iter().any(|one| anomalies.contains(&one.id)),
            _ => false,
        };
        let checks = Vec::from_iter(self.ledger.entries.iter().filter(has_found).filter_map(check_of));
        if SILENT_KINDS.contains(&kind) || checks.iter().any(|name| can_lack_entry(name)) {
            return Vec::new();
        }
        checks.into_iter().map(|name| Source::Check { name: name.to_owned() }).collect()
    }

    /// The symptoms of these bugs, or parts of bugs, for which this run proves nothing.
    pub fn missed<'a>(&self, bugs: impl IntoIterator<Item = &'a Bug>) -> Vec<Missed> {
        let mut groups: BTreeMap<(&str, Absence), Vec<Symptom>> = BTreeMap::new();
        for bug in bugs {
            for symptom in &bug.symptoms {
                let Some(absence) = self.absence(bug, symptom) else { continue };
                groups.entry((&symptom.kind, absence)).or_default().push(symptom.clone());
            }
        }

        let listed = |((kind, because), symptoms): ((&str, Absence), Vec<Symptom>)| Missed {
            kind: kind.to_owned(),
            symptoms: if symptoms.len() > MOST_LISTED { Vec::new() } else { symptoms },
            because,
        };
        groups.into_iter().map(listed).collect()
    }

    fn absence(&self, bug: &Bug, symptom: &Symptom) -> Option<Absence> {
        let own = bug.detectors.iter().filter(|detector| detector.kind == symptom.kind);
        let sources = Vec::from_iter(own.map(|detector| &detector.source));

        if covers(checker::commands::FAILED, &symptom.kind) {
            return self.absence_of_test(symptom, sources.first().copied());
        }

        let reported = self.assertions.get(&symptom.kind);
        match sources[..] {
            [] => reported
                .is_some_and(|reported| reported.must_be_hit && reported.greatest == State::Declared)
                .then_some(Absence::Assertion),
            [Source::Assertion { least }] => {
                (reported.map(|reported| reported.greatest) < *least).then_some(Absence::Assertion)
            }
            _ => (!sources.iter().any(|source| self.has_result(source))).then_some(Absence::Check),
        }
    }

    /// Without a `source`, the record does not say how many tests there were, nor whether the name is that of a test.
    fn absence_of_test(&self, symptom: &Symptom, source: Option<&Source>) -> Option<Absence> {
        let Some((tests, passed)) = self.commands.get(&symptom.kind) else { return Some(Absence::Command) };

        let (count_before, can_be_test) = match source {
            Some(Source::Command { count, symptoms }) => (*count, !symptoms.contains(symptom)),
            _ => (None, tests.has_runner && symptom.outline.is_empty()),
        };
        let is_test = can_be_test && !symptom.name.is_empty();

        match (tests.count, count_before) {
            _ if is_test && passed.has(&symptom.name) => None,
            _ if is_test && tests.names_all => Some(Absence::Test),
            _ if !tests.has_ended => Some(Absence::Command),
            // A new test can take the place of a skipped one.
            (Some(now), Some(before)) => {
                (now.ran < before.ran || now.skipped > before.skipped).then_some(Absence::Count)
            }
            (Some(now), None) => (is_test && now.skipped > 0).then_some(Absence::Count),
            (None, _) => is_test.then_some(Absence::Names),
        }
    }

    fn has_result(&self, source: &Source) -> bool {
        let Source::Check { name } = source else { return false };
        self.ledger
            .entries
            .iter()
            .any(|entry| check_of(entry) == Some(name.as_str()) && entry.lack().is_none())
    }
}

fn check_of(entry: &ledger::Entry) -> Option<&str> {
    match &entry.subject {
        Subject::Check { name } => Some(name),
        _ => None,
    }
}

/// Whether a check of the nodes that has found nothing may have no entry, as with an empty log.
fn can_lack_entry(check: &str) -> bool {
    run_health::NAMES.contains(&check) && check != run_health::REPLICAS
}

impl Row {
    /// Why it proves nothing about a symptom of the record, if it has not executed what detects that.
    pub(super) fn absence_of(&self, symptom: &Symptom) -> Option<Absence> {
        let is_meant = |missed: &&Missed| {
            missed.kind == symptom.kind && (missed.symptoms.is_empty() || missed.symptoms.contains(symptom))
        };
        Some(self.result.as_ref()?.missed.iter().find(is_meant)?.because)
    }
}

impl Detector {
    /// Those of these symptoms. A record hides only the secrets of its own symptoms, so it must not name others.
    pub(super) fn of_symptoms<'a>(
        all: impl IntoIterator<Item = &'a Self>,
        symptoms: &[Symptom],
    ) -> Vec<Self> {
        let is_own = |detector: &&Self| symptoms.iter().any(|symptom| symptom.kind == detector.kind);
        let mut own = Vec::from_iter(all.into_iter().filter(is_own).cloned());

        for detector in &mut own {
            if let Source::Command { symptoms: messages, .. } = &mut detector.source {
                messages.retain(|message| symptoms.contains(message));
            }
        }
        own
    }
}

impl Bug {
    /// Whether a run can count towards its repair.
    pub fn is_tested_by(&self, run: &PlannedRun) -> bool {
        run.cell.name == self.cell || self.is_repeated_by(run)
    }

    /// Why a run proves nothing about it, if that has not executed its test, assertion or check.
    pub fn absence_in(&self, row: &Row) -> Option<Absence> {
        self.symptoms.iter().find_map(|symptom| row.absence_of(symptom))
    }

    /// The same for the runs of a night. One that decided nothing has another reason for what it lacks.
    pub(super) fn absence_in_all(&self, rows: &[Row]) -> Option<Absence> {
        let own = rows.iter().filter(|row| self.is_tested_by(&row.planned) && row.status.is_decided());
        own.filter_map(|row| self.absence_in(row)).min()
    }
}
