//! The coverage of a run: operations, faults, requirements and checks.

use std::collections::BTreeMap;

use checker::Verdict;

use crate::faults::fault_name;
use crate::load::{Run, is_inside, rank};
use crate::summary::check_word;
use crate::text::{bytes, clip, grouped, span};

/// How many functions are shown.
const MAX_FUNCTIONS: usize = 40;

/// Operations of one function by outcome.
pub(super) struct FunctionRow {
    pub(super) function: String,
    /// ok, fail, info, total.
    pub(super) counts: Vec<String>,
    /// The same for operations that started while a fault was active.
    pub(super) during_faults: Vec<String>,
}

/// Faults of one kind.
pub(super) struct TallyRow {
    pub(super) kind: String,
    /// Planned, skipped, injected, verified, effective.
    pub(super) counts: Vec<String>,
    /// A warning when a fault was not verified or had no effect.
    pub(super) remark: &'static str,
}

/// One check.
pub(super) struct CheckRow {
    pub(super) name: String,
    pub(super) outcome: &'static str,
    pub(super) examined: String,
    pub(super) time: String,
    pub(super) memory: String,
    pub(super) note: String,
}

/// One row per function, and the total at the end. The second value is the number of functions without a row.
pub(super) fn functions(run: &Run) -> (Vec<FunctionRow>, usize) {
    let windows = run.fault_windows();
    let mut table: BTreeMap<String, [u64; 6]> = BTreeMap::new();
    let mut sum = [0u64; 6];
    for operation in run.history.operations.iter() {
        let row = table.entry(operation.f.clone()).or_default();
        let inside = is_inside(&windows, operation.call);
        let column = rank(operation.outcome);
        for cells in [row, &mut sum] {
            cells[column] += 1;
            cells[column + 3] += u64::from(inside);
        }
    }
    let hidden = table.len().saturating_sub(MAX_FUNCTIONS);
    let mut rows: Vec<FunctionRow> =
        table.into_iter().take(MAX_FUNCTIONS).map(|(function, cells)| row(&function, cells)).collect();
    rows.push(row("total", sum));
    (rows, hidden)
}

fn row(function: &str, cells: [u64; 6]) -> FunctionRow {
    let with_sum = |cells: &[u64]| cells.iter().copied().chain([cells.iter().sum()]).map(grouped).collect();
    FunctionRow {
        function: clip(function, 60),
        counts: with_sum(&cells[..3]),
        during_faults: with_sum(&cells[3..]),
    }
}

/// One row per kind of fault.
pub(super) fn tallies(run: &Run) -> Vec<TallyRow> {
    let row = |tally: &checker::FaultTally| {
        let cells = [tally.planned, tally.skipped, tally.injected, tally.evidenced, tally.effective];
        TallyRow {
            kind: clip(fault_name(&tally.kind), 60),
            counts: cells.map(grouped).to_vec(),
            remark: if tally.evidenced < tally.injected {
                "not all verified"
            } else if tally.injected > 0 && tally.effective == 0 {
                "no effect observed"
            } else if tally.injected == 0 {
                "never injected"
            } else {
                ""
            },
        }
    };
    run.verdict.faults.iter().map(row).collect()
}

/// A measured value; a zero means that it was not measured.
fn known(number: u64, text: String) -> String {
    if number == 0 { "–".to_owned() } else { text }
}

/// One row per check.
pub(super) fn checks(verdict: &Verdict) -> Vec<CheckRow> {
    let row = |check: &checker::CheckResult| CheckRow {
        name: clip(&check.name, 60),
        outcome: check_word(check.outcome),
        examined: grouped(check.examined),
        time: known(check.duration_ms, span(history::Nanos::from_millis(check.duration_ms.min(1 << 40)))),
        memory: known(check.peak_memory_bytes, bytes(check.peak_memory_bytes)),
        note: check.note.as_deref().map_or_else(String::new, |note| clip(note, 600)),
    };
    verdict.checks.iter().map(row).collect()
}
