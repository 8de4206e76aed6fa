//! The scopes in which the correct core is checked completely. Each lists conditions that must be reached.

use std::time::Instant;

use stateright::semantics::register::RegisterOp::{Read, Write};
use stateright::{Checker, Model};

use crate::cluster::{Condition, World, describe_path};
use crate::scope::Scope;

/// Explores all states. Depth-first, because the frontier of a breadth-first search does not fit into memory.
pub(crate) fn check_all_states(scope: Scope, goals: &'static [Condition]) {
    let started = Instant::now();
    let checker = Scope { goals, ..scope }.checker().spawn_dfs().join();
    let (states, steps, depth) = (checker.unique_state_count(), checker.state_count(), checker.max_depth());
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    println!("{test}: {states} states, {steps} steps, depth {depth}, {:.1?}", started.elapsed());
    let discoveries = checker.discoveries();
    for property in checker.model().properties() {
        let path = discoveries.get(property.name);
        if property.expectation.discovery_is_failure() == path.is_some() {
            panic!("{}: {}", property.name, path.map_or("not reached".to_owned(), describe_path));
        }
    }
}

fn has_commits_in_two_terms(world: &World) -> bool {
    world.safety.committed.chunk_by(|(_, one), (_, other)| one == other).count() == 2
}

const TWO_TERMS: Condition = ("two terms", |_, world| has_commits_in_two_terms(world));
const CRASH: Condition = ("a crash", |_, world| world.crashes() > 0 && has_commits_in_two_terms(world));
const FOUR_ENTRIES: Condition = ("four entries", |_, world| world.safety.committed.len() == 4);
const RESPONSES: Condition = ("all responses", |scope, world| {
    scope.clients.iter().zip(&world.clients.completed).all(|(operations, done)| operations.len() == *done)
});
const RESTORED: Condition = ("a restored node", |_, world| {
    world.damages() > 0 && !world.servers.iter().any(|host| host.core().is_damaged())
});
const CHANGE: Condition = ("a complete change", |_, world| {
    world.servers.iter().map(|host| host.core()).any(|core| {
        let (members, since) = (core.log().members(), core.log().members_since());
        !members.is_joint() && members.learners.is_empty() && since.0 > 2 && since <= core.status().commit
    })
});

#[test]
fn elections_with_pre_votes_are_safe() {
    let scope = Scope { pre_votes: true, old_requests: false, ..Scope::elections(3, 2) };
    check_all_states(scope, &[TWO_TERMS]);
}

#[test]
#[ignore = "takes a minute; `cargo xtask nightly` runs it"]
fn elections_with_slow_disks_and_a_crash_are_safe() {
    let scope = Scope { crashes: 1, slow_disks: true, old_requests: false, ..Scope::elections(3, 2) };
    check_all_states(scope, &[CRASH]);
}

#[test]
fn elections_with_a_crash_are_safe() {
    let scope = Scope { crashes: 1, ..Scope::elections(3, 2) };
    check_all_states(scope, &[CRASH]);
}

/// The network may lose and duplicate every message.
#[test]
fn replication_with_slow_disks_and_a_crash_is_safe() {
    let scope = Scope { crashes: 1, slow_disks: true, clients: &[&[Write(1)]], ..Scope::led(3, 2) };
    check_all_states(scope, &[CRASH, RESPONSES]);
}

#[test]
#[ignore = "takes a minute; `cargo xtask nightly` runs it"]
fn read_beside_two_writes_is_linearizable() {
    let scope = Scope { clients: &[&[Write(1), Write(2)], &[Read]], old_requests: false, ..Scope::led(3, 2) };
    check_all_states(scope, &[RESPONSES]);
}

#[test]
fn lost_disk_of_one_of_two_is_safe() {
    let scope = Scope { damages: 1, heartbeats: true, old_requests: false, ..Scope::led(2, 2) };
    check_all_states(scope, &[RESTORED, TWO_TERMS]);
}

/// The voters change from 1, 2, 3 to 1, 2, 4.
#[test]
#[ignore = "takes a minute; `cargo xtask nightly` runs it"]
fn replacement_of_a_voter_with_a_crash_is_safe() {
    let scope = Scope { crashes: 1, old_requests: false, ..Scope::led(3, 2).changing("+4", "^4 -3") };
    check_all_states(scope, &[CRASH, CHANGE]);
}

/// The voters change from 1 to 2, 3.
#[test]
fn replacement_of_all_voters_with_slow_disks_and_a_crash_is_safe() {
    let scope = Scope { crashes: 1, slow_disks: true, ..Scope::led(1, 2).changing("+2 +3", "^2 ^3 -1") };
    check_all_states(scope, &[CHANGE]);
}

/// `--nocapture` shows the number of its states.
#[test]
#[ignore = "takes minutes; `cargo xtask nightly` runs it"]
fn two_concurrent_writes_with_slow_disks_and_a_crash_are_safe() {
    let scope = Scope { crashes: 1, slow_disks: true, old_requests: false, ..Scope::led(3, 2) };
    check_all_states(Scope { clients: &[&[Write(1)], &[Write(2)]], ..scope }, &[CRASH, RESPONSES]);
}

#[test]
fn elections_in_three_terms_with_a_crash_are_safe() {
    let scope = Scope { crashes: 1, old_requests: false, ..Scope::elections(3, 3) };
    check_all_states(scope, &[CRASH]);
}

#[test]
fn replication_of_two_writes_with_a_crash_is_safe() {
    let scope = Scope { crashes: 1, clients: &[&[Write(1), Write(2)]], ..Scope::led(3, 2) };
    check_all_states(scope, &[CRASH, FOUR_ENTRIES, RESPONSES]);
}

#[test]
fn read_beside_a_write_is_linearizable_through_a_crash() {
    let scope = Scope { crashes: 1, clients: &[&[Write(1)], &[Read]], ..Scope::led(3, 2) };
    check_all_states(scope, &[CRASH, RESPONSES]);
}

#[test]
fn lost_disk_is_safe() {
    let scope = Scope { damages: 1, one_by_one: true, old_requests: false, ..Scope::led(3, 2) };
    check_all_states(scope, &[RESTORED, TWO_TERMS]);
}

/// Voter 3 is removed, and the lost disk may be one that the new majority needs.
#[test]
fn lost_disk_while_a_voter_leaves_is_safe() {
    let scope = Scope { damages: 1, heartbeats: true, old_requests: false, ..Scope::led(3, 1) };
    check_all_states(Scope { change: Some("-3"), ..scope }, &[RESTORED, CHANGE]);
}
