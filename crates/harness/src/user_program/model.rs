//! A model in any language: a program that says what an object does. docs/reference/own-workloads.md describes the protocol.
//!
//! Its answers are remembered during a check. One in a hundred, and all about keys with a violation, are asked again in a fresh process:
//! a model that answers differently, breaks the protocol or hangs makes the result `unknown`, and the reason names it.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::mem;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use checker::{Budget, CheckError, CheckOutcome, Claim, CustomModel, Finding, Invocation, linearizable_as};
use history::canonical::{is_rounded, write_whole_numbers};
use history::{History, Operation};
use internal::text::quoted;
use parking_lot::{Condvar, Mutex};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use workloads::own::interned;

use super::{Program, Running};

const ANSWER_LIMIT: Duration = Duration::from_secs(10);
/// One question in so many is asked again.
const SAMPLED: usize = 100;

const ECHOES: &str = "completions that repeat their argument were read as having no result";

/// Checks a history with a model.
///
/// # Errors
/// Those of [`linearizable_as`].
pub(crate) fn judge(program: &Program, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    // The time includes the start of the program, every search, and the confirmation by a second process.
    let start = Instant::now();
    let mut finding = search_and_confirm(program, history, budget)?;

    finding.result.duration_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
    Ok(finding)
}

fn search_and_confirm(program: &Program, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let note = |reason: String| Some(format!("the model {reason}"));
    let model = match ModelProgram::start(program) {
        Ok(model) => model,
        Err(reason) => return Ok(Finding::new(Claim::Linearizable.name(), 0, Vec::new(), note(reason))),
    };
    let seen = checker::Observations::of(&history.operations);
    let mut finding = linearizable_as(&model, history, budget)?;

    // Each search can show that a function has results after all, so fewer and fewer are left out.
    let mut without_echoes = None;
    while finding.result.outcome == CheckOutcome::Violation {
        let next = model.without_echoes(history);
        if next == without_echoes {
            break;
        }
        without_echoes = next;
        finding = linearizable_as(&model, without_echoes.as_ref().unwrap_or(history), budget)?;
    }
    if without_echoes.is_some() {
        finding.result.note.get_or_insert_with(|| ECHOES.to_owned());
    }

    let history = without_echoes.as_ref().unwrap_or(history);
    let doubt = match model.failure.get() {
        Some(reason) => Some(reason.clone()),
        None => model.repeat(program, history, budget, &finding)?,
    };
    if let Some(reason) = doubt {
        (finding.result.outcome, finding.result.note) = (CheckOutcome::Unknown, note(reason));
        finding.result.is_partial = false;
        finding.anomalies.clear();
    }
    Ok(seen.qualify(finding))
}

/// A state as JSON with sorted names.
type State = Arc<str>;

/// Each possible result, and the state after it.
type Answer = Vec<(Value, State)>;

struct ModelProgram {
    initial: State,
    /// What it calls an object.
    object: &'static str,
    queue: Mutex<QuestionQueue>,
    /// When questions were answered.
    answered: Condvar,
    failure: OnceLock<String>,
    /// The functions for which it has named a result other than `null`.
    returning: Mutex<BTreeSet<String>>,
}

/// Where threads leave their questions. One of them asks for all, because each exchange with the process takes time.
struct QuestionQueue {
    /// `None` while a thread uses it.
    process: Option<Process>,
    waiting: Vec<(String, Place)>,
    /// Every hundredth question with its answer.
    sample: Vec<(String, Answer)>,
}

/// Where a thread finds its answer.
type Place = Arc<OnceLock<Answer>>;

impl ModelProgram {
    fn start(program: &Program) -> Result<Self, String> {
        let (process, greeting) = Process::start(program)?;
        let queue = QuestionQueue { process: Some(process), waiting: Vec::new(), sample: Vec::new() };
        Ok(Self {
            initial: greeting.initial.to_string().into(),
            object: interned(&greeting.object),
            queue: Mutex::new(queue),
            answered: Condvar::new(),
            failure: OnceLock::new(),
            returning: Mutex::default(),
        })
    }

    /// The history without results that only repeat the argument, as Jepsen records them; `None` if it has none.
    ///
    /// A result can be equal to the argument by chance. So a function keeps its results if one of them differs,
    /// or if it has one in the model.
    fn without_echoes(&self, history: &History) -> Option<History> {
        let mut returning = BTreeSet::new();
        let mut echoing = BTreeSet::new();
        for row in history.operations.iter().filter(|row| !row.output.is_null()) {
            let functions = if row.output == row.input { &mut echoing } else { &mut returning };
            functions.insert(row.f);
        }

        returning.extend(self.returning.lock().iter().cloned());
        if echoing.is_subset(&returning) {
            return None;
        }

        let without_echo = |row: Operation| match returning.contains(&row.f) {
            true => row,
            false => Operation { output: Value::Null, ..row },
        };
        let operations = history.operations.iter().map(without_echo).collect();
        Some(History { header: history.header.clone(), operations })
    }

    /// Asks questions. After a failure there are no results.
    fn ask(&self, questions: Vec<String>) -> Vec<Answer> {
        let places: Vec<Place> = questions.iter().map(|_| Place::default()).collect();
        let mut queue = self.queue.lock();
        queue.waiting.extend(questions.into_iter().zip(places.iter().cloned()));
        loop {
            if let Some(answers) = places.iter().map(|place| place.get().cloned()).collect() {
                return answers;
            }
            let Some(mut process) = queue.process.take() else {
                self.answered.wait(&mut queue);
                continue;
            };
            let (asked, open): (Vec<String>, Vec<Place>) = mem::take(&mut queue.waiting).into_iter().unzip();
            drop(queue);
            let answers = self.ask_process(&mut process, &asked);
            queue = self.queue.lock();
            queue.process = Some(process);
            for (place, answer) in open.iter().zip(answers) {
                place.get_or_init(|| answer);
            }
            self.answered.notify_all();
        }
    }

    fn ask_process(&self, process: &mut Process, questions: &[String]) -> Vec<Answer> {
        if self.failure.get().is_some() {
            return vec![Answer::new(); questions.len()];
        }
        let asked = process.next;
        let Ok(answers) = process.ask(questions).map_err(|reason| self.failure.set(reason)) else {
            return vec![Answer::new(); questions.len()];
        };
        let chosen = (0..questions.len()).filter(|at| (asked + at).is_multiple_of(SAMPLED));
        self.queue.lock().sample.extend(chosen.map(|at| (questions[at].clone(), answers[at].clone())));
        answers
    }

    /// Asks a fresh process the sample again, and about every key that is violated. Returns what it does differently.
    fn repeat(
        &self,
        program: &Program,
        history: &History,
        budget: &Budget,
        finding: &Finding,
    ) -> Result<Option<String>, CheckError> {
        let other = match Self::start(program) {
            Ok(other) => other,
            Err(reason) => return Ok(Some(reason)),
        };
        let (questions, answers): (Vec<String>, Vec<Answer>) = self.queue.lock().sample.drain(..).unzip();
        let repeated = other.ask(questions.clone());
        let differs = questions.iter().zip(answers.iter().zip(&repeated)).find(|(_, (one, two))| one != two);
        if let Some((question, _)) = differs.filter(|_| other.failure.get().is_none()) {
            let question = quoted(question.as_bytes());
            return Ok(Some(format!("answered {question} differently in a second process")));
        }
        let violated: BTreeSet<Option<&str>> =
            finding.anomalies.iter().map(|anomaly| anomaly.key.as_deref()).collect();
        if !violated.is_empty() {
            let mut part = history.clone();
            part.operations.retain(|row| violated.contains(&None) || violated.contains(&row.key.as_deref()));
            let again = linearizable_as(&other, &part, budget)?;
            if again.result.outcome != CheckOutcome::Violation && other.failure.get().is_none() {
                return Ok(Some(
                    "found no violation in a second process, so its responses differ".to_owned(),
                ));
            }
        }
        Ok(other.failure.get().cloned())
    }
}

impl CustomModel for ModelProgram {
    type State = State;

    fn initial(&self) -> State {
        Arc::clone(&self.initial)
    }

    fn step(&self, state: &State, call: &Invocation<'_>) -> Answer {
        self.steps(&[(Arc::clone(state), call.clone())]).pop().unwrap_or_default()
    }

    fn is_remote(&self) -> bool {
        true
    }

    fn steps(&self, questions: &[(State, Invocation<'_>)]) -> Vec<Answer> {
        let answers = self.ask(questions.iter().map(|(state, call)| question(state, call)).collect());

        let mut returning = self.returning.lock();
        for ((_, call), answer) in questions.iter().zip(&answers) {
            if !returning.contains(call.function) && answer.iter().any(|(result, _)| !result.is_null()) {
                returning.insert(call.function.to_owned());
            }
        }
        answers
    }

    /// A text is shown without quotes, so that a model can choose states that read well.
    fn show(&self, state: &State) -> String {
        serde_json::from_str::<String>(state).unwrap_or_else(|_| state.to_string())
    }

    fn noun(&self) -> &'static str {
        self.object
    }

    fn heap_bytes(&self, state: &State) -> usize {
        state.len()
    }
}

/// Everything in a question but its number.
fn question(state: &State, call: &Invocation<'_>) -> String {
    let key = call.key.map_or_else(String::new, |key| format!(r#","key":{}"#, json!(key)));
    format!(r#""state":{state},"f":{},"value":{}{key}"#, json!(call.function), call.argument)
}

#[derive(Deserialize)]
struct Greeting {
    shakedown: u64,
    #[serde(default)]
    initial: Value,
    #[serde(default = "object")]
    object: String,
}

fn object() -> String {
    "object".to_owned()
}

#[derive(Deserialize)]
struct Reply {
    id: usize,
    #[serde(default)]
    results: Vec<(Value, Value)>,
    /// A likely mistake, which must not mean that the operation is impossible.
    result: Option<IgnoredAny>,
    error: Option<String>,
}

const ROUNDED: &str = "wrote a number that loses digits; write integers of more than 64 bits as text";

struct Process {
    name: String,
    running: Running,
    /// The number of the next question.
    next: usize,
}

impl Process {
    /// Starts it; returns what it says about its objects.
    fn start(program: &Program) -> Result<(Self, Greeting), String> {
        let name = program.to_string();
        let running = program.start().map_err(|reason| format!("`{name}` {reason}"))?;
        let mut process = Self { name, running, next: 1 };
        process.running.write(b"{\"shakedown\":1}\n");
        let line = process.line()?;
        match serde_json::from_slice(&line) {
            Ok(Greeting { initial, .. }) if is_rounded(&initial) => Err(process.wrong(ROUNDED)),
            Ok(greeting @ Greeting { shakedown: 1, .. }) => Ok((process, greeting)),
            Ok(Greeting { shakedown, .. }) => {
                Err(process.wrong(&format!("speaks version {shakedown}, not 1")))
            }
            Err(_) => {
                let expected = r#"{"shakedown":1,"initial":null}"#;
                Err(process.wrong(&format!("greeted with {}, not with `{expected}`", quoted(&line))))
            }
        }
    }

    fn ask(&mut self, questions: &[String]) -> Result<Vec<Answer>, String> {
        let first = self.next;
        self.next += questions.len();
        let mut lines = String::new();
        for (id, question) in (first..).zip(questions) {
            writeln!(lines, "{{\"id\":{id},{question}}}").expect("invariant: a text can be extended");
        }
        self.running.write(lines.as_bytes());
        let mut answers: Vec<Option<Answer>> = vec![None; questions.len()];
        for _ in questions {
            let line = self.line()?;
            let reply: Reply = serde_json::from_slice(&line).map_err(|error| {
                let expected = r#"{"id":1,"results":[[result, next state], …]}"#;
                self.wrong(&format!("wrote {} instead of `{expected}`: {error}", quoted(&line)))
            })?;
            let at = reply.id.wrapping_sub(first);
            let Some(place) = answers.get_mut(at).filter(|answer| answer.is_none()) else {
                return Err(self.wrong(&format!("answered a question that was not open: {}", quoted(&line))));
            };
            if let Some(error) = reply.error {
                return Err(self.wrong(&format!("rejects {}: {error}", quoted(questions[at].as_bytes()))));
            }
            if reply.results.is_empty() && reply.result.is_some() {
                return Err(self.wrong(&format!("wrote `result` instead of `results`: {}", quoted(&line))));
            }
            if reply.results.iter().any(|(result, state)| is_rounded(result) || is_rounded(state)) {
                return Err(self.wrong(ROUNDED));
            }
            let text = |(mut result, state): (Value, Value)| {
                write_whole_numbers(&mut result);
                (result, state.to_string().into())
            };
            *place = Some(reply.results.into_iter().map(text).collect());
        }
        Ok(answers.into_iter().flatten().collect())
    }

    fn line(&mut self) -> Result<Vec<u8>, String> {
        let line = self.running.line(ANSWER_LIMIT).and_then(|line| line.ok_or_else(|| self.running.ended()));
        line.map_err(|reason| self.wrong(&reason))
    }

    fn wrong(&self, what: &str) -> String {
        format!("`{}` {what}", self.name)
    }
}

/// Models in Python give the verdicts of the built-in ones.
#[cfg(test)]
mod tests {
    use checker::simulation::{SimulatedModel, Simulation, simulate};
    use checker::{Spec, linearizable};
    use history::Outcome;
    use history::operation::Pairing;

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
        let other = (0..rows.len())
            .cycle()
            .skip(one + 1)
            .take(rows.len())
            .find(|at| is_like(&rows[*at]))
            .unwrap_or(one);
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
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/models");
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
    fn reported_time_includes_both_processes() {
        let model = r#"
import json, sys, time
time.sleep(0.1)
for line in sys.stdin:
    print(json.dumps(json.loads(line) | {"results": [[1, None]]}), flush=True)
"#;

        // Only a lower bound, which holds under any load.
        let result = read_of_one(model, "").result;
        assert!(result.duration_ms >= 200, "{result:?}");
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
}
