//! Models in Python give the verdicts of the built-in ones.

use checker::simulation::{SimulatedModel, Simulation, simulate};
use checker::{Spec, linearizable};
use history::operation::Pairing;
use history::{Operation, Outcome};

use super::*;

/// The histories for each model, unless `SHAKEDOWN_CASES` names another number.
const HISTORIES: u64 = 100;

/// The histories that are checked at once. The program then gets many questions at a time.
const AT_ONCE: usize = 32;

/// A short history. In most of them two operations of one function have exchanged their results, or one has the opposite result. That may be
/// possible or not.
fn random(spec: Spec, seed: u64) -> History {
    let default = Simulation::new(SimulatedModel::Of(spec));
    let simulation = Simulation {
        // Every order of the values in a queue is another state, so 30 operations can have millions.
        operations: 3 + seed % if spec == Spec::Queue { 16 } else { 28 },
        concurrency: 2 + (seed % 4) as u32,
        keys: 1 + seed % 2,
        unknown_percent: 15.0,
        values: default.values.min(2),
        seed,
        ..default
    };
    let mut pairing = Pairing::default();
    simulate(&simulation, |event| pairing.push(event).map(|_| ())).unwrap();
    let history = pairing.finish(None);
    let mut rows: Vec<Operation> = history.operations.iter().collect();
    let one = (seed / 7) as usize % rows.len();
    let is_like = |row: &Operation| row.f == rows[one].f && row.outcome == Outcome::Ok;
    let other =
        (0..rows.len()).cycle().skip(one + 1).take(rows.len()).find(|at| is_like(&rows[*at])).unwrap_or(one);
    if !seed.is_multiple_of(5) && other != one && rows[one].outcome == Outcome::Ok {
        let output = rows[one].output.take();
        rows[one].output = match output {
            Value::Bool(result) => (!result).into(),
            output => std::mem::replace(&mut rows[other].output, output),
        };
    }
    History { operations: rows.into_iter().collect(), ..history }
}

/// Whether a random history violates both models; they agree in any case.
fn is_violation(model: &ModelProgram, spec: Spec, seed: u64) -> bool {
    // On a busy machine, each answer can take long.
    let (history, budget) =
        (random(spec, seed), Budget { time: Duration::from_hours(1), ..Budget::default() });
    let expected = linearizable(spec, &history, &budget).unwrap().result.outcome;
    let found = linearizable_as(model, &history, &budget).unwrap().result.outcome;
    assert_eq!((found, model.failure.get()), (expected, None), "{spec}, seed {seed}");
    expected == CheckOutcome::Violation
}

#[test]
fn models_in_python_agree_with_the_built_in_ones() {
    let histories = std::env::var("SHAKEDOWN_CASES").map_or(HISTORIES, |number| number.parse().unwrap());
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/models");
    let models = [("register.py", Spec::Register), ("elements.py", Spec::Set), ("fifo.py", Spec::Queue)];
    for (file, spec) in models {
        let words = vec!["python3".to_owned(), file.to_owned()];
        let model = &ModelProgram::start(&Program { words, folder: folder.into() }).unwrap();
        let violations: usize = std::thread::scope(|scope| {
            let count = |first| {
                let mine = (first..histories).step_by(AT_ONCE);
                scope.spawn(move || mine.filter(|seed| is_violation(model, spec, *seed)).count())
            };
            let threads: Vec<_> = (0..AT_ONCE as u64).map(count).collect();
            threads.into_iter().map(|thread| thread.join().unwrap()).sum()
        });
        let possible = histories as usize / 20..histories as usize * 9 / 10;
        assert!(possible.contains(&violations), "{file}: {violations} violations");
    }
}

/// What a model in Python, which gets one argument and an empty folder, says about a read that returned 1.
fn read_of_one(model: &str, argument: &str) -> Finding {
    let (ret, outcome) = (Some(history::Nanos(1)), Outcome::Ok);
    let read = Operation { f: "read".into(), output: json!(1), ret, outcome, ..Operation::default() };
    let history = History { header: None, operations: [read].into_iter().collect() };
    let dir = tempfile::tempdir().unwrap();
    let words = ["python3", "-c", model, argument].map(str::to_owned).into();
    judge(&Program { words, folder: dir.path().into() }, &history, &Budget::default()).unwrap()
}

#[test]
fn violation_counts_only_if_a_second_process_confirms_it() {
    // The result of every operation is 0 in the first process, and the argument in the second.
    let model = r#"
import json, os, sys
result = int(sys.argv[1]) if os.path.exists("started") else 0
open("started", "w")
for line in sys.stdin:
    print(json.dumps(json.loads(line) | {"results": [[result, None]]}), flush=True)
"#;
    for (second, expected) in [("0", (CheckOutcome::Violation, 1)), ("1", (CheckOutcome::Unknown, 0))] {
        let found = read_of_one(model, second);
        assert_eq!((found.result.outcome, found.anomalies.len()), expected, "{found:?}");
    }
}

#[test]
fn numbers_and_mistakes_in_answers_prove_no_violation() {
    let model = "import json, sys\nfor line in sys.stdin: print(json.dumps(json.loads(line) | eval(sys.argv[1])), flush=True)";
    for (answer, expected) in [
        ("{'results': [[1.0, 0]]}", CheckOutcome::Valid),
        ("{'results': [[1, 2**70 + 1]]}", CheckOutcome::Unknown),
        ("{'result': [[1, 0]]}", CheckOutcome::Unknown),
        ("{'results': []}", CheckOutcome::Violation),
    ] {
        assert_eq!(read_of_one(model, answer).result.outcome, expected, "{answer}");
    }
}
