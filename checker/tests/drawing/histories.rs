//! Golden tests: each drawing in `tests/histories` ends with the verdict and the explanation that its check must return.
//!
//! `UPDATE_EXPECT=1 cargo test --release -p checker --test integration drawn` rewrites the expected output; review the difference before you commit it.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checker::{
    Anomaly, Budget, CheckError, CheckOutcome, Claim, Delivery, Finding, Observation, OwnedLock, bank,
    broadcast, causal_reverse, delivery_order, echo, glossary, growing_ids, insert_order, lease, lock, log,
    long_fork, membership, message_queue, pn_counter, session_guarantees, set_full, stale_reads, total_queue,
    unique_ids, watch, write_skew,
};

use history::History;

use crate::drawing::{self, Drawing};

#[test]
fn drawn_histories_get_the_expected_verdict_and_explanation() {
    let mut outcomes = Vec::new();
    for path in drawings() {
        let text = std::fs::read_to_string(&path).unwrap();
        let drawing = drawing::parse(&text);
        let findings = judge(&drawing, &Budget::default()).unwrap();
        outcomes.extend(findings.iter().map(|finding| finding.result.outcome));
        findings.iter().for_each(assert_explained);
        let found = findings.iter().map(show).collect::<Vec<_>>().join("\n");
        expect_test::expect_file![path].assert_eq(&format!("{}\n---\n{found}", drawing.picture));
    }
    for outcome in [CheckOutcome::Valid, CheckOutcome::Violation, CheckOutcome::Unknown] {
        assert!(outcomes.contains(&outcome), "no drawing is {outcome:?}");
    }
}

#[test]
fn no_history_is_valid_without_time_or_memory() {
    let time = Budget { time: Duration::ZERO, ..Budget::default() };
    let memory = Budget { memory_bytes: 1, ..Budget::default() };
    for path in drawings() {
        let drawing = drawing::parse(&std::fs::read_to_string(&path).unwrap());
        let Some((_, check)) = CHECKS.iter().find(|(name, _)| *name == drawing.check) else { continue };
        for budget in [&time, &memory] {
            let outcome = check(&drawing.history, budget).unwrap().result.outcome;
            assert_ne!(outcome, CheckOutcome::Valid, "{} with {budget:?}", path.display());
        }
    }
}

fn assert_explained(finding: &Finding) {
    let check = &finding.result.name;
    let is_level = check.parse::<Claim>().is_ok();
    assert!(is_level || glossary::check(check).is_some(), "the glossary lacks the check `{check}`");

    for anomaly in &finding.anomalies {
        let name = anomaly.name();
        assert!(glossary::explains(name, &anomaly.kind), "the glossary lacks `{name}` ({})", anomaly.kind);
    }
}

fn drawings() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

pub(super) fn judge(
    Drawing { check, history, .. }: &Drawing,
    budget: &Budget,
) -> Result<Vec<Finding>, CheckError> {
    let finding = match check.as_str() {
        "sessions" => return session_guarantees(history, budget),
        "insert-order" => insert_order(history, budget),
        "pn-counter" => pn_counter(history, budget),
        "stale-reads" => stale_reads(STALENESS, history, budget),
        "total-queue" => total_queue(Delivery::Once, history, budget),
        "total-queue unstated" => total_queue(Delivery::Unstated, history, budget),
        "total-queue at-least-once" => total_queue(Delivery::AtLeastOnce, history, budget),
        name if let Some((_, check)) = CHECKS.iter().find(|(of, _)| *of == name) => check(history, budget),
        name if let Some(lock) = OwnedLock::find(name) => lock.judge(history, budget),
        name => {
            let (spec, claim) = name.split_once(' ').unwrap_or((name, "linearizable"));
            return claim.parse::<Claim>().unwrap().judge(spec.parse().unwrap(), history, budget);
        }
    };
    Ok(vec![finding?])
}

/// The bound of staleness in drawings for `stale-reads`.
const STALENESS: Duration = Duration::from_secs(1);

type Check = fn(&History, &Budget) -> Result<Finding, CheckError>;

/// The checks without parameters.
const CHECKS: [(&str, Check); 16] = [
    ("bank", bank),
    ("broadcast", broadcast),
    ("causal-reverse", causal_reverse),
    ("delivery-order", delivery_order),
    ("echo", echo),
    ("growing-ids", growing_ids),
    ("lease", lease),
    ("lock", lock),
    ("log", log),
    ("long-fork", long_fork),
    ("membership", membership),
    ("message-queue", message_queue),
    ("set-full", set_full),
    ("unique-ids", unique_ids),
    ("watch", watch),
    ("write-skew", write_skew),
];

fn show(finding: &Finding) -> String {
    let note = finding.result.note.as_ref().map_or_else(String::new, |note| format!(" ({note})"));
    let mut text = format!("{:?}", finding.result.outcome).to_lowercase() + &note + "\n";
    for anomaly in &finding.anomalies {
        let Anomaly { kind, title, operations, explanation, definition, details, .. } = anomaly;
        let wrong = anomaly.contradiction.map_or_else(String::new, |index| format!(", wrong is {index}"));
        writeln!(text, "\n{title} ({kind}) {operations:?}{wrong}\n{explanation}").unwrap();
        definition.iter().chain(details).for_each(|line| writeln!(text, "  {line}").unwrap());
        for Observation { operation, has, lacks } in &anomaly.observations {
            writeln!(text, "  #{operation} has {has:?}, lacks {lacks:?}").unwrap();
        }
    }
    text
}
