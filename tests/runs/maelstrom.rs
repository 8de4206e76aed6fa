//! Programs that speak Maelstrom's protocol: correct ones are valid, and the first sentence says what is wrong with others.

use checker::RunOutcome::{self, Infrastructure, Valid, Violation};

use crate::common::{Folder, assert_has};

/// Answers every request with its own fields.
pub(crate) const ECHO: &str = r#"#!/usr/bin/env python3
import json, sys

for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    answer = dict(body, type=body["type"] + "_ok", in_reply_to=body["msg_id"])
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": answer}), flush=True)
"#;

/// Does everything that Maelstrom's workloads ask for, and keeps it to itself.
pub(crate) const ALONE: &str = r#"#!/usr/bin/env python3
import json, sys

is_counter = "counter" in sys.argv
seen, total, data, logs = [], 0, {}, {}


def step(kind, key, value):
    if kind == "w":
        data[key] = value
    elif kind == "append":
        data[key] = [*data.get(key, []), value]
    return [kind, key, data.get(key) if kind == "r" else value]


for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    match body["type"]:
        case "generate":
            seen.append(None)
            answer["id"] = len(seen)
        case "broadcast":
            seen.append(body["message"])
        case "add" if is_counter:
            total += body["delta"]
        case "add":
            seen.append(body["element"])
        case "read" if "key" in body:
            answer["value"] = data.get(body["key"])
        case "read":
            answer["messages"] = seen
            answer["value"] = total if is_counter else seen
        case "write":
            data[body["key"]] = body["value"]
        case "cas" if data.get(body["key"]) != body["from"]:
            answer.update({"type": "error", "code": 22, "text": "it holds something else"})
        case "cas":
            data[body["key"]] = body["to"]
        case "send":
            log = logs.setdefault(body["key"], [])
            answer["offset"] = len(log)
            log.append(body["msg"])
        case "poll":
            read = lambda key, first: [[at, value] for at, value in enumerate(logs.get(key, []))][first : first + 10]
            answer["msgs"] = {key: read(key, first) for key, first in body["offsets"].items()}
        case "txn":
            answer["txn"] = [step(*one) for one in body["txn"]]
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": answer}), flush=True)
"#;

const RUN: &str = "run ./program.py --time-limit 2s --seed 1";

fn folder_with(program: &str) -> Folder {
    let dir = Folder::in_memory();
    dir.write("program.py", program);
    dir
}

/// The reason for the outcome that a short run of a program must have.
#[track_caller]
fn run(outcome: RunOutcome, program: &str, options: &str) -> String {
    folder_with(program).judged(outcome, &format!("{RUN} {options}")).reason
}

#[test]
fn correct_program_is_valid_also_under_partitions() {
    run(Valid, ECHO, "--workload echo --nodes 3 --faults partition,kill --latency 1ms");
}

#[test]
fn mistakes_are_explained_with_their_line() {
    let print = |what: &str| ECHO.replace("    body =", &format!("    {what}\n    body ="));
    for (program, words) in [
        (print("print('got it', flush=True)"), "n0 printed a line that is not a message"),
        (ECHO.replace(r#", in_reply_to=body["msg_id"]"#, ""), "answered without `in_reply_to`"),
        (ECHO.replace(r#"message["src"], "#, r#""n7", "#), "sent a message to `n7`, which does not exist"),
    ] {
        assert_has(&run(Violation, &program, "--workload echo --nodes 1"), &[words]);
    }

    // The first request comes before the load.
    let crashing = print("if 'echo' in line: raise KeyError('neighbours')");
    assert_has(&run(Infrastructure, &crashing, "--workload echo --nodes 1"), &["KeyError: 'neighbours'"]);
}

/// Another isolation level than that of the workload changes only what transactions are checked for.
#[test]
fn failed_request_violates_total_availability_at_any_isolation_level() {
    let failure = r#"if body["type"] == "txn" and body["msg_id"] == 7:
        answer = {"type": "error", "code": 13, "text": "busy", "in_reply_to": 7}
    print("#;
    let program = ALONE.replace("print(", failure);
    let options = "--workload txn-rw-register --isolation read-committed --nodes 1";
    run(Valid, &program, &format!("{options} --availability 0.5"));
    let reason = run(Violation, &program, &format!("{options} --availability total"));
    assert!(reason.starts_with("`txn` [[") && reason.contains("(via n0) failed at "), "{reason}");
    assert!(reason.contains(": error 13: busy. "), "{reason}");
}

#[test]
fn late_messages_of_a_log_and_long_identifiers_are_correct() {
    let program = ALONE
        .replace("import json, sys", "import json, sys, time")
        .replace("= len(seen)", "= 2**100 + len(seen)");
    let program =
        program.replace(r#"log.append(body["msg"])"#, r#"log.append((body["msg"], time.time() + 0.3))"#);
    let program = program.replace(
        "at, value in enumerate(logs.get(key, []))",
        "at, (value, due) in enumerate(logs.get(key, [])) if due < time.time()",
    );
    run(Valid, &program, "--workload unique-ids --nodes 1");
    run(Valid, &program, "--workload kafka --nodes 1 --rate 200 --availability total");
}

/// Two nodes that do not talk are no correct system, and the first sentence names what shows it.
#[track_caller]
fn assert_two_nodes_violate(workload: &str, words: &str) {
    let own = if workload == "g-counter" { "counter" } else { "other" };
    let dir = folder_with(ALONE);
    let text =
        dir.run(1, &format!("{RUN} --workload {workload} --rate 200 --node-arg={own} --nodes 2 --verbose"));

    assert_has(&dir.verdict().reason, &[words]);
    assert_has(&text, &[&format!("--workload {workload} --nodes 2")]);
    assert_eq!(text.contains("broadcasts never reached every node."), workload == "broadcast", "{text}");
}

#[test]
fn registers_are_correct_on_one_node_but_not_on_two_that_do_not_talk() {
    for (workload, words) in [("lin-kv", "Key k"), ("txn-rw-register", "An update of key r")] {
        run(Valid, ALONE, &format!("--workload {workload} --rate 200 --nodes 1"));
        assert_two_nodes_violate(workload, words);
    }
}

#[test]
fn messages_of_nodes_arrive_before_the_topology_is_answered() {
    let asks_first = r#"        case "topology":
            print(json.dumps({"src": "n0", "dest": "n0", "body": {"type": "ping"}}), flush=True)
            sys.stdin.readline()
        case "generate":"#;
    run(Valid, &ALONE.replace(r#"        case "generate":"#, asks_first), "--workload broadcast --nodes 1");
}

#[test]
fn read_without_a_value_is_not_passed_over() {
    let program = ALONE
        .replace(r#"answer["value"] = data"#, r#"answer["value"] = "junk" if body["msg_id"] == 9 else data"#);
    let text = folder_with(&program).run(3, &format!("{RUN} --workload lin-kv --nodes 1"));
    assert_has(&text, &["data may be corrupt"]);
}

/// [`ALONE`] with a further case, which comes first.
fn with_case(pattern: &str, statement: &str) -> String {
    let start = "    match body[\"type\"]:\n";
    ALONE.replace(start, &format!("{start}        case {pattern}:\n            {statement}\n"))
}

const KAFKA: &str = "--workload kafka --nodes 1 --rate 200";

#[test]
fn messages_have_an_id_and_keys_of_logs_are_numbers() {
    let program = with_case(r#"_ if message["id"] < 0 or int(body.get("key", "0")) < 0"#, "sys.exit()");
    run(Valid, &program, KAFKA);
}

#[test]
fn committed_offsets_are_requested_and_checked() {
    let refuses = with_case(r#""commit_offsets""#, r#"answer.update(type="error", code=10)"#);
    let text = folder_with(&refuses).run(3, &format!("{RUN} {KAFKA}"));
    assert_has(&text, &["`commit_offsets` failed in"]);

    let ends = r#"answer["offsets"] = {key: len(log) for key, log in logs.items()}"#;
    let skips = with_case(r#""list_committed_offsets""#, ends);
    assert_has(&run(Violation, &skips, KAFKA), &["a new consumer would skip"]);
}

#[test]
fn counter_may_be_absent_before_the_first_addition() {
    let program = with_case(r#""read" if not total"#, r#"answer.update(type="error", code=20)"#);
    run(Valid, &program, "--workload g-counter --nodes 1 --node-arg=counter");
}

#[test]
fn service_responds_to_the_client_whose_request_a_node_passes_on() {
    let passes_on = r#"print(json.dumps(dict(message, dest="lin-kv")), flush=True); continue"#;
    let program = with_case(r#""read" | "write" | "cas""#, passes_on);
    run(Valid, &program, "--workload lin-kv --nodes 2 --rate 100");
}

mod long {
    use super::*;

    /// As on an overloaded machine, the messages need longer than the time after which nothing more is expected.
    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn messages_that_still_arrive_are_not_lost() {
        let slowly = r#"answer["messages"] = seen[: int(len(seen) * (time.time() - start) / 17)]"#;
        let program = ALONE.replace(r#"answer["messages"] = seen"#, slowly);
        let program = program.replace("import json, sys", "import json, sys, time\nstart = time.time()");
        run(Valid, &program, "--workload broadcast --nodes 1");
    }

    /// Other tests of this file have the valid run of one node for each of these workloads.
    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn nodes_that_do_not_talk_are_a_violation_of_every_other_workload() {
        assert_two_nodes_violate("unique-ids", "was issued twice");
        assert_two_nodes_violate("broadcast", "is missing on n");
        assert_two_nodes_violate("g-counter", "but the acknowledged additions make");
        assert_two_nodes_violate("kafka", "has two messages at offset");
    }
}
