//! Checking histories while they are being written: `check --follow` and `run --fail-fast`.

use std::fs::File;
use std::io::Write;
use std::process::Output;

use checker::{RunOutcome, Verdict};
use history::RunEvent;
use rustix::process::Signal;

use crate::common::{Folder, ended, said, signal, wait_for};

/// Writes a simulated history to `h.jsonl`, and returns its lines.
fn generated(dir: &Folder, model: &str, violations: u32) -> Vec<String> {
    let size = "--operations 20000 --concurrency 8 --keys 20 --unknown 1 --seed 5";
    dir.run(0, &format!("generate {size} --model {model} --violations {violations} --out h.jsonl"));
    dir.read("h.jsonl").split_inclusive('\n').map(str::to_owned).collect()
}

/// The verdict of a check that must end with this code.
fn parsed(code: i32, output: &Output) -> Verdict {
    let text = ended(code, output);
    serde_json::from_slice(&output.stdout).expect(&text)
}

#[test]
fn violation_ends_the_check_of_a_growing_file() {
    let dir = Folder::new();
    for model in ["register", "set"] {
        let lines = generated(&dir, model, 1);
        let mut file = File::create(dir.join("growing.jsonl")).unwrap();
        file.write_all(lines[0].as_bytes()).unwrap();
        let mut child = dir.command("check --follow --json growing.jsonl").spawn().unwrap();
        // There is no other condition for its end, so only a violation can end it.
        for part in lines[1..].chunks(500) {
            file.write_all(part.concat().as_bytes()).unwrap();
            if child.try_wait().unwrap().is_some() {
                break;
            }
        }
        let verdict = parsed(1, &child.wait_with_output().unwrap());
        assert_eq!(verdict.outcome, RunOutcome::Violation);
        assert!(verdict.anomalies[0].operations.len() > 1, "it is explained: {:?}", verdict.anomalies[0]);
    }
}

#[test]
fn last_read_of_a_growing_file_is_not_a_final_one() {
    let dir = Folder::new();
    let additions = "~add 1 -> null\n".repeat(600) + "~read null -> 0";
    dir.save("whole.jsonl", &Vec::from_iter(additions.lines().chain(["~read null -> 600"])));
    dir.save("h.jsonl", &Vec::from_iter(additions.lines()));
    let mut check = dir.command("check h.jsonl --model pn-counter --follow").spawn().unwrap();
    // The first check of the whole file is due after a tenth of a second.
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert_eq!(check.try_wait().unwrap(), None);
    dir.bash(0, "tail -n 2 whole.jsonl >> h.jsonl");
    signal(&check, Signal::INT);
    ended(0, &check.wait_with_output().unwrap());
}

#[test]
fn file_that_stops_growing_gets_the_verdict_of_the_whole_file() {
    let dir = Folder::new();
    for model in ["register", "versioned-register", "mutex", "append-list"] {
        let lines = generated(&dir, model, 0);
        let checks = ["check --json h.jsonl --follow --until-idle 300ms", "check --json h.jsonl"];
        let [followed, whole] = checks.map(|line| parsed(0, &dir.output(line)));
        assert_eq!((followed.outcome, followed.operations), (whole.outcome, whole.operations), "{model}");
        assert_eq!(followed.workload, whole.workload);
        assert_eq!(followed.operations.ok + followed.operations.info, (lines.len() as u64 - 1).div_ceil(2));
    }
}

#[test]
fn interrupt_prints_the_verdict_of_the_present_file() {
    let dir = Folder::new();
    let lines = generated(&dir, "register", 0);
    let path = dir.join("growing.jsonl");
    // The last line is incomplete.
    std::fs::write(&path, lines[..2001].concat().trim_end().trim_end_matches('}')).unwrap();
    let child = dir.command("check --follow --json growing.jsonl").spawn().unwrap();
    // The check has started when the file is open.
    let descriptors = format!("/proc/{}/fd", child.id());
    wait_for("the check", || {
        let mut entries = std::fs::read_dir(&descriptors).ok()?.flatten();
        entries.find(|entry| entry.path().read_link().is_ok_and(|link| link == path))
    });
    signal(&child, Signal::INT);
    let output = child.wait_with_output().unwrap();
    let judged = parsed(0, &output).operations;
    assert!(judged.ok + judged.info >= 999, "{judged:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("growing.jsonl:2001"), "{}", said(&output));
}

#[test]
fn run_with_fail_fast_ends_at_the_first_violation() {
    let dir = Folder::new();
    // Local reads are sometimes stale even without faults.
    let load =
        "--nodes 3 --workload register --read-consistency local --faults none --time-limit 10m --seed 1";
    dir.run(0, &format!("run {load} --fail-fast --expect violation"));
    assert_eq!(dir.verdict().outcome, RunOutcome::Violation);
    let events = dir.events();
    let ended = events.iter().filter(|event| matches!(event, RunEvent::FailedFast { .. })).count();
    assert_eq!(ended, 1, "the load lasted no ten minutes");
}
