//! What a run stores gives away no secret, and stays readable without it.

use std::process::Command;

use crate::common::{assert_has, ended};
use crate::machine::Machine;

const RUN: &str = "run store.toml --time-limit 2s --extend 60s --rate 250 --seed 1";

/// Runs with a variable for the nodes, which they print.
fn run_with(machine: &Machine, value: &str) {
    let server =
        machine.dir.read("journal.py").replace(r#"print("serving")"#, r#"print(os.environ["WORD"])"#);
    machine.dir.write("journal.py", &server);
    ended(0, &machine.dir.command(RUN).env("WORD", value).output().unwrap());
}

#[test]
fn secret_that_is_a_word_of_a_format_leaves_the_verdict_as_it_was() {
    for word in ["invoke", "read", "valid", "time", "started"] {
        let machine = Machine::with_journal("", "faults = []\nenv.WORD = '{env.WORD}'");
        run_with(&machine, word);
        assert_eq!(machine.dir.read("store/latest/nodes/n1/stdout.log"), "[removed]\n");

        let operations = machine.dir.history().operations;
        assert!(operations.iter().any(|operation| operation.f == "read"));
        assert_has(&machine.run(&[0], "check store/latest"), &["VALID"]);
    }
}

#[test]
fn public_variable_stays_in_the_logs() {
    let machine = Machine::with_journal("", "faults = []\nenv.WORD = '{env.WORD}'\npublic_env = ['WORD']");
    run_with(&machine, "debug");
    assert_eq!(machine.dir.read("store/latest/nodes/n1/stdout.log"), "debug\n");
}

#[test]
fn no_link_leads_to_a_kept_folder_with_a_private_key() {
    let machine = Machine::with_journal("", "faults = []\nkeep = ['certs']");
    machine.dir.write("certs/deep/a.pem", "-----BEGIN PRIVATE KEY-----\nabcd\n-----END PRIVATE KEY-----\n");
    machine.run(&[0], RUN);

    let search = Command::new("grep").args(["-R", "PRIVATE KEY"]).arg(machine.dir.join("store/")).output();
    assert_eq!(ended(1, &search.unwrap()), "");
}

#[test]
fn endless_files_are_refused_at_a_limit() {
    let machine = Machine::with_journal("", "faults = []");
    std::os::unix::fs::symlink("/dev/zero", machine.dir.join("endless.toml")).unwrap();
    for line in [
        "run endless.toml",
        "run raft --nemesis scenario:./endless.toml",
        "run etcd --at https://127.0.0.1:1 --tls-ca endless.toml --dry-run",
        "campaign --config endless.toml",
    ] {
        assert_has(&machine.run(&[2], line), &["larger than"]);
    }
}
