//! Loads with other numbers of keys, other clients and other timing.

use crate::common::assert_has;
use crate::machine::Machine;
use crate::versions::{RUN, machine};

#[test]
fn keys_that_are_written_once_show_a_loss_at_the_end() {
    let run = format!("{RUN} --vary many-keys --node-arg=few-keys --expect violation");
    machine("exact", "{version}").run(0, &run);
}

#[test]
fn correct_server_is_valid_with_all_variations_even_if_an_absent_key_is_an_error() {
    let client = "client.http = { read.send = 'GET /{key}', write.send = 'GET /{key}={value}' }";
    let run = "run store.toml --faults kill --time-limit 3s --extend 90s --rate 200 --seed 1";

    let text = Machine::with_journal("", client)
        .run(0, &format!("{run} --vary many-keys,hot-key,split-clients,bursts"));
    assert_has(&text, &["keys before the load"]);
}
