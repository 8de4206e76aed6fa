//! What is wrong with a table is found when it is read, and the message names the place.

use targets::declared::{Protocol, Table};
use workloads::Feature;

use crate::{documented, table};

#[test]
fn examples_of_the_documentation_are_valid() {
    let features: Vec<_> = documented("[client.").iter().map(Table::features).collect();
    let others = Vec::from_iter(features.iter().filter(|features| !features.contains(&Feature::Registers)));
    assert!(features.len() >= 6);
    assert_eq!(others, [&[Feature::Locks, Feature::Identifiers, Feature::Counters]]);

    let registers = [Feature::Registers, Feature::CompareAndSet, Feature::Deletes, Feature::Creates];
    let all = [&registers[..], &[Feature::Set, Feature::Queues]].concat();
    assert_eq!(features.iter().filter(|features| **features == all).count(), 2);
}

#[test]
fn error_in_a_table_names_the_line_and_the_cause() {
    let http = [
        "read = { send = 'GET /kv' }",
        "read = { send = 'GET /{kay}' }",
        "write = { send = 'PUT /{key}', body = '{key' }",
        "read = { send = '/kv/{key}' }",
        "read = { send = 'GET kv/{key}' }",
        "read = { send = 'GET /{key}', vlaue = 'body' }",
        "read = { send = 'GET /{key}', value = 'data' }",
        "read = { send = 'GET /{key}', absent = '404' }",
        "read = { send = 'GET /{key}', absent = 40 }",
        "read = { send = 'GET /{key}', mismatch = 409 }",
        "read = { send = 'GET /{key}', absent = 404, fail = 404 }",
        "cas = { send = 'PUT /{key}/{expected}/{new}' }",
        "headers = { 'a b' = 'c' }",
        "headers = { a = '{key}' }",
        "read = { send = 'GET /{key}', value = '/{kay}' }",
        "read = { send = 'GET /{key}', previous = '/old' }",
        "cas = { send = 'PUT /{key}/{new}', ok = 'was {expected}', mismatch = 200 }",
        "pay = { send = 'PUT /', headers = { a = '{order}' } }",
        "leader_hint = true",
        "leader_hint = {}",
        "leader_hint = { after = 'ask {name}' }",
        "leader_hint = { value = '/leader', names = 'node' }",
        "read = { send = 'GET /{key}', version = 'ETag' }",
        "read = { send = 'GET /{key}/{version}' }",
        "write = { send = 'PUT /{key}/{value}/{version}' }",
    ];
    let redis = [
        "read = 'GET \"{key}'",
        "read = 'GET'",
        "cas = 'EVAL \"return {ok}\" 1 {key} {expected} {new}'",
        "read = ''",
        "write = 'SET {key} {value} {version}'",
    ];
    let message =
        |protocol, line| format!("{}\n", table(protocol, &format!("\n\n{line}\n")).expect_err(line));
    let messages = http.map(|line| message(Protocol::Http, line)).concat()
        + &redis.map(|line| message(Protocol::Redis, line)).concat();
    expect_test::expect_file!["snapshots/tables.txt"].assert_eq(&messages);
}
