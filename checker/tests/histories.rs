//! Golden tests: each drawing in `tests/histories` ends with the verdict and the explanation that its check must return.
//!
//! `UPDATE_EXPECT=1 cargo test -p checker --test histories drawn` rewrites the expected output; review the difference before you commit it.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checker::{
    Anomaly, Budget, CheckError, CheckOutcome, Claim, Delivery, Finding, Observation, OwnedLock, Spec, bank,
    broadcast, causal_reverse, delivery_order, echo, growing_ids, insert_order, lease, lock, log, long_fork,
    membership, message_queue, pn_counter, protected_set, session_guarantees, set_full, stale_reads,
    total_queue, unique_ids, watch, write_skew,
};
use drawing::Drawing;
use history::History;

mod drawing;

#[test]
fn drawn_histories_get_the_expected_verdict_and_explanation() {
    let mut outcomes = Vec::new();
    let names = std::fs::read_to_string("../docs/verdicts.md").unwrap();
    for path in drawings() {
        let text = std::fs::read_to_string(&path).unwrap();
        let drawing = drawing::parse(&text);
        let findings = if drawing.check == "sessions" {
            session_guarantees(&drawing.history, &Budget::default()).unwrap()
        } else {
            vec![judge(&drawing)]
        };
        outcomes.extend(findings.iter().map(|finding| finding.result.outcome));
        for anomaly in findings.iter().flat_map(|finding| &finding.anomalies) {
            let anchor = format!(r#"<a id="{}"></a>"#, checker::verdict::anchor(anomaly.name()));
            assert!(names.contains(&anchor), "docs/verdicts.md does not explain `{}`", anomaly.name());
        }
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

fn drawings() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories");
    let mut paths: Vec<PathBuf> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

fn judge(drawing: &Drawing) -> Finding {
    let budget = Budget::default();
    match drawing.check.as_str() {
        "insert-order" => insert_order(&drawing.history, &budget).unwrap(),
        "pn-counter" => pn_counter(&drawing.history, &budget).unwrap(),
        "protected-set" => set_full(&protected_set(&drawing.history), &budget).unwrap(),
        "stale-reads" => stale_reads(STALENESS, &drawing.history, &budget).unwrap(),
        "total-queue" => total_queue(Delivery::Once, &drawing.history, &budget).unwrap(),
        "total-queue unstated" => total_queue(Delivery::Unstated, &drawing.history, &budget).unwrap(),
        "total-queue at-least-once" => total_queue(Delivery::AtLeastOnce, &drawing.history, &budget).unwrap(),
        name => match CHECKS.iter().find(|(check, _)| *check == name) {
            Some((_, check)) => check(&drawing.history, &budget).unwrap(),
            None if let Some(lock) = OwnedLock::find(name) => lock.judge(&drawing.history, &budget).unwrap(),
            None => {
                let (name, claim) = name.split_once(' ').unwrap_or((name, "linearizable"));
                let spec: Spec = name.parse().unwrap_or_else(|error| panic!("{error}"));
                let claim: Claim = claim.parse().unwrap_or_else(|error| panic!("{error}"));
                claim.judge(spec, &drawing.history, &budget).unwrap().remove(0)
            }
        },
    }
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
    let mut text = String::new();
    let outcome = format!("{:?}", finding.result.outcome).to_lowercase();
    match &finding.result.note {
        Some(note) => writeln!(text, "{outcome} ({note})").unwrap(),
        None => writeln!(text, "{outcome}").unwrap(),
    }
    for anomaly in &finding.anomalies {
        let Anomaly { kind, title, operations, explanation, .. } = anomaly;
        let wrong = anomaly.contradiction.map_or_else(String::new, |index| format!(", wrong is {index}"));
        writeln!(text, "\n{title} ({kind}) {operations:?}{wrong}\n{explanation}").unwrap();
        anomaly
            .definition
            .iter()
            .chain(&anomaly.details)
            .for_each(|line| writeln!(text, "  {line}").unwrap());
        for Observation { operation, has, lacks } in &anomaly.observations {
            writeln!(text, "  #{operation} has {has:?}, lacks {lacks:?}").unwrap();
        }
    }
    text
}
