//! What a run stores gives away no secret, and stays readable without it.

use std::process::Command;

use crate::common::{assert_has, ended};
use crate::machine::{Machine, WITHOUT_FAULTS};

/// Runs with a variable for each value, which the nodes print. `keys` are added to the description.
fn run_with(values: &[&str], keys: &str) -> Machine {
    let names = Vec::from_iter((0..values.len()).map(|number| format!("WORD{number}")));
    let variables: String = names.iter().map(|name| format!("env.{name} = '{{env.{name}}}'\n")).collect();
    let machine = Machine::with_journal("", &format!("{variables}{keys}"));

    let print = format!("print(*map(os.getenv, {names:?}))");
    machine.dir.write("journal.py", &machine.dir.read("journal.py").replace(r#"print("serving")"#, &print));

    let mut run = machine.shakedown(&format!("run store.toml {WITHOUT_FAULTS}"));
    ended(0, &run.envs(names.iter().zip(values)).output().unwrap());
    machine
}

#[test]
fn secret_that_is_a_word_of_a_format_leaves_the_verdict_as_it_was() {
    let machine = run_with(&["invoke", "read", "valid", "time", "started"], "");
    let printed = machine.dir.read("store/latest/nodes/n1/stdout.log");
    assert_eq!(Vec::from_iter(printed.split_whitespace()), ["[removed]"; 5]);

    let operations = machine.dir.history().operations;
    assert!(operations.iter().any(|operation| operation.f == "read"));
    assert_has(&machine.run(0, "check store/latest"), &["VALID"]);
}

#[test]
fn public_variable_stays_in_the_logs() {
    let machine = run_with(&["debug"], "public_env = ['WORD0']");
    assert_eq!(machine.dir.read("store/latest/nodes/n1/stdout.log"), "debug\n");
}

#[test]
fn no_link_leads_to_a_kept_folder_with_a_private_key() {
    let machine = Machine::with_journal("", "faults = []\nkeep = ['certs']");
    machine.dir.write("certs/deep/a.pem", "-----BEGIN PRIVATE KEY-----\nabcd\n-----END PRIVATE KEY-----\n");
    machine.run(0, &format!("run store.toml {WITHOUT_FAULTS}"));

    let search = Command::new("grep").args(["-R", "PRIVATE KEY"]).arg(machine.dir.join("store/")).output();
    assert_eq!(ended(1, &search.unwrap()), "");
}

#[test]
fn endless_files_are_refused_at_a_limit() {
    let machine = Machine::with_journal("", "faults = []");
    std::os::unix::fs::symlink("/dev/zero", machine.dir.join("endless.toml")).unwrap();
    for line in [
        "run endless.toml",
        "run raft --faults scenario:./endless.toml",
        "run etcd --at https://127.0.0.1:1 --tls-ca endless.toml --dry-run",
        "campaign --config endless.toml",
    ] {
        assert_has(&machine.run(2, line), &["larger than"]);
    }
}
