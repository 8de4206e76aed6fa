//! The assertions that the nodes and commands of a run have reported.

use checker::Anomaly;
use checker::assertions::{anomaly_kind, tally};
use history::RunPaths;
use history::assertions::{self, Entry, Report, State};
use internal::lists::Order;

use crate::text::{grouped, plural};

/// How many assertions a table has.
pub(crate) const MAX_ROWS: usize = 500;

#[derive(Default)]
pub(crate) struct Assertions {
    pub(crate) entries: Vec<Entry>,
    /// The report that counts for each assertion: failures first, then what was not reached.
    pub(crate) rows: Vec<Report>,
}

impl Assertions {
    pub(crate) fn read(dir: &RunPaths, problems: &mut Vec<String>) -> Self {
        let entries = assertions::read(dir).unwrap_or_else(|error| {
            problems.push(format!("assertions.jsonl could not be read: {error}"));
            Vec::new()
        });

        let mut rows = Vec::from_iter(tally(&entries).iter().map(|assertion| assertion.report.clone()));
        rows.order_by_key(|row| (row.state != State::Failed, !is_missed(row), row.kind, row.message.clone()));
        Self { entries, rows }
    }

    /// The first failure of the assertion that an anomaly is about.
    pub(crate) fn failure(&self, anomaly: &Anomaly) -> Option<&Report> {
        let failed = self.rows.iter().take_while(|row| row.state == State::Failed);
        failed.filter(|row| anomaly_kind(&row.id) == anomaly.kind).min_by_key(|row| row.time)
    }

    /// ``2 of 3 `sometimes` and `reachable` assertions``, if there are any.
    pub(crate) fn reached(&self) -> Option<String> {
        let goals = Vec::from_iter(self.rows.iter().filter(|row| row.kind.is_goal()));
        let reached = goals.iter().filter(|row| !is_missed(row)).count();

        let all = plural(goals.len(), "`sometimes` or `reachable` assertion");
        (!goals.is_empty()).then(|| format!("{} of {all}", grouped(reached as u64)))
    }
}

/// Whether a run should have reached an assertion, and has not.
pub(crate) fn is_missed(report: &Report) -> bool {
    let must_be_reached = report.kind.is_goal() || report.kind == assertions::Kind::Always;
    must_be_reached && report.state < State::Satisfied
}

pub(crate) fn result(report: &Report) -> &'static str {
    match report.state {
        State::Failed => "failed",
        State::Satisfied if report.kind.is_goal() => "reached",
        State::Satisfied => "held",
        State::Declared if report.kind == assertions::Kind::Always => "not tested",
        State::Declared | State::Unsatisfied => "not reached",
    }
}

/// `5.100 s in node n1`; empty for an assertion that was only declared or never true.
pub(crate) fn first_seen(report: &Report) -> String {
    if report.state < State::Satisfied {
        String::new()
    } else {
        format!("{} in {}", report.time, report.reporter)
    }
}
