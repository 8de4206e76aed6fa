//! The model checker detects mutants: each one violates the expected property.
//!
//! The printed counterexample is one of the shortest. The correct core is checked in the same scope and
//! violates nothing.

use std::collections::BTreeSet;

use node::{Detector, Mutant};
use stateright::semantics::register::RegisterOp::{Read, Write};
use stateright::{Checker, HasDiscoveries, Model};

use crate::cluster::{LOG_MATCHING, Path, describe_path};
use crate::host::Storage;
use crate::safety::{ELECTION_SAFETY, LEADER_COMPLETENESS, LINEARIZABILITY, STATE_MACHINE_SAFETY};
use crate::scope::Scope;
use crate::scopes::check_all_states;

/// Checks that the mutant violates these properties within the scope, and that the correct core violates none.
fn detect(mutant: Mutant, properties: &[&'static str], scope: Scope) {
    check_all_states(scope.clone(), &[]);
    let scope = Scope { mutant: Some(mutant), ..scope };
    for property in properties {
        let mut path = break_property(&scope, property, usize::MAX).expect("the mutant is detected");
        // The search stops shortly after the first counterexample and keeps the last one.
        while let Some(shorter) = break_property(&scope, property, path.clone().into_vec().len()) {
            path = shorter;
        }
        println!("{mutant:?} violates {property}:{}", describe_path(&path));
    }
}

/// A path of fewer than `states` states to a violation of the property.
fn break_property(scope: &Scope, property: &'static str, states: usize) -> Option<Path> {
    let found = HasDiscoveries::AllOf(BTreeSet::from([property]));
    let checker = scope.clone().checker().finish_when(found).target_max_depth(states);
    checker.spawn_bfs().join().discovery(property)
}

#[test]
fn catalogue_lists_the_mutants_that_are_detected_here() {
    for mutant in Mutant::ALL {
        let is_here = include_str!("mutants.rs").contains(&format!("detect(Mutant::{mutant:?},"));
        assert_eq!(is_here, mutant.detected_by().contains(&Detector::ModelChecker), "{mutant:?}");
    }
}

/// Two servers have each led a term, and their first entries are on no other server: figure 8 up to (b), in a
/// cluster of three.
fn two_tails(terms: u64) -> Scope {
    let disks =
        vec![Storage::with(2, None, &[1]), Storage::with(2, Some(2), &[2]), Storage::with(2, Some(2), &[])];
    Scope { disks, ..Scope::elections(3, terms) }
}

#[test]
fn a1_lost_vote_elects_two_leaders_in_a_term() {
    detect(Mutant::A1, &[ELECTION_SAFETY], Scope { crashes: 1, ..Scope::elections(3, 1) });
}

#[test]
fn a7_second_vote_elects_two_leaders_in_a_term() {
    detect(Mutant::A7, &[ELECTION_SAFETY], Scope::elections(3, 1));
}

#[test]
fn a9_vote_without_comparing_logs_elects_a_leader_without_committed_entries() {
    detect(Mutant::A9, &[LEADER_COMPLETENESS], Scope::elections(3, 2));
}

#[test]
fn a10_vote_by_log_length_elects_a_leader_without_committed_entries() {
    let disks =
        vec![Storage::with(1, Some(1), &[1, 1]), Storage::with(1, None, &[]), Storage::with(1, Some(1), &[])];
    detect(Mutant::A10, &[LEADER_COMPLETENESS], Scope { disks, ..Scope::elections(3, 3) });
}

#[test]
fn a11_vote_by_last_term_elects_a_leader_without_committed_entries() {
    detect(Mutant::A11, &[LEADER_COMPLETENESS], Scope { clients: &[&[Write(1)]], ..Scope::led(3, 2) });
}

#[test]
fn c1_read_without_a_quorum_is_stale() {
    detect(Mutant::C1, &[LINEARIZABILITY], Scope { clients: &[&[Write(1)], &[Read]], ..Scope::led(3, 2) });
}

/// From figure 8 (b) on: the first server leads again, replicates its old entry to the second one, and
/// commits it.
#[test]
fn b1_committed_entry_of_an_earlier_term_is_overwritten() {
    let scope = Scope { one_by_one: true, ..two_tails(4) };
    detect(Mutant::B1, &[LEADER_COMPLETENESS, STATE_MACHINE_SAFETY], scope);
}

#[test]
fn b5_append_without_checking_the_previous_term_breaks_log_matching() {
    detect(Mutant::B5, &[LOG_MATCHING], two_tails(3));
}

/// The old voters elect another leader while the new ones commit.
#[test]
fn f2_commit_by_the_new_voters_alone_is_missing_from_the_next_leader() {
    detect(Mutant::F2, &[LEADER_COMPLETENESS], Scope::led(3, 2).changing("+4", "^4 -3"));
}
