//! Checks in Python, which follow the protocol or break it.

use std::fs;
use std::time::Duration;

use checker::CheckOutcome;
use expect_test::expect;
use history::NodeId;

use super::*;

/// Two customers buy one seat. The second completion comes first.
const HISTORY: &str = r#"{"index":0,"time":10,"type":"invoke","process":0,"node":"n1","f":"reserve","key":"k1","value":7}
{"index":1,"time":20,"type":"invoke","process":1,"f":"reserve","key":"k1","value":8}
{"index":2,"time":30,"type":"ok","process":1,"f":"reserve","key":"k1","value":true}
{"index":3,"time":40,"type":"ok","process":0,"node":"n1","f":"reserve","key":"k1","value":true}
{"index":4,"time":50,"type":"invoke","process":2,"f":"owner","key":"k1","final":true}
{"index":5,"time":60,"type":"info","process":2,"f":"owner","key":"k1","final":true,"error":"timeout"}
"#;

fn history() -> History {
    let mut pairing = history::operation::Pairing::default();
    for line in HISTORY.lines() {
        pairing.push(serde_json::from_str(line).unwrap()).unwrap();
    }
    pairing.finish(None)
}

/// What the check says that this program is.
fn judged(text: &str, limit: Duration) -> Result<Finding, CheckError> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("check.py"), text).unwrap();
    let words = ["python3", "check.py"].map(str::to_owned).to_vec();
    let program = Program { words, folder: dir.path().to_owned() };
    judge(&program, "seats", &history(), &Budget { time: limit, ..Budget::default() })
}

const LONG: Duration = Duration::from_secs(60);

#[test]
fn program_gets_every_event_in_the_history_format() {
    let operations = history().operations;
    let events = in_order(&operations);
    let lines: String = events.iter().enumerate().map(|(i, event)| line(&operations, *event, i)).collect();
    assert_eq!(lines, HISTORY);
    assert_eq!(operations.get(0).node, Some(NodeId::numbered(1)));
}

#[test]
fn violation_has_the_operations_that_the_program_names() {
    let program = r#"
import json, sys
lines = [json.loads(line) for line in sys.stdin]
sold = [line["index"] for line in lines if line["type"] == "ok"]
print(json.dumps({"violation": "sold-twice", "why": "Seat k1 was sold twice.", "operations": sold}))
print(json.dumps({"checked": len(lines)}))
"#;
    let finding = judged(program, LONG).unwrap();
    assert_eq!((finding.result.name.as_str(), finding.result.outcome), ("seats", CheckOutcome::Violation));
    let anomaly = &finding.anomalies[0];
    assert_eq!((anomaly.kind.as_str(), anomaly.name()), ("sold-twice", "sold twice"));
    assert_eq!((&anomaly.operations[..], anomaly.key.as_deref()), (&[1, 0][..], Some("k1")));
    assert_eq!(anomaly.explanation, "Seat k1 was sold twice.");
}

#[test]
fn only_a_program_that_has_read_everything_passes_a_history() {
    let read = "import json, sys\nn = len(list(sys.stdin))\n";
    let valid = judged(&format!("{read}print(json.dumps({{'checked': n}}))"), LONG).unwrap();
    assert_eq!((valid.result.outcome, valid.result.examined), (CheckOutcome::Valid, 3));
    for (rest, expected) in [
        ("print(json.dumps({'checked': n - 1}))", "the check `python3 check.py` has read 5 of 6 lines"),
        ("print(json.dumps({'checked': n})); sys.exit(3)", "ended (exit status: 3) without"),
        ("raise ValueError('no seat')", "ended (exit status: 1): `ValueError: no seat` without"),
        ("", "ended (exit status: 0) without"),
        ("print('all good')", "wrote `all good` instead of"),
        ("print(json.dumps({'checked': n, 'ok': True}))", "instead of"),
        ("print(json.dumps({'checked': n})); print('{}')", "wrote `{}` after its last line"),
        ("print(json.dumps({'violation': 'x', 'why': 'y', 'operations': [9]}))", "names the event 9 of"),
        ("print(json.dumps({'violation': 'x', 'why': 'y'}))", "instead of"),
    ] {
        let error = judged(&format!("{read}{rest}"), LONG).unwrap_err().to_string();
        assert!(error.contains(expected), "{rest}: {error}");
    }
    let error = judged("import time\ntime.sleep(1000)", Duration::from_secs(1)).unwrap_err().to_string();
    expect!["the check `python3 check.py` took longer than 1 s"].assert_eq(&error);
}
