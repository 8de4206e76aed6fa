//! Damaged and truncated programs never cause a panic, and their sites still lie in the file.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, TestRunner};
use sites::Sites;

use crate::built::{Built, assert_well_formed};

/// How far from an anchor the damage lies. Damage anywhere in a large file would seldom hit a header.
const REACH_BYTES: usize = 2560;

fn check(program: &[u8], anchors: &[usize], cases: u32) {
    let bytes = prop_oneof![vec(any::<u8>(), 1..3), Just(vec![0xff; 8]), Just(vec![0; 8])];
    let changes = vec((any::<Index>(), 0..REACH_BYTES, bytes), 1..12);
    let cut = proptest::option::weighted(0.1, any::<Index>());

    let mut runner = TestRunner::new(Config { cases, failure_persistence: None, ..Config::default() });
    let result = runner.run(&(changes, cut), |(changes, cut)| {
        let mut damaged = program.to_vec();
        for (anchor, distance, bytes) in changes {
            let place = damaged.iter_mut().skip(anchor.get(anchors) + distance);
            place.zip(bytes).for_each(|(old, new)| *old = new);
        }
        damaged.truncate(cut.map_or(usize::MAX, |cut| cut.index(program.len())));

        if let Ok(sites) = Sites::find(&damaged) {
            assert_well_formed(&sites, &damaged);
        }
        Ok(())
    });
    result.unwrap();
}

#[test]
fn damaged_c_program_causes_no_panic() {
    for command in ["gcc -std=c2x -O2", "gcc -std=c2x -O2 -s"] {
        let Some(built) = Built::new(command, "server.c") else { return };
        let program = built.bytes();

        check(&program, &Vec::from_iter((0..program.len()).step_by(REACH_BYTES)), 2000);
    }
}

#[test]
fn damaged_go_program_causes_no_panic() {
    let Some(built) = Built::new("go build -ldflags=-s", "server.go") else { return };
    let program = built.bytes();
    let find = |pattern: &[u8]| memchr::memmem::find(&program, pattern).unwrap();

    check(&program, &[0, find(b"\xff\xff\xff\0\0\x01\x08"), find(b"\xff Go buildinf:")], 200);
}
