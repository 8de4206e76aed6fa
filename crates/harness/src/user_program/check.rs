//! A check in any language: a program that reads a history and names what is wrong with it. docs/reference/own-workloads.md describes its lines.
//!
//! Only a program that exits with 0 and has read every line can pass a history. Everything that is not understood is an error of the
//! program, with what it wrote.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Instant;

use checker::{Anomaly, Budget, CheckError, Extent, Finding};
use history::{Event, EventKind, History, Nanos, Operations, Outcome};
use internal::text::quoted;
use serde::Deserialize;
use serde_json::Value;

use super::Program;

/// The lines of a history that are written at a time.
const LINES_AT_ONCE: usize = 1024;
/// After so much output, only violations of new kinds are kept, up to [`MAX_KINDS`].
const KEPT_OUTPUT_BYTES: usize = 16 << 20;
const MAX_KINDS: usize = 1000;
/// A program is stopped when its violations are longer than this in all.
const OUTPUT_LIMIT_BYTES: usize = 64 << 20;

#[derive(Deserialize)]
#[serde(untagged)]
enum Line {
    End(End),
    Violation(Violation),
}

/// The last line: how many lines it has read.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct End {
    checked: usize,
    /// To how many cases its rule applied, if it counts them.
    examined: Option<u64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Violation {
    violation: String,
    why: String,
    /// The operations that prove it, by the index of one of their events.
    operations: Vec<usize>,
    key: Option<String>,
}

/// Checks a history with a program. The finding has the name of the workload.
///
/// # Errors
/// When the program does not say whether the history is valid.
pub(crate) fn judge(
    program: &Program,
    name: &str,
    history: &History,
    budget: &Budget,
) -> Result<Finding, CheckError> {
    let start = Instant::now();
    let mut finding = ask(program, name, &history.operations, budget)
        .map_err(|reason| CheckError::Program(format!("the check `{program}` {reason}")))?;
    finding.result.duration_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
    Ok(finding)
}

fn ask(program: &Program, name: &str, operations: &Operations, budget: &Budget) -> Result<Finding, String> {
    let deadline = Instant::now() + budget.time;
    let events = in_order(operations);
    let mut running = program.start()?;
    for (first, part) in events.chunks(LINES_AT_ONCE).enumerate() {
        let lines =
            part.iter().zip(first * LINES_AT_ONCE..).map(|(event, index)| line(operations, *event, index));
        running.write(lines.collect::<String>().as_bytes());
    }
    running.close_input();

    let mut anomalies = Vec::new();
    let mut kinds = Kinds::default();
    let mut end = None;
    let mut output_bytes = 0;
    let late = |reason| match Instant::now() < deadline {
        true => reason,
        false => format!("took longer than {} s", budget.time.as_secs()),
    };
    loop {
        let is_full = output_bytes > KEPT_OUTPUT_BYTES;
        let next = running.line(deadline.saturating_duration_since(Instant::now()));
        let is_unfinished = end.is_none() && !matches!(next, Ok(Some(_)));
        if output_bytes > OUTPUT_LIMIT_BYTES || is_full && is_unfinished {
            let note = format!("stopped after {} MiB of output", output_bytes >> 20);
            return Ok(Finding::new(
                name,
                operations.len() as u64,
                kinds.measure(anomalies, operations),
                Some(note),
            ));
        }

        let Some(written) = next.map_err(late)? else { break };
        if end.is_some() {
            return Err(format!("wrote {} after its last line", quoted(&written)));
        }
        match serde_json::from_slice(&written) {
            Ok(Line::End(last)) => end = Some(last),
            Ok(Line::Violation(violation)) => {
                let anomaly = violation.anomaly(operations, &events)?;
                if kinds.count(&anomaly.kind) || !is_full {
                    anomalies.push(anomaly);
                } else {
                    kinds.has_omitted |= !kinds.violations.contains_key(&anomaly.kind);
                }
            }
            Err(_) => {
                let expected = r#"{"violation":"NAME","why":"SENTENCE","operations":[0,1]}"#;
                let written = quoted(&written);
                return Err(format!("wrote {written} instead of `{expected}` or `{{\"checked\":N}}`"));
            }
        }

        output_bytes += written.len();
    }

    // Many programs exit with 1 when they have found something.
    let is_success = running.status().is_some_and(|status| status.success() || !anomalies.is_empty());
    match end {
        Some(End { checked, examined }) if is_success && checked == events.len() => {
            let doubt = match examined {
                Some(0) => Some(format!("`{program}` found nothing to examine in the history")),
                _ => unanswered_final_function(operations).map(|f| format!("no final `{f}` succeeded")),
            };
            let omitted =
                kinds.has_omitted.then(|| format!("`{program}` named more than {MAX_KINDS} violations"));
            let anomalies = kinds.measure(anomalies, operations);
            Ok(Finding::new(name, examined.unwrap_or(operations.len() as u64), anomalies, doubt.or(omitted)))
        }
        Some(End { checked, .. }) if is_success => {
            Err(format!("has read {checked} of {} lines", events.len()))
        }
        _ => Err(format!("{} without `{{\"checked\":N}}` and the exit status 0", running.ended())),
    }
}

/// How often a program has named each violation.
#[derive(Default)]
struct Kinds {
    violations: HashMap<String, usize>,
    /// Whether a kind beyond [`MAX_KINDS`] has no anomaly.
    has_omitted: bool,
}

impl Kinds {
    /// Returns whether the kind is new, and within the limit.
    fn count(&mut self, kind: &str) -> bool {
        let is_new = !self.violations.contains_key(kind);
        if is_new && self.violations.len() == MAX_KINDS {
            return false;
        }
        *self.violations.entry(kind.to_owned()).or_default() += 1;
        is_new
    }

    fn measure(&self, mut anomalies: Vec<Anomaly>, operations: &Operations) -> Vec<Anomaly> {
        let extents: HashMap<&String, Extent> = self
            .violations
            .iter()
            .map(|(kind, times)| (kind, Extent::of_operations(*times, operations)))
            .collect();
        anomalies.iter_mut().for_each(|anomaly| anomaly.extent = extents.get(&anomaly.kind).copied());
        anomalies
    }
}

/// A function whose final operations all failed. A check that compares with the final state then has none.
fn unanswered_final_function(operations: &Operations) -> Option<String> {
    let mut answered = BTreeMap::<String, bool>::new();
    for at in (0..operations.len()).filter(|at| operations.is_final(*at)) {
        *answered.entry(operations.get(at).f).or_default() |= operations.outcome(at) == Outcome::Ok;
    }
    answered.into_iter().find(|(_, is_answered)| !is_answered).map(|(function, _)| function)
}

/// An event: its time, whether it is a completion, and the position of its operation.
type Place = (Nanos, bool, usize);

/// All events by their times, like the lines of a recorded history. Events with equal times are concurrent, so invocations come first.
fn in_order(operations: &Operations) -> Vec<Place> {
    let of_operation = |at| {
        let completion = operations.ret(at).map(|time| (time, true, at));
        [(operations.call(at), false, at)].into_iter().chain(completion)
    };
    let mut events: Vec<Place> = (0..operations.len()).flat_map(of_operation).collect();
    events.sort_unstable();
    events
}

/// An event as a line of the history format.
fn line(operations: &Operations, (time, is_completion, at): Place, index: usize) -> String {
    let operation = operations.get(at);
    let (kind, value) = match operation.outcome {
        _ if !is_completion => (EventKind::Invoke, operation.input),
        Outcome::Ok => (EventKind::Ok, operation.output),
        Outcome::Fail => (EventKind::Fail, Value::Null),
        Outcome::Info => (EventKind::Info, Value::Null),
    };
    let event = Event {
        index: index as u64,
        time,
        kind,
        process: operation.process,
        node: operation.home.or(operation.node),
        f: operation.f,
        key: operation.key,
        value,
        intended: None,
        is_final: operation.is_final,
        error: operation.error.filter(|_| is_completion),
    };
    serde_json::to_string(&event).expect("invariant: events are plain values") + "\n"
}

impl Violation {
    fn anomaly(self, operations: &Operations, events: &[Place]) -> Result<Anomaly, String> {
        let Self { violation: kind, why, operations: named, key } = self;
        let kind = if kind.trim().is_empty() { "unnamed".to_owned() } else { kind };
        let why = match why.trim() {
            "" => format!("The check reports the violation `{kind}`, with an empty `why`."),
            _ => why,
        };

        let mut proof = Vec::new();
        let mut known = HashSet::new();
        for index in named {
            let (_, _, at) = events
                .get(index)
                .ok_or_else(|| format!("names the event {index} of a history with {} lines", events.len()))?;
            let index = operations.index(*at);
            if known.insert(index) {
                proof.push(index);
            }
        }
        let keys = proof.iter().filter_map(|index| operations.get(operations.position_of(*index)?).key);
        let mut keys: Vec<String> = keys.collect();
        keys.dedup();
        Ok(Anomaly {
            title: kind.replace('-', " "),
            kind,
            explanation: why,
            contradiction: proof.last().copied(),
            operations: proof,
            key: key.or_else(|| keys.pop().filter(|_| keys.is_empty())),
            ..Anomaly::default()
        })
    }
}

/// Checks in Python, which follow the protocol or break it.
#[cfg(test)]
mod tests {
    use std::fs;
    use std::time::Duration;

    use checker::CheckOutcome;
    use expect_test::{expect, expect_file};
    use history::NodeId;

    use super::*;

    /// Two customers buy one seat. The second completion comes first.
    const HISTORY: &str = r#"{"index":0,"time":10,"type":"invoke","process":0,"node":"n1","f":"reserve","key":"k1","value":7}
{"index":1,"time":20,"type":"invoke","process":1,"f":"reserve","key":"k1","value":8}
{"index":2,"time":30,"type":"ok","process":1,"f":"reserve","key":"k1","value":true}
{"index":3,"time":40,"type":"ok","process":0,"node":"n1","f":"reserve","key":"k1","value":true}
{"index":4,"time":50,"type":"invoke","process":2,"f":"owner","key":"k1","final":true}
{"index":5,"time":60,"type":"info","process":2,"f":"owner","key":"k1","final":true,"error":"timeout"}
{"index":6,"time":70,"type":"invoke","process":3,"f":"owner","key":"k1","final":true}
{"index":7,"time":80,"type":"ok","process":3,"f":"owner","key":"k1","value":8,"final":true}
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
        let lines: String =
            events.iter().enumerate().map(|(i, event)| line(&operations, *event, i)).collect();
        assert_eq!(lines, HISTORY);
        assert_eq!(operations.get(0).node, Some(NodeId::numbered(1)));
    }

    #[test]
    fn violation_has_the_operations_that_the_program_names() {
        let program = r#"
import json, sys
lines = [json.loads(line) for line in sys.stdin]
sold = [line["index"] for line in lines if line.get("value") is True]
print(json.dumps({"violation": "sold-twice", "why": "Seat k1 was sold twice.", "operations": sold}))
print(json.dumps({"checked": len(lines)}))
"#;
        let finding = judged(program, LONG).unwrap();
        assert_eq!(finding.result.name, "seats");
        assert_eq!(finding.result.outcome, CheckOutcome::Violation);
        let anomaly = &finding.anomalies[0];
        assert_eq!((anomaly.kind.as_str(), anomaly.name()), ("sold-twice", "sold twice"));
        assert_eq!((&anomaly.operations[..], anomaly.key.as_deref()), (&[1, 0][..], Some("k1")));
        assert_eq!(anomaly.explanation, "Seat k1 was sold twice.");
    }

    #[test]
    fn endless_violations_are_cut_off_and_do_not_displace_a_new_kind() {
        let program = "
import itertools, json
for i in itertools.count():
    print(json.dumps(dict(violation='new' if i == 30 else 'old', why='y' * 2**20, operations=[])))
";
        let finding = judged(program, LONG).unwrap();

        assert_eq!(finding.anomalies.len(), 17);
        assert_eq!(finding.anomalies[16].kind, "new");
        assert_eq!(finding.result.note.as_deref(), Some("stopped after 64 MiB of output"));
    }

    #[test]
    fn violation_without_a_reason_gets_a_sentence() {
        let program = r#"print('{"violation":"lost","why":" ","operations":[]}\n{"checked":8}')"#;
        let finding = judged(program, LONG).unwrap();

        expect!["The check reports the violation `lost`, with an empty `why`."]
            .assert_eq(&finding.anomalies[0].explanation);
    }

    #[test]
    fn check_that_examined_nothing_does_not_pass() {
        for (examined, expected) in [(0, CheckOutcome::Unknown), (1, CheckOutcome::Valid)] {
            let program = format!(r#"print('{{"checked":8,"examined":{examined}}}')"#);
            assert_eq!(judged(&program, LONG).unwrap().result.outcome, expected);
        }
    }

    #[test]
    fn check_without_a_final_state_does_not_pass() {
        let mut history = history();
        history.operations.retain(|row| !row.is_final || row.outcome != Outcome::Ok);
        let words = ["echo", r#"{"checked":6}"#].map(str::to_owned).into();
        let program = Program { words, folder: ".".into() };

        let result = judge(&program, "seats", &history, &Budget::default()).unwrap().result;
        assert_eq!(result.outcome, CheckOutcome::Unknown);
        assert_eq!(result.note.as_deref(), Some("no final `owner` succeeded"));
    }

    #[test]
    fn only_a_program_that_has_read_everything_passes_a_history() {
        let read = "import json, sys\nn = len(list(sys.stdin))\n";
        let valid = judged(&format!("{read}print(json.dumps({{'checked': n}}))"), LONG).unwrap();
        assert_eq!((valid.result.outcome, valid.result.examined), (CheckOutcome::Valid, 4));
        let mistakes = [
            "print(json.dumps({'checked': n - 1}))",
            "print(json.dumps({'checked': n})); sys.exit(3)",
            "raise ValueError('no seat')",
            "pass",
            "print('all good')",
            "print(json.dumps({'checked': n, 'ok': True}))",
            "print(json.dumps({'checked': n})); print('{}')",
            "print(json.dumps({'violation': 'x', 'why': 'y', 'operations': [9]}))",
            "print(json.dumps({'violation': 'x', 'why': 'y'}))",
        ];
        let message = |rest| format!("{rest}\n    {}\n", judged(&format!("{read}{rest}"), LONG).unwrap_err());
        expect_file!["snapshots/mistakes.txt"].assert_eq(&mistakes.map(message).concat());
        let error = judged("import time\ntime.sleep(1000)", Duration::from_secs(1)).unwrap_err().to_string();
        expect!["the check `python3 check.py` took longer than 1 s"].assert_eq(&error);
    }
}
