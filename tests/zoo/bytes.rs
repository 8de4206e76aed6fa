//! Varied values and names of keys: limits are no bugs, and damage is found wherever it happens.

use serde_json::{Value, json};

use crate::common::{assert_has, has};
use crate::machine::{Machine, Rights};

const RUN: &str = "run store.toml --vary values,key-names --time-limit 2s --extend 60s --rate 150 --seed 1";

const TABLE: &str = r#"
[client.http]
read  = { send = "GET /{key}", absent = 404 }
write = { send = "PUT /{key}", body = "{value}" }
"#;
const PROGRAM: &str = "client = ['python3', '-S', 'blobs.py', 'client', '{ip}:{port}']\n";

fn machine(switch: &str, keys: &str) -> Machine {
    let switch = if switch.is_empty() { String::new() } else { format!(", '{switch}'") };
    let description = format!(
        "name = 'blobs'
         command = ['python3', '-S', 'blobs.py', '{{ip}}', '{{data}}'{switch}]
         port = 8001
         nodes = 1
         election_timeout = '200ms'
         request_timeout = '3s'
         faults = ['kill']
         {keys}"
    );

    let machine = Machine::without_server(Rights::Own);
    machine.dir.write("store.toml", &description);
    machine.dir.write("blobs.py", include_str!("blobs.py"));
    machine
}

fn stored_limits(machine: &Machine) -> Value {
    serde_json::from_str::<Value>(&machine.dir.read("store/latest/run.json")).unwrap()["limits"].take()
}

#[test]
fn refusals_set_the_limits_of_a_valid_run() {
    for client in [TABLE, PROGRAM] {
        let machine = machine("limited", client);
        let text = machine.run(0, &format!("{RUN} --faults none --concurrency 3"));
        assert_has(&text, &["values of up to 8,192 bytes", "refuses a value of 16,384 bytes"]);

        let limits = json!({
            "value_bytes": 8192,
            "empty_values": false,
            "value_characters": ["punctuation", "control", "unicode"],
            "key_bytes": 64,
            "key_characters": ["punctuation", "control", "nul", "unicode"],
            "key_differences": ["case", "final-space", "normalization"],
            "total_bytes": 62 << 20,
        });
        assert_eq!(stored_limits(&machine), limits);

        let operations = machine.dir.history().operations;
        assert!(operations.iter().all(|operation| operation.error.is_none_or(|why| !why.starts_with("400"))));
    }
}

#[test]
fn damage_at_a_restart_is_a_violation_of_the_stored_run_too() {
    let machine = machine("damages-replay", TABLE);
    let text = machine.run(1, &format!("{RUN} --workload durability"));
    assert_has(&text, &["wrong bytes", "differ from offset 4,096"]);

    assert_has(&machine.run(1, "check store/latest"), &["wrong bytes"]);
    assert_has(&machine.dir.read("store/latest/report.html"), &["differ from offset 4,096"]);
}

#[test]
fn fail_fast_ends_the_load_at_wrong_bytes() {
    let machine = machine("damages-cache", &format!("limits.total_bytes = 1_000_000_000\n{TABLE}"));
    let text = machine
        .run(1, "run store.toml --vary values --faults none --time-limit 5m --rate 250 --fail-fast --seed 1");
    assert_has(&text, &["Violated", "from offset 4,096 to 4,096"]);
}

#[test]
fn clients_and_workloads_without_such_data_are_refused() {
    let machine = machine("", &format!("limits.value_bytes = 0\n{TABLE}"));
    for (arguments, reason) in [
        ("store.toml --vary values", "allows only numbers"),
        ("liar --vary key-names", "sends only short keys"),
        ("raft --vary values --workload bank", "does not write single registers"),
    ] {
        assert_has(&machine.run(2, &format!("run {arguments} --dry-run")), &[reason]);
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn value_that_changes_without_faults_is_unknown_until_the_limit_is_stated() {
        let run = format!("{RUN} --faults none");
        let text = machine("truncates", TABLE).run(3, &run);
        assert_has(&text, &["8,192 bytes were written and 4,096 read", "`value_bytes = 4096`"]);

        machine("truncates", &format!("limits.value_bytes = 4096\n{TABLE}")).run(0, &run);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn keys_that_are_taken_for_each_other_are_unknown_until_the_limit_is_stated() {
        let run = format!("{RUN} --faults none");
        let limit = r#"key_differences = ["final-space","normalization"]"#;
        assert_has(&machine("folds-case", TABLE).run(3, &run), &["differs from another only in case", limit]);

        machine("folds-case", &format!("limits.{limit}\n{TABLE}")).run(0, &run);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn exhausted_quota_is_no_failed_recovery() {
        let machine = machine("quota", &format!("limits.value_bytes = 4096\n{TABLE}"));
        let text = machine.run(
            5,
            "run store.toml --vary values --faults none --time-limit 10s --extend 60s --rate 250 --seed 1",
        );
        assert_has(&text, &["quota of storage"]);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn sweep_finds_a_record_that_is_torn_behind_its_first_page() {
        if !has("disks (FUSE)") {
            return;
        }
        let machine = machine("checks-one-page", &format!("limits.value_bytes = 16384\n{TABLE}"));
        let sweep = "crashes store.toml --vary values --workload durability --faults power --time-limit 1s --rate 100";
        assert_has(&machine.run(1, &format!("{sweep} --budget 4m --fail-fast --seed 1")), &["wrong bytes"]);
    }
}
