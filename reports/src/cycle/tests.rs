//! Checks the layout of cycles, and compares their drawings with the files in `tests/cycles`.
//!
//! `UPDATE_EXPECT=1 cargo test -p reports cycle` rewrites the files. Examine them in a browser before you commit them.

use std::path::Path;

use checker::transactions::{Versions, list_append, rw_register};
use checker::{Budget, Isolation, log};
use history::import::{Format, ReadOptions, read_history_with};
use history::operation::Pairing;
use history::{Nanos, Process};

use super::*;
use crate::plots::as_file;

/// The file names of published histories, and the kind of anomaly to draw.
const PUBLISHED: [(&str, &str); 6] = [
    ("read-skew", "G-single"),
    ("circular-information-flow", "G1c"),
    ("write-skew", "G2-item"),
    ("read-only-anomaly", "G2-item"),
    ("stale-read", "G-single-realtime"),
    ("long-fork", "G-nonadjacent"),
];

fn crate_directory() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The cycle that the checker finds in a published history.
fn published(name: &str, kind: &str) -> TransactionCycle {
    let file = crate_directory().join(format!("../checker/tests/isolation/published/{name}.edn"));
    let is_register = std::fs::read_to_string(&file).unwrap().contains("[:w ");
    let options = ReadOptions { format: Some(Format::Edn), independent: None };
    let history = read_history_with(&file, options).unwrap().0;
    let check = if is_register { rw_register } else { list_append };
    let found = check(Isolation::StrictSerializable, &history, &Budget::default()).unwrap().anomalies;
    let kinds: Vec<&str> = found.iter().map(|anomaly| anomaly.kind.as_str()).collect();
    let anomaly = found.iter().find(|anomaly| anomaly.kind == kind);
    anomaly.unwrap_or_else(|| panic!("{name} shows {kinds:?}")).cycle.clone().unwrap()
}

/// Two transactions of a log. The first polls a message of the second, and sends a message that is placed before one of the
/// second.
fn of_a_log() -> TransactionCycle {
    let events = [
        r#"{"index":0,"time":10,"type":"invoke","process":1,"f":"txn","value":[["poll"],["send","p0",7]]}"#,
        r#"{"index":1,"time":10,"type":"invoke","process":2,"f":"txn","value":[["send","p0",5],["send","p1",6]]}"#,
        r#"{"index":2,"time":90,"type":"ok","process":1,"f":"txn","value":[[["p1",0,6]],3]}"#,
        r#"{"index":3,"time":90,"type":"ok","process":2,"f":"txn","value":[4,0]}"#,
    ];
    let mut pairing = Pairing::default();
    for event in events {
        pairing.push(serde_json::from_str(event).unwrap()).unwrap();
    }
    let found = log(&pairing.finish(None), &Budget::default()).unwrap().anomalies;
    found.into_iter().find_map(|anomaly| anomaly.cycle).unwrap()
}

fn micro(f: &str, key: &str, value: &str) -> MicroOperation {
    MicroOperation { f: f.into(), key: key.into(), value: value.into(), is_cited: true }
}

/// Why the transaction at a position precedes the next one, and the micro-operations of both.
fn link(at: usize) -> (CycleReason, Option<[MicroOperation; 2]>) {
    let [zero, one, two] = [0, 1, 2].map(|element| (10 * at + 20 + element).to_string());
    let (key, old, new) = (format!("k{at}"), format!("[…,{zero}]"), format!("[…,{zero},{one}]"));
    let versions = |first: &String, next: &String, witnesses: &[u64]| Versions {
        key: key.clone(),
        first: first.clone(),
        next: next.clone(),
        witnesses: witnesses.to_vec(),
    };
    let operations = |f: [&str; 2], values: [&String; 2]| {
        Some([micro(f[0], &key, values[0]), micro(f[1], &key, values[1])])
    };
    match at % 5 {
        0 => (CycleReason::Rw(versions(&old, &one, &[])), operations(["r", "append"], [&old, &one])),
        1 => (CycleReason::Wr(versions(&one, &new, &[])), operations(["append", "r"], [&one, &new])),
        2 => (CycleReason::Process, None),
        3 => (CycleReason::Ww(versions(&one, &two, &[7, 9])), operations(["append", "append"], [&one, &two])),
        _ => (CycleReason::Realtime { end: Nanos(1_000_000), call: Nanos(3_500_000) }, None),
    }
}

/// A cycle with every kind of dependency, and with transactions of different lengths.
fn long(transactions: usize, omitted: usize) -> TransactionCycle {
    let step = |at: usize| {
        let before = link((at + transactions - 1) % transactions).1;
        let (reason, after) = link(at);
        let mut micro_operations: Vec<MicroOperation> = before.into_iter().map(|[_, next]| next).collect();
        let others = (0..at % 4).map(|other| micro("r", &format!("k{}", 40 + other), "nothing"));
        micro_operations.extend(others.map(|other| MicroOperation { is_cited: false, ..other }));
        micro_operations.extend(after.into_iter().map(|[first, _]| first));
        CycleStep {
            operation: 100 + 13 * at as u64,
            // The third transaction precedes the fourth because they have the same process.
            process: Process(if at % 5 == 3 { at as u32 - 1 } else { at as u32 }),
            outcome: if at == 1 { Outcome::Info } else { Outcome::Ok },
            micro_operations,
            omitted: if at % 4 == 3 { 9 } else { 0 },
            reason,
        }
    };
    TransactionCycle { steps: (0..transactions).map(step).collect(), omitted }
}

#[test]
fn drawings_match_the_stored_files() {
    let found = PUBLISHED.iter().map(|(name, kind)| ((*name).to_owned(), published(name, kind)));
    let made = [("five", long(5, 0)), ("long", long(12, 0)), ("shortened", long(7, 30)), ("log", of_a_log())];
    let made = made.map(|(name, cycle)| (name.to_owned(), cycle));
    for (name, cycle) in found.chain(made) {
        let drawn = as_file(&draw(&name, &cycle).unwrap().wide);
        expect_test::expect_file![crate_directory().join(format!("tests/cycles/{name}.svg"))]
            .assert_eq(&drawn);
    }
}

#[test]
fn cycle_survives_serialization() {
    let cycle = long(5, 2);
    let text = serde_json::to_string(&cycle).unwrap();
    assert!(text.contains(r#""reason":{"kind":"rw","key":"k0","first":"[…,20]","next":"21"}"#), "{text}");
    assert_eq!(serde_json::from_str::<TransactionCycle>(&text).unwrap(), cycle);
}

#[test]
fn long_and_malicious_values_are_escaped_and_clipped() {
    let mut cycle = long(2, 0);
    let malicious = "</text><script>\u{202e}".repeat(50);
    for micro in cycle.steps.iter_mut().flat_map(|step| &mut step.micro_operations) {
        (micro.key, micro.value) = (malicious.clone(), malicious.clone());
    }
    let Diagram { wide, narrow, .. } = draw("x", &cycle).unwrap();
    for svg in [wide, narrow] {
        assert!(!svg.contains("<script") && !svg.contains('\u{202e}'));
        assert!(svg.lines().all(|line| line.len() < 600));
    }
}

#[test]
fn cycle_of_fewer_than_two_transactions_is_not_drawn() {
    assert!(draw("x", &TransactionCycle { steps: Vec::new(), omitted: 0 }).is_none());
    assert!(draw("x", &long(1, 0)).is_none());
}

fn rings() -> impl Iterator<Item = Ring> {
    (2..30).flat_map(|nodes| {
        [40.0, 90.0, 182.0].into_iter().flat_map(move |most| {
            let heights: Vec<f64> = (0..nodes).map(|at| most - (at * 37 % 100) as f64 / 3.0).collect();
            [Ring::new(&heights), Ring::column(&heights)]
        })
    })
}

#[test]
fn boxes_have_room_for_a_label_between_them() {
    for ring in rings() {
        for (at, place) in ring.places.iter().enumerate() {
            assert!(place.y >= MARGIN && place.bottom() <= ring.height - MARGIN + 0.1, "{ring:?}");
            let below = ring.places[at + 1..].iter().filter(|other| other.x == place.x);
            for other in below {
                let is_apart = other.y >= place.bottom() + GAP - 0.1 || place.y >= other.bottom() + GAP - 0.1;
                assert!(is_apart, "{ring:?}");
            }
        }
    }
}

#[test]
fn labels_do_not_overlap() {
    const LABEL_HEIGHT: f64 = 34.0;
    for ring in rings() {
        let labels: Vec<Point> = (0..ring.places.len()).map(|at| ring.arrow(at).label).collect();
        for (at, (x, y)) in labels.iter().enumerate() {
            assert!(*y > 12.0 && *y + LABEL_HEIGHT - 12.0 < ring.height, "{ring:?}");
            let is_near = |other: &&Point| other.0 == *x && (other.1 - y).abs() < LABEL_HEIGHT;
            assert_eq!(labels[at + 1..].iter().find(is_near), None, "{ring:?}");
        }
    }
}

#[test]
fn arrows_end_at_the_next_box() {
    for ring in rings() {
        for at in 0..ring.places.len() {
            let arrow = ring.arrow(at);
            let (x, y) = arrow.points[arrow.points.len() - 1];
            let to = ring.places[(at + 1) % ring.places.len()];
            let near = |start: f64, length: f64, point: f64| {
                point >= start - CLEAR - 0.1 && point <= start + length + CLEAR + 0.1
            };
            assert!(near(to.x, ring.box_width, x) && near(to.y, to.height, y), "{at} of {ring:?}");
        }
    }
}
