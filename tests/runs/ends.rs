//! A process that ends after a pause, while the command of its node goes on. The time of the fault alone excuses nothing.

use crate::common::{Folder, assert_has};

/// The output of a run whose server reacts to the end of its first pause with this switch.
fn run(code: i32, switch: &str) -> String {
    let dir = Folder::new();
    dir.write("elusive.py", include_str!("../clients/elusive.py"));
    dir.write(
        "elusive.toml",
        &format!(
            "name = 'elusive'
             nodes = 1
             port = 8001
             election_timeout = '200ms'
             command = ['python3', 'elusive.py', '{{ip}}', '{{port}}', '{{data}}', 'supervised', '{switch}']
             [client.http]
             add = {{ send = 'POST /', body = '{{value}}' }}
             elements = {{ send = 'GET /' }}"
        ),
    );
    dir.run(
        code,
        "run elusive.toml --workload set --faults pause --time-limit 2s --rate 200 --concurrency 4 --seed 2",
    );
    dir.verdict().reason
}

#[test]
fn abort_of_a_worker_after_its_failed_assertion_is_a_crash() {
    assert_has(&run(1, "worker-fails-assertion"), &["Assertion `index' failed", "was sent SIGABRT"]);
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn exit_of_a_server_behind_a_supervisor_is_a_doubt() {
    assert_has(&run(3, "exits-after-pause"), &["The process that listened for the clients of n1 ended"]);
}
