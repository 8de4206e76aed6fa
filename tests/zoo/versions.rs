//! A server with numeric keys, whose writes need a version: `versioned.py`.

use crate::machine::{Machine, Rights};

pub(crate) const RUN: &str = "run store.toml --faults none --time-limit 2s --extend 60s --rate 200 --seed 1";

pub(crate) fn machine(rule: &str, version: &str) -> Machine {
    let description = format!(
        "name = 'zoo'
         command = ['python3', '-S', 'versioned.py', '{{ip}}', '{rule}']
         port = 8001
         nodes = 1

         [client.http]
         read  = {{ send = 'GET /{{key.number}}', value = '/val', version = '/ver', absent = 404 }}
         write = {{ send = 'PUT /{{key.number}}/{{value}}/{version}', mismatch = 409 }}
         cas   = {{ send = 'PUT /{{key.number}}/{{new}}/{version}', mismatch = 409 }}"
    );

    let machine = Machine::without_server(Rights::Own);
    machine.dir.write("store.toml", &description);
    machine.dir.write("versioned.py", include_str!("versioned.py"));
    machine
}

#[test]
fn server_that_needs_the_exact_version_is_valid() {
    machine("exact", "{version}").run(0, &format!("{RUN} --concurrency 9 --vary bursts"));
}

#[test]
fn server_that_needs_a_higher_version_is_valid_unless_it_ignores_it() {
    let machine = machine("above", "{version.next}");
    machine.run(0, &format!("{RUN} --concurrency 9 --vary bursts"));

    let until_found = "run store.toml --faults none --time-limit 5m --fail-fast --rate 400 --seed 1";
    machine.run(1, &format!("{until_found} --concurrency 9 --vary bursts --node-arg=ignores-version"));
}
