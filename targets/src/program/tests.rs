//! Client programs in Python that follow the protocol, or break it when the key of an operation asks for it.

use std::fs;
use std::time::Duration;

use expect_test::expect_file;
use history::NodeId;
use serde_json::Value;
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::timeout;
use workloads::{Completion, Feature, Request};

use super::*;

/// The number of clients whose answers are shuffled.
const CLIENTS: u32 = 8;
const ROUNDS: u32 = 200;

/// Reads of `pid` return the pid, those of a number return it. The answers to a write of `held` wait for one of `release`, and the
/// program exits when it holds three of them.
const CLIENT: &str = r#"
import json, os, random, sys
shuffled, held, order = [], [], random.Random(1)
def answer(call, value=None, **more):
    print(json.dumps({"id": call["id"], "type": "ok", "value": value} | more), flush=True)
for line in sys.stdin:
    call = json.loads(line)
    match call.get("key"):
        case None: print(json.dumps({"shakedown": 1, "functions": ["read", "write"], "concurrent": True}), flush=True)
        case "pid": answer(call, os.getpid())
        case "client": answer(call, call["client"])
        case "fail": answer(call, type="fail", error="refused")
        case "info": answer(call, type="info", error="connection reset")
        case "held": held.append(call)
        case "release":
            for late in [*held, call]: answer(late)
            held.clear()
        case "exits": sys.exit("no route to the node")
        case "chatty": print("connected", flush=True)
        case "endless": print("x" * (2 << 20), end="", flush=True)
        case "repeated": answer(call, 1), answer(call, 1)
        case "other-id": answer({"id": call["id"] + 1000})
        case "other-type": answer(call, type="okay")
        case "other-shape": answer(call, "five")
        case number: shuffled.append((call, int(number)))
    if len(held) == 3: sys.exit("no memory")
    if len({call["client"] for call, _ in shuffled}) == 8:
        order.shuffle(shuffled)
        for call, number in shuffled: answer(call, number)
        shuffled.clear()
"#;
/// Twice this time ends a program that hangs. It must be enough for an answer on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(2);

fn python(dir: &TempDir, text: &str) -> ProgramCommand {
    let path = dir.path().join("client.py");
    fs::write(&path, text).unwrap();
    ProgramCommand {
        environment: [].into(),
        program: "python3".into(),
        args: vec![path.to_str().unwrap().to_owned()],
        directory: dir.path().to_owned(),
        log: dir.path().join("client.log"),
        supervisor: None,
    }
}

fn home() -> NodeId {
    NodeId::numbered(1)
}

/// One program for each client, or one for all clients of the node.
fn new_programs(command: ProgramCommand, is_concurrent: bool) -> ClientPrograms {
    let offer = Offer { is_concurrent, ..Offer::default() };
    ClientPrograms::new(TIMEOUT, TIMEOUT, offer, [(home(), command)].into())
}

/// Programs that have started, and the pid of the first.
async fn started(is_concurrent: bool) -> (TempDir, ClientPrograms, Value) {
    let dir = tempfile::tempdir().unwrap();
    let programs = new_programs(python(&dir, CLIENT), is_concurrent);
    programs.prepare(&home(), 1).await.unwrap();
    let first = pid(&programs).await;
    (dir, programs, first)
}

/// The outcome of a request of a new client.
async fn invoke(programs: &ClientPrograms, request: Request) -> Completion {
    programs.client(&home()).invoke(&request).await
}

fn read(key: &str) -> Request {
    Request::Read { key: key.to_owned() }
}

fn write(key: &str) -> Request {
    Request::Write { key: key.to_owned(), value: 5 }
}

/// The pid of the program that answers the next client. While a program is replaced, operations fail.
async fn pid(programs: &ClientPrograms) -> Value {
    for _ in 0..30 {
        if let Completion::Ok(pid) = invoke(programs, read("pid")).await {
            return pid;
        }
    }
    panic!("the program does not answer: {:?}", programs.problems());
}

#[tokio::test]
async fn program_is_kept_when_its_client_is_replaced() {
    let (_dir, programs, first) = started(false).await;
    let mut client = programs.client(&home());
    assert_eq!(client.invoke(&write("pid")).await, Completion::Ok(Value::Null));
    assert_eq!(client.invoke(&write("fail")).await, Completion::Fail("refused".to_owned()));
    drop(client);
    assert_eq!(invoke(&programs, write("info")).await, Completion::Info("connection reset".to_owned()));
    assert_eq!(pid(&programs).await, first);
    assert_eq!(programs.problems(), [""; 0]);
}

/// Checks that an operation with this key ends with a reason that contains `expected`, and that the program is replaced.
async fn breaks(programs: &ClientPrograms, key: &str, expected: &str) {
    let before = pid(programs).await;
    // The line that a chatty program writes first is already the answer.
    let completion = invoke(programs, write(key)).await;
    assert!(is_unknown(&completion, expected), "{key}: {completion:?}");
    assert_ne!(pid(programs).await, before, "{key}");
    let problems = programs.problems();
    assert!(problems.iter().any(|problem| problem.contains(expected)), "{problems:?}");
}

#[tokio::test]
async fn program_that_breaks_the_protocol_is_replaced_and_each_problem_is_reported_once() {
    let (_dir, programs, _) = started(false).await;
    breaks(&programs, "exits", "its last message is `no route to the node`").await;
    breaks(&programs, "other-type", "unknown variant `okay`").await;
    breaks(&programs, "chatty", "`connected`, which is not JSON").await;
    breaks(&programs, "endless", "more than 1 MiB").await;
    for _ in 0..2 {
        breaks(&programs, "other-id", "its `id` is not that of an operation without a response").await;
    }
    let problems = programs.problems();
    assert!(matches!(&problems[..], [_, _, _, _, last] if last.ends_with("(2 times)")), "{problems:?}");
}

#[test]
fn greeting_names_the_features_or_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let offer = greeting(&python(&dir, CLIENT), START_LIMIT).unwrap();
    assert_eq!((offer.functions.features(), offer.is_concurrent), (vec![Feature::Registers], true));
    let answer = |line: &str| python(&dir, &format!("print({line:?}, flush=True)\ninput()"));
    assert_eq!(greeting(&answer(r#"{"shakedown": 1, "functions": []}"#), START_LIMIT), Ok(Offer::default()));
    let error = |command| greeting(&command, START_LIMIT).unwrap_err();
    let errors = [
        error(python(&dir, "import no_such_driver")),
        error(answer("Hello")),
        error(answer(r#"{"shakedown": 2, "functions": []}"#)),
        error(answer(r#"{"shakedown": 1}"#)),
        error(ProgramCommand { program: "no-such-program".into(), ..python(&dir, "") }),
        greeting(&python(&dir, "input()\ninput()"), Duration::from_millis(200)).unwrap_err(),
    ];
    expect_file!["snapshots/greetings.txt"].assert_eq(&(errors.join("\n") + "\n"));
}

/// Writes of `held` by several clients at a time.
fn held(programs: &ClientPrograms, clients: usize) -> JoinSet<Completion> {
    let hold = |programs| async move { invoke(&programs, write("held")).await };
    std::iter::repeat_n(programs.clone(), clients).map(hold).collect()
}

fn is_unknown(completion: &Completion, expected: &str) -> bool {
    matches!(completion, Completion::Info(reason) if reason.contains(expected))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_in_any_order_reach_their_clients() {
    let (_dir, programs, _) = started(true).await;
    let work = |worker: u32| {
        let programs = programs.clone();
        async move {
            let mut client = programs.client(&home());
            for number in (0..ROUNDS).map(|round| worker * ROUNDS + round) {
                let completion = client.invoke(&read(&number.to_string())).await;
                assert_eq!(completion, Completion::Ok(number.into()));
                let line = client.transcript(&read("")).received;
                assert!(line.ends_with(&format!(r#""value": {number}}}"#)), "{line}");
            }
        }
    };
    (0..CLIENTS).map(work).collect::<JoinSet<_>>().join_all().await;
    assert_eq!(programs.problems(), [""; 0]);
}

#[tokio::test]
async fn operations_in_flight_are_unknown_after_an_exit() {
    let (_dir, programs, first) = started(true).await;
    for completion in held(&programs, 3).join_all().await {
        assert!(is_unknown(&completion, "its last message is `no memory`"), "{completion:?}");
    }
    assert_ne!(pid(&programs).await, first);
    let problems = programs.problems();
    assert!(matches!(&problems[..], [only] if only.ends_with("`no memory`")), "{problems:?}");
}

#[tokio::test]
async fn one_late_operation_does_not_end_the_program() {
    let (_dir, programs, first) = started(true).await;
    let mut late = held(&programs, 1);
    let completion = loop {
        assert_eq!(pid(&programs).await, first);
        if let Ok(completion) = timeout(TIMEOUT / 4, late.join_next()).await {
            break completion.unwrap().unwrap();
        }
    };
    assert!(is_unknown(&completion, "did not answer within 4 s"), "{completion:?}");
    let (mut one, mut other) = (programs.client(&home()), programs.client(&home()));
    let numbers = [one.invoke(&read("client")).await, other.invoke(&read("client")).await];
    assert!(numbers.contains(&Completion::Ok(3.into())), "the late one keeps its number: {numbers:?}");
    // The late answer is no error.
    let released = invoke(&programs, write("release")).await;
    assert_eq!(released, Completion::Ok(Value::Null));
    assert_eq!(pid(&programs).await, first);
    assert_eq!(programs.protocol_errors(), [""; 0]);
}

#[tokio::test]
async fn program_that_answers_no_client_is_replaced() {
    let (_dir, programs, first) = started(true).await;
    for completion in held(&programs, 2).join_all().await {
        assert!(is_unknown(&completion, "did not answer within 4 s"), "{completion:?}");
    }
    assert_ne!(pid(&programs).await, first);
}

#[tokio::test]
async fn second_answer_to_an_operation_is_a_protocol_error() {
    let (_dir, programs, first) = started(true).await;
    // The first of two answers counts.
    let completion = invoke(&programs, read("repeated")).await;
    assert_eq!(completion, Completion::Ok(1.into()));
    let replaced = async { while pid(&programs).await == first {} };
    timeout(START_LIMIT, replaced).await.expect("the second one ends the program");
}

#[tokio::test]
async fn value_of_the_wrong_shape_concerns_one_client() {
    let (_dir, programs, first) = started(true).await;
    let Completion::Fail(reason) = invoke(&programs, read("other-shape")).await else {
        panic!("it is no value")
    };
    assert!(reason.contains(r#""five"}`: its `value` must be an integer, or null"#), "{reason}");
    assert_eq!(pid(&programs).await, first);
    assert_eq!(programs.protocol_errors(), [reason]);
}

#[tokio::test]
async fn program_that_does_not_start_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let programs = new_programs(python(&dir, "import no_such_driver"), true);
    let error = programs.prepare(&home(), 1).await.unwrap_err();
    assert!(error.contains("its last message is `ModuleNotFoundError"), "{error}");
    let Completion::Fail(_) = invoke(&programs, write("pid")).await else { panic!("nothing was sent") };
}

#[tokio::test]
async fn client_keeps_its_number_until_it_is_dropped() {
    let (_dir, programs, _) = started(true).await;
    let mut idle = programs.client(&home());
    assert_eq!(idle.invoke(&read("client")).await, Completion::Ok(1.into()));
    assert_eq!(invoke(&programs, read("client")).await, Completion::Ok(2.into()));
    drop(idle);
    assert_eq!(invoke(&programs, read("client")).await, Completion::Ok(1.into()));
}
