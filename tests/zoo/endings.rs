//! Runs end although nodes are silent. Without deadlines and interrupts they would take far longer than tests wait.

use std::fs;
use std::io::{BufRead, BufReader, read_to_string};

use rustix::process::Signal;

use crate::common::{Folder, Running, assert_has, signal, wait_for};
use crate::machine::{Machine, Rights};

const RUN: &str = "run store.toml --time-limit 3s --extend 60s --rate 120 --seed 1";

/// Interrupts a run when it shows that it waits for something.
fn interrupt_at(machine: &Machine, line: &str, progress: &str) {
    let mut run = Running(machine.shakedown(line).spawn().unwrap());
    let mut lines = BufReader::new(run.0.stderr.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains(progress)));

    signal(&run.0, Signal::TERM);
    assert_eq!(
        wait_for("the end", || run.0.try_wait().unwrap()).code(),
        Some(3),
        "{}",
        machine.dir.verdict().reason
    );
    assert_has(&machine.dir.verdict().reason, &["The run was interrupted"]);
    assert!(machine.dir.latest().report().exists());
}

#[test]
fn interrupt_ends_the_wait_for_a_request() {
    let machine = Machine::new(Rights::Own, "--bug=hung-follower", "faults = []\nrequest_timeout = '1h'");
    interrupt_at(&machine, "run store.toml --time-limit 1h --rate 120 --seed 1", "Running");
    interrupt_at(&machine, RUN, "waiting for the last requests");
}

#[test]
fn interrupt_ends_the_final_reads() {
    let machine = Machine::new(Rights::Own, "--bug=hung-follower", "faults = []\nrequest_timeout = '4s'");
    interrupt_at(&machine, RUN, "final reads");
    assert_has(&machine.dir.read("store/latest/run.json"), &["final-reads-inconclusive"]);
}

#[test]
fn interrupt_ends_the_wait_for_a_restart() {
    let machine = Machine::new(Rights::Own, "--bug=hung-restart", "faults = ['kill']\nstart_timeout = '1h'");
    interrupt_at(
        &machine,
        "run store.toml --time-limit 3s --extend 0 --rate 50 --seed 1",
        "all faults to end",
    );
}

#[test]
fn incomplete_final_reads_prove_neither_a_loss_nor_its_absence() {
    let dir = Folder::in_memory();
    for workload in ["set", "queue", "message-queue", "log", "watch"] {
        dir.run(
            0,
            &format!("run --nodes 1 --concurrency 6 --faults none --time-limit 1s --rate 200 --seed 1 --workload {workload}"),
        );
        let run = dir.latest();

        // What a run leaves that is killed after its first final operations.
        let events = fs::read_to_string(run.nemesis()).unwrap();
        fs::write(run.nemesis(), lines_up_to(&events, "final-reads", 1)).unwrap();
        let history = read_to_string(history::open_input(&run.history()).unwrap()).unwrap();
        fs::remove_file(run.history()).unwrap();
        for final_events in [0, 4] {
            fs::write(run.history_plain(), lines_up_to(&history, r#""final":true"#, final_events)).unwrap();
            assert_has(&dir.run(3, "check store/latest"), &["not every final read"]);
        }
    }
}

#[test]
fn check_of_the_user_does_not_judge_a_run_without_its_final_operations() {
    let keys = r#"faults = []
        request_timeout = '1h'
        [workload.kept]
        about = 'the last read finds a value'
        check = ['sh', 'check.sh']
        keys = 1
        operations = [{ f = 'write', value = '{unique}' }, { f = 'read', final = true }]"#;
    let check = r#"echo '{"violation": "lost", "why": "No final read has it.", "operations": [0]}'
        echo "{\"checked\": $(wc -l)}""#;

    let machine = Machine::new(Rights::Own, "--bug=hung-follower", keys);
    machine.dir.write("check.sh", check);
    interrupt_at(&machine, RUN, "waiting for the last requests");
    assert_has(&machine.dir.read("store/latest/verdict.json"), &["final operations are incomplete"]);
}

/// The lines before the first one with a mark, and so many more.
fn lines_up_to(text: &str, mark: &str, more: usize) -> String {
    let before = text.lines().position(|line| line.contains(mark)).unwrap();
    text.split_inclusive('\n').take(before + more).collect()
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn final_reads_of_a_silent_node_have_a_deadline_and_it_logs_its_stacks() {
        let keys = "faults = []\nrequest_timeout = '2s'\nstack_signal = 'USR1'";
        let machine = Machine::new(Rights::Own, "--bug=hung-follower", keys);
        assert_has(&machine.run(1, RUN), &["Reading final reads through every node (", "unresponsive"]);
        assert_has(&machine.dir.read("store/latest/nodes/n2/stderr.log"), &["most recent call first"]);

        let history = machine.dir.history();
        let attempts = history.operations.iter().filter(|read| read.is_final && read.error.is_some());
        assert!(attempts.count() < 40, "each of two nodes is asked for 15 s, and not 40 times");
    }
}
